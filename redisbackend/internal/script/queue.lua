-- queue.lua is the wait queue that all servers share. QUEUE orders the waiters, and WAITERS has their records.
-- A waiter whose client or server is gone is parked ("absent" in package semaphore):
-- it leaves QUEUE, but its holder can reclaim the position for a while.
--
-- Waits do not time out here. The waiter's server ends them, on a monotonic clock.

-- After MAX_STREAK grants to waiters, one permit is left in PERMITS, or raw clients in BRPOP would starve.
local MAX_STREAK = 16
local left_for_raw -- permits that this call leaves to raw clients: 0 or 1
local more_parked_due -- whether this call may have left parked waiters whose time is up

local get_waiter, first_waiter, list_waiters, enqueue, park, remove_waiter, end_wait, expire_parked, alive_or_evict
local size_error, prune_queue, grant_waiters, drop_oldest_parked

do

local WAITER_RECORD = '<ddddddHBHc0Hc0' -- the owner follows

local function decode_waiter(member, record)
  local position, enqueued, deadline, ticket, lease, default_lease, permits, parked, server, label, rest =
    unpack_record(WAITER_RECORD, record)
  local owner = decode_owner(record, rest)
  return {
    member = member, position = position, enqueued = enqueued, deadline = deadline, ticket = ticket, lease = lease,
    default_lease = default_lease, permits = permits, parked = parked == 1, server = server, label = label, owner = owner,
  }
end

local function encode_waiter(w)
  return pack_record(WAITER_RECORD, w.position, w.enqueued, w.deadline, w.ticket, w.lease, w.default_lease,
    w.permits, w.parked and 1 or 0, #w.server, w.server, #w.label, w.label) .. encode_owner(w.owner)
end

-- get_waiter returns the queued or parked waiter of a member, or false.
function get_waiter(member)
  local record = sem.waiting + sem.parked > 0 and call('HGET', WAITERS, member)
  return record and decode_waiter(member, record)
end

function first_waiter()
  local member = call('ZRANGE', QUEUE, '0', '0')[1]
  return member and get_waiter(member)
end

-- list_waiters returns up to n waiters from a position on, and the position of the next one, or 0.
function list_waiters(position, n)
  local list = {}
  for _, member in ipairs(call('ZRANGEBYSCORE', QUEUE, position, 'inf', 'LIMIT', 0, n + 1)) do
    list[#list + 1] = get_waiter(member) or nil
  end
  return list, #list > n and table.remove(list).position or 0
end

function enqueue(w)
  sem.waiting = sem.waiting + call('ZADD', QUEUE, decimal(w.position), w.member)
  call('HSET', WAITERS, w.member, encode_waiter(w))
end

function park(w)
  w.parked, sem.queue_due = true, now + PARK_TIME
  sem.waiting = sem.waiting - call('ZREM', QUEUE, w.member)
  sem.parked = sem.parked + call('ZADD', PARKED, now + PARK_TIME, w.member)
  call('HSET', WAITERS, w.member, encode_waiter(w))
end

function remove_waiter(w)
  if w.parked then
    sem.parked = sem.parked - call('ZREM', PARKED, w.member)
  else
    sem.waiting = sem.waiting - call('ZREM', QUEUE, w.member)
  end
  call('HDEL', WAITERS, w.member)
end

-- end_wait removes a waiter and counts the time that it has waited.
function end_wait(w)
  remove_waiter(w)
  sem.wait_total, sem.last_used = sem.wait_total + max(0, now - w.enqueued), now
end

function drop_oldest_parked()
  local member = call('ZRANGE', PARKED, 0, 0)[1]
  if member then remove_waiter({member = member, parked = true}) end
end

-- expire_parked leaves most of the budget to the operations, which must not wait until a whole queue has expired.
function expire_parked()
  local limit = BUDGET / 4
  local due = call('ZRANGEBYSCORE', PARKED, '-inf', now, 'LIMIT', 0, limit)
  more_parked_due = #due == limit
  sem.parked, budget = sem.parked - call_with('ZREM', PARKED, due), budget - #due
  call_with('HDEL', WAITERS, due)
end

-- alive_or_evict reports whether a server is alive, and evicts it if it has timed out. No client has seen the
-- grants in its outbox, so they are revoked.
function alive_or_evict(server)
  if not server or server.evicted then return false end
  if now <= server.heartbeat + SERVER_TIMEOUT then return true end
  server.evicted, server.changed, sem.prune_from = true, true, 1
  each_event(server, function(ticket, member, tag, record)
    local g = tag == GRANT and undelivered_grant(member, ticket)
    if not g then return end
    revoke(g)
    park(decode_waiter(member, record))
  end)
  return false
end

-- size_error rejects a request that can never fit. Capacity 0 is a pause, in which any request may wait.
function size_error(permits, capacity)
  if capacity > 0 and permits > capacity then
    return format('TOOMANY %d permits requested, but the capacity is %d', permits, capacity)
  end
end

-- prune takes w out of the queue if it cannot be served, and reports whether it did.
local function prune(w)
  local too_many = size_error(w.permits, sem.capacity)
  if too_many then
    end_wait(w)
    notify(w, ERROR, too_many)
    return true
  end
  if alive_or_evict(get_server(w.server)) then return false end
  park(w)
  return true
end

-- prune_queue continues a walk over the queue that an eviction or a resize has started.
function prune_queue()
  local list
  list, sem.prune_from = list_waiters(sem.prune_from, BUDGET / 2)
  budget = budget - #list
  for _, w in ipairs(list) do prune(w) end
end

-- grant_waiters grants permits from the head of the queue. It stops at the first waiter that does not fit,
-- because letting smaller requests pass would starve large ones.
function grant_waiters()
  while sem.waiting > 0 and budget > 0 and fits(1 + left_for_raw) do
    local w = first_waiter()
    if not w then return end -- a key was deleted, which the next audit repairs
    budget = budget - 1
    if not prune(w) then
      if not fits(w.permits + left_for_raw) then return end
      end_wait(w)
      ensure_slots(w.permits)
      local lease = w.lease == 0 and sem.lease == 0 and w.default_lease or w.lease
      local request = pack_record(REQUEST_RECORD, 1, w.ticket, #w.label, w.label) .. encode_owner(w.owner)
      issue({w.member}, {request}, 1, 1, w.permits, lease, WAITED)
      sem.grants_waited, sem.streak = sem.grants_waited + 1, sem.streak + 1
      notify(w, GRANT, encode_waiter(w))
    end
  end
end

-- leave ends a wait that has timed out or was canceled. With keep_position, it parks the waiter instead.
function ops.leave(member, ticket, waited, keep_position)
  local w = get_waiter(member)
  if w and w.ticket == ticket then
    w.enqueued = min(w.enqueued, now - waited)
    if keep_position then
      park(w)
    else
      end_wait(w)
      sem.wait_timeouts = sem.wait_timeouts + 1
    end
  end
  reply(NULL)
end

function ops.cancel(member, owner)
  local w = get_waiter(member)
  if not w or not matches_owner(owner, w.owner) then return reply(NUMBER, 0) end
  end_wait(w)
  notify(w, NULL)
  reply(NUMBER, w.parked and 0 or 1)
end

function ops.position(member)
  reply(NUMBER, (call('ZRANK', QUEUE, member) or -1) + 1)
end

end
