//! Connects Tenure to exchanges: one trait, [`Exchange`], and one adapter for each exchange.
//!
//! The controller calls an adapter, which sends what it is given and reports the exchange's answer. An
//! adapter never decides whether an order may be sent, and never sends a request that changes something
//! twice. If the answer is lost, the outcome is [`Outcome::Unknown`], and [`Queries::resolve`] queries the
//! exchange for the order.
//!
//! Read in this order: [`adapter`] (the choice of an adapter, and one exchange without an account),
//! [`exchange`] (the trait and its results), [`queries`] (reads for reconciliation), [`settings`] (leverage
//! and modes of a futures account), [`relay`] (reads for bots), [`connect`] and [`clock`] (connections, which
//! the caller passes in, and the exchange's time), [`breaker`] (which requests may leave), [`routes`] and
//! [`proxy`] (fallback URLs, tunnels), `pool` (connections that never resend), `binance` (Binance Spot and
//! USD-M futures), [`credentials`] (API keys), [`limits`].
//!
//! # How other exchanges fit the trait
//!
//! Each of these exchanges breaks an assumption that holds for Binance. The trait leaves the solution to the
//! adapter:
//!
//! | exchange | difference | solution in the adapter |
//! |---|---|---|
//! | Coinbase Advanced | no query by client order id | `resolve` lists the symbol's orders since the timestamp, and looks for the id |
//! | Deribit | labels need not be unique; the engine itself checks the deadline of an order | `resolve` lists by label; absence is proven as soon as the deadline has passed |
//! | Kraken | a rising nonce for each key, so two senders invalidate each other's requests; open and closed orders are separate queries | `place` numbers its requests; `resolve` queries both lists |
//! | OKX | deletes cancelled orders without fills after two hours | `resolve` returns [`Resolution::BeyondMemory`] after that |
//! | OKX | a passphrase beside the signature | [`ApiKey`] gets a third part, which each request carries |
//! | Bybit | "accepted" only means received: the result comes on the stream | `place` returns [`Outcome::Accepted`] without a report |
//! | Bybit | trades come newest first, with ids in no order | the cursor of [`Queries::trades`] is the adapter's own text, and holds a time |

pub mod adapter;
mod binance;
pub mod breaker;
pub mod clock;
pub mod connect;
pub mod credentials;
pub mod exchange;
pub mod limits;
mod pool;
pub mod proxy;
pub mod queries;
pub mod relay;
pub mod routes;
pub mod settings;
mod unreadable;

pub use adapter::{Adapter, Quotes, UnknownKind, Venue};
pub use breaker::{Breaker, Purpose};
pub use clock::ExchangeClock;
pub use connect::{Connect, Endpoint, Socket};
pub use credentials::{ApiKey, InvalidKey, KeySlot};
pub use exchange::{
    AmendRequest, Answer, Event, Events, Exchange, Gate, NotSentReason, OrderRef, OrderRoom, Outcome,
    Placement, Prices, ReadError, ReplaceAnswer, Signal, StreamOfForm, WeightBudget,
};
pub use queries::{
    AbsenceProof, Holdings, IncomePage, LostTrades, OpenOrders, OrderLookup, OrderQuery, Queries, Read,
    ReadKind, Resolution, SymbolRules, Trade, Trades, TradesFrom, WalletEntry, WalletHistory,
};
pub use relay::{BalanceEvent, RawAnswer, RawRead, Relay, UnlistedRead};
pub use routes::{Endpoints, MarketDataEndpoints};
pub use settings::{SettingChange, SettingDifference, Settings};
pub use unreadable::{RowSubject, UnreadableRow};
