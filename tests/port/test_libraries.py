"""Bots on unmodified ccxt and python-binance, and the take-over by a standby."""

import unittest

from desk import descendants, eventually, frozen
from scenario import Bot, Scenario

# The exit code of `lease exec` after the loss of its lease.
LOST = 76


class Ccxt(Scenario):
    def test_bot_trades_through_faults(self):
        self.desk.control("settings", {"test_network": True})
        self.trade_through_faults(Bot(self, "ccxt"))


class PythonBinance(Scenario):
    def test_bot_trades_through_faults(self):
        bot = Bot(self, "python_binance")
        self.trade_through_faults(bot)
        self.hold_lists_through_faults(bot)


class Standby(Scenario):
    def test_frozen_holder_trades_no_more(self):
        active = Bot(self, "ccxt", "--ttl 6s")
        active.buy(is_resting=True)
        eventually(lambda: self.agree(active, open_count=1))
        standby, old_token = Bot(self, "ccxt"), self.desk.run("lease get grid")["token"]
        with frozen(descendants(active.holder.process.pid)):
            # It finds these commands when it wakes up.
            print("market\n" * 10, end="", file=active.holder.process.stdin, flush=True)
            self.agree(standby, open_count=1)
        standby.buy()
        self.assertEqual(active.holder.process.wait(), LOST)
        eventually(lambda: len(self.desk.placed()) == 2 and self.agree(standby, open_count=1))
        self.assertEqual([order["token"] == old_token for _, order in sorted(self.desk.orders().items())], [True, False])


if __name__ == "__main__":
    unittest.main()
