//! Tests of the lock scripts of common libraries, each with its expected effect, and of near misses that must
//! not be recognized.
//!
//! They are written from the descriptions of the libraries' protocols: the structure matters, not the text.
//! They are unit tests of the crate `redis`. A failure means that a lock script gets a wrong reply or has a
//! wrong effect.

use proptest::prelude::*;

use crate::options::Options;
use crate::testing::Bench;

fn meaning(script: &str) -> Result<super::ParsedScript, super::Unsupported> {
    let script = lua::Script::new(bytes::Bytes::copy_from_slice(script.as_bytes())).unwrap();
    super::ParsedScript::read(&script)
}

fn inputs(keys: &[&str], arguments: &[&str]) -> super::Inputs {
    let words =
        |words: &[&str]| words.iter().map(|word| bytes::Bytes::copy_from_slice(word.as_bytes())).collect();
    super::Inputs { keys: words(keys), arguments: words(arguments) }
}

/// Returns a bench with the keys `ours` and `theirs` with an expiry, `ours_forever` and `theirs_forever`
/// without, and no key `free`.
fn bench() -> Bench {
    let mut bench = Bench::new(Options::default());
    for line in
        ["SET ours me PX 1000", "SET theirs you PX 1000", "SET ours_forever me", "SET theirs_forever you"]
    {
        assert_eq!(bench.say(line), r"+OK\r\n");
    }
    bench
}

fn integer(number: i64) -> String {
    format!(r":{number}\r\n")
}

const DELETES: &[(&str, &str)] = &[
    (
        "one line",
        "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end",
    ),
    (
        "double quotes",
        "if redis.call(\"GET\", KEYS[1]) == ARGV[1] then return redis.call(\"DEL\", KEYS[1]) else return 0 end",
    ),
    ("unlink", "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('unlink',KEYS[1]) end return 0"),
    (
        "a local, negated, three returns",
        "local owner = redis.call('get', KEYS[1])\nif not owner then\n  return 0\nend\nif owner ~= ARGV[1] then return 0 end\nredis.call('del', KEYS[1])\nreturn 1\n",
    ),
    (
        "swapped sides",
        "if ARGV[1] == redis.call('get', KEYS[1]) then redis.call('del', KEYS[1]); return 1 else return 0 end",
    ),
    (
        "a loop with a count",
        "-- counts what it frees\nlocal freed = 0\nfor _, lock in ipairs(KEYS) do\n  local mine = redis.call(\"get\", lock) == ARGV[1]\n  if mine then freed = freed + redis.pcall(\"del\", lock) end\nend\nreturn freed",
    ),
    (
        "a result variable",
        "local reply = 1 if redis.call('GET', KEYS[1]) ~= ARGV[1] then reply = 0 else redis.call('DEL', KEYS[1]) end return reply",
    ),
    ("and/or", "return redis.call('get',KEYS[1]) == ARGV[1] and redis.call('del',KEYS[1]) or 0"),
    (
        "both as locals",
        "local k, v = KEYS[1], ARGV[1]; if redis.call('get', k) == v then return redis.call('del', k) else return 0 end",
    ),
    (
        "exists first",
        "if redis.call('exists', KEYS[1]) == 1 and redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end",
    ),
    (
        "an expiry in the past",
        "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('pexpire',KEYS[1],-1) else return 0 end",
    ),
    (
        "long comment and brackets",
        "--[[ release\n]] if (redis.call([[get]], KEYS[1]) == ARGV[1]) then return (redis.call('del', KEYS[1])) else return 0 end;",
    ),
];

#[test]
fn compare_and_delete_in_every_spelling() {
    for (name, script) in DELETES {
        let mut bench = bench();
        assert_eq!(bench.eval(script, &["theirs"], &["me"]), integer(0), "{name}: another holds it");
        assert_eq!(bench.eval(script, &["free"], &["me"]), integer(0), "{name}: nobody holds it");
        assert_eq!(bench.say("EXISTS theirs"), integer(1), "{name}");
        assert_eq!(bench.eval(script, &["ours"], &["me"]), integer(1), "{name}: we hold it");
        assert_eq!(bench.eval(script, &["ours_forever"], &["me"]), integer(1), "{name}: for ever");
        assert_eq!(bench.say("EXISTS ours ours_forever"), integer(0), "{name}");
    }
}

