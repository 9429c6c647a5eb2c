"""Unmodified Freqtrade and NautilusTrader. `cargo xtask bots` installs them, and runs this in a network with only loopback."""

import json
import sqlite3
import sys
import unittest
from contextlib import closing
from decimal import Decimal

from desk import HERE, Holder, eventually
from scenario import Bot, Scenario


class FreqtradeBot:
    """Freqtrade has one trade at a time: an entry, a stop at the exchange, and an exit. Its state is in its database."""

    def __init__(self, test):
        self.directory, self.wanted = test.desk.directory, {"entries": 0, "exits": 0, "is_resting": False}
        self.want()
        (self.directory / "user_data").mkdir(exist_ok=True)
        program = [sys.executable, "-B", "-m", "freqtrade", "trade", "--config", HERE / "bots/freqtrade.json", "--strategy-path", HERE / "bots"]
        self.holder = Holder(test, test.desk, program, flags="--ttl 30s --preset freqtrade")

    def want(self, **changes):
        self.wanted |= changes
        (self.directory / "next.json").write_text(json.dumps(self.wanted))
        (self.directory / "next.json").replace(self.directory / "wanted.json")

    def select(self, query):
        assert "Bot heartbeat" in self.holder.log.read_text(), self.holder.log.read_text()
        with closing(sqlite3.connect(self.directory / "tradesv3.sqlite")) as database:
            return database.execute(query).fetchall()

    def state(self):
        orders = self.select("select order_id, ft_is_open, coalesce(filled, 0) from orders")
        ((position,),) = self.select("select total(amount) from trades where is_open")
        return {int(order_id): (bool(is_open), Decimal(str(filled))) for order_id, is_open, filled in orders}, position

    def buy(self, is_resting=False):
        self.want(entries=self.wanted["entries"] + 1, is_resting=is_resting)

    def wait_for_stop(self):
        eventually(lambda: len(self.select("select id from orders where ft_order_side = 'stoploss' and ft_is_open")) == 1)

    def close_trade(self):
        self.wait_for_stop()
        self.want(exits=self.wanted["entries"])

    def rest_order(self):
        self.buy()
        self.wait_for_stop()

    def replace_canceled_order(self):
        """Freqtrade places a new stop by itself."""


class Freqtrade(Scenario):
    def test_bot_trades_through_faults(self):
        self.desk.control("settings", {"test_network": True})
        bot = FreqtradeBot(self)
        self.trade_through_faults(bot)
        # It has kept its position while the kill switch refused its stop.
        self.assertGreater(bot.state()[1], 0)
        self.hand_over(bot, lambda: FreqtradeBot(self))


class Nautilus(Scenario):
    def test_bot_trades_through_faults(self):
        def start():
            return Bot(self, "nautilus", "--ttl 30s --preset nautilus")

        self.desk.control("settings", {"test_network": True})
        bot = start()
        self.trade_through_faults(bot)
        self.hand_over(bot, start)


if __name__ == "__main__":
    unittest.main()
