"""A bot that buys once under each lease, with nothing but the environment that its unit gives it."""

import os
import signal
import subprocess
import time

order = ["--account", "main", "--strategy", "grid", "--symbol", "BTCUSDT", "--side", "buy", "--type", "market"]
order += ["--quantity", "0.001", "--key", "token-" + os.environ["TENURE_FENCING_TOKEN"], "--wait", "closed"]

# The key makes a repetition harmless.
while subprocess.run(["/usr/bin/tenure", "order", "submit", *order], check=False).returncode != 0:
    time.sleep(1)
signal.pause()