const EXTENDS: &[(&str, &str)] = &[
    (
        "pexpire",
        "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) else return 0 end",
    ),
    (
        "expire",
        "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('expire', KEYS[1], tonumber(ARGV[2]) / 1000) else return 0 end",
    ),
    (
        "reacquire",
        "local owner = redis.call('get', KEYS[1])\nlocal foreign = not owner or owner ~= ARGV[1]\nif not foreign then redis.call('pexpire', KEYS[1], ARGV[2]) end\nreturn foreign and 0 or 1",
    ),
    (
        "writes the same value again",
        "local mine = true\nfor _, lock in ipairs(KEYS) do mine = mine and redis.call(\"get\", lock) == ARGV[1] end\nif not mine then return 0 end\nfor _, lock in ipairs(KEYS) do redis.call(\"set\", lock, ARGV[1], \"PX\", ARGV[2]) end\nreturn #KEYS",
    ),
    (
        "a numeric loop",
        "for i = 1, #KEYS do if redis.call('get', KEYS[i]) ~= ARGV[1] then return 0 end redis.call('pexpire', KEYS[i], ARGV[2]) end return 1",
    ),
];

#[test]
fn compare_and_expire_in_every_spelling() {
    for (name, script) in EXTENDS {
        let mut bench = bench();
        assert_eq!(bench.eval(script, &["theirs"], &["me", "9000"]), integer(0), "{name}");
        assert_eq!(bench.eval(script, &["free"], &["me", "9000"]), integer(0), "{name}");
        assert_eq!(bench.say("PTTL theirs"), integer(1000), "{name}");
        for key in ["ours", "ours_forever"] {
            assert_eq!(bench.eval(script, &[key], &["me", "9000"]), integer(1), "{name}");
            assert_eq!(bench.say(&format!("PTTL {key}")), integer(9000), "{name}");
        }
    }
}

/// Script with the effect of redis-py's `extend`: it extends only a key with an expiry, and the third
/// argument selects whether to add.
const EXTEND_BY: &str = "local owner = redis.call('get', KEYS[1])\nif not owner or owner ~= ARGV[1] then return 0 end\n\
    local left_ms = redis.call('pttl', KEYS[1])\nif not left_ms or left_ms < 0 then return 0 end\n\
    local adds = ARGV[3] == \"0\"\nreturn redis.call('pexpire', KEYS[1], adds and ARGV[2] + left_ms or ARGV[2])";

#[test]
fn extension_adds_to_remaining_time() {
    let mut bench = bench();
    bench.model.advance(400);
    assert_eq!(bench.eval(EXTEND_BY, &["ours"], &["me", "5000", "0"]), integer(1));
    // 600 of the 1,000 ms were left.
    assert_eq!(bench.say("PTTL ours"), integer(5600));
    assert_eq!(bench.eval(EXTEND_BY, &["ours"], &["me", "5000", "1"]), integer(1));
    assert_eq!(bench.say("PTTL ours"), integer(5000));
    for key in ["ours_forever", "theirs", "free"] {
        assert_eq!(bench.eval(EXTEND_BY, &[key], &["me", "5000", "0"]), integer(0), "{key}");
    }
    assert_eq!(bench.say("PTTL ours_forever"), integer(-1));
    assert_eq!(bench.say("PTTL theirs"), integer(600));
    let reply = bench.eval(EXTEND_BY, &["ours"], &["me", "1000.5", "0"]);
    assert!(reply.starts_with("-ERR value is not an integer or out of range script: "), "{reply}");
}

#[test]
fn script_distinguishes_free_from_taken() {
    let script = "local owner = redis.call(\"GET\", KEYS[1])\nif owner == false then return -1\n\
                  elseif owner ~= ARGV[1] then return 0 end return redis.call(\"DEL\", KEYS[1])";
    let mut bench = bench();
    assert_eq!(bench.eval(script, &["free"], &["me"]), integer(-1));
    assert_eq!(bench.eval(script, &["theirs"], &["me"]), integer(0));
    assert_eq!(bench.eval(script, &["ours"], &["me"]), integer(1));
    assert_eq!(bench.say("EXISTS ours theirs"), integer(1));

    let script = "local owner = redis.call('get', KEYS[1]) if owner and owner ~= ARGV[1] then return redis.error_reply('ERROR') end \
                  return owner and redis.call(\"del\", KEYS[1]) or redis.status_reply(\"OK\")";
    assert_eq!(bench.eval(script, &["free"], &["me"]), r"+OK\r\n");
    assert_eq!(bench.eval(script, &["theirs"], &["me"]), r"-ERR ERROR\r\n");
    assert_eq!(bench.eval(script, &["ours_forever"], &["me"]), integer(1));
}

