"""The runs in which a bot trades beside its twin. Each is an experiment that ends with a fall of 20 %, and prints its row of differences.

The desk has only the required keys. On Spot the account has the holdings with which the simulated exchange opens it: 100 BTC and 1,000 ETH.
TENURE_MINUTES shortens the quiet run.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from decimal import Decimal
from pathlib import Path
from typing import Any

from desk import TENURE

QUIET_S = int(float(os.environ.get("TENURE_MINUTES", "30")) * 60)

# The time within which a stop must reach the exchange, and that after an outage.
PROMPT_S, AFTER_OUTAGE_S = 5, 15

# The length of the fall. Freqtrade alone needs up to 30 s for eight stopped trades, so in a shorter one a liquidation would be luck.
FALL_S = 40

# A move that fills the resting additions while an obstacle lasts, which is from 10 s to 40 s.
DIP = 'at = "15s"\nmarket = "-0.8%"'
OBSTACLE = 'at = "10s"\nfor = "30s"'

UNAVAILABLE = {"answer": {"executed": False, "signal": "unavailable"}}

# The client order id of a sale by hand.
BY_HAND = "by-hand"


class BesideTwin:
    """The runs that every bot meets. A test case adds its market, and `write_bot`."""

    kind: str
    # The keys that a futures account needs in the desk.
    account = ""
    # The tick size and the lot step of each coin.
    coins: dict[str, tuple[str, str]]
    order_paths: tuple[str, ...]

    # The orders after which the first fault can begin, and the moves that give the bot its positions.
    steady_orders: int
    opening_moves: tuple[str, ...] = ()

    def write_bot(self, directory: Path) -> str:
        """Writes the bot's files. Returns its keys of `[bot]`, and the table `[twin]`."""
        raise NotImplementedError

    def test_quiet_market(self) -> None:
        """Only the fall may cause a problem, such as a stop that comes too late for the market."""
        verdict = json.loads((self.compare([], QUIET_S, PROMPT_S) / "verdict.json").read_text())
        (problems,) = [check["evidence"] for check in verdict["checks"] if check["name"] == "problems"]
        self.assertEqual([text for text in problems if float(re.match(r"\w+ at (\S+)s: ", text)[1]) < QUIET_S], [])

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

    def test_flatten(self) -> None:
        """The halt is long enough for the bot to notice that its positions are gone. It opens new ones before the fall."""
        self.compare([operator(10, ["stop", "--flatten", "--yes"]), operator(40, ["resume"])], 70, PROMPT_S)

    def test_kill_switch_with_cancel(self) -> None:
        self.compare_under(["kill-switch", "engage", "--cancel", "--yes"], ["kill-switch", "release"])

    def compare_under(self, command: list[str], undo: Iterable[str] = ("resume",)) -> None:
        """The control lasts until after the fall."""
        self.compare([operator(10, command), DIP, operator(35 + FALL_S, undo)], 30, PROMPT_S)

    def compare(self, faults: list[str], fall_at_s: int, allowed_s: int) -> Path:
        """Runs the experiment, and returns the directory of its logs."""
        directory = Path(tempfile.mkdtemp(prefix="tenure-twin-"))
        if not os.environ.get("TENURE_KEEP"):
            self.addCleanup(shutil.rmtree, directory)

        fall = f'at = "{fall_at_s}s"\nfor = "{FALL_S}s"\nmarket = "-20%"'
        file = directory / "experiment.toml"
        file.write_text(
            'hypothesis = "The bot is no worse off than its twin."\ndesk = "desk.toml"\nobserve_for = "10s"\n'
            f'[bot]\nlease = "trend"\nown_directories = true\nrestart_after = "2s"\n{self.write_bot(directory)}\n'
            f'[steady_state]\norders = {self.steady_orders}\nwithin = "3m"\n'
            + "".join(f"[[fault]]\n{fault}\n" for fault in [*self.opening_moves, *faults, fall])
            + f'[expect]\nextra_time_without_stop_max = "{allowed_s}s"\n'
        )
        (directory / "desk.toml").write_text(desk_file(self.kind, self.coins, self.account))

        ran = subprocess.run([TENURE, "experiment", "run", "-o", "json", "--logs", directory, file], capture_output=True, text=True)
        self.assertTrue(ran.stdout, ran.stderr)
        verdict = json.loads(ran.stdout)
        (directory / "verdict.json").write_text(ran.stdout)

        figures = [f"{row['name']} {row['bot']} | {row['twin']}" for row in verdict.get("twin", [])]
        figures += [f"{check['name']} {check['value']}" for check in verdict["checks"] if check["name"] in ("exit_delay", "problems", "bot_exits")]
        print(f"\n{self.id()}, behind Tenure | alone: {'; '.join(figures)}", file=sys.stderr)
        self.assertTrue(verdict["passed"], f"{verdict['reason']}; see {verdict['logs']}")

        logs = Path(verdict["logs"])
        self.assertEqual(sales_of_holdings(json.loads((logs / "ledger.json").read_text())), [])
        return logs


def desk_file(kind: str, coins: dict[str, tuple[str, str]], account: str) -> str:
    text = f'day_offset_minutes = 0\n[venues.sim]\nkind = "{kind}"\n'
    for coin, (tick, step) in coins.items():
        text += (
            f'[venues.sim.symbols.{coin}USDT]\nbase = "{coin}"\nquote = "USDT"\ntick = "{tick}"\nstep = "{step}"\n'
            f'quantity_min = "{step}"\nquantity_max = "1000"\nnotional_min = "5"\n'
            'order_types = ["LIMIT", "LIMIT_MAKER", "MARKET", "STOP_LOSS", "STOP_LOSS_LIMIT"]\n'
        )
    text += f'[accounts.main]\nvenue = "sim"\nmode = "gateway"\n{account}\n'
    return text + '[strategies.trend]\naccounts = ["main"]\nlease = "trend"\n'


def operator(at_s: int, command: Iterable[str]) -> str:
    """Returns the fault in which an operator runs a command."""
    return f'at = "{at_s}s"\noperator = {json.dumps([*command, "--reason", "test"])}'


def sales_of_holdings(ledger: dict[str, Any]) -> list[dict[str, Any]]:
    """Returns the Spot trades after which the bot had sold more of a coin than it had received.

    A sale by hand does not count, because nobody has assigned it to the bot.
    """
    by_hand = {(order["symbol"], order["orderId"]) for order in ledger["orders"] if order["clientOrderId"] == BY_HAND}
    positions: dict[str, Decimal] = {}
    sales = []
    for trade in ledger["trades"]:
        symbol = trade["symbol"]
        if trade["account"] != "main" or (symbol, trade["orderId"]) in by_hand:
            continue

        bought = Decimal(trade["qty"]) if trade["isBuyer"] else -Decimal(trade["qty"])
        fee = Decimal(trade["commission"]) if symbol == f"{trade['commissionAsset']}USDT" else 0
        positions[symbol] = positions.get(symbol, 0) + bought - fee
        if positions[symbol] < 0:
            sales.append(trade)
    return sales
