"""Clients fill the memory of the nodes until they are refused. No node may end, and a bot must keep its lease and close its position.

TENURE_MEMORY_MIB sets the memory of each node, which the kernel enforces. `cargo xtask memory` runs all classes with 1 and 2 GiB.
"""

import itertools
import json
import os
import signal
import socket
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

from desk import BASE_PORT, TENURE, TIMEOUT_S, Desk, Port, eventually, frozen, http
from rest import MARKET, RESTING

MIB = 1 << 20
LIMIT = int(os.environ.get("TENURE_MEMORY_MIB", "768")) * MIB

# A node takes this part of a resource limit for lost, by the flag of `ulimit`.
UNUSED_ADDRESSES = {"-d": 128 * MIB, "-v": 256 * MIB}

VALUE_BYTES = 64 * 1024
PIPELINE = 8
SENDERS = 4

# Pipelines between two looks at the leader's log.
PIPELINES_A_ROUND = 32

EXPIRING = {**RESTING, "timeInForce": "IOC"}
EXPIRING_EXIT = {**EXPIRING, "side": "SELL", "price": "62000", "quantity": "0.0001"}
SALE = {**MARKET, "side": "SELL", "quantity": "0.00199"}
STOP = {**SALE, "type": "STOP_LOSS", "stopPrice": "58000", "quantity": "0.001"}

REFUSAL = "the memory of the cluster is full"

# The place of its ports. The cluster chooses its id.
NEW_MEMBER = 4
LISTENERS = {"api": 1, "peer": 2, "sentinel": 69, "redis": 79, "http": 80}


def port_of(node, listener):
    return BASE_PORT + 100 * node + LISTENERS[listener]


def redis(node, commands):
    """Sends a pipeline, and returns the line of each reply."""
    with socket.create_connection(("127.0.0.1", port_of(node, "redis")), TIMEOUT_S) as connection, connection.makefile("rb") as replies:
        for command in commands:
            words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
            connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words))
        return [replies.readline().decode().strip() for _ in commands]


def metric(node, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port_of(node, 'http')}/metrics", timeout=TIMEOUT_S) as response:
        (line,) = (line for line in response.read().decode().splitlines() if line.startswith(f"{name} "))
    return float(line.split()[1])


