// A chart over time, in SVG. Its coordinates are shares of its size, so that it fits any width without being measured.
//
// All charts have one cursor, which follows the pointer, a finger or the arrow keys.

/** @import {Tick} from "./axes.js" */
/** @import {Child} from "./dom.js" */

import { redraw } from "./api.js";
import { depthOf, runs, timeTicks } from "./axes.js";
import { h } from "./dom.js";
import { time } from "./format.js";

/**
 * The steps of time that all charts share, and the events in them.
 * @typedef {object} Timeline
 * @property {number} fromMs
 * @property {number} stepMs
 * @property {number} steps
 * @property {Mark[]} marks
 */

/** @typedef {{kind: "stop" | "failover" | "day", fromMs: number, toMs: number, text: string}} Mark */

/**
 * @typedef {object} Line
 * @property {string} name
 * @property {"signed" | "info" | "tail"} colour A signed line is green above zero, and red below.
 * @property {(string | number | null)[]} values One for each step. A gap is null.
 * @property {(step: number) => string} text The exact value of a step, or the reason why it has none.
 * @property {boolean} [isFilled]
 * @property {number[]} [breaks] The steps that are not joined to the step before.
 */

/** The read-out lists the marks within this share of the width: a finger cannot hit a single step. */
const NEAR_SHARE = 0.015;
const MARKS_LISTED_MAX = 3;

/** A label of the time axis that is closer to an end than this percentage would stick out. */
const MARGIN_PERCENT = 3;

/** @type {{title: string, atMs: number} | null} The chart that the user points at, and the time. */
let cursor = null;
addEventListener("hashchange", () => (cursor = null));

/**
 * @param {object} figure
 * @param {string} figure.title
 * @param {string} figure.unit
 * @param {Child} [figure.legend]
 * @param {Line[]} figure.lines
 * @param {(values: number[]) => Tick[]} figure.scale
 * @param {Timeline} timeline
 */
export function chart({ title, unit, legend, lines, scale }, timeline) {
  const known = lines.flatMap(({ values }) => values.filter((value) => value !== null).map(Number));
  const ticks = scale(known);
  const step = cursorStep(timeline);

  const drawing = h(
    "svg",
    { "aria-hidden": "true" },
    grid(ticks, timeline),
    marks(timeline),
    h("g", {}, lines.map((line) => curve(line, ticks))),
    step !== null && crosshair(step, lines, ticks, timeline),
  );
  const plot = h(
    "div.plot",
    { ...controls(title, timeline), "aria-valuetext": readout(step ?? timeline.steps - 1, lines, timeline).flat().join(", ") },
    drawing,
    known.length === 0 && h("p.empty", {}, "No data in this period."),
    step !== null && cursor?.title === title && tooltip(step, lines, timeline),
  );
  const labels = known.length === 0 ? [] : ticks.map(({ label }) => h("span", {}, label)).reverse();
  return h(
    "figure.chart",
    { "data-key": title, "aria-label": title },
    h("figcaption", {}, h("h3", {}, title), h("span.faint", {}, unit), h("div.tools", {}, legend)),
    h("div.axis", { "aria-hidden": "true" }, labels),
    plot,
  );
}

/**
 * Returns the position of a time, in percent of the width.
 * @param {number} atMs
 * @param {Timeline} timeline
 */
function across(atMs, { fromMs, stepMs, steps }) {
  return Number(Math.min(Math.max((100 * (atMs - fromMs)) / (stepMs * steps), 0), 100).toFixed(2));
}

/**
 * @param {string} classes
 * @param {number} percent
 */
function vertical(classes, percent) {
  return h(`line.${classes}`, { x1: `${percent}%`, x2: `${percent}%`, y2: "100%" });
}

/**
 * @param {Tick[]} ticks
 * @param {Timeline} timeline
 */
function grid(ticks, timeline) {
  const rules = ticks.map(({ value }) => {
    const y = `${depthOf(value, ticks)}%`;
    return h(value === 0 ? "line.zero" : "line.rule", { x2: "100%", y1: y, y2: y });
  });
  const times = timeTicks(timeline.fromMs, timeline.fromMs + timeline.stepMs * timeline.steps).flatMap(({ value, label }) => {
    const x = across(value, timeline);
    const fits = MARGIN_PERCENT <= x && x <= 100 - MARGIN_PERCENT;
    return fits ? [vertical("rule", x), h("text", { x: `${x}%`, y: "100%", dy: 17 }, label)] : [];
  });
  return h("g", {}, times, rules);
}

/**
 * Draws each step with a mark once: a large desk can have thousands of stops.
 * @param {Timeline} timeline
 */
function marks(timeline) {
  const { fromMs, stepMs, steps } = timeline;
  const percent = (/** @type {number} */ step) => across(fromMs + step * stepMs, timeline);
  const stepOf = (/** @type {number} */ atMs) => Math.max(0, Math.floor((atMs - fromMs) / stepMs));

  const stopped = Array(steps).fill(null);
  for (const stop of timeline.marks.filter(({ kind }) => kind === "stop")) stopped.fill(true, stepOf(stop.fromMs), stepOf(stop.toMs) + 1);
  const bands = runs(stopped).flatMap((run) => {
    const place = { x: `${percent(run[0])}%`, width: `${((100 * run.length) / steps).toFixed(2)}%` };
    return [h("rect.stop", { ...place, height: "100%" }), h("rect.cap", { ...place, height: 4 })];
  });

  const moments = ["day", "failover"].flatMap((kind) => {
    const marked = new Set(timeline.marks.filter((mark) => mark.kind === kind).map((mark) => stepOf(mark.fromMs)));
    return [...marked].map((step) => vertical(kind, percent(step + 0.5)));
  });
  return h("g", {}, bands, moments);
}

