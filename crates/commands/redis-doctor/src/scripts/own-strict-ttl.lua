-- Returns the remaining seconds of the caller's lock, or an error.
local mine = redis.call("get", KEYS[1]) == ARGV[1]
return mine and redis.call("ttl", KEYS[1]) or redis.error_reply("ERR not held")
