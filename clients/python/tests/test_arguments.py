"""A wrong argument is refused before any request, by an error that names it."""

from datetime import timedelta
from decimal import Decimal

import pytest

import tenure

ENDPOINT = "unix:unused"


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda desk, bot: tenure.Client(("node", 7101)), "endpoint .* int 7101"),
        (lambda desk, bot: tenure.Client(ENDPOINT, tls=True), "tls .* bool True"),
        (lambda desk, bot: tenure.Client(ENDPOINT, timeout=None), "timeout .* None"),
        (lambda desk, bot: desk.lease("desk", "10"), "ttl .* str '10'"),
        (lambda desk, bot: desk.lease("desk", Decimal(10)), "ttl .* Decimal"),
        (lambda desk, bot: desk.lease("desk", wait=timedelta(1)), "wait .* timedelta"),
        (lambda desk, bot: desk.lease("desk", holder=12), "holder .* int 12"),
        (lambda desk, bot: desk.get_order("key"), "order_id .* str 'key'"),
        (lambda desk, bot: desk.orders(statuses="FILLED"), "statuses .* str 'FILLED'"),
        (lambda desk, bot: bot.buy("BTCUSDT", 1, key=123), "key .* int 123"),
        (lambda desk, bot: bot.buy("BTCUSDT", 1, trailing_delta_bps="9"), "trailing_delta_bps .* str '9'"),
        (lambda desk, bot: bot.buy(1, 1), "symbol .* int 1"),
        (lambda desk, bot: bot.buy("BTCUSDT", 1, 58000), r"^buy\(\) takes"),
        (lambda desk, bot: bot.get_order(9), "key .* int 9"),
        (lambda desk, bot: bot.cancel("key"), "order .* str 'key'"),
        (lambda desk, bot: bot.replace("key", 1, price=1), "order .* str 'key'"),
        (lambda desk, bot: bot.position(None), "symbol .* None"),
    ],
)
def test_wrong_type_is_named(call, message):
    with tenure.Client(ENDPOINT) as desk, pytest.raises(TypeError, match=message):
        call(desk, desk.strategy("mm", account="main", trader="ann", lease="desk", token=5))


def test_position_needs_symbol():
    with tenure.Client(ENDPOINT) as desk, pytest.raises(ValueError, match="symbol is empty"):
        desk.strategy("mm", account="main", trader="ann", lease="desk", token=5).position("")


def test_wrong_scope_shows_form():
    with tenure.Client(ENDPOINT) as desk, pytest.raises(ValueError, match="strategy:NAME"):
        desk.engage_kill_switch("manual")


def test_plain_with_names_async_with():
    desk = tenure.aio.Client(ENDPOINT)
    for manager in (desk, desk.lease("desk")):
        with pytest.raises(TypeError, match="async with"), manager:
            pass


def test_highest_port_is_accepted():
    tenure.Client("node:65535").close()
