"""Acquires a lease, renews it in the background, and knows until when it is valid.

Invariants:
- Validity counts from the first sending of a request, never from its answer.
- A renewal with an unknown outcome counts neither as success nor as loss.
- A lease that was seen as lost never becomes valid again. Each check reads the clock itself, under the lock that guards extensions.
- Only the process that acquired a lease holds it. Its forks neither believe in it nor release it.
- A grant is released only if it answers a request of this lease, or if no other process can have its holder's name.
"""

import atexit
import logging
import math
import os
import socket
import sys
import threading
import weakref
from typing import Any

from tenure import _clock, _failover
from tenure._arguments import require_seconds, require_text
from tenure._errors import Closed, Error, LeaseHeld, LeaseLost, NotExecuted, Refused, is_permanent
from tenure._limits import (
    ACQUIRE_PAUSE,
    DRIFT,
    EXIT_RELEASE_TIME,
    HANG_REPORT_TIMEOUT,
    HEDGE_AFTER,
    LEASE_CALL_TIMEOUT_MAX,
    REPORT_HEDGE_AFTER,
    REPORT_INTERVAL,
    REPORT_TIMEOUT,
    STAND_BY_INTERVAL,
    TTL_MIN,
    WATCHDOG_MIN,
)
from tenure._plan import Plan, Signal, Wait, checked, run, run_in_thread
from tenure._session import Session
from tenure._values import LeaseState
from tenure._watch import BaseWatch, LeaseCursor
from tenure._watchdog import Watchdog
from tenure.v1 import lease_pb2

_log = logging.getLogger("tenure")

# The leases of all clients, for the exit of the process. The key is `id`: unlike a `WeakSet`, this can be copied while it changes.
_all_leases: "weakref.WeakValueDictionary[int, BaseLease]" = weakref.WeakValueDictionary()


