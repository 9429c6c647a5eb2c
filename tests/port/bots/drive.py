"""The commands of a test bot, one a line on standard input. Each is answered with a line of JSON.

| command | the bot |
|---|---|
| `market`, `resting` | begins to buy. After any error it sends a new order, as a careless bot does |
| `state` | prints its orders by id, each with whether it is open and its filled quantity, and its position before fees |
"""

import json
import sys
import threading
import time

QUANTITY = 0.002
RESTING_PRICE = 57000
RETRY_PAUSE_S = 1


def drive(buy, state):
    def keep_buying(is_resting):
        while not buy(is_resting):
            time.sleep(RETRY_PAUSE_S)

    for command in sys.stdin:
        if command != "state\n":
            threading.Thread(target=keep_buying, args=[command == "resting\n"], daemon=True).start()
        print(json.dumps(state() if command == "state\n" else {}), flush=True)
