-- grants.lua finds, writes, removes and expires existing grants. issuer.lua makes new ones.
--
-- Every permit is a member of Keys.holders, so that raw clients can count them. The first permit of a grant is
-- named after its holder. The other members start with a prefix that no holder has, because layout.go escapes it:
--
--   PREFIX+N:MEMBER   the extra permit number N of the grant MEMBER
--   PREFIXqTOKEN      a grant in quarantine; its holder is free to acquire again
--
-- Keys.leases is a ZSET of the grants that will go into quarantine, scored by the end of their lease. For all
-- other grants, that is their score in Keys.holders.
--
-- Invariant: Sem.grant_count, granted_permits, extra_permits and quarantined_permits are sums over the records in
-- Keys.grants, stale ones included.

local Grants = {}

local EXTRA_PREFIX = '\0semserver:+'
local EXTRA_PATTERN = '^%zsemserver:%+%d+:(.*)$'
local QUARANTINE_PREFIX = '\0semserver:q'

-- COUNTER_OF_ORIGIN names the counter that was increased for a grant.
local COUNTER_OF_ORIGIN = {
  [Record.IMMEDIATE] = 'grants_immediate',
  [Record.WAITED] = 'grants_waited',
  [Record.REISSUED] = 'renewals',
}

local function extra_member(member, number)
  return EXTRA_PREFIX .. Util.decimal(number) .. ':' .. member
end

-- parent_of returns the member of the grant that an extra permit belongs to, or nil for any other member.
function Grants.parent_of(member)
  return string.match(member, EXTRA_PATTERN)
end

-- add_to_totals adds count grants like this one to the totals in Sem. A negative count subtracts them.
function Grants.add_to_totals(grant, count)
  local permits = count * grant.permits
  Sem.grant_count = Sem.grant_count + count
  Sem.granted_permits = Sem.granted_permits + permits
  if grant.origin == Record.QUARANTINED then
    Sem.quarantined_permits = Sem.quarantined_permits + permits
  elseif grant.permits > 1 then
    Sem.extra_permits = Sem.extra_permits + permits - count
  end
end

-- write_extras stores what only some grants have: extra permits, and an entry in Keys.leases.
function Grants.write_extras(member, terms)
  if terms.expires_at ~= terms.score then
    redis.call('ZADD', Keys.leases, Util.decimal(terms.expires_at), member)
  end
  if terms.permits == 1 then
    return
  end

  local score = Util.decimal(terms.score)
  local arguments = {}
  for number = 1, terms.permits - 1 do
    arguments[2 * number - 1] = score
    arguments[2 * number] = extra_member(member, number)
  end
  Util.variadic('ZADD', Keys.holders, arguments)
  Call.spend(terms.permits)
end

-- erase undoes Grants.write, and returns how many members leave Keys.holders.
local function erase(grant)
  Holders.remove(grant.member)
  if grant.expires_at ~= grant.score then
    redis.call('ZREM', Keys.leases, grant.member)
  end

  -- A raw client has released or taken over the first permit of a stale grant.
  local erased = grant.stale and 0 or 1
  if grant.permits == 1 then
    return erased
  end

  local extras = {}
  for number = 1, grant.permits - 1 do
    extras[number] = extra_member(grant.member, number)
  end
  Call.spend(grant.permits)
  return erased + Util.variadic('ZREM', Keys.holders, extras)
end

-- write stores a grant after a change.
function Grants.write(grant)
  if grant.origin == Record.RAW then
    redis.call('ZADD', Keys.holders, grant.score, grant.member)
    return
  end
  Holders.put(grant.member, Util.decimal(grant.score), Record.encode(grant))
  Grants.write_extras(grant.member, grant)
end

-- remove ends a grant, and frees its permits and slots.
function Grants.remove(grant)
  Permits.release(erase(grant))
  if grant.origin == Record.RAW then
    return
  end

  Grants.add_to_totals(grant, -1)
  if grant.permits == 1 then
    Slots.free(grant.slot)
    return
  end
  for _, slot in ipairs(Record.slots(grant)) do
    Slots.free(slot)
  end
end

