// The changes that the console can make, each with the effect that its confirmation names.

/** @import {FlattenPlan, Lease, LeftPosition, Member, Order} from "./types.js" */

import { desk, getOnce, login } from "./api.js";
import { confirm } from "./dialog.js";
import { h } from "./dom.js";
import { positionName, printable, words } from "./format.js";

const segment = encodeURIComponent;

/** @type {Record<string, string>} */
const MODES = {
  "reduce-only": "Only orders that reduce a position are accepted for SCOPE.",
  "cancel-only": "No new orders are accepted for SCOPE. Bots can still cancel; open orders stay at the exchange.",
  halted: "Neither orders nor cancels of bots are accepted for SCOPE. Open orders stay at the exchange.",
  normal: "The mode no longer restricts SCOPE. Bots can send orders at once, unless something else stops them.",
};

const KILL_EFFECTS = {
  engage: "Open orders stay at the exchange, and can still be filled.",
  allStops: "The cluster cancels the open orders of gateway accounts; those of direct accounts stay. Positions stay, and lose their stops.",
  keepStops: "The cluster cancels the open orders of gateway accounts; those of direct accounts stay. Positions stay, with their stops.",
  flatten: "The cluster cancels the open orders of gateway accounts, and then closes their positions with market orders.",
};

export function engageKillSwitch() {
  const cancel = h("label.check", {}, h("input", { type: "checkbox", name: "cancel" }), "Also cancel the open orders");
  const keepStops = h("label.check", {}, h("input", { type: "checkbox", name: "keepStops", checked: true }), "Leave the protective stops");
  const flatten = h("label.check", {}, h("input", { type: "checkbox", name: "flatten" }), "Cancel them, and close the positions at the market");
  confirm({
    title: "Kill switch",
    verb: "Stop trading",
    isUrgent: true,
    fields: [scopeField(), cancel, keepStops, flatten],
    effect: ({ scope, cancel, keepStops, flatten }) =>
      `Refuses all new orders for ${named(scope)}, until an operator releases the switch. ` +
      KILL_EFFECTS[flatten ? "flatten" : !cancel ? "engage" : keepStops ? "keepStops" : "allStops"],
    preview: ({ scope, flatten }) => (flatten ? flattenPlan(scope) : null),
    request: ({ scope, cancel, keepStops, flatten }) => [
      `kill-switches/${segment(scope)}/engage`,
      { cancel: Boolean(cancel), ...(flatten ? { flatten: true } : cancel && (keepStops ? { keep_stops: true } : { all_stops: true })) },
    ],
    done: ({ scope, changed, stage, warning }) =>
      [
        `The kill switch of ${scope} ${changed ? "is engaged" : "was engaged already"}.`,
        stage && "The cluster is canceling the orders; the overview shows the progress.",
        warning && `Warning: ${warning}.`,
      ]
        .filter(Boolean)
        .join(" "),
  });
}

/**
 * Returns the market orders that would close the positions of a scope, as a sentence.
 * @param {string} scope
 */
async function flattenPlan(scope) {
  const { body, failure } = await getOnce(`api/v1/kill-switches/${segment(scope)}/flatten-plan`);
  if (failure) return `The orders cannot be listed: ${printable(failure.message)}.`;

  /** @type {FlattenPlan} */
  const { orders, left, warnings = [] } = body;
  const sent = orders.map((order) => printable(`${order.side} ${order.quantity} ${positionName(order)} on ${order.account}`));
  return `It sends: ${[sent.join(", ") || "no order", ...left.map(leftOpen), ...warnings.map(printable)].join("; ")}.`;
}

/** @param {LeftPosition} position */
export function leftOpen(position) {
  return printable(`${position.quantity} ${positionName(position)} on ${position.account} stay open: ${position.cause}`);
}

/** @param {string} scope */
export function releaseKillSwitch(scope) {
  confirm({
    title: "Release the kill switch",
    verb: "Release",
    effect: () => `Bots can send orders for ${named(scope)} at once, unless something else stops them.`,
    request: () => [`kill-switches/${segment(scope)}/release`],
    done: () => `The kill switch of ${scope} is released.`,
  });
}

/**
 * @param {string} [scope]
 * @param {string} [chosen]
 */
export function setMode(scope, chosen) {
  const options = Object.keys(MODES).map((mode) => h("option", { selected: mode === chosen }, mode));
  confirm({
    title: "Trading mode",
    verb: "Set mode",
    fields: [scopeField(scope), h("label", {}, "Mode", h("select", { name: "mode" }, options))],
    effect: ({ scope, mode }) => MODES[mode].replace("SCOPE", () => named(scope)),
    request: ({ scope, mode }) => [`modes/${segment(scope)}/set`, { mode }],
    done: ({ scope, mode }) => `The mode of ${scope} is ${mode}.`,
  });
}

/**
 * @param {string} venue
 * @param {"trip" | "reset"} verb
 */
