-- Builds the global environment of scripts, `env`, once for each Lua state. `host` holds the functions in Rust. A script
-- can reach only `env`, nothing else of this file or of `host`. Functions of Luau that behave like those of Lua 5.1 are
-- used directly. The others are wrapped, and so are those that no limit would stop otherwise.
local host = ...

local debug_info, pcall, xpcall, error = debug.info, pcall, xpcall, error
local type, tostring, tonumber, select, unpack = type, tostring, tonumber, select, unpack
local find, match, gsub, gmatch, format = string.find, string.match, string.gsub, string.gmatch, string.format
local create, resume = coroutine.create, coroutine.resume
local text_of_number, is_over, reword = host.text_of_number, host.is_over, host.reword

local env, redis = {}, {}

-- Errors ---------------------------------------------------------------------------------------------------------------

-- Returns the current source and line of the script: those of the innermost function outside Rust and this file.
local function script_position()
  local level = 1
  while true do
    local source, line = debug_info(level, 'sl')
    if not source then return nil end
    if source ~= '[C]' and source ~= 'prelude' then return source, line end
    level += 1
  end
end

-- Returns an error as the script sees it. Must be called where it was raised, so that `script_position` finds the line.
local function translate_error(raised)
  is_over(raised)
  local kind = type(raised)
  if kind == 'string' then
    local text = match(raised, '^prelude:%d+: (.*)$')
    if text then
      local source, line = script_position()
      raised = source and (source .. ':' .. line .. ': ' .. text) or text
    end
    return reword(raised)
  end
  if kind == 'userdata' and raised ~= host.null then return reword(raised) end
  return raised
end

-- Converts an uncaught error to a table with its source and line, like Redis.
local function uncaught(raised)
  raised = translate_error(raised)
  if type(raised) ~= 'table' then raised = { err = 'ERR ' .. tostring(raised) } end
  local source, line = script_position()
  if source then
    rawset(raised, 'source', match(source, '^%[string "(.*)"%]$') or ('@' .. source))
    rawset(raised, 'line', line)
  end
  return raised
end

-- Raises the error of a limit again: a script cannot catch it.
local function rethrow_limit(ok, ...)
  if not ok and is_over((...)) then error((...), 0) end
  return ok, ...
end

-- Returns the results of `pcall`. As in Redis, an error of a command is caught as its text.
local function caught(ok, ...)
  if ok then return ok, ... end
  local raised = (...)
  if is_over(raised) then error(raised, 0) end
  if type(raised) == 'table' then
    local text = raised.err
    if type(text) == 'string' or type(text) == 'number' then return false, text end
  end
  return false, raised
end

function env.pcall(f, ...) return caught(xpcall(f, translate_error, ...)) end

function env.xpcall(...)
  if select('#', ...) < 2 then error("bad argument #2 to 'xpcall' (value expected)", 2) end
  local f, handler = ...
  return rethrow_limit(xpcall(f, function(raised) return handler(translate_error(raised)) end))
end

env.error, env.assert = error, assert
env.__redis__err__handler = uncaught

-- Formatting of numbers ------------------------------------------------------------------------------------------------

-- Whether Luau formats a number like Lua 5.1: it does for an integer of at most 14 digits.
local function is_short(number) return number % 1 == 0 and number > -1e14 and number < 1e14 end

-- Returns a number that Luau would format otherwise than Lua 5.1 as its string, and any other value as it is.
local function text(value)
  if type(value) ~= 'number' or is_short(value) then return value end
  return text_of_number(value)
end

function env.tostring(...)
  if select('#', ...) == 0 then error("bad argument #1 to 'tostring' (value expected)", 2) end
  local value = ...
  if value == host.null then return 'userdata: (nil)' end
  return tostring(text(value))
end

function env.tonumber(...)
  if select('#', ...) == 0 then error("bad argument #1 to 'tonumber' (value expected)", 2) end
  local value, base = ...
  -- Lua 5.1 has no binary numbers such as `0b1`.
  if base == nil and type(value) == 'string' and find(value, '^%s*[-+]?0[bB]') then return nil end
  return tonumber(...)
end

