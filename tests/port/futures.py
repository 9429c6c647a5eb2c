"""A desk with a futures account, and the faults that every bot trades through there.

After each fault the bot, the log and the exchange's ledger must have the same orders, the same positions, and the same wallet.
"""

import contextlib
import sys
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any, NamedTuple, Protocol, TypeVar

from desk import ASK, AT_EXCHANGE, BID, HERE, TENURE, Desk, DeskTest, Holder, eventually

Row = dict[str, Any]

# The signed quantity of each position side that is not zero.
Positions = dict[str, Decimal]


class State(NamedTuple):
    # Whether each order is open, and its filled quantity, by the cluster's id.
    orders: dict[int, tuple[bool, Decimal]]
    positions: Positions
    wallet: Decimal


class FuturesDesk(Desk):
    """The strategy `hedge` trades on the account `hedge`, in hedge mode with a leverage of 5. The account `sim` quotes BTCUSDT."""

    account = "hedge"
    flags = ("--futures",)

    def __init__(self, test: type[DeskTest], program: str = TENURE) -> None:
        super().__init__(test, program)
        self.control("price", {"product": "futures", "symbol": "BTCUSDT", "price": "60000"})
        for side, price in (("BUY", BID), ("SELL", ASK)):
            quote = {"side": side, "type": "LIMIT", "timeInForce": "GTC", "quantity": "5", "price": str(price)}
            self.control("orders", {"product": "futures", "symbol": "BTCUSDT", **quote})

    def on_account(self, path: str, **body: object) -> Row:
        """Has the exchange do something to the account, by default in BTCUSDT."""
        return self.control(path, {"account": self.account, "symbol": "BTCUSDT", **body})

    def ledger(self, table: str) -> list[Row]:
        return [row for row in self.control("ledger")["futures"][table] if row["account"] == self.account]

    def resting(self) -> list[Row]:
        return [order for order in self.ledger("orders") if order["status"] == "NEW"]

    def waiting_stops(self) -> list[Row]:
        return [stop for stop in self.ledger("algo_orders") if stop["algoStatus"] == "NEW"]

    def logged(self) -> list[Row]:
        return self.run(f"order list --account {self.account} --limit 1000")

    def agreed(self) -> State:
        """Returns the account's state. Fails unless the ledger has exactly the log's orders, each once, its positions and its wallet."""
        logged = [order for order in self.logged() if order["status"] in AT_EXCHANGE]

        # An external order has only the exchange's id. A stop that has triggered counts as its order.
        external = {order["venue_order_id"] for order in logged if not order["strategy"]}
        in_log = [(it["client_order_id"] or it["venue_order_id"], AT_EXCHANGE[it["status"]], Decimal(it["filled_quantity"])) for it in logged]
        in_ledger = [(it["clientAlgoId"], it["algoStatus"], Decimal(0)) for it in self.ledger("algo_orders") if not it["actualOrderId"]]
        for order in self.ledger("orders"):
            name = str(order["orderId"]) if str(order["orderId"]) in external else order["clientOrderId"]
            in_ledger.append((name, order["status"], Decimal(order["executedQty"])))
        assert sorted(in_log) == sorted(in_ledger), (sorted(in_log), sorted(in_ledger))

        account = self.control("ledger")["futures"]["accounts"][self.account]
        sides = account["positions"].get("BTCUSDT", {}).get("sides", {})
        positions = {side: Decimal(it["quantity"]) for side, it in sides.items() if Decimal(it["quantity"])}
        listed = self.run(f"position list --account {self.account}")
        assert {it["position_side"]: Decimal(it["quantity"]) for it in listed if Decimal(it["quantity"])} == positions, (listed, positions)

        wallet = Decimal(account["wallet"])
        balances = self.run(f"balance list --account {self.account}")
        assert [Decimal(it["expected"]) for it in balances if it["asset"] == "USDT"] == [wallet], (balances, wallet)

        # A bot does not see a stand-in stop until it has traded.
        shown = [it for it in logged if it["algorithm"] != "stand-in" or Decimal(it["filled_quantity"])]
        orders = {it["order_id"]: (it["status"] in ("OPEN", "PARTIALLY_FILLED"), Decimal(it["filled_quantity"])) for it in shown}
        return State(orders, positions, wallet)


class Trader(Protocol):
    holder: Holder
    # The positions after `enter`.
    entered: Positions

    def wait_until_ready(self) -> None: ...

    def enter(self) -> None:
        """Opens each position that is flat, and protects it by a stop."""

    def protect(self) -> None:
        """Places a stop for each position that has lost its own."""

    def books(self) -> State: ...


