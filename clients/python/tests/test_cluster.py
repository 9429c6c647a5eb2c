"""Both APIs against `tenure dev`. Any process can stall for seconds, so leases are long, and calls are repeated."""

import asyncio
import contextlib
import functools
import os
import re
import signal
import subprocess
import sys
import textwrap
from decimal import Decimal
from pathlib import Path

import pytest

import tenure
from tenure.testing import DevCluster
from tenure.v1 import cluster_pb2

REPOSITORY = Path(__file__).parents[3]
TTL = 90
TIMEOUT = 90


@pytest.fixture(scope="module")
def dev(request, tmp_path_factory):
    with DevCluster(tmp_path_factory.mktemp("dev"), base_port=request.config.getoption("--tenure-base-port")) as cluster:
        yield cluster


@pytest.fixture
def desk(dev):
    with tenure.Client(dev.endpoints, timeout=25) as client:
        yield client


@pytest.fixture
def strategy(desk):
    with desk.lease("manual", TTL) as lease:
        yield lease.strategy("manual", account="main", trader="ann")


def decided(call, *args, **kwargs):
    """Repeats a call until a node has decided it. An order keeps its key."""
    for _ in range(5):
        try:
            return call(*args, **kwargs)
        except (tenure.OutcomeUnknown, tenure.NotExecuted) as error:
            if error.key and "stop" not in kwargs:
                kwargs["key"] = error.key
    return call(*args, **kwargs)


def repeated_after_failover(test):
    """Runs a test again if it failed while the leader changed: an order that was on its way can then end as NEVER_PLACED."""

    @functools.wraps(test)
    def repeating(desk, **fixtures):
        while True:
            term = desk.status().term
            try:
                return test(desk, **fixtures)
            except (AssertionError, IndexError, tenure.Error, pytest.fail.Exception):
                if desk.status().term == term:
                    raise

    return repeating


def python(dev, program, **options):
    environment = {**os.environ, "TENURE_ENDPOINTS": ",".join(dev.endpoints), "PYTHONPATH": str(Path(tenure.__file__).parents[1])}
    return subprocess.Popen([sys.executable, "-u", "-c", textwrap.dedent(program)], env=environment, stdout=subprocess.PIPE, text=True, **options)


@repeated_after_failover
def test_order_is_placed_once(desk, strategy):
    before = strategy.position("BTCUSDT")
    key = tenure.order_key()
    with desk.watch_orders(strategy="manual") as watch:
        order = decided(strategy.buy, "BTCUSDT", "0.001", key=key, hold=TIMEOUT).wait(TIMEOUT)
        assert order.status == "FILLED"
        assert next(change for change in watch if change.key == key and change.status == "FILLED").order_id == order.order_id

    again = decided(strategy.buy, "BTCUSDT", Decimal("0.0010"), key=key)
    assert again.existing and again.order_id == order.order_id == strategy.get_order(key).order_id
    assert sum(fill.quantity for fill in order.fills) == Decimal("0.001")
    assert strategy.position("BTCUSDT").quantity == before.quantity + Decimal("0.001") - order.fees["BTC"]

    assert strategy.get_order("unused") is None
    assert desk.orders(strategy="manual", statuses=["FILLED"], limit=1)[0].key == desk.get_order(order.order_id).key == key
    assert desk.positions(symbol="BTCUSDT") and "BTC" in {balance.asset for balance in desk.balances(account="main")}


@repeated_after_failover
def test_resting_orders_are_canceled(desk, strategy):
    order = decided(strategy.buy, "ETHUSDT", "0.01", price=2800, hold=TIMEOUT)
    with pytest.raises(TimeoutError):
        order.wait(0.1)

    replaced = decided(strategy.replace, order, "0.02", price=2790)
    assert order.wait(TIMEOUT).status == "CANCELED"
    newest = strategy.open_orders("ETHUSDT")[0]
    assert (newest.order_id, newest.price) == (replaced.order_id, 2790)

    stop, target = decided(strategy.oco, "BUY", "ETHUSDT", "0.01", stop={"stop_price": 3200, "key": tenure.order_key()}, target={"price": 2780})
    assert (stop.type, target.type, target.key) == ("STOP_LOSS", "LIMIT_MAKER", f"{stop.key}-target")

    for order in (replaced, stop):
        # The repeat of a cancel can find its order closed.
        try:
            decided(strategy.cancel, order)
        except tenure.Refused as refusal:
            assert refusal.reason == "ORDER_STATE"
        assert order.wait(TIMEOUT).filled_quantity == 0


