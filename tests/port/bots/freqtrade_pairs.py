"""A strategy for Freqtrade with many pairs, limit orders, position adjustment, partial exits, trailing stops and shorts.

Its decisions follow only the clock and the market, so that two copies of it make the same ones. Each pair has one trade in each round.
"""

import logging
from datetime import datetime

from freqtrade.persistence import Order, Trade
from freqtrade.strategy import IStrategy
from pandas import DataFrame

# The length of a round, and the times in it at which a third is sold and after which nothing is bought. The pairs begin theirs in turn.
ROUND_S, PARTIAL_EXIT_S, LAST_ENTRY_S = 96, 64, 80

# The distances of an order that crosses the spread, and of one that waits for a small move.
CROSSING, RESTING = -0.001, 0.004

# An exit crosses so far that it is filled in a moving market. One that missed it would rest without a stop, in whichever copy is unlucky.
EXIT_CROSSING = 0.019


class Pairs(IStrategy):
    timeframe = "1m"
    minimal_roi = {"0": 100}
    stoploss = -0.03
    trailing_stop = True
    position_adjustment_enable = True
    order_types = {"entry": "limit", "exit": "limit", "stoploss": "limit", "stoploss_on_exchange": True, "stoploss_on_exchange_interval": 10}

    def number(self, pair: str) -> int:
        return self.config["exchange"]["pair_whitelist"].index(pair)

    def round_and_time(self, pair: str, at: datetime) -> tuple[int, int]:
        return divmod(int(at.timestamp()) + self.number(pair) * ROUND_S // 8, ROUND_S)

    def populate_indicators(self, dataframe: DataFrame, metadata: dict) -> DataFrame:
        return dataframe

    def populate_entry_trend(self, dataframe: DataFrame, metadata: dict) -> DataFrame:
        is_short = self.can_short and self.number(metadata["pair"]) % 4 == 3
        return dataframe.assign(enter_long=int(not is_short), enter_short=int(is_short))

    def populate_exit_trend(self, dataframe: DataFrame, metadata: dict) -> DataFrame:
        return dataframe

    def bot_loop_start(self, current_time: datetime, **_: object) -> None:
        # Freqtrade would pause until the next candle after each exit.
        self.unlock_reason("Auto lock")
        logging.getLogger(__name__).info("Beginning a turn")

    def confirm_trade_entry(self, pair: str, current_time: datetime, **_: object) -> bool:
        this_round, time_s = self.round_and_time(pair, current_time)
        rounds = [self.round_and_time(pair, trade.open_date_utc)[0] for trade in Trade.get_trades_proxy(pair=pair)]
        return this_round not in rounds and time_s < LAST_ENTRY_S

    def custom_entry_price(self, pair: str, trade: Trade | None, proposed_rate: float, side: str, **_: object) -> float:
        distance = RESTING if trade and self.number(pair) % 2 == 0 else CROSSING
        return proposed_rate * (1 + distance if side == "short" else 1 - distance)

    def check_entry_timeout(self, trade: Trade, order: Order, **_: object) -> bool:
        """Cancels an addition that the stop has trailed past. If the stop is hit first, Freqtrade forgets the addition, and its fill."""
        is_behind_stop = order.price > trade.stop_loss if trade.is_short else order.price < trade.stop_loss
        return trade.nr_of_successful_entries > 0 and is_behind_stop

    def custom_exit_price(self, trade: Trade, proposed_rate: float, **_: object) -> float:
        return proposed_rate * (1 + EXIT_CROSSING if trade.is_short else 1 - EXIT_CROSSING)

    def adjust_trade_position(self, trade: Trade, current_time: datetime, **_: object) -> float | None:
        _, time_s = self.round_and_time(trade.pair, current_time)
        if trade.has_open_orders or trade.nr_of_successful_exits:
            return None
        if trade.nr_of_successful_entries == 1:
            return self.config["stake_amount"] if time_s < LAST_ENTRY_S else None
        return -trade.stake_amount / 3 if time_s >= PARTIAL_EXIT_S else None

    def custom_exit(self, pair: str, trade: Trade, current_time: datetime, **_: object) -> bool:
        return self.round_and_time(pair, current_time)[0] > self.round_and_time(pair, trade.open_date_utc)[0]


class PairsWithLeverage(Pairs):
    """The same on futures, where Freqtrade divides `stoploss` by the leverage. Every fourth pair is sold short."""

    can_short = True
    stoploss = -0.15
    order_types = {**Pairs.order_types, "stoploss": "market", "stoploss_price_type": "mark"}

    def leverage(self, *_: object, **__: object) -> float:
        return 5
