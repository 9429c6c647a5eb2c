// The geometry of charts: round ticks with their labels, and the paths of lines. Only positions are floats, never an amount.

import { grouped } from "./format.js";

/** The most intervals between the ticks of an axis. More labels would not fit a phone. */
const INTERVALS_MAX = 5;
const TIME_INTERVALS_MAX = 6;

const MINUTE_MS = 60_000;
const TIME_STEPS_MS = [1, 3, 5, 15, 30, 60, 120, 240].map((minutes) => minutes * MINUTE_MS);

/** @typedef {{value: number, label: string}} Tick The ticks of an axis ascend, and are drawn at equal distances. */

/**
 * Returns ticks that include zero and all values. Their step is 1, 2 or 5 times a power of ten.
 * @param {number[]} values
 * @returns {Tick[]}
 */
export function linearTicks(values) {
  const low = Math.min(0, ...values);
  const high = Math.max(0, ...values) || (low === 0 ? 1 : 0);

  const exponent = Math.floor(Math.log10((high - low) / INTERVALS_MAX));
  const steps = [1, 2, 5, 10, 20].map((factor) => Number(`${factor}e${exponent}`));
  const step = steps.find((size) => Math.ceil(high / size) - Math.floor(low / size) <= INTERVALS_MAX) ?? high - low;

  // Thousands and millions are shortened if no label then needs more than one place.
  const [unit, suffix] = /** @type {const} */ ([[1e9, "B"], [1e6, "M"], [1e3, "k"]]).find(([size]) => step >= Math.max(size / 5, 2000)) ?? [1, ""];
  const places = Math.max(0, -Number((step / unit).toExponential(0).split("e")[1]));
  return multiples(Math.floor(low / step), Math.ceil(high / step)).map((multiple) => ({
    value: multiple * step,
    label: multiple === 0 ? "0" : grouped(((multiple * step) / unit).toFixed(places)) + suffix,
  }));
}

/**
 * Returns the ticks 0, 1, 3, 10, 30 and so on that include all values, so that one timeout does not flatten a day of latencies.
 * @param {number[]} values
 * @returns {Tick[]}
 */
export function logarithmicTicks(values) {
  const low = Math.min(...values);
  const high = Math.max(0, ...values);

  const covering = (/** @type {number[]} */ factors) => {
    const all = [0, ...multiples(0, 9).flatMap((exponent) => factors.map((factor) => factor * 10 ** exponent))];
    const last = Math.max(1, all.findIndex((value) => value >= high));
    const first = Math.min(last - 1, all.filter((value) => value <= low).length - 1);
    return all.slice(first, last + 1);
  };
  const fine = covering([1, 3]);
  return (fine.length > INTERVALS_MAX + 1 ? covering([1]) : fine).map((value) => ({ value, label: grouped(String(value)) }));
}

/**
 * Returns the round times in a period, in UTC.
 * @param {number} fromMs
 * @param {number} toMs
 * @returns {Tick[]}
 */
export function timeTicks(fromMs, toMs) {
  const stepMs = TIME_STEPS_MS.find((ms) => (toMs - fromMs) / ms <= TIME_INTERVALS_MAX) ?? toMs - fromMs;
  return multiples(Math.ceil(fromMs / stepMs), Math.floor(toMs / stepMs)).map((multiple) => ({
    value: multiple * stepMs,
    label: new Date(multiple * stepMs).toISOString().slice(11, 16),
  }));
}

/**
 * Returns the distance of a value from the top of its axis, in percent.
 * @param {number} value
 * @param {Tick[]} ticks
 */
export function depthOf(value, ticks) {
  const above = Math.max(1, Math.min(ticks.length - 1, ticks.filter((tick) => tick.value < value).length));
  const share = (value - ticks[above - 1].value) / (ticks[above].value - ticks[above - 1].value);
  return Number((100 - (100 * (above - 1 + share)) / (ticks.length - 1)).toFixed(2));
}

/**
 * Returns the runs of consecutive steps that have a value, each as its indexes.
 * @param {unknown[]} values A gap is null.
 * @param {number[]} [breaks] The steps that begin a new run in any case.
 */
export function runs(values, breaks = []) {
  /** @type {number[][]} */
  const found = [];
  for (const [index, value] of values.entries()) {
    if (value === null) continue;
    if (values[index - 1] == null || breaks.includes(index)) found.push([]);
    found[found.length - 1].push(index);
  }
  return found;
}

/**
 * @param {number} first
 * @param {number} last
 */
function multiples(first, last) {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}
