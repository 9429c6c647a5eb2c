-- Deletes those keys that are the caller's. Returns their number.
local freed = 0
for at = 1, #KEYS do
  local mine = redis.call("get", KEYS[at]) == ARGV[1]
  freed = freed + (mine and redis.pcall("del", KEYS[at]) or 0)
end
return freed
