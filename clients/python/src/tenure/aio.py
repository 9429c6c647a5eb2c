"""The asyncio API. It has the classes and methods of `tenure`; await those that ask the cluster.

    async with tenure.aio.Client() as desk, desk.lease("manual") as lease:
        strategy = lease.strategy("manual", account="main", trader="ann")
        order = await strategy.buy("BTCUSDT", "0.001")
        order = await order.wait()

Errors and values are those of `tenure`. A thread renews the leases, so a busy event loop does not lose them. A canceled order may still
be placed: pass your own `key` if you need to find it. A client belongs to no event loop.
"""

from types import TracebackType
from typing import TYPE_CHECKING, TypeVar

from tenure._client import BaseClient
from tenure._errors import Closed
from tenure._lease import BaseLease, is_failure
from tenure._order import BaseOrder, Stage
from tenure._plan import awaitable, run_async
from tenure._state import BaseState
from tenure._strategy import BaseStrategy
from tenure._values import LeaseState
from tenure._watch import BaseWatch

__all__ = ["Client", "Lease", "Order", "State", "Strategy", "Watch"]

T = TypeVar("T")


class _AsyncOnly:
    """Explains a `with` that lacks its `async`. A type checker does not see the methods, and so reports it too."""

    if not TYPE_CHECKING:

        def __enter__(self):
            raise TypeError(f"tenure.aio.{type(self).__name__} needs `async with`; for a plain `with`, use `tenure.Client`")

        def __exit__(self, *exception):
            pass


class Order(BaseOrder):
    """An order at one moment. See `tenure.Order`."""

    async def wait(self, timeout: float | None = None, *, until: Stage = "closed", lease: "Lease | None" = None) -> "Order":
        """Waits until the order is closed and has all its fills. See `tenure.Order.wait`."""
        return await run_async(self._wait(timeout, until, lease))


class State(BaseState):
    """The values that a lease keeps for its next holder. See `tenure.State`."""

    get = awaitable(BaseState._get)
    all = awaitable(BaseState._all)
    set = awaitable(BaseState._set)
    update = awaitable(BaseState._update)
    delete = awaitable(BaseState._delete)


class Strategy(BaseStrategy[Order]):
    """The orders and positions of one strategy on one account. `Lease.strategy` returns it."""

    _order_type = Order

    buy = awaitable(BaseStrategy[Order]._buy)
    sell = awaitable(BaseStrategy[Order]._sell)
    oco = awaitable(BaseStrategy[Order]._oco)
    replace = awaitable(BaseStrategy[Order]._replace)
    amend = awaitable(BaseStrategy[Order]._amend)
    cancel = awaitable(BaseStrategy[Order]._cancel)
    authorize = awaitable(BaseStrategy[Order]._authorize)
    report = awaitable(BaseStrategy[Order]._report)
    get_order = awaitable(BaseStrategy[Order]._get_order)
    open_orders = awaitable(BaseStrategy[Order]._open_orders)
    position = awaitable(BaseStrategy[Order]._position)
    set_view = awaitable(BaseStrategy[Order]._set_view)
    entry_price = awaitable(BaseStrategy[Order]._entry_price)

    @property
    def state(self) -> State:
        """The state of the strategy's lease, also under `tenure lease exec`."""
        return State(self._session, self._origin.lease, self._origin.token, self._call_under_lease)


class Lease(BaseLease, _AsyncOnly):
    """A lease that `async with` acquires and releases, also when its task is canceled. See `tenure.Lease`."""

    acquire = awaitable(BaseLease._acquire)
    release = awaitable(BaseLease._release)
    wait_lost = awaitable(BaseLease._wait_lost)

    @property
    def state(self) -> State:
        """The values that outlive this grant. The standby continues from them."""
        return State(self._session, self.name, self.token, self._call_under_lease)

    def strategy(self, name: str, *, account: str, trader: str | None = None, algorithm: str | None = None) -> Strategy:
        """Returns a strategy that trades under this lease. See `tenure.Lease.strategy`."""
        return Strategy(self._session, self, self.token, name, account, trader, algorithm)

    async def __aenter__(self) -> "Lease":
        await self.acquire()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        await self.release(failed=is_failure(error))


class Watch(BaseWatch[T], _AsyncOnly):
    """An endless iterator over changes, for `async for`. A canceled read loses no change. One task at a time may read it."""

    async def next(self, timeout: float | None = None) -> T | None:
        """Returns the next change, or None after `timeout` seconds. Raises `Refused` if the cluster refuses the watch."""
        return await run_async(self._next(timeout))

    def __aiter__(self) -> "Watch[T]":
        return self

    async def __anext__(self) -> T:
        try:
            return await run_async(self._next_change())
        except Closed:
            raise StopAsyncIteration from None

    async def __aenter__(self) -> "Watch[T]":
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.close()


class Client(BaseClient[Order], _AsyncOnly):
    """A client of one cluster. Tasks can share it. See `tenure.Client`."""

    _order_type = Order

    def lease(
        self,
        name: str,
        ttl: float = 10,
        *,
        holder: str | None = None,
        wait: float | None = None,
        margin: float = 0,
        take_over: bool = False,
        watchdog: float | None = None,
    ) -> Lease:
        """Returns a lease for an `async with` block. See `tenure.Client.lease`."""
        return Lease(self._session, self._held, name, ttl, holder, wait, margin, take_over, watchdog)

    def strategy(
        self, name: str, *, account: str, trader: str | None = None, algorithm: str | None = None, lease: str | None = None, token: int | None = None
    ) -> Strategy:
        """Returns a strategy under a lease that another process holds. See `tenure.Client.strategy`."""
        return Strategy(self._session, lease, token, name, account, trader, algorithm)

    async def watch_orders(self, *, account: str = "", strategy: str = "", after: int | None = None, include_owned: bool = False) -> Watch[Order]:
        """Watches the changes of orders. See `tenure.Client.watch_orders`."""
        return Watch(self._session.watches, await run_async(self._order_cursor(account, strategy, after, include_owned)), self._session.calls.first)

    async def watch_lease(self, name: str) -> Watch[LeaseState]:
        """Watches a lease. See `tenure.Client.watch_lease`."""
        return Watch(self._session.watches, await run_async(self._lease_cursor(name)), self._session.calls.first)

    get_lease = awaitable(BaseClient[Order]._get_lease)
    get_order = awaitable(BaseClient[Order]._get_order)
    orders = awaitable(BaseClient[Order]._orders)
    positions = awaitable(BaseClient[Order]._positions)
    balances = awaitable(BaseClient[Order]._balances)
    margins = awaitable(BaseClient[Order]._margins)

    status = awaitable(BaseClient[Order]._status)
    switches = awaitable(BaseClient[Order]._switches)
    stop = awaitable(BaseClient[Order]._stop)
    resume = awaitable(BaseClient[Order]._resume)
    engage_kill_switch = awaitable(BaseClient[Order]._engage_kill_switch)
    plan_flatten = awaitable(BaseClient[Order]._plan_flatten)
    release_kill_switch = awaitable(BaseClient[Order]._release_kill_switch)
    set_mode = awaitable(BaseClient[Order]._set_mode)
    trip_breaker = awaitable(BaseClient[Order]._trip_breaker)
    reset_breaker = awaitable(BaseClient[Order]._reset_breaker)
    show_desk = awaitable(BaseClient[Order]._show_desk)
    apply_desk = awaitable(BaseClient[Order]._apply_desk)

    call = awaitable(BaseClient[Order]._call)
    close = awaitable(BaseClient[Order]._close)

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
