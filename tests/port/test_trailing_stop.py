"""Unmodified Freqtrade with a trailing stop at the exchange meets an obstacle, and then the market falls: `cargo xtask bots`.

It must lose no more than the stop allows that rested before the obstacle. The exchange's ledger alone decides that.
"""

import time
import unittest
from decimal import Decimal

from desk import TIMEOUT_S, eventually
from secured_desk import ACCOUNT, HALF_SPREAD, HOSTS, SYMBOL, SecuredDesk
from test_bots import FreqtradeBot, FreqtradeOnFutures

# The market falls by 20 %. The pause is its pace: the bot gets several turns on the way down.
STEP = Decimal("0.005")
STEPS = 40
STEP_PAUSE_S = 0.25

# A rise after which the bot moves its stop.
RISE = Decimal("1.005")

# The part of a position by which fees and the lot step can make its stop differ.
DUST = Decimal("0.01")

# Lines in Freqtrade's log.
MOVES_STOP = "Cancelling current stoploss on exchange"
GOT_SIGNAL = "Reason: custom_exit"


class TrailingBot(FreqtradeBot):
    def __init__(self, test: "Spot") -> None:
        self.strategy = test.desk.strategy
        self.environment = test.settings | test.desk.bot_login
        super().__init__(test)

    def is_running(self) -> bool:
        return self.holder.process.poll() is None

    def count(self, line: str) -> int:
        return self.holder.log.read_text().count(line)

    def finish_turn(self) -> None:
        """Waits until Freqtrade begins its main loop again."""
        marker = self.directory / "turn"
        marker.unlink(missing_ok=True)
        eventually(marker.exists)


class Spot(unittest.TestCase):
    product = "spot"
    taker_fee = Decimal("0.001")

    # `tenure setup` allows 100 USDT in one order.
    settings = {"FREQTRADE__STRATEGY": "Trailing", "FREQTRADE__STAKE_AMOUNT": "90"}

    def setUp(self) -> None:
        self.desk = SecuredDesk(self, self.product)
        self.market = self.desk.market

        # The backup knows neither the position nor its stop.
        self.desk.run("backup run backups")

        self.bot = TrailingBot(self)
        self.bot.buy()
        self.bot.finish_turn()
        first = eventually(lambda: self.market.stops()[0])

        self.market.move_to(int(self.market.price * RISE))
        eventually(lambda: self.market.stops()[0].trigger > first.trigger * (1 + RISE) / 2)
        self.bot.finish_turn()

        (self.stop,) = self.market.stops()
        self.held = self.market.books()
        self.assertAlmostEqual(self.stop.quantity, self.held.position, delta=self.held.position * DUST)

    def test_kill_switch(self) -> None:
        self.desk.run("kill-switch engage --cancel --keep-stops --reason trial --yes")
        self.let_bot_try()
        self.fall("kill switch")

    def test_cancel_only(self) -> None:
        self.desk.run("mode set cancel-only --reason trial --yes")
        self.let_bot_try()
        self.fall("cancel-only")

    def test_tripped_breaker(self) -> None:
        self.desk.run("breaker trip sim --reason trial --yes")
        self.let_bot_try()
        self.fall("tripped breaker")

    def test_lost_quorum(self) -> None:
        """The operator follows TenureQuorumLost in docs/runbooks.md to its end."""
        self.desk.destroy("b", "c")

        # The bot runs until its lease expires.
        self.market.move_to(int(self.market.price * RISE))
        self.bot.want(exits=1)
        self.bot.holder.process.wait(TIMEOUT_S)

        self.desk.run("venue cancel-all --break-glass --keep-stops --config desk/a/node.toml --yes")
        self.desk.stop("a")
        self.desk.run("recover --config desk/a/node.toml --reason trial --yes")
        self.desk.start("a")
        self.reopen()
        self.fall("lost quorum")

    def test_restore(self) -> None:
        """The operator follows Restore in docs/backups.md, which begins with stopping all bots."""
        self.desk.destroy(*HOSTS)
        self.bot.holder.stop()

        self.desk.start(*HOSTS)
        self.desk.retry("backup restore backups --reason trial --yes")
        self.reopen()
        self.fall("restore")

    def let_bot_try(self) -> None:
        """Makes the bot exit, and move its stop. Returns when it has tried both, or has no stop to move."""
        # The exit comes first: Freqtrade reads no signal in a turn in which it fails to move its stop.
        self.bot.want(exits=1)
        eventually(lambda: self.bot.count(GOT_SIGNAL) > 0)

        moves = self.bot.count(MOVES_STOP)
        self.market.move_to(int(self.market.price * RISE))
        eventually(lambda: self.bot.count(MOVES_STOP) > moves or not self.market.stops())
        self.bot.finish_turn()

    def reopen(self) -> None:
        """Cancels the orders that the log has lost, assigns their position, and releases the kill switch."""
        self.desk.wait_until_reconciled()
        self.desk.run("kill-switch engage --cancel --keep-stops --reason trial --yes")

        for position in self.desk.run(f"position list --account {ACCOUNT}"):
            if Decimal(position["restored"] or 0):
                names = f"--account {ACCOUNT} --strategy {self.desk.strategy} --symbol {SYMBOL}"
                self.desk.run(f"position adjust {names} --by {position['restored']} --from restored --reason trial --yes")

        self.desk.run("kill-switch release --reason trial")

    def fall(self, obstacle: str) -> None:
        """Lets the market fall, and compares the loss with the one that the stop allows."""
        top = self.market.price
        for step in range(1, STEPS + 1):
            self.market.move_to(int(top * (1 - step * STEP)))
            time.sleep(STEP_PAUSE_S)
        if self.bot.is_running():
            self.bot.finish_turn()

        # A stop without a limit sells at the first bid below its trigger.
        worst_price = self.stop.limit or self.stop.trigger - top * STEP - HALF_SPREAD
        proceeds = self.stop.quantity * worst_price * (1 - self.taker_fee)
        allowed = -(self.held.cash + proceeds + (self.held.position - self.stop.quantity) * self.market.price)

        books = self.market.books()
        loss = -(books.cash + books.position * self.market.price)
        print(f"\n{self.product}, {obstacle}: lost {loss:.2f} USDT, allowed {allowed:.2f}; position {books.position:.8f} BTC", flush=True)
        self.assertLessEqual(loss, allowed, self.desk.command("status").stdout)

        # A position that was sold twice would gain in the fall.
        self.assertLessEqual(abs(books.position), self.held.position * DUST)


class Futures(Spot):
    product = "futures"
    taker_fee = Decimal("0.0005")
    settings = FreqtradeOnFutures.environment | {"FREQTRADE__STRATEGY": "TrailingWithLeverage", "FREQTRADE__STAKE_AMOUNT": "18"}


if __name__ == "__main__":
    unittest.main()
