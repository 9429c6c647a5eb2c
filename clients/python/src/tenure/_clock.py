"""The clock of leases and deadlines. Changes of the wall clock do not affect it, and it continues in suspend."""

import math
import sys
import time


def now() -> float:
    """Returns the seconds on the clock of `Lease.valid_until`. On Linux that is `CLOCK_BOOTTIME`, the same in every process."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        # Apple's CLOCK_MONOTONIC continues in suspend. The clock of `time.monotonic` does not.
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


def deadline_after(timeout: float | None) -> float:
    """Returns the time at which a timeout ends. Without a timeout that is never."""
    return math.inf if timeout is None else now() + timeout
