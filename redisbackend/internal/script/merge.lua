-- merge.lua decides which grants a semaphore has after a restore. restore.lua calls it.
--
-- Each server knows another part of the truth. So it first states what it has seen, and every decision follows from
-- all statements so far. The order of the servers then does not matter. A grant ends only if a server has seen it end,
-- or has seen the semaphore without it.
--
-- Every function takes stated, the statements about the current semaphore. Merge.new describes its fields.

local Merge = {}

-- The stages of a grant, in their order. A version of a grant is its token and its stage.
local LEASED = 0
local QUARANTINED = 1
local ENDED = 2

-- GRANT_WORK is the cost of a step for one grant, apart from its permits.
local GRANT_WORK = 2 * Work.RECORD

-- RECORDS_PER_PAGE is about how many records of Keys.grants a review reads at once.
local RECORDS_PER_PAGE = '100'

-- new returns the statements that Redis itself makes. keys_are_lost makes the merge count all records anew.
function Merge.new(keys_are_lost)
  local used_stamp = 1000 * math.max(Sem.last_used_at, Sem.last_audit_at)
  if not Sem.exists and Damage.records_are_lost() then
    used_stamp = Util.FOREVER -- the records have outlived their state
  end

  return {
    -- Redis knows every grant up to kept_token, so one that it lacks has ended. Its leases are as of used_stamp or later.
    kept_token = Sem.kept_token > 0 and Sem.kept_token or math.max(1, Sem.last_token),
    used_stamp = used_stamp,
    recounts = keys_are_lost or not Sem.exists,

    -- The latest horizon: a grant with a token up to horizon_token has ended, unless it was seen at horizon_stamp or later.
    horizon_stamp = 0,
    horizon_token = 0,

    -- By slot, the newest version of a grant that has had it. All older ones have ended.
    tokens = {},
    stages = {},

    seen = {},     -- by token, the stamp at which a server last saw that grant
    reviewed = {}, -- by token, the stamp at which the merge last kept, removed or added its record

    -- founded is set if a request has created the semaphore anew on the emptied Redis. That was after this stamp.
    founded = nil,
  }
end

-- start_over voids all that was stated about a semaphore that a request has created anew. Neither Redis nor the server
-- that has founded the data knows the earlier grants.
function Merge.start_over(stated, founded)
  stated.founded = founded
  stated.kept_token = 1
  stated.horizon_stamp = 0
  stated.tokens = {}
end

local function stage_of(grant)
  return grant.origin == Record.QUARANTINED and QUARANTINED or LEASED
end

-- compare returns a number that is positive if a slot has had a newer version than the given one.
local function compare(stated, slot, token, stage)
  local other_token = stated.tokens[slot] or 0
  if other_token ~= token then
    return other_token - token
  end
  return stated.stages[slot] - stage
end

local function work_for(grant)
  return GRANT_WORK + Work.for_permits(grant.permits, grant.member)
end

