//! The leader's question about each position: does it need a stop of the cluster, and does its bot know it?
//!
//! `apply` never asks this. The leader logs each answer as a [`StopDecision`], so these rules can change
//! without a feature level.

use std::collections::{BTreeMap, BTreeSet};

use super::safety_stops::{self, SafetyWish, beyond, nearer};
use super::{Counted, PositionStops, owed_stops, position_stops};
use crate::desk::DeskView;
use crate::desk::bots::BotView;
use crate::desk::requests::away_from_market;
use crate::elections::Elections;
use crate::elections::history::{End, Grant};
use crate::limits::{SAFETY_FOLLOW_MS, SAFETY_TOLERANCE_BPS, VIEW_RESTATED_MS_MAX};
use crate::orders::command::StopDecision;
use crate::orders::{Order, StopKind};
use crate::trading::protection::StopTerms;
use crate::trading::strategy::Strategy;
use crate::trading::{PositionKey, Total};
use crate::{AccountId, Decimal, LogTime, StrategyId};

/// A condition of a position on which the leader acts once it has lasted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// A part has no stop order, and its bot cannot place one.
    StandIn(StopTerms),
    /// A part has no stop order, and its bot may still place one.
    SafetyStop(StopTerms),
    /// Its safety stop must move, or go.
    Change(StopDecision),
    /// The bot's view has another quantity.
    Differs { believed: Decimal, held: Total },
    /// It has no stop, and its bot's view cannot be read for this reason.
    Unviewed(String),
}

/// The positions of one strategy on one account.
pub struct Survey<'a> {
    desk: DeskView<'a>,
    strategy: &'a Strategy,
    account: &'a AccountId,
    /// The grants to its bots, the oldest first.
    grants: Vec<&'a Grant>,
    view: Option<BotView>,
    now: LogTime,
}

