//! Frees the clients that wait on a node whose machine was off the network.
//!
//! TCP repeats a lost request at intervals that double. So a client without timeouts can wait as long again
//! after the cable is back. If the node closes its connection, it reconnects at once. Redis does that when an
//! old master returns.

use crate::limits::{LONG_CUT, PROOF_INTERVAL};
use crate::node::Node;

/// Closes, after each long cut, the connections that were silent throughout. Never returns.
pub(crate) async fn close_after_cuts(node: &Node) {
    let mut cut_at_ms = None;
    loop {
        (node.sleep)(PROOF_INTERVAL).await;
        if node.refuses_keys() {
            cut_at_ms.get_or_insert_with(|| node.now_ms());
        } else if let Some(cut_at_ms) = cut_at_ms.take()
            && i128::from(node.now_ms() - cut_at_ms) >= LONG_CUT.as_millis().cast_signed()
        {
            let silent = node.clients.all().into_iter().filter(|client| client.is_silent_since(cut_at_ms));
            silent.for_each(|client| client.killed.notify_one());
        }
    }
}
