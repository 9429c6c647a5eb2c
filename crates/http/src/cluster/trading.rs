//! JSON format of the state of trading, in a node's view and in a diagnosis. Nothing can fail here.

use serde::Serialize;
use utoipa::ToSchema;
use wire::switch::breaker_word;
use wire::v1;

/// An account whose orders the cluster sends, or a direct one while it waits for a reconciliation.
#[derive(Serialize, ToSchema)]
pub struct GatewayAccount {
    pub account: String,
    /// The account takes orders, in all symbols but the closed ones.
    pub reconciled: bool,
    /// The number of orders whose state at the exchange is unknown. 1000 means 1000 or more.
    pub unresolved: u32,
    /// The reason why the whole account takes no orders. In a node's view it is null during an ordinary failover.
    pub closed: Option<Closure>,
    pub closed_symbols: Vec<ClosedSymbol>,
}

/// The reason why an account or a symbol takes no new orders. docs/reconciliation.md lists the codes.
#[derive(Clone, Serialize, ToSchema)]
pub struct Closure {
    pub code: String,
    pub cause: String,
    pub next: String,
}

#[derive(Serialize, ToSchema)]
pub struct ClosedSymbol {
    pub symbol: String,
    #[serde(flatten)]
    pub closure: Closure,
}

/// A circuit breaker that is not closed.
#[derive(Serialize, ToSchema)]
pub struct OpenBreaker {
    venue: String,
    state: String,
    reason: String,
}

/// An observation of the leader. docs/problems.md lists the codes.
#[derive(Serialize, ToSchema)]
pub struct TradingNote {
    code: String,
    /// It is a problem, and health checks report it.
    is_warning: bool,
    pub what: String,
    pub next: String,
}

impl From<v1::GatewayAccount> for GatewayAccount {
    fn from(it: v1::GatewayAccount) -> Self {
        let v1::GatewayAccount { account, reconciled, unresolved, closure, closed_symbols } = it;
        let closed_symbols = closed_symbols.into_iter().flat_map(|v1::ClosedSymbols { closure, symbols }| {
            let closure = Closure::from(closure.unwrap_or_default());
            symbols.into_iter().map(move |symbol| ClosedSymbol { symbol, closure: closure.clone() })
        });
        let (closed, closed_symbols) = (closure.map(Closure::from), closed_symbols.collect());
        Self { account, reconciled, unresolved, closed, closed_symbols }
    }
}

impl From<v1::Closure> for Closure {
    fn from(v1::Closure { code, cause, next }: v1::Closure) -> Self {
        Self { code, cause, next }
    }
}

impl From<v1::StandingBreaker> for OpenBreaker {
    fn from(it: v1::StandingBreaker) -> Self {
        Self { state: breaker_word(it.state()), venue: it.venue, reason: it.reason }
    }
}

impl From<v1::TradingNote> for TradingNote {
    fn from(v1::TradingNote { code, is_warning, what, next }: v1::TradingNote) -> Self {
        Self { code, is_warning, what, next }
    }
}