export function setBreaker(venue, verb) {
  const isTrip = verb === "trip";
  confirm({
    title: `${isTrip ? "Trip" : "Reset"} the circuit breaker`,
    verb: isTrip ? "Trip" : "Reset",
    isUrgent: isTrip,
    effect: () =>
      isTrip
        ? `No more orders go to ${venue}, until an operator resets the breaker. Open orders stay at the exchange.`
        : `Orders go to ${venue} again at once. If the exchange still fails, the breaker opens again.`,
    request: () => [`breakers/${segment(venue)}/${verb}`],
    done: ({ state }) => `The circuit breaker of ${venue} is ${words(state)}.`,
  });
}

/** @param {Order} order */
export function cancelOrder(order) {
  const { order_id, side, quantity, venue, flags } = order;
  const isCover = flags.includes("protective_stop");
  const warning = "Warning: this order protects its position. Without it, nothing limits the loss until the bot places another stop. ";
  confirm({
    title: `Cancel order ${order_id}`,
    verb: isCover ? "Cancel the stop" : "Cancel the order",
    effect: () => `${isCover ? warning : ""}${printable(`${side} ${quantity} ${positionName(order)}`)} is canceled at ${venue}. It can still be filled until the exchange confirms that.`,
    request: () => [`orders/${order_id}/force-cancel`],
    done: () => `The cluster is canceling order ${order_id}. The list of orders shows when the exchange has confirmed it.`,
  });
}

/** @param {Order} order */
export function resolveOrder({ order_id, client_order_id, venue }) {
  confirm({
    title: `Resolve order ${order_id}`,
    verb: "Resolve",
    effect: () =>
      `Settles the order on your word, and books executed quantity whose fills are missing. Nothing is sent to the exchange. ` +
      `First look up ${client_order_id} at ${venue}: if it is still open there, it can be filled beyond your limits.`,
    request: () => [`orders/${order_id}/resolve`],
    done: ({ status }) => `Order ${order_id} is resolved: ${status}.`,
  });
}

/** @param {Lease} lease */
export function handOver({ name, holder }) {
  confirm({
    title: `Hand over ${printable(name)}`,
    verb: "Hand over",
    effect: () => `${printable(holder)} stops, saves its state and releases the lease. A standby then starts; open orders stay at the exchange.`,
    request: () => [`leases/${segment(name)}/hand-over`],
    done: ({ holder }) => `${printable(holder)} was asked to give way.`,
  });
}

/** @param {Member} node */
export function transferLeadership({ id, name }) {
  confirm({
    title: "Transfer leadership",
    verb: "Transfer",
    isOnce: true,
    effect: () => `${name} becomes the leader. Leases stay; gateway accounts take no orders until it has compared them with their exchanges.`,
    request: () => ["leader/transfer", { to: id }],
    done: () => `${name} leads.`,
  });
}

/**
 * @param {Member} node
 * @param {"drain" | "undrain"} verb
 */
export function drain({ id, name }, verb) {
  const isDrain = verb === "drain";
  confirm({
    title: isDrain ? `Drain ${name}` : `End the drain of ${name}`,
    verb: isDrain ? "Drain" : "End the drain",
    isOnce: true,
    effect: () =>
      isDrain
        ? `${name} reports not ready, so that load balancers move its clients, and gives up leadership. It still votes.`
        : `${name} reports ready again, and can lead.`,
    request: () => [`members/${id}/${verb}`],
    done: ({ done }) => `${name} is ${done}.`,
  });
}

/**
 * Returns the field for a scope. It takes any text, so that it works while the desk cannot be read.
 * @param {string} [scope] By default the widest one of the user.
 */
function scopeField(scope) {
  const { user } = login().body ?? {};
  const isLimited = user && user.role !== "admin" && !user.all_accounts;
  const { venues = {}, accounts = {}, strategies = {} } = desk().body?.configuration ?? {};
  const kinds = Object.entries({ venue: venues, account: accounts, strategy: strategies });
  const known = ["all", ...kinds.flatMap(([kind, records]) => Object.keys(records).map((name) => `${kind}:${name}`))];
  const value = scope ?? (isLimited && user.accounts.length > 0 ? `account:${user.accounts[0]}` : "all");
  const pattern = "\\s*(all|(venue|account|strategy|trader|symbol):\\S+)\\s*";
  const hint = "all, venue:NAME, account:NAME, strategy:NAME, trader:NAME or symbol:NAME";
  return h(
    "div",
    {},
    h("label", {}, "Scope", h("input", { name: "scope", value, list: "scopes", required: true, pattern, title: hint, autocomplete: "off", autocapitalize: "off" })),
    h("small.faint", {}, hint),
    h("datalist", { id: "scopes" }, known.map((value) => h("option", { value }))),
  );
}

/** @param {string} scope */
function named(scope) {
  return scope === "all" ? "the whole desk" : scope.replace(":", " ");
}
