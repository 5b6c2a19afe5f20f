-- call.lua holds the current call: a batch of operations on one semaphore from one server. call.go encodes it.
--
-- In the whole library, a name that ends in _at is a Unix time in milliseconds on Redis's clock, and a name that
-- ends in _ms is a duration. A name that ends in _us is either of them in microseconds.

local Call = {
  -- header describes the call and its server. Session.encodeHeader in call.go lists the fields.
  header = nil,

  -- The arguments that differ from one operation to the next, by the operation's index in the batch.
  members = nil,    -- the holder, under its name in Keys.holders
  tokens = nil,     -- the token that the client presented, or 0
  requesters = nil, -- for an acquire: its ticket, label and owner; see record.lua

  -- now is the time of the call. It does not advance while the call runs.
  now = 0,
  now_us = 0,

  -- token_floor is the clock in microseconds, or the highest token that the caller has seen if that is higher. New
  -- tokens exceed it, so they keep increasing even if Redis has lost Sem.last_token.
  token_floor = 0,

  -- out_of_memory is set if Redis is above maxmemory. Operations that need memory are then rejected.
  out_of_memory = false,
}

-- begin decodes the header and reads the clock.
function Call.begin(header, out_of_memory)
  local time = redis.call('TIME')
  local microseconds = time[1] * 1e6 + time[2]

  Call.header = cmsgpack.unpack(header)
  Call.now = math.floor(microseconds / 1000)
  Call.now_us = microseconds
  Call.token_floor = math.max(Call.header.token_floor, microseconds)
  Call.out_of_memory = out_of_memory
end

-- decode_batch decodes three sequences of MessagePack values, each with one value per operation.
function Call.decode_batch(members, tokens, requesters)
  Call.members = {cmsgpack.unpack(members)}
  Call.tokens = {cmsgpack.unpack(tokens)}
  Call.requesters = {cmsgpack.unpack(requesters)}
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
