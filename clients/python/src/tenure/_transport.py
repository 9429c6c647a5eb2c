"""The connections to the nodes. This is the only module with network I/O, and nothing in it blocks its caller or retries.

grpcio does the work in threads of its own, and a `Signal` reports the result. So one transport serves threads and event loops.
"""

import collections
import os
import queue
import threading
from collections.abc import Sequence
from typing import Any

import grpc
from google.protobuf.message import Message

from tenure import _limits, _methods
from tenure._errors import Closed, Error, OutcomeUnknown, classify
from tenure._plan import Signal
from tenure._settings import UNIX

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
    """The answer of one node to one request."""

    def __init__(self, call: Any, endpoint: str) -> None:
        self._call = call
        self._endpoint = endpoint
        self.arrived = arrived = Signal()
        call.add_done_callback(lambda _: arrived.set())

    def result(self) -> Message | Error:
        """Returns the response or the error. It must have arrived."""
        if self._call.code() is not grpc.StatusCode.OK:
            return classify(self._call, self._endpoint)
        response: Message = self._call.result()
        return response

    def cancel(self) -> None:
        self._call.cancel()


class Stream:
    """The messages of one node for one watch. A thread reads them ahead. The last item is always an error."""

    def __init__(self, call: Any, endpoint: str) -> None:
        self._call = call
        self._endpoint = endpoint
        self._items: collections.deque[Message | Error] = collections.deque()
        self.arrived = Signal()

        # The reader takes one credit for each message. A SimpleQueue is safe in `__del__`, which a semaphore is not.
        self._credits: queue.SimpleQueue[None] = queue.SimpleQueue()
        for _ in range(_limits.WATCH_BUFFER):
            self._credits.put(None)

        threading.Thread(target=self._read, name="tenure-watch", daemon=True).start()

    def take(self) -> Message | Error | None:
        """Returns the next item, if one has arrived."""
        self.arrived.is_set = False
        if not self._items:
            return None
        self._credits.put(None)
        return self._items.popleft()

    def cancel(self) -> None:
        self._call.cancel()
        self._credits.put(None)

    def _read(self) -> None:
        try:
            for message in self._call:
                self._items.append(message)
                self.arrived.set()
                self._credits.get()
        except grpc.RpcError:
            self._items.append(classify(self._call, self._endpoint))
        else:
            self._items.append(OutcomeUnknown(f"the node at {self._endpoint} has ended the watch"))
        self.arrived.set()


class Nodes:
    """One connection to each node, opened at its first use. Nodes are named by their index in `endpoints`."""

    def __init__(
        self, endpoints: Sequence[str], credentials: grpc.ChannelCredentials | None, metadata: tuple[tuple[str, str], ...] | None, *, keepalive: bool
    ) -> None:
        self.endpoints = endpoints
        # The node that is asked first: the one that answered last.
        self.first = 0

        self._credentials = credentials
        self._metadata = metadata
        self._options = _OPTIONS + _KEEPALIVE_OPTIONS if keepalive else _OPTIONS
        self._process = os.getpid()

        self._lock = threading.RLock()
        self._is_closed = False
        self._channels: dict[int, grpc.Channel] = {}
        self._stubs: dict[tuple[int, str], Any] = {}

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a fork of the one that owns the connections."""
        return os.getpid() != self._process

    def send(self, node: int, name: str, request: Message, timeout: float) -> Reply:
        self.require_owner()
        with self._lock:
            return Reply(self._stub(node, name).future(request, timeout=timeout, metadata=self._metadata), self.endpoints[node])

    def watch(self, node: int, name: str, request: Message) -> Stream:
        self.require_owner()
        with self._lock:
            return Stream(self._stub(node, name)(request, metadata=self._metadata), self.endpoints[node])

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            channels = list(self._channels.values())
            self._channels.clear()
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
            self._stubs[node, name] = make(method.path, method.request_type.SerializeToString, method.response_type.FromString)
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
