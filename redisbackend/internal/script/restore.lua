-- restore.lua merges what a server remembers of a semaphore into what Redis has kept. restore.go describes the steps.
--
-- Any number of servers restore at once, and each remembers another part of the truth. So a server first states what
-- it knows, and every decision follows from all statements so far. The order of the servers then does not matter, and
-- neither does a step that runs twice. Keys.restored is a Hash with these statements. It expires when even a late
-- server should have restored.
--
--   field       value
--   a slot      the newest version of a grant that has had the slot; all older ones have ended
--   t + token   the stamp at which a server last saw that grant
--   p + version set once Redis has had that version after the loss; if it is missing later, it has ended
--   r + server  Gate.closed_at when that server was last told to rejoin the queue
--   header      see the table header
--
-- A restore grants nothing and ends no lease, because another server may be about to put back a holder or a renewal.
-- For the same reason, it leaves Keys.permits empty, or raw clients could take a permit that is in use. The first call
-- after the restore fills that List again.

local Restore = {}

local STATEMENTS_TTL_MS = '600000'

-- The stages of a grant, in their order. A version of a grant is its token and its stage.
local LEASED = 0
local QUARANTINED = 1
local ENDED = 2

local VERSION = '<dB'
local SIGHTING = '<ddi' -- stamp, token, slot; then the record, unless the grant has ended
local HEADER = '<dddBd'

-- THROTTLE and the other lists name the fields of Sem that a restore takes over. All others follow from the keys.
local THROTTLE = {'throttled', 'rate_level', 'budget_level', 'refilled_us', 'paused_until_us'}
local USE = {'implicit', 'last_used_at'}

-- RESTORED_WORK is the cost of a step for one grant, apart from its permits.
local RESTORED_WORK = 2 * Work.RECORD

-- The type Loss in restore.go describes these.
local kept_stamp
local closes_gate

-- header has the statements about the semaphore as a whole.
local header
local header_is_stored

-- is_needed is false if the call has found nothing to put back. It then writes nothing.
local is_needed

-- may_queue is false if the caller wants to rejoin a queue that has not been cleared since the gate closed, or if the gate is open.
local may_queue

local function new_header()
  return {
    -- Of the state that a server has put back, or 0.
    state_stamp = 0,

    -- The latest horizon: a grant with a token up to horizon_token has ended, unless it was seen at horizon_stamp or later.
    horizon_stamp = 0,
    horizon_token = 0,

    -- 1 if Redis had nothing at all. A hash slot that has just come from another master can lack even old writes.
    was_missing = 0,

    -- Gate.closed_at when the queue was cleared. It tells one loss from the next.
    cleared_at = -1,
  }
end

function Restore.load(arguments)
  kept_stamp = tonumber(arguments[3])
  closes_gate = arguments[4] == '1'

  local packed = redis.call('HGET', Keys.restored, 'header')
  if packed and not Sem.is_stored() then
    Keys.write('UNLINK', Keys.restored) -- the semaphore's keys were deleted or evicted since these statements
    packed = false
  end
  header = new_header()
  header_is_stored = packed ~= false
  if packed then
    header.state_stamp, header.horizon_stamp, header.horizon_token,
      header.was_missing, header.cleared_at = struct.unpack(HEADER, packed)
  end
  if header.cleared_at ~= Gate.closed_at() then
    header.was_missing = Sem.is_stored() and 0 or 1
  end

  local rejoins = arguments[5] == '1'
  may_queue = not rejoins or (Gate.is_closed() and header.cleared_at == Gate.closed_at())
  is_needed = header_is_stored and may_queue
end

-- store returns whether the call has anything to write.
function Restore.store()
  if not is_needed then
    return false
  end
  if closes_gate then
    Gate.extend()
  end
  if Sem.exists then
    Permits.free = 0
    Sem.needs_refill = 1
  end

  local packed = struct.pack(HEADER, header.state_stamp, header.horizon_stamp, header.horizon_token,
    header.was_missing, header.cleared_at)
  Keys.write('HSET', Keys.restored, 'header', packed)
  Keys.write('PEXPIRE', Keys.restored, STATEMENTS_TTL_MS)
  return true
end

