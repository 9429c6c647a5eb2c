"""Clients flood each port of a node whose store is full. No node may end, and elections, exits and operators' commands must go on.

TENURE_CLIENTS sets the number of clients on each port. `cargo xtask memory` runs this with 1 and 2 GiB.
"""

import contextlib
import itertools
import os
import statistics
import subprocess
import sys
import time
import unittest
from collections.abc import Iterator

from desk import HERE, Port, eventually
from rest import MARKET
from test_memory import LIMIT, MIB, SALE, LimitedNodes, metric, redis

CLIENTS = int(os.environ.get("TENURE_CLIENTS", "1000"))

# The holder renews its lock for three times as long as that would last.
TTL_S = 10
RENEWING_S = 3 * TTL_S

# It takes turns with the plain command and with a script, as lock libraries have one.
RENEWAL_SCRIPT = "return redis.call('GET', KEYS[1]) == 'holder' and redis.call('PEXPIRE', KEYS[1], ARGV[1])"
RENEWALS = [("PEXPIRE", "leader", TTL_S * 1000), ("EVAL", RENEWAL_SCRIPT, 1, "leader", TTL_S * 1000)]


class Flood(LimitedNodes):
    def test_nodes_and_election_survive(self) -> None:
        bot = Port(self, self.desk, flags="--ttl 30s")
        token = self.desk.run("lease get grid")["token"]
        for _ in range(2):
            bot.ok("POST order", MARKET)
        self.fill_store(0.97)

        leader, follower, _ = (node["id"] for node in self.desk.healthy())
        for node in (leader, follower):
            self.assertEqual(redis(node, [("SET", "leader", "holder", "PX", TTL_S * 1000)]), ["+OK"])
            with self.flooded(node):
                renewals_s = self.renew(node)
                self.assertEqual(bot.ok("POST order", SALE)["status"], "FILLED")
                with self.desk.switched("kill-switch engage --yes", "kill-switch release"):
                    eventually(lambda node=node: redis(node, [("SET", "leader", "standby", "NX", "PX", 1000)]) == ["+OK"])

            self.assert_no_node_has_ended()
            eventually(lambda node=node: metric(node, "tenure_client_memory_bytes") < MIB)
            self.report(node, renewals_s)

        self.assertEqual(self.desk.run("lease get grid")["token"], token)

    @contextlib.contextmanager
    def flooded(self, node: int) -> Iterator[None]:
        with subprocess.Popen([sys.executable, "-B", HERE / "flood.py", *map(str, (node, CLIENTS, len(self.keys)))]) as flood:
            try:
                yield
                self.assertIsNone(flood.poll(), "the flood has ended")
            finally:
                flood.kill()

    def renew(self, node: int) -> list[float]:
        """Renews the lock while a standby tries to take it, and returns the time of each renewal."""
        times_s, renewals = [], itertools.cycle(RENEWALS)
        ends_at = time.monotonic() + RENEWING_S
        while (began := time.monotonic()) < ends_at:
            replies = redis(node, [next(renewals), ("SET", "leader", "standby", "NX", "PX", 1000)])
            self.assertEqual(replies, [":1", "$-1"])
            times_s.append(time.monotonic() - began)
            time.sleep(0.5)
        return times_s

    def report(self, node: int, renewals_s: list[float]) -> None:
        refusals, evictions = (int(metric(node, f"tenure_client_memory_{name}_total")) for name in ("refusals", "evictions"))
        self.assertGreater(refusals, 0, "the flood has not reached the budget")

        renewals = f"median renewal {statistics.median(renewals_s):.2f} s | slowest {max(renewals_s):.2f} s"
        figures = f"peak {self.peak // MIB} MiB | {refusals} refusals | {evictions} evictions | {renewals}"
        print(f"| Flood of node {node} | {LIMIT // MIB} MiB | {figures} |", flush=True)


if __name__ == "__main__":
    unittest.main()