class BaseLease:
    def __init__(
        self,
        session: Session,
        held: set["BaseLease"],
        name: str,
        ttl: float,
        holder: str | None,
        wait: float | None,
        margin: float,
        take_over: bool,
        watchdog: float | None = None,
    ) -> None:
        require_text("name", name)
        require_seconds("ttl", ttl)
        require_seconds("margin", margin)
        if holder is not None:
            require_text("holder", holder)
        if wait is not None:
            require_seconds("wait", wait)
        if watchdog is not None:
            require_seconds("watchdog", watchdog)

        if not TTL_MIN <= ttl < math.inf:
            raise ValueError(f"ttl is {ttl} s; it must be finite and at least {TTL_MIN:g} s")
        if not 0 <= margin <= ttl / 2:
            raise ValueError(f"margin is {margin} s; it must be between 0 and half of the ttl of {ttl} s")
        if watchdog is not None and not watchdog >= WATCHDOG_MIN:
            raise ValueError(f"watchdog is {watchdog} s; it must be at least {WATCHDOG_MIN:g} s")
        if take_over and holder is None:
            raise ValueError("take_over needs the `holder` under which the earlier process ran")

        self.name = name
        self.holder = f"{socket.gethostname()}-{os.getpid()}-{os.urandom(4).hex()}" if holder is None else holder
        self._is_holder_unique = holder is None
        self._session = session
        # The leases that the client releases when it is closed.
        self._held = held
        self._wait = wait
        self._take_over = take_over
        self._watchdog = None if watchdog is None else Watchdog(watchdog)

        self._ttl_ms = math.ceil(ttl * 1000)
        self._validity = ttl * (1 - DRIFT) - margin
        # A renewal after a third leaves as much again for retries. An election takes a second or two.
        self._renew_after = ttl / 3
        self._call_timeout = min(self._renew_after, LEASE_CALL_TIMEOUT_MAX)
        self._hedge_after = min(ttl / 20, HEDGE_AFTER)
        # Each wakeup competes for the GIL. Beside a busy thread, frequent ones of many leases would delay the renewals.
        self._clock_check_interval = ttl / 10

        # A signal handler may check the lease while its thread has the lock.
        self._lock = threading.RLock()
        self._token: int | None = None
        self._valid_until = -math.inf
        # Message and reason of the loss, which holds from `_valid_until` on.
        self._loss: tuple[str, str | None] = ("it has not been acquired", None)
        self._ended = Signal()

        # The last request that may have been granted, and the end of a release in the background if one was started.
        self._open_request: lease_pb2.AcquireRequest | None = None
        self._withdrawn: Signal | None = None
        self._withdrawn_token: int | None = None
        _all_leases[id(self)] = self

    @property
    def token(self) -> int:
        """The fencing token, greater than that of every earlier grant. Pass it to every system that the lease protects."""
        if self._token is None:
            raise RuntimeError(f"lease {self.name} has not been acquired; use it in `with`, or call `acquire`")
        return self._token

    @property
    def valid_until(self) -> float:
        """The time on `tenure.now()` until which no other holder can get the lease, even if no renewal succeeds any more."""
        return -math.inf if self._session.leases.is_inherited else self._valid_until

    @property
    def is_valid(self) -> bool:
        """Whether the lease is held now. It reads the clock and does no I/O, so it is right also after the process was stopped."""
        if self._session.leases.is_inherited:
            return False
        with self._lock:
            return _clock.now() < self._valid_until

    def check(self) -> None:
        """Raises `LeaseLost` unless the lease is valid."""
        if not self.is_valid:
            why, reason = ("this process is a fork of its holder", None) if self._session.leases.is_inherited else self._loss
            raise LeaseLost(f"lease {self.name} is not held: {why}", reason)

    def alive(self) -> None:
        """Gives the watchdog a sign of life, and raises `LeaseLost` unless the lease is valid. It does no I/O.

        Call it where the bot has saved its state and could end. If an operator has asked for a hand-over, the lease is lost here.
        """
        if self._watchdog:
            self._watchdog.note_alive()
        self._check_while_idle()

    def __repr__(self) -> str:
        return f"<Lease {self.name}: holder {self.holder}, token {self._token}, {'valid' if self.is_valid else 'not held'}>"

    def _acquire(self) -> Plan[None]:
        """Waits for the lease as a standby, acquires it, and starts the thread that renews it. `with` calls this.

        It retries through failures of nodes. After `wait` seconds it raises `LeaseHeld`, or the error of its last attempt. A grant
        to a call that fails or is interrupted is released in the background; with `take_over` it expires instead.
        """
        if self._token is not None:
            raise RuntimeError(f"lease {self.name} was acquired before; get a new one from `Client.lease`")

        yield from self._wait_withdrawn()
        try:
            sent = yield from self._obtain_grant()
            self._held.add(self)
            run_in_thread(self._keep(sent), f"tenure-lease-{self.name}")
            if self._watchdog:
                self._watchdog.start()
                run_in_thread(self._supervise(self._watchdog), f"tenure-watchdog-{self.name}")
        except BaseException:
            self._abandon_request()
            raise

    def _release(self, *, failed: bool = False) -> Plan[None]:
        """Stops the renewals and frees the lease, so that a standby need not wait. The end of `with` calls this.

        It never raises an `Error`: a lease that cannot be released expires. `failed` reports that the program has failed. A short
        grant then does not restart `cancel_after_lease_loss_ms`, so a bot that keeps crashing does not keep its orders alive.
        """
        yield from self._wait_withdrawn()
        if self._session.leases.is_inherited or self not in self._held:
            return

        self._held.discard(self)
        self._lose(LeaseLost("it was released"))
        yield from self._release_grant(self.token, failed)

    def _release_grant(self, token: int, failed: bool) -> Plan[None]:
        request = lease_pb2.ReleaseRequest(name=self.name, holder=self.holder, token=token, failed=failed)
        # After its TTL the lease is free anyway.
        timeout = min(self._session.timeout, self._ttl_ms / 1000)
        try:
            yield from _failover.call(self._session.leases, "LeaseService.Release", request, timeout, self._hedge_after)
        except LeaseLost:
            pass
        except (Error, Closed) as error:
            self._warn_unreleased(error)

    def _warn_unreleased(self, cause: object) -> None:
        _log.warning("lease %s may not be released, and then expires: %s", self.name, cause)

    def _abandon_request(self) -> None:
        """Starts the withdrawal of a request that may have been granted. An interrupted plan cannot wait for it."""
        request = self._open_request
        self._open_request = None
        if self._token is not None:
            self._lose(LeaseLost("its acquisition was interrupted"))

        # A repeated take-over could fence another process with the same holder.
        if request is None or request.take_over or self._session.leases.is_inherited or sys.is_finalizing():
            return

        withdrawn = Signal()
        self._withdrawn = withdrawn
        self._held.add(self)
        try:
            run_in_thread(self._withdraw(request, withdrawn), f"tenure-lease-{self.name}")
        except RuntimeError as error:
            self._warn_unreleased(error)
            self._held.discard(self)
            withdrawn.set()

    def _withdraw(self, request: lease_pb2.AcquireRequest, withdrawn: Signal) -> Plan[None]:
        """Repeats a request under its id, and releases its grant. A copy that reaches the log later is then a duplicate."""
        try:
            response: lease_pb2.AcquireResponse = yield from self._call("LeaseService.Acquire", request)
            if response.acquired or self._is_own(response.lease):
                self._withdrawn_token = response.lease.token
                # No program has run under the grant, so it must not restart `cancel_after_lease_loss_ms`.
                yield from self._release_grant(response.lease.token, failed=True)
        except (Error, Closed) as error:
            self._warn_unreleased(error)
        finally:
            self._held.discard(self)
            withdrawn.set()

    def _wait_withdrawn(self) -> Plan[None]:
        if self._withdrawn and not self._session.leases.is_inherited:
            yield Wait(math.inf, [self._withdrawn])

    def _is_own(self, lease: lease_pb2.Lease) -> bool:
        """Returns whether an earlier request got this grant. A withdrawn grant does not count: its release may still be executed."""
        return self._is_holder_unique and lease.holder == self.holder and lease.token != self._withdrawn_token

    def _wait_lost(self, timeout: float | None = None) -> Plan[bool]:
        """Waits until the lease is lost, released or handed over, and returns True. Returns False after `timeout` seconds."""
        waiting = self._wait_invalid(_clock.deadline_after(timeout))
        return checked(waiting, self._give_way_if_asked) if self._watchdog else waiting

    def _wait_invalid(self, deadline: float) -> Plan[bool]:
        while self.is_valid:
            if _clock.now() >= deadline:
                return False
            yield Wait(min(deadline, self._valid_until), [self._ended])
        return True

    def _obtain_grant(self) -> Plan[float]:
        """Returns the time at which the request for the grant was sent."""
        deadline = _clock.deadline_after(self._wait)
        while True:
            try:
                return (yield from self._request_grant())
            except Error as error:
                if is_permanent(error) or _clock.now() >= deadline:
                    raise
                failure = error

            if isinstance(failure, LeaseHeld):
                yield from self._stand_by(deadline)
            else:
                _log.warning("lease %s was not acquired; retrying: %s", self.name, failure)
                yield Wait(min(deadline, _clock.now() + ACQUIRE_PAUSE))

    def _request_grant(self) -> Plan[float]:
        sent = _clock.now()
        request = lease_pb2.AcquireRequest(name=self.name, holder=self.holder, ttl_ms=self._ttl_ms, take_over=self._take_over)
        earlier_request = self._open_request
        self._open_request = request
        try:
            response: lease_pb2.AcquireResponse = yield from self._call("LeaseService.Acquire", request)
        except (NotExecuted, Refused, Closed):
            self._open_request = earlier_request
            raise

        if not response.acquired or not response.lease.HasField("token"):
            if not self._is_own(response.lease):
                self._open_request = None
                self._refuse_wait_for_parent(response.lease)
                raise LeaseHeld(f"lease {self.name} is held by {response.lease.holder}", response.lease.holder)

            # An earlier attempt got the grant, but not its answer. A renewal shows until when it is valid.
            sent = _clock.now()
            yield from self._renew(response.lease.token)

        if _clock.now() >= sent + self._validity:
            raise NotExecuted(f"lease {self.name} was granted, but this process was stopped until it expired")

        self._token = response.lease.token
        self._loss = ("no renewal succeeded in time", None)
        self._valid_until = sent + self._validity
        return sent

    def _refuse_wait_for_parent(self, lease: lease_pb2.Lease) -> None:
        """Raises `RuntimeError` instead of waiting for ever for the `tenure lease exec` that runs this process."""
        inherited = (os.environ.get("TENURE_LEASE"), os.environ.get("TENURE_FENCING_TOKEN"))
        if self._wait is None and inherited == (self.name, str(lease.token)):
            raise RuntimeError(
                f"`tenure lease exec` holds lease {self.name} for this process; use `Client.strategy`, "
                "or run the bot without it (`tenure setup bot --own-lease`)"
            )

    def _stand_by(self, deadline: float) -> Plan[None]:
        """Announces this holder as a standby until the lease is free, or until no node can say. It writes nothing to the log."""
        watch = BaseWatch(self._session.watches, LeaseCursor(self.name), self._session.leases.first)
        request = lease_pb2.StandByRequest(name=self.name, holder=self.holder)
        try:
            while _clock.now() < deadline:
                response = yield from self._call("LeaseService.StandBy", request)

                # The watch reports a free lease at once, but its node may be frozen. So read again when the lease would expire.
                lease = LeaseState._of(response.lease)
                read_at = min(deadline, _clock.now() + min(lease.remaining or math.inf, STAND_BY_INTERVAL))
                while lease.holder is not None and _clock.now() < read_at:
                    lease = (yield from watch._next(read_at - _clock.now())) or lease
                if lease.holder is None:
                    return
        except Error as error:
            _log.debug("the standby of lease %s is not listed: %s", self.name, error)
            yield Wait(min(deadline, _clock.now() + ACQUIRE_PAUSE))
        finally:
            watch.close()

    def _keep(self, granted: float) -> Plan[None]:
        """Renews the lease until it is lost or released."""
        renew_at = granted + self._renew_after
        # The longest delay of this thread since the last renewal.
        delay = 0.0
        while True:
            due = max(_clock.now(), min(renew_at, self._valid_until))
            yield Wait(due, [self._ended], self._clock_check_interval)

            sent = _clock.now()
            delay = max(delay, sent - due)
            own_fault = f"; this process was {delay:.1f} s late: it was stopped, or lacks CPU time or the GIL" if delay > self._hedge_after else ""
            if not self.is_valid:
                if not self._ended.is_set:
                    _log.warning("lease %s is lost: no renewal succeeded in time%s", self.name, own_fault)
                return

            try:
                yield from self._renew(self.token)
            except Closed:
                return
            except LeaseLost as loss:
                self._lose(loss)
            except Error as error:
                if not self._ended.is_set:
                    _log.warning("lease %s was not renewed; retrying: %s%s", self.name, error, own_fault)
                renew_at = sent + self._hedge_after
            else:
                self._extend(sent)
                renew_at = sent + self._renew_after
                delay = 0

    def _supervise(self, watchdog: Watchdog) -> Plan[None]:
        """Reports the bot's condition for as long as the lease is held, and gives that up if the bot hangs."""

        def check() -> None:
            if watchdog.silence >= watchdog.timeout:
                self._give_up(f"the bot has given no sign of life for {watchdog.timeout:g} s", silence=watchdog.silence)
            self.check()

        try:
            yield from checked(self._report(watchdog), check)
        except (LeaseLost, Closed):
            pass
        finally:
            watchdog.stop()

    def _report(self, watchdog: Watchdog) -> Plan[None]:
        while True:
            next_at = _clock.now() + REPORT_INTERVAL
            report = lease_pb2.HolderReport(silence_ms=max(0, round(watchdog.silence * 1000)))
            request = lease_pb2.ReportHolderRequest(name=self.name, token=self.token, report=report)
            try:
                answer = yield from _failover.call(self._session.leases, "LeaseService.ReportHolder", request, REPORT_TIMEOUT, REPORT_HEDGE_AFTER)
                watchdog.is_asked_to_give_way |= answer.hand_over
            except Error as error:
                _log.debug("the holder of lease %s is not listed: %s", self.name, error)
            yield Wait(next_at)

    def _report_hang(self, silence: float) -> Plan[None]:
        """Reports how long the bot has not worked. Without that, its release would count as a crash."""
        report = lease_pb2.HolderReport(silence_ms=round(silence * 1000), phase=lease_pb2.BOT_PHASE_HUNG)
        request = lease_pb2.ReportHolderRequest(name=self.name, token=self.token, report=report)
        try:
            yield from _failover.call(self._session.leases, "LeaseService.ReportHolder", request, HANG_REPORT_TIMEOUT, REPORT_HEDGE_AFTER)
        except (Error, Closed) as error:
            _log.debug("the hang of the holder of lease %s is not recorded: %s", self.name, error)

    def _check_while_idle(self) -> None:
        """Does the same as `check`, at a point where the bot can end for a hand-over."""
        self._give_way_if_asked()
        self.check()

    def _give_way_if_asked(self) -> None:
        if self._watchdog and self._watchdog.is_asked_to_give_way:
            self._give_up("an operator has asked for a hand-over")

    def _give_up(self, why: str, *, silence: float | None = None) -> None:
        """Marks a valid lease as lost, and releases it in the background: as a failure if the bot has hung for `silence` seconds."""
        released = Signal()
        with self._lock:
            if not self.is_valid:
                return
            self._withdrawn = released
            self._lose(LeaseLost(f"it was given up: {why}"))

        def release() -> Plan[None]:
            try:
                if silence is not None:
                    yield from self._report_hang(silence)
                yield from self._release_grant(self.token, failed=silence is not None)
            finally:
                self._held.discard(self)
                released.set()

        _log.warning("lease %s is given up: %s", self.name, why)
        run_in_thread(release(), f"tenure-lease-{self.name}")

    def _call_under_lease(self, method: str, request: Any) -> Plan[Any]:
        """Sends a request that carries the token. The lease counts as lost if the cluster says so."""
        self.check()
        try:
            return (yield from self._session.call(method, request))
        except LeaseLost as loss:
            self._lose(loss)
            raise

    def _renew(self, token: int) -> Plan[Any]:
        return self._call("LeaseService.Renew", lease_pb2.RenewRequest(name=self.name, holder=self.holder, token=token, ttl_ms=self._ttl_ms))

    def _extend(self, sent: float) -> None:
        with self._lock:
            if self.is_valid:
                self._valid_until = sent + self._validity

    def _lose(self, loss: LeaseLost) -> None:
        with self._lock:
            if self.is_valid:
                self._loss = (loss.message, loss.reason)
                self._valid_until = _clock.now()
        self._ended.set()

    def _call(self, name: str, request: Any) -> Plan[Any]:
        return _failover.call(self._session.leases, name, request, self._call_timeout, self._hedge_after)


@atexit.register
def _release_at_exit() -> None:
    """Releases the leases of clients that were not closed. Python calls this after the last thread that is no daemon has ended."""
    deadline = _clock.now() + EXIT_RELEASE_TIME
    for reference in _all_leases.valuerefs():
        lease = reference()
        if lease is None or lease not in lease._held or lease._session.leases.is_inherited:
            continue
        if _clock.now() >= deadline:
            lease._warn_unreleased("the process exits")
            continue

        try:
            # Some versions of Python start no thread at exit. A call of grpcio that lacks its thread would keep the process from ever ending.
            threading.Thread(daemon=True).start()

            # The exit code is not known here, and a bot that keeps crashing must not keep its orders alive.
            run(lease._release(failed=True))
        except RuntimeError as error:
            lease._warn_unreleased(error)


def is_failure(error: BaseException | None) -> bool:
    """Returns whether the exception that ends a `with` block means a crash. Ctrl-C and cancellation do not."""
    if isinstance(error, SystemExit):
        return error.code not in (None, 0)
    return isinstance(error, Exception)
