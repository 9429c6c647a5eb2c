//! [`Commands`]: the interface through which a script sends commands and writes log lines. Everything else
//! that a script does stays within its own Lua state. The Redis endpoint implements it.

use bytes::Bytes;

use crate::Value;

/// Executes the commands of a script. The engine calls it during the run, on the same thread.
pub trait Commands {
    /// Executes one `redis.call` or `redis.pcall` and returns the reply. `request` is the command's name and
    /// its arguments, at least one element. `resp3` is what the script chose by `redis.setresp`; the reply
    /// can have either form.
    ///
    /// A rejected command returns a [`Value::Error`], with Redis's words for what scripts must not do.
    /// `redis.call` then raises the error, which stops the script unless it catches it.
    fn call(&mut self, request: Vec<Bytes>, resp3: bool) -> Value;

    /// Writes a line of `redis.log`. Drops it by default, so that clients cannot fill the node's log.
    fn log(&mut self, level: Level, line: &[u8]) {
        let _ = (level, line);
    }

    /// Returns whether the client is allowed to send this command, for `redis.acl_check_cmd`; `None` if there
    /// is no such command.
    fn is_allowed(&mut self, request: &[Bytes]) -> Option<bool> {
        let _ = request;
        Some(true)
    }
}

/// Severity of a line of `redis.log`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Debug,
    Verbose,
    Notice,
    Warning,
}
