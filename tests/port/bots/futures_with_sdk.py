"""A bot on Binance's SDK for USD-M futures. `futures_drive.py` has its commands."""

import asyncio

from futures_drive import SYMBOL, Books, drive
from sdk_client import client

EVENT_TYPES = {"OrderTradeUpdate": "ORDER_TRADE_UPDATE", "AlgoUpdate": "ALGO_UPDATE", "AccountUpdate": "ACCOUNT_UPDATE"}

books = Books()


def add_event(model: object) -> None:
    """Books an event that fits the SDK's model of its type. Any other would arrive as a dictionary."""
    if kind := EVENT_TYPES.get(type(model).__name__):
        books.add_event({"e": kind, **model.to_dict()})


def place_order(side: str, position_side: str, quantity: float, price: int | None) -> None:
    terms = {"type": "LIMIT", "time_in_force": "GTC", "price": price} if price else {"type": "MARKET"}
    client.rest_api.new_order(SYMBOL, side, position_side=position_side, quantity=quantity, **terms)


def place_stop(side: str, position_side: str, quantity: float, price: int | None) -> None:
    client.rest_api.new_algo_order("CONDITIONAL", SYMBOL, side, "STOP_MARKET", position_side, quantity=quantity, trigger_price=price)


async def main() -> None:
    client.rest_api.change_initial_leverage(SYMBOL, 5)
    streams = await client.websocket_streams.create_connection()
    stream = await streams.user_data(client.rest_api.start_user_data_stream().data().listen_key)

    stream.on("message", lambda event: add_event(event.actual_instance))
    await asyncio.to_thread(drive, books, place_order, place_stop)


asyncio.run(main())
