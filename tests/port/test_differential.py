"""Sends the same random requests to the port and straight to a twin of its exchange, and compares the answers and the events.

TENURE_SEED chooses other requests, and TENURE_STEPS sets their number.
"""

import os
import random
import subprocess
import unittest
from decimal import Decimal

from desk import ASK, BASE_PORT, BID, TENURE, DeskTest, Exchange, Port, eventually
from rest import MARKET, Socket

SEED = int(os.environ.get("TENURE_SEED", "1"))
STEPS = int(os.environ.get("TENURE_STEPS", "400"))

TWIN_PORT = BASE_PORT + 950

# Times and ids of trades and events. Only their presence and their sign are compared.
OWN = {"transactTime", "workingTime", "time", "updateTime", "id", "tradeId", "E", "T", "O", "W", "I", "t"}

TYPES = ["LIMIT", "LIMIT", "LIMIT_MAKER", "MARKET", "IOC", "FOK", "STOP_LOSS", "STOP_LOSS_LIMIT", "TAKE_PROFIT_LIMIT"]

# Quantities. The invalid ones are off the step, and below the least notional.
VALID, INVALID = ["0.0002", "0.00031", "0.00020000"], ["0.000205", "0.00002"]

# Values that are wrong for most parameters.
WRONG = ["", "0", "-1", "1e5", "0.123456789", "x", "a b", "9" * 30, "buy", "UNSPECIFIED"]


class Side:
    """One way to the exchange, with the numbers of its orders in the order of their placement."""

    def __init__(self, test, rest):
        self.rest, self.ids, self.stream = rest, [], Socket(test, rest).subscribe()

    def send(self, request, params):
        own = {name: self.ids[value] if name == "orderId" and isinstance(value, int) else value for name, value in params.items()}
        status, body, _ = self.rest.send(request, own)
        return status, self.comparable(body)

    def comparable(self, value):
        if isinstance(value, list):
            return [self.comparable(each) for each in value]
        if not isinstance(value, dict):
            return value
        value = {name: (each > 0 if name in OWN else self.comparable(each)) for name, each in value.items()}
        for name in {"orderId", "i"} & value.keys():
            if value[name] not in self.ids:
                self.ids.append(value[name])
            value[name] = self.ids.index(value[name])
        # The id of a cancel may be drawn at random.
        if value.get("origClientOrderId") or value.get("C"):
            value.pop("clientOrderId", None), value.pop("c", None)
        # The log does not keep the cause of an expiry.
        value.pop("expiryReason", None), value.pop("eR", None)
        return value


