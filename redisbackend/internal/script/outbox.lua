-- outbox.lua tracks the servers that have waiters. Each has a field in META with its last heartbeat and its
-- outbox: the outcomes of waits that other servers decided, kept until its next call.

local SERVER_TIMEOUT = 2000 -- a server that has been silent for this long is evicted
local SERVER_RECORD = '<dB' -- last heartbeat, evicted; the outbox follows
local EVENT_RECORD = '<dHc0BHc0' -- ticket, member, result tag, detail

local servers -- ID -> {heartbeat, evicted, outbox, changed, notified}, or false if the server has no record

local server_field, decode_server, get_server, all_servers, forget_server, heartbeat, each_event, undelivered_grant
local notify, deliver_outbox, store_servers, extend_heartbeats

do

function server_field(id) return 'server:' .. id end

function decode_server(record)
  if not record then return false end
  local heartbeat, evicted, outbox = unpack_record(SERVER_RECORD, record)
  return {heartbeat = heartbeat, evicted = evicted == 1, outbox = {string.sub(record, outbox)}}
end

function get_server(id)
  if servers[id] == nil then servers[id] = decode_server(call('HGET', META, server_field(id))) end
  return servers[id]
end

-- all_servers loads every server and returns the table of them.
function all_servers()
  for _, field in ipairs(call('HKEYS', META)) do
    local id = string.match(field, '^server:(.*)$')
    if id then get_server(id) end
  end
  return servers
end

function forget_server(id)
  call('HDEL', META, server_field(id))
  servers[id] = false
end

-- heartbeat records that the caller is alive and has waiters. Its outbox must already have been delivered.
function heartbeat()
  servers[caller.id] = {heartbeat = now, outbox = {}, changed = true}
  sem.queue_due = now + SERVER_TIMEOUT
end

-- extend_heartbeats keeps the caller from evicting itself. If it has missed heartbeats, Redis may have been unreachable
-- for all servers, so the others get more time too.
function extend_heartbeats(own)
  local outage = now - own.heartbeat - SERVER_TIMEOUT / 2
  own.heartbeat = now
  if outage <= 0 then return end
  for _, server in pairs(all_servers()) do
    if server then server.heartbeat, server.changed = min(now, server.heartbeat + outage), true end
  end
end

function each_event(server, visit)
  local outbox, position = table.concat(server.outbox), 1
  while position <= #outbox do
    local ticket, member, tag, detail, following = unpack_record(EVENT_RECORD, outbox, position)
    visit(ticket, member, tag, detail)
    position = following
  end
end

-- undelivered_grant returns the grant that a request received, unless a client is known to have it.
function undelivered_grant(member, ticket)
  local g = fetch(member)
  return g and g.ticket == ticket and g
end

-- deliver adds an event to the reply. If its grant has ended or changed hands since, the waiter must be requeued.
local function deliver(ticket, member, tag, detail)
  reply(EVENT, ticket, member)
  if tag == ERROR then return reject(detail) end
  if tag ~= GRANT then return reply(tag) end
  local g = undelivered_grant(member, ticket)
  if not g then return reply(REQUEUE) end
  if g.granted < now then restart_lease(g, g.lease) end -- the lease starts at delivery
  reply_grant(g, false)
end

-- notify sends the outcome of a wait to the waiter's server. The detail of an ERROR is its message, and that of
-- a GRANT is the waiter's record.
function notify(w, tag, detail)
  if w.server == caller.id then return deliver(w.ticket, w.member, tag, detail) end
  local server = get_server(w.server)
  if not server then return end
  detail = detail or ''
  table.insert(server.outbox, pack_record(EVENT_RECORD, w.ticket, #w.member, w.member, tag, #detail, detail))
  server.changed, server.notified = true, true
end

function deliver_outbox()
  local server = servers[caller.id]
  if not server or server.outbox[1] == '' then return end
  each_event(server, deliver)
  server.outbox, server.changed = {}, true
end

-- store_servers appends the changed records to the arguments of an HSET, and wakes the servers that have new
-- events. The message is only a hint, so a failed PUBLISH is ignored.
function store_servers(fields)
  for id, server in pairs(servers) do
    if server and server.changed then
      fields[#fields + 1] = server_field(id)
      fields[#fields + 1] = pack_record(SERVER_RECORD, server.heartbeat, server.evicted and 1 or 0)
        .. table.concat(server.outbox)
      if server.notified then redis.pcall('PUBLISH', caller.channel_prefix .. id, caller.semaphore) end
    end
  end
end

end
