//! Why a command was refused. A refused command changes nothing, and every node refuses it alike.
//!
//! `State::apply` returns it in the outcome. The edges turn it into a gRPC or HTTP status, or into a Redis
//! error. Orders have refusals of their own: [`Reason`](crate::orders::Reason).

/// Reason why a command was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The timestamp of the entry is from a leader of another term.
    StaleStamp = 0,
    /// The command's turn in the log came after its `valid_until`. If it was sent more than once, an earlier
    /// copy may have run.
    Late = 1,
    /// The deduplication table is full: [`limits::OUTCOMES_MAX`](crate::limits::OUTCOMES_MAX) or
    /// [`limits::OUTCOMES_BYTES_MAX`](crate::limits::OUTCOMES_BYTES_MAX).
    Overload = 2,
    /// The command would exceed the maximum number of keys ([`limits::KEYS_MAX`](crate::limits::KEYS_MAX)) or
    /// the limits on scripts ([`limits::SCRIPTS_MAX`](crate::limits::SCRIPTS_MAX),
    /// [`limits::SCRIPTS_BYTES_MAX`](crate::limits::SCRIPTS_BYTES_MAX)) or on silences or elections.
    Full = 3,
    /// The value is not a 64-bit decimal integer.
    NotAnInteger = 4,
    /// The result exceeds 64 bits.
    Overflow = 5,
    /// A key, value, script, text or list exceeds its limit, or the database does not exist.
    TooLarge = 6,
    /// The TTL of a lease or of a key is out of range.
    InvalidTtl = 7,
    /// The command has a wall-clock expiry that no leader converted to a TTL.
    WallClock = 8,
    /// The key to be renamed or changed does not exist.
    NoSuchKey = 9,
    /// The transaction has an action that is not allowed in one. Allowed are actions on keys, scripts and
    /// orders, and messages.
    NotOnKeys = 10,
    /// The key has another type of value than the action needs.
    WrongKind = 11,
    /// The list index is out of range.
    OutOfRange = 12,
    /// The sum of the scores is not a number: infinity plus negative infinity.
    NotANumber = 13,
    /// A request with another fingerprint has run under this id.
    ReusedId = 14,
    /// The command would change a key that is blocked after a recovery or a restore.
    Blocked = 15,
    /// The command would lower or remove the counter of an election.
    CounterMustRise = 16,
}
