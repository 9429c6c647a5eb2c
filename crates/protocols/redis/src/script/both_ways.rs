//! Differential test: the evaluator and the Lua engine run the same random short scripts. Reply and key must
//! be equal.
//!
//! It is a unit test of the crate `redis`. A failure means that a script has another effect when it is
//! recognized than in the engine. The output shows the script, and the seed that repeats it.

use bytes::Bytes;

use super::short_scripts::{ARGUMENTS, short_script};
use crate::evaluation::{Evaluation, Program};
use crate::metrics::Count;
use crate::options::Options;
use crate::plan::Plan;
use crate::random::Random;
use crate::testing::Bench;

/// Environment variable with the seed of all property tests. It gives the first script; each further script
/// uses the next number.
const SEED: &str = "PROPTEST_RNG_SEED";

const SCRIPTS: u32 = 4000;

const SHOWN_MAX: usize = 20;

/// Requests that set the state of the key before the script.
const BEFORE: [&str; 7] = [
    "DEL k",
    "SET k me",
    "SET k 10",
    "SET k 10 PX 5000",
    "SET k 1797619695123 PX 5000",
    "SET k other",
    "RPUSH k element",
];

/// Runs a script in the engine, even if the evaluator could recognize it. `Bench::eval` tries the evaluator
/// first.
fn run(bench: &mut Bench, source: &str, arguments: &[Bytes]) -> String {
    let source = lua::Script::new(Bytes::copy_from_slice(source.as_bytes())).unwrap();
    let inputs = lua::Inputs { keys: vec![Bytes::from_static(b"k")], arguments: arguments.to_vec(), seed: 1 };
    let (program, session) = (Program::Known(source.into()), bench.session.clone());
    bench.answer(Plan::Script(Box::new(Evaluation { program, inputs, session, read_only: false })))
}

#[test]
fn line_breaks_are_answered_as_redis() {
    let mut bench = Bench::new(Options::default());
    for (source, text, reply) in [
        ("return {err = ARGV[1]}", "7\n", r"-7\r\n"),
        ("return {err = ARGV[1]}", "\n7\r\nx\r\n", r"- 7  x\r\n"),
        ("return {ok = ARGV[1]}", "7\n", r"+7 \r\n"),
    ] {
        assert_eq!(bench.eval(source, &["k"], &[text]), reply);
        assert_eq!(run(&mut bench, source, &[Bytes::from_static(text.as_bytes())]), reply);
    }
}

#[test]
fn evaluator_matches_engine_on_short_scripts() {
    let seed =
        std::env::var(SEED).map_or(0, |seed| seed.parse::<u64>().expect("the seed is a number") as u32);
    println!("{SEED}={seed}");
    let (mut evaluator, mut engine) = (Bench::new(Options::default()), Bench::new(Options::default()));
    let mut differences = Vec::new();
    for number in 0..SCRIPTS {
        let seed = seed.wrapping_add(number);
        let mut random = Random::new(seed);
        let source = short_script(&mut |end| random.below(end));
        let arguments = [(); 2].map(|()| ARGUMENTS[random.below(ARGUMENTS.len())]);
        let before = BEFORE[random.below(BEFORE.len())];

        for bench in [&mut evaluator, &mut engine] {
            bench.say("DEL k");
            bench.say(before);
        }

        let replies = [
            evaluator.eval(&source, &["k"], &arguments),
            run(&mut engine, &source, &arguments.map(|argument| Bytes::from_static(argument.as_bytes()))),
        ];
        let keys = [&mut evaluator, &mut engine]
            .map(|bench| ["GET k", "PTTL k", "TYPE k"].map(|line| bench.say(line)).concat());
        if replies[0] != replies[1] || keys[0] != keys[1] {
            differences.push(format!(
                "{source}\nwith {arguments:?} after {before}\n  here: {}, then {}\n  the engine: {}, then {}\n  again: {SEED}={seed}",
                replies[0], keys[0], replies[1], keys[1],
            ));
        }
    }

    let shown = differences.len().min(SHOWN_MAX);
    assert!(
        differences.is_empty(),
        "{} of {SCRIPTS} differ:\n{}",
        differences.len(),
        differences[..shown].join("\n")
    );

    // The comparison proves nothing if the engine ran nearly every script on both sides.
    let recognised = evaluator.node.metrics.scripts_recognised.get();
    assert!(recognised > u64::from(SCRIPTS) / 4, "only {recognised} of {SCRIPTS} needed no engine");
}
