//! Limits of the gRPC services, each with its reason.
//!
//! The other files of this crate apply them, and none can be configured. A request beyond its limit is
//! refused, and a page that reaches one ends early. Only calls beyond `STREAMS_PER_CONNECTION_MAX` wait at
//! the client.

use std::time::Duration;

/// Interval at which a node updates the health service.
pub const HEALTH_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which open streams check that the login of their caller has not expired. Changes of users end
/// them at once.
pub const LOGIN_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Canceled calls that a connection may queue before the server handles them. More are taken for an attack,
/// and the connection is closed. A node that was suspended for a few seconds finds hundreds.
pub const RESET_STREAMS_MAX: usize = 2000;

/// Maximum number of leases on a page.
pub const LIST_ROWS_MAX: usize = 1000;

/// Maximum number of keys that are read for a page. Hashes and lists are keys but not leases, and nothing is
/// applied while a page is read.
pub const LIST_LOOKS_MAX: usize = 4096;

/// Maximum size of a page. With the longest holder names a full page would have 64 MiB, but gRPC clients
/// accept at most 4 MiB by default.
pub const LIST_BYTES_MAX: usize = 1024 * 1024;

/// Maximum number of audit records on a page. Each has up to about 5 KiB of text.
pub const AUDITS_MAX: usize = 100;

/// Maximum number of orders on a page.
pub const ORDER_ROWS_MAX: usize = 1000;

/// Number of orders on a page if the request names none.
pub const ORDER_ROWS_DEFAULT: usize = 100;

/// Maximum number of orders that are read under the lock for a page or for one step of a watch. Nothing is
/// applied meanwhile, and each takes about a microsecond.
pub const ORDERS_LOOKED_AT_MAX: usize = 2048;

/// Maximum number of steps for one page. Each step reads a limited number of orders in memory and the part of
/// the history between them. So a rare match needs few calls, and no call takes longer than a second.
pub const LIST_STEPS_MAX: usize = 32;

/// Estimated size of an order, and of each of its fills, for [`LIST_BYTES_MAX`]. Their names have at most 64
/// bytes each.
pub const ORDER_ROW_BYTES: usize = 512;

/// Time to wait until this node has applied a write whose outcome it already has. After that it makes a
/// quorum round. News of a commit takes far less.
pub const APPLIED_WITHIN: Duration = Duration::from_millis(50);

/// Maximum number of orders or reports in a batch. Venues accept as many in one message.
pub const BATCH_ORDERS_MAX: usize = 20;

/// Maximum number of facts in all reports of one call. Each becomes an action of one transaction, whose
/// answers are limited.
pub const REPORTED_FACTS_MAX: usize = 32;

/// Maximum size of a request: a lease name, a holder, and room to grow.
pub const REQUEST_BYTES_MAX: usize = 1024 * 1024;

/// Bytes of a compressed request after which other tasks run. gzip expands them at most a thousandfold, to
/// about one request of the greatest size.
pub const COMPRESSED_PIECE_BYTES: usize = 1024;

/// Maximum number of concurrent calls on a connection. The client queues further calls without an error.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 2048;

/// Maximum number of streaming calls on a connection. They stay open for hours, so half of the calls are
/// reserved for short ones. Further streaming calls are refused.
pub const STREAMING_CALLS_PER_CONNECTION_MAX: usize = 1024;

/// Memory that an open call counts for in the budget for clients: its task, and its two buffers in tonic.
pub const CALL_BYTES: usize = 20 * 1024;

/// Memory that a queued piece of a reply counts for, besides its bytes.
pub const FRAME_BYTES: usize = 256;

/// Bytes and new calls after which a connection pauses, so that the tasks of its calls run. Only those count
/// their memory in the budget for clients.
pub const TURN_BYTES: usize = 32 * 1024;
pub const TURN_CALLS: usize = 32;

/// Maximum number of messages that wait for the watcher of a lease or of the cluster. One is enough, because
/// each shows the newest state.
pub const WATCH_BUFFER: usize = 1;

/// Maximum number of orders that wait for a watcher, so that a burst leaves in few frames.
pub const ORDER_WATCH_BUFFER: usize = 16;

/// Time without an applied entry after which a watch of a lease makes a quorum round. A node that is cut off
/// or removed learns of no change.
pub const WATCH_SILENCE_MAX: Duration = Duration::from_secs(3);

/// Interval between two quorum rounds of a watch of orders, with or without changes. Only a round reports a
/// step of the leader's wall clock.
pub const ORDER_WATCH_ROUND_INTERVAL: Duration = WATCH_SILENCE_MAX;

