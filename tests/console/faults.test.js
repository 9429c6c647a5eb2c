// The console while nodes freeze and die, on a cluster with the bots of `--demo`.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { act, agree, assertAccessible, banners, chart, confirm, fact, launch, open, panel, rows, show } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

let cluster, browser, context, page, own, others;

/** Returns the number of elements that have the colour of health. */
function green() {
  return page.evaluate(() => {
    const good = getComputedStyle(document.documentElement).getPropertyValue("--good");
    return [...document.querySelectorAll(".badge, .bar, data, .curve")].filter((it) => getComputedStyle(it).getPropertyValue("--tone") === good).length;
  });
}

const signal = (nodes, name) => nodes.forEach(({ pid }) => process.kill(pid, name));

before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(["--demo", "--no-restart"]), launch()]);
  const [leader, follower, last] = await cluster.nodes();
  [own, others] = [follower, [leader, last]];
  context = await browser.newContext();
  page = await open(context, cluster.url(own.id));
});

after(() => Promise.all([browser?.close(), cluster?.stop()]));

test("bots of the demo trade", async () => {
  await show(page, "orders?strategy=demo");
  await eventually(async () => assert.match((await rows(page, "Orders", "Status")).join(), /^(?=.*FILLED)(?=.*OPEN)(?=.*CANCELED)/));
  await show(page, "leases");
  await eventually(async () => assert.match((await rows(page, "Leases", "Lease", "Holder")).join(), /^demo,bot-[12]$/));
  assert.ok((await green()) > 0);
  assert.deepEqual(page.errors, []);
});

test("overview shows the bots and their curves", async () => {
  await show(page, "overview");
  const first = async () => (await rows(page, "Strategies", "Strategy", "State", "Active bot", "Standbys"))[0].join();
  await eventually(async () => assert.match(await first(), /^demo,active,(bot-1,bot-2|bot-2,bot-1)$/));
  await panel(page, "Exposure and limits").getByText("Position BTCUSDT").waitFor();
  for (const title of ["Profit of the day", "Exposure", "Order latency"]) await chart(page, title).locator("path").first().waitFor({ state: "attached" });
  await show(page, "leases");
});

test("positions of the demo have stops", async () => {
  await show(page, "positions?strategy=demo");
  await eventually(async () => assert.match((await rows(page, "Positions", "Stop")).join(), /^[\d.]+,[\d.]+$/));
  await show(page, "leases");
});

test("outage is one problem, and marks the prices", async () => {
  await show(page, "overview");
  await cluster.exchange("firewall", { block: "connections" });
  await panel(page, "Problems").getByText("It causes:").first().waitFor();
  await panel(page, "Profit today").getByText("old price").first().waitFor();
  await eventually(async () => assert.equal(parseInt(await page.locator(".summary .badge").textContent()), (await rows(page, "Problems", "Runbook")).length));

  await cluster.exchange("firewall", { block: "nothing" });
  await panel(page, "Profit today").getByText("old price").first().waitFor({ state: "detached" });
  await page.getByText("no problems").waitFor();
  await show(page, "leases");
});

test("ten tabs leave a connection free", async () => {
  // This proxy never answers a read of orders. The tabs want 20 different ones, and the browser has six connections.
  let [held, heldMax] = [0, 0];
  const proxy = await cluster.proxy(own.id, ({ url }, response) => {
    if (!url.startsWith("/api/v1/orders")) return true;
    heldMax = Math.max(heldMax, ++held);
    response.on("close", () => held--);
    return false;
  });
  const [profile, tabs] = [await browser.newContext(), []];
  for (let number = 0; number < 10; number++) tabs.push(await open(profile, `${proxy}/#/orders?symbol=S${number}`));
  assert.match(await act(tabs[9], "Kill switch", "Stop trading", ""), /all is engaged/);
  assert.ok(heldMax > 0 && heldMax <= 4, `${heldMax} reads at a time`);
  await profile.close();
  await cluster.post("kill-switches/all/release", { reason: "drill over" });
});

