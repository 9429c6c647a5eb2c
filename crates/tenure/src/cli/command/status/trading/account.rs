//! A gateway account in `tenure status` and `tenure reconcile status`: whether it takes orders, and what is closed and why.

use domain::trading::ClosureCause;
use serde::Serialize;
use wire::v1;

use super::{Problem, warning};

/// Maximum number of symbols that one problem names. `tenure reconcile status` lists all.
const SYMBOLS_NAMED_MAX: usize = 10;

#[derive(Serialize)]
pub struct Account {
    pub account: String,
    /// Whether the account takes orders, in all symbols but the closed ones.
    pub reconciled: bool,
    /// Number of orders whose state at the exchange is unknown.
    pub unresolved: u32,
    /// Why it takes no orders.
    pub closed: Option<Closure>,
    pub closed_symbols: Vec<ClosedSymbol>,
}

#[derive(Serialize)]
pub struct ClosedSymbol {
    pub symbol: String,
    #[serde(flatten)]
    pub closure: Closure,
}

#[derive(Clone, Serialize)]
pub struct Closure {
    pub code: String,
    pub cause: String,
    pub next: String,
}

impl From<v1::GatewayAccount> for Account {
    fn from(account: v1::GatewayAccount) -> Self {
        let v1::GatewayAccount { account, reconciled, unresolved, closure, closed_symbols } = account;
        let closed_symbols = closed_symbols.into_iter().flat_map(|group| {
            let closure = Closure::from(group.closure.unwrap_or_default());
            group.symbols.into_iter().map(move |symbol| ClosedSymbol { symbol, closure: closure.clone() })
        });
        let closed = (!reconciled).then(|| closure.map_or_else(Closure::of_take_over, Closure::from));
        Self { account, reconciled, unresolved, closed, closed_symbols: closed_symbols.collect() }
    }
}

impl From<v1::Closure> for Closure {
    fn from(v1::Closure { code, cause, next }: v1::Closure) -> Self {
        Self { code, cause, next }
    }
}

impl Closure {
    /// Returns the closure of an account for which the log has no obstacle.
    fn of_take_over() -> Self {
        let kind = ClosureCause::TakeOver;
        Self {
            code: kind.to_string(),
            cause: "it is not reconciled with its exchange".into(),
            next: kind.remedy().into(),
        }
    }
}

impl Account {
    pub(super) fn problems(&self) -> Vec<Problem> {
        let Self { account, unresolved, closed, closed_symbols, reconciled: _ } = self;
        let mut problems = Vec::new();
        if let Some(Closure { cause, next, .. }) = closed {
            problems.push(warning(format!("account {account} takes no orders: {cause}"), next.clone()));
        }
        for alike in closed_symbols.chunk_by(|one, other| one.closure.code == other.closure.code) {
            let named: Vec<&str> = alike.iter().take(SYMBOLS_NAMED_MAX).map(|it| &*it.symbol).collect();
            let more = match alike.len() - named.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            let Closure { cause, next, .. } = &alike[0].closure;
            let what = format!("account {account} takes no orders in {}{more}: {cause}", named.join(", "));
            problems.push(warning(what, next.clone()));
        }
        if *unresolved > 0 {
            let what = format!("account {account} has unresolved orders: {unresolved}");
            problems.push(warning(what, format!("tenure order unresolved --account {account}")));
        }
        problems
    }
}
