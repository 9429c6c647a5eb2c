"""Places and cancels the orders of one strategy on one account, under a lease. An order keeps one key through all its retries."""

import os
from collections.abc import Iterable
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Generic, Literal, get_args

from tenure import _clock
from tenure._arguments import require_text, require_type
from tenure._errors import Denial, Error, LeaseLost, OutcomeUnknown, Refused, refusal
from tenure._lease import BaseLease
from tenure._limits import FAILOVER_HOLD, HOLD_PAUSE_MAX, HOLD_PAUSE_MIN
from tenure._order import TYPE_TERMS, OrderT, Terms, list_orders, new_order
from tenure._plan import Plan, Wait
from tenure._session import NEWER_FIELDS, Session
from tenure._values import (
    CANCEL_OUTCOMES,
    POSITION_SIDES,
    STATUSES,
    UNKNOWN_CAUSES,
    Amount,
    Fill,
    OpenStatus,
    OrderValue,
    Position,
    PositionSide,
    PositionView,
    Side,
    amount_text,
)
from tenure.v1 import account_pb2, config_pb2, lease_pb2, order_pb2

if TYPE_CHECKING:
    from typing_extensions import Unpack

# The reasons for which the cluster holds an order.
TEMPORARY_REASONS = {"KILLED", "MODE", "BREAKER_OPEN", "UNRECONCILED", "NODES_DIFFER"}


