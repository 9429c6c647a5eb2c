"""The requests that a strategy builds, and when it sends them again."""

import copy
import pickle
from decimal import Decimal

import pytest
from fakes import denied, down, frozen, healthy

from tenure import LeaseLost, Order, OutcomeUnknown, Refused, Strategy
from tenure._values import amount_text
from tenure.v1 import account_pb2, common_pb2, order_pb2

AUTHORIZED = order_pb2.SubmitResponse(order=order_pb2.Order(order_id=9, status=order_pb2.ORDER_STATUS_SUBMITTING))


def held(reason):
    return order_pb2.SubmitResponse(waits_for=[order_pb2.Denial(reason=reason)])


def new_strategy(cluster):
    return Strategy(cluster.session, "desk", 5, "mm", "main", "ann", None)


def buy(cluster, quantity="0.001", **terms):
    return cluster.run(new_strategy(cluster)._buy("BTCUSDT", quantity, **terms))


@pytest.mark.parametrize(
    ("amount", "text"), [(100, "100"), ("1.50", "1.5"), (Decimal("1E-8"), "0.00000001"), (Decimal("1E+2"), "100"), ("9" * 40, "9" * 40)]
)
def test_amount_has_no_exponent(amount, text):
    assert amount_text("price", amount) == text


@pytest.mark.parametrize(
    ("terms", "error"),
    [
        ({"quantity": 0.001}, TypeError),
        ({"quantity": True}, TypeError),
        ({"quantity": None}, TypeError),
        ({"price": 60000.0}, TypeError),
        ({"prize": 60000}, TypeError),
        ({"price": ""}, ValueError),
        ({"price": "NaN"}, ValueError),
        ({"price": Decimal("1e40")}, ValueError),
        *[({"quantity": text}, ValueError) for text in ("0_001", "1e3", " 1", "1\n", "\u0661", ".")],
        ({"price": None}, TypeError),
        ({"price": 1, "stop_price": None}, TypeError),
        ({"trailing_delta_bps": None}, TypeError),
        ({"type": "ICEBERG"}, ValueError),
        ({"hold": -1}, ValueError),
    ],
)
def test_bad_terms_send_nothing(cluster, terms, error):
    with pytest.raises(error):
        buy(cluster, **terms)
    assert not cluster.sent


@pytest.mark.parametrize(
    ("terms", "name"),
    [({}, "MARKET"), ({"price": 0}, "LIMIT"), ({"stop_price": 1}, "STOP_LOSS"), ({"price": 1, "trailing_delta_bps": 9}, "STOP_LOSS_LIMIT")],
)
def test_type_follows_from_prices(cluster, terms, name):
    cluster.nodes = [healthy(AUTHORIZED)] * 3
    buy(cluster, **terms)
    assert order_pb2.OrderType.Name(cluster.copies()[0].request.order.type) == f"ORDER_TYPE_{name}"


@pytest.mark.parametrize("terms", [{"quote_quantity": 10}, {"venue_strategy_id": 0}, {"price_protect": True}])
def test_old_node_gets_no_option(cluster, terms):
    cluster.nodes = [healthy(AUTHORIZED, newest_level=1)] * 3
    with pytest.raises(Refused, match="upgrade them first"):
        buy(cluster, **terms)
    assert not cluster.copies()

    cluster.nodes = [healthy(AUTHORIZED)] * 3
    buy(cluster, **terms)
    buy(cluster, **terms)
    assert [sent.name.partition(".")[2] for sent in cluster.sent] == ["Status", "Status", "Submit", "Submit"]


@pytest.mark.parametrize(("name", "value"), [("price_protect", True), ("expires_with_position", True), ("expires_at_ms", 1_800_000_000_000)])
def test_futures_field_is_sent(cluster, name, value):
    cluster.nodes = [healthy(AUTHORIZED)] * 3
    buy(cluster, **{name: value})
    assert getattr(cluster.copies()[0].request.order, name) == value


def test_order_waits_for_reconciliation(cluster):
    cluster.nodes = [frozen, healthy([denied("UNRECONCILED"), held("UNRECONCILED"), AUTHORIZED]), down]
    assert buy(cluster).order_id == 9

    requests = [sent.request for sent in cluster.copies()]
    assert [request.order.hold_ms for request in requests] == [0, 0, 5000, 5000]
    assert len({request.order.key for request in requests}) == 1
    assert len({request.request_id for request in requests}) == 3


def test_frozen_copy_outweighs_later_refusal(cluster):
    cluster.nodes = [frozen, healthy([denied("UNRECONCILED"), denied("LIMIT")]), down]
    with pytest.raises(OutcomeUnknown) as unknown:
        buy(cluster)
    assert unknown.value.key == cluster.sent[0].request.order.key


@pytest.mark.parametrize(("answer", "hold", "end"), [(denied("KILLED"), 0, 0), (held("KILLED"), 60, 60), (held("UNRECONCILED"), 0, 5)])
def test_refusal_comes_after_hold(cluster, answer, hold, end):
    cluster.nodes = [healthy(answer)] * 3
    with pytest.raises(Refused):
        buy(cluster, hold=hold)
    assert end - 1.1 < cluster.now < end + 0.1


