//! The path of a write, from the node that a client asks to the leader's log.
//!
//! At the entry node a command gets its id (`request_id`), and the `router` sends it to the leader, over a
//! `link` if that is another node. There it is queued in the `backlog` until the `sequencer` proposes it and
//! returns a `verdict`. The orders that the entry has `authorized` go to the controller.
//!
//! New orders are kept out of the log during a hand-over (`order_hold`), and while this node has stopped
//! trading (`local_halt`) for an operator's command that is not in the log yet (`until_logged`).

pub(crate) mod authorized;
pub(crate) mod backlog;
pub(crate) mod link;
pub(crate) mod local_halt;
pub(crate) mod order_hold;
pub(crate) mod request_id;
pub(crate) mod router;
pub(crate) mod sequencer;
pub(crate) mod until_logged;
pub(crate) mod verdict;