def test_misspelled_names_are_refused(desk, strategy):
    for call in [lambda: strategy.open_orders("btcusdt"), lambda: desk.orders(account="mian"), lambda: desk.watch_orders(strategy="manuel")]:
        with pytest.raises(tenure.Refused, match="UNKNOWN_NAME"):
            decided(call)


def test_direct_order_is_reported(desk):
    with desk.lease("desk", TTL) as lease:
        strategy = desk.strategy("mm", account="sim", trader="ann", lease="desk", token=lease.token)
        order = decided(strategy.authorize, "BUY", "BTCUSDT", "0.001")
        assert order.client_order_id and order.timestamp_ms and order.window_ms

        fill = tenure.Fill("1", Decimal("0.001"), Decimal(60000))
        reported = decided(strategy.report, order, ended="FILLED", venue_order_id="1", cumulative_quantity="0.001", fills=[fill])
        assert (reported.status, reported.average_price) == ("FILLED", 60000)


def test_operator_stops_and_resumes(desk, strategy):
    switches = [
        ("KILLED", lambda: desk.engage_kill_switch("strategy:manual"), lambda: desk.release_kill_switch("strategy:manual", reason="test")),
        ("MODE", lambda: desk.set_mode("HALTED"), lambda: desk.set_mode("NORMAL", reason="test")),
        ("BREAKER_OPEN", lambda: desk.trip_breaker("sim"), lambda: desk.reset_breaker("sim", reason="test")),
    ]
    for reason, stop, resume in switches:
        decided(stop)
        with pytest.raises(tenure.Refused) as refused:
            decided(strategy.buy, "BTCUSDT", "0.001")
        assert reason in {denial.reason for denial in refused.value.denials}
        decided(resume)
    assert not desk.switches().kill_switches

    shown = desk.show_desk()
    shown.configuration.strategies[0].limits.open_orders_max = 77
    assert desk.apply_desk(shown.configuration, dry_run=True).changes
    with pytest.raises(tenure.Refused, match="STALE_REVISION"):
        decided(desk.apply_desk, shown.configuration, reason="test", expected="0" * 32)

    assert len(desk.status().nodes) == len(desk.call("ClusterService.Members", cluster_pb2.MembersRequest()).members) == 3


def test_exception_in_block_releases_lease(desk):
    with desk.watch_lease("crash") as watch:
        assert watch.next(TIMEOUT).holder is None
        with pytest.raises(KeyError), desk.lease("crash", TTL) as lease:
            assert watch.next(TIMEOUT).token == lease.token
            raise KeyError
        assert watch.next(TTL / 2).holder is None and not lease.is_valid


def test_canceled_tasks_free_lease(dev):
    async def hold(desk, holder, acquired):
        async with desk.lease("tasks", TTL, holder=holder) as lease:
            acquired.put_nowait(lease)
            await lease.wait_lost()

    async def main():
        acquired = asyncio.Queue()
        async with tenure.aio.Client(dev.endpoints, timeout=25) as desk:
            active = asyncio.create_task(hold(desk, "active", acquired))
            first = await acquired.get()
            standbys = {holder: asyncio.create_task(hold(desk, holder, acquired)) for holder in ("leaves", "stays")}
            while len((await desk.get_lease("tasks")).standbys) < 2:
                await asyncio.sleep(0.05)

            standbys["leaves"].cancel()
            active.cancel()
            second = await asyncio.wait_for(acquired.get(), TTL / 2)
            assert (first.is_valid, second.holder) == (False, "stays") and second.token > first.token

        # Closing the client has released the lease.
        await standbys["stays"]

    asyncio.run(asyncio.wait_for(main(), 2 * TTL))


