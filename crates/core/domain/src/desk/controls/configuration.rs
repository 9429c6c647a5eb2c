//! Replaces the configuration, and adapts the other records to it.

use crate::audit::truncated;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, adoption, bots, kill_switch, order_store};
use crate::limits::{PROBLEMS_MAX, TEXT_BYTES_MAX};
use crate::orders::Tag;
use crate::trading::Configuration;
use crate::trading::Trading;
use crate::trading::command::TradingAnswer;
use crate::trading::configuration::{Draft, Revision};
use crate::trading::lease_loss::GrantEnd;
use crate::{Audit, Refusal, level};

/// Replaces the configuration. The audit records the difference.
/// With `expected`, it does so only if the present configuration has that revision.
pub(crate) fn configure(
    desk: &mut DeskMut<'_>,
    draft: Draft,
    expected: Option<Revision>,
    tag: Tag,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    audit.check()?;
    if expected.is_some_and(|expected| expected != desk.trading.configuration.revision()) {
        return Ok(TradingAnswer::Stale);
    }

    let before = desk.trading.configuration.clone();
    let changes = match desk.trading.configure(draft) {
        Ok(changes) => changes,
        Err(mut problems) => {
            problems.truncate(PROBLEMS_MAX);
            return Ok(TradingAnswer::Misconfigured { problems });
        }
    };

    // Adapt the other records, each only from the feature level that has the rule.
    if desk.clock.level >= level::MODE_CLOSES_ACCOUNT {
        desk.trading.close_changed_modes(&before);
    }
    if desk.clock.level >= level::RISK_RULES {
        carry_over(desk, &before, audit.wall_ms);
    }
    if desk.clock.level >= level::DESK_BEGINS_WELL {
        desk.trading.forget_older_prices(&before);
        desk.trading.begin_first_day(audit.wall_ms);
    }
    if desk.clock.level >= level::RENAMING_KEEPS_LOSS {
        desk.trading.pass_losses_to_successors(&before);
    }
    // The lost log may have had the strategies that the operator adds again.
    if desk.trading.switches.is_recovering {
        order_store::refuse_lost_keys(desk, audit.wall_ms, |id| before.strategy(id).is_none());
    }
    if desk.clock.level < level::CURSORS_OF_ALL_SYMBOLS {
        let Trading { ledgers, configuration, .. } = &mut **desk.trading;
        ledgers.drop_removed_symbols(configuration);
    }

    // The tag is a part of every client order id, so the first one stays.
    desk.tag.get_or_insert(tag);

    let lines: Vec<String> = changes.iter().map(ToString::to_string).collect();
    let subject = truncated(&lines.join("\n"), TEXT_BYTES_MAX).to_owned();
    desk.audit(Audit { subject, ..audit })?;

    let revision = desk.trading.configuration.revision();
    Ok(TradingAnswer::Configured { changes: changes.len() as u64, revision })
}

/// Writes the safe values into the stored desk, as a change by the operator who has raised the feature level.
pub(crate) fn write_safe_defaults(desk: &mut DeskMut<'_>, raise: &Audit) {
    let stored = desk.trading.configuration.draft();
    let safe = stored.clone().upgraded();
    let Some(tag) = desk.tag.filter(|_| safe != stored) else { return };

    // Each audit record has a serial of its own.
    desk.clock.next_serial();
    let audit = Audit { action: "config apply".into(), reason: "safe defaults".into(), ..raise.clone() };
    let answer = configure(desk, safe, None, tag, audit);
    assert!(
        matches!(answer, Ok(TradingAnswer::Configured { .. })),
        "safe values keep a desk valid: {answer:?}"
    );
}

/// Carries the day, the positions and the leases over to a new configuration, so that it resets and
/// strands nothing.
fn carry_over(desk: &mut DeskMut<'_>, before: &Configuration, wall_ms: i64) {
    desk.trading.renumber_day(before, wall_ms);
    desk.trading.keep_former_bases(before, desk.exposures.positions());
    desk.trading.correct_asset_names(before);
    desk.trading.move_positions_to_owners();
    adoption::move_orders_to_owners(desk);
    kill_switch::drop_unconfigured_flattens(desk);
    protection::on(desk, Event::Reconfigured(before));
    bots::update_lease_timers(desk, GrantEnd::Ordinary);
}
