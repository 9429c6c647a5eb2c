//! `VenueService/Configure` at the exchange: compares the settings of a futures account, and sets the
//! confirmed ones.
//!
//! It must never send a value other than the desk's, nor change a setting that the operator has not seen.

use std::collections::BTreeSet;

use api::Reason;
use api::venue::FuturesAccount;
use domain::Symbol;
use tonic::Status;
use venue::{Exchange, Outcome, Purpose, ReadError, SettingDifference, UnreadableRow};
use wire::v1::{self, SettingResult};

use super::Inspector;
use super::visit::Visit;

const RUN_AGAIN: &str = "run this again";

/// The symbols in which an account has positions or open orders. They keep the exchange from changing some
/// settings.
#[derive(Default)]
struct InUse {
    positions: BTreeSet<Symbol>,
    orders: BTreeSet<Symbol>,
}

/// Returns each setting that differs from the desk, with its result. Only the differences in `confirmed` are
/// changed at the exchange.
pub(super) async fn run(
    inspector: &Inspector,
    account: &FuturesAccount,
    confirmed: &[v1::SettingDifference],
) -> Result<Vec<v1::SettingChange>, Status> {
    let FuturesAccount { venue, id, .. } = account;
    let visit = Visit::begin(inspector, venue.clone())?;
    let (_, exchange) = visit.account(inspector, id)?;

    // Signed requests need the exchange's time, which this new connection does not have yet.
    let read_failure = |error: ReadError| visit.refusal(format!("cannot read the settings of {id}: {error}"));
    exchange.venue().measure_clock(Purpose::Probe).await.map_err(read_failure)?;
    // A Spot account has no settings.
    let actual = exchange.settings().await.map_err(read_failure)?.ok_or_else(|| {
        let (node, kind) = (&inspector.node, visit.settings.kind);
        Reason::UnknownName.status(format!("the config file of {node} has {venue} as {kind}, not as futures"))
    })?;

    let mut changes = Vec::new();
    let mut in_use = None;
    let mut is_answering = true;
    for difference in actual.differences(&account.settings, &account.symbols) {
        let shown = to_wire(&difference);
        let (result, message, next) = if !confirmed.contains(&shown) {
            (SettingResult::Differs, String::new(), "")
        } else if is_answering {
            send(&*exchange, &difference, &mut in_use).await
        } else {
            // Each further timeout would bring the caller nearer to its own, and lose the results so far.
            (SettingResult::Refused, "not sent, because an earlier change got no answer".into(), RUN_AGAIN)
        };
        is_answering &= result != SettingResult::Unknown;

        changes.push(v1::SettingChange {
            difference: Some(shown),
            result: result.into(),
            message,
            next: next.into(),
        });
    }
    Ok(changes)
}

/// Sends the change that ends a difference, once. Returns its result with cause and remedy. `in_use` is read
/// at the first refusal.
async fn send(
    exchange: &dyn Exchange,
    difference: &SettingDifference,
    in_use: &mut Option<InUse>,
) -> (SettingResult, String, &'static str) {
    // The closure is the last check before a request leaves. Here it always passes.
    let rejection = match exchange.change_setting(&difference.change(), &|| Ok(())).await.outcome {
        Outcome::Accepted(_) => return (SettingResult::Changed, String::new(), ""),
        Outcome::NotSent(reason) => return (SettingResult::Refused, reason.0, RUN_AGAIN),
        Outcome::Unknown(_) => {
            return (SettingResult::Unknown, "the exchange gave no definite answer".into(), RUN_AGAIN);
        }
        Outcome::Refused(rejection) => rejection,
    };

    // Positions and open orders can explain the refusal. If they cannot be read, they are left out.
    if in_use.is_none() {
        *in_use = Some(InUse::read(exchange).await.unwrap_or_default());
    }
    let refusal = format!("the exchange answers {} {}", rejection.code.as_str(), rejection.message.as_str());
    match in_use.as_ref().and_then(|in_use| in_use.describe(difference.symbol())) {
        Some(obstacles) => (
            SettingResult::Refused,
            format!("the account has {obstacles}, and {refusal}"),
            "close the positions and cancel the orders, or put the exchange's value into the desk file",
        ),
        None if *difference == SettingDifference::MultiAssetMargin => (
            SettingResult::Refused,
            refusal,
            "use another account if this one is in Credits Trading Mode (BNFCR), which has only multi-asset mode",
        ),
        None => (SettingResult::Refused, refusal, "put a value that the exchange allows into the desk file"),
    }
}

fn to_wire(difference: &SettingDifference) -> v1::SettingDifference {
    let (setting, exchange_value, desk_value) = match difference {
        SettingDifference::PositionMode { found, wanted } => {
            ("position_mode", found.to_string(), wanted.to_string())
        }
        SettingDifference::MultiAssetMargin => ("multi_assets", "on".into(), "off".into()),
        SettingDifference::MarginType { found, wanted, .. } => {
            ("margin_type", found.to_string(), wanted.to_string())
        }
        SettingDifference::Leverage { found, wanted, .. } => {
            ("leverage", found.to_string(), wanted.to_string())
        }
    };
    let symbol = difference.symbol().map(Symbol::to_string);
    v1::SettingDifference { setting: setting.into(), symbol, exchange_value, desk_value }
}

impl InUse {
    async fn read(exchange: &dyn Exchange) -> Result<Self, ReadError> {
        let (holdings, open) = (exchange.holdings().await?, exchange.open_orders().await?);
        UnreadableRow::refuse(holdings.unreadable.iter().chain(&open.unreadable))?;

        let positions = holdings.positions.into_keys().map(|(symbol, _)| symbol).collect();
        let orders = open.reports.into_iter().map(|report| report.symbol).collect();
        Ok(Self { positions, orders })
    }

    /// Names the positions and orders in one symbol, or in all; `None` if there are none.
    fn describe(&self, only: Option<&Symbol>) -> Option<String> {
        let mut parts = Vec::new();
        for (what, symbols) in [("a position", &self.positions), ("open orders", &self.orders)] {
            let selected = symbols.iter().filter(|symbol| only.is_none_or(|only| only == *symbol));
            let names = Vec::from_iter(selected.map(Symbol::as_str));
            if !names.is_empty() {
                parts.push(format!("{what} in {}", names.join(", ")));
            }
        }
        (!parts.is_empty()).then(|| parts.join(" and "))
    }
}
