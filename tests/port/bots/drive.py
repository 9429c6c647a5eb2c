"""The commands of a test bot, one a line on standard input. Each is answered with a line of JSON.

| command | the bot |
|---|---|
| `market`, `resting` | begins to buy. After any error it sends a new order, as a careless bot does |
| `protect` | begins to place an OCO list that sells one purchase, and repeats it likewise |
| `state` | prints its orders by id, each with whether it is open and its filled quantity, and its position before fees |
"""

import json
import sys
import threading
import time

QUANTITY = 0.002
RESTING_PRICE = 57000
TARGET_PRICE, STOP_PRICE = 62000, 59000
RETRY_PAUSE_S = 1


def drive(buy, state, protect=None):
    def repeat(attempt):
        while not attempt():
            time.sleep(RETRY_PAUSE_S)

    attempts = {"market\n": lambda: buy(False), "resting\n": lambda: buy(True), "protect\n": protect}
    for command in sys.stdin:
        if command != "state\n":
            threading.Thread(target=repeat, args=[attempts[command]], daemon=True).start()
        print(json.dumps(state() if command == "state\n" else {}), flush=True)
