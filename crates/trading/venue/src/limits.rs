//! All timeouts, connection counts and size limits of this crate, with the reason for each value.
//!
//! None can be configured. An order or a cancel that reaches its timeout has an unknown outcome and is not
//! sent again; queries are retried.

use std::time::Duration;

/// Timeout for opening a connection. After it, most orders would be too old.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time after which the next IP address of a host is tried beside one that is silent.
pub const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// Time after which the next URL is tried beside one that is silent. It covers DNS, TCP and TLS.
pub const NEXT_URL_DELAY: Duration = Duration::from_millis(750);

/// Maximum size of a proxy's answer to `CONNECT`: a status line and a few headers.
pub const PROXY_REPLY_BYTES_MAX: usize = 8 << 10;

/// Timeout for an order. Binance waits up to 10 s for its engine and then reports a timeout; the rest is for
/// the network.
pub const CHANGE_TIMEOUT: Duration = Duration::from_secs(11);

/// Timeout for a cancel. A cancel may be sent again, so a lost one must not block its connection for as long
/// as an order does.
pub const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);

/// Longest silence before and within the answer to a query. It is short because callers repeat queries.
pub const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for an answer to a query that keeps arriving: 200,000 open orders at 10 Mbit/s.
pub const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// Timeout for the query of the exchange's time. A slower answer is too inexact for the window of an order.
pub const CLOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Retries of a query without an answer. The first waits for [`READ_RETRY_PAUSE`], the next ones for longer.
pub const READ_RETRIES: usize = 3;
pub const READ_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Connections for new orders. Each order occupies one until its answer arrives.
pub const ORDER_CONNECTIONS: usize = 32;

/// Connections reserved for cancels, so that orders with lost answers never block a cancel. As many as for
/// orders, because a market maker cancels nearly all of them: 320 a second at a round trip of 100 ms.
pub const CANCEL_CONNECTIONS: usize = ORDER_CONNECTIONS;

/// Connections for queries.
pub const READ_CONNECTIONS: usize = 16;

/// Idle connections are not reused after this time. Servers and middleboxes close connections that were
/// silent for about a minute, and a request on such a connection might be lost.
pub const IDLE_MAX: Duration = Duration::from_secs(30);

/// Idle time after which a connection for orders or cancels carries the next clock query, so that it stays
/// open.
pub const KEEP_ALIVE_AFTER: Duration = Duration::from_secs(12);

/// Minimum time between two event connections that a standby opens for one account. Binance allows an address
/// 300 in 5 minutes. On futures a standby posts the listen key at this interval instead.
pub const STANDBY_CONNECT_INTERVAL: Duration = Duration::from_secs(120);

/// Rows in a page of orders or trades: the most that Binance returns at once.
pub const PAGE_ROWS: usize = 1_000;

/// Histories of a wallet that are read at once. The other connections for queries stay free for trading.
pub const WALLET_READS_MAX: usize = 6;

/// Symbols in one price query. For more, the adapter queries all prices, because a request URL is limited to
/// some kilobytes.
pub const SYMBOLS_NAMED_MAX: usize = 100;

/// Pages of one list. An exchange that returns more, or repeats a page, does not follow its documentation.
pub const PAGES_MAX: usize = 100;

/// Symbols whose mark prices are queried one by one. The query of all weighs as much as ten, and is some
/// hundred times larger.
pub const MARK_PRICE_QUERIES_MAX: usize = 4;

/// Silence after which an event connection of Binance Spot is dead: it pings every 20 s.
pub const EVENTS_SILENCE_MAX: Duration = Duration::from_secs(50);

/// Silence after which an event connection of Binance's futures is dead: it pings every 3 minutes.
pub const FUTURES_EVENTS_SILENCE_MAX: Duration = Duration::from_secs(240);

/// Interval at which a listen key is renewed: a third of its lifetime.
pub const LISTEN_KEY_INTERVAL: Duration = Duration::from_secs(20 * 60);

/// Age up to which a stream connects with a listen key before the exchange has confirmed it: two thirds of
/// its lifetime.
pub const LISTEN_KEY_AGE_MAX: Duration = Duration::from_secs(40 * 60);

/// Pause before a failed renewal of a listen key is repeated, and the number of attempts. They end before the
/// key expires.
pub const LISTEN_KEY_RETRY_PAUSE: Duration = Duration::from_secs(60);
pub const LISTEN_KEY_ATTEMPTS: usize = 30;

/// Age from which the time in a cursor of trades is moved although there was no trade. Each new cursor is a
/// log entry.
pub const CURSOR_AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Maximum size of an event. An order event takes 1 KiB, an event with balances a few.
pub const EVENT_BYTES_MAX: usize = 256 << 10;

/// Size of one read of an event stream. The WebSocket library fills that much with zeros before each read,
/// also one that finds nothing. A larger event takes several reads.
pub const EVENT_READ_BYTES: usize = 8 << 10;

/// Balance events that wait for a slow exchange port. Beyond them it reads the balances instead.
pub const BALANCE_EVENTS_QUEUED_MAX: usize = 256;

/// Maximum size of the answer to an order or a cancel. A thousand fills take some 150 KiB.
pub const REPLY_BYTES_MAX: usize = 8 << 20;

/// Maximum size of the answer to a query. 200,000 open orders take some 120 MiB.
pub const DOWNLOAD_BYTES_MAX: usize = 192 << 20;

/// Count of orders from which an account's order limits are queried. Binance's lowest limit is 50.
pub const BUSY_ORDER_COUNT: u32 = 10;

/// One part in this many of an account's order limit is kept for exits and stops.
pub const ORDER_RESERVE_PARTS: u32 = 10;

/// Lifetime of an account's order limit that was queried. The exchange may raise it without notice.
pub const ORDER_LIMIT_AGE_MAX: Duration = Duration::from_secs(3_600);

/// Lifetime of a clock measurement, from the last answer that agreed with it. Cancels use an older one too.
pub const CLOCK_AGE_MAX: Duration = Duration::from_secs(300);

/// Latest time that an exchange can report, in milliseconds since 1970: the end of the year 9999. Sums of
/// such times cannot overflow.
pub const EXCHANGE_TIME_MS_MAX: i64 = 253_402_300_799_999;

/// Maximum drift between two clocks, in parts per million. Quartz clocks stay below 100.
pub const CLOCK_DRIFT_PPM: u64 = 200;

/// Number of characters that a message shows of a row that cannot be read. A row of Binance has about 600.
pub const SHOWN_ROW_CHARS_MAX: usize = 800;
