// Chromium for the console: opens tabs, reads their tables, and collects their errors.

import assert from "node:assert/strict";
import { createRequire } from "node:module";

import { TIMEOUT_MS, eventually } from "./cluster.js";

const { TENURE_CHROMIUM, TENURE_CONSOLE_MODULES } = process.env;
const require = createRequire(`${TENURE_CONSOLE_MODULES}/`);

export const VIEWS = ["overview", "orders", "positions", "statement", "leases", "history"];

export function launch() {
  return require("playwright-core").chromium.launch({ executablePath: TENURE_CHROMIUM, args: ["--disable-gpu", "--no-proxy-server"] });
}

/** Opens a tab. Its `errors` has the errors and warnings of the browser's console, and every request to another origin. */
export async function open(context, url) {
  const page = Object.assign(await context.newPage(), { errors: [] });
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on("console", (message) => ["error", "warning"].includes(message.type()) && page.errors.push(message.text()));
  page.on("pageerror", (error) => page.errors.push(error.stack));
  page.on("request", (request) => request.url().startsWith(new URL(url).origin) || page.errors.push(request.url()));
  await page.goto(url);
  return page;
}

/** Goes to a view without a reload, and waits for its data. */
export async function show(page, view) {
  await page.evaluate((hash) => (location.hash = hash), `#/${view}`);
  await page.locator(`.view[data-key="${view.split("?")[0]}"]:has(.panel):not(:has([aria-busy="true"]))`).waitFor();
}

export function panel(page, title) {
  return page.getByRole("region", { name: title, exact: true });
}

/** Returns these columns of a panel's table. An amount is its exact value, and numbers lose their separators. */
export function rows(page, title, ...columns) {
  return panel(page, title).evaluate((section, columns) => {
    const head = [...section.querySelectorAll("thead th")].map((cell) => cell.textContent);
    const number = (cell) => cell.querySelector("data")?.value ?? cell.textContent.replaceAll(",", "");
    const text = (cell) => (cell.matches(".number") ? number(cell) : cell.textContent);
    return [...section.querySelectorAll("tbody tr")].map((row) => columns.map((name) => text(row.cells[head.indexOf(name)])));
  }, columns);
}

export function chart(page, title) {
  return page.getByRole("figure", { name: title, exact: true });
}

/** Returns the headlines of the banners of a tone. */
export function banners(page, tone) {
  return page.locator(`.banner.${tone} strong`).allTextContents();
}

export function fact(page, name) {
  return page.locator(`dt:text-is("${name}") + dd`).textContent();
}

/** Waits until two values are equal. Either can be a function, which is called again for each comparison. */
export function agree(shown, expected) {
  return eventually(async () => assert.deepEqual(await shown(), typeof expected === "function" ? await expected() : expected));
}

/** Fills the open dialog, confirms it, and returns its outcome. */
export async function confirm(page, verb, reason) {
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill(reason);
  await dialog.getByRole("button", { name: verb, exact: true }).click();
  return dialog.locator(".outcome:is(.good, .warn, .bad)").textContent();
}

/** Clicks an action, confirms it, and closes the dialog. Returns the outcome. */
export async function act(page, button, verb, reason) {
  await page.getByRole("button", { name: button, exact: true }).click();
  const outcome = await confirm(page, verb, reason);
  await page.getByRole("button", { name: "Close" }).click();
  return outcome;
}

/** Fails on a serious or critical finding of axe-core. */
export async function assertAccessible(page) {
  await page.evaluate(`globalThis.axe || (() => { ${require("axe-core").source} })(); null`);
  const { violations } = await page.evaluate("axe.run({ preload: false, resultTypes: ['violations'] })");
  const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
  assert.deepEqual(serious.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}: ${failureSummary}`)), [], page.url());
}
