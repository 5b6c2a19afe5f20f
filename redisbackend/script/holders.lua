-- holders.lua is a write-back cache of HOLDERS and GRANTS. Operations work on one grant at a time, yet a whole
-- batch costs Redis two reads and at most four writes.
--
-- A grant is a table with these fields:
--
--   member   its name in HOLDERS and GRANTS
--   score    when its permits become free: the end of the lease plus QUARANTINE
--   ends, lease, granted   the end and the length of the lease, and the time of the grant
--   token, permits, label
--   slot, more_slots       the lowest slot, and the others separated by spaces
--   ticket   the request that may still revoke it; 0 once a client is known to have it
--   origin   one of the constants below
--
-- Raw clients change HOLDERS without us, so HOLDERS is the truth. A member without a record is a raw holder.
-- A record whose member is gone or has another score is stale, and has the actual score, if any, in raw_score.

local IMMEDIATE, WAITED, REISSUED, QUARANTINED, RAW = 1, 2, 3, 4, 5
local GRANT_RECORD = '<ddddddiHBHc0s'

local grants  -- member -> grant, or false if there is none
local changed -- members to be written

local function reset_holders() grants, changed = {}, {} end

local function raw_grant(member, score)
  return {
    member = member, score = score, ends = score, lease = 0, granted = now, token = 0, ticket = 0,
    slot = -1, permits = 1, origin = RAW, label = '', more_slots = '',
  }
end

local function decode_grant(member, record, actual_score)
  if not record then return raw_grant(member, actual_score) end
  local score, ends, lease, granted, token, ticket, slot, permits, origin, label, more_slots =
    unpack_record(GRANT_RECORD, record)
  local g = {
    member = member, score = score, ends = ends, lease = lease, granted = granted, token = token, ticket = ticket,
    slot = slot, permits = permits, origin = origin, label = label, more_slots = more_slots,
  }
  if score ~= actual_score then g.stale, g.raw_score = true, actual_score end
  return g
end

local function encode_grant(g)
  return pack_record(GRANT_RECORD, g.score, g.ends, g.lease, g.granted, g.token, g.ticket,
    g.slot, g.permits, g.origin, #g.label, g.label, g.more_slots)
end

-- prefetch loads a list of members into the cache.
local function prefetch(members)
  for first = 1, #members, 2000 do
    local last = min(first + 1999, #members)
    local records = call('HMGET', GRANTS, unpack(members, first, last))
    local scores = call('ZMSCORE', HOLDERS, unpack(members, first, last))
    for i = 1, #records do
      local member, record, score = members[first + i - 1], records[i], scores[i]
      if grants[member] == nil then
        grants[member] = (record or score) and decode_grant(member, record, score and score + 0)
      end
    end
  end
end

-- set_grant stores g under a member, or removes the member if g is false.
local function set_grant(member, g)
  grants[member], changed[#changed + 1] = g, member
end

local function store_holders()
  if #changed == 0 then return end
  local members, records, removed = {}, {}, {}
  local n, score, score_text = 0, nil, nil -- most grants of a batch have the same score
  for i = 1, #changed do
    local member = changed[i]
    local g = grants[member]
    if not g then
      removed[#removed + 1] = member
    elseif g.origin == RAW then
      call('ZADD', HOLDERS, g.score, member)
      call('HDEL', GRANTS, member)
    else
      if g.score ~= score then score, score_text = g.score, decimal(g.score) end
      members[n + 1], records[n + 1] = score_text, member
      members[n + 2], records[n + 2] = member, encode_grant(g)
      n = n + 2
    end
  end
  call_with('ZADD', HOLDERS, members)
  call_with('HSET', GRANTS, records)
  call_with('ZREM', HOLDERS, removed)
  call_with('HDEL', GRANTS, removed)
  changed = {}
end
