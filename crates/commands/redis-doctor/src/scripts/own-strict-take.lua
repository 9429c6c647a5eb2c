-- Takes or renews a lock for ARGV[2] ms. A lock of another holder is an error.
if (redis.call("get", KEYS[1]) or ARGV[1]) ~= ARGV[1] then
  return redis.error_reply("ERR held by another")
end
return redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2])
