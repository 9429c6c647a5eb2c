"""Watches that resume without a gap and without a repeat."""

import pytest
from fakes import BROKEN, down, frozen, healthy

from tenure import Refused, Watch
from tenure._watch import LeaseCursor, OrderCursor
from tenure.v1 import lease_pb2, order_pb2


def change(order_id, serial, resume_after):
    return order_pb2.WatchOrdersResponse(order=order_pb2.Order(order_id=order_id, serial=serial), resume_after=resume_after)


def progress(resume_after):
    return order_pb2.WatchOrdersResponse(resume_after=resume_after)


def watch_orders(cluster, after=10):
    return Watch(cluster, OrderCursor("", "", after, lambda order: order.order_id), 0)


def changes(cluster, watch, timeout=5):
    return list(iter(lambda: cluster.run(watch._next(timeout)), None))


def test_break_inside_serial_repeats_nothing(cluster):
    cluster.nodes = [healthy((change(1, 12, 11), BROKEN)), down, healthy((progress(11), change(1, 12, 11), change(2, 12, 12)))]
    assert changes(cluster, watch_orders(cluster)) == [1, 2]
    assert [sent.request.after_serial for sent in cluster.sent] == [10, 11, 11]


@pytest.mark.parametrize(("after", "start"), [(10, 10), (0, 1)])
def test_early_break_keeps_start(cluster, after, start):
    cluster.nodes = [healthy(BROKEN), healthy(change(1, 11, 11)), down]
    assert changes(cluster, watch_orders(cluster, after)) == [1]
    assert [sent.request.after_serial for sent in cluster.sent] == [start, start]


def test_silence_after_progress_reopens(cluster):
    cluster.nodes = [healthy((progress(10), progress(50))), frozen, frozen]
    assert changes(cluster, watch_orders(cluster), timeout=100) == []

    # The second stream is that of a node without progress, so its silence means nothing.
    first, second = cluster.sent
    assert first.is_canceled and (round(second.at), second.request.after_serial) == (15, 50)


def test_outage_is_reported_once(cluster, caplog):
    cluster.nodes = [down] * 3
    assert changes(cluster, watch_orders(cluster), timeout=10) == []
    assert len(caplog.records) == 1 and len(cluster.sent) < 110


def test_refusal_ends_watch(cluster):
    cluster.nodes = [healthy(Refused("too old", "INVALID"))] * 3
    with pytest.raises(Refused):
        changes(cluster, watch_orders(cluster))


def test_lease_watch_skips_repeated_state(cluster):
    held = lease_pb2.WatchResponse(lease=lease_pb2.Lease(holder="bot", token=3))
    cluster.nodes = [healthy((held, held, BROKEN)), healthy((held, lease_pb2.WatchResponse())), down]
    assert [lease.token for lease in changes(cluster, Watch(cluster, LeaseCursor("desk"), 0))] == [3, None]


def test_dropped_watch_cancels_stream(cluster):
    cluster.nodes = [frozen] * 3
    watch_orders(cluster)
    assert cluster.sent[0].is_canceled
