-- queue.lua serves the waiters in the order of their sort keys.
--
-- Invariant: after each operation, the throttle is closed or the first waiter does not fit into the free permits. There
-- are two exceptions, and both make the server call again: the call is behind (work.lua), or a permit is left to raw
-- clients.

local Queue = {
  -- left_to_raw_clients is how many free permits this call does not grant to waiters: 0 or 1.
  left_to_raw_clients = 0,
}

-- After MAX_STREAK grants to waiters, the following calls leave one free permit in Keys.permits. Otherwise a queue
-- that is never empty would starve the raw clients that block in BRPOP. Permits.store resets Sem.queue_streak as soon
-- as a call ends with a permit in that List.
local MAX_STREAK = 16

-- MIN_TIMER_MS limits the calls that a fast rate causes. The slack of the buckets makes up for the delay.
local MIN_TIMER_MS = 5

-- BACKUP_DELAY_MS is how much later than the server of the first waiter the other servers call. See Queue.set_timer.
local BACKUP_DELAY_MS = 50

function Queue.begin()
  Queue.left_to_raw_clients = Sem.queue_streak >= MAX_STREAK and 1 or 0
end

-- remove_if_unservable takes a waiter out of the queue if it has become too large, or if its server is gone. It
-- reports whether it did. is_first says that the waiter is being served.
local function remove_if_unservable(waiter, is_first)
  -- A capacity that clients set is final only for a waiter without CAPACITY, when no release can raise it any more.
  local capacity = Sem.operator_capacity() or waiter.capacity
  if is_first and waiter.capacity == 0 and Capacity.is_open() then
    capacity = Sem.capacity
  end

  local too_large = Permits.size_error(waiter.permits, capacity) or Throttle.cost_error(waiter.cost, Sem.budget)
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
  local page, next_sort_key = Waiters.page(Sem.prune_from, Work.page_size(Work.WAITER))
  for _, waiter in ipairs(page) do
    Sem.prune_from = waiter.sort_key
    if Work.left <= 0 or not Servers.can_notify(waiter) then
      return
    end
    Work.spend(Work.WAITER + Work.for_texts(waiter))
    remove_if_unservable(waiter)

    if Sem.prune_from ~= waiter.sort_key then
      return -- an eviction has restarted the walk
    end
  end
  Sem.prune_from = next_sort_key
end

local function grant(waiter)
  -- If neither the request nor the semaphore sets a lease, the default of the waiter's server applies. Choose it here,
  -- because Leases.start would use the default of the caller, which can be another server.
  local lease_ms = waiter.lease_ms
  if lease_ms == 0 and Sem.lease_ms == 0 then
    lease_ms = waiter.default_lease_ms
  end

  Waiters.finish(waiter)
  local terms = {
    permits = waiter.permits,
    cost = waiter.cost,
    capacity = waiter.capacity,
    lease_ms = lease_ms,
    origin = Record.WAITED,
  }
  Issuer.issue(terms, {waiter.member}, {Record.encode_requester(waiter)}, 1, 1)
  Sem.grants_waited = Sem.grants_waited + 1
  Sem.queue_streak = Sem.queue_streak + 1
  Servers.notify(waiter, 'grant')
end

-- queue_may_take reports whether that many permits are available, besides the one that may be left to raw clients.
local function queue_may_take(permits, capacity)
  if capacity ~= Sem.capacity then
    return Permits.fit(permits, capacity) -- the List may have no permit to leave until the capacity has changed
  end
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

  local removed = remove_if_unservable(waiter, true)
  if removed then
    Work.spend(Work.WAITER + Work.for_texts(waiter))
    return true
  end

  local limit = Capacity.limit(waiter.capacity)
  if not queue_may_take(waiter.permits, limit) then
    return false
  end
  if not Work.allows(Work.for_permits(waiter.permits, waiter.member)) then
    Work.fall_behind()
    return false
  end
  if not Capacity.prepare(limit, waiter) or not Repair.ensure_slots(waiter.permits) then
    return false
  end

  Work.spend(Work.WAITER + 2 * Work.for_texts(waiter)) -- read, and written again
  grant(waiter)
  return true
end

-- serve grants permits from the head of the queue. It stops at the first waiter that does not fit, because letting
-- smaller requests pass would starve large ones.
function Queue.serve()
  while Sem.queued > 0 and Throttle.is_open() do
    local may_fit = queue_may_take(1, Sem.capacity) or Capacity.is_open()
    if not may_fit or not serve_first() then
      return
    end
  end
end

-- capacity returns the capacity as the first waiter finds it, because nobody can pass that waiter. first may be nil.
function Queue.capacity(first)
  return Capacity.limit(first and first.capacity or 0)
end

-- set_timer arranges for a call at the time when the throttle opens, because Redis has no timers. It returns in how many
-- milliseconds the caller is to call, or nil.
--
-- The server of the first waiter keeps the exact time. So the queue never depends on a server that has no stake in it,
-- and a grant costs few calls however many servers there are. The other servers with waiters call a little later, in
-- case that server has died or has missed a message.
function Queue.set_timer()
  local delay_ms = Throttle.delay_ms()
  local first = delay_ms > 0 and Waiters.first()
  if not first then
    return nil
  end

  local opens_at = Call.now + delay_ms
  local has_moved = math.abs(opens_at - Sem.announced_at) > 1 -- rounding alone can move it by 1
  local is_news = has_moved or first.sort_key ~= Sem.announced_sort_key
  local caller_is_first = first.server == Call.caller.id
  if is_news or caller_is_first then
    Sem.announced_at = opens_at
    Sem.announced_sort_key = first.sort_key
  end
  if caller_is_first then
    return math.max(delay_ms, MIN_TIMER_MS)
  end
  if is_news then
    Servers.wake(first.server) -- the reply to its call will set its timer
  end

  local caller = Servers.caller()
  if caller and not caller.evicted then
    return delay_ms + BACKUP_DELAY_MS
  end
  return nil
end

return Queue
