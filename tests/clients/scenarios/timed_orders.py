"""Trades through the blocking client, one order for each line of input: `timed_orders.py STRATEGY ACCOUNT`.

A line is `SIDE SYMBOL QUANTITY PRICE`. For each it prints the times of the call and of the fill, in nanoseconds since 1970.
"""

import json
import sys
import time

import tenure

NAME, ACCOUNT = sys.argv[1:]

with tenure.Client() as desk, desk.lease(NAME, ttl=60) as lease:
    strategy = lease.strategy(NAME, account=ACCOUNT, trader=NAME, algorithm=NAME)

    for line in sys.stdin:
        side, symbol, quantity, price = line.split()
        send = strategy.buy if side == "BUY" else strategy.sell

        began = time.time_ns()
        order = send(symbol, quantity, price=price, time_in_force="IOC").wait()
        learnt_fill = time.time_ns()

        assert order.status == "FILLED", order
        print(json.dumps([began, learnt_fill]))
