// The top of the overview: today's profit, the exposure against its limits, and the strategies with their bots.

/** @import {Answer} from "../api.js" */
/** @import {Child} from "../dom.js" */
/** @import {Tone} from "../parts.js" */
/** @import {Cluster, Figures, LimitUse, Overview, StrategyOverview} from "../types.js" */

import { amount, byAsset, profit } from "../amounts.js";
import { cluster, isStale, lacksPrices } from "../api.js";
import { signOf } from "../decimal.js";
import { h } from "../dom.js";
import { NONE, counted, percent, printable, words } from "../format.js";
import { ROWS_FIRST, address, badge, bar, facts, label, oldPrice, panel, table } from "../parts.js";

/** @type {Record<string, string>} */
const LIMIT_NAMES = { position_max: "Position", open_orders_max: "Open orders", daily_notional_max: "Daily notional", daily_loss_max: "Daily loss" };

/** The fullest limits that are shown. The view of positions has all. */
const LIMITS_SHOWN_MAX = 4;

/** The standbys, and the accounts, that the row of a strategy names. */
const NAMES_MAX = 3;

/** @param {Answer<Overview>} answer */
export function today(answer) {
  const since = answer.body?.day_began_at && h("span.faint", {}, `since ${answer.body.day_began_at.slice(11, 16)} UTC, after fees`);
  const all = h("a", { href: address("positions") }, "Positions and limits");
  const isKnown = !isStale(answer) && !isStale(cluster()) && cluster().body?.quorum === true;
  return [
    h("div.today", {}, panel("Profit today", answer, profits, since), panel("Exposure and limits", answer, exposure, all)),
    panel("Strategies", answer, (body) => strategies(body, isKnown)),
  ];
}

/**
 * Returns one of the figures of some accounts, by default of all, with a line for each asset. It is marked while a price is old.
 * @param {Figures[]} figures
 * @param {"profit_today" | "profit_total" | "exposure" | "exposure_without_stop"} field
 * @param {string[]} [accounts]
 */
export function figure(figures, field, accounts) {
  const shown = byAsset(figures.map((one) => [one.asset, one[field]]), field.startsWith("exposure") ? amount : profit);
  return figures.some((one) => hasOldPrice(one, accounts)) ? oldPrice(shown) : shown;
}

/**
 * @param {Figures} figures
 * @param {string[]} [accounts]
 */
function hasOldPrice({ outdated, positions }, accounts) {
  return outdated || (positions > 0 && lacksPrices(accounts));
}

/** @param {Overview} overview */
function profits({ totals }) {
  if (totals.length === 0) return headline(totals, "profit_today", "Nothing was traded yet.");
  const unpriced = totals.reduce((count, figures) => count + figures.unpriced, 0);
  const doubts = [unpriced > 0 && `${counted(unpriced, "position")} without a price`, totals.some((one) => hasOldPrice(one)) && "a price is not current"];
  const note = ["realised and unrealised", doubts.map((doubt) => doubt && h("div.age", {}, doubt))];
  return [headline(totals, "profit_today", note), facts([["Since the first trade", figure(totals, "profit_total")]])];
}

/**
 * Returns the large figures of the desk.
 * @param {Figures[]} totals
 * @param {"profit_today" | "exposure"} field
 * @param {Child} note
 */
function headline(totals, field, note) {
  return h(
    "div.headline",
    {},
    totals.length === 0 && h("div.idle", {}, NONE),
    totals.map((figures) => h("div", {}, figure([figures], field))),
    h("footer.faint", {}, note),
  );
}

/** @param {Overview} overview */
function exposure({ totals, accounts, strategies }) {
  const limits = [
    ...strategies.flatMap(({ strategy, limits }) => limits.map((limit) => ({ ...limit, owner: strategy }))),
    ...accounts.flatMap(({ account, limits }) => limits.map((limit) => ({ ...limit, owner: `account ${account}` }))),
  ];
  const fullest = limits.sort((one, other) => other.share - one.share).slice(0, LIMITS_SHOWN_MAX);
  const positions = totals.reduce((count, figures) => count + figures.positions, 0);
  return h(
    "div.exposure",
    {},
    headline(totals, "exposure", positions === 0 ? "No position is open." : [`in ${counted(positions, "open position")}`, withoutStop(totals)]),
    fullest.length === 0 ? h("p.faint", {}, "No limit on positions, open orders or the day is set.") : h("ul.meters", {}, fullest.map(meter)),
  );
}

