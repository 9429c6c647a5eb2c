// Logins and rights in the console, and on the status page.

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { VIEWS, act, agree, assertAccessible, launch, open, rows, show } from "./browser.js";
import { Cluster } from "./cluster.js";

let cluster, browser, page;
const tokens = {};

async function logIn(secret) {
  await page.getByLabel("Access token").fill(secret);
  await page.keyboard.press("Enter");
}

before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(["--tls"]), launch()]);
  for (const [name, scope] of [["admin", ""], ["viewer", " --account sim --lease-prefix desk"], ["operator", " --account main"]]) {
    await cluster.run(`user add ${name} --role ${name}${scope}`);
    tokens[name] = (await cluster.run(`token issue ${name}`)).token;
  }
  cluster.token = tokens.admin;
  for (const lease of ["desk", "manual"]) await cluster.run(`lease acquire ${lease} --holder bot --ttl 1h`);
  await cluster.run("user enforce on --reason test");
  // The browser does not know the authority of this cluster.
  page = await open(await browser.newContext({ ignoreHTTPSErrors: true }), cluster.url());
});

after(() => Promise.all([browser?.close(), cluster?.stop()]));

test("wrong token is reported", async () => {
  await logIn("wrong");
  await page.getByText("This token is unknown, revoked or expired.").waitFor();
  await assertAccessible(page);
});

test("viewer sees only its own", async () => {
  await logIn(tokens.viewer);
  await agree(() => rows(page, "Accounts", "Account"), [["sim"]]);
  await agree(() => rows(page, "Strategies", "Strategy", "Active bot"), [["mm", "bot"]]);
  await show(page, "leases");
  assert.deepEqual(await rows(page, "Leases", "Lease"), [["desk"]]);
});

test("viewer can change nothing", async () => {
  await cluster.run("kill-switch engage --scope account:sim --yes");
  await page.getByText("Trading is stopped on sim: the kill switch of account:sim is engaged").waitFor();
  for (const view of VIEWS) {
    await show(page, view);
    assert.deepEqual((await page.getByRole("button").allTextContents()).filter((it) => it !== "Filter"), ["Log out"]);
    assert.doesNotMatch(await page.locator("main").innerText(), /\bmain\b|manual|Not available/);
  }
  assert.deepEqual(page.errors, []);
  const { failure } = await page.evaluate(async () => (await import("./console/api.js")).post("api/v1/kill-switches/account:sim/release", { reason: "x" }));
  assert.equal(failure.reason, "ACCESS_DENIED");
});

test("operator stops its own account", async () => {
  await page.getByRole("button", { name: "Log out" }).click();
  await logIn(tokens.operator);
  assert.match(await act(page, "Kill switch", "Stop trading", "odd fills"), /account:main is engaged/);
  const record = (await cluster.run("audit list")).find(({ reason }) => reason === "odd fills");
  assert.match(record.actor, /^operator \(/);
});

test("removed user loses its data", async () => {
  await cluster.run("user remove operator --yes");
  await page.getByLabel("Access token").waitFor();
  assert.equal(await page.getByRole("region").count(), 0);
});

test("client certificate is a login", async () => {
  const authority = join(cluster.data, "authority");
  await cluster.run(`cert issue ${authority} --user viewer`);
  const [certPath, keyPath] = ["crt", "key"].map((extension) => join(authority, "users", `viewer.${extension}`));
  const context = await browser.newContext({ ignoreHTTPSErrors: true, clientCertificates: [{ origin: cluster.url(), certPath, keyPath }] });
  const certified = await open(context, cluster.url());
  await agree(() => rows(certified, "Accounts", "Account"), [["sim"]]);
  await certified.getByText("viewer (viewer)").waitFor();
});

test("status page takes the token as password", async () => {
  const visit = async (httpCredentials) => {
    const tab = await (await browser.newContext({ ignoreHTTPSErrors: true, httpCredentials })).newPage();
    return [(await tab.goto(`${cluster.url()}/status`)).status(), await tab.getByRole("row").allInnerTexts()];
  };
  assert.deepEqual(await visit({ username: "", password: "wrong" }), [401, []]);
  // The viewer has no right to the account main, and still learns that no account trades.
  assert.deepEqual(await visit({ username: "", password: tokens.viewer }), [200, ["Leases\tup", "Trading\tdown", "Exchange sim\tup"]]);
});
