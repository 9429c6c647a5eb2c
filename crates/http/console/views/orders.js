// Orders: the unresolved ones first, then the newest.

/** @import {Answer} from "../api.js" */
/** @import {Column, Tone} from "../parts.js" */
/** @import {Order} from "../types.js" */

import { resolveOrder } from "../actions.js";
import { MEDIUM_POLL_MS, desk, get, symbolOf } from "../api.js";
import { h } from "../dom.js";
import { printable, words } from "../format.js";
import { ROWS_MAX, action, address, badge, filters, moment, pages, panel, table } from "../parts.js";

/** @type {Record<string, Tone>} */
const TONES = {
  INTENT: "idle",
  SUBMITTING: "info",
  SUBMIT_UNKNOWN: "warn",
  OPEN: "info",
  PARTIALLY_FILLED: "info",
  PENDING_CANCEL: "info",
  FILLED: "good",
  CANCELED: "idle",
  EXPIRED: "idle",
  DENIED: "bad",
  REJECTED: "bad",
  NEVER_PLACED: "idle",
};

/** @type {Column<Order>[]} */
const COLUMNS = [
  ["Order", ({ order_id }) => h("a", { href: address("order", { id: String(order_id) }) }, order_id), "number"],
  ["Submitted (UTC)", ({ submitted_at }) => moment(submitted_at)],
  ["Account", ({ account }) => account],
  ["Strategy", ({ strategy }) => strategy],
  ["Symbol", ({ symbol }) => symbol],
  ["Side", ({ side }) => side],
  ["Type", ({ type }) => type],
  ["Quantity", ({ quantity }) => quantity, "decimal"],
  ["Price", ({ price }) => price, "decimal"],
  ["Filled", ({ filled_quantity }) => filled_quantity, "decimal"],
  ["Status", status],
  ["Reason", ({ reason }) => printable(reason), "prose"],
];

/** The number of orders on the overview. */
const LATEST_MAX = 5;

/** @param {URLSearchParams} query */
export function orders(query) {
  const { accounts = {}, strategies = {} } = desk().body?.configuration ?? {};
  const scope = { account: query.get("account"), strategy: query.get("strategy"), symbol: symbolOf(query.get("symbol")), limit: ROWS_MAX };
  /** @type {Answer<Order[]>[]} */
  const [unresolved, listed] = [
    get("api/v1/orders", { ...scope, unresolved: "true" }, MEDIUM_POLL_MS),
    get("api/v1/orders", { ...scope, status: query.get("status"), before: query.get("before") }),
  ];
  /** @type {Column<Order>} */
  const resolve = ["", (order) => action("Resolve", `order ${order.order_id}`, () => resolveOrder(order)), "number"];
  const more = unresolved.next && h("span.faint", {}, "More may follow: filter them, or run tenure order unresolved.");
  // A node ends a search after a number of orders, so a page can be empty although older ones match.
  const none = (/** @type {Answer<unknown>} */ { next }, /** @type {string} */ text) => (next ? "None on this page. Older orders were not searched." : text);
  return [
    filters("orders", query, [
      ["account", "Account", Object.keys(accounts)],
      ["strategy", "Strategy", Object.keys(strategies)],
      ["status", "Status", Object.keys(TONES)],
      ["symbol", "Symbol"],
    ]),
    panel("Unresolved", unresolved, (rows) => table(rows, key, [...COLUMNS, resolve], none(unresolved, "No order is unresolved.")), more),
    panel("Orders", listed, (rows) => table(rows, key, COLUMNS, none(listed, "No order matches.")), pages("orders", query, listed, "before")),
  ];
}

export function latestOrders() {
  /** @type {Answer<Order[]>} */
  const latest = get("api/v1/orders", { limit: LATEST_MAX }, MEDIUM_POLL_MS);
  const all = h("a", { href: address("orders") }, "All orders");
  return panel("Latest orders", latest, (rows) => table(rows, key, COLUMNS, "There is no recent order."), all);
}

/** @param {Order} order */
function key({ order_id }) {
  return order_id;
}

/** @param {Order} order */
export function status({ status, flags }) {
  return [badge(TONES[status ?? ""] ?? "idle", status ?? ""), flags.map((flag) => badge("warn", words(flag)))];
}
