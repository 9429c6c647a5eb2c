"""The port on a healthy cluster: its key, ids, routes, errors and limits, and two strategies on one account."""

import contextlib
import gzip
import json
import select
import socket
import threading
import unittest
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from desk import DeskTest, Port, eventually
from rest import MARKET, OCO, RESTING, Rest, Socket, now_ms
from websockets.exceptions import ConnectionClosed, InvalidStatus

REQUEST_BYTES_MAX = 16 * 1024
MESSAGE_BYTES_MAX = 1024 * 1024
CONNECTIONS_MAX = 256
PUBLIC_WEIGHT_MAX = 4500

GZIP = {"Accept-Encoding": "gzip, deflate"}


class Echo(BaseHTTPRequestHandler):
    """A source of market data that returns each request, compressed. It throttles `depth`, and takes the used weight from the query."""

    def do_GET(self):
        self.send_response_only(429 if "depth" in self.path else 200)
        self.send_header("Content-Encoding", self.headers["Accept-Encoding"])
        self.send_header("Retry-After", "3600")
        self.send_header("X-MBX-USED-WEIGHT-1M", self.path.partition("used=")[2] or "1")
        self.end_headers()
        self.wfile.write(gzip.compress(json.dumps({"path": self.path, "key": self.headers["X-MBX-APIKEY"]}).encode()))


class Proxy(BaseHTTPRequestHandler):
    """Tunnels each connection to the simulated exchange, whatever host it names, and notes that host and the login."""

    def do_CONNECT(self) -> None:
        self.server.tunnels.append((self.path, self.headers["Proxy-Authorization"]))
        self.send_response_only(200)
        self.end_headers()
        with socket.create_connection(("127.0.0.1", self.server.exchange_port)) as exchange, contextlib.suppress(OSError):
            other_end = {exchange: self.connection, self.connection: exchange}
            while data := (readable := select.select(list(other_end), [], [])[0][0]).recv(65536):
                other_end[readable].sendall(data)


