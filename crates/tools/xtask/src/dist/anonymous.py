"""Calls a node's HTTP and Redis ports without a login, and prints each request that it serves.

Arguments: the node's host, and the file of its CA.
"""

import http.client
import json
import re
import socket
import ssl
import sys

HOST = sys.argv[1]
TLS = ssl.create_default_context(cafile=sys.argv[2])

# A client learns from these how to log in.
PUBLIC_PATHS = ["/api/v1/access", "/api/v1/openapi.json"]

REDIS_COMMANDS = ["SET desk bot", "GET desk", "KEYS *", "EVAL return(1) 0", "SUBSCRIBE desk", "CONFIG GET *", "FLUSHALL"]


def call(method: str, path: str) -> tuple[int, bytes]:
    connection = http.client.HTTPSConnection(HOST, 7180, context=TLS, timeout=10)
    connection.request(method, path, None if method == "GET" else "{}", {"Content-Type": "application/json"})
    response = connection.getresponse()
    is_stream = response.headers.get_content_type() == "text/event-stream"
    return response.status, b"" if is_stream else response.read()


def try_http() -> None:
    paths = json.loads(call("GET", "/api/v1/openapi.json")[1])["paths"]
    if "/api/v1/orders" not in paths:
        sys.exit("the OpenAPI document lists no orders")

    for path, methods in (paths | {"/metrics": ["get"], "/readyz": ["get"], "/status": ["get"]}).items():
        for method in methods:
            status, _ = call(method.upper(), re.sub(r"\{.*?\}", "1", path))
            if status != 401 and path not in PUBLIC_PATHS:
                print(method.upper(), path, status)


def try_redis(port: int, commands: list[str]) -> None:
    for command in commands:
        with TLS.wrap_socket(socket.create_connection((HOST, port), timeout=10), server_hostname=HOST) as connection:
            connection.sendall(command.encode() + b"\r\n")
            reply = connection.recv(1024)
        if not reply.startswith(b"-NOAUTH"):
            print(command, reply)


try_http()
try_redis(6379, REDIS_COMMANDS)
try_redis(26379, ["SENTINEL masters", "SENTINEL failover mymaster"])
