"""A minimal client of Binance's API, which shows every answer as it is."""

import gzip
import hashlib
import hmac
import json
import time
from collections import namedtuple
from http.client import HTTPConnection
from urllib.parse import urlencode

from websockets.sync.client import connect

TIMEOUT_S = 90

# An order that rests: the market is at 60,000.
RESTING = {"symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.002", "price": "57000"}
MARKET = {"symbol": "BTCUSDT", "side": "BUY", "type": "MARKET", "quantity": "0.002"}

# A list that rests, in the older form. It sells at 62,000, or at the market below 59,000.
OCO = {"symbol": "BTCUSDT", "side": "SELL", "quantity": "0.002", "price": "62000", "stopPrice": "59000"}

Answer = namedtuple("Answer", "status body headers")


def now_ms():
    return int(time.time() * 1000)


def signed(value: object) -> str:
    """Returns a parameter of the WebSocket API as its signature covers it."""
    return json.dumps(value, sort_keys=True, separators=(",", ":")) if isinstance(value, dict) else str(value)


class Rest:
    def __init__(self, url, api_key, secret):
        self.address, self.api_key, self.secret = url.removeprefix("http://"), api_key, secret

    def sign(self, text):
        return hmac.new(self.secret.encode(), text.encode(), hashlib.sha256).hexdigest()

    def begin(self, request, params):
        """Sends a signed request such as "GET order", and returns its connection."""
        method, path = request.split()
        query = urlencode({"timestamp": now_ms(), **params})
        return self.begin_raw(method, f"{path if path[0] == '/' else '/api/v3/' + path}?{query}&signature={self.sign(query)}")

    def begin_raw(self, method, target, body=None, headers=None):
        connection = HTTPConnection(self.address, timeout=TIMEOUT_S)
        connection.request(method, target, body, {"X-MBX-APIKEY": self.api_key, **(headers or {})})
        return connection

    @staticmethod
    def finish(connection):
        try:
            response = connection.getresponse()
            body = gzip.GzipFile(fileobj=response) if response.headers["Content-Encoding"] else response
            return Answer(response.status, json.load(body), response.headers)
        finally:
            connection.close()

    def raw(self, method, target, body=None, headers=None):
        return self.finish(self.begin_raw(method, target, body, headers))

    def send(self, request, params=None, **more):
        return self.finish(self.begin(request, {**(params or {}), **more}))

    def ok(self, request, params=None, **more):
        answer = self.send(request, params, **more)
        assert answer.status == 200, answer
        return answer.body

    def query(self, order):
        return self.ok("GET order", symbol=order["symbol"], orderId=order["orderId"])

    def open(self, path):
        return connect(f"ws://{self.address}{path}", proxy=None, max_size=None, max_queue=None, legacy=True)


class Socket:
    """A connection to the WebSocket API. Events that arrive before an answer are kept."""

    def __init__(self, test, rest, path="/ws-api/v3"):
        self.rest, self.connection, self.events = rest, rest.open(path), []
        test.addCleanup(self.connection.close)

    def send(self, method, params=None, is_signed=True):
        return self.raw(self.request(method, params, is_signed))

    def request(self, method, params, is_signed=True):
        params = {**(params or {}), "timestamp": now_ms()}
        if is_signed:
            params["apiKey"] = self.rest.api_key
            params["signature"] = self.rest.sign("&".join(f"{name}={signed(value)}" for name, value in sorted(params.items())))
        return json.dumps({"id": 1, "method": method, "params": params})

    def raw(self, text):
        self.connection.send(text)
        return self.answer()

    def answer(self):
        while "event" in (message := json.loads(self.connection.recv(TIMEOUT_S))):
            self.events.append(message["event"])
        return Answer(message["status"], message.get("result", message.get("error")), None)

    def subscribe(self, **params):
        assert self.send("userDataStream.subscribe.signature", params).status == 200
        return self

    def event(self, *kinds):
        """Returns the next event of these kinds. By default it is one of an order or a list."""
        while not (found := [event for event in self.events if event["e"] in (kinds or ("executionReport", "listStatus"))]):
            self.events.append(json.loads(self.connection.recv(TIMEOUT_S))["event"])
        self.events.remove(found[0])
        return found[0]

    def executions(self, count):
        """Returns the next order events, each as its execution type and the status after it. That of a list is its status."""
        return [f"{event['x']} {event['X']}" if "x" in event else event["l"] for event in (self.event() for _ in range(count))]
