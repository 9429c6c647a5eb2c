"""A bot of the election in docs/leaving-redis.md. It knows nothing of the move, and contends until it is killed.

usage: moving_bot.py NAME PORTS TTL_MS incr|OFFSET JOURNAL

It fences with `INCR fence`, or with Tenure's token plus OFFSET. After an error it tries the next port, as a client with Sentinels
finds the next master. Before it leads, and after each renewal, it appends a line of JSON to the journal: its token, and the time in
which it believes to lead, by the clock that all processes of a machine share.
"""

import itertools
import json
import os
import sys
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

NAME, PORTS, TTL_MS, FENCING, JOURNAL = sys.argv[1:]
TTL = int(TTL_MS) / 1000

# Part of the TTL in which the bot may act, counted from the sending of its request.
VALID = 0.99

RENEW = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2])"


def main() -> None:
    journal = os.open(JOURNAL, os.O_WRONLY | os.O_APPEND)
    print("ready", flush=True)
    for port in itertools.cycle(PORTS.split(",")):
        client = redis.Redis(host="127.0.0.1", port=int(port), socket_timeout=5, retry=Retry(NoBackoff(), 0))
        try:
            while True:
                contend(client, journal)
                time.sleep(TTL / 10)
        except redis.RedisError:
            time.sleep(TTL / 10)


def contend(client: redis.Redis, journal: int) -> None:
    """Tries to get the lock, and leads until it is lost."""
    owner = f"{NAME}-{uuid.uuid4()}"
    asked = time.monotonic()
    if not client.set("leader", owner, nx=True, px=int(TTL_MS)):
        return

    token = fencing_token(client, owner)
    since = time.monotonic()
    while token is not None and time.monotonic() < (until := asked + TTL * VALID):
        term = {"owner": owner, "token": token, "since": since, "until": until}
        os.write(journal, f"{json.dumps(term)}\n".encode())
        time.sleep(TTL / 4)

        asked = time.monotonic()
        if not client.eval(RENEW, 1, "leader", owner, TTL_MS):
            return


def fencing_token(client: redis.Redis, owner: str) -> int | None:
    if FENCING == "incr":
        return client.incr("fence")
    token = client.execute_command("LEASE.TOKEN", "leader", owner)
    return None if token is None else token + int(FENCING)


main()
