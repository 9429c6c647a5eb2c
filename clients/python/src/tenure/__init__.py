"""Client of a Tenure cluster, for trading bots and admin tools.

    with tenure.Client() as desk, desk.lease("manual", ttl=10) as lease:
        strategy = lease.strategy("manual", account="main", trader="ann")
        order = strategy.buy("BTCUSDT", "0.001").wait()

Begin with `Client`. `tenure.aio` has the same API for asyncio, `tenure.testing` the pytest fixtures, and `tenure.v1` the stubs.
Durations are in seconds. Warnings go to the logger `tenure`.
"""

from tenure import aio
from tenure._blocking import Client, Lease, Order, State, Strategy, Watch
from tenure._clock import now
from tenure._errors import Closed, Denial, Error, LeaseHeld, LeaseLost, NotExecuted, OutcomeUnknown, Refused
from tenure._order import Terms, order_key
from tenure._settings import Tls
from tenure._values import (
    AccountMargin,
    Amendment,
    Amount,
    Balance,
    Fill,
    LeaseState,
    Mode,
    OrderStatus,
    OrderType,
    Position,
    PositionMargin,
    PositionSide,
    PositionView,
    Side,
    TimeInForce,
    WorkingType,
)

__all__ = [
    "AccountMargin",
    "Amendment",
    "Amount",
    "Balance",
    "Client",
    "Closed",
    "Denial",
    "Error",
    "Fill",
    "Lease",
    "LeaseHeld",
    "LeaseLost",
    "LeaseState",
    "Mode",
    "NotExecuted",
    "Order",
    "OrderStatus",
    "OrderType",
    "OutcomeUnknown",
    "Position",
    "PositionMargin",
    "PositionSide",
    "PositionView",
    "Refused",
    "Side",
    "State",
    "Strategy",
    "Terms",
    "TimeInForce",
    "Tls",
    "Watch",
    "WorkingType",
    "aio",
    "now",
    "order_key",
]

# Tracebacks and `help` show the public name of a class, not its private module.
for _name in __all__:
    if isinstance(_public := globals()[_name], type):
        _public.__module__ = __name__
