"""Endpoints, access token and certificates of a client: from its arguments, or else from the `TENURE_*` variables.

They are checked when the client is made. A token or a private key never appears in an error.
"""

import os
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import grpc

from tenure._arguments import require_type

UNIX = "unix:"

_DEV_ENDPOINTS = "127.0.0.1:7101,127.0.0.1:7201,127.0.0.1:7301"
_ENDPOINT = re.compile(r"unix:.+|(\[[0-9A-Fa-f:.]+\]|[\w.-]+):(?P<port>\d{1,5})")
_PORT_MAX = 65535

# Some editors begin a file with it.
_BYTE_ORDER_MARK = "\ufeff"


@dataclass(frozen=True)
class Tls:
    """The paths of PEM files: the CA that has signed the nodes' certificates, and optionally the client's certificate and key."""

    authority: str | os.PathLike[str]
    certificate: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None


def endpoints(given: str | Iterable[str] | None) -> list[str]:
    """Returns the addresses of the nodes, each once."""
    if given is None:
        given = os.environ.get("TENURE_ENDPOINTS") or _DEV_ENDPOINTS
    if isinstance(given, str):
        given = given.split(",")

    require_type("endpoints", given, Iterable, "a str or a list of them")
    listed = list(given)
    for address in listed:
        require_type("an endpoint", address, str, "a str such as 'node1:7101'")

    addresses = list(dict.fromkeys(address.strip() for address in listed))
    if not addresses:
        raise ValueError("no endpoints: name at least one node")
    for address in addresses:
        parts = _ENDPOINT.fullmatch(address)
        if not parts or int(parts["port"] or 0) > _PORT_MAX:
            raise ValueError(f"endpoint {address!r} is neither HOST:PORT nor unix:PATH")
    return addresses


def metadata(token: str | None) -> tuple[tuple[str, str], ...] | None:
    """Returns the metadata that logs a request in, if there is an access token."""
    if token is None:
        token = os.environ.get("TENURE_TOKEN") or None
    if token is None and (file := os.environ.get("TENURE_TOKEN_FILE")):
        token = _read("TENURE_TOKEN_FILE", file)
    if token is None:
        return None

    token = token.lstrip(_BYTE_ORDER_MARK).strip()
    if not re.fullmatch(r"[!-~]+", token):
        raise ValueError("not an access token; `tenure token issue` makes one")
    return (("authorization", f"Bearer {token}"),)


def credentials(tls: Tls | None) -> grpc.ChannelCredentials | None:
    """Returns the credentials of TLS connections, or None for plain TCP."""
    require_type("tls", tls, Tls | None, "a `tenure.Tls` or None")

    authority = tls.authority if tls else os.environ.get("TENURE_TLS_AUTHORITY")
    certificate = tls.certificate if tls else os.environ.get("TENURE_TLS_CERTIFICATE")
    key = tls.key if tls else os.environ.get("TENURE_TLS_KEY")

    if bool(certificate) != bool(key):
        raise ValueError("the TLS certificate and its key need each other")
    if not authority:
        if tls or certificate:
            raise ValueError("TLS needs the CA: set `Tls.authority` or TENURE_TLS_AUTHORITY")
        return None

    return grpc.ssl_channel_credentials(
        root_certificates=_pem("TLS authority", authority, "CERTIFICATE"),
        certificate_chain=_pem("TLS certificate", certificate, "CERTIFICATE") if certificate else None,
        private_key=_pem("TLS key", key, "PRIVATE KEY") if key else None,
    )


def _pem(name: str, path: str | os.PathLike[str], label: str) -> bytes:
    text = _read(name, path)
    if f"{label}-----" not in text or "ENCRYPTED" in text:
        raise ValueError(f"{name}: {path} contains no unencrypted {label.lower()} in PEM")

    # PEM can be joined from files that begin with a byte order mark, or end without a line break.
    return text.replace(_BYTE_ORDER_MARK, "").replace("-----BEGIN", "\n-----BEGIN").encode()


def _read(name: str, path: str | os.PathLike[str]) -> str:
    try:
        return Path(path).read_text(encoding="utf-8", errors="replace")
    except OSError as error:
        raise ValueError(f"{name}: {path} cannot be read: {error.strerror}") from None
