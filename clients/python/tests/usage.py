"""The types that a user's program sees. mypy checks this file, and nothing runs it. An ignore that is not needed is an error."""

from decimal import Decimal

from typing_extensions import assert_type

import tenure


def blocking() -> None:
    with tenure.Client() as desk, desk.lease("manual") as lease:
        strategy = lease.strategy("manual", account="main")
        assert_type(strategy.buy("BTCUSDT", "0.001", price=60000).wait(), tenure.Order)
        assert_type(strategy.position("BTCUSDT").quantity, Decimal)
        assert_type(next(desk.watch_orders()), tenure.Order)
        assert_type(desk.status().leader, int)

        strategy.buy("BTCUSDT", 0.001)  # type: ignore[arg-type]
        strategy.buy("BTCUSDT", "0.001", price=0.5)  # type: ignore[arg-type]
        strategy.buy("BTCUSDT", "0.001", prize=1)  # type: ignore[call-arg]


async def asynchronous() -> None:
    async with tenure.aio.Client() as desk, desk.lease("manual") as lease:
        order = await lease.strategy("manual", account="main").buy("BTCUSDT", "0.001")
        assert_type(await order.wait(), tenure.aio.Order)
        async for state in await desk.watch_lease("manual"):
            assert_type(state, tenure.LeaseState)
