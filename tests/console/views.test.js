// Every view shows the values of the command line, and the actions have their effect.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";

import { decimal, difference, printable } from "../../crates/http/console/format.js";
import { VIEWS, act, agree, assertAccessible, confirm, fact, launch, open, panel, rows, show } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

const MARKUP = `<img src=x onerror="document.title='hit'"><b>&amp;`;

let cluster, browser, page, manual, filled, unknown;

/** Returns a value of the command line as a table shows it. */
const plain = (value) => (value === null ? "–" : String(value).replace(/^(-?\d+\.\d*?)0+$/, "$1").replace(/\.$/, ""));
const listed = (command, ...fields) => async () => (await cluster.run(command)).map((row) => fields.map((field) => plain(row[field])));
const states = () => rows(page, "Accounts", "Account", "State");

before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(), launch()]);
  manual = await cluster.acquire("manual", MARKUP);
  filled = await cluster.place(manual, { type: "MARKET", quantity: "0.12345" }, "FILLED");
  await cluster.place(manual, { price: "57000.01" }, "OPEN");
  await cluster.place(manual, { symbol: "ETHUSDT", side: "SELL", quantity: "2", price: "3200" }, "OPEN");
  // Prices and profits stay as they are from here on.
  await cluster.exchange("settings", { quoting: false });
  ({ order_id: unknown } = await cluster.post("orders/authorize", cluster.order(await cluster.acquire("desk", "bot-2"), { price: "57000" })));
  await cluster.post("orders/report", { reports: [{ order_id: unknown, unknown: "TIMEOUT" }] });
  await cluster.exchange("faults", { faults: [{ on: "event", do: "lose" }] });
  await cluster.exchange("deposit", { account: "main", asset: "USDT", amount: "-900.5" });
  await cluster.post("jobs", { kind: "failover_drill", passed: true, summary: MARKUP });
  page = await open(await browser.newContext(), cluster.announced.find((line) => line.startsWith("console: ")).split(" ")[1]);
});

afterEach(async () => {
  assert.deepEqual(page.errors, []);
  assert.equal(await page.locator("main img, main b").count(), 0);
});

after(() => Promise.all([browser?.close(), cluster?.stop()]));

test("decimals keep all digits", () => {
  assert.equal(decimal("-12345678901234567890.000000000000000001"), "-12,345,678,901,234,567,890.000000000000000001");
  assert.deepEqual(["100.00", "1000", "0.10"].map(decimal), ["100", "1,000", "0.1"]);
  assert.deepEqual([difference("0.3", "0.1"), difference("-0.5", "99999999999999999999")], ["0.2", "-99999999999999999999.5"]);
  assert.equal(printable("a\u202eb\n"), "a\\u202eb\\u000a");
});

test("orders equal the command line", async () => {
  await show(page, "orders");
  const columns = ["Order", "Account", "Symbol", "Side", "Quantity", "Price", "Filled", "Status"];
  const fields = ["order_id", "account", "symbol", "side", "quantity", "price", "filled_quantity", "status"];
  await agree(() => rows(page, "Orders", ...columns), listed("order list", ...fields));
  await agree(() => rows(page, "Unresolved", ...columns), listed("order unresolved", ...fields));
  assert.deepEqual(await rows(page, "Unresolved", "Order"), [[String(unknown)]]);
});

test("filters are in the address", async () => {
  await page.getByLabel("Status").selectOption("FILLED");
  await agree(() => rows(page, "Orders", "Order"), [[String(filled)]]);
  assert.ok(page.url().endsWith("#/orders?status=FILLED"));
  await page.goBack();
  await agree(() => page.getByLabel("Status").inputValue(), "");
});

test("new order keeps focus and typed text", async () => {
  await page.getByLabel("Symbol").pressSequentially("ETH");
  const id = await cluster.place(manual, { price: "56000" }, "OPEN");
  await panel(page, "Orders").getByRole("link", { name: String(id), exact: true }).waitFor();
  await page.keyboard.type("usdt\n");
  await agree(() => rows(page, "Orders", "Symbol"), [["ETHUSDT"]]);
});

test("order shows its life and fills", async () => {
  await show(page, `order?id=${filled}`);
  const { fills, client_order_id } = await cluster.run(`order get ${filled}`);
  assert.deepEqual(await rows(page, "Fills", "Trade", "Quantity", "Price"), fills.map((it) => [it.trade_id, it.quantity, it.price].map(plain)));
  assert.equal(await fact(page, "Client order id"), client_order_id);
  assert.match((await rows(page, "Life", "Event")).join(), /^Recorded under the lease manual.*Authorised.*Filled .*FILLED$/);
});

