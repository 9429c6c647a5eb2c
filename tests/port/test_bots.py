"""Unmodified Freqtrade and NautilusTrader. `cargo xtask bots` installs them, and runs this in a network with only loopback."""

import json
import sqlite3
import sys
import unittest
from contextlib import closing
from decimal import Decimal

from desk import HERE, DeskTest, Holder, eventually
from futures import FuturesBot, FuturesScenario, State
from scenario import Bot, Scenario


class FreqtradeBot:
    """Freqtrade has one trade at a time: an entry, a stop at the exchange, and an exit. Its state is in its database."""

    strategy = "grid"
    flags = "--ttl 30s"
    environment: dict[str, str] = {}
    wanted: dict[str, int] | None = None

    def __init__(self, test, directory=None):
        self.directory = directory or test.desk.directory
        self.wanted = self.wanted or {"entries": 0, "exits": 0, "is_resting": False}
        self.want()
        (self.directory / "user_data").mkdir(exist_ok=True)
        program = [sys.executable, "-B", "-m", "freqtrade", "trade", "--config", HERE / "bots/freqtrade.json", "--strategy-path", HERE / "bots"]
        self.holder = self.start(test, program)

    def start(self, test, program):
        return Holder(test, test.desk, program, self.strategy, f"{self.flags} --preset freqtrade", self.directory, **self.environment)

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


class FreqtradeStandby(DeskTest):
    def test_strategy_that_does_not_load_is_unfit(self):
        def start(machine):
            strategies = self.desk.directory / machine / "user_data/strategies"
            strategies.mkdir(parents=True)
            (strategies / "mine.py").write_text(source)
            program = [sys.executable, "-B", "-m", "freqtrade", "trade", "--config", HERE / "bots/freqtrade.json"]
            Holder(self, self.desk, program, flags="--ttl 60s --preset freqtrade", directory=self.desk.directory / machine)
            return strategies / "mine.py"

        def lease():
            return self.desk.run("lease get grid")

        source = (HERE / "bots/freqtrade_strategy.py").read_text().replace('wanted()["entries"]', "0")
        start("one")
        fingerprint = eventually(lambda: lease()["report"]["fingerprint"])
        file = start("two")
        eventually(lambda: lease()["standbys"][0]["fingerprint"] == fingerprint)

        file.write_text(f"import absent_package\n{source}")
        self.assertIn("absent_package", eventually(lambda: lease()["standbys"][0]["unfit"]))

        file.write_text(source.replace("-0.04", "-0.05"))
        eventually(lambda: "unfit" not in lease()["standbys"][0])
        self.assertNotEqual(lease()["standbys"][0]["fingerprint"], fingerprint)


class Nautilus(Scenario):
    def test_bot_trades_through_faults(self):
        def start():
            return Bot(self, "nautilus", "--ttl 30s --preset nautilus")

        self.desk.control("settings", {"test_network": True})
        bot = start()
        self.trade_through_faults(bot)
        self.hand_over(bot, start)


class FreqtradeOnFutures(FreqtradeBot):
    """Freqtrade in one-way mode. Its stake of 120 USDT buys 0.009 BTC at a leverage of 5."""

    strategy = "hedge"
    entered = {"BOTH": Decimal("0.009")}
    environment = {
        "FREQTRADE__STRATEGY": "OnCommandWithLeverage",
        "FREQTRADE__TRADING_MODE": "futures",
        "FREQTRADE__MARGIN_MODE": "isolated",
        "FREQTRADE__EXCHANGE__PAIR_WHITELIST": '["BTC/USDT:USDT"]',
    }

    def __init__(self, test: FuturesScenario) -> None:
        super().__init__(test)
        self.wallet_file = self.directory / "wallet.json"

    def wait_until_ready(self) -> None:
        eventually(self.state)

    def enter(self) -> None:
        ((trades,),) = self.select("select count(*) from trades")
        self.want(entries=trades + 1)

    def protect(self) -> None:
        """Freqtrade places its stop by itself."""

    def books(self) -> State:
        orders, position = self.state()
        self.wallet_file.unlink(missing_ok=True)
        wallet = eventually(lambda: json.loads(self.wallet_file.read_text() or "false"))
        return State(orders, {"BOTH": round(Decimal(position), 8)} if position else {}, round(Decimal(wallet), 8))


class FreqtradeFutures(FuturesScenario):
    def test_bot_trades_through_faults(self) -> None:
        self.desk.configure(lambda desk: desk["accounts"]["hedge"].update(position_mode="one-way", margin_type="isolated"))
        self.desk.run("venue configure usdm --account hedge --yes --reason test")
        eventually(lambda: not self.desk.run("status")["problems"])

        bot = FreqtradeOnFutures(self)
        self.trade_through_faults(bot)
        standby = self.hand_over(bot, lambda: FreqtradeOnFutures(self))

        # It asks for the funding of its open trade at its start.
        funding = [float(row["income"]) for row in self.desk.ledger("income") if row["incomeType"] == "FUNDING_FEE"]
        self.assertEqual(standby.select("select funding_fees from trades where is_open"), [(funding[-1],)])
        self.survive_liquidation(standby)


class Grid(FuturesBot):
    """The grid of `bots/nautilus_grid.py`. It enters when the exchange fills its orders."""

    def __init__(self, test: FuturesScenario) -> None:
        super().__init__(test, "nautilus_grid", "--preset nautilus")
        self.desk = test.desk

    def enter(self) -> None:
        self.holder.ask("enter")
        self.fill_level(1)

    def fill_level(self, level: int) -> None:
        """Fills the entry at a level on each side that does not hold it yet."""
        held = eventually(self.desk.agreed).positions
        for side, price in (("LONG", 60_000 - 500 * level), ("SHORT", 60_000 + 500 * level)):
            if held.get(side) == level * self.entered[side]:
                continue
            order = eventually(lambda price=price: [it for it in self.desk.resting() if Decimal(it["price"]) == price][0])
            self.desk.on_account("fill", product="futures", order_id=order["orderId"])


class NautilusFutures(FuturesScenario):
    def test_grid_trades_through_faults(self) -> None:
        bot = Grid(self)
        self.trade_through_faults(bot)
        self.amend_exits_with_lost_answer(bot)
        standby = self.hand_over(bot, lambda: Grid(self))
        self.survive_liquidation(standby)

    def amend_exits_with_lost_answer(self, bot: Grid) -> None:
        """Fills the second level, so that the grid doubles its exits. Then fills these, and enters again."""

        def exits() -> dict[int, Decimal]:
            return {it["orderId"]: Decimal(it["origQty"]) for it in self.desk.resting() if it["reduceOnly"]}

        before = eventually(lambda: len(exits()) == 2 and exits())
        with self.lost_answers("PUT order"):
            bot.fill_level(2)
            eventually(lambda: exits() == {order_id: 2 * quantity for order_id, quantity in before.items()})
            self.agree(bot, {side: 2 * quantity for side, quantity in bot.entered.items()})

        for order_id in before:
            self.desk.on_account("fill", product="futures", order_id=order_id)
        self.agree(bot, {})
        bot.enter()
        self.agree(bot, bot.entered)


if __name__ == "__main__":
    unittest.main()
