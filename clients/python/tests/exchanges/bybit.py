"""Bybit's API v5, with a unified account. Its answer to an order has only the ids."""

from exchanges.server import FEE_RATE, Refusal, Server, now_ms

ERRORS = {
    "funds": (170131, "Insufficient balance."),
    "late": (10002, "invalid request, please check your server timestamp or recv_window param"),
    "no_order": (170213, "Order does not exist."),
    "doubt": (170146, "Order creation timeout"),
    "rate": (10006, "Too many visits!"),
}


class Bybit(Server):
    name, order_route = "bybit", "order_create"
    settings = {"options": {"fetchMarkets": {"types": ["spot", "linear"]}}}

    def success(self, result):
        return 200, {"retCode": 0, "retMsg": "OK", "result": result, "time": now_ms()}

    def failure(self, cause):
        code, message = ERRORS[cause]
        return 200, {"retCode": code, "retMsg": message, "result": {}, "time": now_ms()}

    def check_deadline(self, headers):
        if "X-BAPI-TIMESTAMP" in headers and now_ms() > int(headers["X-BAPI-TIMESTAMP"]) + int(headers["X-BAPI-RECV-WINDOW"]):
            raise Refusal("late")

    def user_query_api(self, _):
        return {"unified": 0, "uta": 1}

    def account_info(self, _):
        return {"unifiedMarginStatus": 5}

    def market_instruments_info(self, fields):
        symbol = {"symbol": "BTCUSDT", "baseCoin": "BTC", "quoteCoin": "USDT", "status": "Trading", "priceFilter": {"tickSize": "0.1"}}
        if fields["category"] == "spot":
            symbol["lotSizeFilter"] = {"basePrecision": "0.000001", "quotePrecision": "0.0000001"}
        else:
            symbol |= {"contractType": "LinearPerpetual", "settleCoin": "USDT", "lotSizeFilter": {"qtyStep": "0.001"}}
        return {"category": fields["category"], "list": [] if fields.get("status") == "PreLaunch" else [symbol]}

    def order_create(self, fields):
        assert len(fields["orderLinkId"]) <= 36
        is_spot_market_buy = (fields["category"], fields["orderType"], fields["side"]) == ("spot", "Market", "Buy")
        is_cost = is_spot_market_buy and fields.get("marketUnit") != "baseCoin"
        terms = fields["qty"], fields.get("price"), fields.get("triggerPrice"), fields["qty"] if is_cost else None
        order = self.place(fields, fields["orderLinkId"], fields["symbol"], fields["side"], *terms)
        return {"orderId": order.id, "orderLinkId": order.client_id}

    def order_cancel(self, fields):
        # On Spot each kind of order has a book of its own.
        if fields["category"] == "spot" and fields["orderFilter"] != self.order(fields["orderId"]).fields.get("orderFilter", "Order"):
            raise Refusal("no_order")

        order = self.cancel(fields["orderId"])
        return {"orderId": order.id, "orderLinkId": order.client_id}

    def order_realtime(self, fields):
        orders = [it for it in self.orders if it.id == fields["orderId"]] if "orderId" in fields else self.listed("open")
        return {"list": [shown(order) for order in orders]}

    def order_history(self, fields):
        orders = map(shown, self.listed("filled", "canceled"))
        return {"list": [order for order in orders if fields.get("orderStatus") in (None, order["orderStatus"])]}

    def execution_list(self, fields):
        trades = self.trades(fields.get("orderId"))[::-1]
        start = int(fields.get("cursor", 0))
        end = start + int(fields.get("limit", 50))
        return {"list": [execution(trade) for trade in trades[start:end]], "nextPageCursor": str(end) if end < len(trades) else ""}


def shown(order):
    statuses = {"open": "PartiallyFilled" if order.filled else "Untriggered" if order.trigger else "New", "filled": "Filled"}
    canceled = "PartiallyFilledCanceled" if order.filled and order.fields["category"] == "spot" else "Cancelled"
    return {
        **{name: order.fields.get(name, "") for name in ("orderLinkId", "symbol", "side", "orderType", "qty", "marketUnit", "price", "triggerPrice")},
        "reduceOnly": order.fields.get("reduceOnly", False),
        "orderId": order.id,
        "orderStatus": statuses.get(order.state, canceled),
        "cumExecQty": order.filled,
        "createdTime": str(order.time_ms),
    }


def execution(trade):
    order = trade.order
    is_fee_in_base = order.fields["category"] == "spot" and order.side == "buy"
    return {
        "execId": trade.id,
        "orderId": order.id,
        "symbol": order.symbol,
        "side": order.side.capitalize(),
        "execQty": trade.quantity,
        "execPrice": trade.price,
        "execFee": trade.quantity * FEE_RATE * (1 if is_fee_in_base else trade.price),
        "execTime": str(trade.time_ms),
        "isMaker": order.kind == "limit",
    }
