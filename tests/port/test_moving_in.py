"""Unmodified Freqtrade keeps its open trade and its stop when it moves behind the port, and through a restore: `cargo xtask bots`.

The operator follows docs/going-live.md and docs/backups.md. In the exchange's ledger the position must never have two stops, and none only
during Freqtrade's own moves of a stop. Its log and its database show which those are, so no time enters the judgement.
"""

import itertools
import re
import statistics
import subprocess
import unittest
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import ccxt
import test_trailing_stop as trailing
from desk import Holder, eventually, http
from secured_desk import ACCOUNT, CONTROL_PORT, EXCHANGE_PORT, HOSTS, SYMBOL, SecuredDesk

# Moves of the stop before the bot moves in or the cluster is restored, and as many after it. One time alone says little on a busy machine.
MOVES = 10

# A rise after which the bot moves its stop. It is small, because the price collar follows the market only every 5 s.
RISE = Decimal("1.002")

# The trigger of the bot's stop, as a share of the highest price.
STOP_RATIO = Decimal("0.98")

# More than the ids that the cluster uses in a scenario: about ten in each second in which a bot runs.
SKIPPED_IDS = 3_000

# The lines in Freqtrade's log that decide whether a cancel was part of a move. It logs each failed request as a warning or an error.
STEPS = re.compile(
    r"Cancelling stoploss on exchange for Trade\([^)]*\) order: (?P<canceled>\d+)"
    r"|(?P<accepted>stoploss \w+ order added for|Found open order for)"
    r"|freqtrade\.(?:freqtradebot|exchange\.exchange|exchange\.common) - (?:WARNING|ERROR) - "
    r"|Beginning a turn"
)


class Stop(NamedTuple):
    placed_ms: int
    closed_ms: int
    trigger: float


def replaced_at_once(log: str) -> set[str]:
    """Returns the ids of the stops whose cancel Freqtrade has followed with an accepted stop or exit, in the same turn and without a failure."""
    # Freqtrade wraps long lines.
    steps = STEPS.finditer(" ".join(log.split()))
    return {step["canceled"] for step, following in itertools.pairwise(steps) if step["canceled"] and following["accepted"]}


