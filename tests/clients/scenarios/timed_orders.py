"""Sends orders on a schedule, with one thread for each bot, and prints their times.

    timed_orders.py BOTS tenure STRATEGY ACCOUNT           through the blocking client
    timed_orders.py BOTS etcd ETCD EXCHANGE API_KEY SECRET  after a write to etcd, directly to the simulated exchange

The first line of output is `ready`. Each line of input is a schedule in JSON: `bots` has the orders of each bot, as
`[DUE, SIDE, SYMBOL, QUANTITY, PRICE]`, and no order is sent after `deadline`. The answer is one line with `[CALL, FILL]` for each
order that each bot has sent. All times are nanoseconds since 1970.
"""

import hmac
import json
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPConnection

import grpc
import tenure

# Sends an order of a side, a symbol, a quantity and a price. Returns its status once it is closed.
Send = Callable[[str, str, str, str], str]
Trade = tuple[int, str, str, str, str]

# As many bytes as the Rust bots write to etcd.
INTENT = b"v" * 64


def through_tenure(bots: int, name: str, account: str) -> None:
    # The benchmark kills this program, so the lease of an earlier run can still be held.
    with tenure.Client() as desk, desk.lease(name, ttl=60, holder=name, take_over=True) as lease:
        strategy = lease.strategy(name, account=account, trader=name, algorithm=name)

        def send(side: str, symbol: str, quantity: str, price: str) -> str:
            place = strategy.buy if side == "BUY" else strategy.sell
            return place(symbol, quantity, price=price, time_in_force="IOC").wait().status

        serve([send] * bots)


def with_etcd(bots: int, etcd: str, exchange: str, api_key: str, secret: str) -> None:
    put = grpc.insecure_channel(etcd, [("grpc.enable_http_proxy", 0)]).unary_unary("/etcdserverpb.KV/Put")

    def connect(bot: int) -> Send:
        # A PutRequest: field 1 is the key, and field 2 the value.
        key = b"python-%d" % bot
        request = b"\x0a%c%b\x12%c%b" % (len(key), key, len(INTENT), INTENT)
        connection = HTTPConnection(exchange)
        connection.connect()

        def send(side: str, symbol: str, quantity: str, price: str) -> str:
            put(request)

            now_ms = time.time_ns() // 1_000_000
            query = f"symbol={symbol}&side={side}&type=LIMIT&timeInForce=IOC&quantity={quantity}&price={price}&timestamp={now_ms}"
            signature = hmac.digest(secret.encode(), query.encode(), "sha256").hex()
            connection.request("POST", f"/api/v3/order?{query}&signature={signature}", headers={"x-mbx-apikey": api_key})
            answer = json.load(connection.getresponse())
            return answer.get("status") or str(answer)

        return send

    serve([connect(bot) for bot in range(bots)])


def serve(senders: list[Send]) -> None:
    with ThreadPoolExecutor(len(senders)) as threads:
        print("ready")
        for line in sys.stdin:
            schedule = json.loads(line)
            times = threads.map(partial(follow, schedule["deadline"]), senders, schedule["bots"])
            print(json.dumps(list(times)))


def follow(deadline: int, send: Send, trades: list[Trade]) -> list[tuple[int, int]]:
    """Sends each order when it is due, or when the one before is filled. Returns the times of their calls and fills."""
    times = []
    for due, side, symbol, quantity, price in trades:
        while (began := time.time_ns()) < due:
            time.sleep((due - began) / 1e9)
        if began > deadline:
            break

        status = send(side, symbol, quantity, price)
        times.append((began, time.time_ns()))
        assert status == "FILLED", status
    return times


BOTS, ROUTE, *ARGUMENTS = sys.argv[1:]
if ROUTE == "tenure":
    through_tenure(int(BOTS), *ARGUMENTS)
else:
    with_etcd(int(BOTS), *ARGUMENTS)
