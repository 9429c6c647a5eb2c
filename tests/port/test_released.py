"""This build's port in front of nodes of the last release, which TENURE_RELEASED names. `cargo xtask upgrade` runs it.

Those nodes skip a field that they do not know, and would place another order.
"""

import os
import unittest
from decimal import Decimal

from desk import Desk, DeskTest, Port
from rest import MARKET, OCO, RESTING


class ReleasedNodes(DeskTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.desk = Desk(cls, os.environ["TENURE_RELEASED"])

    def test_newer_orders_are_refused_by_name(self) -> None:
        port, before = Port(self, self.desk), self.desk.orders()
        stop = {**MARKET, "type": "STOP_LOSS", "stopPrice": 61000}
        for name, value in {"trailingDelta": 100, "selfTradePreventionMode": "EXPIRE_BOTH", "strategyId": 1, "strategyType": 1_000_000}.items():
            self.assert_refused(port.send("POST order", stop, **{name: value}), -1020, f"{name} needs feature level 6")
        self.assert_refused(port.send("POST order/oco", OCO), -1020, "(OCO) needs feature level 6")
        self.assert_refused(port.send("POST order/test", RESTING), -1020, "order/test needs feature level 6")
        self.assert_refused(port.send("GET /sapi/v1/account/status"), -1020, "upgrade the nodes")
        self.assertEqual(port.ok("GET openOrderList"), [])
        self.assertTrue(port.ok("GET /sapi/v1/account/apiRestrictions")["enableSpotAndMarginTrading"])
        self.assertEqual(self.desk.orders(), before)

    def test_amount_is_converted(self) -> None:
        order = Port(self, self.desk).ok("POST order", symbol="BTCUSDT", side="BUY", type="MARKET", quoteOrderQty=100)
        self.assertEqual([Decimal(order[name]) for name in ("executedQty", "origQuoteOrderQty")], [Decimal("0.00166"), 0])

    def test_refusals_keep_their_codes(self) -> None:
        port = Port(self, self.desk, strategy="other")
        self.assert_refused(port.send("POST order", RESTING, quantity="5"), -2010, "notional_max")
        self.assert_refused(port.send("POST order", RESTING, price="57000.001"), -1013, "PRICE_FILTER")
        self.assert_refused(port.send("POST order", RESTING, symbol="NOSUCH"), -1121)
        for name, limit in {"duplicate_window_ms": 60_000, "message_rate": {"count": 2, "per_ms": 3_600_000}}.items():
            self.desk.configure(lambda desk, limits={name: limit}: desk["strategies"]["other"].update(limits=limits))
            self.assert_refused([port.send("POST order", RESTING) for _ in range(3)][-1], -1008, name)


if __name__ == "__main__":
    unittest.main()
