// Positions: findings with both sides, positions with their profit, the use of limits, and balances.

/** @import {Answer} from "../api.js" */
/** @import {Balance, Finding, Position} from "../types.js" */

import { desk, get, symbolOf } from "../api.js";
import { h } from "../dom.js";
import { NONE, difference } from "../format.js";
import { badge, bar, filters, moment, panel, table } from "../parts.js";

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
  return [
    filters("positions", query, [["account", "Account", Object.keys(accounts)], ["strategy", "Strategy", Object.keys(strategies)], ["symbol", "Symbol"]]),
    Boolean(found.body?.length) && panel("Findings", found, findings),
    panel("Positions", held, quantities),
    h("div.columns", {}, panel("Limits", held, limits), panel("Balances", compared, balances)),
  ];
}

/** @param {Finding[]} rows */
function findings(rows) {
  return table(
    rows,
    ({ id }) => id,
    [
      ["Account", ({ account }) => account],
      ["Asset", ({ asset }) => asset],
      ["Log expects", ({ expected }) => expected, "decimal"],
      ["Exchange has", ({ actual }) => actual, "decimal"],
      ["Difference", ({ expected, actual }) => difference(actual, expected), "decimal"],
      ["Since (UTC)", ({ since }) => moment(since)],
      ["Effect", ({ effect }) => badge(effect === "warn" ? "warn" : "bad", effect)],
      ["Next step", ({ id }) => `check it at the exchange, then: tenure reconcile accept ${id} --reason WHY`, "prose"],
    ],
    "",
  );
}

/** @param {Position[]} rows */
function quantities(rows) {
  return table(
    rows,
    ({ account, strategy, symbol }) => `${account} ${strategy} ${symbol}`,
    [
      ["Account", ({ account }) => account],
      ["Symbol", ({ symbol }) => symbol],
      ["Strategy", ({ strategy }) => strategy ?? h("strong", {}, "whole account")],
      ["Position", ({ quantity }) => quantity, "decimal"],
      ["Open to buy", ({ open_buy }) => open_buy, "decimal"],
      ["Open to sell", ({ open_sell }) => open_sell, "decimal"],
      ["Cost", ({ cost }) => cost, "decimal"],
      ["Price", ({ price }) => price, "decimal"],
      ["Profit", ({ profit }) => profit, "decimal"],
    ],
    "No position matches.",
  );
}

/**
 * Lists each limit once, the fullest first. The API repeats a limit in every position that it covers.
 * @param {Position[]} rows
 */
function limits(rows) {
  const usages = rows.flatMap(({ account, strategy, symbol, limits }) =>
    limits.map((usage) => {
      const owner = usage.scope.startsWith("account") ? `account ${account}` : `strategy ${strategy}`;
      const isOfSymbol = usage.scope.endsWith("symbol") || usage.limit === "position_max";
      const of = isOfSymbol ? `${owner}, ${symbol}` : owner;
      return { ...usage, of, key: `${of} ${usage.scope} ${usage.limit} ${usage.used}` };
    }),
  );
  return table(
    [...new Map(usages.map((usage) => [usage.key, usage])).values()].sort((one, other) => other.share - one.share),
    ({ of, limit }) => `${of} ${limit}`,
    [
      ["Scope", ({ of }) => of],
      ["Limit", ({ limit }) => limit, "code"],
      ["Use", ({ share }) => h("span.usage", {}, bar(share), `${Math.floor(share * 100)} %`)],
      ["Used", ({ used }) => used, "decimal"],
      ["Allowed", ({ allowed }) => allowed, "decimal"],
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
      ["Account", ({ account }) => account],
      ["Asset", ({ asset }) => asset],
      ["Log expects", ({ expected }) => expected, "decimal"],
      ["Exchange has", ({ actual }) => actual, "decimal"],
      ["State", ({ state }) => badge(state === "agrees" ? "good" : state === "finding" ? "bad" : "idle", state || NONE)],
    ],
    "No balance is known. Only gateway accounts and watched accounts have them.",
  );
}
