"""Calls every method of Binance's SDK for USD-M futures: REST, the WebSocket API and streams. Prints the errors."""

import asyncio
import inspect
import re

from methods import RESTING, STOP, amendment, call, choose, order, report, stop, tomorrow_ms
from sdk_client import client

# The values of required parameters, unless ARGUMENTS has others.
REQUIRED = {
    **{"symbol": "BTCUSDT", "pair": "BTCUSDT", "contract_type": "PERPETUAL", "interval": "1m", "period": "5m", "levels": 5},
    **{"start_time": 1, "end_time": 2, "download_id": "1", "quote_id": "1", "asset": "USDT", "from_asset": "USDT", "to_asset": "BNB"},
    **{"leverage": 5, "margin_type": "ISOLATED", "multi_assets_margin": "false", "dual_side_position": "false"},
    **{"fee_burn": "true", "countdown_time": 60_000},
}

ARGUMENTS = {
    "new_algo_order": STOP,
    "new_order|test_order": RESTING,
    "place_multiple_orders": {"batchOrders": [RESTING]},
    "modify_multiple_orders": lambda: {"batchOrders": [amendment()]},
    "cancel_multiple_orders": lambda: {"orderIdList": [order()["orderId"]]},
    "^modify_order": lambda: {**amendment(), "reduceOnly": "false"},
    "(query|cancel|query_current_open)_order$": order,
    "(query|cancel)_algo_order$": stop,
    "modify_isolated": {"amount": 10, "type": 1},
    "^user_data$": lambda: {"listen_key": client.rest_api.start_user_data_stream().data().listen_key},
}

# Orders with options, which a call with the fewest parameters does not show.
OPTIONS = {
    "priceProtect": ("new_algo_order", {**STOP, "priceProtect": "true"}),
    "GTE_GTC": ("new_algo_order", {**STOP, "timeInForce": "GTE_GTC"}),
    "callbackRate": ("new_algo_order", {**STOP, "type": "TRAILING_STOP_MARKET", "triggerPrice": None, "callbackRate": 1}),
    "GTD": ("new_order", {**RESTING, "timeInForce": "GTD", "goodTillDate": tomorrow_ms()}),
}

# The methods that are no request of their own.
CONNECTION = {"close_connection", "ping_server", "on", "subscribe", "unsubscribe"}
CONNECTION |= {"send_request", "send_signed_request", "send_message", "send_signed_message"}


def methods(api: object) -> list[str]:
    own = (name for name, member in vars(type(api)).items() if inspect.isfunction(member))
    return [name for name in own if not name.startswith("_") and name not in CONNECTION]


def snake_case(name: str) -> str:
    return re.sub("[A-Z]", lambda capital: f"_{capital[0].lower()}", name)


async def call_method(api: object, name: str, arguments: dict[str, object]) -> object:
    method = getattr(api, name)
    parameters = inspect.signature(method).parameters.values()
    arguments = {snake_case(name): value for name, value in arguments.items()}
    values = [arguments.get(snake_case(it.name), REQUIRED.get(it.name) if it.default is it.empty else it.default) for it in parameters]

    answer = method(*values)
    answer = await answer if inspect.isawaitable(answer) else answer
    return answer.data() if hasattr(answer, "data") else None


async def main() -> None:
    apis = {"rest_api": client.rest_api}
    for name in ("websocket_api", "websocket_streams"):
        apis[name] = await getattr(client, name).create_connection()
        assert apis[name], f"{name} cannot connect"

    for prefix, api in apis.items():
        for name in methods(api):
            await call(f"{prefix}.{name}", lambda api=api, name=name: call_method(api, name, choose(ARGUMENTS, name)))
    for option, (name, arguments) in OPTIONS.items():
        await call(f"rest_api.{name} with {option}", lambda name=name, arguments=arguments: call_method(client.rest_api, name, arguments))
    report()


asyncio.run(main())
