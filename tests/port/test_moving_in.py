"""Unmodified Freqtrade keeps its open trade and its stop when it moves behind the port, and through a restore: `cargo xtask bots`.

The operator follows docs/going-live.md and docs/backups.md. The exchange's ledger alone decides: the position must never have two stops,
nor none for longer than Freqtrade needs to move one.
"""

import itertools
import re
import subprocess
import unittest
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import ccxt
import test_trailing_stop as trailing
from desk import Holder, eventually, http
from secured_desk import ACCOUNT, CONTROL_PORT, EXCHANGE_PORT, HOSTS, SYMBOL, SecuredDesk

# Two moves of a stop differ by the time of their requests. A move that needs a second turn of the bot takes a second longer.
MOVE_TOLERANCE_MS = 500

# More than the entries that the log gets in a scenario.
SKIPPED_IDS = 200


class Stop(NamedTuple):
    placed_ms: int
    closed_ms: int


class PlainProcess(Holder):
    """A program without `lease exec`."""

    def __init__(self, test: "Spot", program: list[str | Path], environment: dict[str, str]) -> None:
        self.log = test.desk.directory / "direct.log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(program, cwd=test.desk.directory, env=environment, stdout=subprocess.PIPE, stderr=log)
        test.addCleanup(self.stop)


class DirectBot(trailing.TrailingBot):
    """Freqtrade with the exchange's own key. All its URLs lead to the simulated exchange."""

    def start(self, test: "Spot", program: list[str | Path]) -> Holder:
        exchange = f"127.0.0.1:{EXCHANGE_PORT}"
        urls = {name: re.sub("^https://[^/]+", f"http://{exchange}", url) for name, url in ccxt.binance().urls["api"].items() if name != "ws"}
        urls |= {f"ws__{name}": f"ws://{exchange}/ws" for name in ("spot", "linear", "future")}

        api_key, secret = test.desk.market.key()
        settings = {"KEY": api_key, "SECRET": secret} | {f"CCXT_CONFIG__urls__api__{name}": url for name, url in urls.items()}
        variables = {f"FREQTRADE__EXCHANGE__{name}": value for name, value in settings.items()}
        return PlainProcess(test, program, test.desk.environment | test.settings | variables)


