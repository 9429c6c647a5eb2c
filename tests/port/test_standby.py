"""A bot with an SQLite database on machines that share nothing. Each machine is a directory.

TENURE_KILLS sets how often the writer of a database is killed in each journal mode.
"""

import base64
import json
import os
import random
import signal
import sqlite3
import sys
import time
import unittest
from contextlib import closing

from desk import HERE, TIMEOUT_S, DeskTest, Holder, Port, descendants, eventually
from rest import MARKET, RESTING, Socket
from route import Route

KILLS = int(os.environ.get("TENURE_KILLS", "5"))
SEED = 26

DATABASE = "trades.sqlite"
FILES_MEBIBYTES_MAX = 64
CHANGE_BYTES_MAX = 64 << 10
LOST = 76

# A hand-over to such a bot succeeds at its second sign of life.
WATCHED = "--ttl 60s --watchdog 60s"


class StandbyTest(DeskTest):
    """Each test has a strategy and a lease of its own."""

    def setUp(self):
        super().setUp()
        self.name = self._testMethodName.removeprefix("test_").replace("_", "-")[:30].strip("-")
        self.configure()

    def configure(self, **settings):
        self.desk.configure(lambda desk: desk["strategies"].update({self.name: {"accounts": ["main"], "lease": self.name, **settings}}))

    def directory(self, machine):
        directory = self.desk.directory / self.name / machine
        directory.mkdir(parents=True, exist_ok=True)
        return directory

    def start(self, machine, flags="--ttl 60s", **environment):
        program = [sys.executable, "-B", HERE / "bots/with_sqlite.py"]
        flags = f"--holder {machine} --state-file {DATABASE} {flags}"
        return Holder(self, self.desk, program, self.name, flags, self.directory(machine), **environment)

    def start_standby(self, machine, *flags, **environment):
        standby = self.start(machine, *flags, **environment)
        eventually(lambda: {"holder": machine} in self.lease()["standbys"])
        return standby

    def lease(self):
        return self.desk.run(f"lease get {self.name}")

    def hand_over(self):
        eventually(lambda: self.lease()["report"])
        return self.desk.run(f"lease hand-over {self.name} --reason test --yes")["holder"]

    def export(self):
        exported = self.desk.command(f"lease state export {self.name}")
        assert exported.returncode == 0, exported
        return exported.stdout

    def values(self):
        for value in map(json.loads, self.export().splitlines()):
            yield value | {"bytes": value["value"].encode() if "value" in value else base64.b64decode(value["value_base64"])}

    def trade(self, bot, kind="entry"):
        """Lets the bot trade, and waits until the cluster has its record. Returns the id of the order."""
        def final_answer():
            # An entry waits for the upload of the bot's files only until its deadline, and can then be repeated.
            answer = bot.ask(f"trade {kind}")
            return "upload has not finished" not in answer.get("msg", "") and answer

        answer = eventually(final_answer)
        self.assertIn("orderId", answer)
        record = f"trade {answer['orderId']}.".encode()
        eventually(lambda: any(record in value["bytes"] for value in self.values()))
        return answer["orderId"]

    def problems(self, code):
        problems = json.loads(self.desk.command("status").stdout)["problems"]
        return [problem for problem in problems if problem["code"] == code and self.name in problem["what"]]

    def follow_advice(self, problem):
        self.desk.run(problem["next"].removeprefix("tenure "))

    def take_overs(self):
        """Returns the strategy's take-overs in the reliability report, once the last has ended."""

        def ended():
            (records,) = (it for it in self.desk.run("report reliability")["strategies"] if it["strategy"] == self.name)
            assert not records["take_overs"][-1]["ongoing"]
            return records["take_overs"]

        return eventually(ended)


