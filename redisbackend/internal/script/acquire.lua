-- acquire.lua has the operations of a holder: acquire, release, renew, check and revoke.

do

local SUPERSEDED = 'SUPERSEDED a newer request from the same holder has replaced this one in the queue'
local HOLDER_IN_USE = 'INUSE another process uses this holder ID; use a new HOLDER, or add FRESH to take it over'

-- reacquire answers a holder that already has a grant. It replays the grant, or reissues it for FRESH. A raw
-- holder gets a token and a slot.
local function reacquire(g, ticket, permits, lease, label, owner, fresh)
  if not fresh and not matches_owner(owner, g.owner) then return reject(HOLDER_IN_USE) end
  if g.permits ~= permits then
    return reject(format('CONFLICT this holder has %d permits under token %d, not %d', g.permits, g.token, permits))
  end
  if g.ticket == ticket then return reply_grant(g, false) end
  if not fresh and g.origin ~= RAW then
    g.ticket = 0
    write_grant(g)
    return reply_grant(g, true)
  end
  local invalid = lease_error(lease)
  if invalid then return reject(invalid) end
  if g.origin == RAW then
    ensure_slots(1)
    g.origin, g.slot, sem.grants_immediate = IMMEDIATE, take_slots(1)[1], sem.grants_immediate + 1
    add_to_totals(1, 1, IMMEDIATE)
    ticket = 0 -- the holder is using the permit already, so it must not be revoked
  else
    g.origin, sem.renewals, sem.held_total = REISSUED, sem.renewals + 1, sem.held_total + now - g.granted
  end
  g.token, g.granted, g.ticket, g.label = take_tokens(1), now, ticket, label
  g.owner = owner
  restart_lease(g, lease)
  reply_grant(g, false)
end

-- displace removes the earlier waiter of a holder in favor of the request with this ticket.
local function displace(earlier, ticket)
  remove_waiter(earlier)
  if earlier.ticket ~= ticket then notify(earlier, ERROR, SUPERSEDED) end
end

-- queue_error explains why the queue cannot take another waiter, if it cannot.
local function queue_error(options)
  if caller.out_of_memory then
    return OUT_OF_MEMORY
  elseif sem.waiting >= caller.max_waiters then
    return format('QUEUEFULL the queue has reached --max-waiters (%d)', caller.max_waiters)
  elseif options.server_full then
    return format('QUEUEFULL the total number of waiters has reached --max-waiters-all (%d)', caller.max_waiters_all)
  end
end

-- wait queues a request, in the position of the holder's earlier waiter if there is one.
local function wait(member, ticket, permits, lease, label, owner, options, earlier)
  local limit = min(options.max_waiters or FOREVER, sem.max_waiters > 0 and sem.max_waiters or FOREVER)
  if sem.waiting >= limit and not options.requeued and (not earlier or earlier.parked) then
    return reject(format('QUEUEFULL the queue has reached MAXWAITERS (%d)', limit))
  end
  if earlier then
    displace(earlier, ticket)
  else
    local err = not options.requeued and queue_error(options)
    if err then return reject(err) end
    if sem.waiting + sem.parked >= caller.max_waiters then drop_oldest_parked() end
    sem.last_position = sem.last_position + 1
  end
  local position = earlier and earlier.position or sem.last_position
  enqueue({
    member = member, server = caller.id, ticket = ticket, permits = permits, label = label, owner = owner,
    lease = lease, default_lease = caller.default_lease, deadline = now - options.waited + options.wait,
    position = position, enqueued = earlier and earlier.enqueued or now - options.waited,
  })
  heartbeat()
  reply(QUEUED, position)
end

-- grant_run grants an acquire, and those that follow it in its run as long as their holders are new and fit. It
-- returns their number. position is that of a returning holder, or 0.
local function grant_run(first, last, permits, lease, position)
  local n, limit = 1, permits == 1 and sem.parked == 0 and min(last - first + 1, free, sem.capacity - held) or 1
  while n < limit and not cache[batch_members[first + n]] do n = n + 1 end
  ensure_slots(n * permits)
  local token, ends, slots = issue(batch_members, batch_requests, first, n, permits, lease, IMMEDIATE)
  sem.grants_immediate = sem.grants_immediate + n
  reply(n == 1 and GRANT or GRANT_RUN, token, remaining(ends), false, slots)
  if n == 1 then reply(position) end
  return n
