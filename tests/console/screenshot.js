// `cargo xtask screenshot`: the overview of `tenure dev --demo` after a killed leader, for the README. The argument is the file.
// It takes a quarter of an hour, the shortest range of the charts.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { chart, launch, open, panel, rows } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

const MINUTE_MS = 60_000;

const cluster = await Cluster.start(["--demo"]);
await pause(5 * MINUTE_MS);

// The charts get a failover and a stop. The node of the console keeps running, so it has all samples.
const [leader, follower] = await cluster.nodes();
process.kill(leader.pid, "SIGKILL");
await pause(4 * MINUTE_MS);
await cluster.run("kill-switch engage --yes --scope account:main");
await pause(MINUTE_MS / 2);
await cluster.run("kill-switch release --scope account:main --reason", "drill over");
await pause(5 * MINUTE_MS);

const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1280, height: 1000 }, deviceScaleFactor: 1.25, colorScheme: "dark" });
const page = await open(context, `${cluster.url(follower.id)}/#/overview?range=15m`);
await chart(page, "Exposure").locator("line.failover").first().waitFor({ state: "attached" });
await eventually(async () => assert.match((await rows(page, "Strategies", "State", "Standbys"))[0].join(), /^active,bot-\d$/));
const { y, height } = await panel(page, "Latest orders").boundingBox();
await page.screenshot({ path: process.argv[2], clip: { x: 0, y: 0, width: 1280, height: y + height + 10 } });
await Promise.all([browser.close(), cluster.stop()]);
