//! `Init`: initialises the cluster. On an exposed node it never begins without an admin.

use std::collections::BTreeSet;

use consensus::{Beginning, FirstUser, FirstUsers, Member};
use domain::access::DEFAULT_USER;
use domain::{Role, Token};
use tonic::Status;
use wire::v1;

use super::{Cluster, member_from_wire};
use crate::call::local_header;
use crate::refusal::{Reason, from_admin};

/// Name of the admin that `Init` creates.
const ADMIN: &str = "admin";

/// The facts that decide whether a node needs logins, backups and alerts.
#[derive(Clone, Debug, Default)]
pub struct Exposure {
    /// Whether the node has TLS, a listener beyond loopback or a live venue.
    pub is_exposed: bool,
    /// The venues at which it trades real money.
    pub live_venues: BTreeSet<String>,
    pub has_first_admin: bool,
    pub has_redis_password: bool,
    /// Whether it has no receiver of notifications, and nobody reads its metrics.
    pub is_unheard: bool,
}

impl Cluster {
    pub(super) async fn found(&self, request: v1::InitRequest) -> Result<v1::InitResponse, Status> {
        let v1::InitRequest { members, tokens_above, open } = request;
        let members: Vec<Member> = members.into_iter().map(member_from_wire).collect();
        if members.is_empty() {
            return Err(Reason::Invalid.status("members: missing; a cluster needs at least one"));
        }

        // A cluster that replaces a lost one must issue greater fencing tokens than that one did.
        let invalid = || Reason::Invalid.status("tokens_above: not a valid fencing token");
        let tokens_above =
            tokens_above.map(|number| Token::from_u64(number).ok_or_else(invalid)).transpose()?;

        let exposure = self.local.exposure();
        let needs_admin = exposure.is_exposed && !exposure.has_first_admin && !open;
        let admin_token = needs_admin.then(|| access::token::text_of(rand::random()));
        let users = admin_token.as_deref().map(|token| first_users(token, &exposure));

        self.replica.init_with(&members, Beginning { tokens_above, users }).await.map_err(from_admin)?;
        Ok(v1::InitResponse { header: Some(local_header(&self.replica)), admin_token })
    }
}

/// Returns the admin with this token, and the user as which clients with the Redis password log in.
fn first_users(admin_token: &str, exposure: &Exposure) -> FirstUsers {
    let name = |name: &str| name.parse().expect("it is a valid name");
    let admin = FirstUser { role: Role::Admin, token: Some(access::token::hash_of(admin_token)) };

    let mut users = FirstUsers([(name(ADMIN), admin)].into());
    if exposure.has_redis_password {
        users.0.insert(name(DEFAULT_USER), FirstUser { role: Role::Client, token: None });
    }
    users
}
