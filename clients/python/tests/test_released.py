"""Every call and every constructor that a release has accepted is still accepted.

Run as a program, this file prints the `signatures.json` of the package that it imports.
"""

import inspect
import json
from pathlib import Path

import pytest

import tenure

RELEASES = Path(__file__).parents[3] / "tests/fixtures/clients"


def parameters(member: object) -> list[str]:
    """Returns the parameters of a callable. `name=` is optional, and `*name` cannot be passed by position."""
    try:
        signature = inspect.signature(member)
    except (TypeError, ValueError):
        return []

    words = []
    for parameter in signature.parameters.values():
        is_optional = parameter.default is not parameter.empty or parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
        words.append("*" * (parameter.kind >= parameter.KEYWORD_ONLY) + parameter.name + "=" * is_optional)
    return words


def signatures() -> dict[str, str]:
    """Returns the parameters of every public name."""
    members = {}
    for module in (tenure, tenure.aio):
        for name in module.__all__:
            public, path = getattr(module, name), f"{module.__name__}.{name}"
            if not inspect.isclass(public):
                members[path] = public if inspect.isfunction(public) else None
                continue

            # Only the package creates these, so their constructors are no promise.
            members[path] = None if name in ("Lease", "Order", "Strategy", "Watch") else public
            own = {key for base in public.__mro__ if base.__module__.startswith("tenure") for key in vars(base)}
            members |= {f"{path}.{key}": getattr(public, key) for key in own if not key.startswith("_")}
    return {path: " ".join(parameters(member)) for path, member in sorted(members.items())}


def accepts(present: str, released: str) -> bool:
    now, then = present.split(), released.split()
    by_position = [word for word in then if not word.startswith("*")]
    return now[: len(by_position)] == by_position and set(then) <= set(now) and all(word.endswith("=") for word in set(now) - set(then))


def test_released_calls_are_still_accepted() -> None:
    present, files = signatures(), list(RELEASES.glob("*/signatures.json"))
    assert files

    for file in files:
        for path, released in json.loads(file.read_text()).items():
            assert accepts(present[path], released), f"{path}: add a field or a parameter at the end, with a default"


@pytest.mark.parametrize("present", ["a *c=", "a b *c=", "a b=", "a new= b= *c=", "a b= *c= *new"])
def test_break_is_found(present: str) -> None:
    assert not accepts(present, "a b= *c=")


if __name__ == "__main__":
    print(json.dumps(signatures(), indent=2))
