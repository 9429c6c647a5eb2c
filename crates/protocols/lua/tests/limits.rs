//! Tests that endless scripts, and scripts that allocate without end, are soon stopped with an error, and
//! that the next script runs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lua::{Engine, Error, Limit, Limits, Value};

use crate::{WAIT_TIMEOUT, engine, run};

/// Asserts that one of the `expected` limits, or the time limit, soon stops the script under the default
/// limits, and that the same engine can then run another script.
fn assert_stopped(source: &str, expected: &[Limit]) {
    let mut engine = engine(Limits::default());
    let started = Instant::now();
    let result = run(&mut engine, source);
    let took = started.elapsed();

    let Err(Error::LimitExceeded { limit, .. }) = result else {
        panic!("{source}\n  said {result:?} after {took:?}")
    };
    assert!(expected.contains(&limit) || limit == Limit::Time, "{source}\n  ended by {limit:?}");
    assert!(took < WAIT_TIMEOUT, "{source}\n  took {took:?}");

    let mut next = run(&mut engine, "return 1");
    while matches!(next, Err(Error::LimitExceeded { limit: Limit::Time, .. }))
        && started.elapsed() < WAIT_TIMEOUT
    {
        // A busy machine can exceed the time limit again. Retry: the test only needs one successful run.
        next = run(&mut engine, "return 1");
    }
    assert_eq!(next, Ok(Value::Integer(1)), "after {source}");
}

// On a busy machine any script can exceed the time limit first, so `assert_stopped` always accepts it.
const TIME: &[Limit] = &[Limit::Time];
const MEMORY: &[Limit] = &[Limit::Memory];
/// For scripts that allocate in a loop: which limit they exceed first depends on the speed of the machine.
const TIME_OR_MEMORY: &[Limit] = &[Limit::Time, Limit::Memory];

#[test]
fn endless_loop_is_stopped() {
    assert_stopped("while true do end", TIME);
    assert_stopped("repeat until false", TIME);
    assert_stopped("for i = 1, 1e300 do end", TIME);
    assert_stopped("local function f() return f() end while true do pcall(f) end", TIME_OR_MEMORY);
    assert_stopped("while true do redis.log(0, 'x') end", TIME);
    assert_stopped(
        "local function f() coroutine.yield() return f() end local c = coroutine.wrap(f) while true do pcall(c) end",
        TIME,
    );
}

/// No way of catching errors lets a script go on after it has exceeded the time limit.
#[test]
fn catching_the_time_limit_fails() {
    assert_stopped("while true do pcall(function() while true do end end) end", TIME);
    assert_stopped("pcall(function() while true do end end) return 'went on'", TIME);
    assert_stopped(
        "xpcall(function() while true do end end, function() return 1 end) return 'went on'",
        TIME,
    );
    assert_stopped(
        "xpcall(function() while true do end end, function() while true do end end) return 1",
        TIME,
    );
    assert_stopped(
        "coroutine.resume(coroutine.create(function() while true do end end)) return 'went on'",
        TIME,
    );
    assert_stopped("pcall(coroutine.wrap(function() while true do end end)) return 'went on'", TIME);
    assert_stopped("local function f() pcall(f) while true do pcall(f) end end f()", TIME_OR_MEMORY);
    assert_stopped(
        "setmetatable({}, { __index = function() while true do end end }).x = nil pcall(function() return setmetatable({}, { __index = function() while true do end end }).x end) return 1",
        TIME,
    );
    assert_stopped("pcall(table.sort, { 1, 2, 3 }, function() while true do end end) return 'went on'", TIME);
    assert_stopped("pcall(string.gsub, 'aaa', 'a', function() while true do end end) return 'went on'", TIME);
}

#[test]
fn memory_limit_stops_scripts() {
    assert_stopped("return string.rep('x', 1e9)", MEMORY);
    assert_stopped("local s = 'x' while true do s = s .. s end", TIME_OR_MEMORY);
    assert_stopped("local t = {} while true do t[#t + 1] = {} end", TIME_OR_MEMORY);
    assert_stopped("local t = {} for i = 1, 1e9 do t[i] = i end", TIME_OR_MEMORY);
    assert_stopped("local t = {} for i = 1, 1e9 do t['k' .. i] = i end", TIME_OR_MEMORY);
    assert_stopped("return table.concat({ string.rep('x', 9e6), string.rep('x', 9e6) })", MEMORY);
    assert_stopped("return ('x'):rep(15e6):upper()", MEMORY);
    assert_stopped("local s = string.rep('x', 8e6) return (string.gsub(s, 'x', 'yyyy'))", TIME_OR_MEMORY);
    assert_stopped("local s = string.rep('x', 4e6) return cjson.encode({ s, s, s, s, s })", MEMORY);
    assert_stopped("local s = string.rep('[1],', 1e6) return cjson.decode('[' .. s .. '1]')", TIME_OR_MEMORY);
    assert_stopped(
        "local c = {} while true do c[#c + 1] = coroutine.create(function() coroutine.yield() end) coroutine.resume(c[#c]) end",
        TIME_OR_MEMORY,
    );
    assert_stopped("return string.format('%s%s', string.rep('x', 9e6), string.rep('x', 9e6))", MEMORY);
}

