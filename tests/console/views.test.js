// Every view shows the values of the command line, and the actions have their effect.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";

import { linearTicks, logarithmicTicks } from "../../crates/protocols/http/console/axes.js";
import { difference, sensible, sum } from "../../crates/protocols/http/console/decimal.js";
import { decimal, percent, printable } from "../../crates/protocols/http/console/format.js";
import { VIEWS, act, agree, assertAccessible, banners, chart, confirm, fact, launch, open, panel, rows, show } from "./browser.js";
import { Cluster, eventually } from "./cluster.js";

const MARKUP = `<img src=x onerror="document.title='hit'"><b>&amp;`;

let cluster, browser, page, manual, filled, unknown;

/** Returns a value of the command line as a table shows it. */
const plain = (value) => (value === null ? "–" : String(value).replace(/^(-?\d+\.\d*?)0+$/, "$1").replace(/\.$/, ""));
const listed = (command, ...fields) => async () => (await cluster.run(command)).map((row) => fields.map((field) => plain(row[field])));
const states = () => rows(page, "Accounts", "Account", "State");

before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(), launch()]);
  await cluster.configure((desk) => (desk.accounts.main.limits.long_only = false));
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
  assert.equal(decimal("-12345678901234567890.000000000000000001"), "−12,345,678,901,234,567,890.000000000000000001");
  assert.deepEqual(["100.00", "1000", "0.10", "-0.0"].map(decimal), ["100", "1,000", "0.1", "0"]);
  assert.deepEqual([difference("0.3", "0.1"), difference("-0.5", "99999999999999999999")], ["0.2", "-99999999999999999999.5"]);
  assert.equal(sum(["0.1", "0.2", "-9007199254740993"]), "-9007199254740992.7");
  assert.equal(printable("a\u202eb\n"), "a\\u202eb\\u000a");
});

test("amounts have sensible digits", () => {
  const cash = { "1.005": "1.01", "-1.005": "-1.01", "999.999": "1000.00", "7": "7.00", "-0.000": "0.00", "-0.004999": "-0.005", "0.00000001234": "0.000000012" };
  for (const [value, shown] of Object.entries(cash)) assert.equal(sensible(value, "USDT"), shown);
  const coins = { "0.12332655": "0.123327", "-0.000000000001": "-0.000000000001", "0.9999999": "1", "12345678901234567890.5": "12345678901234567891", "0": "0" };
  for (const [value, shown] of Object.entries(coins)) assert.equal(sensible(value, "BTC"), shown);
  assert.deepEqual([0, 0.001, 0.29, 0.9999, 9.99, 1e30].map(percent), ["0 %", "< 1 %", "29 %", "99 %", "999 %", "> 999 %"]);
});

test("axes have round ticks", () => {
  const labels = (ticks) => ticks.map(({ label }) => label).join(" ");
  assert.equal(labels(linearTicks([-0.07, 0.29])), "−0.1 0 0.1 0.2 0.3");
  assert.equal(labels(linearTicks([-1_300_000])), "−1.5M −1.0M −0.5M 0");
  assert.equal(labels(linearTicks([0.00000012])), "0 0.00000005 0.00000010 0.00000015");
  assert.equal(labels(linearTicks([0])), "0 0.2 0.4 0.6 0.8 1.0");
  assert.equal(labels(logarithmicTicks([12, 80])), "10 30 100");
  assert.equal(labels(logarithmicTicks([0, 9000])), "0 1 10 100 1,000 10,000");
});

