-- main.lua executes a call: a batch of operations on one semaphore from one server.

do

-- skip replaces an operation that its client has given up on, when the call is sent again.
function ops.skip() reply(NULL) end

local function load(state, own_record)
  results, results_length, budget, reclaimed = {nil, nil, nil, nil, nil, nil, nil, nil}, 0, BUDGET, 0 -- preallocated
  expired, more_parked_due = nil, false
  if state then decode_state(state) else reset_state(0) end
  load_permits()
  reset_holders()
  reset_slots()
  servers = {[caller.id] = own_record and decode_server(own_record)}
  left_for_raw = sem.streak >= MAX_STREAK and 1 or 0
end

local function store(state)
  store_slots() -- first, because SLOTS has not been read and could have the wrong type
  store_holders()
  store_permits(sem.waiting > 0 and left_for_raw == 0)
  local encoded_state = (exists() or sem.last_token > 0) and encode_state()
  local fields = encoded_state ~= state and {'state', encoded_state} or {}
  store_servers(fields)
  call_with('HSET', META, fields)
  if #fields > 0 and not exists() then call('PEXPIRE', META, TOMBSTONE_TTL) end
end

-- run_ops executes operations until the budget is spent. The server sends the others again.
--
-- A run is a sequence of operations that differ only in their holders. It takes six values in runs: its length,
-- the name of the operation, and four arguments. The operation's function also gets its index in the batch and the
-- last index of the run. If it has executed more than one operation, it returns how many.
local function run_ops(runs)
  if sem.waiting > 0 then grant_waiters() end
  local index = 1
  for i = 1, #runs, 6 do
    local length, name, a, b, c, d = unpack(runs, i, i + 5)
    local op, last = ops[name], index + length - 1
    while index <= last do
      if budget <= 0 then return end
      index = index + (op(batch_members[index], a, b, c, d, index, last) or 1)
      if sem.waiting > 0 then grant_waiters() end
    end
  end
end

-- reply_schedule tells the caller when the semaphore needs another call, and whether raw clients compete with the queue.
local function reply_schedule()
  local member, score = unpack(call('ZRANGE', HOLDERS, '0', '0', 'WITHSCORES'))
  -- After leaving a permit to raw clients, the next call takes it back if none of them wanted it.
  local at_once = budget <= 0 or more_parked_due or sem.prune_from > 0 or left_for_raw > 0 and free > 0
  local raw_clients = held > sem.granted_permits or missing() > 0
  if not raw_clients and member and sem.last_audit == now then -- a stale record can hide a raw holder
    raw_clients = not call('HGET', GRANTS, first_member_of(member) or member)
  end
  reply(SCHEDULE, at_once and 0 or remaining((score or FOREVER) + 1), raw_clients)
end

local function reply_expired(leases)
  reply(EXPIRED, reclaimed, #leases)
  for _, values in ipairs(leases) do
    for _, value in ipairs(values) do reply(value) end
  end
end

-- execute runs a call for the first time and returns its reply. previous is the number of the caller's last call.
local function execute(argv, previous)
  local meta = call('HMGET', META, 'state', server_field(caller.id))
  if meta[1] and string.sub(meta[1], 1, #FORMAT) ~= FORMAT then
    return redis.error_reply('ERR ' .. META .. ' was written by an incompatible version of semserver; see CHANGELOG.md')
  end
  load(meta[1], meta[2])
  batch_members, batch_requests = {unpack_message(argv[2])}, {unpack_message(argv[3])}
  prefetch(batch_members, caller.only_acquires)

  local own, has_waiters = servers[caller.id], caller.acknowledged > 0
  if own and has_waiters then extend_heartbeats(own) end
  if exists() then housekeep() end
  if own then deliver_outbox() end
  -- The caller's waiters are certainly queued only if Redis remembers its last call and has not evicted it.
  own = servers[caller.id]
  local resync = has_waiters and (previous ~= caller.acknowledged or not own or own.evicted)
  if has_waiters then heartbeat() end
  if resync then reply(RESYNC) else run_ops({unpack_message(argv[4])}) end
  store(meta[1])

  if servers[caller.id] and exists() then reply_config(CONFIG) end
  if sem.waiting > 0 or budget <= 0 or more_parked_due then reply_schedule() end
  if expired or reclaimed > 0 then reply_expired(expired or NONE) end
  return cmsgpack.pack(results)
end

-- execute_once makes calls idempotent, like the client sessions of the Raft thesis (section 6.3). It returns the
-- age of the reply followed by the reply, or an empty string for a call that is late and did nothing.
local function execute_once(argv)
  local number, deadline, token_floor, reply_ttl
  number, deadline, token_floor, caller.acknowledged, caller.demand, caller.only_acquires,
    reply_ttl, caller.id, caller.semaphore, caller.channel_prefix,
    caller.default_lease, caller.default_idle, caller.max_waiters, caller.max_waiters_all, caller.max_semaphores =
    unpack_message(argv[1])
  local time = call('TIME')
  local micros = time[1] * 1e6 + time[2]
  now, caller.token_floor = (micros - micros % 1000) / 1000, max(token_floor, micros)

  local previous, stored = 0, call('GET', LAST_REPLY)
  if stored then
    local executed, body
    previous, executed, body = unpack_record('<dd', stored)
    if previous == number then return cmsgpack.pack(max(0, now - executed)) .. string.sub(stored, body) end
  end
  if previous > number or now > deadline then return '' end

  local body = execute(argv, previous)
  if type(body) == 'table' then return body end
  call('SET', LAST_REPLY, pack_record('<dd', number, now) .. body, 'PX', reply_ttl)
  return '\0' .. body
end

local KEY_TYPES = {'list', 'zset', 'hash', 'hash', 'zset', 'zset', 'zset', 'hash', 'zset', 'list', 'zset', 'string'}

local function handle(keys, argv, out_of_memory)
  if not call then bind() end
  PERMITS, HOLDERS, META, GRANTS, SLOTS, LEASES, QUEUE, WAITERS, PARKED, RESERVED, REGISTRY, LAST_REPLY = unpack(keys)
  caller.out_of_memory = out_of_memory
  local ok, result = pcall(execute_once, argv)
  if ok then return result end
  -- Redis's WRONGTYPE error does not name the key.
  for i, key in ipairs(keys) do
    local actual = call('TYPE', key).ok
    if actual ~= 'none' and actual ~= KEY_TYPES[i] then
      return redis.error_reply('WRONGTYPE key ' .. key .. ' is a ' .. actual .. ', not a ' .. KEY_TYPES[i])
    end
  end
  error(result)
end

-- Redis refuses the first function when it is out of memory. The server then calls the second, which rejects the
-- operations that need memory and executes the others.
redis.register_function(LIBRARY .. '_call', function(keys, argv) return handle(keys, argv, false) end)
redis.register_function({
  function_name = LIBRARY .. '_call_oom',
  flags = {'allow-oom'},
  callback = function(keys, argv) return handle(keys, argv, true) end,
})

end
