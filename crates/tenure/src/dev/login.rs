//! The reminder of `tenure dev` that the data of an earlier run enforces permissions.

use api::Reason;
use cli_common::failure::Failure;
use cli_common::output::say;
use tenure_client::Client;
use wire::v1;

/// Prints how to log in if permissions are enforced. Returns the client that may change the desk: that of the
/// admin sockets if the user of `TENURE_TOKEN` lacks permissions.
pub async fn remind<'a>(mut client: &'a Client, sockets: Option<&'a Client>) -> &'a Client {
    let mut listed = list_users(client).await;
    if let (Err(failure), Some(sockets)) = (&listed, sockets)
        && failure.reason == Reason::AccessDenied.name()
    {
        client = sockets;
        listed = list_users(client).await;
    }
    if listed.is_ok_and(|listed| listed.enforced) {
        // A majority makes the cluster ready, so any one node may still be starting.
        let endpoints: Vec<&str> = client.channels().map(|(address, _)| address.as_str()).collect();
        say(
            "permissions are enforced: these commands need the access token of a user in TENURE_TOKEN. To issue one:",
        );
        say(&format!(
            "  {}tenure token issue NAME --endpoints {}",
            super::without_context(),
            endpoints.join(",")
        ));
    }
    client
}

async fn list_users(client: &Client) -> Result<v1::ListUsersResponse, Failure> {
    client
        .call_any(async |c| Client::access(c).list_users(v1::ListUsersRequest {}).await)
        .await
        .map_err(Failure::from)
}
