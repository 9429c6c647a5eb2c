//! Bots whose entries a limit keeps refusing. Such a bot looks healthy, and only its own log shows that it
//! does not trade.

use consensus::{RefusalSeries, Replica};
use domain::State;
use domain::orders::reason::Limit;
use domain::trading::{LimitKey, PositionKey};
use wire::v1;

use crate::limits::{REFUSALS_MIN, REFUSALS_SPAN_MS_MIN};
use crate::risk::{RiskCode, limit_notes, named, path};

/// Warns of each position whose entries this node has refused for a while as the leader.
pub(crate) fn notes(replica: &Replica) -> Vec<v1::TradingNote> {
    let now = replica.local().now();
    let metrics = replica.metrics();
    let lasting = Vec::from_iter(metrics.refusals.lock().going_on(now).filter(|it| has_lasted(it)).cloned());

    let state = replica.local();
    let mut notes = Vec::from_iter(lasting.iter().filter_map(|series| note(&state, series)));
    limit_notes(&mut notes);
    notes
}

fn has_lasted(series: &RefusalSeries) -> bool {
    series.count >= REFUSALS_MIN && series.first_at.plus_ms(REFUSALS_SPAN_MS_MIN) <= series.last_at
}

/// Describes a series of entries. Refused exits and the day's loss have problems of their own.
fn note(state: &State, series: &RefusalSeries) -> Option<v1::TradingNote> {
    let RefusalSeries { intent, reason, limit: (limit, scope), .. } = series;
    if *limit == Limit::DailyLoss || state.desk().risk().classify(intent, intent.quantity.into()).is_exit() {
        return None;
    }

    let mut tables = LimitKey::all(&intent.account, Some(&intent.strategy), &intent.symbol);
    let table = path(&tables.find(|table| table.scope() == *scope)?);
    let position = named(&PositionKey::of(intent));
    Some(v1::TradingNote {
        code: RiskCode::EntriesRefused.as_str().into(),
        is_warning: true,
        what: format!("the entries of {position} keep being refused: {reason}"),
        next: format!(
            "change the bot's orders, or raise {limit} in {table}, then: tenure desk apply FILE --reason WHY"
        ),
        account: None,
        subject: position,
    })
}
