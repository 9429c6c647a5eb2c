//! The path of a write, from the node that a client asks to the leader's log.
//!
//! At the entry node a command gets its id (`request_id`), and the `router` sends it to the leader, over a `link` if that is another
//! node. There it waits in the `backlog` until the `sequencer` proposes it and returns a `verdict`. Orders that it `authorized` go
//! to the controller.

pub(crate) mod authorized;
pub(crate) mod backlog;
pub(crate) mod link;
pub(crate) mod order_hold;
pub(crate) mod request_id;
pub(crate) mod router;
pub(crate) mod sequencer;
pub(crate) mod trading_stop;
pub(crate) mod until_logged;
pub(crate) mod verdict;
