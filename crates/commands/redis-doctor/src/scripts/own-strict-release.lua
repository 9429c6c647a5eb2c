-- Deletes the caller's lock, or returns an error.
local mine = redis.call("get", KEYS[1]) == ARGV[1]
return mine and redis.call("del", KEYS[1]) or redis.error_reply("ERR not held")
