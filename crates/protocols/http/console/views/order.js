// One order: its terms, its life and its fills.

/** @import {Answer} from "../api.js" */
/** @import {Child} from "../dom.js" */
/** @import {Order} from "../types.js" */

import { amount, averagePrice, byAsset, exact, instrumentOf, price, profit } from "../amounts.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import { NONE, duration, positionName, printable } from "../format.js";
import { address, facts, moment, panel, table } from "../parts.js";
import { cancelButton, side, size, status } from "./orders.js";

/** @param {URLSearchParams} query */
export function order(query) {
  const id = query.get("id") ?? "";
  const back = h("a", { href: address("orders") }, "All orders");
  // Other text could name another route.
  if (!/^(\d+|\w{16})$/.test(id)) return h("p", {}, "The address needs an order id or a client order id: #/order?id=ID. ", back);
  /** @type {Answer<Order>} */
  const answer = get(`api/v1/orders/${id}`);
  return [panel(`Order ${id}`, answer, terms, [answer.body && cancelButton(answer.body), back]), answer.body && [panel("Life", answer, life), panel("Fills", answer, fills)]];
}

/** @param {Order} it */
function terms(it) {
  const instrument = instrumentOf(it);
  return facts([
    ["Status", status(it)],
    ["Order", [side(it), " ", size(it)]],
    ["Symbol", positionName(it)],
    ["Type", [it.type, it.time_in_force].join(" ")],
    ["Price", price(it.price, instrument)],
    ["Average price", averagePrice(it.average_price, instrument)],
    ["Filled", exact(it.filled_quantity, instrument.base)],
    ["Fees", byAsset(Object.entries(it.fees))],
    ...options(it),
    ["Account", `${it.account} at ${it.venue}`],
    ["Strategy", it.strategy ?? it.owner],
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
  const { amendment } = shown;

  /** @type {Parameters<typeof facts>[0]} */
  const rows = [
    ["Stop price", shown.stop_price && price(shown.stop_price, instrumentOf(shown))],
    ["Triggered by", shown.working_type],
    ["Exchange's stop id", shown.venue_stop_id && `${printable(shown.venue_stop_id)}, ${shown.triggered ? "triggered" : "not triggered"}`],
    ["Amendment", amendment && printable(`${amendment.state}: ${amendment.quantity} at ${amendment.price} ${amendment.reason ?? ""}`)],
    ["Trails by", shown.trailing_delta_bps && `${shown.trailing_delta_bps} bps`],
    ["Price protection", shown.price_protect ? "on" : null],
    ["Expires", shown.expires_with_position ? "with its position" : shown.expires_at_ms && new Date(shown.expires_at_ms).toISOString()],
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
  /** @type {{at: string | null, what: Child}[]} */
  const events = [{ at: it.submitted_at, what: `Recorded${lease}` }];
  if (it.timestamp_ms) {
    events.push({ at: new Date(it.timestamp_ms).toISOString(), what: `Authorised to reach the exchange within ${duration(it.window_ms ?? 0)}` });
  }
  const instrument = instrumentOf(it);
  for (const fill of it.fills) {
    events.push({ at: fill.at, what: [fill.bust ? "Reversed " : "Filled ", exact(fill.quantity, instrument.base), " at ", price(fill.price, instrument)] });
  }
  events.push({ at: it.updated_at, what: `Last change: ${it.status}${it.reason ? ` (${printable(it.reason)})` : ""}` });
  const after = (/** @type {string | null} */ at) => (at && it.submitted_at ? duration(Date.parse(at) - Date.parse(it.submitted_at)) : NONE);
  return table(events, ({ at }) => at ?? "", [["Time (UTC)", ({ at }) => moment(at)], ["After", ({ at }) => after(at), "number"], ["Event", ({ what }) => what, "prose"]], "");
}

/** @param {Order} it */
function fills(it) {
  const instrument = instrumentOf(it);
  return table(
    it.fills,
    ({ trade_id }) => trade_id,
    [
      ["Trade", ({ trade_id }) => printable(trade_id)],
      ["Time (UTC)", ({ at }) => moment(at)],
      ["Quantity", ({ quantity }) => exact(quantity, instrument.base), "number"],
      ["Price", (fill) => price(fill.price, instrument), "number"],
      ["Fee", ({ commission, commission_asset }) => amount(commission, commission_asset), "number"],
      ["Realised", ({ realized_profit }) => profit(realized_profit, instrument.quote), "number"],
      ["Liquidity", ({ maker, bust }) => (bust ? "reversed" : maker === null ? NONE : maker ? "maker" : "taker"), "prose"],
    ],
    "The order has no fills.",
  );
}
