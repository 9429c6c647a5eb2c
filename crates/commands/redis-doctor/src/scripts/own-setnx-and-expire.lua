-- Takes a free lock for ARGV[2] seconds.
local taken = redis.call("setnx", KEYS[1], ARGV[1]) == 1
return taken and redis.call("expire", KEYS[1], ARGV[2]) or 0
