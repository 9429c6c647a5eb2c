"""The ccxt exchange as it was before `wrap`, and the one place that knows whether it is blocking or for asyncio.

The rest of the package is written once, as coroutines. With a blocking exchange they never suspend, so a plain call can run them.
"""

import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import Any, TypeAlias, TypeVar, cast

from tenure._plan import Plan, run, run_async
from tenure.ccxt._dialects import dialect_of

T = TypeVar("T")

# An order, a trade or a market, in ccxt's unified form.
Structure: TypeAlias = dict[str, Any]

Method: TypeAlias = Callable[..., Coroutine[Any, Any, Any]]


class Exchange:
    """Attributes:
    instance: The bot's own object. Its methods are replaced, so use it only for data and for arithmetic.
    """

    def __init__(self, instance: Any) -> None:
        self.instance = instance
        self.dialect = dialect_of(instance.id)
        self._is_async = inspect.iscoroutinefunction(type(instance).fetch)

    def original(self, name: str) -> Callable[..., Any]:
        """Returns a method of the exchange's class, whatever has replaced it in the instance."""
        return functools.partial(getattr(type(self.instance), name), self.instance)

    async def call(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        """Calls an original method that can wait for the network."""
        result = self.original(name)(*args, **kwargs)
        return await result if self._is_async else result

    async def run(self, plan: Plan[T]) -> T:
        """Runs a call of the cluster."""
        return await run_async(plan) if self._is_async else run(plan)

    def as_method(self, function: Method) -> Callable[..., Any]:
        """Returns a coroutine function in the form that this exchange's methods have."""
        if self._is_async:
            return function

        @functools.wraps(function)
        def blocking(*args: Any, **kwargs: Any) -> Any:
            return _finish(function(*args, **kwargs))

        return blocking

    def install(self, name: str, method: Callable[..., Any]) -> None:
        """Replaces a method of the instance, under both of its names."""
        setattr(self.instance, name, method)
        setattr(self.instance, _camel_case(name), method)

    def set_support(self, name: str, support: bool | str) -> None:
        """Corrects the entry of a method in `has`, by which bots choose their calls."""
        if _camel_case(name) in self.instance.has:
            self.instance.has[_camel_case(name)] = support


def _finish(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a blocking exchange never suspends")


def _camel_case(name: str) -> str:
    first, *others = name.split("_")
    return first + "".join(word.capitalize() for word in others)
