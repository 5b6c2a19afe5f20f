-- reconcile.lua has the housekeeping that starts every call, and the operations that balance free and held permits.

local AUDIT_INTERVAL = 1000
local EVICTED_TTL = 60000 -- how long the outbox of an evicted server is kept, in case it was only paused
local MAX_EVICTED_OUTBOX = 256 * 1024 -- in bytes; each new event rewrites the whole outbox
local TOMBSTONE_TTL = 7 * 24 * 3600 * 1000

local reclaimed -- permits that expiry has freed in this call, and that no reconcile has reported yet

local housekeep

do

-- obsolete reports whether to forget an evicted server. Its outbox grows large when its clients retry elsewhere, and
-- then they no longer need the events.
local function obsolete(evicted)
  local size = #table.concat(evicted.outbox)
  if now > evicted.heartbeat + EVICTED_TTL or size > MAX_EVICTED_OUTBOX then return true end
  return size == 0 and sem.waiting + sem.parked == 0
end

-- audit evicts silent servers and repairs deleted keys.
local function audit()
  sem.last_audit = now
  register()
  if call('HLEN', GRANTS) ~= sem.grant_count or call('ZCARD', SLOTS) ~= sem.slot_gaps then rebuild_grants() end
  if sem.queue_due == 0 then return end

  -- A server requeues its waiters when it finds that its record is gone.
  local damaged = call('ZCARD', QUEUE) ~= sem.waiting or call('ZCARD', PARKED) ~= sem.parked
    or call('HLEN', WAITERS) ~= sem.waiting + sem.parked
  if damaged then
    call('UNLINK', QUEUE, WAITERS, PARKED)
    sem.waiting, sem.parked = 0, 0
  end
  local in_use = sem.waiting + sem.parked > 0
  for id, server in pairs(all_servers()) do
    if server and (damaged or not alive_or_evict(server) and obsolete(server)) then forget_server(id) end
    in_use = in_use or servers[id]
  end
  sem.queue_due = in_use and now + SERVER_TIMEOUT or 0
end

-- housekeep processes the deadlines that have passed since the last call.
function housekeep()
  detect_lost_holders()
  local auditing = now >= sem.last_audit + AUDIT_INTERVAL or now < sem.last_audit
  if auditing then audit() end
  if sem.parked > 0 then expire_parked() end
  -- find expires the grants that an operation touches. The others can wait while enough permits are free.
  if held > 0 and (auditing or sem.waiting > 0 or not fits(caller.demand)) then
    local before = free
    expire_due(HOLDERS)
    if sem.quarantine > 0 then expire_due(LEASES) end
    reclaimed = free - before
  end
  if sem.prune_from > 0 then prune_queue() end
  if held + sem.waiting > 0 then sem.last_used = now end
  if sem.idle > 0 and now > sem.last_used + sem.idle then delete() end
end

-- maintain is called by the reconciler. It trims surplus permits, and returns how many are missing, or null if the
-- semaphore is gone.
function ops.maintain()
  if exists() then
    free = min(free, max(0, sem.capacity - held))
    return reply(NUMBER, missing())
  end
  -- If only META was deleted, the grants are kept for a create that adopts them.
  if call('ZREM', REGISTRY, caller.semaphore) == 1 then
    call('UNLINK', SLOTS, LEASES, QUEUE, WAITERS, PARKED)
    call('PEXPIRE', GRANTS, TOMBSTONE_TTL)
  end
  reply(NULL)
end

-- reconcile makes free and held permits add up to the capacity, and returns the number of restored permits.
function ops.reconcile(_, adopt, capacity)
  local before = free - reclaimed
  if not exists() then
    local err = not adopt and NO_SEMAPHORE or create(capacity, {})
    if err then return reject(err) end
  end
  if sem.holders_lost == 1 or sem.granted_permits > held then rebuild_grants() end
  free, reclaimed = max(0, sem.capacity - held), 0
  local restored = max(0, free - before)
  sem.reconciled = sem.reconciled + restored
  reply(NUMBER, restored)
end

end
