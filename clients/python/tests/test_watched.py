"""Accounts that are watched through a bridge, against `tenure dev`. The exchange's ledger is the judge."""

import concurrent.futures
import itertools
import json
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from decimal import Decimal
from pathlib import Path

import ccxt
import grpc
import pytest
from exchanges import Bitget, Bybit, Kraken, Okx
from watched_desk import PERPETUAL, SPOT, WatchedDesk, run, tables, until

from tenure.bridge.v1 import bridge_pb2, bridge_pb2_grpc

BINDS_EARLY = """
import os, socket, sys

path = next(word for word in sys.argv if word.startswith("--socket=")).removeprefix("--socket=")
socket.socket(socket.AF_UNIX).bind(path)
os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
"""


@pytest.fixture
def new_desk(request, tmp_path_factory):
    desks = []

    def start(**symbols):
        desks.append(WatchedDesk(tmp_path_factory.mktemp("w"), request.config.getoption("--tenure-base-port"), **symbols))
        return desks[-1]

    yield start
    for desk in desks:
        desk.close()


def booked(desk, account, kind):
    """Returns the asset and the amount of each row of one kind in the journal. A correction and the row that it reverses are left out."""
    rows = map(json.loads, desk.run("journal", "export", "--account", account).stdout.splitlines())
    rows = [row for row in rows if row["kind"] == kind and Decimal(row["amount"])]

    reversed_rows = Counter((row["asset"], -Decimal(row["amount"])) for row in rows if row["reverses"])
    return Counter((row["asset"], Decimal(row["amount"])) for row in rows if not row["reverses"]) - reversed_rows


def closing_balances(desk, account):
    return {row["asset"]: Decimal(row["closing"]) for row in desk.json("statement", "--account", account, "--from", "1h")["balances"]}


def totals(balances):
    return {asset: Decimal(it["free"]) + Decimal(it["locked"]) for asset, it in balances.items()}


def assert_spot_equals_ledger(desk):
    ledger = desk.control("ledger")
    trades = [(it, 1 if it["isBuyer"] else -1) for it in ledger["trades"] if it["account"] == "sim"]

    coins, cash = [("BTC", sign * Decimal(it["qty"])) for it, sign in trades], [("USDT", -sign * Decimal(it["quoteQty"])) for it, sign in trades]
    assert booked(desk, "spot", "trade") == Counter(coins + cash)
    assert booked(desk, "spot", "fee") == Counter((it["commissionAsset"], -Decimal(it["commission"])) for it, _ in trades)
    assert closing_balances(desk, "spot") == totals(ledger["balances"]["sim"])


def assert_futures_equal_ledger(desk):
    ledger = desk.control("ledger")["futures"]
    income = [it for it in ledger["income"] if it["account"] == "sim" and Decimal(it["income"])]

    def income_of(name):
        return Counter((it["asset"], Decimal(it["income"])) for it in income if it["incomeType"] == name)

    contracts = Counter((PERPETUAL, Decimal(it["qty"]) * (1 if it["side"] == "BUY" else -1)) for it in ledger["trades"] if it["account"] == "sim")
    assert booked(desk, "linear", "trade") == contracts + income_of("REALIZED_PNL")
    for kind, name in {"fee": "COMMISSION", "funding": "FUNDING_FEE", "transfer": "TRANSFER"}.items():
        assert booked(desk, "linear", kind) == income_of(name) != Counter()

    account = ledger["accounts"]["sim"]
    assert closing_balances(desk, "linear")["USDT"] == totals(account["balances"])["USDT"]
    [position] = [it for it in desk.client.positions(account="linear") if not it.strategy]
    assert position.quantity == Decimal(account["positions"]["BTCUSDT"]["quantity"])


