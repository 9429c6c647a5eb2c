// `cargo xtask screenshot`: the overview of `tenure dev --demo` after a killed leader, for the README. The argument is the file.

import assert from "node:assert/strict";

import { fact, launch, open, rows, show } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

const [cluster, browser] = await Promise.all([Cluster.start(["--demo", "--no-restart"]), launch()]);
const [leader, follower] = await cluster.nodes();
const context = await browser.newContext({ viewport: { width: 1180, height: 600 }, deviceScaleFactor: 1.25 });
const page = await open(context, cluster.url(follower.id));
await eventually(async () => assert.ok((await cluster.run("order list")).length >= 8));
await cluster.run("mode set reduce-only --yes --scope account:sim --reason", "hedge is being moved");
process.kill(leader.pid, "SIGKILL");
await show(page, "overview");
await eventually(async () => {
  assert.deepEqual([await fact(page, "Failure tolerance"), await rows(page, "Accounts", "State")], ["0 nodes", [["limited"], ["can trade"]]]);
});
await page.screenshot({ path: process.argv[2], fullPage: true });
await Promise.all([browser.close(), cluster.stop()]);