/// Interval of the messages of a watch with `progress`. Clients are promised 15 s, and the quorum round
/// before a message takes time.
pub const WATCH_PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Pause of a watch for each fill beyond the first 128 of an order that it has sent: a tenth of a second for
/// the largest order. Converting a fill takes a small part of that, so a watcher cannot keep the state locked
/// during a burst of fills.
pub const WATCH_PAUSE_PER_FILL: Duration = Duration::from_micros(10);
pub const WATCH_FILLS_UNPACED: usize = 128;

/// Maximum number of fills of an order in the reply to a write, which can show twenty orders. An order with
/// more is shown without its fills, so that a bot that reports them one by one does not receive all of them
/// each time.
pub const REPLY_FILLS_MAX: usize = 1024;

/// Longest wait for a quorum round that a status call can request.
pub const QUORUM_WAIT_MAX: Duration = Duration::from_secs(3);

/// Keepalive: a connection that does not answer a ping in time is closed.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of the messages that a refusal lists. It counts the others.
pub const REFUSAL_BYTES_MAX: usize = 2 * 1024;

/// Maximum size of the trailers of a call, which carry its refusal. Clients accept 8 KiB by default, and the
/// server or a proxy adds some fields.
pub const TRAILER_BYTES_MAX: usize = 7 * 1024;

/// Maximum size of a history file in a restore. Nodes write no larger one.
pub const HISTORY_FILE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Time in which a leader that cannot reach an exchange opens its circuit breaker again after a reset. It
/// checks every 250 ms.
pub const BREAKER_REOPEN_WAIT: Duration = Duration::from_millis(750);

/// Maximum number of entries in a list of the orders that a kill switch cannot cancel, or of the positions
/// that it leaves.
pub const NOT_CANCELED_LISTED_MAX: usize = 1_000;

/// Maximum number of orders, symbols or assets that one line of a reconciliation report names. It counts the
/// others.
pub const REPORT_NAMES_MAX: usize = 10;

/// Default period of the availability: the 30 days of its objective.
pub(crate) const AVAILABILITY_PERIOD_MS: i64 = 30 * 24 * 3_600_000;

/// Time for which a request for the availability waits for a quorum. It outlasts an election.
pub(crate) const AVAILABILITY_QUORUM_WAIT: Duration = Duration::from_secs(2);

/// Maximum number of problems with one code in a status, and of warnings of one kind about a desk file. A
/// further line counts the others: one change of a large desk can concern thousands of positions.
pub const RISK_NOTES_PER_CODE_MAX: usize = 20;

/// Refused entries into a position are a problem from this number on, if they span this time.
pub const REFUSALS_MIN: u64 = 3;
pub const REFUSALS_SPAN_MS_MIN: u64 = 30_000;

/// Maximum number of rows that the overview or a sample reads under one lock of the state.
pub const ROWS_PER_LOCK_MAX: usize = 64;

/// Maximum number of pairs of an account and a quote asset in a sample for charts. Beyond it the least used
/// assets have no series.
pub const SAMPLE_ROWS_MAX: usize = 512;

/// Maximum number of quote assets in one reply with series. The most used ones come first.
pub const SERIES_ASSETS_MAX: usize = 16;

/// Time from the start of a new strategy's first bot in which a missing standby is not notified: enough to
/// install a second machine.
pub(crate) const FIRST_STANDBY_GRACE_MS: u64 = 15 * 60 * 1_000;

/// Time for which an amendment waits for its outcome if the request names none. It outlasts the default
/// window of an order.
pub const AMEND_WAIT_DEFAULT: Duration = Duration::from_secs(3);

/// Longest wait for the outcome of an amendment that a request can name. The clients end a call after 12 s.
pub const AMEND_WAIT_MAX: Duration = Duration::from_secs(10);

/// Orders that one write of a lease's state can claim.
pub const CLAIMED_ORDERS_MAX: usize = 1024;

/// Share of its limit from which the size of the leases' state is a problem.
pub const STATE_WARNING_PERCENT: usize = 80;

/// Time for which the report of a holder waits for a request to hand its lease over.
pub const REPORT_WAIT: Duration = Duration::from_secs(2);

/// Interval at which such a report looks for the request. It delays a hand-over by at most this much.
pub const HAND_OVER_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time after which a bot's machine that does not reach the exchange is a problem.
pub const CUT_OFF_MS: u64 = 15_000;

/// Number of entries in a page of the journal. A fill has three rows, so a page has about a megabyte.
pub const JOURNAL_PAGE_ENTRIES: usize = 2000;

/// Longest wait for an exchange's names of the assets in a new desk. It is well within a client's deadline.
pub const ASSET_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for which the holder of an election can lack a standby before that is a problem.
pub const SERVICE_STANDBY_GRACE_MS: u64 = 30_000;

/// Maximum number of positions in the view of a bot. With those that it has dropped they must fit one value
/// of the state of its lease.
pub const VIEW_POSITIONS_MAX: usize = 200;

/// Length to which the fault in a view is cut.
pub const VIEW_FAULT_CHARS_MAX: usize = 300;
