"""A bot on unicorn-binance-websocket-api, with its default filter of events. Its orders go by the WebSocket API, where it has no stops.

`futures_drive.py` has its commands.
"""

from futures_drive import KEY, SYMBOL, URL, WS_URL, Books, drive
from unicorn_binance_rest_api import BinanceRestApiManager
from unicorn_binance_websocket_api import BinanceWebSocketApiManager

BinanceRestApiManager.API_URL = f"{URL}/api"
BinanceRestApiManager.FUTURES_URL = f"{URL}/fapi"
manager = BinanceWebSocketApiManager(
    exchange="binance.com-futures",
    websocket_base_uri=f"{WS_URL}/",
    websocket_api_base_uri=f"{WS_URL}/ws-fapi/v1",
    warn_on_update=False,
    output_default="dict",
)

# The manager does not pass `restful_base_uri` on to this client. Only `tld` makes it keep the URLs of its class.
manager.restclient.ubra = BinanceRestApiManager(tld="com", warn_on_update=False)

books, key = Books(), {"api_key": KEY[0], "api_secret": KEY[1]}
manager.create_stream("arr", "!userData", process_stream_data=books.add_event, **key)
requests = manager.create_stream(api=True, **key)


def place_order(side: str, position_side: str, quantity: float, price: int | None) -> None:
    terms = {"order_type": "LIMIT", "time_in_force": "GTC", "price": price} if price else {"order_type": "MARKET"}
    terms |= {"symbol": SYMBOL, "side": side, "position_side": position_side, "quantity": quantity}
    _, answer = manager.api.futures.create_order(stream_id=requests, return_response=True, **terms)
    assert answer["status"] == 200, answer


with manager:
    drive(books, place_order)
