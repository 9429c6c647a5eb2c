//! The journal: one row for each movement of an asset or a contract, and how far the exchange has confirmed
//! them.
//!
//! Events and cursors are the *fast path*: they feed positions and balances within milliseconds. Each change
//! of those sums also becomes an entry, which goes to the history. Behind the fast path the leader reads the
//! exchange's own lists again, compares them with the entries, and corrects what differs. That is
//! *verification*. It need not know why an entry is wrong, so it also repairs faults that nobody has found.
//!
//! | module | content |
//! |---|---|
//! | [`entry`] | the entries, which are never changed |
//! | [`row`] | the rows of an entry, as people read them |
//! | [`lot`] | average cost and realised profit |
//! | [`books`] | the part of the journal that stays in the state |
//! | [`acceptances`] | the accepted findings that still stand for rows |
//! | [`spans`] | which history files have the entries of which time |
//! | [`progress`] | how far each list is verified, and the last comparison of the totals |
//! | [`command`] | the commands of the leader and of operators |
//! | [`comparison`] | entries against a list of the exchange, as a pure function |
//! | [`statement`] | sums over the entries of a period |
//! | [`revisions`] | the versions of a statement |
//!
//! Times are by the exchange's clock unless their name says otherwise, in milliseconds since 1970.

pub mod acceptances;
pub mod books;
pub mod command;
pub mod comparison;
mod digest;
pub mod entry;
pub mod lot;
pub mod lows;
pub mod progress;
pub mod revisions;
pub mod row;
pub mod spans;
pub mod statement;

pub use books::{Books, Journal};
pub use command::{JournalAction, Verified};
pub use entry::{Entry, Kind, Movement, Payment, Trade};
pub use progress::List;
