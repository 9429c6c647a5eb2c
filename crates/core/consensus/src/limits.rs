//! Every limit and timeout of this crate, with its reason.
//!
//! The other files of this crate apply them. A client that meets a limit gets *overloaded* or *too large*,
//! and its command was not executed. After a timeout it gets *no quorum*, or *unknown* if the command may
//! have been executed.

use std::time::Duration;

/// Maximum commands in one log entry. Applying them takes about 2 ms, a small part of a heartbeat.
pub const BATCH_COMMANDS_MAX: usize = 2048;

/// Maximum encoded bytes of the commands in one log entry, well below the log's own limit for a payload.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// Log entries that the leader has proposed and not yet seen applied. Two keep the pipeline full; more would
/// only split the same commands over more syncs.
pub const ENTRIES_IN_FLIGHT_MAX: usize = 2;

/// Commands that entered at this node and have no answer yet. Beyond this a proposal is refused as overload.
pub const COMMANDS_WAITING_MAX: usize = 65_536;

/// Bytes of the large requests among them. A renewal queues behind that much, so it is only enough to keep
/// the leader busy. Further large requests wait for room, as long as for a leader.
pub const COMMANDS_WAITING_BYTES_MAX: usize = 8 * BATCH_BYTES_MAX;

/// Size up to which a request never waits for that room. A renewal fits, and orders of any size pass too.
pub const SMALL_REQUEST_BYTES_MAX: usize = 2 * 1024;

/// Submissions in the queue for a leader's next entry.
pub const SUBMISSIONS_WAITING_MAX: usize = 4096;

/// Bytes of the commands in that queue: 64 full entries, about a second of a leader's work.
pub const SUBMISSIONS_WAITING_BYTES_MAX: usize = 64 * BATCH_BYTES_MAX;

/// Authorised orders and cancels that the controller has not taken yet. It takes them at once; if it does
/// not, proposals wait.
pub const AUTHORIZED_WAITING_MAX: usize = 4096;

/// How long a command without room in the deduplication table waits before it is refused as overload. A desk
/// that writes more than 100,000 times a second for ten seconds is slowed down; one that writes twice as much
/// is refused. The wait is so short that most of [`LEADER_WAIT`] is left for a change of leader.
pub const ROOM_WAIT: Duration = Duration::from_secs(1);

/// Pause between two checks for room in the deduplication table.
pub const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Quorum rounds for reads in flight at a time. Each serves every read that waited when it began.
pub const READ_ROUNDS_MAX: usize = 2;

/// Quorum rounds sent to one voter before it has answered the first of them. Of the rounds after these only
/// the newest is sent, which stands for all.
pub const CONFIRMS_UNANSWERED_MAX: usize = 2;

/// Reads waiting for a quorum round.
pub const READS_WAITING_MAX: usize = 16_384;

/// How long a request that was certainly not executed waits for a leader: about two slow elections. A node
/// that has reached no leader for this time refuses new requests at once.
pub const LEADER_WAIT: Duration = Duration::from_secs(3);

/// How long the log may take for an operator's act that restricts trading before all trading at this node
/// stops: longer than an election, so that an act under a quorum stops nothing else.
pub const ACT_WAIT: Duration = Duration::from_secs(1);

/// How long a command that may have been executed is followed up before its outcome is reported as unknown.
/// By then its `valid_until` has passed too, unless the log's clock stood still.
pub const OUTCOME_WAIT: Duration = Duration::from_millis(domain::limits::VALID_MS);

/// How long a member may take to describe itself. After that it counts as silent, and no change relies on it.
pub const DESCRIBE_WAIT: Duration = Duration::from_secs(1);

/// How long an empty node refuses to initialise a cluster after another one has called it as a member. Every
/// member calls once in [`SURVEY_INTERVAL`].
pub const CLAIM_TIMEOUT: Duration = SURVEY_INTERVAL.saturating_mul(2);

/// Time for a member's status, beyond its quorum round. After that a diagnosis reports it as silent.
pub const STATUS_WAIT: Duration = Duration::from_millis(500);