test("positions equal the command line", async () => {
  await show(page, "positions");
  const held = listed("position list", "account", "symbol", "quantity", "open_buy", "open_sell", "profit");
  await agree(() => rows(page, "Positions", "Account", "Symbol", "Position", "Open to buy", "Open to sell", "Profit"), held);
  await agree(() => rows(page, "Balances", "Asset", "Log expects", "Exchange has").then((it) => it.sort()), listed("balance list", "asset", "expected", "actual"));
  await agree(() => rows(page, "Findings", "Asset", "Difference"), [["USDT", "-900.5"]]);
  await agree(() => rows(page, "Findings", "Log expects", "Exchange has"), listed("reconcile findings", "expected", "actual"));
  const limits = await rows(page, "Limits", "Scope", "Limit", "Used", "Allowed");
  assert.deepEqual(limits.filter(([scope]) => scope === "account main"), [["account main", "open_orders_max", "3", "200"]]);
});

test("leases equal the command line", async () => {
  await show(page, "leases");
  await agree(() => rows(page, "Leases", "Lease", "Holder", "Token"), listed("lease list", "name", "holder", "token"));
  assert.deepEqual((await rows(page, "Leases", "Holder"))[1], [MARKUP]);
  assert.match((await rows(page, "Leases", "Time left"))[0][0], /^5\d min/);
});

test("overview equals the command line", async () => {
  await show(page, "overview");
  const status = (list, ...fields) => async () => (await cluster.run("status"))[list].map((row) => fields.map((field) => plain(row[field])));
  await agree(() => rows(page, "Cluster", "Node", "Role", "Process"), status("nodes", "name", "role", "pid"));
  await agree(() => rows(page, "Problems", "Runbook", "Problem", "Next step"), status("problems", "code", "what", "next"));
  await agree(() => Promise.all([fact(page, "Failure tolerance"), states()]), ["1 node", [["main", "can trade"], ["sim", "can trade"]]]);
  await agree(() => rows(page, "Accounts", "Unresolved"), [["0"], ["1"]]);
  assert.match((await rows(page, "Exchanges", "Leader's weight this minute"))[0][0], /^[\d,]+ of 6,000$/);
  await page.getByRole("link", { name: "balance_differs" }).click();
  await panel(page, "TenureBalanceUnexplained").getByText("Remedy.").waitFor();
});

test("resolve settles an unknown order", async () => {
  await show(page, "orders");
  assert.match(await act(page, `Resolve order ${unknown}`, "Resolve", "not at the exchange"), /NEVER_PLACED/);
  assert.deepEqual(await cluster.run("order unresolved"), []);
});

test("mode and breaker stop accounts", async () => {
  await show(page, "overview");
  await page.getByRole("button", { name: "Set mode" }).click();
  await page.getByLabel("Scope", { exact: true }).fill("account:none");
  assert.match(await confirm(page, "Set mode", "typo"), /^Refused, nothing was changed/);
  await page.getByLabel("Scope", { exact: true }).fill("account:sim");
  await page.getByText("Only orders that reduce a position are accepted for account sim.").waitFor();
  assert.match(await confirm(page, "Set mode", "drill"), /is reduce-only/);
  await page.keyboard.press("Escape");
  await agree(states, [["sim", "limited"], ["main", "can trade"]]);
  await act(page, "Trip breaker of sim", "Trip", "");
  await agree(states, [["main", "stopped"], ["sim", "stopped"]]);
  await act(page, "Reset breaker of sim", "Reset", "drill over");
  await act(page, "Change mode of account:sim", "Set mode", "drill over");
  await agree(states, [["main", "can trade"], ["sim", "can trade"]]);
  // The browser logs the status of the refusal.
  assert.match(page.errors.splice(0).join(), /^[^,]*status of 4\d\d[^,]*$/);
});

test("transfer and drain move the leader", async () => {
  const [, { id, name }] = await cluster.nodes();
  assert.equal(await act(page, `Transfer leadership to ${name}`, "Transfer", "drill"), `${name} leads.`);
  assert.equal((await cluster.run("status")).leader, id);
  assert.equal(await act(page, `Drain ${name}`, "Drain", "kernel update"), `${name} is draining.`);
  await eventually(async () => assert.notEqual((await cluster.run("status")).leader, id));
  await act(page, `End drain ${name}`, "End the drain", "updated");
});

