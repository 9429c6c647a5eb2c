"""Unmodified Freqtrade with its default of no stop at the exchange, beside its twin. The cluster's safety stops must protect it."""

import json
import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
import tomllib
import unittest
from collections.abc import Callable
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any

from desk import HERE, TENURE, eventually
from twin import desk_file, sales_of_holdings

SMALL_COINS = {f"A{number:04}": ("0.01", "0.001") for number in range(3, 6)}

# The safety stop lies at most 2 % beyond the bot's price. The rest is for a step of the market and the spread.
BEYOND_STOP_MAX = Decimal("0.025")

# The times fit those of the strategy. A safety stop follows once a minute, so the rise ends over a minute before the loss.
FILL_OF_EXIT = 'at = "38s"\nmarket = "+0.8%"'
RISE = 'at = "58s"\nfor = "4s"\nmarket = "+3%"'
LOST_QUORUM = 'at = "135s"\nfor = "50s"\nkill = "followers"'
FALL = 'at = "148s"\nfor = "30s"\nmarket = "-15%"'

# The time within which the bot must have started and the cluster must have placed its safety stops, or an experiment must have ended.
START_S, EXPERIMENT_S = 240, 600

# The 30 s after which a difference is a problem, and the time to notice it.
VIEW_DIFFERS_S = 40


def setUpModule() -> None:
    """Compiles Freqtrade, as an installation does. Otherwise each start would take several times as long."""
    subprocess.run([sys.executable, "-E", "-c", "import freqtrade.commands, freqtrade.worker"], check=True)