test("orders equal the command line", async () => {
  await show(page, "orders");
  const columns = ["Order", "Account", "Symbol", "Side", "Quantity", "Status"];
  const fields = ["order_id", "account", "symbol", "side", "quantity", "status"];
  await agree(() => rows(page, "Orders", ...columns), listed("order list", ...fields));
  await agree(() => rows(page, "Unresolved", ...columns), listed("order unresolved", ...fields));
  assert.deepEqual(await rows(page, "Unresolved", "Order"), [[String(unknown)]]);

  // The market order shows the price of its fills.
  const { average_price } = await cluster.run(`order get ${filled}`);
  assert.deepEqual(await rows(page, "Orders", "Price", "Filled"), [["57000", "–"], ["3200", "–"], ["57000.01", "–"], [plain(average_price), "0.12345"]]);
  await panel(page, "Orders").getByRole("row", { name: /SELL LIMIT 2 ETH 3,200\.00 USDT/ }).waitFor();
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

  // A strategy's position is a part of its account's, and counts once.
  const total = panel(page, "Positions").locator("dd data").first();
  await agree(() => total.getAttribute("title"), async () => {
    const whole = (await cluster.run("position list")).filter(({ strategy }) => strategy === null);
    return `${plain(sum(whole.map(({ profit }) => profit ?? "0")))} USDT`;
  });
});

test("statement equals the command line", async () => {
  await show(page, "statement");
  const stated = (list, ...fields) => async () => (await cluster.run("statement --account main"))[list].map((row) => fields.map((field) => plain(row[field])));
  await agree(() => rows(page, "Profit of main", "Strategy", "Realised", "Fees"), stated("strategies", "strategy", "realized_profit", "fees"));
  await agree(() => rows(page, "Positions of main", "Symbol", "Position"), stated("strategies", "symbol", "quantity"));
  await agree(() => rows(page, "Balances of main", "Asset", "Opening", "Closing"), stated("balances", "asset", "opening", "closing"));
  assert.deepEqual(await rows(page, "Profit of main", "Strategy"), [["manual"]]);
  assert.equal(await fact(page, "State"), "not final");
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
  const { steps } = await cluster.run("explain balance_differs");
  await agree(() => panel(page, "balance_differs").locator("li").allTextContents(), steps.map((step) => step.replaceAll("`", "")));
});

test("problems and nodes are on the first screen", async () => {
  await show(page, "overview");
  assert.deepEqual((await page.locator("h2").allTextContents()).slice(0, 4), ["Problems", "Cluster", "Profit today", "Exposure and limits"]);
  const { y, height } = await panel(page, "Cluster").boundingBox();
  assert.ok(y + height < page.viewportSize().height);

  await panel(page, "Problems").getByRole("link", { name: "balance_differs" }).click();
  await panel(page, "balance_differs").getByText("tenure reconcile findings").waitFor();
});

test("overview has the trader's figures", async () => {
  await show(page, "overview");
  assert.deepEqual(await rows(page, "Strategies", "Strategy", "State", "Active bot"), [["manual", "active", MARKUP], ["mm", "active", "bot-2"]]);

  const headline = (title) => panel(page, title).locator(".headline > div data");
  const shown = () => Promise.all(["Profit today", "Exposure and limits"].map((title) => headline(title).getAttribute("title")));
  await agree(shown, async () => {
    const [{ profit_today, exposure }] = (await (await fetch(`${cluster.url()}/api/v1/overview`)).json()).totals;
    return [profit_today, exposure].map((value) => `${plain(value)} USDT`);
  });

  // The price may have moved either way before it stood still.
  const profit = headline("Profit today");
  const [value, text, tone] = await profit.evaluate((data) => [data.value, data.textContent, data.className]);
  assert.match(`${tone} ${text}`, value.startsWith("-") ? /^bad −\d+\.\d\d+ USDT$/ : /^good \+\d+\.\d\d+ USDT$/);
  await page.getByLabel("Show all digits").check();
  await eventually(async () => assert.ok((await profit.textContent()).includes(decimal(await profit.getAttribute("value")))));
  await page.getByLabel("Show all digits").uncheck();
});

