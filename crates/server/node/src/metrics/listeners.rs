//! The metrics of the listeners: their connections, and the commands and requests of the Redis and HTTP
//! ports.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use observe::{Outcome, Requests};

use super::ScrapeData;
use super::instrument::{Instrument, Samples, atomic, by, counter, gauge, histogram, labelled, nested, one};
use crate::admission::Admission;
use crate::config::Listener;

/// The label `listener` is `api`, `peer`, `redis`, `sentinel` or `http`. For their limits, see
/// docs/guarantees.md#built-in-limits.
pub(super) const CONNECTIONS: &[Instrument] = &[
    gauge("tenure_listener_connections", "Open connections, also those in a TLS handshake.", |seen| {
        by_listener(seen, |it| it.open() as u64)
    }),
    gauge("tenure_listener_connections_max", "Limit of open connections.", |seen| {
        by_listener(seen, |it| it.max as u64)
    }),
    counter(
        "tenure_listener_connections_evicted_total",
        "Connections without a request that were closed at the limit. A client may be leaking them.",
        |seen| by_listener(seen, |it| it.evicted.load(Relaxed)),
    ),
    counter(
        "tenure_listener_connections_refused_total",
        "New connections that were refused because the limit was reached, and all others had sent a request.",
        |seen| by_listener(seen, |it| it.refused.load(Relaxed)),
    ),
    gauge(
        "tenure_client_memory_bytes",
        "Memory of the clients' requests, replies, watches and subscriptions, on all ports.",
        |seen| one(seen.sources.client_memory.usage().held_bytes as u64),
    ),
    gauge(
        "tenure_client_memory_budget_bytes",
        "Limit of that memory. See docs/operations.md#clients-hold-too-much-memory.",
        |seen| one(seen.sources.client_memory.usage().budget_bytes as u64),
    ),
    counter(
        "tenure_client_memory_refusals_total",
        "Large requests and replies that were refused, because they would take the last quarter of it.",
        |seen| one(seen.sources.client_memory.usage().refusals),
    ),
    counter(
        "tenure_client_memory_evictions_total",
        "Connections that were closed because it was used up.",
        |seen| one(seen.sources.client_memory.usage().evictions),
    ),
];

/// Returns one sample for each listener.
fn by_listener(seen: &ScrapeData<'_>, count: fn(&Admission) -> u64) -> Samples {
    labelled(
        "listener",
        seen.sources.admissions.iter().map(|admission| (admission.listener, count(admission))),
    )
}

/// The label `door` names the port: `redis` or `sentinel`. `CONFIG RESETSTAT` resets these counters.
pub(super) const REDIS: &[Instrument] = &[
    counter(
        "tenure_resp_commands_total",
        "Redis commands answered. `done`; `mistake`: an error in the request; `unavailable`: not executed, \
         and the client is not at fault; `unknown`: possibly executed.",
        |seen| {
            let of_door = |(door, metrics): (&'static str, &redis::Metrics)| {
                let labels = |counted: redis::CommandCount| {
                    let labels =
                        [("door", door), ("command", counted.command), ("result", counted.outcome.name())];
                    (labels.map(|(key, value)| (key, value.to_owned())).to_vec(), counted.count as f64)
                };
                metrics.commands().map(labels).collect::<Vec<_>>()
            };
            seen.sources.doors.each().into_iter().flat_map(of_door).collect()
        },
    ),
    counter(
        "tenure_resp_unknown_commands_total",
        "Unknown Redis commands. See docs/redis-compatibility.md#commands.",
        |seen| by_door(seen, |door| &door.unknown_commands),
    ),
    counter(
        "tenure_resp_writes_refused_total",
        "Redis writes refused for a `limit` or as an `unknown_command`. See docs/redis.md#refused-writes.",
        |seen| {
            let sample = |refused: redis::RefusalCount| {
                let labels = [("command", refused.command), ("reason", refused.reason.name())];
                (labels.map(|(key, value)| (key, value.to_owned())).to_vec(), refused.count as f64)
            };
            seen.sources.doors.redis.refused_writes.all().into_iter().map(sample).collect()
        },
    ),
    gauge("tenure_resp_connections", "Open Redis connections.", |seen| {
        by_door(seen, |door| &door.connections_open)
    }),
    counter(
        "tenure_resp_connections_refused_total",
        "Redis connections closed at the limit: 10,000, or fewer if the limit of open files is low.",
        |seen| by_door(seen, |door| &door.connections_rejected),
    ),
    counter(
        "tenure_resp_connections_stalled_total",
        "Redis connections closed because the client did not read its replies.",
        |seen| by_door(seen, |door| &door.connections_stalled),
    ),
    counter("tenure_resp_protocol_errors_total", "Redis connections closed for malformed frames.", |seen| {
        by_door(seen, |door| &door.protocol_errors)
    }),
    counter(
        "tenure_resp_authentication_failures_total",
        "Failed Redis logins with a wrong user or password.",
        |seen| by_door(seen, |door| &door.authentication_failures),
    ),
    counter(
        "tenure_resp_scripts_total",
        "Redis scripts called. `yes`: executed as one built-in action; `no`: run as a script.",
        |seen| {
            let recognised = [
                ("yes", &seen.sources.doors.redis.scripts_recognised),
                ("no", &seen.sources.doors.redis.scripts_unrecognised),
            ];
            labelled("recognised", recognised.map(|(label, count)| (label, count.load(Relaxed))))
        },
    ),
    counter(
        "tenure_resp_scripts_slow_total",
        "Redis scripts and transactions that needed more than 5 ms of CPU time. They run one at a time.",
        |seen| atomic(&seen.sources.doors.redis.scripts_slow),
    ),
    gauge("tenure_resp_subscriptions", "Subscriptions to channels and patterns on this node.", |seen| {
        by_door(seen, |door| &door.subscriptions)
    }),
    counter(
        "tenure_resp_messages_delivered_total",
        "Messages delivered to Redis subscribers of this node, counted once for each subscriber.",
        |seen| by_door(seen, |door| &door.messages_delivered),
    ),
    counter(
        "tenure_resp_subscribers_disconnected_total",
        "Redis subscribers disconnected. `slow`: the client did not read; `gap`: messages were missing on \
         this node.",
        |seen| {
            let reasons = |of: &redis::Metrics| {
                labelled(
                    "reason",
                    [("slow", of.subscribers_slow.load(Relaxed)), ("gap", of.subscribers_lost.load(Relaxed))],
                )
            };
            nested("door", seen.sources.doors.each().map(|(door, metrics)| (door, reasons(metrics))))
        },
    ),
    counter(
        "tenure_resp_redlock_sightings_total",
        "Refused locks that look like a Redlock client's. Only a sample is checked. The node logs a warning \
         after five in ten minutes. See docs/redis.md#redlock.",
        |seen| atomic(&seen.sources.doors.redis.redlock_sightings),
    ),
    counter(
        "tenure_resp_conflicts_total",
        "Retries of a Redis `script` or `transaction` because another client had changed the keys that it \
         read.",
        |seen| {
            let conflicts = [
                ("script", &seen.sources.doors.redis.script_conflicts),
                ("transaction", &seen.sources.doors.redis.transaction_conflicts),
            ];
            labelled("kind", conflicts.map(|(label, count)| (label, count.load(Relaxed))))
        },
    ),
];

