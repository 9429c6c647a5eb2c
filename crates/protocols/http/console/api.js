// The console's only way to its node: the public HTTP API.
//
// A view calls `get` while it renders, and receives the last answer at once. Every path that the last rendering asked for is polled.
// A failed read keeps the answer before it, with its age.

/** @import {Reply, Wish} from "./reader.js" */
/** @import {Cluster, Desk, ErrorBody, Login} from "./types.js" */

/** @typedef {Omit<ErrorBody, "code">} Refusal An error of the API, or one of the console, which has no HTTP status. */

import { read, send } from "./reader.js";

/**
 * @template T
 * @typedef {object} Answer
 * @property {T | undefined} body The last successful answer.
 * @property {number} atMs The time of its arrival.
 * @property {number} node The id of the node that gave it.
 * @property {URLSearchParams | null} next The parameters of the next page.
 * @property {Refusal | null} failure The result of the last read, if it has failed.
 * @property {number} everyMs
 */

export const POLL_MS = 1000;
export const MEDIUM_POLL_MS = 3000;
export const SLOW_POLL_MS = 10_000;

/** An answer that is this much older than its period is stale. A silent member delays the state of the cluster by 1.5 s. */
const LATE_MS = 4000;

/** A node answers within 20 s. */
const WRITE_TIMEOUT_MS = 22_000;

/** Answers of earlier views are kept, because without a quorum they cannot be read again. */
const ANSWERS_MAX = 40;

/** @type {Refusal} */
export const NO_ANSWER = { reason: "NO_ANSWER", message: "the node does not answer", next: "open the console of another node" };

/** Reads that need a quorum. While it is lost they are not sent: each would hold a connection for 3 s. */
const LINEARIZABLE = /\/api\/v1\/(overview|orders|leases|positions|statement|balances|margins|findings|audits|config|kill-switches)\b/;

/** @type {Refusal} */
const NO_QUORUM = { reason: "NO_QUORUM", message: "this needs a quorum", next: "start the nodes that are down" };

/** @type {Map<string, Answer<any> & {askedMs: number, isPending: boolean}>} */
const answers = new Map();
/** @type {Set<string>} */
const wanted = new Set();
/** Reads from before this time may miss a change that this tab has made. */
let changedMs = 0;
let onAnswer = () => {};

/** Without a worker, as on some phones, the tab reads by itself. */
let worker = "SharedWorker" in window ? new SharedWorker("console/worker.js", { type: "module" }) : null;
worker?.addEventListener("error", () => {
  worker = null;
  answers.clear();
});

/** @returns {Answer<Cluster>} */
export const cluster = () => get("api/v1/cluster");
/** @returns {Answer<Login>} */
export const login = () => get("api/v1/access", {}, MEDIUM_POLL_MS);
/** @returns {Answer<{configuration: Desk}>} */
export const desk = () => get("api/v1/config", {}, SLOW_POLL_MS);

/** Returns whether the cluster is known to serve only leases. The console then speaks of no trading. */
export function hasNoDesk() {
  const venues = Object.keys(desk().body?.configuration?.venues ?? {});
  return cluster().body?.verdicts.length === 0 && venues.length === 0;
}

/** Returns the name of the cluster for people: the one in the node's config file, or else the start of its id. */
export function clusterName() {
  const { body } = cluster();
  return body?.cluster_name ?? body?.cluster_id?.slice(0, 8) ?? location.host;
}

/**
 * Returns the last answer for a path, and has it polled.
 * @param {string} path
 * @param {Record<string, string | number | null>} [parameters] Empty ones are left out.
 * @returns {Answer<any>}
 */
export function get(path, parameters = {}, everyMs = POLL_MS) {
  const query = new URLSearchParams(Object.entries(parameters).flatMap(([name, value]) => (value ? [[name, String(value)]] : [])));
  const url = locate(query.size ? `${path}?${query}` : path);
  const answer = answers.get(url) ?? { body: undefined, atMs: 0, node: 0, next: null, failure: null, everyMs, askedMs: 0, isPending: false };
  answers.delete(url);
  answers.set(url, answer);
  wanted.add(url);
  return answer;
}

/**
 * Reads a path once, outside of a view.
 * @param {string} path
 */
export async function getOnce(path) {
  return parse(await read({ url: locate(path), token: token(), sinceMs: Date.now() }), false);
}

/**
 * Returns the URL of a path. It is relative to the page, so that a proxy can serve the console below a prefix.
 * @param {string} path
 */
function locate(path) {
  return new URL(path, location.href).href;
}

/** @param {Answer<unknown>} answer */
export function isStale({ atMs, failure, everyMs }) {
  return failure !== null || Math.abs(Date.now() - atMs) > everyMs + LATE_MS;
}

/**
 * Renders, and sends the reads that are due.
 * @param {() => void} render
 * @param {() => void} answered Called after each answer.
 */
export function cycle(render, answered) {
  onAnswer = answered;
  wanted.clear();
  render();
  const hasNoQuorum = answers.get(locate("api/v1/cluster"))?.body?.quorum === false;
  for (const [url, answer] of answers) {
    const periodMs = answer.failure ? POLL_MS : answer.everyMs;
    const isDue = answer.askedMs < changedMs || Math.abs(Date.now() - answer.askedMs) >= periodMs * 0.9;
    if (!wanted.has(url) && answers.size > ANSWERS_MAX) answers.delete(url);
    if (!wanted.has(url) || !isDue || answer.isPending) continue;
    if (hasNoQuorum && LINEARIZABLE.test(url)) answer.failure = NO_QUORUM;
    else poll(url, answer, periodMs);
  }
}