/// `struct` and `cmsgpack` run in Rust, where Luau counts neither time nor memory, so they must check both
/// themselves.
#[test]
fn packing_libraries_respect_the_limits() {
    let text = "local s = string.rep('x', 4e6)";
    assert_stopped(&format!("{text} return #struct.pack('sssss', s, s, s, s, s)"), MEMORY);
    assert_stopped(&format!("{text} return #cmsgpack.pack(s, s, s, s, s)"), MEMORY);
    assert_stopped(&format!("{text} pcall(cmsgpack.pack, {{ s, s, s, s, s }}) return 'went on'"), MEMORY);
    assert_stopped(
        "local t = 1 for i = 1, 16 do t = { t, t, t, t } end return #cmsgpack.pack(t)",
        TIME_OR_MEMORY,
    );
    assert_stopped(
        "return cmsgpack.unpack('\\221\\255\\255\\255\\255' .. string.rep('\\144', 8e6))",
        TIME_OR_MEMORY,
    );
    assert_stopped("local f = string.rep('!', 8e6) while true do struct.size(f) end", TIME);
    assert_stopped("local f = string.rep('x', 6e6) while true do pcall(struct.unpack, f, f) end", TIME);
}

/// No way of catching errors lets a script go on after it has exceeded the memory limit.
#[test]
fn catching_the_memory_limit_fails() {
    assert_stopped("pcall(string.rep, 'x', 1e9) return 'went on'", MEMORY);
    assert_stopped("while true do pcall(string.rep, 'x', 1e9) end", MEMORY);
    assert_stopped(
        "xpcall(function() return string.rep('x', 1e9) end, function(e) return e end) return 'went on'",
        MEMORY,
    );
    assert_stopped(
        "coroutine.resume(coroutine.create(function() return string.rep('x', 1e9) end)) return 'went on'",
        MEMORY,
    );
    assert_stopped(
        "pcall(function() local s = 'x' while true do s = s .. s end end) return 'went on'",
        TIME_OR_MEMORY,
    );
    assert_stopped(
        "pcall(function() local t = {} while true do t[#t + 1] = string.rep('x', 1000) .. #t end end) return 'went on'",
        TIME_OR_MEMORY,
    );
}

#[test]
fn backtracking_patterns_are_stopped() {
    let text = "local s = string.rep('a', 3e5)";
    assert_stopped(&format!("{text} return string.find(s, '.-.-.-.-.-.-b')"), TIME);
    assert_stopped(&format!("{text} return string.match(s, 'a*a*a*a*a*a*a*a*b')"), TIME);
    assert_stopped(&format!("{text} return string.gsub(s, '(a*)(a*)(a*)b', '')"), TIME);
    assert_stopped(&format!("{text} for w in string.gmatch(s, '.*.*.*b') do end"), TIME);
    assert_stopped(&format!("{text} pcall(string.find, s, '.-.-.-.-.-.-b') return 'went on'"), TIME);
}

/// A quadratic search for a megabyte in four would take far longer than the timeout.
#[test]
fn plain_search_takes_linear_time() {
    let started = Instant::now();
    let source = "local s = string.rep('a', 4e6) return { string.find(s, string.rep('a', 1e6) .. 'b', 1, true), \
                  string.find(s .. 'b', string.rep('a', 1e6) .. 'b') }";
    let mut engine = engine(Limits { time: WAIT_TIMEOUT, ..Limits::default() });

    // The first search finds nothing, and its nil ends the returned array.
    let Value::Array(found) = run(&mut engine, source).unwrap() else { panic!() };
    assert!(found.is_empty() && started.elapsed() < WAIT_TIMEOUT);

    // The match is the ten `a` before the `b` at position 2,000,001, and that `b`.
    let source = "local s = string.rep('a', 2e6) local n = string.rep('a', 10) .. 'b' \
                  return { string.find(s .. 'b' .. s, n, 1, true) }";
    assert_eq!(
        run(&mut engine, source).unwrap(),
        Value::Array([1_999_991, 2_000_001].map(Value::Integer).into())
    );
}

