"""Calls the methods of a library, and collects their errors. The account is in one-way mode, with isolated margin and a long position."""

import asyncio
import inspect
import json
import os
import re
from collections.abc import Callable

from rest import Rest, now_ms

URL = os.environ["TENURE_EXCHANGE_URL"]
KEY = os.environ["BINANCE_API_KEY"], os.environ["BINANCE_API_SECRET"]
RETRY_PAUSE_S = 2

SYMBOL = {"symbol": "BTCUSDT"}
MARKET = {**SYMBOL, "side": "BUY", "type": "MARKET", "quantity": "0.002"}
RESTING = {**MARKET, "type": "LIMIT", "timeInForce": "GTC", "price": "58000"}
STOP = {**MARKET, "algoType": "CONDITIONAL", "side": "SELL", "type": "STOP_MARKET", "triggerPrice": "58000", "reduceOnly": "true"}

port = Rest(URL, *KEY)

# The error of each call, by the name of its method. It is empty after a success.
errors: dict[str, str] = {}


def order() -> dict[str, object]:
    """Places an order, and returns the parameters that name it."""
    return {**SYMBOL, "orderId": port.ok("POST /fapi/v1/order", RESTING)["orderId"]}


def stop() -> dict[str, object]:
    return {"algoId": port.ok("POST /fapi/v1/algoOrder", STOP)["algoId"]}


def amendment() -> dict[str, object]:
    return {**order(), "side": "BUY", "quantity": "0.003", "price": "58100"}


def tomorrow_ms() -> int:
    return now_ms() // 1000 * 1000 + 86_400_000


def choose(table: dict[str, object], name: str) -> dict[str, object]:
    """Returns the arguments in the first row whose pattern has the name; none without such a row. A function in a row makes them anew."""
    arguments = next((arguments for pattern, arguments in table.items() if re.search(pattern, name)), {})
    return arguments() if callable(arguments) else dict(arguments)


async def attempt(run: Callable[[], object]) -> str:
    """Returns the error of a call. A batch has its errors in rows, and some libraries return theirs."""
    try:
        result = run()
        result = await result if inspect.isawaitable(result) else result
    except Exception as error:
        return f"{type(error).__name__}: {error} {vars(error)}"
    return str(result) if re.search(r"code'?[:=] ?'?-\d|'error':", str(result)) else ""


async def call(name: str, run: Callable[[], object]) -> None:
    # All signed reads together weigh more than a strategy's share at the start of a minute. Added margin counts for that share too.
    while re.search("-1003|request weight in this minute", error := await attempt(run)):
        await asyncio.sleep(RETRY_PAUSE_S)
    errors[name] = errors.get(name) or error

    for route in ("allOpenOrders", "algoOpenOrders"):
        port.ok(f"DELETE /fapi/v1/{route}", SYMBOL)


def report() -> None:
    print(json.dumps(errors), flush=True)