#[test]
fn script_acquires_free_lock() {
    for script in [
        "local free = true for _, lock in ipairs(KEYS) do if redis.call('exists', lock) == 1 then free = false end end \
         if not free then return 0 end for _, lock in ipairs(KEYS) do redis.call('set', lock, ARGV[1], 'PX', ARGV[2]) end return #KEYS",
        "if redis.call('setnx', KEYS[1], ARGV[1]) == 1 then redis.call('pexpire', KEYS[1], ARGV[2]) return 1 else return 0 end",
        "if redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return 1 else return 0 end",
        "return redis.call('exists', KEYS[1]) < 1 and redis.call('psetex', KEYS[1], ARGV[2], ARGV[1]) and 1 or 0",
    ] {
        let mut bench = bench();
        assert_eq!(bench.eval(script, &["ours"], &["me", "700"]), integer(0), "{script}");
        assert_eq!(bench.eval(script, &["free"], &["me", "700"]), integer(1), "{script}");
        assert_eq!(bench.say("PTTL free"), integer(700), "{script}");
        assert_eq!(bench.say("GET free"), r"$2\r\nme\r\n", "{script}");
    }
}

#[test]
fn script_acquires_or_extends_lock() {
    for script in [
        "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2], 'NX') and 1 or 0 end \
         return redis.call('PEXPIRE', KEYS[1], ARGV[2])",
        "local id = redis.call('get', KEYS[1]) if not id or id == ARGV[1] then \
         redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) return 1 else return 0 end",
        "if (redis.call('exists', KEYS[1]) == 0 and ARGV[3] == 'yes') or redis.call('get', KEYS[1]) == ARGV[1] then \
         redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) return true end return 0",
    ] {
        let mut bench = bench();
        let token = bench.say("LEASE.TOKEN ours me");
        assert_eq!(bench.eval(script, &["theirs"], &["me", "700", "yes"]), integer(0), "{script}");
        assert_eq!(bench.eval(script, &["free"], &["me", "700", "yes"]), integer(1), "{script}");
        assert_eq!(bench.eval(script, &["ours"], &["me", "700", "yes"]), integer(1), "{script}");
        assert_eq!(bench.say("PTTL free"), integer(700), "{script}");
        assert_eq!(bench.say("PTTL ours"), integer(700), "{script}");
        assert_eq!(bench.say("LEASE.TOKEN ours me"), token, "{script}: an extension keeps the token");
        assert_eq!(bench.say("GET theirs"), r"$3\r\nyou\r\n", "{script}");
    }
}

#[test]
fn script_swaps_or_persists_own_lock() {
    let mut bench = bench();
    let swap = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('set', KEYS[1], ARGV[2], 'KEEPTTL') return 1 end return 0";
    assert_eq!(bench.eval(swap, &["theirs"], &["me", "them"]), integer(0));
    assert_eq!(bench.eval(swap, &["ours"], &["me", "them"]), integer(1));
    assert_eq!(bench.say("GET ours"), r"$4\r\nthem\r\n");
    assert_eq!(bench.say("PTTL ours"), integer(1000));
    let persist =
        "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('persist', KEYS[1]) end return 0";
    // The swap has made `them` the holder. Its second call finds no expiry to remove.
    assert_eq!(bench.eval(persist, &["ours"], &["me"]), integer(0));
    assert_eq!(bench.eval(persist, &["ours"], &["them"]), integer(1));
    assert_eq!(bench.eval(persist, &["ours"], &["them"]), integer(0));
    assert_eq!(bench.say("PTTL ours"), integer(-1));
}

#[test]
fn scripts_write_without_condition() {
    let mut bench = bench();
    assert_eq!(bench.eval("return redis.call('del', KEYS[1])", &["theirs"], &[]), integer(1));
    assert_eq!(bench.eval("return redis.call('del', KEYS[1])", &["theirs"], &[]), integer(0));
    assert_eq!(
        bench.eval("return redis.call('pexpire', KEYS[1], ARGV[1] + 5)", &["ours"], &["70"]),
        integer(1)
    );
    assert_eq!(bench.say("PTTL ours"), integer(75));
    assert_eq!(bench.eval("return redis.call('set', KEYS[1], 7)", &["free"], &[]), r"+OK\r\n");
    assert_eq!(bench.say("GET free"), r"$1\r\n7\r\n");
}

