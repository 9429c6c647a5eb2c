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
    pub fn of(record: &Record, desk: &DeskConfiguration) -> Self {
        let Record { asked, cancels, told, switches, ledger, key_probes: probes, .. } = record;
        let answered = || asked.iter().filter_map(|asked| asked.got.answer());
        let all = record.orders();
        let exit_trader = desk.gateway.as_ref().and_then(|gateway| gateway.exit_trader.as_ref());
        let of_exit_trader = || {
            asked.iter().filter(|asked| exit_trader.is_some_and(|it| it.strategy == asked.wanted.strategy))
        };
        let answered_exits =
            of_exit_trader().filter(|asked| !asked.wanted.is_buy && asked.got.answer().is_some()).count();
        let fills = ledger.fills.values().flat_map(BTreeMap::values);
        let rounded_fills =
            fills.filter(|(quantity, price)| (quantity * price).normalize().scale() > BALANCE_PLACES).count();
        let counts = [
            ("asked", asked.len()),
            ("unknown", asked.iter().filter(|asked| matches!(asked.got, CallOutcome::Unknown)).count()),
            ("existing", answered().filter(|order| order.existing).count()),
            ("held", answered().filter(|order| order.shown.status == "INTENT").count()),
            ("authorized", all.values().filter(|shown| shown.authorized_serial.is_some()).count()),
            ("entered", ledger.orders.len()),
            ("sent_by_nodes", ledger.arrived.iter().filter(|arrived| arrived.address != "trader").count()),
            (
                "lists_entered",
                ledger.orders.iter().filter(|order| order.order_type.starts_with("STOP_LOSS")).count(),
            ),
            ("rounded_fills", rounded_fills),
            ("state_writes", record.state_writes.len()),
            ("adjustments", record.adjustments.acknowledged as usize),
            ("resolved", record.resolved.len()),
            ("watched", record.watched.as_ref().map_or(0, |watched| watched.serials.len())),
            ("incidents", record.incidents),
            ("openings", record.openings.len()),
            ("fills", ledger.fills.values().map(BTreeMap::len).sum()),
            ("cancels", cancels.iter().filter(|cancel| cancel.got.answer().is_some()).count()),
            ("reports", told.iter().filter(|told| told.got.answer().is_some()).count()),
            ("switches", switches.iter().filter(|switch| switch.on && switch.got.answer().is_some()).count()),
            ("mass_cancels", record.mass_cancels.iter().filter(|it| it.finished_ms.is_some()).count()),
            ("lease_loss_cancels", cancels::after_lease_loss(record, desk)),
            ("exits", answered_exits),
            ("refused_for_loss", of_exit_trader().filter(|asked| asked.got.is_refused_for("LIMIT")).count()),
            ("evicted_keys", probes.iter().filter(|probe| probe.got.is_refused_for("KEY_TOO_OLD")).count()),
        ];
        let mut refused = BTreeMap::new();
        for asked in asked {
            let CallOutcome::Refused { reasons, .. } = &asked.got else { continue };
            for reason in reasons {
                *refused.entry(reason.clone()).or_default() += 1;
            }
        }
        Self { counts: counts.into(), refused }
    }

    pub fn says_something(&self) -> bool {
        self.counts["authorized"] >= AUTHORIZED_MIN && self.counts["entered"] >= ENTERED_MIN
    }
}
