//! Gives external orders to a strategy by an operator's decision, and shows beforehand what that would do.
//!
//! Only a dry run selects orders. The command itself names them, so that it adopts what the operator has
//! seen.

use std::collections::{BTreeMap, BTreeSet};

use domain::desk::adoption::{self, AdoptionObstacle, LeftOut};
use domain::limits::ADOPTED_ORDERS_MAX;
use domain::orders::OrderId;
use domain::orders::command::{Adoption, OrderAction};
use domain::trading::Market;
use domain::{Answer, Audit, Serial, State, Symbol};
use tonic::Status;
use wire::v1;

use crate::account::assignment::other_trader;
use crate::call::{header, propose, reused_request_id};
use crate::faults::RequestErrors;
use crate::order::view::View;
use crate::order::{Orders, action, order};
use crate::refusal::{Cause, Reason, from_order_state, with_hints};
use crate::write_id::WriteId;

/// The consequences of an adoption at one moment.
struct Forecast {
    obstacle: Option<AdoptionObstacle>,
    warnings: Vec<String>,
}

impl Orders {
    pub(super) async fn adopt_orders(
        &self,
        write_id: &WriteId,
        request: v1::AdoptRequest,
    ) -> Result<v1::AdoptResponse, Status> {
        let (adoption, symbol) = parse(&request)?;
        if request.dry_run {
            let (header, shown) = self.read(|view| dry_run(view, adoption, symbol.as_ref())).await?;
            return shown.map(|shown| v1::AdoptResponse { header: Some(header), ..shown });
        }

        // It is proposed even with an obstacle: the request may be the repetition of one that has succeeded.
        let (_, forecast) = self.read(|view| Forecast::of(view.state, &adoption)).await?;
        let audit = Box::new(self.audit_of(&adoption, request.reason.unwrap_or_default()));
        let adopt = action(OrderAction::Adopt { adoption: adoption.clone(), audit });
        let outcome = propose(&self.replica, write_id, adopt).await?;

        match outcome.answer {
            Answer::Changed(_) => {}
            Answer::Order(_) => return Err(forecast.refusal()),
            _ => return Err(reused_request_id()),
        }

        let orders = self.read_after_write(&outcome, |view| orders_of(view, &adoption)).await?;
        Ok(v1::AdoptResponse {
            header: Some(header(&self.replica, &outcome)),
            orders,
            warnings: forecast.warnings,
        })
    }

    fn audit_of(&self, adoption: &Adoption, v1::Reason { actor, text }: v1::Reason) -> Audit {
        let Adoption { account, strategy, orders } = adoption;
        let ids = Vec::from_iter(orders.iter().map(ToString::to_string)).join(" ");
        Audit {
            wall_ms: (self.wall_ms)(),
            actor,
            action: "order adopt".into(),
            subject: format!("strategy {strategy} on account {account}: {ids}"),
            reason: text,
        }
    }
}

/// Returns the adoption that a request names, and the symbol in which a dry run selects its orders.
fn parse(request: &v1::AdoptRequest) -> Result<(Adoption, Option<Symbol>), Status> {
    let v1::AdoptRequest { account, strategy, symbol, order_ids, dry_run, reason, request_id: _ } = request;
    let mut faults = RequestErrors::default();
    let account = faults.parse("account", account);
    let strategy = faults.parse("strategy", strategy);
    let symbol: Option<Symbol> = faults.filter("symbol", symbol);

    let count = order_ids.len();
    if count > ADOPTED_ORDERS_MAX {
        faults
            .add_error("order_ids", format!("{count} exceed the limit of {ADOPTED_ORDERS_MAX} per request"));
    }
    if count > 0 && symbol.is_some() {
        faults.add_error("symbol", "not allowed beside order_ids");
    }
    if count == 0 && !dry_run {
        faults.add_error("order_ids", "missing; a dry run lists the orders that can be adopted");
    }
    if !dry_run && reason.as_ref().is_none_or(|reason| reason.text.trim().is_empty()) {
        faults.add_error("reason", "missing; say why, for the audit history");
    }
    faults.into_result(Reason::Invalid)?;

    let (account, strategy) = account.zip(strategy).expect("the request has no errors");
    let orders = BTreeSet::from_iter(order_ids.iter().map(|id| OrderId(Serial(*id))));
    Ok((Adoption { account, strategy, orders }, symbol))
}