/// Pause before a command is offered again to a leader that refused it or whose connection broke.
pub const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Pause before a stream to a peer is opened again.
pub const REOPEN_PAUSE: Duration = Duration::from_millis(50);

/// Heartbeat intervals without a message after which a follower suspects its leader.
pub const SILENT_HEARTBEATS_MAX: u32 = 6;

/// Interval at which a follower that suspects its leader asks the other voters.
pub const SUSPICION_INTERVAL: Duration = Duration::from_millis(10);

/// First pause between two probes of a leader whose stream has ended. It doubles until the leader is heard
/// again.
pub const PROBE_PAUSE_MIN: Duration = Duration::from_millis(1);

/// Time limit for a new connection to a peer.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A link without an answer to a ping for this long is broken: a frozen peer must not hold a stream for ever.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Requests on one connection that a peer has canceled before this node handled them. Beyond this the
/// connection is closed as an attack. A node that was frozen for ten seconds finds some 200 canceled
/// heartbeats.
pub const RESET_STREAMS_MAX: usize = 2000;

/// Largest message between peers: one replicated batch of entries, each at most one payload of the log, or
/// the answers to one batch of commands.
pub const PEER_MESSAGE_BYTES_MAX: usize = 96 * 1024 * 1024;

/// Maximum bytes of the values in the answers to one forwarded batch. Only a single client's commands may
/// exceed it.
pub const BATCH_ANSWER_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Entries in one message to a follower.
pub const REPLICATION_ENTRIES_MAX: u64 = 512;

/// Bytes of those entries, so that a heartbeat never waits long behind one message.
pub const REPLICATION_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Time for which a commit waits for the next entries to a follower, unless a client there waits for it.
pub const COMMIT_NEWS_DELAY: Duration = Duration::from_millis(1);

/// Pause between two messages with entries, or two quorum rounds, to a follower that a majority did not need
/// last time. It is the longest delay of a request if the faster follower stalls.
pub const SPARE_FOLLOWER_PAUSE: Duration = Duration::from_millis(2);

/// Both of these last until this long after the last message while nobody needs the next one. A longer pause
/// would save little more, and leave more acknowledged writes on only a majority of the nodes.
pub const LONG_FOLLOWER_PAUSE: Duration = Duration::from_millis(10);

/// Time after which a commit or a quorum round is late, and ends that long pause. The timers of the runtime
/// are no finer.
pub const MAJORITY_LATE_AFTER: Duration = Duration::from_millis(1);

/// Bytes of log read at once to be applied.
pub const APPLY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bytes of events that wait to be handed out on this node. Another thread takes them within milliseconds.
/// Beyond this limit that thread is stuck, and listeners lose the events.
pub const JOURNAL_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A snapshot install may take this long. It must exceed the worst install: a sender that gives up earlier
/// makes the receiver queue one install behind another.
pub const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(120);

/// Number of consecutive node ids whose snapshot intervals all differ.
pub const SNAPSHOT_TURNS: u64 = 8;

/// Each turn shortens the snapshot interval by the setting divided by this. By default that is 390 entries:
/// about two seconds at 200 orders a second.
pub const SNAPSHOT_STAGGER_DIVISOR: u64 = 128;

/// Size of one piece of a history file on its way to a peer.
pub const HISTORY_PIECE_BYTES: usize = 256 * 1024;

/// How long this node waits for the next piece of a history file from a peer.
pub const HISTORY_PIECE_TIMEOUT: Duration = Duration::from_secs(10);

/// Size of one piece of a snapshot on its way to a backup. A client of gRPC accepts messages of 4 MiB.
pub const BACKUP_PIECE_BYTES: usize = 256 * 1024;

/// Bytes of log entries in one message to a backup. A single entry can be longer.
pub const BACKUP_LOG_BYTES: usize = 1024 * 1024;

/// How long a restored cluster may take to elect its first leader. Only its initial members are needed.
pub const RESTORE_ELECTION_WAIT: Duration = Duration::from_secs(10);

/// Pause between two attempts to fetch missing history files, doubled while no peer gives any.
pub const HISTORY_PAUSE_MIN: Duration = Duration::from_secs(1);
pub const HISTORY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Pause from which the missing files count as lost. It is reached after half a minute without any of them.
pub const HISTORY_PAUSE_WHEN_LOST: Duration = Duration::from_secs(16);