#[test]
fn reading_scripts_see_the_real_key() {
    let mut bench = bench();
    assert_eq!(
        bench.eval("return {redis.call('get', KEYS[1]), redis.call('pttl', KEYS[1])}", &["ours"], &[]),
        r"*2\r\n$2\r\nme\r\n:1000\r\n"
    );
    let left = "local left_ms = redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pttl', KEYS[1]) or 0 return (left_ms > 0) and left_ms or 0";
    assert_eq!(bench.eval(left, &["ours"], &["me"]), integer(1000));
    assert_eq!(bench.eval(left, &["ours_forever"], &["me"]), integer(0));
    assert_eq!(bench.eval(left, &["theirs"], &["me"]), integer(0));
    assert_eq!(bench.eval("return redis.call('ttl', KEYS[1])", &["ours"], &[]), integer(1));
}

/// Each script differs in one step from one that is equivalent to a single action, and must not be
/// recognized.
#[test]
fn near_misses_are_not_recognized() {
    let cases = [
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[2]) else return 0 end",
            "more than one key",
        ),
        (
            "if redis.call('get',KEYS[1])~=ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end",
            "none of the supported changes",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] or redis.call('get',KEYS[1])==ARGV[2] then return redis.call('del',KEYS[1]) else return 0 end",
            "more than one text",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then redis.call('del',KEYS[1]) return redis.call('incr',KEYS[1]) else return 0 end",
            "calls 'incr'",
        ),
        (
            "if redis.call('get',KEYS[1])<ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end",
            "values of different types",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] and redis.call('pttl',KEYS[1])<500 then return redis.call('pexpire',KEYS[1],ARGV[2]) else return 0 end",
            "how much time is left",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('pexpire',KEYS[1],redis.call('pttl',KEYS[1])*2) else return 0 end",
            "than a number",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then redis.call('del',KEYS[1]) return redis.call('pttl',KEYS[2]) else return 0 end",
            "more than one key",
        ),
        (
            "local v = redis.call('get',KEYS[1]) if v==ARGV[1] then redis.call('del',KEYS[1]) end return v",
            "none of the supported changes",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then if redis.call('pttl',KEYS[1])==-1 then return redis.call('del',KEYS[1]) end end return 0",
            "none of the supported changes",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return redis.call('pexpire',KEYS[1],ARGV[2]) end",
            "none of the supported changes",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then if redis.call('pttl',KEYS[1])<0 then return 2 end redis.call('pexpire',KEYS[1],ARGV[2]) return 0 else return 1 end",
            "none of the supported changes",
        ),
        (
            "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1],KEYS[2]) else return 0 end",
            "Wrong number of args",
        ),
        ("return tonumber(redis.call('get',KEYS[1])) + 1", "something other than a number"),
        ("local f = redis.call return f('del', KEYS[1])", "the global 'redis'"),
        ("result = 1 return result", "assigns to the global 'result'"),
        ("return os.clock()", "calls a function other than"),
        ("for i = 1, 1000000 do local x = i end return 1", "too many steps"),
    ];
    for (script, reason) in cases {
        let site = super::CallContext { command: "eval", database: 0, read_only: false };
        let planned = meaning(script).map(std::sync::Arc::new).map_err(|unsupported| unsupported.0).and_then(
            |meaning| match super::plan(&meaning, inputs(&["ours", "theirs"], &["me", "9000"]), site) {
                Err(error) => Err(error.to_string()),
                Ok(_) => Ok(()),
            },
        );
        let why = planned.expect_err(script);
        assert!(why.contains(reason), "{script} was refused with: {why}");
    }
}

const CONDITIONS: &[&str] = &[
    "redis.call('get', KEYS[1]) == ARGV[1]",
    "redis.call('get', KEYS[1]) ~= ARGV[1]",
    "not redis.call('get', KEYS[1])",
    "redis.call('exists', KEYS[1]) == 1",
    "redis.call('exists', KEYS[1]) == 0 or redis.call('get', KEYS[1]) == ARGV[1]",
    "redis.call('pttl', KEYS[1]) < 0",
    "redis.call('pttl', KEYS[1]) == -1",
    "redis.call('ttl', KEYS[1]) >= 0 and redis.call('get', KEYS[1]) == ARGV[1]",
];

