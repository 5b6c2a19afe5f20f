-- admin.lua creates, resizes and deletes semaphores.

local NO_SEMAPHORE = 'NOSEM no such semaphore'
local OUT_OF_MEMORY = 'BACKEND OOM Redis is out of memory; the request was not applied'

local register, create, delete, reply_usage

do

-- Operations take the settings in this order. A setting that is not given is false.
local SETTINGS = {'lease', 'max_lease', 'max_hold', 'quarantine', 'idle', 'max_waiters'}
local LEASE, MAX_LEASE, IDLE = 1, 2, 5

local function apply_settings(given)
  for i, name in ipairs(SETTINGS) do sem[name] = given[i] or sem[name] end
end

local function config_error(capacity, lease, max_lease)
  if capacity > MAX_CAPACITY then
    return format('ERR the capacity must be 0 to %d in Redis mode, not %d', MAX_CAPACITY, capacity)
  elseif max_lease > 0 and lease > max_lease then
    return format('ERR LEASE %d would exceed MAXLEASE %d', lease, max_lease)
  end
end

-- check_types fails if a private key has another type. Such a key is not ours, and UNLINK would not notice.
local function check_types()
  for _, key in ipairs({SLOTS, LEASES, QUEUE, PARKED}) do call('ZCARD', key) end
  for _, key in ipairs({GRANTS, WAITERS}) do call('HLEN', key) end
  call('LLEN', RESERVED)
end

-- register appends the semaphore to REGISTRY, unless it is there.
function register()
  if call('ZSCORE', REGISTRY, caller.semaphore) then return end
  local last = call('ZRANGE', REGISTRY, -1, -1, 'WITHSCORES')[2] or 0
  call('ZADD', REGISTRY, last + 1, caller.semaphore)
end

-- create creates the semaphore, or returns an error. It adopts existing permits and holders as they are.
function create(capacity, settings, implicit, provisional)
  local invalid = config_error(capacity, settings[LEASE] or 0, settings[MAX_LEASE] or 0)
  if invalid then return invalid end
  if caller.out_of_memory then return OUT_OF_MEMORY end
  local total = call('ZCARD', REGISTRY)
  if total >= caller.max_semaphores and not call('ZSCORE', REGISTRY, caller.semaphore) then
    return format('ERR there are %d semaphores, and --max-semaphores is %d', total, caller.max_semaphores)
  end
  check_types()

  register()
  call('UNLINK', QUEUE, WAITERS, PARKED)
  call('PERSIST', META)
  call('PERSIST', GRANTS)
  sem.capacity, sem.last_used, sem.last_audit = capacity, now, now
  sem.implicit, sem.provisional = implicit and 1 or 0, provisional and 1 or 0
  sem.idle = implicit and caller.default_idle or 0
  apply_settings(settings)
  if held + free == 0 then
    free, budget = capacity, budget - capacity / 50
  elseif implicit then
    sem.idle = 0 -- the keys belong to raw clients, whose activity we cannot see
  end
  if call('HLEN', META) > 1 then sem.queue_due = now end -- the tombstone has server records
  rebuild_grants()
  expire_due(HOLDERS)
end

-- delete removes the semaphore and ends all waits. META stays as a tombstone with the last token.
function delete()
  check_types()
  call('ZREM', REGISTRY, caller.semaphore)
  call('UNLINK', PERMITS, HOLDERS, GRANTS, SLOTS, LEASES, QUEUE, WAITERS, PARKED, RESERVED)
  for id, server in pairs(all_servers()) do
    if server then notify({server = id, ticket = 0, member = ''}, DELETED) end
  end
  reset_state(max(sem.last_token, 1))
  reset_holders()
  reset_slots()
  load_permits()
end

-- matches reports whether the semaphore has the given configuration. The IDLE of an implicit one is only a default.
local function matches(capacity, settings)
  for i, name in ipairs(SETTINGS) do
    local ignored = not settings[i] or name == 'idle' and sem.implicit == 1
    if not ignored and settings[i] ~= sem[name] then return false end
  end
  return capacity == sem.capacity
end

-- make_permanent removes the idle timeout of an implicitly created semaphore, unless idle is given.
local function make_permanent(idle)
  if sem.implicit == 1 then sem.implicit, sem.provisional, sem.idle, sem.last_used = 0, 0, idle or 0, now end
end

function ops.create(_, capacity, settings, min_token, if_absent)
  if not exists() then
    local err = create(capacity, settings)
    if err then return reject(err) end
  elseif not if_absent and not matches(capacity, settings) then
    return reply_config(CREATE_CONFLICT)
  end
  make_permanent(settings[IDLE])
  sem.last_token = max(sem.last_token, min_token)
  reply(NULL)
end

-- recreate restores a semaphore that Redis has lost. One that was deleted has a tombstone, and stays deleted.
function ops.recreate(_, capacity, settings, implicit, provisional)
  local err = not exists() and sem.last_token == 0 and create(capacity, settings, implicit, provisional)
  if err then return reject(err) end
  reply(NULL)
end

function reply_usage(tag)
  reply(tag, sem.capacity, max(0, held - sem.quarantined), max(0, min(free, sem.capacity - held)))
end

function ops.resize(_, capacity, settings)
  if not exists() then return reject(NO_SEMAPHORE) end
  local invalid = config_error(capacity, settings[LEASE] or sem.lease, settings[MAX_LEASE] or sem.max_lease)
  if invalid then return reject(invalid) end
  if caller.out_of_memory and capacity > sem.capacity then return reject(OUT_OF_MEMORY) end
  -- Missing permits stay missing, because a raw client may be about to add itself to HOLDERS.
  free = max(0, capacity - held - missing())
  sem.capacity, sem.prune_from, left_for_raw = capacity, 1, 0
  apply_settings(settings)
  make_permanent(settings[IDLE])
  if settings[IDLE] then sem.last_used = now end -- or the new IDLE could remove the semaphore at once
  prune_queue()
  grant_waiters()
  reply_usage(USAGE)
end

local function report_deleted_leases()
  store_holders()
  local members = call('ZRANGE', HOLDERS, 0, BUDGET - 1)
  prefetch(members)
  for _, member in ipairs(members) do
    local g = not first_member_of(member) and cached(member)
    if g and g.origin ~= QUARANTINED then report_expired(g, true) end
  end
end

function ops.delete(_, force)
  if not exists() then return reply(NUMBER, 0) end
  if not force and held > sem.quarantined then
    return reject('INUSE permits of this semaphore are held; add FORCE to delete it anyway')
  end
  report_deleted_leases()
  delete()
  reply(NUMBER, 1)
end

end