/// Sealed history files that may be queued for this node's turn to write: 8 MiB each, by the size that
/// records count for. Beyond this, as when a node catches up, apply waits until they are written.
pub const HISTORY_FILES_UNWRITTEN_MAX: usize = 4;

/// Time by which a node's turn to write and index history files precedes the update of its state store. It is
/// half of the least time between two nodes' updates ([`STATE_WRITE_STAGGER`]), so that the work meets none.
pub const HISTORY_TURN_LEAD: Duration = Duration::from_millis(70);

/// Files of closed orders that were sealed here and not yet indexed, and whose orders are kept in memory: 8
/// MiB each, by the size that orders count for. Beyond this, queries of the history fail until the oldest
/// files are indexed.
pub const ARCHIVE_FILES_AT_HAND_MAX: usize = 16;

/// Bytes of history that are read for one page, which also limits the size of a page.
pub const ARCHIVE_PAGE_BYTES_MAX: usize = 1024 * 1024;

/// Files that are read whole to find the changes after a serial, or for one page of the audit history: up to
/// 65,536 records.
pub const ARCHIVE_FILES_AFTER_MAX: usize = 16;

/// Number of history files whose exact span of journal entries is remembered. A full cache is emptied, which
/// makes the next export of an old day read each of its files once more.
pub const JOURNAL_SPANS_CACHED_MAX: usize = 4096;

/// Number of journal entries in the newest history files that stay in memory once they were read. If a
/// quarter of an hour has more fills, the verification reads the others once for each symbol.
pub const JOURNAL_ENTRIES_CACHED_MAX: usize = 32_768;

/// Orders that are read to find the one for a key: orders that were denied under the key came before it.
pub const ARCHIVE_KEY_ORDERS_MAX: usize = 16;

/// Pause before the history index is tried again, after the index or a file could not be used.
pub const INDEX_PAUSE: Duration = Duration::from_secs(5);

/// Interval between two updates of the state store. A restart applies what was applied since the last one,
/// and up to another second after a kill, because the store flushes that often. At full load, applying one
/// second of entries takes less than a second.
pub const STATE_WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// Time between the updates of two nodes with consecutive ids. As the golden section of
/// [`STATE_WRITE_INTERVAL`], it keeps five such nodes more than 140 ms apart.
pub const STATE_WRITE_STAGGER: Duration = Duration::from_millis(382);

/// Changed rows in one interval above which the state store lags. Writing this number was measured to take
/// 0.1 to 0.15 s of CPU time, 5 ms of it on the thread of Raft.
pub const STATE_ROWS_PER_WRITE_MAX: u64 = 8192;

/// Entries without a changed row, mostly idle ticks, after which the state store gets the new log position.
/// Applying them again takes no noticeable time.
pub const STATE_ENTRIES_BEHIND_MAX: u64 = 1024;

/// Rows of the state that are encoded and written at a time. A million at once would take some 300 MB.
pub const STATE_ROWS_PER_PART_MAX: usize = 16_384;

/// Bytes of the rows that are encoded and written at a time. sled copies them several times.
pub const STATE_BYTES_PER_PART_MAX: usize = 4 * 1024 * 1024;

/// Minimum time between two writes of the whole state, which can be over a million rows.
pub const STATE_REBUILD_INTERVAL: Duration = Duration::from_secs(60);

/// Assumed speed of such a write: half of that which was measured for [`STATE_ROWS_PER_WRITE_MAX`].
pub const STATE_REBUILD_ROWS_PER_SECOND: u64 = 32_768;

/// Rows above which a node that stops does not write its whole state: that would take more than a second of
/// CPU time, which may be scarce.
pub const STATE_ROWS_LAST_MAX: usize = domain::limits::TOUCHED_ROWS_MAX;

/// How long a node that stops waits for its state store. After that the store stays behind, and the next
/// start applies more of the log.
pub const STATE_FINISH_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest time between two entries of a leader.
pub const TICK_IDLE: Duration = Duration::from_millis(980);

