"""Bitget's Spot API v2, with a classic account. The size of a market buy is its cost, and an error has the status 400."""

from exchanges.server import FEE_RATE, Refusal, Server, now_ms

ERRORS = {
    "funds": ("43012", "Insufficient balance"),
    "no_order": ("43001", "The order does not exist"),
    "doubt": ("40010", "Request timed out"),
    "rate": ("429", "Too Many Requests"),
    "classic": ("40084", "You are in Classic Account mode, and the Unified Account API is not supported at this time"),
}


class Bitget(Server):
    name, order_route = "bitget", "spot_trade_place_order"
    settings = {"options": {"fetchMarkets": {"types": ["spot"]}}}

    def success(self, data):
        return 200, {"code": "00000", "msg": "success", "requestTime": now_ms(), "data": data}

    def failure(self, cause):
        code, message = ERRORS[cause]
        return 429 if cause == "rate" else 400, {"code": code, "msg": message, "requestTime": now_ms(), "data": None}

    def account_settings(self, _):
        raise Refusal("classic")

    def margin_currencies(self, _):
        return []

    def spot_public_symbols(self, _):
        return [{"symbol": "BTCUSDT", "baseCoin": "BTC", "quoteCoin": "USDT", "pricePrecision": "1", "quantityPrecision": "6", "status": "online"}]

    def spot_trade_place_order(self, fields):
        cost = fields["size"] if (fields["orderType"], fields["side"]) == ("market", "buy") else None
        order = self.place(fields, fields["clientOid"], fields["symbol"], fields["side"], fields["size"], fields.get("price"), cost=cost)
        return {"orderId": order.id, "clientOid": order.client_id}

    def spot_trade_cancel_order(self, fields):
        order = self.cancel(fields["orderId"])
        return {"orderId": order.id, "clientOid": order.client_id}

    def spot_trade_orderinfo(self, fields):
        return [shown(order) for order in self.orders if order.id == fields["orderId"]]

    def spot_trade_unfilled_orders(self, _):
        return [shown(order) for order in self.listed("open")]

    def spot_trade_history_orders(self, _):
        return [shown(order) for order in self.listed("filled", "canceled")]

    def spot_trade_fills(self, _):
        return [fill(trade) for trade in self.trades()]


def shown(order):
    statuses = {"open": "partially_filled" if order.filled else "live", "filled": "filled", "canceled": "cancelled"}
    return {
        **{name: order.fields.get(name, "0") for name in ("clientOid", "symbol", "side", "orderType", "size", "price")},
        "orderId": order.id,
        "status": statuses[order.state],
        "baseVolume": order.filled,
        "cTime": str(order.time_ms),
    }


def fill(trade):
    order = trade.order
    coin, fee = ("BTC", trade.quantity * FEE_RATE) if order.side == "buy" else ("USDT", trade.quantity * trade.price * FEE_RATE)
    return {
        "tradeId": trade.id,
        "orderId": order.id,
        "symbol": order.symbol,
        "side": order.side,
        "size": trade.quantity,
        "priceAvg": trade.price,
        "feeDetail": {"deduction": "no", "feeCoin": coin, "totalFee": -fee},
        "tradeScope": "maker" if order.kind == "limit" else "taker",
        "cTime": str(trade.time_ms),
    }
