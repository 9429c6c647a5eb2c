"""The route of one machine to the simulated exchange, which a test can cut. `lease exec --exchange-url` takes its URL."""

import contextlib
import socket
import threading
import unittest


class Route:
    def __init__(self, test: unittest.TestCase, exchange_port: int) -> None:
        self.exchange = ("127.0.0.1", exchange_port)
        self.is_cut = False
        self.connections: list[socket.socket] = []

        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()
        test.addCleanup(self.close)

    def cut(self) -> None:
        """Breaks the open connections, and every later one."""
        self.is_cut = True
        while self.connections:
            hang_up(self.connections.pop())

    def close(self) -> None:
        self.cut()
        hang_up(self.listener)

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                self.connect(self.listener.accept()[0])

    def connect(self, machine: socket.socket) -> None:
        try:
            if self.is_cut:
                raise ConnectionRefusedError
            exchange = socket.create_connection(self.exchange)
        except OSError:
            return hang_up(machine)

        self.connections += [machine, exchange]
        for ends in ((machine, exchange), (exchange, machine)):
            threading.Thread(target=forward, args=ends, daemon=True).start()


def forward(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    hang_up(target)


def hang_up(connection: socket.socket) -> None:
    with contextlib.suppress(OSError), connection:
        connection.shutdown(socket.SHUT_RDWR)