-- is_kept reports whether Redis has kept everything up to a stamp. It then knows better than the server's memory.
local function is_kept(stamp)
  return stamp <= kept_stamp and header.was_missing == 0
end

-- is_used_after reports whether a call other than a restore has run after a stamp. A restore runs no audit.
local function is_used_after(stamp)
  return 1000 * Sem.last_audit_at > stamp
end

-- clear_queue drops the waiters and the events from before the loss, once per loss. Since then, a waiter may have got a
-- grant, and a grant in an outbox may have been delivered. The servers queue their waiters again.
local function clear_queue()
  if header.cleared_at == Gate.closed_at() then
    return
  end
  header.cleared_at = Gate.closed_at()
  if Sem.is_stored() then
    Waiters.clear()
    Servers.forget_all()
  end
end

-- is_newer reports whether a remembered state is to replace Sem.
local function is_newer(state, request)
  if state.revision == Sem.revision then
    return request.stamp > header.state_stamp and not is_kept(request.stamp) and not is_used_after(request.stamp)
  end
  if state.revision > Sem.revision then
    return true
  end

  -- If this restore is late, a request may have created the semaphore anew. That must not replace an operator's settings.
  -- But once a server has put the semaphore back, an implicit one follows a deletion.
  local is_new_since_loss = header.state_stamp == 0 and not is_kept(request.stamp)
  return is_new_since_loss and Sem.implicit == 1 and state.exists and state.implicit == 0
end

local function adopt_fields(state, names)
  for _, name in ipairs(names) do
    Sem[name] = state[name]
  end
end

-- adopt makes Sem take over a remembered state, or returns an error message.
local function adopt(state)
  local revision = Sem.revision > state.revision and Sem.revision + 1 or state.revision

  -- The capacity goes back from an operator to the clients only if the semaphore is deleted in between.
  local was_deleted = not state.exists or state.from_clients > Sem.from_clients
  if Sem.exists and was_deleted then
    Lifecycle.delete()
  end

  if state.exists and not Sem.exists then
    local message = Lifecycle.create({capacity = 0, settings = {}, restored = true})
    if message then
      return message
    end
    Sem.capacity = state.capacity
    Sem.from_clients = state.from_clients
    Sem.last_audit_at = 0
  end

  if state.exists then
    if state.from_clients == 1 then
      Capacity.note_grant(state.latest_capacity > 0 and state.latest_capacity or state.capacity)
    else
      Capacity.set(state.capacity)
    end
    adopt_fields(state, Sem.SETTINGS)
    adopt_fields(state, Sem.COUNTERS)
    adopt_fields(state, THROTTLE)
    adopt_fields(state, USE)
    Throttle.load()
  end
  Sem.revision = revision
  return nil
end

-- state takes detail, a value of the state field in sem.lua, and the stamp at which the server saw it. It answers 1
-- if the other steps are needed.
function Restore.state(request)
  local state = Sem.unpack(request.detail)
  if not header_is_stored and is_kept(request.stamp) and state.revision <= Sem.revision then
    return 'number', 0
  end
  is_needed = true
  clear_queue()

  if is_newer(state, request) then
    local message = adopt(state)
    if message then
      return 'error', message
    end
    header.state_stamp = request.stamp
  end
  if state.last_token > Sem.last_token then
    Sem.last_token = state.last_token
    Sem.tokens_raised = state.tokens_raised
  end
  return 'number', 1
end

-- forgotten takes the place of state for a semaphore that the server has not known of since stamp. So the semaphore was
-- deleted by then, or it was implicit and unused.
function Restore.forgotten(request)
  local is_known_since = header.state_stamp >= request.stamp or Sem.revision >= request.stamp or is_used_after(request.stamp)
  if not Sem.exists or is_known_since then
    return 'number', 0
  end
  is_needed = true
  clear_queue()

  -- Without its grants, such a semaphore is harmless, and it may never have been deleted.
  local is_disposable = Sem.implicit == 1 and Sem.idle_ms > 0 and Sem.throttled == 0
  if not is_disposable then
    Lifecycle.delete()
    header.state_stamp = request.stamp
  end
  return 'number', 1
end

local function stage_of(grant)
  return grant.origin == Record.QUARANTINED and QUARANTINED or LEASED
end

