"""A cluster of `tenure dev` with its simulated exchange, and programs under `tenure lease exec --exchange-port`.

TENURE_BIN names the program, and TENURE_BASE_PORT the ports. Every process ends with the test that has started it.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
import urllib.request
from decimal import Decimal
from pathlib import Path

from rest import Rest

TENURE = os.environ["TENURE_BIN"]
BASE_PORT = int(os.environ.get("TENURE_BASE_PORT", "9000"))
HERE = Path(__file__).parent

# The deadline of every wait, on a busy machine.
TIMEOUT_S = 90

# The exchange's status of an order, by the status in the log. Other orders never reached the exchange.
AT_EXCHANGE = {"OPEN": "NEW", "PARTIALLY_FILLED": "PARTIALLY_FILLED", "FILLED": "FILLED", "CANCELED": "CANCELED", "EXPIRED": "EXPIRED"}

BID, ASK = 59_990, 60_010

NEW_ORDER = {"method": "POST", "path": "/api/v3/order"}
LATE = {"engine_delay": {"ms": 9000, "answer": {"signal": "backend_timeout"}}}


def eventually(check, timeout_s=TIMEOUT_S):
    """Repeats a check until it no longer raises and returns something other than False. Returns that."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            result = check()
            assert result is not False, f"line {check.__code__.co_firstlineno} of {check.__code__.co_filename} is still false"
            return result
        except (AssertionError, LookupError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def http(method, port, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}/{path}", data, {"content-type": "application/json"}, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
        return json.load(response)


def descendants(pid):
    children = [int(child) for path in Path(f"/proc/{pid}/task").glob("*/children") for child in path.read_text().split()]
    return [pid] + [each for child in children for each in descendants(child)]


@contextlib.contextmanager
def frozen(pids):
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in reversed(pids):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


class Exchange:
    """A simulated exchange whose prices stand still, so that no order is filled by chance. The account `sim` quotes BTCUSDT."""

    def __init__(self, port):
        self.port = port
        eventually(lambda: self.control("settings", {"quoting": False, "orders_per_10_seconds": 100_000}))
        for side, price in (("BUY", BID), ("SELL", ASK)):
            self.control("orders", {"symbol": "BTCUSDT", "side": side, "type": "LIMIT_MAKER", "quantity": "50", "price": str(price)})

    def control(self, path, body=None, method=None):
        return http(method or ("GET" if body is None else "POST"), self.port + 1, path, body)

    def fault(self, do, match=NEW_ORDER, **more):
        self.control("faults", {"faults": [{"on": "request", "match": match, "do": do, **more}]})

    def end_faults(self):
        self.control("faults", method="DELETE")

    def client(self, account="main"):
        """Returns a client that sends straight to the exchange."""
        identity = next(it for it in self.control("identity")["accounts"] if it["account"] == account)
        return Rest(f"http://127.0.0.1:{self.port}", identity["api_key"], identity["secret"])

    def placed(self):
        """Returns the orders of the account `main` in the ledger."""
        return [order for order in self.control("ledger")["orders"] if order["account"] == "main"]


class Desk(Exchange):
    """Three nodes and an exchange. The strategies `grid` and `other` trade on the account `main`, each under the lease of its name."""

    account = "main"
    flags: tuple[str, ...] = ()

    def __init__(self, test, program=TENURE, base_port=BASE_PORT):
        self.base_port = base_port
        self.directory = Path(tempfile.mkdtemp(prefix="tenure-port-"))
        test.addClassCleanup(shutil.rmtree, self.directory, ignore_errors=True)
        self.endpoints = [f"127.0.0.1:{base_port + 100 * node + 1}" for node in (1, 2, 3)]
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory), "TENURE_ENDPOINTS": ",".join(self.endpoints)}
        words = ["dev", "--base-port", str(base_port), "--data", self.directory / "data", *self.flags]
        dev = subprocess.Popen([program, *words], stdout=subprocess.PIPE, text=True)
        test.addClassCleanup(dev.communicate)
        test.addClassCleanup(dev.terminate)
        assert any(line.startswith("ready") for line in dev.stdout), "tenure dev ended before it was ready"
        super().__init__(base_port + 900)
        self.configure(lambda desk: desk["strategies"].update({name: {"accounts": ["main"], "lease": name} for name in ("grid", "other")}))

        # Many tests sell at random, and compare the port's balances with the exchange's.
        self.configure(lambda desk: desk["accounts"]["main"]["limits"].update(long_only=False))

    def command(self, words, *rest):
        return subprocess.run([TENURE, "-o", "json", *words.split(), *rest], env=self.environment, capture_output=True, text=True, timeout=TIMEOUT_S)

    def run(self, words, *rest):
        ran = self.command(words, *rest)
        assert ran.returncode == 0, ran
        return json.loads(ran.stdout)

    def stand_ins(self):
        """Returns the ids of the stops that the cluster has placed, because it had refused an order of the bot."""
        return {order_id for order_id, order in self.orders().items() if order["algorithm"] == "stand-in"}

    def idle_stand_ins(self):
        """Returns the ids of the stand-in stops that have not traded, which a bot does not see."""
        stand_ins = (order for order in self.orders().values() if order["algorithm"] == "stand-in")
        return {order["order_id"] for order in stand_ins if not Decimal(order["filled_quantity"])}

    def configure(self, change, node=1):
        configuration = http("GET", self.base_port + 100 * node + 80, "api/v1/config")["configuration"]
        change(configuration)
        http("PUT", self.base_port + 100 * node + 80, "api/v1/config", {"configuration": configuration, "reason": "test"})

    @contextlib.contextmanager
    def switched(self, on, off):
        self.run(on, "--reason", "test")
        try:
            yield
        finally:
            self.run(off, "--reason", "test")

    def healthy(self):
        """Waits until all nodes follow one leader and the account is open. Returns the nodes, the leader first."""

        def nodes():
            status = self.run("status")
            assert status["failure_tolerance"] == 1 and not status["breakers"], status
            assert all(it["reconciled"] and not it.get("closures") for it in status["accounts"]), status
            return sorted(status["nodes"], key=lambda node: node["id"] != status["leader"])

        return eventually(nodes)

    def kill_leader(self):
        os.kill(self.healthy()[0]["pid"], signal.SIGKILL)

    def orders(self, strategy="grid"):
        """Returns the strategy's orders in the log, by id."""
        return {order["order_id"]: order for order in self.run(f"order list --strategy {strategy}")}

    def adopt(self, strategy, count):
        """Waits until the log has this many open external orders, and gives them to a strategy. Returns their ids in the log."""
        command = f"order adopt --account {self.account} --strategy {strategy} --symbol BTCUSDT"
        eventually(lambda: len(self.run(f"{command} --dry-run")) == count)
        return [order["order_id"] for order in self.run(f"{command} --reason test --yes")]

    def fill(self, order_id, **more):
        order = self.run(f"order get {order_id}")
        self.control("fill", {"account": "main", "symbol": order["symbol"], "client_order_id": order["client_order_id"], **more})

    def agreed(self):
        """Returns status and filled quantity of each placed order of `grid`. Fails unless the ledger has exactly these, each once."""
        logged = [order for order in self.orders().values() if order["status"] in AT_EXCHANGE]
        in_log = sorted((it["client_order_id"], AT_EXCHANGE[it["status"]], Decimal(it["filled_quantity"])) for it in logged)
        in_ledger = sorted((it["clientOrderId"], it["status"], Decimal(it["executedQty"])) for it in self.placed())
        assert in_log == in_ledger, (in_log, in_ledger)
        return {it["order_id"]: (AT_EXCHANGE[it["status"]], Decimal(it["filled_quantity"])) for it in logged}


