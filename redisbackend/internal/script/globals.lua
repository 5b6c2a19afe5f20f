-- globals.lua copies the global variables that most calls use into local ones of the same names, which all other files
-- see. Redis looks up a global through a metatable, which takes four times as long.

-- Only redis exists while the library is loaded, and calls get another one. So the first call makes the copies.
local function read_globals()
  return redis, cmsgpack, struct, math, string, assert, tonumber, type, unpack
end

local redis = redis
local cmsgpack, struct, math, string, assert, tonumber, type, unpack

-- register adds a function to the library. run takes its keys and its arguments, and finds the copies made.
local function register(suffix, flags, run)
  redis.register_function({
    function_name = LIBRARY .. suffix,
    flags = flags,
    callback = function(keys, arguments)
      if not cmsgpack then
        redis, cmsgpack, struct, math, string, assert, tonumber, type, unpack = read_globals()
      end
      return run(keys, arguments)
    end,
  })
end