class BaseStrategy(Generic[OrderT]):
    _order_type: type[OrderT]

    def __init__(
        self, session: Session, lease: BaseLease | str | None, token: int | None, name: str, account: str, trader: str | None, algorithm: str | None
    ) -> None:
        self.name = name
        self.account = account
        self._session = session
        self._lease = lease if isinstance(lease, BaseLease) else None

        lease_name = lease.name if isinstance(lease, BaseLease) else lease or os.environ.get("TENURE_LEASE")
        if token is None and os.environ.get("TENURE_FENCING_TOKEN", "").isdecimal():
            token = int(os.environ["TENURE_FENCING_TOKEN"])
        if not lease_name or token is None:
            raise ValueError("a strategy needs a lease: use `Lease.strategy`, pass `lease` and `token`, or run under `tenure lease exec`")

        trader = trader or os.environ.get("TENURE_TRADER") or os.environ.get("USER")
        if not trader:
            raise ValueError("a strategy needs the responsible person: pass `trader`, or set TENURE_TRADER")

        # The fields that all orders of the strategy share.
        self._origin = order_pb2.NewOrder(account=account, strategy=name, algorithm=algorithm or name, trader=trader, lease=lease_name, token=token)

    def __repr__(self) -> str:
        return f"<Strategy {self.name}: account {self.account}, lease {self._origin.lease}, token {self._origin.token}>"

    def _buy(self, symbol: str, quantity: Amount | None = None, *, hold: float = 0, **terms: "Unpack[Terms]") -> Plan[OrderT]:
        """Buys on a gateway account. Returns once the order is authorised; `Order.wait` waits for the exchange.

        The order is placed at most once, also through a failover. After one it waits up to 5 s for the reconciliation. Amounts are
        `Decimal`, `str` or `int`; a float raises `TypeError`.

        Args:
            hold: Seconds to wait while a kill switch, a mode, a circuit breaker or a reconciliation stops the order. At most 3600.
            key: The idempotency key. Default: a new `order_key()`. The same key returns the same order, with `existing` set.
            price: Makes it a LIMIT order. Without a price it is a MARKET order. None raises `TypeError` unless `type` is given.
            stop_price, trailing_delta_bps: Make it a STOP_LOSS order, or with a price a STOP_LOSS_LIMIT order.
                On futures, a trailing stop with an activation price has that as `stop_price`, and type="TAKE_PROFIT".
            type: Any other type, such as "LIMIT_MAKER".
            time_in_force: "GTC" (the default), "IOC" or "FOK".
            reduce_only: Refuses the order unless it reduces the strategy's position.
            quote_quantity: The amount that a market buy spends, in place of `quantity`.
            self_trade_prevention, venue_strategy_id, venue_strategy_type: Passed on to the exchange.
            position_side: "LONG" or "SHORT", on a futures account in hedge mode.
            working_type: "MARK_PRICE" lets the mark price trigger a stop on futures.
            close_position: Lets a stop on futures close the whole position, in place of `quantity`.
            price_protect: Keeps a stop on futures from triggering while the last price and the mark price are far apart.
            expires_with_position: Lets a stop on futures expire when its position is closed (GTE_GTC).
            expires_at_ms: Lets an order on futures expire then (GTD). Milliseconds since 1970: whole seconds, more than 600 s ahead.
            state: Values for `Lease.state`. They are set once, when the order is authorised; the exchange can still reject it.

        Raises:
            LeaseLost: Stop trading.
            Refused: See `reason` and `retry_after`.
            NotExecuted, OutcomeUnknown: No node decided within the client's timeout. Retry with `key=error.key`.
        """
        return self._submit("BUY", symbol, quantity, hold, terms)

    def _sell(self, symbol: str, quantity: Amount | None = None, *, hold: float = 0, **terms: "Unpack[Terms]") -> Plan[OrderT]:
        """Sells on a gateway account. Arguments and errors are those of `buy`."""
        return self._submit("SELL", symbol, quantity, hold, terms)

    def _oco(self, side: Side, symbol: str, quantity: Amount, *, stop: Terms, target: Terms, hold: float = 0) -> Plan[tuple[OrderT, OrderT]]:
        """Places two orders of which one cancels the other, on a gateway account. Returns the stop and the target.

        Both take the terms of `buy`: `oco("SELL", "BTCUSDT", "0.01", stop={"stop_price": 58000}, target={"price": 63000})`. The
        target is a LIMIT_MAKER order unless it has a `type`. Its key is that of the stop with `-target`, unless it has a `key`.
        """
        if shared := target.keys() - order_pb2.OcoTarget.DESCRIPTOR.fields_by_name.keys():
            raise TypeError(f"the target of an OCO list has no term {', '.join(sorted(shared))} of its own")

        request = order_pb2.OcoRequest(stop=new_order(side, symbol, quantity, stop))
        leg = new_order(side, symbol, quantity, {"key": f"{request.stop.key}-target", "type": "LIMIT_MAKER", **target})
        for field, value in leg.ListFields():
            if field.name in request.target.DESCRIPTOR.fields_by_name:
                setattr(request.target, field.name, value)

        response: order_pb2.OcoResponse = yield from self._place("OrderService.SubmitOco", request, request.stop, stop, hold)
        return self._order(response.stop, response.existing), self._order(response.target, response.existing)

    def _replace(self, order: OrderValue | int, quantity: Amount | None = None, **terms: "Unpack[Terms]") -> Plan[OrderT]:
        """Cancels an order, and places one of the same side and position with the terms of `buy`.

        Both are authorised or neither, but the exchange can reject the new order after it has canceled the old one: check the result
        with `wait(until="open")`. `order` can be an id. No other term is taken from the old order, so a MARKET order needs
        `type="MARKET"`. It waits until the exchange has the old order, and returns the new one.
        """
        if terms.get("type") is None and TYPE_TERMS.isdisjoint(terms):
            raise TypeError('replace does not keep the old price; pass `price`, or type="MARKET"')

        if not isinstance(order, OrderValue):
            read: order_pb2.GetOrderResponse = yield from self._session.call("OrderService.Get", order_pb2.GetOrderRequest(order_id=_id_of(order)))
            order = self._order(read.order)

        if order.position_side != "BOTH":
            terms.setdefault("position_side", order.position_side)

        request = order_pb2.ReplaceRequest(order_id=order.order_id, order=new_order(order.side, order.symbol, quantity, terms))
        try:
            response: order_pb2.ReplaceResponse = yield from self._place("OrderService.Replace", request, request.order, terms, 0)
        except Refused as error:
            if error.reason != "ORDER_STATE":
                raise

            # The cluster replaces no order that is still on its way to the exchange, as it is right after `buy`.
            yield from self._order(order.message)._wait_until(lambda old: old.status != "SUBMITTING", self._session.timeout)
            request.request_id = b""
            response = yield from self._place("OrderService.Replace", request, request.order, terms, 0)

        self._session.note_response(response)
        return self._order(response.order, response.existing)

    def _amend(self, order: OrderValue | int, *, quantity: Amount | None = None, price: Amount | None = None) -> Plan[OrderT]:
        """Changes the total quantity or the price of a limit order on futures. Returns the order once the exchange has applied it.

        It goes to one node only, because a late copy could undo a later amendment.

        Raises:
            Refused: A limit or the exchange has refused it.
            OutcomeUnknown: The exchange has not answered. `Order.amendment` shows the outcome when the leader has found it.
        """
        if quantity is None and price is None:
            raise TypeError("an amendment needs a quantity or a price")

        request = order_pb2.AmendRequest(
            order_id=_id_of(order),
            quantity=amount_text("quantity", quantity),
            price=amount_text("price", price),
            lease=self._origin.lease,
            token=self._origin.token,
        )
        response: order_pb2.AmendResponse = yield from self._call_under_lease("OrderService.Amend", request)

        if response.amendment.state == order_pb2.AMENDMENT_STATE_APPLIED:
            return self._order(response.order)
        if response.amendment.state == order_pb2.AMENDMENT_STATE_NOT_APPLIED:
            raise Refused(f"order {request.order_id} was not amended: {response.amendment.reason}", "REFUSED")
        raise OutcomeUnknown(f"it is not known yet whether the exchange has amended order {request.order_id}", "OUTCOME_UNKNOWN")

    def _cancel(self, order: OrderValue | int) -> Plan[OrderT]:
        """Cancels an order, or the one with this id. It can still be filled until `wait` shows it closed.

        Raises `Refused` with the reason ORDER_STATE if it is closed already. On a direct account, sign the cancel with `timestamp_ms`
        and `window_ms` of the result.
        """
        request = order_pb2.CancelRequest(order_id=_id_of(order), lease=self._origin.lease, token=self._origin.token)
        response: order_pb2.CancelResponse = yield from self._call_under_lease("OrderService.Cancel", request)

        if response.HasField("timestamp_ms"):
            response.order.timestamp_ms = response.timestamp_ms
            response.order.window_ms = response.window_ms

        self._session.note_response(response)
        return self._order(response.order)

    def _authorize(self, side: Side, symbol: str, quantity: Amount | None = None, *, hold: float = 0, **terms: "Unpack[Terms]") -> Plan[OrderT]:
        """Has an order of a direct account authorised. Arguments and errors are those of `buy`.

        Send it to the exchange once, signed with its `client_order_id`, `timestamp_ms` and `window_ms`, and `report` the answer. Do
        not send it if `existing` is set: the earlier caller may have sent it.
        """
        request = order_pb2.AuthorizeRequest(order=new_order(side, symbol, quantity, terms))
        response: order_pb2.AuthorizeResponse = yield from self._place("OrderService.Authorize", request, request.order, terms, hold)
        return self._order(response.order, response.existing)

    def _report(
        self,
        order: OrderValue | int,
        *,
        acknowledged: bool = False,
        venue_order_id: str | None = None,
        cumulative_quantity: Amount | None = None,
        fills: Iterable[Fill] = (),
        ended: Literal["FILLED", "CANCELED", "EXPIRED", "REJECTED"] | None = None,
        code: str = "",
        reason: str = "",
        unknown: Literal["TIMEOUT", "RESET", "SERVER_ERROR", "SENDER_LOST", "NOT_UNDERSTOOD"] | None = None,
        not_sent: bool = False,
        unreachable: bool = False,
        cancel: Literal["DONE", "REFUSED", "UNKNOWN"] | None = None,
        position_side: PositionSide | None = None,
        venue_stop_id: str | None = None,
        trigger_failed: bool = False,
    ) -> Plan[OrderT]:
        """Reports the exchange's answer about an order of a direct account, also after the lease is lost. Returns the order.

        The comments of `OrderReport` in order.proto explain the arguments.
        """
        report = order_pb2.OrderReport(
            order_id=_id_of(order),
            acknowledged=acknowledged,
            venue_order_id=venue_order_id,
            cumulative_quantity=amount_text("cumulative_quantity", cumulative_quantity),
            fills=[fill._message() for fill in fills],
            ended=STATUSES.number(ended),
            code=code,
            reason=reason,
            unknown=UNKNOWN_CAUSES.number(unknown),
            not_sent=not_sent or unreachable,
            unreachable=unreachable,
            cancel=CANCEL_OUTCOMES.number(cancel),
            position_side=POSITION_SIDES.number(position_side),
            venue_stop_id=venue_stop_id,
            trigger_failed=trigger_failed,
        )
        response: order_pb2.ReportResponse = yield from self._session.call("OrderService.Report", order_pb2.ReportRequest(reports=[report]))

        [result] = response.results
        if result.denials:
            raise _refusal_of(result.denials)
        return self._order(result.order)

    def _get_order(self, key: str) -> Plan[OrderT | None]:
        """Returns the strategy's order with this key, or None. After `OutcomeUnknown`, None does not prove that it never arrives."""
        require_type("key", key, str, "a str (`Client.get_order` takes an id)")
        request = order_pb2.GetOrderRequest(key=order_pb2.StrategyKey(strategy=self.name, key=key))
        try:
            response: order_pb2.GetOrderResponse = yield from self._session.call("OrderService.Get", request)
        except Refused as error:
            if error.reason == "UNKNOWN_ORDER":
                return None
            raise
        return self._order(response.order)

    def _open_orders(self, symbol: str = "") -> Plan[list[OrderT]]:
        """Returns the orders that can still be filled, the newest first. Those of earlier holders and unknown ones are included.

        A symbol, strategy or account that the desk does not have raises `Refused` with the reason UNKNOWN_NAME.
        """
        statuses = [STATUSES.number(status) for status in get_args(OpenStatus)]
        request = order_pb2.ListOrdersRequest(account=self.account, strategy=self.name, symbol=symbol, statuses=statuses)
        messages = yield from list_orders(self._session, request, None)
        return [self._order(message) for message in messages]

    def _unsettled_orders(self) -> Plan[list[OrderT]]:
        """Returns the open orders, and the closed ones that are unresolved, the oldest first."""
        request = order_pb2.ListOrdersRequest(account=self.account, strategy=self.name, unresolved=True)
        unresolved = yield from list_orders(self._session, request, None)
        open_orders = yield from self._open_orders()

        by_id = {order.order_id: order for order in [*map(self._order, unresolved), *open_orders]}
        return [by_id[order_id] for order_id in sorted(by_id)]

    def _account_in_desk(self) -> Plan[tuple[config_pb2.Account, config_pb2.Venue]]:
        """Returns the settings of the account and of its venue."""
        shown: config_pb2.ShowResponse = yield from self._session.call("ConfigService.Show", config_pb2.ShowRequest())
        account = next((it for it in shown.configuration.accounts if it.id == self.account), None)
        if account is None:
            raise Refused(f"the desk has no account {self.account}", "UNKNOWN_NAME")
        return account, next(it for it in shown.configuration.venues if it.id == account.venue)

    def _position(self, symbol: str, position_side: PositionSide = "BOTH") -> Plan[Position]:
        """Returns the strategy's position. It is zero in a symbol that the strategy has never traded.

        In hedge mode, pass "LONG" or "SHORT": without a side it raises `ValueError` while one of them is open.
        """
        require_text("symbol", symbol)
        if not symbol:
            raise ValueError("symbol is empty; `Client.positions` returns the positions in all symbols")

        request = account_pb2.PositionsRequest(account=self.account, strategy=self.name, symbol=symbol)
        response: account_pb2.PositionsResponse = yield from self._session.call("AccountService.Positions", request)

        own = [Position._of(position) for position in response.positions if position.strategy == self.name]
        side = POSITION_SIDES.number(position_side)
        for position in own:
            if POSITION_SIDES.number(position.position_side) == side:
                return position

        # A zero would hide the positions that the strategy has.
        if any((position.position_side == "BOTH") != (side == POSITION_SIDES.number("BOTH")) and position.quantity for position in own):
            raise ValueError(f"account {self.account} has no position side {position_side}; its position in {symbol} is {own[0].position_side}")
        return Position._of(account_pb2.Position(account=self.account, strategy=self.name, symbol=symbol, position_side=side))

    def _set_view(self, positions: Iterable[PositionView]) -> Plan[None]:
        """States all open positions as the bot knows them. Call it at each start, and after each change.

        The cluster keeps a safety stop beyond each `close_price`, and reports a quantity that differs for 30 s.
        """
        view = lease_pb2.BotView(strategy=self.name, account=self.account, positions=[position._message() for position in positions])
        request = lease_pb2.WriteStateRequest(name=self._origin.lease, token=self._origin.token, view=view)
        yield from self._call_under_lease("LeaseService.WriteState", request)

    def _entry_price(self, symbol: str, position_side: PositionSide = "BOTH") -> Plan[Decimal | None]:
        """Returns the average price at which the position was opened, before fees.

        On futures it is the exchange's figure. On Spot it is that of the strategy's newest orders that add up to the position, as
        if the oldest coins were sold first. It is None without a position, and if those orders are less, as after an adjustment.
        """
        position = yield from self._position(symbol, position_side)
        if position.funding is not None or not position.quantity:
            return position.margin.entry_price if position.margin and position.quantity else None

        side = "BUY" if position.quantity > 0 else "SELL"
        missing, cost = abs(position.quantity), Decimal(0)
        request = order_pb2.ListOrdersRequest(account=self.account, strategy=self.name, symbol=symbol)
        while True:
            page: order_pb2.ListOrdersResponse = yield from self._session.call("OrderService.List", request)
            for order in map(self._order, page.orders):
                if order.side == side and order.average_price:
                    part = min(missing, order.filled_quantity)
                    missing -= part
                    cost += part * order.average_price

            if not missing:
                return cost / abs(position.quantity)
            if not page.next_before:
                return None
            request.before = page.next_before

    def _submit(self, side: Side, symbol: str, quantity: Amount | None, hold: float, terms: Terms) -> Plan[OrderT]:
        request = order_pb2.SubmitRequest(order=new_order(side, symbol, quantity, terms))
        response: order_pb2.SubmitResponse = yield from self._place("OrderService.Submit", request, request.order, terms, hold)
        self._session.note_response(response)
        return self._order(response.order, response.existing)

    def _place(self, method: str, request: Any, order: order_pb2.NewOrder, terms: Terms, hold: float) -> Plan[Any]:
        """Completes the `order` inside a request, and returns the response that authorises it. Every error gets its key."""
        order.MergeFrom(self._origin)
        order.hold_ms = round(hold * 1000)

        try:
            # A term has the name of its field, and listing the fields of a message is slow.
            if not NEWER_FIELDS.isdisjoint(terms):
                yield from self._session.check_version()
            return (yield from self._repeat_while_held(method, request, order))
        except Error as error:
            error.key = order.key
            raise

    def _repeat_while_held(self, method: str, request: Any, order: order_pb2.NewOrder) -> Plan[Any]:
        """Sends an order until it is authorised. The cluster checks a held order again only when it is sent again."""
        waits_for = TEMPORARY_REASONS if order.hold_ms else {"UNRECONCILED"}
        held_until = _clock.now() + order.hold_ms / 1000
        pause = HOLD_PAUSE_MIN
        failure: Error | None = None
        while True:
            try:
                response = yield from self._call_under_lease(method, request)
                _require_authorized(response)
                return response
            except LeaseLost:
                raise
            except Error as error:
                # A copy that an earlier attempt has left in a silent node keeps the outcome unknown.
                failure = failure if isinstance(failure, OutcomeUnknown) else error
                reasons = {denial.reason for denial in error.denials}

            if not reasons or not reasons <= waits_for:
                raise failure

            # A failover closes the account for a moment. With a hold, the log gets no denied order for each further attempt.
            if not order.hold_ms:
                order.hold_ms = round(FAILOVER_HOLD * 1000)
                held_until = _clock.now() + FAILOVER_HOLD
            if _clock.now() + pause >= held_until:
                raise failure

            yield Wait(_clock.now() + pause)
            pause = min(pause * 1.25, HOLD_PAUSE_MAX)
            # Under the old id, the cluster would repeat its old answer.
            request.request_id = b""

    def _check_lease(self) -> None:
        """Raises `LeaseLost` if this process holds the lease, and has lost it. `tenure lease exec` ends its bot instead."""
        if self._lease:
            self._lease.check()

    def _call_under_lease(self, method: str, request: Any) -> Plan[Any]:
        return self._lease._call_under_lease(method, request) if self._lease else self._session.call(method, request)

    def _order(self, message: order_pb2.Order, existing: bool = False) -> OrderT:
        return self._order_type(self._session, message, existing)


def _require_authorized(response: Any) -> None:
    """Raises `Refused` for a response whose order is held, or was held until it was denied."""
    if waits_for := getattr(response, "waits_for", None):
        raise _refusal_of(waits_for)

    order: order_pb2.Order = response.stop if isinstance(response, order_pb2.OcoResponse) else response.order
    if order.status == order_pb2.ORDER_STATUS_DENIED:
        raise Refused(f"order {order.order_id} with this key is denied: {order.reason}; use a new key", "ORDER_STATE")


def _refusal_of(messages: Iterable[order_pb2.Denial]) -> Error:
    denials = [Denial(denial.reason, denial.message, denial.limit, denial.field) for denial in messages]
    return refusal("; ".join(denial.message for denial in denials), denials[0].reason, denials)


def _id_of(order: OrderValue | int) -> int:
    if isinstance(order, OrderValue):
        return order.order_id

    require_type("order", order, int, "an Order or its id")
    return order
