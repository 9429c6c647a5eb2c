// The frame around every view: the navigation, the state of the cluster, the kill switch, and the banners.

/** @import {Answer} from "./api.js" */
/** @import {Child} from "./dom.js" */
/** @import {Cluster} from "./types.js" */

import { engageKillSwitch } from "./actions.js";
import { exactSwitch } from "./amounts.js";
import { causes, cluster, desk, hasNoDesk, isStale, logIn, login, mayOperate, token } from "./api.js";
import { banners } from "./banners.js";
import { h } from "./dom.js";
import { counted } from "./format.js";
import { address, badge, label } from "./parts.js";

const TABS = ["overview", "orders", "positions", "statement", "leases", "history"];
const TABS_WITHOUT_DESK = ["overview", "leases", "history"];

/**
 * Returns the page for a view. Without `isLoggedIn` it has nothing of the cluster.
 * @param {string} tab
 * @param {Child} view
 * @param {boolean} isLoggedIn
 */
export function frame(tab, view, isLoggedIn) {
  const brand = h("a.brand", { href: "#/overview" }, h("img", { src: "console/icon.svg", alt: "", width: 20, height: 20 }), h("span", {}, "Tenure"));
  if (!isLoggedIn) return h("div", {}, h("div", {}, h("header.top", {}, brand), h("main", {}, view)));
  const state = cluster();
  // The dialog of the kill switch lists the scopes of the desk, and amounts take their assets from it.
  desk();
  const link = (/** @type {string} */ name) => h("a", { href: `#/${name}`, "aria-current": name === tab && "page" }, name);
  const tabs = hasNoDesk() ? TABS_WITHOUT_DESK : TABS;
  const stop = mayOperate() && !hasNoDesk() && h("button.danger", { "data-key": "stop", type: "button", onclick: engageKillSwitch }, "Kill switch");
  const name = h("div.cluster", {}, state.body?.cluster_name && label(state.body.cluster_name));
  const header = h("header.top", {}, brand, name, h("nav", { "aria-label": "Views" }, tabs.map(link)), summary(state), account(), stop);
  const isCurrent = !isStale(state) && state.body?.quorum;
  const footer = h("footer.bottom", {}, "Times are in UTC.", !hasNoDesk() && exactSwitch());
  return h("div", {}, h(isCurrent ? "div" : "div.stale", {}, header, h("main", {}, banners(state), view, footer)));
}

/** @param {Answer<Cluster>} state */
function summary(state) {
  const { body } = state;
  const own = body?.nodes.find(({ id }) => id === state.node);
  const isStopped = body?.verdicts.some(({ state }) => state === "stopped");
  const isCritical = isStopped || body?.problems.some(({ severity }) => severity === "critical");
  const verdict = () => {
    if (!body && !state.failure) return badge("idle", "connecting");
    if (!body || isStale(state)) return badge("bad", "no current data");
    if (!body.quorum) return badge("bad", "no quorum");
    if (body.problems.length > 0) return badge(isCritical ? "bad" : "warn", counted(causes(body).length, "problem"));
    return isStopped ? badge("bad", "stopped") : badge("good", "no problems");
  };
  const href = address("overview", { panel: body?.problems.length ? "Problems" : "Cluster" });
  return h("div.summary", {}, h("a", { href, "aria-live": "polite" }, verdict()), own && h("span.faint", {}, `via ${own.name}`));
}

function account() {
  const { enforced, user } = login().body ?? {};
  const leave = token() && h("button", { type: "button", onclick: () => logIn("") }, "Log out");
  return h("div.user", {}, user ? [h("span.faint", {}, `${user.name} (${user.role})`), leave] : enforced === false && h("a", { href: "#/login" }, "Log in"));
}
