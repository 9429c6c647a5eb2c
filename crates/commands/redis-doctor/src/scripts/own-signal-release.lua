-- Deletes the caller's lock, and leaves one element in the list KEYS[2] for ARGV[2] ms, which wakes a blocked client.
-- Returns 0 on success, like an exit code.
local lock, bell = KEYS[1], KEYS[2]
local mine = redis.call("get", lock) == ARGV[1]
local commands = { { "del", bell }, { "lpush", bell, 1 }, { "pexpire", bell, ARGV[2] }, { "del", lock } }
for _, command in ipairs(mine and commands or {}) do
  redis.call(unpack(command))
end
return mine and 0 or 1
