"""A bot whose records are newer than the backup from which its cluster was restored. It knows its stop by an id that the log has lost."""

import unittest

from desk import Port, eventually
from secured_desk import HOSTS, SYMBOL, SecuredDesk

BUY = {"symbol": SYMBOL, "side": "BUY", "type": "MARKET", "quantity": "0.001"}
SPOT_STOP = {"type": "STOP_LOSS", "quantity": "0.00099", "stopPrice": "59000"}
FUTURES_STOP = {"algoType": "CONDITIONAL", "type": "STOP_MARKET", "quantity": "0.001", "reduceOnly": "true", "triggerPrice": "59000"}


class Spot(unittest.TestCase):
    product = "spot"
    orders = stops = "order"
    id_field = "orderId"
    stop = SPOT_STOP

    def test_cancel_under_the_lost_id(self):
        desk = SecuredDesk(self, self.product)
        port = Port(self, desk, strategy=desk.strategy, **desk.bot_login)

        # The limits refuse an order until the leader has a price.
        eventually(lambda: port.ok(f"POST {self.orders}", BUY))
        eventually(lambda: desk.run("position list")[0])
        desk.run("backup run backups")

        placed = port.ok(f"POST {self.stops}", self.stop, symbol=SYMBOL, side="SELL")
        lost = {"symbol": SYMBOL, self.id_field: placed[self.id_field]}
        port.holder.stop()

        desk.destroy(*HOSTS)
        desk.start(*HOSTS)
        desk.retry("backup restore backups --reason test --yes")
        desk.wait_until_reconciled()
        port = Port(self, desk, strategy=desk.strategy, **desk.bot_login)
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
    stop = FUTURES_STOP


if __name__ == "__main__":
    unittest.main()
