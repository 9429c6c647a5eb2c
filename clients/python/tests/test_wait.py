"""The calls that `Order.wait` saves, and the cases in which it must make them."""

import math
import os
import random

import pytest
from fakes import BROKEN, down, frozen, healthy

from tenure import Order, Refused, Strategy
from tenure._limits import FIRST_READ_AFTER, HEDGE_AFTER, IDLE_MESSAGES_MAX, RECENT_ORDERS_MAX, RESPONSE_AGE_MAX, RETRY_PAUSE
from tenure._plan import Wait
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

    assert desk.wait(order).status == "FILLED"
    assert cluster.now - began < FIRST_READ_AFTER + HEDGE_AFTER + 0.1

    desk.wait(desk.buy())
    assert [(stream.node, stream.is_canceled) for stream in desk.streams()] == [(0, True), (1, False)]


def test_failover_replaces_shared_watch(desk, cluster):
    desk.wait(desk.buy())
    cluster.nodes[0] = down
    desk.wait(desk.buy())
    assert [(stream.node, stream.is_canceled) for stream in desk.streams()] == [(0, True), (1, False)]


def test_broken_idle_watch_is_replaced(desk):
    desk.wait(desk.buy())
    order = desk.buy()
    desk.streams()[0].deliver(BROKEN)
    assert desk.wait(order).status == "FILLED" and desk.streams()[1].request.after_serial == order.serial
    assert desk.methods() == ["Submit", "Watch", "Submit", "Watch"]


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_fork_ends_shared_watch(desk):
    desk.wait(desk.buy())
    if (child := os.fork()) == 0:
        os._exit(0)

    os.waitpid(child, 0)
    assert desk.streams()[0].is_canceled


def test_refused_watch_falls_back(desk, cluster):
    desk.fill_after = 0
    cluster.nodes = [healthy(lambda name, request: Refused("too old", "INVALID") if "Watch" in name else desk.answer(name, request))] * 3
    assert desk.wait(desk.buy()).status == "FILLED"


def test_shared_watch_shows_no_older_state(desk):
    desk.wait(desk.buy())
    desk.change(99, "OPEN")
    order = Order(desk.cluster.session, desk.change(99, "PENDING_CANCEL"))
    desk.cluster.at(desk.cluster.now + 1, lambda: desk.change(99, "CANCELED"))
    assert desk.wait(order, until="open").status == "CANCELED" and len(desk.streams()) == 1


def test_dropped_client_ends_watch(desk, cluster):
    desk.wait(desk.buy())
    del cluster.session.shared_watches
    assert desk.streams()[0].is_canceled


def test_ending_streams_cause_no_busy_loop(desk, cluster):
    desk.fill_after = 1
    cluster.nodes = [healthy(lambda name, request: BROKEN if "Watch" in name else desk.answer(name, request))] * 3
    assert desk.wait(desk.buy()).status == "FILLED" and len(desk.streams()) <= 1 / RETRY_PAUSE + 1


@pytest.mark.parametrize("messages", [IDLE_MESSAGES_MAX - 1, IDLE_MESSAGES_MAX])
def test_idle_watch_ends_at_limit(desk, messages):
    desk.wait(desk.buy())
    for _ in range(messages):
        desk.streams()[0].deliver(order_pb2.WatchOrdersResponse())
    assert desk.streams()[0].is_canceled == (messages == IDLE_MESSAGES_MAX)


@pytest.mark.parametrize(("later_orders", "reads"), [(RECENT_ORDERS_MAX - 1, 0), (RECENT_ORDERS_MAX, 1)])
def test_fill_before_wait_is_kept_up_to_limit(desk, cluster, later_orders, reads):
    desk.fill_after = None
    resting = desk.buy()._wait(None)
    next(resting)

    order = desk.buy()
    for order_id in [order.order_id, *range(1000, 1000 + later_orders)]:
        desk.streams()[0].deliver(change_of(desk.change(order_id, "FILLED")))

    began = cluster.now
    assert desk.wait(order).status == "FILLED" and desk.methods().count("Get") == reads
    assert cluster.now - began < FIRST_READ_AFTER


def trade(desk, start, fill_after):
    """Buys at a time, and waits. Returns how long after the fill the wait has ended."""
    yield Wait(start)
    order = yield from desk.strategy._buy("BTCUSDT", "1")
    filled_at = desk.cluster.now + fill_after
    desk.cluster.at(filled_at, lambda: desk.change(order.order_id, "FILLED"))

    closed = yield from order._wait(None)
    assert (closed.order_id, closed.status) == (order.order_id, "FILLED")
    return desk.cluster.now - filled_at


def test_work_of_waits_grows_with_orders(desk, cluster):
    desk.fill_after = None
    cluster.run_together([trade(desk, number / 10_000, 0.05) for number in range(100)])
    assert len(desk.streams()) == 1 and cluster.wakeups <= 5 * 100


@pytest.mark.parametrize("seed", range(20))
def test_no_wait_misses_its_fill(desk, cluster, seed):
    chance = random.Random(seed)
    desk.fill_after = None
    for _ in range(3):
        cluster.at(chance.uniform(0.5, 3), lambda: desk.streams()[-1].deliver(BROKEN))
    cluster.at(chance.uniform(0.5, 3), lambda: setattr(cluster, "first", 2))

    delays = cluster.run_together([trade(desk, number * 0.02, chance.uniform(0, 3)) for number in range(50)])
    assert max(delays) < 2 * RETRY_PAUSE
    assert sum(not stream.is_canceled for stream in desk.streams()) == 1