/// Selects the orders of an adoption, and returns the reply without its header. Fails as the adoption would.
fn dry_run(
    view: View<'_>,
    mut adoption: Adoption,
    symbol: Option<&Symbol>,
) -> Result<v1::AdoptResponse, Status> {
    let state = view.state;
    let selects = adoption.orders.is_empty();
    let LeftOut { beyond_limit, doubtful } = if selects {
        let mut left_out = adoption::select_for_adoption(state.desk(), &mut adoption, symbol);
        left_out.beyond_limit += select_restored_trades(state, &mut adoption, symbol);
        left_out
    } else {
        LeftOut::default()
    };
    adoption::complete_lists(state.desk(), &mut adoption);
    adoption::add_filled_orders(state.desk(), &mut adoption);

    let mut forecast = Forecast::of(state, &adoption);
    if forecast.obstacle.is_some() {
        return Err(forecast.refusal());
    }

    // An empty list would let an operator start a bot whose orders the leader has just not read yet.
    let account = &adoption.account;
    if selects && !state.trading().controls().is_reconciled(account, view.present.term) {
        return Err(Reason::Unreconciled.status(format!(
            "account {account} is not reconciled, so the log may lack some of its orders; retry, and see `tenure status` if that lasts"
        )));
    }
    if let Some(symbol) =
        symbol.filter(|symbol| state.trading().configuration.instrument_of(account, symbol).is_none())
    {
        return Err(
            Reason::UnknownName.status(format!("the desk has no symbol {symbol} on account {account}"))
        );
    }

    if !doubtful.is_empty() {
        let ids = Vec::from_iter(doubtful.iter().map(ToString::to_string)).join(", ");
        forecast.warnings.push(format!(
            "these orders are left out, because they sell more than the strategy has, or no bot of this cluster has \
             placed them: {ids}; give the strategy its coins with `tenure position adjust`, or name them with --order"
        ));
    }
    if beyond_limit > 0 {
        let warning = format!(
            "{beyond_limit} more orders exceed the limit of {ADOPTED_ORDERS_MAX}; adopt them in a further command"
        );
        forecast.warnings.push(warning);
    }
    Ok(v1::AdoptResponse { header: None, orders: orders_of(view, &adoption), warnings: forecast.warnings })
}

/// Adds the closed Spot orders with fills that a restore has lost, unless another bot may have placed them. A
/// bot repairs its trades from the list of its orders. Returns the number of those that find no room.
fn select_restored_trades(state: &State, adoption: &mut Adoption, symbol: Option<&Symbol>) -> usize {
    let restored = state.orders().iter().rev().filter(|order| {
        order.is_restored()
            && order.market == Market::Spot
            && order.end_at_venue().is_some()
            && order.filled_quantity().is_positive()
            && *order.account() == adoption.account
            && symbol.is_none_or(|symbol| symbol == order.symbol())
    });

    let mut is_only_trader = BTreeMap::new();
    let mut beyond_limit = 0;
    for order in Vec::from_iter(restored) {
        let is_own = is_only_trader
            .entry(order.symbol())
            .or_insert_with(|| other_trader(state, &order.position_key(), &adoption.strategy).is_none());

        let legs = state.orders().legs_of(order).map(|leg| leg.id).chain([order.id]);
        let Adoption { account, strategy, .. } = &*adoption;
        let alone = Adoption { account: account.clone(), strategy: strategy.clone(), orders: legs.collect() };
        if !*is_own || adoption::obstacle_to_adoption(state.desk(), &alone).is_some() {
            continue;
        }

        if adoption.orders.len() + alone.orders.len() > ADOPTED_ORDERS_MAX {
            beyond_limit += 1;
        } else {
            adoption.orders.extend(alone.orders);
        }
    }
    beyond_limit
}

fn orders_of(view: View<'_>, adoption: &Adoption) -> Vec<v1::Order> {
    adoption.orders.iter().map(|id| order(view, *id, None)).collect()
}

impl Forecast {
    fn of(state: &State, adoption: &Adoption) -> Self {
        let warnings =
            adoption::adoption_warnings(state.desk(), adoption).iter().map(ToString::to_string).collect();
        Self { obstacle: adoption::obstacle_to_adoption(state.desk(), adoption), warnings }
    }

    /// Returns the error for an adoption that is refused.
    fn refusal(&self) -> Status {
        let Some(obstacle) = &self.obstacle else {
            return Reason::OrderState
                .status("nothing was adopted: an order or the desk has just changed; repeat the dry run");
        };

        let reason = match obstacle {
            AdoptionObstacle::UnknownName(_) => Reason::UnknownName,
            AdoptionObstacle::UnknownOrder(_) => Reason::UnknownOrder,
            AdoptionObstacle::ForeignAccount | AdoptionObstacle::ForeignSymbol(_) => Reason::NotPermitted,
            AdoptionObstacle::DirectAccount => Reason::AccountMode,
            AdoptionObstacle::Undescribed(_) => {
                return Cause::NotYet.status(Reason::OrderState, obstacle.to_string());
            }
            AdoptionObstacle::Taken(order, _)
            | AdoptionObstacle::Forced(order)
            | AdoptionObstacle::Triggered(order)
            | AdoptionObstacle::OtherLeg(order) => return from_order_state(*order, obstacle.to_string()),
            // The warnings have the command that makes the stop fit.
            AdoptionObstacle::StopCanceled(..) => {
                return with_hints(&Reason::Killed.status(obstacle.to_string()), &self.warnings);
            }
        };
        reason.status(obstacle.to_string())
    }
}
