"""A bot on Hummingbot's connector `binance_perpetual`, which has no stops. `hummingbot_site` points it at the port.

Its books follow the events that the connector gives a strategy. `futures_drive.py` has its commands.
"""

import asyncio
import logging
from decimal import Decimal

from futures_drive import POLL_INTERVAL_S, Books, drive
from hummingbot.connector.derivative.binance_perpetual.binance_perpetual_derivative import BinancePerpetualDerivative
from hummingbot.core.clock import Clock, ClockMode
from hummingbot.core.data_type.common import OrderType, PositionAction, PositionMode
from hummingbot.core.event.event_forwarder import EventForwarder
from hummingbot.core.event.events import MarketEvent, OrderFilledEvent

PAIR, LEVERAGE = "BTC-USDT", 5


class ConnectorBooks(Books):
    def __init__(self, connector: BinancePerpetualDerivative) -> None:
        super().__init__()
        self.connector = connector
        # The connector keeps only a weak reference to a listener.
        self.listener = EventForwarder(self.add_filled_event)
        connector.add_listener(MarketEvent.OrderFilled, self.listener)
        self.wallet = connector.get_balance("USDT")
        self.tracked = []

    def add_filled_event(self, fill: OrderFilledEvent) -> None:
        """Books a fill. The bot only opens positions, so the side of the order gives that of the position."""
        side = fill.trade_type.name
        self.add_fill("LONG" if side == "BUY" else "SHORT", side, fill.amount)

    def state(self) -> object:
        # The status of an order is no guide: an answer that comes after the last fill sets it back to open.
        in_flight = self.connector.in_flight_orders
        self.orders = {int(order.exchange_order_id): (order.client_order_id in in_flight, order.executed_amount_base) for order in self.tracked}
        self.wallet = self.connector.get_balance("USDT")
        return super().state()

    async def place(self, side: str, quantity: float, price: int | None) -> None:
        send = self.connector.buy if side == "BUY" else self.connector.sell
        kind = OrderType.LIMIT if price else OrderType.MARKET
        client_id = send(PAIR, Decimal(str(quantity)), kind, Decimal(price or "NaN"), position_action=PositionAction.OPEN)

        # The connector tracks the order from the first step of its task on.
        await asyncio.sleep(0)
        order = self.connector.in_flight_orders[client_id]
        while order.is_pending_create:
            await asyncio.sleep(POLL_INTERVAL_S)
        assert not order.is_failure, order.to_json()
        self.tracked.append(order)


async def main() -> None:
    logging.basicConfig(level=logging.INFO)
    connector = BinancePerpetualDerivative(binance_perpetual_api_key="unused", binance_perpetual_api_secret="unused", trading_pairs=[PAIR])
    clock, loop = Clock(ClockMode.REALTIME), asyncio.get_running_loop()
    clock.add_iterator(connector)

    with clock:
        ticks = asyncio.create_task(clock.run())
        connector.set_position_mode(PositionMode.HEDGE)
        connector.set_leverage(PAIR, LEVERAGE)
        while not (connector.ready and connector.position_mode == PositionMode.HEDGE and connector.get_leverage(PAIR) == LEVERAGE):
            await asyncio.sleep(POLL_INTERVAL_S)

        books = ConnectorBooks(connector)

        def place_order(side: str, _: str, quantity: float, price: int | None) -> None:
            asyncio.run_coroutine_threadsafe(books.place(side, quantity, price), loop).result()

        await asyncio.to_thread(drive, books, place_order)
        ticks.cancel()


asyncio.run(main())
