//! The listener of the port: REST, and the handshakes of WebSockets. A WebSocket leads to Binance's WebSocket
//! API, or to streams.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT_ENCODING, CONNECTION, CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER,
    SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, UPGRADE,
};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use venue::RawAnswer;

use crate::Port;
use crate::key::Proof;
use crate::limits::{ANSWER_TIMEOUT, BACKGROUND_PAUSE, CONNECTIONS_MAX, IDLE_MAX, REQUEST_BYTES_MAX};
use crate::params::Params;
use crate::preset::Preset;
use crate::refusal::Refusal;
use crate::routes::{self, Reply};
use crate::socket;
use crate::streams::Streams;

type Answer = Response<Full<Bytes>>;

/// The permit of a connection, one of [`CONNECTIONS_MAX`]. A WebSocket keeps it after the handshake.
type Permit = Arc<OwnedSemaphorePermit>;

/// Accepts connections until the process ends, and serves each in a task of its own.
pub(crate) async fn serve(port: Arc<Port>, listener: TcpListener) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(%error, "the exchange port cannot accept a connection");
                sleep(BACKGROUND_PAUSE).await;
                continue;
            }
        };

        let Ok(permit) = permits.clone().try_acquire_owned() else {
            tracing::warn!("closed a new connection: the limit of {CONNECTIONS_MAX} is reached");
            continue;
        };
        tokio::spawn(serve_connection(port.clone(), stream, Arc::new(permit)));
    }
}

/// Serves the requests of one connection, until it closes, is idle for too long, or becomes a WebSocket.
async fn serve_connection(port: Arc<Port>, stream: TcpStream, permit: Permit) {
    let _ = stream.set_nodelay(true);
    let service = service_fn(|request| answer(&port, request, permit.clone()));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX);
    let _ = server.serve_connection(TokioIo::new(stream), service).with_upgrades().await;
}

/// Answers a request. An error closes the connection without an answer.
async fn answer(port: &Arc<Port>, request: Request<Incoming>, permit: Permit) -> io::Result<Answer> {
    let name = format!("{} {}", request.method(), request.uri().path());

    // Only the handshake of a WebSocket has this header.
    let answer = match request.headers().get(SEC_WEBSOCKET_KEY).cloned() {
        Some(key) => upgrade(port, request, &key, permit).await,
        None => match rest(port, request).await {
            Ok(Reply::Json(value)) => {
                Ok(json(RawAnswer { status: 200, body: value.to_string().into(), ..RawAnswer::default() }))
            }
            Ok(Reply::Raw(answer)) => Ok(json(answer)),
            // The outcome of an order is unknown, and bots would take any error for a refusal.
            Ok(Reply::Nothing) => return Err(io::ErrorKind::TimedOut.into()),
            Err(refusal) => Err(refusal),
        },
    };

    match answer {
        Ok(answer) => Ok(answer),
        Err(refusal) => {
            routes::log(&name, &refusal);

            // Freqtrade uses the library ccxt, which knows some of Binance's codes only at Binance's own
            // URLs.
            let is_ccxt = port.settings.preset == Some(Preset::Freqtrade);
            let refusal = if is_ccxt { (port.dialect.ccxt_refusal)(refusal) } else { refusal };
            Ok(json(RawAnswer {
                status: refusal.status,
                body: refusal.body().to_string().into(),
                retry_after: refusal.retry_after,
                ..RawAnswer::default()
            }))
        }
    }
}

