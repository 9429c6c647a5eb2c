"""Clients on the Redis, gRPC and HTTP ports of a node that send the largest legal requests, and read slowly or not at all.

`flood.py NODE CLIENTS KEYS` runs until it is ended. It has CLIENTS on each port, and reads the keys `key:0` up to KEYS and the lease `archive`.
"""

import asyncio
import contextlib
import itertools
import json
import resource
import socket
import sys
from collections.abc import Iterable

from test_memory import VALUE_BYTES, port_of

VALUE = b"v" * VALUE_BYTES
MESSAGE_BYTES_MAX = 1 << 20

# A slow client reads this much a second.
SLOW_BYTES = 4096

# Packets of Ethernet's size. With those of loopback the kernel would take megabytes of each reply from the node.
SEGMENT_BYTES = 1460

DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS, ACK = 1, 4, 1
FRAME_BYTES_MAX = 16384


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


def redis_requests(key_count: int) -> list[bytes]:
    keys = [b"key:%d" % (number % key_count) for number in range(1024)]
    largest_write = command(b"MSET", *(word for key in keys[:255] for word in (key, VALUE)))
    return [
        command(b"MGET", *keys),
        command(b"MGET", *keys[:16]),
        command(b"GET", keys[0]) * 1024,
        largest_write,
        largest_write[:-1],
        command(b"MULTI") + command(b"MGET", *keys) + command(b"EXEC"),
        command(b"SUBSCRIBE", *(b"%01024d" % number for number in range(4096))),
        command(b"EVAL", b"return string.rep('x', 4000000)", b"0"),
        command(b"KEYS", b"*") * 100,
    ]


def field(number: int, value: bytes) -> bytes:
    """Encodes a field of protobuf that has a length."""
    length, rest = b"", len(value)
    while rest >= 128:
        length, rest = length + bytes([128 | rest & 127]), rest >> 7
    return bytes([number << 3 | 2]) + length + bytes([rest]) + value


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def calls(method: str, messages: Iterable[bytes], announced: int | None = None) -> bytes:
    """Returns the bytes of an HTTP/2 connection with one call for each message. A call with an announced length stays incomplete."""
    headers = {":method": "POST", ":scheme": "http", ":path": f"/tenure.v1.LeaseService/{method}", "content-type": "application/grpc"}
    block = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in headers.items())

    frames = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", frame(SETTINGS, 0, 0), frame(SETTINGS, ACK, 0)]
    for stream, message in zip(itertools.count(1, 2), messages):
        body = b"\0" + (announced or len(message)).to_bytes(4) + message
        frames.append(frame(HEADERS, END_HEADERS, stream, block))
        frames += [frame(DATA, 0, stream, body[start : start + FRAME_BYTES_MAX]) for start in range(0, len(body), FRAME_BYTES_MAX)]
        if not announced:
            frames.append(frame(DATA, END_STREAM, stream))
    return b"".join(frames)


def grpc_requests() -> list[bytes]:
    lease, wrong_token = field(1, b"archive"), b"\x10\x01"
    entries = b"".join(field(3, field(1, b"%d" % number) + field(2, VALUE[:-16])) for number in range(4))
    return [
        calls("ReadState", [lease] * 16),
        calls("List", [b""] * 16),
        calls("WriteState", [lease + wrong_token + entries] * 3),
        calls("Watch", [field(1, b"key:0")] * 1024),
        calls("Get", [b""] * 1024, announced=MESSAGE_BYTES_MAX),
        calls("Acquire", [field(1, b"archive") + field(2, VALUE) + b"\x18\xe8\x07"] * 15),
    ]


def http_requests() -> list[bytes]:
    def request(line: str, body: bytes = b"") -> bytes:
        return f"{line} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body

    values = {str(number): "v" * (VALUE_BYTES - 16) for number in range(4)}
    largest_write = request("POST /api/v1/leases/archive/state", json.dumps({"token": 1, "values": values}).encode().ljust(512 * 1024))
    return [request("GET /api/v1/leases/archive/state"), request("GET /api/v1/leases"), largest_write, largest_write[:-1]]


async def client(port: int, request: bytes, reads: bool) -> None:
    """Sends the request, and again on a new connection whenever the node has closed the last."""
    loop = asyncio.get_running_loop()
    while True:
        with socket.socket() as link, contextlib.suppress(OSError):
            link.setblocking(False)
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SLOW_BYTES)
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
            await loop.sock_connect(link, ("127.0.0.1", port))
            await loop.sock_sendall(link, request)

            while not reads or await loop.sock_recv(link, SLOW_BYTES):
                await asyncio.sleep(1)
        await asyncio.sleep(5)


async def flood(node: int, count: int, key_count: int) -> None:
    clients = []
    for listener, requests in (("redis", redis_requests(key_count)), ("api", grpc_requests()), ("http", http_requests())):
        habits = itertools.cycle(itertools.product(requests, (False, True)))
        clients += [client(port_of(node, listener), *next(habits)) for _ in range(count)]
    await asyncio.gather(*clients)


if __name__ == "__main__":
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    asyncio.run(flood(*map(int, sys.argv[1:])))
