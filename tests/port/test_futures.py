"""The port on a futures account: its routes, and a bot on unmodified ccxt."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import ccxt
from desk import Port, eventually
from futures import FuturesBot, FuturesScenario, Row
from rest import TIMEOUT_S, Answer, Socket, now_ms
from websockets import InvalidStatus

LONG = {"symbol": "BTCUSDT", "side": "BUY", "positionSide": "LONG"}
MARKET = {**LONG, "type": "MARKET", "quantity": "0.002"}
RESTING = {**LONG, "type": "LIMIT", "timeInForce": "GTX", "quantity": "0.002", "price": "57000"}
STOP = {**LONG, "side": "SELL", "algoType": "CONDITIONAL", "type": "STOP_MARKET", "triggerPrice": "57000", "workingType": "MARK_PRICE"}


class Ccxt(FuturesScenario):
    def test_bot_trades_through_faults(self) -> None:
        bot = FuturesBot(self, "futures_with_ccxt")
        self.trade_through_faults(bot)
        self.survive_liquidation(self.hand_over(bot, lambda: FuturesBot(self, "futures_with_ccxt")))


class Requests(FuturesScenario):
    @classmethod
    def setUpClass(cls) -> None:
        """Gives ETHUSDT to another strategy, with isolated margin."""
        super().setUpClass()
        symbols = {"hedge": "BTCUSDT", "eth": "ETHUSDT"}
        strategies = {name: {"accounts": ["hedge"], "lease": name, "symbols": [symbol]} for name, symbol in symbols.items()}
        cls.desk.configure(lambda desk: desk["strategies"].update(strategies))
        cls.desk.configure(lambda desk: desk["accounts"]["hedge"].update(symbols={"ETHUSDT": {"margin_type": "isolated"}}))
        cls.desk.run("venue configure usdm --account hedge --yes --reason test")
        eventually(lambda: not cls.desk.run("status")["problems"])

        quote = {"side": "SELL", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "3000"}
        cls.desk.control("orders", {"product": "futures", "symbol": "ETHUSDT", **quote})

    def setUp(self) -> None:
        super().setUp()
        self.port = Port(self, self.desk, strategy="hedge")
        self.stream = self.port.open(f"/private/ws?listenKey={self.ok('POST listenKey')['listenKey']}")
        self.addCleanup(self.stream.close)

    def tearDown(self) -> None:
        for route in ("allOpenOrders", "algoOpenOrders"):
            self.ok(f"DELETE {route}", symbol="BTCUSDT")

    def send(self, request: str, params: Row | None = None, **more: object) -> Answer:
        method, path = request.split()
        return self.port.send(f"{method} {path if path[0] == '/' else '/fapi/v1/' + path}", params, **more)

    def ok(self, request: str, params: Row | None = None, **more: object) -> Row:
        answer = self.send(request, params, **more)
        self.assertEqual(answer.status, 200, answer)
        return answer.body

    def event(self, *kinds: str) -> Row:
        while (event := json.loads(self.stream.recv(TIMEOUT_S)))["e"] not in kinds:
            pass
        return event

    def changes(self, count: int) -> list[str]:
        """Returns the next events of orders and stops, each as its execution type, or `stop`, and its status."""
        contents = [self.event("ORDER_TRADE_UPDATE", "ALGO_UPDATE")["o"] for _ in range(count)]
        return [f"{content.get('x', 'stop')} {content['X']}" for content in contents]

    def writes_at_exchange(self) -> dict[str, int]:
        return {name: count for name, count in self.desk.control("usage")["requests"].items() if "/fapi/" in name and not name.startswith("GET")}

    def test_only_the_desks_settings_pass(self) -> None:
        self.assertEqual(self.ok("POST leverage", symbol="BTCUSDT", leverage=5)["leverage"], 5)
        before = self.writes_at_exchange()
        self.assert_refused(self.send("POST marginType", symbol="BTCUSDT", marginType="CROSSED"), -4046)
        self.assert_refused(self.send("POST positionSide/dual", dualSidePosition="true"), -4059)
        self.assert_refused(self.send("POST multiAssetsMargin", multiAssetsMargin="false"), -4171)

        self.assert_refused(self.send("POST leverage", symbol="BTCUSDT", leverage=6), -1020, "is 5 in the desk file, not 6")
        self.assert_refused(self.send("POST leverage", symbol="ETHUSDT", leverage=5), -1121)
        self.assert_refused(self.send("POST marginType", symbol="BTCUSDT", marginType="ISOLATED"), -1020, "marginType")
        self.assert_refused(self.send("POST positionSide/dual", dualSidePosition="false"), -1020, "dualSidePosition")
        self.assert_refused(self.send("POST multiAssetsMargin", multiAssetsMargin="true"), -1020, "multiAssetsMargin")
        self.assertEqual(self.writes_at_exchange(), before)

    def test_unsupported_requests_are_never_forwarded(self) -> None:
        self.ok("GET /fapi/v3/balance")
        before = self.writes_at_exchange()
        for request in ("POST countdownCancelAll", "POST /sapi/v1/asset/transfer"):
            self.assert_refused(self.send(request), -1020, request.split()[1])
        self.assert_refused(self.send("POST /api/v3/order", RESTING), -1020, "only Binance USD-M futures")
        self.assert_refused(self.send("POST positionMargin", symbol="BTCUSDT", amount=1, type=2), -1020, "liquidation")
        self.assert_refused(self.send("POST order", RESTING, icebergQty=1), -1020, "icebergQty")
        self.assert_refused(self.send("POST order", MARKET, type="STOP_MARKET", stopPrice=61000), -4120)
        self.assert_refused(self.send("POST order", MARKET, positionSide="BOTH"), -4061)
        self.assert_refused(self.send("POST order", MARKET, side="SELL", reduceOnly="true"), -1106)
        self.assert_refused(self.send("POST order", RESTING, price="57000.01"), -4014)
        self.assertEqual(self.ok("GET /sapi/v1/capital/config/getall"), [])
        self.assertEqual(self.writes_at_exchange(), before)

    def test_log_has_no_listen_key(self) -> None:
        key = self.ok("POST listenKey")["listenKey"]
        self.assert_refused(self.port.raw("GET", f"/ws/{key}"), -1020)
        self.assert_refused(self.send("GET openOrders", {key: 1}), -1020)
        self.assertRaises(InvalidStatus, self.port.open, f"/private/misspelt/{key}")

        eventually(lambda: self.port.holder.log.read_text().count("refused a request") == 3)
        self.assertNotIn(key[:16], self.port.holder.log.read_text())

    def test_first_requests_of_libraries_pass(self) -> None:
        ping = self.port.raw("GET", "/api/v3/ping")
        self.assertEqual((ping.status, "X-MBX-USED-WEIGHT" in ping.headers), (200, True))

        key = self.ok("POST listenKey")["listenKey"]
        with self.port.open("/private/stream") as stream:
            stream.send(json.dumps({"method": "SUBSCRIBE", "params": [key], "id": "a"}))
            self.assertEqual(json.loads(stream.recv(TIMEOUT_S)), {"result": None, "id": "a"})

            order = self.ok("POST order", RESTING)
            while (message := json.loads(stream.recv(TIMEOUT_S)))["data"]["e"] != "ORDER_TRADE_UPDATE":
                pass
            self.assertEqual((message["stream"], message["data"]["o"]["i"]), (key, order["orderId"]))

    def test_stop_of_ccxt_passes_websocket_api(self) -> None:
        repeated = {"stopLossPrice": 57000, "clientOrderId": "mine", "hedged": "true"}
        stop = Socket(self, self.port, "/ws-fapi/v1").send("algoOrder.place", STOP | repeated | {"quantity": "0.002", "clientAlgoId": "mine"})
        self.assertEqual((stop.status, stop.body.get("clientAlgoId")), (200, "mine"), stop)

    def test_exchanges_refusal_keeps_its_code(self) -> None:
        self.assert_refused(self.send("POST order", RESTING, price="60100"), -5022)
        self.assert_refused(self.send("POST algoOrder", STOP, quantity="0.002", triggerPrice="61000"), -2021)

    def use_freqtrades_port(self) -> None:
        """With its database on a server, Freqtrade has no state file, to which the test would have to write its orders."""
        self.port.holder.stop()
        self.port = Port(self, self.desk, strategy="hedge", flags="--ttl 60s --preset freqtrade", FREQTRADE__DB_URL="postgresql:///trades")

    def test_freqtrades_ccxt_knows_the_refusals(self) -> None:
        self.use_freqtrades_port()

        for request, params, error in (
            ("POST algoOrder", STOP | {"quantity": "0.002", "triggerPrice": "61000"}, ccxt.OrderImmediatelyFillable),
            ("POST order", RESTING | {"price": "60100"}, ccxt.InvalidOrder),
        ):
            status, body, _ = self.send(request, params)
            with self.assertRaises(error):
                ccxt.binanceusdm().handle_errors(status, "", f"http://{self.port.address}/", "POST", {}, json.dumps(body), body, {}, None)

    def test_freqtrades_cancel_waits_for_breaker(self) -> None:
        self.use_freqtrades_port()

        self.ok("POST order", MARKET)
        stop = {"algoId": self.ok("POST algoOrder", STOP, quantity="0.002")["algoId"]}

        with ThreadPoolExecutor() as pool:
            with self.desk.switched("breaker trip usdm --yes", "breaker reset usdm"):
                self.assert_refused(self.send("DELETE algoOrder", stop), -1008, "tenure: BREAKER_OPEN")
                held = pool.submit(self.send, "DELETE algoOrder", stop)
                self.assertRaises(TimeoutError, held.result, 1)
            self.assertEqual(held.result().status, 200)
        self.ok("POST order", MARKET, side="SELL")

    def test_stop_is_an_order_after_trigger(self) -> None:
        self.ok("POST order", MARKET)
        stop_id = self.ok("POST algoOrder", STOP, closePosition="true", clientAlgoId="my.stop")["algoId"]
        self.assertEqual(self.changes(3), ["NEW NEW", "TRADE FILLED", "stop NEW"])
        self.assertEqual(self.ok("POST algoOrder", STOP, closePosition="true", clientAlgoId="my.stop")["algoId"], stop_id)
        self.assert_refused(self.send("POST algoOrder", STOP, quantity="0.001", clientAlgoId="my.stop"), -4116)

        ids = {"symbol": "BTCUSDT", "orderId": stop_id}
        self.assert_refused(self.send("GET order", ids), -2013)
        self.assert_refused(self.send("DELETE order", ids), -2011)
        self.ok("DELETE allOpenOrders", symbol="BTCUSDT")
        self.assertEqual((self.ok("GET openOrders"), [stop["algoId"] for stop in self.ok("GET openAlgoOrders")]), ([], [stop_id]))

        self.desk.control("settings", {"futures": {"fill_before_trigger_event": True}})
        self.desk.on_account("futures/trigger", algo_id=self.desk.waiting_stops()[0]["algoId"])
        self.assertEqual(self.changes(5), ["stop TRIGGERING", "stop TRIGGERED", "NEW NEW", "TRADE FILLED", "stop FINISHED"])
        self.assertEqual(self.ok("GET algoOrder", clientAlgoId="my.stop")["actualOrderId"], str(stop_id))
        order = self.ok("GET order", ids)
        self.assertEqual([order[name] for name in ("type", "origType", "status")], ["MARKET", "STOP_MARKET", "FILLED"])

        (trade,) = self.ok("GET userTrades", ids)
        at_exchange = [it for it in self.desk.ledger("trades") if it["symbol"] == "BTCUSDT"][-1]
        for name in ("id", "qty", "price", "commission", "realizedPnl"):
            self.assertEqual(Decimal(trade[name]), Decimal(at_exchange[name]), name)

    def test_trailing_stop_is_as_at_exchange(self) -> None:
        trailing = {**LONG, "side": "SELL", "algoType": "CONDITIONAL", "type": "TRAILING_STOP_MARKET", "quantity": "0.002", "callbackRate": "0.25"}
        self.assert_refused(self.send("POST algoOrder", trailing, callbackRate="0.09"), -2007, "callbackRate (in 0.01 %) must be at least 10")

        self.ok("POST order", MARKET)
        options = {"activatePrice": "61000", "priceProtect": "true", "timeInForce": "GTE_GTC"}
        stop = Socket(self, self.port, "/ws-fapi/v1").send("algoOrder.place", trailing | options).body
        (at_exchange,) = self.desk.waiting_stops()
        for name in ("orderType", "timeInForce", "priceProtect"):
            self.assertEqual(stop[name], at_exchange[name], name)
        for name in ("callbackRate", "activatePrice", "triggerPrice"):
            self.assertEqual(Decimal(stop[name]), Decimal(at_exchange[name]), name)
        self.assertEqual(self.changes(3), ["NEW NEW", "TRADE FILLED", "stop NEW"])

        self.ok("POST order", MARKET, side="SELL")
        self.assertCountEqual(self.changes(3), ["NEW NEW", "TRADE FILLED", "stop EXPIRED"])

    def test_dated_order_keeps_whole_seconds(self) -> None:
        until_ms = now_ms() // 1000 * 1000 + 3_600_000
        dated = {**RESTING, "timeInForce": "GTD", "goodTillDate": until_ms + 999}
        order, too_early = self.ok("POST batchOrders", batchOrders=json.dumps([dated, {**dated, "goodTillDate": now_ms()}]))
        self.assertEqual(too_early["code"], -5040)
        self.assertIn("goodTillDate must", too_early["msg"])

        event = self.event("ORDER_TRADE_UPDATE")["o"]
        shown = [(it["timeInForce"], it["goodTillDate"]) for it in (order, *self.desk.resting())]
        self.assertEqual([*shown, (event["f"], event["gtd"])], [("GTD", until_ms)] * 3)

    def test_margin_is_added_at_most_once(self) -> None:
        margin = {"symbol": "ETHUSDT", "positionSide": "LONG", "amount": "2.5", "type": 1}
        self.assert_refused(self.send("POST positionMargin", margin), -1121)
        self.assert_refused(self.send("POST positionMargin", margin, symbol="BTCUSDT"), -4049)

        owner = Port(self, self.desk, strategy="eth")
        owner.ok("POST /fapi/v1/order", MARKET, symbol="ETHUSDT", quantity="0.1")
        self.assertEqual(owner.ok("POST /fapi/v1/positionMargin", margin)["amount"], 2.5)
        self.assert_refused(owner.send("POST /fapi/v1/positionMargin", margin, amount="1000000000"), -4050)
        with self.lost_answers("POST positionMargin"):
            self.assert_refused(owner.send("POST /fapi/v1/positionMargin", margin), -1007, "read the position", status=408)
        self.assertEqual([Decimal(change["amount"]) for change in self.desk.ledger("margin_changes")], [Decimal("2.5")] * 2)

    def test_failed_trigger_expires_the_stop(self) -> None:
        self.ok("POST algoOrder", STOP, side="BUY", triggerPrice="61000", quantity="0.002")
        self.desk.on_account("futures/trigger", algo_id=self.desk.waiting_stops()[0]["algoId"], fail=True)
        self.assertEqual(self.changes(2), ["stop NEW", "stop EXPIRED"])

    def test_liquidation_refuses_entries_at_once(self) -> None:
        """An entry that waited would hold back the stop behind it."""
        self.ok("POST order", MARKET)
        self.desk.on_account("futures/liquidate", position_side="LONG", quantity="0.001")
        self.assertEqual(self.changes(4), ["NEW NEW", "TRADE FILLED", "NEW NEW", "CALCULATED FILLED"])

        (forced,) = self.ok("GET forceOrders", autoCloseType="LIQUIDATION")
        self.assertEqual(forced, self.ok("GET order", symbol="BTCUSDT", orderId=forced["orderId"]))
        week_ms = 7 * 24 * 3_600_000
        self.assertEqual(self.ok("GET forceOrders", endTime=forced["time"] + week_ms), [forced])
        for params in ({"autoCloseType": "ADL"}, {"symbol": "ETHUSDT"}, {"endTime": forced["time"] + week_ms + 1}, {"startTime": now_ms() + 60_000}):
            self.assertEqual(self.ok("GET forceOrders", params), [], params)

        self.assert_refused(self.send("POST order", MARKET), -1008, "tenure: MODE: only reducing orders")
        self.ok("POST order", MARKET, side="SELL", quantity="0.001")
        (finding,) = self.desk.run("reconcile findings")
        self.desk.run(f"reconcile accept {finding['id']} --yes --reason test")

    def test_amendment_keeps_the_ids(self) -> None:
        order = self.ok("POST order", RESTING)
        amendment = {"symbol": "BTCUSDT", "side": "BUY", "orderId": order["orderId"], "quantity": "0.003", "price": "57100"}
        amended = self.ok("PUT order", amendment, modifyId=7)
        names = ("orderId", "clientOrderId", "origQty", "price", "modifyId")
        self.assertEqual([amended[name] for name in names], [order["orderId"], order["clientOrderId"], "0.003", "57100", 7])
        self.assertEqual(self.changes(2), ["NEW NEW", "AMENDMENT NEW"])
        self.assertEqual([Decimal(it["price"]) for it in self.desk.resting()], [57100])

        self.assert_refused(self.send("PUT order", amendment, reduceOnly="false"), -5027)
        self.assert_refused(self.send("PUT order", amendment, price="57200", reduceOnly="true"), -5047)
        self.assert_refused(self.send("PUT order", amendment, quantity="100"), -2010, "notional_max")
        self.ok("DELETE order", symbol="BTCUSDT", origClientOrderId=order["clientOrderId"])
        self.assert_refused(self.send("PUT order", amendment, price="57200"), -2013)

    def test_amendment_that_cancels_returns_the_order(self) -> None:
        order = self.ok("POST order", RESTING)
        crossing = {"symbol": "BTCUSDT", "side": "BUY", "orderId": order["orderId"], "quantity": "0.002", "price": "60100"}
        self.assertEqual(self.ok("PUT order", crossing)["status"], "CANCELED")

    def test_repeated_amendment_joins_the_pending_one(self) -> None:
        order = self.ok("POST order", RESTING)
        amendment = {"symbol": "BTCUSDT", "side": "BUY", "orderId": order["orderId"], "quantity": "0.003", "price": "57100"}
        before = self.writes_at_exchange().get("PUT /fapi/v1/order", 0)
        self.desk.control("faults", {"faults": [{"on": "event", "count": None, "do": "lose"}]})
        self.desk.fault({"hang": {"ms": 1500, "executed": True}}, match={"method": "PUT", "path": "/fapi/v1/order"})

        with ThreadPoolExecutor(1) as pool:
            first = pool.submit(self.ok, "PUT order", amendment)
            eventually(lambda: self.writes_at_exchange()["PUT /fapi/v1/order"] > before)
            self.assertEqual((self.ok("PUT order", amendment)["price"], first.result()["price"]), ("57100", "57100"))
        self.desk.end_faults()
        self.assertEqual(self.writes_at_exchange()["PUT /fapi/v1/order"], before + 1)

    def test_equal_amendments_join_before_the_port_sees_one(self) -> None:
        order = self.ok("POST order", RESTING)
        amendment = {"symbol": "BTCUSDT", "side": "BUY", "orderId": order["orderId"], "quantity": "0.003", "price": "57100"}
        before = self.writes_at_exchange().get("PUT /fapi/v1/order", 0)
        self.desk.control("faults", {"faults": [{"on": "event", "count": None, "do": "lose"}]})
        self.desk.fault({"hang": {"ms": 1500, "executed": True}}, match={"method": "PUT", "path": "/fapi/v1/order"})
        self.addCleanup(self.desk.end_faults)

        with ThreadPoolExecutor(8) as pool:
            prices = list(pool.map(lambda _: self.ok("PUT order", amendment)["price"], range(8)))
        self.assertEqual(prices, ["57100"] * 8)
        self.assertEqual(self.writes_at_exchange()["PUT /fapi/v1/order"], before + 1)

    def test_leverage_needs_no_answer_of_the_exchange(self) -> None:
        self.desk.fault({"hang": {"ms": 3000, "executed": True}}, match={"method": "GET", "path": "/fapi/v1/symbolConfig"}, count=None)
        self.addCleanup(self.desk.end_faults)
        self.assertEqual(self.ok("POST leverage", symbol="BTCUSDT", leverage=5)["maxNotionalValue"], "INF")

    def test_batch_has_a_row_for_each(self) -> None:
        first, refused, second = self.ok("POST batchOrders", batchOrders=json.dumps([RESTING, {**RESTING, "icebergQty": 1}, RESTING]))
        self.assertEqual((first["status"], refused["code"], second["status"]), ("NEW", -1020, "NEW"))
        self.assertLess(first["orderId"], second["orderId"])

        amendment = {"symbol": "BTCUSDT", "side": "BUY", "orderId": first["orderId"], "quantity": "0.002", "price": "57100"}
        self.assertEqual([row["price"] for row in self.ok("PUT batchOrders", batchOrders=json.dumps([amendment]))], ["57100"])
        rows = self.ok("DELETE batchOrders", symbol="BTCUSDT", origClientOrderIdList=json.dumps([first["clientOrderId"], "unknown"]))
        self.assertEqual((rows[0]["status"], rows[1]["code"]), ("CANCELED", -2011))

    def test_bot_sees_only_its_own_symbols(self) -> None:
        other = Port(self, self.desk, strategy="eth")
        other.ok("POST /fapi/v1/order", MARKET, symbol="ETHUSDT", quantity="0.1")
        self.desk.control("futures/funding", {"symbol": "ETHUSDT", "rate": "0.001"})

        while (update := self.event("ACCOUNT_UPDATE")["a"])["m"] != "FUNDING_FEE":
            self.assertNotIn("ETHUSDT", json.dumps(update))
        for path in ("/fapi/v2/account", "/fapi/v3/positionRisk", "/fapi/v1/income"):
            self.assertIn("ETHUSDT", json.dumps(other.ok(f"GET {path}")))
            self.assertNotIn("ETHUSDT", json.dumps(self.ok(f"GET {path}")))
        self.assertEqual(self.ok("GET allOrders", symbol="ETHUSDT"), [])

    def test_owner_sees_an_order_by_hand(self) -> None:
        by_hand = self.desk.on_account("orders", product="futures", **RESTING)
        order = self.event("ORDER_TRADE_UPDATE")["o"]
        self.assertEqual((order["c"], order["ps"], order["q"]), (f"external-{order['i']}", "LONG", "0.002"))

        self.assert_refused(self.send("DELETE order", symbol="BTCUSDT", orderId=order["i"]), -2010)
        self.assert_refused(self.send("DELETE allOpenOrders", symbol="BTCUSDT"), -2010, f"order {order['i']} stays")
        self.desk.on_account("expire", product="futures", order_id=by_hand["orderId"])
        self.assertEqual(self.changes(1), ["EXPIRED EXPIRED"])

    def test_cancel_all_covers_a_stop_once_adopted(self) -> None:
        direct = self.desk.client("hedge").ok("POST /fapi/v1/algoOrder", STOP, quantity="0.002", clientAlgoId="earlier")
        self.assertEqual(self.changes(1), ["stop NEW"])
        self.ok("POST algoOrder", STOP, quantity="0.001")

        self.assert_refused(self.send("DELETE algoOpenOrders", symbol="BTCUSDT"), -2010, "tenure order adopt --account hedge --strategy hedge")
        (stop,) = self.ok("GET openAlgoOrders")
        self.assertEqual((stop["clientAlgoId"], stop["triggerPrice"]), (f"external-{stop['algoId']}", "57000"))

        self.desk.adopt("hedge", 1)
        eventually(lambda: [(it["algoId"], it["clientAlgoId"]) for it in self.ok("GET openAlgoOrders")] == [(direct["algoId"], "earlier")])
        self.ok("DELETE algoOpenOrders", symbol="BTCUSDT")
        self.assertEqual((self.desk.waiting_stops(), self.ok("GET algoOrder", algoId=direct["algoId"])["algoStatus"]), ([], "CANCELED"))

    def test_adopted_stop_trades_under_its_id(self) -> None:
        self.ok("POST order", MARKET)
        stop_id = self.desk.client("hedge").ok("POST /fapi/v1/algoOrder", STOP, closePosition="true")["algoId"]
        self.assertEqual(self.changes(3), ["NEW NEW", "TRADE FILLED", "stop NEW"])
        self.desk.adopt("hedge", 1)

        self.desk.on_account("futures/trigger", algo_id=stop_id)
        self.assertEqual(self.changes(5), ["stop TRIGGERING", "stop TRIGGERED", "NEW NEW", "TRADE FILLED", "stop FINISHED"])
        self.assertEqual(self.ok("GET algoOrder", algoId=stop_id)["actualOrderId"], str(stop_id))
        self.assertEqual([(it["orderId"], it["qty"]) for it in self.ok("GET userTrades", symbol="BTCUSDT", orderId=stop_id)], [(stop_id, "0.002")])

    def test_websocket_api_and_market_data_work(self) -> None:
        socket = Socket(self, self.port, "/ws-fapi/v1")
        self.assertEqual(socket.send("order.place", RESTING).body["status"], "NEW")
        self.assert_refused(socket.send("userDataStream.subscribe.signature"), -1020)

        (symbol,) = [it for it in self.port.raw("GET", "/fapi/v1/exchangeInfo").body["symbols"] if it["symbol"] == "BTCUSDT"]
        self.assertEqual(("TRAILING_STOP_MARKET" in symbol["orderTypes"], "GTD" in symbol["timeInForce"]), (True, True))
        with self.port.open("/stream?streams=btcusdt@markPrice@1s") as marks:
            self.assertEqual(json.loads(marks.recv(TIMEOUT_S))["data"]["e"], "markPriceUpdate")


if __name__ == "__main__":
    unittest.main()