def test_bridge_books_what_the_bot_never_sees(new_desk):
    desk = new_desk(spot=SPOT)
    desk.start_bridge("spot")

    gateway = desk.apply(tables("spot").replace('"direct"', '"gateway"'))
    assert gateway.returncode and "accounts.spot.mode: must be direct" in gateway.stderr
    desk.add_accounts()
    assert desk.until_verified("spot") == []

    bid = desk.bot("spot").create_order(SPOT, "limit", "buy", 0.002, 50000)
    desk.control("fill", symbol="BTCUSDT", client_order_id=bid["clientOrderId"])
    until("filled", lambda: desk.client.orders(strategy="spot")[0].status == "FILLED")

    assert_spot_equals_ledger(desk)
    assert "transfers" in desk.json("statement", "--account", "spot")["not_listed"]
    assert "cannot list conversions, rewards, transfers" in desk.run("venue", "check").stdout


def test_order_that_never_arrived_goes_to_the_operator(new_desk):
    desk = new_desk(spot=SPOT)
    desk.start_bridge("spot")
    desk.add_accounts()

    lost = {"answer": {"signal": "backend_timeout", "executed": False}}
    desk.control("faults", faults=[{"on": "request", "match": {"method": "POST", "path": "/api/v3/order"}, "do": lost}])
    with pytest.raises(ccxt.BaseError):
        desk.bot("spot").create_order(SPOT, "market", "buy", 0.002)

    def is_named():
        return any(problem["what"] == "account spot has unresolved orders: 1" for problem in desk.problems())

    until("named", is_named)
    [order] = desk.client.orders(strategy="spot")
    until("resolved", lambda: desk.run("reconcile", "resolve", order.order_id, "--reason", "checked", "--yes").returncode == 0)
    until("ended", lambda: not is_named())


def test_setup_adds_a_bridge(new_desk, tmp_path):
    desk = new_desk()
    folder, key = tmp_path / "desk", tmp_path / "key"
    key.write_text(f"{desk.keys['api_key']}\n{desk.keys['secret']}\n")
    run("setup", "create", folder, *(f"--node={name}=127.0.0.{number}" for number, name in enumerate("abc", 1))).check_returncode()

    def add(symbols, python=sys.executable):
        return run(
            "setup", "account", folder, "far", "--ccxt=binance", f"--url={desk.url}", f"--key-file={key}", f"--python={python}", "--symbols", symbols
        )

    # The file of this bridge's socket exists long before it listens.
    early = tmp_path / "python"
    early.write_text(f"#!{sys.executable}\n{BINDS_EARLY}")
    early.chmod(0o700)

    before = (folder / "a/node.toml").read_text()
    assert "does not start" in add(SPOT, tmp_path / "none").stderr
    assert "ccxt's names" in add("BTCUSDT", early).stderr
    assert (folder / "a/node.toml").read_text() == before

    added = add(SPOT)
    assert added.returncode == 0 and "does not work" not in added.stdout, added.stderr
    assert "[bridges.binance]" in (folder / "c/node.toml").read_text()
    assert (folder / "c/keys/far.ccxt").read_text() == key.read_text()
    assert "accounts.far: venue binance, mode direct" in desk.run("desk", "apply", "--dry-run", folder / "desk.toml").stdout


class Faulty(bridge_pb2_grpc.BridgeServiceServicer):
    """A bridge that tells the time, and gives every other call to `answer`."""

    def __init__(self, answer):
        self.Symbols = self.Holdings = self.OpenOrders = self.Trades = self.Movements = self.Prices = lambda *_: answer()

    def Time(self, request, context):
        return bridge_pb2.TimeResponse(time_ms=time.time_ns() // 1_000_000, calls_per_minute=600)


def serve(desk, name, answer):
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(32))
    bridge_pb2_grpc.add_BridgeServiceServicer_to_server(Faulty(answer), server)
    server.add_insecure_port(f"unix:{desk.socket(name)}")
    server.start()
    desk.callback(server.stop, None)


