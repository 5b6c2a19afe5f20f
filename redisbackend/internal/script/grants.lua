-- grants.lua issues, extends, removes and expires grants.

local first_member_of, slots_of, add_to_totals, write_grant, remove_grant, lease_error, restart_lease, take_tokens, issue
local revoke, reply_grant, report_expired, expire, resolve_stale, find, fetch, expire_due

do

-- Every permit is a member of HOLDERS. The first permit of a grant is named after its holder. Other members
-- start with a prefix that no holder has, because member.go escapes it.
local EXTRA_PREFIX, QUARANTINE_PREFIX = '\0semserver:+', '\0semserver:q'

-- extra_members lists the members of a grant beyond the first, each preceded by score if that is given.
local function extra_members(member, permits, score)
  local list = {}
  for i = 1, permits - 1 do
    list[#list + 1] = score
    list[#list + 1] = EXTRA_PREFIX .. format('%d:', i) .. member
  end
  budget = budget - permits
  return list
end

-- first_member_of returns the first member of the grant that an extra member belongs to, or nil for other members.
function first_member_of(member) return string.match(member, '^%zsemserver:%+%d+:(.*)$') end

function slots_of(g) return {g.slot, unpack_message(g.more_slots or '')} end

-- add_to_totals adds n grants to the totals in sem. n may be negative.
function add_to_totals(n, permits, origin)
  local s = sem
  s.grant_count, s.granted_permits = s.grant_count + n, s.granted_permits + n * permits
  if origin == QUARANTINED then
    s.quarantined = s.quarantined + n * permits
  elseif permits > 1 then
    s.extra = s.extra + n * (permits - 1)
  end
end

-- write_extras stores a grant's extra members and its entry in LEASES.
local function write_extras(member, permits, score, ends)
  if permits > 1 then call_with('ZADD', HOLDERS, extra_members(member, permits, decimal(score))) end
  if ends ~= score then call('ZADD', LEASES, decimal(ends), member) end
end

function write_grant(g)
  if g.origin == RAW then return call('ZADD', HOLDERS, g.score, g.member) end
  put_member(g.member, decimal(g.score), encode_grant(g))
  write_extras(g.member, g.permits, g.score, g.ends)
end

-- erase_extras undoes write_extras, and returns the number of members that it found.
local function erase_extras(g)
  if g.ends ~= g.score then call('ZREM', LEASES, g.member) end
  return g.permits > 1 and call_with('ZREM', HOLDERS, extra_members(g.member, g.permits)) or 0
end

-- remove_grant frees the permits and slots of g. If g is stale, a raw client has released or taken over its first permit.
function remove_grant(g)
  local permits, origin, freed = g.permits, g.origin, g.stale and 0 or 1
  remove_member(g.member)
  if permits > 1 or g.ends ~= g.score then freed = freed + erase_extras(g) end
  free_permits(freed)
  if origin == RAW then return end
  add_to_totals(-1, permits, origin)
  if permits == 1 then return free_slot(g.slot) end
  for _, slot in ipairs(slots_of(g)) do free_slot(slot) end
end

-- lease_error explains why the settings forbid a requested lease, if they do.
function lease_error(lease)
  local limit = sem.max_lease
  if lease == FOREVER and limit > 0 then
    return format('ERR PERSIST is not allowed on this semaphore: its MAXLEASE is %d ms', limit)
  elseif lease == FOREVER and sem.max_hold > 0 then
    return format('ERR PERSIST is not allowed on this semaphore: its MAXHOLD is %d ms', sem.max_hold)
  elseif limit > 0 and lease > limit then
    return format("ERR LEASE %d exceeds this semaphore's MAXLEASE of %d ms", lease, limit)
  end
end

-- lease_terms returns the length, the end and the score of a lease that starts now, within MAXLEASE and MAXHOLD.
-- A lease of 0 is the default.
local function lease_terms(lease, granted)
  if lease == 0 then lease = sem.lease > 0 and sem.lease or caller.default_lease end
  if sem.max_lease > 0 then lease = min(lease, sem.max_lease) end
  local ends = now + lease
  if sem.max_hold > 0 then ends = min(ends, max(now - 1, granted + sem.max_hold)) end
  return lease, ends, ends + sem.quarantine
end

function restart_lease(g, lease)
  g.lease, g.ends, g.score = lease_terms(lease, g.granted)
  if g.origin == RAW then g.score = g.ends end
  write_grant(g)
end

-- take_tokens returns the first of n consecutive new tokens.
function take_tokens(n)
  local last = max(sem.last_token, caller.token_floor)
  sem.last_token = last + n
  return last + 1
end

-- issue grants free permits to the n members from members[first] on. n must be 1 if permits is not. It returns
-- the first token, the end of the leases, and the slots.
function issue(members, requests, first, n, permits, requested_lease, origin)
  local token, slots = take_tokens(n), take_slots(n * permits)
  local lease, ends, score = lease_terms(requested_lease, now)
  local terms, score_text = pack_record(TERMS_RECORD, score, ends, lease, now, permits, origin), decimal(score)
  local more_slots = permits > 1 and cmsgpack.pack(unpack(slots, 2)) or ''
  local has_extras = permits > 1 or ends ~= score
  local fence, fence_slot
  for index = first, first + n - 1 do
    local slot = slots[index - first + 1] - index
    if slot ~= fence_slot then fence, fence_slot = pack_record(FENCE_RECORD, token - first, slot), slot end
    put_member(members[index], score_text, terms .. fence .. requests[index] .. more_slots)
    if has_extras then write_extras(members[index], permits, score, ends) end
  end
  held, free = held + n * permits, free - n * permits
  add_to_totals(n, permits, origin)
  return token, ends, slots
end

local ORIGIN_COUNTERS = {[IMMEDIATE] = 'grants_immediate', [WAITED] = 'grants_waited', [REISSUED] = 'renewals'}

-- revoke removes a grant that never reached its client.
function revoke(g)
  local counter = ORIGIN_COUNTERS[g.origin]
  sem[counter] = sem[counter] - 1
  remove_grant(g)
end

function reply_grant(g, replayed)
  reply(GRANT, g.token, remaining(g.ends), replayed, slots_of(g))
  reply(0) -- no position: the server of a waiter already knows it
end

-- report_expired adds a lease to the end of the reply, for the event log.
function report_expired(g, deleted)
  expired = expired or {}
  expired[#expired + 1] = {g.member, g.token, g.permits, max(0, min(now, g.ends) - g.granted), g.label, deleted}
end

-- expire ends a lease or a quarantine. Quarantined permits get a new name, so their holder can acquire again.
function expire(g)
  if g.origin ~= QUARANTINED then
    sem.expirations, sem.held_total = sem.expirations + 1, sem.held_total + max(0, g.ends - g.granted)
    report_expired(g, false)
  end
  sem.last_used = max(sem.last_used, min(now, g.score))
  if g.score < now then return remove_grant(g) end
  remove_member(g.member)
  erase_extras(g)
  add_to_totals(-1, g.permits, g.origin)
  g.member, g.origin, g.ends = QUARANTINE_PREFIX .. decimal(g.token), QUARANTINED, g.score
  add_to_totals(1, g.permits, g.origin)
  write_grant(g)
end

-- resolve_stale removes a stale grant and returns its replacement, if any. If HOLDERS was deleted and the permits
-- are still missing, it can restore the grant.
function resolve_stale(g, restore)
  if restore and sem.holders_lost == 1 and not g.raw_score and g.permits <= missing() then
    g.stale, held = nil, held + g.permits
    write_grant(g)
    return g
  end
  remove_grant(g)
  if not g.raw_score then return end
  call('HDEL', GRANTS, g.member)
  cache[g.member] = raw_grant(g.member, g.raw_score)
  return cache[g.member]
end

-- find returns the live grant of a prefetched member, or nothing. A token other than 0 must match. It expires or
-- drops a grant that is no longer valid. A client that still presents the token gets a lost grant restored.
function find(member, token)
  local g = sem.capacity ~= NONEXISTENT and cached(member)
  if g and g.stale then g = resolve_stale(g, token == g.token) end
  if not g then return end
  if g.ends < now then return expire(g) end
  if token == 0 or token == g.token then return g end
end

-- fetch is like find for any member and token.
function fetch(member)
  if cache[member] == nil then prefetch({member}) end
  return find(member, 0)
end

-- expire_due expires the members of HOLDERS or LEASES that are due, until the budget is spent.
function expire_due(key)
  local due = call('ZRANGEBYSCORE', key, '-inf', decimal(now - 1), 'LIMIT', '0', decimal(BUDGET))
  prefetch(due)
  for i = 1, #due do
    if budget <= 0 then return end
    budget = budget - 1
    local member, first = due[i], first_member_of(due[i])
    fetch(first or member)
    -- These entries can outlive their grant.
    if first then free_permits(call('ZREM', HOLDERS, member)) end
    if key == LEASES then call('ZREM', LEASES, member) end
  end
end

end