class Spot(unittest.TestCase):
    kind, account, settlement = "binance-spot", "", ""
    coins = {"BTC": ("0.01", "0.00001"), "ETH": ("0.01", "0.0001")} | SMALL_COINS
    settings: dict[str, object] = {"stake_amount": 600}

    def test_fall_without_quorum_closes_positions(self) -> None:
        """Two trades exit normally first. The limit exit of ETH still rests when the quorum is lost."""
        self.start([FILL_OF_EXIT, RISE, LOST_QUORUM, FALL], "[twin]")

        self.wait_for(lambda: len(self.safety_stops()) == len(self.coins), START_S)
        self.wait_for(lambda: "no_quorum" in self.problems(), EXPERIMENT_S)
        open_trades = self.query("SELECT id, base_currency, stop_loss FROM trades WHERE is_open")
        self.assertCountEqual([coin for _id, coin, _stop in open_trades], self.coins)
        self.assertEqual(self.query("SELECT ft_pair FROM orders WHERE ft_is_open"), [(f"ETH/USDT{self.settlement}",)])
        self.assertEqual(len(self.safety_stops()), len(self.coins))
        lost_ms = time.time() * 1000

        # The twin starts earlier, so it may buy again during the fall. Its profit is therefore no limit for the bot.
        verdict = self.verdict()
        print(f"\n{self.id()}, behind Tenure | alone:", *(f"{row['name']} {row['bot']} | {row['twin']};" for row in verdict["twin"]), file=sys.stderr)
        (problems,) = [check["evidence"] for check in verdict["checks"] if check["name"] == "problems"]
        self.assertEqual([text for text in problems if text.startswith(("view_differs", "stop_lost", "stop_missing"))], [])

        ledger = json.loads((self.logs / "ledger.json").read_text())
        self.assertEqual(sales_of_holdings(ledger), [])
        for trade_id, coin, stop_price in open_trades:
            with self.subTest(coin):
                self.assert_closed_near_stop(trade_id, Decimal(str(stop_price)), self.sales(ledger, coin, lost_ms), coin)

    def test_deleted_trade_keeps_safety_stop(self) -> None:
        """The pair is locked first, because the bot would buy it again."""
        self.start(['at = "70s"\nmarket = "+0.1%"'], "")

        self.wait_for(lambda: "BTCUSDT" in self.safety_stops(), START_S)
        stop_price = self.safety_stops()["BTCUSDT"]
        self.query(
            "INSERT INTO pairlocks (pair, side, reason, lock_time, lock_end_time, active)"
            f" VALUES ('BTC/USDT{self.settlement}', '*', 'deleted', '2000-01-01 00:00:00', '2100-01-01 00:00:00', 1)"
        )
        self.query("DELETE FROM orders WHERE ft_pair LIKE 'BTC/%'", "DELETE FROM trades WHERE base_currency = 'BTC'")
        deleted_at = time.monotonic()

        self.wait_for(lambda: "view_differs" in self.problems(), VIEW_DIFFERS_S)
        print(f"\n{self.id()}: view_differs after {time.monotonic() - deleted_at:.0f} s", file=sys.stderr)
        self.assertGreaterEqual(self.safety_stops()["BTCUSDT"], stop_price)

    def assert_closed_near_stop(self, trade_id: int, stop_price: Decimal, sales: list[dict[str, Any]], coin: str) -> None:
        """Checks that the exchange has sold the trade's quantity near the bot's stop price, and that Freqtrade has booked that sale."""
        ((is_open, amount, close_price),) = self.query(f"SELECT is_open, amount, close_rate FROM trades WHERE id = {trade_id}")
        _tick, step = self.coins[coin]
        self.assertAlmostEqual(sum(Decimal(sale["qty"]) for sale in sales), Decimal(str(amount)), delta=Decimal(step))

        worst_price = min(Decimal(sale["price"]) for sale in sales)
        print(f"{coin} was sold {1 - worst_price / stop_price:.2%} beyond the bot's stop price", file=sys.stderr)
        self.assertGreaterEqual(worst_price, stop_price * (1 - BEYOND_STOP_MAX))

        self.assertFalse(is_open)
        self.assertAlmostEqual(close_price / float(worst_price), 1, delta=0.001)

    def sales(self, ledger: dict[str, Any], coin: str, since_ms: float) -> list[dict[str, Any]]:
        trades = (ledger["futures"] if self.settlement else ledger)["trades"]
        own = [trade for trade in trades if trade["account"] == "main" and trade["symbol"] == f"{coin}USDT" and trade["time"] >= since_ms]
        return [trade for trade in own if not trade["buyer" if self.settlement else "isBuyer"]]

    def start(self, faults: list[str], tables: str) -> None:
        """Starts the experiment. Its clock begins when the bot has bought each coin."""
        directory = Path(tempfile.mkdtemp(prefix="tenure-safety-stops-"))
        if not os.environ.get("TENURE_KEEP"):
            self.addCleanup(shutil.rmtree, directory)

        (directory / "desk.toml").write_text(desk_file(self.kind, self.coins, self.account))
        file = directory / "experiment.toml"
        file.write_text(
            'hypothesis = "Safety stops protect the bot."\ndesk = "desk.toml"\nobserve_for = "10s"\n'
            f'[bot]\nlease = "trend"\nown_directories = true\nrestart_after = "2s"\ncommand = {json.dumps(self.write_bot(directory))}\n{tables}\n'
            f'[steady_state]\norders = {len(self.coins)}\nwithin = "3m"\n' + "".join(f"[[fault]]\n{fault}\n" for fault in faults)
        )

        command = [TENURE, "experiment", "run", "-o", "json", "--logs", directory, file]
        self.experiment = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.addCleanup(self.experiment.terminate)

        # The bot's database shows that the nodes are up.
        self.logs = eventually(lambda: list(directory.glob("*/bot1/tradesv3.sqlite"))[0].parents[1], START_S)
        self.endpoints = ",".join(tomllib.loads(node.read_text())["listen"]["api"] for node in sorted(self.logs.glob("node?.toml")))

    def write_bot(self, directory: Path) -> list[str]:
        """Writes the settings in which `freqtrade new-config` differs from the other tests. Returns the bot's command."""
        (directory / "user_data").mkdir()
        changes = {
            "strategy": "Defaults",
            "max_open_trades": len(self.coins),
            "exchange": {"pair_whitelist": [f"{coin}/USDT{self.settlement}" for coin in self.coins]},
            "entry_pricing": {"price_side": "same"},
            "exit_pricing": {"price_side": "same"},
            "internals": {"process_throttle_secs": 5},
        }
        (directory / "defaults.json").write_text(json.dumps(changes | self.settings))

        arguments = ["trade", "-c", str(HERE / "bots/freqtrade.json"), "-c", str(directory / "defaults.json")]
        arguments += ["--strategy-path", str(HERE / "bots"), "--userdir", str(directory / "user_data")]
        return ["tenure", "run", "trend", "--", sys.executable, "-B", "-m", "freqtrade", *arguments]

    def verdict(self) -> dict[str, Any]:
        """Waits for the end of the experiment, which must have passed."""
        output, _ = self.experiment.communicate(timeout=EXPERIMENT_S)
        (self.logs / "verdict.json").write_text(output)
        verdict = json.loads(output)
        self.assertTrue(verdict["passed"], f"{verdict['reason']}; see {self.logs}")
        return verdict

    def wait_for(self, check: Callable[[], bool], timeout_s: int) -> None:
        """Repeats a check slowly, because each starts a process that competes with the bots for the CPU."""
        deadline = time.monotonic() + timeout_s
        while not check():
            self.assertIsNone(self.experiment.poll(), f"the experiment has ended; see {self.logs}")
            self.assertLess(time.monotonic(), deadline, f"line {check.__code__.co_firstlineno} is still false; see {self.logs}")
            time.sleep(2)

    def safety_stops(self) -> dict[str, Decimal]:
        """Returns the price of each symbol's safety stop."""
        positions = self.tenure("position", "list", "--strategy", "trend")
        return {row["symbol"]: Decimal(row["stop_price"]) for row in positions if row["covered_by"] == ["safety"]}

    def problems(self) -> list[str]:
        return [problem["code"] for problem in self.tenure("status")["problems"]]

    def tenure(self, *words: str) -> Any:
        environment = {"HOME": str(self.logs), "TENURE_ENDPOINTS": self.endpoints}
        ran = subprocess.run([TENURE, "-o", "json", *words], env=environment, capture_output=True, text=True)
        self.assertTrue(ran.stdout, ran.stderr)
        return json.loads(ran.stdout)

    def query(self, *statements: str) -> list[tuple[Any, ...]]:
        """Runs the statements in one transaction on Freqtrade's database. Returns the rows of the last."""
        with closing(sqlite3.connect(self.logs / "bot1/tradesv3.sqlite")) as database, database:
            return [database.execute(statement).fetchall() for statement in statements][-1]


class Futures(Spot):
    kind, settlement = "binance-usdm", ":USDT"
    account = 'position_mode = "one-way"\nleverage = 3\nmargin_type = "isolated"'
    coins = {"BTC": ("0.1", "0.001"), "ETH": ("0.01", "0.001")} | SMALL_COINS
    settings = {"stake_amount": 200, "trading_mode": "futures", "margin_mode": "isolated"}
