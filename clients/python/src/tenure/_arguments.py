"""Checks the types of arguments. The errors of protobuf and of arithmetic would not name the argument."""

from types import UnionType


def require_type(name: str, value: object, expected: type | UnionType, description: str) -> None:
    """Raises `TypeError` unless the value has the type. A bool does not count as a number."""
    if not isinstance(value, expected) or (isinstance(value, bool) and expected is not bool):
        raise TypeError(f"{name} must be {description}, not the {type(value).__name__} {value!r}")


def require_text(name: str, value: object) -> None:
    require_type(name, value, str, "a str")


def require_seconds(name: str, value: object) -> None:
    require_type(name, value, int | float, "seconds as an int or a float")
