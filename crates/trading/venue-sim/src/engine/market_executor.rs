//! Executes one command on one market: matching, settlement, cancels and stop triggers.
//!
//! The engine creates a [`MarketExecutor`] for each command. A new order passes the filters, then its balance
//! or margin check, then it trades. A failed check is a [`Rejection`] and changes no balance.
//!
//! A *list* is an OCO pair of two *legs*.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use super::account::Account;
use super::algo::AlgoStatus;
use super::event::{Event, Execution, Fill, Prevention, Report, Trade};
use super::filter;
use super::market::Market;
use super::order::{ExpiryReason, NewOrder, Order, OrderStatus, SelfTradePrevention, TimeInForce};
use super::plan::{Plan, Step};
use super::rejection::Rejection;
use super::stop;
use super::symbol::{Product, SymbolStatus};
use super::{Charges, Commission, FuturesRules, Side};
use crate::amount::{Rounding, add, mul, share, sub};
use crate::deviation::HIDDEN_FEE_RATE;

/// Units of the fee asset that one unit of any quote asset buys: its price is 500.
pub(super) const FEE_ASSET_PER_QUOTE: Decimal = Decimal::from_parts(2, 0, 0, false, 3);

/// One market, with the parts of the engine that its orders need.
pub(crate) struct MarketExecutor<'a> {
    pub(crate) market: &'a mut Market,
    /// The other markets, which count towards the margin of an account.
    pub(crate) others: &'a BTreeMap<String, Market>,
    pub(crate) accounts: &'a mut BTreeMap<String, Account>,
    pub(crate) fees: &'a mut BTreeMap<String, Decimal>,
    pub(crate) commission: Commission,
    pub(crate) charges: &'a Charges,
    pub(crate) rules: &'a FuturesRules,
    /// Whether the deviation `hidden_fee` is active.
    pub(crate) hides_fee: bool,
    pub(crate) report_ids: &'a mut u64,
    pub(crate) events: &'a mut Vec<Event>,
    /// The place in `events` at which those of this command begin.
    pub(crate) first_event: usize,
    pub(crate) at_ms: i64,
    /// Whether the account's stream reports a rejected new order. The caller gets the rejection in any case.
    pub(crate) reports_rejections: bool,
    /// The order whose fill is an allocation.
    pub(crate) routed: Option<u64>,
}

