//! Error replies of the Redis protocol. Clients compare the text, so it is Redis's own wherever Redis has the
//! same case. The code word in front decides what a client does next.
//!
//! Command handlers return them for invalid requests. Plans return them for refusals of the log and for
//! failures of the Raft group. Clients retry some codes by themselves: `LOADING`, `TRYAGAIN`, `READONLY`,
//! `CLUSTERDOWN`, `MASTERDOWN`. These are used only if the command was certainly not executed. A command that
//! may have been executed gets `TIMEOUT`, which no client retries.

use consensus::limits::BATCH_BYTES_MAX;
use domain::limits::{
    CHANNEL_BYTES_MAX, ELEMENT_BYTES, KEY_BYTES_MAX, KEYS_MAX, MESSAGE_BYTES_MAX, SCRIPTS_BYTES_MAX,
    SCRIPTS_MAX, TRANSACTION_ACTIONS_MAX, TRANSACTION_ANSWER_BYTES_MAX, TRANSACTION_GUARDS_MAX,
    VALUE_BYTES_MAX,
};
use domain::{Answer, Refusal};

use crate::limits;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    // The request.
    #[error("ERR unknown command '{name}', with args beginning with: {arguments}")]
    UnknownCommand { name: String, arguments: String },
    #[error("ERR unknown subcommand '{name}'. Try {container} HELP.")]
    UnknownSubcommand { container: String, name: String },
    #[error("ERR wrong number of arguments for '{0}' command")]
    Arity(String),
    #[error("ERR syntax error")]
    Syntax,
    #[error("ERR value is not an integer or out of range")]
    NotAnInteger,
    #[error("ERR invalid expire time in '{0}' command")]
    InvalidExpire(&'static str),
    #[error("ERR Protocol error: {0}")]
    Protocol(String),

    // Keys and values.
    #[error("ERR key is longer than the limit of {KEY_BYTES_MAX} bytes")]
    KeyTooLong,
    #[error("ERR value is longer than the limit of {VALUE_BYTES_MAX} bytes")]
    ValueTooLong,
    #[error("ERR too many keys: the limit of this command is {0}")]
    TooManyKeys(usize),
    #[error(
        "ERR the requested values exceed the limit of {} bytes together; request fewer keys",
        limits::VALUES_BYTES_MAX
    )]
    ValuesTooLong,
    #[error("ERR keys under 'tenure:' are read-only")]
    VirtualKey,
    #[error(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
    )]
    NoFrequencies,
    #[error("ERR timeout is not a float or out of range")]
    TimeoutNotAFloat,
    #[error("ERR timeout is negative")]
    TimeoutNegative,
    #[error("UNBLOCKED client unblocked via CLIENT UNBLOCK")]
    Unblocked,
    #[error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")]
    UnblockReason,
    #[error("ERR no such key")]
    NoSuchKey,
    #[error("ERR source and destination objects are the same")]
    SameObject,
    #[error("ERR offset is out of range")]
    OffsetRange,
    #[error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")]
    StringTooLong,
    #[error("ERR bit offset is not an integer or out of range")]
    BitOffsetRange,
    #[error("ERR bit is not an integer or out of range")]
    BitRange,
    #[error("ERR value is not a valid float")]
    NotAFloat,
    #[error("ERR increment would produce NaN or Infinity")]
    FloatOverflow,
    #[error("WRONGTYPE Operation against a key holding the wrong kind of value")]
    WrongKind,
    #[error("ERR index out of range")]
    IndexRange,
    #[error("ERR value is out of range, must be positive")]
    NotPositive,
    #[error("ERR min or max is not a float")]
    NotAScoreRange,
    #[error("ERR min or max not valid string range item")]
    NotANameRange,
    #[error("ERR syntax error, WITHSCORES not supported in combination with BYLEX")]
    ScoresByName,
    #[error("ERR resulting score is not a number (NaN)")]
    NotANumber,
    #[error("ERR XX and NX options at the same time are not compatible")]
    ZaddNxWithXx,
    #[error("ERR GT, LT, and/or NX options at the same time are not compatible")]
    ZaddGtLtNx,
    #[error("ERR INCR option supports a single increment-element pair")]
    OneIncrementOnly,
    #[error("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")]
    LimitByRank,
    #[error("ERR hash value is not an integer")]
    HashValueNotAnInteger,
    #[error("ERR hash value is not a float")]
    HashValueNotAFloat,
    #[error("ERR value is NaN or Infinity")]
    InfiniteIncrement,
    #[error("ERR value is out of range, value must between {} and {}", -i64::MAX, i64::MAX)]
    CountRange,
    #[error("ERR value is out of range")]
    OutOfRange,
    #[error(
        "ERR the drawn elements exceed the limit of {} bytes; use a smaller count",
        limits::DRAWN_BYTES_MAX
    )]
    TooMuchDrawn,
    #[error(
        "ERR the key would exceed the limit of {VALUE_BYTES_MAX} bytes; each element counts its own bytes and \
         {ELEMENT_BYTES} more"
    )]
    CollectionTooLarge,
    #[error("ERR increment or decrement would overflow")]
    Overflow,
    #[error("ERR decrement would overflow")]
    DecrementOverflow,
    #[error("ERR NX and XX, GT or LT options at the same time are not compatible")]
    ExpireNxWithOthers,
    #[error("ERR GT and LT options at the same time are not compatible")]
    ExpireGtWithLt,
    #[error("ERR Unsupported option {0}")]
    UnsupportedOption(String),
    #[error("ERR DB index is out of range")]
    DatabaseRange,
    #[error("ERR invalid cursor")]
    InvalidCursor,
    #[error("ERR pattern is longer than the limit of {} bytes", limits::PATTERN_BYTES_MAX)]
    PatternTooLong,
    #[error("ERR the listing is longer than the limit of {} bytes; use SCAN", limits::LISTING_BYTES_MAX)]
    ListingTooLong,
    #[error("ERR '{0}' is disabled on this node; set redis.allow_flush = true to enable it")]
    FlushIsOff(&'static str),

    // The connection.
    #[error("NOAUTH Authentication required.")]
    AuthenticationRequired,
    #[error(
        "NOAUTH Authentication required. The password is right, but its user does not exist; an admin adds it \
         with: tenure user add default --role client"
    )]
    NoDefaultUser,
    #[error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> \
         option can be used to authenticate the client and select the RESP protocol version at the same time"
    )]
    HelloAuthenticationRequired,
    #[error("NOPERM User {user} has no permissions to run the '{command}' command")]
    NoCommandPermission { user: String, command: String },
    #[error("NOPERM No permissions to access a key")]
    NoKeyPermission,
    #[error("NOPERM No permissions to access a channel")]
    NoChannelPermission,
    #[error("ERR too many failed logins from this address; retry in {0} s")]
    LoginPaused(i64),
    #[error("ERR too many logins at once; retry in a second")]
    TooManyLogins,
    #[error("ERR users are the same on all nodes; change them with `tenure user add|grant|password|remove`")]
    UsersAreReplicated,
    #[error("WRONGPASS invalid username-password pair or user is disabled.")]
    WrongPassword,
    #[error(
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
         configuration is correct?"
    )]
    NoPasswordConfigured,
    #[error("NOPROTO unsupported protocol version")]
    UnsupportedProtocol,
    #[error("ERR Protocol version is not an integer or out of range")]
    ProtocolNotAnInteger,
    #[error("ERR Syntax error in HELLO option '{0}'")]
    HelloOption(String),
    #[error("ERR Client names cannot contain spaces, newlines or special characters.")]
    ClientName,
    #[error("ERR {0} cannot contain spaces, newlines or special characters.")]
    ClientInfo(&'static str),
    #[error("ERR Unrecognized option '{0}'")]
    UnrecognizedOption(String),
    #[error("ERR Invalid client ID")]
    InvalidClientId,
    #[error("ERR No such client")]
    NoSuchClient,
    #[error("ERR max number of clients reached")]
    TooManyClients,

    // The server.
    #[error("ERR This instance has cluster support disabled")]
    ClusterDisabled,
    #[error("ERR Unknown option or number of arguments for CONFIG SET - '{0}'")]
    UnknownConfig(String),
    #[error("ERR CONFIG SET failed (possibly related to argument '{0}') - can't set immutable config")]
    ImmutableConfig(String),
    #[error(
        "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class \
         character. Use 'Ag$lshzxeKEtmdn'."
    )]
    EventClass,
    #[error("ERR CONFIG SET failed (possibly related to argument '{0}') - duplicate parameter")]
    RepeatedConfig(String),
    #[error("ERR Unknown client type '{0}'")]
    UnknownClientType(String),
    #[error("ERR The server is running without a config file")]
    NoConfigFile,
    #[error("ERR Invalid command specified")]
    InvalidCommand,
    #[error("ERR The command has no key arguments")]
    NoKeyArguments,
    #[error("ERR Invalid number of arguments specified for command")]
    InvalidKeyArguments,

    // The Sentinel.
    #[error("ERR No such master with that name")]
    NoSuchMaster,
    #[error("ERR Duplicate master name.")]
    DuplicateMaster,
    #[error("NOGOODSLAVE No suitable replica to promote")]
    NoGoodSlave,
    #[error(
        "NOQUORUM 1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. \
         Not enough available Sentinels to reach the majority and authorize a failover"
    )]
    NoSentinelQuorum,
    #[error("ERR Only HELLO messages are accepted by Sentinel instances.")]
    OnlyHello,
    #[error("ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported.")]
    SentinelConfig,
    #[error(
        "ERR this Sentinel cannot be configured by clients; its options are in the configuration file of its node"
    )]
    SentinelIsFixed,

    // Subscriptions.
    #[error(
        "ERR Can't execute '{0}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
         context"
    )]
    OnlyForListeners(String),
    #[error("ERR too many subscriptions: the limit of a connection is {}", limits::SUBSCRIPTIONS_MAX)]
    TooManySubscriptions,
    #[error("ERR channel is longer than the limit of {CHANNEL_BYTES_MAX} bytes")]
    ChannelTooLong,
    #[error("ERR message is longer than the limit of {MESSAGE_BYTES_MAX} bytes")]
    MessageTooLong,
    #[error("ERR unknown subcommand or wrong number of arguments for '{0}'. Try PUBSUB HELP.")]
    PubSubArguments(&'static str),

    // Transactions.
    #[error("ERR MULTI calls can not be nested")]
    MultiNested,
    #[error("ERR {0} without MULTI")]
    WithoutMulti(&'static str),
    #[error("ERR WATCH inside MULTI is not allowed")]
    WatchInsideMulti,
    #[error("ERR '{0}' is not allowed between MULTI and EXEC; send it before MULTI")]
    NotInMulti(&'static str),
    #[error("EXECABORT Transaction discarded because a WATCH before it failed.")]
    WatchFailed,
    #[error(
        "ERR the replies of the transaction or script exceed the limit of {} bytes; nothing was done",
        limits::LISTING_BYTES_MAX
    )]
    RepliesTooLong,
    #[error(
        "ERR the results of the writes in the transaction or script could exceed the limit of \
         {TRANSACTION_ANSWER_BYTES_MAX} bytes; nothing was done"
    )]
    AnswersTooLong,
    #[error("EXECABORT Transaction discarded because of previous errors.")]
    ExecAborted,
    #[error(
        "ERR transaction too long: the limits between MULTI and EXEC are {} commands and {} bytes",
        limits::QUEUE_REQUESTS_MAX,
        limits::QUEUE_BYTES_MAX
    )]
    TransactionTooLong,
    /// Nothing was done for certain, so clients may retry it by themselves.
    #[error(
        "TRYAGAIN conflict: other clients kept changing the keys that the command reads; nothing was done"
    )]
    TransactionConflict,
    #[error(
        "ERR the token of a key written in this transaction or script is unknown until the write is committed"
    )]
    TokenNotKnown,

    // Scripts.
    #[error("NOSCRIPT No matching script. Please use EVAL.")]
    NoScript,
    #[error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")]
    ScriptFlushOption,
    #[error("NOTBUSY No scripts in execution right now.")]
    NotBusy,
    #[error("ERR Number of keys can't be greater than number of args")]
    TooFewScriptKeys,
    #[error("ERR Number of keys can't be negative")]
    NegativeScriptKeys,
    #[error("ERR Write commands are not allowed from read-only scripts. script: {0}, on @user_script:1.")]
    WriteInReadOnlyScript(String),
    #[error("{message} script: {sha}, on @user_script:1.")]
    InScript { message: String, sha: String },
    #[error(
        "ERR unsupported script: {reason} (supported: scripts on one key that compare its value and then delete it, \
         change its expiry or set it, in any spelling, and scripts that only read one key)"
    )]
    UnsupportedScript { reason: String },
    #[error(
        "ERR transaction or script too large: the limits are {TRANSACTION_GUARDS_MAX} keys and \
         {TRANSACTION_ACTIONS_MAX} writes"
    )]
    ScriptTooLong,
    #[error("ERR the script or transaction exceeded its time limit; nothing was done")]
    TookTooLong,
    /// A limit of the engine, in its words.
    #[error("{0}")]
    ScriptLimit(String),
    #[error("ERR the key changed while the script ran, and nothing was done; run it again")]
    ScriptConflict,
    /// Error that a script made with `redis.error_reply`.
    #[error("{0}")]
    Custom(String),

    // The group.
    #[error("LOADING No Raft leader; command not executed")]
    NoLeader,
    #[error(
        "TIMEOUT outcome unknown: the command may or may not have been executed; read before you repeat it"
    )]
    OutcomeUnknown,
    #[error("OOM command not executed: {0}")]
    Overloaded(&'static str),
    #[error("OOM command not executed: {0}")]
    ClientMemory(#[from] client_memory::Full),
    #[error("OOM command not executed: the limit of {KEYS_MAX} keys is reached")]
    Full,
    #[error(
        "OOM command not executed: the limit of {SCRIPTS_MAX} loaded scripts, or of {SCRIPTS_BYTES_MAX} bytes of them, is \
         reached; EVAL still runs any script, and SCRIPT FLUSH removes the loaded ones"
    )]
    ScriptsFull,
    #[error(
        "OOM command not executed: free disk space is below the reserve, only commands that free keys are accepted"
    )]
    DiskLow,
    #[error(
        "OOM command not executed: the memory of the cluster is full, only commands that add no data are accepted"
    )]
    MemoryLow,
    #[error(
        "ERR command not executed: the key is blocked after a recovery or restore, because its holder is unknown; \
         wait until it expires (see PTTL), or use another key"
    )]
    KeyBlocked,
    #[error(
        "ERR command not executed: the key is the counter of an election, which only rises; \
         to begin it anew, run `tenure election remove` first"
    )]
    CounterMustRise,
    #[error("ERR this node is out of service because it was removed or its data is wrong; use another node")]
    OutOfService,
    #[error("ERR command not executed: longer than the limit of {BATCH_BYTES_MAX} bytes for a log entry")]
    TooLarge,
    #[error(
        "ERR command not executed: the cluster is being upgraded, and this needs `tenure upgrade finish` first"
    )]
    LevelTooLow,
    #[error("ERR internal error: unexpected answer to '{0}'")]
    Unexpected(&'static str),
}