pub(super) const HTTP: &[Instrument] = &[
    counter(
        "tenure_http_requests_total",
        "Requests answered, by status class: `2xx`, `4xx`, `5xx`. `/leader`, `/active` and `/readyz` answer \
         503 by design, so alert on `tenure_requests_total`.",
        |seen| {
            let count = |class: http::StatusClass| (class.name(), seen.sources.http.requests(class));
            labelled("code", http::StatusClass::ALL.map(count))
        },
    ),
    gauge("tenure_http_connections", "Open HTTP connections.", |seen| {
        atomic(&seen.sources.http.connections_open)
    }),
    counter(
        "tenure_http_connections_refused_total",
        "HTTP connections closed because the limit of 1,024 was reached.",
        |seen| {
            let http = seen.sources.admissions.iter().filter(|it| it.listener == Listener::Http.name());
            http.flat_map(|it| atomic(&it.refused)).collect()
        },
    ),
];

/// A request is `refused` for a mistake or a normal refusal, and `throttled` by a limit, overload or a low
/// disk. It has `failed` if there is no quorum, its outcome is unknown, or the client gave up.
pub(super) const REQUESTS: &[Instrument] = &[
    counter(
        "tenure_requests_total",
        "Requests of clients over `grpc`, `http` and `redis`, without probes and scrapes, by result: `ok`, \
         `refused`, `throttled`, `failed`.",
        |seen| {
            nested("protocol", protocols(seen).map(|(protocol, requests)| (protocol, by_result(requests))))
        },
    ),
    histogram(
        "tenure_request_duration_seconds",
        "Duration of the requests of clients; of a stream until its first answer. It includes requests that \
         block by design, such as `BLPOP`.",
        |seen| {
            by("protocol", protocols(seen).map(|(protocol, requests)| (protocol, requests.durations.read())))
        },
    ),
];

/// Returns the request counters of each protocol, with its value of the label `protocol`.
fn protocols<'a>(seen: &ScrapeData<'a>) -> [(&'static str, &'a Requests); 3] {
    let sources = seen.sources;
    [("grpc", &sources.grpc), ("http", &sources.http.api), ("redis", &sources.doors.redis.requests)]
}

/// Returns the number of requests with each outcome, also where it is zero.
pub(super) fn by_result(requests: &Requests) -> Samples {
    labelled("result", Outcome::ALL.map(|outcome| (outcome.name(), requests.count(outcome))))
}

/// Returns one value for each listener of the Redis protocol.
fn by_door(seen: &ScrapeData<'_>, count: fn(&redis::Metrics) -> &AtomicU64) -> Samples {
    labelled("door", seen.sources.doors.each().map(|(door, metrics)| (door, count(metrics).load(Relaxed))))
}
