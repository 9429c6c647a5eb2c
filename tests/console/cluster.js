// A cluster of `tenure dev` for the tests, the benchmark and the screenshot of the console. It ends with this process.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";

const { TENURE_BIN, TENURE_BASE_PORT = "9000" } = process.env;

/** The deadline of every wait, on a busy machine. */
export const TIMEOUT_MS = 60_000;

/** Repeats a check until it no longer throws, and returns its result. */
export async function eventually(check) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await pause(100);
    }
  }
}

export class Cluster {
  /** The access token of commands and requests. */
  token = "";
  #keys = 0;

  static async start(flags = [], basePort = Number(TENURE_BASE_PORT)) {
    const cluster = Object.assign(new Cluster(), { basePort, isEncrypted: flags.includes("--tls"), announced: [] });
    cluster.data = mkdtempSync(join(tmpdir(), "tenure-console-"));
    const options = { stdio: ["ignore", "pipe", "inherit"] };
    cluster.dev = spawn(TENURE_BIN, ["dev", "--base-port", basePort, "--data", cluster.data, ...flags], options);
    process.once("exit", () => cluster.dev.kill("SIGKILL"));
    for await (const line of createInterface(cluster.dev.stdout)) {
      if (line.startsWith("ready")) return cluster;
      cluster.announced.push(line);
    }
    throw new Error(`tenure dev ended before it was ready; see ${cluster.data}`);
  }

  /** Its children die with it, also frozen ones. */
  async stop() {
    this.dev.kill("SIGKILL");
    await once(this.dev, "exit");
    rmSync(this.data, { recursive: true, maxRetries: 10 });
  }

  url(node = 1) {
    return `${this.isEncrypted ? "https" : "http"}://127.0.0.1:${this.basePort + 100 * node + 80}`;
  }

  /** Starts a proxy for a node, and returns its URL. It forwards the requests for which `isForwarded` returns true. */
  async proxy(node, isForwarded) {
    const server = createServer((request, response) => {
      const { url, method, headers } = request;
      const answer = (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers));
      if (isForwarded(request, response)) request.pipe(forward(this.url(node) + url, { method, headers }, answer).on("error", () => response.destroy()));
    });
    await once(server.listen(this.basePort + 950, "127.0.0.1").unref(), "listening");
    return `http://127.0.0.1:${server.address().port}`;
  }

  /** Runs a command, given as words and further arguments, and returns its JSON. */
  async run(words, ...rest) {
    const env = {
      TENURE_ENDPOINTS: [1, 2, 3].map((node) => `127.0.0.1:${this.basePort + 100 * node + 1}`).join(),
      ...(this.token && { TENURE_TOKEN: this.token }),
      ...(this.isEncrypted && { TENURE_TLS_AUTHORITY: join(this.data, "authority/authority.crt") }),
    };
    const { stdout } = await promisify(execFile)(TENURE_BIN, ["-o", "json", ...words.split(" "), ...rest], { env, maxBuffer: 1 << 28 });
    return JSON.parse(stdout);
  }

  /** Posts to the HTTP API of node 1. */
  async post(path, body) {
    const headers = { "content-type": "application/json", authorization: `Bearer ${this.token}` };
    const response = await fetch(`${this.url()}/api/v1/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
    const reply = await response.json();
    assert.equal(response.status, 200, JSON.stringify(reply));
    return reply;
  }

  /** Applies a change to the desk. */
  async configure(change) {
    const url = `${this.url()}/api/v1/config`;
    const { configuration } = await (await fetch(url)).json();
    change(configuration);
    const body = JSON.stringify({ configuration, reason: "test" });
    const response = await fetch(url, { method: "PUT", headers: { "content-type": "application/json" }, body });
    assert.ok(response.ok, await response.text());
  }

  /** Names the cluster in the config file of node 1, and has that node reload it. */
  async rename(name) {
    const file = join(this.data, "node1.toml");
    writeFileSync(file, readFileSync(file, "utf8").replace("[node]\n", `[node]\ncluster = "${name}"\n`));
    const pid = await eventually(async () => (await this.nodes()).find(({ id }) => id === 1).pid ?? assert.fail("node 1 does not answer"));
    process.kill(pid, "SIGHUP");
  }

  /** Asks the control API of the simulated exchange. */
  async exchange(path, body) {
    const response = await fetch(`http://127.0.0.1:${this.basePort + 901}/${path}`, body && { method: "POST", body: JSON.stringify(body) });
    assert.ok(response.ok, await response.clone().text());
    return response.json();
  }

  acquire(name, holder) {
    return this.post(`leases/${encodeURIComponent(name)}/acquire`, { holder, ttl_ms: 3_600_000, take_over: true });
  }

  /** Returns the fields of an order under a lease of the example desk: `manual` trades on `main`, and `desk` on `sim`. */
  order({ name: lease, token }, terms) {
    const [account, strategy] = lease === "manual" ? ["main", "manual"] : ["sim", "mm"];
    const key = `${Date.now()}-${this.#keys++}`;
    return { key, account, strategy, algorithm: "test", trader: "ann", symbol: "BTCUSDT", side: "BUY", type: "LIMIT", quantity: "0.001", lease, token, ...terms };
  }

  /** Submits an order of the account `main`, and waits for a status. */
  async place(lease, terms, status) {
    const order = this.order(lease, terms);
    const { order_id } = await eventually(() => this.post("orders", order));
    await eventually(async () => assert.equal((await this.run(`order get ${order_id}`)).status, status));
    return order_id;
  }

  /** Returns the nodes, the leader first. */
  async nodes() {
    const { nodes, leader } = await eventually(() => this.run("status"));
    return nodes.sort((one, other) => Number(other.id === leader) - Number(one.id === leader));
  }
}
