"""Sends the same random requests to the port and straight to a twin of its exchange, and compares the answers and the events.

TENURE_SEED chooses other requests, and TENURE_STEPS sets their number. The comparison has these exceptions:

1. Times, and the ids of trades and events, are compared only by their sign.
2. The events of several orders in one request may come in another sequence, except those of a replacement.
3. A stop price is only reached if the order then trades: the log knows of that only by a fill.
4. No sale names an amount: the port converts it to a quantity.
5. No client order id is repeated: the port takes that for a retry.
6. The new order of a replacement breaks no filter, and a test order none that only the exchange checks.
"""

import itertools
import os
import random
import subprocess
import unittest
from decimal import Decimal

from desk import ASK, BASE_PORT, BID, TENURE, DeskTest, Exchange, Port, eventually
from rest import MARKET, Socket

SEED = int(os.environ.get("TENURE_SEED", "5"))
STEPS = int(os.environ.get("TENURE_STEPS", "400"))

TWIN_PORT = BASE_PORT + 950

# Times and ids of trades and events. Only their presence and their sign are compared.
OWN = {"transactTime", "workingTime", "time", "updateTime", "id", "tradeId", "transactionTime", "trailingTime", "E", "T", "O", "W", "D", "I", "t"}

# Ids that each side chooses itself. They are compared by their number in the order of their appearance.
ORDER_IDS, LIST_IDS = {"orderId", "i"}, {"orderListId", "g"}
CLIENT_IDS = {"clientOrderId", "origClientOrderId", "listClientOrderId", "c", "C"}
DRAWN_ID_LENGTH = 22

# Every trade at a quote passes this price, so a stop at it is soon triggered.
MIDDLE = (BID + ASK) // 2

# Kinds of orders. The desk checks all filters of those with a price.
PRICED = ["LIMIT", "LIMIT", "LIMIT_MAKER", "IOC", "FOK", "STOP_LOSS_LIMIT", "TAKE_PROFIT_LIMIT"]
TYPES = [*PRICED, "MARKET", "BY_AMOUNT", "TRAILING", "STOP_LOSS"]

# Quantities. The invalid ones are off the step, and below the least notional.
VALID, INVALID = ["0.0002", "0.00031", "0.00020000"], ["0.000205", "0.00002"]

# The least trailing delta that the exchange refuses.
TOO_WIDE_BPS = 2001

# The exchange's filter MAX_NUM_ALGO_ORDERS.
STOPS_MAX = 5

# Values that are wrong for most parameters.
WRONG = ["", "0", "-1", "1e5", "0.123456789", "x", "a b", "9" * 30, "buy", "UNSPECIFIED"]


def number(ids: list, value: object) -> int:
    if value not in ids:
        ids.append(value)
    return ids.index(value)


