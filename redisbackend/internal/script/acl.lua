-- acl.lua checks the user's permissions in advance. Redis has no rollback, so a call that lacks a permission
-- would leave its work half done.

do

-- COMMANDS lists the commands that the library uses, each with a valid number of arguments.
local COMMANDS = {
  BLMOVE = 5, WATCH = 1, -- used by the server itself
  GET = 1, HDEL = 2, HGET = 2, HKEYS = 1, HLEN = 1, HMGET = 2, HSET = 3, LLEN = 1, LTRIM = 3, PERSIST = 1,
  PEXPIRE = 2, RPUSH = 2, SET = 2, TIME = 0, TYPE = 1, UNLINK = 1, ZADD = 3, ZCARD = 1, ZCOUNT = 3, ZMSCORE = 2,
  ZRANGE = 3, ZRANGEBYSCORE = 3, ZRANK = 2, ZREM = 2, ZREMRANGEBYRANK = 3, ZSCAN = 2, ZSCORE = 2,
}

local function check_acl(_, argv)
  bind()
  local key = argv[1]
  for command, arity in pairs(COMMANDS) do
    if not redis.acl_check_cmd(command, unpack({key, key, key, key, key}, 1, arity)) then
      return redis.error_reply('NOPERM this user has no permission to run ' .. command .. ' on keys such as ' .. key)
    end
  end
  return 'OK'
end

redis.register_function({function_name = LIBRARY .. '_check_acl', flags = {'no-writes', 'allow-oom'}, callback = check_acl})

end
