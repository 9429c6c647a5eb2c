"""Unmodified Freqtrade with eight pairs, beside its twin: `cargo xtask bots --only twin`.

Each run is an experiment that ends with a fall of 20 %, and prints its row of differences. TENURE_MINUTES shortens the quiet run.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from desk import HERE, TENURE

QUIET_S = int(float(os.environ.get("TENURE_MINUTES", "30")) * 60)

# The opening price of each coin, and its tick size and lot step on futures.
COINS = {"BTC": ("60000", "0.1", "0.001"), "ETH": ("3000", "0.01", "0.001")} | {f"A{number:04}": ("100", "0.01", "0.001") for number in range(3, 9)}

# The time within which a stop must reach the exchange, and that after an outage.
PROMPT_S, AFTER_OUTAGE_S = 5, 15

# A move that fills the resting additions while an obstacle lasts, which is from 10 s to 40 s.
DIP = 'at = "15s"\nmarket = "-0.8%"'
OBSTACLE = 'at = "10s"\nfor = "30s"'

UNAVAILABLE = {"answer": {"executed": False, "signal": "unavailable"}}


class Spot(unittest.TestCase):
    kind, account = "binance-spot", "[accounts.main.limits]\nlong_only = true"
    settlement = ""
    finer_steps = {"BTC": ("60000", "0.01", "0.00001"), "ETH": ("3000", "0.01", "0.0001")}
    settings: dict[str, object] = {"strategy": "Pairs", "stake_amount": 600}
    order_paths = ("/api/v3/order",)

    def test_quiet_market(self) -> None:
        self.compare([], QUIET_S, PROMPT_S, abort="problems_max = 0")

    def test_fast_market(self) -> None:
        moves = ("+2%", "-1.5%", "+3%", "-2.5%", "+2%", "-1%")
        self.compare([f'at = "{10 + 6 * turn}s"\nfor = "4s"\nmarket = "{move}"' for turn, move in enumerate(moves)], 50, PROMPT_S)

    def test_maintenance(self) -> None:
        maintenance = 'exchange = { path = "/maintenance", body = { on = true }, undo = { on = false } }'
        self.compare([f"{OBSTACLE}\n{maintenance}", DIP], 60, AFTER_OUTAGE_S)

    def test_failing_orders(self) -> None:
        faults = [{"on": "request", "match": {"method": "POST", "path": path}, "count": None, "do": UNAVAILABLE} for path in self.order_paths]
        failing = f"exchange.path = '/faults'\nexchange.body = '{json.dumps({'faults': faults})}'"
        self.compare([f"{OBSTACLE}\n{failing}", DIP], 60, AFTER_OUTAGE_S)

    def test_killed_leader(self) -> None:
        self.compare(['at = "15s"\nfor = "20s"\nkill = "leader"', DIP], 30, PROMPT_S)

    def test_stop(self) -> None:
        self.compare_under(["stop", "--yes"])

    def test_freeze(self) -> None:
        self.compare_under(["stop", "--freeze", "--yes"])

    def test_kill_switch(self) -> None:
        self.compare_under(["kill-switch", "engage", "--yes"], ["kill-switch", "release"])

    def compare_under(self, command: list[str], undo: tuple[str, ...] | list[str] = ("resume",)) -> None:
        """The control lasts until after the fall."""
        faults = [f'at = "10s"\noperator = {json.dumps(command)}', DIP, f'at = "55s"\noperator = {json.dumps([*undo, "--reason", "test"])}']
        self.compare(faults, 30, PROMPT_S)

    def compare(self, faults: list[str], fall_at_s: int, allowed_s: int, abort: str = "") -> None:
        directory = Path(tempfile.mkdtemp(prefix="tenure-twin-"))
        if not os.environ.get("TENURE_KEEP"):
            self.addCleanup(shutil.rmtree, directory)

        fall = f'at = "{fall_at_s}s"\nfor = "20s"\nmarket = "-20%"'
        limits = f'[expect]\nextra_time_without_stop_max = "{allowed_s}s"\n[abort]\n{abort}'
        file = self.write_files(directory, "".join(f"[[fault]]\n{fault}\n" for fault in [*faults, fall]) + limits)

        ran = subprocess.run([TENURE, "experiment", "run", "-o", "json", "--logs", directory, file], capture_output=True, text=True)
        self.assertTrue(ran.stdout, ran.stderr)
        verdict = json.loads(ran.stdout)

        figures = [f"{row['name']} {row['bot']} | {row['twin']}" for row in verdict.get("twin", [])]
        figures += [f"{check['name']} {check['value']}" for check in verdict["checks"] if check["name"] in ("exit_delay", "problems", "bot_exits")]
        print(f"\n{self.id()}, behind Tenure | alone: {'; '.join(figures)}", file=sys.stderr)
        self.assertTrue(verdict["passed"], f"{verdict['reason']}; see {verdict['logs']}")

    def write_files(self, directory: Path, rest: str) -> Path:
        """Writes the desk, the bot's configuration and the experiment, and returns the last."""
        (directory / "user_data").mkdir()
        (directory / "desk.toml").write_text(self.desk())

        pairs = [f"{coin}/USDT{self.settlement}" for coin in COINS]
        changes = {"max_open_trades": len(pairs), "exchange": {"pair_whitelist": pairs}, "internals": {"process_throttle_secs": 2}}
        (directory / "pairs.json").write_text(json.dumps(changes | self.settings))

        freqtrade = [sys.executable, "-B", "-m", "freqtrade", "trade", "-c", HERE / "bots/freqtrade.json", "-c", directory / "pairs.json"]
        freqtrade += ["--strategy-path", HERE / "bots", "--userdir", directory / "user_data"]
        command = json.dumps(["tenure", "run", "trend", "--", *map(str, freqtrade)])

        file = directory / "experiment.toml"
        file.write_text(
            f'hypothesis = "The bot is no worse off than its twin."\ndesk = "desk.toml"\nobserve_for = "10s"\n'
            f'[bot]\nlease = "trend"\nown_directories = true\nrestart_after = "2s"\ncommand = {command}\n'
            f'[twin]\n[steady_state]\norders = 12\nwithin = "3m"\n{rest}'
        )
        return file

    def desk(self) -> str:
        text = f'day_offset_minutes = 0\n[venues.sim]\nkind = "{self.kind}"\n'
        for coin, (price, tick, step) in (COINS | self.finer_steps).items():
            text += (
                f'[venues.sim.symbols.{coin}USDT]\nbase = "{coin}"\nquote = "USDT"\ntick = "{tick}"\nstep = "{step}"\n'
                f'quantity_min = "{step}"\nquantity_max = "1000"\nnotional_min = "5"\nreference_price = "{price}"\n'
                'order_types = ["LIMIT", "MARKET", "STOP_LOSS", "STOP_LOSS_LIMIT"]\n'
            )
        return text + (
            f'[accounts.main]\nvenue = "sim"\nmode = "gateway"\n{self.account}\n'
            "price_collar_bps = 1000\nmessage_rate = { count = 100, per_ms = 10000 }\nlimit_exits = false\n"
            '[strategies.trend]\naccounts = ["main"]\nlease = "trend"\nprotect_positions = true\n'
        )


class Futures(Spot):
    kind = "binance-usdm"
    account = 'position_mode = "one-way"\nleverage = 5\nmargin_type = "isolated"\n[accounts.main.limits]'
    settlement = ":USDT"
    finer_steps = {}
    settings = {"strategy": "PairsWithLeverage", "stake_amount": 120, "trading_mode": "futures", "margin_mode": "isolated"}
    order_paths = ("/fapi/v1/order", "/fapi/v1/algoOrder")
