//! Counts the trading of a run: a run without enough of it proves nothing.

use std::collections::BTreeMap;

use super::record::{CallOutcome, Record};
use super::{DeskConfiguration, cancels};

/// Minimum numbers of orders that must be authorised, and that must enter the exchange, for a conclusive run.
const AUTHORIZED_MIN: usize = 10;
const ENTERED_MIN: usize = 10;

/// Decimal places of a balance.
const BALANCE_PLACES: u32 = 8;

#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// Counts by name.
    pub counts: BTreeMap<&'static str, usize>,
    /// Refusals by reason.
    pub refused: BTreeMap<String, usize>,
}

impl Figures {
    /// Counts the events of a run, and its refusals by reason.
    pub fn of(record: &Record, desk: &DeskConfiguration) -> Self {
        let Record { asked: requests, cancels, told: reports, switches, ledger, key_probes: probes, .. } =
            record;
        let answers = || requests.iter().filter_map(|request| request.got.answer());
        let orders = record.orders();

        let exit_trader = desk.gateway.as_ref().and_then(|gateway| gateway.exit_trader.as_ref());
        let of_exit_trader = || {
            requests.iter().filter(|request| {
                exit_trader.is_some_and(|trader| trader.strategy == request.wanted.strategy)
            })
        };
        let answered_exits = of_exit_trader()
            .filter(|request| !request.wanted.is_buy && request.got.answer().is_some())
            .count();
        let refused_for_loss = of_exit_trader().filter(|request| request.got.is_refused_for("LIMIT")).count();

        // The exchange must round an amount that has more decimal places than a balance.
        let fills = ledger.fills.values().flat_map(BTreeMap::values);
        let rounded_fills =
            fills.filter(|(quantity, price)| (quantity * price).normalize().scale() > BALANCE_PLACES).count();

        let stop_legs =
            ledger.orders.iter().filter(|order| order.order_type.starts_with("STOP_LOSS")).count();
        let finished_mass_cancels =
            record.mass_cancels.iter().filter(|mass_cancel| mass_cancel.finished_ms.is_some()).count();

        let counts = [
            ("asked", requests.len()),
            (
                "unknown",
                requests.iter().filter(|request| matches!(request.got, CallOutcome::Unknown)).count(),
            ),
            ("existing", answers().filter(|order| order.existing).count()),
            ("held", answers().filter(|order| order.shown.status == "INTENT").count()),
            ("authorized", orders.values().filter(|order| order.authorized_serial.is_some()).count()),
            ("entered", ledger.orders.len()),
            ("sent_by_nodes", ledger.arrived.iter().filter(|arrived| arrived.address != "trader").count()),
            ("lists_entered", stop_legs),
            ("rounded_fills", rounded_fills),
            ("state_writes", record.state_writes.len()),
            ("adjustments", record.adjustments.acknowledged as usize),
            ("resolved", record.resolved.len()),
            ("watched", record.watched.as_ref().map_or(0, |watched| watched.serials.len())),
            ("incidents", record.incidents),
            ("openings", record.openings.len()),
            ("fills", ledger.fills.values().map(BTreeMap::len).sum()),
            ("cancels", cancels.iter().filter(|cancel| cancel.got.answer().is_some()).count()),
            ("reports", reports.iter().filter(|report| report.got.answer().is_some()).count()),
            ("switches", switches.iter().filter(|switch| switch.on && switch.got.answer().is_some()).count()),
            ("mass_cancels", finished_mass_cancels),
            ("lease_loss_cancels", cancels::after_lease_loss(record, desk)),
            ("exits", answered_exits),
            ("refused_for_loss", refused_for_loss),
            ("evicted_keys", probes.iter().filter(|probe| probe.got.is_refused_for("KEY_TOO_OLD")).count()),
        ];

        let mut refused = BTreeMap::new();
        for request in requests {
            let CallOutcome::Refused { reasons, .. } = &request.got else { continue };
            for reason in reasons {
                *refused.entry(reason.clone()).or_default() += 1;
            }
        }
        Self { counts: counts.into(), refused }
    }

    /// Whether the run has traded enough for a verdict.
    pub fn says_something(&self) -> bool {
        self.counts["authorized"] >= AUTHORIZED_MIN && self.counts["entered"] >= ENTERED_MIN
    }
}