impl MarketExecutor<'_> {
    /// Accepts a new order, executes the part that matches at once, and returns the order's id.
    pub(crate) fn place(&mut self, new: NewOrder) -> Result<u64, Rejection> {
        match self.check(&new) {
            // Unlike a broken filter, this is a rejection by the engine, for which the stream has a reason.
            Err(rejection @ Rejection::WouldTriggerImmediately) if self.reports_rejections => {
                let order = Order::new(self.market.next_order_id(), new, self.at_ms);
                return Err(self.reject(order, rejection));
            }
            checked => checked?,
        }

        let mut order = Order::new(self.market.next_order_id(), new, self.at_ms);
        let is_stop = order.order_type.has_stop();
        // A reduce-only order shrinks to what it can close. For a stop that happens at its trigger.
        if !is_stop && !self.cut_to_position(&mut order) {
            return Err(self.reject(order, Rejection::NothingToReduce));
        }

        let plan = if is_stop { Plan::default() } else { Plan::of(&order, self.market) };
        if order.only_makes() && !plan.steps.is_empty() {
            return Err(self.reject(order, Rejection::WouldMatchImmediately));
        }
        // A market order by quote amount gets the quantity that its plan finds in the book.
        if !order.quote_quantity.is_zero() {
            order.quantity = add(plan.quantity, plan.prevented);
            if order.quantity.is_zero() {
                return Err(self.reject(order, Rejection::LiquidityTooLow));
            }
        }

        // A futures stop needs its margin only when it triggers.
        if !is_stop || self.market.product == Product::Spot {
            self.reserve_funds(&mut order, plan.quote)
                .map_err(|rejection| self.reject(order.clone(), rejection))?;
        }

        let id = order.id;
        self.admit(order, !is_stop);
        if is_stop {
            self.market.stops.insert(id);
        } else {
            self.execute_plan(id, plan);
        }
        self.trigger();
        Ok(id)
    }

    /// Runs the checks of a new order that need neither its plan nor its account's balance.
    pub(super) fn check(&self, new: &NewOrder) -> Result<(), Rejection> {
        self.check_market_and_mode(new)?;
        if self.market.find(&new.account, &new.client_order_id).is_some() {
            return Err(Rejection::DuplicateOrder);
        }
        filter::check(new, self.market, self.at_ms)?;
        let price = self.market.working_price(&new.terms);
        if new.has_stop_price() && stop::is_reached(new.order_type, new.side, new.stop_price, price) {
            return Err(Rejection::WouldTriggerImmediately);
        }
        Ok(())
    }

    /// Checks that the market trades, and that the position side fits the account's position mode.
    pub(super) fn check_market_and_mode(&self, new: &NewOrder) -> Result<(), Rejection> {
        if self.market.status != SymbolStatus::Trading {
            return Err(Rejection::MarketClosed);
        }
        let modes = self.accounts.get(&new.account).map(|account| account.modes).unwrap_or_default();
        if !modes.sides().contains(&new.terms.position_side) {
            return Err(Rejection::WrongPositionSide);
        }
        Ok(())
    }

    /// Checks that the account can pay for the order, and locks the money on spot.
    fn reserve_funds(&mut self, order: &mut Order, planned_quote: Decimal) -> Result<(), Rejection> {
        let (is_covered, rejection) = match self.market.product {
            Product::Spot => {
                let needs = Market::needs(order, planned_quote);
                (self.lock(order, needs), Rejection::InsufficientBalance)
            }
            Product::Futures => (self.affords(order, planned_quote), Rejection::InsufficientMargin),
        };
        if is_covered { Ok(()) } else { Err(rejection) }
    }

    /// Raises or lowers the locked balance of an order to `total`. Returns false if the account does not have
    /// it.
    pub(super) fn lock(&mut self, order: &mut Order, total: Decimal) -> bool {
        let needs = sub(total, order.locked);
        let asset = self.market.pays(order.side);
        let account = self.accounts.get_mut(&order.account).expect("an order has an account");
        if !account.can_lock(asset, needs) {
            return false;
        }
        account.lock(asset, needs);
        order.locked = add(order.locked, needs);
        true
    }

    /// Stores an order as open and reports it as new. `is_working` is false for a pending stop.
    pub(super) fn admit(&mut self, mut order: Order, is_working: bool) {
        order.is_working = is_working;
        order.working_ms = is_working.then_some(self.at_ms);
        self.market.admit(order.clone());
        self.report(order, Execution::New, |_| {});
    }

    /// Reports an order that the engine has rejected, if `reports_rejections` is set.
    fn reject(&mut self, mut order: Order, rejection: Rejection) -> Rejection {
        if self.reports_rejections {
            order.status = OrderStatus::Rejected;
            self.report(order, Execution::Rejected, |report| report.rejection = Some(rejection));
        }
        rejection
    }

    /// Executes the plan of an accepted order. The rest goes into the book or expires.
    pub(super) fn execute_plan(&mut self, id: u64, plan: Plan) {
        let order = &self.market.open[&id];
        let (time_in_force, has_price) = (order.time_in_force, order.order_type.has_price());
        if has_price && time_in_force == TimeInForce::Fok && plan.quantity < order.remaining() {
            self.expire(id, ExpiryReason::UnfilledFok);
            return;
        }

        for step in plan.steps {
            self.step(id, step);
        }
        self.expire_excess_reductions();

        // A filled order is no longer open, and has no rest.
        let Some(order) = self.market.open.get(&id) else { return };
        match (has_price, time_in_force) {
            (false, _) => self.expire(id, ExpiryReason::InsufficientLiquidity),
            (true, TimeInForce::Gtc | TimeInForce::Gtx | TimeInForce::Gtd) => self.market.book.insert(order),
            (true, _) => self.expire(id, ExpiryReason::UnfilledIoc),
        }
    }

    /// Executes one step of a taker order's plan: a trade, or the prevention of a self-trade.
    fn step(&mut self, taker: u64, step: Step) {
        match step {
            Step::Trade { maker, price, quantity } => self.trade(taker, maker, price, quantity),
            Step::Prevent { maker, price, mode } => {
                let match_id = self.market.next_match_id();
                let [taker_left, maker_left] = [taker, maker].map(|id| self.market.open[&id].remaining());
                // The mode names the order that expires. With `ExpireBoth` both conditions hold.
                if mode != SelfTradePrevention::ExpireMaker {
                    self.prevent(
                        taker,
                        Prevention { match_id, counter_order_id: maker, price, quantity: taker_left },
                    );
                }
                if mode != SelfTradePrevention::ExpireTaker {
                    self.prevent(
                        maker,
                        Prevention { match_id, counter_order_id: taker, price, quantity: maker_left },
                    );
                }
            }
            Step::Decrement { maker, price, quantity } => {
                let match_id = self.market.next_match_id();
                self.prevent(taker, Prevention { match_id, counter_order_id: maker, price, quantity });
                self.prevent(maker, Prevention { match_id, counter_order_id: taker, price, quantity });
            }
        }
    }

    /// Executes a trade between two open orders.
    pub(crate) fn trade(&mut self, taker: u64, maker: u64, price: Decimal, quantity: Decimal) {
        let is_buyer_maker = self.market.open[&maker].side == Side::Buy;
        let buyer = if is_buyer_maker { maker } else { taker };
        let trade = Trade {
            id: self.market.next_trade_id(),
            symbol: self.market.symbol.name.clone(),
            price,
            quantity,
            quote: self.payable_amount(buyer, price, quantity),
            at_ms: self.at_ms,
            is_buyer_maker,
        };
        // The flag is whether the side is the maker.
        self.settle(taker, &trade, false);
        self.settle(maker, &trade, true);
        self.publish(trade);
    }

    /// Returns the quote amount of a trade. Fills that are each rounded up can cost more than their order has
    /// locked; if the buyer has nothing else, the amount is rounded down.
    fn payable_amount(&self, buyer: u64, price: Decimal, quantity: Decimal) -> Decimal {
        let amount = self.market.amount(price, quantity);
        let order = &self.market.open[&buyer];
        let beyond_lock = sub(amount, Market::used(self.market.product, order, quantity, amount));
        if self.accounts[&order.account].can_lock(&self.market.symbol.quote, beyond_lock) {
            return amount;
        }
        Rounding::Down.apply(mul(price, quantity))
    }

    /// Makes a trade the last one of the market, which trailing stops follow.
    fn publish(&mut self, trade: Trade) {
        for id in &self.market.stops {
            let order = self.market.open.get_mut(id).expect("a pending stop is open");
            if order.trail(trade.price, self.at_ms) {
                self.events.push(Event::Trailed(Box::new(order.clone())));
            }
        }
        self.market.record(trade.clone());
        self.events.push(Event::Trade(trade));
    }

    /// Settles one side of a trade: updates the order and its account, and reports the fill.
    pub(super) fn settle(&mut self, id: u64, trade: &Trade, is_maker: bool) {
        let order = self.market.open.get_mut(&id).expect("only open orders trade");
        let used = Market::used(self.market.product, order, trade.quantity, trade.quote);
        order.executed = add(order.executed, trade.quantity);
        order.executed_quote = add(order.executed_quote, trade.quote);
        order.updated_ms = self.at_ms;
        order.locked = sub(order.locked, used);
        let is_filled = order.remaining().is_zero();

        order.status = if is_filled { OrderStatus::Filled } else { OrderStatus::PartiallyFilled };
        let is_routed = self.routed == Some(id);
        order.used_sor |= is_routed;
        let order = order.clone();

        let mut fill = match self.market.product {
            Product::Spot => self.settle_spot(&order, trade, used, is_maker),
            Product::Futures => self.settle_futures(&order, trade, is_maker),
        };
        fill.allocation_id = is_routed.then(|| self.market.next_allocation_id());
        if is_filled {
            assert!(order.locked.is_zero(), "a filled order has no locked balance left");
            self.market.forget(id);
        } else if is_maker {
            self.market.book.touch(&order);
        }
        self.report(order.clone(), Execution::Trade, |report| report.fill = Some(fill));
        self.expire_other_leg(&order);
        self.end_list(&order);
        if is_filled {
            self.finish_algo(&order);
        }
    }

    /// Moves the balances of one side of a spot trade, charges the commission, and returns the fill. `used`
    /// is the part of the order's locked balance that the trade releases.
    fn settle_spot(&mut self, order: &Order, trade: &Trade, used: Decimal, is_maker: bool) -> Fill {
        let is_buyer = order.side == Side::Buy;
        let (paid, received) =
            if is_buyer { (trade.quote, trade.quantity) } else { (trade.quantity, trade.quote) };
        let (pays, gets) = (self.market.pays(order.side), self.market.gets(order.side));
        let rate = self.commission.rate(&order.account, is_maker);
        let account = self.accounts.get_mut(&order.account).expect("an order has an account");

        account.unlock(pays, used);
        account.withdraw(pays, paid);
        if self.charges.are_waived {
            account.receive(gets, received);
            return Fill::of(order, trade, is_maker);
        }

        // The commission is paid in the fee asset if the account has enough and it does not round to zero
        // there, otherwise from the proceeds.
        let fee_asset = self.charges.fee_asset.as_deref();
        let in_fee_asset = fee_asset.map(|asset| (asset, share(trade.quote, rate * FEE_ASSET_PER_QUOTE)));
        let affordable = in_fee_asset.filter(|(asset, fee)| !fee.is_zero() && account.of(asset).free >= *fee);
        let (asset, commission) = affordable.unwrap_or((gets, share(received, rate)));
        let hidden = if self.hides_fee { share(received, HIDDEN_FEE_RATE) } else { Decimal::ZERO };
        account.receive(gets, sub(received, hidden));
        account.withdraw(asset, commission);

        let asset = asset.to_owned();
        if !hidden.is_zero() {
            self.collect_fee(gets.to_owned(), hidden);
        }
        self.collect_fee(asset.clone(), commission);
        Fill { commission, commission_asset: asset, ..Fill::of(order, trade, is_maker) }
    }

    /// Adds a commission to the exchange's fees.
    pub(super) fn collect_fee(&mut self, asset: String, commission: Decimal) {
        let fees = self.fees.entry(asset).or_default();
        *fees = add(*fees, commission);
    }

    /// Expires the quantity with which an order would have traded with its own account.
    fn prevent(&mut self, id: u64, prevention: Prevention) {
        let order = self.market.open.get_mut(&id).expect("only open orders meet");
        order.prevented = add(order.prevented, prevention.quantity);
        order.prevented_match_id = Some(prevention.match_id);
        order.updated_ms = self.at_ms;
        let mut order = order.clone();
        let with = |report: &mut Report| report.prevention = Some(prevention);

        if order.remaining().is_zero() {
            self.close(id, OrderStatus::ExpiredInMatch, Execution::TradePrevention, with);
        } else {
            // The smaller order frees a part of its lock. A buy without a limit price keeps all of it.
            let needs = Market::needs(&order, order.locked);
            assert!(self.lock(&mut order, needs), "a smaller order needs no more balance");
            self.market.amend(order.clone());
            self.report(order.clone(), Execution::TradePrevention, with);
        }
        self.expire_other_leg(&order);
    }

    /// Cancels open orders on request of the account.
    pub(crate) fn cancel(&mut self, ids: &[u64], cancel_id: &str) {
        for id in ids {
            self.close(*id, OrderStatus::Canceled, Execution::Canceled, |report| {
                report.cancel_id = Some(cancel_id.into());
            });
        }
    }

    /// Reduces a resting spot order to `quantity`, and gives it a new client order id.
    pub(crate) fn amend(
        &mut self,
        id: u64,
        quantity: Decimal,
        client_order_id: String,
    ) -> Result<(), Rejection> {
        let before = self.market.open[&id].clone();
        let used = add(before.executed, before.prevented);
        assert!(used < quantity && quantity < before.quantity, "the caller has checked the order");
        if self.market.find(&before.account, &client_order_id).is_some_and(|other| other.id != id) {
            return Err(Rejection::DuplicateOrder);
        }
        let mut order = Order { quantity, client_order_id, updated_ms: self.at_ms, ..before.clone() };
        // The second argument counts only for a market buy, which never rests.
        order.locked = Market::needs(&order, Decimal::ZERO);
        let account = self.accounts.get_mut(&order.account).expect("an order has an account");
        account.unlock(self.market.pays(order.side), sub(before.locked, order.locked));
        self.market.amend(order.clone());
        self.report(order, Execution::Replaced, |report| {
            report.previous_client_order_id = Some(before.client_order_id);
        });
        Ok(())
    }

    /// Cancels all open orders of an account, oldest first.
    pub(crate) fn cancel_all(&mut self, account: &str, cancel_id: &str) -> Vec<u64> {
        let ids = self.market.order_ids_of(account);
        self.cancel(&ids, cancel_id);
        ids
    }

    /// Expires an open order by a rule or by the exchange.
    pub(crate) fn expire(&mut self, id: u64, reason: ExpiryReason) {
        let order = self.market.open.get_mut(&id).expect("only an open order expires");
        order.expiry_reason = Some(reason);
        let order = self.close(id, OrderStatus::Expired, Execution::Expired, |_| {});
        // A leg that expires because of the other leg must not expire that one in turn.
        if reason != ExpiryReason::OcoTrigger {
            self.expire_other_leg(&order);
        }
    }

    /// Expires every order of the market, and returns their ids.
    pub(crate) fn expire_all(&mut self) -> Vec<u64> {
        let ids = self.market.open.keys().copied().collect();
        // The expiry of a leg also closes the other one, so the loop cannot follow `ids`.
        while let Some(id) = self.market.open.keys().next().copied() {
            self.expire(id, ExpiryReason::ExchangeCanceled);
        }
        while let Some(id) = self.market.algos.keys().next().copied() {
            self.set_algo_status(id, AlgoStatus::Expired);
        }
        ids
    }

    /// Closes an open order, unlocks its balance and reports it. `with` adds details to the report.
    fn close(
        &mut self,
        id: u64,
        status: OrderStatus,
        execution: Execution,
        with: impl FnOnce(&mut Report),
    ) -> Order {
        let mut order = self.market.forget(id);
        if self.market.product == Product::Spot {
            let pays = self.market.pays(order.side);
            let account = self.accounts.get_mut(&order.account).expect("an order has an account");
            account.unlock(pays, order.locked);
            order.locked = Decimal::ZERO;
        }
        order.status = status;
        order.updated_ms = self.at_ms;
        self.report(order.clone(), execution, with);
        self.end_list(&order);
        self.finish_algo(&order);
        order
    }

    /// Triggers every stop and algo order whose price is reached. One can trigger the next.
    pub(crate) fn trigger(&mut self) {
        loop {
            self.trail_algos();
            if let Some(id) = self.market.reached() {
                self.trigger_stop(id);
            } else if let Some(id) = self.market.reached_algo() {
                self.trigger_algo(id, self.rules.reject_triggers);
            } else {
                return;
            }
        }
    }

    /// Executes a stop whose price is reached. It expires instead if it fails a check of a new order.
    fn trigger_stop(&mut self, id: u64) {
        self.market.stops.remove(&id);
        let mut order = self.market.open[&id].clone();
        self.expire_other_leg(&order);
        let reduces = self.cut_to_position(&mut order);
        let plan = Plan::of(&order, self.market);
        let may_work = reduces && (!order.only_makes() || plan.steps.is_empty());
        if !may_work || self.reserve_funds(&mut order, plan.quote).is_err() {
            self.expire(id, ExpiryReason::Rejected);
            return;
        }
        order.updated_ms = self.at_ms;
        self.admit(order, true);
        self.execute_plan(id, plan);
    }

    /// Fills a resting order at its own price, with the market maker as the other side.
    pub(crate) fn fill(&mut self, id: u64, quantity: Decimal) {
        let maker = self.market.open[&id].clone();
        assert!(maker.is_working && quantity <= maker.remaining(), "the caller has checked the order");
        let taker_id = self.admit_counterpart(&maker, quantity);
        self.trade(taker_id, id, maker.price, quantity);
        self.expire_excess_reductions();
        self.trigger();
    }

    /// Admits an order of the market maker that matches `order` at its price, and returns its id.
    pub(super) fn admit_counterpart(&mut self, order: &Order, quantity: Decimal) -> u64 {
        let new = NewOrder {
            client_order_id: format!("fill-{}", order.id),
            ..NewOrder::of_house(&order.symbol, order.side.other(), order.price, quantity)
        };
        let mut counterpart = Order::new(self.market.next_order_id(), new, self.at_ms);
        assert!(self.reserve_funds(&mut counterpart, Decimal::ZERO).is_ok(), "the house may owe");
        let id = counterpart.id;
        self.admit(counterpart, true);
        id
    }

    /// Lets the market trade at `price`, after it has filled the resting orders on its way there.
    pub(crate) fn move_price(&mut self, price: Decimal) {
        while let Some(id) = self.market.first_passed(price) {
            self.fill(id, self.market.open[&id].remaining());
        }

        // A public trade of the minimum size, without any order, sets the last price.
        let quantity = self.market.symbol.lot.min;
        let trade = Trade {
            id: self.market.next_trade_id(),
            symbol: self.market.symbol.name.clone(),
            price,
            quantity,
            quote: self.market.amount(price, quantity),
            at_ms: self.at_ms,
            is_buyer_maker: price < self.market.last_price,
        };
        self.publish(trade);
        self.trigger();
    }

    /// Emits a report about an order under the next report id. `with` sets the optional fields.
    pub(super) fn report(&mut self, order: Order, execution: Execution, with: impl FnOnce(&mut Report)) {
        *self.report_ids += 1;
        let mut report = Report {
            id: *self.report_ids,
            at_ms: self.at_ms,
            execution,
            order,
            fill: None,
            cancel_id: None,
            previous_client_order_id: None,
            modify_id: None,
            rejection: None,
            prevention: None,
        };
        with(&mut report);
        self.events.push(Event::Report(Box::new(report)));
    }
}
