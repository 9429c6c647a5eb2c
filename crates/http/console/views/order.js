// One order: its terms, its life and its fills.

/** @import {Answer} from "../api.js" */
/** @import {Order} from "../types.js" */

import { get } from "../api.js";
import { h } from "../dom.js";
import { NONE, decimal, duration, printable } from "../format.js";
import { address, facts, moment, panel, table } from "../parts.js";
import { status } from "./orders.js";

/** @param {URLSearchParams} query */
export function order(query) {
  const id = query.get("id") ?? "";
  const back = h("a", { href: address("orders") }, "All orders");
  // Other text could name another route.
  if (!/^(\d+|\w{16})$/.test(id)) return h("p", {}, "The address needs an order id or a client order id: #/order?id=ID. ", back);
  /** @type {Answer<Order>} */
  const answer = get(`api/v1/orders/${id}`);
  return [panel(`Order ${id}`, answer, terms, back), answer.body && [panel("Life", answer, life), panel("Fills", answer, fills)]];
}

/** @param {Order} it */
function terms(it) {
  const fees = Object.entries(it.fees).map(([asset, amount]) => `${decimal(amount)} ${asset}`);
  return facts([
    ["Status", status(it)],
    ["Order", [it.side, decimal(it.quantity), it.symbol].join(" ")],
    ["Type", [it.type, it.time_in_force].join(" ")],
    ["Price", decimal(it.price)],
    ["Stop price", decimal(it.stop_price)],
    ...options(it),
    ["Filled", decimal(it.filled_quantity)],
    ["Average price", decimal(it.average_price)],
    ["Fees", fees.join(", ") || NONE],
    ["Account", `${it.account} at ${it.venue}`],
    ["Strategy", it.strategy],
    ["Algorithm", it.algorithm],
    ["Trader", it.trader],
    ["Key", it.key],
    ["Client order id", it.client_order_id],
    ["Exchange's id", printable(it.venue_order_id)],
    ["Reason", printable(it.reason)],
  ]);
}

/**
 * Lists the rare terms that an order has.
 * @param {Order} shown
 * @returns {Parameters<typeof facts>[0]}
 */
function options(shown) {
  const link = (/** @type {number | null} */ id) => id && h("a", { href: address("order", { id: String(id) }) }, `Order ${id}`);
  const leg = shown.list_id === shown.order_id ? "stop" : "target";

  /** @type {Parameters<typeof facts>[0]} */
  const rows = [
    ["Amount to spend", shown.quote_quantity && decimal(shown.quote_quantity)],
    ["Trails by", shown.trailing_delta_bps && `${shown.trailing_delta_bps} bps`],
    ["OCO list", shown.list_name && `${shown.list_name}, ${leg} leg`],
    ["Other leg", link(shown.other_leg_id)],
    ["Replaces", link(shown.replaced_id)],
    ["Self-trade prevention", shown.self_trade_prevention],
    ["Exchange's strategy id", shown.venue_strategy_id?.toString()],
    ["Exchange's strategy type", shown.venue_strategy_type?.toString()],
  ];
  return rows.filter(([, value]) => value);
}

/**
 * Lists the moments that the log keeps of an order. The times of fills are those of the exchange.
 * @param {Order} it
 */
function life(it) {
  const lease = it.lease ? ` under the lease ${printable(it.lease)}, token ${it.token}` : "";
  const events = [{ at: it.submitted_at, what: `Recorded${lease}` }];
  if (it.timestamp_ms) {
    events.push({ at: new Date(it.timestamp_ms).toISOString(), what: `Authorised to reach the exchange within ${duration(it.window_ms ?? 0)}` });
  }
  events.push(...it.fills.map(({ at, quantity, price, bust }) => ({ at, what: `${bust ? "Reversed" : "Filled"} ${decimal(quantity)} at ${decimal(price)}` })));
  events.push({ at: it.updated_at, what: `Last change: ${it.status}${it.reason ? ` (${printable(it.reason)})` : ""}` });
  const after = (/** @type {string | null} */ at) => (at && it.submitted_at ? duration(Date.parse(at) - Date.parse(it.submitted_at)) : NONE);
  return table(events, ({ what }) => what, [["Time (UTC)", ({ at }) => moment(at)], ["After", ({ at }) => after(at), "number"], ["Event", ({ what }) => what, "prose"]], "");
}

/** @param {Order} it */
function fills(it) {
  return table(
    it.fills,
    ({ trade_id }) => trade_id,
    [
      ["Trade", ({ trade_id }) => printable(trade_id)],
      ["Time (UTC)", ({ at }) => moment(at)],
      ["Quantity", ({ quantity }) => quantity, "decimal"],
      ["Price", ({ price }) => price, "decimal"],
      ["Fee", ({ commission }) => commission, "decimal"],
      ["Fee asset", ({ commission_asset }) => printable(commission_asset)],
      ["Liquidity", ({ maker, bust }) => (bust ? "reversed" : maker === null ? NONE : maker ? "maker" : "taker"), "prose"],
    ],
    "The order has no fills.",
  );
}
