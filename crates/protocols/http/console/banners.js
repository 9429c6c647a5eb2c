// The banners above every view: stopped trading with its cause, a silent node, and changes that are not confirmed.

/** @import {Answer} from "./api.js" */
/** @import {Child} from "./dom.js" */
/** @import {Availability, Cluster, Obstacle} from "./types.js" */

import { NO_ANSWER, get, hasNoDesk, isStale, redraw } from "./api.js";
import { unconfirmed } from "./dialog.js";
import { h } from "./dom.js";
import { age, counted, printable } from "./format.js";
import { address } from "./parts.js";

/** The causes that get a banner, and the accounts that one names. The overview has all. */
const CAUSES_MAX = 2;
const ACCOUNTS_NAMED_MAX = 2;

/** The effects of an obstacle on its account, the worst first. */
const EFFECTS = [["bad", "stopped"], ["bad", "partly stopped"], ["warn", "limited"]];

/** @param {Answer<Cluster>} state */
export function banners(state) {
  const { body } = state;
  const current = () => {
    if (!body || isStale(state)) return silence(state);
    return body.quorum ? stops(body) : lostQuorum(state);
  };
  return h("div.banners", {}, current(), unconfirmedChanges(state));
}

/** @param {Answer<Cluster>} state */
function silence(state) {
  const { body, failure, atMs, node } = state;
  if (!body && !failure) return null;
  const name = body?.nodes.find(({ id }) => id === node)?.name ?? "This node";
  const what = failure && failure !== NO_ANSWER ? `${name} refuses requests: ${printable(failure.message)}.` : `${name} does not answer.`;
  return banner("bad", what, body && `Everything here is ${age(atMs)} old. `, others(state));
}

/** @param {Answer<Cluster>} state */
function lostQuorum(state) {
  const isNew = state.body?.problems.some(({ code }) => code === "not_initialized");
  if (isNew) {
    const [init, restore] = ["tenure init", "tenure backup restore DIR"].map((command) => h("code", {}, command));
    return banner("bad", "The cluster is not initialised.", "Run ", init, "; or, to replace a lost cluster, ", restore, ".");
  }

  /** @type {Answer<Availability>} */
  const { body } = get("api/v1/availability");
  const since = body?.unknown.find(({ cause }) => cause === "unconfirmed")?.at;
  const known = since ? `as of its last log entry, ${age(Date.parse(since))} ago` : "which may be outdated";
  const [title, orders] = hasNoDesk() ? ["Leases are down", ""] : ["Trading is stopped", " and no order is accepted"];
  const details = `No lease can be renewed${orders}. This is what the node knows, ${known}. `;
  return banner("bad", `${title}: no quorum.`, details, others(state));
}

/**
 * Returns a banner for each cause that keeps accounts from trading. An account has one cause: its worst obstacle.
 * @param {Cluster} state
 */
function stops({ verdicts }) {
  /** @type {Map<string, {cause: Obstacle, effect: number, accounts: string[]}>} */
  const groups = new Map();
  for (const { account, state, obstacles } of verdicts.filter(({ obstacles }) => obstacles.length > 0)) {
    const cause = causeOf(obstacles);
    const effect = state === "stopped" ? 0 : cause.stops ? 1 : 2;
    const group = groups.get(`${effect} ${cause.what}`) ?? { cause, effect, accounts: [] };
    group.accounts.push(account);
    groups.set(`${effect} ${cause.what}`, group);
  }

  const worst = [...groups.values()].sort((one, other) => one.effect - other.effect || other.accounts.length - one.accounts.length);
  const omitted = worst.slice(CAUSES_MAX).flatMap(({ accounts }) => accounts).length;
  return worst.slice(0, CAUSES_MAX).map(({ cause, effect, accounts }, index) => {
    const [tone, word] = EFFECTS[effect];
    const more = accounts.length > ACCOUNTS_NAMED_MAX ? ` and ${accounts.length - ACCOUNTS_NAMED_MAX} more` : "";
    const where = accounts.length === verdicts.length && accounts.length > 1 ? "" : ` on ${accounts.slice(0, ACCOUNTS_NAMED_MAX).join(", ")}${more}`;
    const rest = index === CAUSES_MAX - 1 && omitted > 0 && `Other causes affect ${counted(omitted, "more account")}. `;
    const details = h("a", { href: address("overview", { panel: "Accounts" }) }, "Details");
    return banner(tone, `Trading is ${word}${where}: ${printable(cause.what)}.`, `→ ${printable(cause.next)}. `, rest, details);
  });
}

/** @param {Obstacle[]} obstacles */
function causeOf(obstacles) {
  // "Each strategy is stopped, or has no open symbol" only sums up the obstacles after it.
  const isSummary = (/** @type {Obstacle} */ { code, symbols }) => code === "symbols_closed" && symbols.length === 0;
  return obstacles.find((obstacle) => obstacle.stops && !isSummary(obstacle)) ?? obstacles[0];
}

/** @param {Answer<Cluster>} state */
function unconfirmedChanges(state) {
  return [...unconfirmed].map(([dialog, { title, sentMs, open }]) => {
    const dismiss = () => {
      unconfirmed.delete(dialog);
      redraw();
    };
    const buttons = [h("button", { type: "button", onclick: open }, "Details"), " ", h("button", { type: "button", onclick: dismiss }, "Dismiss")];
    return banner("warn", `${title}: not confirmed.`, `It was sent ${age(sentMs)} ago, and can take effect. `, others(state), " ", buttons);
  });
}

/**
 * Returns links to this view on the other nodes.
 * @param {Answer<Cluster>} state
 */
function others({ body, node }) {
  const links = (body?.nodes ?? []).filter(({ id, http }) => id !== node && http);
  const link = (/** @type {Cluster["nodes"][0]} */ { name, http }) => [" ", h("a", { href: `${location.protocol}//${http}/${location.hash}` }, name)];
  return links.length > 0 && h("span", {}, "Other consoles:", links.flatMap(link));
}

/**
 * Only the headline is an alert: a screen reader would repeat the age every second.
 * @param {string} tone
 * @param {string} headline
 * @param {...Child} details
 */
function banner(tone, headline, ...details) {
  return h(`p.banner.${tone}`, { "data-key": headline }, h("strong", { role: "alert" }, headline), " ", ...details);
}
