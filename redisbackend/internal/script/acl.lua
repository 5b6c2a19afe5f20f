-- acl.lua checks the Redis user's permissions in advance, as part of a server's health check. Redis has no rollback,
-- so a call that lacks a permission would leave its work half done.

-- COMMANDS lists the commands that are needed, each with a number of arguments that Redis accepts.
-- TestACLCheckCoversEveryCommand compares it with the other files. PUBLISH is optional.
local COMMANDS = {
  GET = 1,
  HDEL = 2,
  HGET = 2,
  HGETALL = 1,
  HKEYS = 1,
  HLEN = 1,
  HMGET = 2,
  HSCAN = 2,
  HSET = 3,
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

  -- The server sends these itself.
  BLMOVE = 5,
  WATCH = 1,
}

-- check_acl takes a key with the server's prefix as its only argument.
local function check_acl(_, arguments)
  local key = arguments[1]

  -- Redis looks only at the command and its keys, so the key can stand in for every argument.
  local placeholders = {key, key, key, key, key}
  for command, count in pairs(COMMANDS) do
    if not redis.acl_check_cmd(command, unpack(placeholders, 1, count)) then
      return redis.error_reply('NOPERM this user has no permission to run ' .. command .. ' on keys such as ' .. key)
    end
  end
  return 'OK'
end

redis.register_function({
  function_name = LIBRARY .. '_check_acl',
  flags = {'no-writes', 'allow-oom'},
  callback = check_acl,
})
