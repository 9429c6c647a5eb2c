"""The state that a client shares with its leases, strategies and orders: connections, timeout and the cluster's feature level."""

from collections.abc import Sequence
from typing import Any, TypeAlias

from tenure import _clock, _failover
from tenure._errors import Refused
from tenure._limits import QUORUM_WAIT_MS, RESPONSE_AGE_MAX
from tenure._plan import Plan
from tenure._transport import Nodes
from tenure._waits import SharedWatches
from tenure.v1 import account_pb2, cluster_pb2, order_pb2

# Feature level from which a cluster takes OCO lists and the options of an order.
ORDER_OPTIONS_LEVEL = 6

# Feature level from which a lease has state.
STATE_LEVEL = 7

# Feature level from which a futures order can have `price_protect` and an expiry.
FUTURES_ORDERS_LEVEL = 7

# The fields of an order that `Session.require_fields` checks.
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
        self._seen_level = 0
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

    def require_order_options(self, parts: Sequence[str]) -> Plan[None]:
        """Refuses these parts of a request unless the cluster has their feature level.

        A node of 0.3.0 skips fields that it does not know, and would place another order. A level never falls.
        """
        if parts and not (yield from self._has_level(ORDER_OPTIONS_LEVEL)):
            raise _level_too_low(", ".join(parts), ORDER_OPTIONS_LEVEL, "0.4.0", "INVALID_ORDER")

    def require_state(self, part: str) -> Plan[None]:
        """Refuses a request or its part unless the cluster keeps state. A node of 0.4.0 would place an order without its state."""
        if not (yield from self._has_level(STATE_LEVEL)):
            raise _level_too_low(part, STATE_LEVEL, "0.5.0", "INVALID")

    def require_fields(self, order: order_pb2.NewOrder) -> Plan[None]:
        """Refuses an order with fields that need a higher feature level than the cluster has."""
        if order.state or order.state_files:
            yield from self.require_state("state")

        newest = _set_after(order, order_pb2.NewOrder.STATE_FILES_FIELD_NUMBER)
        if newest and not (yield from self._has_level(FUTURES_ORDERS_LEVEL)):
            raise _level_too_low(", ".join(newest), FUTURES_ORDERS_LEVEL, "0.5.0", "INVALID_ORDER")

        yield from self.require_order_options(_set_after(order, order_pb2.NewOrder.HOLD_MS_FIELD_NUMBER))

    def _has_level(self, level: int) -> Plan[bool]:
        if self._seen_level < level:
            request = cluster_pb2.StatusRequest(quorum_wait_ms=QUORUM_WAIT_MS)
            status: cluster_pb2.StatusResponse = yield from self.call("ClusterService.Status", request)
            self._seen_level = max(self._seen_level, status.node.level)
        return self._seen_level >= level


def _set_after(order: order_pb2.NewOrder, number: int) -> list[str]:
    """Returns the names of the set fields that were added after the one with this number."""
    return [field.name for field, _ in order.ListFields() if field.number > number]


def _level_too_low(part: str, level: int, version: str, reason: str) -> Refused:
    return Refused(
        f"{part}: needs feature level {level}, and nothing was executed; upgrade every node to {version} or later, then run `tenure upgrade finish`",
        reason,
    )