/// Reasons why the Raft group returned no outcome. Except for `Unknown`, nothing was executed for certain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    NoQuorum,
    Unknown,
    Overloaded(&'static str),
    DiskLow,
    MemoryLow,
    OutOfService,
    TooLarge,
    LevelTooLow,
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoQuorum => Self::NoLeader,
            Failure::Unknown => Self::OutcomeUnknown,
            Failure::Overloaded(what) => Self::Overloaded(what),
            Failure::DiskLow => Self::DiskLow,
            Failure::MemoryLow => Self::MemoryLow,
            Failure::OutOfService => Self::OutOfService,
            Failure::TooLarge => Self::TooLarge,
            Failure::LevelTooLow => Self::LevelTooLow,
        }
    }
}

/// Class of an error reply, for the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The request was wrong.
    Mistake,
    /// Nothing was executed, and the client is not at fault.
    Unavailable,
    /// The command may or may not have been executed.
    Unknown,
}

impl Error {
    /// Returns the error reply for a refusal of `apply`.
    pub(crate) fn refused(command: &'static str, refusal: Refusal) -> Self {
        match refusal {
            // This entry did nothing, but an earlier attempt of the same command may have been executed.
            Refusal::Late => Self::OutcomeUnknown,
            Refusal::StaleStamp => Self::NoLeader,
            Refusal::Overload => Self::Overloaded("too many commands in a short time"),
            Refusal::Full => Self::Full,
            Refusal::Blocked => Self::KeyBlocked,
            Refusal::CounterMustRise => Self::CounterMustRise,
            Refusal::NotAnInteger if command == "hincrby" => Self::HashValueNotAnInteger,
            Refusal::NotAnInteger => Self::NotAnInteger,
            Refusal::WrongKind => Self::WrongKind,
            Refusal::NoSuchKey => Self::NoSuchKey,
            Refusal::OutOfRange => Self::IndexRange,
            Refusal::NotANumber => Self::NotANumber,
            Refusal::Overflow => Self::Overflow,
            Refusal::TooLarge => Self::TooLarge,
            Refusal::InvalidTtl => Self::InvalidExpire(command),
            Refusal::WallClock | Refusal::NotOnKeys | Refusal::ReusedId => Self::Unexpected(command),
        }
    }

