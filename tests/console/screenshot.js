// `cargo xtask screenshot`: the first screen of `tenure dev --demo`, for the README. The argument is the file.

import assert from "node:assert/strict";

import { launch, open, panel, rows } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

const cluster = await Cluster.start(["--demo"]);
const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1280, height: 1000 }, deviceScaleFactor: 1.25, colorScheme: "dark" });
const page = await open(context, `${cluster.url()}/#/overview`);

// The bots build their positions, and place their stops.
for (const symbol of ["BTCUSDT", "ETHUSDT"]) {
  await eventually(async () => assert.ok((await cluster.run(`position list --strategy demo --symbol ${symbol}`))[0].stop_price));
}

// In their first minute the bots have only paid fees, so the market rises by 1 %.
await cluster.exchange("price", { symbol: "BTCUSDT", price: "60600" });
await panel(page, "Profit today").locator(".headline data.good").waitFor();
await eventually(async () => assert.match((await rows(page, "Strategies", "State", "Standbys"))[0].join(), /^active,bot-\d$/));

const { y, height } = await panel(page, "Strategies").boundingBox();
await page.screenshot({ path: process.argv[2], clip: { x: 0, y: 0, width: 1280, height: y + height + 10 } });
await Promise.all([browser.close(), cluster.stop()]);
