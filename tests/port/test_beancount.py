"""Beancount checks the journal of a day with a failover and a restore, against the balances in the exchange's ledger."""

import re
import unittest
from decimal import Decimal

from beancount import loader
from desk import Port, eventually, http
from secured_desk import ACCOUNT, CONTROL_PORT, HOSTS, SYMBOL, SecuredDesk

ASSERTION = re.compile(r"^(\S+ balance \S+ +)\S+( ~ 0 (\S+))$", re.MULTILINE)
TRANSACTION = re.compile(r"^\S+ \* .*\n(?: +.*\n)+", re.MULTILINE)


def errors(ledger):
    return [error.message for error in loader.load_string(ledger)[1]]


class MixedDay(unittest.TestCase):
    def setUp(self):
        self.desk = desk = SecuredDesk(self, "spot")
        self.port = Port(self, desk, strategy=desk.strategy, **desk.bot_login)
        http("POST", CONTROL_PORT, "settings", {"test_network": False})

    def trade(self, side, quantity):
        # The limits refuse an order until the leader has a price.
        eventually(lambda: self.port.ok("POST order", symbol=SYMBOL, side=side, type="MARKET", quantity=quantity))

    def change_wallet(self, **change):
        http("POST", CONTROL_PORT, "wallet", {"account": ACCOUNT, **change})

    def held(self, asset):
        balance = http("GET", CONTROL_PORT, "ledger")["accounts"][ACCOUNT]["balances"][asset]
        return Decimal(balance["free"]) + Decimal(balance["locked"])

    def live_through_day(self):
        desk = self.desk
        self.trade("BUY", "0.001")
        self.change_wallet(kind="deposit", asset="BNB", amount="3")
        desk.run("backup run backups")

        leader = list(HOSTS)[desk.run("status")["leader"] - 1]
        desk.nodes[leader].kill()
        http("POST", CONTROL_PORT, "settings", {"fee_asset": "BNB"})
        self.trade("SELL", "0.0004")
        desk.market.control("orders", account=ACCOUNT, side="BUY", type="MARKET", quantity="0.002")
        self.change_wallet(kind="deposit", asset="USDT", amount="51")
        self.change_wallet(kind="withdrawal", asset="USDT", amount="50", fee="1")

        self.port.holder.stop()
        desk.destroy(*HOSTS)
        desk.start(*HOSTS)
        desk.retry("backup restore backups --reason test --yes")
        assign = f"journal assign --account {ACCOUNT} --strategy trend --symbol {SYMBOL} --reason test --yes"
        for source in ["by-hand", "restored"]:
            desk.retry(f"{assign} --from {source}")
        desk.run("reconcile run")

    def test_export_has_the_exchanges_balances(self):
        self.live_through_day()
        exported = self.desk.command("journal export --format beancount").stdout
        ledger, assertions = ASSERTION.subn(lambda line: f"{line[1]}{self.held(line[3]):f}{line[2]}", exported)

        self.assertGreaterEqual(assertions, 3, exported)
        self.assertEqual(errors(ledger), [], ledger)

        # An assignment moves no balance.
        moving = [found for found in TRANSACTION.finditer(ledger) if '"assignment' not in found[0]]
        self.assertEqual(len(moving), 7, ledger)
        for found in moving:
            self.assertNotEqual(errors(ledger[: found.start()] + ledger[found.end() :]), [], found[0])


if __name__ == "__main__":
    unittest.main()
