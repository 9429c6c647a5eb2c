"""The calls that `Order.wait` saves, and the cases in which it must make them."""

import math
import os
import queue
import random

import pytest
from fakes import BROKEN, down, frozen, healthy

from tenure import Order, Refused, Strategy
from tenure._limits import FIRST_READ_AFTER, HEDGE_AFTER, PARKED_MESSAGES_MAX, RESPONSE_AGE_MAX
from tenure._plan import Wait, run
from tenure._transport import Stream
from tenure._watch import OrderCursor
from tenure.v1 import order_pb2


class Desk:
    """The orders of a cluster. The exchange fills each one `fill_after` seconds after its submission, unless that is None."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.strategy = Strategy(cluster.session, "desk", 5, "mm", "main", "ann", None)
        self.fill_after = 0.05
        self.orders = {}
        self.serial = 10
        cluster.nodes = [healthy(self.answer)] * 3

    def buy(self):
        return self.cluster.run(self.strategy._buy("BTCUSDT", "1"))

    def wait(self, order, timeout=None, until="closed"):
        return self.cluster.run(order._wait(timeout, until))

    def methods(self):
        return [sent.name.partition(".")[2] for sent in self.cluster.copies()]

    def streams(self):
        return self.cluster.copies("OrderService.Watch")

    def change(self, order_id, status):
        self.serial += 1
        order = order_pb2.Order(order_id=order_id, account="main", strategy="mm", serial=self.serial, status=f"ORDER_STATUS_{status}")
        self.orders[order_id] = order

        # The change comes after the backlog of a stream that was just opened.
        for stream in self.streams():
            if self.cluster.nodes[stream.node] is not frozen:
                self.cluster.at(self.cluster.now + 0.011, lambda stream=stream: stream.deliver(change_of(order)))
        return order

    def answer(self, name, request):
        if name == "OrderService.Watch":
            changed = [order for order in self.orders.values() if order.serial > request.after_serial]
            return tuple(change_of(order) for order in sorted(changed, key=lambda order: order.serial))
        if name == "OrderService.Get":
            return order_pb2.GetOrderResponse(order=self.orders[request.order_id], header={"serial": self.serial})
        if name == "OrderService.Cancel":
            self.cluster.at(self.cluster.now + 0.05, lambda: self.change(request.order_id, "CANCELED"))
            return order_pb2.CancelResponse(order=self.change(request.order_id, "PENDING_CANCEL"), header={"serial": self.serial})

        order = self.change(self.serial + 1, "SUBMITTING")
        if self.fill_after is not None:
            self.cluster.at(self.cluster.now + self.fill_after, lambda: self.change(order.order_id, "FILLED"))
        return order_pb2.SubmitResponse(order=order, header={"serial": self.serial})


def change_of(order):
    return order_pb2.WatchOrdersResponse(order=order, resume_after=order.serial)


@pytest.fixture
def desk(cluster):
    return Desk(cluster)


def test_waits_share_watch_without_reads(desk):
    for _ in range(3):
        assert desk.wait(desk.buy()).status == "FILLED"

    desk.fill_after = None
    assert desk.wait(desk.cluster.run(desk.strategy._cancel(desk.buy()))).status == "CANCELED"
    assert desk.methods() == ["Submit", "Watch", "Submit", "Submit", "Submit", "Cancel"]


@pytest.mark.parametrize(("age", "reads"), [(0.99, 0), (1.01, 1)])
def test_old_response_needs_read(desk, age, reads):
    order = desk.buy()
    desk.cluster.now += age * RESPONSE_AGE_MAX
    assert desk.wait(order).status == "FILLED" and desk.methods().count("Get") == reads


def test_later_call_needs_read(desk, monkeypatch):
    monkeypatch.setattr("tenure._session.RESPONSE_AGE_MAX", math.inf)
    order = desk.buy()
    desk.cluster.run(desk.cluster.session.call("OrderService.Get", order_pb2.GetOrderRequest(order_id=order.order_id)))
    desk.wait(order)
    assert desk.methods() == ["Submit", "Get", "Get", "Watch"]


def test_wait_without_time_still_reads(desk):
    desk.fill_after = 0
    assert desk.wait(desk.buy(), timeout=0).status == "FILLED"


def test_wait_outlasts_frozen_node(desk, cluster):
    desk.wait(desk.buy())
    order, began = desk.buy(), cluster.now
    cluster.nodes[0] = frozen

    assert desk.wait(order).status == "FILLED" and desk.streams()[0].is_canceled
    assert cluster.now - began < FIRST_READ_AFTER + HEDGE_AFTER + 0.1


def test_failover_replaces_parked_watch(desk, cluster):
    desk.wait(desk.buy())
    cluster.nodes[0] = down
    desk.wait(desk.buy())
    assert [(stream.node, stream.is_canceled) for stream in desk.streams()] == [(0, True), (1, False)]


def test_ended_watch_is_replaced(desk):
    desk.wait(desk.buy())
    desk.streams()[0].cancel()
    desk.wait(desk.buy())
    assert desk.methods() == ["Submit", "Watch", "Submit", "Watch"]


def test_broken_watch_resumes_after_response(desk):
    desk.wait(desk.buy())
    order = desk.buy()
    desk.streams()[0].deliver(BROKEN)
    assert desk.wait(order).status == "FILLED" and desk.streams()[1].request.after_serial == order.serial


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_fork_ends_parked_watch(desk):
    desk.wait(desk.buy())
    if (child := os.fork()) == 0:
        os._exit(0)

    os.waitpid(child, 0)
    assert desk.streams()[0].is_canceled


def test_refused_watch_falls_back(desk, cluster):
    desk.fill_after = 0
    cluster.nodes = [healthy(lambda name, request: Refused("too old", "INVALID") if "Watch" in name else desk.answer(name, request))] * 3
    assert desk.wait(desk.buy()).status == "FILLED"


def test_parked_watch_shows_no_older_state(desk):
    desk.wait(desk.buy())
    desk.change(99, "OPEN")
    order = Order(desk.cluster.session, desk.change(99, "PENDING_CANCEL"))
    desk.cluster.at(desk.cluster.now + 1, lambda: desk.change(99, "CANCELED"))
    assert desk.wait(order, until="open").status == "CANCELED" and len(desk.streams()) == 1


def test_watch_past_start_is_replaced(desk, cluster):
    desk.wait(desk.buy())
    cluster.session.take_watch("main", "mm", desk.serial - 1)
    assert [stream.request.after_serial for stream in desk.streams()] == [11, 11]


@pytest.mark.parametrize("seed", range(20))
def test_cursor_knows_passed_changes(seed):
    serials = sorted(random.Random(seed).choices(range(2, 9), k=10))
    cursor = OrderCursor("", "", 1, lambda order: order)
    for index, serial in enumerate(serials):
        is_last_of_serial = serial not in serials[index + 1 :]
        order = order_pb2.Order(order_id=index, serial=serial)
        cursor.advance(order_pb2.WatchOrdersResponse(order=order, resume_after=serial if is_last_of_serial else serial - 1))
        assert cursor.has_passed(serial - 1) and not cursor.has_passed(serial)


class Call:
    """A streaming call that has `count` messages, and more only after `add`. Its reader reports each wait for one in `drained`."""

    def __init__(self, count):
        self.batches = queue.SimpleQueue()
        self.drained = queue.SimpleQueue()
        self.add(count)

    def add(self, count):
        self.batches.put(count)

    def cancel(self):
        self.batches.put(None)

    def __iter__(self):
        for count in iter(self.batches.get, None):
            yield from [order_pb2.WatchOrdersResponse()] * count
            self.drained.put(None)


@pytest.mark.parametrize("unread", [PARKED_MESSAGES_MAX - 1, PARKED_MESSAGES_MAX])
@pytest.mark.parametrize("arrive_early", [True, False])
def test_parked_stream_ends_at_limit(unread, arrive_early):
    call = Call(unread if arrive_early else 0)
    stream = Stream(call, "one:1")
    call.drained.get()

    stream.park()
    if not arrive_early:
        call.add(unread)
        call.drained.get()

    assert stream.unpark() == (unread < PARKED_MESSAGES_MAX)
    call.cancel()


def test_broken_stream_cannot_be_unparked():
    call = Call(0)
    stream = Stream(call, "one:1")
    stream.park()
    call.cancel()

    run(wait for wait in [Wait(math.inf, [stream.arrived])])
    assert not stream.unpark()
