"""Contender for a lock of a Python library. `../README.md` describes its output.

Each library is a class with `open`, `take`, `renew`, `release` and `close`, which only call the library. `take` returns the
held lock or None. `renew` and `release` return whether the lock still belonged to this contender.
"""

import json
import random
import sys
import threading
import time

# Seconds for which a lock is held, between renewals, and between attempts to take the lock.
HOLDS, RENEWS_EVERY, ASKS_EVERY = 0.15, 0.1, 0.06

# A failed renewal is tried again until this many seconds before the lock expires.
SAFE = 1.0

TRIES = 5

now = time.monotonic

# The first use of a library imports its modules, and Python can deadlock if several threads do that at once.
first_use = threading.Lock()


class Library:
    """`seconds` is the lock time; None means that a lock does not expire."""

    seconds = 20
    # Whether `take` waits until the lock is free.
    waits = False
    # Whether the library can renew a lock. If not, `renew` only checks who holds it.
    renews = True
    # Whether any failed renewal ends the lock.
    gives_up = False
    # Whether a release fails if another client holds the lock.
    knows_its_own = True

    def __init__(self, port):
        self.port = port
        self.open()

    def open(self):
        pass

    def close(self):
        pass


class Contender:
    def __init__(self, name, kind, version, port, say):
        self.name, self.kind, self.version, self.port = name, kind, version, port
        self.out = say
        self.is_keeping = threading.Event()
        self.is_over = threading.Event()

    def say(self, **what):
        self.out({"library": self.name, **what})

    def run(self):
        try:
            with first_use:
                self.say(version=self.version, did=self.did())
            self.contend()
        except Exception as error:
            self.say(wrong=f"{type(error).__name__}: {error}")

    def did(self):
        """Uses every function once. An error of the connection or the server starts that again."""
        for number in range(TRIES):
            try:
                return self.basics(f"basics:{self.name}:{self.port}:{number}")
            except AssertionError:
                raise
            except Exception as error:
                self.error("basics", error)
        raise AssertionError(f"nothing went well {TRIES} times")

    def basics(self, key):
        """Uses every function once, with two clients and a key of this endpoint."""
        one, two = self.kind(self.port), self.kind(self.port)
        did = ["acquire"]
        held = one.take(key)
        assert held is not None, "a free lock was refused"
        if one.waits:
            # Such a lock may know the thread that took it, so one thread takes and releases it.
            taken, given_back = [], []

            def wait_for_it():
                taken.append(two.take(key))
                given_back.append(two.release(taken[0]))

            waiter = threading.Thread(target=wait_for_it, daemon=True)
            waiter.start()
            waiter.join(0.3)
            assert not taken, "a lock was given twice"
        else:
            assert two.take(key) is None, "a lock was given twice"
        did.append("wait" if one.waits else "refuse")
        if one.renews:
            assert one.renew(held), "a renewal was refused"
            did.append("renew")
        assert one.release(held), "a release was refused"
        did.append("release")
        if one.waits:
            waiter.join(20)
            assert given_back == [True], "a lock that was released was not given to who waits"
            return did
        again = two.take(key)
        assert again is not None, "a lock that was released was refused"
        if one.knows_its_own:
            assert not one.release(held), "a lock of another was released"
            did.append("refuse another's release")
        assert two.release(again), "a release was refused"
        one.close()
        two.close()
        return did

    def contend(self):
        library, key = self.kind(self.port), f"contended:{self.name}"
        while not self.is_over.is_set():
            sent = now()
            try:
                held = library.take(key)
            except Exception as error:
                self.error("acquire", error)
                continue
            if held is None:
                time.sleep(random.uniform(0.5, 1.5) * ASKS_EVERY)
                continue
            begun = now()
            self.say(took=begun)
            until = self.hold(library, held, begun, self.end(library, sent))
            left = now()
            self.say(held=[begun, min(left, until)])
            try:
                if not library.release(held) and left < until:
                    self.say(wrong="it was no longer the holder when it left")
            except Exception as error:
                self.error("release", error)
            if library.waits:
                # Such a lock is not fair. A waiter needs two more requests than a holder that asks again at once.
                time.sleep(random.uniform(1, 3) * HOLDS)

    def hold(self, library, held, begun, until):
        """Holds and renews the lock. Returns the time until which it was promised."""
        while now() < until and not self.is_over.is_set():
            time.sleep(RENEWS_EVERY)
            sent = now()
            try:
                kept = library.renew(held)
            except Exception as error:
                self.error("renew", error)
                if now() > until - SAFE:
                    break
                continue
            if not kept:
                if library.gives_up:
                    self.say(error="renew: given up")
                elif sent < until:
                    self.say(wrong="it was no longer the holder before its time was over")
                return sent
            self.say(kept=sent)
            if library.renews:
                until = self.end(library, sent)
            if not self.is_keeping.is_set() and now() > begun + HOLDS:
                break
        return until

    @staticmethod
    def end(library, sent):
        return sent + library.seconds if library.seconds else float("inf")

    def error(self, when, error):
        """Reports an error after which the request was not executed, or has an unknown outcome."""
        self.say(error=f"{when}: {type(error).__name__}: {error}"[:300])
        time.sleep(random.uniform(0.5, 1.5) * ASKS_EVERY)


def main(libraries):
    """usage: PROGRAM PORT LIBRARY…, until standard input ends."""
    port, names = int(sys.argv[1]), sys.argv[2:]
    lock = threading.Lock()

    def say(what):
        with lock:
            print(json.dumps(what), flush=True)

    contenders = [Contender(name, *libraries[name](), port, say) for name in names]
    threads = [threading.Thread(target=contender.run, daemon=True) for contender in contenders]
    for thread in threads:
        thread.start()
    for line in sys.stdin:
        for contender in contenders:
            contender.is_keeping.set() if line.strip() == "keep" else contender.is_keeping.clear()
    for contender in contenders:
        contender.is_over.set()
    deadline = now() + 10
    for contender, thread in zip(contenders, threads):
        # A thread that waits for a lock inside its library cannot be stopped.
        thread.join(max(0, deadline - now()) if not contender.kind.waits else 0.2)
    sys.stdout.flush()
