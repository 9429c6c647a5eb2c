"""Unmodified Freqtrade with eight pairs, and a hedged grid on NautilusTrader, beside their twins: `cargo xtask bots --only twin`."""

import json
import re
import shlex
import subprocess
import sys
import unittest
from collections.abc import Iterable
from datetime import datetime
from itertools import pairwise
from pathlib import Path

from desk import HERE
from twin import BY_HAND, PROMPT_S, BesideTwin

# The default of `tenure run`, and the time by which a standby can be slower than that and a cold start.
TTL_S, TAKE_OVER_S = 10, 3

FREQTRADE = [sys.executable, "-B", "-m", "freqtrade"]
FUTURES_ORDER_PATHS = ("/fapi/v1/order", "/fapi/v1/algoOrder")
SMALL_COINS = {f"A{number:04}": ("0.01", "0.001") for number in range(3, 9)}


def setUpModule() -> None:
    """Compiles the libraries of the bots, as an installation does. Otherwise each start would take several times as long."""
    subprocess.run([sys.executable, "-E", "-c", "import freqtrade.commands, freqtrade.worker, nautilus_trader.adapters.binance"], check=True)


class Spot(BesideTwin, unittest.TestCase):
    kind, product = "binance-spot", "spot"
    coins = {"BTC": ("0.01", "0.00001"), "ETH": ("0.01", "0.0001")} | SMALL_COINS
    order_paths = ("/api/v3/order",)
    steady_orders = 12

    settlement = ""
    settings: dict[str, object] = {"strategy": "Pairs", "stake_amount": 600}

    # With a standby, the twin is killed so long after its start, and starts again at once.
    twin_killed_after_s: int | None = None

    def test_stop(self) -> None:
        self.compare_under(["stop", "--yes"])

    def test_freeze(self) -> None:
        self.compare_under(["stop", "--freeze", "--yes"])

    def test_kill_switch(self) -> None:
        self.compare_under(["kill-switch", "engage", "--yes"], ["kill-switch", "release"])

    def test_sale_by_hand(self) -> None:
        """A part of the position is sold at both exchanges, and nobody assigns the sale."""
        sale = {"product": self.product, "account": "main", "symbol": "BTCUSDT", "side": "SELL", "type": "MARKET", "quantity": "0.003"}
        body = json.dumps(sale | {"newClientOrderId": BY_HAND})
        self.compare([f"at = '20s'\nexchange.path = '/orders'\nexchange.body = '{body}'"], 35, PROMPT_S)

    def test_killed_machine(self) -> None:
        """The two are killed at different times, so that neither start slows the other."""
        self.twin_killed_after_s = 50
        logs = self.compare(['at = "65s"\nkill = "active bot"'], 110, TTL_S + TAKE_OVER_S + PROMPT_S)

        standby_s, cold_s = (longest_pause_s(logs.glob(pattern)) for pattern in ("bot?.log", "twin.log"))
        print(f"first turn after a kill, standby | cold start: {standby_s:.1f} s | {cold_s:.1f} s", file=sys.stderr)
        self.assertLessEqual(standby_s - cold_s, TTL_S + TAKE_OVER_S)

    def write_bot(self, directory: Path) -> str:
        (directory / "user_data").mkdir()
        pairs = [f"{coin}/USDT{self.settlement}" for coin in self.coins]
        changes = {"max_open_trades": len(pairs), "exchange": {"pair_whitelist": pairs}, "internals": {"process_throttle_secs": 2}}
        (directory / "pairs.json").write_text(json.dumps(changes | self.settings))

        arguments = ["trade", "-c", str(HERE / "bots/freqtrade.json"), "-c", str(directory / "pairs.json")]
        arguments += ["--strategy-path", str(HERE / "bots"), "--userdir", str(directory / "user_data")]
        command = f"command = {json.dumps(['tenure', 'run', 'trend', '--', *FREQTRADE, *arguments])}"
        if not self.twin_killed_after_s:
            return f"{command}\n[twin]"

        # By this name the experiment recognises the bot.
        restarting, program = directory / "freqtrade", f'{shlex.join(FREQTRADE)} "$@"'
        restarting.write_text(f"#!/bin/sh\ntimeout --foreground --signal KILL {self.twin_killed_after_s} {program}\nexec {program}\n")
        restarting.chmod(0o755)
        return f"{command}\ncopies = 2\n[twin]\ncommand = {json.dumps([str(restarting), *arguments])}"


class Futures(Spot):
    kind, product = "binance-usdm", "futures"
    account = 'position_mode = "one-way"\nleverage = 5\nmargin_type = "isolated"'
    coins = {"BTC": ("0.1", "0.001"), "ETH": ("0.01", "0.001")} | SMALL_COINS
    order_paths = FUTURES_ORDER_PATHS

    settlement = ":USDT"
    settings = {"strategy": "PairsWithLeverage", "stake_amount": 120, "trading_mode": "futures", "margin_mode": "isolated"}


class HedgedGrid(BesideTwin, unittest.TestCase):
    kind = "binance-usdm"
    account = 'position_mode = "hedge"\nleverage = 5\nmargin_type = "cross"'
    coins = {"BTC": ("0.1", "0.001")}
    order_paths = FUTURES_ORDER_PATHS

    # These fill the first level on each side, and the dip then fills the second long one.
    steady_orders = 4
    opening_moves = ('at = "1s"\nmarket = "+1%"', 'at = "5s"\nmarket = "-2%"')

    def write_bot(self, directory: Path) -> str:
        grid = [sys.executable, "-B", str(HERE / "bots/nautilus_grid.py"), "--quote"]
        command = ["tenure", "run", "trend", "--preset", "nautilus", "--", *grid]
        return f"command = {json.dumps(command)}\n[twin]"


def longest_pause_s(logs: Iterable[Path]) -> float:
    """Returns the longest time between two turns of a Freqtrade that has written these logs."""
    stamps = [stamp for log in logs for stamp in re.findall(r"^(\S+ \S+) .*Beginning a turn", log.read_text(), re.MULTILINE)]
    turns = sorted(datetime.fromisoformat(stamp.replace(",", ".")) for stamp in stamps)
    return max((later - earlier).total_seconds() for earlier, later in pairwise(turns))