@pytest.mark.slow
def test_faulty_bridge_is_a_problem_of_its_account(new_desk):
    names = {"frozen", "dead", "nonsense", "huge"}
    desk = new_desk(**dict.fromkeys(names, SPOT))

    nonsense = bridge_pb2.HoldingsResponse(balances={"\x1b[2J": "1", "BTC": "NaN", "USDT": "1e999"}, not_listed=["\x00"] * 99)
    huge = bridge_pb2.HoldingsResponse(not_listed=["x" * 100_000_000])
    serve(desk, "nonsense", lambda: nonsense)
    serve(desk, "huge", lambda: huge)
    bridges = {name: desk.start_bridge(name) for name in ("frozen", "dead")}

    desk.add_accounts()
    for name, ending in (("frozen", signal.SIGSTOP), ("dead", signal.SIGKILL)):
        until(f"{name} is compared", lambda name=name: desk.json("reconcile", "report", "--account", name)[0]["compared_at"])
        bridges[name].send_signal(ending)

    def uncompared():
        return {problem["what"].split()[1] for problem in desk.problems() if problem["code"] == "comparison_failed"}

    until("each is named", lambda: uncompared() == names)
    assert all(names & set(problem["what"].replace(":", "").split()) for problem in desk.problems())
    assert {row["state"] for row in desk.json("breaker", "list")} == {"closed"}

    # Neither their own bots nor other accounts notice.
    for name in names:
        assert desk.bot(name).create_order(SPOT, "limit", "buy", 0.001, 50000)["status"] == "open"
    with desk.client.lease("manual", 90) as lease:
        assert lease.strategy("manual", account="main", trader="ann").buy("BTCUSDT", "0.001", hold=60).wait().status == "FILLED"


@pytest.mark.slow
def test_mixed_day_equals_the_ledger(new_desk):
    desk = new_desk(spot=SPOT, linear=PERPETUAL)
    bridges = {name: desk.start_bridge(name) for name in desk.symbols}
    desk.add_accounts()
    assert [desk.until_verified(name) for name in desk.symbols] == [[], []]
    bots = {name: desk.bot(name) for name in desk.symbols}

    def trade(number):
        """Lets each bot trade, fills its bid behind its back, and trades and moves money by hand."""
        for name, symbol in desk.symbols.items():
            product = "spot" if symbol == SPOT else "futures"
            bots[name].create_order(symbol, "market", "buy", 0.01 + number / 1000)
            bots[name].create_order(symbol, "market", "sell", 0.004)
            bid = bots[name].create_order(symbol, "limit", "buy", 0.005, 57000 + number)
            for part in ("0.002", "0.003"):
                desk.control("fill", product=product, symbol="BTCUSDT", client_order_id=bid["clientOrderId"], quantity=part)
            desk.exchange(name).create_order(symbol, "market", "sell", 0.002)

        desk.control("wallet", kind="deposit", asset="BTC", amount=f"0.{number}")
        desk.control("wallet", kind="withdrawal", asset="USDT", amount=f"{number}00")
        desk.control("deposit", product="futures", asset="USDT", amount=f"{number}0.5")
        desk.control("futures/funding", symbol="BTCUSDT", rate=f"0.000{number}")

    trade(1)
    for bridge in bridges.values():
        bridge.kill()
    trade(2)

    desk.cluster.kill(desk.cluster.leader())
    trade(3)
    for name in desk.symbols:
        desk.start_bridge(name)
    trade(4)

    for name in desk.symbols:
        assert [it for it in desk.until_verified(name) if it["code"] != "by_hand"] == []
    assert_spot_equals_ledger(desk)
    assert_futures_equal_ledger(desk)
    assert booked(desk, "spot", "transfer") == Counter(it for n in range(1, 5) for it in (("BTC", Decimal(n) / 10), ("USDT", Decimal(-100 * n))))

    desk.control("futures/liquidate", symbol="BTCUSDT")
    until("a liquidation is named", lambda: "position_liquidated" in {problem["code"] for problem in desk.problems()})

    # What the bridge cannot list is never guessed.
    desk.control("wallet", kind="transfer", type="MAIN_UMFUTURE", asset="USDT", amount="7")
    [finding] = until("a finding", lambda: desk.json("reconcile", "findings", "--account", "spot"))
    assert (finding["account"], finding["asset"], Decimal(finding["actual"]) - Decimal(finding["expected"])) == ("spot", "USDT", -7)


