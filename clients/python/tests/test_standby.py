"""A bot gives way to its standby, which finds its state: against `tenure dev`."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest
from test_cluster import REPOSITORY, TIMEOUT, TTL, decided, desk, dev, python, repeated_after_failover

import tenure
from tenure.v1 import cluster_pb2, lease_pb2

__all__ = ["desk", "dev"]

WATCHDOG = 4


def test_state_outlives_the_grant(desk):
    with desk.lease("kept", TTL) as first:
        decided(first.state.update, {"levels": [1, 2], "level": 3, "mood": None})
        decided(first.state.delete, "mood")
        with pytest.raises(TypeError, match="pass a Decimal as str"):
            first.state.set("price", Decimal(1))
        old_state = desk.strategy("manual", account="main", trader="ann", lease="kept", token=first.token).state

    with desk.lease("kept", TTL) as second:
        with pytest.raises(tenure.LeaseLost):
            decided(old_state.set, "level", 4)
        assert decided(second.state.all) == {"level": 3, "levels": [1, 2]}
        assert (decided(second.state.get, "level"), decided(second.state.get, "lev", "none")) == (3, "none")


@repeated_after_failover
def test_state_goes_with_its_order(desk):
    with desk.lease("manual", TTL) as lease:
        strategy = lease.strategy("manual", account="main", trader="ann")
        bid = decided(strategy.buy, "ETHUSDT", "0.01", price=2800, hold=TIMEOUT, state={"bids": 1})
        assert bid.wait(TIMEOUT, until="open").status == "OPEN"

        with pytest.raises(tenure.Refused):
            decided(strategy.buy, "UNKNOWN", "0.01", price=2800, state={"bids": 2})
        assert decided(lease.state.get, "bids") == 1

        threading.Thread(target=lease.release).start()
        with pytest.raises(tenure.LeaseLost):
            bid.wait(TIMEOUT, lease=lease)


def test_hung_bot_gives_way(desk):
    with desk.lease("hung", TTL, watchdog=WATCHDOG) as first:
        assert not first.wait_lost(WATCHDOG + 1)
        first.alive()

        # The wait of another thread is no sign of life.
        standby = desk.lease("hung", TTL, wait=TTL / 2)
        with ThreadPoolExecutor() as pool:
            pool.submit(standby.acquire).result()

        with pytest.raises(tenure.LeaseLost, match="no sign of life"):
            first.alive()
        standby.release()


def test_bot_obeys_a_hand_over(desk):
    request = lease_pb2.HandOverRequest(name="moved", reason=cluster_pb2.Reason(actor="ann", text="a test"))
    standby = desk.lease("moved", TTL, wait=TTL / 2)

    with ThreadPoolExecutor() as pool, desk.lease("moved", TTL, watchdog=TTL) as first:
        acquired = pool.submit(standby.acquire)
        while not acquired.done() and not first.wait_lost(0.2):
            try:
                decided(desk.call, "LeaseService.HandOver", request)
                break
            except tenure.Refused as refusal:
                assert refusal.reason == "REFUSED"

        assert first.wait_lost(TIMEOUT)
        with pytest.raises(tenure.LeaseLost, match="hand-over"):
            first.alive()
        acquired.result()

    assert standby.token > first.token
    standby.release()


def test_tutorial_grid_continues(dev, desk):
    """One level lies above the market and is filled at once. The other one rests."""
    tutorial = (REPOSITORY / "docs/first-bot.md").read_text()
    program = tutorial.split("```py\n")[2].split("```")[0]
    for setting, of_test in [("(60_000, 59_980, 59_960), 20, 58_000", "(61_500, 57_000), 2_000, 56_000"), ("ttl=10, watchdog=5", "ttl=90")]:
        assert setting in program
        program = program.replace(setting, of_test)

    # Each copy makes one turn, and tells nothing to the next but its state.
    assert "lease.wait_lost(1)" in program
    program = program.replace("lease.wait_lost(1)", "return")
    wanted = {("BUY", "LIMIT", "FILLED"), ("BUY", "LIMIT", "OPEN"), ("SELL", "STOP_LOSS", "OPEN"), ("SELL", "LIMIT_MAKER", "OPEN")}
    deadline = time.monotonic() + TIMEOUT

    def turn():
        python(dev, program).communicate(timeout=TIMEOUT)
        orders = decided(desk.orders, symbol="BTCUSDT", statuses=["OPEN", "FILLED"])
        return sorted((order.side, order.type, order.status) for order in orders)

    while set(turn()) != wanted:
        assert time.monotonic() < deadline
    assert turn() == sorted(wanted)


def test_view_is_checked_and_hidden(desk):
    with desk.lease("manual", TTL) as lease:
        strategy = lease.strategy("manual", account="main", trader="ann")
        before = decided(strategy.state.all)
        with pytest.raises(tenure.Refused, match="close_price: must be above zero"):
            decided(strategy.set_view, [tenure.PositionView("BTCUSDT", "0.5", close_price=0)])

        decided(strategy.set_view, [tenure.PositionView("A0003USDT", 0, open_buy="0.5")])
        assert decided(strategy.state.all) == before


@repeated_after_failover
def test_entry_price_is_that_of_newest_purchases(desk):
    with desk.lease("manual", TTL) as lease:
        strategy = lease.strategy("manual", account="main", trader="ann")
        last = decided(strategy.buy, "BTCUSDT", "0.002", hold=TIMEOUT).wait(TIMEOUT)

        # Less than that purchase remains.
        surplus = decided(strategy.position, "BTCUSDT").quantity - Decimal("0.001")
        decided(strategy.sell, "BTCUSDT", round(surplus, 4), hold=TIMEOUT).wait(TIMEOUT)
        assert decided(strategy.entry_price, "BTCUSDT") == pytest.approx(last.average_price)
