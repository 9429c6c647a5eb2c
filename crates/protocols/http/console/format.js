// Values as text.

import { trimmed } from "./decimal.js";

/** The mark for a value that is unknown or does not apply. */
export const NONE = "–";

/** A holder's name can have 64 KiB. */
const CHARACTERS_MAX = 300;

/**
 * Returns a decimal with its whole part in groups of three, and a true minus sign.
 * @param {string} value
 */
export function grouped(value) {
  return value.replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ",")).replace("-", "−");
}

/**
 * Returns a decimal with all its digits, without the zeros at its end.
 * @param {string | number | null | undefined} value
 */
export function decimal(value) {
  return value == null ? NONE : grouped(trimmed(String(value)));
}

/**
 * Returns the used share of a limit. It is rounded down, so that only a full limit shows 100 %.
 * @param {number} share
 */
export function percent(share) {
  if (share >= 10) return "> 999 %";
  return 0 < share && share < 0.01 ? "< 1 %" : `${Math.floor(share * 100 + 1e-9)} %`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.floor(ms / 1000);
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (seconds < 60) return `${(Math.floor(ms / 100) / 10).toFixed(1)} s`;
  if (minutes < 60) return `${minutes} min ${seconds % 60} s`;
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/**
 * Returns the time since a moment. Below a minute it has whole seconds.
 * @param {number} sinceMs
 */
export function age(sinceMs) {
  const ms = Math.max(0, Date.now() - sinceMs);
  return ms < 60_000 ? `${Math.floor(ms / 1000)} s` : duration(ms);
}

/**
 * Returns a time in UTC, with its date unless that is today.
 * @param {string | null} rfc3339
 */
export function time(rfc3339) {
  if (!rfc3339) return NONE;
  const [date, clock] = rfc3339.replace("Z", "").split("T");
  return new Date().toISOString().startsWith(date) ? clock : `${date} ${clock}`;
}

/**
 * Returns a user's text with control characters escaped, so that it cannot reverse or hide other text. A long one is cut.
 * @param {string | null} text
 */
export function printable(text) {
  if (!text) return NONE;
  const escape = (/** @type {string} */ control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const shown = text.slice(0, CHARACTERS_MAX).replace(/[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu, escape);
  return text.length > CHARACTERS_MAX ? `${shown}… (${decimal(text.length)} characters)` : shown;
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function counted(count, noun) {
  return `${decimal(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {string} name A name of the API, such as `half_open`. */
export function words(name) {
  return name.replaceAll("_", " ");
}

/**
 * Returns the name of a position: its symbol, and in hedge mode its side.
 * @param {{symbol: string | null, position_side: string | null}} position
 */
export function positionName({ symbol, position_side }) {
  return [symbol, position_side !== "BOTH" && position_side].filter(Boolean).join(" ");
}