/// Returns the needs of all strategies' positions on an account.
pub fn needs_on(
    (desk, elections): (DeskView<'_>, &Elections),
    account: &AccountId,
    now: LogTime,
) -> Vec<(PositionKey, Need)> {
    let mut open = BTreeMap::<&StrategyId, BTreeSet<PositionKey>>::new();
    for key in desk.trading.position_keys().filter(|key| key.account == *account) {
        if let Some(strategy) = key.holder.strategy().filter(|_| !desk.trading.held(key).is_zero()) {
            open.entry(strategy).or_default().insert(key.clone());
        }
    }

    let strategies = desk.trading.configuration.strategies();
    let surveys = strategies.filter_map(|strategy| Survey::new((desk, elections), strategy, account, now));
    surveys.flat_map(|survey| survey.needs(open.remove(&survey.strategy.id).unwrap_or_default())).collect()
}

impl<'a> Survey<'a> {
    /// Returns `None` where the cluster places no stops.
    pub fn new(
        (desk, elections): (DeskView<'a>, &'a Elections),
        strategy: &'a Strategy,
        account: &'a AccountId,
        now: LogTime,
    ) -> Option<Self> {
        // After a restore the positions in the log can be wrong.
        let is_possible = strategy.accounts.contains(account)
            && desk.acts_for(account)
            && !desk.trading.switches.is_recovering;
        if !is_possible {
            return None;
        }

        let history = elections.histories.get(&strategy.lease);
        let grants = Vec::from_iter(history.into_iter().flat_map(|history| history.of_bots()));
        let view = BotView::of(desk, strategy, account).filter(|view| !is_outdated(view, &grants, now));
        Some(Self { desk, strategy, account, grants, view, now })
    }

    /// Returns the needs of the strategy's open `positions`, and of those in which only its bot believes.
    fn needs(&self, mut positions: BTreeSet<PositionKey>) -> Vec<(PositionKey, Need)> {
        positions.extend(self.view.iter().flat_map(|view| view.positions(self.strategy, self.account)));

        let mut needs = Vec::new();
        for key in positions {
            let found = self.stop_need(&key).into_iter().chain(self.view_need(&key));
            needs.extend(found.map(|need| (key.clone(), need)));
        }
        needs
    }

    /// Returns the trigger of the safety stop that a position gets.
    pub fn safety_price(&self, key: &PositionKey) -> Option<Decimal> {
        match self.wish(key) {
            SafetyWish::At(price) if self.is_open(key) && owed_stops::can_be_owed(self.desk, key) => {
                Some(price)
            }
            _ => None,
        }
    }

    fn is_open(&self, key: &PositionKey) -> bool {
        !self.desk.is_dust(key, self.desk.trading.open_trade(key).absolute())
    }

    fn wish(&self, key: &PositionKey) -> SafetyWish {
        safety_stops::safety_wish(self.desk, key, self.view.as_ref())
    }

    fn stop_need(&self, key: &PositionKey) -> Option<Need> {
        // Most positions end here, without a search of their orders.
        let wish = self.wish(key);
        let is_of_interest =
            wish != SafetyWish::Unknown || self.desk.trading.protection.watches.contains_key(key);
        if !is_of_interest || !self.is_open(key) || !owed_stops::can_be_owed(self.desk, key) {
            return None;
        }

        let owed = owed_stops::owed_stop(self.desk, key);
        let resting = safety_stops::lone_safety_stops(self.desk, key);
        let has_safety_stop = !resting.is_empty() || owed.is_some_and(|owed| owed.terms.is_safety());
        if wish == SafetyWish::Declined && has_safety_stop {
            return Some(Need::Change(StopDecision { terms: None }));
        }
        if owed.is_some() {
            return None;
        }

        let lacks_stop = !self.desk.is_dust(key, owed_stops::owed_quantity(self.desk, key));
        if lacks_stop && let Some(terms) = self.stop_that_bot_cannot_place(key) {
            return Some(Need::StandIn(terms));
        }

        let SafetyWish::At(price) = wish else { return None };
        let terms = StopTerms::of_safety_stop(price);
        if self.has_passed_stop(key) {
            return self.overrides_passed_stop(key, price).then_some(Need::SafetyStop(terms));
        }
        if lacks_stop {
            // A bot that is gone, or still starts, needs no time to place its own stop.
            let is_absent =
                self.view.is_some() && self.present_view().is_none_or(|view| view.fault.is_some());
            return Some(if is_absent { Need::StandIn(terms) } else { Need::SafetyStop(terms) });
        }
        self.must_move(key, resting.first()?, &terms)
            .then_some(Need::Change(StopDecision { terms: Some(terms) }))
    }

    /// Returns the terms of the bot's last stop, if its next one has become due while a failure had left the
    /// strategy without a bot. A sale by hand keeps a bot from moving its stop too.
    fn stop_that_bot_cannot_place(&self, key: &PositionKey) -> Option<StopTerms> {
        let due_at = self.desk.trading.protection.watches.get(key)?.next_stop_due_at?;
        let last = self.grants.iter().rfind(|grant| grant.from.at <= due_at);
        let has_failed = last.is_some_and(|grant| {
            grant.to.is_some_and(|to| to.at <= due_at) && grant.end != Some(End::Released)
        });

        let is_kept_in_doubt = self.desk.is_in_doubt(key)
            && !PositionStops::of(self.desk, key).cover().quantity.is_zero()
            && owed_stops::is_due_recently(self.desk, due_at);
        owed_stops::last_terms(self.desk, key).filter(|_| has_failed || is_kept_in_doubt)
    }

    fn has_passed_stop(&self, key: &PositionKey) -> bool {
        let stops = PositionStops::of(self.desk, key);
        stops.of_kind(StopKind::StopLoss).any(|stop| position_stops::is_passed(self.desk, stop))
    }

    /// Returns whether a stop-limit that the market has passed must give way. Its bot has chosen to sell no
    /// worse, so only the desk can ask for that.
    fn overrides_passed_stop(&self, key: &PositionKey, price: Decimal) -> bool {
        let market = self.desk.trading.market_price(&key.account, &key.symbol, self.wall_ms());
        let is_reached = |market| nearer(self.desk.risk().closing_side(key), market, price) == price;
        let lacks_cover = !PositionStops::of(self.desk, key).is_covered_by(Counted::All);
        self.strategy.safety_stop_bps.is_some() && market.is_some_and(is_reached) && lacks_cover
    }

    /// Returns whether a safety stop must follow its bot's price now: away from the market at once, because
    /// it could trade before the bot, and towards it after a pause.
    fn must_move(&self, key: &PositionKey, stop: &Order, wanted: &StopTerms) -> bool {
        let side = self.desk.risk().closing_side(key);
        let possible = away_from_market(self.desk, key, wanted.clone(), self.wall_ms()).stop_price;
        let Some(((present, wanted), possible)) =
            stop.conditions().stop_price.zip(wanted.stop_price).zip(possible)
        else {
            return false;
        };

        let is_beyond = |one, other| {
            beyond(other, side, SAFETY_TOLERANCE_BPS).is_some_and(|edge| nearer(side, one, edge) == edge)
        };
        let has_paused = stop.authorization.is_some_and(|it| it.at.plus_ms(SAFETY_FOLLOW_MS) <= self.now);
        is_beyond(wanted, present) || (has_paused && is_beyond(present, possible))
    }

    /// Returns the view, if the bot that holds the lease has stated it.
    fn present_view(&self) -> Option<&BotView> {
        let present = self.grants.last().filter(|grant| grant.end.is_none())?;
        self.view.as_ref().filter(|view| view.token == present.token.as_u64())
    }

    fn view_need(&self, key: &PositionKey) -> Option<Need> {
        let view = self.present_view()?;
        let Some(fault) = &view.fault else {
            let belief = view.belief(key).copied().unwrap_or_default();
            let held = self.desk.trading.held(key);
            return belief
                .differs(self.desk, key)
                .then_some(Need::Differs { believed: belief.quantity, held });
        };

        let is_bare = self.is_open(key) && PositionStops::of(self.desk, key).cover().quantity.is_zero();
        let is_unviewed = self.wish(key) == SafetyWish::Unknown && owed_stops::can_be_owed(self.desk, key);
        (is_bare && is_unviewed).then(|| Need::Unviewed(fault.clone()))
    }

    fn wall_ms(&self) -> i64 {
        self.desk.clock.wall_ms().unwrap_or_default()
    }
}

/// Returns whether a later bot has run for long without a view of its own. The old prices are not its.
fn is_outdated(view: &BotView, grants: &[&Grant], now: LogTime) -> bool {
    let has_lasted =
        |grant: &Grant| grant.from.at.plus_ms(VIEW_RESTATED_MS_MAX) <= grant.to.map_or(now, |to| to.at);
    grants.iter().any(|grant| grant.token.as_u64() > view.token && has_lasted(grant))
}
