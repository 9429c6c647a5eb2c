//! The trait by which the shared code reaches one of Binance's markets. The shared code must never ask which
//! one it has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::Symbol;
use domain::orders::report::UnknownCause;

use super::refusal::Refusal;
use super::session::Session;
use super::transport::Transport;
use crate::adapter::{Adapter, Quotes};
use crate::exchange::{Exchange, Signal};
use crate::queries::{Read, SymbolRules};

/// The API of one market.
pub(crate) trait Api: Send + Sync + 'static {
    fn adapter(&self) -> Adapter;

    /// Returns the path of the exchange's time.
    fn time_path(&self) -> &'static str;

    /// Returns the request weight that an address may use in a minute, until Binance reports another limit.
    fn weight_per_minute(&self) -> u32;

    /// Returns why the outcome is unknown; `None` if the exchange certainly did not execute the request.
    fn unknown_cause(&self, refusal: &Refusal) -> Option<UnknownCause>;

    /// Returns the health of the exchange as a refusal shows it, with the pause that it demands. `now_ms` is
    /// the exchange's time.
    fn signal(&self, refusal: &Refusal, now_ms: Option<i64>) -> Signal;

    /// Returns the market's adapter for the account of this session.
    fn account(&self, session: Session) -> Arc<dyn Exchange>;

    /// See [`Queries::symbol_rules`](crate::Queries::symbol_rules).
    fn symbol_rules<'a>(
        &self,
        transport: &'a Transport,
        symbols: &'a BTreeSet<Symbol>,
    ) -> Read<'a, BTreeMap<Symbol, SymbolRules>>;

    /// See [`Venue::quotes`](crate::Venue::quotes).
    fn quotes<'a>(&self, transport: &'a Transport, symbol: &'a Symbol) -> Read<'a, Quotes>;
}
