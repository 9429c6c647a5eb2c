// Amounts on the page. Each has its asset and sensible digits, and its exact value as its title.

/** @import {Instrument} from "./types.js" */

import { desk, redraw } from "./api.js";
import { placesOf, rounded, sensible, signOf, sum, trimmed } from "./decimal.js";
import { h } from "./dom.js";
import { NONE, decimal, grouped, printable } from "./format.js";

/** @typedef {string | null | undefined} Value A decimal, if it is known. */

/** Whether the user wants all digits: a phone and a keyboard cannot hover. */
let isExact = false;

/**
 * Returns a symbol's assets and increments. They are missing until the desk is read, and after the symbol has left it.
 * @param {{account: string | null, symbol: string | null, venue?: string | null}} row
 * @returns {Instrument}
 */
export function instrumentOf({ account, symbol, venue }) {
  const { accounts, venues } = desk().body?.configuration ?? {};
  const name = venue ?? accounts?.[account ?? ""]?.venue;
  const instrument = venues?.[name ?? ""]?.symbols?.[symbol ?? ""] ?? {};
  return Number(instrument.contract_size ?? 1) === 1 ? instrument : { ...instrument, base: "contracts" };
}

/**
 * @param {Value} value
 * @param {string | null} [asset]
 */
export function amount(value, asset) {
  return value == null ? NONE : element("data", value, grouped(digits(value, asset)), asset);
}

/**
 * Returns a profit or a loss, with its sign and colour.
 * @param {Value} value
 * @param {string | null} [asset]
 */
export function profit(value, asset) {
  if (value == null) return NONE;
  const sign = signOf(value);
  const tone = ["bad", "", "good"][sign + 1];
  return element(`data.${tone}`, value, (sign > 0 ? "+" : "") + grouped(digits(value, asset)), asset);
}

/**
 * Returns an amount with all its digits, such as the quantity of an order.
 * @param {Value} value
 * @param {string | null} [asset]
 */
export function exact(value, asset) {
  return value == null ? NONE : element("data", value, decimal(value), asset);
}

/**
 * Returns a price with all its digits, and at least those of the tick.
 * @param {Value} value
 * @param {Instrument} instrument
 */
export function price(value, { quote, tick = "1" }) {
  if (value == null) return NONE;
  return element("data", value, grouped(rounded(value, Math.max(placesOf(value), placesOf(tick)))), quote);
}

/**
 * Returns an average of prices, rounded to the places of the tick.
 * @param {Value} value
 * @param {Instrument} instrument
 */
export function averagePrice(value, { quote, tick }) {
  if (value == null || !tick || isExact) return amount(value, quote);
  return element("data", value, grouped(rounded(value, placesOf(tick))), quote);
}

/**
 * Returns the sum for each asset. It is null if one of its parts is unknown.
 * @param {[asset: string, value: string | null][]} parts
 * @returns {[asset: string, total: string | null][]}
 */
export function totals(parts) {
  const assets = [...new Set(parts.map(([asset]) => asset))].sort();
  return assets.map((asset) => {
    const values = parts.filter(([other]) => other === asset).map(([, value]) => value);
    const known = values.filter((value) => value !== null);
    return [asset, known.length === values.length ? sum(known) : null];
  });
}

/**
 * Returns a line for each asset.
 * @param {[asset: string, value: string | null][]} values
 * @param {typeof amount} [show]
 */
export function byAsset(values, show = amount) {
  const line = (/** @type {typeof values[0]} */ [asset, value]) =>
    h("div", {}, value === null ? h("span.faint", {}, `${printable(asset)}: no price`) : show(value, asset));
  return values.length === 0 ? NONE : values.map(line);
}

/** Returns the checkbox that shows all digits of every amount. */
export function exactSwitch() {
  const onchange = (/** @type {Event} */ event) => {
    isExact = /** @type {HTMLInputElement} */ (event.target).checked;
    redraw();
  };
  return h("label.check", {}, h("input", { type: "checkbox", checked: isExact, onchange }), "Show all digits");
}

/**
 * @param {string} value
 * @param {string | null | undefined} asset
 */
function digits(value, asset) {
  return isExact ? trimmed(value) : sensible(value, asset ?? "");
}

/**
 * @param {string} selector
 * @param {string} written The decimal as the API has it.
 * @param {string} text
 * @param {string | null | undefined} asset
 */
function element(selector, written, text, asset) {
  const value = trimmed(written);
  if (!asset) return h(selector, { value, title: value }, text);
  return h(selector, { value, title: `${value} ${printable(asset)}` }, text, " ", h("small", {}, printable(asset)));
}
