"""Plans: the one implementation behind the blocking and the asyncio API.

A plan is a generator that never blocks. It yields a `Wait` when it has nothing to do, and returns its result. `run` waits with a
thread, `run_async` with an event loop. Ctrl-C and cancellation close the plan, so its `finally` blocks cancel its requests.
"""

import asyncio
import contextlib
import functools
import inspect
import queue
import threading
import typing
from collections.abc import Callable, Coroutine, Generator, Sequence
from typing import Any, NamedTuple, ParamSpec, TypeAlias, TypeVar

from tenure import _clock
from tenure._limits import CLOCK_CHECK_INTERVAL
from tenure._watchdog import note_waiting

T = TypeVar("T")
P = ParamSpec("P")


class Signal:
    """An event that any thread can set, and for which a thread or a task can wait."""

    __slots__ = ("is_set", "wakers")

    def __init__(self) -> None:
        self.is_set = False
        self.wakers: set[Callable[[], object]] = set()

    def set(self) -> None:
        self.is_set = True
        for wake in self.wakers.copy():
            wake()


class Wait(NamedTuple):
    """Suspends a plan until a time of `_clock.now`, or until one of the signals is set."""

    until: float
    signals: Sequence[Signal] = ()
    clock_check_interval: float = CLOCK_CHECK_INTERVAL

    def subscribe(self, wake: Callable[[], object]) -> None:
        for signal in self.signals:
            signal.wakers.add(wake)

    def unsubscribe(self, wake: Callable[[], object]) -> None:
        for signal in self.signals:
            signal.wakers.discard(wake)

    def next_sleep(self) -> float:
        """Returns how long to sleep before the next check. That is 0 once the wait is over."""
        for signal in self.signals:
            if signal.is_set:
                return 0
        return max(0, min(self.until - _clock.now(), self.clock_check_interval))


Plan: TypeAlias = Generator[Wait, None, T]


def checked(plan: Plan[T], check: Callable[[], None]) -> Plan[T]:
    """Runs a plan, and calls `check` again and again while it waits. An exception of `check` ends the plan."""
    try:
        while True:
            wait = next(plan)
            while wait.next_sleep():
                check()
                yield Wait(min(wait.until, _clock.now() + CLOCK_CHECK_INTERVAL), wait.signals)
    except StopIteration as end:
        return typing.cast(T, end.value)
    finally:
        plan.close()


def run(plan: Plan[T]) -> T:
    """Runs a plan in this thread."""
    wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()
    wake = functools.partial(wakeups.put, None)
    try:
        while True:
            wait = next(plan)
            wait.subscribe(wake)
            try:
                while sleep := wait.next_sleep():
                    note_waiting()
                    with contextlib.suppress(queue.Empty):
                        wakeups.get(timeout=sleep)
            finally:
                wait.unsubscribe(wake)
    except StopIteration as end:
        return typing.cast(T, end.value)
    finally:
        plan.close()


def run_in_thread(plan: Plan[None], name: str) -> None:
    """Runs a plan in the background. It does not delay the exit of the process."""
    threading.Thread(target=run, args=[plan], name=name, daemon=True).start()


async def run_async(plan: Plan[T]) -> T:
    """Runs a plan in this task."""
    loop = asyncio.get_running_loop()
    wakeup = asyncio.Event()

    def wake() -> None:
        # A reply can arrive while the loop is being closed.
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(wakeup.set)

    try:
        while True:
            wait = next(plan)
            wait.subscribe(wake)
            try:
                while sleep := wait.next_sleep():
                    note_waiting()
                    timer = loop.call_later(sleep, wakeup.set)
                    await wakeup.wait()
                    timer.cancel()
                    wakeup.clear()
            finally:
                wait.unsubscribe(wake)
    except StopIteration as end:
        return typing.cast(T, end.value)
    finally:
        plan.close()


def blocking(plan: Callable[P, Plan[T]]) -> Callable[P, T]:
    """Returns a blocking method with the parameters and the docstring of a plan."""

    def method(*args: P.args, **kwargs: P.kwargs) -> T:
        return run(plan(*args, **kwargs))

    _describe(method, plan)
    return method


def awaitable(plan: Callable[P, Plan[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Returns a coroutine method with the parameters and the docstring of a plan."""

    async def method(*args: P.args, **kwargs: P.kwargs) -> T:
        return await run_async(plan(*args, **kwargs))

    _describe(method, plan)
    return method


def _describe(method: Any, plan: Callable[..., object]) -> None:
    """Makes `help` show a method under its public name, and with the result of its plan."""
    signature = inspect.signature(plan)
    *_, result = typing.get_args(signature.return_annotation)

    method.__name__ = method.__qualname__ = plan.__name__.lstrip("_")
    # Python puts this name into the error for wrong arguments.
    plan.__qualname__ = method.__name__
    method.__doc__ = plan.__doc__
    method.__signature__ = signature.replace(return_annotation=result)
