"""A client of Binance's SDK for USD-M futures, pointed at the exchange port."""

import os

from binance_common.configuration import ConfigurationRestAPI, ConfigurationWebSocketAPI, ConfigurationWebSocketStreams
from binance_sdk_derivatives_trading_usds_futures.derivatives_trading_usds_futures import DerivativesTradingUsdsFutures

URL = os.environ["TENURE_EXCHANGE_URL"]
WS_URL = URL.replace("http", "ws")
KEY = os.environ["BINANCE_API_KEY"], os.environ["BINANCE_API_SECRET"]

# The default timeout is 1 s. An order can wait longer for a failover, and is then placed although the SDK has given up.
client = DerivativesTradingUsdsFutures(
    ConfigurationRestAPI(*KEY, base_path=URL, timeout=10_000),
    ConfigurationWebSocketAPI(*KEY, stream_url=f"{WS_URL}/ws-fapi/v1"),
    ConfigurationWebSocketStreams(stream_url=WS_URL),
)