-- state_sighting records that a server has seen a grant at a stamp. Without grant, it has seen the end of one.
function Merge.state_sighting(stated, stamp, token, slot, grant)
  local stage = ENDED
  local slots = {slot}
  if grant then
    stage = stage_of(grant)
    slots = Record.slots(grant)
    stated.seen[token] = math.max(stamp, stated.seen[token] or 0)
  end

  for _, number in ipairs(slots) do
    if compare(stated, number, token, stage) < 0 then
      stated.tokens[number] = token
      stated.stages[number] = stage
    end
  end
  Work.spend(Work.RECORD + #slots)
end

-- state_horizon records that a server's sightings include all grants that existed at a stamp, up to a token.
function Merge.state_horizon(stated, stamp, token)
  if stamp > stated.horizon_stamp then
    stated.horizon_stamp = stamp
    stated.horizon_token = token
  end
end

-- has_ended reports whether the statements show that a grant has ended.
local function has_ended(stated, grant)
  -- The servers know nothing of such a grant, and MINTOKEN may have put their tokens above its own.
  if stated.founded and 1000 * grant.granted_at > stated.founded then
    return false
  end

  if grant.token <= stated.horizon_token and (stated.seen[grant.token] or 0) < stated.horizon_stamp then
    return true
  end
  for _, slot in ipairs(Record.slots(grant)) do
    if compare(stated, slot, grant.token, stage_of(grant)) > 0 then
      return true
    end
  end
  return false
end

-- count gives a grant its slots, and adds it to the totals. It returns false if one of the slots is in use.
local function count(grant)
  if not Slots.claim(Record.slots(grant)) then
    return false
  end
  Capacity.make_room_for(Capacity.of_grant(grant))
  Grants.add_to_totals(grant, 1)
  return true
end

-- recount is count for a record that has survived the loss of another key. It reports whether the grant goes on.
local function recount(grant)
  Sem.last_token = math.max(Sem.last_token, grant.token)
  if not count(grant) then
    Holders.make_raw(grant.member, grant.score)
    return false
  end

  if grant.raw_score then
    return true -- a raw client has taken the member over, and the next sweep drops the record
  end
  if grant.stale and grant.score < Call.now then
    Grants.remove(grant) -- a raw client may have freed its permit already, and an expiry would do so again
    return false
  end
  Grants.write(grant)
  return true
end

-- review_record removes a stored grant if it has ended. It returns false if the work limit does not allow a look at it.
local function review_record(stated, attempt, member)
  Holders.load(member)
  local grant = Holders.get(member)
  local reviewed_at = stated.reviewed[grant.token]
  if reviewed_at and reviewed_at >= attempt.stated_at then
    return true
  end

  local needs_count = stated.recounts and not reviewed_at
  if not Work.allows(work_for(grant)) or (needs_count and not Slots.extend(Record.slots(grant))) then
    return false
  end
  Work.spend(work_for(grant))
  stated.reviewed[grant.token] = Gate.stamp

  if needs_count and not recount(grant) then
    return true
  end
  if has_ended(stated, grant) then
    grant = Holders.get(member) -- a recount has written it again
    if grant.stale then
      Grants.resolve_stale(grant)
    else
      Grants.remove(grant)
    end
    attempt.removed = attempt.removed + grant.permits
  end
  return true
end

-- review looks at all records of Keys.grants, from attempt.cursor on. It reports whether it has finished.
function Merge.review(stated, attempt)
  while attempt.cursor do
    Holders.store()
    local cursor, fields = unpack(redis.call('HSCAN', Keys.grants, attempt.cursor, 'COUNT', RECORDS_PER_PAGE))
    for i = 1, #fields, 2 do
      if not review_record(stated, attempt, fields[i]) then
        return false
      end
    end

    attempt.cursor = cursor ~= '0' and cursor
    Work.spend(Work.GLANCE * #fields)
    if attempt.cursor and Work.left <= 0 then
      return false
    end
  end
  return true
end

-- is_news reports whether a grant that a server has seen at a stamp adds to current, which its member has in Redis.
local function is_news(stated, stamp, grant, current)
  local is_known_to_have_ended = grant.token <= stated.kept_token and not stated.reviewed[grant.token]
  if is_known_to_have_ended or stamp < stated.seen[grant.token] or has_ended(stated, grant) then
    return false
  end
  if not stated.refills and grant.score < Call.now then
    return false -- the List may have its permits already
  end

  if not current or current.token ~= grant.token then
    return not current or current.token < grant.token
  end

  -- The holder may rely on the longer lease. So a sighting must follow Redis's last call to shorten one, but only the last
  -- renewal to prolong it.
  if grant.score > current.score then
    return stamp >= 1000 * (current.expires_at - current.lease_ms)
  end
  return grant.score < current.score and stamp > stated.used_stamp
end

-- put_back adds a grant that a server has seen at a stamp, or updates its lease. It returns false if the work limit
-- does not allow that.
function Merge.put_back(stated, attempt, stamp, grant)
  if not Work.allows(work_for(grant)) then
    return false
  end
  Work.spend(work_for(grant))
  Holders.load(grant.member)
  local current = Holders.get(grant.member)
  if not is_news(stated, stamp, grant, current) then
    return true
  end
  if not Slots.extend(Record.slots(grant)) then
    return false
  end

  -- If the member has lost its record, its score may still show a renewal that no server remembers.
  if current and current.origin == Record.RAW and current.score > grant.score then
    Leases.set_end(grant, math.max(grant.expires_at, current.score - Sem.quarantine_ms))
  end
  if current then
    Grants.remove(current)
  end

  if not count(grant) then
    -- Unless the semaphore was created anew, the other grant proves that this one has ended.
    if stated.founded and grant.origin ~= Record.QUARANTINED and grant.expires_at >= Call.now then
      Reply.add('unrestored', Reply.describe_end(grant))
    end
    return true
  end
  Permits.take(grant.permits)
  Grants.write(grant)
  stated.reviewed[grant.token] = Gate.stamp
  attempt.added = attempt.added + grant.permits

  -- A holder has a grant or a waiter, but never both. The waiter's server finds out which when it queues it again.
  local waiter = Waiters.get(grant.member)
  if waiter then
    Waiters.remove(waiter)
    Servers.request_resync(waiter.server)
  end
  return true
end

return Merge