class FreqtradePreset(StandbyTest):
    """No flag names the database, and the command is a wrapper for the keeper."""

    def write_config(self, machine, **settings):
        settings = {"db_url": f"sqlite:///{DATABASE}", "api_server": {"enabled": True, "password": machine}} | settings
        (self.directory(machine) / "config.json").write_text(json.dumps(settings))

    def start(self, machine, **settings):
        self.write_config(machine, **settings)
        program = [sys.executable, "-B", HERE / "bots/with_sqlite.py"]
        return Holder(self, self.desk, program, self.name, f"--holder {machine} --preset freqtrade {WATCHED}", self.directory(machine))

    def differences(self):
        notes = json.loads(self.desk.command("status").stdout)["notes"]
        return [note for note in notes if note["code"] == "standby_differs" and self.name in note["what"]]

    def test_successor_has_trades_and_pause(self):
        first = self.start("a")
        trades = [self.trade(first)]
        for state in ("RUNNING", "PAUSED"):
            first.ask(f"announce {state}")
        eventually(lambda: "freqtrade.state" in self.export())

        second = self.start("b")
        eventually(lambda: self.lease()["standbys"][0])
        self.assertEqual(self.hand_over(), "b")
        self.assertEqual((second.ask("trades"), second.ask("initial_state")), (trades, "paused"))

        second.ask("announce RUNNING")
        eventually(lambda: "freqtrade.state" not in self.export())

    def test_standby_is_compared_with_holder(self):
        self.start("a").ask("trades")
        refused = self.start("b", dry_run=True)
        self.assertEqual((refused.process.wait(TIMEOUT_S), "dry run" in refused.log.read_text()), (2, True))

        self.start("c", stake_amount=20)
        eventually(lambda: self.differences()[0])
        self.write_config("c")
        eventually(lambda: self.lease()["standbys"] == [{"holder": "c", "fingerprint": self.lease()["report"]["fingerprint"]}])
        eventually(lambda: not self.differences())

        self.write_config("c", dry_run=True)
        self.assertIn("dry run", eventually(lambda: self.lease()["standbys"][0]["unfit"]))