-- compare returns a number that is positive if a packed version is newer than the given one. packed may be false.
local function compare(packed, token, stage)
  if not packed then
    return -1
  end
  local other_token, other_stage = struct.unpack(VERSION, packed)
  if other_token ~= token then
    return other_token - token
  end
  return other_stage - stage
end

-- read_statements returns the fields of Keys.restored for a token and its slots, and their values.
local function read_statements(token, slots)
  local fields = {'t' .. Util.decimal(token)}
  for i, slot in ipairs(slots) do
    fields[i + 1] = Util.decimal(slot)
  end
  return fields, redis.call('HMGET', Keys.restored, unpack(fields))
end

-- decode_sighting returns the stamp, the token and the slot in a request, and the grant unless it has ended.
local function decode_sighting(request)
  local stamp, token, slot, offset = struct.unpack(SIGHTING, request.detail)
  local record = string.sub(request.detail, offset)
  return stamp, token, slot, record ~= '' and Record.decode(request.member, record)
end

local function work_for(grant)
  return RESTORED_WORK + (grant and Work.for_permits(grant.permits, grant.member) or 0)
end

-- sighting takes member and detail. It states that the server has seen a grant, or its end.
function Restore.sighting(request)
  local stamp, token, slot, grant = decode_sighting(request)
  if not Work.allows(work_for(grant)) then
    return 'deferred'
  end
  Work.spend(work_for(grant))

  local stage = grant and stage_of(grant) or ENDED
  local version = struct.pack(VERSION, token, stage)
  local fields, values = read_statements(token, grant and Record.slots(grant) or {slot})
  local changes = {}
  if grant and stamp > (tonumber(values[1]) or 0) then
    changes = {fields[1], Util.decimal(stamp)}
  end
  for i = 2, #fields do
    if compare(values[i], token, stage) < 0 then
      table.insert(changes, fields[i])
      table.insert(changes, version)
    end
  end
  Keys.write_list('HSET', Keys.restored, changes)
  return 'null'
end

-- horizon takes stamp and token. It states that the server's sightings include all grants that existed at that stamp.
function Restore.horizon(request)
  if request.stamp > header.horizon_stamp then
    header.horizon_stamp = request.stamp
    header.horizon_token = request.token
  end
  return 'null'
end

-- has_ended reports whether the statements show that a grant has ended. Its second result is the latest sighting, or nil.
local function has_ended(grant)
  local _, values = read_statements(grant.token, Record.slots(grant))
  local seen = tonumber(values[1])

  -- This master has made that grant after the loss. What a server knows of another master says nothing about it.
  if not seen and grant.granted_at >= Gate.serving_since() then
    return false
  end

  if grant.token <= header.horizon_token and (seen or 0) < header.horizon_stamp then
    return true
  end
  for i = 2, #values do
    if compare(values[i], grant.token, stage_of(grant)) > 0 then
      return true
    end
  end
  return false, seen
end

local function presence_field(grant)
  return 'p' .. struct.pack(VERSION, grant.token, stage_of(grant))
end

