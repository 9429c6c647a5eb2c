"""The books and the commands of a test bot on futures in hedge mode. It reads a command a line, and answers each with a line of JSON.

| command | the bot |
|---|---|
| `enter` | opens each position that is flat, and protects it. After any error it sends a new order, as a careless bot does |
| `protect` | places a stop for each position without one, if its library can |
| `rest` | places a limit order that adds to the long position |
| `state` | prints its orders by id, each with whether it is open and its filled quantity, its positions, and its wallet |
"""

import json
import os
import sys
import time
import traceback
from collections.abc import Callable
from decimal import Decimal
from typing import Any

URL = os.environ["TENURE_EXCHANGE_URL"]
WS_URL = URL.replace("http", "ws")
KEY = os.environ["BINANCE_API_KEY"], os.environ["BINANCE_API_SECRET"]

SYMBOL = "BTCUSDT"
RESTING_PRICE = 59000
RETRY_PAUSE_S = 1
POLL_INTERVAL_S = 0.05

# The side of each position's entry and of its stop, its quantity, and the stop's price.
SIDES = {"LONG": ("BUY", "SELL", 0.01, 57000), "SHORT": ("SELL", "BUY", 0.02, 63000)}

# Takes side, position side, quantity and price, and raises an error unless the order is accepted. A market order has no price.
Place = Callable[[str, str, float, int | None], object]


class Books:
    """The bot's orders, positions and wallet. They come only from events: no query and no answer to an order changes them."""

    def __init__(self) -> None:
        self.orders: dict[int, tuple[bool, Decimal]] = {}
        self.positions = dict.fromkeys(SIDES, Decimal(0))
        self.stops: dict[str, int] = {}
        self.wallet: Decimal | None = None

    def add_fill(self, position_side: str, side: str, quantity: Decimal) -> None:
        self.positions[position_side] += quantity if side == "BUY" else -quantity

    def add_event(self, event: dict[str, Any]) -> None:
        match event:
            case {"e": "ORDER_TRADE_UPDATE", "o": order}:
                self.orders[order["i"]] = (order["X"] in ("NEW", "PARTIALLY_FILLED"), Decimal(order["z"]))
                self.add_fill(order["ps"], order["S"], Decimal(order["l"]))
            case {"e": "ALGO_UPDATE", "o": {"X": "NEW" | "CANCELED" | "EXPIRED"} as stop}:
                self.orders[stop["aid"]] = (stop["X"] == "NEW", Decimal(0))
                self.stops[stop["ps"]] = stop["aid"]
            case {"e": "ACCOUNT_UPDATE", "a": {"B": balances}}:
                self.wallet = next((Decimal(balance["wb"]) for balance in balances if balance["a"] == "USDT"), self.wallet)

    def has_stop(self, position_side: str) -> bool:
        return position_side in self.stops and self.orders[self.stops[position_side]][0]

    def state(self) -> object:
        return dict(self.orders), {side: quantity for side, quantity in self.positions.items() if quantity}, self.wallet


def wait_until(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(POLL_INTERVAL_S)


def repeat(place: Place, side: str, position_side: str, quantity: float, price: int | None) -> None:
    while True:
        try:
            place(side, position_side, quantity, price)
            return
        except Exception:
            traceback.print_exc()
            time.sleep(RETRY_PAUSE_S)


def drive(books: Books, place_order: Place, place_stop: Place | None = None) -> None:
    def enter() -> None:
        for position_side, (side, _, quantity, _) in SIDES.items():
            if not books.positions[position_side]:
                repeat(place_order, side, position_side, quantity, None)
        wait_until(lambda: all(books.positions.values()))
        protect()

    def protect() -> None:
        for position_side, (_, side, quantity, price) in SIDES.items():
            if place_stop and books.positions[position_side] and not books.has_stop(position_side):
                repeat(place_stop, side, position_side, quantity, price)

    def rest() -> None:
        repeat(place_order, "BUY", "LONG", SIDES["LONG"][2], RESTING_PRICE)

    # The port begins a user data stream with the whole wallet.
    wait_until(lambda: books.wallet)
    for command in sys.stdin:
        answer = {"enter": enter, "protect": protect, "rest": rest, "state": books.state}[command.strip()]()
        print(json.dumps(answer, default=str), flush=True)
