"""The requests and values of futures: position sides, amendments, margins, and the kill switch that closes positions."""

from decimal import Decimal

import pytest
from fakes import frozen, healthy

from tenure import Order, OutcomeUnknown, Refused, Strategy, _methods
from tenure._client import _could_lose_field
from tenure.v1 import account_pb2, common_pb2, config_pb2, order_pb2

LONG, SHORT = common_pb2.POSITION_SIDE_LONG, common_pb2.POSITION_SIDE_SHORT


def grid(cluster):
    return Strategy(cluster.session, "desk", 5, "grid", "hedge", "ann", None)


def amended(state, **fields):
    amendment = order_pb2.Amendment(state=state, quantity="2", price="101", **fields)
    return order_pb2.AmendResponse(order=order_pb2.Order(order_id=9, quantity="2", amendment=amendment), amendment=amendment)


def test_closing_stop_has_no_quantity(cluster):
    cluster.nodes = [healthy(order_pb2.SubmitResponse())] * 3
    cluster.run(grid(cluster)._sell("BTCUSDT", stop_price=90, position_side="LONG", working_type="MARK_PRICE", close_position=True))

    order = cluster.copies()[0].request.order
    assert (order.quantity, order.close_position, order.position_side) == ("", True, LONG)
    assert (order.type, order.working_type) == (order_pb2.ORDER_TYPE_STOP_LOSS, order_pb2.WORKING_TYPE_MARK_PRICE)


def test_replacement_keeps_position_side(cluster):
    cluster.nodes = [healthy(order_pb2.ReplaceResponse())] * 3
    old = Order(cluster.session, order_pb2.Order(order_id=9, side=order_pb2.SIDE_SELL, position_side=SHORT))
    cluster.run(grid(cluster)._replace(old, 1, price=2))
    assert cluster.copies()[0].request.order.position_side == SHORT


def test_only_applied_amendment_returns(cluster):
    cluster.nodes = [healthy(amended(order_pb2.AMENDMENT_STATE_APPLIED))] * 3
    order = cluster.run(grid(cluster)._amend(9, quantity=2))
    assert (order.quantity, order.amendment.state) == (2, "APPLIED")
    assert not cluster.copies()[0].request.HasField("price")

    cluster.nodes = [healthy(amended(order_pb2.AMENDMENT_STATE_NOT_APPLIED, reason="-2019: Margin is insufficient."))] * 3
    with pytest.raises(Refused, match="-2019"):
        cluster.run(grid(cluster)._amend(9, price=101))

    cluster.nodes = [healthy(amended(order_pb2.AMENDMENT_STATE_PENDING))] * 3
    with pytest.raises(OutcomeUnknown):
        cluster.run(grid(cluster)._amend(9, price=101))


def test_frozen_node_gets_no_amendment(cluster):
    cluster.nodes = [healthy(amended(order_pb2.AMENDMENT_STATE_APPLIED))] * 3
    cluster.run(grid(cluster)._amend(9, price=101))

    cluster.sent.clear()
    cluster.nodes[cluster.first] = frozen
    cluster.run(grid(cluster)._amend(9, price=102))
    assert [cluster.nodes[sent.node] is frozen for sent in cluster.copies()] == [False]


def test_sides_are_never_netted(cluster):
    margin = account_pb2.PositionMargin(mark_price="100", leverage=5, margin_type=common_pb2.MARGIN_TYPE_CROSS, liquidation_distance_bps=0)
    rows = [
        account_pb2.Position(strategy="grid", position_side=LONG, quantity="3", funding="-0.5", margin=margin),
        account_pb2.Position(strategy="grid", position_side=SHORT, quantity="-3"),
    ]
    cluster.nodes = [healthy(account_pb2.PositionsResponse(positions=rows))] * 3

    long, short = (cluster.run(grid(cluster)._position("BTCUSDT", side)) for side in ("LONG", "SHORT"))
    assert (long.quantity, long.funding, short.quantity, short.margin) == (3, Decimal("-0.5"), -3, None)
    assert (long.margin.leverage, long.margin.margin_type, long.margin.liquidation_distance_bps) == (5, "CROSS", 0)
    with pytest.raises(ValueError, match="no position side BOTH"):
        cluster.run(grid(cluster)._position("BTCUSDT"))


def test_flatten_needs_new_version_and_one_node():
    for flatten, route in [(False, _methods.Route.ANY_NODE), (True, _methods.Route.ONE_NODE)]:
        request = config_pb2.SetKillSwitchRequest(engaged=True, flatten=flatten)
        assert (_methods.route("ConfigService.SetKillSwitch", request), _could_lose_field(request)) == (route, flatten)