class TakeOver(StandbyTest):
    def test_trades_follow_the_lease(self):
        self.configure(standbys_min=1)
        first = self.start("a", "--ttl 10s")
        trades = [self.trade(first)]
        second = self.start_standby("b")

        first.kill_machine()
        self.assertEqual(second.ask("trades"), trades)
        trades.append(self.trade(second))

        # The dead machine still has its old database, and the log beside it.
        self.assertTrue((self.directory("a") / f"{DATABASE}-wal").exists())
        third = self.start_standby("a", WATCHED)
        self.assertEqual(self.hand_over(), "a")
        self.assertEqual(second.process.wait(TIMEOUT_S), LOST)
        self.assertEqual(third.ask("trades"), trades)

        aside = min(self.directory("a").glob(f"{DATABASE}.aside-*"))
        with closing(sqlite3.connect(aside)) as database:
            self.assertEqual(database.execute("select order_id from trades").fetchall(), [(trades[0],)])
        self.assertEqual(sorted(self.desk.orders(self.name)), trades)
        self.assertEqual(self.problems("orders_unclaimed"), [])

        expiry, hand_over = self.take_overs()
        self.assertEqual([(it["cause"], it["planned"]) for it in (expiry, hand_over)], [("expired", False), ("released", True)])
        self.assertGreaterEqual(expiry["duration_ms"], 9_000)

    def test_failed_successor_gives_lease_back(self):
        first = self.start("a")
        trades = [self.trade(first)]
        # It gives one sign of life, and fails in its first turn.
        ping = "import os, socket; socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b'WATCHDOG=1', os.environ['NOTIFY_SOCKET'])"
        Holder(self, self.desk, [sys.executable, "-c", f"{ping}; import time; time.sleep(1); exit(2)"], self.name, f"--holder b {WATCHED}")
        eventually(lambda: (self.lease()["standbys"][0], self.lease()["report"]))
        token = self.lease()["token"]

        failed = self.desk.command(f"lease hand-over {self.name} --reason test --yes")
        self.assertEqual((failed.returncode, "b has got" in failed.stderr), (1, True), failed)
        self.assertEqual(first.ask("trades"), trades)
        self.assertEqual((self.lease()["holder"], self.lease()["token"] > token), ("a", True))

    def test_hung_bot_gives_way(self):
        self.configure(standbys_min=1)
        first = self.start("a", "--ttl 60s --watchdog 6s")
        trades = [self.trade(first)]
        second = self.start_standby("b")

        # A bot that waits for the exchange is not hung.
        self.desk.fault({"delay": {"before_ms": 2500}}, match={"path": "/api/v3/depth"}, count=None)
        self.assertEqual(first.ask("read_book 3"), [200] * 3)
        self.assertEqual(self.lease()["holder"], "a")

        first.ask("hang")
        self.assertEqual(second.ask("trades"), trades)
        self.assertEqual(first.process.wait(TIMEOUT_S), LOST)
        self.assertIn("no sign of life for 6s", first.log.read_text())

        (hang,) = self.take_overs()
        self.assertEqual(hang["cause"], "hung")
        self.assertTrue(6_000 <= hang["watchdog_ms"] < hang["duration_ms"], hang)

    def test_cut_off_machine_gives_way(self):
        self.configure(standbys_min=1)
        route = Route(self, self.desk.port)
        first = self.start("a", f"--ttl 60s --watchdog 60s --exchange-url {route.url}")
        trades = [self.trade(first)]
        second = self.start_standby("b")

        route.cut()
        self.assertNotEqual(first.ask("read_book 1"), [200])
        self.assertEqual(second.ask("trades"), trades)
        self.assertEqual(first.process.wait(TIMEOUT_S), LOST)
        self.assertEqual([it["cause"] for it in self.take_overs()], ["cut_off"])

    def test_unclaimed_stop_gives_way(self):
        self.configure(protect_positions=True)
        first = self.start("a")
        self.trade(first)
        old = first.ask("send_stop 58000")["orderId"]
        first.stop()

        (problem,) = self.problems("orders_unclaimed")
        self.assertNotIn("cancel", problem["next"])

        new = self.start("b").ask("send_stop 58100")["orderId"]
        orders = self.desk.orders(self.name)
        self.assertEqual([orders[old]["status"], orders[new]["status"]], ["CANCELED", "OPEN"])
        self.assertEqual(self.problems("orders_unclaimed"), [])

    def test_bot_ends_between_two_stops(self):
        bot = self.start("a")
        self.trade(bot)
        bot.ask(f"cancel {bot.ask('send_stop 58000')['orderId']}")
        self.assertEqual(self.problems("stop_lost"), [])

        bot.stop()
        successor = self.start("b")
        successor.ask("time_orders 0")
        (problem,) = self.problems("stop_lost")
        self.assertIn("and then has ended", problem["what"])

        successor.ask("send_stop 58000")
        eventually(lambda: not self.problems("stop_lost"))

    def test_unsaved_fill_stops_entries(self):
        first = self.start("a")
        self.trade(first)
        forgotten = first.ask("send entry")["orderId"]
        first.stop()

        second = self.start("b")
        self.assertIn(str(forgotten), second.ask("trade entry")["msg"])
        self.trade(second, "exit")

        (problem,) = self.problems("orders_unclaimed")
        self.assertEqual(problem["severity"], "critical")
        self.assertIn("--flatten", problem["next"])
        self.desk.command(problem["next"].removeprefix("tenure "), "--yes")
        self.desk.run(f"kill-switch release --scope strategy:{self.name} --reason test")

        (problem,) = self.problems("orders_unclaimed")
        self.follow_advice(problem)
        self.assertEqual(self.problems("orders_unclaimed"), [])
        self.trade(second)

    def test_open_order_is_claimed(self):
        def leave_order(machine):
            bot = self.start(machine)
            order_id = bot.ask("send resting")["orderId"]
            bot.stop()
            return order_id

        leave_order("a")
        (problem,) = self.problems("orders_unclaimed")
        self.follow_advice(problem)
        eventually(lambda: not self.problems("orders_unclaimed"))

        order_id = leave_order("b")
        successor = self.start("c")
        self.assertEqual(len(self.problems("orders_unclaimed")), 1)
        self.assertEqual(successor.ask("look"), [order_id])
        self.assertEqual(self.problems("orders_unclaimed"), [])

    def test_own_balances_follow_the_log(self):
        self.configure(limits={"long_only": True})
        port = Port(self, self.desk, strategy=self.name, flags="--ttl 60s")
        events = Socket(self, port).subscribe()

        def balance(asset="BTC", client=port):
            (row,) = (row for row in client.ok("GET account")["balances"] if row["asset"] == asset)
            return row["free"], row["locked"]

        def await_balance(*wanted):
            eventually(lambda: balance() == wanted)
            while {"a": "BTC", "f": wanted[0], "l": wanted[1]} not in events.event("outboundAccountPosition")["B"]:
                pass

        # The account has coins of its own.
        exchange = self.desk.client()
        self.assertGreater(float(balance(client=exchange)[0]), 0.01)
        self.assertEqual(balance("USDT"), balance("USDT", exchange))
        await_balance("0.00000000", "0.00000000")

        port.ok("POST order", MARKET)
        await_balance("0.00199800", "0.00000000")
        port.ok("POST order", RESTING, side="SELL", quantity="0.001", price="63000")
        await_balance("0.00099800", "0.00100000")

        self.desk.command(f"kill-switch engage --scope strategy:{self.name} --flatten --reason test --yes")
        await_balance("0.00000800", "0.00000000")

    def test_quote_coin_is_own_in_a_position(self):
        def add_ethbtc(desk):
            symbols = desk["venues"]["sim"]["symbols"]
            symbols["ETHBTC"] = {**symbols["ETHUSDT"], "quote": "BTC"}

        self.desk.configure(add_ethbtc)
        self.addCleanup(self.desk.configure, lambda desk: desk["venues"]["sim"]["symbols"].pop("ETHBTC"))
        self.configure(limits={"long_only": True})
        port = Port(self, self.desk, strategy=self.name, flags="--ttl 60s")

        def free_btc(client):
            return next(row["free"] for row in client.ok("GET account")["balances"] if row["asset"] == "BTC")

        self.assertEqual(free_btc(port), free_btc(self.desk.client()))
        port.ok("POST order", MARKET)
        eventually(lambda: free_btc(port) == "0.00199800")