SomeTrader = TypeVar("SomeTrader", bound=Trader)


class FuturesBot:
    """A program in `bots` that trades both sides, and takes the commands `enter`, `protect` and `state` on standard input."""

    entered = {"LONG": Decimal("0.01"), "SHORT": Decimal("-0.02")}

    def __init__(self, test: DeskTest, name: str, flags: str = "", python: str = sys.executable, **environment: str) -> None:
        self.holder = Holder(test, test.desk, [python, "-B", HERE / "bots" / f"{name}.py"], "hedge", f"--ttl 30s {flags}", **environment)

    def wait_until_ready(self) -> None:
        self.books()

    def enter(self) -> None:
        self.holder.ask("enter")

    def protect(self) -> None:
        self.holder.ask("protect")

    def books(self) -> State:
        orders, positions, wallet = self.holder.ask("state")
        orders = {int(order_id): (is_open, Decimal(str(filled))) for order_id, (is_open, filled) in orders.items()}
        return State(orders, {side: Decimal(str(quantity)) for side, quantity in positions.items()}, Decimal(wallet))


class FuturesScenario(DeskTest):
    desk_type = FuturesDesk
    desk: FuturesDesk

    def trade_through_faults(self, bot: Trader) -> None:
        desk = self.desk
        bot.wait_until_ready()

        desk.kill_leader()
        bot.enter()
        self.agree(bot, bot.entered)

        self.pay_funding()
        self.agree(bot, bot.entered)

        stops = desk.waiting_stops()
        desk.kill_leader()
        for stop in stops:
            desk.on_account("futures/trigger", algo_id=stop["algoId"])
        self.agree(bot, {})

        with self.lost_answers("POST order", "POST algoOrder"):
            bot.enter()
            self.agree(bot, bot.entered)

    def hand_over(self, bot: Trader, start_standby: Callable[[], SomeTrader]) -> SomeTrader:
        """Stops a bot that holds its positions. Its standby must adopt them with their stops, and place nothing anew."""
        self.pay_funding()
        before = self.agree(bot, bot.entered)

        standby = start_standby()
        bot.holder.stop()
        standby.wait_until_ready()
        standby.protect()
        self.assertEqual(self.agree(standby, bot.entered), before)
        return standby

    def survive_liquidation(self, bot: Trader) -> None:
        """Liquidates the long position, which ends all orders of the symbol. The bot must protect the rest, and later enter again."""
        desk = self.desk
        (liquidated,) = [side for side, quantity in bot.entered.items() if quantity > 0]
        desk.on_account("futures/liquidate", position_side=liquidated)

        (finding,) = eventually(lambda: desk.run("reconcile findings") or False)
        eventually(desk.agreed)
        bot.protect()
        self.agree(bot, {side: quantity for side, quantity in bot.entered.items() if side != liquidated})

        desk.run(f"reconcile accept {finding['id']} --yes --reason test")
        bot.enter()
        self.agree(bot, bot.entered)
        self.assertEqual(desk.run("reconcile findings"), [])

    def pay_funding(self) -> None:
        before = eventually(self.desk.agreed).wallet
        self.desk.control("futures/funding", {"symbol": "BTCUSDT", "rate": "0.00012347"})
        self.assertNotEqual(eventually(self.desk.agreed).wallet, before)

    @contextlib.contextmanager
    def lost_answers(self, *requests: str) -> Iterator[None]:
        """Has the exchange execute the next one of each request, and drop its answer."""
        self.desk.healthy()
        self.desk.end_faults()
        for method, path in map(str.split, requests):
            self.desk.fault("drop_response", {"method": method, "path": f"/fapi/v1/{path}"})
        yield
        self.assertEqual([fault["met"] for fault in self.desk.control("faults")["faults"]], [1] * len(requests))

    def agree(self, bot: Trader, positions: Positions) -> State:
        """Waits until all three have these positions, each with one stop of its size, and no order rests twice."""

        def check() -> State:
            state = self.desk.agreed()
            self.assertEqual(state.positions, positions)

            stops = sorted((stop["positionSide"], Decimal(stop["quantity"])) for stop in self.desk.waiting_stops())
            self.assertEqual(stops, sorted((side, abs(quantity)) for side, quantity in positions.items()))
            prices = [order["price"] for order in self.desk.resting()]
            self.assertEqual(len(prices), len(set(prices)))

            self.assertEqual(bot.books(), state)
            return state

        return eventually(check)
