"""The last check before a request leaves, and the knowledge of whether it has left.

Between an authorisation and its request, ccxt can send other requests first, and retry after a failure. So each authorised call has a
*gate*, through which all its requests go. The gate stops a late request, and never lets a failed one repeat.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from contextvars import ContextVar
from typing import Any

import ccxt

from tenure import _clock
from tenure.ccxt._exchange import Exchange, Method


class Gate:
    """The way of one authorised order or cancel to the exchange.

    Attributes:
        deadline_ms: The end of the authorisation's window, in milliseconds since 1970.
        has_left: Whether the authorised request was let through.
        had_other_request: Whether any other request was.
        failure: The error of the authorised request.
        status: The HTTP status of its answer.
    """

    def __init__(self, mark: str, deadline_ms: int, closes_at: float, check_lease: Callable[[], None]) -> None:
        """`mark` is an id that only the authorised request contains. `closes_at` is the end of the window by `_clock.now`."""
        self.deadline_ms = deadline_ms
        self.has_left = False
        self.had_other_request = False
        self.failure: Exception | None = None
        self.status: int | None = None

        self._mark = mark
        self._closes_at = closes_at
        self._check_lease = check_lease
        self._failures: dict[str, Exception] = {}

    @classmethod
    def without_deadline(cls) -> "Gate":
        """Returns the gate of a request that needs no authorisation."""
        gate = cls("", 0, 0, lambda: None)
        gate.has_left = True
        return gate

    def beside(self, mark: str) -> "Gate":
        """Returns the gate of another request that the same authorisation covers."""
        return Gate(mark, self.deadline_ms, self._closes_at, self._check_lease)

    def is_open(self) -> bool:
        return _clock.now() < self._closes_at

    def admit(self, route: str, content: str) -> bool:
        """Raises unless a request may leave. Returns whether it is the authorised one."""
        if route in self._failures:
            raise self._failures[route]
        if self.has_left:
            return False

        # A read always passes: ccxt would take its failure for an answer, such as the type of the account, and keep that.
        is_authorized = self._mark in content
        if is_authorized or not route.startswith("GET"):
            self._check_in_time()

        self.has_left = is_authorized
        self.had_other_request |= not is_authorized
        return is_authorized

    def _check_in_time(self) -> None:
        self._check_lease()
        if not self.is_open():
            raise ccxt.InvalidNonce("tenure: the authorisation has expired, and nothing was sent; retry, or raise window_ms of the account")

    def note_failure(self, route: str, error: Exception, is_authorized: bool) -> None:
        self._failures[route] = error
        if is_authorized:
            self.failure = error


class Gates:
    """Leads the requests of an exchange through the gate of the present thread or task, if that has one."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._present: ContextVar[Gate | None] = ContextVar("gate", default=None)

        # The weight of the last authorised request in ccxt's rate limiter.
        self._cost = 1.0

        exchange.install("throttle", exchange.as_method(self._throttle))
        exchange.install("fetch", exchange.as_method(self._fetch))
        exchange.install("handle_errors", self._handle_errors)
        if exchange.dialect.has_receive_window:
            exchange.install("nonce", self._timestamp)

    @contextlib.contextmanager
    def through(self, gate: Gate) -> Iterator[None]:
        token = self._present.set(gate)
        try:
            yield
        finally:
            self._present.reset(token)

    def replace(self, name: str, replacement: Method) -> None:
        """Replaces a method for the bot. Inside an authorised call ccxt still gets the original, because its methods call each other."""

        async def method(*args: Any, **kwargs: Any) -> Any:
            if self._present.get():
                return await self._exchange.call(name, *args, **kwargs)
            return await replacement(*args, **kwargs)

        self._exchange.install(name, self._exchange.as_method(method))

    async def wait_for_turn(self) -> None:
        """Waits in ccxt's rate limiter for a call that is still to be authorised. That can take longer than a whole window."""
        if self._exchange.instance.enableRateLimit:
            await self._exchange.call("throttle", self._cost)

    async def _throttle(self, cost: float | None = None) -> None:
        gate = self._present.get()
        if gate is None or gate.has_left:
            await self._exchange.call("throttle", cost)
        else:
            self._cost = 1.0 if cost is None else cost

    async def _fetch(self, url: str, method: str = "GET", headers: Mapping[str, str] | None = None, body: object = None) -> Any:
        gate = self._present.get()
        if gate is None:
            return await self._exchange.call("fetch", url, method, headers, body)

        route = f"{method} {url.partition('?')[0]}"
        is_authorized = gate.admit(route, f"{url} {body}")
        if is_authorized and (header := self._exchange.dialect.deadline_header):
            headers = {**(headers or {}), header: str(gate.deadline_ms)}

        try:
            return await self._exchange.call("fetch", url, method, headers, body)
        except Exception as error:
            gate.note_failure(route, error, is_authorized)
            raise

    def _handle_errors(self, status: int, *answer: Any) -> Any:
        """Notes the HTTP status, which the exceptions of ccxt do not have."""
        if (gate := self._present.get()) and gate.has_left and gate.status is None:
            gate.status = status
        return self._exchange.original("handle_errors")(status, *answer)

    def _timestamp(self) -> int:
        """Returns the timestamp to sign. It is dated back, so that the exchange's receive window ends with that of the authorisation."""
        now_ms: int = self._exchange.original("nonce")()
        gate = self._present.get()
        if gate is None or gate.has_left:
            return now_ms
        return min(now_ms, gate.deadline_ms - int(self._exchange.instance.options["recvWindow"]))
