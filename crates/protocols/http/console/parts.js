// The parts that views are made of: panels, tables, badges, bars and filters.

/** @import {Answer} from "./api.js" */
/** @import {Child} from "./dom.js" */

import { isStale, mayOperate, redraw } from "./api.js";
import { h } from "./dom.js";
import { NONE, age, counted, decimal, printable, time } from "./format.js";

/** @typedef {"good" | "warn" | "bad" | "info" | "idle"} Tone */

/**
 * A column: its title, the content of a cell, and its kind. Only prose is wrapped.
 * @template T
 * @typedef {[title: string, cell: (row: T) => Child, kind?: "number" | "prose" | "code"]} Column
 */

/** The rows of a page, and those that a click adds to a table. Thousands would take the browser too long to lay out each second. */
export const ROWS_MAX = 100;

/** The rows that a table of the overview has at first, so that a large desk does not push the others out of sight. */
export const ROWS_FIRST = 10;

/** The columns that fit a phone. */
const PHONE_COLUMNS_MAX = 3;

/** @type {Map<string, number>} The rows that the user has added to each table, by the titles of its columns. */
const added = new Map();

/**
 * Returns a panel with the content for an answer. A stale answer loses its colours, and shows its age.
 * @template T
 * @param {string} title
 * @param {Answer<T>} answer
 * @param {(body: T) => Child} content
 * @param {Child} [tools]
 */
export function panel(title, answer, content, tools) {
  const { body, failure } = answer;
  const isOld = body !== undefined && isStale(answer);
  return h(
    isOld ? "section.panel.stale" : "section.panel",
    { "data-key": title, "aria-label": title, "aria-busy": String(body === undefined && !failure) },
    h("header", {}, h("h2", {}, title), isOld && h("span.age", {}, `as of ${age(answer.atMs)} ago`), h("div.tools", {}, tools)),
    failure && h("p.faint", {}, `${isOld ? "Not updated" : "Not available"}: ${printable(failure.message)}.`),
    body === undefined ? !failure && h("p.faint", {}, "Loading…") : content(body),
  );
}

/**
 * Returns a table of the first rows, and a button that shows more.
 * @template T
 * @param {T[]} all
 * @param {(row: T) => string | number} key
 * @param {Column<T>[]} columns
 * @param {string} empty The text in place of a table without rows.
 * @param {number} [first] The number of rows at first.
 */
export function table(all, key, columns, empty, first = ROWS_MAX) {
  if (all.length === 0) return h("p.faint", {}, empty);
  const name = columns.map(([title]) => title).join();
  const rows = all.slice(0, first + (added.get(name) ?? 0));
  const onclick = () => {
    added.set(name, (added.get(name) ?? 0) + ROWS_MAX);
    redraw();
  };
  // On a phone a wide row is a card: its cells have the title of their column, and the empty ones are hidden.
  const cell = (/** @type {T} */ row, /** @type {Column<T>} */ [title, content, kind]) => {
    const shown = content(row);
    return h(`td.${kind ?? ""}${shown === NONE ? ".none" : ""}`, { "data-title": title }, shown);
  };
  const head = columns.map(([title, , kind = ""]) => h(`th.${kind}`, { scope: "col" }, title || h("span.unseen", {}, "Actions")));
  const body = rows.map((row) => h("tr", { "data-key": key(row) }, columns.map((column) => cell(row, column))));
  return h(
    columns.length > PHONE_COLUMNS_MAX ? "div.table.cards" : "div.table",
    { tabindex: 0 },
    h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)),
    all.length > rows.length && h("p.faint", {}, `${counted(all.length - rows.length, "further row")} `, h("button", { type: "button", onclick }, "Show more")),
  );
}

/**
 * Returns a name. A long one is cut to fit, and is whole in its title.
 * @param {string | null} name
 */
export function label(name) {
  return name ? h("span.name", { title: printable(name) }, printable(name)) : NONE;
}

