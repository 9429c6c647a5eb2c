//! The listener of the port: REST, the handshakes of WebSockets, and the copying of market streams.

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
use hyper::upgrade::OnUpgrade;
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
use crate::refusal::Refusal;
use crate::routes::{self, Reply, Route};
use crate::socket::{self, Service};

type Answer = Response<Full<Bytes>>;

/// The place of a connection among [`CONNECTIONS_MAX`]. A WebSocket keeps it after the handshake.
type Place = Arc<OwnedSemaphorePermit>;

pub(crate) async fn serve(port: Arc<Port>, listener: TcpListener) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        match (listener.accept().await, places.clone().try_acquire_owned()) {
            (Ok((stream, _)), Ok(place)) => {
                drop(tokio::spawn(connection(port.clone(), stream, Arc::new(place))))
            }
            (Ok(_), Err(_)) => {
                tracing::warn!("closed a new connection: the limit of {CONNECTIONS_MAX} is reached")
            }
            (Err(error), _) => {
                tracing::warn!(%error, "the exchange port cannot accept a connection");
                sleep(BACKGROUND_PAUSE).await;
            }
        }
    }
}

async fn connection(port: Arc<Port>, stream: TcpStream, place: Place) {
    let _ = stream.set_nodelay(true);
    let service = service_fn(|request| answer(&port, request, place.clone()));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX);
    let _ = server.serve_connection(TokioIo::new(stream), service).with_upgrades().await;
}

/// Answers a request. An error closes the connection without an answer.
async fn answer(port: &Arc<Port>, request: Request<Incoming>, place: Place) -> io::Result<Answer> {
    let name = format!("{} {}", request.method(), request.uri().path());
    let answer = match request.headers().get(SEC_WEBSOCKET_KEY).cloned() {
        Some(key) => upgrade(port, request, &key, place).await,
        None => match rest(port, request).await {
            Ok(Reply::Json(value)) => {
                Ok(json(RawAnswer { status: 200, body: value.to_string().into(), ..RawAnswer::default() }))
            }
            Ok(Reply::Raw(answer)) => Ok(json(answer)),
            Ok(Reply::Nothing) => return Err(io::ErrorKind::TimedOut.into()),
            Err(refusal) => Err(refusal),
        },
    };
    Ok(answer.unwrap_or_else(|refusal| {
        routes::log(&name.replace(&port.key.listen_key, "KEY"), &refusal);
        json(RawAnswer {
            status: refusal.status,
            body: refusal.body().to_string().into(),
            retry_after: refusal.retry_after,
            ..RawAnswer::default()
        })
    }))
}

async fn rest(port: &Arc<Port>, request: Request<Incoming>) -> Result<Reply, Refusal> {
    let (head, body) = request.into_parts();
    let query = head.uri.query().unwrap_or_default();
    let body = timeout(ANSWER_TIMEOUT, Limited::new(body, REQUEST_BYTES_MAX).collect()).await;
    let body = body.ok().and_then(Result::ok).filter(|_| query.len() <= REQUEST_BYTES_MAX);
    let body = body.ok_or_else(Refusal::too_large)?.to_bytes();
    let route = Route::of_rest(head.method.as_str(), head.uri.path())?;
    check_format(&head.headers, "")?;
    let form = String::from_utf8_lossy(&body);
    let api_key = header(&head.headers, "x-mbx-apikey");
    let accepts_gzip = header(&head.headers, ACCEPT_ENCODING.as_str()).is_some_and(|it| it.contains("gzip"));
    let proof = Proof::Signature { api_key, payload: unsigned(query) + &unsigned(&form) };
    port.handle(route, &Params::of_rest(query, &form)?, &proof, accepts_gzip).await
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Refuses a request for binary answers, or for times in microseconds. A WebSocket asks for them in its query.
fn check_format(headers: &HeaderMap, query: &str) -> Result<(), Refusal> {
    let wishes = [header(headers, "accept"), header(headers, "x-mbx-time-unit"), Some(query)]
        .map(Option::unwrap_or_default);
    let wishes = wishes.join(" ").to_lowercase();
    if ["/sbe", "=sbe", "microsecond"].iter().any(|wish| wishes.contains(wish)) {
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

fn json(RawAnswer { status, body, is_gzip, retry_after, used_weight }: RawAnswer) -> Answer {
    let mut answer = Response::new(Full::new(body));
    *answer.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json;charset=UTF-8"));
    answer.headers_mut().extend(is_gzip.then_some((CONTENT_ENCODING, HeaderValue::from_static("gzip"))));
    if let Some(used) = used_weight {
        answer.headers_mut().insert("x-mbx-used-weight-1m", used.into());
    }
    if let Some(pause) = retry_after {
        answer.headers_mut().insert(RETRY_AFTER, (pause.as_millis().div_ceil(1_000) as u64).into());
    }
    answer
}

/// Answers the handshake of a WebSocket, and starts its task.
async fn upgrade(
    port: &Arc<Port>,
    mut request: Request<Incoming>,
    key: &HeaderValue,
    place: Place,
) -> Result<Answer, Refusal> {
    let upgraded = hyper::upgrade::on(&mut request);
    let (path, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
    let listen_key = Some(port.key.listen_key.as_str());
    let service = match path.trim_end_matches('/') {
        "/ws-api/v3" => Service::Api,
        path if path.strip_prefix("/ws/") == listen_key => Service::Events,
        "/stream" if query.strip_prefix("streams=") == listen_key => Service::NamedEvents,
        _ if request.uri().to_string().contains(&port.key.listen_key) => {
            return Err(Refusal::unsupported("the listen key needs a connection of its own, at /ws/KEY"));
        }
        path if path == "/stream" || path == "/ws" || path.starts_with("/ws/") => {
            return copy_stream(
                port.exchange.open_stream(request.uri(), request.headers()).await?,
                upgraded,
                place,
            );
        }
        _ => return Err(Route::of_rest("WebSocket", path).err().expect("no route has this method")),
    };
    check_format(request.headers(), query)?;
    let port = port.clone();
    // The subscription begins before the answer, so that no later event is missed.
    let (subscribed, ready) = oneshot::channel();
    tokio::spawn(async move {
        socket::serve(&port, service, upgraded, subscribed).await;
        drop(place);
    });
    let _ = ready.await;
    let answer = Response::builder().status(StatusCode::SWITCHING_PROTOCOLS).header(CONNECTION, "upgrade");
    let answer =
        answer.header(UPGRADE, "websocket").header(SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()));
    Ok(answer.body(Full::default()).expect("the headers are valid"))
}

/// Passes on the exchange's answer to a handshake, and then copies the bytes both ways.
fn copy_stream(mut answer: Response<Incoming>, bot: OnUpgrade, place: Place) -> Result<Answer, Refusal> {
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        let msg = format!("tenure: REFUSED: the exchange answered {} to the handshake", answer.status());
        return Err(Refusal::new(-1000, msg).with_status(answer.status().as_u16().max(400)));
    }
    let exchange = hyper::upgrade::on(&mut answer);
    tokio::spawn(async move {
        if let Ok((bot, exchange)) = tokio::try_join!(bot, exchange) {
            let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(bot), &mut TokioIo::new(exchange)).await;
        }
        drop(place);
    });
    Ok(answer.map(|_| Full::default()))
}
