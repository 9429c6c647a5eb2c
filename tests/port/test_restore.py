"""A bot whose records are newer than the backup from which its cluster was restored. It knows its orders by ids that the log has lost."""

import unittest

from desk import Port, eventually
from secured_desk import ACCOUNT, HOSTS, SYMBOL, SecuredDesk

BUY = {"symbol": SYMBOL, "side": "BUY", "type": "MARKET", "quantity": "0.001"}
SPOT_STOP = {"type": "STOP_LOSS", "quantity": "0.00099", "stopPrice": "59000"}
FUTURES_STOP = {"algoType": "CONDITIONAL", "type": "STOP_MARKET", "quantity": "0.001", "reduceOnly": "true", "triggerPrice": "59000"}


class Restored(unittest.TestCase):
    product = "spot"
    orders = stops = "order"
    id_field = "orderId"
    after_backup = SPOT_STOP | {"side": "SELL"}

    def setUp(self):
        self.desk = desk = SecuredDesk(self, self.product)
        port = self.start_bot()

        # The limits refuse an order until the leader has a price.
        eventually(lambda: port.ok(f"POST {self.orders}", BUY))
        eventually(lambda: desk.run("position list")[0])
        desk.run("backup run backups")

        placed = port.ok(f"POST {self.stops}", self.after_backup, symbol=SYMBOL)
        self.lost = {"symbol": SYMBOL, self.id_field: placed[self.id_field]}
        port.holder.stop()
        desk.destroy(*HOSTS)

    def start_bot(self):
        return Port(self, self.desk, strategy=self.desk.strategy, **self.desk.bot_login)

    def restore(self):
        self.desk.start(*HOSTS)
        self.desk.retry("backup restore backups --reason test --yes")
        self.desk.wait_until_reconciled()
        return self.start_bot()


class Purchase(Restored):
    after_backup = BUY

    def test_trades_of_the_symbol_have_its_fill(self):
        port = self.restore()
        eventually(lambda: port.ok("GET order", self.lost)["status"] == "FILLED")

        trades = port.ok("GET myTrades", {"symbol": SYMBOL})
        self.assertEqual([float(trade["qty"]) for trade in trades if trade["orderId"] == self.lost["orderId"]], [0.001])

    def test_adoption_lists_it_among_the_orders(self):
        """Freqtrade repairs its trades from that list."""
        port = self.restore()
        adopt = f"order adopt --account {ACCOUNT} --strategy {self.desk.strategy} --reason test --yes"
        eventually(lambda: len(self.desk.run(adopt)) == 1)

        orders = port.ok("GET allOrders", {"symbol": SYMBOL})
        self.assertEqual([order["status"] for order in orders if order["orderId"] == self.lost["orderId"]], ["FILLED"])


class Spot(Restored):
    def test_cancel_under_the_lost_id(self):
        desk, lost, port = self.desk, self.lost, self.restore()
        self.assertEqual(port.ok(f"GET {self.stops}", lost)[self.id_field], lost[self.id_field])

        # The restore has engaged a kill switch, so the bot could not replace the stop.
        self.assertEqual(port.send(f"DELETE {self.stops}", lost).body["code"], -1008)
        self.assertEqual(len(desk.market.stops()), 1)

        desk.run("kill-switch release --reason test")
        self.assertEqual(port.ok(f"DELETE {self.stops}", lost)[self.id_field], lost[self.id_field])
        self.assertEqual(desk.market.stops(), [])
        self.assertEqual(port.send(f"DELETE {self.stops}", lost).body["code"], -2011)


class Futures(Spot):
    product = "futures"
    orders, stops = "/fapi/v1/order", "/fapi/v1/algoOrder"
    id_field = "algoId"
    after_backup = FUTURES_STOP | {"side": "SELL"}

    def test_stop_triggers_before_the_restore(self):
        self.desk.market.move_to(58_000)
        port = self.restore()

        stop = port.ok("GET /fapi/v1/algoOrder", self.lost)
        self.assertEqual(stop["algoStatus"], "FINISHED")

        order = {"symbol": SYMBOL, "orderId": stop["actualOrderId"]}
        self.assertEqual(port.ok("GET /fapi/v1/order", order)["status"], "FILLED")
        self.assertEqual([float(trade["qty"]) for trade in port.ok("GET /fapi/v1/userTrades", order)], [0.001])

        # `setup account` has written the strategy, and `setup bot` has asked for its standby.
        eventually(lambda: "standbys_missing" in self.desk.command("status").stdout)


if __name__ == "__main__":
    unittest.main()
