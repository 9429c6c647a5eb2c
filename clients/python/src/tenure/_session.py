"""The state that a client shares with its leases, strategies and orders: connections, timeout and whether the nodes are new enough."""

from typing import Any, TypeAlias

from tenure import _clock, _failover
from tenure._errors import Refused
from tenure._limits import RESPONSE_AGE_MAX
from tenure._plan import Plan
from tenure._transport import Nodes
from tenure._waits import SharedWatches
from tenure.v1 import account_pb2, cluster_pb2, order_pb2

# The feature level of the release before this one.
LEVEL_MIN = 8

# The fields of an order that an old node would skip.
NEWER_FIELDS = frozenset(field.name for field in order_pb2.NewOrder.DESCRIPTOR.fields if field.number > order_pb2.NewOrder.HOLD_MS_FIELD_NUMBER)

# A response whose `order` has every change up to the sequence number in its `header`.
OrderResponse: TypeAlias = order_pb2.GetOrderResponse | order_pb2.SubmitResponse | order_pb2.ReplaceResponse | order_pb2.CancelResponse

# The statuses in which an order awaits the exchange's answer.
_IN_FLIGHT = (order_pb2.ORDER_STATUS_SUBMITTING, order_pb2.ORDER_STATUS_PENDING_CANCEL)


class Session:
    """Leases and watches have connections of their own, so that no other call delays a renewal, and no slow reader a call."""

    def __init__(self, calls: Nodes, leases: Nodes, watches: Nodes, timeout: float) -> None:
        self.calls = calls
        self.leases = leases
        self.watches = watches
        self.shared_watches = SharedWatches(watches)
        self.timeout = timeout
        self._knows_nodes = False
        self._known_names: set[tuple[str, str, str]] = set()
        # The response to the last call and its time, if its order is in flight.
        self._last_response: tuple[OrderResponse, float] | None = None

    def call(self, name: str, request: Any, timeout: float | None = None) -> Plan[Any]:
        self._last_response = None
        return _failover.call(self.calls, name, request, timeout or self.timeout)

    def note_response(self, response: OrderResponse) -> None:
        """Keeps the response to a change of an order until the next call, which could change the order again."""
        if response.order.status in _IN_FLIGHT:
            self._last_response = (response, _clock.now())

    def fresh_response(self, order_id: int) -> OrderResponse | None:
        """Returns the response to the last call, if it has just arrived and shows this order in flight."""
        if (last := self._last_response) is None:
            return None

        response, arrived_at = last
        return response if response.order.order_id == order_id and _clock.now() - arrived_at <= RESPONSE_AGE_MAX else None

    def close(self) -> None:
        self.shared_watches.end()
        for nodes in (self.calls, self.leases, self.watches):
            nodes.close()

    def require_names(self, account: str, strategy: str, symbol: str) -> Plan[None]:
        """Refuses a filter with a name that the desk does not have. Each filter is checked once.

        A bot would take the empty result of a misspelled filter for "no orders". The cluster checks only filters of positions.
        """
        names = (account, strategy, symbol)
        if not any(names) or names in self._known_names:
            return

        try:
            yield from self.call("AccountService.Positions", account_pb2.PositionsRequest(account=account, strategy=strategy, symbol=symbol))
        except Refused as error:
            # Orders must stay readable without the right to read positions.
            if error.reason != "ACCESS_DENIED":
                raise
        self._known_names.add(names)

    def check_version(self) -> Plan[None]:
        """Refuses nodes that could skip a field of a request. A cluster has only neighbouring versions, so one answer is enough."""
        if self._knows_nodes:
            return

        status: cluster_pb2.StatusResponse = yield from self.call("ClusterService.Status", cluster_pb2.StatusRequest())
        if status.node.newest_level < LEVEL_MIN:
            raise Refused(f"the nodes run {status.node.version}, and nothing was executed; upgrade them first", "REFUSED")
        self._knows_nodes = True
