-- Lets the caller's lock expire in ARGV[2] seconds, if it has an expiry. Returns 0 on success, like an exit code.
local renewable = redis.call("get", KEYS[1]) == ARGV[1] and redis.call("ttl", KEYS[1]) >= 0
return renewable and redis.call("expire", KEYS[1], ARGV[2]) - 1 or 1
