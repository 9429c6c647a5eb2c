// The charts of the overview: profit, exposure and order latency, with failovers and stops.

/** @import {Answer} from "../api.js" */
/** @import {Line, Mark, Timeline} from "../chart.js" */
/** @import {Availability, Series} from "../types.js" */

import { SLOW_POLL_MS, get } from "../api.js";
import { linearTicks, logarithmicTicks } from "../axes.js";
import { chart } from "../chart.js";
import { signOf } from "../decimal.js";
import { h } from "../dom.js";
import { counted, decimal, duration, printable, words } from "../format.js";
import { address, panel } from "../parts.js";

const RANGES = { "15m": "15 min", "4h": "4 h", "24h": "24 h" };

/** The shortest step of a series. */
const POLL_MS = 5000;

const DAY_MS = 86_400_000;

/**
 * @param {URLSearchParams} query
 * @param {string[]} accounts
 */
export function charts(query, accounts) {
  const account = query.get("account");
  /** @type {Answer<Series>} */
  const answer = get("api/v1/series", { range: query.get("range"), account }, POLL_MS);
  const assets = answer.body?.assets.map(({ asset }) => asset) ?? [];
  const asset = assets.find((name) => name === query.get("asset")) ?? assets[0];

  const changed = (/** @type {string} */ name, /** @type {string} */ value) => address("overview", { ...Object.fromEntries(query), [name]: value });
  const choice = (/** @type {string} */ name, /** @type {string[]} */ values, /** @type {string} */ chosen) => {
    const onchange = (/** @type {Event} */ event) => (location.hash = changed(name, /** @type {HTMLSelectElement} */ (event.target).value));
    const option = (/** @type {string} */ value) => h("option", { "data-key": value, value, selected: value === chosen }, value || "all accounts");
    return h("select", { "data-key": name, "aria-label": `The ${name} of the charts`, onchange }, [...new Set([...values, chosen])].map(option));
  };
  const range = query.get("range") ?? answer.body?.range;
  const ranges = Object.entries(RANGES).map(([name, label]) => h("a", { href: changed("range", name), "aria-current": name === range && "true" }, label));
  const tools = h(
    "form.filters",
    {},
    (accounts.length > 1 || account) && choice("account", ["", ...accounts], account ?? ""),
    assets.length > 1 && choice("asset", assets, asset),
    h("div.segments", {}, ranges),
  );
  return panel("Charts", answer, (series) => figures(series, asset, account), tools);
}

/**
 * @param {Series} series
 * @param {string | undefined} asset
 * @param {string | null} account
 */
function figures(series, asset, account) {
  const fromMs = Date.parse(series.from ?? "");
  // From midnight on, so that the address stays the same all day, and tabs share the answer.
  /** @type {Answer<Availability>} */
  const events = get("api/v1/availability", { from_ms: fromMs - (fromMs % DAY_MS) }, SLOW_POLL_MS);

  const steps = series.latency.orders.length;
  const toMs = fromMs + steps * series.step_ms;
  const marks = [...(events.body ? incidents(events.body, account, toMs) : []), ...series.day_starts.map((step) => newDay(fromMs + step * series.step_ms))];
  /** @type {Timeline} */
  const timeline = { fromMs, stepMs: series.step_ms, steps, marks: marks.filter((mark) => fromMs <= mark.toMs && mark.fromMs < toMs) };

  const key = [["failover", "failover"], ["stop", "trading stopped"], ["day", "new trading day"]].map(([kind, label]) => h(`span.legend.${kind}`, {}, label));
  return [
    h("div.charts", {}, amountCharts(series, asset, timeline), latencyChart(series, timeline)),
    h("p.key", {}, key, events.failure && h("span.age", {}, `Failovers and stops may be missing: ${printable(events.failure.message)}.`)),
  ];
}

/**
 * @param {Series} series
 * @param {string | undefined} asset
 * @param {Timeline} timeline
 */
function amountCharts({ assets, day_starts }, asset, timeline) {
  const none = Array(timeline.steps).fill(null);
  const { profit: profits = none, exposure: exposures = none } = assets.find((other) => other.asset === asset) ?? {};
  const common = { unit: asset ? printable(asset) : "", scale: linearTicks };
  const text = (/** @type {string | null} */ value, plus = "") => (value === null ? "no data" : `${signOf(value) > 0 ? plus : ""}${decimal(value)} ${common.unit}`);

  /** @type {Line} */
  const gained = { name: "Profit", colour: "signed", values: profits, text: (step) => text(profits[step], "+"), isFilled: true, breaks: day_starts };
  /** @type {Line} */
  const held = { name: "Exposure", colour: "info", values: exposures, text: (step) => text(exposures[step]), isFilled: true };
  return [
    chart({ ...common, title: "Profit of the day", lines: [gained] }, timeline),
    chart({ ...common, title: "Exposure", lines: [held] }, timeline),
  ];
}

/**
 * @param {Series} series
 * @param {Timeline} timeline
 */
function latencyChart({ latency: { orders, median_ms, p99_ms } }, timeline) {
  const text = (/** @type {number | null} */ ms, /** @type {number | null} */ count) => {
    if (count === null) return "no data";
    return ms === null ? "no orders" : `${decimal(ms.toFixed(ms < 100 ? 1 : 0))} ms of ${counted(count, "order")}`;
  };
  /** @type {Line[]} */
  const lines = [
    { name: "p99", colour: "tail", values: p99_ms, text: (step) => text(p99_ms[step], orders[step]) },
    { name: "median", colour: "info", values: median_ms, text: (step) => text(median_ms[step], orders[step]) },
  ];
  const legend = lines.map(({ name, colour }) => h(`span.legend.${colour}`, {}, name));
  return chart({ title: "Order latency", unit: "ms, log", lines, legend, scale: logarithmicTicks }, timeline);
}

/**
 * Returns the failovers, and the stops of one account or of all.
 * @param {Availability} availability
 * @param {string | null} chosen
 * @param {number} nowMs
 * @returns {Mark[]}
 */
function incidents({ outages, trading }, chosen, nowMs) {
  const failovers = outages.map(({ at, duration_ms, cause }) => {
    const fromMs = Date.parse(at ?? "");
    return /** @type {Mark} */ ({ kind: "failover", fromMs, toMs: fromMs + duration_ms, text: `Failover: ${words(cause)}, ${duration(duration_ms)}` });
  });
  const stops = trading.filter(({ account }) => !chosen || account === chosen).flatMap(({ account, stops }) =>
    stops.map(({ at, duration_ms, cause, symbol, ongoing }) => {
      const fromMs = Date.parse(at ?? "");
      const text = `${symbol ? `${symbol} on ` : ""}${account} stopped: ${words(cause)}, ${ongoing ? "ongoing" : duration(duration_ms)}`;
      return /** @type {Mark} */ ({ kind: "stop", fromMs, toMs: ongoing ? nowMs : fromMs + duration_ms, text });
    }),
  );
  return [...failovers, ...stops];
}

/**
 * @param {number} atMs
 * @returns {Mark}
 */
function newDay(atMs) {
  return { kind: "day", fromMs: atMs, toMs: atMs, text: "New trading day" };
}