    /// Logs and returns an answer of a kind that this command never gets. That is our own bug, so it is
    /// reported, not hidden.
    pub(crate) fn unexpected(command: &'static str, answer: &Answer) -> Self {
        tracing::error!(command, ?answer, "unexpected answer");
        Self::Unexpected(command)
    }

    /// Whether the request exceeds a limit of size or number that Redis does not have. Overload and a full
    /// disk are no such limits: they pass, and have alerts of their own.
    pub(crate) fn is_limit(&self) -> bool {
        matches!(
            self,
            Self::KeyTooLong
                | Self::ValueTooLong
                | Self::TooManyKeys(_)
                | Self::StringTooLong
                | Self::CollectionTooLarge
                | Self::ChannelTooLong
                | Self::MessageTooLong
                | Self::RepliesTooLong
                | Self::AnswersTooLong
                | Self::TransactionTooLong
                | Self::ScriptTooLong
                | Self::TookTooLong
                | Self::ScriptLimit(_)
                | Self::Full
                | Self::ScriptsFull
                | Self::TooLarge
        )
    }

    pub fn severity(&self) -> Severity {
        match self {
            Self::OutcomeUnknown | Self::Unexpected(_) => Severity::Unknown,
            Self::NoLeader
            | Self::Overloaded(_)
            | Self::ClientMemory(_)
            | Self::Full
            | Self::ScriptsFull
            | Self::DiskLow
            | Self::MemoryLow
            | Self::KeyBlocked
            | Self::OutOfService
            | Self::LevelTooLow
            | Self::TransactionConflict => Severity::Unavailable,
            _ => Severity::Mistake,
        }
    }
}

/// Returns the client's bytes as text for an error line, cut to [`limits::UNKNOWN_COMMAND_ECHO_BYTES`].
pub(crate) fn echo(bytes: &[u8]) -> String {
    let bytes = &bytes[..bytes.len().min(limits::UNKNOWN_COMMAND_ECHO_BYTES)];
    String::from_utf8_lossy(bytes).into_owned()
}