class Side:
    """One way to the exchange, with the numbers of its orders and lists in the order of their placement."""

    def __init__(self, test, rest):
        self.rest, self.ids, self.list_ids, self.drawn_ids, self.stream = rest, [], [], [], Socket(test, rest).subscribe()

    def send(self, request, params):
        numbered = {"orderId": self.ids, "orderListId": self.list_ids, "fromId": self.list_ids}
        own = {name: numbered[name][value] if name in numbered and isinstance(value, int) else value for name, value in params.items()}
        status, body, _ = self.rest.send(request, own)
        return status, self.comparable(body)

    def comparable(self, value, name=""):
        if isinstance(value, list):
            return [self.comparable(each) for each in value]
        if isinstance(value, dict):
            return {field: self.comparable(value[field], field) for field in sorted(value)}
        if name in ORDER_IDS:
            return number(self.ids, value)
        if name in LIST_IDS and value != -1:
            return number(self.list_ids, value)
        if name in CLIENT_IDS and len(value) == DRAWN_ID_LENGTH:
            return f"drawn-{number(self.drawn_ids, value)}"
        return value > 0 if name in OWN else value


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
        # A short position gets no stand-in stop, which the exchange alone would lack.
        self.desk.run("position adjust --account main --strategy grid --symbol BTCUSDT --by -0.5 --reason test --yes")
        # A trade sets the last price, by which stop orders are checked.
        for side in (self.port, self.direct):
            side.send("POST order", {**MARKET, "newClientOrderId": "first"})
        for step in range(STEPS):
            if self.random.random() < 0.1:
                self.fill()
                continue
            request, params = self.request()
            answer = self.direct.send(request, params)
            self.assertEqual(self.port.send(request, params), answer, (SEED, step, request, params))
            if "fills" in answer[1] and answer[1]["fills"] or params.get("newOrderRespType") in ("ACK", "RESULT"):
                self.settle()
        self.compare_events()

    def request(self):
        choose, symbol = self.random.choice, {"symbol": "BTCUSDT"}
        known = self.random.randrange(len(self.direct.ids)) if self.direct.ids else "999999999"
        name = f"id-{self.random.randint(max(0, self.number - 8), self.number)}"
        which = choose([{"orderId": known}, {"origClientOrderId": name}])
        known_list = self.random.randrange(len(self.direct.list_ids)) if self.direct.list_ids else "999999999"
        request, params = choose(
            [("POST order", self.order())] * 6
            + [("DELETE order", symbol | which), ("GET order", symbol | which), self.order_list(), self.replacement(name)] * 2
            + [
                ("POST order/test", self.order_within_filters(PRICED, VALID * 2 + INVALID) | {"computeCommissionRates": choose(["true", "false"])}),
                ("DELETE orderList", symbol | choose([{"orderListId": known_list}, {"listClientOrderId": name}])),
                ("GET orderList", choose([{"orderListId": known_list}, {"origClientOrderId": name}])),
                choose([("GET openOrderList", {}), ("GET allOrderList", choose([{}, {"limit": 2}, {"fromId": known_list, "limit": 3}]))]),
                ("DELETE openOrders", symbol) if self.random.random() < 0.7 else ("GET openOrders", choose([symbol, {}])),
                ("GET allOrders", symbol | choose([{}, {"limit": 3}, {"orderId": known, "limit": 5}])),
                ("GET myTrades", symbol | choose([{}, {"limit": 2}, {"orderId": known}])),
            ]
        )
        if request in ("POST order", "POST orderList/oco", "POST order/oco") and self.random.random() < 0.3:
            wrong = choose([name for name in params if not name.endswith("ClientOrderId")])
            params = {name: value for name, value in params.items() if name != wrong} | choose([{}, {wrong: choose(WRONG)}])
        return request, params

    def order(self, types=TYPES, quantities=VALID * 2 + INVALID):
        """Returns an order that trades only with the quotes of the account `sim`."""
        choose, self.number = self.random.choice, self.number + 1
        kind, side = choose(types), choose(["BUY", "SELL"])
        near, far = BID - self.random.randint(500, 900), ASK + self.random.randint(500, 900)
        passive, aggressive, best = (near, far, ASK) if side == "BUY" else (far, near, BID)
        # No trade reaches these. A stop on the wrong side is refused.
        worse, better = (ASK + 2000, BID - 2000) if side == "BUY" else (BID - 2000, ASK + 2000)
        terms = {
            "LIMIT": {"timeInForce": "GTC", "price": passive},
            "LIMIT_MAKER": {"price": choose([passive, passive, best])},
            "MARKET": {},
            "BY_AMOUNT": {"type": "MARKET", "side": "BUY", "quantity": None, "quoteOrderQty": choose(["5", "4.99", "17.5"])},
            "TRAILING": {"type": "STOP_LOSS", "trailingDelta": choose([10, 500, TOO_WIDE_BPS])} | choose([{}, {"stopPrice": worse}]),
            "IOC": {"type": "LIMIT", "timeInForce": "IOC", "price": choose([passive, best])},
            "FOK": {"type": "LIMIT", "timeInForce": "FOK", "price": choose([passive, best])},
            "STOP_LOSS": {"stopPrice": choose([worse, MIDDLE])},
            "STOP_LOSS_LIMIT": {"timeInForce": "GTC", "price": aggressive, "stopPrice": choose([worse, MIDDLE, better])},
            "TAKE_PROFIT_LIMIT": {"timeInForce": "GTC", "price": passive, "stopPrice": better},
        }[kind]
        # An order breaks at most one filter: the desk and the exchange do not check them in one sequence.
        quantity = choose(VALID if terms.get("trailingDelta") == TOO_WIDE_BPS else quantities)
        labels = choose([{}, {}, {"strategyId": self.number}, {"strategyId": 7, "strategyType": 1_000_000}])
        order = {"symbol": "BTCUSDT", "side": side, "type": kind, "quantity": quantity, "newClientOrderId": f"id-{self.number}"}
        return {name: value for name, value in (order | terms | labels | self.options()).items() if value is not None}

    def replacement(self, name):
        """Returns a request that replaces the order with this client id, or an open one. The exchange's engine may refuse the new order."""
        single = [order["clientOrderId"] for order in self.direct.rest.ok("GET openOrders") if order["orderListId"] == -1]
        replaced = {"cancelReplaceMode": "STOP_ON_FAILURE", "cancelOrigClientOrderId": self.random.choice([name, *single])}
        return "POST order/cancelReplace", self.order_within_filters(["LIMIT", "LIMIT_MAKER", "LIMIT_MAKER", "STOP_LOSS_LIMIT"], VALID) | replaced

    def order_within_filters(self, types, quantities):
        """Returns an order that is no stop while the exchange has as many of those as it allows."""
        stops = sum(order["type"] not in ("LIMIT", "LIMIT_MAKER") for order in self.direct.rest.ok("GET openOrders"))
        return self.order([kind for kind in types if stops < STOPS_MAX or not kind.endswith("_LIMIT")], quantities)

    def options(self):
        choose = self.random.choice
        detail = choose([{}, {}, {"newOrderRespType": choose(["ACK", "RESULT", "FULL"])}])
        return detail | choose([{}, {}, {"selfTradePreventionMode": choose(["EXPIRE_TAKER", "EXPIRE_BOTH", "DECREMENT"])}])

    def order_list(self):
        """Returns a request for an OCO list in one of its two forms. The list and its stop leg have the same client id."""
        choose, self.number = self.random.choice, self.number + 1
        side, name = choose(["BUY", "SELL"]), f"id-{self.number}"
        sign = 1 if side == "SELL" else -1
        target, stop, limit = MIDDLE + sign * self.random.randint(500, 900), MIDDLE - sign * choose([0, 300, 300, 2000]), MIDDLE - sign * 2100
        shared = {"symbol": "BTCUSDT", "side": side, "quantity": choose(VALID * 2 + INVALID), "listClientOrderId": name} | self.options()
        if self.random.random() < 0.4:
            with_limit = choose([{}, {"stopLimitPrice": limit, "stopLimitTimeInForce": "GTC"}])
            return "POST order/oco", shared | {"price": target, "stopPrice": stop, "stopClientOrderId": name, "limitStrategyId": 3} | with_limit

        stop_limit = {"Type": "STOP_LOSS_LIMIT", "Price": limit, "TimeInForce": "GTC"}
        stops = [{"Type": "STOP_LOSS"}, {"Type": "STOP_LOSS", "TrailingDelta": 300}, stop_limit]
        targets = [{"Type": "LIMIT_MAKER", "Price": target}] * 2 + [{"Type": "TAKE_PROFIT", "StopPrice": target}]
        legs = [choose(targets), choose(stops) | {"StopPrice": stop, "ClientOrderId": name}][::sign]
        # Legs in each other's place are refused.
        above, below = legs if self.random.random() < 0.9 else reversed(legs)
        named = {place + field: value for place, leg in (("above", above), ("below", below)) for field, value in leg.items()}
        return "POST orderList/oco", shared | named

    def settle(self):
        """Waits until the port has learnt of all that a trade has triggered."""
        expected = self.direct.send("GET openOrders", {})
        eventually(lambda: self.assertEqual(self.port.send("GET openOrders", {}), expected))

    def fill(self):
        """Fills the same resting order on both sides, completely or in part."""
        resting = [order for order in self.direct.rest.ok("GET openOrders") if order["isWorking"]]
        if not resting:
            return
        order = self.random.choice(resting)
        part = {"quantity": "0.00005"} if Decimal(order["executedQty"]) == 0 else {}
        self.twin.control("fill", {"account": "main", "symbol": "BTCUSDT", "order_id": order["orderId"], **part})
        twin = {"symbol": "BTCUSDT", "orderId": self.port.ids[self.direct.ids.index(order["orderId"])]}
        self.desk.fill(twin["orderId"], **part)
        self.settle()

    def check_coverage(self, events):
        """Counts the events of the rarer orders. The default requests must reach each kind."""
        fills = [event for event in events if event.get("x") == "TRADE"]
        counts = {
            "canceled legs": sum(event.get("x") == "CANCELED" and event["g"] != -1 for event in events),
            "filled stop legs": sum(fill["g"] != -1 and fill["o"].startswith("STOP") for fill in fills),
            "filled target legs": sum(fill["g"] != -1 and fill["o"] == "LIMIT_MAKER" for fill in fills),
            "filled trailing stops": sum("d" in fill for fill in fills),
            "refused replacements": sum(event.get("x") == "REJECTED" for event in events),
            "purchases by amount": sum(Decimal(fill["Q"]) > 0 for fill in fills),
        }
        if "TENURE_SEED" not in os.environ and "TENURE_STEPS" not in os.environ:
            self.assertNotIn(0, counts.values(), counts)

    def compare_events(self):
        """Compares the events request by request. At the exchange those of one request have the same time."""
        last = {"symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT_MAKER", "quantity": "0.001", "price": BID - 999, "newClientOrderId": "last"}
        events = []
        for side in (self.port, self.direct):
            side.send("POST order", last)
            events.append([])
            while (event := side.stream.event())["c"] != "last":
                events[-1].append((event["E"], side.comparable(event)))
        self.assertGreater(len(events[1]), STEPS // 10)
        self.check_coverage([event for _, event in events[1]])
        self.assertEqual(len(events[0]), len(events[1]), SEED)
        rest_of_port = (event for _, event in events[0])
        for _, of_request in itertools.groupby(events[1], key=lambda timed: timed[0]):
            direct = [event for _, event in of_request]
            by_port = list(itertools.islice(rest_of_port, len(direct)))
            if [event.get("x") for event in direct] not in (["CANCELED", "NEW"], ["CANCELED", "REJECTED"]):
                for each in (by_port, direct):
                    each.sort(key=lambda event: (event["g"], event.get("i", -1)))
            self.assertEqual(by_port, direct, SEED)


if __name__ == "__main__":
    unittest.main()
