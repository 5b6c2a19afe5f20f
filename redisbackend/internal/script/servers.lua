-- servers.lua tracks the servers that have waiters, and tells them how their waits have ended.
--
-- Any server's call can end a wait. The outcome is an event. If the waiter belongs to the caller, the event goes
-- into the reply. Otherwise it goes into the outbox of the waiter's server, until that server calls.
--
-- Keys.servers is a Hash from a server's ID to its record. In a call, a server is a table with these fields:
--
--   id
--   heartbeat_at  its last call with waiters
--   last_call     the number of its last call that had waiters or fetched events
--   evicted       it was silent for too long, so its waiters become absent
--   outbox        its packed events, as a list of chunks for table.concat
--   outbox_work   what it costs to deliver these events, in the units of work.lua
--   changed       this call must store it
--   notified      this call must wake it, usually because it has added an event
--
-- Invariant: if the library has dropped a server's waiters, then the server is evicted or has no record. The reply to
-- its next call then says resync, and the server queues its waiters again.
-- Invariant: if the semaphore exists and Sem.queue_due_at is 0, there are no records.

local Servers = {
  -- in_use is false while there are no records. Most calls then skip this module.
  in_use = false,

  -- congested is set if the call has left work undone because an outbox was full.
  congested = false,
}

-- TIMEOUT_MS is how long a server may be silent. It calls twice a second while it has waiters.
Servers.TIMEOUT_MS = 2000

-- After LATE_MS of silence, a server has missed a heartbeat.
local LATE_MS = Servers.TIMEOUT_MS / 2

-- An outbox is written, delivered and revoked as a whole, so its size is limited. While it is full, no further wait of
-- its server ends. The server is then about to fetch it, or will soon be evicted.
local MAX_OUTBOX_WORK = 4000

local RECORD = '<ddBd'       -- heartbeat_at, last_call, evicted, outbox_work; the events follow
local EVENT = '<Hc0dBc0Hc0'  -- member, ticket, kind, detail

local cache -- ID -> server, or false if it has no record

local function decode(id, record)
  local heartbeat_at, last_call, evicted, outbox_work, outbox_offset = struct.unpack(RECORD, record)
  local server = {
    id = id,
    heartbeat_at = heartbeat_at,
    last_call = last_call,
    evicted = evicted == 1,
    outbox = {},
    outbox_work = outbox_work,
  }
  if outbox_offset <= #record then
    server.outbox[1] = string.sub(record, outbox_offset)
  end
  return server
end

local function encode(server)
  local evicted = server.evicted and 1 or 0
  local fields = struct.pack(RECORD, server.heartbeat_at, server.last_call, evicted, server.outbox_work)
  return fields .. table.concat(server.outbox)
end

