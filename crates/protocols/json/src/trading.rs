//! JSON format of the state of trading, in a node's view and in a diagnosis.

use serde::Serialize;
use utoipa::ToSchema;
use wire::switch::breaker_word;
use wire::v1;

use crate::convert::{list, lower_case, non_empty};
use crate::record::record;

/// The answer to the question whether an account can trade. The limits of single orders are no part of it.
#[derive(Serialize, ToSchema)]
pub struct Verdict {
    pub account: String,
    /// `trading`, `limited` or `stopped`.
    pub state: String,
    /// At most 32. Those that stop the whole account come first.
    pub obstacles: Vec<Obstacle>,
}

record! {
    /// A reason why valid orders are refused. Without `symbols`, `strategy` and `trader` it concerns the
    /// whole account.
    #[derive(Serialize, ToSchema)]
    pub struct Obstacle from v1::Obstacle {
        /// The code of its problem.
        pub code: String,
        symbols: Vec<String>,
        strategy: Option<String>,
        trader: Option<String>,
        /// It refuses every order that it concerns. Otherwise some pass, such as exits.
        stops: bool,
        /// An operator has ordered it.
        planned: bool,
        pub what: String,
        next: String,
        /// `no_strategy` if the account has none. Absent otherwise.
        #[serde(skip_serializing_if = "Option::is_none")]
        cause_code: Option<String> = non_empty(cause_code),
        /// The scope of a switch, the venue of a circuit breaker, empty for the order store, and otherwise
        /// the account.
        subject: Option<String>,
    }
}

/// An account whose orders the cluster sends, or a direct one while it waits for a reconciliation.
#[derive(Serialize, ToSchema)]
pub struct GatewayAccount {
    pub account: String,
    /// The account takes orders, in all symbols but the closed ones.
    pub reconciled: bool,
    /// The number of orders whose state at the exchange is unknown. 1000 means 1000 or more.
    pub unresolved: u32,
    /// The reason why the whole account takes no orders. In a node's view it is null during an ordinary
    /// failover.
    pub closed: Option<Closure>,
    pub closed_symbols: Vec<ClosedSymbol>,
}

record! {
    /// The reason why an account or a symbol takes no new orders. docs/reconciliation.md lists the codes.
    #[derive(Clone, Serialize, ToSchema)]
    pub struct Closure from v1::Closure {
        pub code: String,
        pub cause: String,
        pub next: String,
    }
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

impl From<v1::Verdict> for Verdict {
    fn from(verdict: v1::Verdict) -> Self {
        let state = lower_case(verdict.state().as_str_name(), "TRADING_STATE_");
        Self { account: verdict.account, state, obstacles: list(verdict.obstacles) }
    }
}

impl From<v1::GatewayAccount> for GatewayAccount {
    fn from(gateway: v1::GatewayAccount) -> Self {
        let v1::GatewayAccount { account, reconciled, unresolved, closure, closed_symbols } = gateway;

        // gRPC groups the closed symbols by their cause. JSON has one row for each symbol.
        let closed_symbols = closed_symbols.into_iter().flat_map(|v1::ClosedSymbols { closure, symbols }| {
            let closure = Closure::from(closure.unwrap_or_default());
            symbols.into_iter().map(move |symbol| ClosedSymbol { symbol, closure: closure.clone() })
        });

        let closed = closure.map(Closure::from);
        Self { account, reconciled, unresolved, closed, closed_symbols: closed_symbols.collect() }
    }
}

impl From<v1::StandingBreaker> for OpenBreaker {
    fn from(breaker: v1::StandingBreaker) -> Self {
        Self { state: breaker_word(breaker.state()), venue: breaker.venue, reason: breaker.reason }
    }
}

impl From<v1::TradingNote> for TradingNote {
    fn from(
        v1::TradingNote { code, is_warning, what, next, account: _, subject: _ }: v1::TradingNote,
    ) -> Self {
        Self { code, is_warning, what, next }
    }
}