end

local function relies_on_smaller_capacity(options)
  return options.capacity and options.capacity < sem.capacity and sem.provisional == 1 and not options.default_capacity
end

local function precedes_queue(w) return call('ZCOUNT', QUEUE, '-inf', w.position) == 0 end

-- acquire grants permits, queues the request, or answers null. appendOptions in Go lists the options.
function ops.acquire(member, permits, lease, options, _, index, last)
  options = options or NONE
  if sem.capacity == NONEXISTENT and not options.capacity then return reject(NO_SEMAPHORE) end
  if permits > MAX_PERMITS then
    return reject(size_error(permits, exists() and sem.capacity or options.capacity)
      or format('ERR PERMITS must be 1 to %d in Redis mode, not %d', MAX_PERMITS, permits))
  end
  if sem.capacity == NONEXISTENT then
    local err = size_error(permits, options.capacity)
      or create(options.capacity, NONE, true, not options.default_capacity)
    if err then return reject(err) end
  end

  local _, ticket, label, rest = unpack_record(REQUEST_RECORD, batch_requests[index])
  local owner = decode_owner(batch_requests[index], rest)
  local g = find(member, 0)
  if g then return reacquire(g, ticket, permits, lease, label, owner, options.fresh) end
  local earlier = get_waiter(member)
  local queued = earlier and not earlier.parked
  if queued and not options.fresh and not matches_owner(owner, earlier.owner) then return reject(HOLDER_IN_USE) end
  if queued and earlier.permits ~= permits then
    return reject(format('CONFLICT this holder is waiting for %d permits, not %d', earlier.permits, permits))
  end
  if earlier and options.requeued and earlier.ticket ~= ticket then return reject(SUPERSEDED) end
  if queued and not options.wait then return reply(NULL) end
  if not earlier and relies_on_smaller_capacity(options) then return reply(CAPACITY_CONFLICT, sem.capacity) end
  local invalid = lease_error(lease) or size_error(permits, sem.capacity)
  if invalid then return reject(invalid) end

  if fits(permits) and (sem.waiting == 0 or earlier and options.wait and precedes_queue(earlier)) then
    if caller.out_of_memory then return reject(OUT_OF_MEMORY) end
    if earlier then displace(earlier, ticket) end
    return grant_run(index, earlier and index or last, permits, lease, earlier and earlier.position or 0)
  end
  if options.wait then return wait(member, ticket, permits, lease, label, owner, options, earlier) end
  sem.refused = sem.refused + 1
  reply(NULL)
end

function ops.release(member, token, owner)
  local g = find(member, token)
  if not g or not matches_owner(owner, g.owner) then return reply(NUMBER, 0) end
  remove_grant(g)
  sem.releases, sem.held_total, sem.last_used = sem.releases + 1, sem.held_total + now - g.granted, now
  if token == 0 then return reply(RELEASED, g.token, g.label) end
  reply(NUMBER, 1)
end

function ops.renew(member, token, lease)
  local invalid = lease_error(lease)
  if invalid then return reject(invalid) end
  local g = find(member, token)
  if not g then return reply(NUMBER, 0) end
  g.ticket = 0
  restart_lease(g, lease > 0 and lease or g.lease)
  if g.ends < now then -- MAXHOLD was lowered and has passed
    expire(g)
    return reply(NUMBER, 0)
  end
  sem.renewals = sem.renewals + 1
  reply(NUMBER, remaining(g.ends))
end

function ops.check(member, token)
  reply(NUMBER, token ~= 0 and find(member, token) and 1 or 0)
end

-- revoke undoes an acquire whose client will never see the outcome. It answers 1 if there was a grant. Its holder
-- is then parked at the given position, unless that is 0.
function ops.revoke(member, ticket, position)
  local g, w = undelivered_grant(member, ticket), get_waiter(member)
  if g then revoke(g) end
  if g and position > 0 then
    park({
      member = member, server = '', ticket = ticket, permits = g.permits, label = '', owner = g.owner,
      lease = 0, default_lease = 0, deadline = now, position = position, enqueued = now,
    })
  end
  if w and w.ticket == ticket then end_wait(w) end
  reply(NUMBER, g and 1 or 0)
end

end
