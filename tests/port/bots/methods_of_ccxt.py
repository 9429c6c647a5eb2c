"""Calls every method that ccxt's `binanceusdm` offers: one for each route of USD-M, and the unified ones of `has`. Prints the errors."""

import asyncio
import inspect
import json
import re
import sys

import ccxt.pro
from methods import KEY, RESTING, STOP, SYMBOL, URL, amendment, call, choose, order, report, stop

PAIR = "BTC/USDT:USDT"

# A method that watches returns with its first message, which a quiet market may never send. A refusal comes at once.
WATCH_TIME_S = 0.5

ROUTE_ARGUMENTS = {
    "PostOrder(Test)?$": RESTING,
    "PostAlgoOrder": STOP,
    "PostBatchOrders": {"batchOrders": [RESTING]},
    "PutBatchOrders": lambda: {"batchOrders": [amendment()]},
    "DeleteBatchOrders": lambda: {**SYMBOL, "orderidlist": [order()["orderId"]]},
    "PutOrder": amendment,
    "(Get|Delete|GetOpen)Order$": order,
    "(Get|Delete)AlgoOrder$": stop,
    "PostLeverage": {**SYMBOL, "leverage": 5},
    "PostMarginType": {**SYMBOL, "marginType": "ISOLATED"},
    "PostPositionMargin": {**SYMBOL, "amount": "10", "type": 1},
    "PostPositionSideDual": {"dualSidePosition": "false"},
    "PostMultiAssetsMargin": {"multiAssetsMargin": "false"},
    "ContinuousKlines": {"pair": "BTCUSDT", "contractType": "PERPETUAL", "interval": "1m"},
    "IndexPriceKlines": {"pair": "BTCUSDT", "interval": "1m"},
    "Klines": {**SYMBOL, "interval": "1m"},
    "Depth|Trades$|Orders$|Commission|MarginHistory|OpenInterest$": SYMBOL,
}

# The values of the parameters of unified methods, unless ARGUMENTS has others.
VALUES = {
    **{"symbol": PAIR, "symbols": [PAIR], "symbolsAndTimeframes": [[PAIR, "1m"]], "code": "USDT", "codes": ["USDT"]},
    **{"id": "1", "type": "limit", "side": "buy", "amount": 0.002, "price": 58000, "cost": 200},
    **{"leverage": 5, "marginMode": "isolated", "hedged": False},
    **{"fromCode": "USDT", "toCode": "BTC", "fromAccount": "spot", "toAccount": "linear", "address": "0x" + "01" * 20},
}
SALE = {"type": "market", "side": "sell", "price": None}

ARGUMENTS = {
    "createOrders": {"orders": [{"symbol": PAIR, "type": "limit", "side": "buy", "amount": 0.002, "price": 58000}]},
    "editOrders": lambda: {"orders": [{"id": order_id(), "symbol": PAIR, "type": "limit", "side": "buy", "amount": 0.003, "price": 58100}]},
    "editOrder": lambda: {"id": order_id(), "amount": 0.003},
    "cancelOrders": lambda: {"ids": [order_id()]},
    "(cancel|fetch|fetchOpen)Order(Ws|Trades)?$": lambda: {"id": order_id()},
    "LimitSell|ReduceOnly": {"side": "sell", "price": 62000},
    "StopLimit": {"side": "sell", "price": 57900, "triggerPrice": 58000},
    "Stop|Trigger": {**SALE, "triggerPrice": 58000, "stopLossPrice": 58000},
    "TakeProfit": {**SALE, "takeProfitPrice": 62000},
    "Trailing": {**SALE, "trailingPercent": 1},
    "createMarketOrder": {"price": None},
    "(add|reduce)Margin": {"amount": 10},
    "MarginAdjustment": {"type": None},
}

# Over the WebSocket API, ccxt repeats these parameters beside their translation.
SOCKET_OPTIONS = [
    {"stopLossPrice": 58000, "reduceOnly": True, "clientOrderId": "mine"},
    {"takeProfitPrice": 62000.0, "hedged": False},
    {"triggerPrice": 58000.0},
    {"stopPrice": 58000},
    {"trailingPercent": 1, "trailingTriggerPrice": 62000},
]


def order_id() -> str:
    return str(order()["orderId"])


def at_port(urls: str | dict[str, object]) -> object:
    if isinstance(urls, dict):
        return {name: at_port(url) for name, url in urls.items()}
    return re.sub("^https://[^/]+", URL, re.sub("^wss://[^/]+", URL.replace("http", "ws"), urls))


async def call_unified(client: ccxt.pro.binanceusdm, name: str) -> object:
    method = getattr(client, name)
    values = VALUES | choose(ARGUMENTS, name)
    answer = method(**{name: value for name, value in values.items() if name in inspect.signature(method).parameters})

    try:
        return await asyncio.wait_for(answer, WATCH_TIME_S if name.startswith(("watch", "unWatch")) else None)
    except TimeoutError:
        return None
    except (ccxt.NotSupported, ccxt.BadRequest) as error:
        # Without a code, ccxt itself has declined the method for futures, and has sent nothing.
        if '"code"' in str(error):
            raise
        print(name, "is not for futures:", error, file=sys.stderr)
        return None


async def main() -> None:
    client = ccxt.pro.binanceusdm({"apiKey": KEY[0], "secret": KEY[1], "enableRateLimit": False})
    client.urls["api"] = at_port(client.urls["api"])
    await client.load_markets()

    for name in dir(client):
        if re.match("fapi(Public|Private|Data)", name):
            await call(name, lambda name=name: getattr(client, name)(choose(ROUTE_ARGUMENTS, name)))

    # A stream is watched before it is unwatched.
    offered = [name for name, has in client.has.items() if has and callable(getattr(client, name, None))]
    for name in sorted(offered, key=lambda name: (name.startswith("unWatch"), name)):
        await call(name, lambda name=name: call_unified(client, name))

    for params in SOCKET_OPTIONS:
        name = f"createOrderWs with {json.dumps(params)}"
        await call(name, lambda params=params: client.create_order_ws(PAIR, "market", "sell", 0.002, params=params))
    report()
    await client.close()


asyncio.run(main())