/**
 * Draws a line. It never crosses a gap, and a value between two gaps is a dot.
 * @param {Line} line
 * @param {Tick[]} ticks
 */
function curve({ values, colour, isFilled, breaks }, ticks) {
  const zero = Math.min(depthOf(0, ticks), 100);
  const point = (/** @type {number} */ step) => `${step + 0.5},${depthOf(Number(values[step]), ticks)}`;
  const all = runs(values, breaks);
  const joined = all.filter((run) => run.length > 1);

  const shapes = {
    area: isFilled ? joined.map((run) => `M${run[0] + 0.5},${zero}L${run.map(point).join(" ")}V${zero}Z`) : [],
    line: joined.map((run) => `M${run.map(point).join(" ")}`),
    dots: all.filter((run) => run.length === 1).map(([step]) => `M${point(step)}h0`),
  };
  const part = (/** @type {string} */ classes, /** @type {number} */ top, /** @type {number} */ bottom) =>
    h(
      `svg.curve.${classes}`,
      { y: `${top}%`, height: `${bottom - top}%`, viewBox: `0 ${top} ${values.length} ${bottom - top}`, preserveAspectRatio: "none" },
      Object.entries(shapes).map(([name, parts]) => parts.length > 0 && h(`path.${name}`, { d: parts.join("") })),
    );

  if (colour !== "signed") return part(colour, 0, 100);
  if (zero === 0 || zero === 100) return part(zero === 0 ? "bad" : "good", 0, 100);
  // Each half cuts off the other one. The margins keep the line whole at the outer ticks.
  return h("g", {}, part("good.half", -5, zero), part("bad.half", zero, 105));
}

/**
 * Returns the step at the cursor, or null.
 * @param {Timeline} timeline
 */
function cursorStep({ fromMs, stepMs, steps }) {
  return cursor && Math.min(Math.max(Math.floor((cursor.atMs - fromMs) / stepMs), 0), steps - 1);
}

/**
 * Returns the attributes that make a plot a slider of the cursor.
 * @param {string} title
 * @param {Timeline} timeline
 */
function controls(title, timeline) {
  const { fromMs, stepMs, steps } = timeline;
  const moveTo = (/** @type {number | null} */ step) => {
    cursor = step === null ? null : { title, atMs: fromMs + step * stepMs };
    redraw();
  };

  const point = (/** @type {Event} */ event) => {
    const { left, width } = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    moveTo(Math.floor(((/** @type {PointerEvent} */ (event).clientX - left) / width) * steps));
  };
  const onkeydown = (/** @type {Event} */ event) => {
    const now = cursorStep(timeline) ?? steps - 1;
    const page = Math.round(steps / 24);
    const targets = { ArrowLeft: now - 1, ArrowRight: now + 1, PageDown: now - page, PageUp: now + page, Home: 0, End: steps - 1, Escape: null };
    const target = new Map(Object.entries(targets)).get(/** @type {KeyboardEvent} */ (event).key);
    if (target === undefined) return;
    event.preventDefault();
    moveTo(target);
  };
  const leave = () => cursor?.title === title && moveTo(null);
  // A finger leaves when it is lifted. Its read-out stays until the next tap elsewhere.
  const onpointerleave = (/** @type {Event} */ event) => void (/** @type {PointerEvent} */ (event).pointerType !== "touch" && leave());

  const slider = { role: "slider", tabindex: 0, "aria-label": `Time in the chart ${title}`, "aria-valuemin": 0, "aria-valuemax": steps - 1 };
  const handlers = { onpointerdown: point, onpointermove: point, onpointerleave, onpointercancel: leave, onblur: leave, onkeydown };
  return { ...slider, ...handlers, "aria-valuenow": cursorStep(timeline) ?? steps - 1 };
}

/**
 * @param {number} step
 * @param {Line[]} lines
 * @param {Tick[]} ticks
 * @param {Timeline} timeline
 */
function crosshair(step, lines, ticks, timeline) {
  const x = across(timeline.fromMs + (step + 0.5) * timeline.stepMs, timeline);
  const dots = lines.map(({ values }) => values[step] !== null && h("circle", { cx: `${x}%`, cy: `${depthOf(Number(values[step]), ticks)}%`, r: 3.5 }));
  return h("g", {}, vertical("cursor", x), dots);
}

/**
 * Returns the texts for a step: its time, its values, and the marks near it.
 * @param {number} step
 * @param {Line[]} lines
 * @param {Timeline} timeline
 * @returns {[string, string[], string[]]}
 */
function readout(step, lines, { fromMs, stepMs, steps, marks }) {
  const atMs = fromMs + step * stepMs;
  const clock = (/** @type {number} */ ms) => time(new Date(ms).toISOString()).slice(0, -".000".length);

  const nearMs = NEAR_SHARE * steps * stepMs;
  const near = marks.filter((mark) => mark.fromMs < atMs + stepMs + nearMs && atMs - nearMs <= mark.toMs);
  const listed = near.slice(0, MARKS_LISTED_MAX).map((mark) => `${clock(mark.fromMs)} ${mark.text}`);
  if (near.length > listed.length) listed.push(`and ${near.length - listed.length} more`);

  return [`${clock(atMs)} UTC`, lines.map(({ name, text }) => `${name}: ${text(step)}`), listed];
}

/**
 * @param {number} step
 * @param {Line[]} lines
 * @param {Timeline} timeline
 */
function tooltip(step, lines, timeline) {
  const [at, values, events] = readout(step, lines, timeline);
  const side = step < timeline.steps / 2 ? "right" : "left";
  return h(`div.readout.${side}`, {}, h("div.faint", {}, at), values.map((text) => h("strong", {}, text)), events.map((text) => h("div", {}, text)));
}
