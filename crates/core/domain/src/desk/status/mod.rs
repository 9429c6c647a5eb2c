//! Descriptions of the desk for operators and nodes. They only read, and no rule of the desk calls them.
//!
//! [`problems`] has the problems of positions, [`advice`](mod@advice) explains a refusal, [`obstacles`] and
//! [`gateway`] say why an account cannot trade, and [`urgency`] finds the commands that must pass when
//! memory or disk space is short.
//!
//! Only `obstacles` reaches the replicated state, through the records of halts. The others can change without
//! a feature level.

mod advice;
mod gateway;
mod obstacles;
mod problems;
mod urgency;

pub use advice::{Advice, advice, unassigned_trades};
pub use gateway::{GatewayAccount, count_unresolved, gateway_accounts};
pub use obstacles::{
    account_obstacles, awaits_take_over, exceeded_loss_limits, switch_obstacles, symbol_obstacles,
};
pub use problems::{
    RiskProblem, Stranded, can_be_closed_by_hand, day_ahead, is_entry_without_stop, risk_problems,
    stranded_by,
};
pub use urgency::is_against_position;
pub(crate) use urgency::{
    desk_lease_behind, saves_bot_state, submits_stop, trades_against_position, uncovers_position,
};