test("charts show a day with its gaps and marks", async () => {
  // The day has a gap with one sample in it, a new trading day at step 200, a stop from step 24 to 35, and a failover in step 240.
  const [fromMs, step_ms] = [Date.parse("2020-01-01T00:00:00Z"), 300_000];
  const at = (step) => new Date(fromMs + step * step_ms).toISOString();
  const day = (value) => Array.from({ length: 288 }, (_, step) => (100 <= step && step < 120 && step !== 110 ? null : value(step)));
  const answers = {
    series: {
      range: "24h",
      from: at(0),
      step_ms,
      assets: [{ asset: "USDT", profit: day((step) => `${step - 90}.123456`), exposure: day(() => "12000") }],
      latency: { orders: day(() => 3), median_ms: day(() => 12), p99_ms: day(() => 80) },
      day_starts: [200],
    },
    availability: {
      outages: [{ at: at(240), duration_ms: 400, cause: "crash" }],
      trading: [{ account: "main", stops: [{ at: at(24), duration_ms: 3_599_000, cause: MARKUP, symbol: null, ongoing: false }] }],
    },
  };
  const proxy = await cluster.proxy(1, ({ url }, response) => {
    const answer = answers[url.match(/^\/api\/v1\/(\w+)/)?.[1]];
    if (answer) response.end(JSON.stringify(answer));
    return !answer;
  });
  const profile = await browser.newContext({ hasTouch: true });
  const tab = await open(profile, proxy);
  const profit = chart(tab, "Profit of the day");

  await profit.locator("line.failover").waitFor({ state: "attached" });
  assert.deepEqual(await profit.locator(".axis span").allTextContents(), ["200", "100", "0", "−100"]);
  assert.deepEqual(await profit.locator("text").allTextContents(), ["04:00", "08:00", "12:00", "16:00", "20:00"]);
  const starts = async (shape) => (await profit.locator(`.good path.${shape}`).getAttribute("d")).match(/M\d+/g);
  assert.deepEqual([await starts("line"), await starts("dots")], [["M0", "M120", "M200"], ["M110"]]);
  assert.deepEqual(await profit.locator("rect.stop").evaluate((band) => ["x", "width"].map((name) => band.getAttribute(name))), ["8.33%", "4.17%"]);

  // The gesture is repeated, because a panel or a banner above the chart can move it from under the pointer.
  const plot = profit.getByRole("slider");
  const over = async (step) => ({ position: { x: ((await plot.boundingBox()).width * (step + 0.5)) / 288, y: 20 } });
  const reads = (gesture, end) =>
    eventually(async () => {
      await gesture();
      const text = (await profit.locator(".readout").allTextContents()).join();
      assert.ok(text.endsWith(end), text);
    });
  await plot.press("End");
  await reads(() => plot.press("Home"), "2020-01-01 00:00:00 UTCProfit: −90.123456 USDT");
  await reads(async () => plot.hover(await over(104)), "Profit: no data");
  await reads(async () => plot.hover(await over(30)), `02:00:00 main stopped: ${MARKUP}, 59 min 59 s`);

  await tab.mouse.move(0, 0);
  await tab.setViewportSize({ width: 360, height: 720 });
  await reads(async () => plot.tap(await over(240)), "20:00:00 Failover: crash, 400 ms");
  assert.deepEqual([await tab.evaluate("document.documentElement.scrollWidth"), tab.errors], [360, []]);
  await profile.close();
});

test("resolve settles an unknown order", async () => {
  await show(page, "orders");
  assert.match(await act(page, `Resolve order ${unknown}`, "Resolve", "not at the exchange"), /NEVER_PLACED/);
  assert.deepEqual(await cluster.run("order unresolved"), []);
});

