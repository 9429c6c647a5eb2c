"""A grid on both sides of a futures account in hedge mode, on NautilusTrader 1, for `--preset nautilus`.

It buys LONG at two levels below the market, and sells SHORT at two above. Each position has one exit, which is amended as the position
grows, and one stop. The wanted orders follow from the positions alone, so a standby adopts what it finds. If the
market leaves the grid, the grid follows as soon as it has no position and the market is calm.

It takes the commands `enter` and `protect`, which both begin the quoting, and `state`. Each is a line on standard input, and is answered
with a line of JSON. With `--quote` it needs no command, and renews its limit orders regularly, as market makers do.
"""

import asyncio
import json
import os
import sys
import threading
from collections import deque
from decimal import Decimal

from nautilus_trader.adapters.binance import (
    BINANCE,
    BinanceAccountType,
    BinanceDataClientConfig,
    BinanceExecClientConfig,
    BinanceLiveDataClientFactory,
    BinanceLiveExecClientFactory,
)
from nautilus_trader.adapters.binance.common.symbol import BinanceSymbol
from nautilus_trader.adapters.binance.futures.enums import BinanceFuturesMarginType
from nautilus_trader.config import InstrumentProviderConfig, LoggingConfig, StrategyConfig, TradingNodeConfig
from nautilus_trader.live.node import TradingNode
from nautilus_trader.model.currencies import USDT
from nautilus_trader.model.data import MarkPriceUpdate
from nautilus_trader.model.enums import OrderSide, OrderType, TriggerType
from nautilus_trader.model.identifiers import InstrumentId, PositionId
from nautilus_trader.model.orders import Order
from nautilus_trader.trading.strategy import Strategy

BTC = InstrumentId.from_str("BTCUSDT-PERP.BINANCE")
FIRST_CENTER, STEP, LEVELS = 60_000, 500, 2
QUOTE_INTERVAL_S, RENEWAL_S = 0.5, 15
IS_UNATTENDED = "--quote" in sys.argv

# The market is calm if so many mark prices in a row lie within one step.
CALM_MARKS = 4

# The direction of each position, and its quantity at one level.
SIDES = {"LONG": (1, Decimal("0.01")), "SHORT": (-1, Decimal("0.02"))}

# An order's place in the grid: its type, its side, and its limit or trigger price.
Place = tuple[OrderType, OrderSide, int]