/// Reads a REST request, and executes it.
async fn rest(port: &Arc<Port>, request: Request<Incoming>) -> Result<Reply, Refusal> {
    let (head, body) = request.into_parts();
    let query = head.uri.query().unwrap_or_default();
    let body = match timeout(ANSWER_TIMEOUT, Limited::new(body, REQUEST_BYTES_MAX).collect()).await {
        Ok(Ok(body)) if query.len() <= REQUEST_BYTES_MAX => body.to_bytes(),
        _ => return Err(Refusal::too_large()),
    };

    let route = port.dialect.rest_route(head.method.as_str(), head.uri.path())?;
    // A REST request names its format only in headers, so no query is passed.
    check_format(&head.headers, "")?;

    // Binance's signature covers the query string and then the form, with nothing between them.
    let form = String::from_utf8_lossy(&body);
    let api_key = header(&head.headers, "x-mbx-apikey");
    let proof = Proof::Signature { api_key, payload: unsigned(query) + &unsigned(&form) };

    let params = Params::of_rest(query, &form)?;
    let encodings = header(&head.headers, ACCEPT_ENCODING.as_str()).unwrap_or_default();
    let accepts_gzip = encodings.contains("gzip");
    port.handle(route, &params, &proof, accepts_gzip).await
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Refuses a request for binary answers (SBE), or for times in microseconds. A WebSocket asks for them in its
/// query.
fn check_format(headers: &HeaderMap, query: &str) -> Result<(), Refusal> {
    let accept = header(headers, "accept").unwrap_or_default();
    let time_unit = header(headers, "x-mbx-time-unit").unwrap_or_default();
    let requested = [accept, time_unit, query].join(" ").to_lowercase();

    if ["/sbe", "=sbe", "microsecond"].iter().any(|format| requested.contains(format)) {
        return Err(Refusal::unsupported(
            "the exchange port answers in JSON and in milliseconds, not in SBE or microseconds",
        ));
    }
    Ok(())
}

/// Returns a query string or a form without its signature.
fn unsigned(parameters: &str) -> String {
    Vec::from_iter(parameters.split('&').filter(|pair| !pair.starts_with("signature="))).join("&")
}

/// Builds the HTTP response with a JSON body, and with the headers that Binance would set.
fn json(RawAnswer { status, body, is_gzip, retry_after, used_weight }: RawAnswer) -> Answer {
    let mut answer = Response::new(Full::new(body));
    *answer.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);

    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json;charset=UTF-8"));
    if is_gzip {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    if let Some(used) = used_weight {
        headers.insert("x-mbx-used-weight-1m", used.into());
        // The library unicorn-binance-websocket-api discards its listen key if a ping lacks the older name.
        headers.insert("x-mbx-used-weight", used.into());
    }
    if let Some(pause) = retry_after {
        let seconds = pause.as_millis().div_ceil(1_000) as u64;
        headers.insert(RETRY_AFTER, seconds.into());
    }
    answer
}

/// Answers the handshake of a WebSocket, and starts its task.
async fn upgrade(
    port: &Arc<Port>,
    mut request: Request<Incoming>,
    key: &HeaderValue,
    permit: Permit,
) -> Result<Answer, Refusal> {
    let upgraded = hyper::upgrade::on(&mut request);
    let path = request.uri().path();
    let query = request.uri().query().unwrap_or_default();

    // The URL leads to streams, or else to the WebSocket API (`None`).
    let streams = match (port.dialect.stream_target)(request.uri(), &port.key.listen_key)? {
        Some(target) => {
            // The exchange itself answers for the format of market data.
            if target.has_events() {
                check_format(request.headers(), query)?;
            }
            Some(Streams::open(port, target).await?)
        }
        None if path.trim_end_matches('/') == port.dialect.socket_path => {
            check_format(request.headers(), query)?;
            None
        }
        // The table of routes words the refusal of any other path.
        None => {
            return Err(port.dialect.rest_route("WebSocket", path).err().expect("no route has this method"));
        }
    };

    // A subscription begins before the answer, so that no later event is missed. The WebSocket API has none
    // yet, and ends the wait by dropping the sender.
    let (subscribed, ready) = oneshot::channel();
    let port = port.clone();
    tokio::spawn(async move {
        match streams {
            Some(streams) => streams.serve(&port, upgraded, subscribed).await,
            None => {
                drop(subscribed);
                socket::serve(&port, upgraded).await;
            }
        }
        drop(permit);
    });
    let _ = ready.await;

    let answer = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(CONNECTION, "upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()));
    Ok(answer.body(Full::default()).expect("the headers are valid"))
}
