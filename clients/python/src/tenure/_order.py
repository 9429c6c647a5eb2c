"""New orders, and the wait until an order is closed."""

import contextlib
import copy
import os
import time
from collections.abc import Callable, Mapping
from typing import Any, Literal, TypedDict, TypeVar

from tenure import _clock
from tenure._arguments import require_text, require_type
from tenure._errors import Error, is_final
from tenure._lease import BaseLease
from tenure._limits import FIRST_READ_AFTER, HEDGE_AFTER, ORDER_READ_INTERVAL, PAGE_SIZE_MAX, RETRY_PAUSE
from tenure._plan import Plan, Wait, checked
from tenure._session import OrderResponse, Session
from tenure._state import entries
from tenure._values import (
    ORDER_TYPES,
    POSITION_SIDES,
    SELF_TRADE_PREVENTIONS,
    SIDES,
    TIMES_IN_FORCE,
    WORKING_TYPES,
    Amount,
    OrderType,
    OrderValue,
    PositionSide,
    SelfTradePrevention,
    Side,
    TimeInForce,
    WorkingType,
    amount_text,
)
from tenure.v1 import order_pb2

OrderT = TypeVar("OrderT", bound="BaseOrder")
Stage = Literal["open", "closed"]

_AMOUNTS = {"quantity", "price", "stop_price", "quote_quantity"}
_INTEGERS = {"trailing_delta_bps", "venue_strategy_id", "venue_strategy_type", "expires_at_ms"}
# The terms from which the type of an order follows.
TYPE_TERMS = {"price", "stop_price", "trailing_delta_bps"}
_ENUMS = {
    "type": ORDER_TYPES,
    "time_in_force": TIMES_IN_FORCE,
    "self_trade_prevention": SELF_TRADE_PREVENTIONS,
    "position_side": POSITION_SIDES,
    "working_type": WORKING_TYPES,
}


class Terms(TypedDict, total=False):
    """The optional terms of an order. `Strategy.buy` explains them."""

    key: str | None
    type: OrderType | None
    time_in_force: TimeInForce | None
    price: Amount | None
    stop_price: Amount | None
    reduce_only: bool
    quote_quantity: Amount | None
    trailing_delta_bps: int | None
    self_trade_prevention: SelfTradePrevention | None
    venue_strategy_id: int | None
    venue_strategy_type: int | None
    position_side: PositionSide | None
    working_type: WorkingType | None
    close_position: bool
    state: Mapping[str, Any] | None
    price_protect: bool
    expires_with_position: bool
    expires_at_ms: int | None


def order_key() -> str:
    """Returns a new idempotency key. It begins with a timestamp, so it never fills the cluster's key store."""
    return f"{time.time_ns() // 1_000_000}-{os.urandom(10).hex()}"


def new_order(side: Side, symbol: str, quantity: Amount | None, terms: Terms) -> order_pb2.NewOrder:
    """Returns an order without its strategy and its lease."""
    fields: dict[str, Any] = {} if quantity is None else {"quantity": amount_text("quantity", quantity)}
    for name, value in terms.items():
        if name not in Terms.__optional_keys__:
            raise TypeError(f"an order has no term {name}")
        if value is not None:
            fields[name] = _field_value(name, value)
        elif name in TYPE_TERMS and terms.get("type") is None:
            # A failed lookup of a price must not buy at the market.
            raise TypeError(f"{name} is None, which would change the type of the order; pass a value, omit {name}, or pass `type`")

    if "quantity" not in fields and "quote_quantity" not in fields and not fields.get("close_position"):
        raise TypeError("an order needs a quantity, a quote_quantity or close_position")
    if "key" not in fields:
        fields["key"] = order_key()
    if "type" not in fields:
        fields["type"] = ORDER_TYPES.number(_implied_type(fields))

    try:
        return order_pb2.NewOrder(side=SIDES.number(side), symbol=symbol, **fields)
    except TypeError:
        # The error of protobuf names no field. A check in advance would slow down every order.
        require_text("symbol", symbol)
        require_text("key", fields["key"])
        for name in _INTEGERS & fields.keys():
            require_type(name, fields[name], int, "an int")
        raise


def list_orders(session: Session, request: order_pb2.ListOrdersRequest, limit: int | None) -> Plan[list[order_pb2.Order]]:
    """Reads pages until there are `limit` orders, or no more. Refuses a misspelled filter that matches nothing."""
    orders: list[order_pb2.Order] = []
    while limit is None or len(orders) < limit:
        request.limit = PAGE_SIZE_MAX if limit is None else min(limit - len(orders), PAGE_SIZE_MAX)
        page: order_pb2.ListOrdersResponse = yield from session.call("OrderService.List", request)
        orders.extend(page.orders)

        if not page.next_before:
            break
        request.before = page.next_before

    if not orders:
        yield from session.require_names(request.account, request.strategy, request.symbol)
    return orders


