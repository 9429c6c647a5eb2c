// Values as text. Decimals stay strings throughout: a float would lose digits.

/** The mark for a value that is unknown or does not apply. */
export const NONE = "–";

/** A holder's name can have 64 KiB. */
const CHARACTERS_MAX = 300;

/**
 * Returns a decimal without the zeros at its end, as its whole part in groups of three and its fraction with the point.
 * @param {string} decimal
 * @returns {[string, string]}
 */
export function decimalParts(decimal) {
  const [whole, fraction = ""] = decimal.split(".");
  return [whole.replace(/\B(?=(\d{3})+$)/g, ","), `.${fraction}`.replace(/\.?0*$/, "")];
}

/** @param {string | number | null | undefined} value */
export function decimal(value) {
  return value == null ? NONE : decimalParts(String(value)).join("");
}

/**
 * Returns the exact difference of two decimals.
 * @param {string} minuend
 * @param {string} subtrahend
 */
export function difference(minuend, subtrahend) {
  const places = Math.max(1, ...[minuend, subtrahend].map((value) => value.split(".")[1]?.length ?? 0));
  const [left, right] = [minuend, subtrahend].map((value) => {
    const [whole, fraction = ""] = value.split(".");
    return BigInt(whole + fraction.padEnd(places, "0"));
  });
  const digits = String(left < right ? right - left : left - right).padStart(places + 1, "0");
  return `${left < right ? "-" : ""}${digits.slice(0, -places)}.${digits.slice(-places)}`;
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
