"""The connections to the nodes. This is the only module with network I/O, and nothing in it waits for a node or retries.

Other threads do the work, and a `Signal` reports the result. So one transport serves threads and event loops.
"""

import collections
import functools
import os
import queue
import threading
from collections.abc import Callable, Sequence
from typing import Any, TypeAlias, cast

import grpc
from google.protobuf.message import Message

from tenure import _limits, _methods
from tenure._errors import Closed, Error, NotExecuted, OutcomeUnknown, classify
from tenure._plan import Signal
from tenure._settings import UNIX

Receiver: TypeAlias = Callable[[Message | Error], None]

_OPTIONS = [
    # Otherwise all channels to a node share one connection.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.dns_min_time_between_resolutions_ms", _limits.RECONNECT_PAUSE_MAX_MS),
    # Despite its name, this is the timeout of a connection attempt.
    ("grpc.min_reconnect_backoff_ms", _limits.CONNECT_TIMEOUT_MS),
    ("grpc.initial_reconnect_backoff_ms", _limits.RECONNECT_PAUSE_MIN_MS),
    ("grpc.max_reconnect_backoff_ms", _limits.RECONNECT_PAUSE_MAX_MS),
    ("grpc.max_receive_message_length", -1),
    ("grpc.max_metadata_size", _limits.TRAILER_BYTES_MAX),
]
_KEEPALIVE_OPTIONS = [
    ("grpc.keepalive_time_ms", _limits.KEEPALIVE_MS),
    ("grpc.keepalive_timeout_ms", _limits.KEEPALIVE_MS),
    ("grpc.http2.ping_timeout_ms", _limits.KEEPALIVE_MS),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
]


class Reply:
    """The answer of one node to one request. `result` is set before `arrived`."""

    def __init__(self, endpoint: str) -> None:
        self._endpoint = endpoint
        self._future: Any = None
        self.arrived = Signal()
        self.result: Message | Error

    def follow(self, future: Any) -> None:
        """Takes the answer from a future when that is done."""
        self._future = future
        future.add_done_callback(self._take)

    def fetch(self, call: Callable[[], Message]) -> None:
        """Takes the answer from a blocking call. The caller sets `arrived`."""
        try:
            self.result = call()
        except grpc.RpcError as error:
            self.result = classify(cast(grpc.Call, error), self._endpoint)
        except ValueError as error:
            # The channel was closed first.
            self.result = NotExecuted(str(error))

    def cancel(self) -> None:
        """Gives the request up. A blocking call runs until its timeout; the node may execute the request either way."""
        if (future := self._future) is not None:
            future.cancel()

    def _take(self, future: Any) -> None:
        self.result = future.result() if future.code() is grpc.StatusCode.OK else classify(future, self._endpoint)
        self._future = None
        self.arrived.set()


class Courier:
    """A resident thread that makes one blocking call at a time, while its caller stays free to ask another node.

    For a future, grpcio starts a thread unless another one is pending. That would cost a lone order more than all of this package.
    """

    def __init__(self) -> None:
        self._is_busy = threading.Lock()
        self._jobs: queue.SimpleQueue[tuple[Reply, Callable[[], Message]] | None] = queue.SimpleQueue()
        # The thread has no reference to this object, so that it ends with a client that was dropped.
        threading.Thread(target=self._work, args=[self._jobs, self._is_busy], name="tenure-call", daemon=True).start()

    def accept(self, reply: Reply, call: Callable[[], Message]) -> bool:
        """Starts the call, or returns False if another one is running."""
        if not self._is_busy.acquire(blocking=False):
            return False
        self._jobs.put((reply, call))
        return True

    def __del__(self) -> None:
        self._jobs.put(None)

    @staticmethod
    def _work(jobs: "queue.SimpleQueue[tuple[Reply, Callable[[], Message]] | None]", is_busy: threading.Lock) -> None:
        for reply, call in iter(jobs.get, None):
            reply.fetch(call)
            is_busy.release()
            reply.arrived.set()


class Subscription:
    """A streaming call to one node. A thread passes its messages to `receive`. The last item is always an error."""

    def __init__(self, call: Any, endpoint: str, receive: Receiver) -> None:
        self._call = call
        self._endpoint = endpoint
        threading.Thread(target=self._read, args=[receive], name="tenure-watch", daemon=True).start()

    def cancel(self) -> None:
        self._call.cancel()

    def join(self, timeout: float) -> None:
        """Waits until gRPC has finished a canceled call."""
        finished = threading.Event()
        if self._call.add_callback(finished.set):
            finished.wait(timeout)

    def _read(self, receive: Receiver) -> None:
        try:
            for message in self._call:
                receive(message)
        except grpc.RpcError:
            receive(classify(self._call, self._endpoint))
        else:
            receive(OutcomeUnknown(f"the node at {self._endpoint} has ended the watch"))