def test_canceled_read_loses_no_change(dev):
    async def main():
        async with tenure.aio.Client(dev.endpoints, timeout=25) as desk, desk.lease("manual", TTL) as lease:
            watch = await desk.watch_orders(strategy="manual")
            reading = asyncio.create_task(anext(watch))
            await asyncio.sleep(0)
            reading.cancel()

            order = await lease.strategy("manual", account="main", trader="ann").buy("ETHUSDT", "0.01", hold=TIMEOUT)
            closed = await order.wait()
            async for change in watch:
                if change.order_id == order.order_id and change.status == closed.status:
                    watch.close()

    asyncio.run(asyncio.wait_for(main(), TIMEOUT))


def test_ctrl_c_releases_lease(dev, desk):
    program = f"""
        import signal, tenure
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with tenure.Client() as desk, desk.lease("interrupted", {TTL}) as lease:
            print("holding")
            lease.wait_lost()
    """
    with python(dev, program) as bot:
        assert bot.stdout.readline() == "holding\n"
        bot.send_signal(signal.SIGINT)
    assert bot.returncode == -signal.SIGINT and desk.get_lease("interrupted").holder is None


@pytest.mark.parametrize("ending", ["lease.acquire()", "asyncio.run(cancel())", "asyncio.run(cancel()); asyncio.run(desk.close())"])
def test_exit_leaves_no_grant(dev, desk, ending):
    name = tenure.order_key()
    program = f"""
        import asyncio, time, tenure
        lease = tenure.Client(timeout=25).lease("{name}", {TTL})
        desk = tenure.aio.Client(timeout=25)

        async def cancel():
            task = asyncio.create_task(desk.lease("{name}", {TTL}).acquire())
            await asyncio.sleep(0)
            # The blocked loop cannot pass the answer to the task.
            time.sleep(0.5)
            task.cancel()

        {ending}
    """
    with python(dev, program, stderr=subprocess.PIPE) as bot, contextlib.ExitStack() as cleanup:
        cleanup.callback(bot.kill)
        _, log = bot.communicate(timeout=TIMEOUT)

    # A stall of the cluster can prevent the release, but not the warning.
    assert bot.returncode == 0, log
    assert desk.get_lease(name).holder is None or "may not be released" in log


def test_fork_neither_holds_nor_releases(dev):
    program = f"""
        import os, sys, tenure
        with tenure.Client() as desk, desk.lease("forked", {TTL}) as lease:
            if os.fork() == 0:
                try:
                    desk.status()
                except RuntimeError:
                    print("child", lease.is_valid)
                sys.exit()
            os.wait()
            print("parent", desk.get_lease("forked").token == lease.token)
    """
    with python(dev, program) as bot:
        assert bot.stdout.read() == "child False\nparent True\n"


def test_continued_process_knows_loss(dev, desk):
    program = """
        import os, signal, tenure
        with tenure.Client() as desk, desk.lease("stopped", 2) as lease:
            os.kill(os.getpid(), signal.SIGSTOP)
            print(lease.is_valid)
    """
    with python(dev, program) as bot:
        os.waitpid(bot.pid, os.WUNTRACED)
        try:
            lease = desk.lease("stopped", TTL)
            lease.acquire()
        finally:
            bot.send_signal(signal.SIGCONT)
        assert bot.stdout.read() == "False\n"
    assert desk.get_lease("stopped").token == lease.token


@repeated_after_failover
def test_tutorial_bot_reaches_target(desk, dev):
    program, _ = re.findall(r"```py\n(.*?)```", (REPOSITORY / "docs/first-bot.md").read_text(), re.DOTALL)
    assert len(program.splitlines()) < 20

    held = sum(position.quantity for position in desk.positions(strategy="manual", symbol="BTCUSDT") if position.strategy)
    program = program.replace('Decimal("0.1"), Decimal("0.001"), 3', f'Decimal("{held + Decimal("0.002")}"), Decimal("0.001"), 0')
    with python(dev, program.replace("ttl=10", f"ttl={TTL}")) as bot:
        assert bot.stdout.read().splitlines()[-1].startswith(f"position {held + Decimal('0.001998')},")
    assert bot.returncode == 0
