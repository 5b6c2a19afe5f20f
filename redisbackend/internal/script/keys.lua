-- keys.lua names the keys of the semaphore that the current call is about. Keys.permits, for example, is
-- "sem:api:permits". The module that owns a key describes its content.
--
-- Raw clients write to Keys.permits and Keys.holders, and to no other key. An operator or an eviction may delete any
-- key. housekeeping.lua and repair.lua detect that.

local Keys = {}

-- LAYOUT lists the keys in the order in which Layout.keys in layout.go passes them.
local LAYOUT = {
  {name = 'permits', type = 'list'},  -- permits.lua
  {name = 'reserved', type = 'list'}, -- permits.lua
  {name = 'meta', type = 'hash'},     -- sem.lua
  {name = 'holders', type = 'zset'},  -- holders.lua
  {name = 'grants', type = 'hash'},   -- holders.lua
  {name = 'leases', type = 'zset'},   -- grants.lua
  {name = 'slots', type = 'zset'},    -- slots.lua
  {name = 'queue', type = 'zset'},    -- waiters.lua
  {name = 'absent', type = 'zset'},   -- waiters.lua
  {name = 'waiters', type = 'hash'},  -- waiters.lua
  {name = 'servers', type = 'hash'},  -- servers.lua
  {name = 'registry', type = 'zset'}, -- lifecycle.lua; shared by all semaphores
  {name = 'reply', type = 'string'},  -- main.lua; one per server
}

-- bind takes the keys of a new call.
function Keys.bind(keys)
  for i = 1, #LAYOUT do
    Keys[LAYOUT[i].name] = keys[i]
  end
end

-- type_error returns an error message if a key has the wrong type. Redis's own message does not name the key.
function Keys.type_error()
  for _, expected in ipairs(LAYOUT) do
    local key = Keys[expected.name]
    local actual = redis.call('TYPE', key).ok
    if actual ~= 'none' and actual ~= expected.type then
      return 'WRONGTYPE key ' .. key .. ' is a ' .. actual .. ', not a ' .. expected.type
    end
  end
  return nil
end

-- assert_types aborts the call if a key has the wrong type. Such a key belongs to another program. Call this before
-- UNLINK, which would delete it regardless of its type.
function Keys.assert_types()
  local message = Keys.type_error()
  assert(not message, message)
end

return Keys
