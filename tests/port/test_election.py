"""Follows docs/election.md word for word, with three machines that are directories and loopback addresses.

The test stands in for scp, systemd and the timer of the backups. `cargo xtask election` runs it, with redis-py and grpcurl.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import redis

NETWORK = "127.0.84."
MANUAL = (Path(__file__).parents[2] / "docs/election.md").read_text().replace("10.0.0.", NETWORK)
SECTIONS = {part.split("\n")[0]: part for part in MANUAL.split("\n## ")}

NODES = (1, 2, 3)
COMMANDS_TO_LEADER_MAX = 8
TIMEOUT_S = 60
SILENCE_S = 15
SMALL_LOG = '\n[log]\nsegment = "16MiB"\nreserve = "64MiB"\n'


def commands_of(title: str) -> list[list[str]]:
    """Returns the commands of each console block of a section."""
    return [block.splitlines() for block in re.findall(r"```console\n(.*?)```", SECTIONS[title], re.DOTALL)]


class Election(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.bots: dict[str, subprocess.Popen[bytes]] = {}
        self.addCleanup(self.end_processes)

        programs = [Path(os.environ[name]).parent for name in ("TENURE_BIN", "TENURE_GRPCURL")] + [Path(sys.executable).parent]
        path = os.pathsep.join([*map(str, programs), os.environ["PATH"]])
        self.environment = {"PATH": path, "HOME": str(self.home / "operator")}

        (script,) = re.findall(r"```python\n(.*?)```", MANUAL, re.DOTALL)
        (self.home / "elect.py").write_text(script)

    def test_manual_leads_from_set_up_to_restore(self) -> None:
        (to_leader,) = commands_of("Elect the first leader")
        self.assertLessEqual(len(to_leader), COMMANDS_TO_LEADER_MAX)
        self.follow(to_leader)
        self.assertEqual(self.token_of("bot-1"), 1)

        for output in map(self.follow, ([line] for line in commands_of("Watch the election")[0])):
            self.assertIn("bot-1", output)
        self.shell("tenure --context locks backup run backups")

        self.silence_leader()
        self.rotate_password()
        self.end_processes()
        for node in NODES:
            shutil.rmtree(self.home / f"node{node}")

        self.follow(commands_of("Restore after the loss of all nodes")[0])
        self.start_bot("bot-3")
        self.assertGreater(self.token_of("bot-3"), 2)
        self.assertEqual(self.history(), [("bot-1", "recovery"), ("bot-3", None)])

    def silence_leader(self) -> None:
        """The bot keeps its lock of 10 s while the leader's machine, which has its first Sentinel, is silent for longer."""
        self.shell("tenure --context locks leader transfer --to 1 --yes")
        self.nodes[1].send_signal(signal.SIGSTOP)
        with self.assertRaises(subprocess.TimeoutExpired):
            self.bots["bot-1"].wait(SILENCE_S)
        self.assertEqual(self.history(), [("bot-1", None)])
        self.nodes[1].send_signal(signal.SIGCONT)

    def rotate_password(self) -> None:
        """The first bot leads through the first step. Its standby has the new password, and leads through the second."""
        begin, finish = commands_of("Rotate the password")
        (self.home / "old.password").write_text((self.home / "locks/operator/redis.password").read_text())

        self.follow(begin)
        self.assertTrue(self.accepts_old_password())
        self.start_bot("bot-2")
        self.assertIsNone(self.bots["bot-1"].poll(), "the rotation has interrupted the leader")
        self.bots["bot-1"].kill()
        self.assertEqual(self.token_of("bot-2"), 2)

        self.follow(finish)
        self.until(lambda: not self.accepts_old_password())
        self.assertEqual(self.history(), [("bot-1", "expired"), ("bot-2", None)])

    def follow(self, lines: list[str]) -> str:
        """Runs the lines of a block, those of the first node for each node. Returns the last output."""
        output = ""
        for host, command in (line.split("$ ", 1) for line in lines):
            if host == "node1" or command.startswith("scp"):
                for node in NODES:
                    self.on_node(node, command.replace("node1", f"node{node}"))
            elif command.endswith("&"):
                self.start_bot(command.split()[-2])
            elif command.startswith("tenure setup install"):
                self.on_desk(command)
            else:
                output = self.shell(command.replace("/var/backups/tenure/locks", "backups"))
        return output

    def on_desk(self, command: str) -> None:
        """Installs the operator's folder below a directory. The operator's home gets the contexts, with the paths from here."""
        self.shell(f"{command} --root desk")
        installed, own = (self.home / home / ".config/tenure" for home in ("desk/root", "operator"))
        own.mkdir(parents=True, exist_ok=True)
        for file in installed.glob("*.toml"):
            (own / file.name).write_text(re.sub(r'"[^"\n]*/\.config/tenure', f'"{installed}', file.read_text()))

    def on_node(self, node: int, command: str) -> None:
        machine = self.home / f"node{node}"
        if command.startswith("scp"):
            shutil.rmtree(machine / "root", ignore_errors=True)
            shutil.copytree(self.home / command.split()[2], machine / f"root/node{node}")
            return

        self.shell(f"cd {machine}/root && {command} --root {machine}")
        (machine / "var/lib").mkdir(parents=True, exist_ok=True)
        installed, local = (machine / "etc/tenure" / name for name in ("node.toml", "local.toml"))
        local.write_text(installed.read_text().replace('"/var/lib/tenure"', f'"{machine}/var/lib/tenure"') + SMALL_LOG)

        if node in self.nodes:
            self.nodes[node].send_signal(signal.SIGHUP)
        else:
            self.nodes[node] = self.start(["tenure", "node", "--config", str(local)], f"node{node}.log")

    def shell(self, command: str) -> str:
        """Runs a command. It is repeated, because a reader types more slowly than the nodes start and reload."""
        ends_at = time.monotonic() + TIMEOUT_S
        while True:
            done = subprocess.run(["bash", "-c", command], cwd=self.home, env=self.environment, capture_output=True, text=True, check=False)
            if done.returncode == 0:
                return done.stdout
            self.assertLess(time.monotonic(), ends_at, f"{command}\n{done.stdout}{done.stderr}")
            time.sleep(1)

    def start(self, command: list[str], log: str) -> subprocess.Popen[bytes]:
        with (self.home / log).open("w") as output:
            return subprocess.Popen(command, cwd=self.home, env=self.environment, stdout=output, stderr=output)

    def start_bot(self, name: str) -> None:
        self.bots[name] = self.start(["python3", "elect.py", name], f"{name}.log")

    def token_of(self, name: str) -> int:
        log = self.home / f"{name}.log"
        self.until(lambda: log.read_text().endswith("\n"))
        self.assertRegex(log.read_text(), rf"^{name} leads with token \d+\n$")
        return int(log.read_text().split()[-1])

    def history(self) -> list[tuple[str, str | None]]:
        grants = json.loads(self.shell("tenure --context locks lease history leader -o json"))
        return [(grant["holder"], grant["end"]) for grant in grants]

    def accepts_old_password(self) -> bool:
        """Returns whether any node does."""

        def accepts(node: int) -> bool:
            login = {"password": (self.home / "old.password").read_text().strip(), "ssl_ca_certs": self.home / "locks/operator/authority.crt"}
            try:
                with redis.Redis(f"{NETWORK}{node}", ssl=True, retry=None, **login) as client:
                    return bool(client.ping())
            except redis.AuthenticationError:
                return False

        return any(map(accepts, NODES))

    def until(self, holds) -> None:
        ends_at = time.monotonic() + TIMEOUT_S
        while not holds():
            self.assertLess(time.monotonic(), ends_at)
            time.sleep(0.2)

    def end_processes(self) -> None:
        for processes in (self.bots, self.nodes):
            while processes:
                _, process = processes.popitem()
                process.kill()
                process.wait()


if __name__ == "__main__":
    unittest.main()
