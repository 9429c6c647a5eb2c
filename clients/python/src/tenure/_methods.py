"""The methods of `tenure.v1`, and the rule by which each may go to a second node.

A frozen node keeps a request in its socket, and can execute it minutes later, when the request id is forgotten. So a copy may be
left behind only if it is harmless then. A method that is not listed here goes to one node only.
"""

import enum
import functools
import importlib
import os
import time
from typing import Any, NamedTuple

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.message import Message

from tenure.v1 import common_pb2


class Route(enum.Enum):
    """The nodes that get a copy of a request while the first is silent."""

    ANY_NODE = enum.auto()
    # Only a node that has just confirmed a quorum. Without a quorum, no further copies are left in frozen nodes.
    NODE_WITH_QUORUM = enum.auto()
    # None. The only copy goes to a node that has just answered.
    ONE_NODE = enum.auto()


class Method(NamedTuple):
    path: str
    request_type: type[Message]
    response_type: type[Message]
    has_request_id: bool
    is_streaming: bool


def _of(service: str, names: str) -> set[str]:
    return {f"{service}Service.{name}" for name in names.split()}


_LOCAL_READS = (
    _of("Cluster", "Status Diagnose Availability UpgradeStatus ListSilences")
    | _of("Access", "WhoAmI DryRun")
    | _of("Venue", "Symbols")
    | _of("Lease", "StandBy ReportHolder")
)
_LINEARIZABLE_READS = (
    _of("Lease", "Get List ReadState ListElections ListGrants")
    | _of("Order", "Get List Check")
    | _of("Account", "Positions Balances Report Overview Series Journal Statement")
    | _of("Config", "Show Switches Audits PlanFlatten")
    | _of("Cluster", "Members History")
    | _of("Access", "ListUsers ListTokens")
)
_LEASE_WRITES = _of("Lease", "Acquire Renew Release")
_ORDER_WRITES = _of("Order", "Submit SubmitBatch SubmitOco Authorize AuthorizeOco Replace Cancel Report")


@functools.cache
def method(name: str) -> Method:
    """Returns the method with a name such as `OrderService.Submit`."""
    service, _, short_name = name.partition(".")
    try:
        importlib.import_module(f"tenure.v1.{service.removesuffix('Service').lower()}_pb2")
        descriptor = descriptor_pool.Default().FindServiceByName(f"tenure.v1.{service}").methods_by_name[short_name]
    except (ModuleNotFoundError, KeyError):
        raise ValueError(f"tenure.v1 has no method {name!r}; write it as 'ClusterService.Members'") from None

    return Method(
        path=f"/tenure.v1.{service}/{short_name}",
        request_type=message_factory.GetMessageClass(descriptor.input_type),
        response_type=message_factory.GetMessageClass(descriptor.output_type),
        has_request_id="request_id" in descriptor.input_type.fields_by_name,
        is_streaming=descriptor.client_streaming or descriptor.server_streaming,
    )


def route(name: str, request: Any) -> Route:
    if name in _ORDER_WRITES or name in _LINEARIZABLE_READS:
        return Route.NODE_WITH_QUORUM
    if name in _LEASE_WRITES or is_read(name, request) or _stops_trading(name, request):
        return Route.ANY_NODE
    return Route.ONE_NODE


def is_read(name: str, request: Any) -> bool:
    return name in _LOCAL_READS or name in _LINEARIZABLE_READS or (name == "ConfigService.Apply" and request.dry_run)


def request_id() -> bytes:
    """Returns a new UUIDv7."""
    uuid = bytearray((time.time_ns() // 1_000_000).to_bytes(6, "big") + os.urandom(10))
    uuid[6] = 0x70 | uuid[6] & 0x0F
    uuid[8] = 0x80 | uuid[8] & 0x3F
    return bytes(uuid)


def _stops_trading(name: str, request: Any) -> bool:
    match name:
        case "ConfigService.SetKillSwitch":
            # A late copy with `flatten` would close new positions.
            return bool(request.engaged and not request.flatten)
        case "ConfigService.Stop":
            return not request.flatten
        case "ConfigService.SetBreaker":
            return bool(request.forced_open)
        case "ConfigService.SetMode":
            # A late copy of any other mode could loosen a halt.
            return bool(request.mode == common_pb2.TRADING_MODE_HALTED)
        case _:
            return False
