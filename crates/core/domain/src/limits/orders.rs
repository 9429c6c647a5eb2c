//! Limits of one order, its reports and its fills.

/// Maximum number of digits of a quantity or price, and of its decimal places. Blockchains use 18 decimal
/// places. A sum has 28 digits, so that 10^8 of the largest numbers can be added before the last digits are
/// rounded.
pub const DECIMAL_DIGITS_MAX: usize = 20;
pub const DECIMAL_SCALE_MAX: usize = 18;

/// Maximum length of the name of a venue, account, strategy, symbol or order, in bytes. The longest symbols
/// and trade ids of venues have some 40.
pub const NAME_BYTES_MAX: usize = 64;

/// Maximum length of a text from a venue, in bytes: a code, a message, the reason of an expiry. Longer texts
/// are truncated, because a report must never fail.
pub const REPORT_TEXT_BYTES_MAX: usize = 256;

/// Maximum number of trades in one report. A venue's answer with more trades is split into several reports.
pub const TRADES_PER_REPORT_MAX: usize = 128;

/// Maximum number of fills kept for an order. A large order that rests for a day makes some thousand, and
/// 10,000 with the longest names still fit the 4 MiB that gRPC clients accept. An order with more is
/// quarantined, and only their quantity is kept.
pub const FILLS_PER_ORDER_MAX: usize = 10_000;

/// The same limit below the feature level [`MANY_FILLS`](crate::level::MANY_FILLS).
pub const FILLS_PER_ORDER_MAX_BEFORE: usize = 1024;

/// Time after its window in which an order that the cluster sent can still appear at the venue: 10 s in the
/// matching engine, 10 s of read lag, and 2 s for a second query. An operator cannot declare the order absent
/// earlier.
pub const ABSENCE_DELAY_MS: u64 = 22_000;

/// Maximum number of venue order ids kept for one order. A second one is already a contradiction; some more
/// help to resolve it.
pub const VENUE_ORDER_IDS_MAX: usize = 8;

/// Maximum number of cancels kept for an order; older ones are dropped. A further cancel is never refused,
/// because it reduces risk.
pub const CANCELS_PER_ORDER_MAX: usize = 16;

/// Memory of an order without its texts, options, fills and cancels: a dozen shared texts of the intent, two
/// sets of evidence, and entries in maps. It decides where history files are sealed, and must therefore not
/// change while nodes of two builds run.
pub const ORDER_BYTES: usize = 1536;

/// Memory of a fill without its texts: its row, a map that is two thirds full, and the headers of three
/// shared texts.
pub const FILL_BYTES: usize = 320;

/// Memory of a cancel without its texts: the authorisation and an entry in both sets of evidence.
pub const CANCEL_BYTES: usize = 256;

/// Maximum number of orders in one adoption. Their ids must fit its audit record, and Binance takes as many
/// open orders in a symbol.
pub const ADOPTED_ORDERS_MAX: usize = 200;
