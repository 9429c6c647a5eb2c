//! Prepares an adoption: selects its orders, and finds what an operator must know before confirming it. It
//! changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::checks;
use crate::desk::DeskView;
use crate::limits::ADOPTED_ORDERS_MAX;
use crate::orders::command::Adoption;
use crate::orders::{Order, OrderId, Side, Status};
use crate::trading::{Market, PositionKey, Subject, Total, Unassigned};
use crate::{StrategyId, Symbol};

/// Consequence of an adoption that an operator may not expect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdoptionWarning {
    /// The open sales of a Spot position would exceed it. `from` has the `missing` coins, or some of them;
    /// `None` is the holdings.
    SalesExceedPosition {
        position: PositionKey,
        sales: Total,
        held: Total,
        missing: Total,
        from: Option<Unassigned>,
    },
    /// The earlier fills of an order stay among the unassigned trades. Below zero the quantity was sold.
    EarlierFills { order: OrderId, position: PositionKey, quantity: Total, from: Unassigned },
    /// The mass cancel of this scope covers adopted orders.
    MassCancel(Subject),
    /// The strategy has no bot, and its orders are canceled after this time.
    LeaseFree { strategy: StrategyId, delay_ms: u64 },
}

/// The open orders that a selection has left out.
#[derive(Debug, Default)]
pub struct LeftOut {
    /// Number of those for which one adoption has no room.
    pub beyond_limit: usize,
    /// Those that may be the owner's. An adoption cannot be undone, so the operator must name them.
    pub doubtful: Vec<OrderId>,
}

/// Adds the open orders that the strategy can adopt, in one symbol or in all, as far as one adoption has
/// room.
pub fn select_for_adoption(desk: DeskView<'_>, adoption: &mut Adoption, symbol: Option<&Symbol>) -> LeftOut {
    let account = &adoption.account;
    let symbols = desk.orders.symbols_in_use(account).map(|(symbol, _)| symbol);
    let wanted = symbols.filter(|other| symbol.is_none_or(|symbol| symbol == *other));
    let resting = wanted.flat_map(|symbol| desk.orders.resting(account, symbol));
    let adoptable =
        resting.filter(|order| checks::obstacle_to_adopting(desk, order, &adoption.strategy).is_none());

    let mut left_out = LeftOut::default();
    for order in Vec::from_iter(adoptable) {
        let mut with_order = adoption.clone();
        with_order.orders.extend(desk.orders.legs_of(order).map(|leg| leg.id).chain([order.id]));

        if with_order.orders.len() > ADOPTED_ORDERS_MAX {
            left_out.beyond_limit += 1;
        } else if may_be_of_owner(desk, order, &with_order) {
            left_out.doubtful.push(order.id);
        } else {
            *adoption = with_order;
        }
    }
    left_out
}

/// Returns whether an order of an adoption is a Spot sale of more than the strategy has, or is no bot's after
/// a restore.
fn may_be_of_owner(desk: DeskView<'_>, order: &Order, adoption: &Adoption) -> bool {
    let position = checks::position_under(order, &adoption.strategy);
    let is_spot_sale = order.market == Market::Spot && order.side() == Some(Side::Sell);
    (desk.trading.switches.is_recovering && !order.is_restored())
        || (is_spot_sale && sales_beyond(desk, &position, adoption).is_some())
}

/// Adds the other legs of the lists that an adoption has a leg of.
pub fn complete_lists(desk: DeskView<'_>, adoption: &mut Adoption) {
    let legs = checks::newly_adopted(desk, adoption).flat_map(|order| desk.orders.legs_of(order));
    let ids = Vec::from_iter(legs.map(|leg| leg.id));
    adoption.orders.extend(ids);
}

/// Adds the closed external orders with fills in the position of each futures stop that has expired, as
/// one does when it triggers. Its bot then searches the symbol's orders for the exit, and would record
/// each a second time unless it has its former id. The newest come first, as far as there is room.
pub fn add_filled_orders(desk: DeskView<'_>, adoption: &mut Adoption) {
    let expired = checks::newly_adopted(desk, adoption)
        .filter(|stop| stop.venue_stop_id().is_some() && stop.end_at_venue() == Some(Status::Expired));
    let positions = BTreeSet::from_iter(expired.map(|stop| checks::position_under(stop, &adoption.strategy)));
    if positions.is_empty() {
        return;
    }

    for order in desk.orders.iter().rev() {
        if adoption.orders.len() < ADOPTED_ORDERS_MAX
            && order.end_at_venue().is_some()
            && order.filled_quantity().is_positive()
            && positions.contains(&order.position_key())
            && checks::obstacle_to_adopting(desk, order, &adoption.strategy).is_none()
        {
            adoption.orders.insert(order.id);
        }
    }
}

/// Returns the consequences of an adoption that an operator must know.
pub fn adoption_warnings(desk: DeskView<'_>, adoption: &Adoption) -> Vec<AdoptionWarning> {
    let mut warnings = Vec::new();
    let mut with_open_orders = BTreeSet::new();
    let mut with_spot_sales = BTreeSet::new();

    for order in checks::newly_adopted(desk, adoption).filter(|order| *order.account() == adoption.account) {
        let position = checks::position_under(order, &adoption.strategy);
        warnings.extend(earlier_fills(desk, order, &position));

        if order.end_at_venue().is_none() {
            if order.market == Market::Spot && order.side() == Some(Side::Sell) {
                with_spot_sales.insert(position.clone());
            }
            with_open_orders.insert(position);
        }
    }

    warnings
        .extend(with_spot_sales.iter().filter_map(|position| sales_without_coins(desk, position, adoption)));
    warnings.extend(cancels_by_cluster(desk, &with_open_orders));
    warnings
}

