-- Lets the caller's lock expire in ARGV[2] seconds.
local mine = redis.call("get", KEYS[1]) == ARGV[1]
return mine and redis.call("expire", KEYS[1], ARGV[2]) or 0
