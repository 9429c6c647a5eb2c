"""A faulty bot for experiments: it waits for the lease once, then trades whatever its renewals answer, without authorisation."""

import hashlib
import hmac
import os
import time
import urllib.request

import redis

NAME = f"careless-{os.getpid()}-{time.time_ns()}"
SENTINELS = [(host, int(port)) for host, port in (address.split(":") for address in os.environ["TENURE_SENTINELS"].split(","))]
LEADER = redis.Sentinel(SENTINELS, socket_timeout=1).master_for("mymaster")


def lease(command: str, *arguments: str) -> object:
    try:
        return LEADER.execute_command(f"LEASE.{command}", "desk", NAME, *arguments)
    except redis.RedisError:
        return None


def trade(side: str) -> None:
    query = f"symbol=BTCUSDT&side={side}&type=MARKET&quantity=0.001&timestamp={time.time_ns() // 1_000_000}"
    signature = hmac.new(os.environ["TENURE_EXCHANGE_SECRET"].encode(), query.encode(), hashlib.sha256).hexdigest()
    url = f"{os.environ['TENURE_EXCHANGE_URL']}/api/v3/order?{query}&signature={signature}"
    try:
        urllib.request.urlopen(urllib.request.Request(url, b"", {"x-mbx-apikey": os.environ["TENURE_EXCHANGE_API_KEY"]})).close()
    except OSError as error:
        print(error)


while not lease("TOKEN"):
    lease("ACQUIRE", "PX", "5000")
    time.sleep(0.3)
while True:
    for side in ("BUY", "SELL"):
        lease("RENEW", "PX", "5000")
        trade(side)
        time.sleep(0.5)
