"""The watch that all calls of `Order.wait` share, one for each account and strategy.

A watch costs two threads and a quorum round, and carries the changes of all orders of its strategy. With one for each wait, the work would
grow with the square of the orders in flight. A watch that breaks is not resumed: its waits read their orders again, and open the next one.
"""

import os
import sys
import threading
import weakref

from google.protobuf.message import Message

from tenure import _clock
from tenure._errors import Error
from tenure._limits import IDLE_MESSAGES_MAX, RECENT_ORDERS_MAX, WATCH_END_TIMEOUT
from tenure._plan import Signal
from tenure._transport import Nodes
from tenure.v1 import order_pb2


class Follower:
    """The newest state of an order, for one wait. `changed` is set when that changes, and when the watch ends."""

    def __init__(self, watch: "SharedWatch", order: order_pb2.Order) -> None:
        self.watch = watch
        self.order = order
        self.changed = Signal()

    def show(self, order: order_pb2.Order) -> None:
        # The watch can lag behind the response from which the wait has started.
        if order.serial > self.order.serial:
            self.order = order
            self.changed.set()


class SharedWatch:
    """One stream at one node. Its thread passes each change to the followers of that order, and wakes no others."""

    def __init__(self, nodes: Nodes, node: int, request: order_pb2.WatchOrdersRequest, lock: "threading.RLock") -> None:
        self.node = node
        self.opened_at = _clock.now()
        self.has_ended = False
        # The cause, if the stream has broken.
        self.error: Error | None = None

        self._lock = lock
        self._followers: dict[int, list[Follower]] = {}
        self._idle_messages = 0
        # The last change of every order that has changed after this sequence number, the oldest first. A fill can come before its wait.
        self._complete_after = request.after_serial
        self._recent: dict[int, order_pb2.Order] = {}

        self.subscription = nodes.subscribe(node, "OrderService.Watch", request, self._receive)

    def add(self, order: order_pb2.Order, after: int) -> Follower | None:
        """Follows an order that has every change up to a sequence number. Returns None if the watch may lack a later one."""
        with self._lock:
            if after < self._complete_after:
                return None

            follower = Follower(self, order)
            follower.show(self._recent.get(order.order_id, order))
            self._followers.setdefault(order.order_id, []).append(follower)
            self._idle_messages = 0
            return follower

    def remove(self, follower: Follower) -> None:
        order_id = follower.order.order_id
        with self._lock:
            self._followers[order_id].remove(follower)
            if not self._followers[order_id]:
                del self._followers[order_id]

    def end(self) -> None:
        with self._lock:
            self.has_ended = True
            self.subscription.cancel()
            for followers in list(self._followers.values()):
                for follower in followers:
                    follower.changed.set()

    def _receive(self, item: Message | Error) -> None:
        with self._lock:
            if self.has_ended:
                return

            if isinstance(item, Error):
                self.error = item
                self.end()
                return

            assert isinstance(item, order_pb2.WatchOrdersResponse)
            if item.HasField("order"):
                self._remember(item.order)
                for follower in self._followers.get(item.order.order_id, ()):
                    follower.show(item.order)

            if not self._followers:
                self._idle_messages += 1
                if self._idle_messages >= IDLE_MESSAGES_MAX:
                    self.end()

    def _remember(self, order: order_pb2.Order) -> None:
        self._recent.pop(order.order_id, None)
        self._recent[order.order_id] = order

        if len(self._recent) > RECENT_ORDERS_MAX:
            forgotten = self._recent.pop(next(iter(self._recent)))
            self._complete_after = max(self._complete_after, forgotten.serial)


class SharedWatches:
    """The shared watches of one client. They have no reference to this object, so they end with a client that was dropped."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # The garbage collector can end a wait in a thread that has the lock.
        self._lock = threading.RLock()
        self._watches: dict[tuple[str, str], SharedWatch] = {}
        _of_all_clients[id(self)] = self

    def follow(self, order: order_pb2.Order, after: int, node: int) -> Follower | None:
        """Adds an order to the watch of its strategy, as `SharedWatch.add` does. `node` has answered last, so the watch moves there."""
        self._nodes.require_owner()
        with self._lock:
            watch = self._watches.get((order.account, order.strategy))
            if watch and watch.node != node:
                watch.end()

            if watch is None or watch.has_ended:
                request = order_pb2.WatchOrdersRequest(account=order.account, strategy=order.strategy, after_serial=after, progress=True)
                watch = SharedWatch(self._nodes, node, request, self._lock)
                self._watches[order.account, order.strategy] = watch
            return watch.add(order, after)

    def end(self) -> list[SharedWatch]:
        """Ends all watches, and returns them."""
        if self._nodes.is_inherited:
            return []

        watches = list(self._watches.values())
        for watch in watches:
            watch.end()
        return watches

    def __del__(self) -> None:
        # At its exit, Python can stop a stream's thread while that has the lock.
        if not sys.is_finalizing():
            self.end()


# The key is `id`: unlike a `WeakSet`, this can be copied while it changes.
_of_all_clients: "weakref.WeakValueDictionary[int, SharedWatches]" = weakref.WeakValueDictionary()


def _end_before_fork() -> None:
    """gRPC does not prepare for a fork while a stream is open, and is then unusable in the child."""
    for reference in _of_all_clients.valuerefs():
        if watches := reference():
            for watch in watches.end():
                watch.subscription.join(WATCH_END_TIMEOUT)


if sys.platform != "win32":
    os.register_at_fork(before=_end_before_fork)
