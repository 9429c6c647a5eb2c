// The console: chooses the view by the address, and renders it after every answer and every second.
//
// In reading order: `api` (reads and changes; `reader` and `worker` share the reads of all tabs), `frame` and `banners`, `views/`,
// `actions` and `dialog` (changes), `chart` and `axes`, `parts`, `amounts` and `decimal`, `dom` and `format`.

/** @import {Child} from "./dom.js" */

import { POLL_MS, cycle, login } from "./api.js";
import { h, update } from "./dom.js";
import { frame } from "./frame.js";
import { address } from "./parts.js";
import { history } from "./views/history.js";
import { leases } from "./views/leases.js";
import { loginForm } from "./views/login.js";
import { order } from "./views/order.js";
import { orders } from "./views/orders.js";
import { overview } from "./views/overview.js";
import { positions } from "./views/positions.js";
import { runbook } from "./views/runbook.js";
import { statement } from "./views/statement.js";

/** @type {Map<string, (query: URLSearchParams) => Child>} */
const VIEWS = new Map(Object.entries({ overview, orders, order, positions, statement, leases, history, runbook, login: loginForm }));

const root = /** @type {HTMLElement} */ (document.getElementById("console"));
let isScheduled = false;

function render() {
  const [, name, search] = /** @type {string[]} */ (location.hash.match(/^#?\/?([^?]*)\??(.*)$/s));
  const { body, failure } = login();
  const needsLogin = Boolean(body?.enforced && !body.user);
  const wanted = needsLogin ? "login" : name || "overview";
  const view = VIEWS.get(wanted) ?? (() => h("p", {}, "The console has no such view."));
  // Nothing else is read before it is known whether that needs a login.
  const isLoggedIn = Boolean(body || failure) && !needsLogin;
  const query = new URLSearchParams(search);
  const content = isLoggedIn || needsLogin ? view(query) : null;
  const title = VIEWS.has(wanted) ? wanted[0].toUpperCase() + wanted.slice(1) : "Not found";
  document.title = `${title} · Tenure`;
  const page = h("div.view", { "data-key": wanted }, h("h1.unseen", {}, title), content);
  update(root, frame(wanted === "order" ? "orders" : wanted, page, isLoggedIn));
  if (isLoggedIn && query.has("panel")) reveal(wanted, query);
}

/**
 * Scrolls to the panel that the address names, once the view has its data. Removes it from the address, so that its link works again.
 * @param {string} view
 * @param {URLSearchParams} query
 */
function reveal(view, query) {
  if (root.querySelector("[aria-busy=true]")) return;
  [...root.querySelectorAll("section")].find(({ dataset }) => dataset.key === query.get("panel"))?.scrollIntoView();
  window.history.replaceState(null, "", address(view, { ...Object.fromEntries(query), panel: null }));
}

/** A hidden tab reads nothing. When it is shown again, its data is marked as stale until the answers arrive. */
function refresh() {
  isScheduled = false;
  if (!document.hidden) cycle(render, schedule);
}

function schedule() {
  if (!isScheduled) requestAnimationFrame(refresh);
  isScheduled = true;
}

addEventListener("hashchange", () => {
  refresh();
  // The filters follow the address, also after the browser's back button.
  for (const form of root.querySelectorAll("form")) form.reset();
});
document.addEventListener("visibilitychange", refresh);
setInterval(refresh, POLL_MS);
refresh();