-- `a .. b` is compiled as `a .. JOIN .. b`. The metamethods of JOIN format a number beside it with 14 digits, which Luau
-- itself does not. `..` is evaluated from the right, so that JOIN first takes its right operand.
local function operand(value)
  local kind = type(value)
  if kind == 'string' then return value end
  if kind == 'number' then return tostring(text(value)) end
end

-- Metatable of the result of `JOIN .. b`: a table that holds `b` until the left operand arrives.
local joined = {}
local join = newproxy(true)
local join_metatable = getmetatable(join)

function join_metatable.__concat(left, right)
  local pending = setmetatable({ right }, joined)
  if rawequal(left, join) then return pending end
  return left .. pending
end

function joined.__concat(left, pending)
  local right = pending[1]
  local a, b = operand(left), operand(right)
  if a and b then return a .. b end
  -- An operand can have its own `__concat`.
  for _, value in { left, right } do
    local metatable = type(value) == 'table' and getmetatable(value)
    local own = type(metatable) == 'table' and rawget(metatable, '__concat')
    if own then return (own(left, right)) end
  end
  local at_fault = left
  if a then at_fault = right end
  error('attempt to concatenate a ' .. type(at_fault) .. ' value', 2)
end

env.__redis__join = join

-- Strings --------------------------------------------------------------------------------------------------------------

-- These functions accept a number in place of their string, which must then be formatted as in Lua 5.1.
env.string = { byte = 1, char = 1, len = 1, lower = 1, reverse = 1, sub = 1, upper = 1, rep = 1 }
for name in env.string do
  local native = string[name]
  env.string[name] = function(value, ...) return native(text(value), ...) end
end
-- `char` takes numbers, and `len` can be called without an argument.
env.string.char = string.char
function env.string.len(...) return string.len(text((...))) end

function env.string.dump() error('unable to dump given function', 2) end

-- Luau's search for plain text is quadratic, and no limit can stop it. So a large one runs in Rust, in linear
-- time.
function env.string.find(value, pattern, init, plain)
  value, pattern = text(value), text(pattern)
  if type(value) == 'string' and type(pattern) == 'string' and #value * #pattern > host.search_product_max then
    if plain or host.is_plain(pattern) then return host.find(value, pattern, tonumber(init) or 1) end
  end
  return find(value, pattern, init, plain)
end

function env.string.match(value, pattern, init) return match(text(value), text(pattern), init) end

function env.string.gmatch(value, pattern) return gmatch(text(value), text(pattern)) end

env.string.gfind = env.string.gmatch

-- In Lua 5.1, `%` before any character except a digit stands for that character.
local function unescaped(escaped)
  if find(escaped, '[%d%%]') then return nil end
  return escaped
end

function env.string.gsub(value, pattern, replacement, ...)
  replacement = text(replacement)
  if type(replacement) == 'string' and find(replacement, '%', 1, true) then
    replacement = gsub(replacement, '%%(.)', unescaped)
  end
  return gsub(text(value), text(pattern), replacement, ...)
end

-- Formats the numbers for `%s` and `%q` as Lua 5.1 does, and leaves the rest to Luau.
function env.string.format(...)
  local form = text((...))
  if type(form) ~= 'string' or not find(form, '%%[^%a%%]*[sq]') then return format(...) end
  local values, count = { select(2, ...) }, 0
  for directive in gmatch(form, '%%[-+ #%d%.]*(.)') do
    if directive ~= '%' then
      count += 1
      if directive == 's' or directive == 'q' then values[count] = text(values[count]) end
    end
  end
  return format(form, unpack(values, 1, select('#', ...) - 1))
end

-- Tables and numbers ---------------------------------------------------------------------------------------------------

env.table = {
  foreach = table.foreach, foreachi = table.foreachi, getn = table.getn, insert = table.insert, maxn = table.maxn,
  remove = table.remove,
}

-- Formats the numbers in the list as Lua 5.1 does. That happens in a copy, because the script's table must
-- not change.
function env.table.concat(list, separator, first, last)
  if type(list) ~= 'table' then return table.concat(list, separator, first, last) end
  local copy
  for index = first or 1, last or #list do
    local value = rawget(list, index)
    if type(value) == 'number' and not is_short(value) then
      copy = copy or table.clone(list)
      copy[index] = text_of_number(value)
    end
  end
  return table.concat(copy or list, text(separator), first, last)