test("kill switch empties the book", async () => {
  const book = async () => (await cluster.exchange("ledger")).orders.filter((it) => it.account === "main" && it.status === "NEW").length;
  assert.equal(await book(), 3);
  await show(page, "leases");
  await page.getByRole("button", { name: "Kill switch" }).press("Enter");
  await page.getByLabel("Also cancel the open orders").check();
  await page.getByText("The cluster cancels the open orders").waitFor();
  await assertAccessible(page);
  assert.match(await confirm(page, "Stop trading", MARKUP), /all is engaged/);
  await page.keyboard.press("Enter");
  await agree(book, 0);
  await show(page, "overview");
  await agree(() => rows(page, "Switches", "Reason", "Cancels"), [[MARKUP, "done: 3 canceled, 0 filled, 0 open, 0 unknown"]]);
  assert.deepEqual(await states(), [["main", "stopped"], ["sim", "stopped"]]);
});

test("history equals the command line", async () => {
  await show(page, "history");
  const changes = listed("history", "term", "cause", "detected_ms", "active_ms");
  await agree(() => rows(page, "Failovers", "Term", "Cause", "Detected, ms", "Active, ms"), async () => (await changes()).reverse());
  const records = async () => (await cluster.run("audit list")).map(({ action, actor, reason }) => [action, actor || "–", reason || "–"]);
  await agree(() => rows(page, "Audit history", "Action", "By", "Reason"), records);
  assert.ok((await records()).some(([action, actor, reason]) => action.startsWith("kill") && actor === "console" && reason === MARKUP));
  assert.deepEqual(await rows(page, "Circuit breakers", "Action"), [["breaker reset"], ["breaker trip"]]);
  assert.deepEqual(await rows(page, "Drills and backups", "Result", "Summary"), [["passed", MARKUP]]);
  const report = async () => (await cluster.run("report reliability")).outages.map(({ cause }) => [cause]).reverse();
  await agree(() => rows(page, "Outages", "Cause"), report);
});

test("views are accessible, and fit a phone", async () => {
  for (const [colorScheme, width] of [["light", 1280], ["dark", 360]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 720 });
    for (const view of [...VIEWS, `order?id=${filled}`, "runbook?name=TenureNodeFault"]) {
      await show(page, view);
      await assertAccessible(page);
      assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width, view);
      assert.ok(await page.getByRole("button", { name: "Kill switch" }).isVisible());
    }
  }
});

test("status page names no account", async () => {
  const status = await open(await browser.newContext(), `${cluster.url()}/status`);
  const lines = () => status.reload().then(() => status.getByRole("row").allInnerTexts());
  await agree(lines, ["Leases\tup", "Trading\tdown", "Exchange sim\tup"]);
  assert.doesNotMatch(await status.locator("main").innerHTML(), /main|127\.0\.0\.1|BTC|<script/);
  await assertAccessible(status);
  await show(page, "overview");
  await act(page, "Release all", "Release", "drill over");
  await agree(lines, ["Leases\tup", "Trading\tup", "Exchange sim\tup"]);
  assert.deepEqual(status.errors, []);
});

test("account without open symbol is stopped", async () => {
  await cluster.post("kill-switches/symbol:BTCUSDT/engage", {});
  await agree(states, [["main", "limited"], ["sim", "limited"]]);
  await cluster.post("kill-switches/symbol:ETHUSDT/engage", {});
  await agree(states, [["main", "stopped"], ["sim", "stopped"]]);
});

test("every one of many switches can be released", async () => {
  for (let number = 0; number < 110; number++) await cluster.post(`kill-switches/trader:t${number}/engage`, {});
  await panel(page, "Switches").getByText("102 further rows").waitFor();
  for (const count of [110, 112]) {
    await panel(page, "Switches").getByRole("button", { name: "Show more" }).click();
    await agree(async () => (await rows(page, "Switches", "Scope")).length, count);
  }
  await act(page, "Release symbol:BTCUSDT", "Release", "drill over");
  await agree(states, [["main", "limited"], ["sim", "limited"]]);
});

test("unreconciled direct account is stopped", async () => {
  await cluster.configure((desk) => (desk.accounts.sim.reconciliation = true));
  await agree(states, [["sim", "stopped"], ["main", "limited"]]);
  const { what } = (await cluster.run("status")).problems.find(({ code }) => code === "account_closed");
  assert.match(what, /sim takes no orders: it needs reconciliation/);
});