@pytest.mark.slow
def test_missed_fill_is_booked_at_each_exchange(new_desk):
    """The bridges have ccxt's rate limiters, so Kraken takes minutes."""
    markets = {f"{it.name}-spot": (it, SPOT) for it in (Bybit, Okx, Kraken, Bitget)}
    markets |= {f"{it.name}-linear": (it, PERPETUAL) for it in (Bybit, Okx, Bitget)}
    servers = {name: exchange() for name, (exchange, _) in markets.items()}
    desk = new_desk(servers=servers, **{name: symbol for name, (_, symbol) in markets.items()})

    for name, server in servers.items():
        desk.callback(server.close)
        server.balances["USDT"] = Decimal(10000), Decimal(0)
        desk.start_bridge(name)
    desk.add_accounts()
    with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
        assert list(pool.map(desk.until_verified, servers)) == [[]] * len(servers)

    # Each bot bids for 0.01 BTC at 59,000, and never looks again. The fee is 0.1 %.
    for name, server in servers.items():
        symbol = desk.symbols[name]
        amount = 1 if name == "okx-linear" else "0.01"
        desk.bot(name).create_order(symbol, "limit", "buy", float(amount), 59000)
        server.fill(server.orders[0], amount)

        usdt, btc = ("9999.41", "0") if symbol == PERPETUAL else ("9409.41", "0.01") if server.name == "kraken" else ("9410", "0.00999")
        server.balances = {"USDT": (Decimal(usdt), Decimal(0)), "BTC": (Decimal(btc), Decimal(0))}
        server.positions = {server.orders[0].symbol: Decimal(amount)} if symbol == PERPETUAL else {}

    for name in servers:
        until(f"the order of {name} is filled", lambda name=name: desk.client.orders(strategy=name)[0].status == "FILLED")
    with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
        assert dict(zip(servers, pool.map(desk.until_verified, servers), strict=True)) == dict.fromkeys(servers, [])
    assert desk.problems() == []


class Bot:
    """The program `bidding_bot.py`. `events` has the time and the text of each of its lines."""

    def __init__(self, desk):
        arguments = ",".join(desk.cluster.endpoints), desk.url, json.dumps(desk.keys)
        self.process = desk.start(Path(__file__).with_name("bidding_bot.py"), *arguments, stdout=subprocess.PIPE, text=True)
        self.events = []
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            self.events.append((time.monotonic(), line.strip()))

    def until(self, text):
        """Waits for the next line with this text. Returns its time, and the lines before it."""
        start = len(self.events)
        at, _ = until(text, lambda: next((event for event in self.events[start:] if event[1] == text), None))
        return at, list(itertools.takewhile(lambda line: line != text, (line for _, line in self.events[start:])))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "outage", "end"),
    [("maintenance", {"on": True}, {"on": False}), ("firewall", {"block": "connections"}, {"block": "nothing"})],
    ids=["maintenance", "no connection"],
)
def test_standby_trades_through_freeze_and_outage(new_desk, path, outage, end):
    desk = new_desk(spot=SPOT)
    desk.start_bridge("spot")
    desk.add_accounts()
    desk.until_verified("spot")

    holder = Bot(desk)
    holder.until("placed")
    standby = Bot(desk)
    holder.process.send_signal(signal.SIGSTOP)
    standby.until("placed")
    holder.process.send_signal(signal.SIGCONT)
    assert holder.process.wait(60) == 0

    desk.control(path, **outage)
    _, lines = standby.until("refused")
    failures = lines.count("failed")

    # By then the pause is longer than the time that orders may take to pass again.
    until("a long pause", lambda: max(row["retry_after_ms"] or 0 for row in desk.json("breaker", "list") if row.get("account")) > 30_000)
    desk.control(path, **end)
    ended_at = time.monotonic()
    placed_at, _ = standby.until("placed")
    standby.process.kill()

    print(f"the breaker opened after {failures} failed orders; an order passed {placed_at - ended_at:.1f} s after the outage")
    assert failures <= 5 and placed_at - ended_at <= 15

    sent = Counter(it["client_order_id"] for it in desk.control("ledger")["requests"] if it["account"] == "sim" and "POST" in it["door"])
    assert set(sent.values()) == {1}
    assert sent.keys() <= {order.client_order_id for order in desk.client.orders(strategy="spot", limit=1000)}
    desk.until_verified("spot")
    assert_spot_equals_ledger(desk)
