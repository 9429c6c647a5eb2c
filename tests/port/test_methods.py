"""Calls every futures method of python-binance, of Binance's SDK and of ccxt. Each must be served, or refused with a reason.

The manual's list of refused methods comes from this run: UPDATE_GOLDENFILES=1 writes it. `cargo xtask bots` installs the libraries, and runs
this in a network with only loopback.
"""

import os
import re
import sys
import unittest
from collections import defaultdict

from desk import HERE, Port, eventually
from futures import FuturesBot, FuturesScenario

PAGE = HERE.parent.parent / "docs/exchange-port-refusals.md"
BEGIN, END = "<!-- begin: written by tests/port/test_methods.py -->\n", "<!-- end -->\n"

# The name of each library in the manual, its program, and the Python that has it.
LIBRARIES = {
    "python-binance": ("methods_of_python_binance", os.environ["TENURE_LIBRARIES_PYTHON"]),
    "Binance's SDK": ("methods_of_sdk", os.environ["TENURE_LIBRARIES_PYTHON"]),
    "ccxt": ("methods_of_ccxt", sys.executable),
}

# The port's message for a route that it knows and refuses. Some libraries quote it as JSON.
REFUSAL = re.compile(r"""tenure: UNSUPPORTED: \\*"(?P<route>[^"\\]+)\\*": (?!the exchange port has no such)(?P<reason>[^"'\\{]+)""")

# Errors of a request that the port has served.
SERVED = [
    # Binance's answers to a setting that has its value already.
    "-4046|-4059|-4171",
    # The simulated exchange lacks the route.
    "This operation is not supported",
    # ccxt sends this signed read without a key, which Binance refuses too.
    "^fapiPublicGetApiTradingStatus .*-2014",
    # The answer lists only the symbols with an unusual interval.
    "^fetchFundingInterval .*returned no data",
    # python-binance signs this batch before it encodes it, so the signature is wrong at Binance too.
    "^futures_v1_put_batch_orders .*-1022",
]

# The errors of each library, by method.
Errors = dict[str, dict[str, str]]


def tables(errors: Errors) -> str:
    """Returns the number of methods of each library, and a section for each reason with the routes and the methods that meet it."""
    lines = ["| library | methods called | refused |", "|---|---|---|"]
    refused = defaultdict(lambda: defaultdict(lambda: defaultdict(list)))
    for library, of_library in errors.items():
        refusals = {method: found for method, error in of_library.items() if (found := REFUSAL.search(error))}
        lines.append(f"| {library} | {sum(' with ' not in method for method in of_library)} | {len(refusals)} |")
        for method, found in sorted(refusals.items()):
            refused[found["reason"].strip()][found["route"]][library].append(f"`{method}`")

    for reason, routes in sorted(refused.items(), key=lambda section: min(route.split()[-1] for route in section[1])):
        lines += ["", f"**{reason[0].upper()}{reason[1:]}.**", "", f"| route | {' | '.join(errors)} |", "|---" * (len(errors) + 1) + "|"]
        for route, methods in sorted(routes.items(), key=lambda row: row[0].split()[::-1]):
            lines.append(f"| `{route}` | {' | '.join(', '.join(methods[library]) for library in errors)} |")
    return "\n".join(lines) + "\n"


class Methods(FuturesScenario):
    def test_each_method_is_served_or_explained(self) -> None:
        self.open_isolated_position()
        errors = {library: self.call_all(*program) for library, program in LIBRARIES.items()}

        with self.subTest("each refusal has a reason"):
            calls = [f"{method} of {library}: {error}" for library in errors for method, error in errors[library].items() if error]
            unexplained = [call for call in calls if not REFUSAL.search(call) and not re.search("|".join(SERVED), call)]
            self.assertFalse(unexplained, "\n".join(["", *unexplained]))

        page = PAGE.read_text()
        current = page[: page.index(BEGIN)] + BEGIN + tables(errors) + page[page.index(END) :]
        if os.environ.get("UPDATE_GOLDENFILES"):
            PAGE.write_text(current)
        self.assertEqual(PAGE.read_text(), current, "run this test with UPDATE_GOLDENFILES=1")

    def open_isolated_position(self) -> None:
        self.desk.configure(lambda desk: desk["accounts"]["hedge"].update(position_mode="one-way", margin_type="isolated"))
        self.desk.run("venue configure usdm --account hedge --yes --reason test")
        eventually(lambda: not self.desk.run("status")["problems"])

        port = Port(self, self.desk, strategy="hedge")
        port.ok("POST /fapi/v1/order", symbol="BTCUSDT", side="BUY", type="MARKET", quantity="0.02")
        port.holder.stop()

    def call_all(self, program: str, python: str) -> dict[str, str]:
        holder = FuturesBot(self, program, python=python, PYTHONPATH=str(HERE)).holder
        errors = holder.ask()
        holder.stop()
        return errors


if __name__ == "__main__":
    unittest.main()
