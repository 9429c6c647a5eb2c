"""Reads the arguments of `create_order` into an order that the cluster can check. The exchange must get exactly that order.

ccxt passes on every parameter that it does not know, and reads some others differently for each exchange. So a parameter that could
change the order behind the cluster's back is refused.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Any, cast

import ccxt

from tenure._order import Terms
from tenure._values import OrderType, OrderValue, PositionSide, Side, TimeInForce
from tenure.ccxt._exchange import Exchange, Structure

_STOPS = {"stopLossPrice": "STOP_LOSS", "takeProfitPrice": "TAKE_PROFIT"}
_CHECKED = {*_STOPS, "cost", "hedged", "positionSide", "postOnly", "reduceOnly", "timeInForce"}
_HARMLESS = {"leverage", "marginMode", "newOrderRespType", "selfTradePrevention", "tdMode", "triggerBy", "triggerPriceType", "uta"}

_OWN_ID = "the cluster names each order, so take `clientOrderId` from the result"
_UNDIRECTED = "it has no direction, so use stopLossPrice or takeProfitPrice"
_ATTACHED = "the cluster would not see that order, so place it by itself after the fill"
_ADVICE = {
    **dict.fromkeys(["clientOrderId", "newClientOrderId", "orderLinkId", "clOrdId", "cl_ord_id", "clientOid"], _OWN_ID),
    **dict.fromkeys(["triggerPrice", "stopPrice"], _UNDIRECTED),
    **dict.fromkeys(["stopLoss", "takeProfit"], _ATTACHED),
    "recvWindow": "window_ms of the account takes its place",
}


@dataclass(frozen=True)
class Request:
    """A new order, twice: `side`, `quantity` and `terms` are for the cluster, and the rest is the call of ccxt."""

    side: Side
    quantity: Decimal | None
    terms: Terms
    method: str
    arguments: tuple[Any, ...]
    params: Mapping[str, Any]

    def arguments_for(self, order: OrderValue) -> tuple[Any, ...]:
        """Returns the arguments for the order that was authorised. The cluster can cut a Spot sale to its position."""
        return self.with_quantity(order.quantity).arguments if "cut" in order.message.flags else self.arguments

    def with_quantity(self, quantity: Decimal) -> "Request":
        """Returns the request of a Spot sale for another quantity."""
        symbol, kind, side, _, price = self.arguments
        return replace(self, quantity=quantity, arguments=(symbol, kind, side, float(quantity), price))


def decimal_of(number: float | str | Decimal) -> Decimal:
    """Returns a number of ccxt as the exchange has written it. The shortest text of a float keeps 15 digits."""
    return Decimal(str(number))


def contract_size(market: Structure) -> Decimal:
    """Returns the base quantity of one unit of ccxt's `amount`. The cluster counts in the base asset."""
    return decimal_of(market["contractSize"]) if market["contract"] else Decimal(1)


def read_request(
    exchange: Exchange, market: Structure, kind: str, side: str, amount: Any, price: Any, params: Mapping[str, Any], other_params: Collection[str]
) -> Request:
    kind, side = str(kind).lower(), str(side).lower()
    params = _normalized(params)
    _check_arguments(market, kind, side, params, other_params)
    if market["spot"]:
        _check_spot(exchange, kind, params)

    if kind == "market" and (cost := _cost(exchange, market, side, amount, price, params)) is not None:
        return _buy_for(exchange, market, cost, params)
    if kind == "limit" and price is None:
        raise ccxt.ArgumentsRequired("tenure: a limit order needs a price")
    if amount is None:
        raise ccxt.ArgumentsRequired("tenure: an order needs an amount")

    # Some exchanges would turn the price of a market order into a cost, and fill another quantity.
    price = price if kind == "limit" else None

    symbol = market["symbol"]
    terms: Terms = {**_type_and_trigger(exchange, market, kind, params), **_position(side, params)}
    if price is not None:
        terms["price"] = exchange.instance.price_to_precision(symbol, price)

    quantity = decimal_of(exchange.instance.amount_to_precision(symbol, amount)) * contract_size(market)
    return Request(cast(Side, side.upper()), quantity, terms, "create_order", (symbol, kind, side, amount, price), params)


def _normalized(params: Mapping[str, Any]) -> dict[str, Any]:
    """Returns parameters in the one form that every class of ccxt understands. That of OKX ignores "ioc", and a `postOnly` of 1."""
    normal = {name: value for name, value in params.items() if value is not None}
    for flag in normal.keys() & {"hedged", "postOnly", "reduceOnly"}:
        normal[flag] = bool(normal[flag])

    if "timeInForce" in normal:
        normal["timeInForce"] = str(normal["timeInForce"]).upper()
    if normal.get("timeInForce") == "PO":
        del normal["timeInForce"]
        normal["postOnly"] = True
    return normal


def _check_spot(exchange: Exchange, kind: str, params: Mapping[str, Any]) -> None:
    if params.get("marginMode", params.get("tdMode", "cash")) != "cash":
        raise ccxt.NotSupported("tenure: an order on Spot cannot use margin, because the exchange then reads its size differently")
    if kind == "market" and exchange.instance.options.get("tgtCcy") == "quote_ccy":
        raise ccxt.NotSupported("tenure: the option tgtCcy turns an amount into a cost; remove it, and use create_market_buy_order_with_cost")


