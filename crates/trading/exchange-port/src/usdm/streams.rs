//! The URLs of streams. Binance has three *roots* on futures: `/public` for the book, `/market` for all other
//! market data, and `/private` for the user data stream. A connection gets only the streams of its root.

use hyper::Uri;
use percent_encoding::percent_decode_str;

use crate::filter::Filter;
use crate::refusal::{Refusal, quoted};
use crate::streams::Target;

const PUBLIC: &str = "/public";
const MARKET: &str = "/market";
const PRIVATE: &str = "/private";

/// The event that has the fills.
const FILL_EVENT: &str = "ORDER_TRADE_UPDATE";

/// The events that a user data stream of the port can have.
const EVENT_TYPES: [&str; 6] =
    [FILL_EVENT, "ALGO_UPDATE", "ACCOUNT_UPDATE", "ACCOUNT_CONFIG_UPDATE", "MARGIN_CALL", "listenKeyExpired"];

/// Parses the URL of a handshake. Returns `None` if it is not one of streams.
pub(super) fn target(uri: &Uri, listen_key: &str) -> Result<Option<Target>, Refusal> {
    let root = [PUBLIC, MARKET, PRIVATE].into_iter().find(|root| uri.path().starts_with(root));
    let path = &uri.path()[root.map_or(0, str::len)..];

    let options = || uri.query().into_iter().flat_map(|query| query.split('&'));
    let option = |name: &str| options().find_map(|option| option.strip_prefix(name)?.strip_prefix('='));

    let target = match option("listenKey") {
        Some(named) if named != listen_key => return Err(unknown_listen_key()),
        // The key becomes the name of a stream, as in the older form of the URL.
        Some(_) if path.trim_end_matches('/') == "/stream" => {
            Target::parse(path, Some(&format!("streams={listen_key}")), listen_key)
        }
        Some(_) => Target::parse(&format!("{path}/{listen_key}"), None, listen_key),
        None => Target::parse(path, uri.query(), listen_key),
    };
    let Some(mut target) = target else { return Ok(None) };

    // A combined connection can repeat the listen key, each time with other events.
    let lists: Vec<&str> = options().filter_map(|option| option.strip_prefix("events=")).collect();
    if !lists.is_empty() {
        target.filter = filter(&percent_decode_str(&lists.join("/")).decode_utf8_lossy())?;
    }

    // Binance's SDK opens this root without a stream, and names the listen key by `SUBSCRIBE`. Any stream but
    // the listen key is the key of an earlier grant.
    if root == Some(PRIVATE) && !target.has_events() {
        let is_bare = matches!(path.trim_end_matches('/'), "/ws" | "/stream") && option("streams").is_none();
        if !is_bare {
            return Err(unknown_listen_key());
        }
        target.has_only_events = true;
    }

    // The port serves the user data stream itself, so the URL at the exchange needs the root of its market
    // streams.
    let root = match root {
        Some(root @ (PUBLIC | MARKET)) => root,
        _ => root_of_first_stream(&target.market),
    };
    target.market.insert_str(0, root);
    Ok(Some(target))
}

/// Returns the root for a URL that has none. NautilusTrader omits it for any host but Binance's, and still
/// keeps the streams of each root on connections of their own.
fn root_of_first_stream(url: &str) -> &'static str {
    // The name of a market stream has the form `SYMBOL@KIND` or `!KIND`. A URL without one gets the root of
    // the book.
    let Some(first) = url.split(['/', '=', '&']).find(|part| part.contains(['@', '!'])) else {
        return PUBLIC;
    };
    let is_public = ["@depth", "@rpiDepth", "bookTicker", "@trade"].iter().any(|kind| first.contains(kind));
    if is_public { PUBLIC } else { MARKET }
}

/// Parses the parameter `events`. Libraries name more types than the port has, which is harmless beside
/// [`FILL_EVENT`]. Without that one such a type is refused: a bot that waits for it would miss its fills.
fn filter(types: &str) -> Result<Filter, Refusal> {
    let types: Vec<String> = types.split('/').map(str::to_owned).collect();
    let has_fills = types.iter().any(|kind| kind == FILL_EVENT);

    if !has_fills && let Some(kind) = types.iter().find(|kind| !EVENT_TYPES.contains(&kind.as_str())) {
        return Err(Refusal::unsupported(format_args!(
            "the exchange port has no event {}; fills come as {FILL_EVENT}",
            quoted(kind)
        )));
    }
    Ok(Filter::of_types(types))
}

fn unknown_listen_key() -> Refusal {
    Refusal::new(-1125, "This listenKey does not exist.")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a URL at a port whose listen key is `KEY`. An error is given as Binance's code.
    fn parse(url: &str) -> Result<Option<Target>, i64> {
        target(&url.parse().unwrap(), "KEY").map_err(|refusal| refusal.code)
    }

    #[test]
    fn market_streams_get_their_root() {
        for (url, market) in [
            ("/market/ws/0", "/market/ws/0"),
            ("/public/stream?streams=a@depth", "/public/stream?streams=a@depth"),
            ("/stream?streams=a@bookTicker", "/public/stream?streams=a@bookTicker"),
            ("/stream?streams=a@markPrice@1s", "/market/stream?streams=a@markPrice@1s"),
            ("/ws/KEY/a@aggTrade", "/market/ws/a@aggTrade"),
        ] {
            assert_eq!(parse(url).unwrap().unwrap().market, market);
        }
        assert_eq!(parse("/ws-fapi/v1"), Ok(None));
    }

    #[test]
    fn listen_key_has_several_forms() {
        for url in [
            "/ws/KEY",
            "/ws?listenKey=KEY",
            "/private/ws/KEY",
            "/private/ws?listenKey=KEY",
            "/private/stream?listenKey=KEY",
        ] {
            let target = parse(url).unwrap().unwrap();
            assert!(target.has_events() && !target.market.contains("KEY"), "{url}");
        }
        assert_eq!([parse("/private/ws/OLD"), parse("/ws?listenKey=OLD")], [Err(-1125), Err(-1125)]);
    }

    #[test]
    fn events_select_their_types() {
        let filter =
            parse("/private/ws?listenKey=KEY&events=ALGO_UPDATE/MARGIN_CALL").unwrap().unwrap().filter;
        assert!(filter.passes(r#"{"e":"ALGO_UPDATE"}"#) && !filter.passes(r#"{"e":"ACCOUNT_UPDATE"}"#));
    }

    #[test]
    fn unknown_event_passes_beside_fills() {
        assert_eq!(parse("/private/ws?listenKey=KEY&events=TRADE_LITE"), Err(-1020));

        for events in [
            "TRADE_LITE/ORDER_TRADE_UPDATE",
            "TRADE_LITE%2FORDER_TRADE_UPDATE",
            "TRADE_LITE&listenKey=KEY&events=ORDER_TRADE_UPDATE",
        ] {
            let target = parse(&format!("/private/stream?listenKey=KEY&events={events}")).unwrap().unwrap();
            assert!(target.filter.passes(r#"{"e":"ORDER_TRADE_UPDATE"}"#), "{events}");
        }
    }

    #[test]
    fn private_root_opens_without_key() {
        for url in ["/private/stream", "/private/ws/"] {
            let target = parse(url).unwrap().unwrap();
            assert!(target.has_only_events && !target.has_events(), "{url}");
        }
        assert_eq!(parse("/private/stream?streams=OLD"), Err(-1125));
    }
}
