-- util.lua has helpers that know nothing about semaphores.

local Util = {}

-- FOREVER is the length, and the end, of a lease that never expires.
Util.FOREVER = 1 / 0

-- MAX_ARGUMENTS is how many arguments one command gets at most. Lua's unpack fails at 8000 values. The number is
-- even, so that pairs of arguments stay together.
Util.MAX_ARGUMENTS = 2000

-- decimal formats an integer exactly, up to 2^53. Passing the number itself to redis.call is several times slower.
function Util.decimal(number)
  if number == Util.FOREVER then
    return 'inf'
  end
  return string.format('%d', number)
end

-- variadic runs "command key arguments...", and returns the integer reply. It splits a long list over several
-- commands and adds up their replies. It runs nothing for an empty list.
--
-- count is optional, and limits the command to the first count arguments.
function Util.variadic(command, key, arguments, count)
  count = count or #arguments
  local sum = 0
  for first = 1, count, Util.MAX_ARGUMENTS do
    local last = math.min(first + Util.MAX_ARGUMENTS - 1, count)
    sum = sum + redis.call(command, key, unpack(arguments, first, last))
  end
  return sum
end

return Util
