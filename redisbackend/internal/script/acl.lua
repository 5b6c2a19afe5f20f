-- acl.lua checks in advance that Redis has the commands that we need, and that the user may run them. Redis has no
-- rollback, so a call that lacks one would leave its work half done.

-- COMMANDS lists the commands that the library needs, each with a number of arguments that Redis accepts.
-- TestACLCheckCoversEveryCommand compares it with the other files. PUBLISH is optional.
local COMMANDS = {
  GET = 1,
  HDEL = 2,
  HGET = 2,
  HKEYS = 1,
  HLEN = 1,
  HMGET = 2,
  HRANDFIELD = 1,
  HSCAN = 2,
  HSET = 3,
  INCRBY = 2,
  LLEN = 1,
  LTRIM = 3,
  PERSIST = 1,
  PEXPIRE = 2,
  RPUSH = 2,
  SET = 2,
  TIME = 0,
  TYPE = 1,
  UNLINK = 1,
  ZADD = 3,
  ZCARD = 1,
  ZCOUNT = 3,
  ZMSCORE = 2,
  ZRANGE = 3,
  ZRANGEBYSCORE = 3,
  ZRANK = 2,
  ZREM = 2,
  ZREMRANGEBYRANK = 3,
  ZSCAN = 2,
  ZSCORE = 2,
}

-- TRANSACTION lists the commands with which a server replenishes the permits that raw clients have lost.
local TRANSACTION = {
  EXEC = 0,
  MULTI = 0,
  WATCH = 1,
}

-- check returns why one of the commands cannot run on a key, or nil if all of them can.
local function check(commands, key)
  -- Redis looks only at the command and its keys, so the key can stand in for every argument.
  local placeholders = {key, key, key, key, key}
  for command, count in pairs(commands) do
    local exists, allowed = pcall(redis.acl_check_cmd, command, unpack(placeholders, 1, count))
    if not exists then
      return 'ERR this Redis does not have the command ' .. command
    end
    if not allowed then
      return 'NOPERM this user has no permission to run ' .. command .. ' on keys such as ' .. key
    end
  end
  return nil
end

-- The only argument of these two functions is a key with the server's prefix.
register('_check_acl', {'no-writes', 'allow-oom'}, function(_, arguments)
  return check(COMMANDS, arguments[1])
end)
register('_check_transaction', {'no-writes', 'allow-oom'}, function(_, arguments)
  return check(TRANSACTION, arguments[1])
end)

-- This function answers why a call cannot write to a key in another hash slot than its own, or nil if it can.
register('_check_cross_slot', {'allow-cross-slot-keys', 'allow-oom'}, function(_, arguments)
  local reply = redis.pcall('INCRBY', arguments[1], '0')
  return type(reply) == 'table' and reply.err or nil
end)
