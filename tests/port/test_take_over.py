"""Unmodified Freqtrade with SQLite on two machines that share nothing: `cargo xtask bots --only take_over`.

Each take-over strikes while the bot moves its stop. The successor must trail that stop, and close the trade. The exchange's ledger
decides. TENURE_TAKE_OVERS sets their number for each market.
"""

import contextlib
import itertools
import json
import os
import random
import signal
import time
import unittest
from collections.abc import Iterator
from decimal import Decimal

import test_trailing_stop as trailing
from desk import TIMEOUT_S, descendants, eventually, frozen
from secured_desk import HOSTS, SecuredDesk
from test_bots import FreqtradeBot

TAKE_OVERS = int(os.environ.get("TENURE_TAKE_OVERS", "20"))
SEED = 26

FAULTS = ("machine killed", "planned", "bot hung", "machine frozen", "machine and leader killed")

# Freqtrade begins a turn every second.
TURN_S = 1


class Machine(FreqtradeBot):
    """Freqtrade in a directory of its own. It is a standby until it gets the lease."""

    def __init__(self, test: "Spot", name: str) -> None:
        self.name = name
        self.strategy = test.desk.strategy
        self.wanted = test.wanted
        self.flags = f"--holder {name} --ttl 10s --watchdog 15s --state-file tradesv3.sqlite"
        self.environment = test.settings | {key: str(test.desk.directory / path) for key, path in test.paths.items()}

        directory = test.desk.directory / name
        directory.mkdir(exist_ok=True)
        (directory / "turn").unlink(missing_ok=True)
        super().__init__(test, directory)

    def has_turned(self) -> bool:
        return (self.directory / "turn").exists()


class Spot(unittest.TestCase):
    product = "spot"
    settings = trailing.Spot.settings

    def setUp(self) -> None:
        self.desk = SecuredDesk(self, self.product)
        self.market = self.desk.market
        self.paths = self.desk.bot_login | {"TENURE_TLS_AUTHORITY": self.desk.environment["TENURE_TLS_AUTHORITY"]}
        self.wanted = {"entries": 1, "exits": 0, "is_resting": False}
        self.chance = random.Random(SEED)

    def test_take_overs(self) -> None:
        holder = Machine(self, "one")
        eventually(lambda: self.market.stops()[0])
        unclaimed = []

        for number, fault in zip(range(TAKE_OVERS), itertools.cycle(FAULTS)):
            standby = Machine(self, "two" if holder.name == "one" else "one")
            eventually(lambda: self.desk.run(f"lease get {self.desk.strategy}")["standbys"] == [{"holder": standby.name}])  # noqa: B023

            self.market.move_to(int(self.market.price * trailing.RISE))
            time.sleep(self.chance.uniform(0, 2 * TURN_S))
            began = time.monotonic()
            with self.strike(holder, fault):
                eventually(standby.has_turned)
            took_s = time.monotonic() - began

            holder.holder.process.wait(TIMEOUT_S)
            holder = standby
            named = self.settle_unclaimed()
            unclaimed += [fault] * named
            print(f"{self.product}, {fault}: first turn after {took_s:.1f} s, {named} unclaimed", flush=True)

            self.trail_stop()
            if number % 2:
                self.trade_anew(holder)

        self.close_trade(holder)
        self.assertEqual(self.purchases(), self.wanted["entries"])
        self.assertNotIn("planned", unclaimed)

    @contextlib.contextmanager
    def strike(self, machine: Machine, fault: str) -> Iterator[None]:
        pids = descendants(machine.holder.process.pid)
        if fault == "machine frozen":
            with frozen(pids):
                yield
            return

        if fault == "planned":
            self.desk.run(f"lease hand-over {self.desk.strategy} --reason trial --yes")
        elif fault == "bot hung":
            os.kill(pids[2], signal.SIGSTOP)
        else:
            machine.holder.kill_machine()

        if fault == "machine and leader killed":
            leader = list(HOSTS)[self.status()["leader"] - 1]
            self.desk.nodes[leader].kill()
            self.desk.nodes[leader].wait()
            self.desk.start(leader)
        yield

    def status(self) -> dict:
        return json.loads(self.desk.command("status").stdout)

    def settle_unclaimed(self) -> int:
        """Follows the advice of each problem `orders_unclaimed`, and returns their number."""
        problems = [problem for problem in self.status()["problems"] if problem["code"] == "orders_unclaimed"]
        for problem in problems:
            self.desk.run(f"{problem['next'].removeprefix('tenure ')} --yes")
        return len(problems)

    def trail_stop(self) -> None:
        self.market.move_to(int(self.market.price * trailing.RISE))
        least = self.market.price * Decimal("0.98") / trailing.RISE.sqrt()
        eventually(lambda: [stop.trigger > least for stop in self.market.stops()] == [True])

    def close_trade(self, machine: Machine) -> None:
        held = self.market.books().position
        machine.want(exits=self.wanted["entries"])
        eventually(lambda: abs(self.market.books().position) <= held * 5 * trailing.DUST and not self.market.stops())

    def trade_anew(self, machine: Machine) -> None:
        self.close_trade(machine)
        machine.buy()
        eventually(lambda: self.market.stops()[0])
        self.assertEqual(self.purchases(), self.wanted["entries"])

    def purchases(self) -> int:
        return sum(order["side"] == "BUY" for order in self.market.ledger("orders"))


class Futures(Spot):
    product = "futures"
    settings = trailing.Futures.settings


if __name__ == "__main__":
    unittest.main()
