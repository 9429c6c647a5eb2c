// Orders: the unresolved ones first, then the newest.

/** @import {Answer} from "../api.js" */
/** @import {Column, Tone} from "../parts.js" */
/** @import {Order} from "../types.js" */

import { cancelOrder, resolveOrder } from "../actions.js";
import { averagePrice, exact, instrumentOf, price } from "../amounts.js";
import { MEDIUM_POLL_MS, desk, get, symbolOf } from "../api.js";
import { signOf } from "../decimal.js";
import { h } from "../dom.js";
import { NONE, positionName, printable, words } from "../format.js";
import { ROWS_MAX, action, address, badge, filters, label, moment, pages, panel, table } from "../parts.js";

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
  ["Symbol", (order) => label(positionName(order))],
  ["Side", side],
  ["Type", ({ type }) => type],
  ["Quantity", size, "number"],
  ["Price", shownPrice, "number"],
  ["Filled", (order) => (signOf(order.filled_quantity) === 0 ? NONE : exact(order.filled_quantity, instrumentOf(order).base)), "number"],
  ["Status", status],
  ["Account", ({ account }) => label(account)],
  ["Strategy", ({ strategy, owner }) => label(strategy ?? owner)],
  ["Reason", ({ reason }) => printable(reason), "prose"],
];

/** The number of orders on the overview. */
const LATEST_MAX = 5;

/** @param {URLSearchParams} query */
export function orders(query) {
  const { accounts = {}, strategies = {} } = desk().body?.configuration ?? {};
  const scope = { account: query.get("account"), strategy: query.get("strategy"), symbol: symbolOf(query.get("symbol")), include_owned: query.get("strategy") && "true", limit: ROWS_MAX };
  /** @type {Answer<Order[]>[]} */
  const [unresolved, listed] = [
    get("api/v1/orders", { ...scope, unresolved: "true" }, MEDIUM_POLL_MS),
    get("api/v1/orders", { ...scope, status: query.get("status"), before: query.get("before") }),
  ];
  /** @type {Column<Order>} */
  const resolve = ["", (order) => action("Resolve", `order ${order.order_id}`, () => resolveOrder(order)), "number"];
  /** @type {Column<Order>} */
  const cancel = ["", cancelButton, "number"];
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
    panel("Unresolved", unresolved, (rows) => list(rows, none(unresolved, "No order is unresolved."), [resolve]), more),
    panel("Orders", listed, (rows) => list(rows, none(listed, "No order matches."), [cancel]), pages("orders", query, listed, "before")),
  ];
}

export function latestOrders() {
  /** @type {Answer<Order[]>} */
  const latest = get("api/v1/orders", { limit: LATEST_MAX }, MEDIUM_POLL_MS);
  const all = h("a", { href: address("orders") }, "All orders");
  return panel("Latest orders", latest, (rows) => list(rows, "There is no recent order."), all);
}

/**
 * @param {Order[]} rows
 * @param {string} empty
 * @param {Column<Order>[]} [further]
 */
function list(rows, empty, further = []) {
  const shown = table(rows, ({ order_id }) => order_id, [...COLUMNS, ...further], empty);
  shown.classList.add("orders");
  return shown;
}

/**
 * Returns the button that cancels an open order. The cluster sends no cancel for a direct account, or for an order that was placed by hand.
 * @param {Order} order
 */
export function cancelButton(order) {
  const isOpen = ["OPEN", "PARTIALLY_FILLED", "PENDING_CANCEL"].includes(order.status ?? "");
  const isGateway = desk().body?.configuration.accounts[order.account ?? ""]?.mode === "gateway";
  const isByHand = order.flags.includes("external") && !order.flags.some((flag) => flag === "adopted" || flag === "restored");
  return isOpen && isGateway && !isByHand && action("Cancel", `order ${order.order_id}`, () => cancelOrder(order));
}

/** @param {Order} order */
export function side({ side }) {
  return h(side === "BUY" ? "span.side.good" : "span.side.bad", {}, side);
}

/**
 * Returns the quantity of an order, or else the amount that it spends.
 * @param {Order} order
 */
export function size(order) {
  const { base, quote } = instrumentOf(order);
  if (order.close_position) return h("small", {}, "whole position");
  return order.quote_quantity ? exact(order.quote_quantity, quote) : exact(order.quantity, base);
}

/**
 * Returns the limit of an order. One without a limit shows the average price of its fills, and until then its stop price.
 * @param {Order} order
 */
function shownPrice(order) {
  const instrument = instrumentOf(order);
  if (order.price) return price(order.price, instrument);
  if (order.average_price) return [h("small", {}, "avg "), averagePrice(order.average_price, instrument)];
  if (order.stop_price) return [h("small", {}, "stop "), price(order.stop_price, instrument)];
  return h("small", {}, "market");
}

/** @param {Order} order */
export function status({ status, flags, forced }) {
  return [badge(TONES[status ?? ""] ?? "idle", status ?? ""), flags.map((flag) => badge("warn", words(flag))), forced && badge("bad", forced)];
}
