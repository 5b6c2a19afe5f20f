-- call.lua holds the current call: a batch of operations on one semaphore from one server. call.go encodes it.
--
-- In the whole library, a name that ends in _at is a Unix time in milliseconds on Redis's clock, and a name that
-- ends in _ms is a duration. A name that ends in _us is either of them in microseconds.

local Call = {
  -- The type Call in call.go describes these fields.
  number = 0,
  deadline_at = 0,
  acknowledged = 0,
  admitted = false,
  watermark = nil,
  known_stamp = 0,
  revision = 0,

  semaphore = nil, -- its name

  -- caller has the ID and the limits of the server that sent the call. name_fields lists the fields.
  caller = nil,

  -- These three are hints that let the library skip reads.
  demand = 0, -- how many permits the operations may take
  only_acquires = false,
  only_releases = false,

  -- runs is a flat list of pairs: the length of a run, and the packed request that its operations share. Unpacked, three
  -- acquires and a release are {3, {op = 'acquire', ...}, 1, {op = 'release', ...}}.
  runs = nil,

  -- The arguments that differ within a run, by the operation's index in the batch.
  members = nil, -- the holder, under its name in Keys.holders
  details = nil, -- see appendDetail in call.go

  -- now is the time of the call. It does not advance while the call runs.
  now = 0,
  now_us = 0,

  -- token_floor is the clock in microseconds, or the highest token that the caller has seen if that is higher. New
  -- tokens exceed it, so they keep increasing even if Redis has lost Sem.last_token.
  token_floor = 0,

  -- out_of_memory is set if Redis or the calling server is full. Operations that need memory are then rejected.
  out_of_memory = false,
}

-- Most calls repeat the caller and the requests of an earlier one, and a lookup is ten times faster than unpacking a
-- map. So the results of Call.unpack_map are cached. A full cache starts over.
local MAX_CACHED_MAPS = 100
local cached_maps = {}
local cached_count = 0

-- unpack_map unpacks a MessagePack map. Equal maps may share a table, also with earlier calls.
function Call.unpack_map(packed)
  local map = cached_maps[packed]
  if map then
    return map
  end

  if cached_count == MAX_CACHED_MAPS then
    cached_maps = {}
    cached_count = 0
  end
  map = cmsgpack.unpack(packed)
  cached_maps[packed] = map
  cached_count = cached_count + 1
  return map
end

-- name_fields turns the list from Caller.pack into a map. Sending the names would cost every call 1 % more time.
local function name_fields(caller)
  caller.id, caller.scope, caller.channel_prefix, caller.reply_ttl_ms,
    caller.default_lease_ms, caller.default_idle_ms,
    caller.max_waiters, caller.max_waiters_all, caller.max_semaphores = unpack(caller)
end

-- read_clock sets Call.now and Call.now_us.
function Call.read_clock()
  local time = redis.call('TIME')
  local now_us = time[1] * 1e6 + time[2]
  Call.now_us = now_us
  Call.now = (now_us - now_us % 1000) / 1000
end

-- begin decodes the two arguments of a call, and reads the clock.
function Call.begin(arguments, out_of_memory)
  local token_floor
  Call.number, Call.deadline_at, token_floor, Call.acknowledged, Call.admitted,
    Call.watermark, Call.known_stamp, Call.revision,
    Call.semaphore, Call.demand, Call.only_acquires, Call.only_releases,
    Call.runs, Call.members, Call.details = cmsgpack.unpack(arguments[2])
  Call.caller = Call.unpack_map(arguments[1])
  if not Call.caller.id then
    name_fields(Call.caller)
  end
  Call.out_of_memory = out_of_memory

  Call.read_clock()
  Call.token_floor = Call.now_us > token_floor and Call.now_us or token_floor
end

-- since returns how long ago a time was. That is never negative, even if the clock has gone back.
function Call.since(time)
  return math.max(0, Call.now - time)
end

-- remaining returns the time until a deadline as clients see it: at least 1, or -1 for a deadline that never comes.
function Call.remaining(deadline)
  if deadline == Util.FOREVER then
    return -1
  end
  return math.max(1, deadline - Call.now)
end

return Call
