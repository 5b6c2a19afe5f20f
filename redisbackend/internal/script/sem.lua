-- sem.lua loads and stores the settings, totals and counters of the semaphore.
--
-- Keys.meta is a Hash with one number per field. A missing field is 0. During a call, each field is a field of the
-- table Sem, such as Sem.capacity. Other modules change them freely, and Sem.store writes those that have changed.
--
-- The semaphore exists if the Hash has a capacity. Otherwise the Hash is a tombstone, which expires. It keeps
-- last_token, so that tokens keep increasing if the semaphore is created again.

local Sem = {
  exists = false,
}

-- FORMAT is stored in the field "format". Increase it when a private key changes incompatibly.
local FORMAT = 1

Sem.TOMBSTONE_TTL_MS = 7 * 24 * 3600 * 1000

-- SETTINGS are the options of SEM.CREATE, or 0 if not set. docs/redis.md lists these fields for operators.
Sem.SETTINGS = {
  'lease_ms',
  'max_lease_ms',
  'max_hold_ms',
  'quarantine_ms',
  'idle_ms',
  'max_waiters',
}

-- COUNTERS are the statistics of SEM.INFO. Nothing depends on them.
Sem.COUNTERS = {
  'grants_immediate',
  'grants_waited',
  'refused',
  'wait_timeouts',
  'wait_ms_total',
  'releases',
  'renewals',
  'expirations',
  'reconciled',
  'held_ms_total',
}

-- FIELDS lists all fields. The module that maintains a field states its invariant.
local FIELDS = {
  -- lifecycle.lua
  'capacity',
  'implicit',            -- 1 if an acquire has created the semaphore, until a create or a resize confirms it
  'provisional',         -- 1 if it is implicit, and its capacity came from the client instead of the server's flag
  'last_used_at',        -- where idle_ms counts from

  -- grants.lua, issuer.lua and repair.lua
  'last_token',
  'tokens_raised',       -- 1 while MINTOKEN keeps last_token ahead of the clock
  'grant_count',         -- fields of Keys.grants
  'granted_permits',     -- permits of these grants; raw holders are not counted
  'extra_permits',       -- permits of live grants beyond their first
  'quarantined_permits',
  'holders_lost',        -- 1 if Keys.holders may have been deleted
  'sweep_from',          -- where the search for stale records continues; 0: nothing to do
  'rebuilding',          -- 1 while the totals and the free slots are incomplete

  -- slots.lua
  'next_slot',           -- this slot and all higher ones are free
  'slot_gaps',           -- members of Keys.slots

  -- waiters.lua and queue.lua
  'queued',              -- members of Keys.queue
  'absent',              -- members of Keys.absent
  'last_arrival',        -- the arrival number of the newest waiter
  'prune_from',          -- the arrival number at which Queue.prune continues; 0: nothing to do
  'queue_streak',        -- grants to waiters since raw clients last had a chance to take a permit

  -- housekeeping.lua
  'last_audit_at',
  'queue_due_at',        -- when the queue needs an audit if no server calls again; 0: no waiters and no servers
}
for i = 1, #Sem.SETTINGS do
  FIELDS[#FIELDS + 1] = Sem.SETTINGS[i]
end
for i = 1, #Sem.COUNTERS do
  FIELDS[#FIELDS + 1] = Sem.COUNTERS[i]
end

local stored -- the Hash as it is in Redis

local function assign(values)
  for i = 1, #FIELDS do
    local name = FIELDS[i]
    Sem[name] = values[name] or 0
  end
  Sem.exists = values.capacity ~= nil
end

-- load reads the Hash. It returns false if the Hash has another format.
function Sem.load()
  local hash = redis.call('HGETALL', Keys.meta)
  stored = {}
  for i = 1, #hash, 2 do
    stored[hash[i]] = tonumber(hash[i + 1])
  end
  assign(stored)
  return #hash == 0 or stored.format == FORMAT
end

-- is_stored reports whether the call has found the semaphore or its tombstone.
function Sem.is_stored()
  return stored.format ~= nil
end

-- make_tombstone keeps only the state of the tokens. It raises last_token to at least 1, because Admin.recreate
-- takes 0 to mean that the semaphore was lost rather than deleted.
function Sem.make_tombstone()
  assign({last_token = math.max(Sem.last_token, 1), tokens_raised = Sem.tokens_raised})
end

-- copy adds the named fields to a table, and returns the table.
function Sem.copy(names, into)
  for _, name in ipairs(names) do
    into[name] = Sem[name]
  end
  return into
end

-- config returns all that is needed to create the semaphore again.
function Sem.config()
  return {
    capacity = Sem.capacity,
    implicit = Sem.implicit == 1,
    provisional = Sem.provisional == 1,
    settings = Sem.copy(Sem.SETTINGS, {}),
  }
end

-- changed_fields returns the arguments of an HSET.
local function changed_fields()
  local changes = {}
  for i = 1, #FIELDS do
    local name = FIELDS[i]
    if Sem[name] ~= (stored[name] or 0) then
      changes[#changes + 1] = name
      changes[#changes + 1] = Util.decimal(Sem[name])
    end
  end
  return changes
end

function Sem.store()
  local created = Sem.exists and not stored.capacity
  local deleted = stored.capacity and not Sem.exists
  if created then
    -- The capacity is written even if it is 0.
    Keys.write('HSET', Keys.meta, 'format', FORMAT, 'capacity', Sem.capacity)
    Keys.write('PERSIST', Keys.meta)
  elseif deleted then
    Keys.write('UNLINK', Keys.meta)
    stored = {}
  end

  local changes = changed_fields()
  Keys.write_list('HSET', Keys.meta, changes)

  -- If the semaphore does not exist, that HSET has written a tombstone. The Hash may be new, so add the format.
  if #changes > 0 and not Sem.exists then
    Keys.write('HSET', Keys.meta, 'format', FORMAT)
    Keys.write('PEXPIRE', Keys.meta, Sem.TOMBSTONE_TTL_MS)
  end
end

return Sem
