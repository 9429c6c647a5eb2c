"""A bot on python-binance. It knows its orders only from the user data stream. `drive.py` has its commands."""

import asyncio
import os
import threading

from binance import AsyncClient, BinanceSocketManager, Client
from binance.base_client import BaseClient
from binance.exceptions import BinanceAPIException
from drive import QUANTITY, RESTING_PRICE, STOP_PRICE, TARGET_PRICE, drive

url, key = os.environ["TENURE_EXCHANGE_URL"], (os.environ["BINANCE_API_KEY"], os.environ["BINANCE_API_SECRET"])
BaseClient.API_URL = f"{url}/api"
BaseClient.MARGIN_API_URL = f"{url}/sapi"
BaseClient.WS_API_URL = f"{url.replace('http', 'ws')}/ws-api/v3"

client, subscribed = Client(*key), threading.Event()
orders, fills = {}, []


async def listen():
    async with BinanceSocketManager(AsyncClient(*key)).user_socket() as stream:
        subscribed.set()
        while event := await stream.recv():
            if event["e"] == "executionReport":
                orders[event["i"]] = (event["X"] in ("NEW", "PARTIALLY_FILLED"), float(event["z"]))
                fills.append(float(event["l"]) * (1 if event["S"] == "BUY" else -1))


def buy(is_resting):
    """Returns whether the order was accepted."""
    try:
        if is_resting:
            client.order_limit_buy(symbol="BTCUSDT", quantity=QUANTITY, price=RESTING_PRICE)
        else:
            client.order_market_buy(symbol="BTCUSDT", quantity=QUANTITY)
    except BinanceAPIException:
        return False
    return True


def protect() -> bool:
    """Returns whether the list was accepted."""
    legs = {"aboveType": "LIMIT_MAKER", "abovePrice": TARGET_PRICE, "belowType": "STOP_LOSS", "belowStopPrice": STOP_PRICE}
    try:
        client.create_oco_order(symbol="BTCUSDT", side="SELL", quantity=QUANTITY, **legs)
    except BinanceAPIException:
        return False
    return True


threading.Thread(target=asyncio.run, args=[listen()], daemon=True).start()
subscribed.wait()
drive(buy, lambda: (dict(orders), sum(fills)), protect)