/**
 * @param {string} url
 * @param {Answer<unknown> & {askedMs: number, isPending: boolean}} answer
 * @param {number} periodMs
 */
async function poll(url, answer, periodMs) {
  Object.assign(answer, { askedMs: Date.now(), isPending: true });
  const reply = await shared({ url, token: token(), sinceMs: Math.max(changedMs, Date.now() - periodMs * 0.8) });
  const { body, failure } = parse(reply, url.endsWith(".md"));
  Object.assign(answer, { failure, isPending: false });
  if (!failure) {
    // Other rights change what every path returns.
    if (url.endsWith("/access") && answer.body && JSON.stringify(answer.body) !== JSON.stringify(body)) changedMs = Date.now();
    const next = reply.link?.match(/\?([^>]*)>/);
    Object.assign(answer, { body, atMs: reply.atMs, node: reply.node, next: next ? new URLSearchParams(next[1]) : null });
  } else if (reply.status === 401 || reply.status === 403) {
    answer.body = undefined;
  }
  onAnswer();
}

/**
 * @param {Wish} wish
 * @returns {Promise<Reply>}
 */
async function shared(wish) {
  if (!worker) return read(wish);
  const { port1, port2 } = new MessageChannel();
  worker.port.postMessage(wish, [port2]);
  return new Promise((resolve) => {
    port1.onmessage = ({ data }) => {
      port1.close();
      resolve(data);
    };
  });
}

/**
 * Sends a change, past all queued reads. Without a refusal of the node itself, a failure has an unknown outcome.
 * @param {string} path
 * @param {object} fields
 * @returns {Promise<{body: any, failure: Refusal | null, isUnknown: boolean}>}
 */
export async function post(path, fields) {
  const headers = { "content-type": "application/json" };
  const signal = AbortSignal.timeout(WRITE_TIMEOUT_MS);
  const reply = await send(path, token(), { method: "POST", headers, body: JSON.stringify(fields), priority: "high", signal });
  const { body, failure } = parse(reply, false);
  changedMs = Date.now();
  onAnswer();
  return { body, failure, isUnknown: failure === NO_ANSWER || reply.status === 500 || reply.status === 504 };
}

/**
 * @param {Reply} reply
 * @param {boolean} isText
 * @returns {{body: any, failure: Refusal | null}}
 */
function parse({ status, text }, isText) {
  try {
    const body = isText && status === 200 ? text : JSON.parse(text);
    return { body, failure: status === 200 ? null : body.reason && body.message ? body : NO_ANSWER };
  } catch {
    // A proxy has answered in the node's place, or nobody has.
    return { body: undefined, failure: NO_ANSWER };
  }
}

/** Has the page rendered again. */
export function redraw() {
  onAnswer();
}

/**
 * Returns a symbol as the desk spells it, whatever the case in which it was typed.
 * @param {string | null} typed
 */
export function symbolOf(typed) {
  if (!typed) return null;
  const symbols = Object.values(desk().body?.configuration.venues ?? {}).flatMap((venue) => Object.keys(venue.symbols ?? {}));
  return symbols.includes(typed) ? typed : (symbols.find((it) => it.toUpperCase() === typed.toUpperCase()) ?? typed);
}

/** Returns the access token of this tab, or the empty string. */
export function token() {
  return sessionStorage.getItem("token") ?? "";
}

/**
 * Sets the access token, and forgets all that the last login has seen.
 * @param {string} secret
 */
export function logIn(secret) {
  sessionStorage.setItem("token", secret);
  answers.clear();
  changedMs = Date.now();
  onAnswer();
}

/** Whether the user may change the cluster. The node decides; this only hides actions that it would refuse. */
export function mayOperate() {
  const { enforced, user } = login().body ?? { enforced: false, user: null };
  return user ? ["operator", "admin"].includes(user.role) : !enforced;
}

/** Returns a UUIDv7. `crypto.randomUUID` makes version 4, and is missing without TLS. */
export function requestId() {
  const random = [...crypto.getRandomValues(new Uint8Array(9))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
  return `${Date.now().toString(16).padStart(12, "0")}7${random.slice(0, 3)}8${random.slice(3)}`;
}

/**
 * Returns the problems that get a row. The others follow from one of these, and are named in its row.
 * @param {Cluster} state
 */
export function causes({ problems }) {
  return problems.filter(({ caused_by }) => !caused_by);
}

/**
 * Returns whether the leader gets no market prices for one of these accounts, or by default for any. Their figures then show the last price.
 * @param {string[]} [accounts]
 */
export function lacksPrices(accounts) {
  const venues = accounts?.map((name) => desk().body?.configuration.accounts[name]?.venue);
  const concerns = (/** @type {string[] | undefined} */ names, /** @type {string} */ subject) => !names || !subject || names.includes(subject);
  return (cluster().body?.problems ?? []).some(
    ({ code, subject }) => (code === "prices_missing" && concerns(accounts, subject)) || (code === "exchange_down" && concerns(venues?.filter((it) => it !== undefined), subject)),
  );
}