test("unknown outcome is settled by asking again", async () => {
  await page.getByRole("button", { name: "Kill switch" }).click();
  // The cluster executes the request, and its answer is lost.
  await page.route("**/engage", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  assert.match(await confirm(page, "Stop trading", "lost answer"), /^Outcome unknown/);
  await page.getByRole("button", { name: "Retry" }).click();
  // A new request would find it engaged already.
  await page.getByText("The kill switch of all is engaged.").waitFor();
  await page.keyboard.press("Escape");
  await page.getByText("Trading is stopped: the kill switch of all is engaged").waitFor();
  await page.getByText("not confirmed").waitFor({ state: "detached" });
});

test("lost quorum appears without a reload", async (run) => {
  await cluster.acquire("kept", "bot");
  await panel(page, "Leases").getByText("kept").waitFor();
  signal(others, "SIGSTOP");
  run.after(() => signal(others, "SIGCONT"));
  await page.getByText(/Trading is stopped: no quorum\..*as of its last log entry, \d+ s ago/).waitFor();
  await panel(page, "Leases").getByText(/as of \d+ s ago/).waitFor();
  assert.deepEqual((await rows(page, "Leases", "Lease", "Time left")).at(-1), ["kept", "unknown"]);
  await show(page, "overview");
  assert.deepEqual(await rows(page, "Accounts", "State"), [["stopped"], ["stopped"]]);
  // The kill switch is engaged too, but a stop has one cause.
  assert.deepEqual(await banners(page, "bad"), ["Trading is stopped: no quorum."]);
  assert.deepEqual((await rows(page, "Strategies", "State")).flat(), ["unknown", "unknown", "unknown"]);
  assert.equal(await green(), 0);
  await assertAccessible(page);
  // In a profile of its own: tabs of one profile share their answers, and the first tab may still have a recent one of the desk.
  const later = await open(await browser.newContext(), cluster.url(own.id));
  await agree(() => rows(later, "Accounts", "Account", "State"), [["main", "stopped"]]);
  assert.match(await act(later, "Kill switch", "Stop trading", ""), /^Outcome unknown/);
  await later.getByText("Kill switch: not confirmed.").waitFor();
  await show(later, "history");
  await later.getByText("The present outage is not counted yet").waitFor();
  await later.close();
});

test("killed leader appears without a reload", async () => {
  await eventually(async () => {
    if ((await cluster.run("status")).leader !== others[0].id) await cluster.run(`leader transfer --yes --to ${others[0].id}`);
    assert.equal(await fact(page, "Leader"), others[0].name);
  });
  signal([others[0]], "SIGKILL");
  await agree(() => rows(page, "Cluster", "Node", "State").then((all) => all.filter(([, state]) => state !== "up")), [[others[0].name, "unreachable"]]);
  await agree(() => fact(page, "Leader"), async () => (await cluster.nodes())[0].name);
  assert.equal(await fact(page, "Failure tolerance"), "0 nodes");
  await chart(page, "Exposure").locator("line.failover").first().waitFor({ state: "attached" });
  await show(page, "history");
  await agree(async () => (await rows(page, "Failovers", "From", "Cause"))[0], [others[0].name, "crash"]);
});

test("silent node links to the others", async () => {
  await show(page, "overview");
  for (const [fault, remedy] of [["SIGSTOP", "SIGCONT"], ["SIGKILL"]]) {
    await eventually(async () => assert.ok((await green()) > 0));
    signal([own], fault);
    await page.getByText(new RegExp(`${own.name} does not answer. Everything here is \\d+ s old`)).waitFor();
    await eventually(async () => assert.deepEqual(await rows(page, "Accounts", "State"), [["unknown"], ["unknown"]]));
    assert.equal(await green(), 0);
    if (remedy) signal([own], remedy);
  }
  const link = page.locator(".banner").getByRole("link", { name: others[1].name });
  assert.equal(await link.getAttribute("href"), `${cluster.url(others[1].id)}/#/overview`);
  await page.getByRole("button", { name: "Kill switch" }).click();
  assert.match(await confirm(page, "Stop trading", ""), /^Outcome unknown/);
  assert.deepEqual(page.errors.filter((it) => !it.startsWith("Failed to load resource")), []);
});
