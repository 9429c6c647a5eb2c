"""Unmodified ccxt under `tenure.ccxt.wrap`, against `tenure dev` and small exchanges. Each test compares the log with the exchange's orders."""

import asyncio
import contextlib
import functools
import json
import re
import sys
import time
import urllib.request
from decimal import Decimal

import ccxt
import ccxt.pro
import pytest
from ccxt_desk import PERPETUAL, SPOT, TTL, WINDOW_MS, Account
from exchanges import Bitget, Bybit, Kraken, Okx

import tenure
import tenure.ccxt
from tenure._limits import READS_BACK_MAX, REPORTED_FILLS_MAX, TRADES_PAGE_MIN
from tenure.testing import DevCluster

BID = (SPOT, "limit", "buy", 0.01, 59000)
SHORT_WINDOW_MS = 1000

each_exchange = pytest.mark.parametrize("server", [Bybit, Okx, Kraken, Bitget], indirect=True)
each_api = pytest.mark.parametrize("is_async", [False, True], ids=["blocking", "asyncio"])


@pytest.fixture(scope="module")
def dev(request, tmp_path_factory):
    with DevCluster(tmp_path_factory.mktemp("dev"), base_port=request.config.getoption("--tenure-base-port")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def desk(dev):
    with tenure.Client(dev.endpoints, timeout=25) as client:
        yield client


@pytest.fixture
def new_account(desk):
    with contextlib.ExitStack() as stack:
        yield functools.partial(Account, desk, stack)


@pytest.fixture
def account(new_account):
    return new_account()


@pytest.fixture
def server(request):
    with contextlib.closing(getattr(request, "param", Bybit)()) as server:
        yield server


def lose_answer(handle):
    handle()


def lose_request(_):
    return None


def after(action):
    """Returns a fault that lets something happen at the exchange just before a request."""
    return lambda handle: (action(), handle())[1]


def showing(**fields):
    """Returns a fault that changes the rows of one list of Bybit."""

    def fault(handle):
        status, body = handle()
        for row in body["result"]["list"]:
            row.update(fields)
        return status, body

    return fault


# Orders.


@each_exchange
@each_api
def test_order_is_followed_to_its_end(account, server, is_async):
    bot = account.bot(server, is_async)
    placed = bot.create_order(*BID)

    [at_exchange], [logged] = server.orders, account.orders()
    assert (logged.status, logged.venue_order_id) == ("OPEN", at_exchange.id)
    assert placed["clientOrderId"] == at_exchange.client_id == logged.client_order_id

    server.fill(at_exchange, "0.004")
    bot.fetch_open_orders(SPOT)
    assert account.statuses() == ["PARTIALLY_FILLED"]

    # The bot never reads this fill.
    server.fill(at_exchange, "0.001")
    bot.cancel_order(placed["id"], SPOT)
    [logged] = account.orders()
    assert (logged.status, logged.filled_quantity, logged.flags) == ("CANCELED", Decimal("0.005"), frozenset())
    assert logged.fees == ({"USDT": Decimal("0.295")} if server.name == "kraken" else {"BTC": Decimal("0.000005")})


@each_exchange
def test_market_orders_move_the_position(account, server):
    bot = account.bot(server)
    bot.create_market_buy_order_with_cost(SPOT, 600)
    bot.createOrder(SPOT, "market", "buy", 0.02, 60000)
    bot.create_market_sell_order(SPOT, 0.005)

    assert [order.quantity for order in server.orders] == [Decimal("0.01"), Decimal("0.02"), Decimal("0.005")]
    assert account.statuses() == ["FILLED"] * 3
    assert account.position() == Decimal("0.025" if server.name == "kraken" else "0.02497")


@pytest.mark.parametrize(("server", "amount"), [(Okx, 3), (Bybit, 0.03)], indirect=["server"])
def test_contracts_count_as_coins(new_account, server, amount):
    account = new_account(position_max="0.05")
    bot = account.bot(server)
    bot.create_order(PERPETUAL, "market", "sell", amount)
    assert account.position(PERPETUAL) == Decimal("-0.03")

    with pytest.raises(ccxt.InvalidOrder, match="0.05"):
        bot.create_order(PERPETUAL, "market", "sell", amount)


def test_cluster_gets_the_rounded_order(account, server):
    account.bot(server).create_order(SPOT, "limit", "sell", 0.1 + 0.2, 61000.04, {"postOnly": True})
    [at_exchange], [logged] = server.orders, account.orders()
    assert (logged.quantity, logged.price, logged.type) == (at_exchange.quantity, at_exchange.price, "LIMIT_MAKER")


@pytest.mark.parametrize("server", [Bybit, Kraken], indirect=True)
def test_stop_is_moved_and_triggered(account, server):
    bot = account.bot(server)
    stop = bot.create_order(SPOT, "market", "sell", 0.01, None, {"stopLossPrice": 57000})
    bot.edit_order(stop["id"], SPOT, "market", "sell", 0.01, None, {"stopLossPrice": 58000})

    server.fill(server.orders[1], "0.01")
    bot.fetch_closed_orders(SPOT)
    assert [(it.type, it.stop_price, it.status) for it in account.orders()] == [("STOP_LOSS", 57000, "CANCELED"), ("STOP_LOSS", 58000, "FILLED")]
    assert [order.trigger for order in server.orders] == [57000, 58000]


@pytest.mark.parametrize("count", [REPORTED_FILLS_MAX, TRADES_PAGE_MIN + 1])
def test_many_fills_are_all_reported(account, server, count):
    bot = account.bot(server)
    bot.create_order(SPOT, "limit", "buy", count / 1000, 59000)
    for _ in range(count):
        server.fill(server.orders[0], "0.001")

    bot.fetch_closed_orders(SPOT)
    [logged] = account.orders()
    assert (logged.status, len(logged.fills), logged.flags) == ("FILLED", count, frozenset())


def test_exit_passes_its_stop(account, server):
    bot = account.bot(server)
    bot.create_order(PERPETUAL, "market", "buy", 0.01)
    bot.create_order(PERPETUAL, "market", "sell", 0.01, None, {"stopLossPrice": 57000, "reduceOnly": True})
    bot.create_order(PERPETUAL, "market", "sell", 0.01, None, {"reduceOnly": True})
    assert (account.position(PERPETUAL), server.orders[2].fields["reduceOnly"]) == (0, True)


def test_stop_rejected_at_trigger_expires(account, server):
    bot = account.bot(server)
    bot.create_order(SPOT, "market", "sell", 0.01, None, {"stopLossPrice": 57000})
    server.faults["order_realtime"] = [showing(orderStatus="Rejected")]

    bot.reconcile_orders()
    assert [(it.status, it.flags) for it in account.orders()] == [("EXPIRED", frozenset())]


def test_long_fee_is_rounded(account, server):
    server.faults["execution_list"] = [showing(execFee="0.000012345678901234567")]
    account.bot(server).create_market_sell_order(SPOT, 0.01)
    assert account.orders()[0].fees == {"USDT": Decimal("0.000012345678901235")}


@pytest.mark.parametrize("server", [Bitget], indirect=True)
def test_fee_in_bgb_is_no_rebate(account, server):
    bot = account.bot(server)
    placed = bot.create_order(*BID)
    for deduction, coin, fee in [("yes", "BGB", "0.002"), ("yes", "BGB", "-0.003"), ("no", "USDT", "0.004")]:
        server.fill(server.orders[0], "0.001", fee_detail={"deduction": deduction, "feeCoin": coin, "totalFee": fee})

    bot.cancel_order(placed["id"], SPOT)
    assert account.orders()[0].fees == {"BGB": Decimal("0.005"), "USDT": Decimal("-0.004")}


def test_prefixed_client_id_is_found(account, server):
    bot = account.bot(server)
    server.faults[server.order_route] = [lose_answer]
    with pytest.raises(ccxt.NetworkError):
        bot.create_order(*BID)

    server.faults["order_realtime"] = [showing(orderLinkId=f"t-{server.orders[0].client_id}")]
    assert [it["status"] for it in bot.reconcile_orders()] == ["open"]


def test_failed_read_spares_the_bot(account, server):
    bot = account.bot(server)
    bot.parse_trade = lambda *_: [][0]
    assert bot.create_market_sell_order(SPOT, 0.01)["id"] == server.orders[0].id
    assert "fills_pending" in account.orders()[0].flags


@pytest.mark.parametrize("server", [Okx], indirect=True)
@pytest.mark.parametrize(("params", "kind"), [({"timeInForce": "fok"}, "fok"), ({"postOnly": 1}, "post_only"), ({"timeInForce": "po"}, "post_only")])
def test_loose_parameters_keep_their_meaning(account, server, params, kind):
    account.bot(server).create_order(*BID, params)
    assert server.orders[0].fields["ordType"] == kind


@each_api
def test_rate_limiter_comes_before_authorization(monkeypatch, account, server, is_async):
    bot = account.bot(server, is_async)
    bot.load_markets()
    exchange = bot.exchange if is_async else bot
    logged_at_waits = []

    def throttle(_exchange, _cost):
        logged_at_waits.append(len(account.orders()))
        return asyncio.sleep(0) if is_async else None

    exchange.enableRateLimit = True
    monkeypatch.setattr(type(exchange), "throttle", throttle)
    bot.create_order(*BID)
    assert logged_at_waits == [0]


def test_late_fills_are_read_again(account, server):
    bot = account.bot(server)
    server.faults["execution_list"] = [lambda _: server.success({"list": []}), lose_request, lose_request]
    bot.create_market_sell_order(SPOT, 0.01)
    assert "fills_pending" in account.orders()[0].flags

    bot.reconcile_orders()
    assert (account.position(), account.orders()[0].flags) == (Decimal("-0.01"), frozenset())


def test_tasks_have_their_own_gates(account, server):
    bot = account.bot(server, is_async=True)

    async def trade():
        await asyncio.gather(*(bot.exchange.create_order(SPOT, "limit", "buy", 0.01, 59000 - step) for step in range(8)))

    bot.loop.run_until_complete(trade())
    assert {(it.client_id, it.price) for it in server.orders} == {(it.client_order_id, it.price) for it in account.orders()}
    assert account.statuses() == ["OPEN"] * 8


def test_binance_agrees_with_its_ledger(dev, desk):
    def control(path):
        return json.load(urllib.request.urlopen(f"{dev.exchange_control_url}/{path}"))

    keys = control("identity")
    exchange = ccxt.binance({"apiKey": keys["api_key"], "secret": keys["secret"], "has": {"fetchCurrencies": False}})
    exchange.options |= {"fetchMarkets": {"types": ["spot"]}, "fetchMargins": False}
    url = f"http://127.0.0.1:{dev.base_port + 900}"
    exchange.urls["api"] = {name: re.sub("^https://[^/]+", url, it) for name, it in exchange.urls["api"].items()}

    configuration = desk.show_desk().configuration
    next(account for account in configuration.accounts if account.id == "sim").window_ms = 9000
    desk.apply_desk(configuration, reason="a window that outlasts a stall, and is below ccxt's")

    with desk.lease("desk", TTL) as lease:
        tenure.ccxt.wrap(exchange, lease.strategy("mm", account="sim", trader="ann"))
        price = exchange.create_order(SPOT, "market", "buy", 0.002)["average"]
        bid = exchange.create_order(SPOT, "limit", "buy", 0.001, price * 0.95)
        exchange.edit_order(bid["id"], SPOT, "limit", "buy", 0.001, price * 0.94)
        exchange.create_order(SPOT, "limit", "sell", 0.001, price * 0.94, {"stopLossPrice": price * 0.95})
        exchange.cancel_all_orders(SPOT)

    logged = {(it.client_order_id, it.status, it.filled_quantity) for it in desk.orders(strategy="mm")}
    ledger = control("ledger")
    assert logged == {(it["clientOrderId"], it["status"], Decimal(it["executedQty"])) for it in ledger["orders"] if it["account"] == "sim"}
    assert sorted(status for _, status, _ in logged) == ["CANCELED"] * 3 + ["FILLED"]

    [first, *_] = [it for it in ledger["requests"] if it["account"] == "sim"]
    assert int(first["timestamp"]) + int(first["receive_window"]) == desk.orders(strategy="mm")[-1].timestamp_ms + 9000


# Edits and cancels.


@each_exchange
def test_edit_counts_fills_that_race_it(account, server):
    bot = account.bot(server)
    old = bot.create_order(*BID)
    [route] = [name for name in dir(server) if "cancel" in name and name != "cancel"]
    server.faults[route] = [after(lambda: server.fill(server.orders[0], "0.004"))]

    new = bot.edit_order(old["id"], SPOT, "limit", "buy", 0.01, 59100)
    assert [(it.state, it.quantity) for it in server.orders] == [("canceled", Decimal("0.01")), ("open", Decimal("0.006"))]
    assert (new["id"], account.statuses()) == (server.orders[1].id, ["CANCELED", "DENIED", "OPEN"])


def test_edit_of_contracts_keeps_its_authorization(account):
    with contextlib.closing(Okx()) as server:
        bot = account.bot(server)
        old = bot.create_order(PERPETUAL, "limit", "buy", 5, 59000)
        server.fill(server.orders[0], 2)
        bot.fetch_order(old["id"], PERPETUAL)
        bot.edit_order_with_client_order_id(old["clientOrderId"], PERPETUAL, "limit", "buy", None, 59100)

    assert [it.quantity for it in server.orders] == [5, 3]
    assert [(it.status, it.quantity) for it in account.orders()] == [("CANCELED", Decimal("0.05")), ("OPEN", Decimal("0.03"))]


@pytest.mark.parametrize("is_standby", [False, True])
def test_edit_keeps_the_terms(account, server, is_standby):
    bot = account.bot(server)
    old = bot.create_order(PERPETUAL, "limit", "sell", 0.01, 61000, {"reduceOnly": True, "postOnly": True})
    (account.bot(server) if is_standby else bot).edit_order(old["id"], PERPETUAL, "limit", "sell", 0.01, 61500)
    assert [(it.fields["reduceOnly"], it.fields["timeInForce"]) for it in server.orders] == [(True, "PostOnly")] * 2


def test_failed_edit_keeps_a_reducing_stop(new_account, server):
    account = new_account(symbols=[PERPETUAL], is_futures=True)
    bot = account.bot(server)
    bot.create_order(PERPETUAL, "market", "buy", 0.01)
    stop = bot.create_order(PERPETUAL, "market", "sell", 0.01, None, {"stopLossPrice": 57000, "reduceOnly": True})
    move = functools.partial(bot.edit_order, stop["id"], PERPETUAL, "market", "sell", 0.01, None, {"stopLossPrice": 58000})

    server.faults[server.order_route] = [lambda _: server.failure("rate")]
    with pytest.raises(ccxt.RateLimitExceeded):
        move()
    assert [order.trigger for order in server.listed("open")] == [57000]

    move()
    assert [order.trigger for order in server.listed("open")] == [58000]
    assert account.statuses() == ["FILLED", "CANCELED", "REJECTED", "OPEN"]


@pytest.mark.parametrize("amount", [0.01, 0.02], ids=["position", "more"])
def test_edit_moves_stop_of_all_own_coins(new_account, server, amount):
    account = new_account(long_only=None)
    bot = account.bot(server)
    bot.create_market_buy_order(SPOT, 0.01)
    stop = bot.create_order(SPOT, "market", "sell", 0.01, None, {"stopLossPrice": 57000})

    bot.edit_order(stop["id"], SPOT, "market", "sell", amount, None, {"stopLossPrice": 58000})
    assert [(order.trigger, order.quantity) for order in server.listed("open")] == [(58000, account.position())]


@each_api
def test_outage_stops_entries_and_no_exit(account, server, is_async):
    bot = account.bot(server, is_async)
    bot.create_market_buy_order(SPOT, 0.02)

    server.faults[server.order_route] = [lambda _: (503, "unavailable")] * 5
    for _ in range(5):
        with pytest.raises(ccxt.ExchangeNotAvailable):
            bot.create_order(*BID)
    with pytest.raises(ccxt.OnMaintenance, match="BREAKER_OPEN"):
        bot.create_order(*BID)

    # The answer to the exit closes the breaker.
    bot.create_market_sell_order(SPOT, 0.01)
    bot.create_order(*BID)
    assert [order.side for order in server.orders] == ["buy", "sell", "buy"]


@pytest.mark.parametrize("by_client_id", [False, True])
def test_foreign_order_is_not_called_missing(account, server, by_client_id):
    foreign = server.client(ccxt).create_order(*BID, {"clientOrderId": "hand"})
    venue_id, params = (None, {"clientOrderId": "hand"}) if by_client_id else (foreign["id"], {})
    edit = functools.partial(account.bot(server).edit_order, venue_id, *BID, params)
    with pytest.raises(ccxt.NotSupported, match="cancel it first"):
        edit()

    server.cancel(foreign["id"])
    with pytest.raises(ccxt.OrderNotFound):
        edit()


@pytest.mark.parametrize("params", [{}, {"stopLossPrice": 60000, "reduceOnly": True}], ids=["limit", "stop"])
def test_edit_learns_of_an_end_from_the_log(new_account, server, params):
    account = new_account(symbols=[PERPETUAL], is_futures=True)
    strategy = account.strategy()
    bot, reader = (tenure.ccxt.wrap(server.client(ccxt), strategy) for _ in range(2))
    bot.create_order(PERPETUAL, "market", "buy", 0.01)
    old = bot.create_order(PERPETUAL, "limit", "sell", 0.01, 59900, params)

    server.fill(server.orders[1], "0.01")
    reader.reconcile_orders()
    with pytest.raises(ccxt.OrderNotFound):
        bot.edit_order(old["id"], PERPETUAL, "limit", "sell", 0.01, 59800)
    assert len(server.orders) == 2


def test_refused_edit_keeps_the_order(new_account, server):
    bot = new_account(quantity_max="0.02").bot(server)
    old = bot.create_order(*BID)
    with pytest.raises(ccxt.InvalidOrder, match="0.02"):
        bot.edit_order(old["id"], SPOT, "limit", "buy", 0.03, 59100)
    assert [order.state for order in server.orders] == ["open"]


@pytest.mark.parametrize("status", ["New", "canceling"])
def test_edit_needs_the_end_of_its_order(account, server, status):
    bot = account.bot(server)
    old = bot.create_order(*BID)
    server.faults["order_cancel"] = [lambda _: server.success({"orderId": old["id"]})]
    server.faults["order_realtime"] = [showing(orderStatus=status)] * READS_BACK_MAX

    with pytest.raises(ccxt.RequestTimeout, match="no new order was sent"):
        bot.edit_order(old["id"], SPOT, "limit", "buy", price=59100)
    assert (len(server.orders), account.statuses()) == (1, ["PENDING_CANCEL", "DENIED"])


@each_exchange
def test_cancel_of_filled_order_books_it(account, server):
    bot = account.bot(server)
    placed = bot.create_order(*BID)
    server.fill(server.orders[0], "0.01")

    with pytest.raises(ccxt.InvalidOrder):
        bot.cancel_order(placed["id"], SPOT)
    assert account.statuses() == ["FILLED"]


def test_cancel_all_spares_foreign_orders(account, server):
    by_hand = server.client(ccxt).create_order(*BID, {"clientOrderId": "hand"})
    bot = account.bot(server)
    for _ in range(3):
        bot.create_order(*BID)
    server.faults["order_cancel"] = [lose_request]

    with pytest.raises(ccxt.NetworkError):
        bot.cancel_all_orders()
    assert [order.state for order in server.orders] == ["open", "open", "canceled", "canceled"]

    bot.cancel_orders([server.orders[1].id, by_hand["id"], "1"], SPOT)
    assert (server.listed("open"), account.statuses()) == ([], ["CANCELED"] * 3)


# Failures of the exchange.


@each_exchange
@pytest.mark.parametrize(("cause", "status"), [("funds", "REJECTED"), ("rate", "REJECTED"), ("doubt", "SUBMIT_UNKNOWN")])
def test_only_a_clear_refusal_rejects(account, server, cause, status):
    server.faults[server.order_route] = [lambda _: server.failure(cause)]
    with pytest.raises(ccxt.BaseError):
        account.bot(server).create_order(*BID)
    assert account.statuses() == [status]


@pytest.mark.parametrize(
    ("server", "code"), [(Okx, "51169"), (Bybit, "110090"), (Bitget, "22002"), (Kraken, "EOrder:New cause")], indirect=["server"]
)
def test_refusal_that_ccxt_does_not_know_rejects(monkeypatch, account, server, code):
    cause = code if server.name == "kraken" else (int(code) if server.name == "bybit" else code, "No position")
    monkeypatch.setitem(sys.modules[type(server).__module__].ERRORS, "new", cause)

    server.faults[server.order_route] = [lambda _: server.failure("new")]
    with pytest.raises(ccxt.ExchangeError):
        account.bot(server).create_order(*BID)
    assert account.statuses() == ["REJECTED"]


def test_server_error_rejects_nothing(account, server):
    server.faults[server.order_route] = [lambda _: (502, server.failure("funds")[1])]
    with pytest.raises(ccxt.InsufficientFunds):
        account.bot(server).create_order(*BID)
    assert account.statuses() == ["SUBMIT_UNKNOWN"]


@each_exchange
@each_api
def test_lost_answer_is_not_resent(account, server, is_async):
    bot = account.bot(server, is_async)
    (bot.exchange if is_async else bot).options["maxRetriesOnFailure"] = 3
    server.faults[server.order_route] = [lose_answer]

    with pytest.raises(ccxt.NetworkError):
        bot.create_order(*BID)
    assert (len(server.orders), account.statuses()) == (1, ["SUBMIT_UNKNOWN"])

    bot.fetch_open_orders(SPOT)
    assert account.statuses() == ["OPEN"]


@each_api
def test_unreachable_exchange_got_nothing(account, server, is_async):
    bot = account.bot(server, is_async)
    bot.create_order(*BID)
    server.close()

    with pytest.raises(ccxt.NetworkError):
        bot.create_order(*BID)
    assert account.statuses() == ["OPEN", "DENIED"]


# Pauses and take-overs.


def outwait(account):
    """Returns when the window of the last order has ended."""
    order = account.orders()[-1]
    while time.time() * 1000 <= order.timestamp_ms + order.window_ms + 10:
        time.sleep(0.05)


@each_exchange
def test_paused_bot_sends_nothing(new_account, server):
    account = new_account(window_ms=SHORT_WINDOW_MS)
    bot = account.bot(server)
    bot.load_markets()
    sign = bot.sign
    bot.sign = lambda *request: (outwait(account), sign(*request))[1]

    with pytest.raises(ccxt.InvalidNonce):
        bot.create_order(*BID)
    assert (server.order_route in server.requests, account.statuses()) == (False, ["DENIED"])


@pytest.mark.parametrize("server", [Bybit, Okx], indirect=True)
def test_exchange_refuses_a_late_order(new_account, server):
    account = new_account(window_ms=SHORT_WINDOW_MS)
    server.faults[server.order_route] = [after(lambda: outwait(account))]
    with pytest.raises(ccxt.BaseError):
        account.bot(server).create_order(*BID)
    assert server.orders == []


@pytest.mark.parametrize("server", [Bybit, Okx], indirect=True)
def test_deadline_follows_the_exchanges_clock(account, server):
    server.clock_ahead_ms = 2 * WINDOW_MS
    bot = account.bot(server)
    bot.load_time_difference()
    placed = bot.create_order(*BID)

    standby = account.bot(server)
    standby.load_time_difference()
    standby.cancel_order(placed["id"], SPOT)
    assert account.statuses() == ["CANCELED"]


@each_exchange
def test_standby_gets_open_and_unknown_orders(account, server):
    holder = account.bot(server)
    resting = holder.create_order(*BID)
    server.faults[server.order_route] = [lose_answer, lose_request]
    for _ in range(2):
        with pytest.raises(ccxt.NetworkError):
            holder.create_order(SPOT, "market", "sell", 0.02)

    standby = account.bot(server)
    found = standby.reconcile_orders()
    assert [(it["status"], it["side"], it["amount"]) for it in found] == [("open", "buy", 0.01), ("closed", "sell", 0.02), ("unknown", "sell", 0.02)]
    assert [(it.status, it.flags) for it in account.orders()[:2]] == [("OPEN", frozenset()), ("FILLED", frozenset())]

    for fenced_call in (lambda: holder.create_order(*BID), lambda: holder.cancel_order(resting["id"], SPOT)):
        with pytest.raises(ccxt.PermissionDenied) as refusal:
            fenced_call()
        assert isinstance(refusal.value.__cause__, tenure.LeaseLost)

    standby.cancel_order(resting["id"], SPOT)
    assert [order.state for order in server.orders] == ["canceled", "filled"]


# Refusals and failures of the cluster.


@pytest.mark.parametrize(
    ("limits", "error"),
    [
        ({"open_orders_max": 2}, ccxt.InvalidOrder),
        ({"message_rate": {"count": 2, "per_ms": 600_000}}, ccxt.RateLimitExceeded),
    ],
)
def test_limit_raises_its_exception(new_account, server, limits, error):
    bot = new_account(**limits).bot(server)
    bot.create_order(*BID)
    bot.create_order(*BID)
    with pytest.raises(error) as refusal:
        bot.create_order(*BID)
    assert (type(refusal.value), len(server.orders)) == (error, 2)


def test_sale_of_holdings_lacks_funds(new_account, server):
    with pytest.raises(ccxt.InsufficientFunds):
        new_account(long_only=True).bot(server).create_market_sell_order(SPOT, 0.01)


def test_sale_is_sent_as_cut(new_account, server):
    account = new_account(long_only=True)
    strategy = account.strategy()
    fill = tenure.Fill(trade_id="1", quantity=Decimal("0.01"), price=Decimal(60000), commission=Decimal("0.001"), commission_asset="BTC")
    strategy.report(strategy.authorize("BUY", SPOT, "0.01"), venue_order_id="1", fills=[fill])

    account.bot(server).create_market_sell_order(SPOT, 0.01)
    assert [order.quantity for order in server.orders] == [Decimal("0.009")]


def test_kill_switch_lets_cancels_pass(desk, account, server):
    bot = account.bot(server)
    placed = bot.create_order(*BID)
    desk.engage_kill_switch(f"strategy:{account.name}")

    with pytest.raises(ccxt.OnMaintenance, match="KILLED"):
        bot.create_order(*BID)
    bot.cancel_order(placed["id"], SPOT)
    assert [order.state for order in server.orders] == ["canceled"]


def fail_next(monkeypatch, strategy, method, is_executed):
    """Lets the next call of one method of the cluster end with an unknown outcome."""
    call = type(strategy._session).call
    failures = [method]

    def failing(session, name, request, timeout=None):
        if name not in failures:
            return (yield from call(session, name, request, timeout))

        failures.clear()
        if is_executed:
            yield from call(session, name, request, timeout)
        raise tenure.OutcomeUnknown("no answer")

    monkeypatch.setattr(type(strategy._session), "call", failing)


def test_lost_report_is_sent_again(monkeypatch, account, server):
    strategy = account.strategy()
    bot = tenure.ccxt.wrap(server.client(ccxt), strategy)
    fail_next(monkeypatch, strategy, "OrderService.Report", is_executed=False)

    assert bot.create_order(*BID)["id"] == server.orders[0].id
    assert account.statuses() == ["SUBMITTING"]
    bot.create_order(*BID)
    assert account.statuses() == ["OPEN", "OPEN"]


def test_lost_authorization_is_taken_back(monkeypatch, account, server):
    strategy = account.strategy()
    bot = tenure.ccxt.wrap(server.client(ccxt), strategy)
    fail_next(monkeypatch, strategy, "OrderService.Authorize", is_executed=True)

    with pytest.raises(ccxt.ExchangeNotAvailable):
        bot.create_order(*BID)
    bot.create_order(*BID)
    assert (len(server.orders), account.statuses()) == (1, ["DENIED", "OPEN"])


# Calls that the cluster cannot check.


@pytest.mark.parametrize(
    ("arguments", "advice"),
    [
        ((*BID, {"clientOrderId": "mine"}), "from the result"),
        ((*BID, {"triggerPrice": 58000}), "stopLossPrice"),
        ((*BID, {"stopLoss": {"triggerPrice": 58000}}), "by itself"),
        ((*BID, {"qty": "5"}), "other_params"),
        ((*BID, {"marginMode": "cross"}), "margin"),
        ((*BID, {"cost": 5}), "market buy"),
        ((*BID, {"timeInForce": "GTD"}), "GTC"),
        ((SPOT, "stop", "buy", 0.01), "stopLossPrice"),
        ((SPOT, "limit", "buy", 0.01), "needs a price"),
        ((PERPETUAL, "market", "buy", 0.01), "add it to the desk"),
    ],
)
def test_unchecked_order_is_refused(new_account, server, arguments, advice):
    with pytest.raises(ccxt.ExchangeError, match=advice):
        new_account(symbols=[SPOT]).bot(server).create_order(*arguments)
    assert server.orders == []


@each_exchange
def test_no_method_bypasses_the_cluster(desk, account, server):
    """Calls every method whose name suggests an order, under a kill switch."""
    bot = account.bot(server)
    desk.engage_kill_switch(f"strategy:{account.name}")
    values = {"symbol": SPOT, "type": "limit", "side": "buy", "amount": 0.01, "price": 59000, "cost": 600, "id": "1"}
    values["orders"] = [{name: values[name] for name in ("symbol", "type", "side", "amount", "price", "id")}]

    # An edit of an unknown order looks for it, by its id or among the open orders.
    with contextlib.suppress(ccxt.BaseError):
        bot.fetch_order("1", SPOT, {"acknowledged": True})
    bot.fetch_open_orders(SPOT)
    reads = set(server.requests[-2:])

    names = [name for name in dir(type(bot)) if re.match(r"(create|edit|close)\w*([oO]rder|[pP]osition)", name)]
    for name in names:
        code = getattr(type(bot), name).__code__
        with contextlib.suppress(ccxt.BaseError):
            getattr(bot, name)(**{it: values.get(it, 1) for it in code.co_varnames[1 : code.co_argcount] if it != "params"})

    assert len(names) > 50 and {route for route in server.requests if "order" in route or "position" in route} == reads


def test_orders_by_websocket_are_refused(account):
    exchange = ccxt.pro.bybit()
    exchange.urls = {}
    tenure.ccxt.wrap(exchange, account.strategy())

    assert exchange.has["createOrderWs"] is False
    with pytest.raises(ccxt.NotSupported, match="would bypass the cluster"):
        asyncio.run(exchange.create_limit_buy_order_ws(SPOT, 0.01, 59000))
