//! Applies the commands on the state of leases, and an operator's request for a hand-over to a standby.
//!
//! Only the present token of a lease writes its state, so a frozen former holder cannot.

use super::saved_state;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView};
use crate::orders::OrderId;
use crate::{Answer, Audit, Lease, LeaseName, Refusal, StateWrite, Token};

/// Changes the state of a lease, whole or not at all. Answers like a renewal: not granted if the writer's
/// token is not the present one. Answers with a conflict if the guard fails. Refuses a change that is too
/// large, or has no room.
pub(crate) fn write_state(desk: &mut DeskMut<'_>, write: StateWrite) -> Result<Answer, Refusal> {
    let growth = state_growth(desk.view(), &write);
    let StateWrite { lease: name, token, guard, clear, change, claimed } = write;
    let lease = desk.view().lease_of(&name);
    // Always false in the product: the checkers must find this planted bug.
    let passes_by_bug = lease.is_some() && planted::is_active(planted::Bug::FencedStateWritten);
    if !is_held_under(lease.as_ref(), token) && !passes_by_bug {
        return Ok(Answer::Lease { granted: false, lease });
    }

    // The guard makes the write a compare-and-set. An absent value has the revision 0.
    if let Some((key, expected)) = guard {
        let value = desk.lease_states.get(&(name.clone(), key));
        if value.map(|value| value.revision).unwrap_or_default() != expected {
            return Ok(Answer::Conflict);
        }
    }

    // No reserve here: that is for the state which an exit carries.
    change.check_limits()?;
    if !desk.lease_states.can_grow(&name, growth, 0) {
        return Err(Refusal::Full);
    }

    if let Some(audit) = clear {
        desk.audit(*audit)?;
        desk.lease_states.clear(&name);
    }

    desk.lease_states.change(&name, change, desk.clock.serial, desk.clock.now);
    // The bot's saved files contain these orders now, or its successor has been shown them.
    saved_state::claim_orders(desk, &name, &claimed);
    Ok(Answer::Lease { granted: true, lease })
}

/// Returns the size that a write adds to the state of its lease, less that of the values which it
/// replaces, deletes or clears.
pub(crate) fn state_growth(desk: DeskView<'_>, write: &StateWrite) -> usize {
    if write.clear.is_some() {
        write.change.size().saturating_sub(desk.lease_states.lease_size(&write.lease))
    } else {
        desk.lease_states.growth(&write.lease, &write.change)
    }
}

/// Records an operator's request that the holder with this token gives way. Answers like a renewal: not
/// granted if the lease is free or has another token.
pub(crate) fn ask_for_hand_over(
    desk: &mut DeskMut<'_>,
    name: LeaseName,
    token: Token,
    audit: Audit,
) -> Result<Answer, Refusal> {
    let lease = desk.view().lease_of(&name);
    if !is_held_under(lease.as_ref(), token) {
        return Ok(Answer::Lease { granted: false, lease });
    }
    desk.audit(audit)?;

    // A request ends with its grant, and is dropped with the next request.
    let mut hand_overs = std::mem::take(&mut desk.trading.bots.hand_overs);
    hand_overs.retain(|name, token| is_held_under(desk.view().lease_of(name).as_ref(), *token));
    hand_overs.insert(name, token);

    desk.trading.bots.hand_overs = hand_overs;
    Ok(Answer::Lease { granted: true, lease })
}

/// Makes an order of this lease unclaimed. Answers like a renewal.
pub(crate) fn disown_order(desk: &mut DeskMut<'_>, name: &LeaseName, token: Token, order: OrderId) -> Answer {
    let lease = desk.view().lease_of(name);
    let granted = is_held_under(lease.as_ref(), token);
    if granted {
        saved_state::note_disowned(desk, name, order);
    }
    Answer::Lease { granted, lease }
}

/// Makes the cluster owe the stops that are due from the bot of this lease. Answers like a renewal.
pub(crate) fn note_held_back(desk: &mut DeskMut<'_>, name: &LeaseName, token: Token) -> Answer {
    let lease = desk.view().lease_of(name);
    let granted = is_held_under(lease.as_ref(), token);
    if granted {
        protection::on(desk, Event::BotHeldBack(name));
    }
    Answer::Lease { granted, lease }
}

/// Returns whether an operator has asked the holder with this token to give way.
pub fn is_handing_over(desk: DeskView<'_>, lease: &LeaseName, token: Token) -> bool {
    desk.trading.bots.hand_overs.get(lease) == Some(&token)
}

fn is_held_under(lease: Option<&Lease>, token: Token) -> bool {
    lease.is_some_and(|lease| lease.token == token)
}
