-- holders.lua is a write-back cache of HOLDERS and GRANTS. Operations work on one grant at a time, yet a whole
-- batch costs Redis two reads and at most four writes.
--
-- A grant is a table with these fields:
--
--   member   its name in HOLDERS and GRANTS
--   score    when its permits become free: the end of the lease plus QUARANTINE
--   ends, lease, granted   the end and the length of the lease, and the time of the grant
--   token, permits, label
--   owner    the OWNER of its request, or ''
--   slot, more_slots       the lowest slot, and the others in MessagePack
--   ticket   the request that may still revoke it; 0 once a client is known to have it
--   origin   one of the constants below
--
-- Raw clients change HOLDERS directly, so HOLDERS is the source of truth. A member without a record is a raw holder.
-- A record whose member is gone or has another score is stale, and has the actual score, if any, in raw_score.

local IMMEDIATE, WAITED, REISSUED, QUARANTINED, RAW = 1, 2, 3, 4, 5

-- A record has three parts, followed by its owner and more_slots. Go encodes the last part and the owner. Grants that
-- are issued together share the first part. They usually share the second too, because it is relative to the request's
-- index in its batch.
local TERMS_RECORD = '<ddddHB'  -- score, ends, lease, granted, permits, origin
local FENCE_RECORD = '<di'      -- token - index, slot - index
local REQUEST_RECORD = '<HdHc0' -- index, ticket, label
local GRANT_RECORD = TERMS_RECORD .. FENCE_RECORD .. REQUEST_RECORD

-- Most records have no owner, and spend no byte on it. OWNER_MARK never starts a value in MessagePack, so more_slots
-- cannot be mistaken for an owner.
local OWNER_MARK = 0xC1
local OWNER_RECORD = '<BHc0' -- OWNER_MARK, owner

-- cache maps a member to its grant, to its record if this call has written it, or to false if this call has
-- removed it.
local cache

local reset_holders, raw_grant, encode_grant, prefetch, cached, put_member, remove_member, store_holders
local encode_owner, decode_owner, matches_owner

do

-- Pending writes and removals, and the lengths of their lists. Reusing the lists is faster than growing new ones.
local zadd_args, hset_args, written = {}, {}, 0
local removals, removed = {}, 0

function reset_holders() cache, written, removed = {}, 0, 0 end

function raw_grant(member, score)
  return {
    member = member, score = score, ends = score, lease = 0, granted = now, permits = 1, origin = RAW,
    ticket = 0, label = '', owner = '', token = 0, slot = -1,
  }
end

function encode_owner(owner)
  if owner == '' then return '' end
  return pack_record(OWNER_RECORD, OWNER_MARK, #owner, owner)
end

-- decode_owner returns the owner at a position of a record, or '', and the position after it.
function decode_owner(record, position)
  if position > #record or string.byte(record, position) ~= OWNER_MARK then return '', position end
  local _, owner, following = unpack_record(OWNER_RECORD, record, position)
  return owner, following
end

-- matches_owner reports whether a request may act on a grant or waiter. A request without an owner always may.
function matches_owner(requested, stored) return requested == '' or requested == stored end

local function decode_grant(member, record)
  local score, ends, lease, granted, permits, origin, token, slot, index, ticket, label, rest =
    unpack_record(GRANT_RECORD, record)
  local owner, slots_start = decode_owner(record, rest)
  return {
    member = member, score = score, ends = ends, lease = lease, granted = granted, permits = permits, origin = origin,
    ticket = ticket, label = label, owner = owner, token = token + index, slot = slot + index,
    more_slots = permits > 1 and string.sub(record, slots_start),
  }
end

function encode_grant(g)
  return pack_record(GRANT_RECORD, g.score, g.ends, g.lease, g.granted, g.permits, g.origin,
    g.token, g.slot, 0, g.ticket, #g.label, g.label) .. encode_owner(g.owner) .. (g.more_slots or '')
end

local function any(list)
  for i = 1, #list do
    if list[i] then return true end
  end
end

-- prefetch loads a list of members into the cache. With expect_new, it reads no scores if none of the members has
-- a record and the totals show no raw holder.
function prefetch(members, expect_new)
  for offset = 0, #members - 1, 2000 do
    local last = min(offset + 2000, #members)
    local records = call('HMGET', GRANTS, unpack(members, offset + 1, last))
    if expect_new and held == sem.granted_permits and not any(records) then return end
    local scores = call('ZMSCORE', HOLDERS, unpack(members, offset + 1, last))
    for i = 1, #records do
      local record, score = records[i], scores[i]
      if record or score then
        local member, actual = members[offset + i], score and score + 0
        local g = record and decode_grant(member, record) or raw_grant(member, actual)
        if g.score ~= actual then g.stale, g.raw_score = true, actual end
        if cache[member] == nil then cache[member] = g end
      end
    end
  end
end

-- cached returns the grant of a member that has been prefetched, if it has one.
function cached(member)
  local g = cache[member]
  if g and not g.member then return decode_grant(member, g) end -- g is a record
  return g
end

function put_member(member, score, record)
  local first, second = written + 1, written + 2
  zadd_args[first], zadd_args[second] = score, member
  hset_args[first], hset_args[second] = member, record
  cache[member], written = record, second
end

function remove_member(member)
  cache[member], removed = false, removed + 1
  removals[removed] = member
end

function store_holders()
  if written > 0 then
    call_with('ZADD', HOLDERS, zadd_args, written)
    call_with('HSET', GRANTS, hset_args, written)
  end
  for i = removed, 1, -1 do
    if cache[removals[i]] then removals[i], removed = removals[removed], removed - 1 end -- written again since
  end
  if removed > 0 then
    call_with('ZREM', HOLDERS, removals, removed)
    call_with('HDEL', GRANTS, removals, removed)
  end
  if written + removed > 4 * BUDGET then zadd_args, hset_args, removals = {}, {}, {} end -- after a rebuild
  written, removed = 0, 0
end

end
