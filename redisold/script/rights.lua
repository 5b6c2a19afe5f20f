-- rights.lua says whether the user may do all that the scripts do. One that breaks for want of a right leaves its
-- work half done. To publish is not among them: who does not hear of something finds it a little later.
--
-- ARGV  1 a key of ours
-- Reply {1}, or an error that names what the user may not do

local key = ARGV[1]
local commands = 'DEL EXISTS GET HDEL HGET HGETALL HKEYS HLEN HMGET HSCAN HSET LLEN LMOVE LTRIM PERSIST PEXPIRE PTTL '
  .. 'RPOP RPUSH SET TIME UNLINK ZADD ZCARD ZCOUNT ZMSCORE ZPOPMIN ZRANGE ZRANGEBYSCORE ZREM ZREMRANGEBYRANK ZREVRANGE '
  .. 'ZSCAN ZSCORE'
for command in string.gmatch(commands, '%u+') do
  if not redis.acl_check_cmd(command, key, key, key) then
    return redis.error_reply('NOPERM this user has no permission to run ' .. command .. ' on keys such as ' .. key)
  end
end
return {1}
