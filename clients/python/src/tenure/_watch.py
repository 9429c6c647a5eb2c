"""Watches of orders and leases that resume at another node when theirs fails. Only a refusal of the request ends one."""

import logging
import math
import sys
from collections.abc import Callable
from typing import Any, Generic, Protocol, TypeVar

from google.protobuf.message import Message

from tenure import _clock
from tenure._errors import Closed, Error, NotExecuted, is_final
from tenure._limits import RETRY_PAUSE, WATCH_SILENCE_MAX
from tenure._plan import Plan, Wait
from tenure._transport import Nodes, Stream
from tenure._values import LeaseState
from tenure.v1 import lease_pb2, order_pb2

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)

_log = logging.getLogger("tenure")


class Cursor(Protocol[T_co]):
    """The position of a watch. It outlasts the streams, and drops the messages that a new stream repeats."""

    method: str
    resume_after: int

    def request(self) -> Message:
        """Returns the request that opens a stream at this position."""

    def advance(self, response: Any) -> T_co | None:
        """Moves past a message, and returns its change if that is new."""

    def proves_progress(self, response: Any) -> bool:
        """Returns whether the stream of this message may be replaced when it becomes silent."""


class OrderCursor(Generic[T]):
    method = "OrderService.Watch"

    def __init__(self, account: str, strategy: str, after: int, convert: Callable[[order_pb2.Order], T], include_owned: bool = False) -> None:
        self._account = account
        self._strategy = strategy
        self._include_owned = include_owned
        self._convert = convert
        # To a node, 0 means "from now on", which would leave a gap at each reopening. The first command is never an order.
        self.resume_after = max(after, 1)
        # The changes after `resume_after` that were returned: orders that changed together share a serial.
        self._returned: set[tuple[int, int]] = set()

    def request(self) -> Message:
        return order_pb2.WatchOrdersRequest(
            account=self._account, strategy=self._strategy, after_serial=self.resume_after, progress=True, include_owned=self._include_owned
        )

    def advance(self, response: order_pb2.WatchOrdersResponse) -> T | None:
        change = (response.order.serial, response.order.order_id)
        is_new = response.HasField("order") and change not in self._returned
        self._returned.add(change)

        if response.resume_after > self.resume_after:
            self.resume_after = response.resume_after
            self._returned = {(serial, order_id) for serial, order_id in self._returned if serial > self.resume_after}
        return self._convert(response.order) if is_new else None

    def proves_progress(self, response: order_pb2.WatchOrdersResponse) -> bool:
        # A message of progress has no order.
        return not response.HasField("order")


class LeaseCursor:
    method = "LeaseService.Watch"
    resume_after = 0

    def __init__(self, name: str) -> None:
        self._name = name
        self._returned: tuple[str | None, int | None] | None = None

    def request(self) -> Message:
        return lease_pb2.WatchRequest(name=self._name, progress=True)

    def advance(self, response: lease_pb2.WatchResponse) -> LeaseState | None:
        lease = LeaseState._of(response.lease)
        if (lease.holder, lease.token) == self._returned:
            return None
        self._returned = (lease.holder, lease.token)
        return lease

    def proves_progress(self, response: lease_pb2.WatchResponse) -> bool:
        # A new stream begins with the present state, so it is harmless.
        return True


class BaseWatch(Generic[T]):
    """A stream that is opened again at the next node whenever it breaks."""

    def __init__(self, nodes: Nodes, cursor: Cursor[T], first_node: int) -> None:
        self._nodes = nodes
        self._node = first_node
        self._cursor = cursor
        self._stream: Stream | None = None
        self._is_closed = False

        self._open_at = _clock.now()
        self._heard_at = self._open_at
        self._silence_max = math.inf
        self._breaks = 0
        self._open(self._open_at)

    @property
    def resume_after(self) -> int:
        """For a watch of orders: the `after` with which another watch misses nothing. It can repeat the last changes."""
        return self._cursor.resume_after

    def close(self) -> None:
        """Ends the watch. An iteration in another thread or task ends too."""
        self._is_closed = True
        if (stream := self._stream) and not self._nodes.is_inherited:
            stream.cancel()

    def __del__(self) -> None:
        # At its exit, Python can stop the stream's thread while that has the lock that `cancel` needs.
        if not sys.is_finalizing():
            self.close()

    def _next_change(self) -> Plan[T]:
        change = yield from self._next(None)
        assert change is not None, "a wait without a timeout ends only with a change"
        return change

    def _next(self, timeout: float | None) -> Plan[T | None]:
        """Returns the next change, or None after the timeout. It never waits after it has taken a change, so cancellation loses none."""
        self._nodes.require_owner()
        deadline = _clock.deadline_after(timeout)
        while True:
            now = _clock.now()
            if self._is_closed:
                # Another thread may have closed the watch while this one opened a stream.
                self.close()
                raise Closed("the watch is closed")

            if self._stream is None and now >= self._open_at:
                self._open(now)

            stream = self._stream
            item = stream.take() if stream else None
            if isinstance(item, Error):
                self._drop_stream(item)
            elif item is not None:
                if (change := self._receive(item, now)) is not None:
                    return change
            elif stream and now >= self._heard_at + self._silence_max:
                self._drop_stream(NotExecuted(f"no message for {WATCH_SILENCE_MAX:g} s"))
            elif now >= deadline:
                return None
            elif stream:
                yield Wait(min(deadline, self._heard_at + self._silence_max), [stream.arrived])
            else:
                yield Wait(min(deadline, self._open_at))

    def _open(self, now: float) -> None:
        self._stream = self._nodes.watch(self._node, self._cursor.method, self._cursor.request())
        self._silence_max = math.inf
        # Nodes that end every stream at once must not cause a busy loop.
        self._open_at = now + RETRY_PAUSE

    def _receive(self, response: Message, now: float) -> T | None:
        self._heard_at = now
        self._breaks = 0
        if self._cursor.proves_progress(response):
            self._silence_max = WATCH_SILENCE_MAX
        return self._cursor.advance(response)

    def _drop_stream(self, error: Error) -> None:
        if self._stream:
            self._stream.cancel()
        self._stream = None
        if is_final(error):
            raise error

        self._node = (self._node + 1) % len(self._nodes.endpoints)
        self._breaks += 1
        if self._breaks == len(self._nodes.endpoints) + 1:
            _log.warning("no node accepts a watch; retrying: %s", error)
