"""A cluster as `tenure setup` writes it, with TLS, logins and its first limits, and a market that moves only on command.

The nodes run in place, on three loopback addresses. Nothing edits the desk file.
"""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

from desk import BASE_PORT, TENURE, TIMEOUT_S, eventually, http

Row = dict[str, Any]

ACCOUNT = "main"
SYMBOL = "BTCUSDT"
OPENING_PRICE = 60_000

# The distance of the bid and the ask from the price.
HALF_SPREAD = 5

HOSTS = {"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}
PORTS = {"api": BASE_PORT + 101, "peer": BASE_PORT + 102, "sentinel": BASE_PORT + 169, "redis": BASE_PORT + 179, "http": BASE_PORT + 180}
EXCHANGE_PORT, CONTROL_PORT = BASE_PORT + 900, BASE_PORT + 901

SMALL_LOG = '[log]\nsegment = "16MiB"\nreserve = "64MiB"\n'


class Stop(NamedTuple):
    quantity: Decimal
    trigger: Decimal
    # Zero for a stop that sells at the market.
    limit: Decimal


class Books(NamedTuple):
    """The sums of all trades of the account, after fees: USDT received, and BTC bought."""

    cash: Decimal
    position: Decimal


class Market:
    """One product of the simulated exchange, `spot` or `futures`. The account `sim` quotes it. All answers are from the ledger."""

    def __init__(self, product: str) -> None:
        self.product = product
        self.price = OPENING_PRICE
        self.quotes: dict[str, int] = {}
        eventually(lambda: http("POST", CONTROL_PORT, "settings", {"quoting": False, "test_network": product == "spot"}))
        self.move_to(OPENING_PRICE)

    def move_to(self, price: int) -> None:
        # The quote ahead of the move goes first, so that the book is never crossed or empty.
        for side in ("BUY", "SELL") if price < self.price else ("SELL", "BUY"):
            limit = price - HALF_SPREAD if side == "BUY" else price + HALF_SPREAD
            quote = self.control("orders", side=side, type="LIMIT", timeInForce="GTC", quantity="1", price=str(limit))
            if side in self.quotes:
                self.control("expire", order_id=self.quotes[side])
            self.quotes[side] = quote["orderId"]

        self.control("price", price=str(price))
        self.price = price

    def key(self) -> tuple[str, str]:
        """Returns the account's API key and secret."""
        (identity,) = (account for account in http("GET", CONTROL_PORT, "identity")["accounts"] if account["account"] == ACCOUNT)
        return identity["api_key"], identity["secret"]

    def stops(self) -> list[Stop]:
        """Returns the account's stops that wait for their trigger."""
        if self.product == "futures":
            waiting = [order for order in self.ledger("algo_orders") if order["algoStatus"] == "NEW"]
            fields = ("quantity", "triggerPrice", "price")
        else:
            waiting = [order for order in self.ledger("orders") if order["status"] == "NEW" and order["type"].startswith("STOP_LOSS")]
            fields = ("origQty", "stopPrice", "price")
        return [Stop(*(Decimal(order[field]) for field in fields)) for order in waiting]

    def books(self) -> Books:
        received = {"USDT": Decimal(0), "BTC": Decimal(0)}
        for trade in self.ledger("trades"):
            is_purchase = trade["buyer" if self.product == "futures" else "isBuyer"]
            bought = Decimal(trade["qty"]) if is_purchase else -Decimal(trade["qty"])
            received["BTC"] += bought
            received["USDT"] -= bought * Decimal(trade["price"])
            received[trade["commissionAsset"]] -= abs(Decimal(trade["commission"]))
        return Books(received["USDT"], received["BTC"])

    def ledger(self, table: str) -> list[Row]:
        ledger = http("GET", CONTROL_PORT, "ledger")
        tables = ledger["futures"] if self.product == "futures" else ledger
        return [row for row in tables[table] if row["account"] == ACCOUNT]

    def control(self, path: str, **body: object) -> Row:
        return http("POST", CONTROL_PORT, path, {"product": self.product, "symbol": SYMBOL, **body})


class SecuredDesk:
    """Three nodes with the account `main` at the venue `sim`, and the strategy and login of one bot.

    Without `is_installed` only the exchange runs, until `install`. With TENURE_KEEP set, the directory with all logs stays.
    """

    account = ACCOUNT

    def __init__(self, test: unittest.TestCase, product: str, is_installed: bool = True) -> None:
        self.test = test
        self.directory = Path(tempfile.mkdtemp(prefix=f"tenure-{product}-"))
        if "TENURE_KEEP" not in os.environ:
            test.addCleanup(shutil.rmtree, self.directory, ignore_errors=True)
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory)}

        listeners = f"--listen 127.0.0.1:{EXCHANGE_PORT} --control 127.0.0.1:{CONTROL_PORT}"
        self.spawn("exchange", f"venue-sim {listeners} --futures-account {ACCOUNT},isolated,leverage=5")
        self.market = Market(product)

        # The strategy that owns a futures account has the account's name.
        self.strategy = ACCOUNT if product == "futures" else "trend"
        self.bot_login = {"TENURE_TOKEN_FILE": f"desk/bots/{self.strategy}/token"}
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}
        if is_installed:
            self.install()

    def install(self) -> None:
        self.write_folder(self.market.product)
        self.start(*HOSTS)
        eventually(lambda: self.command("init").returncode in (0, 6))
        self.retry("desk apply desk/desk.toml --reason first")
        self.retry(f"setup bot desk {self.strategy} --account {ACCOUNT} --exchange-port 0 --preset freqtrade -- freqtrade trade")
        self.wait_until_reconciled()

    def write_folder(self, product: str) -> None:
        nodes = " ".join(f"--node {name}={host}" for name, host in HOSTS.items())
        ports = ",".join(f"{listener}={port}" for listener, port in PORTS.items())
        self.run(f"setup create desk {nodes} --port {ports} --data data --profile robust")

        api_key, secret = self.market.key()
        (self.directory / "key").write_text(f"{api_key}\n{secret}\n")
        futures = "--exchange binance-usdm-testnet --position-mode one-way --leverage 5 --margin-type isolated" if product == "futures" else ""
        self.run(f"setup account desk {ACCOUNT} --venue sim --url http://127.0.0.1:{EXCHANGE_PORT} --key-file key --symbols {SYMBOL} {futures}")

        for name in HOSTS:
            with (self.directory / "desk" / name / "node.toml").open("a") as file:
                file.write(SMALL_LOG)

        self.environment |= {
            "TENURE_ENDPOINTS": ",".join(f"{host}:{PORTS['api']}" for host in HOSTS.values()),
            "TENURE_TLS_AUTHORITY": "desk/operator/authority.crt",
            "TENURE_TOKEN_FILE": "desk/operator/admin.token",
        }

    def start(self, *names: str) -> None:
        for name in names:
            self.nodes[name] = self.spawn(name, f"node --config desk/{name}/node.toml")

    def stop(self, name: str) -> None:
        self.nodes[name].terminate()
        self.nodes[name].wait(TIMEOUT_S)

    def destroy(self, *names: str) -> None:
        """Kills nodes, and removes their data."""
        for name in names:
            self.nodes[name].kill()
        for name in names:
            self.nodes[name].wait()
            shutil.rmtree(self.directory / "desk" / name / "data")

    def wait_until_reconciled(self) -> None:
        def check() -> None:
            (account,) = self.run("reconcile status")
            assert account["reconciled"] and not account["closed_symbols"], account

        eventually(check)

    def retry(self, words: str) -> Any:
        """Repeats a command until it succeeds, for nodes that are still starting."""
        return eventually(lambda: self.run(words))

    def run(self, words: str) -> Any:
        ran = self.command(words)
        assert ran.returncode == 0, ran
        return json.loads(ran.stdout)

    def command(self, words: str) -> subprocess.CompletedProcess[str]:
        program = [TENURE, "-o", "json", *words.split()]
        ran = subprocess.run(program, cwd=self.directory, env=self.environment, input="", capture_output=True, text=True, timeout=TIMEOUT_S)
        with (self.directory / "operator.log").open("a") as log:
            log.write(f"$ tenure {words}\n{ran.stdout}{ran.stderr}")
        return ran

    def spawn(self, name: str, words: str) -> subprocess.Popen[bytes]:
        with (self.directory / f"{name}.log").open("a") as log:
            process = subprocess.Popen([TENURE, *words.split()], cwd=self.directory, env=self.environment, stdout=log, stderr=log)
        self.test.addCleanup(process.wait)
        self.test.addCleanup(process.kill)
        return process
