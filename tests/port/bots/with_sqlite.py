"""A bot with the habits of Freqtrade: it commits a trade to SQLite after the answer to its order, and pings systemd's watchdog.

Each line of standard input names a method of `Bot` with its arguments. The result is printed as JSON.
"""

import json
import os
import random
import select
import signal
import socket
import sqlite3
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))

from rest import MARKET, RESTING, Rest

TURN_S = 0.1
ORDERS = {"entry": MARKET, "resting": RESTING, "exit": {**MARKET, "side": "SELL", "quantity": "0.001"}}

STOP = {**MARKET, "side": "SELL", "type": "STOP_LOSS"}
EXPIRING = {**RESTING, "timeInForce": "IOC"}


class Bot:
    def __init__(self):
        self.port = Rest(*(os.environ[name] for name in ("TENURE_EXCHANGE_URL", "BINANCE_API_KEY", "BINANCE_API_SECRET")))
        self.database = sqlite3.connect("trades.sqlite", timeout=60)
        self.database.executescript(f"""
            pragma journal_mode = {os.environ.get("JOURNAL_MODE", "wal")};
            pragma cache_size = 2;
            create table if not exists trades (order_id integer, note text);
            create table if not exists rows (id integer primary key, generation integer, filler blob);
        """)

    def send(self, kind):
        """Places an order, and keeps no record of it."""
        return self.port.send("POST order", ORDERS[kind]).body

    def trade(self, kind):
        answer = self.send(kind)
        if "orderId" in answer:
            with self.database:
                self.database.execute("insert into trades values (?, ?)", (answer["orderId"], f"trade {answer['orderId']}."))
        return answer

    def send_stop(self, price):
        return self.port.send("POST order", STOP, stopPrice=price).body

    def cancel(self, order_id):
        return self.port.ok("DELETE order", symbol="BTCUSDT", orderId=order_id)

    def time_orders(self, count, after_change=None):
        """Returns the milliseconds that each order takes. They expire at once, and leave nothing."""
        times = []
        for _ in range(int(count)):
            if after_change:
                with self.database:
                    self.database.execute("insert into trades values (0, 'change')")

            began = time.perf_counter()
            self.port.ok("POST order", EXPIRING)
            times.append((time.perf_counter() - began) * 1000)
        return times

    def trades(self):
        return [order_id for (order_id,) in self.database.execute("select order_id from trades order by order_id")]

    def look(self):
        return [order["orderId"] for order in self.port.ok("GET openOrders", symbol="BTCUSDT")]

    def read_book(self, times):
        return [self.port.raw("GET", "/api/v3/depth?symbol=BTCUSDT").status for _ in range(int(times))]

    def resize(self, mebibytes):
        with self.database:
            self.database.execute("delete from rows")
            self.database.executemany("insert into rows values (?, 0, zeroblob(1 << 20))", [(row,) for row in range(int(mebibytes))])
        self.database.execute("vacuum")

    def inspect(self):
        ((verdict,),) = self.database.execute("pragma integrity_check")
        generations = self.database.execute("select generation, count(*) from rows group by generation").fetchall()
        return {"verdict": verdict, "generations": generations}

    def churn(self, rows):
        """Replaces all rows by those of the next generation, forever. A transaction exceeds the cache, so it is on disk before its commit."""
        print("null", flush=True)
        while True:
            with self.database:
                ((generation,),) = self.database.execute("select coalesce(max(generation), 0) + 1 from rows")
                for row in range(int(rows)):
                    self.database.execute("replace into rows values (?, ?, ?)", (row, generation, random.randbytes(random.randrange(6000))))

    def announce(self, state):
        ping(f"\nSTATUS=State: {state}.")

    def initial_state(self):
        return os.environ.get("FREQTRADE__INITIAL_STATE")

    def hang(self):
        print("null", flush=True)
        signal.pause()


def ping(more=""):
    if "NOTIFY_SOCKET" in os.environ:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.sendto(f"WATCHDOG=1{more}".encode(), os.environ["NOTIFY_SOCKET"])


def main():
    bot = Bot()
    ping()
    while True:
        ping()
        if select.select([sys.stdin], [], [], TURN_S)[0]:
            line = sys.stdin.readline()
            if not line:
                return
            method, *arguments = line.split()
            print(json.dumps(getattr(bot, method)(*arguments)), flush=True)


if __name__ == "__main__":
    main()
