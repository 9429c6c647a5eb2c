"""Points Hummingbot's connector `binance_perpetual` at the exchange port. Python runs this file at its start if its folder is in PYTHONPATH.

Hummingbot has no setting for its URLs, and reads its key from an encrypted file, while the port's key is new at each grant.
"""

import functools
import os

from hummingbot.connector.derivative.binance_perpetual import binance_perpetual_constants as constants
from hummingbot.connector.derivative.binance_perpetual.binance_perpetual_derivative import BinancePerpetualDerivative

URL = os.environ["TENURE_EXCHANGE_URL"]
KEY = {"binance_perpetual_api_key": os.environ["BINANCE_API_KEY"], "binance_perpetual_api_secret": os.environ["BINANCE_API_SECRET"]}

constants.PERPETUAL_BASE_URL = f"{URL}/fapi/"
constants.PERPETUAL_WS_URL = f"{URL.replace('http', 'ws')}/"
initialize = BinancePerpetualDerivative.__init__


@functools.wraps(initialize)
def initialize_with_key(*arguments: object, **settings: object) -> None:
    initialize(*arguments, **settings | KEY)


BinancePerpetualDerivative.__init__ = initialize_with_key
