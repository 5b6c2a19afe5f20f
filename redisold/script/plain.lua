-- plain.lua begins the step that serves the requests on one semaphore that share a call; serve.lua goes on
-- where it stops. Step says what comes before what. Here are the plain cases, without any function: one
-- permit, nobody waits, nothing was done by hand. The first request that is not plain is left to
-- serve.lua, with all that follow.
--
-- Requests that follow each other and ask for the same, each for another holder, are a run. What can be known
-- without looking at the semaphore was prepared by whoever calls; so what is done here for each request by
-- itself is little, and most of it is done by Redis at once for all of a run.
--
-- KEYS, ARGV 1 and 2: see open.lua
-- ARGV 3 <ddddddddBd head, timeouts, waited, default lease, default idle, most semaphores, ops, candidates,
--                    behind (plus 2 where all notes are kept, 4 where those of the latest call are), caught
--      4 how to publish: I2c0 each of command, channel, name
--      5 the runs (RUN): kind, flags, whether it is plain as far as the calling server knows, number of ops,
--        permits, lease, capacity. Kinds: 1 acquire  2 release  3 renew  4 check  5 give back
--      6 … the holder of each op
--      then for each op, of an acquire <HI2c0I2c0 its number, ticket, label, as they are stored with the grant;
--        of others <d and a text: token, ticket
--      then one for each candidate <ddddI2c0I2c0I2c0  permits, lease, waited, arrival, holder, ticket, label
-- Reply {1, now, capacity or -1, latest token, ms to the next end or -1, free, marks, served, results…},
-- marks being 1 where there is more to do at once, plus 2 where somebody waits and others work by hand,
-- plus 4 for each lease that was found to have ended,
-- a result for each op and each of the first candidates that is dealt with:
--   0 no · 1 yes · 2 grant, 3 replayed: token, lease left, slots · 4 joins · 5 number: n · refusals: a, b
-- or for several ops together, which follow each other:
--   19 grants: how many, first token, lease left, first slot or a list of all · 20 alike: how many, 0, 1 or 4

local RUN, RUN_SIZE = '<BBBHddd', 29
local head, new_timeouts, new_waits, lease0, idle0, most, n_ops, n_candidates, behind, caught = take_apart('<ddddddddBd', ARGV[3])
local keeps = behind % 4 >= 2 -- the tickets of releases by earlier calls are still to be asked for
local prior = behind >= 4 and '/' .. string.match(notes, '^[^/]*') or '' -- those by the latest call may be
behind = behind % 2
local out, n = {1, now, 0, 0, 0, 0, 0, 0}, 8
local done, next_run = 0, 1 -- how many ops have been dealt with, and where the next run is told of
local released = {}         -- the tickets of releases that took effect
local changes = new_timeouts > 0
local quiet = false         -- nothing is due to fall free, or set aside

local plain = cap and not again and n_candidates == 0 and head == 0 and caught == 0 and not keeps and lost == 0 and s_quarantine == 0
  and (not meta[4] or meta[4] == '') and (s_idle == 0 or card > 0 or now <= used + s_idle)
if plain and n_ops > 1 then -- an error where they are of another type, before anything is written
  call('ZCARD', S)
  call('ZCARD', E)
