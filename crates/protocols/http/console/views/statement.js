// The statement of an account for a trading day: the profit of each strategy, its positions, and what has moved the balances.

/** @import {Answer} from "../api.js" */
/** @import {Statement, StatementBalance, StatementPosition} from "../types.js" */

import { amount, averagePrice, byAsset, exact, instrumentOf, profit, totals } from "../amounts.js";
import { SLOW_POLL_MS, desk, get } from "../api.js";
import { signOf, sum } from "../decimal.js";
import { h } from "../dom.js";
import { NONE, positionName, printable } from "../format.js";
import { badge, facts, filters, label, moment, panel, table } from "../parts.js";

/** @param {URLSearchParams} query */
export function statement(query) {
  const { accounts = {} } = desk().body?.configuration ?? {};
  // A direct account that is not watched has no journal.
  const followed = Object.keys(accounts).filter((name) => accounts[name].mode === "gateway" || accounts[name].watch);
  const chosen = query.has("account") ? [String(query.get("account"))] : followed;

  return [
    filters("statement", query, [["account", "Account", followed], ["day", "Day (YYYY-MM-DD)"]]),
    ...chosen.map((account) => panels(account, query.get("day"))),
    chosen.length === 0 && panel("Statement", desk(), () => h("p.faint", {}, "No gateway or watched account is in sight.")),
  ];
}

/**
 * @param {string} account
 * @param {string | null} day
 */
function panels(account, day) {
  // Each read goes through the history files of the day.
  /** @type {Answer<Statement>} */
  const answer = get("api/v1/statement", { account, day }, SLOW_POLL_MS);
  const name = printable(account);
  return [
    panel(`Profit of ${name}`, answer, (shown) => [period(shown), profits(shown.strategies)]),
    Boolean(answer.body?.strategies.length) && panel(`Positions of ${name}`, answer, positions),
    answer.body && panel(`Balances of ${name}`, answer, (shown) => balances(shown.balances)),
  ];
}

/** @param {Statement} shown */
function period(shown) {
  return facts([
    ["From (UTC)", moment(shown.from)],
    ["To (UTC)", moment(shown.to)],
    ["Verified until (UTC)", moment(shown.verified_until)],
    ["State", shown.final ? badge("good", "final") : badge("idle", "not final")],
    ["Revision", shown.revision],
  ]);
}

/** @param {StatementPosition} row */
function holder({ strategy, source }) {
  return strategy ?? `(${source})`;
}

/**
 * Returns the result of each strategy in each of its quote assets.
 * @param {StatementPosition[]} rows
 */
function profits(rows) {
  const total = (/** @type {string} */ name, /** @type {(row: StatementPosition) => string | null} */ figure) =>
    byAsset(totals(rows.filter((row) => holder(row) === name).map((row) => [row.quote ?? row.symbol, figure(row)])), profit);
  const unrealised = (/** @type {StatementPosition} */ row) => row.unrealized_profit ?? (signOf(row.quantity) === 0 ? "0" : null);
  return table(
    [...new Set(rows.map(holder))],
    (name) => name,
    [
      ["Strategy", (name) => label(name)],
      ["Realised", (name) => total(name, (row) => row.realized_profit), "number"],
      ["Fees", (name) => total(name, (row) => row.fees), "number"],
      ["Funding", (name) => total(name, (row) => row.funding), "number"],
      ["Net", (name) => total(name, (row) => sum([row.realized_profit, row.fees, row.funding])), "number"],
      ["Unrealised", (name) => total(name, unrealised), "number"],
    ],
    "No strategy has traded or held a position in this period.",
  );
}

/** @param {Statement} shown */
function positions({ account, strategies }) {
  const instrument = (/** @type {StatementPosition} */ { symbol }) => instrumentOf({ account, symbol });
  return table(
    strategies,
    (row) => `${holder(row)} ${positionName(row)}`,
    [
      ["Strategy", (row) => label(holder(row))],
      ["Symbol", (row) => printable(positionName(row))],
      ["Position", (row) => exact(row.quantity, instrument(row).base), "number"],
      ["Average price", (row) => averagePrice(row.average_price, instrument(row)), "number"],
      ["Closing price", (row) => averagePrice(row.closing_price, instrument(row)), "number"],
      ["Fees in other assets", (row) => byAsset(row.other_fees.map((fee) => [fee.asset, fee.amount])), "number"],
    ],
    "",
  );
}

/** @param {StatementBalance[]} rows */
function balances(rows) {
  const moved = (/** @type {"trades" | "fees" | "funding" | "transfers" | "suspense" | "assignments"} */ kind) =>
    (/** @type {StatementBalance} */ row) => (signOf(row[kind]) === 0 ? NONE : amount(row[kind], row.asset));
  return table(
    rows,
    ({ asset }) => asset,
    [
      ["Asset", ({ asset }) => printable(asset)],
      ["Opening", ({ opening, asset }) => amount(opening, asset), "number"],
      ["Trades", moved("trades"), "number"],
      ["Fees", moved("fees"), "number"],
      ["Funding", moved("funding"), "number"],
      ["Transfers", moved("transfers"), "number"],
      ["Suspense", moved("suspense"), "number"],
      ["Assignments", moved("assignments"), "number"],
      ["Closing", ({ closing, asset }) => amount(closing, asset), "number"],
    ],
    "The journal has no balances in this period.",
  );
}
