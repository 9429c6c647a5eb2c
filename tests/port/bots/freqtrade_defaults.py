"""A strategy for Freqtrade with the order types and the stop of `freqtrade new-strategy`, so its stop is only in its memory. The stop trails.

It buys each pair at once. What it does then depends on the coin and on the age of the trade, so that two copies make the same decisions.
"""

import logging
from datetime import datetime, timedelta

from freqtrade.persistence import Trade
from freqtrade.strategy import IStrategy
from pandas import DataFrame

# For the first trade in a coin: its age in seconds at the exit, and the factor on the price that Freqtrade proposes.
# The first exit waits for a small rise, the second trades at once, and the third rests for good.
EXITS = {"A0003": (25, 1.005), "A0004": (25, 0.99), "ETH": (100, 1.02)}

# These coins are bought once more after their exit.
BOUGHT_TWICE = ("A0003", "A0004")

# So long after the first entry the market has fallen, and each coin is bought once more.
AFTER_FALL = timedelta(seconds=185)


class Defaults(IStrategy):
    timeframe = "5m"
    minimal_roi = {"0": 100}
    stoploss = -0.10
    trailing_stop = True
    order_types = {"entry": "limit", "exit": "limit", "stoploss": "market", "stoploss_on_exchange": False}

    def populate_indicators(self, dataframe: DataFrame, metadata: dict) -> DataFrame:
        return dataframe

    def populate_entry_trend(self, dataframe: DataFrame, metadata: dict) -> DataFrame:
        return dataframe.assign(enter_long=1)

    def populate_exit_trend(self, dataframe: DataFrame, metadata: dict) -> DataFrame:
        return dataframe

    def leverage(self, *_: object, **__: object) -> float:
        return 3

    def bot_loop_start(self, current_time: datetime, **_: object) -> None:
        # Freqtrade would pause until the next candle after each exit.
        self.unlock_reason("Auto lock")
        logging.getLogger(__name__).info("Beginning a turn")

    def confirm_trade_entry(self, pair: str, current_time: datetime, **_: object) -> bool:
        entries = 2 if pair.startswith(BOUGHT_TWICE) else 1
        if any(current_time - trade.open_date_utc >= AFTER_FALL for trade in Trade.get_trades_proxy()):
            entries += 1
        return len(Trade.get_trades_proxy(pair=pair)) < entries

    def custom_entry_price(self, proposed_rate: float, **_: object) -> float:
        return proposed_rate * 1.01

    def custom_exit(self, pair: str, trade: Trade, current_time: datetime, **_: object) -> bool:
        if trade.base_currency not in EXITS or trade.has_open_orders or len(Trade.get_trades_proxy(pair=pair)) > 1:
            return False
        age_s, _factor = EXITS[trade.base_currency]
        return (current_time - trade.open_date_utc).total_seconds() >= age_s

    def custom_exit_price(self, trade: Trade, proposed_rate: float, **_: object) -> float:
        _age_s, factor = EXITS.get(trade.base_currency, (0, 1))
        return proposed_rate * factor

    def confirm_trade_exit(self, pair: str, **_: object) -> bool:
        logging.getLogger(__name__).info("Sending an exit for %s", pair)
        return True
