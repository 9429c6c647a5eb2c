-- Sets the remaining time of the caller's lock to ARGV[2] ms, or adds them if ARGV[3] is "0". The lock must have an expiry.
local left_ms = redis.call("get", KEYS[1]) == ARGV[1] and redis.call("pttl", KEYS[1])
if left_ms and left_ms >= 0 then
  return redis.call("pexpire", KEYS[1], ARGV[3] == "0" and left_ms + ARGV[2] or ARGV[2])
end
return 0
