-- gate.lua keeps calls away from a Redis that has lost data, until the servers have put that data back (restore.lua).
--
-- Each call gets a stamp: Redis's clock in microseconds, made to increase strictly. A server has a watermark on each
-- master, a String with the stamp of its last call there. A snapshot, an append-only file and a replica each hold a
-- prefix of the master's writes. So if the watermark is below the last stamp that the server has seen, Redis has lost
-- writes. The call then does nothing, and Redis keeps holding a prefix.
--
-- An intact watermark says nothing about the writes of other servers. So whoever notices a loss closes the gate, which
-- refuses the calls of all servers for long enough that each of them notices too.
--
-- The gate is a variable of the library, and not a key. So it concerns exactly one master, whichever hash slots that
-- has, it outlives a flush, and reading it costs no command. A restart drops it, but a new gate starts closed.

local Gate = {
  stamp = 0, -- of the current call
}

-- How long the gate stays closed.
local AFTER_LOSS_MS = 1500   -- every server runs a health check within that time
local AFTER_RESTORE_MS = 600 -- a server that is restoring calls again within that time
local AFTER_SILENCE_MS = 400 -- a server that cannot reach Redis tries again within that time

-- A process that no server has called for MAX_SILENCE_MS may have just started or been promoted.
local MAX_SILENCE_MS = 2500

-- By RECENT_MS after a loss, every server has looked at every semaphore again.
local RECENT_MS = 10 * 60 * 1000

-- CLOSED is the reply to a call that is refused. Classify in package conn knows its first word.
Gate.CLOSED = 'RESTORING the servers are restoring data that Redis may have lost'

-- gates maps a scope, which is a database and a key prefix, to its gate.
local gates = {}
local gate -- of the current call

-- The watermark that the last call has raised, and its value.
local raised_key
local raised_to

local function new_gate(scope)
  gates[scope] = {
    called_at = 0,
    serving_since = 0, -- the end of the last silence
    closed_at = 0,     -- when it last went from open to closed
    opens_at = 0,
    loss_stamp = 0,    -- of the call that was the first to notice the latest loss

    -- noticed maps each watermark that shows a loss to its server's last stamp, until the server acknowledges the loss.
    noticed = {},

    -- The latest health check.
    checked_key = nil,
    checked_stamp = 0,
  }
  return gates[scope]
end

local function close(duration_ms)
  if Call.now >= gate.opens_at then
    gate.closed_at = Call.now
  end
  gate.opens_at = math.max(gate.opens_at, Call.now + duration_ms)
end

-- begin selects the gate, and chooses the call's stamp. known is the last stamp that the caller has seen.
local function begin(scope, known)
  gate = gates[scope] or new_gate(scope)

  local now = Call.now
  if now ~= gate.called_at then
    local silence_ms = now - gate.called_at
    gate.called_at = now
    if silence_ms < 0 then
      gate.opens_at = gate.opens_at + silence_ms -- the clock has gone back
    elseif silence_ms > MAX_SILENCE_MS then
      gate.serving_since = now
      close(AFTER_SILENCE_MS)
    end
  end

  -- This is math.max, which would cost every call 1 % more time.
  local floor = Gate.stamp > known and Gate.stamp or known
  Gate.stamp = Call.now_us > floor and Call.now_us or floor + 1
end

-- previous_check_is_lost reports whether Redis has lost the write of a recent health check, whoever sent that.
local function previous_check_is_lost()
  if gate.checked_stamp < 1000 * (Call.now - MAX_SILENCE_MS) then
    return false
  end
  local reply = redis.pcall('GET', gate.checked_key)
  return type(reply) ~= 'table' and (tonumber(reply) or 0) < gate.checked_stamp
end

-- notice_loss closes the gate for a caller whose watermark shows a loss.
local function notice_loss(key, known)
  -- A server that is not ready shows the same loss in every health check, and must not keep the others out.
  if gate.noticed[key] == known then
    return
  end

  -- If the caller has been out of touch since another server noticed a loss, the others have had their time already.
  local is_lost_again = gate.checked_stamp > gate.loss_stamp and previous_check_is_lost()
  if known > 0 and known < gate.loss_stamp and not is_lost_again then
    close(AFTER_RESTORE_MS)
  else
    gate.loss_stamp = Gate.stamp
    close(AFTER_LOSS_MS)
  end
  gate.noticed[key] = known
end

-- raise_watermark sets the caller's watermark to the call's stamp, unless it shows a loss. It returns the previous
-- value. It returns nil instead if a Redis Cluster is moving the key to another master.
local function raise_watermark(key, known)
  -- The previous value is easy to guess, and INCRBY costs half as much as SET with GET.
  local stamp = Gate.stamp
  local increment = stamp - (key == raised_key and raised_to or known)
  local sum = redis.pcall('INCRBY', key, Util.decimal(increment))
  if type(sum) == 'table' then
    return nil
  end

  local found = sum - increment
  raised_key = key
  raised_to = stamp
  if found < known then
    raised_to = found -- the sign stays until the server has acknowledged it
    notice_loss(key, known)
  end
  if sum ~= raised_to then
    redis.call('SET', key, Util.decimal(raised_to), 'KEEPTTL')
  end
  return found
end

-- admit reports whether the call may run. Only a restore passes a closed gate.
function Gate.admit(is_restore)
  local known = Call.known_stamp
  begin(Call.caller.scope, known)
  if Call.now < gate.opens_at and not is_restore then
    return false
  end
  local found = raise_watermark(Call.watermark, known)
  return found and found >= known
end

-- extend keeps the gate closed until the caller's next restore.
function Gate.extend()
  close(AFTER_RESTORE_MS)
end

function Gate.is_closed()
  return Call.now < gate.opens_at
end

-- closed_at identifies the latest period in which the gate was closed.
function Gate.closed_at()
  return gate.closed_at
end

function Gate.has_lost_recently()
  return gate.loss_stamp > 1000 * (Call.now - RECENT_MS)
end

-- serving_since returns a time since which this process has been the master without interruption.
function Gate.serving_since()
  return gate.serving_since
end

-- check is the part of a health check that looks at one watermark. If acknowledges is set, the server knows of the
-- loss that the watermark shows, and wants it raised all the same.
--
-- It returns the watermark's previous value, the call's stamp, and the time until the gate opens.
function Gate.check(key, scope, known, acknowledges)
  begin(scope, known)

  -- A server that starts just after a flush has lost nothing itself.
  if known == 0 and previous_check_is_lost() then
    notice_loss(key, known)
  end
  if acknowledges then
    gate.noticed[key] = nil
    close(AFTER_RESTORE_MS)
  end

  local required = acknowledges and 0 or known
  local found = raise_watermark(key, required)
  if not found then
    return redis.error_reply('WRONGTYPE key ' .. key .. ' is not an integer')
  end
  if found >= required then
    gate.checked_key = key
    gate.checked_stamp = Gate.stamp
  end
  return {found, Gate.stamp, math.max(0, gate.opens_at - Call.now)}
end

return Gate
