//! Tells the other members of the standbys and holders that announce themselves here. A member that misses one sign of life gets the next.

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
        let told = join_all(others.map(|member| timeout(DESCRIBE_WAIT, tell(&shared, member, news.clone()))));
        tokio::join!(told, sleep(STANDBY_GOSSIP_INTERVAL));
    }
}

async fn tell(shared: &Shared, member: Member, news: peer::ShareStandbysRequest) {
    if let Ok(mut client) = shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands) {
        let route = Some(shared.route(member.id.0));
        let _ = client.share_standbys(peer::ShareStandbysRequest { route, ..news }).await;
    }
}
