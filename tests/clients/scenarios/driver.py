"""The driver of both Python clients: `driver.py blocking|asyncio TASK ENDPOINT…`.

tests/src/drivers/mod.rs describes the tasks and the events, and rust.rs beside it must do the same. Each call of the blocking client
runs in a thread, so that one program serves both.
"""

import asyncio
import contextlib
import json
import os
import sys
import time
import traceback

import tenure
import tenure.aio

NAME, TASK, *ENDPOINTS = sys.argv[1:]
Client = tenure.Client if NAME == "blocking" else tenure.aio.Client

TRADE_TTL = 3
TIMED_TTL = 10
CHECK_PAUSE = 0.02
ORDER_PAUSE = 0.3


async def call(method, *arguments, **options):
    if NAME == "blocking":
        return await asyncio.to_thread(method, *arguments, **options)
    return await method(*arguments, **options)


async def proceeded():
    if not await asyncio.to_thread(sys.stdin.readline):
        raise EOFError("standard input is closed")


def show(event, **fields):
    print(json.dumps({"event": event, **fields}))


async def trade():
    desk = Client(ENDPOINTS)
    watch = await call(desk.watch_orders, account="main")
    show("ready")
    await asyncio.gather(show_changes(watch), compete(desk))


async def show_changes(watch):
    while True:
        order = await call(watch.next)
        show("changed", order_id=order.order_id, serial=order.serial, trades=[fill.trade_id for fill in order.fills])


async def compete(desk):
    await proceeded()
    while True:
        lease = desk.lease(NAME, ttl=TRADE_TTL)
        await call(lease.acquire)
        await asyncio.gather(show_beliefs(lease), keep_buying(lease))


async def show_beliefs(lease):
    """Shows each extension of the lease's validity, until the lease is lost."""
    shown = None
    while True:
        # The clock is read first, so a freeze between the two cannot make a true belief look late.
        now = time.clock_gettime(time.CLOCK_BOOTTIME)
        if not lease.is_valid:
            return show("lost")

        until = max(lease.valid_until, now)
        if until != shown:
            show("believes", token=lease.token, until=int(until * 1e9))
        shown = until
        await asyncio.sleep(CHECK_PAUSE)


async def keep_buying(lease):
    while lease.is_valid:
        with contextlib.suppress(tenure.Error):
            show("placed", order_id=(await buy(lease)).order_id)
        await asyncio.sleep(ORDER_PAUSE)


async def buy(lease):
    return await call(lease.strategy(NAME, account="main", trader=NAME).buy, "BTCUSDT", "0.0002")


async def time_call():
    # Only the task that trades needs the lease of the strategy.
    name = NAME if TASK == "order" else f"{NAME}-{TASK}"
    desk = Client(ENDPOINTS)
    lease = desk.lease(name, ttl=TIMED_TTL)
    await call(lease.acquire)
    granted_until = lease.valid_until
    await call(desk.get_lease, name)
    show("ready")
    await proceeded()

    began = time.perf_counter()
    match TASK:
        case "read":
            await call(desk.get_lease, name)
        case "renew":
            while lease.valid_until <= granted_until:
                lease.check()
                await asyncio.sleep(CHECK_PAUSE)
        case "order":
            await buy(lease)
        case "stop":
            await call(desk.engage_kill_switch, f"trader:{name}")
        case "resume":
            await call(desk.release_kill_switch, f"trader:{name}", reason="benchmark")
    ms = (time.perf_counter() - began) * 1e3

    await call(lease.release)
    await call(desk.close)
    show("took", ms=ms)


async def main():
    try:
        if TASK == "trade":
            await trade()
        while True:
            await time_call()
            await proceeded()
    except Exception:
        # A normal exit would wait for the threads that are in a call.
        traceback.print_exc()
        os._exit(1)


asyncio.run(main())