-- events returns the events in a server's outbox. The detail of an 'error' is its message. That of a 'grant' is
-- the record of the waiter.
local function events(server)
  local packed = table.concat(server.outbox)
  local list = {}
  local offset = 1
  while offset <= #packed do
    local member, ticket, kind, detail, next_offset = struct.unpack(EVENT, packed, offset)
    list[#list + 1] = {member = member, ticket = ticket, kind = kind, detail = detail}
    offset = next_offset
  end
  return list
end

function Servers.load(is_restore)
  Servers.congested = false
  cache = {}
  Servers.in_use = Sem.queue_due_at > 0 or not Sem.exists
  if not Sem.is_stored() and not is_restore and redis.call('HLEN', Keys.servers) > 0 then
    Keys.write('UNLINK', Keys.servers) -- Keys.meta was deleted, and the waiters are lost with it
  end
end

-- get returns a server, or false if it has no record.
function Servers.get(id)
  if not Servers.in_use then
    return false
  end
  if cache[id] == nil then
    local record = redis.call('HGET', Keys.servers, id)
    cache[id] = record and decode(id, record)
  end
  return cache[id]
end

-- caller returns the calling server, or false if it has no record.
function Servers.caller()
  return Servers.get(Call.caller.id)
end

-- all returns a list of all servers.
function Servers.all()
  for _, id in ipairs(redis.call('HKEYS', Keys.servers)) do
    Servers.get(id)
  end
  local list = {}
  for _, server in pairs(cache) do
    if server then
      list[#list + 1] = server
    end
  end
  return list
end

function Servers.forget(server)
  Keys.write('HDEL', Keys.servers, server.id)
  cache[server.id] = false
end

function Servers.forget_all()
  for _, server in ipairs(Servers.all()) do
    Servers.forget(server)
  end
end

-- request_resync makes a server queue its waiters again, as if Redis had lost its last call.
function Servers.request_resync(id)
  local server = Servers.get(id)
  if server then
    server.last_call = 0
    server.changed = true
  end
end

-- heartbeat records that the caller is alive and has waiters. Its outbox must have been delivered.
function Servers.heartbeat()
  local id = Call.caller.id
  local caller = cache[id] or {id = id, outbox = {}, outbox_work = 0}
  caller.heartbeat_at = Call.now
  caller.last_call = Call.number
  caller.evicted = false
  caller.changed = true
  cache[id] = caller

  Sem.queue_due_at = Call.now + Servers.TIMEOUT_MS
  Servers.in_use = true
end

-- extend_heartbeats prevents evictions after an outage of Redis. It must run before the housekeeping.
--
-- If nobody has called for a while, Redis may have stalled, so the silence of a server proves nothing. Each server that
-- was on time at the last call gets half the timeout from now. It then counts as late, so a dead server gets no second
-- extension, however rare the calls are.
function Servers.extend_heartbeats()
  -- Every call sets last_used_at while there is a waiter or a holder. Without those, an eviction does no harm.
  local last_call_at = math.max(Sem.last_used_at, Sem.last_audit_at)
  if Sem.exists and Call.now - last_call_at > LATE_MS then
    for _, server in ipairs(Servers.all()) do
      if last_call_at - server.heartbeat_at < LATE_MS then
        server.heartbeat_at = Call.now - LATE_MS
        server.changed = true
      end
    end
  end

  -- A caller with waiters is evidently alive, so its own call never evicts it.
  local caller = Call.acknowledged > 0 and Servers.caller()
  if caller then
    caller.heartbeat_at = Call.now
  end
end

-- evict revokes the grants in a server's outbox, which no client has seen. Queue.prune finds its other waiters.
local function evict(server)
  server.evicted = true
  server.changed = true
  Sem.prune_from = 1
  Work.spend(server.outbox_work)

  for _, event in ipairs(events(server)) do
    local grant = event.kind == 'grant' and Grants.undelivered(event.member, event.ticket)
    if grant then
      Grants.revoke(grant)
      Waiters.make_absent(Waiters.decode(event.member, event.detail))
    end
  end
end

-- evict_if_silent evicts a server whose heartbeat is overdue.
function Servers.evict_if_silent(server)
  if not server.evicted and Call.now > server.heartbeat_at + Servers.TIMEOUT_MS then
    evict(server)
  end
end

-- can_notify reports whether a wait may end now. It may not while the outbox of the waiter's server is full.
function Servers.can_notify(waiter)
  if waiter.server == Call.caller.id then
    return true
  end
  local server = Servers.get(waiter.server)
  if not server or server.outbox_work < MAX_OUTBOX_WORK then
    return true
  end

  Servers.evict_if_silent(server)
  if server.evicted then
    return true -- Servers.notify drops the event
  end
  Servers.congested = true
  return false
end

-- deliver adds an event to the reply. is_from_outbox says that an earlier call has ended the wait.
local function deliver(member, ticket, kind, detail, is_from_outbox)
  if kind == 'no_permit' then
    Reply.add_event(member, ticket, kind, Throttle.delay_ms(), detail)
    return
  end
  if kind ~= 'grant' then
    Reply.add_event(member, ticket, kind, detail)
    return
  end

  local grant = Grants.undelivered(member, ticket)
  if not grant then
    -- The grant has ended, or has gone to a retry, while it was in the outbox.
    Reply.add_event(member, ticket, 'requeue')
    return
  end
  if is_from_outbox then
    -- The time in the outbox does not count. The write also puts the grant into the journal of the server that delivers it.
    Leases.restart(grant, grant.lease_ms)
  end
  Reply.add_event(member, ticket, 'grant', Grants.describe(grant))
end

-- deliver_outbox moves the caller's events to the reply.
function Servers.deliver_outbox()
  local caller = Servers.caller()
  if not caller or #caller.outbox == 0 then
    return
  end
  for _, event in ipairs(events(caller)) do
    deliver(event.member, event.ticket, event.kind, event.detail, true)
  end
  caller.last_call = Call.number
  caller.outbox = {}
  caller.outbox_work = 0
  caller.changed = true
end

-- notify tells a waiter's server that the wait has ended. kind is 'grant', 'deleted', 'error' with a message, or
-- 'no_permit' with the wait reason as its message. Except for 'deleted', the caller must have checked
-- Servers.can_notify.
function Servers.notify(waiter, kind, message)
  if waiter.server == Call.caller.id then
    deliver(waiter.member, waiter.ticket, kind, message)
    return
  end
  local server = Servers.get(waiter.server)
  if not server then
    return
  end

  -- An evicted server that comes back sends its waiters again, and learns their outcomes from that.
  if server.evicted and server.outbox_work >= MAX_OUTBOX_WORK then
    return
  end

  local detail = message or ''
  local work = 1
  if kind == 'grant' then
    work = Work.RECORD + Work.for_permits(waiter.permits, waiter.member)
    detail = Waiters.encode(waiter) -- if evict revokes the grant, it restores the waiter from this
  end
  local event = struct.pack(EVENT, #waiter.member, waiter.member, waiter.ticket, #kind, kind, #detail, detail)
  table.insert(server.outbox, event)
  server.outbox_work = server.outbox_work + work + Work.BYTE * #event
  server.changed = true
  server.notified = true
end

-- wake makes another server call soon.
function Servers.wake(id)
  local server = Servers.get(id)
  if server then
    server.notified = true
  end
end

-- notify_deleted ends all waits, with one event per server.
function Servers.notify_deleted()
  for _, server in ipairs(Servers.all()) do
    -- A server that has not fetched the event of an earlier delete has had no waiters since.
    local pending = events(server)
    local knows = #pending > 0 and pending[#pending].kind == 'deleted'
    if not knows then
      Servers.notify({server = server.id, member = '', ticket = 0}, 'deleted')
    end
    Work.spend(#pending)
  end
end

-- store writes the changed records, and wakes the servers that were notified.
function Servers.store()
  for id, server in pairs(cache) do
    if server and server.changed then
      Keys.write('HSET', Keys.servers, id, encode(server))
    end
    if server and not Sem.exists then
      -- The record stays because the server still has to fetch its last events, but no audit will remove it.
      Keys.write('PEXPIRE', Keys.servers, Limits.TOMBSTONE_MS)
    end
    if server and server.notified then
      -- The message only saves waiting for the next heartbeat, so an error is ignored.
      redis.pcall('PUBLISH', Call.caller.channel_prefix .. id, Call.semaphore)
    end
  end
end

return Servers
