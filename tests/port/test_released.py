"""This build's port in front of nodes of the last release, which TENURE_RELEASED names. `cargo xtask upgrade` runs it."""

import os
import unittest
from decimal import Decimal

from desk import Desk, DeskTest, Port
from futures import FuturesDesk
from rest import MARKET, OCO, RESTING, now_ms


class ReleasedNodes(DeskTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.desk = Desk(cls, os.environ["TENURE_RELEASED"])

    def test_options_and_lists_reach_the_exchange(self) -> None:
        port = Port(self, self.desk)
        port.ok("POST order/test", RESTING)
        port.ok("POST order", MARKET, type="STOP_LOSS", stopPrice=61000, trailingDelta=100)
        port.ok("POST order/oco", OCO)
        self.assertEqual(len(port.ok("GET openOrderList")), 1)

        port.ok("DELETE openOrders", symbol="BTCUSDT")
        self.assertEqual([order["status"] for order in self.desk.placed() if order["type"] != "MARKET"], ["CANCELED"] * 3)

    def test_amount_is_spent(self) -> None:
        order = Port(self, self.desk).ok("POST order", symbol="BTCUSDT", side="BUY", type="MARKET", quoteOrderQty=100)
        self.assertEqual([Decimal(order[name]) for name in ("executedQty", "origQuoteOrderQty")], [Decimal("0.00166"), 100])

    def test_refusals_keep_their_codes(self) -> None:
        port = Port(self, self.desk, strategy="other")
        self.assert_refused(port.send("POST order", RESTING, quantity="5"), -2010, "notional_max")
        self.assert_refused(port.send("POST order", RESTING, price="57000.001"), -1013, "PRICE_FILTER")
        self.assert_refused(port.send("POST order", RESTING, symbol="NOSUCH"), -1121)
        for name, limit in {"duplicate_window_ms": 60_000, "message_rate": {"count": 2, "per_ms": 3_600_000}}.items():
            self.desk.configure(lambda desk, limits={name: limit}: desk["strategies"]["other"].update(limits=limits))
            self.assert_refused([port.send("POST order", RESTING) for _ in range(3)][-1], -1008, name)


class ReleasedFuturesNodes(DeskTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.desk = FuturesDesk(cls, os.environ["TENURE_RELEASED"])

    def test_newest_orders_reach_the_exchange(self) -> None:
        port = Port(self, self.desk, strategy="hedge")
        stop = MARKET | {"algoType": "CONDITIONAL", "type": "STOP_MARKET", "triggerPrice": 61000}
        requests = (
            ("algoOrder", MARKET | {"algoType": "CONDITIONAL", "type": "TRAILING_STOP_MARKET", "callbackRate": 1}),
            ("algoOrder", stop | {"priceProtect": "true"}),
            ("order", RESTING | {"timeInForce": "GTD", "goodTillDate": now_ms() + 3_600_000}),
            ("order", MARKET | {"newOrderRespType": "RESULT"}),
            ("algoOrder", stop | {"side": "SELL", "triggerPrice": 57000, "timeInForce": "GTE_GTC"}),
        )
        for route, params in requests:
            port.ok(f"POST /fapi/v1/{route}", params, positionSide="LONG")
        self.assertEqual(len(self.desk.logged()), len(requests))


if __name__ == "__main__":
    unittest.main()
