"""Kraken's Spot API. It calls bitcoin XBT, reads with POST, takes its fee in the quote asset, and confirms a cancel with a count."""

from exchanges.server import FEE_RATE, Server

ERRORS = {
    "funds": "EOrder:Insufficient funds",
    "no_order": "EOrder:Unknown order",
    "doubt": "EGeneral:Internal error",
    "rate": "EOrder:Rate limit exceeded",
}


class Kraken(Server):
    name, order_route = "kraken", "private_addorder"
    settings = {}

    def success(self, result):
        return 200, {"error": [], "result": result}

    def failure(self, cause):
        return 200, {"error": [ERRORS[cause]]}

    def public_assetpairs(self, _):
        return {"XBTUSDT": {"altname": "XBTUSDT", "base": "XXBT", "quote": "USDT", "pair_decimals": 1, "lot_decimals": 8, "status": "online"}}

    def private_addorder(self, fields):
        assert len(fields["cl_ord_id"]) <= 18
        is_stop = fields["ordertype"].startswith(("stop-loss", "take-profit"))
        price, trigger = (fields.get("price2"), fields["price"]) if is_stop else (fields.get("price"), None)
        cost = fields["volume"] if "viqc" in fields.get("oflags", "") else None

        order = self.place(fields, fields["cl_ord_id"], fields["pair"], fields["type"], fields["volume"], price, trigger, cost)
        return {"txid": [order.id], "descr": {"order": description(order)}}

    def private_cancelorder(self, fields):
        self.cancel(fields["txid"])
        return {"count": 1}

    def private_queryorders(self, fields):
        return {order.id: shown(order) for order in self.orders if order.id == fields["txid"]}

    def private_openorders(self, _):
        return {"open": {order.id: shown(order) for order in self.listed("open")}}

    def private_closedorders(self, _):
        return {"closed": {order.id: shown(order) for order in self.listed("filled", "canceled")}}

    def private_tradeshistory(self, _):
        return {"trades": {trade.id: history_row(trade) for trade in self.trades()}}


def description(order):
    how = f"stop loss {order.trigger}" if order.trigger else f"limit {order.price}" if order.price else "market"
    return f"{order.side} {order.fields['volume']} {order.symbol} @ {how}"


def shown(order):
    terms = {"pair": order.symbol, "type": order.side, "ordertype": order.fields["ordertype"], "price": order.fields.get("price", "0")}
    return {
        "cl_ord_id": order.client_id,
        "status": "closed" if order.state == "filled" else order.state,
        "opentm": order.time_ms / 1000,
        "descr": terms | {"order": description(order)},
        "vol": order.quantity,
        "vol_exec": order.filled,
        "trades": [trade.id for trade in order.trades],
    }


def history_row(trade):
    order = trade.order
    return {
        "ordertxid": order.id,
        "pair": order.symbol,
        "time": trade.time_ms / 1000,
        "type": order.side,
        "ordertype": order.kind,
        "price": trade.price,
        "vol": trade.quantity,
        "fee": trade.quantity * trade.price * FEE_RATE,
        "maker": order.kind == "limit",
    }