def test_lost_lease_ends_hold(cluster):
    cluster.nodes = [healthy([held("KILLED"), LeaseLost("fenced", "FENCED")])] * 3
    with pytest.raises(LeaseLost):
        buy(cluster, hold=60)


def test_denied_order_is_no_success(cluster):
    cluster.nodes = [healthy(order_pb2.SubmitResponse(existing=True, order=order_pb2.Order(status=order_pb2.ORDER_STATUS_DENIED)))] * 3
    with pytest.raises(Refused, match="use a new key"):
        buy(cluster)


def test_replace_waits_for_acknowledgement(cluster):
    opened = order_pb2.WatchOrdersResponse(order=order_pb2.Order(order_id=9, serial=1, status=order_pb2.ORDER_STATUS_OPEN))
    replaced = order_pb2.ReplaceResponse(order=order_pb2.Order(order_id=10))
    cluster.nodes = [healthy([denied("ORDER_STATE"), order_pb2.GetOrderResponse(order=AUTHORIZED.order), opened, replaced])] * 3

    assert cluster.run(new_strategy(cluster)._replace(Order(cluster.session, AUTHORIZED.order), "0.002", price=1)).order_id == 10

    first, second = (sent.request for sent in cluster.copies("OrderService.Replace"))
    assert first.order == second.order and first.request_id != second.request_id


def test_wait_needs_all_fills(cluster):
    def filled(order_id, serial, *flags):
        order = order_pb2.Order(order_id=order_id, serial=serial, status=order_pb2.ORDER_STATUS_FILLED, flags=flags)
        return order_pb2.WatchOrdersResponse(order=order, resume_after=serial)

    read = order_pb2.GetOrderResponse(header=common_pb2.ReplyHeader(serial=20), order=AUTHORIZED.order)
    cluster.nodes = [healthy([read, (filled(8, 21), filled(9, 22, "fills_pending"), filled(9, 23))])] * 3
    assert cluster.run(Order(cluster.session, AUTHORIZED.order)._wait(None)).serial == 23
    assert cluster.sent[1].request.after_serial == 20 and not cluster.sent[1].is_canceled


def test_wait_times_out_in_outage(cluster):
    cluster.nodes = [down] * 3
    with pytest.raises(TimeoutError, match="SUBMITTING"):
        cluster.run(Order(cluster.session, AUTHORIZED.order)._wait(30))
    assert 30 <= cluster.now < 31


def test_given_type_allows_no_price(cluster):
    cluster.nodes = [healthy(AUTHORIZED)] * 3
    assert buy(cluster, type="MARKET", price=None, stop_price=None, key=None).order_id == 9


def test_replace_takes_id(cluster):
    old = order_pb2.GetOrderResponse(order=order_pb2.Order(order_id=9, symbol="ETHUSDT", side=order_pb2.SIDE_SELL))
    cluster.nodes = [healthy([old, order_pb2.ReplaceResponse()])] * 3
    cluster.run(new_strategy(cluster)._replace(9, "0.002", price=1))

    request = cluster.sent[-1].request
    assert (request.order_id, request.order.symbol, request.order.side) == (9, "ETHUSDT", order_pb2.SIDE_SELL)


def test_replace_implies_no_market_order(cluster):
    with pytest.raises(TypeError, match='type="MARKET"'):
        cluster.run(new_strategy(cluster)._replace(Order(cluster.session, AUTHORIZED.order), "0.002"))


def test_empty_list_checks_names_once(cluster):
    nothing = order_pb2.ListOrdersResponse()
    cluster.nodes = [healthy([nothing, Refused("no such symbol", "UNKNOWN_NAME"), nothing, account_pb2.PositionsResponse(), nothing])] * 3
    with pytest.raises(Refused, match="UNKNOWN_NAME"):
        cluster.run(new_strategy(cluster)._open_orders("BTCUSDT"))

    for _ in range(2):
        assert cluster.run(new_strategy(cluster)._open_orders("BTCUSDT")) == []
    assert len(cluster.copies("AccountService.Positions")) == 2


def test_list_needs_no_right_to_positions(cluster):
    cluster.nodes = [healthy([order_pb2.ListOrdersResponse(), Refused("no right", "ACCESS_DENIED")])] * 3
    assert cluster.run(new_strategy(cluster)._open_orders()) == []


def test_later_details_make_no_new_fill(cluster):
    def fills(**fields):
        return Order(cluster.session, order_pb2.Order(fills=[{"trade_id": "1", "quantity": "2", "price": "3", **fields}])).fills

    assert len({*fills(), *fills(time_ms=5, maker=True, commission="1", commission_asset="BTC")}) == 1
    assert len({*fills(), *fills(trade_id="2"), *fills(bust=True)}) == 3


def test_pickled_order_has_no_client(cluster):
    order = Order(cluster.session, AUTHORIZED.order, True)
    assert all(copied == order and copied._session is cluster.session for copied in (copy.copy(order), copy.deepcopy(order)))

    unpickled = pickle.loads(pickle.dumps(order))
    assert unpickled == order and unpickled.existing
    with pytest.raises(RuntimeError, match="get_order"):
        unpickled.wait()