end
while plain and done < n_ops do
  local kind, flags, simple, count, _, lease, _, after = take_apart(RUN, ARGV[5], next_run)
  local first, own = 6 + done, 6 + done + n_ops -- where the run's holders are, and what else there is of each
  if simple == 0 or s_max > 0 and lease > s_max then break end
  local records = call('HMGET', G, unpack(ARGV, first, first + count - 1))
  local served = 0

  if kind == 1 then
    while served < count and not records[served + 1] do served = served + 1 end
    local taken = math.max(0, math.min(served, list + spare, cap - card))
    if taken > 0 and ours + taken > cap then break end
    if taken < served then
      -- What is left gets nothing, if nothing falls free and nobody among them works by hand or may wait.
      quiet = quiet or call('ZCOUNT', Z, '-inf', '(' .. now) == 0 and call('EXISTS', C) == 0
      local plainly = quiet and flags % 2 == 0
      if plainly then
        for _, score in ipairs(call('ZMSCORE', Z, unpack(ARGV, first + taken, first + served - 1))) do plainly = plainly and not score end
      end
      if not plainly then served = taken end
    end
    if taken > 0 then
      if lease == 0 then lease = s_lease > 0 and s_lease or lease0 end
      if s_max > 0 and lease > s_max then lease = s_max end
      if s_hold > 0 and lease > s_hold then lease = s_hold end
      local ends = now + lease
      -- The lowest places: first those that have fallen free, then those from mark on.
      local places = gaps > 0 and call('ZRANGE', S, 0, taken - 1) or {}
      local reused = #places
      if reused < math.min(gaps, taken) then break end -- they were deleted
      local token, number = math.max(last, seen, micros - 1) + 1, done
      local slot = mark - reused
      local issue = pack(ISSUE, ends, ends, lease, now, token - number, slot - number, 1, 0)
      -- A number as an argument is written as %.17g, which is slow.
      local score, members, fields, i = string.format('%d', ends), {}, {}, 0
      for k = 1, taken do
        local holder, asked = ARGV[first + k - 1], ARGV[own + k - 1]
        members[i + 1], members[i + 2] = score, holder
        if k > reused then
          fields[i + 1], fields[i + 2] = holder, issue .. asked
        else
          fields[i + 1], fields[i + 2] = holder, pack(ISSUE, ends, ends, lease, now, token - number, places[k] - number - k + 1, 1, 0) .. asked
        end
        i = i + 2
      end
      -- Without memory nothing is written: serve.lua says so.
      local added = redis.pcall('ZADD', Z, unpack(members))
      if type(added) == 'table' then break end
      call('HSET', G, unpack(fields))
      if reused > 0 then call('ZREMRANGEBYRANK', S, 0, reused - 1) end
      if reused > 0 and reused < taken then
        for k = reused + 1, taken do places[k] = slot + k - 1 end
      end
      out[n + 1], out[n + 2], out[n + 3], out[n + 4], out[n + 5] = GRANTS, taken, token, lease, reused > 0 and table.concat(places, ' ') or slot
      n = n + 5
      last, mark, immediate = token + taken - 1, mark + taken - reused, immediate + taken
      gaps = reused < taken and 0 or gaps - reused
      -- Who worked by hand and was there already has brought a permit along, so that one is left for others.
      if added < taken then served = taken end
      card, ours, spare, used = card + added, ours + taken, spare - added, now
      if spare < 0 then
        call('LTRIM', L, 0, spare - 1)
        list, spare = list + spare, 0
      end
    end
    if served > taken then
      out[n + 1], out[n + 2], out[n + 3] = ALIKE, served - taken, NO
      n, refused = n + 3, refused + served - taken
    end
  else
    local scores = call('ZMSCORE', Z, unpack(ARGV, first, first + count - 1))
    local said, members, fields, gone, places = {}, {}, {}, {}, {} -- but for the first, they are to be written
    for k = 1, count do
      local holder, record, score = ARGV[first + k - 1], records[k], scores[k]
      if record and score then
        local written, ends, length, granted, token, slot, permits, how, number, _, label = take_apart(RECORD, record)
        local given, rest = take_apart('<d', ARGV[own + k - 1])
        if written ~= tonumber(score) or permits ~= 1 or ends ~= written or now > ends then break end
        if given ~= 0 and given ~= token + number then
          said[k] = NO
        elseif kind == 2 then
          said[k], gone[#gone + 1], places[#places + 1] = YES, holder, slot + number
          released[#released + 1] = string.sub(ARGV[own + k - 1], rest)
          held_ms = held_ms + now - granted
        elseif kind == 3 then
          local long = lease
          if length == NEVER then break end
          if long == 0 then long = length end
          if s_max > 0 and long > s_max then long = s_max end
          ends = now + long
          if s_hold > 0 and ends > granted + s_hold then ends = granted + s_hold end
          if ends <= now then break end
          members[#members + 1], members[#members + 2] = string.format('%d', ends), holder
          fields[#fields + 1], fields[#fields + 2] = holder,
            pack(RECORD, ends, ends, long, granted, token, slot, 1, how % RENEWAL, number, 0, '', #label, label)
          said[k] = ends - now
        else
          said[k] = given ~= 0 and YES or NO
        end
      elseif record or score then
        break
      else
        said[k] = NO
      end
      served = k
    end

    if #gone > 0 then
      local keep = {}
      for _, place in ipairs(places) do
        if place == mark - 1 then
          mark = place
        else
          place = string.format('%d', place)
          keep[#keep + 1], keep[#keep + 2] = place, place
        end
      end
      -- First what may fail: because the key is of another type, or for want of memory.
      local kept = #keep > 0 and redis.pcall('ZADD', S, unpack(keep)) or 0
      if type(kept) == 'table' and not string.find(kept.err, 'OOM', 1, true) then return kept end
      call('ZREM', Z, unpack(gone))
      call('HDEL', G, unpack(gone))
      if type(kept) == 'table' then kept = call('ZADD', S, unpack(keep)) end
      gaps, releases, used = gaps + kept, releases + #gone, now
      card, ours, spare = card - #gone, ours - #gone, spare + #gone
    elseif #members > 0 then
      -- Without memory nothing is written: serve.lua goes on.
      if type(redis.pcall('ZADD', Z, unpack(members))) == 'table' then break end
      call('HSET', G, unpack(fields))
      renewals, used = renewals + #members / 2, now
    end
    if served > 0 and #gone == served then
      out[n + 1], out[n + 2], out[n + 3] = ALIKE, served, YES
      n = n + 3
    else
      for k = 1, served do
        if kind == 3 and said[k] ~= NO then
          out[n + 1], out[n + 2] = NUMBER, said[k]
          n = n + 2
        else
          out[n + 1] = said[k]
          n = n + 1
        end
      end
    end
  end

  done, next_run, changes = done + served, after, changes or kind ~= 4
  if served < count then break end
end
if n_ops > 0 and done == n_ops then
  if spare > 0 then
    local back = math.min(spare, cap - list - card)
    list = list + math.max(back, 0)
    if back == 1 then
      call('RPUSH', L, 'p')
    elseif back > 0 then
      local all = {}
      for i = 1, back do all[i] = 'p' end
      call('RPUSH', L, unpack(all))
    end
  end
  if list > 0 then streak = 0 end
  if card == 0 and mark > 0 and ours == 0 then
    if gaps > 0 then call('DEL', S) end
    mark, gaps = 0, 0
  end
  timeouts, wait_ms = timeouts + new_timeouts, wait_ms + new_waits
  -- Out of memory, only counters and a serial number are lost: nothing that takes memory was done.
  local stored = not changes or redis.pcall('HSET', M, 'state', pack(STATE, last, mark, gaps, streak, used, paroled,
    extras, ours, swept, lost, immediate, late, refused, timeouts, wait_ms, releases, renewals, expirations, reconciled,
    held_ms), server, pack('<dd', serial, now) .. table.concat(released, ' ') .. ' ' .. prior)
  if type(stored) == 'table' and not string.find(stored.err, 'OOM', 1, true) then return stored end
  out[3], out[4], out[5] = cap, last, -1
  return out
end
