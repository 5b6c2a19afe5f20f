-- queue.lua serves the waiters in the order of their arrival.
--
-- Invariant: after each operation, the first waiter does not fit into the free permits. There are two exceptions,
-- and both make the server call again: the call is behind (work.lua), or a permit is left to raw clients.

local Queue = {
  -- left_to_raw_clients is how many free permits this call does not grant to waiters: 0 or 1.
  left_to_raw_clients = 0,
}

-- After MAX_STREAK grants to waiters, the following calls leave one free permit in Keys.permits. Otherwise a queue
-- that is never empty would starve the raw clients that block in BRPOP. Permits.store resets Sem.queue_streak as soon
-- as a call ends with a permit in that List.
local MAX_STREAK = 16

function Queue.begin()
  Queue.left_to_raw_clients = Sem.queue_streak >= MAX_STREAK and 1 or 0
end

-- remove_if_unservable takes a waiter out of the queue if it has become too large, or if its server is gone. It
-- reports whether it did.
local function remove_if_unservable(waiter)
  local too_large = Permits.size_error(waiter.permits, Sem.capacity)
  if too_large then
    Waiters.finish(waiter)
    Servers.notify(waiter, 'error', too_large)
    return true
  end

  local server = Servers.get(waiter.server)
  if server then
    Servers.evict_if_silent(server)
  end
  if not server or server.evicted then
    Waiters.make_absent(waiter)
    return true
  end
  return false
end

-- prune continues a walk over the queue that removes all waiters that cannot be served. An eviction or a resize
-- starts the walk by setting Sem.prune_from to 1.
function Queue.prune()
  local page, next_arrival = Waiters.page(Sem.prune_from, Work.page_size(Work.WAITER))
  for _, waiter in ipairs(page) do
    Sem.prune_from = waiter.arrival
    if Work.left <= 0 or not Servers.can_notify(waiter) then
      return
    end
    Work.spend(Work.WAITER + Work.for_texts(waiter))
    remove_if_unservable(waiter)

    if Sem.prune_from ~= waiter.arrival then
      return -- an eviction has restarted the walk
    end
  end
  Sem.prune_from = next_arrival
end

local function grant(waiter)
  -- If neither the request nor the semaphore sets a lease, the default of the waiter's server applies. Choose it here,
  -- because Leases.start would use the default of the caller, which can be another server.
  local lease_ms = waiter.lease_ms
  if lease_ms == 0 and Sem.lease_ms == 0 then
    lease_ms = waiter.default_lease_ms
  end

  Waiters.finish(waiter)
  Issuer.issue({
    members = {waiter.member},
    requesters = {Record.encode_requester(waiter)},
    first = 1,
    count = 1,
    permits = waiter.permits,
    lease_ms = lease_ms,
    origin = Record.WAITED,
  })
  Sem.grants_waited = Sem.grants_waited + 1
  Sem.queue_streak = Sem.queue_streak + 1
  Servers.notify(waiter, 'grant')
end

-- queue_may_take reports whether that many permits are available, besides the one that may be left to raw clients.
local function queue_may_take(permits)
  return Permits.fit(permits + Queue.left_to_raw_clients)
end

-- serve_first grants permits to the first waiter, or removes it. It reports whether it did either.
local function serve_first()
  local waiter = Waiters.first()
  if not waiter then
    return false -- a key was deleted, which the next audit repairs
  end
  if Work.left <= 0 or not Servers.can_notify(waiter) then
    Work.fall_behind()
    return false
  end

  local removed = remove_if_unservable(waiter)
  if removed then
    Work.spend(Work.WAITER + Work.for_texts(waiter))
    return true
  end

  if not queue_may_take(waiter.permits) then
    return false
  end
  if not Work.allows(Work.for_permits(waiter.permits, waiter.member)) then
    Work.fall_behind()
    return false
  end
  if not Repair.ensure_slots(waiter.permits) then
    return false
  end

  Work.spend(Work.WAITER + 2 * Work.for_texts(waiter)) -- read, and written again
  grant(waiter)
  return true
end

-- serve grants permits from the head of the queue. It stops at the first waiter that does not fit, because letting
-- smaller requests pass would starve large ones.
function Queue.serve()
  while Sem.queued > 0 and queue_may_take(1) do
    if not serve_first() then
      return
    end
  end
end

return Queue
