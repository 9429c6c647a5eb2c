"""Puts a bot on ccxt under a cluster's leases, limits and kill switch. It needs the extra `ccxt` of this package.

    import tenure.ccxt

    with tenure.Client() as desk, desk.lease("trend") as lease:
        exchange = tenure.ccxt.wrap(ccxt.bybit(keys), lease.strategy("trend", account="bybit"))
        exchange.create_order("BTC/USDT", "limit", "buy", 0.01, 59000)

The bot keeps its API key and sends its orders itself, so its account must be a direct one. docs/ccxt.md has the rules.
"""

import re
from collections.abc import Callable, Collection
from typing import Any, TypeVar

import ccxt

from tenure._strategy import BaseStrategy
from tenure.ccxt._exchange import Exchange
from tenure.ccxt._gate import Gates
from tenure.ccxt._orders import Orders

__all__ = ["wrap"]

E = TypeVar("E")

# The methods that return orders. The cluster learns of fills from their results.
_READS = re.compile(r"(fetch|watch)_((open|closed|canceled|canceled_and_closed)_)?orders?")

# The methods that can place or cancel an order. A dead man's switch only cancels, and a `_request` sends nothing.
_WRITES = re.compile(r"(?!cancel_all_orders_after$|.*_request$)(create|edit|cancel|close)_\w*(order|position)\w*")


def wrap(exchange: E, strategy: BaseStrategy[Any], *, other_params: Collection[str] = ()) -> E:
    """Makes a ccxt exchange trade as a strategy of the desk, and returns it. The exchange can be blocking or for asyncio.

    `create_order`, `edit_order` and `cancel_order` are then authorised by the cluster, sent once, and reported. A refusal raises the
    ccxt exception of that meaning, whose `__cause__` is the `tenure.Error`. The exchange also gets the method `reconcile_orders`, which
    a standby calls first. Wrap the same exchange again to trade under another lease.

    Args:
        other_params: Keys of `params` that go to the exchange unchecked. None of them may change the size, price or side of an order.
    """
    if not hasattr(type(exchange), "safe_order"):
        raise TypeError(f"exchange must be an instance of a ccxt class, such as ccxt.bybit(), not {exchange!r}")
    if not isinstance(strategy, BaseStrategy):
        raise TypeError(f"strategy must be the result of `Lease.strategy`, not {strategy!r}")

    plain = Exchange(exchange)
    gates = Gates(plain)
    orders = Orders(plain, gates, strategy, other_params)

    writes = orders.writes()
    for name in dir(type(exchange)):
        if name in writes:
            gates.replace(name, writes[name])
        elif _READS.fullmatch(name):
            gates.replace(name, orders.reporting(name))
        elif _WRITES.fullmatch(name) and not _only_delegates(exchange, name):
            gates.replace(name, _unsupported(plain, name))

    for name in ("edit_order", "cancel_orders", "cancel_all_orders"):
        plain.set_support(name, "emulated")

    plain.install("reconcile_orders", plain.as_method(orders.reconcile))
    return exchange


def _only_delegates(exchange: object, name: str) -> bool:
    """Returns whether a method is the generic one of ccxt, which calls `create_order` or the like. One `with_cost` passes a cost as an amount."""
    owner = next(base for base in type(exchange).__mro__ if name in vars(base))
    return owner.__module__.endswith("base.exchange") and "with_cost" not in name


def _unsupported(exchange: Exchange, name: str) -> Callable[..., Any]:
    async def refuse(*_: object, **__: object) -> None:
        raise ccxt.NotSupported(f"tenure: {name} would bypass the cluster; use create_order, edit_order or cancel_order")

    exchange.set_support(name, False)
    return refuse
