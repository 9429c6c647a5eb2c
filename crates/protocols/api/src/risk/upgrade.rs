//! Messages for `tenure upgrade plan`: what the feature levels that the cluster lacks will change for its
//! desk.

use domain::desk::books;
use domain::desk::status::{self, RiskProblem};
use domain::{State, level};

use super::{first_of, note};

mod safe_defaults;

/// Returns the effects of all levels above the cluster's; nothing for an empty desk.
pub fn upgrade_effects(state: &State, wall_ms: i64) -> Vec<String> {
    let mut effects = Vec::new();
    if state.trading().configuration.accounts().next().is_none() {
        return effects;
    }

    if state.level() < level::RISK_RULES {
        effects.extend(effects_of_level_6(state, wall_ms));
    }
    if state.level() < level::PROTECTION {
        effects.extend(effects_of_level_7());
    }
    if state.level() < level::JOURNAL {
        effects.extend(effects_of_level_8());
    }
    if state.level() < level::SAFE_DEFAULTS {
        effects.extend(safe_defaults::effects(state));
    }
    effects
}

fn effects_of_level_6(state: &State, wall_ms: i64) -> Vec<String> {
    let configuration = &state.trading().configuration;
    let mut effects = Vec::from(
        [
            "an exit passes position_max, can exceed its position only by a tenth, and a stop over a whole position can be replaced",
            "reports of bots on gateway accounts are refused, and a reported price counts only for its own account",
            "fees in a third asset count towards daily_loss_max, and a sale by hand that the holdings cover makes nobody short",
            "a bot that keeps crashing no longer restarts cancel_after_lease_loss_ms",
            "an order that is unknown after a failover counts at its worst, and closes its symbol only with close_on_unknown",
            "futures accounts and kill-switch engage --flatten become possible; an account without position_mode stays as it is",
        ]
        .map(String::from),
    );

    // The remaining effects depend on this desk.
    effects.extend(first_of(books::orders_with_stray_reports(state.desk()).map(|order| {
        let when = if order.end_at_venue().is_some() { "at once" } else { "when the exchange closes it" };
        let reported = order.filled_quantity();
        let confirmed = order.venue.filled();
        format!("order {}: the reports of bots are dropped {when} (filled: {reported} by them, {confirmed} by the exchange)", order.id)
    })));

    let stranded = status::stranded_by(state.desk(), configuration).into_iter().map(RiskProblem::Stranded);
    let problems = stranded.chain(status::day_ahead(state.desk(), wall_ms));
    effects.extend(first_of(
        problems.map(|problem| format!("new problem in status: {}", note(state, &problem).what)),
    ));
    effects
}

fn effects_of_level_7() -> Vec<String> {
    let for_every_desk = [
        "a position that loses its stop is the problem stop_lost, and one whose exits keep failing the problem exit_refused",
        "under a mass cancel that keeps stops, a bot cannot cancel the stop of its position; restored stops are kept too",
        "on futures an order that closes a position is sent with reduce_only if it would be refused without it",
        "a futures order can trail, have price_protect, and expire at a date or with its position",
        "tenure order adopt can give external and restored orders to a strategy; on futures an external order follows its symbol to a new owner",
        "fees of earlier round trips no longer lower what a strategy can sell; positions and profits stay as they are",
        "a flatten keeps a stop until its position can be closed, and on futures keeps trying until its switch is released",
        "a restore or a recovery ends mass cancels and flattens",
        "a request on a switch, a mode or a breaker runs once, however late it is repeated: a script needs a new request_id each time",
        "valid orders that keep failing are the problem orders_failing, and a stop in the report",
    ];
    for_every_desk.map(String::from).into()
}

fn effects_of_level_8() -> Vec<String> {
    let for_every_desk = [
        "a journal of trades and fees begins with the present balances and positions; afterwards run tenure reconcile run",
        "the cluster places a stand-in stop where it has kept a bot from protecting a position",
        "a bot can cancel its stop while the circuit breaker is half open, and each direct account has a breaker of its own",
        "a bot that keeps failing to sell more than its position is the problem exit_refused",
    ];
    for_every_desk.map(String::from).into()
}
