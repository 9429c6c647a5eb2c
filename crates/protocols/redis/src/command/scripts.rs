//! `EVAL` and `SCRIPT`. A script that is equivalent to one action is proposed as that action; the Lua engine
//! runs every other one.
//!
//! For a script that does not compile the client gets the compiler's error. `EVALSHA` of a script that is
//! neither cached nor loaded returns `NOSCRIPT`.

use domain::{Action, Permission, Sha1};

use super::{Arity, Call, Subcommand};
use crate::evaluation::{Evaluation, Program};
use crate::loading::Loading;
use crate::metrics::Count;
use crate::plan::Plan;
use crate::script::{self, CallContext, Inputs, Script};
use crate::{Error, Reply};

pub(super) fn eval(call: &mut Call<'_>) -> Result<Plan, Error> {
    evaluate(call, false)
}

pub(super) fn eval_ro(call: &mut Call<'_>) -> Result<Plan, Error> {
    evaluate(call, true)
}

pub(super) fn evalsha(call: &mut Call<'_>) -> Result<Plan, Error> {
    evaluate_sha(call, false)
}

pub(super) fn evalsha_ro(call: &mut Call<'_>) -> Result<Plan, Error> {
    evaluate_sha(call, true)
}

/// `EVAL script numkeys key … argument …`, or `EVAL_RO` with `read_only`.
fn evaluate(call: &mut Call<'_>, read_only: bool) -> Result<Plan, Error> {
    let source = call.arguments.take()?;
    let inputs = inputs(call)?;
    let script = load(call, source)?;
    run(call, script, inputs, read_only)
}

fn evaluate_sha(call: &mut Call<'_>, read_only: bool) -> Result<Plan, Error> {
    let sha = call.arguments.take()?;
    // Redis checks the length before the number of keys, and the digits only after it.
    if sha.len() != SHA_DIGITS {
        return Err(Error::NoScript);
    }
    let inputs = inputs(call)?;
    let sha = Sha1::parse(&sha).ok_or(Error::NoScript)?;

    // The cache is unlocked again before the script is planned.
    let known = call.node.scripts().get(&sha);
    match known {
        Some(script) => run(call, script, inputs, read_only),
        // It may have been loaded through another node, which only a quorum round can show.
        None => Ok(evaluation(call, Program::Named(sha), inputs, read_only)),
    }
}

const SHA_DIGITS: usize = 40;

/// Plans a script as one action if it is equivalent to one, and otherwise for the engine.
fn run(call: &Call<'_>, script: Script, inputs: Inputs, read_only: bool) -> Result<Plan, Error> {
    let Script { source, meaning } = script;
    let context = CallContext {
        command: call.name,
        database: call.session.database,
        read_only: read_only || source.flags().no_writes,
    };

    let metrics = &call.node.metrics;
    // `meaning` is the syntax tree, or `None` if only the engine can run the script.
    let plan = meaning.map(|meaning| script::plan(&meaning, inputs.clone(), context));
    match plan {
        // A script without the rights goes to the engine, which gives it the error of each denied command.
        Some(Ok(plan)) if is_permitted(call, &plan) => {
            metrics.scripts_recognised.add(1);
            return Ok(plan);
        }
        Some(Err(Error::UnsupportedScript { reason })) => {
            tracing::debug!(sha = source.sha(), reason, "the script is not equivalent to a single action");
        }
        // For any other error the engine gives the exact reply.
        _ => {}
    }
    Ok(evaluation(call, Program::Known(source), inputs, read_only))
}

/// Whether the client has the permissions for a recognised script. If there are users, a script that only
/// reads is left to the engine, because its plan does not show the key.
fn is_permitted(call: &Call<'_>, plan: &Plan) -> bool {
    let session = &call.session;
    let node = call.node;
    if !node.options.gate.has_users() {
        return true;
    }

    let Plan::Write { actions, .. } = plan else { return false };
    let mut keys = actions.iter().flat_map(Action::changed_keys);
    session.permit_effect(node, call.name, Permission::Trade).is_ok()
        && keys.all(|key| session.permit_key(node, call.name, &key.name).is_ok())
}

/// Returns the plan that runs a script in the engine.
fn evaluation(call: &Call<'_>, program: Program, inputs: Inputs, read_only: bool) -> Plan {
    call.node.metrics.scripts_unrecognised.add(1);
    let Inputs { keys, arguments } = inputs;
    let inputs = lua::Inputs { keys, arguments, seed: call.node.seed() };
    let session = call.session.clone();
    Plan::Script(Box::new(Evaluation { program, inputs, session, read_only }))
}