class Versions(StandbyTest):
    def test_killed_writer_with_wal(self):
        self.kill_writers("wal")

    def test_killed_writer_with_journal(self):
        self.kill_writers("delete")

    def kill_writers(self, journal_mode):
        """Each next holder starts on an empty machine, so it has the cluster's version."""
        rows = 50
        chance = random.Random(SEED)
        generation = 0

        for kill in range(KILLS):
            bot = self.start(f"m{kill}", "--ttl 3s", JOURNAL_MODE=journal_mode)
            found = bot.ask("inspect")
            self.assertEqual(found["verdict"], "ok")
            if found["generations"] or generation:
                ((newest, count),) = found["generations"]
                self.assertEqual(count, rows)
                self.assertGreaterEqual(newest, generation)
                generation = newest

            bot.ask(f"churn {rows}")
            time.sleep(chance.uniform(0, 0.5))
            if kill % 4 == 0:
                bot.kill_machine()
            else:
                os.kill(descendants(bot.process.pid)[-1], signal.SIGKILL)
                bot.process.wait(TIMEOUT_S)
            bot.stop()

        self.assertGreater(generation, 0)

    def test_one_row_costs_few_blocks(self):
        bot = self.start("a")
        bot.ask("resize 5")
        self.trade(bot)
        before = max(value["revision"] for value in self.values())

        self.trade(bot)
        written = sum(len(value["bytes"]) for value in self.values() if value["revision"] > before)
        self.assertLessEqual(written, CHANGE_BYTES_MAX)

    def test_large_file_stops_entries(self):
        bot = self.start("a")
        trades = [self.trade(bot)]
        before = self.export()

        # On a slow disk the commit outlasts a read, so the problem's first cause can be that the bot keeps writing.
        bot.ask(f"resize {FILES_MEBIBYTES_MAX}")
        eventually(lambda: self.assertIn("exceed the limit of 64 MiB", self.problems("state_unsaved")[0]["what"]))
        self.assertRegex(bot.ask("trade entry")["msg"], "only exits pass: .* exceed the limit")
        self.assertIn("are not saved", self.desk.command(f"lease hand-over {self.name} --reason test --yes").stderr)
        with self.desk.switched(f"kill-switch engage --scope strategy:{self.name} --yes", f"kill-switch release --scope strategy:{self.name}"):
            self.assertIn("KILLED", bot.ask("trade exit")["msg"])
        trades.append(bot.ask("trade exit")["orderId"])
        self.assertEqual(len(self.export().splitlines()), len(before.splitlines()))

        bot.ask("resize 0")
        eventually(lambda: not self.problems("state_unsaved"))
        bot.stop()
        self.assertEqual(self.start("b").ask("trades"), trades)

    def test_deleted_database_stops_entries(self):
        bot = self.start("a")
        trades = [self.trade(bot)]

        (self.directory("a") / DATABASE).unlink()
        self.assertIn("was deleted or moved", eventually(lambda: self.problems("state_unsaved")[0])["what"])
        self.assertIn("only exits pass", bot.ask("trade entry")["msg"])

        bot.stop()
        self.assertEqual(self.start("a").ask("trades"), trades)

    def test_damaged_file_is_set_aside(self):
        bot = self.start("a", JOURNAL_MODE="delete")
        trades = [self.trade(bot)]
        bot.stop()

        with open(self.directory("a") / DATABASE, "r+b") as database:
            database.seek(4096)
            database.write(b"damage" * 1000)

        bot = self.start("a")
        self.assertEqual(bot.ask("trades"), trades)
        self.assertIn("is damaged", bot.log.read_text())
        self.assertIn(b"damage", min(self.directory("a").glob(f"{DATABASE}.aside-*")).read_bytes())

    def test_foreign_file_needs_a_choice(self):
        first = self.start("a")
        trades = [self.trade(first)]
        foreign = self.directory("b") / DATABASE
        with closing(sqlite3.connect(foreign)) as database:
            database.execute("create table foreign_rows (id)")

        second = self.start("b", WATCHED)
        self.assertIn("has never seen this file", eventually(lambda: self.lease()["standbys"][0]["unfit"]))
        eventually(lambda: self.lease()["report"])
        self.assertIn("no fit standby", self.desk.command(f"lease hand-over {self.name} --reason test --yes").stderr)

        chosen = self.desk.command(f"lease state choose {self.name} --use cluster --state-file", foreign)
        self.assertEqual(chosen.returncode, 0, chosen)
        eventually(lambda: self.lease()["standbys"] == [{"holder": "b"}])
        self.assertEqual(self.hand_over(), "b")
        self.assertEqual(second.ask("trades"), trades)

    def test_export_restores_the_state(self):
        bot = self.start("a")
        trades = [self.trade(bot)]
        export = self.directory("a") / "export.jsonl"
        export.write_text(self.export())
        self.trade(bot)
        self.assertIn("is held by a", self.desk.command(f"lease state delete {self.name} --reason test --yes").stderr)

        bot.stop()
        self.desk.run(f"lease state delete {self.name} --reason test --yes")
        unfit = self.start("b", "--wait 0s")
        self.assertEqual(unfit.process.wait(TIMEOUT_S), 75)
        self.assertIn("the strategy has a position", unfit.log.read_text())

        self.desk.run(f"lease state import {self.name} --reason test --yes", export)

        # The import overtakes the newer file of the last holder, too.
        self.assertEqual(self.start("a").ask("trades"), trades)

    def test_half_a_file_is_not_saved(self):
        def run(machine, script):
            bot = Holder(self, self.desk, ["sh", "-c", script], self.name, "--ttl 60s --state-file notes", self.directory(machine))
            return bot.process.communicate(timeout=TIMEOUT_S)[0]

        run("a", "echo whole > notes")
        run("a", "exec 3> notes; echo half >&3; exit 1")
        self.assertEqual(run("b", "cat notes"), "whole\n")
        self.assertEqual(min(self.directory("a").glob("notes.aside-*")).read_text(), "half\n")


class FullDisk(StandbyTest):
    def test_full_disk_starts_no_bot(self):
        mount = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount -t tmpfs -o size=1m none "$PWD" && cd "$PWD" && exec "$@"', "sh"]

        bot = self.start("a")
        bot.ask("resize 2")
        trades = [self.trade(bot)]
        bot.stop()

        full = self.start("full", "--wait 0s", launcher=mount)
        self.assertNotEqual(full.process.wait(TIMEOUT_S), 0)
        self.assertIn("No space left on device", full.log.read_text())
        self.assertEqual(self.start("b").ask("trades"), trades)


if __name__ == "__main__":
    unittest.main()
