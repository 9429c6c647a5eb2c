//! Endpoints of a WebSocket session: logon, logout and subscriptions to the user data stream.
//!
//! Only an Ed25519 key can log on, as at Binance. Events of an account are sent only after a subscription. A
//! refused request leaves the session as it was.

use serde_json::{Value, json};

use super::EventFilter;
use crate::refusal::Refusal;
use crate::signature::Scheme;
use crate::venue::{Logon, RequestContext, Subscription, Venue};

/// Maximum number of simultaneous subscriptions of a session.
const SUBSCRIPTIONS_MAX: usize = 1000;
/// Maximum number of subscriptions during the life of a session.
const SUBSCRIPTIONS_EVER_MAX: u64 = 65_535;

/// Binds the request's API key to its session, so that later requests need no signature. Returns the
/// session's status.
pub(crate) fn logon(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let key = request.key.ok_or_else(Refusal::unknown_api_key)?;
    if !matches!(key.scheme, Scheme::Ed25519(_)) {
        return Err(Refusal::new(400, -4056, "HMAC_SHA256 API key is not supported."));
    }
    let since_ms = venue.now_ms();
    let logon = Logon { api_key: key.api_key, account: key.account, since_ms };
    venue.session_mut(request)?.logon = Some(logon);
    status(venue, request)
}

/// Removes the session's key, and ends the subscriptions that were made with the logon. Those with a
/// signature of their own stay.
pub(crate) fn logout(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let session = venue.session_mut(request)?;
    session.logon = None;
    let by_logon: Vec<u64> = session
        .subscriptions
        .iter()
        .filter(|(_, subscription)| subscription.by_logon)
        .map(|(id, _)| *id)
        .collect();
    for id in by_logon {
        venue.end_subscription(request, id)?;
    }
    status(venue, request)
}

pub(crate) fn status(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    let session = venue.session_mut(request)?;
    let logon = session.logon.as_ref();
    Ok(json!({
        "apiKey": logon.map(|logon| logon.api_key),
        "authorizedSince": logon.map(|logon| logon.since_ms),
        "connectedSince": session.connected_ms,
        "returnRateLimits": session.returns_rate_limits,
        "serverTime": now_ms,
        "userDataStream": !session.subscriptions.is_empty(),
    }))
}

pub(crate) fn subscriptions(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let session = venue.session_mut(request)?;
    Ok(session.subscriptions.keys().map(|id| json!({"subscriptionId": id})).collect())
}

/// Subscribes the session to the events of the account with which it has logged on.
pub(crate) fn subscribe(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let logon = venue.session_mut(request)?.logon.clone();
    let logon = logon.ok_or_else(Refusal::unknown_api_key)?;
    let filter = EventFilter::of(request.params, venue.engine(request.product))?;
    add_subscription(venue, request, Subscription { account: logon.account, by_logon: true, filter })
}

/// Subscribes the session to the events of the account that has signed the request. It needs no logon.
pub(crate) fn subscribe_by_signature(
    venue: &mut Venue,
    request: &RequestContext<'_>,
) -> Result<Value, Refusal> {
    let key = request.key.ok_or_else(Refusal::unknown_api_key)?;
    let filter = EventFilter::of(request.params, venue.engine(request.product))?;
    add_subscription(venue, request, Subscription { account: key.account, by_logon: false, filter })
}

/// Adds a subscription to the request's session, and answers with its id. A session can have only one for
/// each account.
fn add_subscription(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    subscription: Subscription,
) -> Result<Value, Refusal> {
    let session = venue.session_mut(request)?;
    let is_same = |other: &Subscription| other.account == subscription.account;
    if session.subscriptions.values().any(is_same) {
        return Err(Refusal::new(400, -2035, "User Data Stream subscription already active."));
    }
    if session.subscriptions.len() >= SUBSCRIPTIONS_MAX || session.subscribed >= SUBSCRIPTIONS_EVER_MAX {
        return Err(Refusal::new(400, -2042, "Maximum subscription ID reached for this connection."));
    }

    let id = session.subscribed;
    session.subscribed += 1;
    session.subscriptions.insert(id, subscription);
    Ok(json!({"subscriptionId": id}))
}

/// Ends the subscription `subscriptionId`, or all of the session without that parameter. Refuses the request
/// if there is none to end.
pub(crate) fn unsubscribe(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let wanted = request.params.id("subscriptionId")?;
    let session = venue.session_mut(request)?;
    let ended: Vec<u64> = session
        .subscriptions
        .keys()
        .copied()
        .filter(|id| wanted.is_none_or(|wanted| wanted == *id))
        .collect();
    if ended.is_empty() {
        return Err(Refusal::new(400, -2036, "User Data Stream subscription not active."));
    }
    for id in ended {
        venue.end_subscription(request, id)?;
    }
    Ok(json!({}))
}
