//! The part of [`Exchange`] that changes something, relays reads or delivers events. A bridge does none of
//! it. The desk has no gateway account at a bridge, so these refusals are only a second guard.

use std::collections::BTreeSet;
use std::time::Duration;

use domain::orders::report::Rejection;
use domain::trading::MarginAddition;
use domain::trading::venue::Market;
use domain::{Serial, Symbol};
use futures_util::future::BoxFuture;
use tokio::sync::broadcast;
use venue::{
    AmendRequest, Answer, BalanceEvent, Events, Exchange, Gate, OrderRef, OrderRoom, Placement, Prices,
    RawAnswer, RawRead, Read, ReadKind, Relay, ReplaceAnswer, SettingChange, StreamOfForm, UnlistedRead,
    Venue,
};

use crate::account::Account;
use crate::link::own_failure;

const ONLY_READS: &str = "a bridge only reads";

pub(crate) fn cannot<'a, T>(what: &'static str) -> Read<'a, T> {
    Box::pin(async move { Err(own_failure(format!("a bridge cannot {what}"))) })
}

fn not_sent<'a>() -> BoxFuture<'a, Answer> {
    Box::pin(async { Answer::not_sent(ONLY_READS) })
}

impl Exchange for Account {
    fn venue(&self) -> &dyn Venue {
        &self.link
    }

    fn market(&self) -> Market {
        self.link.market()
    }

    fn prices<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> Read<'a, Prices> {
        Box::pin(self.link.read_prices(symbols))
    }

    /// Only the bridge knows. Without a key it refuses each read.
    fn has_key(&self) -> bool {
        true
    }

    fn check_key<'a>(&'a self, _: &'a Symbol) -> Read<'a, ()> {
        cannot("send test orders")
    }

    /// The unit is a call about an account. Public reads have rate limits of their own.
    fn cost(&self, kind: ReadKind<'_>) -> u32 {
        u32::from(!matches!(kind, ReadKind::Prices | ReadKind::SymbolRules | ReadKind::Settings))
    }

    fn place<'a>(&'a self, _: &'a Placement, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn place_oco<'a>(&'a self, _: &'a [Placement; 2], _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn cancel<'a>(&'a self, _: &'a OrderRef, _: Serial, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn replace<'a>(
        &'a self,
        _: &'a OrderRef,
        _: Serial,
        _: &'a Placement,
        _: &'a Gate<'a>,
    ) -> BoxFuture<'a, ReplaceAnswer> {
        let Answer { outcome, signal } = Answer::not_sent(ONLY_READS);
        Box::pin(async move { ReplaceAnswer { cancel: outcome.clone(), order: outcome, signal } })
    }

    fn amend<'a>(&'a self, _: &'a AmendRequest, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn set_countdown<'a>(&'a self, _: &'a Symbol, _: Duration, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn add_margin<'a>(&'a self, _: &'a MarginAddition, _: u64, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn change_setting<'a>(&'a self, _: &'a SettingChange, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        not_sent()
    }

    fn events(&self) -> Read<'_, Events> {
        cannot("deliver events")
    }

    fn events_in_each_form(&self) -> BoxFuture<'_, Vec<StreamOfForm>> {
        Box::pin(async { Vec::new() })
    }

    fn note_silent_stream(&self) {}

    fn stand_by(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn open_connections(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn order_room(&self) -> OrderRoom {
        OrderRoom::Ample
    }

    fn fills_lower_order_count(&self) -> bool {
        false
    }

    fn is_fault_of_bot(&self, _: &Rejection) -> bool {
        false
    }
}

impl Relay for Account {
    fn relay_cost(&self, read: &RawRead) -> Result<u32, UnlistedRead> {
        Err(UnlistedRead::Path(read.path.clone()))
    }

    fn shows_holdings(&self, _: &RawRead) -> bool {
        false
    }

    fn relay<'a>(&'a self, _: &'a RawRead) -> Read<'a, RawAnswer> {
        cannot("relay reads")
    }

    fn balance_events(&self) -> broadcast::Receiver<BalanceEvent> {
        broadcast::channel(1).1
    }
}
