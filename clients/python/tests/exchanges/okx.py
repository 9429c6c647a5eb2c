"""OKX's API v5. A perpetual is traded in contracts of 0.01 BTC, and a fee that is paid has a minus sign."""

from decimal import Decimal

from exchanges.server import FEE_RATE, Refusal, Server, now_ms

CONTRACT_SIZE = Decimal("0.01")

ERRORS = {
    "funds": ("51008", "Order failed. Insufficient USDT balance in account."),
    "late": ("50036", "expTime can't be earlier than the current system time."),
    "no_order": ("51400", "Order cancellation failed as the order has been filled, canceled or does not exist."),
    "doubt": ("51149", "Order timed out. Please try again."),
    "rate": ("50011", "Rate limit reached."),
}


class Okx(Server):
    name, order_route = "okx", "trade_batch_orders"
    settings = {"options": {"fetchMarkets": {"types": ["spot", "swap"]}}}

    def success(self, data):
        return 200, {"code": "0", "msg": "", "data": data}

    def failure(self, cause):
        code, message = ERRORS[cause]
        if cause == "rate":
            return 429, {"code": code, "msg": message}
        return 200, {"code": "1", "msg": "All operations failed", "data": [{"ordId": "", "sCode": code, "sMsg": message}]}

    def check_deadline(self, headers):
        if now_ms() > int(headers.get("expTime", now_ms() + 1)):
            raise Refusal("late")

    def public_instruments(self, fields):
        symbol = {"instType": fields["instType"], "state": "live", "tickSz": "0.1"}
        if fields["instType"] == "SPOT":
            return [symbol | {"instId": "BTC-USDT", "baseCcy": "BTC", "quoteCcy": "USDT", "lotSz": "0.00000001"}]

        contract = {"settleCcy": "USDT", "ctType": "linear", "ctVal": CONTRACT_SIZE, "lotSz": "0.01"}
        return [symbol | contract | {"instId": "BTC-USDT-SWAP", "uly": "BTC-USDT"}]

    def trade_batch_orders(self, batch):
        [fields] = batch
        assert fields["clOrdId"].isalnum() and len(fields["clOrdId"]) <= 32
        cost = fields["sz"] if fields.get("tgtCcy") == "quote_ccy" else None
        order = self.place(fields, fields["clOrdId"], fields["instId"], fields["side"], fields["sz"], fields.get("px"), cost=cost)
        return [{"ordId": order.id, "clOrdId": order.client_id, "sCode": "0", "sMsg": "Order placed"}]

    def trade_cancel_order(self, fields):
        order = self.cancel(fields["ordId"])
        return [{"ordId": order.id, "clOrdId": order.client_id, "sCode": "0", "sMsg": ""}]

    def trade_order(self, fields):
        return [shown(self.order(fields["ordId"]))]

    def trade_orders_pending(self, _):
        return [shown(order) for order in self.listed("open")]

    def trade_orders_history(self, fields):
        return [shown(order) for order in self.listed(fields["state"])]

    def trade_fills_history(self, fields):
        return [fill(trade) for trade in self.trades(fields.get("ordId"))]


def shown(order):
    return {
        **{name: order.fields.get(name, "") for name in ("clOrdId", "instId", "side", "ordType", "sz", "px", "tgtCcy")},
        "instType": "SWAP" if order.symbol.endswith("SWAP") else "SPOT",
        "ordId": order.id,
        "state": order.state if order.state != "open" else "partially_filled" if order.filled else "live",
        "accFillSz": order.filled,
        "cTime": str(order.time_ms),
    }


def fill(trade):
    order = trade.order
    is_swap = order.symbol.endswith("SWAP")
    is_fee_in_base = not is_swap and order.side == "buy"
    coins = trade.quantity * (CONTRACT_SIZE if is_swap else 1)
    return {
        "tradeId": trade.id,
        "ordId": order.id,
        "instId": order.symbol,
        "side": order.side,
        "fillSz": trade.quantity,
        "fillPx": trade.price,
        "fee": -coins * FEE_RATE * (1 if is_fee_in_base else trade.price),
        "feeCcy": "BTC" if is_fee_in_base else "USDT",
        "execType": "M" if order.kind == "limit" else "T",
        "ts": str(trade.time_ms),
    }
