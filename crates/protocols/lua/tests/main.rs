//! Tests of the engine through its public interface: hundreds of scripts with the replies of redis-server,
//! and scripts that exceed the limits.

mod corpus;
mod isolation;
mod limits;
mod notation;
mod packing;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use lua::{Clock, Commands, Engine, Error, Inputs, Limits, Script, Value};

/// Timeout for a test. Far above the time limit of a run, because the machine may be busy.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

fn clock() -> Clock {
    let started = Instant::now();
    Arc::new(move || started.elapsed())
}

fn engine(limits: Limits) -> Engine {
    Engine::new(clock(), limits)
}

/// Replies to each command with its own arguments.
struct Echo;

impl Commands for Echo {
    fn call(&mut self, request: Vec<Bytes>, _: bool) -> Value {
        Value::Array(request.into_iter().map(Value::Bulk).collect())
    }
}

/// Runs a script without keys and arguments. Its commands go to [`Echo`].
fn run(engine: &mut Engine, source: &str) -> Result<Value, Error> {
    let script = Script::new(Bytes::copy_from_slice(source.as_bytes()))?;
    engine.run(&script, &Inputs::default(), &mut Echo)
}
