"""A small bot with Freqtrade's habits: it buys, adds with a resting order, and tries once to enlarge its stop after each fill."""

import hashlib
import hmac
import json
import os
import time
import urllib.error
import urllib.parse
import urllib.request
from decimal import Decimal

LOT, LOT_AFTER_FEE = Decimal("0.1"), Decimal("0.0999")
ADDITION, STOP = Decimal("0.99"), Decimal("0.96")
OPEN = ("NEW", "PARTIALLY_FILLED")


def call(method: str, path: str, is_signed: bool = True, **parameters: object) -> dict:
    """Returns the exchange's answer, or an empty one after a refusal."""
    query = urllib.parse.urlencode({"symbol": "ETHUSDT", **parameters})
    if is_signed:
        query += f"&timestamp={time.time_ns() // 1_000_000}&recvWindow=30000"
        query += "&signature=" + hmac.new(os.environ["BINANCE_API_SECRET"].encode(), query.encode(), hashlib.sha256).hexdigest()

    url = f"{os.environ['TENURE_EXCHANGE_URL']}/api/v3/{path}?{query}"
    try:
        with urllib.request.urlopen(urllib.request.Request(url, None, {"x-mbx-apikey": os.environ["BINANCE_API_KEY"]}, method=method)) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        print(method, path, error.read().decode())
        return {}


def place(side: str, kind: str, quantity: Decimal, **terms: object) -> int:
    """Repeats an order until it is accepted, and returns its id."""
    while not (order := call("POST", "order", side=side, type=kind, quantity=quantity, **terms)):
        time.sleep(0.5)
    return order["orderId"]


def is_open(order: int) -> bool:
    return call("GET", "order", orderId=order).get("status", "NEW") in OPEN


def trade() -> None:
    market = Decimal(call("GET", "ticker/price", is_signed=False)["price"])
    trigger = round(market * STOP, 2)

    place("BUY", "MARKET", LOT)
    stop = place("SELL", "STOP_LOSS", LOT_AFTER_FEE, stopPrice=trigger)
    addition = place("BUY", "LIMIT", LOT, price=round(market * ADDITION, 2), timeInForce="GTC")

    while is_open(addition):
        time.sleep(0.2)
    if call("DELETE", "order", orderId=stop):
        stop = place("SELL", "STOP_LOSS", 2 * LOT_AFTER_FEE, stopPrice=trigger)
    else:
        print("the stop stays")

    while is_open(stop):
        time.sleep(0.2)


while True:
    trade()
    # The market must come to rest before the next round.
    time.sleep(6)
