//! [`Error`]: why a run returned no result. Its text is the whole error line for the client, with the code
//! `ERR` first unless the script raised an error with another code.

/// Failure of a run. Commands that ran before it are not undone. An error that a script returns, whether its
/// own or that of a command, is a result ([`crate::Value::Error`]) and not an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The source has a syntax error.
    #[error("ERR Error compiling script (new function): {0}")]
    Compile(String),
    /// The line `#!…` before the source is malformed.
    #[error("ERR {0}")]
    Shebang(String),
    /// The script raised an error and did not catch it.
    #[error("{0}")]
    Raised(String),
    /// The script exceeded a limit and was stopped. Its Lua state is discarded; the next run gets a new one.
    #[error("ERR script {sha} stopped: {limit}")]
    LimitExceeded { limit: Limit, sha: String },
    /// A bug in this crate, reported to the client rather than hidden.
    #[error("ERR internal error in the script engine: {0}")]
    Internal(String),
}

/// Limit that a script exceeded. [`crate::Limits`] has the values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Limit {
    #[error("time limit exceeded")]
    Time,
    #[error("step limit exceeded")]
    Steps,
    #[error("memory limit exceeded")]
    Memory,
    #[error("too many commands, or commands too large in total")]
    Requests,
    #[error("result exceeds the size limit")]
    ResultSize,
    #[error("result is nested too deeply")]
    ResultDepth,
}
