-- grants.lua issues, extends, removes and expires grants.

-- Every permit is a member of HOLDERS. The first permit of a grant is named after its holder. Other members
-- start with a prefix that no holder has, because member.go escapes it.
local EXTRA_PREFIX, QUARANTINE_PREFIX = '\0semserver:+', '\0semserver:q'

-- extra_members lists the members of g beyond the first, each preceded by score if that is given.
local function extra_members(g, score)
  local list = {}
  for i = 1, g.permits - 1 do
    list[#list + 1] = score
    list[#list + 1] = EXTRA_PREFIX .. format('%d:', i) .. g.member
  end
  budget = budget - g.permits
  return list
end

-- owner_of returns the first member of the grant that an extra member belongs to, or nil for other members.
local function owner_of(member) return string.match(member, '^%zsemserver:%+%d+:(.*)$') end

local function each_slot(g, visit)
  visit(g.slot)
  if g.permits == 1 then return end
  for slot in string.gmatch(g.more_slots, '%d+') do visit(slot + 0) end
end

-- count adds g to the totals in sem if sign is 1, and subtracts it if sign is -1.
local function count(g, sign)
  local permits = g.permits
  sem.records, sem.recorded = sem.records + sign, sem.recorded + sign * permits
  if g.origin == QUARANTINED then
    sem.quarantined = sem.quarantined + sign * permits
  elseif permits > 1 then
    sem.extra = sem.extra + sign * (permits - 1)
  end
end

-- write_grant stores g with all its members.
local function write_grant(g)
  set_grant(g.member, g)
  if g.permits > 1 then call_with('ZADD', HOLDERS, extra_members(g, decimal(g.score))) end
  if g.ends ~= g.score then call('ZADD', LEASES, decimal(g.ends), g.member) end
end

-- erase_grant undoes write_grant, and returns the number of extra members that it found.
local function erase_grant(g)
  set_grant(g.member, false)
  if g.ends ~= g.score then call('ZREM', LEASES, g.member) end
  return g.permits > 1 and call_with('ZREM', HOLDERS, extra_members(g)) or 0
end

-- remove_grant frees the permits and slots of g. The first permit of a stale grant is no longer ours to free.
local function remove_grant(g)
  free_permits(erase_grant(g) + (g.stale and 0 or 1))
  if g.origin == RAW then return end
  count(g, -1)
  each_slot(g, free_slot)
  if g.raw_score then set_grant(g.member, raw_grant(g.member, g.raw_score)) end
end

-- lease_error explains why the settings forbid a requested lease, if they do.
local function lease_error(lease)
  local limit = sem.max_lease
  if lease == FOREVER and limit > 0 then
    return format('ERR PERSIST is not possible on this semaphore: its MAXLEASE is %d ms', limit)
  elseif lease == FOREVER and sem.max_hold > 0 then
    return format('ERR PERSIST is not possible on this semaphore: its MAXHOLD is %d ms', sem.max_hold)
  elseif limit > 0 and lease > limit then
    return format("ERR LEASE %d is above this semaphore's MAXLEASE of %d ms", lease, limit)
  end
end

-- start_lease gives g a lease from now, within MAXLEASE and MAXHOLD, and stores g. A lease of 0 is the default.
local function start_lease(g, lease)
  if lease == 0 then lease = sem.lease > 0 and sem.lease or caller.default_lease end
  if sem.max_lease > 0 then lease = min(lease, sem.max_lease) end
  local ends = now + lease
  if sem.max_hold > 0 then ends = min(ends, max(now - 1, g.granted + sem.max_hold)) end
  g.lease, g.ends, g.score = lease, ends, g.origin == RAW and ends or ends + sem.quarantine
  write_grant(g)
end

local function next_token()
  local last, floor = sem.last_token, caller.token_floor
  local token = (last > floor and last or floor) + 1
  sem.last_token = token
  return token
end

-- issue grants free permits.
local function issue(member, permits, lease, ticket, label, origin)
  local g = {
    member = member, score = 0, ends = 0, lease = 0, granted = now, token = next_token(), ticket = ticket,
    slot = take_slot(), permits = permits, origin = origin, label = label, more_slots = '',
  }
  if permits > 1 then
    local slots = {}
    for i = 1, permits - 1 do slots[i] = decimal(take_slot()) end
    g.more_slots = table.concat(slots, ' ')
  end
  held, free = held + permits, free - permits
  count(g, 1)
  start_lease(g, lease)
  return g
end

local ORIGIN_COUNTERS = {[IMMEDIATE] = 'grants_immediate', [WAITED] = 'grants_waited', [REISSUED] = 'renewals'}

-- revoke removes a grant that never reached its client.
local function revoke(g)
  local counter = ORIGIN_COUNTERS[g.origin]
  sem[counter] = sem[counter] - 1
  remove_grant(g)
end

local function reply_grant(g, replayed)
  reply(GRANT, g.token, remaining(g.ends), replayed, g.permits == 1 and g.slot or decimal(g.slot) .. ' ' .. g.more_slots)
end

-- expire ends a lease or a quarantine. Quarantined permits get a new name, so their holder can acquire again.
local function expire(g)
  if g.origin ~= QUARANTINED then
    sem.expirations, sem.held_total = sem.expirations + 1, sem.held_total + max(0, g.ends - g.granted)
  end
  sem.last_used = max(sem.last_used, min(now, g.score))
  if g.score < now then return remove_grant(g) end
  erase_grant(g)
  count(g, -1)
  g.member, g.origin, g.ends = QUARANTINE_PREFIX .. decimal(g.token), QUARANTINED, g.score
  count(g, 1)
  write_grant(g)
end

-- restore puts a stale grant back into HOLDERS, if that key was deleted and the permits are still missing.
local function restore(g)
  if sem.holders_lost == 0 or g.raw_score or g.permits > missing() then return end
  g.stale, held = nil, held + g.permits
  write_grant(g)
end

-- find returns the live grant of a member, or nothing. A token other than 0 must match. It also proves that the
-- holder has not released the grant, so that restoring it is safe.
local function find(member, token)
  if grants[member] == nil then prefetch({member}) end
  local g = grants[member]
  if g and g.stale then
    if token == g.token then restore(g) end
    if g.stale then remove_grant(g) end
    g = grants[member]
  end
  if not g then return end
  if g.ends < now then return expire(g) end
  if token == 0 or token == g.token then return g end
end

-- expire_due expires the members of HOLDERS or LEASES whose time has come, as far as the budget allows.
local function expire_due(key)
  local due = call('ZRANGEBYSCORE', key, '-inf', decimal(now - 1), 'LIMIT', '0', decimal(BUDGET))
  prefetch(due)
  for i = 1, #due do
    if budget <= 0 then return end
    budget = budget - 1
    local member, owner = due[i], owner_of(due[i])
    find(owner or member, 0)
    -- These entries can outlive their grant.
    if owner then free_permits(call('ZREM', HOLDERS, member)) end
    if key == LEASES then call('ZREM', LEASES, member) end
  end
end