-- revoke removes a grant that never reached its client, as if it had not been issued.
function Grants.revoke(grant)
  local counter = COUNTER_OF_ORIGIN[grant.origin]
  Sem[counter] = Sem[counter] - 1
  Grants.remove(grant)
end

-- quarantine renames a grant whose lease has ended. It keeps its permits and slots until its score passes.
local function quarantine(grant)
  erase(grant)
  Grants.add_to_totals(grant, -1)

  grant.member = QUARANTINE_PREFIX .. Util.decimal(grant.token)
  grant.origin = Record.QUARANTINED
  grant.expires_at = grant.score

  Grants.add_to_totals(grant, 1)
  Grants.write(grant)
end

-- expire ends a lease or a quarantine whose time has passed.
function Grants.expire(grant)
  if grant.origin ~= Record.QUARANTINED then
    Sem.expirations = Sem.expirations + 1
    Sem.held_ms_total = Sem.held_ms_total + math.max(0, grant.expires_at - grant.granted_at)
    Reply.add_expiry(grant, false)
  end

  local used_until = math.min(Call.now, grant.score)
  Sem.last_used_at = math.max(Sem.last_used_at, used_until)

  if grant.score < Call.now then
    Grants.remove(grant)
  else
    quarantine(grant)
  end
end

-- resolve_stale returns what a stale grant turns out to be:
--
--   - the grant itself, if may_restore is set, Keys.holders was deleted, and nobody else has its permits;
--   - a raw holder, if a raw client has changed its score;
--   - nil, if a raw client has released it.
function Grants.resolve_stale(grant, may_restore)
  local lost = Sem.holders_lost == 1 and not grant.raw_score
  if may_restore and lost and grant.permits <= Permits.missing() then
    grant.stale = nil
    Permits.held = Permits.held + grant.permits
    Grants.write(grant)
    return grant
  end

  Grants.remove(grant)
  if grant.raw_score then
    return Holders.make_raw(grant.member, grant.raw_score)
  end
  return nil
end

-- find returns the valid grant of a member that has been read, or nil. A token other than 0 must match.
-- On the way, it cleans up a grant that is stale or has expired.
function Grants.find(member, token)
  if not Sem.exists then
    return nil
  end

  local grant = Holders.get(member)
  if grant and grant.stale then
    -- A client that presents the token proves that it has not released the grant.
    grant = Grants.resolve_stale(grant, token == grant.token)
  end
  if not grant then
    return nil
  end
  if grant.expires_at < Call.now then
    Grants.expire(grant)
    return nil
  end
  if token ~= 0 and token ~= grant.token then
    return nil
  end
  return grant
end

-- fetch is like find, for any token and for a member that may not have been read.
function Grants.fetch(member)
  Holders.load(member)
  return Grants.find(member, 0)
end

-- undelivered returns the grant that the request with this ticket has received, unless a client is known to have it.
function Grants.undelivered(member, ticket)
  local grant = Grants.fetch(member)
  if grant and grant.ticket == ticket then
    return grant
  end
  return nil
end

-- describe returns the value of a result of the kind 'grant'.
function Grants.describe(grant)
  return {
    token = grant.token,
    remaining_ms = Call.remaining(grant.expires_at),
    slots = Record.slots(grant),
  }
end

-- expire_due expires the members of Keys.holders or Keys.leases whose score has passed, until the budget is spent.
function Grants.expire_due(key)
  local due = redis.call('ZRANGEBYSCORE', key, '-inf', Util.decimal(Call.now - 1),
    'LIMIT', '0', Util.decimal(Call.BUDGET))
  Holders.prefetch(due)

  for _, member in ipairs(due) do
    if Call.budget <= 0 then
      return
    end
    Call.spend(1)

    local parent = Grants.parent_of(member)
    Grants.fetch(parent or member) -- expires the grant

    -- If the grant's record was lost, nothing else would remove these entries.
    if parent then
      Permits.release(redis.call('ZREM', Keys.holders, member))
    end
    if key == Keys.leases then
      redis.call('ZREM', Keys.leases, member)
    end
  end
end

return Grants
