// Sends the reads of all tabs. A browser opens at most six connections to a node, so reads that hang could hold up a kill switch.
// Here they use at most four, and tabs that want the same thing share one request.

/**
 * The result of a request. The status is 0 if the node did not answer.
 * @typedef {{status: number, text: string, link: string | null, node: number, atMs: number}} Reply
 */

/** @typedef {{url: string, token: string, sinceMs: number}} Wish An answer to a request from `sinceMs` on is fresh enough. */

/** The frame has connections of its own, so that a view can neither make the state of the cluster stale nor delay a login. */
const LANES = { views: { free: 2, queue: /** @type {(() => void)[]} */ ([]) }, frame: { free: 2, queue: [] } };

/** A node refuses a read after 3 s without a quorum. */
const READ_TIMEOUT_MS = 6000;

/** Time for which an answer is kept for other tabs. */
const KEPT_MS = 10_000;

/** @type {Map<string, {sentMs: number, reply: Promise<Reply>}>} */
const recent = new Map();

/** @param {Wish} wish */
export function read({ url, token, sinceMs }) {
  const key = `${token} ${url}`;
  const known = recent.get(key);
  if (known && known.sentMs >= sinceMs) return known.reply;
  const lane = /\/api\/v1\/(cluster|access)$/.test(url) ? LANES.frame : LANES.views;
  // A request that is still queued is fresh enough for everybody.
  const entry = { sentMs: Infinity, reply: turn(lane).then(async () => {
    entry.sentMs = Date.now();
    const reply = await send(url, token, { signal: AbortSignal.timeout(READ_TIMEOUT_MS) });
    const next = lane.queue.shift();
    if (next) next();
    else lane.free += 1;
    setTimeout(() => recent.get(key) === entry && recent.delete(key), KEPT_MS);
    return reply;
  }) };
  recent.set(key, entry);
  return entry.reply;
}

/**
 * Waits for a connection of a lane.
 * @param {typeof LANES.views} lane
 */
async function turn(lane) {
  if (lane.free > 0) lane.free -= 1;
  else await new Promise((resolve) => lane.queue.push(() => resolve(null)));
}

/**
 * Sends a request at once. It never throws.
 * @param {string} url
 * @param {string} token
 * @param {RequestInit} options
 * @returns {Promise<Reply>}
 */
export async function send(url, token, options) {
  try {
    const headers = { ...options.headers, ...(token && { authorization: `Bearer ${token}` }) };
    const response = await fetch(url, { ...options, headers });
    const [link, node] = [response.headers.get("link"), Number(response.headers.get("tenure-node"))];
    return { status: response.status, text: await response.text(), link, node, atMs: Date.now() };
  } catch {
    return { status: 0, text: "", link: null, node: 0, atMs: Date.now() };
  }
}
