"""What the exchanges share: a book of orders, a server, and faults. They take a client id twice, so that a test sees an order that was resent."""

import itertools
import json
import re
import threading
import time
from dataclasses import dataclass, field
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

MARKET_PRICE = Decimal(60000)
FEE_RATE = Decimal("0.001")

# Base64, because Kraken decodes its secret.
KEYS = {"apiKey": "key", "secret": "c2VjcmV0", "password": "phrase"}


def now_ms():
    return time.time_ns() // 1_000_000


class Refusal(Exception):
    """Its argument is the cause: "funds", "late" or "no_order"."""


@dataclass
class Trade:
    id: str
    order: "Order"
    quantity: Decimal
    time_ms: int = field(default_factory=now_ms)

    @property
    def price(self):
        return self.order.price or MARKET_PRICE


@dataclass
class Order:
    id: str
    client_id: str
    symbol: str
    side: str
    quantity: Decimal
    price: Decimal | None
    trigger: Decimal | None
    fields: dict
    is_canceled: bool = False
    trades: list = field(default_factory=list, repr=False)
    time_ms: int = field(default_factory=now_ms)

    @property
    def filled(self):
        return sum((trade.quantity for trade in self.trades), Decimal(0))

    @property
    def state(self):
        return "filled" if self.filled == self.quantity else "canceled" if self.is_canceled else "open"

    @property
    def kind(self):
        return "limit" if self.price else "market"


class Server:
    """A subclass has a method for each route, named after the last parts of its path, and wraps their results."""

    # The name of its class in ccxt, the settings of that class, and the path that places an order.
    name: str
    settings: dict
    order_route: str

    def __init__(self):
        self.orders = []
        self.requests = []
        # Functions that take the place of the next requests to a route. Each gets the ordinary handling, and returns a status and a body.
        self.faults = {}
        self._ids = itertools.count(4001)

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _handler_of(self))
        threading.Thread(target=self._server.serve_forever, args=[0.01], daemon=True).start()

    def close(self):
        self._server.shutdown()
        self._server.server_close()

    def client(self, library):
        """Returns an exchange of `ccxt` or `ccxt.async_support` that knows only this server."""
        client = getattr(library, self.name)(KEYS | {"enableRateLimit": False, "timeout": 60_000, "has": {"fetchCurrencies": False}} | self.settings)

        url = f"http://127.0.0.1:{self._server.server_port}"
        client.urls["api"] = {name: re.sub("^https://[^/]+", url, it) for name, it in client.urls["api"].items()}
        return client

    def place(self, fields, client_id, symbol, side, quantity, price=None, trigger=None, cost=None):
        quantity = Decimal(cost) / MARKET_PRICE if cost else Decimal(quantity)
        if quantity > 100:
            raise Refusal("funds")

        order = Order(str(next(self._ids)), client_id, symbol, side.lower(), quantity, price and Decimal(price), trigger and Decimal(trigger), fields)
        self.orders.append(order)
        if not price and not trigger:
            self.fill(order, quantity)
        return order

    def fill(self, order, quantity):
        order.trades.append(Trade(f"T{next(self._ids)}", order, Decimal(quantity)))

    def order(self, order_id):
        for order in self.orders:
            if order.id == order_id:
                return order
        raise Refusal("no_order")

    def cancel(self, order_id):
        order = self.order(order_id)
        if order.state != "open":
            raise Refusal("no_order")
        order.is_canceled = True
        return order

    def listed(self, *states):
        return [order for order in reversed(self.orders) if order.state in states]

    def trades(self, order_id=None):
        return [trade for order in self.orders if order_id in (None, order.id) for trade in order.trades]

    def answer(self, path, fields, headers):
        route = re.sub(r"\W", "_", re.sub(r"^(/api)?/v?\d/", "", path)).lower()
        self.requests.append(route)

        def handle():
            try:
                self.check_deadline(headers)
                return self.success(getattr(self, route)(fields))
            except Refusal as refusal:
                return self.failure(refusal.args[0])

        faults = self.faults.get(route)
        return faults.pop(0)(handle) if faults else handle()

    def check_deadline(self, headers):
        """Refuses a late request, if the exchange can."""


def _handler_of(server):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            url = urlsplit(self.path)
            body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
            fields = json.loads(body) if body.startswith(("{", "[")) else dict(parse_qsl(body or url.query))

            answer = server.answer(url.path, fields, self.headers)
            if answer is None:
                return

            status, content = answer
            encoded = json.dumps(content, default=lambda number: format(number, "f")).encode()
            self.send_response(status)
            self.send_header("content-length", str(len(encoded)))
            self.end_headers()
            self.wfile.write(encoded)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    return Handler