const ACTS: &[&str] = &[
    "redis.call('del', KEYS[1])",
    "redis.call('pexpire', KEYS[1], ARGV[2])",
    "redis.call('pexpire', KEYS[1], -5)",
    "redis.call('pexpire', KEYS[1], redis.call('pttl', KEYS[1]) + ARGV[2])",
    "redis.call('expire', KEYS[1], 3)",
    "redis.call('persist', KEYS[1])",
    "redis.call('set', KEYS[1], ARGV[1])",
    "redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2])",
    "redis.call('set', KEYS[1], 'x', 'PX', 50, 'NX')",
    "redis.call('set', KEYS[1], 'y', 'KEEPTTL', 'XX')",
    "redis.call('setnx', KEYS[1], ARGV[1])",
    "redis.call('get', KEYS[1])",
    "redis.call('pttl', KEYS[1])",
    "0",
    "7",
    "nil",
];

/// Generates a statement: a command whose result is dropped, a command that is returned, or a condition over
/// two others.
fn statement() -> impl Strategy<Value = String> {
    let act = prop::sample::select(ACTS);
    let leaf = prop_oneof![
        act.clone().prop_map(|act| format!("local _ = {act}")),
        act.prop_map(|act| format!("do return {act} end")),
    ];
    leaf.prop_recursive(3, 12, 2, |inner| {
        let two = (inner.clone(), inner.clone());
        prop_oneof![
            (prop::sample::select(CONDITIONS), two.clone())
                .prop_map(|(condition, (a, b))| format!("if {condition} then {a} else {b} end")),
            (prop::sample::select(CONDITIONS), inner)
                .prop_map(|(condition, a)| format!("if {condition} then {a} end")),
            two.prop_map(|(a, b)| format!("{a} {b}")),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// A recognized script has the same effect as evaluating it on the real key, and so has one that the
    /// engine runs: nothing is approximated.
    #[test]
    fn recognized_scripts_keep_their_effect(script in statement()) {
        for key in ["ours", "ours_forever", "theirs", "theirs_forever", "free"] {
            let mut bench = bench();
            let walked = walk(&script, key);
            let reply = bench.eval(&script, &[key], &["me", "9000"]);
            // The evaluator does not support this script, so there is nothing to compare with.
            let Ok((expected, after)) = walked else { continue };
            prop_assert_eq!(&reply, &expected, "{} on {}", script, key);
            let found = (bench.say(&format!("GET {key}")), bench.say(&format!("PTTL {key}")));
            prop_assert_eq!(&found, &after, "{} on {}", script, key);
        }
    }
}

/// Returns the reply of a script evaluated on the bench's key, and the replies to `GET` and `PTTL` after it.
fn walk(script: &str, key: &str) -> Result<(String, (String, String)), super::assumed_key::Stop> {
    use super::assumed_key::{Case, SimulatedKey};
    let inputs = inputs(&[key], &["me", "9000"]);
    let value = |text: &'static str| bytes::Bytes::from_static(text.as_bytes());
    let case = match key {
        "ours" => Case::Actual { value: Some(value("me")), remaining_ms: Some(1000) },
        "ours_forever" => Case::Actual { value: Some(value("me")), remaining_ms: None },
        "theirs" => Case::Actual { value: Some(value("you")), remaining_ms: Some(1000) },
        "theirs_forever" => Case::Actual { value: Some(value("you")), remaining_ms: None },
        _ => Case::Absent,
    };
    let read = meaning(script).unwrap();
    let mut simulated_key = SimulatedKey::new(case);
    let reply = super::evaluate::run(&read.body, &inputs, &mut simulated_key)?.reply().unwrap();
    let encoded = |reply: &crate::Reply| {
        let mut out = bytes::BytesMut::new();
        crate::codec::encode::encode(reply, crate::Protocol::Resp2, &mut out);
        out.escape_ascii().to_string()
    };
    let get = simulated_key
        .call(&[super::value::Value::text("get"), super::value::Value::Text(inputs.keys[0].clone())])?;
    let pttl = simulated_key
        .call(&[super::value::Value::text("pttl"), super::value::Value::Text(inputs.keys[0].clone())])?;
    Ok((encoded(&reply), (encoded(&get.reply().unwrap()), encoded(&pttl.reply().unwrap()))))
}