test("stop covers exposure until it is canceled", async () => {
  const withoutStop = async () => Number((await rows(page, "Strategies", "Without a stop"))[0][0]);
  const [{ quantity, price, entry_price }] = await cluster.run("position list --strategy manual --symbol BTCUSDT");
  const { average_price } = await cluster.run(`order get ${filled}`);
  assert.ok(Math.abs(entry_price / average_price - 1) < 0.002, `${entry_price} after a fill at ${average_price}`);
  await show(page, "positions?strategy=manual&symbol=BTCUSDT");
  await agree(() => rows(page, "Positions", "Entry price"), [[plain(entry_price)]]);

  const stop = await cluster.place(manual, { side: "SELL", type: "STOP_LOSS", quantity: "0.1", stop_price: "55000" }, "OPEN");
  await show(page, "overview");
  await eventually(async () => assert.ok(Math.abs((await withoutStop()) - (quantity - 0.1) * price) < 10));

  await show(page, "orders");
  await page.getByRole("button", { name: `Cancel order ${stop}` }).click();
  await page.getByText("Warning: this order protects its position.").waitFor();
  assert.match(await confirm(page, "Cancel the stop", "closing by hand"), /is canceling/);
  await page.getByRole("button", { name: "Close" }).click();
  await eventually(async () => assert.equal((await cluster.run(`order get ${stop}`)).status, "CANCELED"));

  await show(page, "overview");
  await eventually(async () => assert.ok(Math.abs((await withoutStop()) - quantity * price) < 10));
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
  assert.deepEqual(await banners(page, "warn"), ["Trading is limited on sim: the mode of account:sim is reduce-only (drill)."]);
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

test("hand-over reaches the holder", async () => {
  const { token } = await cluster.acquire("spare", "first");
  const report = async () => {
    await cluster.post("leases/spare/stand-by", { holder: "second" });
    await cluster.post("leases/spare/stand-by", { holder: "third", unfit: "no program" });
    return (await cluster.post("leases/spare/report", { token, report: { silence_ms: 3000 } })).hand_over;
  };
  const bot = (async () => {
    while (!(await report()));
  })();

  await show(page, "leases");
  await agree(async () => (await rows(page, "Leases", "Sign of life", "Standbys")).at(-1), ["3.0 s ago", "second, third (unfit: no program)"]);
  assert.equal(await act(page, "Hand over spare", "Hand over", "new version"), "first was asked to give way.");
  await bot;
});

test("kill switch empties the book", async () => {
  const book = async () => (await cluster.exchange("ledger")).orders.filter((it) => it.account === "main" && it.status === "NEW").length;
  assert.equal(await book(), 3);
  await cluster.rename("north-desk");
  await page.getByRole("banner").getByText("north-desk").waitFor();
  await show(page, "leases");
  await page.getByRole("button", { name: "Kill switch" }).press("Enter");
  await page.getByLabel("Also cancel the open orders").check();
  await page.getByText("The cluster cancels the open orders").waitFor();
  await page.getByRole("dialog").getByText("Cluster north-desk").waitFor();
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
    for (const view of [...VIEWS, `order?id=${filled}`, "runbook?code=stop_lost"]) {
      await show(page, view);
      await assertAccessible(page);
      assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width, view);
      assert.ok(await page.getByRole("button", { name: "Kill switch" }).isVisible());
      assert.deepEqual(await banners(page, "bad"), [`Trading is stopped: the kill switch of all is engaged (${MARKUP}).`], view);
    }
  }
});

test("phone shows orders without scrolling", async () => {
  for (const view of ["overview", "positions", "orders"]) {
    await show(page, view);
    assert.equal(await page.locator(".table").evaluateAll((tables) => tables.filter((table) => table.scrollWidth > table.clientWidth).length), 0, view);
  }
  const market = panel(page, "Orders").locator(`tr[data-key="${filled}"]`);
  for (const [title, text] of [["Side", /^BUY$/], ["Price", /^avg [\d,]+\.\d\d USDT$/], ["Status", /^FILLED$/]]) {
    const cell = market.locator(`td[data-title="${title}"]`);
    const { x, width } = await cell.boundingBox();
    assert.match(await cell.innerText(), text);
    assert.ok(x >= 0 && width > 0 && x + width <= 360, title);
  }
  await page.setViewportSize({ width: 1280, height: 720 });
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
  assert.match((await banners(page, "bad")).join(), /^Trading is stopped: the kill switch of symbol:BTCUSDT is engaged[^,]*$/);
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
