-- state.lua loads and stores the settings and counters of a semaphore, and its free permits.

local NONEXISTENT = -1 -- the capacity of a semaphore that does not exist

-- FORMAT starts the stored state. Change it whenever the encoding of a private key changes incompatibly.
local FORMAT = 'sem3'

-- sem is stored as doubles in the field "state" of META. probe.go reads the first four.
--
--   capacity, lease, max_lease, max_hold, quarantine, idle, max_waiters   the configuration; 0 if a setting is not set
--   implicit        1 if an acquire created the semaphore
--   provisional     1 while the capacity is only that acquire's CAPACITY
--   last_used, last_audit, last_token, last_position
--   queue_due       when the queue needs cleaning up if no server calls again; 0: never
--   grant_count     fields of GRANTS
--   granted_permits permits of these grants; raw holders have none
--   extra           permits of live grants beyond their first
--   quarantined     permits
--   holders_lost    1 if HOLDERS may have been deleted
--   next_slot       this slot and all higher ones are free
--   slot_gaps, waiting, parked   members of SLOTS, QUEUE and PARKED
--   prune_from      the position at which prune_queue continues; 0: nothing to do
--   streak          grants to waiters since a permit was last left in PERMITS
--
-- The remaining fields are the counters of SEM.INFO.
local sem = {}
local STATE = '<ddddddddddddddddddddddddddddddddddd'
local STATE_SIZE = #FORMAT + 8 * (#STATE - 1)

local held             -- members of HOLDERS, including pending writes
local free             -- free permits, including pending writes
local listed, reserved -- stored lengths of PERMITS and RESERVED

local exists, decode_state, encode_state, reset_state, reply_config, load_permits, fits, missing, free_permits
local store_permits, reply_settings

do

function exists() return sem.capacity ~= NONEXISTENT end

-- decode_state reads missing fields as 0, because older versions store fewer.
function decode_state(state)
  if #state < STATE_SIZE then state = state .. string.rep('\0', STATE_SIZE - #state) end
  local s = sem
  s.capacity, s.idle, s.last_used, s.queue_due, s.lease, s.max_lease, s.max_hold, s.quarantine, s.implicit,
    s.provisional, s.last_audit, s.last_token, s.last_position, s.grant_count, s.granted_permits, s.extra, s.quarantined,
    s.holders_lost, s.next_slot, s.slot_gaps, s.waiting, s.parked, s.prune_from, s.streak,
    s.grants_immediate, s.grants_waited, s.refused, s.wait_timeouts, s.wait_total,
    s.releases, s.renewals, s.expirations, s.reconciled, s.held_total, s.max_waiters =
    unpack_record(STATE, state, #FORMAT + 1)
end

function encode_state()
  local s = sem
  return FORMAT .. pack_record(STATE,
    s.capacity, s.idle, s.last_used, s.queue_due, s.lease, s.max_lease, s.max_hold, s.quarantine, s.implicit,
    s.provisional, s.last_audit, s.last_token, s.last_position, s.grant_count, s.granted_permits, s.extra, s.quarantined,
    s.holders_lost, s.next_slot, s.slot_gaps, s.waiting, s.parked, s.prune_from, s.streak,
    s.grants_immediate, s.grants_waited, s.refused, s.wait_timeouts, s.wait_total,
    s.releases, s.renewals, s.expirations, s.reconciled, s.held_total, s.max_waiters)
end

-- reset_state empties the semaphore. Only the last token survives.
function reset_state(last_token)
  decode_state(FORMAT)
  sem.capacity, sem.last_token = NONEXISTENT, last_token
end

function reply_settings()
  reply(sem.lease, sem.max_lease, sem.max_hold, sem.quarantine, sem.idle)
  reply(sem.max_waiters)
end

function reply_config(tag)
  reply(tag, sem.capacity, sem.implicit == 1, sem.provisional == 1)
  reply_settings()
end

function load_permits()
  listed, held = call('LLEN', PERMITS), call('ZCARD', HOLDERS)
  reserved = (sem.queue_due > 0 or listed + held ~= sem.capacity) and call('LLEN', RESERVED) or 0
  free = listed + reserved
end

-- fits reports whether n permits can be granted. Surplus elements in the List are never granted.
function fits(n) return n <= free and held + n <= sem.capacity end

-- missing returns how many permits are neither free nor held. A raw client has popped them, and has either
-- crashed or not yet sent ZADD.
function missing() return max(0, sem.capacity - held - free) end

-- free_permits accounts for n members that left HOLDERS. Permits beyond the capacity disappear.
function free_permits(n)
  held = held - n
  local room = sem.capacity - held - free
  if room > 0 then free = free + (n < room and n or room) end
end

-- store_permits makes the two Lists add up to free. Reserved permits are used first, and the rest of them
-- return to PERMITS unless keep_reserved is set.
function store_permits(keep_reserved)
  local kept = 0
  if reserved > 0 then
    if keep_reserved then kept = max(0, min(reserved, free - listed)) end
    if kept < reserved then call('LTRIM', RESERVED, reserved - kept, -1) end
  end
  local change = free - kept - listed
  if change < 0 then
    call('LTRIM', PERMITS, '0', format('%d', change - 1))
  elseif change > 0 then
    local permits = {'p'}
    for i = 2, change do permits[i] = 'p' end
    call_with('RPUSH', PERMITS, permits)
  end
  if free > kept then sem.streak = 0 end
end

end
