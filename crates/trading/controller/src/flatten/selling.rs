//! The Spot part of the [plan](super::closing) of a flatten.
//!
//! A stop locks its coins, so it is lifted one pass before their sale. That must never happen unless the sale
//! has passed every other check. A position that remains gets its stop back before the flatten ends.
//!
//! A check that returns `wait` leaves the position to a later pass, and one that returns `residual` gives it
//! up.

use std::collections::BTreeMap;

use domain::desk::kill_switch::{self, FlattenSale};
use domain::limits::FLATTEN_ROUNDS_MAX;
use domain::orders::command::{Close, StopStep};
use domain::orders::{Side, Status};
use domain::trading::flatten::ResidualKind;
use domain::trading::venue::Instrument;
use domain::trading::{BlockCause, PositionKey, Total};
use domain::{Asset, Decimal};

use super::closing::{Pass, Plan, SkipReason, UNOWNED, awaiting, dust, is_in_scope, residual, wait};

/// Coins that the positions of one pass share.
struct Coins {
    free: BTreeMap<Asset, Decimal>,
    /// Sales of this pass, and those for which it lifts stops.
    planned: BTreeMap<PositionKey, Total>,
}

impl Pass<'_> {
    /// Plans a sale for each long position of a strategy.
    pub(super) fn plan_sales(&self, plan: &mut Plan) {
        let trading = self.state.trading();
        let mut coins = Coins { free: self.holdings.free.clone(), planned: BTreeMap::new() };

        // Positions whose stops are lifted are unprotected. They come first, because a pass has limited room.
        let mut keys: Vec<_> = self.logged_positions().collect();
        keys.sort_by_key(|key| !self.is_bare(key));
        for key in keys {
            let mut orders = self.sell(&key, &mut coins, plan);
            // A position is given up only once its lifted stop is placed again.
            if matches!(orders, Err(SkipReason::Residual(..))) && self.reinstate_stops(&key, plan) {
                orders = wait(format!("the stop in {} is being placed again", key.symbol));
            }
            plan.add(&key.symbol, key.position_side, trading.held(&key), orders);
        }

        // A position of no strategy, as from trades by hand, is never sold. It is only reported as a
        // residual.
        for key in trading.figures().positions().keys() {
            let is_unowned = key.account == *self.account && key.holder.strategy().is_none();
            let quantity = trading.quantity(key);
            if is_unowned && quantity > Total::ZERO && is_in_scope(self.subject, &key.symbol, None) {
                plan.add(&key.symbol, key.position_side, quantity, residual(UNOWNED));
            }
        }

        // The log can lack a whole position in a symbol whose trades are not read yet.
        let blocks =
            trading.controls().blocks_of(self.account).into_iter().flat_map(|blocks| &blocks.symbols);
        for (symbol, block) in blocks.filter(|(symbol, _)| is_in_scope(self.subject, symbol, None)) {
            if block.cause == BlockCause::Unread {
                plan.waits_for.get_or_insert_with(|| format!("{symbol}: {block}"));
            }
        }
    }

    /// Returns the orders that sell a position, or plans to lift its stops first.
    fn sell(&self, key: &PositionKey, coins: &mut Coins, plan: &mut Plan) -> Result<Vec<Close>, SkipReason> {
        let Some(instrument) = self.state.trading().configuration.instrument_of(self.account, &key.symbol)
        else {
            return residual("the desk does not have the symbol; add it again");
        };
        self.check_symbol(&key.symbol, ResidualKind::Final)?;

        // `sale.unlocked` can be sold while all stops stay, and `sale.held` once `sale.stops` are canceled.
        let sale = kill_switch::flatten_sale(self.state.desk(), self.subject, key);
        self.check_stops(key, &sale)?;
        let wanted = self.wanted(key, instrument, &sale, coins)?;

        // Stops are lifted if they lock a part of the wanted coins. But coins that have lost their stop are
        // sold first, if they make an order: they must not wait for the cancel of another stop.
        let unlocked = wanted.min(sale.unlocked.max(Total::ZERO).decimal());
        let needs_lift =
            unlocked < wanted && !(self.is_bare(key) && self.sale_parts(key, instrument, unlocked).is_ok());
        let (wanted, locked) = if needs_lift {
            (wanted, sale.held.minus(sale.unlocked).decimal())
        } else {
            (unlocked, Decimal::ZERO)
        };

        // The coins that the stops lock count as available, because those stops are lifted first.
        let free = coins.free.entry(instrument.base.clone()).or_default();
        let available = free.saturating_plus(locked);
        self.check_balance(key, &instrument.base, available < wanted, plan)?;
        let Ok(parts) = self.sale_parts(key, instrument, wanted.min(available)) else {
            return residual(format!("only {} {} are free", Total::from(available), instrument.base));
        };

        // The coins of this sale are no longer free for the other positions of the pass. Locked coins that it
        // leaves do not become free for them either.
        let orders = self.next_round(key, Side::Sell, parts, ResidualKind::Final)?;
        let sold: Total = orders.iter().map(|order| Total::from(order.quantity)).sum();
        *free = available.saturating_minus(sold.decimal()).min(*free);
        coins.planned.insert(key.clone(), sold);
        if !needs_lift {
            return Ok(orders);
        }

        // This pass only cancels the stops. A later one sends the sale.
        if plan.has_room() {
            let lift = |stop| StopStep {
                stop,
                position: key.clone(),
                lift_for: Some(self.subject.clone()),
                wall_ms: None,
            };
            plan.stop_steps.extend(sale.stops.into_keys().map(|stop| (stop, lift(stop))));
        }
        wait(format!("the stop in {} is being canceled for the sale", key.symbol))
    }

    /// Waits for the stops that the exchange has not confirmed, and gives up a position whose sale has failed
    /// without its stop.
    fn check_stops(&self, key: &PositionKey, sale: &FlattenSale) -> Result<(), SkipReason> {
        let orders = self.state.orders();
        let mut stops = sale.stops.keys().filter_map(|id| orders.get(*id));
        if let Some(unconfirmed) = stops.find(|stop| !orders.is_resting(stop)) {
            return wait(awaiting(&key.symbol, unconfirmed.id));
        }

        // A sale that was refused or has expired unfilled since the last lift makes the position a residual,
        // which brings its stop back. If the exchange refuses that stop too, the remaining rounds go on.
        let lifted = kill_switch::lifted_stops_of(self.state.desk(), key);
        let Some(last_lift) = lifted.iter().filter_map(|(_, lifted)| lifted.cancel).max() else {
            return Ok(());
        };
        let has_failed = self.last_closing_order(key).is_some_and(|order| {
            let is_refused = order.venue.refused.is_some() || order.end_at_venue() == Some(Status::Expired);
            // An order's id is a serial, like that of the cancel.
            order.id.0 > last_lift && is_refused && order.filled_quantity().is_zero()
        });
        if has_failed { residual(format!("the sale has failed{}", self.last_failure(key))) } else { Ok(()) }
    }

    /// Returns the quantity to sell, which is enough for an order.
    fn wanted(
        &self,
        key: &PositionKey,
        instrument: &Instrument,
        sale: &FlattenSale,
        coins: &Coins,
    ) -> Result<Decimal, SkipReason> {
        let position = self.state.trading().held(key);

        // Only the check matters here: a position too small for an order is dust, whatever its sign.
        self.sale_parts(key, instrument, position.absolute().decimal())?;
        if position < Total::ZERO {
            return residual("the position is short, and on Spot a flatten only sells");
        }

        let is_enough = |quantity: Total| {
            quantity > Total::ZERO && self.sale_parts(key, instrument, quantity.decimal()).is_ok()
        };
        if !is_enough(sale.held) {
            return residual(
                "open or unassigned sales, or trades in another symbol, may already sell these coins",
            );
        }

        // The account's net position limits the sale, because other strategies can be short.
        let limit = kill_switch::sale_limit(self.state.desk(), self.subject, key, &coins.planned);
        let wanted = limit.map_or(sale.held, |limit| limit.min(sale.held));
        if !is_enough(wanted) {
            return residual("short positions on the account offset it, so its sale would take the holdings");
        }

        // A stop with `is_closing` is one that the cluster has placed again. Without a round left it must not
        // be lifted.
        let is_reinstated = kill_switch::lifted_stops_of(self.state.desk(), key)
            .iter()
            .any(|(stop, _)| stop.is_closing && stop.is_open());
        if is_reinstated
            && kill_switch::flatten_rounds(self.state.desk(), self.subject, key) >= FLATTEN_ROUNDS_MAX
        {
            return residual(format!("it was not sold, and has its stop again{}", self.last_failure(key)));
        }

        // A bot books no sale that exceeds its trade, so the remainder of earlier ones gets a later round.
        let open_trade = self.state.trading().open_trade(key);
        let wanted = if is_enough(open_trade) { wanted.min(open_trade) } else { wanted };
        Ok(wanted.decimal().rounded_down_to(self.listed(&key.symbol, instrument).step))
    }

    /// Waits while the exchange's balance does not confirm a position: until the lag of its queries has
    /// passed, and the symbol's trades were read. `lacks_coins` means that too few coins are free for the
    /// sale.
    fn check_balance(
        &self,
        key: &PositionKey,
        base: &Asset,
        lacks_coins: bool,
        plan: &mut Plan,
    ) -> Result<(), SkipReason> {
        // A balance that differs can mean a sale that the log lacks, also if it has a finding.
        let trading = self.state.trading();
        let expected = trading.books().balances_of(self.account).map(|logged| logged.of(base).expected());
        let differs = expected != self.holdings.balances.get(base).map(|actual| Total::from(*actual));
        let is_doubted = (differs || lacks_coins) && !self.has_lasted(key, trading.quantity(key), plan);

        // A balance that is not free can be from before the cancels.
        let is_just_lifted = kill_switch::lifted_stops_of(self.state.desk(), key)
            .iter()
            .any(|(stop, _)| self.present.now < stop.updated_at.plus_ms(self.read_lag_ms));
        if is_doubted || lacks_coins && is_just_lifted {
            return wait(format!(
                "the balance of {base} does not confirm the position in {} yet",
                key.symbol
            ));
        }
        Ok(())
    }

    /// Returns whether a position lacks a stop that the cluster has canceled.
    fn is_bare(&self, key: &PositionKey) -> bool {
        kill_switch::lifted_stops_of(self.state.desk(), key)
            .iter()
            .any(|(stop, _)| stop.end_at_venue().is_some())
    }

    /// Plans the first attempt to place the lifted stops of a position again. Returns whether there is one.
    fn reinstate_stops(&self, key: &PositionKey, plan: &mut Plan) -> bool {
        let mut lifted = kill_switch::lifted_stops_of(self.state.desk(), key);
        lifted.retain(|(stop, lifted)| lifted.cancel.is_some() && stop.end_at_venue().is_some());

        // One stop is placed in each pass, a stop-loss before a take-profit, which gets only what those
        // leave.
        let Some((stop, _)) = lifted.into_iter().min_by_key(|(stop, _)| !stop.is_stop_loss()) else {
            return false;
        };

        plan.stop_steps.insert(
            stop.id,
            StopStep { stop: stop.id, position: key.clone(), lift_for: None, wall_ms: None },
        );
        true
    }

    /// Splits a sale into orders. Unlike a reducing order of futures, it must reach the minimum notional.
    fn sale_parts(
        &self,
        key: &PositionKey,
        instrument: &Instrument,
        quantity: Decimal,
    ) -> Result<Vec<Decimal>, SkipReason> {
        let parts = self.parts(&key.symbol, instrument, quantity)?;

        let minimum = self.listed(&key.symbol, instrument).notional_min;
        let wall_ms = self.state.wall_ms().unwrap_or_default();
        let price = self.state.trading().market_price(self.account, &key.symbol, wall_ms);
        // The first part is the smallest. Without a market price the minimum is left to the exchange.
        if price.is_some_and(|price| instrument.valuation(price).notional(parts[0]) < minimum.into()) {
            return dust(minimum, &instrument.quote);
        }
        Ok(parts)
    }
}
