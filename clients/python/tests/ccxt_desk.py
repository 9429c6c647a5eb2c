"""A direct account for each test of `tenure.ccxt`, and bots on it."""

import asyncio
import contextlib
import itertools
from decimal import Decimal

import ccxt
import ccxt.async_support

import tenure
import tenure.ccxt
from tenure.v1 import config_pb2, order_pb2

SPOT, PERPETUAL = "BTC/USDT", "BTC/USDT:USDT"

# Any process can stall for seconds, so leases and windows are long.
TTL = 90
WINDOW_MS = 60_000

_numbers = itertools.count()


class Account:
    """A venue, an account, a strategy and a lease of one name. They take the place of those of the test before."""

    def __init__(self, desk, stack, symbols=(SPOT, PERPETUAL), window_ms=WINDOW_MS, is_futures=False, long_only=False, **limits):
        self.desk, self.stack = desk, stack
        self.name = f"far{next(_numbers)}"

        rules = {"base": "BTC", "quote": "USDT", "tick": "0.1", "step": "0.00000001", "quantity_min": "0.00000001", "quantity_max": "1000"}
        rules |= {"notional_min": "1", "reference_price": "60000", "order_types": [it for it in order_pb2.OrderType.values() if it]}
        venue = config_pb2.Venue(id=self.name, kind="other", symbols=[config_pb2.Instrument(symbol=it, **rules) for it in symbols])
        account = config_pb2.Account(id=self.name, venue=self.name, mode="ACCOUNT_MODE_DIRECT", window_ms=window_ms, trust_bot_reports=True)
        if is_futures:
            venue.kind, venue.exchange = "ccxt", "bybit"
            account.futures.CopyFrom(config_pb2.FuturesSettings(position_mode="POSITION_MODE_ONE_WAY", leverage=5, margin_type="MARGIN_TYPE_CROSS"))

        # Most tests sell without having bought.
        limits["long_only"] = long_only
        strategy = config_pb2.Strategy(id=self.name, accounts=[self.name], lease=self.name, limits=config_pb2.Limits(**limits))

        configuration = desk.show_desk().configuration
        for rows, new in ((configuration.venues, venue), (configuration.accounts, account), (configuration.strategies, strategy)):
            for earlier in [row for row in rows if row.id.startswith("far")]:
                rows.remove(earlier)
            rows.append(new)
        desk.apply_desk(configuration, reason="test")

    def strategy(self):
        """Returns the strategy under a new grant of its lease. The holder before does not learn that it is fenced."""
        lease = self.stack.enter_context(self.desk.lease(self.name, TTL, holder="bot", take_over=True))
        return lease.strategy(self.name, account=self.name, trader="ann")

    def bot(self, server, is_async=False):
        """Returns a wrapped exchange, whose methods block in either case."""
        client = server.client(ccxt.async_support if is_async else ccxt)
        tenure.ccxt.wrap(client, self.strategy())
        return Blocking(client, self.stack) if is_async else client

    def orders(self):
        """Returns the orders in the log, the oldest first."""
        return self.desk.orders(strategy=self.name)[::-1]

    def statuses(self):
        return [order.status for order in self.orders()]

    def position(self, symbol=SPOT):
        return sum((it.quantity for it in self.desk.positions(strategy=self.name, symbol=symbol) if it.strategy), Decimal(0))


class Blocking:
    """Runs each call of an exchange for asyncio to its end."""

    def __init__(self, exchange, stack):
        self.exchange = exchange
        self.loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
        stack.callback(self.close)

    def __getattr__(self, name):
        return lambda *args, **kwargs: self.loop.run_until_complete(getattr(self.exchange, name)(*args, **kwargs))
