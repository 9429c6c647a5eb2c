// `cargo xtask bench console`: the size of the console, the time to open each view on a small and a large desk, and the cost of ten
// open tabs for lease writes. docs/benchmarks-loads.md has the method. The exit code is 1 if a figure misses its goal.

import { setTimeout as pause } from "node:timers/promises";

import { VIEWS, launch, open } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

const [SMALL, LARGE] = [{ orders: 100, leases: 100 }, { orders: 100_000, leases: 10_000 }];
const [OPEN_ROUNDS, WRITE_ROUNDS, ROUND_MS, TABS, BATCH] = [9, 21, 3000, 10, 20];

const median = (values) => [...values].sort((one, other) => one - other)[values.length >> 1];

/** Calls `work` for each number below `count`, eight at a time. */
async function repeat(count, work) {
  let next = 0;
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (next < count) await work(next++);
  }));
}

/** Starts a desk with leases and with closed orders of the direct account, whose limits are removed. */
async function desk({ orders, leases }, basePort) {
  const cluster = await Cluster.start([], basePort);
  await cluster.configure(({ accounts, strategies }) => (accounts.sim.limits = strategies.mm.limits = { open_orders_max: 1000 }));
  await repeat(leases - 1, (number) => eventually(() => cluster.acquire(`lease/${number}`, "bot")));
  const lease = await cluster.acquire("desk", "bot");
  await repeat(orders / BATCH, async () => {
    const batch = Array.from({ length: BATCH }, () => cluster.order(lease, { price: "60000" }));
    const authorised = await Promise.all(batch.map((order) => eventually(() => cluster.post("orders/authorize", order))));
    await eventually(() => cluster.post("orders/report", { reports: authorised.map(({ order_id }) => ({ order_id, not_sent: true })) }));
  });
  return cluster;
}

/** Opens a view in a new browser profile. Returns the time until all its panels have their data, and the bytes of its files. */
async function openView(browser, cluster, view) {
  const context = await browser.newContext();
  const page = await open(context, `${cluster.url()}/#/${view}`);
  const isShown = () => document.querySelector(".view:has(.panel):not(:has([aria-busy=true]))") && performance.now();
  const ms = await (await page.waitForFunction(isShown)).jsonValue();
  const bytes = await page.evaluate(() => performance.getEntries().reduce((sum, { decodedBodySize = 0 }) => sum + decodedBodySize, 0));
  await context.close();
  return { ms, bytes };
}

/** Returns the requests that ten visible tabs send in the time of a round, each with its delay. */
async function recordTabs(browser, cluster, node) {
  const [context, seen] = [await browser.newContext(), []];
  const proxy = await cluster.proxy(node, ({ url }) => seen.push({ url, atMs: Date.now() }) > 0);
  for (let number = 0; number < TABS; number++) await open(context, `${proxy}/#/${VIEWS[number % VIEWS.length]}`);
  // The first round still has the files of the last tab.
  await pause(2 * ROUND_MS);
  const fromMs = Date.now() - ROUND_MS;
  return seen.filter(({ atMs }) => atMs >= fromMs).map(({ url, atMs }) => ({ url, delayMs: atMs - fromMs }));
}

/** Returns the rate of lease writes while these requests are sent to a node. */
async function writes(cluster, node, requests) {
  const replay = ({ url, delayMs }) => pause(delayMs).then(() => fetch(cluster.url(node) + url)).then((response) => response.arrayBuffer());
  const [{ per_second }] = await Promise.all([cluster.run(`bench writes --clients 64 --duration ${ROUND_MS}ms`), ...requests.map(replay)]);
  return per_second;
}

function report(name, value, isMet, goal) {
  console.log(`| ${name} | ${value} | ${goal} | ${isMet === null ? "" : isMet ? "yes" : "**no**"} |`);
  if (isMet === false) process.exitCode = 1;
}

const basePort = Number(process.env.TENURE_BASE_PORT ?? 9000);
const [small, large, browser] = [await desk(SMALL, basePort), await desk(LARGE, basePort + 1000), await launch()];
console.log("| | figure | goal | met |\n|---|---|---|---|");
const { bytes } = await openView(browser, small, "overview");
report("files that a tab loads", `${(bytes / 1024).toFixed(0)} KiB`, bytes < 200 * 1024, "below 200 KiB");
for (const view of VIEWS) {
  const times = [[], []];
  for (let round = 0; round < 2 * OPEN_ROUNDS; round++) times[round % 2].push((await openView(browser, [small, large][round % 2], view)).ms);
  const [few, many] = times.map(median);
  report(`open ${view}: large desk ÷ small desk`, `${many.toFixed(0)} ÷ ${few.toFixed(0)} ms = ${(many / few).toFixed(2)}`, many <= 2 * few, "at most 2");
}
await small.stop();

const [leader] = await large.nodes();
const requests = await recordTabs(browser, large, leader.id);
await browser.close();
const ratios = [];
for (let round = 0; round < WRITE_ROUNDS; round++) {
  const rates = new Map();
  // The order alternates, so that a drift of the machine cancels out.
  for (const replayed of round % 2 ? [[], requests] : [requests, []]) rates.set(replayed === requests, await writes(large, leader.id, replayed));
  ratios.push(rates.get(true) / rates.get(false));
}
const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
report("requests of ten tabs", `${((1000 * requests.length) / ROUND_MS).toFixed(0)} a second`, null, "");
report("lease writes a second: with them ÷ without", `${median(ratios).toFixed(2)} (${range})`, median(ratios) >= 0.95, "at least 0.95");
await large.stop();
