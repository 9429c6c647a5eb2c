"""Unmodified python-binance, Binance's SDK, unicorn-binance-websocket-api and Hummingbot's connector, behind the port of a futures account.

`cargo xtask bots` installs them, and runs this in a network with only loopback. TENURE_LIBRARIES_PYTHON names the Python that has them, and
TENURE_HUMMINGBOT the directory of Hummingbot.
"""

import os
import threading
import unittest
from decimal import Decimal

from desk import HERE, TIMEOUT_S, eventually
from futures import FuturesBot, FuturesScenario, Positions

PYTHON = os.environ["TENURE_LIBRARIES_PYTHON"]

# The longest test takes a fifth of this.
RUN_TIME_MAX_S = 4 * TIMEOUT_S


class Library(FuturesScenario):
    """The bots know their orders and fills only from their library's events."""

    def start(self, library: str, **environment: str) -> FuturesBot:
        bot = FuturesBot(self, f"futures_with_{library}", python=PYTHON, **environment)

        # A library that gets no stream retries for ever. Its end fails the test, with its log.
        deadline = threading.Timer(RUN_TIME_MAX_S, bot.holder.process.terminate)
        deadline.start()
        self.addCleanup(deadline.cancel)
        return bot

    def enter_through_killed_leader(self, bot: FuturesBot) -> None:
        bot.wait_until_ready()
        self.desk.kill_leader()
        bot.enter()
        self.agree_with_any_stops(bot, bot.entered)

    def get_fill_through_killed_leader(self, bot: FuturesBot) -> None:
        """Has the exchange fill a resting order while the cluster has no leader."""
        bot.holder.ask("rest")
        (order,) = eventually(lambda: self.desk.resting() or False)
        self.desk.kill_leader()
        self.desk.on_account("fill", product="futures", order_id=order["orderId"])

        self.agree_with_any_stops(bot, bot.entered | {"LONG": bot.entered["LONG"] + Decimal(order["origQty"])})
        self.assertNotIn("UNSUPPORTED", bot.holder.log.read_text())

    def agree_with_any_stops(self, bot: FuturesBot, positions: Positions) -> None:
        def check() -> None:
            state = self.desk.agreed()
            self.assertEqual(state.positions, positions)
            self.assertEqual(bot.books(), state)

        eventually(check)


class PythonBinance(Library):
    def test_bot_trades_through_faults(self) -> None:
        bot = self.start("python_binance")
        self.trade_through_faults(bot)
        self.get_fill_through_killed_leader(bot)


class Sdk(Library):
    def test_bot_trades_through_faults(self) -> None:
        bot = self.start("sdk")
        self.trade_through_faults(bot)
        self.get_fill_through_killed_leader(bot)


class Unicorn(Library):
    def test_fills_survive_killed_leader(self) -> None:
        bot = self.start("unicorn")
        self.enter_through_killed_leader(bot)
        self.get_fill_through_killed_leader(bot)


class Hummingbot(Library):
    def test_fills_survive_killed_leader(self) -> None:
        # Hummingbot needs the C++ library of GCC 13. An older system can name one in LD_LIBRARY_PATH.
        path = os.pathsep.join([str(HERE / "bots/hummingbot_site"), os.environ["TENURE_HUMMINGBOT"]])
        bot = self.start("hummingbot", PYTHONPATH=path, LD_LIBRARY_PATH=os.environ.get("LD_LIBRARY_PATH", ""))
        self.enter_through_killed_leader(bot)
        self.get_fill_through_killed_leader(bot)


if __name__ == "__main__":
    unittest.main()
