"""Times orders through the blocking client and through bare stubs: `order_time.py ROUNDS ORDERS`.

Both send to the first node of TENURE_ENDPOINTS. They take turns order by order, and the one that begins alternates. Prints a JSON
array with the median milliseconds of each round: `[[client, stubs], …]`.
"""

import json
import os
import statistics
import sys
import time

import grpc
import tenure
from tenure.v1 import order_pb2, order_pb2_grpc

ROUNDS, ORDERS = map(int, sys.argv[1:])
NAME = "blocking"

# An order that expires at once. The market is at 60,000.
SYMBOL, QUANTITY, PRICE = "BTCUSDT", "0.001", "57000"


def through_client():
    strategy.buy(SYMBOL, QUANTITY, price=PRICE, time_in_force="IOC")


def through_stubs():
    order = order_pb2.NewOrder(
        key=f"{time.time_ns() // 1_000_000}-{os.urandom(8).hex()}",
        account="main",
        strategy=NAME,
        algorithm=NAME,
        trader=NAME,
        lease=NAME,
        token=token,
        symbol=SYMBOL,
        side=order_pb2.SIDE_BUY,
        type=order_pb2.ORDER_TYPE_LIMIT,
        time_in_force=order_pb2.TIME_IN_FORCE_IOC,
        quantity=QUANTITY,
        price=PRICE,
    )
    stub.Submit(order_pb2.SubmitRequest(order=order, request_id=os.urandom(16)), timeout=12)


def measure_round():
    times = {through_client: [], through_stubs: []}
    turns = list(times)
    for _ in range(ORDERS):
        for send in turns:
            began = time.perf_counter()
            send()
            times[send].append((time.perf_counter() - began) * 1e3)
        turns.reverse()
    return [statistics.median(each) for each in times.values()]


with tenure.Client() as desk, desk.lease(NAME, ttl=60) as lease:
    strategy = lease.strategy(NAME, account="main", trader=NAME, algorithm=NAME)
    token = lease.token
    stub = order_pb2_grpc.OrderServiceStub(grpc.insecure_channel(os.environ["TENURE_ENDPOINTS"].split(",")[0]))

    # The first round makes the connections.
    measure_round()
    print(json.dumps([measure_round() for _ in range(ROUNDS)]))
