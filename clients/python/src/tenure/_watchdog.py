"""The signs of life of a bot that holds a lease with a watchdog.

A wait inside this package counts as a sign, because the bot then waits for a fault that its standby would meet too. It counts only in
the thread or task that has last called `alive`: a reader of events in the background must not hide a main loop that hangs.
"""

import asyncio
import threading

from tenure import _clock

# The watchdogs of the leases that are held now.
_running: set["Watchdog"] = set()


class Watchdog:
    def __init__(self, timeout: float) -> None:
        self.timeout = timeout
        self.is_asked_to_give_way = False
        self._last_sign = _clock.now()
        self._owner: object = None

    @property
    def silence(self) -> float:
        return _clock.now() - self._last_sign

    def start(self) -> None:
        self.note_alive()
        _running.add(self)

    def stop(self) -> None:
        _running.discard(self)

    def note_alive(self) -> None:
        self._owner = _caller()
        self._last_sign = _clock.now()


def note_waiting() -> None:
    """Notes that the caller waits inside this package, and is not blocked."""
    for watchdog in _running.copy() if _running else ():
        if watchdog._owner is _caller():
            watchdog._last_sign = _clock.now()


def _caller() -> object:
    try:
        return asyncio.current_task() or threading.current_thread()
    except RuntimeError:
        return threading.current_thread()
