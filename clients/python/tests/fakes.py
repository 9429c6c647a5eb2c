"""Nodes that answer by a script, on a clock that jumps to the next event. The plans under test are the real ones."""

import copy
import heapq
import itertools
import math
from dataclasses import dataclass

from tenure import Denial, NotExecuted, OutcomeUnknown, Refused
from tenure._errors import Closed
from tenure._plan import Signal, Wait
from tenure._session import Session
from tenure.v1 import access_pb2, cluster_pb2

# An answer that never comes.
SILENCE = object()

LATENCY = 0.01
TIMEOUT = 12

UNREACHABLE = NotExecuted("no node is reachable")
BROKEN = OutcomeUnknown("connection reset")
NO_QUORUM = NotExecuted("no leader", "NO_QUORUM")

PROBES = {"ClusterService.Status", "AccessService.WhoAmI"}


def denied(reason):
    return Refused(reason.lower(), reason, [Denial(reason, reason.lower())])


def healthy(answer, newest_level=9):
    """Returns a node that passes the probes. It answers other requests with `answer`, or with the items of a list in turn."""

    def node(name, request):
        if name == "ClusterService.Status":
            return cluster_pb2.StatusResponse(proven_term=1, node=cluster_pb2.NodeStatus(newest_level=newest_level))
        if name == "AccessService.WhoAmI":
            return access_pb2.WhoAmIResponse()
        if isinstance(answer, list):
            return answer.pop(0) if len(answer) > 1 else answer[0]
        return answer(name, request) if callable(answer) else answer

    return node


def cut_off(name, request):
    return cluster_pb2.StatusResponse() if name == "ClusterService.Status" else healthy(NO_QUORUM)(name, request)


def frozen(name, request):
    return SILENCE


def down(name, request):
    return UNREACHABLE


@dataclass
class Sent:
    at: float
    node: int
    name: str
    request: object
    is_canceled: bool = False
    receive: object = None

    def __post_init__(self):
        self.arrived = Signal()
        self.items = []

    def deliver(self, item):
        if self.receive:
            self.receive(copy.copy(item))
        self.items.append(copy.copy(item))
        self.arrived.set()

    @property
    def result(self):
        return self.items[0]

    def take(self):
        self.arrived.is_set = False
        return self.items.pop(0) if self.items else None

    def cancel(self):
        self.is_canceled = True

    def join(self, timeout):
        assert self.is_canceled


class Cluster:
    """Stands in for `Nodes`, for the clock, and for `run`. `nodes` has a function for each node."""

    endpoints = ("one:1", "two:1", "three:1")
    is_inherited = False
    is_closed = False

    def __init__(self):
        self.now = 0.0
        self.first = 0
        self.nodes = []
        self.sent = []
        self.wakeups = 0
        self.session = Session(self, self, self, TIMEOUT)
        self._events = []
        self._numbers = itertools.count()

    def copies(self, name=None):
        """Returns the requests that are no probes, or those of one method."""
        return [sent for sent in self.sent if sent.name not in PROBES and name in (None, sent.name)]

    def at(self, time, action):
        heapq.heappush(self._events, (time, next(self._numbers), action))

    def run(self, plan):
        return self.run_together([plan])[0]

    def run_together(self, plans):
        """Runs plans as threads would, and returns their results. Counts in `wakeups` how often one of them goes on."""
        waits = dict.fromkeys(range(len(plans)), Wait(0))
        results = {}
        while waits:
            ready = [index for index, wait in waits.items() if self.now >= wait.until or any(signal.is_set for signal in wait.signals)]
            if not ready:
                self._advance(min(wait.until for wait in waits.values()))

            for index in ready:
                self.wakeups += 1
                assert self.wakeups < 100_000, "busy loop"
                try:
                    waits[index] = next(plans[index])
                except StopIteration as end:
                    results[index] = end.value
                    del waits[index]
        return [results[index] for index in range(len(plans))]

    def require_owner(self):
        pass

    def send(self, node, name, request, timeout):
        sent, answer = self._record(node, name, request)
        if answer is SILENCE:
            self.at(self.now + timeout, lambda: sent.deliver(OutcomeUnknown("deadline exceeded")))
        else:
            self.at(self.now + LATENCY, lambda: sent.deliver(answer))
        return sent

    def watch(self, node, name, request):
        """Takes the answer as a tuple of items. A stream that does not end with an error stays open."""
        sent, items = self._record(node, name, request)
        for item in () if items is SILENCE else items if isinstance(items, tuple) else (items,):
            self.at(self.now + LATENCY, lambda item=item: sent.deliver(item))
        return sent

    def subscribe(self, node, name, request, receive):
        sent = self.watch(node, name, request)
        sent.receive = receive
        return sent

    def _record(self, node, name, request):
        if self.is_closed:
            raise Closed("the client is closed")
        self.sent.append(Sent(self.now, node, name, copy.deepcopy(request)))
        return self.sent[-1], self.nodes[node](name, request)

    def _advance(self, until):
        if self._events and self._events[0][0] <= until:
            time, _, action = heapq.heappop(self._events)
            self.now = max(self.now, time)
            action()
        else:
            assert until < math.inf, "the plan waits for ever"
            self.now = until
