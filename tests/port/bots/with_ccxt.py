"""A bot on ccxt. It polls its orders. `drive.py` has its commands."""

import os
import re

import ccxt
from drive import QUANTITY, RESTING_PRICE, drive

client = ccxt.binance({"apiKey": os.environ["BINANCE_API_KEY"], "secret": os.environ["BINANCE_API_SECRET"]})
for name, url in client.urls["api"].items():
    client.urls["api"][name] = re.sub("^https://[^/]+", os.environ["TENURE_EXCHANGE_URL"], url)
client.load_markets()
ids = [order["id"] for order in client.fetch_open_orders("BTC/USDT")]


def buy(is_resting):
    """Returns whether the order was accepted."""
    terms = ("limit", "buy", QUANTITY, RESTING_PRICE) if is_resting else ("market", "buy", QUANTITY)
    try:
        ids.append(client.create_order("BTC/USDT", *terms)["id"])
    except ccxt.BaseError:
        return False
    return True


def state():
    orders = [client.fetch_order(order_id, "BTC/USDT") for order_id in ids]
    position = sum(trade["amount"] for trade in client.fetch_my_trades("BTC/USDT"))
    return {order["id"]: (order["status"] == "open", order["filled"]) for order in orders}, position


drive(buy, state)