def summary(gaps_ms: list[int]) -> str:
    return f"median {statistics.median(gaps_ms):.0f} ms and longest {max(gaps_ms)} ms in {len(gaps_ms)} moves"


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
        inherited = self.open_trade(bot)
        self.desk.install()
        bot.holder.stop()

        self.adopt(bot, ["OPEN"])
        self.manage_to_the_end("moved in", bot, inherited)

    def test_restore_from_older_backup(self) -> None:
        self.desk.install()
        self.desk.run("backup run backups")
        bot = trailing.TrailingBot(self)
        inherited = self.open_trade(bot)

        self.desk.destroy(*HOSTS)
        bot.holder.kill_machine()
        self.desk.start(*HOSTS)
        self.desk.retry("backup restore backups --reason trial --yes")
        self.desk.wait_until_reconciled()

        self.adopt(bot, ["FILLED", "OPEN"] if self.product == "spot" else ["OPEN"])
        self.desk.run("kill-switch engage --cancel --keep-stops --reason trial --yes")
        self.desk.run("kill-switch release --reason trial")
        self.manage_to_the_end("restored", bot, inherited)

    def skip_order_ids(self) -> None:
        """Moves the exchange's order ids beyond the cluster's, as Binance's are. Freqtrade's database takes no id twice."""
        http("POST", CONTROL_PORT, "settings", {"orders_per_10_seconds": 2 * SKIPPED_IDS})
        for _ in range(SKIPPED_IDS):
            self.market.control("orders", side="BUY", type="LIMIT", timeInForce="IOC", quantity="0.002", price="59000")

        # These orders would slow each read of the ledger. The quotes go with them.
        http("POST", CONTROL_PORT, "wipe", {"symbol": SYMBOL})
        self.market.quotes.clear()
        self.market.move_to(self.market.price)

    def open_trade(self, bot: trailing.TrailingBot) -> list[Stop]:
        """Has the bot enter, and trail its stop. Returns its stops, of which the last is open."""
        bot.buy()
        eventually(lambda: self.market.stops()[0])
        self.trail_stop(bot)
        return self.stops_in_ledger()

    def trail_stop(self, bot: trailing.TrailingBot) -> None:
        bot.finish_turn()
        try:
            for _ in range(MOVES):
                self.move_stop()
        except AssertionError as failure:
            failure.add_note(bot.holder.log.read_text())
            raise

        # The bot reads its last stop in the next turn, and then has that one's trigger in its database too.
        for _ in range(2):
            bot.finish_turn()

    def move_stop(self) -> None:
        old = eventually(lambda: self.market.stops()[-1])
        halfway = self.market.price * (1 + RISE) / 2
        self.market.move_to(int(self.market.price * RISE))

        # The first stop can be below the limit of the entry instead of the market, so the old trigger does not say how far it will move.
        eventually(lambda: self.market.stops()[-1].trigger > max(old.trigger, halfway * STOP_RATIO))

    def adopt(self, bot: trailing.TrailingBot, statuses: list[str]) -> None:
        """Gives the strategy orders with these statuses, and on Spot the coins. On futures the owner of the symbol has the position."""
        names = f"--account {ACCOUNT} --strategy {self.desk.strategy}"
        if self.product == "spot":
            positions = self.desk.run(f"position list --account {ACCOUNT}")
            ((amount, open_rate),) = bot.select("select amount, open_rate from trades")
            coins = f"--by {amount} --price {open_rate}"
            for position, source in itertools.product(positions, ("by_hand", "restored")):
                if Decimal(position[source] or 0):
                    coins = f"--by {position[source]} --from {source.replace('_', '-')}"
            self.desk.run(f"position adjust {names} --symbol {SYMBOL} {coins} --reason trial --yes")

        eventually(lambda: sorted(order["status"] for order in self.desk.run(f"order adopt {names} --dry-run")) == statuses)
        self.desk.run(f"order adopt {names} --reason trial --yes")

    def manage_to_the_end(self, scenario: str, predecessor: trailing.TrailingBot, inherited: list[Stop]) -> None:
        """Starts the bot behind the port with its database. It must find its stop untouched, then trail it, and then exit."""
        held = self.market.books().position

        bot = trailing.TrailingBot(self)
        for _ in range(2):
            bot.finish_turn()
        self.assertEqual(self.stops_in_ledger(), inherited)

        self.trail_stop(bot)
        bot.want(exits=1)
        eventually(lambda: bot.select("select is_open from trades") == [(False,)])
        self.assertLessEqual(abs(self.market.books().position), held * trailing.DUST)
        self.assertEqual(self.market.stops(), [])
        self.assertEqual(self.desk.run("reconcile findings"), [])

        gaps_ms = self.judge_stops(bot, predecessor.holder.log.read_text() + bot.holder.log.read_text())
        moves_before = len(inherited) - 1
        figures = f"before: {summary(gaps_ms[:moves_before])}; after: {summary(gaps_ms[moves_before:-1])}; at the exit: {gaps_ms[-1]} ms"
        print(f"\n{self.product}, {scenario}, time without a stop; {figures}", flush=True)

    def judge_stops(self, bot: trailing.TrailingBot, log: str) -> list[int]:
        """Checks that each time without a stop was one of the bot's own moves. Returns those times, and last that before the exit."""
        stops = self.stops_in_ledger()
        for earlier, later in itertools.pairwise(stops):
            self.assertLessEqual(earlier.closed_ms, later.placed_ms, "two stops at once")

        # The bot has recorded each order once: the entry, the stops and the exit. So the next order in the ledger is the bot's next one.
        recorded = bot.select("select order_id, stop_price from orders where ft_order_side = 'stoploss' order by id")
        self.assertEqual([trigger for _, trigger in recorded], [stop.trigger for stop in stops])
        self.assertEqual(bot.select("select count(*) from orders"), [(len(stops) + 2,)])

        # On futures the bot cancels its last stop only after the exit.
        next_orders_ms = [stop.placed_ms for stop in stops[1:]] + [self.market.ledger("trades")[-1]["time"]]
        gaps_ms = [max(next_ms - stop.closed_ms, 0) for stop, next_ms in zip(stops, next_orders_ms, strict=True)]

        moved = replaced_at_once(log)
        unexplained = {order_id: gap_ms for (order_id, _), gap_ms in zip(recorded, gaps_ms, strict=True) if gap_ms > 0 and order_id not in moved}
        self.assertEqual(unexplained, {}, log)
        return gaps_ms

    def stops_in_ledger(self) -> list[Stop]:
        """Returns all stops of the account, the oldest first. An open one has the time of its last change as that of its end."""
        if self.product == "futures":
            return sorted(Stop(stop["createTime"], stop["updateTime"], float(stop["triggerPrice"])) for stop in self.market.ledger("algo_orders"))

        stops = [order for order in self.market.ledger("orders") if order["type"].startswith("STOP_LOSS")]
        return sorted(Stop(stop["time"], stop["updateTime"], float(stop["stopPrice"])) for stop in stops)


class Futures(Spot):
    product = "futures"
    settings = trailing.Futures.settings

    def skip_order_ids(self) -> None:
        """The ids of stops are beyond the cluster's already, and that of the entry is below them."""


if __name__ == "__main__":
    unittest.main()
