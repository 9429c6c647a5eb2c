-- Writes all keys again for ARGV[2] ms if all are the caller's. Returns the number of keys written.
local renewed = #KEYS
for at = 1, #KEYS do
  renewed = redis.call("get", KEYS[at]) == ARGV[1] and renewed or 0
end
for at = 1, renewed do
  redis.call("set", KEYS[at], ARGV[1], "PX", ARGV[2])
end
return renewed
