//! Times how long each strategy has had no working bot, and finds the strategies that need one.
//!
//! With `cancel_after_lease_loss_ms`, the cluster cancels a strategy's orders once its timer has run for that
//! long. A missing bot and a crash loop are problems.

use crate::desk::{DeskMut, DeskView};
use crate::elections::Elections;
use crate::elections::history::End;
use crate::limits::BOT_MISSING_MS;
use crate::orders::reason::Mode;
use crate::trading::bots::Grants;
use crate::trading::lease_loss::{GrantEnd, LeaseLoss};
use crate::trading::strategy::Strategy;
use crate::trading::{PositionKey, Subject};
use crate::{AccountId, LeaseName, level};

/// Brings the timers in step with the leases and the configuration.
pub(crate) fn update_lease_timers(desk: &mut DeskMut<'_>, end: GrantEnd) {
    if desk.clock.level < level::RISK_RULES {
        return;
    }

    // The map is built anew, so that a strategy without the setting loses its timer.
    let before = std::mem::take(&mut desk.trading.lease_losses);
    let configuration = desk.trading.configuration.clone();
    for strategy in configuration.strategies() {
        let Some(delay_ms) = strategy.cancel_after_lease_loss_ms else { continue };
        let token = desk.view().lease_of(&strategy.lease).map(|lease| lease.token);

        let mut timer = before.get(&strategy.id).copied().unwrap_or(LeaseLoss::begin(token, desk.clock.now));
        timer.follow(token, end, delay_ms, desk.clock.now);
        desk.trading.lease_losses.insert(strategy.id.clone(), timer);
    }

    follow_grants(desk, end);
}

/// Brings the records of grants in step with the leases and the configuration.
/// They show a missing bot and a crash loop. `end` is the way in which the last command frees a lease.
pub(crate) fn follow_grants(desk: &mut DeskMut<'_>, end: GrantEnd) {
    if desk.clock.level < level::STANDBYS {
        return;
    }

    // The map is built anew, so that a strategy without `standbys_min` loses its record.
    let before = std::mem::take(&mut desk.trading.bots.grants);
    let configuration = desk.trading.configuration.clone();
    for strategy in configuration.strategies().filter(|strategy| strategy.standbys_min > 0) {
        let token = desk.view().lease_of(&strategy.lease).map(|lease| lease.token);

        let mut grants = before.get(&strategy.id).cloned().unwrap_or_else(|| Grants::begin(desk.clock.now));
        grants.follow(token, end, desk.clock.now);
        desk.trading.bots.grants.insert(strategy.id.clone(), grants);
    }
}

/// Returns whether the cluster may cancel a strategy's orders for its lost lease. Below feature level 6
/// the log has no timer, and the leader alone waits for the delay.
pub fn has_lost_lease(desk: DeskView<'_>, strategy: &Strategy) -> bool {
    let Some(delay_ms) = strategy.cancel_after_lease_loss_ms else { return false };
    match desk.trading.lease_losses.get(&strategy.id) {
        Some(timer) => timer.is_due(delay_ms, desk.clock.now),
        None => desk.lease_of(&strategy.lease).is_none(),
    }
}

/// Returns whether a strategy that trades under this lease has a position beyond dust.
pub fn has_position_under(desk: DeskView<'_>, lease: &LeaseName) -> bool {
    desk.trading.position_keys().any(|key| desk.is_traded_under(key, lease) && is_open_position(desk, key))
}

/// Returns whether a strategy must have a bot now: it has a position beyond dust or open orders, and no
/// operator has stopped it.
pub fn needs_bot(desk: DeskView<'_>, strategy: &Strategy) -> bool {
    let keys = desk.trading.position_keys().chain(desk.exposures.positions());
    let mut own_keys = keys.filter(|key| key.holder.strategy() == Some(&strategy.id));

    !is_halted_by_operator(desk, strategy)
        && own_keys.any(|key| is_open_position(desk, key) || desk.exposures.own(key).orders > 0)
}

/// Returns whether a strategy needs a bot, and has had none for [`BOT_MISSING_MS`]. Without `standbys_min` a
/// bot that has released its lease is not missed.
pub fn is_bot_missing(desk: DeskView<'_>, elections: &Elections, strategy: &Strategy) -> bool {
    let Some(grants) = grants_of(desk, elections, strategy) else { return false };
    let is_overdue = grants.present.is_none() && grants.ended_at.plus_ms(BOT_MISSING_MS) <= desk.clock.now;

    let last = elections.histories.get(&strategy.lease).and_then(|history| history.of_bots().next_back());
    let is_expected = strategy.standbys_min > 0 || last.is_some_and(|grant| grant.end != Some(End::Released));
    is_overdue && is_expected && needs_bot(desk, strategy)
}

/// Returns whether the bots of a strategy keep failing, although no operator has stopped it. Without
/// `standbys_min` that matters only while the strategy needs a bot.
pub fn is_in_crash_loop(desk: DeskView<'_>, elections: &Elections, strategy: &Strategy) -> bool {
    grants_of(desk, elections, strategy).is_some_and(|grants| grants.is_looping(desk.clock.now))
        && !is_halted_by_operator(desk, strategy)
        && (strategy.standbys_min > 0 || needs_bot(desk, strategy))
}

/// Returns the record of the grants to a strategy's bots. The stored one counts orders by hand too, so it
/// serves only at a feature level at which a lease has no history.
fn grants_of(desk: DeskView<'_>, elections: &Elections, strategy: &Strategy) -> Option<Grants> {
    let Some(history) = elections.histories.get(&strategy.lease) else {
        return desk.trading.bots.grants.get(&strategy.id).cloned();
    };

    let mut grants = Grants::begin(history.since.at);
    for grant in history.of_bots() {
        grants.follow(Some(grant.token), GrantEnd::Ordinary, grant.from.at);
        if let Some((to, end)) = grant.to.zip(grant.end) {
            let has_failed = matches!(end, End::Failed | End::Expired | End::Replaced);
            grants.follow(None, if has_failed { GrantEnd::Failure } else { GrantEnd::Ordinary }, to.at);
        }
    }
    Some(grants)
}

fn is_open_position(desk: DeskView<'_>, key: &PositionKey) -> bool {
    !desk.is_dust(key, desk.trading.held(key).absolute())
}

/// Returns whether a kill switch or a mode refuses the strategy's orders on all its accounts.
fn is_halted_by_operator(desk: DeskView<'_>, strategy: &Strategy) -> bool {
    let switches = &desk.trading.switches;
    let is_stopped = |subject: Subject| {
        switches.kills.contains_key(&subject) || switches.mode(&subject) >= Mode::CancelOnly
    };

    let is_account_stopped = |id: &AccountId| {
        let venue = desk.trading.configuration.account(id).map(|account| account.venue.clone());
        is_stopped(Subject::Account(id.clone())) || venue.map(Subject::Venue).is_some_and(is_stopped)
    };
    is_stopped(Subject::All)
        || is_stopped(Subject::Strategy(strategy.id.clone()))
        || strategy.accounts.iter().all(is_account_stopped)
}
