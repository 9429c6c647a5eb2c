"""The validity of a lease, its renewals, and the wait for it. The renewals run in the test instead of a thread."""

import pytest
from fakes import BROKEN, LATENCY, SILENCE, cut_off, down, frozen, healthy

from tenure import Lease, LeaseHeld, LeaseLost, NotExecuted, OutcomeUnknown, Refused, _lease
from tenure._lease import is_failure
from tenure.v1 import lease_pb2

HELD = lease_pb2.Lease(name="desk", holder="other", token=4, remaining_ms=9000)
GRANT = lease_pb2.AcquireResponse(acquired=True, lease=lease_pb2.Lease(token=5))
RENEWED = lease_pb2.RenewResponse()


def new_lease(cluster, ttl=10, wait=None, margin=0):
    return Lease(cluster.session, set(), "desk", ttl, "bot", wait, margin, False)


def granted(cluster, **options):
    """Returns a lease whose request was sent at time 0."""
    cluster.nodes = [healthy(GRANT)] * 3
    lease = new_lease(cluster, **options)
    assert cluster.run(lease._obtain_grant()) == 0
    return lease


def test_validity_counts_from_first_sending(cluster):
    cluster.nodes = [frozen, healthy(GRANT), frozen]
    lease = new_lease(cluster, margin=3)
    cluster.run(lease._obtain_grant())
    assert (lease.token, lease.valid_until) == (5, pytest.approx(6.98))

    cluster.now = lease.valid_until - 0.001
    lease.check()
    cluster.now = lease.valid_until
    with pytest.raises(LeaseLost, match="no renewal"):
        lease.check()


def test_renewals_pass_frozen_node(cluster):
    lease = granted(cluster, ttl=9)
    cluster.nodes = [frozen, healthy([RENEWED, RENEWED, SILENCE]), frozen]
    cluster.run(lease._keep(0))

    renewals = cluster.copies("LeaseService.Renew")
    assert [(sent.at, sent.node) for sent in renewals[:3]] == [(3, 0), (3.45, 1), (6, 1)]
    assert lease.valid_until == pytest.approx(6 + 9 * 0.998)


def test_renewals_outlast_election(cluster):
    lease = granted(cluster)
    cluster.nodes = [cut_off] * 3
    cluster.at(9, lambda: cluster.nodes.__setitem__(2, healthy([RENEWED, SILENCE])))
    cluster.run(lease._keep(0))
    assert lease.valid_until > 16


def test_late_answer_revives_no_lease(cluster):
    lease = granted(cluster, ttl=9)
    cluster.nodes = [healthy(RENEWED)] * 3
    cluster.at(3 + LATENCY / 2, lambda: (cluster.sent[-1].deliver(RENEWED), setattr(cluster, "now", 9)))
    cluster.run(lease._keep(0))
    assert not lease.is_valid and len(cluster.copies("LeaseService.Renew")) == 1


def test_fenced_renewal_ends_lease(cluster):
    lease = granted(cluster)
    cluster.nodes = [healthy(LeaseLost("fenced", "FENCED"))] * 3
    cluster.run(lease._keep(0))

    assert cluster.now < 4 and cluster.run(lease._wait_lost(0))
    with pytest.raises(LeaseLost, match="FENCED"):
        lease.check()


def test_wait_lost_ends_with_validity(cluster):
    lease = granted(cluster)
    assert not cluster.run(lease._wait_lost(5))
    assert cluster.run(lease._wait_lost()) and cluster.now == lease.valid_until


def test_grant_to_stopped_process_is_dropped(cluster):
    cluster.nodes = [healthy(GRANT)] * 3
    cluster.at(LATENCY / 2, lambda: (cluster.sent[0].deliver(GRANT), setattr(cluster, "now", 20)))
    lease = new_lease(cluster, wait=0)
    with pytest.raises(NotExecuted):
        cluster.run(lease._obtain_grant())
    assert not lease.is_valid


def held_until(cluster, free_at):
    def answer(name, request):
        lease = HELD if cluster.now < free_at else lease_pb2.Lease()
        return {
            "LeaseService.Acquire": GRANT if cluster.now >= free_at else lease_pb2.AcquireResponse(lease=HELD),
            "LeaseService.StandBy": lease_pb2.StandByResponse(lease=lease),
            "LeaseService.Get": lease_pb2.GetResponse(lease=lease),
            "LeaseService.Watch": lease_pb2.WatchResponse(lease=lease),
        }[name]

    cluster.nodes = [healthy(answer)] * 3


def test_standby_waits_without_writes(cluster):
    held_until(cluster, 30)
    assert 30 <= cluster.run(new_lease(cluster)._obtain_grant()) < 32.5
    assert len(cluster.copies("LeaseService.Acquire")) == 2
    assert all(watch.is_canceled for watch in cluster.copies("LeaseService.Watch"))


def test_standby_follows_release_at_once(cluster):
    held_until(cluster, 1)
    cluster.at(1, lambda: cluster.copies("LeaseService.Watch")[0].deliver(lease_pb2.WatchResponse()))
    assert cluster.run(new_lease(cluster)._obtain_grant()) == 1


@pytest.mark.parametrize("wait", [0, 3])
def test_wait_ends_with_holder(cluster, wait):
    held_until(cluster, 30)
    with pytest.raises(LeaseHeld) as held:
        cluster.run(new_lease(cluster, wait=wait)._obtain_grant())
    assert held.value.holder == "other" and wait <= cluster.now < wait + 0.1