end

-- Compares in a Lua function, so that a limit can stop the sorting of many long strings.
local function is_less(a, b) return a < b end

function env.table.sort(list, ...) return table.sort(list, (...) or is_less) end

function env.table.setn() error("'setn' is obsolete", 2) end

env.math = {}
for name in { abs = 1, acos = 1, asin = 1, atan = 1, atan2 = 1, ceil = 1, cos = 1, cosh = 1, deg = 1, exp = 1, floor = 1,
  fmod = 1, frexp = 1, huge = 1, ldexp = 1, log10 = 1, max = 1, min = 1, modf = 1, pi = 1, pow = 1, rad = 1, sin = 1,
  sinh = 1, sqrt = 1, tan = 1, tanh = 1 } do
  env.math[name] = math[name]
end
env.math.mod = math.fmod
function env.math.log(...) return math.log((...)) end

-- Returns the results of a function in Rust, whose first result is whether it succeeded. Raises an error with the line of
-- the script's call.
local function results_or_raise(ok, ...)
  if ok then return ... end
  error((...), 3)
end

function env.math.random(...) return results_or_raise(host.random(...)) end

function env.math.randomseed(...) return results_or_raise(host.seed(...)) end

-- Adds functions in Rust to a library, each wrapped so that it raises its errors. Returns the library.
local function add_host_functions(library, functions)
  for name, native in functions do
    library[name] = function(...) return results_or_raise(native(...)) end
  end
  return library
end

env.bit = add_host_functions({}, host.bit)
env.cjson = add_host_functions({ _NAME = 'cjson', _VERSION = '2.1.0', null = host.null }, host.json)
function env.cjson.new() return env.cjson end
env.struct = add_host_functions({}, host.structs)
env.cmsgpack = add_host_functions({
  _NAME = 'cmsgpack', _VERSION = 'lua-cmsgpack 0.4.0', _COPYRIGHT = 'Copyright (C) 2012, Salvatore Sanfilippo',
  _DESCRIPTION = 'MessagePack C implementation for Lua',
}, host.msgpack)

-- Coroutines and chunks ------------------------------------------------------------------------------------------------

env.coroutine = {
  create = create, running = coroutine.running, status = coroutine.status, yield = coroutine.yield,
}

-- Returns the results of `coroutine.resume`, with the error translated. The error of a limit is raised again.
local function resumed(ok, ...)
  if ok then return ok, ... end
  local raised = translate_error((...))
  if is_over(raised) then error(raised, 0) end
  return false, raised
end

function env.coroutine.resume(...) return resumed(resume(...)) end

function env.coroutine.wrap(f)
  local thread = create(f)
  local function unwrapped(ok, ...)
    if ok then return ... end
    error((...), 3)
  end
  return function(...) return unwrapped(resumed(resume(thread, ...))) end
end

function env.loadstring(source, name)
  if type(source) ~= 'string' then
    error("bad argument #1 to 'loadstring' (string expected, got " .. type(source) .. ')', 2)
  end
  return host.compile(source, name or source, env)
end