class Requests(DeskTest):
    def setUp(self):
        super().setUp()

        # A position that an earlier test has left could get a stand-in stop at any moment.
        for position in self.desk.run("position list --strategy grid"):
            if quantity := Decimal(position["quantity"]):
                of_grid = f"--account main --strategy grid --symbol {position['symbol']}"
                self.desk.run(f"position adjust {of_grid} --by {-quantity} --reason test --yes")
        unfinished = ("SUBMITTING", "OPEN", "PENDING_CANCEL")
        eventually(lambda: all(self.desk.orders()[order_id]["status"] not in unfinished for order_id in self.desk.stand_ins()))
        self.port = Port(self, self.desk)

    def tearDown(self):
        if self.port.holder.process.poll() is None:
            self.port.send("DELETE openOrders", symbol="BTCUSDT")

    def token(self):
        self.desk.run("user add bot --role trader --lease-prefix grid --account main")
        return self.desk.run("token issue bot")["token"]

    def test_resting_exit_keeps_its_safety_stop(self):
        """The bot sees one plain order, and the exchange has a list. An exit that trades at once goes alone."""
        self.desk.configure(lambda desk: desk["strategies"]["grid"].update(safety_stop_bps=1000))
        self.addCleanup(self.desk.configure, lambda desk: desk["strategies"]["grid"].pop("safety_stop_bps"))
        self.port.holder.stop()
        self.port = Port(self, self.desk)

        self.port.ok("POST order", MARKET, quantity="0.003")
        eventually(lambda: self.desk.run("position list --strategy grid --symbol BTCUSDT")[0]["safety_stop_price"])
        sale = RESTING | {"side": "SELL", "price": "62000"}
        order = self.port.ok("POST order", sale)

        def open_at_exchange():
            return sorted(it["type"] for it in self.desk.placed() if it["status"] == "NEW" and it["side"] == "SELL")

        self.assertEqual(open_at_exchange(), ["LIMIT_MAKER", "STOP_LOSS"])
        shown = [(it["orderId"], it["type"], it["timeInForce"], it["orderListId"]) for it in self.port.ok("GET openOrders")]
        self.assertEqual(shown, [(order["orderId"], "LIMIT", "GTC", -1)])

        self.assertEqual(self.port.ok("DELETE order", symbol="BTCUSDT", orderId=order["orderId"])["status"], "CANCELED")
        self.assertEqual(open_at_exchange(), [])
        self.assertEqual(self.port.ok("POST order", sale, price="59000")["status"], "FILLED")

    def test_each_grant_has_its_own_key(self):
        self.port.holder.stop()
        port = Port(self, self.desk, TENURE_TOKEN=self.token(), OTHER="kept")
        self.assertEqual(("TENURE_TOKEN" in port.environment, port.environment["OTHER"]), (False, "kept"))
        url = port.environment["TENURE_EXCHANGE_URL"]
        self.assertRegex(url, r"^http://127\.0\.0\.1:\d+$")
        self.assert_refused(Rest(url, self.port.api_key, self.port.secret).send("POST order", RESTING), -2015, status=401)
        self.assert_refused(Rest(url, port.api_key, self.port.secret).send("POST order", RESTING), -1022)
        self.assert_refused(port.send("POST order", RESTING, timestamp=now_ms() - 5001), -1021)
        self.assert_refused(Socket(self, Rest(url, port.api_key, "wrong")).send("session.logon"), -1022)
        self.assert_refused(Socket(self, port).send("order.place", RESTING, is_signed=False), -2014, status=401)
        self.assert_refused(Socket(self, port).send("userDataStream.subscribe", is_signed=False), -2015, status=401)

    def test_wrong_names_fail_before_the_grant(self):
        for words, text in [
            ("grid --strategy gird --account main", 'no strategy \\"gird\\"'),
            ("other --strategy grid --account main", "under the lease grid"),
            ("grid --strategy grid --account sim", "trades on main"),
            ("desk --strategy mm --account sim", "needs a gateway account"),
            ("grid --strategy grid --account main --trader a,b", "--trader"),
            ("grid --strategy grid --account main --exchange-proxy https://127.0.0.1:1", "must be http://HOST:PORT"),
            ("grid --strategy grid --account main --exchange-proxy http://127.0.0.1:1 --exchange-proxy-login missing", "missing"),
        ]:
            ran = self.desk.command(f"lease exec {words} --exchange-port 0 -- true")
            self.assertEqual(ran.returncode, 2, ran)
            self.assertIn(text, ran.stderr)
        taken = self.port.address.split(":")[1]
        self.assertIn("cannot listen", self.desk.command(f"lease exec grid --strategy grid --account main --exchange-port {taken} -- true").stderr)

    def test_risky_settings_are_warnings(self):
        self.assertNotIn("--endpoints", self.port.holder.log.read_text())
        self.assertIn("--endpoints", Port(self, self.desk, strategy="other", TENURE_ENDPOINTS=self.desk.endpoints[0]).holder.log.read_text())

    def test_bot_sees_only_its_own_ids(self):
        stream = Socket(self, self.port).subscribe()
        order = self.port.ok("POST order", MARKET, newClientOrderId="my-Id_1")
        logged = self.desk.orders()[order["orderId"]]
        self.assertRegex(logged["key"], r"^\d{13}-my-Id_1$")
        self.assertEqual(logged["token"], int(self.port.environment["TENURE_FENCING_TOKEN"]))
        self.assertEqual(self.desk.placed()[-1]["clientOrderId"], logged["client_order_id"])
        event, (trade, *_) = stream.event(), self.port.ok("GET myTrades", symbol="BTCUSDT", orderId=order["orderId"])
        self.assertEqual((order["clientOrderId"], event["c"], event["i"], trade["orderId"]), ("my-Id_1", "my-Id_1", *[logged["order_id"]] * 2))

    def test_id_is_free_after_its_order(self):
        mine = {**RESTING, "newClientOrderId": "reused"}
        first = self.port.ok("POST order", mine)
        self.assertEqual(self.port.ok("POST order", mine)["orderId"], first["orderId"])
        self.assert_refused(self.port.send("POST order", mine, price="57001"), -2010, "Duplicate order sent.")
        self.port.ok("DELETE order", symbol="BTCUSDT", origClientOrderId="reused")
        second = self.port.ok("POST order", mine)
        self.assertGreater(second["orderId"], first["orderId"])
        self.assertEqual(self.port.ok("GET order", symbol="BTCUSDT", origClientOrderId="reused")["orderId"], second["orderId"])

    def test_id_counts_in_its_symbol(self):
        self.addCleanup(self.port.send, "DELETE openOrders", symbol="ETHUSDT")
        session, orders = Socket(self, self.port), [RESTING, {**RESTING, "symbol": "ETHUSDT", "quantity": "0.01", "price": "2900"}]
        # Both arrive within a millisecond, which is the timestamp of their keys.
        for request in [session.request("order.place", {**order, "newClientOrderId": "level"}) for order in orders]:
            session.connection.send(request)
        for placed in [session.answer().body for _ in orders]:
            self.assertEqual(self.port.ok("GET order", symbol=placed["symbol"], origClientOrderId="level")["orderId"], placed["orderId"])

    def test_replacement_follows_its_cancel(self):
        stream, bid = Socket(self, self.port).subscribe(), {**RESTING, "newClientOrderId": "bid"}
        self.port.ok("POST order", bid)
        # The log learns of the new order by its event, and of the cancel only by the late answer.
        self.desk.control("faults", {"faults": [{"on": "event", "match": {"execution": "CANCELED"}, "do": "lose"}]})
        self.desk.fault({"delay": {"after_ms": 300}}, {"path": "/api/v3/order/cancelReplace"})
        self.port.ok("POST order/cancelReplace", bid, price=57001, cancelReplaceMode="STOP_ON_FAILURE", cancelOrigClientOrderId="bid")
        self.assertEqual(stream.executions(3), ["NEW NEW", "CANCELED CANCELED", "NEW NEW"])

    def test_list_ids_are_free_after_it(self):
        mine = {**OCO, "listClientOrderId": "guard", "stopClientOrderId": "stop"}
        first = self.port.ok("POST order/oco", mine)
        self.assertEqual(self.port.ok("POST order/oco", mine)["orders"], first["orders"])
        self.assertEqual(self.port.ok("POST order/oco", OCO, stopClientOrderId="stop")["orders"], first["orders"])
        for request, params in [
            ("POST order/oco", {**OCO, "listClientOrderId": "guard", "price": 62001}),
            ("POST order/oco", {**OCO, "limitClientOrderId": "stop", "price": 62001}),
            ("POST order/oco", {**OCO, "limitClientOrderId": "twice", "stopClientOrderId": "twice"}),
            ("POST order", {**RESTING, "newClientOrderId": "stop"}),
        ]:
            self.assert_refused(self.port.send(request, params), -2010, "Duplicate order sent.")
        self.port.ok("DELETE orderList", symbol="BTCUSDT", listClientOrderId="guard")
        second = self.port.ok("POST order/oco", mine)
        self.assertGreater(second["orderListId"], first["orderListId"])
        self.assertEqual(self.port.ok("GET orderList", origClientOrderId="guard")["orderListId"], second["orderListId"])

    def test_successor_sees_earlier_lists(self):
        done, half = self.port.ok("POST order/oco", OCO, listClientOrderId="done"), self.port.ok("POST order/oco", OCO)
        self.port.ok("DELETE orderList", symbol="BTCUSDT", orderListId=done["orderListId"])
        stop, target = half["orders"]
        self.desk.fill(target["orderId"], quantity="0.001")
        eventually(lambda: self.port.query(stop)["status"] == "EXPIRED")
        self.port.holder.stop()
        session = Socket(self, Port(self, self.desk)).subscribe()
        self.assertEqual([row["orders"] for row in session.send("openOrderLists.status").body], [half["orders"]])
        self.assertEqual([row["orders"] for row in session.send("allOrderLists", {"limit": 2}).body], [done["orders"], half["orders"]])
        self.assertEqual(session.send("orderList.status", {"origClientOrderId": "done"}).body["listOrderStatus"], "ALL_DONE")
        self.assertEqual(session.send("orderList.cancel", {"symbol": "BTCUSDT", "orderListId": half["orderListId"]}).status, 200)
        self.assertEqual(session.executions(2), ["CANCELED CANCELED", "ALL_DONE"])
        other = Port(self, self.desk, strategy="other")
        self.assert_refused(other.send("GET orderList", orderListId=done["orderListId"]), -2018)
        self.assertEqual(other.ok("GET allOrderList"), [])

    def test_refused_list_leaves_nothing(self):
        stream = Socket(self, self.port).subscribe()
        with self.desk.switched("kill-switch engage --yes", "kill-switch release"):
            self.assert_refused(stream.send("orderList.place", OCO), -1008, "KILLED")
        self.assertEqual([order["status"] for _, order in sorted(self.desk.orders().items())[-2:]], ["DENIED"] * 2)
        self.assert_refused(stream.send("orderList.place", {**OCO, "stopPrice": 61000}), -2010, "relationship of the prices")
        self.assertEqual(self.port.ok("GET openOrderList"), [])
        self.port.ok("POST order", MARKET)
        self.assertEqual(stream.executions(2), ["NEW NEW", "TRADE FILLED"])

    def test_test_order_meets_the_desk(self):
        before = self.desk.orders(), self.desk.placed()
        self.assertEqual(self.port.ok("POST order/test", MARKET), {})
        self.assert_refused(self.port.send("POST order/test", RESTING, quantity="5"), -2010, "tenure: LIMIT: notional_max")
        with self.desk.switched("kill-switch engage --yes", "kill-switch release"):
            self.assert_refused(Socket(self, self.port).send("order.test", RESTING), -1008, "KILLED")
        self.assertEqual((self.desk.orders(), self.desk.placed()), before)

    def test_undelivered_answer_is_given_again(self):
        mine, before = {**MARKET, "newClientOrderId": "undelivered"}, len(self.desk.placed())
        stream = Socket(self, self.port).subscribe()
        self.desk.fault({"delay": {"before_ms": 700}})
        connection = self.port.begin("POST order", mine)
        eventually(lambda: self.desk.control("faults")["faults"][0]["met"] == 1)
        connection.close()
        self.assertEqual(stream.executions(2), ["NEW NEW", "TRADE FILLED"])
        self.assertEqual((self.port.ok("POST order", mine)["status"], len(self.desk.placed())), ("FILLED", before + 1))
        self.assertEqual((self.port.ok("POST order", mine)["status"], len(self.desk.placed())), ("FILLED", before + 2))

    def test_successor_sees_earlier_orders(self):
        resting, filled = self.port.ok("POST order", RESTING), self.port.ok("POST order", MARKET, newClientOrderId="earlier")
        self.port.holder.stop()
        port = Port(self, self.desk)
        self.assertEqual([order["clientOrderId"] for order in port.ok("GET openOrders")], [resting["clientOrderId"]])
        self.assertEqual(port.ok("GET order", symbol="BTCUSDT", origClientOrderId="earlier")["orderId"], filled["orderId"])
        self.assertEqual(port.ok("GET myTrades", symbol="BTCUSDT", limit=1)[0]["orderId"], filled["orderId"])
        self.assertEqual(port.ok("DELETE order", symbol="BTCUSDT", orderId=resting["orderId"])["status"], "CANCELED")

    def test_adopted_order_keeps_its_ids(self):
        stream = Socket(self, self.port).subscribe()
        direct = self.desk.client().ok("POST order", RESTING, newClientOrderId="earlier")
        ids = {"symbol": "BTCUSDT", "orderId": direct["orderId"]}
        self.desk.adopt("grid", 1)

        self.assertEqual(self.port.ok("GET order", ids)["clientOrderId"], "earlier")
        self.assertEqual([order["orderId"] for order in self.port.ok("GET openOrders")], [direct["orderId"]])
        self.desk.control("fill", {"account": "main", "symbol": "BTCUSDT", "client_order_id": "earlier", "quantity": "0.001"})

        # The fill has set the last price, which the stops of other tests must be below.
        self.desk.control("price", {"symbol": "BTCUSDT", "price": "60000"})
        while (event := stream.event())["x"] != "TRADE":
            pass
        self.assertEqual((event["i"], event["c"]), (direct["orderId"], "earlier"))
        self.assertEqual(self.port.ok("DELETE order", symbol="BTCUSDT", origClientOrderId="earlier")["orderId"], direct["orderId"])

        # Each new port starts without the closed order.
        for route in ("myTrades", "allOrders"):
            self.port.holder.stop()
            self.port = Port(self, self.desk)
            self.assertEqual([row["orderId"] for row in self.port.ok(f"GET {route}", ids)][:1], [direct["orderId"]], route)

    def test_adopted_list_keeps_its_ids(self):
        direct = self.desk.client().ok("POST order/oco", OCO)
        ids = {"orderListId": direct["orderListId"]}
        adjust = "position adjust --account main --strategy grid --symbol BTCUSDT --reason test --yes --by"
        self.desk.run(f"{adjust} {OCO['quantity']}")
        self.addCleanup(self.desk.run, f"{adjust} -{OCO['quantity']}")
        self.desk.adopt("grid", 2)

        self.assertCountEqual(self.port.ok("GET orderList", ids)["orders"], direct["orders"])
        self.assertEqual([order["orderListId"] for order in self.port.ok("GET openOrders")], [direct["orderListId"]] * 2)
        self.assertEqual(self.port.ok("DELETE orderList", ids, symbol="BTCUSDT")["listOrderStatus"], "ALL_DONE")
        self.assertEqual([order["status"] for order in self.desk.placed()[-2:]], ["CANCELED"] * 2)

    def test_strategies_see_only_their_orders(self):
        other = Port(self, self.desk, strategy="other")
        mine, theirs = self.port.ok("POST order", RESTING), other.ok("POST order", RESTING, newClientOrderId="theirs")
        self.assert_refused(self.port.send("GET order", symbol="BTCUSDT", orderId=theirs["orderId"]), -2013)
        self.assert_refused(self.port.send("DELETE order", symbol="BTCUSDT", orderId=theirs["orderId"]), -2011)
        self.assertNotIn("theirs", json.dumps(self.port.ok("GET allOrders", symbol="BTCUSDT")))
        self.assertEqual(self.port.ok("GET account")["balances"], other.ok("GET account")["balances"])
        self.assertEqual([order["orderId"] for order in self.port.ok("DELETE openOrders", symbol="BTCUSDT")], [mine["orderId"]])
        self.assertEqual([order["orderId"] for order in other.ok("DELETE openOrders", symbol="BTCUSDT")], [theirs["orderId"]])

    def test_unlisted_requests_are_never_forwarded(self):
        before = self.desk.control("usage")["requests"]
        unlisted = ["POST /sapi/v1/capital/withdraw/apply", "POST /sapi/v1/asset/transfer", "POST /api/v3/orderList/oto", "GET /api/v3/myAllocations"]
        for request in [*unlisted, "POST /api/v3/account", "GET /api/v3/depth/../account"]:
            self.assert_refused(self.port.send(request), -1020, request)
            self.assertIn(request, self.port.holder.log.read_text())
        self.assert_refused(self.port.send("POST /fapi/v1/order", RESTING), -1020, "only Binance Spot")
        self.assert_refused(Socket(self, self.port).send("orderList.place.oto"), -1020, "orderList.place.oto")
        for name in ["icebergQty", "pegPriceType", "goodTillDate", "aboveType"]:
            self.assert_refused(self.port.send("POST order", RESTING, **{name: 1}), -1020, name)
        self.assert_refused(self.port.send("GET account", other=1), -1020, "other")
        for headers in ({"Accept": "application/sbe"}, {"X-MBX-TIME-UNIT": "MICROSECOND"}):
            self.assert_refused(self.port.raw("GET", "/api/v3/ping", headers=headers), -1020, "SBE")
        self.assertRaises(InvalidStatus, self.port.open, "/ws-api/v3?responseFormat=sbe")
        after = self.desk.control("usage")["requests"]
        self.assertEqual([name for name in after if after[name] != before.get(name) and not name.startswith("GET")], [])

    def test_bad_requests_disturb_no_renewal(self):
        port = Port(self, self.desk, strategy="other", flags="--ttl 3s")
        session, lease = Socket(self, port), self.desk.run("lease get other")
        frame = json.dumps({"id": 1, "method": "time"})
        # Longer than the lease lasts without a renewal.
        until_ms = now_ms() + 4000
        while now_ms() < until_ms:
            self.assert_refused(port.raw("POST", "/api/v3/order", "a" * REQUEST_BYTES_MAX), -1102, "timestamp")
            self.assert_refused(port.raw("POST", "/api/v3/order", "a" * (REQUEST_BYTES_MAX + 1)), -1101, "limit")
            self.assert_refused(port.raw("POST", "/api/v3/order?" + "a" * (REQUEST_BYTES_MAX + 1)), -1101, "limit")
            self.assert_refused(port.raw("POST", "/api/v3/order?symbol=%ff"), -1100)
            self.assert_refused(port.raw("POST", "/api/v3/order?symbol=A", "symbol=B"), -1101)
            self.assert_refused(port.raw("POST", f"/api/v3/order?timestamp={now_ms()}&signature=a%C3%A9a"), -1022)
            self.assert_refused(port.send("POST order", RESTING, quantity="9" * 20, price="9" * 20), -1013)
            self.assert_refused(port.send("POST order", RESTING, symbol="a b\n"), -1121)
            self.assert_refused(session.raw("[" * 10_000), -1135)
            self.assertEqual(session.raw(frame.ljust(REQUEST_BYTES_MAX)).status, 200)
            self.assert_refused(session.raw(frame.ljust(REQUEST_BYTES_MAX + 1)), -1101, "limit")
        self.assert_refused(session.raw(frame.ljust(MESSAGE_BYTES_MAX)), -1101, "limit")
        self.assertRaises(ConnectionClosed, session.raw, frame.ljust(MESSAGE_BYTES_MAX + 1))
        self.assertEqual(self.desk.run("lease get other")["token"], lease["token"])

    def test_connections_are_limited(self):
        host, number = self.port.address.split(":")
        idle = [socket.create_connection((host, number)) for _ in range(CONNECTIONS_MAX - 1)]
        last = self.port.begin_raw("GET", "/api/v3/time")
        self.assertEqual(last.getresponse().status, 200)
        self.assertRaises(ConnectionError, self.port.raw, "GET", "/api/v3/time")
        for connection in [*idle, last]:
            connection.close()
        eventually(lambda: self.port.raw("GET", "/api/v3/time").status == 200)

    def test_temporary_refusals_are_overload(self):
        for on, off, reason in [
            ("kill-switch engage --yes", "kill-switch release", "KILLED"),
            ("breaker trip sim --yes", "breaker reset sim", "BREAKER_OPEN"),
            ("mode set cancel-only --yes", "mode set normal", "MODE"),
        ]:
            with self.desk.switched(on, off):
                self.assert_refused(self.port.send("POST order", RESTING, newClientOrderId="held"), -1008, f"tenure: {reason}: ")
            orders = self.desk.orders()
            self.assertEqual(orders[max(orders)]["status"], "DENIED")
            self.assert_refused(self.port.send("GET order", symbol="BTCUSDT", origClientOrderId="held"), -2013)

    @contextlib.contextmanager
    def limited(self, **limits):
        self.desk.configure(lambda desk: desk["strategies"]["grid"].update(limits=limits))
        try:
            yield
        finally:
            self.desk.configure(lambda desk: desk["strategies"]["grid"].pop("limits"))

    def test_limits_are_permanent_unless_they_pass(self):
        self.assert_refused(self.port.send("POST order", RESTING, quantity="5"), -2010, "tenure: LIMIT: notional_max")
        with self.limited(message_rate={"count": 2, "per_ms": 3_600_000}):
            self.assert_refused([self.port.send("POST order", RESTING) for _ in range(3)][-1], -1008, "message_rate")
        with self.limited(duplicate_window_ms=60_000):
            self.assert_refused([self.port.send("POST order", RESTING) for _ in range(2)][-1], -1008, "duplicate_window_ms")

    def test_cluster_fences_a_replaced_holder(self):
        order, lease = self.port.ok("POST order", RESTING), self.desk.run("lease get grid")
        self.desk.run(f"lease release grid --token {lease['token']} --holder", lease["holder"])
        successor = Port(self, self.desk)
        self.assert_refused(self.port.send("POST order", RESTING), -2010, "tenure: FENCED: ")
        self.assert_refused(self.port.send("DELETE order", symbol="BTCUSDT", orderId=order["orderId"]), -2010, "tenure: FENCED: ")
        self.assertEqual(len(successor.ok("DELETE openOrders", symbol="BTCUSDT")), 1)

    def test_only_a_purchase_keeps_its_amount(self):
        def filled(**params):
            self.assertEqual(self.port.ok("POST order/test", by_quote, **params), {})
            order = self.port.ok("POST order", by_quote, **params)
            self.assertEqual(order["status"], "FILLED")
            return Decimal(order["origQty"]), Decimal(order["origQuoteOrderQty"])

        by_quote = {"symbol": "BTCUSDT", "side": "BUY", "type": "MARKET"}
        self.assertEqual(filled(quoteOrderQty=5), (Decimal("0.00008"), 5))
        self.assertEqual(filled(quoteOrderQty=100, side="SELL"), (Decimal("0.00166"), 0))
        # With the collar it would count as more than the limit.
        with self.limited(quantity_max="0.00166", price_collar_bps=200):
            self.assertEqual(filled(quoteOrderQty=100), (Decimal("0.00166"), 0))
        self.assert_refused(self.port.send("POST order", by_quote, quoteOrderQty=100, symbol="NOSUCH"), -1121)
        self.assert_refused(self.port.send("POST order", by_quote, quoteOrderQty=200_000), -2010, "notional_max")
        self.assert_refused(self.port.send("POST order", by_quote, quoteOrderQty="0.01"), -1013, "NOTIONAL")
        self.desk.fault({"answer": {"signal": "bad_gateway", "executed": False}}, {"path": "/api/v3/ticker/bookTicker"})
        self.assert_refused(self.port.send("POST order", by_quote, quoteOrderQty=100), -1008, "NO_PRICE")

    def test_session_trades_after_its_logon(self):
        session = Socket(self, self.port)
        self.assertEqual(session.send("session.logon").body["apiKey"], self.port.api_key)
        self.assertEqual(session.send("userDataStream.subscribe", is_signed=False).body, {"subscriptionId": 0})
        order = session.send("order.place", RESTING, is_signed=False).body
        session.send("order.cancel", {"symbol": "BTCUSDT", "orderId": order["orderId"], "newClientOrderId": "why"}, is_signed=False)
        self.assertEqual([(it["c"], it["C"]) for it in (session.event(), session.event())][1], ("why", order["clientOrderId"]))
        self.assertIn("bids", session.send("depth", {"symbol": "BTCUSDT"}, is_signed=False).body)
        session.send("session.logout", is_signed=False)
        self.assert_refused(session.send("order.place", RESTING, is_signed=False), -2014, status=401)

    def test_reconnect_gets_the_missed_events(self):
        key = self.port.raw("POST", "/api/v3/userDataStream").body["listenKey"]
        with self.port.open(f"/ws/{key}") as stream:
            order = self.port.ok("POST order", RESTING)
            next(text for text in stream if "executionReport" in text)
        self.desk.fill(order["orderId"], quantity="0.001")
        self.desk.fill(order["orderId"])
        eventually(lambda: self.port.query(order)["status"] == "FILLED")
        self.assertEqual(Socket(self, self.port).subscribe().executions(2), ["TRADE PARTIALLY_FILLED", "TRADE FILLED"])

    def test_balance_events_are_relayed(self):
        stream = Socket(self, self.port).subscribe()
        self.assertEqual({balance["a"] for balance in stream.event("outboundAccountPosition")["B"]}, {"BTC", "ETH", "USDT"})
        self.desk.control("deposit", {"account": "main", "asset": "ETH", "amount": "3"})
        self.assertEqual(Decimal(stream.event("balanceUpdate")["d"]), 3)

    def test_subscription_obeys_its_filter(self):
        fills = Socket(self, self.port).subscribe(filter={"x": ["TRADE"], "s": ["BTCUSDT"], "e": ["executionReport"]})
        self.port.ok("POST order", RESTING)
        self.port.ok("POST order", MARKET)
        self.assertEqual((fills.executions(1), fills.events), (["TRADE FILLED"], []))
        session = Socket(self, self.port)
        session.send("session.logon")
        for params, code in [({"filter": {"s": ["BTCUSD"]}}, -1121), ({"filter": {"e": []}}, -1130), ({"other": 1}, -1020)]:
            self.assert_refused(session.send("userDataStream.subscribe", params, is_signed=False), code)

    def test_listen_key_is_subscribed_by_message(self):
        key, trades = self.port.raw("POST", "/api/v3/userDataStream").body["listenKey"], "btcusdt@trade"

        def ask(method, *params):
            stream.send(json.dumps({"method": method, "params": params, "id": 7}))
            return next(message for message in map(json.loads, stream) if "id" in message)

        def streams_of_purchase():
            self.port.ok("POST order", MARKET)
            seen = {}
            while not {"trade", "executionReport"} <= seen.keys():
                message = json.loads(stream.recv(30))
                seen[message["data"]["e"]] = message["stream"]
            return seen["trade"], seen["executionReport"]

        with self.port.open("/stream") as stream:
            self.assertEqual(ask("SUBSCRIBE", key, trades), {"result": None, "id": 7})
            self.assertEqual(ask("LIST_SUBSCRIPTIONS")["result"], [trades, key])
            self.assertEqual(streams_of_purchase(), (trades, key))
            self.assertEqual(ask("UNSUBSCRIBE", key), {"result": None, "id": 7})
            self.assertEqual(ask("LIST_SUBSCRIPTIONS")["result"], [trades])
            self.assertIn("UNSUPPORTED", ask("SUBSCRIBE", f"{key}@depth")["msg"])
        with self.port.open(f"/stream?streams={key}/{trades}") as stream:
            self.assertEqual(streams_of_purchase(), (trades, key))
        self.assertRaises(InvalidStatus, self.port.open, f"/ws?listenKey={key}")

    def test_wallet_is_read_with_or_without_one(self):
        def held(**params):
            return {row["asset"]: Decimal(row["free"]) for row in self.port.ok("POST /sapi/v3/asset/getUserAsset", params)}

        self.desk.control("settings", {"delist_schedule": {"ETHUSDT": 4_000_000_000_000}})
        self.addCleanup(self.desk.control, "settings", {"test_network": False})
        for has_wallet in (True, False):
            self.desk.control("settings", {"test_network": not has_wallet})
            for path in ("asset/tradeFee", "capital/config/getall", "spot/delist-schedule"):
                self.assertEqual(self.port.ok(f"GET /sapi/v1/{path}") != [], has_wallet, path)
            self.assertEqual(self.port.ok("GET /sapi/v1/margin/allPairs"), [])
            self.assertEqual(self.port.ok("GET /fapi/v1/exchangeInfo")["symbols"] != [], has_wallet)
            self.assertEqual(self.port.ok("GET /sapi/v1/system/status")["status"], 0)
            self.assertEqual(self.port.ok("GET /sapi/v1/account/status"), {"data": "Normal"})
            self.assertFalse(self.port.ok("GET /sapi/v1/account/apiTradingStatus")["data"]["isLocked"])
            self.assertTrue(self.port.ok("GET /sapi/v1/account/apiRestrictions")["enableSpotAndMarginTrading"])
            self.assertEqual((set(held()), set(held(asset="ETH"))), ({"BTC", "ETH", "USDT"}, {"ETH"}))

    def test_key_shows_what_it_can_do(self):
        def permitted():
            return {name for name, value in self.port.ok("GET /sapi/v1/account/apiRestrictions").items() if value is True}

        self.addCleanup(self.desk.control, "keys", {"account": "main", "permission": "trade", "withdrawals": False})
        self.desk.control("keys", {"account": "main", "withdrawals": True})
        self.assertEqual(permitted(), {"ipRestrict", "enableReading", "enableSpotAndMarginTrading"})
        self.desk.control("keys", {"account": "main", "permission": "read_only"})
        self.assertEqual(permitted(), {"ipRestrict", "enableReading"})

    def serve(self, handler):
        server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def echoing_port(self, strategy="other"):
        return Port(self, self.desk, strategy=strategy, flags=f"--exchange-url http://127.0.0.1:{self.serve(Echo).server_port}")

    def test_market_data_uses_the_proxy(self):
        proxy, login = self.serve(Proxy), self.desk.directory / "proxy.login"
        proxy.tunnels, proxy.exchange_port = [], self.desk.port
        login.write_text("a:b\n")
        port = Port(self, self.desk, strategy="other", flags=f"--exchange-proxy http://127.0.0.1:{proxy.server_port} --exchange-proxy-login {login}")
        self.assertIn("bids", port.raw("GET", "/api/v3/depth?symbol=BTCUSDT").body)
        port.open("/ws/btcusdt@trade").close()
        self.assertEqual(proxy.tunnels, [(f"127.0.0.1:{self.desk.port}", "Basic YTpi")] * 2)

    def test_only_symbols_of_strategy_are_trading(self):
        def set_symbols(symbols):
            self.desk.configure(lambda desk: desk["strategies"]["grid"].update(symbols=symbols))

        self.addCleanup(self.desk.configure, lambda desk: desk["strategies"]["grid"].pop("symbols"))
        for symbols, of_ether in ((["BTCUSDT"], "BREAK"), (["BTCUSDT", "ETHUSDT"], "TRADING")):
            set_symbols(symbols)
            listed = {it["symbol"]: it["status"] for it in self.port.raw("GET", "/api/v3/exchangeInfo", headers=GZIP).body["symbols"]}
            self.assertEqual((listed["BTCUSDT"], listed["ETHUSDT"]), ("TRADING", of_ether))

    def test_exchange_info_has_stricter_rules(self):
        def set_tick(tick):
            self.desk.configure(lambda desk: desk["venues"]["sim"]["symbols"]["BTCUSDT"].update(tick=tick))

        def published_tick():
            filters = self.port.raw("GET", "/api/v3/exchangeInfo?symbol=BTCUSDT", headers=GZIP).body["symbols"][0]["filters"]
            return next(it["tickSize"] for it in filters if it["filterType"] == "PRICE_FILTER")

        self.addCleanup(set_tick, "0.01")
        for tick, published in (("0.5", "0.50000000"), ("0.001", "0.01000000")):
            set_tick(tick)
            self.assertEqual(published_tick(), published)

    def test_market_data_goes_without_key(self):
        port = self.echoing_port()
        target = "/api/v3/ticker?symbols=%5B%22A%22%5D"
        self.assertEqual(port.raw("GET", f"{target}&signature=1", headers=GZIP).body, {"path": target, "key": None})
        self.assertEqual(port.raw("GET", "/api/v3/depth", headers=GZIP).status, 429)
        self.assert_refused(port.raw("GET", target, headers=GZIP), -1003, "pause", status=429)

    def test_market_data_leaves_weight_for_nodes(self):
        port = self.echoing_port()
        for _ in range(2):
            answer = port.raw("GET", f"/api/v3/ping?used={PUBLIC_WEIGHT_MAX - 1}", headers=GZIP)
            self.assertEqual(answer.headers["X-MBX-USED-WEIGHT-1M"], str(PUBLIC_WEIGHT_MAX - 1))
        # The pause lasts until the minute ends, which may be at once.
        eventually(lambda: port.raw("GET", f"/api/v3/ping?used={PUBLIC_WEIGHT_MAX}", headers=GZIP).status == 429)

    def test_refused_read_brings_stand_in(self):
        self.port.holder.stop()
        port = self.echoing_port("grid")
        port.ok("POST order", MARKET)
        stop = port.ok("POST order", {**MARKET, "side": "SELL", "type": "STOP_LOSS", "stopPrice": "50000"})
        earlier = self.desk.stand_ins()
        port.ok("DELETE order", {"symbol": "BTCUSDT", "orderId": stop["orderId"]})

        eventually(lambda: port.raw("GET", f"/api/v3/ping?used={PUBLIC_WEIGHT_MAX}", headers=GZIP).status == 429)
        (stand_in,) = eventually(lambda: self.desk.stand_ins() - earlier or False)
        self.assertEqual(self.desk.orders()[stand_in]["stop_price"], "50000")

    def test_market_stream_is_copied(self):
        with self.port.open("/stream?streams=btcusdt@trade") as stream:
            (fill,) = self.port.ok("POST order", MARKET)["fills"]
            self.assertEqual(json.loads(stream.recv(30))["data"]["t"], fill["tradeId"])


if __name__ == "__main__":
    unittest.main()
