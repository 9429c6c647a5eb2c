//! Commands of `desk_log.rs` for the state of the lease `desk`, and for its bots.
//!
//! | command | meaning |
//! |---|---|
//! | `write [state=KEY:VALUE] [claim=ORDER] [token=N]` | changes the state, and claims an order by its number |
//! | `hand_over [token=N]` | asks the holder to give way |
//! | `fill_state` | fills the state to its limit |
//! | `vouch KEY` | acknowledges an unclaimed order as an operator |
//! | `buy … [state=KEY:VALUE] [files=saved\|unsaved]` | submits an order with a change of state, or as a bot with state files |
//! | `show state`, `show bots` | prints the values, or what is amiss with the bots |

use std::sync::Arc;

use domain::desk::bots;
use domain::limits::{LEASE_STATE_BYTES_MAX, STATE_VALUE_BYTES_MAX};
use domain::orders::OrderId;
use domain::orders::command::{BotState, StateFiles};
use domain::{Action, Audit, BotAction, Serial, State, StateChange, StateWrite, Token};
use goldenscript::ArgumentConsumer;

use crate::desk::{lease_name, token};
use crate::words::{Result, number, words};

/// Parses a command. `present` is the token under which the lease is held.
pub(crate) fn action(
    command: &str,
    args: &mut ArgumentConsumer<'_>,
    present: Token,
    audit: Box<Audit>,
) -> Result<BotAction> {
    let lease = lease_name("desk");
    let token = args.take_key("token").map(number).transpose()?.map_or(present, token);
    if command == "hand_over" {
        return Ok(BotAction::HandOver { lease, token, audit });
    }

    if args.take_key("held_back").is_some() {
        return Ok(BotAction::NoteHeldBack { lease, token });
    }
    if let Some(order) = args.take_key("disown").map(number).transpose()? {
        return Ok(BotAction::Disown { lease, token, order: OrderId(Serial(order)) });
    }

    let claimed = args.take_key("claim").map(number).transpose()?.map(|id| OrderId(Serial(id)));
    Ok(BotAction::WriteState(StateWrite {
        lease,
        token,
        guard: None,
        clear: None,
        change: change(args)?,
        claimed: Vec::from_iter(claimed),
    }))
}

/// Returns the writes that fill an empty state to its limit.
pub(crate) fn filling(token: Token) -> impl Iterator<Item = Action> {
    const KEY_BYTES: usize = 8;
    let value = Arc::<[u8]>::from(vec![7; STATE_VALUE_BYTES_MAX - KEY_BYTES]);

    (0..LEASE_STATE_BYTES_MAX / STATE_VALUE_BYTES_MAX).map(move |number| {
        let change = StateChange([(format!("{number:0KEY_BYTES$}").into(), Some(value.clone()))].into());
        let write = StateWrite {
            lease: lease_name("desk"),
            token,
            guard: None,
            clear: None,
            change,
            claimed: Vec::new(),
        };
        Action::Bot(Box::new(BotAction::WriteState(write)))
    })
}

/// Parses the arguments `state=` and `files=` of an order.
pub(crate) fn order_state(args: &mut ArgumentConsumer<'_>) -> Result<BotState> {
    let files = match args.take_key("files") {
        None => StateFiles::None,
        Some("saved") => StateFiles::Saved,
        Some("unsaved") => StateFiles::Unsaved,
        Some(other) => return Err(format!("unknown condition of files: {other}").into()),
    };
    Ok(BotState { change: change(args)?, files })
}

/// Parses `state=KEY:VALUE`. Without it the change is empty.
fn change(args: &mut ArgumentConsumer<'_>) -> Result<StateChange> {
    let Some(entry) = args.take_key("state") else { return Ok(StateChange::default()) };
    let (key, value) = entry.split_once(':').ok_or("expected KEY:VALUE")?;
    Ok(StateChange([(key.into(), Some(value.as_bytes().into()))].into()))
}

/// Returns the lines of `show state`: each value with its revision.
pub(crate) fn state_lines(state: &State) -> Vec<String> {
    let rows = state.lease_states().iter();
    rows.map(|((_, key), value)| format!("{key} = {}, revision {}", words(&value.bytes), value.revision))
        .collect()
}

/// Returns the lines of `show bots`: the unclaimed orders, and the problems of each strategy's bot.
pub(crate) fn bot_lines(state: &State) -> Vec<String> {
    let mut lines = Vec::from_iter(
        bots::unclaimed_orders(state.desk()).map(|(id, _)| format!("order {id} is unclaimed")),
    );

    for strategy in state.trading().configuration.strategies() {
        let lease = state.lease(&strategy.lease.key(), state.now()).unwrap_or_default();
        let is_asked =
            lease.is_some_and(|lease| bots::is_handing_over(state.desk(), &strategy.lease, lease.token));

        let findings = [
            (bots::is_bot_missing(state.desk(), state.elections(), strategy), "has no bot"),
            (bots::is_in_crash_loop(state.desk(), state.elections(), strategy), "is in a crash loop"),
            (is_asked, "is asked to hand over"),
        ];
        lines.extend(
            findings.iter().filter(|(holds, _)| *holds).map(|(_, what)| format!("{} {what}", strategy.id)),
        );
    }
    lines
}