function env.load(reader, name)
  if type(reader) ~= 'function' then
    error("bad argument #1 to 'load' (function expected, got " .. type(reader) .. ')', 2)
  end
  local pieces, size = {}, 0
  while true do
    local piece = reader()
    if piece == nil or piece == '' then break end
    if type(piece) ~= 'string' then return nil, 'reader function must return a string' end
    size += #piece
    pieces[#pieces + 1] = piece
  end
  return host.compile(table.concat(pieces), name or '=(load)', env)
end

-- Scripts cannot control the garbage collector. Each option returns what it would return if they could.
local collector = { collect = 0, stop = 0, restart = 0, setpause = 200, setstepmul = 200, step = false }

function env.collectgarbage(option)
  option = option or 'collect'
  if option == 'count' then return gcinfo() end
  local answer = collector[option]
  if answer == nil then
    error("bad argument #1 to 'collectgarbage' (invalid option '" .. tostring(option) .. "')", 2)
  end
  return answer
end

env.gcinfo = gcinfo
env.getmetatable, env.setmetatable, env.rawequal, env.rawget, env.rawset = getmetatable, setmetatable, rawequal, rawget, rawset
env.ipairs, env.next, env.pairs, env.select, env.type, env.unpack = ipairs, next, pairs, select, type, unpack
env._VERSION = 'Lua 5.1'
env._G = env

-- Redis ----------------------------------------------------------------------------------------------------------------

-- Operations of `host.world`. `engine.rs` has the same numbers.
local CALL, LOG, ACL_CHECK = 0, 1, 2

-- Raises an error like that of a command.
local function refuse(words) error({ err = words }, 0) end

function redis.call(...)
  local answer, refusal = host.world(CALL, ...)
  if refusal ~= nil then error(refusal, 0) end
  return answer
end

function redis.pcall(...)
  local answer, refusal = host.world(CALL, ...)
  if refusal ~= nil then return refusal end
  return answer
end

-- Adds the code `ERR` to an error of one word.
local function error_line(words)
  if string.sub(words, 1, 1) == '-' then words = string.sub(words, 2) end
  words = gsub(words, '[\r\n]+$', '')
  if find(words, ' ', 1, true) then return words end
  return 'ERR ' .. words
end

function redis.error_reply(...)
  local words = ...
  if select('#', ...) ~= 1 or type(words) ~= 'string' then return { err = 'ERR wrong number or type of arguments' } end
  return { err = error_line(words) }
end

function redis.status_reply(...)
  local words = ...
  if select('#', ...) ~= 1 or type(words) ~= 'string' then return { err = 'ERR wrong number or type of arguments' } end
  return { ok = words }
end

function redis.sha1hex(...)
  if select('#', ...) ~= 1 then refuse('ERR wrong number of arguments') end
  local value = text((...))
  return host.sha1hex((type(value) == 'string' or type(value) == 'number') and tostring(value) or '')
end

function redis.log(...)
  if select('#', ...) < 2 then refuse('ERR redis.log() requires two arguments or more.') end
  local level = tonumber((...))
  if type((...)) ~= 'number' then refuse('ERR First argument must be a number (log level).') end
  if level < 0 or level > 3 then refuse('ERR Invalid debug level.') end
  local words = {}
  for index = 2, select('#', ...) do
    local word = text((select(index, ...)))
    if type(word) == 'string' or type(word) == 'number' then words[#words + 1] = word end
  end
  host.world(LOG, level, table.concat(words, ' '))
end

function redis.setresp(...)
  if select('#', ...) ~= 1 then refuse('ERR redis.setresp() requires one argument.') end
  local version = tonumber((...))
  if version ~= 2 and version ~= 3 then refuse('ERR RESP version must be 2 or 3.') end
  host.set_resp3(version == 3)
end

function redis.set_repl(...)
  if select('#', ...) ~= 1 then refuse('ERR redis.set_repl() requires two arguments.') end
  local flags = tonumber((...)) or 0
  if flags < 0 or flags > 3 then
    refuse('ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.')
  end
end

function redis.acl_check_cmd(...)
  local is_allowed, refusal = host.world(ACL_CHECK, ...)
  if refusal then refuse(refusal) end
  return is_allowed
end

function redis.replicate_commands() return true end

function redis.breakpoint() return false end

function redis.debug() end

redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING = 0, 1, 2, 3
redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL = 0, 1, 2, 2, 3
redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = '7.0.15', 458767
env.redis = redis

-- Isolation ------------------------------------------------------------------------------------------------------------

-- Reading a global that does not exist is an error, as in Redis.
local globals_metatable = {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
}
setmetatable(env, globals_metatable)
getmetatable('').__index = env.string
-- All runs share these tables, so no script must change them. Rust makes `env` itself read-only.
for _, shared in { globals_metatable, getmetatable(''), env.string, env.table, env.math, env.bit, env.cjson, env.struct, env.cmsgpack,
  env.coroutine, redis } do
  table.freeze(shared)
end

-- Runs a script. Returns true and its results, or false and the error as Redis reports it.
local function run(chunk) return xpcall(chunk, uncaught) end

return env, run