class Holder:
    """A program under `lease exec` with an exchange port. Its standard error goes to the file `log`."""

    def __init__(self, test, desk, program, strategy="grid", flags="--ttl 60s", directory=None, launcher=(), tenure=TENURE, **environment):
        words = f"lease exec {strategy} --exchange-port 0 --strategy {strategy} --account {desk.account} {flags} --".split()
        with tempfile.NamedTemporaryFile(dir=desk.directory, suffix=".log", delete=False) as log:
            self.log = Path(log.name)
            options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log, "text": True, "cwd": directory or desk.directory}
            self.process = subprocess.Popen([*launcher, tenure, *words, *program], env=desk.environment | environment, **options)
        test.addCleanup(self.stop)

    def stop(self):
        if not self.process.stdout.closed:
            self.process.terminate()
            self.process.communicate(timeout=TIMEOUT_S)

    def kill_machine(self):
        """Kills `lease exec` with all its processes at one moment, so that none of them can act on the end of another."""
        pids = descendants(self.process.pid)
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)
        self.process.wait(TIMEOUT_S)

    def ask(self, line=None):
        """Sends a line to the program, and returns the JSON that it prints."""
        if line is not None:
            # If the program has ended, its log below says why.
            with contextlib.suppress(BrokenPipeError):
                print(line, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        assert answer, self.log.read_text()
        return json.loads(answer)


class Port(Rest):
    """A port whose program only waits: the test takes the place of the bot."""

    def __init__(self, test, desk, **options):
        self.holder = Holder(test, desk, ["sh", "-c", "tr '\\0' '\\n' </proc/$$/environ; echo; exec cat"], **options)
        lines = iter(lambda: self.holder.process.stdout.readline().rstrip("\n"), "")
        self.environment = dict(line.split("=", 1) for line in lines)
        assert self.environment, self.holder.log.read_text()
        super().__init__(*(self.environment[name] for name in ("TENURE_EXCHANGE_URL", "BINANCE_API_KEY", "BINANCE_API_SECRET")))


class DeskTest(unittest.TestCase):
    """Tests that share a desk."""

    maxDiff = None
    desk_type = Desk

    @classmethod
    def setUpClass(cls):
        cls.desk = cls.desk_type(cls)

    def setUp(self):
        self.desk.healthy()
        self.addCleanup(self.desk.end_faults)

    def assert_refused(self, answer, code, text="", status=400):
        self.assertEqual((answer.status, answer.body.get("code")), (status, code), answer)
        self.assertIn(text, answer.body["msg"])
