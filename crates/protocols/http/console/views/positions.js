// Positions: findings with both sides, positions with their profit, margins of futures, the use of limits, and balances.

/** @import {Answer} from "../api.js" */
/** @import {Child} from "../dom.js" */
/** @import {AccountMargin, Balance, Desk, Finding, Position} from "../types.js" */

import { amount, averagePrice, byAsset, exact, instrumentOf, price, profit, totals } from "../amounts.js";
import { desk, get, lacksPrices, symbolOf } from "../api.js";
import { difference, signOf } from "../decimal.js";
import { h } from "../dom.js";
import { NONE, percent, positionName, printable } from "../format.js";
import { badge, bar, facts, filters, label, moment, oldPrice, panel, table } from "../parts.js";

/** These lists have no pages, and a large desk has thousands of rows. */
const POLL_MS = 2000;

/** @param {URLSearchParams} query */
export function positions(query) {
  const { accounts = {}, strategies = {} } = desk().body?.configuration ?? {};
  const account = query.get("account");
  /** @type {[Answer<Position[]>, Answer<Balance[]>, Answer<Finding[]>]} */
  const [held, compared, found] = [
    get("api/v1/positions", { account, strategy: query.get("strategy"), symbol: symbolOf(query.get("symbol")) }, POLL_MS),
    get("api/v1/balances", { account }, POLL_MS),
    get("api/v1/findings", { account }, POLL_MS),
  ];
  /** @type {Answer<AccountMargin[]> | false} */
  const margins = Object.values(accounts).some(({ position_mode }) => position_mode) && get("api/v1/margins", { account }, POLL_MS);
  return [
    filters("positions", query, [["account", "Account", Object.keys(accounts)], ["strategy", "Strategy", Object.keys(strategies)], ["symbol", "Symbol"]]),
    Boolean(found.body?.length) && panel("Findings", found, findings),
    panel("Positions", held, (rows) => [sums(rows), quantities(rows)], h("span.faint", {}, "since the first trade")),
    margins && [panel("Futures", held, (rows) => futures(rows, accounts)), panel("Margin", margins, accountMargins)],
    h("div.columns", {}, panel("Limits", held, limits), panel("Balances", compared, (rows) => [balances(rows), holdings(rows)])),
  ];
}

/** @param {Finding[]} rows */
function findings(rows) {
  return table(
    rows,
    ({ id }) => id,
    [
      ["Account", ({ account }) => label(account)],
      ["Asset", (row) => printable(row.symbol ? `${positionName(row)}: ${row.kind}` : row.asset)],
      ["Log expects", ({ expected, asset }) => exact(expected || null, asset), "number"],
      ["Exchange has", ({ actual, asset }) => exact(actual || null, asset), "number"],
      ["Difference", ({ expected, actual, asset }) => (actual ? profit(difference(actual, expected), asset) : NONE), "number"],
      ["Since (UTC)", ({ since }) => moment(since)],
      ["Effect", ({ effect }) => badge(effect === "warn" ? "warn" : "bad", effect)],
      ["Next step", ({ id }) => `check it at the exchange, then: tenure reconcile accept ${id} --reason WHY`, "prose"],
    ],
    "",
  );
}

/**
 * Returns the totals of the positions in each quote asset.
 * @param {Position[]} rows
 */
function sums(rows) {
  // The row of a whole account includes those of its strategies. A list of one strategy has no such rows.
  const whole = rows.filter(({ strategy }) => strategy === null);
  const counted = whole.length > 0 ? whole : rows;

  // A symbol whose assets are unknown has a total of its own. A position that is flat needs no price.
  const total = (/** @type {"cost" | "profit"} */ field) =>
    totals(counted.map((row) => [instrumentOf(row).quote ?? row.symbol, row[field] ?? (signOf(row.quantity) === 0 ? "0" : null)]));
  const totalProfit = byAsset(total("profit"), profit);
  const isOld = counted.some((row) => signOf(row.quantity) !== 0 && lacksPrices([row.account]));
  return rows.length > 0 && facts([["Total profit", isOld ? oldPrice(totalProfit) : totalProfit], ["Total cost", byAsset(total("cost"))]]);
}

/** @param {Position[]} rows */
function quantities(rows) {
  const priced = (/** @type {Position} */ row, /** @type {Child} */ figure) => (signOf(row.quantity) !== 0 && lacksPrices([row.account]) ? oldPrice(figure) : figure);
  return table(
    rows,
    (row) => `${row.account} ${row.strategy} ${positionName(row)}`,
    [
      ["Account", ({ account }) => label(account)],
      ["Symbol", (row) => label(positionName(row))],
      ["Strategy", ({ strategy }) => (strategy ? label(strategy) : h("strong", {}, "whole account"))],
      ["Position", (row) => amount(row.quantity, instrumentOf(row).base), "number"],
      ["Open to buy", (row) => amount(row.open_buy, instrumentOf(row).base), "number"],
      ["Open to sell", (row) => amount(row.open_sell, instrumentOf(row).base), "number"],
      ["Cost", (row) => amount(row.cost, instrumentOf(row).quote), "number"],
      ["Entry price", (row) => averagePrice(row.entry_price, instrumentOf(row)), "number"],
      ["Price", (row) => priced(row, price(row.price, instrumentOf(row))), "number"],
      ["Profit", (row) => priced(row, profit(row.profit, instrumentOf(row).quote)), "number"],
      ["Covered", (row) => amount(row.covered_quantity, instrumentOf(row).base), "number"],
      ["Stop", (row) => price(row.stop_price, instrumentOf(row)), "number"],
      ["Stop by", (row) => row.covered_by.join(", ")],
    ],
    "No position matches.",
  );
}