-- sweep takes cursor, and removes the grants that have ended from one page of Keys.grants. It answers how many permits
-- those had, and the cursor of the next page, or 0.
function Restore.sweep(request)
  if not Sem.exists then
    return 'swept', 0, 0
  end
  Holders.store()
  local count = Sem.extra_permits + Sem.quarantined_permits > 0 and 8 or 100 -- a grant can have 1,000 permits
  local cursor, fields = unpack(redis.call('HSCAN', Keys.grants, Util.decimal(request.cursor), 'COUNT', count))

  local grants = {}
  local work = 0
  for i = 1, #fields, 2 do
    table.insert(grants, Record.decode(fields[i], fields[i + 1]))
    work = work + work_for(grants[#grants])
  end
  if not Work.allows(work) then
    return 'deferred'
  end
  Work.spend(work)

  local removed = 0
  local present = {}
  for _, grant in ipairs(grants) do
    if has_ended(grant) then
      Holders.load(grant.member)
      Grants.remove(Holders.get(grant.member))
      removed = removed + grant.permits
    else
      table.insert(present, presence_field(grant))
      table.insert(present, '')
    end
  end
  Keys.write_list('HSET', Keys.restored, present)
  if cursor ~= '0' then
    Work.left = 0 -- the following steps need the slots of all grants that have ended
  end
  return 'swept', removed, tonumber(cursor)
end

-- is_later_lease reports whether a remembered grant is to replace the same grant in Redis.
local function is_later_lease(grant, current, stamp, latest_sighting)
  if stamp < latest_sighting or grant.score == current.score then
    return false
  end
  -- If this restore is late, the holder may have renewed since, and rely on that lease.
  return grant.score > current.score or not is_used_after(stamp)
end

-- insert adds a grant, and reports whether its slots were free.
local function insert(grant)
  -- A recovery keeps no totals and no slots.
  if Sem.recovery_ends_at == 0 then
    if not Slots.claim(Record.slots(grant)) then
      return false
    end
    Capacity.make_room_for(grant.capacity)
    Grants.add_to_totals(grant, 1)
  end
  Permits.take(grant.permits)
  Grants.write(grant)
  Keys.write('HSET', Keys.restored, presence_field(grant), '')

  -- A holder has a grant or a waiter, but never both. The waiter's server finds out which when it queues it again.
  local waiter = Waiters.get(grant.member)
  if waiter then
    Waiters.remove(waiter)
    Servers.request_resync(waiter.server)
  end
  return true
end

-- grant takes member and detail, and puts a grant back. It answers how many permits it has added or changed, or -1 if
-- the grant is valid but another one has its slot.
function Restore.grant(request)
  local stamp, _, _, grant = decode_sighting(request)
  if not Sem.exists or is_kept(stamp) then
    return 'number', 0
  end
  if not Work.allows(work_for(grant)) then
    return 'deferred'
  end
  Work.spend(work_for(grant))

  local ended, latest_sighting = has_ended(grant)
  if ended then
    return 'number', 0
  end

  Holders.load(grant.member)
  local current = Holders.get(grant.member)
  if current and current.token > grant.token then
    return 'number', 0
  end
  if current and current.token == grant.token then
    if not is_later_lease(grant, current, stamp, latest_sighting or 0) then
      return 'number', 0
    end
  elseif redis.call('HGET', Keys.restored, presence_field(grant)) then
    return 'number', 0 -- this restore is late, and the holder has finished meanwhile
  end

  Sem.needs_refill = 1 -- for Slots.store
  if Sem.recovery_ends_at == 0 and not Slots.extend(Record.slots(grant)) then
    return 'deferred'
  end
  if current then
    Grants.remove(current)
  end
  if insert(grant) then
    return 'number', grant.permits
  end

  -- If no call has run since Redis came back, the other grant is from before the loss. So this one had ended.
  local is_late = math.max(Sem.last_audit_at, Sem.last_used_at) >= Gate.serving_since()
  local is_valid = grant.origin ~= Record.QUARANTINED and grant.expires_at >= Call.now
  return 'number', is_late and is_valid and -1 or 0
end

-- rejoin answers 1 if the caller is to put its waiters back. That keeps the gate closed for longer, so a server gets this
-- answer only once until it opens, even if none of its waiters finds a place.
function Restore.rejoin()
  local field = 'r' .. Call.caller.id
  local closed_at = Util.decimal(Gate.closed_at())
  is_needed = may_queue and not Servers.caller() and redis.call('HGET', Keys.restored, field) ~= closed_at
  if not is_needed then
    return 'number', 0
  end
  Keys.write('HSET', Keys.restored, field, closed_at)
  return 'number', 1
end

-- has_no_place reports whether a member is neither a holder nor a waiter.
local function has_no_place(member)
  Holders.load(member)
  return Sem.exists and not Holders.get(member) and not Waiters.get(member)
end

-- waiter takes the request of an acquire, and puts it back into the queue. It answers 1 if it was missing.
function Restore.waiter(request)
  if not may_queue or not has_no_place(request.member) then
    return 'number', 0
  end
  Work.spend(Work.WAITER)
  Acquire.enqueue(request)
  return 'number', 1
end

-- position takes the request of a revoke, for a waiter whose client has hung up during the outage and may return.
function Restore.position(request)
  if may_queue and has_no_place(request.member) then
    Work.spend(Work.WAITER)
    Waiting.keep_position({member = request.member, permits = 1, ticket = request.ticket, owner = ''}, request.arrival)
  end
  return 'null'
end

return Restore