class Spot(unittest.TestCase):
    product = "spot"
    settings = trailing.Spot.settings

    def setUp(self) -> None:
        self.desk = SecuredDesk(self, self.product, is_installed=False)
        self.market = self.desk.market

    def test_move_behind_the_port(self) -> None:
        self.skip_order_ids()

        # Freqtrade reads the wallet at its start, which the test network lacks.
        http("POST", CONTROL_PORT, "settings", {"test_network": False})
        bot = DirectBot(self)
        self.open_trade(bot)
        self.desk.install()
        bot.holder.stop()

        self.adopt(bot)
        self.manage_to_the_end("moved in")

    def test_restore_from_older_backup(self) -> None:
        self.desk.install()
        self.desk.run("backup run backups")
        bot = trailing.TrailingBot(self)
        self.open_trade(bot)

        self.desk.destroy(*HOSTS)
        bot.holder.kill_machine()
        self.desk.start(*HOSTS)
        self.desk.retry("backup restore backups --reason trial --yes")
        self.desk.wait_until_reconciled()

        self.adopt(bot)
        self.desk.run("kill-switch engage --cancel --keep-stops --reason trial --yes")
        self.desk.run("kill-switch release --reason trial")
        self.manage_to_the_end("restored")

    def skip_order_ids(self) -> None:
        """Moves the exchange's order ids beyond the cluster's, as Binance's are. Freqtrade's database takes no id twice."""
        http("POST", CONTROL_PORT, "settings", {"orders_per_10_seconds": 2 * SKIPPED_IDS})
        for _ in range(SKIPPED_IDS):
            self.market.control("orders", side="BUY", type="LIMIT", timeInForce="IOC", quantity="0.002", price="59000")

    def open_trade(self, bot: trailing.TrailingBot) -> None:
        """Has the bot enter, and move its stop once. That move is the measure for all later ones."""
        bot.buy()
        eventually(lambda: self.market.stops()[0])
        self.trail_stop(bot)

    def trail_stop(self, bot: trailing.TrailingBot) -> None:
        bot.finish_turn()
        (old,) = self.market.stops()
        self.market.move_to(int(self.market.price * trailing.RISE))
        eventually(lambda: self.market.stops()[-1].trigger > old.trigger * (1 + trailing.RISE) / 2)
        bot.finish_turn()

    def adopt(self, bot: trailing.TrailingBot) -> None:
        """Gives the strategy the stop, and on Spot the coins. On futures the position belongs to the owner of its symbol already."""
        names = f"--account {ACCOUNT} --strategy {self.desk.strategy}"
        if self.product == "spot":
            positions = self.desk.run(f"position list --account {ACCOUNT}")
            ((amount, open_rate),) = bot.select("select amount, open_rate from trades")
            coins = f"--by {amount} --price {open_rate}"
            for position, source in itertools.product(positions, ("by_hand", "restored")):
                if Decimal(position[source] or 0):
                    coins = f"--by {position[source]} --from {source.replace('_', '-')}"
            self.desk.run(f"position adjust {names} --symbol {SYMBOL} {coins} --reason trial --yes")

        eventually(lambda: len(self.desk.run(f"order adopt {names} --dry-run")) == 1)
        self.desk.run(f"order adopt {names} --reason trial --yes")

    def manage_to_the_end(self, scenario: str) -> None:
        """Starts the bot behind the port with its database. It must keep its stop, then move it, and then exit."""
        held = self.market.books().position
        inherited = self.stops_in_ledger()

        bot = trailing.TrailingBot(self)
        for _ in range(2):
            bot.finish_turn()
        self.assertEqual(self.stops_in_ledger(), inherited)

        self.trail_stop(bot)
        bot.want(exits=1)
        eventually(lambda: bot.select("select is_open from trades") == [(False,)])
        self.assertLessEqual(abs(self.market.books().position), held * trailing.DUST)
        self.assertEqual(self.market.stops(), [])

        # The bot has recorded each order once: the entry, the stops and the exit.
        self.assertEqual(bot.select("select count(*) from orders"), [(len(self.stops_in_ledger()) + 2,)])
        self.assertEqual(self.desk.run("reconcile findings"), [])
        self.judge_stops(scenario, len(inherited))

    def judge_stops(self, scenario: str, inherited: int) -> None:
        """Compares each time without a stop with the longest in which the bot has moved one before. The last one ends with the exit."""
        stops = self.stops_in_ledger()
        exit_ms = self.market.ledger("trades")[-1]["time"]
        gaps_ms = [later.placed_ms - earlier.closed_ms for earlier, later in itertools.pairwise(stops)]
        before_ms, after_ms = gaps_ms[: inherited - 1], gaps_ms[inherited - 1 :]
        exit_gap_ms = exit_ms - stops[-1].closed_ms

        at_once = max(sum(other.placed_ms <= stop.placed_ms < other.closed_ms for other in stops) for stop in stops)
        figures = f"without a stop for {before_ms} ms in its moves before, {after_ms} ms in those after, {exit_gap_ms} ms at the exit"
        print(f"\n{self.product}, {scenario}: {len(stops)} stops, at most {at_once} at once; {figures}", flush=True)

        self.assertEqual(at_once, 1)
        self.assertLessEqual(max(*after_ms, exit_gap_ms), max(before_ms) + MOVE_TOLERANCE_MS)

    def stops_in_ledger(self) -> list[Stop]:
        """Returns all stops of the account, the oldest first. An open one has the time of its last change as that of its end."""
        if self.product == "futures":
            return sorted(Stop(stop["createTime"], stop["updateTime"]) for stop in self.market.ledger("algo_orders"))
        return sorted(Stop(order["time"], order["updateTime"]) for order in self.market.ledger("orders") if order["type"].startswith("STOP_LOSS"))


class Futures(Spot):
    product = "futures"
    settings = trailing.Futures.settings


if __name__ == "__main__":
    unittest.main()