class Grid(Strategy):
    def on_start(self) -> None:
        self.is_quoting = IS_UNATTENDED
        self.center = FIRST_CENTER
        self.marks = deque([float(FIRST_CENTER)], maxlen=CALM_MARKS)
        self.instrument = self.cache.instrument(BTC)
        self.subscribe_quote_ticks(BTC)
        self.subscribe_mark_prices(BTC)
        threading.Thread(target=self.obey, daemon=True).start()
        node.get_event_loop().create_task(self.keep_quoting())

    def on_mark_price(self, update: MarkPriceUpdate) -> None:
        # A test that gives commands fills the orders by hand. That moves the mark price, but not the book.
        if not IS_UNATTENDED:
            return

        mark = update.value.as_double()
        self.marks.append(mark)

        has_left = abs(mark - self.center) > STEP * (LEVELS + 2)
        if has_left and not self.positions() and max(self.marks) - min(self.marks) < STEP:
            self.center = round(mark / STEP) * STEP

    async def keep_quoting(self) -> None:
        while True:
            await asyncio.sleep(QUOTE_INTERVAL_S)
            if self.is_quoting and self.is_running and not self.cache.orders_inflight():
                self.quote()

    def quote(self) -> None:
        wanted = self.wanted()
        for order in self.cache.orders_open():
            _, quantity = wanted.pop(place_of(order), (None, None))
            if self.needs_renewal(order):
                self.cancel_order(order)
            elif quantity == order.quantity.as_decimal():
                continue
            elif quantity and order.order_type == OrderType.LIMIT:
                self.modify_order(order, self.instrument.make_qty(quantity))
            else:
                self.cancel_order(order)

        for (kind, side, price), (position_side, quantity) in wanted.items():
            terms = (BTC, side, self.instrument.make_qty(quantity), self.instrument.make_price(price))
            if kind == OrderType.LIMIT:
                # An exit that the market has passed would be rejected as a maker for ever.
                is_passed = self.marks[-1] < price if side == OrderSide.BUY else self.marks[-1] > price
                order = self.order_factory.limit(*terms, post_only=not is_passed)
            else:
                order = self.order_factory.stop_market(*terms, trigger_type=TriggerType.MARK_PRICE)
            self.submit_order(order, PositionId(f"{BTC}-{position_side}"))

    def needs_renewal(self, order: Order) -> bool:
        age_s = (self.clock.timestamp_ns() - order.ts_init) / 1e9
        return IS_UNATTENDED and order.order_type == OrderType.LIMIT and age_s > RENEWAL_S

    def wanted(self) -> dict[Place, tuple[str, Decimal]]:
        """Returns the position side and the quantity of each order that should be open."""
        wanted = {}
        for position_side, (direction, quantity) in SIDES.items():
            entry, exit = (OrderSide.BUY, OrderSide.SELL)[::direction]
            held = abs(self.positions().get(position_side, Decimal(0)))

            for level in range(int(held / quantity) + 1, LEVELS + 1):
                price = self.center - direction * STEP * level
                if direction * (self.marks[-1] - price) > 0:
                    wanted[OrderType.LIMIT, entry, price] = (position_side, quantity)
            if held:
                wanted[OrderType.LIMIT, exit, self.center + direction * STEP * (LEVELS + 1)] = (position_side, held)
                wanted[OrderType.STOP_MARKET, exit, self.center - direction * STEP * (LEVELS + 2)] = (position_side, held)
        return wanted

    def positions(self) -> dict[str, Decimal]:
        return {str(position.id).removeprefix(f"{BTC}-"): position.signed_decimal_qty() for position in self.cache.positions_open()}

    def obey(self) -> None:
        for command in sys.stdin:
            answer = asyncio.run_coroutine_threadsafe(self.answer(command.strip()), node.get_event_loop()).result()
            print(json.dumps(answer, default=str), flush=True)

    async def answer(self, command: str) -> object:
        if command != "state":
            self.is_quoting = True
            return None

        orders = {str(it.venue_order_id): (it.is_open, it.filled_qty.as_decimal()) for it in self.cache.orders() if it.venue_order_id}
        return orders, self.positions(), self.portfolio.account(BTC.venue).balance_total(USDT).as_decimal()


def place_of(order: Order) -> Place:
    return order.order_type, order.side, int(order.price if order.order_type == OrderType.LIMIT else order.trigger_price)


streams = os.environ["TENURE_EXCHANGE_STREAM_URL"]
shared = {
    "account_type": BinanceAccountType.USDT_FUTURES,
    "base_url_http": os.environ["TENURE_EXCHANGE_URL"],
    "instrument_provider": InstrumentProviderConfig(load_ids=frozenset([BTC])),
}
data = BinanceDataClientConfig(base_url_ws=streams, **shared)
execution = BinanceExecClientConfig(
    base_url_ws=os.environ["TENURE_EXCHANGE_WS_API_URL"],
    base_url_ws_stream=streams,
    use_reduce_only=False,
    futures_leverages={BinanceSymbol("BTCUSDT"): 5},
    futures_margin_types={BinanceSymbol("BTCUSDT"): BinanceFuturesMarginType.CROSS},
    **shared,
)
logging = LoggingConfig(log_level="OFF", log_level_file="INFO", log_file_name="nautilus")
node = TradingNode(TradingNodeConfig(logging=logging, timeout_post_stop=0, data_clients={BINANCE: data}, exec_clients={BINANCE: execution}))
node.trader.add_strategy(Grid(StrategyConfig(oms_type="HEDGING", external_order_claims=[BTC])))
node.add_data_client_factory(BINANCE, BinanceLiveDataClientFactory)
node.add_exec_client_factory(BINANCE, BinanceLiveExecClientFactory)
node.build()
node.run()
