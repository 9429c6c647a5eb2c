"""A bot on python-binance. Its orders go by REST, and its stops by the WebSocket API. `futures_drive.py` has its commands."""

import asyncio
import threading

import python_binance_urls  # noqa: F401
from binance import AsyncClient, BinanceSocketManager, Client
from futures_drive import KEY, SYMBOL, Books, drive

client, books = Client(*KEY), Books()
client.futures_change_leverage(symbol=SYMBOL, leverage=5)


async def listen() -> None:
    async with BinanceSocketManager(await AsyncClient.create(*KEY)).futures_user_socket() as stream:
        while True:
            books.add_event(await stream.recv())


def place_order(side: str, position_side: str, quantity: float, price: int | None) -> None:
    terms = {"type": "LIMIT", "timeInForce": "GTC", "price": price} if price else {"type": "MARKET"}
    client.futures_create_order(symbol=SYMBOL, side=side, positionSide=position_side, quantity=quantity, **terms)


def place_stop(side: str, position_side: str, quantity: float, price: int | None) -> None:
    client.ws_futures_create_order(symbol=SYMBOL, side=side, positionSide=position_side, quantity=quantity, type="STOP_MARKET", stopPrice=price)


threading.Thread(target=asyncio.run, args=[listen()], daemon=True).start()
drive(books, place_order, place_stop)
