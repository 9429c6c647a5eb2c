-- Returns the remaining milliseconds of the caller's lock, or 0.
local mine = redis.call("get", KEYS[1]) == ARGV[1]
return mine and redis.call("pttl", KEYS[1]) or 0
