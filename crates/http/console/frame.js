// The frame around every view: the navigation, the state of the cluster, the kill switch, and the banners for faults.

/** @import {Answer} from "./api.js" */
/** @import {Child} from "./dom.js" */
/** @import {Availability, Cluster} from "./types.js" */

import { engageKillSwitch } from "./actions.js";
import { NO_ANSWER, cluster, desk, get, isStale, logIn, login, mayOperate, redraw, token } from "./api.js";
import { unconfirmed } from "./dialog.js";
import { h } from "./dom.js";
import { age, counted, printable } from "./format.js";
import { badge } from "./parts.js";

const TABS = ["overview", "orders", "positions", "leases", "history"];

/** The number of kill switches that the banner names. */
const SCOPES_NAMED_MAX = 3;

/**
 * Returns the page for a view. Without `isLoggedIn` it has nothing of the cluster.
 * @param {string} tab
 * @param {Child} view
 * @param {boolean} isLoggedIn
 */
export function frame(tab, view, isLoggedIn) {
  const brand = h("a.brand", { href: "#/overview" }, h("img", { src: "console/icon.svg", alt: "", width: 20, height: 20 }), "Tenure");
  if (!isLoggedIn) return h("div", {}, h("div", {}, h("header.top", {}, brand), h("main", {}, view)));
  const state = cluster();
  // The dialog of the kill switch lists the scopes of the desk.
  desk();
  const link = (/** @type {string} */ name) => h("a", { href: `#/${name}`, "aria-current": name === tab && "page" }, name);
  const stop = mayOperate() && h("button.danger", { "data-key": "stop", type: "button", onclick: engageKillSwitch }, "Kill switch");
  const header = h("header.top", {}, brand, h("nav", { "aria-label": "Views" }, TABS.map(link)), summary(state), account(), stop);
  const isCurrent = !isStale(state) && state.body?.quorum;
  const banners = h("div.banners", {}, silence(state), lostQuorum(state), unconfirmedChanges(state), killSwitches(state));
  return h("div", {}, h(isCurrent ? "div" : "div.stale", {}, header, h("main", {}, banners, view)));
}

/** @param {Answer<Cluster>} state */
function summary(state) {
  const { body } = state;
  const own = body?.nodes.find(({ id }) => id === state.node);
  const isCritical = body?.problems.some(({ severity }) => severity === "critical");
  const verdict = () => {
    if (!body && !state.failure) return badge("idle", "connecting");
    if (!body || isStale(state)) return badge("bad", "no current data");
    if (!body.quorum) return badge("bad", "no quorum");
    return body.problems.length ? badge(isCritical ? "bad" : "warn", counted(body.problems.length, "problem")) : badge("good", "no problems");
  };
  return h("div.summary", {}, h("a", { href: "#/overview", "aria-live": "polite" }, verdict()), own && h("span.faint", {}, `via ${own.name}`));
}

function account() {
  const { enforced, user } = login().body ?? {};
  const leave = token() && h("button", { type: "button", onclick: () => logIn("") }, "Log out");
  return h("div.user", {}, user ? [h("span.faint", {}, `${user.name} (${user.role})`), leave] : enforced === false && h("a", { href: "#/login" }, "Log in"));
}

/** @param {Answer<Cluster>} state */
function silence(state) {
  const { body, failure, atMs, node } = state;
  if (!isStale(state) || (!body && !failure)) return null;
  const name = body?.nodes.find(({ id }) => id === node)?.name ?? "This node";
  const what = failure && failure !== NO_ANSWER ? `${name} refuses requests: ${printable(failure.message)}.` : `${name} does not answer.`;
  return banner("bad", what, body && `Everything here is ${age(atMs)} old. `, others(state));
}

/** @param {Answer<Cluster>} state */
function lostQuorum(state) {
  if (isStale(state) || state.body?.quorum !== false) return null;
  /** @type {Answer<Availability>} */
  const { body } = get("api/v1/availability");
  const since = body?.unknown.find(({ cause }) => cause === "unconfirmed")?.at;
  const known = since ? `as of its last log entry, ${age(Date.parse(since))} ago` : "which may be outdated";
  return banner("bad", "No quorum.", `No lease can be renewed and no order is accepted. This is what the node knows, ${known}. `, others(state));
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

/** @param {Answer<Cluster>} state */
function killSwitches({ body }) {
  const scopes = body?.kill_switches.map(({ scope }) => scope) ?? [];
  const more = scopes.length > SCOPES_NAMED_MAX ? ` and ${scopes.length - SCOPES_NAMED_MAX} more` : "";
  return scopes.length > 0 && banner("warn", "Kill switch engaged:", scopes.slice(0, SCOPES_NAMED_MAX).join(", ") + more);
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
