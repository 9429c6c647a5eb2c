"""The state of a lease: JSON values that outlive its grants. Only the present token writes them."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from tenure._arguments import require_text, require_type
from tenure._plan import Plan
from tenure._session import Session
from tenure.v1 import common_pb2, lease_pb2

# Sends a request under the lease, and returns its response.
CallUnderLease = Callable[[str, Any], Plan[Any]]


class BaseState:
    def __init__(self, session: Session, lease: str, token: int, call_under_lease: CallUnderLease) -> None:
        self._session = session
        self._lease = lease
        self._token = token
        self._call_under_lease = call_under_lease

    def __repr__(self) -> str:
        return f"<State of lease {self._lease}>"

    def _get(self, key: str, default: Any = None) -> Plan[Any]:
        """Returns the value of a key, or `default`. A value that is no JSON, as the command line can set it, is returned as text."""
        require_text("key", key)

        # A key sorts before all others that begin with it.
        request = lease_pb2.ReadStateRequest(name=self._lease, prefix=key, limit=1)
        page: lease_pb2.ReadStateResponse = yield from self._session.call("LeaseService.ReadState", request)
        return next((_decoded(stored.value) for stored in page.values if stored.key == key), default)

    def _all(self) -> Plan[dict[str, Any]]:
        """Returns all values by key."""
        values: dict[str, Any] = {}
        request = lease_pb2.ReadStateRequest(name=self._lease)
        while True:
            page: lease_pb2.ReadStateResponse = yield from self._session.call("LeaseService.ReadState", request)
            values.update((stored.key, _decoded(stored.value)) for stored in page.values)
            if not page.next_after:
                return values
            request.after = page.next_after

    def _set(self, key: str, value: Any) -> Plan[None]:
        """Sets one value, of at most 64 KiB as JSON. Raises `LeaseLost` once another grant may have begun."""
        return self._write(entries({key: value}))

    def _update(self, values: Mapping[str, Any]) -> Plan[None]:
        """Sets several values, all or none."""
        return self._write(entries(values))

    def _delete(self, key: str) -> Plan[None]:
        """Deletes a value, if there is one."""
        require_text("key", key)
        return self._write([common_pb2.StateEntry(key=key)])

    def _write(self, change: list[common_pb2.StateEntry]) -> Plan[None]:
        yield from self._call_under_lease("LeaseService.WriteState", lease_pb2.WriteStateRequest(name=self._lease, token=self._token, entries=change))


def entries(values: Mapping[str, Any]) -> list[common_pb2.StateEntry]:
    """Returns the entries that set these values."""
    require_type("state", values, Mapping, "a dict")
    change = []
    for key, value in values.items():
        require_text("a key of the state", key)
        try:
            encoded = json.dumps(value, separators=(",", ":"), allow_nan=False)
        except TypeError as error:
            raise TypeError(f"the value of {key!r} must be JSON: {error}; pass a Decimal as str") from None
        change.append(common_pb2.StateEntry(key=key, value=encoded.encode()))
    return change


def _decoded(value: bytes) -> Any:
    try:
        return json.loads(value)
    except ValueError:
        return value.decode(errors="surrogateescape")
