//! Sends the other members the signs of life of the standbys and holders that announce themselves here.
//! A failed request is not retried: the member gets the client's next sign of life.

use std::sync::Arc;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};
use wire::peer;

use super::ConnectionPurpose;
use crate::admin::members;
use crate::limits::{DESCRIBE_WAIT, STANDBY_GOSSIP_INTERVAL};
use crate::shared::Shared;
use crate::types::Member;

/// Runs for the life of the node.
pub(crate) async fn share_standbys(shared: Arc<Shared>) {
    loop {
        let news = shared.standbys.news().await;

        let others = members(&shared).into_iter().filter(|member| member.id != shared.node);
        let requests = others.map(|member| timeout(DESCRIBE_WAIT, send(&shared, member, news.clone())));

        // The sleep limits the rate: signs that arrive during it go out together in the next round.
        tokio::join!(join_all(requests), sleep(STANDBY_GOSSIP_INTERVAL));
    }
}

async fn send(shared: &Shared, member: Member, news: peer::ShareStandbysRequest) {
    if let Ok(mut client) = shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands) {
        let route = Some(shared.route(member.id.0));
        let _ = client.share_standbys(peer::ShareStandbysRequest { route, ..news }).await;
    }
}