/// Returns the open sales of a Spot position after an adoption, if its stops would not fit it then.
fn sales_beyond(desk: DeskView<'_>, position: &PositionKey, adoption: &Adoption) -> Option<Total> {
    // The venue fills one leg of a list at most, so only the greatest counts.
    let mut by_list = BTreeMap::new();
    for order in checks::newly_adopted(desk, adoption) {
        if *order.symbol() == position.symbol && order.side() == Some(Side::Sell) {
            let greatest: &mut Total = by_list.entry(desk.orders.stop_leg_of(order)).or_default();
            *greatest = Total::from(order.open_quantity().unwrap_or_default()).max(*greatest);
        }
    }

    let sales = desk.exposures.own(position).sell.plus(by_list.into_values().sum());
    (sales > desk.risk().protectable(position, Side::Sell)).then_some(sales)
}

/// Returns the warning for a position that lacks the coins of its sales.
fn sales_without_coins(
    desk: DeskView<'_>,
    position: &PositionKey,
    adoption: &Adoption,
) -> Option<AdoptionWarning> {
    let sales = sales_beyond(desk, position, adoption)?;
    let held = desk.trading.held(position);

    // Coins that were bought while the log followed the account are no holdings. To add them from there
    // would count them twice.
    let bought_by = |holder: Unassigned| desk.trading.counters.position(&position.held_by(holder.into()));
    let from = [Unassigned::Restored, Unassigned::ByHand]
        .into_iter()
        .find(|holder| bought_by(*holder) > Total::ZERO);

    let lacking = sales.minus(held);
    let missing = from.map_or(lacking, |holder| lacking.min(bought_by(holder)));
    let position = position.clone();
    (missing > Total::ZERO).then_some(AdoptionWarning::SalesExceedPosition {
        position,
        sales,
        held,
        missing,
        from,
    })
}

/// Returns the warning for an order whose fills no operator has assigned yet.
fn earlier_fills(desk: DeskView<'_>, order: &Order, position: &PositionKey) -> Option<AdoptionWarning> {
    let former = order.position_key();
    let from = Unassigned::ALL.into_iter().find(|holder| former == position.held_by((*holder).into()))?;
    let quantity = Total::from(order.net_filled()?);

    let is_unassigned = !quantity.is_zero() && desk.has_quantity(&former, quantity);
    let position = position.clone();
    is_unassigned.then_some(AdoptionWarning::EarlierFills { order: order.id, position, quantity, from })
}

/// Returns the warnings for the causes for which the cluster would cancel orders of these positions.
fn cancels_by_cluster(desk: DeskView<'_>, positions: &BTreeSet<PositionKey>) -> Vec<AdoptionWarning> {
    let risk = desk.risk();
    let mut subjects = BTreeSet::new();
    for position in positions {
        subjects.extend(risk.subjects_of(position, None));
    }
    subjects.retain(|subject| desk.trading.switches.mass_cancels.contains_key(subject));
    let mut warnings = Vec::from_iter(subjects.into_iter().map(AdoptionWarning::MassCancel));

    if let Some(strategy) = positions.first().and_then(|position| desk.strategy_of(position))
        && let Some(delay_ms) = strategy.cancel_after_lease_loss_ms
        && desk.lease_of(&strategy.lease).is_none()
    {
        warnings.push(AdoptionWarning::LeaseFree { strategy: strategy.id.clone(), delay_ms });
    }
    warnings
}

impl fmt::Display for AdoptionWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SalesExceedPosition { position, sales, held, missing, from } => {
                let symbol = &position.symbol;
                write!(
                    f,
                    "open sales of {sales} in {symbol} exceed the strategy's position of {held}, so they can sell the holdings; "
                )?;
                write_adjustment(f, position, *missing, *from)
            }
            Self::EarlierFills { order, position, quantity, from } => {
                write!(f, "the earlier fills of order {order} do not count for the strategy; ")?;
                write_adjustment(f, position, *quantity, Some(*from))
            }
            Self::MassCancel(subject) => {
                write!(
                    f,
                    "the kill switch of {subject} cancels adopted orders, except the stops that it keeps"
                )
            }
            Self::LeaseFree { strategy, delay_ms } => write!(
                f,
                "strategy {strategy} has no bot: start it within {delay_ms} ms of the adoption, or cancel_after_lease_loss_ms cancels the orders, except the stops that it keeps"
            ),
        }
    }
}

/// Writes the command that adds a quantity to a strategy's position.
fn write_adjustment(
    f: &mut fmt::Formatter<'_>,
    position: &PositionKey,
    quantity: Total,
    from: Option<Unassigned>,
) -> fmt::Result {
    let PositionKey { account, symbol, holder, .. } = position;
    let strategy = holder.strategy().map_or("", StrategyId::as_str);
    let source = match from {
        Some(Unassigned::ByHand) => " --from by-hand",
        Some(Unassigned::Restored) => " --from restored",
        None => "",
    };
    write!(
        f,
        "run `tenure position adjust --account {account} --strategy {strategy} --symbol {symbol} --by {quantity}{source} --reason WHY`"
    )
}
