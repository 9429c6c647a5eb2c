"""The blocking API. Each method runs a plan that it shares with `tenure.aio`; no decision is made here."""

from types import TracebackType
from typing import TypeVar

from tenure._client import BaseClient
from tenure._errors import Closed
from tenure._lease import BaseLease, is_failure
from tenure._order import BaseOrder, Stage
from tenure._plan import blocking, run
from tenure._state import BaseState
from tenure._strategy import BaseStrategy
from tenure._values import LeaseState
from tenure._watch import BaseWatch

T = TypeVar("T")


class Order(BaseOrder):
    """An order at one moment; `wait` returns a later one. Amounts are `Decimal`, and `status` is a text such as "FILLED".

    Attributes:
        existing: The key was in use before the call that returned the order, and that call has authorised nothing.
        message: All fields, as in order.proto. Its comments explain the properties too.
    """

    def wait(self, timeout: float | None = None, *, until: Stage = "closed", lease: "Lease | None" = None) -> "Order":
        """Waits until the order is closed and has all its fills, through any failure of nodes. Returns it as it is then.

        Check its `status`: it can also be canceled, expired or rejected. Raises `TimeoutError` after `timeout` seconds; the order
        is not canceled.

        Args:
            until: "open" returns as soon as the order rests at the exchange, or is closed.
            lease: Raises `LeaseLost` as soon as this lease is lost or handed over.
        """
        return run(self._wait(timeout, until, lease))


class State(BaseState):
    """The values that a lease keeps for its next holder. They are JSON, and each call asks the cluster. `Lease.state` returns it."""

    get = blocking(BaseState._get)
    all = blocking(BaseState._all)
    set = blocking(BaseState._set)
    update = blocking(BaseState._update)
    delete = blocking(BaseState._delete)


class Strategy(BaseStrategy[Order]):
    """The orders and positions of one strategy on one account. `Lease.strategy` returns it."""

    _order_type = Order

    buy = blocking(BaseStrategy[Order]._buy)
    sell = blocking(BaseStrategy[Order]._sell)
    oco = blocking(BaseStrategy[Order]._oco)
    replace = blocking(BaseStrategy[Order]._replace)
    amend = blocking(BaseStrategy[Order]._amend)
    cancel = blocking(BaseStrategy[Order]._cancel)
    authorize = blocking(BaseStrategy[Order]._authorize)
    report = blocking(BaseStrategy[Order]._report)
    get_order = blocking(BaseStrategy[Order]._get_order)
    open_orders = blocking(BaseStrategy[Order]._open_orders)
    position = blocking(BaseStrategy[Order]._position)
    set_view = blocking(BaseStrategy[Order]._set_view)
    entry_price = blocking(BaseStrategy[Order]._entry_price)

    @property
    def state(self) -> State:
        """The state of the strategy's lease, also under `tenure lease exec`."""
        return State(self._session, self._origin.lease, self._origin.token, self._call_under_lease)


class Lease(BaseLease):
    """A lease that a thread renews while it is held. `Client.lease` returns it, and `with` acquires and releases it.

    A lost lease interrupts nothing: its next order raises `LeaseLost`, and `check` and `wait_lost` report it.
    """

    acquire = blocking(BaseLease._acquire)
    release = blocking(BaseLease._release)
    wait_lost = blocking(BaseLease._wait_lost)

    @property
    def state(self) -> State:
        """The values that outlive this grant. The standby continues from them."""
        return State(self._session, self.name, self.token, self._call_under_lease)

    def strategy(self, name: str, *, account: str, trader: str | None = None, algorithm: str | None = None) -> Strategy:
        """Returns a strategy of the desk that trades under this lease.

        `trader` is the responsible person; default: TENURE_TRADER, or else USER. `algorithm` is recorded with each order; default:
        the name of the strategy.
        """
        return Strategy(self._session, self, self.token, name, account, trader, algorithm)

    def __enter__(self) -> "Lease":
        self.acquire()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        self.release(failed=is_failure(error))