def _field_value(name: str, value: Any) -> Any:
    if name in _AMOUNTS:
        return amount_text(name, value)
    if name == "state":
        return entries(value)
    return _ENUMS[name].number(value) if name in _ENUMS else value


def _implied_type(fields: dict[str, Any]) -> OrderType:
    if "stop_price" in fields or "trailing_delta_bps" in fields:
        return "STOP_LOSS_LIMIT" if "price" in fields else "STOP_LOSS"
    return "LIMIT" if "price" in fields else "MARKET"


class BaseOrder(OrderValue):
    def __init__(self, session: Session | None, message: order_pb2.Order, existing: bool = False) -> None:
        super().__init__(message, existing)
        self._optional_session = session

    @property
    def _session(self) -> Session:
        if self._optional_session is None:
            raise RuntimeError(f"order {self.order_id} was pickled and has no client; read it again with `Client.get_order`")
        return self._optional_session

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (None, self.message, self.existing)

    def __copy__(self: OrderT) -> OrderT:
        return type(self)(self._optional_session, self.message, self.existing)

    def __deepcopy__(self: OrderT, memo: object) -> OrderT:
        return type(self)(self._optional_session, copy.deepcopy(self.message), self.existing)

    def _wait(self: OrderT, timeout: float | None, until: Stage = "closed", lease: BaseLease | None = None) -> Plan[OrderT]:
        if until not in _STAGES:
            raise ValueError(f'until is {until!r}; it must be "open" or "closed"')

        waiting = self._wait_until(_STAGES[until], timeout)
        order = yield from (checked(waiting, lease._check_while_idle) if lease else waiting)
        if not _STAGES[until](order):
            raise TimeoutError(f"order {self.order_id} is not {until} after {timeout} s; its last known status is {order.status}")
        return order

    def _wait_until(self: OrderT, condition: Callable[[OrderValue], bool], timeout: float | None) -> Plan[OrderT]:
        """Returns the order once it meets the condition, or its last known state after the timeout."""
        deadline = _clock.deadline_after(timeout)
        order = self

        # Right after `buy` or `cancel`, a read would only repeat their response. If the watch fails, the read reports the cause.
        if response := self._session.fresh_response(self.order_id):
            with contextlib.suppress(Error):
                order = yield from self._follow(response, condition, min(deadline, _clock.now() + FIRST_READ_AFTER))
                if condition(order):
                    return order

        while True:
            until = min(deadline, _clock.now() + ORDER_READ_INTERVAL)
            request = order_pb2.GetOrderRequest(order_id=self.order_id)
            try:
                read: order_pb2.GetOrderResponse = yield from self._session.call("OrderService.Get", request, max(until - _clock.now(), HEDGE_AFTER))
                order = yield from self._follow(read, condition, until)
            except Error as error:
                if is_final(error):
                    raise

            if condition(order) or _clock.now() >= deadline:
                return order

    def _follow(self: OrderT, start: OrderResponse, condition: Callable[[OrderValue], bool], until: float) -> Plan[OrderT]:
        """Follows the order from a response until it meets the condition, the time is over, or it must be read again. Returns its last state."""
        order = type(self)(self._session, start.order, self.existing)
        if condition(order):
            return order

        follower = self._session.shared_watches.follow(start.order, start.header.serial, self._session.calls.first)
        if follower is None:
            return order

        watch = follower.watch
        try:
            while True:
                follower.changed.is_set = False
                order = type(self)(self._session, follower.order, self.existing)
                if condition(order) or _clock.now() >= until:
                    return order
                if watch.has_ended:
                    break
                yield Wait(until, [follower.changed])
        finally:
            watch.remove(follower)

        if watch.error:
            if is_final(watch.error):
                raise watch.error
            # A node that ends every stream at once must not cause a busy loop.
            yield Wait(min(until, watch.opened_at + RETRY_PAUSE))
        return order


def _is_settled(order: OrderValue) -> bool:
    return order.is_closed and "fills_pending" not in order.flags


def _is_answered(order: OrderValue) -> bool:
    return order.status in ("OPEN", "PARTIALLY_FILLED") or _is_settled(order)


_STAGES: dict[Stage, Callable[[OrderValue], bool]] = {"open": _is_answered, "closed": _is_settled}
