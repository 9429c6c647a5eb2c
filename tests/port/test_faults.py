"""The port while nodes and the exchange fail. An error must mean that the order is not placed.

These tests mostly wait for timeouts. Each class has a cluster of its own, so that `exclusive/port.rs` can run them side by side. It
starts them from the top, so the longest come first.
"""

import unittest
from concurrent.futures import ThreadPoolExecutor
from http.client import RemoteDisconnected

from desk import LATE, DeskTest, Port, eventually, frozen
from rest import MARKET, OCO, RESTING, Socket

PLACEMENTS_MAX = 1024

# The number of times that Freqtrade repeats a cancel.
RETRIES = 4

OPEN_ORDERS = {"method": "GET", "path": "/api/v3/openOrders"}
CANCEL = {"method": "DELETE", "path": "/api/v3/order"}
ETH = {**RESTING, "symbol": "ETHUSDT", "quantity": "0.01", "price": "2900"}


class Faults(DeskTest):
    def setUp(self):
        super().setUp()
        self.port = Port(self, self.desk)
        self.stream = Socket(self, self.port).subscribe()

    def tearDown(self):
        eventually(self.desk.agreed)


class LostQuorum(Faults):
    def test_unknown_commit_gets_no_answer(self):
        before = len(self.port.ok("GET openOrders"))
        with frozen([node["pid"] for node in self.desk.healthy()[1:]]):
            self.assertRaises(RemoteDisconnected, self.port.send, "POST order", RESTING, newClientOrderId="unknown")
            self.assert_refused(self.port.send("POST order", RESTING, recvWindow=1000), -1008, "NOT_SENT")
            self.assert_refused(self.port.send("GET order", symbol="BTCUSDT", origClientOrderId="unknown"), -1007, status=408)
            self.assertEqual(sum("LIMIT" in answer.body["msg"] for answer in self.flood(PLACEMENTS_MAX)), 1)
            # These need no leader.
            self.assertEqual(len(self.port.ok("GET openOrders")), before)
            Socket(self, self.port).subscribe()
        self.assertIn("the bot gets no answer", self.port.holder.log.read_text())
        eventually(lambda: self.port.ok("POST order", MARKET))
        eventually(lambda: sum(order["status"] == "NEW" for order in self.desk.placed()) == before)

    def flood(self, count):
        """Sends orders without waiting, and then returns their answers."""
        sockets = [Socket(self, self.port) for _ in range(8)] * (count // 8)
        for socket in sockets:
            socket.connection.send(socket.request("order.place", RESTING))
        return [socket.answer() for socket in sockets]


class LostOrder(Faults):
    def test_lost_order_expires(self):
        self.desk.fault("drop_request")
        # The bot must get on with its other positions long before the 8 s of a request have passed.
        with ThreadPoolExecutor() as pool:
            order = pool.submit(self.port.ok, "POST order", RESTING).result(timeout=6)
        self.assertEqual((order["status"], self.port.query(order)["status"]), ("NEW", "NEW"))
        self.assertEqual(self.desk.orders()[order["orderId"]]["status"], "SUBMIT_UNKNOWN")
        # In the next term it closes only its own symbol.
        self.desk.run("leader transfer --yes")
        self.port.ok("POST order", ETH)
        self.assertEqual(self.stream.executions(3), ["NEW NEW", "NEW NEW", "EXPIRED EXPIRED"])
        self.assertEqual(self.desk.orders()[order["orderId"]]["status"], "NEVER_PLACED")


class LostList(Faults):
    def test_lost_list_expires(self):
        self.desk.fault("drop_request", {"path": "/api/v3/orderList/oco"})
        placed = self.port.ok("POST order/oco", OCO)
        self.assertEqual([leg["status"] for leg in placed["orderReports"]], ["NEW", "NEW"])
        # The proof comes much later, so a cancel must not hold the bot up for 8 s either.
        with ThreadPoolExecutor() as pool:
            leg = {"symbol": OCO["symbol"], "orderId": placed["orders"][0]["orderId"]}
            self.assert_refused(pool.submit(self.port.send, "DELETE order", leg).result(timeout=6), -1007, status=408)

        # Nor may its retries, so they wait for no further cancel.
        for _ in range(RETRIES):
            self.assert_refused(self.port.send("DELETE order", leg), -1007, status=408)
        cancels = [request for request in self.desk.control("ledger")["requests"] if request["door"].startswith("DELETE")]
        self.assertIn(len(cancels), range(1, RETRIES))

        self.assertEqual(self.stream.executions(6), ["EXEC_STARTED", "NEW NEW", "NEW NEW", "EXPIRED EXPIRED", "EXPIRED EXPIRED", "ALL_DONE"])
        self.assertEqual([order["status"] for order in self.desk.orders().values()], ["NEVER_PLACED"] * 2)


class LateAnswers(Faults):
    def test_late_order_is_shown_as_new(self):
        self.desk.fault({"engine_delay": {**LATE["engine_delay"], "ms": 10_000}})
        order = self.port.ok("POST order", MARKET)
        self.assertEqual((order["status"], self.stream.executions(2)), ("NEW", ["NEW NEW", "TRADE FILLED"]))

    def test_unconfirmed_replacement_is_no_error(self):
        def replace(order):
            return self.port.send("POST order/cancelReplace", RESTING, cancelReplaceMode="STOP_ON_FAILURE", cancelOrderId=order["orderId"])

        old = self.port.ok("POST order", RESTING)
        self.desk.fault({"engine_delay": {**LATE["engine_delay"], "ms": 11_000}}, {"path": "/api/v3/order/cancelReplace"})
        self.desk.fault("drop_request", CANCEL, count=None)
        status, body, _ = replace(old)
        self.assertEqual((status, body["cancelResponse"]["code"], body["newOrderResponse"]["status"]), (200, -1007, "NEW"))
        # Neither order is gone, so neither is "unknown".
        for order in (old, body["newOrderResponse"]):
            self.assert_refused(replace(order), -1008, "ORDER_STATE")
        self.assertEqual(self.stream.executions(3), ["NEW NEW", "NEW NEW", "CANCELED CANCELED"])


class BusyExchange(Faults):
    def test_cancel_needs_evidence(self):
        order = self.port.ok("POST order", RESTING)
        self.desk.fault("drop_request", CANCEL, count=None)
        self.assert_refused(self.port.send("DELETE order", symbol="BTCUSDT", orderId=order["orderId"]), -1007, status=408)
        self.assertEqual(self.port.query(order)["status"], "NEW")
        self.desk.end_faults()
        self.assertEqual(self.stream.executions(2), ["NEW NEW", "CANCELED CANCELED"])

    def test_exchange_429_is_temporary(self):
        self.desk.fault({"answer": {"signal": "too_many_requests", "executed": False, "retry_after_s": 1}})
        self.assert_refused(self.port.send("POST order", RESTING), -1008, "-1003")

    def test_logged_ban_stops_public_requests(self):
        self.desk.fault({"answer": {"signal": "banned", "executed": False, "retry_after_s": 6}})
        self.assert_refused(self.port.send("POST order", RESTING), -1008, "-1003")
        eventually(lambda: "market data is paused" in self.port.holder.log.read_text())
        before = self.desk.control("ledger")["requests_while_banned"]
        answer = self.port.raw("GET", "/api/v3/ping")
        self.assert_refused(answer, -1003, "tenure: BREAKER_OPEN", status=418)
        self.assertIn("Retry-After", answer.headers)
        self.assertEqual(self.desk.control("ledger")["requests_while_banned"], before)
        eventually(lambda: self.port.raw("GET", "/api/v3/ping").status == 200)
        # Without orders the breaker would stay half open for a minute.
        eventually(lambda: self.desk.command("breaker reset sim --reason test").returncode == 0 and not self.desk.run("status")["breakers"])

    def test_relayed_reads_leave_others_room(self):
        other = Port(self, self.desk, strategy="other")
        # Each weighs 40, and a minute has 4,200 beside the other's minimum, or 5,100 at its end. The burst may reach into a second minute.
        with ThreadPoolExecutor(240) as pool:
            statuses = list(pool.map(lambda _: self.port.send("GET rateLimit/order").status, range(240)))
        self.assertEqual(set(statuses), {200, 429})
        self.assertLessEqual(statuses.count(200), (5100 + 4200) // 40)
        other.ok("GET account")
        self.assertIn("bot_throttled", [problem["code"] for problem in self.desk.run("status")["problems"]])
        # A new leader has counted nothing yet.
        self.desk.run("leader transfer --yes")


class Failover(Faults):
    def test_stream_outlasts_a_killed_leader(self):
        order = self.port.ok("POST order", RESTING)
        self.desk.kill_leader()
        self.desk.fill(order["orderId"], quantity="0.001")
        self.desk.fill(order["orderId"])
        self.assertEqual(self.stream.executions(3), ["NEW NEW", "TRADE PARTIALLY_FILLED", "TRADE FILLED"])
        balances = [{"a": it["asset"], "f": it["free"], "l": it["locked"]} for it in self.port.ok("GET account")["balances"]]
        while self.stream.event("outboundAccountPosition")["B"] != balances:
            pass

    def test_order_passes_a_frozen_leader_once(self):
        before, leader = len(self.desk.placed()), self.desk.healthy()[0]
        # The relay leads the port's calls to the leader.
        self.port.ok("GET account")
        with frozen([leader["pid"]]):
            self.assertEqual(self.port.ok("POST order", MARKET)["status"], "FILLED")
            self.port.ok("GET account")
        self.desk.healthy()
        self.assertEqual(len(self.desk.placed()), before + 1)

    def test_denied_order_is_not_placed_later(self):
        before, leader = len(self.desk.placed()), self.desk.healthy()[0]
        self.port.ok("GET account")
        self.desk.configure(lambda desk: desk["strategies"]["grid"].update(limits={"quantity_max": "0.001"}))
        with frozen([leader["pid"]]):
            self.assert_refused(self.port.send("POST order", MARKET), -2010, "quantity_max")
            self.desk.configure(lambda desk: desk["strategies"]["grid"].pop("limits"), node=leader["id"] % 3 + 1)
        # The old leader now finds its copy of the request, and nothing but the request id stands against it.
        self.desk.healthy()
        self.port.ok("POST order", MARKET)
        self.assertEqual(len(self.desk.placed()), before + 1)

    def test_held_orders_keep_their_order(self):
        self.desk.fault({"delay": {"after_ms": 1500}}, OPEN_ORDERS, count=None)
        self.desk.kill_leader()
        self.assert_refused(self.port.send("POST order", ETH, recvWindow=1000), -1008)
        connections = [self.port.begin("POST order", {**RESTING, "price": 57000 + number}) for number in range(5)]
        ids = [self.port.finish(connection).body["orderId"] for connection in connections]
        serials = [self.desk.orders()[order_id]["authorized_serial"] for order_id in ids]
        self.assertEqual(serials, sorted(serials))
        self.assertNotIn("INTENT", [order["status"] for order in self.desk.orders().values()])

    def test_node_without_quorum_refuses(self):
        self.port.holder.stop()
        *others, last = self.desk.healthy()
        endpoint = self.desk.endpoints[last["id"] - 1]
        port = Port(self, self.desk, TENURE_ENDPOINTS=endpoint)
        with frozen([node["pid"] for node in others]):
            eventually(lambda: self.desk.command(f"--endpoints {endpoint} lease get grid").returncode == 5)
            self.assert_refused(port.send("POST order", MARKET, recvWindow=1000), -1008, "tenure: NO_QUORUM: ")


if __name__ == "__main__":
    unittest.main()