/// Longest time for which a leader waits for a confirmation by a majority before it ticks, while there is a
/// key with an expiry.
pub const TICK_LEASES: Duration = Duration::from_millis(200);

/// How long a leader that stops waits for the commit of its last tick. Without a quorum it would wait in
/// vain, and delay its stop.
pub const LAST_TICK_WAIT: Duration = Duration::from_millis(200);

// A tick that comes on time must not count as an outage.
const _: () = assert!(TICK_IDLE.as_millis() < domain::limits::PAUSE_MS_MAX as u128);

/// How often the leader compares its wall clock with the one in the log.
pub const WALL_CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Drift of the wall clock in the log at which the leader corrects it. A quartz that is off by 50 ppm reaches
/// it in 83 minutes.
pub const WALL_CLOCK_DRIFT_MS_MAX: u64 = 250;

/// Pause that ends a series of refused orders. A bot on candles of five minutes tries again within it.
pub const REFUSAL_PAUSE_MS_MAX: u64 = 15 * 60_000;

/// Such series that a leader follows at a time.
pub const REFUSAL_SERIES_MAX: usize = 256;

/// Entries, and time of activity, between two checkpoints.
pub const CHECKPOINT_ENTRIES: u64 = 10_000;
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// A voter is down if it has acknowledged no entry that is younger than this. An idle leader proposes an
/// entry each [`TICK_IDLE`].
pub const VOTER_SILENT_MAX: Duration = Duration::from_secs(3);

/// How long a new leader reports nothing about the voters: their first acknowledgements are on their way.
pub const VOTERS_SETTLE: Duration = Duration::from_millis(500);

/// Pause between two checks of the voters.
pub const VOTERS_LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Pause between two attempts to write a snapshot for which the disk has no room.
pub const SNAPSHOT_ROOM_INTERVAL: Duration = Duration::from_secs(5);

/// Pause between two requests to the other members for what they know of this node's past.
pub const PAST_INTERVAL: Duration = Duration::from_secs(5);

/// Pause between two requests to the other members about their clocks and disks.
pub const SURVEY_INTERVAL: Duration = Duration::from_secs(5);

/// Wall clocks that differ by more are not set by a time service.
pub const CLOCK_DIFFERENCE_MAX_MS: u64 = 250;

/// Timeout of a member's answer if it must first try its routes and keys. A probe of an exchange fails after
/// 2 s.
pub const VERIFY_WAIT: Duration = Duration::from_secs(3);

/// Time for a new leader to take over in a planned hand-over before the next follower is tried.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a leader that hands over waits for the exchange's answers to the orders that it has sent.
pub const HAND_OVER_ANSWER_WAIT: Duration = Duration::from_secs(1);

/// How long its successor holds back orders whose account or symbol it has not opened yet. Both waits end
/// within [`LEADER_WAIT`], so that such an order is refused for its trading block, and not for lack of a
/// leader.
pub const HAND_OVER_OPENING_WAIT: Duration = Duration::from_millis(1800);

const _: () =
    assert!(HAND_OVER_ANSWER_WAIT.as_millis() + HAND_OVER_OPENING_WAIT.as_millis() < LEADER_WAIT.as_millis());

/// Time for which a node that was handed leadership keeps it, however slow it is: each hand-over delays all
/// clients.
pub const HAND_OVER_COOLDOWN: Duration = Duration::from_secs(60);

/// Commit time from which a leader is slow, in heartbeat intervals. These grow with the distance between the
/// nodes.
pub const SLOW_COMMIT_HEARTBEATS: u32 = 2;

/// How long a leader must be slow before it hands over, or is named in the status. Each follower has measured
/// its own times by then.
pub const SLOW_FOR: Duration = Duration::from_secs(6);

/// Factor by which a follower must be faster than a slow leader to get leadership.
pub const SLOW_FACTOR: u32 = 4;

/// Pause between two measurements of a slow leader.
pub const SLOW_INTERVAL: Duration = Duration::from_secs(1);

/// Pause between two checks that the log writer and apply make progress.
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Time without a finished write after which the disk counts as hung: the node does not lead any more.
pub const DISK_STALL_MAX: Duration = Duration::from_secs(2);