/**
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h(`span.badge.${tone}`, {}, text);
}

/**
 * Marks a figure that rests on a price which is not current.
 * @param {Child} figure
 */
export function oldPrice(figure) {
  return h("span.stale.old-price", { title: "The price is not current." }, figure, " ", badge("warn", "old price"));
}

/**
 * Returns a bar that is filled to a share. By default it warns from 80 % on.
 * @param {number} share
 * @param {Tone} [tone]
 */
export function bar(share, tone = share >= 1 ? "bad" : share >= 0.8 ? "warn" : "info") {
  const width = `${(Math.min(Math.max(share, 0), 1) * 100).toFixed(1)}%`;
  return h(`svg.bar.${tone}`, { "aria-hidden": "true" }, h("rect", { width, height: "100%" }));
}

/**
 * Returns a bar with its two numbers.
 * @param {string | number} used
 * @param {string | number} allowed
 */
export function usage(used, allowed, share = Number(used) / Number(allowed)) {
  return h("span.usage", {}, bar(share), `${decimal(used)} of ${decimal(allowed)}`);
}

/** @param {[string, Child][]} pairs */
export function facts(pairs) {
  return h("dl.facts", {}, pairs.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value ?? NONE))));
}

/** @param {string | null} rfc3339 */
export function moment(rfc3339) {
  const [seconds, fraction] = time(rfc3339).split(".");
  return h("time", { datetime: rfc3339, title: rfc3339 }, seconds, fraction && h("span.faint", {}, `.${fraction}`));
}

/**
 * Returns the address of a view. Empty parameters are left out.
 * @param {string} view
 * @param {Record<string, string | null>} [parameters]
 */
export function address(view, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).flatMap(([name, value]) => (value ? [[name, value]] : [])));
  return query.size ? `#/${view}?${query}` : `#/${view}`;
}

/**
 * Returns a button that opens a confirmation, if the user's role allows changes.
 * @param {string} label
 * @param {string} subject Completes the label for screen readers.
 * @param {() => void} onclick
 */
export function action(label, subject, onclick) {
  return mayOperate() && h("button", { type: "button", "aria-label": `${label} ${subject}`, onclick }, label);
}

/**
 * Returns a form whose fields are the parameters of a view's address.
 * @param {string} view
 * @param {URLSearchParams} query
 * @param {[name: string, label: string, choices?: string[]][]} fields
 */
export function filters(view, query, fields) {
  const apply = (/** @type {Event} */ event) => {
    event.preventDefault();
    const values = new FormData(/** @type {HTMLFormElement} */ (event.currentTarget));
    location.hash = address(view, Object.fromEntries(fields.map(([name]) => [name, String(values.get(name)).trim()])));
  };
  const controls = fields.map(([name, label, choices]) => {
    const value = query.get(name) ?? "";
    const option = (/** @type {string} */ it) => h("option", { "data-key": it, value: it, selected: it === value }, it || "all");
    const control = choices ? h("select", { name }, [...new Set(["", ...choices, value])].map(option)) : h("input", { name, value, size: 12 });
    return h("label", {}, label, control);
  });
  return h("form.filters", { onchange: apply, onsubmit: apply }, controls, h("button", {}, "Filter"));
}

/**
 * Returns the links to the first page of a list and to the next one.
 * @param {string} view
 * @param {URLSearchParams} query
 * @param {Answer<unknown>} answer
 * @param {"before" | "after"} cursor The parameter that selects a page.
 */
export function pages(view, query, answer, cursor) {
  const link = (/** @type {string} */ label, /** @type {string | null} */ value) =>
    h("a", { "data-key": label, href: address(view, { ...Object.fromEntries(query), [cursor]: value }) }, label);
  const [first, next] = cursor === "before" ? ["Newest", "Older"] : ["First page", "Next page"];
  return [query.has(cursor) && link(first, null), answer.next && link(next, answer.next.get(cursor))];
}
