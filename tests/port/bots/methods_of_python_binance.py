"""Calls every USD-M method of python-binance, in both of its clients, and opens every USD-M stream. Prints the errors."""

import asyncio
import inspect
import json
import re
from concurrent.futures import ThreadPoolExecutor

import python_binance_urls  # noqa: F401
from binance import AsyncClient, BinanceSocketManager, Client
from methods import KEY, MARKET, RESTING, STOP, SYMBOL, amendment, call, choose, order, report, stop

PRICED = {**SYMBOL, "quantity": "0.002", "timeInForce": "GTC"}

ARGUMENTS = {
    "historical.*klines": {**SYMBOL, "interval": "1d", "start_str": "2 days ago UTC"},
    "continuous": {"pair": "BTCUSDT", "contractType": "PERPETUAL", "interval": "1m"},
    "index_price_klines": {"pair": "BTCUSDT", "interval": "1m"},
    "klines": {**SYMBOL, "interval": "1m"},
    "create_algo_order": STOP,
    "create_(test_)?order|futures_limit_order": RESTING,
    "futures_market_order": MARKET,
    "limit_buy": {**PRICED, "price": "58000"},
    "limit_sell": {**PRICED, "price": "62000"},
    "market_(buy|sell)": {**SYMBOL, "quantity": "0.002"},
    "place_batch_order": lambda: {"batchOrders": [dict(RESTING)]},
    "put_batch_orders": lambda: {"batchOrders": json.dumps([amendment()])},
    "modify_order|edit_order": amendment,
    "cancel_orders": lambda: {**SYMBOL, "orderidlist": [order()["orderId"]]},
    "(get|cancel|get_open)_order$": order,
    "(get|cancel)_algo_order$": stop,
    "change_leverage": {**SYMBOL, "leverage": 5},
    "change_margin_type": {**SYMBOL, "marginType": "ISOLATED"},
    "change_position_margin": {**SYMBOL, "amount": "10", "type": 1},
    "change_position_mode": {"dualSidePosition": "false"},
    "change_multi_assets": {"multiAssetsMargin": False},
    "stream_(keepalive|close)": {"listenKey": "any"},
    "order_book|trades$|orders$|commission|margin_history|open_interest$": SYMBOL,
}
STREAM_ARGUMENTS = {"symbol": "BTCUSDT", "streams": ["btcusdt@aggTrade"]}

# The synchronous client runs an event loop of its own.
thread = ThreadPoolExecutor(1)


def is_usdm(name: str) -> bool:
    return bool(re.match("(ws_)?futures_(?!coin)", name))


async def call_method(client: Client | AsyncClient, name: str) -> object:
    method, arguments = getattr(client, name), choose(ARGUMENTS, name)
    if isinstance(client, Client):
        result = await asyncio.get_running_loop().run_in_executor(thread, lambda: method(**arguments))
    else:
        result = await method(**arguments)

    if inspect.isasyncgen(result):
        return [row async for row in result]
    return list(result) if inspect.isgenerator(result) else result


async def open_stream(manager: BinanceSocketManager, name: str) -> None:
    method = getattr(manager, name)
    arguments = {name: value for name, value in STREAM_ARGUMENTS.items() if name in inspect.signature(method).parameters}
    # A stream that is closed waits for its next message first, so all stay open.
    await method(**arguments).__aenter__()


async def main() -> None:
    client = await AsyncClient.create(*KEY)
    for each in (thread.submit(Client, *KEY).result(), client):
        for name in filter(is_usdm, dir(each)):
            await call(name, lambda each=each, name=name: call_method(each, name))

    for name, method in inspect.getmembers(BinanceSocketManager, inspect.isfunction):
        is_futures = "futures" in name or "futures_type" in inspect.signature(method).parameters
        if is_futures and "coin" not in name and not name.startswith("_"):
            await call(name, lambda name=name: open_stream(BinanceSocketManager(client), name))
    report()
    await asyncio.Event().wait()


asyncio.run(main())