class Stream:
    """The items of a subscription, read ahead for a consumer that takes them at its own pace."""

    def __init__(self, subscribe: Callable[[Receiver], Subscription]) -> None:
        self._items: collections.deque[Message | Error] = collections.deque()
        self.arrived = Signal()

        # The reader takes one credit for each message. A SimpleQueue is safe in `__del__`, which a semaphore is not.
        self._credits: queue.SimpleQueue[None] = queue.SimpleQueue()
        for _ in range(_limits.WATCH_BUFFER):
            self._credits.put(None)

        self._subscription = subscribe(self._receive)

    def take(self) -> Message | Error | None:
        """Returns the next item, if one has arrived."""
        self.arrived.is_set = False
        if not self._items:
            return None
        self._credits.put(None)
        return self._items.popleft()

    def cancel(self) -> None:
        self._subscription.cancel()
        self._credits.put(None)

    def _receive(self, item: Message | Error) -> None:
        self._items.append(item)
        self.arrived.set()
        if not isinstance(item, Error):
            self._credits.get()


class Nodes:
    """One connection to each node, opened at its first use. Nodes are named by their index in `endpoints`."""

    def __init__(
        self,
        endpoints: Sequence[str],
        credentials: grpc.ChannelCredentials | None,
        metadata: tuple[tuple[str, str], ...] | None,
        *,
        keepalive: bool = False,
        courier: bool = False,
    ) -> None:
        self.endpoints = endpoints
        # The node that is asked first: the one that answered last.
        self.first = 0

        self._credentials = credentials
        self._metadata = metadata
        self._options = _OPTIONS + _KEEPALIVE_OPTIONS if keepalive else _OPTIONS
        self._has_courier = courier
        self._process = os.getpid()

        self._lock = threading.RLock()
        self._is_closed = False
        self._courier: Courier | None = None
        self._channels: dict[int, grpc.Channel] = {}
        self._stubs: dict[tuple[int, str], Any] = {}

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a fork of the one that owns the connections."""
        return os.getpid() != self._process

    def send(self, node: int, name: str, request: Message, timeout: float) -> Reply:
        self.require_owner()
        reply = Reply(self.endpoints[node])
        # The caller may change the request once this returns.
        body = request.SerializeToString()

        with self._lock:
            stub = self._stub(node, name)
            if self._has_courier and self._courier is None:
                self._courier = Courier()
            if not (self._courier and self._courier.accept(reply, functools.partial(stub, body, timeout, self._metadata))):
                reply.follow(stub.future(body, timeout, self._metadata))
        return reply

    def subscribe(self, node: int, name: str, request: Message, receive: Receiver) -> Subscription:
        self.require_owner()
        with self._lock:
            call = self._stub(node, name)(request.SerializeToString(), metadata=self._metadata)
        return Subscription(call, self.endpoints[node], receive)

    def watch(self, node: int, name: str, request: Message) -> Stream:
        return Stream(functools.partial(self.subscribe, node, name, request))

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            channels = list(self._channels.values())
            self._channels.clear()
            self._courier = None
        for channel in channels:
            channel.close()

    def require_owner(self) -> None:
        if self.is_inherited:
            raise RuntimeError("a tenure client cannot be used after fork; start the process with `spawn`, and make a client there")

    def _stub(self, node: int, name: str) -> Any:
        if self._is_closed:
            raise Closed("the client is closed")

        if (node, name) not in self._stubs:
            method = _methods.method(name)
            channel = self._channel(node)
            make = channel.unary_stream if method.is_streaming else channel.unary_unary
            self._stubs[node, name] = make(method.path, response_deserializer=method.response_type.FromString)
        return self._stubs[node, name]

    def _channel(self, node: int) -> grpc.Channel:
        if node not in self._channels:
            endpoint = self.endpoints[node]
            if endpoint.startswith(UNIX):
                # The path is no valid authority of HTTP/2.
                channel = grpc.insecure_channel(endpoint, [*self._options, ("grpc.default_authority", "localhost")])
            elif self._credentials is None:
                channel = grpc.insecure_channel(f"dns:///{endpoint}", self._options)
            else:
                channel = grpc.secure_channel(f"dns:///{endpoint}", self._credentials, self._options)
            self._channels[node] = channel
        return self._channels[node]