/// Time without a finished write after which the node ends its process, so that its supervisor and its
/// clients notice.
pub const DISK_STALL_FATAL: Duration = Duration::from_secs(60);

/// Time without a newly applied entry after which a node serves no requests. An idle leader commits one each
/// [`TICK_IDLE`].
pub const COMMIT_PAUSE_MAX: Duration = Duration::from_secs(3);

/// Interval at which a node tells the others of its standbys, while it has any.
pub const STANDBY_GOSSIP_INTERVAL: Duration = Duration::from_secs(1);

/// Time after its last sign of life for which a standby is listed. Our clients give one every 2 s.
pub const STANDBY_TIMEOUT: Duration = Duration::from_secs(6);

/// Standbys of all leases that a node lists, and holders whose reports it keeps.
pub const STANDBYS_MAX: usize = 4096;

/// Length of the name under which a standby is listed. A longer holder is cut.
pub const STANDBY_NAME_BYTES_MAX: usize = 256;

/// Length of a text with which a standby or a holder describes its condition. A longer one is cut.
pub const STANDBY_TEXT_BYTES_MAX: usize = 512;

/// Length of the fingerprint of a bot's configuration and code. A longer one is cut.
pub const FINGERPRINT_BYTES_MAX: usize = 64;

/// Pause between two attempts to fill the gaps in a node's samples from the other members, and the wait for
/// each of them.
pub const SAMPLE_FETCH_INTERVAL: Duration = Duration::from_secs(15);
pub const SAMPLE_FETCH_WAIT: Duration = Duration::from_secs(5);

/// Maximum size of the samples in one answer to another member. The rest follows with its next attempt.
pub const SAMPLE_FETCH_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of the file in which a node keeps its samples for charts. Beyond it the finest steps are left
/// out.
pub const SAMPLE_FILE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum number of unanswered orders whose latency a node measures. Beyond it the oldest is not counted.
pub const TIMED_ORDERS_MAX: usize = 16_384;

/// How long there may be entries to apply without progress, while the process runs and installs no snapshot.
/// After that, apply is stuck and the node ends itself.
pub const APPLY_STUCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause between two checks whether the desk's trading day has begun: daily limits are reset within this
/// time.
pub const DAY_LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of orders whose trace a node remembers, some 5 MB. Closed ones count too, because fills can
/// follow the status.
pub const TRACED_ORDERS_MAX: usize = 65_536;

/// Memory that a busy node needs beside its state: for recent log entries, queues, and the cache of the state
/// store.
pub const MEMORY_BASE_BYTES: usize = 512 * 1024 * 1024;

/// Memory that a node needs for each byte of the capacity of the state. With the three shares below the state
/// can be half as large again, and a node has held up to 3.3 times its state while snapshots were written and
/// installed.
pub const MEMORY_PER_STATE_BYTE: usize = 5;

/// The capacity is at least one of so many parts of a node's memory, so that a small node under little load
/// keeps working.
pub const CAPACITY_PARTS_MAX: usize = 16;

/// Writes in flight, exits and deduplication entries can each exceed the capacity by one of so many parts of
/// it.
pub const IN_FLIGHT_PARTS: usize = 8;
pub const EXIT_PARTS: usize = 4;
pub const OUTCOME_PARTS: usize = 4;

/// One part in this many of the capacity is the room for imports and drills while the memory is full. It is
/// half of the room for exits, of which it is a part.
pub const OPERATOR_PARTS: usize = 2 * EXIT_PARTS;

/// One part in this many of `log.reserve` is the room for exits while disk space is short. The rest is for
/// the log and the next snapshot.
pub const DISK_EXIT_PARTS: usize = 4;

/// During a shortage, a bot's exits can take as much of their headroom as is left free, and its state
/// so many times as much.
pub const STATE_ROOM_FACTOR: usize = 2;

/// The same factor for a bot's stops. It is the larger one, so that a bot's saves leave room for its next
/// stop.
pub const STOP_ROOM_FACTOR: usize = 4;

/// Time without a leader after which a node that leads last stands for election. The others have had several
/// turns by then.
pub const LAST_RESORT_DELAY: Duration = Duration::from_secs(5);
