// Exact arithmetic on decimals, and their sensible digits. Decimals stay strings: a float would lose digits.

/** Currencies, and the coins that follow one. Their amounts have two places. */
const CASH = /USD|EUR|^(AED|ARS|AUD|BRL|CAD|CHF|COP|CZK|DAI|GBP|IDR|JPY|MXN|PLN|RON|TRY|UAH|ZAR)$/;
const CASH_PLACES = 2;

/** The significant digits of an amount in any other asset. */
const COIN_DIGITS = 6;

/** The significant digits of an amount that would be rounded to zero. */
const TINY_DIGITS = 2;

/**
 * Returns the number of places of a decimal, without the zeros at its end.
 * @param {string} value
 */
export function placesOf(value) {
  return (value.split(".")[1] ?? "").replace(/0+$/, "").length;
}

/**
 * Returns -1, 0 or 1.
 * @param {string} value
 */
export function signOf(value) {
  if (!/[1-9]/.test(value)) return 0;
  return value.startsWith("-") ? -1 : 1;
}

/** @param {string[]} values */
export function sum(values) {
  const places = values.reduce((most, value) => Math.max(most, placesOf(value)), 0);
  const total = values.reduce((units, value) => units + toUnits(value, places), 0n);
  return fromUnits(total, places);
}

/**
 * @param {string} minuend
 * @param {string} subtrahend
 */
export function difference(minuend, subtrahend) {
  return sum([minuend, subtrahend.startsWith("-") ? subtrahend.slice(1) : `-${subtrahend}`]);
}

/**
 * Returns a decimal with these places, rounded half away from zero. One that would become zero keeps its first digits.
 * @param {string} value
 * @param {number} places
 * @returns {string}
 */
export function rounded(value, places) {
  const sign = signOf(value);
  const units = (toUnits(value, places + 1) + BigInt(5 * sign)) / 10n;
  if (units === 0n && sign !== 0) return significant(value, TINY_DIGITS);
  return fromUnits(units, places);
}

/**
 * Returns a decimal without the zeros at its end.
 * @param {string} value
 */
export function trimmed(value) {
  const places = placesOf(value);
  return fromUnits(toUnits(value, places), places);
}

/**
 * Returns an amount with the digits that a trader reads in its asset.
 * @param {string} value
 * @param {string} asset
 */
export function sensible(value, asset) {
  return CASH.test(asset) ? rounded(value, CASH_PLACES) : significant(value, COIN_DIGITS);
}

/**
 * Rounds the fraction of a decimal to a number of significant digits, and drops the zeros at its end.
 * @param {string} value
 * @param {number} digits
 */
function significant(value, digits) {
  const [whole, fraction = ""] = value.replace("-", "").split(".");
  const places = signOf(whole) === 0 ? fraction.search(/[1-9]/) + digits : Math.max(0, digits - whole.length);
  return trimmed(rounded(value, places));
}

/**
 * Returns a decimal as a multiple of its last place. Further places are cut.
 * @param {string} value
 * @param {number} places
 */
function toUnits(value, places) {
  const [whole, fraction = ""] = value.split(".");
  return BigInt(whole + fraction.padEnd(places, "0").slice(0, places));
}

/**
 * @param {bigint} units
 * @param {number} places
 */
function fromUnits(units, places) {
  const digits = String(units < 0n ? -units : units).padStart(places + 1, "0");
  const point = digits.length - places;
  return `${units < 0n ? "-" : ""}${digits.slice(0, point)}${places > 0 ? "." : ""}${digits.slice(point)}`;
}