class Differential(DeskTest):
    def test_port_answers_like_the_exchange(self):
        self.random, self.number = random.Random(SEED), 0
        listen = ["--listen", f"127.0.0.1:{TWIN_PORT}", "--control", f"127.0.0.1:{TWIN_PORT + 1}"]
        twin = subprocess.Popen([TENURE, "venue-sim", *listen], stdout=subprocess.DEVNULL)
        self.addCleanup(twin.wait)
        self.addCleanup(twin.kill)
        self.twin = Exchange(TWIN_PORT)
        for exchange in (self.desk, self.twin):
            exchange.control("settings", {"weight_per_minute": 1_000_000})
        self.port, self.direct = Side(self, Port(self, self.desk)), Side(self, self.twin.client())
        # A trade sets the last price, by which stop orders are checked.
        for side in (self.port, self.direct):
            side.send("POST order", {**MARKET, "newClientOrderId": "first"})
        for step in range(STEPS):
            if self.random.random() < 0.1:
                self.fill()
                continue
            request, params = self.request()
            self.assertEqual(self.port.send(request, params), self.direct.send(request, params), (SEED, step, request, params))
        self.compare_events()

    def request(self):
        choose, symbol = self.random.choice, {"symbol": "BTCUSDT"}
        known = self.random.randrange(len(self.direct.ids)) if self.direct.ids else "999999999"
        name = f"id-{self.random.randint(max(0, self.number - 8), self.number)}"
        which = choose([{"orderId": known}, {"origClientOrderId": name}])
        replaced = {"cancelReplaceMode": "STOP_ON_FAILURE", "cancelOrigClientOrderId": name}
        request, params = choose(
            [("POST order", self.order())] * 6
            + [("DELETE order", symbol | which), ("GET order", symbol | which)] * 2
            + [
                ("POST order/cancelReplace", self.order(["LIMIT"], VALID) | replaced),
                ("DELETE openOrders", symbol) if self.random.random() < 0.2 else ("GET openOrders", choose([symbol, {}])),
                ("GET allOrders", symbol | choose([{}, {"limit": 3}, {"orderId": known, "limit": 5}])),
                ("GET myTrades", symbol | choose([{}, {"limit": 2}, {"orderId": known}])),
            ]
        )
        if request == "POST order" and self.random.random() < 0.3:
            wrong = choose([name for name in params if name != "newClientOrderId"])
            params = {name: value for name, value in params.items() if name != wrong} | choose([{}, {wrong: choose(WRONG)}])
        return request, params

    def order(self, types=TYPES, quantities=VALID * 2 + INVALID):
        """Returns an order that trades only with the quotes of the account `sim`."""
        choose, self.number = self.random.choice, self.number + 1
        kind, side = choose(types), choose(["BUY", "SELL"])
        near, far = BID - self.random.randint(500, 900), ASK + self.random.randint(500, 900)
        passive, aggressive, best = (near, far, ASK) if side == "BUY" else (far, near, BID)
        # No trade reaches these, so no stop is triggered: the port has no event for that. One on the wrong side is refused.
        worse, better = (ASK + 2000, BID - 2000) if side == "BUY" else (BID - 2000, ASK + 2000)
        terms = {
            "LIMIT": {"timeInForce": "GTC", "price": passive},
            "LIMIT_MAKER": {"price": choose([passive, passive, best])},
            "MARKET": {},
            "IOC": {"type": "LIMIT", "timeInForce": "IOC", "price": choose([passive, best])},
            "FOK": {"type": "LIMIT", "timeInForce": "FOK", "price": choose([passive, best])},
            "STOP_LOSS": {"stopPrice": worse},
            "STOP_LOSS_LIMIT": {"timeInForce": "GTC", "price": aggressive, "stopPrice": choose([worse, worse, better])},
            "TAKE_PROFIT_LIMIT": {"timeInForce": "GTC", "price": passive, "stopPrice": better},
        }[kind]
        quantity = choose(quantities)
        detail = choose([{}, {}, {"newOrderRespType": choose(["ACK", "RESULT", "FULL"])}])
        return {"symbol": "BTCUSDT", "side": side, "type": kind, "quantity": quantity, "newClientOrderId": f"id-{self.number}"} | terms | detail

    def fill(self):
        """Fills the same resting order on both sides, completely or in part."""
        resting = [order for order in self.direct.rest.ok("GET openOrders") if order["isWorking"]]
        if not resting:
            return
        order = self.random.choice(resting)
        part = {"quantity": "0.00005"} if Decimal(order["executedQty"]) == 0 else {}
        filled = self.twin.control("fill", {"account": "main", "symbol": "BTCUSDT", "order_id": order["orderId"], **part})
        twin = {"symbol": "BTCUSDT", "orderId": self.port.ids[self.direct.ids.index(order["orderId"])]}
        self.desk.fill(twin["orderId"], **part)
        eventually(lambda: self.port.rest.query(twin)["executedQty"] == filled["executedQty"])

    def compare_events(self):
        """Compares the events of each order. Those of different orders may come in another sequence."""
        last = {"symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT_MAKER", "quantity": "0.001", "price": BID - 999, "newClientOrderId": "last"}
        events = []
        for side in (self.port, self.direct):
            side.send("POST order", last)
            events.append([])
            while (event := side.stream.event())["c"] != "last":
                events[-1].append(side.comparable(event))
        self.assertGreater(len(events[1]), STEPS // 10)
        for by_port, direct in zip(*(sorted(each, key=lambda event: event["i"]) for each in events), strict=True):
            self.assertEqual(by_port, direct, SEED)


if __name__ == "__main__":
    unittest.main()
