"""Stands in for the internet on the operator's machine: the TLS port of the exchange, and a receiver of notifications."""

import asyncio
import contextlib
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ADDRESS = "10.0.0.100"
EXCHANGE = ("127.0.0.1", 7900)
RECEIVED = "/srv/outside/received"


class Receiver(BaseHTTPRequestHandler):
    """Appends the body of each request to a file, and answers as Slack does."""

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        with open(RECEIVED, "ab") as received:
            received.write(body + b"\n")

        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"ok")

    def log_message(self, *_: object) -> None:
        """Keeps the URL out of the journal, which the test searches for it."""


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def connect_to_exchange(from_node: asyncio.StreamReader, to_node: asyncio.StreamWriter) -> None:
    from_exchange, to_exchange = await asyncio.open_connection(*EXCHANGE)
    await asyncio.gather(forward(from_node, to_exchange), forward(from_exchange, to_node))


async def serve_exchange() -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("exchange.crt", "exchange.key")
    server = await asyncio.start_server(connect_to_exchange, ADDRESS, 443, ssl=tls)
    await server.serve_forever()


threading.Thread(target=ThreadingHTTPServer((ADDRESS, 8000), Receiver).serve_forever, daemon=True).start()
asyncio.run(serve_exchange())
