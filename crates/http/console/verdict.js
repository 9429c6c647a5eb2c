// Decides whether an account can trade, from the state of the cluster. The limits of single orders are not part of it.

/** @import {Cluster, Desk} from "./types.js" */

import { printable, words } from "./format.js";

/** @typedef {{isTotal: boolean, why: string, next: string}} Obstacle A total one stops every new order of the account. */

const SYMBOLS_NAMED_MAX = 5;

/**
 * Returns all that keeps an account from trading, the total obstacles first.
 * @param {Cluster} cluster
 * @param {Desk | undefined} desk
 * @param {string} account
 * @returns {Obstacle[]}
 */
export function obstacles(cluster, desk, account) {
  if (!cluster.quorum) return [{ isTotal: true, why: "the cluster has no quorum", next: "start the nodes that are down" }];
  const found = [...switches(cluster, desk, account), ...closures(cluster, account)];
  const voters = cluster.nodes.filter(({ voter }) => voter);
  if (2 * voters.filter(({ reachable, disk_low }) => reachable && !disk_low).length <= voters.length && voters.some((it) => it.disk_low)) {
    found.push({ isTotal: true, why: "no majority of the nodes has free disk space", next: "free disk space" });
  }
  if (desk && strategiesOf(desk, account).length === 0) {
    found.push({ isTotal: true, why: "no strategy has this account", next: "add one to the desk file" });
  }
  const breaker = cluster.breakers.find(({ venue }) => venue === desk?.accounts[account]?.venue);
  if (breaker) {
    const why = `the circuit breaker of ${breaker.venue} is ${words(breaker.state)}${because(breaker.reason)}`;
    const isManual = ["forced_open", "authentication_failed"].includes(breaker.state);
    found.push({ isTotal: breaker.state !== "half_open", why, next: isManual ? "reset the breaker" : "wait: it closes by itself" });
  }
  for (const { asset, effect } of cluster.findings.filter((it) => it.account === account && it.effect !== "warn")) {
    // The closure of a gateway account names this finding already.
    if (effect === "cancel-only" && cluster.accounts.some((it) => it.account === account)) continue;
    found.push({ isTotal: effect === "cancel-only", why: `${effect}: the balance of ${asset} differs`, next: "settle the finding" });
  }
  // The leader reports a loss limit only as text, which names the account or the strategy.
  const subjects = [`account ${account} `, ...strategiesOf(desk, account).map((strategy) => `strategy ${strategy} `)];
  for (const { code, what, next } of cluster.problems) {
    if (code === "loss_limit_reached" && subjects.some((it) => what.includes(it))) found.push({ isTotal: false, why: what, next });
  }
  return found.sort((one, other) => Number(other.isTotal) - Number(one.isTotal));
}

/**
 * @param {Cluster} cluster
 * @param {Desk | undefined} desk
 * @param {string} account
 * @returns {Obstacle[]}
 */
function switches({ kill_switches, modes }, desk, account) {
  const venue = desk?.accounts[account]?.venue ?? "";
  const whole = ["all", `venue:${venue}`, `account:${account}`];
  const listed = desk?.venues[venue]?.symbols ?? {};
  const strategies = strategiesOf(desk, account).map((name) => {
    const own = desk?.strategies[name].symbols ?? [];
    return { scope: `strategy:${name}`, symbols: own.length ? own.filter((it) => Object.hasOwn(listed, it)) : null };
  });
  const isTraded = (/** @type {string} */ symbol) => Object.hasOwn(listed, symbol) && strategies.some(({ symbols }) => symbols?.includes(symbol) ?? true);
  const applies = (/** @type {{scope: string}} */ { scope }) =>
    whole.includes(scope) ||
    strategies.some((it) => it.scope === scope) ||
    scope.startsWith("trader:") ||
    (scope.startsWith("symbol:") && isTraded(scope.slice("symbol:".length)));
  const stopped = new Set([...kill_switches, ...modes.filter(({ mode }) => mode !== "reduce-only")].map(({ scope }) => scope));
  const hasNothingLeft = () =>
    strategies.every(({ scope, symbols }) => stopped.has(scope) || (symbols ?? Object.keys(listed)).every((it) => stopped.has(`symbol:${it}`)));
  const isExhausted = stopped.size > 0 && strategies.length > 0 && hasNothingLeft();
  const isTotal = (/** @type {string} */ scope) => whole.includes(scope) || (isExhausted && !scope.startsWith("trader:"));
  return [
    ...kill_switches.filter(applies).map(({ scope, reason }) => ({
      isTotal: isTotal(scope),
      why: `the kill switch of ${scope} is engaged${because(reason)}`,
      next: "release the kill switch",
    })),
    ...modes.filter(applies).map(({ scope, mode, reason }) => ({
      isTotal: isTotal(scope) && mode !== "reduce-only",
      why: `the mode of ${scope} is ${mode}${because(reason)}`,
      next: "set the mode to normal",
    })),
  ];
}

/**
 * @param {Cluster} cluster
 * @param {string} account
 * @returns {Obstacle[]}
 */
function closures(cluster, account) {
  const { closed, closed_symbols: symbols = [] } = cluster.accounts.find((it) => it.account === account) ?? {};
  if (closed) return [{ isTotal: true, why: closed.cause, next: closed.next }];
  if (symbols.length === 0) return [];
  const named = symbols.slice(0, SYMBOLS_NAMED_MAX).map(({ symbol }) => symbol).join(", ");
  const more = symbols.length > SYMBOLS_NAMED_MAX ? ` and ${symbols.length - SYMBOLS_NAMED_MAX} more` : "";
  return [{ isTotal: false, why: `no orders in ${named}${more}: ${symbols[0].cause}`, next: symbols[0].next }];
}

/**
 * @param {Desk | undefined} desk
 * @param {string} account
 */
function strategiesOf(desk, account) {
  return Object.entries(desk?.strategies ?? {}).flatMap(([name, { accounts }]) => (accounts.includes(account) ? [name] : []));
}

/** @param {string} reason */
function because(reason) {
  return reason ? ` (${printable(reason)})` : "";
}
