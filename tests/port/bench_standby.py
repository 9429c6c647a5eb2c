"""`cargo xtask bench standby`: the take-overs of the tutorial's grid, and the cost of a state file. Prints rows of Markdown.

With another build in TENURE_OTHER, an order is also compared with one on a desk of that build.
"""

import json
import os
import random
import re
import signal
import sqlite3
import statistics
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from desk import BASE_PORT, HERE, TIMEOUT_S, Desk, DeskTest, Holder, eventually
from test_standby import DATABASE, StandbyTest

PYTHON_WITH_GRPC = os.environ["TENURE_PYTHON"]
OTHER_BUILD = os.environ.get("TENURE_OTHER")

PROGRAM = [sys.executable, "-B", HERE / "bots/with_sqlite.py"]
NO_RATE_LIMITS = {"weight_per_minute": 1_000_000, "requests_per_5_minutes": 1_000_000}

TAKE_OVERS = 10
SEED = 26

# Two bots take turns with so many orders, so that other work on the machine affects both alike.
TURNS = 60
ORDERS_A_TURN = 10

# Runs before the grid. It prints the time of the first request under the lease, and hangs on SIGUSR1.
PROBE = """
import signal, sys, time, tenure
print = lambda *_: None  # The output has only the time of the first read.
signal.signal(signal.SIGUSR1, lambda *_: time.sleep(3600))
read = tenure.State.get

def first_read(*arguments):
    tenure.State.get = read
    sys.stdout.write(f"{time.monotonic()}\\n")
    sys.stdout.flush()
    return read(*arguments)

tenure.State.get = first_read
"""


class Tutorial(DeskTest):
    def test_take_overs(self):
        hand_over = "lease hand-over manual --reason benchmark --yes"
        faults = {
            "killed (TTL 10 s)": lambda bot: bot.kill(),
            "hung (watchdog 5 s)": lambda bot: bot.send_signal(signal.SIGUSR1),
            "planned": lambda _: self.desk.run(hand_over),
        }
        moments = random.Random(SEED)
        holder = self.start_grid()
        holder.stdout.readline()

        for name, strike in faults.items():
            seconds = []
            for _ in range(TAKE_OVERS):
                standby = self.start_grid()
                eventually(lambda pid=standby.pid: f"-{pid}-" in str(self.desk.run("lease get manual")["standbys"]))
                time.sleep(moments.uniform(0, 3))

                began = time.monotonic()
                strike(holder)
                seconds.append(float(standby.stdout.readline()) - began)

                holder.kill()
                holder = standby
            print(f"| the tutorial's grid, {name} | {TAKE_OVERS} | {statistics.median(seconds):.1f} s | {max(seconds):.1f} s |", flush=True)

    def start_grid(self):
        grid = re.findall(r"```py\n(.*?)```", (HERE / "../../docs/first-bot.md").read_text(), re.DOTALL)[-1]
        environment = self.desk.environment | {"PYTHONPATH": str(HERE / "../../clients/python/src")}
        bot = subprocess.Popen([PYTHON_WITH_GRPC, "-B", "-c", PROBE + grid], env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.addCleanup(bot.communicate, timeout=TIMEOUT_S)
        self.addCleanup(bot.kill)
        return bot


class StateFile(StandbyTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.desk.control("settings", NO_RATE_LIMITS)

    def test_database_of_5_mebibytes(self):
        self.measure(5)

    def test_database_of_50_mebibytes(self):
        self.measure(50)

    def measure(self, mebibytes):
        neighbor = Holder(self, self.desk, PROGRAM, "other", directory=self.directory("neighbor"))
        neighbor.ask("time_orders 100")

        idle_ms = neighbor.ask("time_orders 500")
        bot, upload_s, beside_ms = self.upload(mebibytes, neighbor)
        rows = {"an order after no change, ÷ one without a state file": ratio(bot, neighbor, TURNS)}

        changed_ms = [bot.ask("time_orders 1 after_change")[0] for _ in range(20)]
        rows |= {
            "one changed row puts into the log": f"{self.bytes_of_one_row(bot) / 1024:.1f} KiB",
            "an order right after a change": f"{statistics.median(changed_ms):.0f} ms, for {median_ms(neighbor):.1f} ms",
            "the first upload": f"{upload_s:.1f} s",
            "another bot's 99th percentile meanwhile": f"{percentile_99(beside_ms):.0f} ms, for {percentile_99(idle_ms):.0f} ms",
        }
        for name, figure in rows.items():
            print(f"| {mebibytes} MiB: {name} | {figure} |", flush=True)

    def upload(self, mebibytes, neighbor):
        """Starts a bot whose database the cluster lacks. Returns it, the time until its first entry, and the neighbor's times."""
        write_database(self.directory("a"), mebibytes)

        began = time.monotonic()
        bot, beside_ms = self.start("a"), []
        with ThreadPoolExecutor() as pool:
            entered = pool.submit(eventually, lambda: "orderId" in bot.ask("trade entry"))
            while not entered.done():
                beside_ms += neighbor.ask(f"time_orders {ORDERS_A_TURN}")
            entered.result()
        return bot, time.monotonic() - began, beside_ms

    def bytes_of_one_row(self, bot):
        self.trade(bot)
        before = max(json.loads(line)["revision"] for line in self.export().splitlines())

        self.trade(bot)
        return sum(len(value["bytes"]) for value in self.values() if value["revision"] > before)


@unittest.skipUnless(OTHER_BUILD, "TENURE_OTHER names no program")
class OtherBuild(StandbyTest):
    """Each build has a desk with one bot, so that both have the same orders behind them. Only this build's bot has a state file."""

    mebibytes = 5

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.other_desk = Desk(cls, OTHER_BUILD, BASE_PORT + 1000)
        for desk in (cls.desk, cls.other_desk):
            desk.control("settings", NO_RATE_LIMITS)

    def test_order_after_no_change(self):
        write_database(self.directory("a"), self.mebibytes)
        bots = self.start("a"), Holder(self, self.other_desk, PROGRAM, directory=self.directory("other"), tenure=OTHER_BUILD)
        for bot in bots:
            eventually(lambda bot=bot: "orderId" in bot.ask("trade entry"))
            bot.ask("time_orders 100")

        print(f"| {self.mebibytes} MiB: an order after no change, ÷ one of the other build | {ratio(*bots, 5 * TURNS)} |", flush=True)


class OtherBuildWithLargeFile(OtherBuild):
    mebibytes = 50


def write_database(directory, mebibytes):
    with closing(sqlite3.connect(directory / DATABASE)) as database, database:
        database.execute("create table candles (filler blob)")
        database.executemany("insert into candles values (randomblob(1 << 20))", [()] * mebibytes)


def ratio(bot, other, turns):
    """Returns the median of the turns' ratios, and their middle half."""
    low, median, high = statistics.quantiles(median_ms(bot) / median_ms(other) for _ in range(turns))
    return f"{median:.2f} ({low:.2f} to {high:.2f})"


def median_ms(bot):
    return statistics.median(bot.ask(f"time_orders {ORDERS_A_TURN}"))


def percentile_99(times):
    return statistics.quantiles(times, n=100, method="inclusive")[-1]


if __name__ == "__main__":
    unittest.main(defaultTest=["Tutorial", "StateFile", "OtherBuild", "OtherBuildWithLargeFile"])