#[test]
fn sorting_long_strings_is_stopped() {
    let source = "local s = string.rep('x', 3e6) local a, b = s .. 'a', s .. 'b' local t = {} \
                  for i = 1, 4e4 do t[i] = i % 2 == 0 and a or b end table.sort(t) return #t";
    assert_stopped(source, TIME);
}

/// Recursion in functions, metamethods, coroutines or the compiler must not overflow the stack of the
/// process, and the engine must run the next script.
#[test]
fn deep_recursion_returns_an_error() {
    let mut engine = engine(Limits { time: WAIT_TIMEOUT, ..Limits::default() });
    for source in [
        "local function f(n) return 1 + f(n + 1) end return f(1)",
        "local t = setmetatable({}, {}) getmetatable(t).__index = function(t, k) return t[k] end return t.x",
        "local function f() return pcall(f) and error('x') end return f() and 1 or error('deep')",
        "local function f(...) return f(1, ...) end return f()",
        "return (string.gsub('a', 'a', function() local function g() return (string.gsub('a', 'a', g)) end return g() end))",
        "return string.rep('(', 500) and loadstring('return ' .. string.rep('(', 30000))() ",
        "return loadstring('return ' .. string.rep('{', 30000))()",
        "return loadstring(string.rep('do ', 15000))()",
        "local c c = function() return coroutine.wrap(c)() end return c()",
    ] {
        let result = run(&mut engine, source);
        assert!(
            matches!(result, Err(Error::Raised(_) | Error::LimitExceeded { .. })),
            "{source}\n  said {result:?}"
        );
        assert_eq!(run(&mut engine, "return 1").unwrap(), Value::Integer(1), "after {source}");
    }
}

#[test]
fn oversized_results_are_rejected() {
    assert_stopped("local t = {} t[1] = t return t", &[Limit::ResultDepth]);
    assert_stopped("local t = {} t.map = t return t", &[Limit::ResultDepth]);
    assert_stopped(
        "local s, t = string.rep('x', 1e6), {} for i = 1, 10 do t[i] = s end return t",
        &[Limit::ResultSize],
    );

    // Only 41 tables in memory, but 2^40 leaves when they are written out.
    let doubled = "local t = {1} for i = 1, 40 do t = { t, t } end";
    assert_stopped(&format!("{doubled} return t"), &[Limit::ResultSize]);
    assert_stopped(&format!("{doubled} return cjson.encode(t)"), TIME_OR_MEMORY);
    assert_stopped(&format!("{doubled} pcall(cjson.encode, t) return 'went on'"), TIME_OR_MEMORY);
}

#[test]
fn command_count_and_size_are_limited() {
    let limits = Limits { time: WAIT_TIMEOUT, requests: 1000, ..Limits::default() };
    let result = run(&mut engine(limits), "while true do pcall(redis.call, 'ping') end");
    assert!(matches!(result, Err(Error::LimitExceeded { limit: Limit::Requests, .. })), "{result:?}");

    // 17 commands of 1 MB exceed the limit on their total size, or the memory limit with their echoed
    // replies.
    let source =
        "local s = string.rep('x', 1e6) for i = 1, 17 do redis.pcall('set', 'k', s) end return 'went on'";
    let result = run(&mut engine(Limits { time: WAIT_TIMEOUT, ..Limits::default() }), source);
    assert!(
        matches!(result, Err(Error::LimitExceeded { limit: Limit::Requests | Limit::Memory, .. })),
        "{result:?}"
    );
}

#[test]
fn step_limit_works_with_stopped_clock() {
    let mut engine = Engine::new(Arc::new(|| Duration::ZERO), Limits { steps: 100_000, ..Limits::default() });
    let result = run(&mut engine, "while true do end");
    assert!(matches!(result, Err(Error::LimitExceeded { limit: Limit::Steps, .. })), "{result:?}");
}

#[test]
fn scripts_within_the_limits_succeed() {
    let mut engine = engine(Limits { time: WAIT_TIMEOUT, ..Limits::default() });
    let source =
        "local t = {} for i = 1, 20000 do t[i] = tostring(i) end table.sort(t) return #table.concat(t, ',')";

    // The numbers 1 to 20,000 have 88,894 digits, with 19,999 commas between them.
    assert_eq!(run(&mut engine, source).unwrap(), Value::Integer(108_893));
    assert_eq!(run(&mut engine, "return #string.rep('x', 8e6)").unwrap(), Value::Integer(8_000_000));
}