/// Compiles a script and caches it, as Redis does with every script that it gets.
fn load(call: &Call<'_>, source: bytes::Bytes) -> Result<Script, Error> {
    let to_error = |error: lua::Error| Error::Custom(error.to_string());
    let source = lua::Script::new(source).map_err(to_error)?;
    let sha = Sha1::parse(source.sha().as_bytes());
    let known = sha.and_then(|sha| call.node.scripts().get(&sha));
    if let Some(script) = known {
        return Ok(script);
    }

    call.node.compiler.lock().check(&source).map_err(to_error)?;
    let script = Script::read(source);
    call.node.scripts().put(script.clone());
    Ok(script)
}

/// `numkeys key … argument …`.
fn inputs(call: &mut Call<'_>) -> Result<Inputs, Error> {
    let count = call.arguments.integer()?;
    let count = usize::try_from(count).map_err(|_| Error::NegativeScriptKeys)?;
    if count > call.arguments.len() {
        return Err(Error::TooFewScriptKeys);
    }

    let mut inputs = Inputs::default();
    for _ in 0..count {
        let key = call.arguments.take()?;
        call.session.permit_key(call.node, call.name, &key)?;
        inputs.keys.push(key);
    }
    while let Ok(argument) = call.arguments.take() {
        inputs.arguments.push(argument);
    }
    Ok(inputs)
}

/// Redis commands that are missing here and that Redis itself does not allow in scripts: blocking and server
/// commands.
const KEPT_FROM_SCRIPTS: [&str; 16] = [
    "bgrewriteaof",
    "bgsave",
    "bzpopmax",
    "bzpopmin",
    "debug",
    "failover",
    "fcall",
    "fcall_ro",
    "monitor",
    "psync",
    "replconf",
    "replicaof",
    "save",
    "shutdown",
    "slaveof",
    "sync",
];

/// Whether a missing command is one that Redis does not allow in scripts.
pub(crate) fn is_kept_from_scripts(name: &[u8]) -> bool {
    KEPT_FROM_SCRIPTS.iter().any(|kept| name.eq_ignore_ascii_case(kept.as_bytes()))
}

pub(super) static SUBCOMMANDS: &[Subcommand] = &[
    Subcommand { name: "exists", arity: Arity(-3), needs: Permission::Read, handler: exists },
    Subcommand { name: "flush", arity: Arity(-2), needs: Permission::Operate, handler: flush },
    Subcommand {
        name: "kill",
        arity: Arity(2),
        needs: Permission::Operate,
        handler: |_| Err(Error::NotBusy),
    },
    Subcommand { name: "load", arity: Arity(3), needs: Permission::Trade, handler: script_load },
];

fn script_load(call: &mut Call<'_>) -> Result<Plan, Error> {
    let source = call.arguments.take()?;
    let script = load(call, source)?;
    Ok(Plan::Loading(Loading::Load(domain::Script::new(&script.source.source()[..]))))
}

/// `SCRIPT EXISTS sha …`. A script exists if this node has cached it, or if it is loaded in the cluster.
fn exists(call: &mut Call<'_>) -> Result<Plan, Error> {
    let scripts = call.node.scripts();
    let mut requested = Vec::new();
    while let Ok(sha) = call.arguments.take() {
        let sha = Sha1::parse(&sha);
        requested.push((sha, sha.is_some_and(|sha| scripts.get(&sha).is_some())));
    }
    // The sequence number of the last `SCRIPT FLUSH` that the cache knows.
    let as_of = scripts.flushed();
    drop(scripts);

    Ok(Plan::read(move |view| {
        // If the serials differ, the cache is older than a flush that this node had not applied yet.
        let is_cache_current = view.scripts.flushed() == as_of;
        let found = requested.iter().map(|(sha, is_cached)| {
            let is_loaded = || sha.is_some_and(|sha| view.scripts.contains(&sha));
            Reply::flag((*is_cached && is_cache_current) || is_loaded())
        });
        Reply::Array(found.collect())
    }))
}

fn flush(call: &mut Call<'_>) -> Result<Plan, Error> {
    // Both modes are accepted, and do the same.
    let _ = call.arguments.word("async") || call.arguments.word("sync");
    call.arguments.finish().map_err(|_| Error::ScriptFlushOption)?;

    // The cache is cleared now, because later requests of the pipeline are planned before the flush is
    // executed.
    call.node.scripts().clear();
    Ok(Plan::Loading(Loading::Flush))
}
