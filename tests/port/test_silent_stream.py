"""The exchange's event stream stays connected and delivers nothing: `cargo xtask bots --only silent_stream`.

`tenure status` must name that, and the bot must still get its fills, within the exchange's request weight. The test prints the figures.
"""

import json
import statistics
import time
import unittest
from collections.abc import Callable

from desk import DeskTest, Port, eventually
from futures import FuturesDesk
from rest import RESTING, TIMEOUT_S, Socket

PROBLEM_S_MAX = 15
FILL_S_MAX = 3

# The fills last for three comparisons. Each follows the event of the last one later, so that they meet all phases of the polls.
FILLS = 12
PAUSE_STEP_S = 0.2

# Waits for the next order event, and returns the order's id and status.
NextEvent = Callable[[], tuple[int, str]]


class Spot(DeskTest):
    product = "spot"
    strategy = "grid"
    route, order = "order", RESTING
    silence: dict[str, object] = {"silent_subscriptions": True}
    weight_field, weight_max = "weight", 6_000

    def test_fills_reach_the_bot(self) -> None:
        port = Port(self, self.desk, strategy=self.strategy)
        next_event = self.listen(port)
        self.desk.control("settings", self.silence)

        began = time.monotonic()
        order_ids = [port.ok(f"POST {self.route}", self.order, price=57_000 + level)["orderId"] for level in range(FILLS)]
        eventually(lambda: "events_interrupted" in self.desk.command("status").stdout)
        problem_s = time.monotonic() - began

        began, weight_before = time.monotonic(), self.weight()
        delays_s = []
        for number, order_id in enumerate(order_ids):
            time.sleep(number * PAUSE_STEP_S)
            delays_s.append(self.time_fill(order_id, next_event))
        weight = (self.weight() - weight_before) * 60 / (time.monotonic() - began)

        fills = f"{FILLS} fills reached the bot after {statistics.median(delays_s):.1f} s, at most {max(delays_s):.1f} s"
        print(f"\n{self.product}: the problem showed after {problem_s:.1f} s; {fills}; weight {weight:.0f} of {self.weight_max} a minute", flush=True)
        self.assertIn("events_interrupted", self.desk.command("status").stdout)
        self.assertLessEqual(problem_s, PROBLEM_S_MAX)
        self.assertLessEqual(max(delays_s), FILL_S_MAX)
        self.assertLessEqual(weight, self.weight_max)

    def listen(self, port: Port) -> NextEvent:
        stream = Socket(self, port).subscribe()

        def next_event() -> tuple[int, str]:
            event = stream.event("executionReport")
            return event["i"], event["X"]

        return next_event

    def time_fill(self, order_id: int, next_event: NextEvent) -> float:
        """Has the exchange fill an order. Returns the seconds until the bot has the event."""
        client_order_id = self.desk.run(f"order get {order_id}")["client_order_id"]
        began = time.monotonic()
        self.desk.control("fill", {"product": self.product, "account": self.desk.account, "symbol": "BTCUSDT", "client_order_id": client_order_id})
        while next_event() != (order_id, "FILLED"):
            pass
        return time.monotonic() - began

    def weight(self) -> int:
        return self.desk.control("usage")[self.weight_field]


class Futures(Spot):
    desk_type = FuturesDesk
    product = "futures"
    strategy = "hedge"
    route, order = "/fapi/v1/order", RESTING | {"positionSide": "LONG"}
    silence = {"futures": {"silent_streams": "both"}}
    weight_field, weight_max = "futures_weight", 2_400

    def listen(self, port: Port) -> NextEvent:
        stream = port.open(f"/private/ws?listenKey={port.ok('POST /fapi/v1/listenKey')['listenKey']}&events=ORDER_TRADE_UPDATE")
        self.addCleanup(stream.close)

        def next_event() -> tuple[int, str]:
            order = json.loads(stream.recv(TIMEOUT_S))["o"]
            return order["i"], order["X"]

        return next_event


if __name__ == "__main__":
    unittest.main()
