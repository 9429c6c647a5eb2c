"""A bot that trades under a lease at the simulated exchange of `tenure dev`. docs/ccxt.md explains it.

    python docs/bot.py 7000        # 7000 is the base port of `tenure dev`
"""

import hashlib, hmac, http.client, json, os, random, sys, time, urllib.parse
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

BASE_PORT = int(sys.argv[1])
NODES = [BASE_PORT + 180, BASE_PORT + 280, BASE_PORT + 380]  # HTTP; any node answers any request
SENTINELS = [("127.0.0.1", BASE_PORT + port) for port in (169, 269, 369)]
EXCHANGE, EXCHANGE_CONTROL = BASE_PORT + 900, BASE_PORT + 901

LEASE, LEASE_MS = "desk", 5000
NAME = f"bot-{os.getpid()}-{time.time_ns()}"  # unique: two bots with one name would share the lease


def main():
    _, keys = request(EXCHANGE_CONTROL, "GET", "/identity")  # a real bot reads its API key from a file
    token = take_lease()
    print(f"{NAME} trades under token {token}")
    while True:
        renew_lease()
        order = authorize(decide(token))
        outcome = send(order, keys)
        print(order["client_order_id"], report(order, outcome))


def stop(why):
    sys.exit(f"{NAME} stops: {why}")


# No retries inside redis-py: it would stay at a silent node until the lease is lost.
ONCE = {"socket_timeout": 1, "socket_connect_timeout": 1, "retry": Retry(NoBackoff(), 0)}
leader = redis.Sentinel(SENTINELS, sentinel_kwargs=ONCE, **ONCE).master_for("mymaster")


def lease(command, *arguments):
    """Runs a LEASE command. Repeats it until a node answers."""
    while True:
        try:
            return leader.execute_command(f"LEASE.{command}", LEASE, NAME, *arguments)
        except (redis.ConnectionError, redis.TimeoutError) as error:
            print(f"{NAME} waits: {error}")
            time.sleep(0.3)


def take_lease():
    """Waits for the lease. Returns its fencing token."""
    while True:
        lease("ACQUIRE", "PX", LEASE_MS)
        token = lease("TOKEN")  # None while another bot holds the lease
        if token:
            return token
        time.sleep(0.5)


def renew_lease():
    renewed, *_ = lease("RENEW", "PX", LEASE_MS)
    if not renewed:
        stop("the lease is lost")


def decide(token):
    """The strategy: two orders a second, buy or sell at random."""
    time.sleep(0.5)
    return {
        "key": f"{time.time_ns() // 1_000_000}-{NAME}",  # the idempotency key: never used for another order
        "account": "sim", "strategy": "mm", "lease": LEASE, "token": token, "algorithm": "random", "trader": "ann",
        "symbol": "BTCUSDT", "side": random.choice(["BUY", "SELL"]), "type": "MARKET", "quantity": "0.001",
    }


def request(port, method, path, body=None, headers={}, timeout=1):
    """Returns the HTTP status and the JSON of the answer. No answer counts as 504: the outcome is unknown."""
    try:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
        connection.request(method, path, body, headers)
        answer = connection.getresponse()
        return answer.status, json.load(answer)
    except (OSError, ValueError, http.client.HTTPException) as error:
        return 504, {"reason": "OUTCOME_UNKNOWN", "message": f"no answer: {error!r}"}


def ask_tenure(action, body):
    """Asks one node after the other until one decides. The next request begins at that node."""
    for _ in range(len(NODES)):
        path, headers = f"/api/v1/orders/{action}", {"content-type": "application/json"}
        status, answer = request(NODES[0], "POST", path, json.dumps(body), headers)
        if status < 500:
            break
        NODES.append(NODES.pop(0))
    return status, answer


TEMPORARY = {"KILLED", "MODE", "BREAKER_OPEN", "UNRECONCILED", "NODES_DIFFER"}


def authorize(order):
    """Repeats the request, with the same key, until the order is authorised. Stops the bot if waiting cannot help."""
    while True:
        status, answer = ask_tenure("authorize", order)
        if status == 200:
            return answer
        why = f"{answer['reason']}: {answer['message']}"
        if status < 500 and status != 429 and answer["reason"] not in TEMPORARY:
            stop(why)
        print(f"{NAME} waits: {why}")
        time.sleep(min(answer.get("retry_after_ms", 1000), 1000) / 1000)
        renew_lease()


def send(order, keys):
    """Signs an authorised order and sends it, once. Returns the outcome in the form of a report."""
    parameters = {name: order[name] for name in ("symbol", "side", "type", "quantity")}
    parameters["newClientOrderId"] = order["client_order_id"]
    parameters["timestamp"], parameters["recvWindow"] = order["timestamp_ms"], order["window_ms"]
    query = urllib.parse.urlencode(parameters)
    signature = hmac.new(keys["secret"].encode(), query.encode(), hashlib.sha256).hexdigest()
    path, headers = f"/api/v3/order?{query}&signature={signature}", {"x-mbx-apikey": keys["api_key"]}
    status, answer = request(EXCHANGE, "POST", path, headers=headers, timeout=4)
    if status >= 500:
        return {"unknown": "TIMEOUT"}
    if status != 200:
        return {"ended": "REJECTED", "code": answer["code"], "reason": answer["msg"]}
    fills = [{"trade_id": it["tradeId"], "quantity": it["qty"], "price": it["price"]} for it in answer["fills"]]
    return {"ended": answer["status"], "cumulative_quantity": answer["executedQty"],
            "venue_order_id": answer["orderId"], "fills": fills}


def report(order, outcome):
    """Repeats the report until a node has recorded it. Returns the order's new status."""
    while True:
        status, answer = ask_tenure("report", {"reports": [{"order_id": order["order_id"], **outcome}]})
        if status == 200:
            return answer[0]["order"]["status"]
        if status < 500 and status != 429:
            stop(f"{answer['reason']}: {answer['message']}")
        time.sleep(0.3)


try:
    main()
except KeyboardInterrupt:
    stop("interrupted")