/**
 * Returns the line with the exposure whose loss no stop limits. It is left out while a position has no price.
 * @param {Figures[]} totals
 */
function withoutStop(totals) {
  if (totals.some(({ exposure_without_stop }) => exposure_without_stop === null)) return null;
  const bare = totals.filter(({ exposure_without_stop }) => signOf(exposure_without_stop ?? "0") > 0);
  return bare.length === 0 ? h("div", {}, "all of it has a stop") : h("div.age", {}, figure(bare, "exposure_without_stop"), " without a stop");
}

/** @param {LimitUse & {owner: string}} limit */
function meter(limit) {
  const { owner, used, allowed, asset, share } = limit;
  return h(
    "li",
    {},
    h("div", {}, h("span", {}, h("strong", {}, nameOf(limit)), " ", h("span.faint", { title: owner }, owner)), h("strong", {}, percent(share))),
    bar(share),
    h("span.faint", {}, amount(used, asset), " of ", amount(allowed, asset)),
  );
}

/** @param {LimitUse} limit */
function nameOf({ limit, symbol, position_side }) {
  return [LIMIT_NAMES[limit] ?? words(limit), symbol, position_side].filter(Boolean).join(" ");
}

/**
 * @param {Overview} overview
 * @param {boolean} isKnown
 */
function strategies({ strategies }, isKnown) {
  const verdicts = cluster().body?.verdicts ?? [];
  const rows = strategies.map((strategy) => ({ ...strategy, state: stateOf(strategy, verdicts) }));
  const urgency = (/** @type {typeof rows[0]} */ { state: [tone] }) => ["bad", "warn", "good", "idle"].indexOf(tone);
  return table(
    rows.sort((one, other) => urgency(one) - urgency(other)),
    ({ strategy }) => strategy,
    [
      ["Strategy", ({ strategy }) => h("a", { href: address("orders", { strategy }) }, label(strategy))],
      ["State", ({ state }) => (isKnown ? badge(...state) : badge("idle", "unknown"))],
      ["Active bot", ({ lease }) => label(lease?.holder ?? null), "prose"],
      ["Standbys", standbys, "prose"],
      ["Accounts", ({ accounts }) => label(named(accounts)), "prose"],
      ["Profit today", ({ figures, accounts }) => figure(figures, "profit_today", accounts), "number"],
      ["Exposure", ({ figures, accounts }) => figure(figures, "exposure", accounts), "number"],
      ["Without a stop", ({ figures, accounts }) => figure(figures, "exposure_without_stop", accounts), "number"],
      ["Fullest limit", ({ limits: [limit] }) => (limit ? h("span.usage", { title: nameOf(limit) }, bar(limit.share), percent(limit.share)) : NONE)],
    ],
    "The desk has no strategy. To add one with its bot, run tenure setup bot.",
    ROWS_FIRST,
  );
}

/**
 * @param {StrategyOverview} strategy
 * @param {Cluster["verdicts"]} verdicts
 * @returns {[Tone, string]}
 */
function stateOf({ strategy, accounts, lease, standbys_min, figures }, verdicts) {
  // A strategy without a bot needs attention only if it should have one, or has left a position.
  if (lease && !lease.holder) return [standbys_min || figures.some(({ positions }) => positions > 0) ? "warn" : "idle", "no bot"];

  const own = verdicts.filter(({ account }) => accounts.includes(account));
  const obstacles = own.map((verdict) => verdict.obstacles.filter((obstacle) => [null, strategy].includes(obstacle.strategy)));
  const isStopped = obstacles.every((found) => found.some(({ stops, symbols, trader }) => stops && symbols.length === 0 && !trader));
  if (own.length > 0 && isStopped) return ["bad", "stopped"];
  if (obstacles.flat().length > 0) return ["warn", "limited"];

  // The viewer has no right to the lease.
  return lease ? ["good", "active"] : ["idle", "bot not visible"];
}

/** @param {StrategyOverview} strategy */
function standbys({ lease, standbys_min }) {
  if (!lease) return NONE;
  const holders = (lease.standbys ?? []).filter(({ unfit }) => !unfit).map(({ holder }) => holder);
  const missing = (standbys_min ?? 0) - holders.length;
  if (missing <= 0) return named(holders);
  return [holders.length > 0 && `${named(holders)} `, badge("warn", `${missing} missing`)];
}

/** @param {string[]} names */
function named(names) {
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : "";
  return names.slice(0, NAMES_MAX).map(printable).join(", ") + more || NONE;
}
