"""Unmodified Freqtrade with SQLite on two machines that share nothing: `cargo xtask bots --only take_over`.

The successor must trail the stop and close the trade, and no trade may be entered twice. The exchange's ledger decides.
TENURE_TAKE_OVERS sets the number of take-overs for each market, and TENURE_MINUTES the length of the faults that both machines share.
"""

import contextlib
import itertools
import json
import os
import random
import signal
import statistics
import time
import unittest
from collections.abc import Callable, Iterator
from datetime import datetime
from decimal import Decimal

import test_trailing_stop as trailing
from desk import TIMEOUT_S, descendants, eventually, frozen, http
from route import Route
from secured_desk import CONTROL_PORT, EXCHANGE_PORT, HOSTS, SecuredDesk
from test_bots import FreqtradeBot

TAKE_OVERS = int(os.environ.get("TENURE_TAKE_OVERS", "20"))
MINUTES = float(os.environ.get("TENURE_MINUTES", "30"))
SEED = 26

FAULTS = ("machine killed", "planned", "bot hung", "machine frozen", "cut off", "machine and leader killed")

# The first limits of `tenure setup` allow about five trades a day.
TAKE_OVERS_A_TRADE = 5

# Kills between an order and the bot's record of it, and the time for which that order is held back on its way.
KILLS_BEFORE_COMMIT = 5
ORDER_DELAY_MS = 1200

# Freqtrade begins a turn every second.
TURN_S = 1

# A holder that has followed one without a route keeps the lease for a minute.
COOLDOWN_S = 60


class Machine(FreqtradeBot):
    """Freqtrade in a directory of its own. It is a standby until it gets the lease."""

    def __init__(self, test: "Machines", name: str) -> None:
        self.name = name
        self.strategy = test.desk.strategy
        self.wanted = test.wanted
        self.route = Route(test, EXCHANGE_PORT)
        self.flags = f"--holder {name} --ttl 10s --watchdog 15s --state-file tradesv3.sqlite --exchange-url {self.route.url} {test.flags}"
        self.environment = test.settings | {key: str(test.desk.directory / path) for key, path in test.paths.items()}

        directory = test.desk.directory / name
        directory.mkdir(exist_ok=True)
        (directory / "turn").unlink(missing_ok=True)
        super().__init__(test, directory)

    def has_turned(self) -> bool:
        return (self.directory / "turn").exists()

    def first_request_at(self) -> float:
        """Returns the time of the bot's first request at the port, from the log of `lease exec`."""
        (line,) = (line for line in self.holder.log.read_text().splitlines() if "its first request" in line)
        return datetime.fromisoformat(json.loads(line)["timestamp"]).timestamp()

    def finish_turn(self) -> None:
        (self.directory / "turn").unlink(missing_ok=True)
        eventually(self.has_turned)


class Machines(unittest.TestCase):
    """A desk whose bot has one open trade with its stop."""

    product = "spot"
    flags = ""
    settings = trailing.Spot.settings

    def setUp(self) -> None:
        self.desk = SecuredDesk(self, self.product)
        self.market = self.desk.market
        self.paths = self.desk.bot_login | {"TENURE_TLS_AUTHORITY": self.desk.environment["TENURE_TLS_AUTHORITY"]}
        self.wanted = {"entries": 1, "exits": 0, "is_resting": False}
        self.random = random.Random(SEED)
        self.undone_entries = 0

        self.holder = Machine(self, "one")
        eventually(lambda: self.market.stops()[0])

    def start_standby(self) -> Machine:
        standby = Machine(self, "two" if self.holder.name == "one" else "one")
        eventually(lambda: self.is_only_standby(standby))
        return standby

    def is_only_standby(self, machine: Machine) -> bool:
        return [(it["holder"], it.get("unfit")) for it in self.lease()["standbys"]] == [(machine.name, None)]

    def lease(self) -> dict:
        """Returns the lease, also a free one."""
        return json.loads(self.desk.command(f"lease get {self.desk.strategy}").stdout or "{}")

    def status(self) -> dict:
        return json.loads(self.desk.command("status").stdout)

    def kill_leader(self) -> None:
        leader = list(HOSTS)[eventually(lambda: (self.status()["leader"] or 0) or False) - 1]
        self.desk.nodes[leader].kill()
        self.desk.nodes[leader].wait()
        self.desk.start(leader)

    def unclaimed(self) -> list[dict]:
        return [problem for problem in self.status()["problems"] if problem["code"] == "orders_unclaimed"]

    def settle_unclaimed(self) -> int:
        """Lets the successor work, then follows the advice of each problem `orders_unclaimed`. Returns their number."""
        self.holder.finish_turn()
        self.holder.finish_turn()

        problems = self.unclaimed()
        for problem in problems:
            advice = problem["next"].removeprefix("tenure ")
            self.desk.run(f"{advice} --yes" if "--force" in advice else advice)
        eventually(lambda: not self.unclaimed())
        return len(problems)

    def move_market(self) -> None:
        self.market.move_to(int(self.market.price * trailing.RISE))

    def trail_stop(self) -> None:
        self.move_market()
        self.await_moved_stop()
        eventually(lambda: len(self.market.stops()) == 1)

    def await_moved_stop(self) -> None:
        least = self.market.price * Decimal("0.98") / trailing.RISE.sqrt()
        eventually(lambda: any(stop.trigger > least for stop in self.market.stops()))

    def close_trade(self) -> None:
        held = self.market.books().position
        self.holder.want(exits=self.wanted["entries"])
        self.await_flat(held)
        self.assertEqual(self.purchases(), self.wanted["entries"] + self.undone_entries)

    def await_flat(self, held: Decimal) -> None:
        # Each Spot trade leaves some dust.
        eventually(lambda: abs(self.market.books().position) <= held / 4 and not self.market.stops())

    def trade_anew(self) -> None:
        self.close_trade()
        self.holder.buy()
        eventually(lambda: self.market.stops()[0])

    def purchases(self) -> int:
        return sum(order["side"] == "BUY" for order in self.market.ledger("orders"))


