"""Hooks of schemathesis for `cargo xtask openapi`. They add valid requests and the event streams, and keep the cluster in service."""

import atexit
import collections
import functools
import itertools
import json
import os
import socket
import time

import jsonschema_rs
import requests
import schemathesis

# Otherwise loading the document below would load these hooks again.
del os.environ["SCHEMATHESIS_HOOKS"]

ORIGIN = os.environ["TENURE_ORIGIN"]
DOCUMENT = requests.get(f"{ORIGIN}/api/v1/openapi.json", timeout=30).json()
SCHEMA = schemathesis.openapi.from_dict(DOCUMENT)
keys = itertools.count()
never_succeeded = {f"{verb.upper()} {path}" for path, item in DOCUMENT["paths"].items() for verb in item}
atexit.register(lambda: print("Routes that only refused:", ", ".join(sorted(never_succeeded))))

# A node connects to the addresses of its members, so they must never be random. This port is reserved and refuses connections.
reserved = socket.socket()
reserved.bind(("127.0.0.1", 0))
MEMBER_ADDRESS = f"127.0.0.1:{reserved.getsockname()[1]}"


def call(verb, route, name="", /, **body):
    """Sends a valid request, with `name` as the parameter in its path, and compares the answer with the document."""
    path = f"/api/v1/{route}"
    url = ORIGIN + path.format_map(collections.defaultdict(lambda: name))
    answer = requests.request(verb, url, json=None if verb == "GET" else body, timeout=30)
    assert answer.ok, f"{verb} {url}: {answer.text}"
    SCHEMA[path][verb].validate_response(answer)
    never_succeeded.discard(f"{verb} {path}")
    return answer.json()


get, post = functools.partial(call, "GET"), functools.partial(call, "POST")


def order(**fields):
    key = f"{time.time_ns() // 10**6}-{next(keys)}"
    return dict(key=key, account="main", strategy="manual", algorithm="quoter", trader="ann", symbol="BTCUSDT", side="BUY",
                type="MARKET", quantity="0.001", lease="manual", token=TOKEN) | fields


def acknowledged(placed):
    """Waits until the exchange has the order, and returns its id."""
    deadline = time.monotonic() + 30
    while get("orders/{id}", placed["order_id"])["status"] not in ("OPEN", "FILLED"):
        assert time.monotonic() < deadline, f"the exchange has not acknowledged {placed}"
        time.sleep(0.05)
    return placed["order_id"]


def check_trading():
    resting = post("orders", **order(type="LIMIT", price="57000"))
    replaced = post("orders/{id}/replace", acknowledged(resting), **order(type="LIMIT", price="57100"))
    post("orders/{id}/cancel", acknowledged(replaced["order"]), lease="manual", token=TOKEN)
    post("orders/batch", orders=[order(type="LIMIT", price="57200"), order(type="LIMIT", price="90000")])
    token = post("leases/{name}/acquire", "desk", holder="bot", ttl_ms=60_000)["token"]
    direct = post("orders/authorize", **order(account="sim", strategy="mm", lease="desk", token=token))
    post("orders/report", reports=[dict(order_id=direct["order_id"], unknown="TIMEOUT")])
    for verb in ("renew", "release"):
        post("leases/{name}/" + verb, "desk", holder="bot", token=token)


def check_administration():
    call("PUT", "config", configuration=get("config")["configuration"], dry_run=True)
    post("upgrade/finish", reason="test")
    for cancel in (False, True):
        post("kill-switches/{scope}/engage", "trader:nobody", cancel=cancel)
        get("kill-switches")
    for freeze in (False, True):
        post("trading/{scope}/stop", "account:sim", freeze=freeze)
    post("trading/{scope}/resume", "account:sim", reason="test")
    post("modes/{scope}/set", "account:sim", mode="reduce-only")
    post("breakers/{venue}/trip", "sim")
    for route in ("modes", "breakers", "node", "openapi.json"):
        get(route)
    post("kill-switches/{scope}/release", "trader:nobody", reason="test")
    post("breakers/{venue}/reset", "sim", reason="test")
    post("users", name="ann", role="viewer")
    token = post("tokens", user="ann", hash="0" * 64)
    get("tokens")
    post("tokens/{id}/revoke", token["id"])
    post("users/{name}/remove", "ann")
    post("members/{id}/promote", 1)
    post("members/{id}/update", 1, name="first")
    post("members/{id}/remove", post("members", peer=MEMBER_ADDRESS, api=MEMBER_ADDRESS)["node"])


def check_streams():
    for path, item in DOCUMENT["paths"].items():
        if events := item.get("get", {}).get("responses", {}).get("200", {}).get("x-events"):
            query = {"after": ORDER_ID - 1} if "orders" in path else {}
            with requests.get(ORIGIN + path.format(name="manual"), query, stream=True, timeout=30) as stream:
                # Comment lines keep an idle stream open, so the timeout alone would never end it.
                lines = (line.decode().partition(": ") for line in itertools.islice(stream.iter_lines(), 6))
                name, data = itertools.islice((value for field, _, value in lines if field in ("event", "data")), 2)
            assert name != "error", data
            jsonschema_rs.validate({**events[name], "components": DOCUMENT["components"]}, json.loads(data))
            never_succeeded.discard(f"GET {path}")


# Generated requests seldom have a valid token, id or price. These reach the answers that they miss, and fill the lists.
TOKEN = post("leases/{name}/acquire", "manual", holder="schemathesis", ttl_ms=86_400_000)["token"]
ORDER_ID = acknowledged(post("orders", **order()))
check_trading()
check_administration()
check_streams()


def pin_addresses(value):
    if isinstance(value, dict):
        value.update({key: MEMBER_ADDRESS for key in ("peer", "api", "redis", "sentinel", "http")
                      if isinstance(value.get(key), str) and value[key]})
        value = list(value.values())
    for part in value if isinstance(value, list) else []:
        pin_addresses(part)


@schemathesis.hook
def before_call(context, case, kwargs):
    pin_addresses(case.body)
    # The examples of the document cannot know the token of the lease or the id of an order.
    if isinstance(case.body, dict) and case.body.get("lease") == "manual" and type(case.body.get("token")) is int:
        case.body["token"] = TOKEN
    if case.path.startswith("/api/v1/orders/") and case.path_parameters.get("id") == "1819":
        case.path_parameters["id"] = str(ORDER_ID)


@schemathesis.hook
def after_call(context, case, response):
    if response.status_code == 200:
        never_succeeded.discard(f"{case.method} {case.path}")
        # Takes back each change after which 503 would be a correct answer.
        if case.method == "POST" and case.path.startswith("/api/v1/members"):
            changed = response.json()
            if undo := {"draining": "undrain", "added": "remove"}.get(changed["done"]):
                post("members/{id}/" + undo, changed["node"])