class Watch(BaseWatch[T]):
    """An endless iterator over changes. It resumes at another node when its node fails. One thread at a time may read it."""

    def next(self, timeout: float | None = None) -> T | None:
        """Returns the next change, or None after `timeout` seconds. Raises `Refused` if the cluster refuses the watch."""
        return run(self._next(timeout))

    def __iter__(self) -> "Watch[T]":
        return self

    def __next__(self) -> T:
        try:
            return run(self._next_change())
        except Closed:
            raise StopIteration from None

    def __enter__(self) -> "Watch[T]":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class Client(BaseClient[Order]):
    """A client of one cluster. Any node answers any call, and the client fails over between them. Threads can share it."""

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
        """Returns a lease for a `with` block, which waits for it, renews it and releases it.

        Args:
            ttl: Seconds after the last renewal at which the lease expires. At least 1; 10 outlast an election.
            holder: The name under which it is held, unique to this process. Default: host, process id and random digits.
            wait: Seconds to wait for a held lease before `LeaseHeld` is raised. 0 asks once. Default: no limit.
            margin: Counts the lease as lost this long before it can expire, to leave time to stop. At most half of `ttl`.
            take_over: Acquires the lease also if the same `holder` has it, and fences the old token. For a restarted bot.
            watchdog: Gives the lease up when the bot has not called `alive` for so many seconds. A wait inside this package counts
                too, in the thread or task that calls `alive`. Such a holder also obeys `tenure lease hand-over`.
        """
        return Lease(self._session, self._held, name, ttl, holder, wait, margin, take_over, watchdog)

    def strategy(
        self, name: str, *, account: str, trader: str | None = None, algorithm: str | None = None, lease: str | None = None, token: int | None = None
    ) -> Strategy:
        """Returns a strategy under a lease that another process holds. See `Lease.strategy`.

        `lease` and `token` default to TENURE_LEASE and TENURE_FENCING_TOKEN, which `tenure lease exec` sets.
        """
        return Strategy(self._session, lease, token, name, account, trader, algorithm)

    def watch_orders(self, *, account: str = "", strategy: str = "", after: int | None = None, include_owned: bool = False) -> Watch[Order]:
        """Watches the changes of orders from now on, or after a sequence number such as `Watch.resume_after`.

        No change appears twice. An order that changes twice quickly may appear only in its newer state, which has all its fills.
        A closed order appears again when details of its fills arrive. A name that the desk does not have raises `Refused`.
        `include_owned` adds the external orders that count for the strategy, such as liquidations.
        """
        return Watch(self._session.watches, run(self._order_cursor(account, strategy, after, include_owned)), self._session.calls.first)

    def watch_lease(self, name: str) -> Watch[LeaseState]:
        """Watches a lease: its present state, then each change of holder or token. Of those during a failover only the last appears."""
        return Watch(self._session.watches, run(self._lease_cursor(name)), self._session.calls.first)

    get_lease = blocking(BaseClient[Order]._get_lease)
    get_order = blocking(BaseClient[Order]._get_order)
    orders = blocking(BaseClient[Order]._orders)
    positions = blocking(BaseClient[Order]._positions)
    balances = blocking(BaseClient[Order]._balances)
    margins = blocking(BaseClient[Order]._margins)

    status = blocking(BaseClient[Order]._status)
    switches = blocking(BaseClient[Order]._switches)
    stop = blocking(BaseClient[Order]._stop)
    resume = blocking(BaseClient[Order]._resume)
    engage_kill_switch = blocking(BaseClient[Order]._engage_kill_switch)
    plan_flatten = blocking(BaseClient[Order]._plan_flatten)
    release_kill_switch = blocking(BaseClient[Order]._release_kill_switch)
    set_mode = blocking(BaseClient[Order]._set_mode)
    trip_breaker = blocking(BaseClient[Order]._trip_breaker)
    reset_breaker = blocking(BaseClient[Order]._reset_breaker)
    show_desk = blocking(BaseClient[Order]._show_desk)
    apply_desk = blocking(BaseClient[Order]._apply_desk)

    call = blocking(BaseClient[Order]._call)
    close = blocking(BaseClient[Order]._close)

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