/**
 * Lists each futures position once, the nearest to its liquidation first.
 * @param {Position[]} rows
 * @param {Desk["accounts"]} accounts
 */
function futures(rows, accounts) {
  const key = (/** @type {Position} */ row) => `${row.account} ${positionName(row)}`;
  const bps = (/** @type {Position} */ { margin }) => margin?.liquidation_distance_bps ?? Number.MAX_VALUE;
  const distance = (/** @type {Position} */ row) => {
    if (!row.margin?.liquidation_price) return NONE;
    const isNear = bps(row) < (accounts[row.account]?.liquidation_distance_min_bps ?? 0);
    return badge(isNear ? "bad" : "good", `${(bps(row) / 100).toFixed(2)} %`);
  };

  // The first row of a position is that of the whole account, unless a filter hides it.
  const first = rows.filter((row, index) => row.funding !== null && (index === 0 || key(rows[index - 1]) !== key(row)));
  return table(
    first.sort((one, other) => bps(one) - bps(other)),
    key,
    [
      ["Account", ({ account }) => label(account)],
      ["Symbol", (row) => label(positionName(row))],
      ["Entry price", (row) => averagePrice(row.margin?.entry_price, instrumentOf(row)), "number"],
      ["Mark price", (row) => averagePrice(row.margin?.mark_price, instrumentOf(row)), "number"],
      ["Liquidation price", (row) => averagePrice(row.margin?.liquidation_price, instrumentOf(row)), "number"],
      ["Distance", distance],
      ["Leverage", ({ margin }) => (margin ? `${margin.leverage}× ${margin.margin_type}` : NONE)],
      ["Margin", (row) => amount(row.margin?.margin, instrumentOf(row).quote), "number"],
      ["Funding", (row) => profit(row.funding, instrumentOf(row).quote), "number"],
    ],
    "No futures position matches.",
  );
}

/** @param {AccountMargin[]} rows */
function accountMargins(rows) {
  return table(
    rows,
    ({ account, asset }) => `${account} ${asset}`,
    [
      ["Account", ({ account }) => label(account)],
      ["Margin balance", ({ margin_balance, asset }) => amount(margin_balance, asset), "number"],
      ["Maintenance margin", ({ maintenance_margin, asset }) => amount(maintenance_margin, asset), "number"],
      ["Available", ({ available, asset }) => amount(available, asset), "number"],
      ["As of (UTC)", ({ at }) => moment(at)],
    ],
    "No margin is known.",
  );
}

/**
 * Lists each limit once, the fullest first. The API repeats a limit in every position that it covers.
 * @param {Position[]} rows
 */
function limits(rows) {
  const usages = rows.flatMap(({ account, strategy, symbol, position_side, limits }) =>
    limits.map((usage) => {
      const owner = usage.scope.startsWith("account") ? `account ${account}` : `strategy ${strategy}`;
      const isOfSymbol = usage.scope.endsWith("symbol") || usage.limit === "position_max";
      const name = usage.limit === "position_max" ? positionName({ symbol, position_side }) : symbol;
      const of = isOfSymbol ? `${owner}, ${name}` : owner;
      const { base, quote } = instrumentOf({ account, symbol });
      const asset = { position_max: base, daily_notional_max: quote, daily_loss_max: quote }[usage.limit];
      return { ...usage, of, asset, key: `${of} ${usage.scope} ${usage.limit} ${usage.used} ${asset}` };
    }),
  );
  return table(
    [...new Map(usages.map((usage) => [usage.key, usage])).values()].sort((one, other) => other.share - one.share),
    ({ of, limit }) => `${of} ${limit}`,
    [
      ["Scope", ({ of }) => of, "prose"],
      ["Limit", ({ limit }) => limit, "code"],
      ["Use", ({ share }) => h("span.usage", {}, bar(share), percent(share))],
      ["Used", ({ used, asset }) => amount(used, asset), "number"],
      ["Allowed", ({ allowed, asset }) => amount(allowed, asset), "number"],
    ],
    "No limit covers these positions.",
  );
}

/** @param {Balance[]} rows */
function balances(rows) {
  return table(
    [...rows].sort((one, other) => Number(other.state === "finding") - Number(one.state === "finding")),
    ({ account, asset }) => `${account} ${asset}`,
    [
      ["Account", ({ account }) => label(account)],
      ["Asset", ({ asset }) => printable(asset)],
      ["Log expects", ({ expected, asset }) => amount(expected, asset), "number"],
      ["Exchange has", ({ actual, asset }) => amount(actual, asset), "number"],
      ["State", ({ state }) => badge(state === "agrees" ? "good" : state === "finding" ? "bad" : "idle", state || NONE)],
    ],
    "No balance is known. Only gateway accounts and watched accounts have them.",
  );
}

/**
 * Returns the total of each asset at the exchanges, if there are several accounts.
 * @param {Balance[]} rows
 */
function holdings(rows) {
  if (rows.every(({ account }) => account === rows[0].account)) return null;
  return facts(totals(rows.map(({ asset, actual }) => [asset, actual])).map(([asset, total]) => [`Total ${printable(asset)}`, amount(total, asset)]));
}