def test_unanswered_grant_is_adopted(cluster):
    lease = Lease(cluster.session, set(), "desk", 10, None, None, 0, False)
    own = lease_pb2.AcquireResponse(lease=lease_pb2.Lease(holder=lease.holder, token=5))
    cluster.nodes = [frozen] * 3
    cluster.at(3, lambda: setattr(cluster, "nodes", [healthy([own, RENEWED])] * 3))

    sent = cluster.run(lease._obtain_grant())
    assert lease.token == 5 and sent == cluster.copies("LeaseService.Renew")[0].at


def test_grant_of_namesake_is_not_adopted(cluster):
    cluster.nodes = [healthy(lease_pb2.AcquireResponse(lease=lease_pb2.Lease(holder="bot", token=5)))] * 3
    with pytest.raises(LeaseHeld):
        cluster.run(new_lease(cluster, wait=0)._obtain_grant())


@pytest.fixture
def background(monkeypatch):
    """The plans that a lease would run in threads."""
    plans = []
    monkeypatch.setattr(_lease, "run_in_thread", lambda plan, name: plans.append(plan))
    return plans


def interrupt_acquire(cluster, lease):
    """Does what Ctrl-C and cancellation do while the first request is unanswered."""
    cluster.nodes = [frozen] * 3
    plan = lease._acquire()
    next(plan)
    plan.close()


@pytest.mark.parametrize(("holder", "acquired", "released"), [("bot", True, [5]), ("bot", False, []), (None, False, [5])])
def test_interrupted_acquire_releases_only_own_grant(cluster, background, holder, acquired, released):
    lease = Lease(cluster.session, set(), "desk", 10, holder, None, 0, False)
    interrupt_acquire(cluster, lease)

    answer = lease_pb2.AcquireResponse(acquired=acquired, lease=lease_pb2.Lease(holder=lease.holder, token=5))
    cluster.nodes = [healthy([answer, lease_pb2.ReleaseResponse()])] * 3
    cluster.run(*background)

    first, repeated = cluster.copies("LeaseService.Acquire")
    assert first.request == repeated.request
    assert [sent.request.token for sent in cluster.copies("LeaseService.Release")] == released
    assert not lease.is_valid and not lease._held


def test_withdrawn_grant_is_not_adopted(cluster, background):
    lease = Lease(cluster.session, set(), "desk", 10, None, 0, 0, False)
    interrupt_acquire(cluster, lease)
    own = lease_pb2.AcquireResponse(lease=lease_pb2.Lease(holder=lease.holder, token=5))
    cluster.nodes = [healthy(lambda name, request: SILENCE if name == "LeaseService.Release" else own)] * 3
    cluster.run(*background)

    with pytest.raises(LeaseHeld):
        cluster.run(lease._acquire())


def test_interrupted_take_over_is_not_repeated(cluster, background):
    interrupt_acquire(cluster, Lease(cluster.session, set(), "desk", 10, "bot", None, 0, True))
    assert not background


@pytest.mark.parametrize("method", ["_acquire", "_release"])
def test_next_call_waits_for_withdrawal(cluster, background, method):
    lease = new_lease(cluster)
    interrupt_acquire(cluster, lease)
    [withdrawn] = next(getattr(lease, method)()).signals
    assert len(cluster.sent) == 1 and not withdrawn.is_set

    cluster.run(*background)
    assert withdrawn.is_set


@pytest.mark.parametrize(
    ("node", "error", "withdrawals"),
    [(healthy(BROKEN), OutcomeUnknown, 1), (down, NotExecuted, 0), (healthy(lease_pb2.AcquireResponse(lease=HELD)), LeaseHeld, 0)],
)
def test_only_unknown_acquire_is_withdrawn(cluster, background, node, error, withdrawals):
    cluster.nodes = [node] * 3
    with pytest.raises(error):
        cluster.run(new_lease(cluster, wait=0)._acquire())
    assert len(background) == withdrawals


@pytest.mark.parametrize(("stall", "is_late"), [(0, False), (4, True), (20, True)])
def test_warning_names_late_process(cluster, caplog, stall, is_late):
    lease = granted(cluster)
    cluster.nodes = [frozen] * 3
    cluster.at(3, lambda: setattr(cluster, "now", 3 + stall))
    cluster.run(lease._keep(0))
    assert caplog.messages and all(("this process was" in message) == is_late for message in caplog.messages)


def test_idle_renewal_thread_wakes_rarely(cluster):
    assert next(granted(cluster)._keep(0)).next_sleep() == 1


def test_missing_login_ends_wait(cluster):
    cluster.nodes = [healthy(Refused("log in", "LOGIN_REQUIRED"))] * 3
    with pytest.raises(Refused):
        cluster.run(new_lease(cluster)._obtain_grant())


def test_limits_of_lease(cluster):
    new_lease(cluster, ttl=1, margin=0.5)
    for options in [{"ttl": 0.999}, {"ttl": float("nan")}, {"margin": 5.001}, {"margin": -1}]:
        with pytest.raises(ValueError):
            new_lease(cluster, **options)


def test_interruption_is_no_failure():
    assert is_failure(KeyError()) and is_failure(SystemExit(1))
    assert not any(map(is_failure, [None, KeyboardInterrupt(), SystemExit(0), SystemExit()]))


def test_wait_for_own_lease_exec_fails(cluster, monkeypatch):
    monkeypatch.setenv("TENURE_LEASE", "desk")
    monkeypatch.setenv("TENURE_FENCING_TOKEN", "4")
    cluster.nodes = [healthy(lease_pb2.AcquireResponse(lease=HELD))] * 3
    with pytest.raises(RuntimeError, match="--own-lease"):
        cluster.run(new_lease(cluster)._request_grant())
    with pytest.raises(LeaseHeld):
        cluster.run(new_lease(cluster, wait=0)._request_grant())