def _check_arguments(market: Structure, kind: str, side: str, params: Mapping[str, Any], other_params: Collection[str]) -> None:
    if not market["spot"] and not (market["swap"] and market["linear"]):
        raise ccxt.NotSupported(f"tenure: {market['symbol']} is neither a Spot market nor a linear perpetual")
    if kind not in ("limit", "market"):
        raise ccxt.NotSupported(f"tenure: order type {kind!r} is neither 'limit' nor 'market'; for a stop, add the parameter stopLossPrice")
    if side not in ("buy", "sell"):
        raise ccxt.BadRequest(f"tenure: side {side!r} is neither 'buy' nor 'sell'")
    if "cost" in params and (kind, side, market["spot"]) != ("market", "buy", True):
        raise ccxt.NotSupported("tenure: only a market buy on Spot can have the parameter cost")

    for name in params.keys() - _CHECKED - _HARMLESS - set(other_params):
        advice = _ADVICE.get(name, "if it changes no size, price or side, name it in `other_params` of `wrap`")
        raise ccxt.NotSupported(f"tenure: the cluster cannot check the parameter {name}; {advice}")


def _cost(exchange: Exchange, market: Structure, side: str, amount: Any, price: Any, params: Mapping[str, Any]) -> Any:
    """Returns the amount that a market order spends, or None if it is for a quantity."""
    if "cost" in params:
        return params["cost"]
    if not market["spot"] or side != "buy" or not _buys_by_cost(exchange):
        return None

    # With this option off, ccxt reads `amount` as the cost.
    needs_price, _ = exchange.instance.handle_option_and_params({}, "createOrder", "createMarketBuyOrderRequiresPrice", True)
    if price is None or amount is None or not needs_price:
        raise ccxt.InvalidOrder(f"tenure: a market buy at {exchange.instance.id} spends an amount; use create_market_buy_order_with_cost")
    return float(decimal_of(amount) * decimal_of(price))


def _buys_by_cost(exchange: Exchange) -> bool:
    if exchange.dialect.buys_by_cost is not None:
        return exchange.dialect.buys_by_cost

    features = ((exchange.instance.features or {}).get("spot") or {}).get("createOrder") or {}
    return bool(features.get("marketBuyRequiresPrice", True))


def _buy_for(exchange: Exchange, market: Structure, cost: Any, params: Mapping[str, Any]) -> Request:
    if params.keys() & _STOPS.keys():
        raise ccxt.NotSupported("tenure: a stop needs an amount, and this order spends a cost")

    terms: Terms = {"type": "MARKET", "quote_quantity": exchange.instance.cost_to_precision(market["symbol"], cost)}
    others = {name: value for name, value in params.items() if name != "cost"}
    return Request("BUY", None, terms, "create_market_buy_order_with_cost", (market["symbol"], cost), others)


def _type_and_trigger(exchange: Exchange, market: Structure, kind: str, params: Mapping[str, Any]) -> Terms:
    time_in_force, is_post_only = params.get("timeInForce", "GTC"), params.get("postOnly")
    if time_in_force not in ("GTC", "IOC", "FOK"):
        raise ccxt.NotSupported(f"tenure: timeInForce {time_in_force} is none of GTC, IOC, FOK and PO")

    stops = [name for name in _STOPS if name in params]
    if not stops and kind == "market":
        return {"type": "MARKET"}
    if not stops:
        return {"type": "LIMIT_MAKER"} if is_post_only else {"type": "LIMIT", "time_in_force": cast(TimeInForce, time_in_force)}

    if len(stops) > 1 or is_post_only:
        raise ccxt.NotSupported("tenure: a stop has either stopLossPrice or takeProfitPrice, and is not post-only")
    if market["type"] not in exchange.dialect.markets_with_stops:
        raise ccxt.NotSupported(f"tenure: the cluster cannot follow a stop of {exchange.instance.id} in {market['symbol']} through its trigger")

    [name] = stops
    trigger = exchange.instance.price_to_precision(market["symbol"], params[name])
    if kind == "market":
        return {"type": cast(OrderType, _STOPS[name]), "stop_price": trigger}
    return {"type": cast(OrderType, f"{_STOPS[name]}_LIMIT"), "stop_price": trigger, "time_in_force": cast(TimeInForce, time_in_force)}


def _position(side: str, params: Mapping[str, Any]) -> Terms:
    """Returns the terms that say which position an order acts on. In hedge mode its side shows whether it reduces."""
    is_reducing = bool(params.get("reduceOnly"))
    if (named := str(params.get("positionSide", "BOTH")).upper()) in ("LONG", "SHORT"):
        return {"position_side": cast(PositionSide, named)}
    if params.get("hedged"):
        return {"position_side": "LONG" if (side == "buy") != is_reducing else "SHORT"}
    return {"reduce_only": is_reducing}


def params_in_log(order: OrderValue) -> dict[str, Any]:
    """Returns the parameters of an order, as far as the log has them."""
    params = {name: float(order.stop_price) for name, kind in _STOPS.items() if order.stop_price and order.type.startswith(kind)}
    position = {} if order.position_side == "BOTH" else {"positionSide": order.position_side}
    return {**params, **position, **({"postOnly": True} if order.type == "LIMIT_MAKER" else {})}