def peak_bytes(pid):
    (line,) = (line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmHWM"))
    return int(line.split()[1]) * 1024


class LimitedNodes(unittest.TestCase):
    """Three nodes under a resource limit, and the means to fill their store."""

    resource = "-d"

    @classmethod
    def setUpClass(cls):
        cls.program = Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "tenure"
        cls.program.write_text(f'#!/bin/sh\nulimit {cls.resource} {LIMIT // 1024}\nexec "{TENURE}" "$@"\n')
        cls.program.chmod(0o755)
        cls.desk = Desk(cls, cls.program)
        cls.desk.control("settings", {"orders_per_day": 1_000_000, "weight_per_minute": 1_000_000, "requests_per_5_minutes": 1_000_000})

    def setUp(self):
        self.pids = {node["id"]: node["pid"] for node in self.desk.healthy()}
        self.keys, self.numbers, self.peak = [], itertools.count(), 0
        self.archive_token = self.desk.run("lease acquire archive --holder test --ttl 2h")["token"]

    def assert_no_node_has_ended(self):
        self.assertEqual({node["id"]: node["pid"] for node in self.desk.healthy()}, self.pids)
        self.peak = max(self.peak, *map(peak_bytes, self.pids.values()))

    def add_keys(self):
        keys = [f"key:{next(self.numbers)}" for _ in range(PIPELINE)]
        self.assertEqual(set(redis(1, [("SET", key, os.urandom(VALUE_BYTES)) for key in keys])), {"+OK"})
        self.keys += keys

    def write_state(self, lease, token):
        """Adds a value to the state of a lease, and returns the HTTP status."""
        values = {f"value:{next(self.numbers)}": os.urandom(VALUE_BYTES // 2).hex()}
        try:
            http("POST", port_of(1, "http"), f"api/v1/leases/{lease}/state", {"token": token, "values": values})
        except urllib.error.HTTPError as error:
            return error.code
        return 200

    def share(self, node=1):
        return metric(node, "tenure_state_size_bytes") / metric(node, "tenure_state_capacity_bytes")

    def fill_store(self, share):
        """The state of a lease takes a quarter of that share of the capacity, and keys with the longest values the rest."""
        while self.share() < share / 4:
            self.assertEqual(self.write_state("archive", self.archive_token), 200)
        while self.share() < share:
            self.add_keys()


class FullMemory(LimitedNodes):
    share_before_orders = 0.97

    def test_nodes_and_bot_survive(self):
        bot, other = Port(self, self.desk, flags="--ttl 30s"), Port(self, self.desk, strategy="other")
        token = self.desk.run("lease get grid")["token"]
        stop, other_stop = self.enter(bot), self.enter(other)

        order_id, retry = self.place_by_hand()
        self.write_note()
        redis(1, [("HSET", "lock", "owner", 2)])
        self.fill(other)
        self.assertEqual(self.desk.run(retry)["order_id"], order_id)
        self.assert_only_new_data_is_refused(bot)
        self.restart_each_node()
        self.add_member()

        # A bot that has used up its part of the reserve keeps its stop. It can add one, also for more than its position, and save that.
        self.order_until_refused(other, EXPIRING_EXIT)
        self.assertAlmostEqual(self.share(), 1.125, delta=0.01)
        self.assertIn(REFUSAL, other.send("DELETE order", other_stop).body["msg"])
        other.ok("POST order", {**STOP, "quantity": "0.002"})
        other_token = self.desk.run("lease get other")["token"]
        self.assertEqual(self.write_state("other", other_token), 200)

        # Its saves leave room for its next stop.
        self.save_until_refused("other", other_token)
        other.ok("POST order", STOP)

        # Two bots that run away take eight ninths of the reserve, and a third still closes its position.
        self.save_until_refused("manual", self.desk.run("lease acquire manual --holder test --ttl 2h")["token"])
        self.assertAlmostEqual(self.share(), 1.222, delta=0.01)

        self.assertEqual(self.desk.run("lease get grid")["token"], token)
        bot.ok("DELETE order", stop)
        self.assertEqual(bot.ok("POST order", SALE)["status"], "FILLED")

        self.catch_up_by_snapshot()
        self.desk.command("kill-switch engage --scope strategy:other --flatten --reason test --yes")
        self.assertLess(self.position("other"), Decimal("0.0001"))

        redis(1, [("DEL", key) for key in self.keys])
        eventually(lambda: not self.problems())
        bot.ok("POST order", MARKET)

        self.assert_no_node_has_ended()
        capacity = metric(1, "tenure_state_capacity_bytes")
        print(f"| {type(self).__name__} | {LIMIT // MIB} MiB | capacity {capacity // MIB:.0f} MiB | peak {self.peak // MIB} MiB |", flush=True)

    def enter(self, bot):
        """Buys, and protects a part of the position. Returns the parameters that name the stop."""
        bot.ok("POST order", MARKET)
        return {"symbol": "BTCUSDT", "orderId": bot.ok("POST order", STOP)["orderId"]}

    def place_by_hand(self):
        """Places an order. Returns its id, and the command that sends it again under its key."""
        token = self.desk.run("lease acquire manual --holder test --ttl 2h")["token"]
        terms = "--account main --trader test --symbol BTCUSDT --side buy --type limit --quantity 0.002 --price 57000"
        command = f"order submit --strategy manual --lease manual --token {token} --key once {terms}"
        order_id = self.desk.run(command)["order_id"]
        self.desk.run(f"lease release manual --holder test --token {token}")
        return order_id, command

    def write_note(self):
        token = self.desk.run("lease acquire notes --holder test --ttl 2h")["token"]
        self.desk.run(f"lease state set notes first text --token {token}")
        self.desk.run(f"lease release notes --holder test --token {token}")

    def fill(self, trader):
        self.fill_store(self.share_before_orders)
        self.assertEqual([it["severity"] for it in self.problems()], ["warning"] * (self.share_before_orders >= 0.8))

        self.order_until_refused(trader, EXPIRING)
        self.assert_no_node_has_ended()

    def order_until_refused(self, trader, order):
        def send():
            while (answer := trader.send("POST order", order)).status == 200:
                pass
            self.assertIn(REFUSAL, answer.body["msg"])

        with ThreadPoolExecutor(SENDERS) as pool:
            for sender in [pool.submit(send) for _ in range(SENDERS)]:
                sender.result()

    def save_until_refused(self, lease, token):
        while (status := self.write_state(lease, token)) == 200:
            pass
        self.assertEqual(status, 429)

    def assert_only_new_data_is_refused(self, bot):
        (problem,) = eventually(lambda: [it for it in self.problems() if it["severity"] == "critical"] or False)
        self.assertIn(f"{(LIMIT - UNUSED_ADDRESSES[self.resource]) // MIB} MiB of memory", problem["what"])

        self.assertEqual(self.write_state("archive", self.archive_token), 429)
        self.assert_import_is_whole_or_nothing()
        self.desk.run(f"lease state set grid level 1 --token {self.desk.run('lease get grid')['token']}")
        self.assertIn(REFUSAL, bot.send("POST order", MARKET).body["msg"])
        for node in self.pids:
            eventually(lambda node=node: self.share(node) >= 1)
            refused, renewed = redis(node, [("SET", "new", "value"), ("EXPIRE", self.keys[0], 7200)])
            self.assertEqual((refused.split()[0], renewed), ("-OOM", ":1"))

        # A lock in a hash can be released.
        self.assertEqual(redis(1, [("HINCRBY", "lock", "owner", -1), ("HSET", "lock", "second", 1)])[0], ":1")
        self.assertEqual(redis(1, [("HLEN", "lock")]), [":1"])

        with self.desk.switched("kill-switch engage --yes", "kill-switch release"):
            self.assertEqual(redis(1, [("SET", "manual", "bot", "NX", "PX", 1000)]), ["+OK"], "a lease of the desk")

    def assert_import_is_whole_or_nothing(self):
        """The note passes. The state of the archive is more than the operators' part of the reserve."""
        export = self.desk.directory / "export"
        for source, exit_code in (("notes", 0), ("archive", 8)):
            export.write_text(self.desk.command(f"lease state export {source}").stdout)
            imported = self.desk.command(f"lease state import notes {export} --reason test --yes")
            self.assertEqual(imported.returncode, exit_code, imported.stderr)
            self.assertEqual(self.desk.command("lease state export notes").stdout.count('"key"'), 1)

    def catch_up_by_snapshot(self):
        """A follower holds its old state and the new one, and the others write snapshots while their values are replaced."""
        leader, _, follower = (node["id"] for node in self.desk.healthy() if node["id"] < NEW_MEMBER)
        keys = itertools.cycle(self.keys)

        def replace_values():
            commands = [("SET", next(keys), os.urandom(VALUE_BYTES)) for _ in range(PIPELINE)]
            self.assertEqual(set(redis(leader, commands)), {"+OK"})

        installed = metric(follower, "tenure_raft_snapshots_installed_total")
        with frozen([self.pids[follower]]):
            missed_from = metric(leader, "tenure_raft_last_index")
            while metric(leader, "tenure_raft_purged_index") <= missed_from:
                for _ in range(PIPELINES_A_ROUND):
                    replace_values()

        eventually(lambda: metric(follower, "tenure_raft_snapshots_installed_total") > installed)
        self.assert_no_node_has_ended()

    def restart_each_node(self):
        for node, pid in self.pids.items():
            os.kill(pid, signal.SIGKILL)
            self.pids[node] = eventually(lambda node=node, pid=pid: ({it["pid"] for it in self.desk.healthy() if it["id"] == node} - {pid}).pop())
            eventually(lambda node=node: self.share(node) >= 1)
        self.assert_no_node_has_ended()

    def add_member(self):
        addresses = {listener: f"127.0.0.1:{port_of(NEW_MEMBER, listener)}" for listener in LISTENERS}
        added = self.desk.run(f"member add --peer {addresses['peer']} --api {addresses['api']} --reason test --yes")["node"]

        config = self.desk.directory / "new.toml"
        listen = "".join(f'{listener} = "{address}"\n' for listener, address in addresses.items())
        config.write_text(f'[node]\nid = {added}\ndata = "{self.desk.directory}/new"\n[listen]\n{listen}[log]\nreserve = "64MiB"\n')
        member = subprocess.Popen([self.program, "node", "--config", config], stderr=subprocess.DEVNULL)
        self.addCleanup(member.wait)
        self.addCleanup(member.kill)

        self.pids[added] = member.pid
        eventually(lambda: metric(NEW_MEMBER, "tenure_state_size_bytes") >= metric(1, "tenure_state_capacity_bytes"))

    def position(self, strategy):
        (position,) = (it for it in self.desk.run("position list") if it["strategy"] == strategy)
        return Decimal(position["quantity"])

    def problems(self):
        return [it for it in json.loads(self.desk.command("status").stdout)["problems"] if it["code"] == "memory_low"]


class FullOfOrders(FullMemory):
    """Orders take the last 30 % of the capacity, and the reserve. Deleting the keys would not end the problem with more of them."""

    share_before_orders = 0.7


class FullAddresses(FullMemory):
    resource = "-v"


if __name__ == "__main__":
    unittest.main()
