//! All timeouts and limits of the port, with the reason for each value. None can be configured.

use std::time::Duration;

/// Longest time for which a request waits for a leader or for reconciliation. A failover takes about a
/// second.
pub(crate) const RETRY_TIME_MAX: Duration = Duration::from_secs(5);

/// Time after which every request is answered, or given up. ccxt waits for 10 s.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);

/// Time for which the cluster holds an order that it cannot authorise yet. It outlasts the last attempt, and
/// ends before the cluster forgets the request ids of the attempts.
pub(crate) const HOLD_MS: u64 = 15_000;

/// Pause before an order is repeated while its account is being reconciled.
pub(crate) const RECONCILIATION_PAUSE: Duration = Duration::from_millis(50);

/// Pause before the cancel of a stop is repeated while the circuit breaker is open. Each attempt is logged.
pub(crate) const KEPT_STOP_PAUSE: Duration = Duration::from_secs(1);

/// Wait for the event of an order whose request has failed with an unknown outcome. The proof that it was not
/// placed takes much longer, and a bot with one loop manages no other position until it has its answer.
pub(crate) const UNKNOWN_ORDER_WAIT: Duration = Duration::from_secs(1);

/// Time after which an awaited order is read from the log: the node of the watch may hang.
pub(crate) const ORDER_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which a restored order is read while its cancel is pending. No watch has it.
pub(crate) const RESTORED_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Pause of the work in the background: between two reads of the circuit breaker, and after a failure.
pub(crate) const BACKGROUND_PAUSE: Duration = Duration::from_secs(1);

/// Timeout of a request that only tests the route to the exchange.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for which an exit waits for the state files to be saved. An entry waits until its retry deadline.
pub(crate) const EXIT_SAVE_WAIT: Duration = Duration::from_millis(250);

/// Time for which Freqtrade's stop waits for the proof that its position is gone. Without the proof it is
/// placed.
pub(crate) const POSITION_WAIT: Duration = Duration::from_secs(1);

/// Time for which an exit waits for the price of its safety stop. Without the price it goes alone.
pub(crate) const SAFETY_PRICE_WAIT: Duration = Duration::from_millis(100);

/// Time for which a read waits for the desk's present rules and settings. A failover takes about as long.
pub(crate) const DESK_WAIT: Duration = Duration::from_secs(1);

/// Interval at which the port of a futures account reads which symbols its strategy owns.
pub(crate) const DESK_INTERVAL: Duration = Duration::from_secs(5);

/// Time to read the desk and the open orders after a grant. A holder that cannot start must let its standby
/// try.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Binance's default and maximum of `recvWindow`, and how far a timestamp may be ahead of the clock.
pub(crate) const WINDOW_MS_DEFAULT: i64 = 5_000;
pub(crate) const WINDOW_MS_MAX: i64 = 60_000;
pub(crate) const AHEAD_MS_MAX: i64 = 1_000;

/// Characters of an API key, a secret and a listen key, as at Binance.
pub(crate) const KEY_CHARS: usize = 64;

/// Size of a query string, a body or a WebSocket request. An order takes 400 bytes.
pub(crate) const REQUEST_BYTES_MAX: usize = 16 << 10;

/// Size of a WebSocket message that is still read and refused. A larger one closes the connection.
pub(crate) const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// Size of one read of a bot's WebSocket. The library fills that much with zeros before each read, and tries
/// one after each event that it sends.
pub(crate) const SOCKET_READ_BYTES: usize = 4 << 10;

/// Open connections. A market stream takes two descriptors, and the renewals need some of the usual 1,024.
pub(crate) const CONNECTIONS_MAX: usize = 256;

/// Time after which a connection without a request is closed. Clients drop theirs much earlier.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(600);

/// Unanswered requests on one WebSocket connection. Further ones are not read.
pub(crate) const SOCKET_REQUESTS_MAX: usize = 256;

/// Messages of a market stream that are written to the bot at once, if so many have arrived. It saves a
/// system call for each.
pub(crate) const MARKET_BATCH_MAX: usize = 64;

/// Orders that have no answer yet; a list counts with its three ids. Binance takes 100 in 10 s.
pub(crate) const PLACEMENTS_MAX: usize = 1_024;

/// Keys of orders that are canceled if they appear. Each needs a node that has failed during the order.
pub(crate) const DISOWNED_MAX: usize = 1_024;

/// Closed orders in memory, about 1 KiB each. Older ones are read from the log.
pub(crate) const CLOSED_KEPT_MAX: usize = 10_000;

/// The newest orders of a symbol that a list or a query by client order id searches in the log.
pub(crate) const SEARCHED_ORDERS_MAX: usize = 10_000;

/// Pages of the log that a query by an unknown id searches for adopted orders. It bounds the cost of a query
/// for an order that does not exist.
pub(crate) const ADOPTED_PAGES_MAX: usize = 10;

/// Difference between the clocks of the exchange, the leader and this machine that a search by time allows
/// for.
pub(crate) const CLOCK_DIFFERENCE_MS_MAX: i64 = 60_000;

/// Events that wait for a bot that is slow or disconnected, about 700 bytes each.
pub(crate) const EVENTS_QUEUED_MAX: usize = 16_384;

/// Binance's default and maximum of the rows in a list. The maximum is also the size of a page of the log.
pub(crate) const ROWS_DEFAULT: u64 = 500;
pub(crate) const ROWS_MAX: u32 = 1_000;

/// Characters of a bot's text that a message repeats.
pub(crate) const QUOTED_CHARS_MAX: usize = 80;

/// Pause after a 429 or 418 without `Retry-After`, and the longest pause: that of Binance's longest ban.
pub(crate) const PAUSE_DEFAULT: Duration = Duration::from_secs(60);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(3 * 24 * 3_600);

/// Request weight of the address at which market data pauses, of Binance's 6,000 a minute on Spot and 2,400
/// on futures. A node at the same address needs the rest.
pub(crate) const SPOT_PUBLIC_WEIGHT_MAX: u32 = 4_500;
pub(crate) const USDM_PUBLIC_WEIGHT_MAX: u32 = 1_800;

/// Time that a list of forced orders covers if the request names no start: 7 days, as at Binance.
pub(crate) const FORCED_ORDERS_SPAN_MS: i64 = 7 * 24 * 3_600_000;

/// Binance's maximum of new orders or amendments, and of cancels, in one batch on futures.
pub(crate) const BATCH_ORDERS_MAX: usize = 5;
pub(crate) const BATCH_CANCELS_MAX: usize = 10;
