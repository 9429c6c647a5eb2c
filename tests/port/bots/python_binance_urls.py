"""Points python-binance at the exchange port of a futures account, when it is imported."""

import os

from binance import BinanceSocketManager
from binance.base_client import BaseClient

URL = os.environ["TENURE_EXCHANGE_URL"]
WS_URL = URL.replace("http", "ws")

BaseClient.API_URL = f"{URL}/api"
BaseClient.MARGIN_API_URL = f"{URL}/sapi"
BaseClient.FUTURES_URL = f"{URL}/fapi"
BaseClient.FUTURES_DATA_URL = f"{URL}/futures/data"
BaseClient.WS_FUTURES_URL = f"{WS_URL}/ws-fapi/v1"
BinanceSocketManager.FSTREAM_URL = f"{WS_URL}/"
