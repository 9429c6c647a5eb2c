"""The faults that every bot trades through. After each of them the bot, the log and the exchange must agree."""

import contextlib
import sys
from decimal import Decimal

from desk import HERE, LATE, DeskTest, Holder, eventually


class Bot:
    """A program in `bots` that takes the commands of `bots/drive.py`."""

    def __init__(self, test, name, flags=""):
        self.holder = Holder(test, test.desk, [sys.executable, "-B", HERE / "bots" / f"with_{name}.py"], flags=flags or "--ttl 30s")

    def state(self):
        orders, position = self.holder.ask("state")
        return {int(order_id): (is_open, Decimal(str(filled))) for order_id, (is_open, filled) in orders.items()}, position

    def buy(self, is_resting=False):
        self.holder.ask("resting" if is_resting else "market")

    def protect(self):
        self.holder.ask("protect")

    def close_trade(self):
        """Prepares the next purchase."""

    def rest_order(self):
        """Has the bot place an order that stays open."""
        self.buy(is_resting=True)

    def replace_canceled_order(self):
        self.buy(is_resting=True)


class Scenario(DeskTest):
    def trade_through_faults(self, bot):
        desk = self.desk
        eventually(bot.state)

        with self.buys_once(bot):
            desk.kill_leader()
            bot.buy()
        for fault in ("drop_response", LATE):
            with self.buys_once(bot):
                desk.fault(fault)
                bot.buy()
        self.assertEqual([fault["met"] for fault in desk.control("faults")["faults"]], [1, 1])
        with self.buys_once(bot):
            bot.buy(is_resting=True)
            resting = eventually(lambda: self.open_ids()[0])
            desk.kill_leader()
            desk.fill(resting)
        with self.buys_once(bot), desk.switched("breaker trip sim --yes", "breaker reset sim"):
            bot.buy()
            self.wait_denied()

        bot.rest_order()
        eventually(lambda: len(self.open_ids()) == 1 and self.agree(bot, open_count=1))
        with desk.switched("kill-switch engage --cancel --all-stops --yes", "kill-switch release"):
            bot.replace_canceled_order()
            self.wait_denied()
            eventually(lambda: self.agree(bot, open_count=0))
        eventually(lambda: self.agree(bot, open_count=1))

    def hold_lists_through_faults(self, bot):
        """The bot has one open order and a position. It protects that by an OCO list, twice."""
        desk = self.desk

        def legs(count):
            """Waits until the exchange has this many lists and the bot holds the newest. Returns the ids of its stop and its target."""
            eventually(lambda: self.agree(bot, open_count=3))
            self.assertEqual(len(desk.control("ledger")["lists"]), count)
            return sorted(self.open_ids())[-2:]

        def ends_as(ids, *statuses):
            eventually(lambda: self.agree(bot, open_count=1))
            self.assertEqual([desk.orders()[order_id]["status"] for order_id in ids], list(statuses))

        desk.kill_leader()
        bot.protect()
        ids = legs(1)
        desk.kill_leader()
        desk.fill(ids[1])
        ends_as(ids, "EXPIRED", "FILLED")

        desk.healthy()
        desk.control("price", {"symbol": "BTCUSDT", "price": "60000"})
        desk.end_faults()
        desk.fault("drop_response", {"path": "/api/v3/orderList/oco"})
        bot.protect()
        ids = legs(2)
        self.assertEqual([fault["met"] for fault in desk.control("faults")["faults"]], [1])
        desk.control("orders", {"symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT_MAKER", "quantity": "1", "price": "58800"})
        desk.kill_leader()
        desk.control("price", {"symbol": "BTCUSDT", "price": "58900"})
        ends_as(ids, "FILLED", "EXPIRED")

    def hand_over(self, bot, start_standby):
        """Stops a bot that has one open order. Its standby must know its orders and its position, and see that order end."""
        # The bot may have started on the test network. The standby starts on an exchange with a wallet.
        self.desk.control("settings", {"test_network": False})
        standby = start_standby()
        bot.holder.stop()
        eventually(lambda: self.agree(standby, open_count=1))
        with self.desk.switched("kill-switch engage --cancel --all-stops --yes", "kill-switch release"):
            eventually(lambda: self.agree(standby, open_count=0))

    def purchases(self):
        return sum(order["side"] == "BUY" for order in self.desk.placed())

    @contextlib.contextmanager
    def buys_once(self, bot):
        self.desk.healthy()
        wanted = self.purchases() + 1
        yield
        eventually(lambda: sum(it["side"] == "BUY" and it["status"] == "FILLED" for it in self.desk.placed()) >= wanted)
        bot.close_trade()
        eventually(lambda: self.agree(bot, open_count=0))
        self.assertEqual(self.purchases(), wanted)

    def open_ids(self):
        return [order_id for order_id, order in self.desk.orders().items() if order["status"] == "OPEN" and order["algorithm"] != "stand-in"]

    def wait_denied(self):
        """Waits until the newest order is one that was denied after this call."""
        newest = max(self.desk.orders())
        eventually(lambda: any(order_id > newest and order["status"] == "DENIED" for order_id, order in self.desk.orders().items()))

    def agree(self, bot, open_count):
        placed, (known, position) = self.desk.agreed(), bot.state()
        hidden = self.desk.idle_stand_ins()
        self.assertEqual(known, {order_id: (status == "NEW", filled) for order_id, (status, filled) in placed.items() if order_id not in hidden})
        self.assertEqual(sum(is_open for is_open, _ in known.values()), open_count)
        in_ledger = sum(Decimal(it["executedQty"]) * (1 if it["side"] == "BUY" else -1) for it in self.desk.placed())
        in_log = [Decimal(it["quantity"]) + Decimal(it["fees"].get("BTC", 0)) for it in self.desk.run("position list --strategy grid")]
        self.assertEqual((round(Decimal(position), 8), sum(in_log)), (in_ledger, in_ledger))
