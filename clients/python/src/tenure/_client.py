"""The client's connections and reads, and the operator's calls."""

import copy
import functools
import os
from collections.abc import Iterable
from typing import Any, Generic

from google.protobuf.message import Message

from tenure import _methods, _settings
from tenure._arguments import require_seconds, require_type
from tenure._lease import BaseLease
from tenure._limits import CALL_TIMEOUT, CALL_TIMEOUT_MAX
from tenure._order import OrderT, list_orders
from tenure._plan import Plan
from tenure._session import NEWER_FIELDS, Session
from tenure._settings import Tls
from tenure._transport import Nodes
from tenure._values import MODES, SCOPES, STATUSES, AccountMargin, Balance, LeaseState, Mode, OrderStatus, Position
from tenure._watch import Cursor, LeaseCursor, OrderCursor
from tenure.v1 import account_pb2, cluster_pb2, common_pb2, config_pb2, lease_pb2, order_pb2


class BaseClient(Generic[OrderT]):
    _order_type: type[OrderT]

    def __init__(
        self, endpoints: str | Iterable[str] | None = None, *, token: str | None = None, tls: Tls | None = None, timeout: float = CALL_TIMEOUT
    ) -> None:
        """Makes a client. It connects at its first call, so this succeeds while nodes are down.

        Args:
            endpoints: The gRPC addresses of all nodes, each HOST:PORT or unix:PATH. Default: TENURE_ENDPOINTS, or else `tenure dev`.
            token: The access token. Default: TENURE_TOKEN, or the content of TENURE_TOKEN_FILE.
            tls: Default: TENURE_TLS_AUTHORITY, TENURE_TLS_CERTIFICATE and TENURE_TLS_KEY. Without them, plain TCP.
            timeout: Seconds for which a call is retried at the nodes. At most 25.
        """
        require_seconds("timeout", timeout)
        if not 0 < timeout <= CALL_TIMEOUT_MAX:
            raise ValueError(f"timeout is {timeout} s; it must be positive and at most {CALL_TIMEOUT_MAX:g} s, because request ids expire")

        self.endpoints = tuple(_settings.endpoints(endpoints))
        nodes = functools.partial(Nodes, self.endpoints, _settings.credentials(tls), _settings.metadata(token))

        # A keepalive would end a write at a slow node early, and leave its outcome unknown.
        self._session = Session(calls=nodes(courier=True), leases=nodes(keepalive=True), watches=nodes(keepalive=True), timeout=timeout)
        self._held: set[BaseLease] = set()

    def __repr__(self) -> str:
        return f"<Client {','.join(self.endpoints)}>"

    def _close(self) -> Plan[None]:
        """Releases the leases that are still held, ends the watches, and closes the connections. The end of `with` calls this."""
        if self._session.calls.is_inherited:
            return
        try:
            for lease in list(self._held):
                yield from lease._release()
        finally:
            self._session.close()

    def _get_lease(self, name: str) -> Plan[LeaseState]:
        """Returns the holder and the standbys of a lease."""
        response: lease_pb2.GetResponse = yield from self._session.call("LeaseService.Get", lease_pb2.GetRequest(name=name))
        return LeaseState._of(response.lease)

    def _get_order(self, order_id: int) -> Plan[OrderT]:
        """Returns an order that was ever recorded. Raises `Refused` with the reason UNKNOWN_ORDER if there is none."""
        require_type("order_id", order_id, int, "an int (`Strategy.get_order` takes a key)")
        response: order_pb2.GetOrderResponse = yield from self._session.call("OrderService.Get", order_pb2.GetOrderRequest(order_id=order_id))
        return self._order(response.order)

    def _orders(
        self,
        *,
        account: str = "",
        strategy: str = "",
        symbol: str = "",
        statuses: Iterable[OrderStatus] = (),
        unresolved: bool = False,
        include_owned: bool = False,
        limit: int | None = 100,
    ) -> Plan[list[OrderT]]:
        """Returns the newest orders that match every filter, or with `limit=None` all. `unresolved` ones need attention.

        `include_owned` adds the external orders that count for the strategy, such as liquidations.

        If none matches and the desk does not have one of the names, it raises `Refused` with the reason UNKNOWN_NAME.
        """
        if isinstance(statuses, str):
            raise TypeError(f"statuses must be a list such as [{statuses!r}], not the str {statuses!r}")

        numbers = [STATUSES.number(status) for status in statuses]
        request = order_pb2.ListOrdersRequest(
            account=account, strategy=strategy, symbol=symbol, statuses=numbers, unresolved=unresolved, include_owned=include_owned
        )
        messages = yield from list_orders(self._session, request, limit)
        return [self._order(message) for message in messages]

    def _positions(self, *, account: str = "", strategy: str = "", symbol: str = "") -> Plan[list[Position]]:
        """Returns the positions that were ever traded or have open orders: those of whole accounts, and those of strategies."""
        request = account_pb2.PositionsRequest(account=account, strategy=strategy, symbol=symbol)
        response: account_pb2.PositionsResponse = yield from self._session.call("AccountService.Positions", request)
        return [Position._of(position) for position in response.positions]

    def _balances(self, *, account: str = "") -> Plan[list[Balance]]:
        """Returns the balances of gateway accounts and of watched ones."""
        request = account_pb2.BalancesRequest(account=account)
        response: account_pb2.BalancesResponse = yield from self._session.call("AccountService.Balances", request)
        return [Balance._of(balance) for balance in response.balances]

    def _margins(self, *, account: str = "") -> Plan[list[AccountMargin]]:
        """Returns the margins of futures accounts."""
        request = account_pb2.BalancesRequest(account=account)
        response: account_pb2.BalancesResponse = yield from self._session.call("AccountService.Balances", request)
        return [AccountMargin._of(margin) for margin in response.margins]

    def _status(self) -> Plan[cluster_pb2.Diagnosis]:
        """Returns the nodes, the `leader` and the `problems`, as `tenure status` does. It works without a quorum."""
        response: cluster_pb2.DiagnoseResponse = yield from self._session.call("ClusterService.Diagnose", cluster_pb2.DiagnoseRequest())
        return response.diagnosis

    def _switches(self) -> Plan[config_pb2.SwitchesResponse]:
        """Returns the engaged kill switches, the modes other than normal, and the circuit breakers."""
        return self._session.call("ConfigService.Switches", config_pb2.SwitchesRequest())

    def _stop(self, scope: str = "all", *, reason: str = "", freeze: bool = False, flatten: bool = False) -> Plan[config_pb2.StopResponse]:
        """Refuses the entries of a scope and cancels the resting ones, as `tenure stop` does. `switches` shows the progress.

        With `freeze` only protective stops stay. With `flatten` the positions are closed at the market; that call goes to one node only.
        """
        request = config_pb2.StopRequest(subject=_subject(scope), freeze=freeze, flatten=flatten, reason=_audit(reason))
        return self._session.call("ConfigService.Stop", request)

    def _resume(self, scope: str = "all", *, reason: str) -> Plan[config_pb2.ResumeResponse]:
        """Lifts the controls that `stop` has set in a scope, and returns those that are left. It goes to one node only."""
        return self._session.call("ConfigService.Resume", config_pb2.ResumeRequest(subject=_subject(scope), reason=_audit(reason)))

    def _engage_kill_switch(
        self,
        scope: str = "all",
        *,
        reason: str = "",
        cancel: bool = False,
        keep_stops: bool = False,
        flatten: bool = False,
        all_stops: bool = False,
    ) -> Plan[config_pb2.SetKillSwitchResponse]:
        """Refuses new orders in a scope: `all`, `venue:NAME`, `account:NAME`, `strategy:NAME`, `trader:NAME` or `symbol:NAME`.

        With `cancel` the cluster also cancels the open orders. Protective stops stay unless `all_stops` is given; `keep_stops` names that
        default. With `flatten` it cancels the orders and closes the positions at the market; that call goes to one node only. `switches`
        shows the progress.
        """
        # A node of 0.6.0 keeps the stops only if it is asked to.
        keep_stops = keep_stops or not (all_stops or flatten)
        request = config_pb2.SetKillSwitchRequest(
            subject=_subject(scope),
            engaged=True,
            reason=_audit(reason),
            cancel=cancel and not keep_stops,
            cancel_except_stops=(cancel or flatten) and keep_stops,
            flatten=flatten,
            all_stops=all_stops,
        )
        return self._call("ConfigService.SetKillSwitch", request)

    def _plan_flatten(self, scope: str = "all") -> Plan[config_pb2.PlanFlattenResponse]:
        """Returns the market `orders` that `engage_kill_switch` with `flatten` would send now, and the positions that are `left`."""
        return self._session.call("ConfigService.PlanFlatten", config_pb2.PlanFlattenRequest(subject=_subject(scope)))

    def _release_kill_switch(self, scope: str = "all", *, reason: str) -> Plan[config_pb2.SetKillSwitchResponse]:
        """Allows new orders in a scope again. It goes to one node only: after `OutcomeUnknown`, read `switches`."""
        request = config_pb2.SetKillSwitchRequest(subject=_subject(scope), engaged=False, reason=_audit(reason))
        return self._session.call("ConfigService.SetKillSwitch", request)

    def _set_mode(self, mode: Mode, scope: str = "all", *, reason: str = "") -> Plan[config_pb2.SetModeResponse]:
        """Sets the trading mode of a scope. A mode that allows more needs a reason. Any mode but HALTED goes to one node only."""
        request = config_pb2.SetModeRequest(subject=_subject(scope), mode=MODES.number(mode), reason=_audit(reason))
        return self._session.call("ConfigService.SetMode", request)

    def _trip_breaker(self, venue: str, *, reason: str = "") -> Plan[config_pb2.SetBreakerResponse]:
        """Forces the circuit breaker of a venue open. Cancels still pass."""
        request = config_pb2.SetBreakerRequest(venue=venue, forced_open=True, reason=_audit(reason))
        return self._session.call("ConfigService.SetBreaker", request)

    def _reset_breaker(self, venue: str, *, reason: str) -> Plan[config_pb2.SetBreakerResponse]:
        """Closes the circuit breaker of a venue. It goes to one node only."""
        request = config_pb2.SetBreakerRequest(venue=venue, forced_open=False, reason=_audit(reason))
        return self._session.call("ConfigService.SetBreaker", request)

    def _show_desk(self) -> Plan[config_pb2.ShowResponse]:
        """Returns the desk's `configuration` and its `revision`."""
        return self._session.call("ConfigService.Show", config_pb2.ShowRequest())

    def _apply_desk(
        self, configuration: config_pb2.Configuration, *, reason: str = "", expected: str | None = None, dry_run: bool = False
    ) -> Plan[config_pb2.ApplyResponse]:
        """Replaces the whole desk, and returns the `changes`. It needs a reason unless it is a dry run, and goes to one node only.

        Pass the revision of `show_desk` as `expected`: if the desk has changed since, the reason of the refusal is STALE_REVISION.
        """
        request = config_pb2.ApplyRequest(configuration=configuration, reason=_audit(reason), expected=expected, dry_run=dry_run)
        return self._call("ConfigService.Apply", request)

    def _call(self, method: str, request: Message) -> Plan[Any]:
        """Calls any unary method of `tenure.v1`, with the failover that is safe for it, and returns its response.

        Example: `call("ClusterService.Members", cluster_pb2.MembersRequest())`. A request without a `request_id` is sent under a new one.
        """
        described = _methods.method(method)
        if described.is_streaming:
            raise ValueError(f"{method} is a stream; use a watch, or the stubs of tenure.v1")
        if not isinstance(request, described.request_type):
            raise TypeError(f"{method} takes a {described.request_type.__name__}, not a {type(request).__name__}")

        if _could_lose_field(request):
            yield from self._session.check_version()

        return (yield from self._session.call(method, copy.deepcopy(request)))

    def _order_cursor(self, account: str, strategy: str, after: int | None, include_owned: bool = False) -> Plan[Cursor[OrderT]]:
        yield from self._session.require_names(account, strategy, "")

        # The start must be fixed now: a watch that breaks before its first message must not miss a change.
        if after is None:
            page: order_pb2.ListOrdersResponse = yield from self._session.call("OrderService.List", order_pb2.ListOrdersRequest(limit=1))
            after = page.header.serial
        return OrderCursor(account, strategy, after, self._order, include_owned)

    def _lease_cursor(self, name: str) -> Plan[Cursor[LeaseState]]:
        # The read finds a node that answers, and reports a refusal before the first iteration.
        yield from self._get_lease(name)
        return LeaseCursor(name)

    def _order(self, message: order_pb2.Order) -> OrderT:
        return self._order_type(self._session, message)


def _could_lose_field(request: Message) -> bool:
    """Returns whether an old node would skip a field that changes the effect of a request."""
    match request:
        case config_pb2.SetKillSwitchRequest():
            return request.flatten
        case config_pb2.ApplyRequest():
            return any(account.HasField("futures") for account in request.configuration.accounts)
        case account_pb2.AdjustPositionRequest():
            return request.position_side > common_pb2.POSITION_SIDE_BOTH
        case _:
            orders = (getattr(request, "order", None), getattr(request, "stop", None), *getattr(request, "orders", ()))
            fields = (field.name for order in orders if isinstance(order, order_pb2.NewOrder) for field, _ in order.ListFields())
            return not NEWER_FIELDS.isdisjoint(fields)


def _subject(scope: str) -> common_pb2.Subject:
    kind, _, name = scope.partition(":")
    try:
        number = SCOPES.number(kind)
    except ValueError:
        raise ValueError(f"scope {scope!r} is none of all, venue:NAME, account:NAME, strategy:NAME, trader:NAME, symbol:NAME") from None
    return common_pb2.Subject(scope=number, name=name)


def _audit(reason: str) -> cluster_pb2.Reason:
    return cluster_pb2.Reason(actor=os.environ.get("USER", "unknown"), text=reason)