class Spot(Machines):
    def test_take_overs(self) -> None:
        requests: dict[str, list[float]] = {fault: [] for fault in FAULTS}
        turns: dict[str, list[float]] = {fault: [] for fault in FAULTS}
        unclaimed = []

        for number, fault in zip(range(TAKE_OVERS), itertools.cycle(FAULTS)):
            standby = self.start_standby()

            # The bot moves its stop within these two turns.
            self.move_market()
            time.sleep(self.random.uniform(0, 2 * TURN_S))

            began = time.time()
            with self.strike(fault):
                eventually(standby.has_turned, TIMEOUT_S + COOLDOWN_S)
            requests[fault].append(standby.first_request_at() - began)
            turns[fault].append(time.time() - began)

            self.holder.holder.process.wait(TIMEOUT_S)
            self.holder = standby
            named = self.settle_unclaimed()
            unclaimed += [fault] * named
            times = f"first request after {requests[fault][-1]:.1f} s, first turn after {turns[fault][-1]:.1f} s"
            print(f"{self.product}, {fault}: {times}, {named} unclaimed", flush=True)

            self.trail_stop()
            if (number + 1) % TAKE_OVERS_A_TRADE == 0:
                self.trade_anew()

        self.close_trade()
        for fault in FAULTS[:TAKE_OVERS]:
            figures = [f"{figure(seconds[fault]):.1f} s" for seconds in (requests, turns) for figure in (statistics.median, max)]
            print(f"| {self.product}, {fault} | {len(turns[fault])} | {' | '.join(figures)} |")

        self.assertNotIn("planned", unclaimed)
        self.assertLessEqual(len(unclaimed), max(TAKE_OVERS // 10, 1))

    def test_kills_before_commit(self) -> None:
        for number in range(KILLS_BEFORE_COMMIT):
            standby = self.start_standby()
            is_entry = number % 2 == 1
            if is_entry:
                self.close_trade()
                self.kill_during_order(self.holder.buy)
                standby.want()
            else:
                self.kill_during_order(self.move_market)

            eventually(standby.has_turned)
            self.holder = standby
            if is_entry:
                self.undo_entry()

            named = self.settle_unclaimed()
            print(f"{self.product}, killed before the commit of {'an entry' if is_entry else 'a stop'}: {named} unclaimed", flush=True)
            eventually(lambda: self.market.stops()[0])
            self.trail_stop()

        self.close_trade()

    def test_market_passes_the_next_stop(self) -> None:
        """The holder dies after the cancel of its stop, and the market falls. The successor's stop is refused, so it must sell."""
        standby = self.start_standby()
        held = self.market.books().position
        self.kill_during_order(self.move_market, "DELETE", "pending_cancel")
        eventually(lambda: not self.market.stops())
        self.market.move_to(int(self.market.price * Decimal("0.95")))

        eventually(standby.has_turned)
        self.await_flat(held)

    def test_restore(self) -> None:
        """The backup has the first holder's database. Its successor has moved the stop since, and only it may go on."""
        standby = self.start_standby()
        self.desk.run("backup run backups")
        self.desk.run(f"lease hand-over {self.desk.strategy} --reason trial --yes")
        self.holder = standby
        self.trail_stop()
        standby = self.start_standby()

        self.desk.destroy(*HOSTS)
        self.holder.holder.stop()
        standby.holder.stop()
        self.desk.start(*HOSTS)
        self.desk.retry("backup restore backups --reason trial --yes")
        self.desk.wait_until_reconciled()
        self.desk.run("kill-switch engage --cancel --keep-stops --reason trial --yes")
        self.desk.run("kill-switch release --reason trial")

        Machine(self, standby.name)
        self.assertIn("a restore may have taken a newer version", eventually(lambda: self.lease()["standbys"][0]["unfit"]))
        self.holder = Machine(self, self.holder.name)
        eventually(self.holder.has_turned)
        eventually(lambda: self.is_only_standby(standby))

        token = self.lease()["token"]
        for _ in range(2):
            self.trail_stop()
        self.assertEqual(self.lease()["token"], token)

    @contextlib.contextmanager
    def strike(self, fault: str) -> Iterator[None]:
        pids = descendants(self.holder.holder.process.pid)
        if fault == "machine frozen":
            with frozen(pids):
                yield
            return

        if fault == "planned":
            self.desk.run(f"lease hand-over {self.desk.strategy} --reason trial --yes")
        elif fault == "bot hung":
            os.kill(pids[2], signal.SIGSTOP)
        elif fault == "cut off":
            self.holder.route.cut()
        else:
            self.holder.holder.kill_machine()

        if fault == "machine and leader killed":
            self.kill_leader()
        yield

    def kill_during_order(self, provoke: Callable[[], None], method: str = "POST", status: str = "submitting") -> None:
        """Kills the holder's machine while its next order or cancel is on the way to the exchange."""
        self.holder.finish_turn()
        late = {"on": "request", "match": {"method": method}, "count": None, "do": {"delay": {"before_ms": ORDER_DELAY_MS}}}
        http("POST", CONTROL_PORT, "faults", {"faults": [late]})

        provoke()
        eventually(lambda: self.desk.run(f"order list --status {status}")[0])
        self.holder.holder.kill_machine()
        http("DELETE", CONTROL_PORT, "faults")

    def undo_entry(self) -> None:
        """The successor wants the entry that its predecessor has made, and is refused. The operator sells the first one."""
        eventually(lambda: "of the previous bot is unclaimed" in self.holder.holder.log.read_text())
        self.assertEqual(self.purchases(), self.wanted["entries"] + self.undone_entries)

        held, (problem,) = self.market.books().position, self.unclaimed()
        self.desk.command(f"{problem['next'].removeprefix('tenure ')} --yes")
        self.await_flat(held)
        self.desk.run(f"kill-switch release --scope strategy:{self.desk.strategy} --reason trial")
        self.undone_entries += 1


class Futures(Spot):
    product = "futures"
    settings = trailing.Futures.settings


class BriefFlatten(Machines):
    """The switch is released before the bot's next turn. On Spot the bot reads its wallet after the refusal of its next stop."""

    flags = "--own-balances"

    def test_trade_is_closed(self) -> None:
        standby = self.start_standby()
        held = self.market.books().position
        self.holder.finish_turn()
        with frozen(descendants(self.holder.holder.process.pid)[2:]):
            self.desk.command("kill-switch engage --flatten --reason trial --yes")
            self.await_flat(held)
            self.desk.run("kill-switch release --reason trial")

        if self.product == "futures":
            eventually(standby.has_turned)
            self.holder = standby
        eventually(lambda: not self.holder.select("select id from trades where is_open"))
        self.assertEqual(self.market.stops(), [])

        self.holder.buy()
        eventually(lambda: self.market.stops()[0])
        self.close_trade()


class BriefFlattenOnFutures(BriefFlatten):
    """No refusal makes the bot read its positions, so it must give way."""

    product = "futures"
    flags = ""
    settings = trailing.Futures.settings


class SharedFaults(Machines):
    def test_lease_stays(self) -> None:
        standby = self.start_standby()
        token = self.lease()["token"]

        end = time.monotonic() + MINUTES * 60
        for fault in itertools.cycle((self.outage, self.kill_leader, self.kill_switch, self.server_errors, self.kill_leader)):
            fault()
            ended = time.monotonic()
            eventually(lambda: self.status()["breakers"] == [])
            closed_s = time.monotonic() - ended

            time.sleep(self.random.uniform(5, 25))
            self.assertEqual(eventually(lambda: self.lease()["token"]), token, fault.__name__)
            print(f"{fault.__name__}: the lease has stayed, and the breaker was closed after {closed_s:.0f} s", flush=True)
            if time.monotonic() > end:
                break

        self.assertFalse(standby.has_turned())
        self.trail_stop()
        self.close_trade()

    def outage(self) -> None:
        http("POST", CONTROL_PORT, "firewall", {"block": "connections"})
        self.let_it_last()
        http("POST", CONTROL_PORT, "firewall", {"block": "nothing"})

    def server_errors(self) -> None:
        http("POST", CONTROL_PORT, "maintenance", {"on": True})
        self.let_it_last()
        http("POST", CONTROL_PORT, "maintenance", {"on": False})

    def kill_switch(self) -> None:
        self.desk.retry("kill-switch engage --cancel --keep-stops --reason trial --yes")
        self.let_it_last()
        self.desk.retry("kill-switch release --reason trial")

    def let_it_last(self) -> None:
        """Lets a fault last longer than the watchdog waits, while the bot wants to move its stop."""
        self.move_market()
        time.sleep(self.random.uniform(20, 90))


if __name__ == "__main__":
    unittest.main()
