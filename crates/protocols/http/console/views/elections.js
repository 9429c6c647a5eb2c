// Elections with their holders, and the history of one lease.

/** @import {Answer} from "../api.js" */
/** @import {Election, Grant} from "../types.js" */

import { MEDIUM_POLL_MS, get, hasNoDesk, isStale } from "../api.js";
import { h } from "../dom.js";
import { NONE, printable } from "../format.js";
import { ROWS_FIRST, address, badge, moment, panel, table } from "../parts.js";

/** Returns the panel of the elections. A desk without any gets none. */
export function elections() {
  /** @type {Answer<Election[]>} */
  const answer = get("api/v1/elections");
  if (!answer.body?.length && !hasNoDesk()) return null;

  const holder = (/** @type {Election} */ { holder }) => {
    if (isStale(answer)) return "unknown";
    return holder === null ? badge("warn", "nobody") : printable(holder);
  };
  return panel("Elections", answer, (rows) =>
    table(
      rows,
      ({ name }) => name,
      [
        ["Election", ({ name }) => printable(name), "prose"],
        ["Holder", holder, "prose"],
        ["Token", ({ token }) => token ?? NONE, "number"],
        ["Counter", ({ counter }) => (counter === null ? NONE : printable(counter)), "prose"],
        ["", ({ name }) => h("a", { href: address("leases", { history: name, panel: "Holders" }) }, "History"), "number"],
      ],
      "No key is declared as an election. To declare one, run tenure election add.",
    ),
  );
}

/**
 * Returns the panel with the last holders of a lease, the newest first.
 * @param {string} name
 */
export function holders(name) {
  /** @type {Answer<Grant[]>} */
  const answer = get(`api/v1/leases/${encodeURIComponent(name)}/history`, {}, MEDIUM_POLL_MS);
  const list = (/** @type {Grant[]} */ grants) =>
    table(
      [...grants].reverse(),
      ({ token }) => token,
      [
        ["Holder", ({ holder }) => printable(holder), "prose"],
        ["Token", ({ token }) => token, "number"],
        ["From (UTC)", ({ from }) => (from ? moment(from) : NONE)],
        ["To (UTC)", ({ to }) => (to ? moment(to) : NONE)],
        ["End", ({ end }) => (end === null ? badge("good", "holds it") : badge(end === "released" ? "idle" : "warn", end))],
      ],
      "Nobody has held it yet.",
      ROWS_FIRST,
    );
  return panel("Holders", answer, list, printable(name));
}
