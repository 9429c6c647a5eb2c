-- Takes all keys for ARGV[2] ms if all are free. Returns the number of keys taken.
local busy = 0
for at = 1, #KEYS do
  busy = busy + redis.call("exists", KEYS[at])
end
local granted = busy == 0 and #KEYS or 0
for at = 1, granted do
  redis.call("set", KEYS[at], ARGV[1], "PX", ARGV[2])
end
return granted
