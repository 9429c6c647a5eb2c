"""The methods of a wrapped exchange. Each has its order or cancel authorised, sends it through a gate, and reports the outcome."""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from decimal import Decimal
from functools import partial
from typing import Any

import ccxt

from tenure import _clock
from tenure._errors import OutcomeUnknown, Refused
from tenure._limits import READ_BACK_PAUSE_MS, READS_BACK_MAX
from tenure._order import Terms
from tenure._plan import Plan
from tenure._strategy import BaseStrategy
from tenure._values import OrderValue
from tenure.ccxt._errors import as_ccxt_errors, failed_cancel, failed_order, only_logged
from tenure.ccxt._exchange import Exchange, Method, Structure
from tenure.ccxt._gate import Gate, Gates
from tenure.ccxt._reports import ENDS, Reports, earliest_ms, has_client_id
from tenure.ccxt._request import Request, contract_size, decimal_of, params_in_log, read_request
from tenure.ccxt._symbols import Symbols

Params = Mapping[str, Any] | None


class Orders:
    """The parameters of the public methods have ccxt's names, because bots pass them by name too."""

    def __init__(self, exchange: Exchange, gates: Gates, strategy: BaseStrategy[Any], other_params: Collection[str]) -> None:
        self._exchange = exchange
        self._gates = gates
        self._strategy = strategy
        self._other_params = other_params
        self._symbols = Symbols(exchange, strategy)
        self._reports = Reports(exchange, strategy, self._symbols)

    def writes(self) -> dict[str, Method]:
        methods = (self.create_order, self.create_market_buy_order_with_cost, self.edit_order, self.cancel_order)
        return {method.__name__: method for method in (*methods, self.cancel_orders, self.cancel_all_orders)}

    def reporting(self, name: str) -> Method:
        """Returns a read of orders that also reports what it finds."""

        async def read(*args: Any, **kwargs: Any) -> Any:
            result = await self._exchange.call(name, *args, **kwargs)
            await self._reports.report_read([result] if isinstance(result, dict) else list(result))
            return result

        return read

    # New orders.

    async def create_order(self, symbol: str, type: str, side: str, amount: Any, price: Any = None, params: Params = None) -> Structure:
        with as_ccxt_errors():
            market = await self._symbols.market(symbol)
            request = read_request(self._exchange, market, type, side, amount, price, params or {}, self._other_params)
            return await self._place(await self._symbols.name_in_desk(market), request)

    async def create_market_buy_order_with_cost(self, symbol: str, cost: Any, params: Params = None) -> Structure:
        return await self.create_order(symbol, "market", "buy", None, None, {**(params or {}), "cost": cost})

    async def _place(self, symbol: str, request: Request) -> Structure:
        order, gate = await self._authorize(self._strategy._authorize(request.side, symbol, request.quantity, **self._terms(request)))
        return await self._send(order, request, gate)

    def _terms(self, request: Request) -> Terms:
        """Returns the terms for the cluster. On an account without futures it would refuse a reducing exit beside a stop."""
        return request.terms if self._symbols.is_futures else {**request.terms, "reduce_only": False}

    async def _authorize(self, plan: Plan[OrderValue], mark: str | None = None) -> tuple[OrderValue, Gate]:
        """Runs the authorisation of an order or a cancel. Returns the order, and the gate for the request that has `mark`, or its client id."""
        await self._reports.catch_up()
        await self._gates.wait_for_turn()

        # The window begins somewhere in the call, so counting from before it is safe without a common clock.
        asked_at = _clock.now()
        try:
            order = await self._exchange.run(plan)
        except OutcomeUnknown as error:
            if error.key:
                self._reports.note_unsent_key(error.key)
            raise

        self._reports.keep(order)
        window_ms = order.message.window_ms
        deadline_ms = order.message.timestamp_ms + window_ms + self._exchange_ahead_ms()
        return order, Gate(mark or order.client_order_id, deadline_ms, asked_at + window_ms / 1000, self._strategy._check_lease)

    def _exchange_ahead_ms(self) -> int:
        """Returns the difference of the clocks that ccxt has measured. A deadline on which a proof rests must stay as it is."""
        return 0 if self._symbols.has_proofs else -int(self._exchange.instance.options.get("timeDifference") or 0)

    async def _send(self, order: OrderValue, request: Request, gate: Gate) -> Structure:
        self._reports.params[order.order_id] = request.params
        params = {**request.params, "clientOrderId": order.client_order_id}
        try:
            with self._gates.through(gate):
                answer: Structure = await self._exchange.call(request.method, *request.arguments_for(order), params)
        except Exception as error:
            await self._reports.report(order, **failed_order(error, gate, self._exchange.dialect))
            raise

        with only_logged(f"report order {order.order_id}"):
            await self._reports.report_shown(order, answer)

        # Most exchanges answer with the id alone, and a bot need not ask again for an order that cannot rest.
        if order.type == "MARKET" or order.time_in_force in ("IOC", "FOK"):
            await self._read_back(order)
        return {**answer, "clientOrderId": order.client_order_id}

    async def _read_back(self, order: OrderValue) -> Structure | None:
        """Reads an order that is about to close until it is settled, or a few times. Returns it as the exchange has shown it last."""
        shown = None
        with only_logged(f"read order {order.order_id} at the exchange"):
            for attempt in range(READS_BACK_MAX):
                if self._reports.is_settled(order):
                    break
                if attempt:
                    await self._exchange.call("sleep", READ_BACK_PAUSE_MS)
                shown = await self._read(order) or shown
        return shown

    # Cancels.

    async def cancel_order(self, id: str, symbol: str | None = None, params: Params = None) -> Structure:
        with as_ccxt_errors():
            order = await self._open_order(id, symbol, (params or {}).get("clientOrderId"))
            if order is None:
                # The order is closed, or was placed without the cluster. The exchange knows which.
                self._strategy._check_lease()
                return await self._cancel_unknown_to_cluster(id, symbol, params or {})
            answer = await self._cancel(order, params or {})

        await self._read_back(order)
        return answer

    async def cancel_orders(self, ids: Sequence[str], symbol: str | None = None, params: Params = None) -> list[Structure]:
        return await _cancel_each([partial(self.cancel_order, id, symbol, params) for id in ids])

    async def cancel_all_orders(self, symbol: str | None = None, params: Params = None) -> list[Structure]:
        """Cancels the orders of this strategy. Those of others on the account stay."""
        with as_ccxt_errors():
            name = await self._symbols.name_in_desk(await self._symbols.market(symbol)) if symbol else None
            orders = [order for order in await self._reports.load() if not order.is_closed and name in (None, order.symbol)]

        # No cancel waits for the read of another order.
        try:
            return await _cancel_each([partial(self._cancel, order, params or {}) for order in orders])
        finally:
            for order in orders:
                await self._read_back(order)

    async def _open_order(self, venue_id: str, symbol: str | None, client_id: str | None = None, is_fresh: bool = False) -> OrderValue | None:
        """Returns the strategy's open order with one of these ids. Asks the cluster if this process knows none, or for a fresh answer."""
        await self._exchange.call("load_markets")
        symbol = symbol and self._exchange.instance.market(symbol)["symbol"]

        if is_fresh or self._reports.find(str(venue_id), client_id, symbol) is None:
            await self._reports.load()
        order = self._reports.find(str(venue_id), client_id, symbol)
        return None if order is None or order.is_closed else order

    async def _cancel(self, order: OrderValue, params: Mapping[str, Any]) -> Structure:
        venue_id = await self._venue_id(order)
        await self._symbols.read_desk_once()
        async with self._unless_closed(order, venue_id):
            order, gate = await self._authorize(self._strategy._cancel(order), venue_id)
        return await self._send_cancel(order, venue_id, params, gate)

    @contextlib.asynccontextmanager
    async def _unless_closed(self, order: OrderValue, venue_id: str) -> AsyncIterator[None]:
        """Calls an order "not found" if the cluster refuses its cancel because it is closed. A pending cancel has the same reason."""
        try:
            yield
        except Refused as error:
            if error.reason == "ORDER_STATE" and await self._open_order(venue_id, order.symbol, is_fresh=True) is None:
                raise ccxt.OrderNotFound(f"tenure: order {venue_id} is closed") from error
            raise

    async def _venue_id(self, order: OrderValue) -> str:
        if self._reports.venue_id(order) is None and (shown := await self._read(order)):
            return str(shown["id"])
        if venue_id := self._reports.venue_id(order):
            return venue_id
        raise ccxt.RequestTimeout(f"tenure: the exchange does not show order {order.order_id}, which can still appear; see `tenure order unresolved`")

    async def _send_cancel(self, order: OrderValue, venue_id: str, params: Mapping[str, Any], gate: Gate) -> Structure:
        market = await self._symbols.market(order.symbol)
        params = {name: value for name, value in params.items() if name != "clientOrderId"}
        if market["spot"] and order.stop_price is not None:
            params = {**self._exchange.dialect.spot_stop_params, **params}

        try:
            with self._gates.through(gate):
                answer: Structure = await self._exchange.call("cancel_order", venue_id, market["symbol"], params)
        except Exception as error:
            await self._reports.report(order, **failed_cancel(error, gate, self._exchange.dialect))
            if isinstance(error, ccxt.InvalidOrder):
                await self._read_back(order)
            raise

        # An exchange can accept a cancel and still fill the order, so only its final status closes it.
        with only_logged(f"report order {order.order_id}"):
            await self._reports.report_shown(order, answer)
        return answer

    async def _cancel_unknown_to_cluster(self, venue_id: str, symbol: str | None, params: Mapping[str, Any]) -> Structure:
        with self._gates.through(Gate.without_deadline()):
            answer: Structure = await self._exchange.call("cancel_order", venue_id, symbol, dict(params))
        return answer

    # Edits.

    async def edit_order(self, id: str, symbol: str, type: str, side: str, amount: Any = None, price: Any = None, params: Params = None) -> Structure:
        """Cancels an order and places another one, which has a new id. `amount` includes the part that the old one has filled."""
        params = dict(params or {})
        with as_ccxt_errors():
            market = await self._symbols.market(symbol)
            await self._symbols.read_desk_once()
            client_id = params.pop("clientOrderId", None)
            old = await self._open_order(id, symbol, client_id)
            if old is None:
                raise await self._not_editable(id, client_id, market["symbol"])

            params = {**await self._params_of(old), **params}
            size = contract_size(market)
            total = old.quantity if amount is None else decimal_of(amount) * size
            price = float(old.price) if price is None and old.price is not None else price

            def remainder_after(filled: Decimal) -> Request:
                if filled >= total:
                    raise ccxt.OrderNotFound(f"tenure: order {id} has filled {filled} already, so nothing is left of {total}")
                return read_request(self._exchange, market, type, side, float((total - filled) / size), price, params, self._other_params)

            return await self._replace(old, remainder_after)

    async def _not_editable(self, venue_id: str | None, client_id: str | None, symbol: str) -> Exception:
        """Returns the error for an order that the strategy does not have. A bot would replace one that is "not found", although it rests."""
        if venue_id:
            is_open = (await self._fetch(venue_id, symbol) or {}).get("status") == "open"
        else:
            is_open = any(it.get("clientOrderId") == client_id for it in await self._exchange.call("fetch_open_orders", symbol))

        cause = f"tenure: strategy {self._strategy.name} has no open order {venue_id or client_id} in {symbol}"
        error: Exception = ccxt.NotSupported(f"{cause}, but the exchange has; cancel it first") if is_open else ccxt.OrderNotFound(cause)
        return error

    async def _params_of(self, order: OrderValue) -> dict[str, Any]:
        """Returns the parameters that an edit keeps, such as `reduceOnly`. For an order of an earlier holder it asks the exchange."""
        if order.order_id not in self._reports.params:
            await self._read(order)
        return {**params_in_log(order), **self._reports.params.get(order.order_id, {})}

    async def _replace(self, old: OrderValue, remainder_after: Callable[[Decimal], Request]) -> Structure:
        request = remainder_after(old.filled_quantity)
        if request.side != old.side or ("stop_price" in request.terms) != (old.stop_price is not None):
            raise ccxt.InvalidOrder("tenure: an edit keeps the side of its order, and whether it is a stop")

        venue_id = await self._venue_id(old)
        if old.stop_price is not None and self._terms(request).get("reduce_only"):
            return await self._move_stop(old, venue_id, request)

        # Both are authorised or neither, so that a refusal leaves the old order in place.
        try:
            async with self._unless_closed(old, venue_id):
                new, gate = await self._authorize(self._strategy._replace(old, request.quantity, **self._terms(request)))
        except Refused as error:
            if not _exceeds_own_coins(error):
                raise
            return await self._move_sale(old, venue_id, remainder_after)

        try:
            filled = await self._cancel_for_edit(old, venue_id, gate.beside(venue_id))
        except Exception:
            await self._reports.report(new, not_sent=True)
            raise

        await self._gates.wait_for_turn()
        if filled == old.filled_quantity and gate.is_open():
            return await self._send(new, request, gate)

        # The authorisation no longer fits, so the remainder is an order of its own.
        await self._reports.report(new, not_sent=True)
        return await self._place(old.symbol, remainder_after(filled))

    async def _move_stop(self, old: OrderValue, venue_id: str, request: Request) -> Structure:
        """Places the new stop first, so that its failure leaves the old one. Both only reduce, so together they cannot trade too much."""
        if await self._open_order(venue_id, old.symbol, is_fresh=True) is None:
            raise ccxt.OrderNotFound(f"tenure: order {venue_id} is closed")

        answer = await self._place(old.symbol, request)
        with only_logged(f"cancel order {old.order_id}, which a new stop replaces"):
            await self.cancel_order(venue_id, old.symbol)
        return answer

    async def _move_sale(self, old: OrderValue, venue_id: str, remainder_after: Callable[[Decimal], Request]) -> Structure:
        """Cancels a sale before its successor is authorised, because the strategy lacks the coins for both."""
        async with self._unless_closed(old, venue_id):
            old, gate = await self._authorize(self._strategy._cancel(old), venue_id)
        filled = await self._cancel_for_edit(old, venue_id, gate)

        request = remainder_after(filled)
        try:
            return await self._place(old.symbol, request)
        except Refused as error:
            if not _exceeds_own_coins(error) or filled >= old.quantity:
                raise

        # The bot asks for more than it has, and its position must not lose the stop or the exit that it had.
        return await self._place(old.symbol, request.with_quantity(old.quantity - filled))

    async def _cancel_for_edit(self, order: OrderValue, venue_id: str, gate: Gate) -> Decimal:
        """Cancels an order, and returns its filled quantity once it is closed. Until then its successor could trade twice."""
        answer = await self._send_cancel(order, venue_id, {}, gate)
        shown = await self._read_back(order) or answer
        if shown.get("status") not in ENDS or shown.get("filled") is None:
            raise ccxt.RequestTimeout(f"tenure: the exchange has not confirmed the cancel of order {venue_id}, so no new order was sent")
        return decimal_of(shown["filled"]) * contract_size(await self._symbols.market(order.symbol))

    # Reads.

    async def reconcile(self) -> list[Structure]:
        """Asks the exchange about each open or unresolved order of the strategy, also those of earlier holders, and reports it.

        Returns these orders as the exchange shows them now, the oldest first. One that it does not show has the status "unknown". Never
        send that one again: it can still appear, or can have been filled.
        """
        with as_ccxt_errors():
            await self._reports.catch_up()
            return [await self._read(order) or await self._as_unknown(order) for order in await self._reports.load()]

    async def _read(self, order: OrderValue) -> Structure | None:
        """Reads an order at the exchange, and reports it. None proves nothing: the order can be late, or older than the exchange's lists."""
        symbol = (await self._symbols.market(order.symbol))["symbol"]
        venue_id = self._reports.venue_id(order)

        shown = await self._fetch(venue_id, symbol) if venue_id else None
        shown = shown or await self._search(order, symbol)
        if shown:
            await self._reports.report_shown(order, shown)
        return shown

    async def _fetch(self, venue_id: str, symbol: str) -> Structure | None:
        try:
            shown: Structure = await self._exchange.call("fetch_order", venue_id, symbol, dict(self._exchange.dialect.fetch_params))
        except (ccxt.OrderNotFound, ccxt.NotSupported):
            return None
        return shown

    async def _search(self, order: OrderValue, symbol: str) -> Structure | None:
        """Looks for the client id in the exchange's lists. The open orders come first, so that one which closes meanwhile is not missed."""
        has = self._exchange.instance.has
        lists = {"fetch_open_orders": "fetchOpenOrders", "fetch_closed_orders": "fetchClosedOrders", "fetch_canceled_orders": "fetchCanceledOrders"}

        for name in [name for name, feature in lists.items() if has.get(feature)]:
            for shown in await self._exchange.call(name, symbol, earliest_ms(order)):
                if has_client_id(order, shown.get("clientOrderId")):
                    return dict(shown)
        return None

    async def _as_unknown(self, order: OrderValue) -> Structure:
        market = await self._symbols.market(order.symbol)
        known = {
            "id": self._reports.venue_id(order),
            "clientOrderId": order.client_order_id,
            "timestamp": order.message.submitted_at_ms,
            "symbol": market["symbol"],
            "type": "market" if order.price is None else "limit",
            "side": order.side.lower(),
            "amount": str(order.quantity / contract_size(market)),
            "price": None if order.price is None else str(order.price),
            "triggerPrice": None if order.stop_price is None else str(order.stop_price),
            "status": "unknown",
            "info": {},
        }
        structure: Structure = self._exchange.instance.safe_order(known, market)
        return structure


def _exceeds_own_coins(error: Refused) -> bool:
    return {denial.limit for denial in error.denials} == {"long_only"}


async def _cancel_each(cancels: Sequence[Callable[[], Awaitable[Structure]]]) -> list[Structure]:
    """Tries every cancel, and then raises the first failure. An order that has closed meanwhile is none."""
    answers, failures = [], []
    for cancel in cancels:
        try:
            with contextlib.suppress(ccxt.OrderNotFound), as_ccxt_errors():
                answers.append(await cancel())
        except ccxt.BaseError as error:
            failures.append(error)

    if failures:
        raise failures[0]
    return answers
