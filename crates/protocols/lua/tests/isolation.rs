//! Tests that a run cannot affect the next one, although both use the same Lua state.

use bytes::Bytes;
use lua::{Inputs, Limits, Script, Value};

use crate::{Echo, WAIT_TIMEOUT, engine, run};

/// Returns the default limits, but with a time limit that a busy machine does not reach.
fn generous_limits() -> Limits {
    Limits { time: WAIT_TIMEOUT, ..Limits::default() }
}

#[test]
fn scripts_cannot_change_the_environment() {
    let mut engine = engine(generous_limits());
    for attempt in [
        "x = 1",
        "rawset(_G, 'x', 1)",
        "string.x = 1",
        "getmetatable('').x = 1",
        "getmetatable('').__index = { x = 1 }",
        "getmetatable(_G).__index = function() return 1 end",
        "setmetatable(_G, nil)",
        "setmetatable(string, { __index = { x = 1 } })",
        "redis.call = function() return 1 end",
        "loadstring('x = 1')()",
        "table.insert(_G, 1)",
        "table.sort(redis)",
        "KEYS = {}",
    ] {
        assert!(run(&mut engine, attempt).is_err(), "{attempt}");
    }

    // No attempt has left an `x` behind (four nils are an empty array), and `redis.call` still reaches
    // `Echo`.
    assert_eq!(
        run(&mut engine, "return { rawget(_G, 'x'), string.x, ('').x, table.x }").unwrap(),
        Value::Array(vec![])
    );
    assert_eq!(run(&mut engine, "return redis.call('ping')[1]").unwrap(), Value::bulk("ping"));
}

#[test]
fn each_run_gets_its_own_inputs() {
    let mut engine = engine(generous_limits());
    let script =
        Script::new("KEYS[2] = 'mine' ARGV.x = 1 return { #KEYS, KEYS[1], #ARGV, ARGV[1] }".into()).unwrap();
    let inputs = Inputs { keys: vec!["k".into()], arguments: vec![Bytes::from_static(b"\0\xff")], seed: 0 };
    let first = engine.run(&script, &inputs, &mut Echo).unwrap();
    let expected =
        [Value::Integer(2), Value::bulk("k"), Value::Integer(1), Value::Bulk(Bytes::from_static(b"\0\xff"))];
    assert_eq!(first, Value::Array(expected.into()));

    // The next run has no inputs, and sees nothing of what the first one wrote into its own.
    assert_eq!(
        run(&mut engine, "return { #KEYS, #ARGV, ARGV.x }").unwrap(),
        Value::Array(vec![Value::Integer(0); 2])
    );
}

#[test]
fn settings_are_reset_between_runs() {
    let mut engine = engine(generous_limits());
    run(&mut engine, "redis.setresp(3) cjson.encode_sparse_array(true) math.randomseed(9)").unwrap();

    // The protocol is RESP2 again, where `true` is 1, and a sparse array is an error again.
    assert_eq!(run(&mut engine, "return true").unwrap(), Value::Integer(1));
    assert!(run(&mut engine, "return cjson.encode({ [50] = 1 })").is_err());

    // Each run begins at the seed of its inputs: the same seed gives the same number, and another seed
    // another.
    let drawn = run(&mut engine, "return math.random(1000000)").unwrap();
    assert_eq!(run(&mut engine, "return math.random(1000000)").unwrap(), drawn);
    let script = Script::new("return math.random(1000000)".into()).unwrap();
    let inputs = Inputs { seed: 7, ..Inputs::default() };
    assert_ne!(engine.run(&script, &inputs, &mut Echo).unwrap(), drawn);
}

/// Different scripts that each leave 500 strings behind run in one engine. None may fail for the garbage of
/// the others.
#[test]
fn garbage_of_many_scripts_is_collected() {
    let mut engine = engine(generous_limits());
    for n in 0..150 {
        let source = format!("local t = {{}} for i = 1, 500 do t[i] = i .. ':{n}' end return #t + {n}");
        assert_eq!(run(&mut engine, &source).unwrap(), Value::Integer(500 + n));
    }
}

#[test]
fn engine_can_move_between_threads() {
    let mut engine = engine(generous_limits());
    run(&mut engine, "return 1").unwrap();
    let moved = std::thread::spawn(move || run(&mut engine, "return 2").unwrap()).join().unwrap();
    assert_eq!(moved, Value::Integer(2));
}
