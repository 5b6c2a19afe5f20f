-- state.lua loads and stores the settings and counters of a semaphore, and its free permits.

local ABSENT = -1 -- the capacity of a semaphore that does not exist

-- FORMAT starts the stored state. Change it whenever the encoding of a private key changes.
local FORMAT = 'sem2'

-- FIELDS are stored as doubles in the field "state" of META. probe.go reads the first four.
local FIELDS = {
  'capacity',
  'idle',            -- IDLE; 0 if not set
  'last_used',
  'queue_due',       -- when the queue needs cleaning up if no server calls again; 0: never
  'lease', 'max_lease', 'max_hold', 'quarantine', -- the other settings; 0 if not set
  'implicit',        -- 1 if an acquire created the semaphore
  'last_token',
  'last_audit',

  'records',         -- fields of GRANTS
  'recorded',        -- permits of these records; raw holders have none
  'extra',           -- permits of live grants beyond their first
  'quarantined',     -- permits
  'holders_lost',    -- 1 if HOLDERS may have been deleted
  'next_slot',       -- this slot and all higher ones are free
  'free_slots',      -- members of SLOTS

  'waiting',         -- members of QUEUE
  'parked',          -- members of PARKED
  'last_position',
  'prune_from',      -- the position at which prune_queue continues; 0: nothing to do
  'streak',          -- grants to waiters since a permit was last left in PERMITS

  'grants_immediate', 'grants_waited', 'refused', 'wait_timeouts', 'wait_total',
  'releases', 'renewals', 'expirations', 'reconciled', 'held_total',
}
local STATE = '<c4'
for _ = 1, #FIELDS do STATE = STATE .. 'd' end

local sem = {}         -- FIELDS by name
local held             -- members of HOLDERS, including pending writes
local free             -- free permits, including pending writes
local listed, reserved -- stored lengths of PERMITS and RESERVED

local function exists() return sem.capacity ~= ABSENT end

-- reset_state empties the semaphore. Only the last token survives.
local function reset_state(last_token)
  for i = 1, #FIELDS do sem[FIELDS[i]] = 0 end
  sem.capacity, sem.last_token = ABSENT, last_token
end

local function decode_state(state)
  if not state then return reset_state(0) end
  local values = {unpack_record(STATE, state)}
  for i = 1, #FIELDS do sem[FIELDS[i]] = values[i + 1] end
end

local encoded = {} -- reused by encode_state
local function encode_state()
  for i = 1, #FIELDS do encoded[i] = sem[FIELDS[i]] end
  return pack_record(STATE, FORMAT, unpack(encoded))
end

local function reply_config(tag)
  reply(tag, sem.capacity, sem.implicit == 1)
  reply(sem.lease, sem.max_lease, sem.max_hold, sem.quarantine, sem.idle)
end

local function load_permits()
  listed, reserved, held = call('LLEN', PERMITS), call('LLEN', RESERVED), call('ZCARD', HOLDERS)
  free = listed + reserved
end

-- fits reports whether n permits can be granted. Surplus elements in the List are never granted.
local function fits(n) return n <= free and held + n <= sem.capacity end

-- missing returns how many permits are neither free nor held. A raw client is between BRPOP and ZADD with
-- them, or crashed there.
local function missing() return max(0, sem.capacity - held - free) end

-- free_permits accounts for n members that left HOLDERS. Permits beyond the capacity disappear.
local function free_permits(n)
  held = held - n
  local room = sem.capacity - held - free
  if room > 0 then free = free + (n < room and n or room) end
end

-- store_permits makes the two Lists add up to free. Reserved permits are used first, and the rest of them
-- return to PERMITS unless keep_reserved is set.
local function store_permits(keep_reserved)
  local kept = 0
  if reserved > 0 then
    if keep_reserved then kept = max(0, min(reserved, free - listed)) end
    if kept < reserved then call('LTRIM', RESERVED, reserved - kept, -1) end
  end
  local change = free - kept - listed
  if change < 0 then
    call('LTRIM', PERMITS, '0', decimal(change - 1))
  elseif change > 0 then
    local permits = {}
    for i = 1, change do permits[i] = 'p' end
    call_with('RPUSH', PERMITS, permits)
  end
  if free > kept then sem.streak = 0 end
end
