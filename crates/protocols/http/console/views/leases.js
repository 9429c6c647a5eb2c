// Leases: the holder with its last sign of life, the fencing token, the time that is left, the age of the state, and the standbys.

/** @import {Answer} from "../api.js" */
/** @import {Lease} from "../types.js" */

import { handOver } from "../actions.js";
import { get, isStale } from "../api.js";
import { h } from "../dom.js";
import { NONE, duration, printable } from "../format.js";
import { ROWS_MAX, action, bar, filters, pages, panel, table } from "../parts.js";
import { elections, holders } from "./elections.js";

/** @param {URLSearchParams} query */
export function leases(query) {
  /** @type {Answer<Lease[]>} */
  const answer = get("api/v1/leases", { prefix: query.get("prefix"), after: query.get("after"), limit: ROWS_MAX });
  // The holder may have renewed the lease since a stale answer, or lost it.
  const left = (/** @type {Lease} */ lease) => (isStale(answer) ? "unknown" : timeLeft(lease));
  const list = (/** @type {Lease[]} */ rows) =>
    table(
      rows,
      ({ name }) => name,
      [
        ["Lease", ({ name }) => printable(name), "prose"],
        ["Holder", ({ holder }) => printable(holder), "prose"],
        ["Token", ({ token }) => token, "number"],
        ["TTL", ({ ttl_ms }) => (ttl_ms === null ? NONE : duration(ttl_ms)), "number"],
        ["Time left", left],
        ["Sign of life", (lease) => (isStale(answer) ? "unknown" : lastSign(lease))],
        ["State saved", (lease) => (isStale(answer) ? "unknown" : ago(lease.state_age_ms))],
        ["Standbys", standbys, "prose"],
        ["", (lease) => lease.report && action("Hand over", printable(lease.name), () => handOver(lease)), "number"],
      ],
      query.size ? "No held lease matches." : "No lease is held.",
    );
  const shown = query.get("history");
  return [
    filters("leases", query, [["prefix", "Name begins with"]]),
    panel("Leases", answer, list, pages("leases", query, answer, "after")),
    elections(),
    shown && holders(shown),
  ];
}

/** @param {Lease} lease */
function timeLeft({ ttl_ms, remaining_ms }) {
  if (ttl_ms === null || remaining_ms === null) return "never expires";
  // A holder renews after a third of the time.
  const share = remaining_ms / ttl_ms;
  return h("span.usage", {}, bar(share, share < 1 / 3 ? "warn" : "info"), duration(remaining_ms));
}

/** @param {Lease} lease */
function lastSign({ report }) {
  return report?.phase === "starting" ? "none yet" : ago(report?.silence_ms);
}

/** @param {number | null} [ms] */
function ago(ms = null) {
  return ms === null ? NONE : `${duration(ms)} ago`;
}

/** @param {Lease} lease */
function standbys({ standbys = [] }) {
  return standbys.map(({ holder, unfit }) => printable(unfit ? `${holder} (unfit: ${unfit})` : holder)).join(", ") || NONE;
}
