// History: the error budget, failovers with their phases, drills, circuit breakers and the audit history.

/** @import {Answer} from "../api.js" */
/** @import {AuditRecord, Availability, LeaderChange} from "../types.js" */

import { MEDIUM_POLL_MS, cluster, get, hasNoDesk, mayOperate } from "../api.js";
import { h } from "../dom.js";
import { NONE, decimal, duration, printable, words } from "../format.js";
import { badge, bar, facts, filters, moment, pages, panel, table } from "../parts.js";

/** The phases of a failover, each with the field that ends it. */
const PHASES = /** @type {const} */ ([["detect", "detected_ms"], ["elect", "elected_ms"], ["apply", "applied_ms"], ["activate", "active_ms"]]);

/** The number of failovers, outages and changes of breakers that are shown. `tenure history` and `tenure report` have all. */
const RECENT_MAX = 20;

const LASTING = "The present outage is not counted yet: an outage is recorded when it ends.";

/** @param {URLSearchParams} query */
export function history(query) {
  /** @type {[Answer<Availability>, Answer<LeaderChange[]>]} */
  const [period, changes] = [get("api/v1/availability", {}, MEDIUM_POLL_MS), get("api/v1/history", {}, MEDIUM_POLL_MS)];
  const legend = PHASES.map(([name]) => h(`span.legend.${name}`, {}, name));
  return [
    panel("Error budget, 30 days", period, (body) => [budget(body), !body.quorum && h("p", {}, LASTING)]),
    panel("Failovers", changes, failovers, legend),
    h("div.columns", {}, panel("Outages", period, outages), panel("Drills and backups", period, jobs)),
    mayOperate() ? audits(query) : h("p.faint", {}, "The audit history needs the role operator."),
  ];
}

/** @param {Availability} period */
function budget({ availability, objective, downtime_ms, error_budget_ms, error_budget_left_ms: left }) {
  // Rounded down, so that a missed objective never looks met.
  const percent = (/** @type {number} */ share) => `${decimal((Math.floor(share * 1e6 + 1e-6) / 1e4).toFixed(4))} %`;
  return facts([
    ["Availability of leases", availability === null ? NONE : percent(availability)],
    ["Objective", percent(objective)],
    ["Downtime", duration(downtime_ms)],
    ["Budget used", h("span.usage", {}, bar(downtime_ms / error_budget_ms), `of ${duration(error_budget_ms)}`)],
    left < 0 ? ["Budget exceeded by", duration(-left)] : ["Budget left", duration(left)],
  ]);
}

/** @param {LeaderChange[]} changes */
function failovers(changes) {
  const rows = changes.slice(-RECENT_MAX).reverse();
  const longestMs = Math.max(1, ...rows.map(({ active_ms }) => active_ms));
  const name = (/** @type {number | null} */ node) => cluster().body?.nodes.find(({ id }) => id === node)?.name ?? node ?? NONE;
  return table(
    rows,
    ({ term }) => term,
    [
      ["Time (UTC)", ({ at }) => moment(at)],
      ["Term", ({ term }) => term, "number"],
      ["From", ({ from }) => name(from)],
      ["To", ({ to }) => name(to)],
      ["Cause", ({ cause }) => badge(["crash", "timeout"].includes(cause) ? "warn" : "idle", cause)],
      ["Detected, ms", ({ detected_ms }) => decimal(detected_ms), "number"],
      ["Elected, ms", ({ elected_ms }) => decimal(elected_ms), "number"],
      ["Applied, ms", ({ applied_ms }) => decimal(applied_ms), "number"],
      ["Active, ms", ({ active_ms }) => decimal(active_ms), "number"],
      ["Phases", (change) => phases(change, longestMs), "prose"],
    ],
    "No node has led yet.",
  );
}

/**
 * Draws the phases of a failover. All rows have one scale.
 * @param {LeaderChange} change
 * @param {number} longestMs
 */
function phases(change, longestMs) {
  const percent = (/** @type {number} */ ms) => `${((ms / longestMs) * 100).toFixed(2)}%`;
  const rectangles = PHASES.map(([name, end], index) => {
    const fromMs = index === 0 ? 0 : change[PHASES[index - 1][1]];
    const ms = Math.max(0, change[end] - fromMs);
    return h(`rect.${name}`, { x: percent(fromMs), width: percent(ms), height: "100%" }, h("title", {}, `${name}: ${ms} ms`));
  });
  return h("svg.phases", { "aria-hidden": "true" }, rectangles);
}

/** @param {Availability} period */
function outages({ outages }) {
  return table(
    outages.slice(-RECENT_MAX).reverse(),
    ({ at }) => at ?? "",
    [["Time (UTC)", ({ at }) => moment(at)], ["Duration", ({ duration_ms }) => duration(duration_ms), "number"], ["Cause", ({ cause }) => cause, "prose"]],
    "No outage is recorded.",
  );
}

/** @param {Availability} period */
function jobs({ jobs }) {
  return table(
    jobs,
    ({ kind }) => kind,
    [
      ["Last", ({ kind }) => words(kind)],
      ["Result", ({ passed }) => (passed ? badge("good", "passed") : badge("bad", "failed"))],
      ["Time (UTC)", ({ at }) => moment(at)],
      ["Summary", ({ summary }) => printable(summary), "prose"],
    ],
    "None is recorded. To rehearse a failover, run tenure drill failover.",
  );
}

/** @param {URLSearchParams} query */
function audits(query) {
  /** @type {Answer<AuditRecord[]>[]} */
  const [breakers, all] = [
    get("api/v1/audits", { action: "breaker", limit: RECENT_MAX }, MEDIUM_POLL_MS),
    get("api/v1/audits", { action: query.get("action"), before: query.get("before") }, MEDIUM_POLL_MS),
  ];
  const list = (/** @type {string} */ empty) => (/** @type {AuditRecord[]} */ rows) =>
    table(
      rows,
      ({ serial }) => serial,
      [
        ["Time (UTC)", ({ at }) => moment(at)],
        ["Action", ({ action }) => printable(action)],
        ["Subject", ({ subject }) => printable(subject.replaceAll("\n", "; ")), "prose"],
        ["By", ({ actor }) => printable(actor), "prose"],
        ["Reason", ({ reason }) => printable(reason), "prose"],
      ],
      empty,
    );
  const tools = [filters("history", query, [["action", "Action begins with"]]), ...pages("history", query, all, "before")];
  return [!hasNoDesk() && panel("Circuit breakers", breakers, list("No recent change.")), panel("Audit history", all, list("No record matches."), tools)];
}
