"""Which nodes get a request, and what the caller learns."""

import pytest
from fakes import BROKEN, SILENCE, TIMEOUT, UNREACHABLE, cut_off, denied, down, frozen, healthy

from tenure import LeaseLost, NotExecuted, OutcomeUnknown, Refused, _methods
from tenure.v1 import common_pb2, config_pb2, lease_pb2, order_pb2

DONE = common_pb2.ReplyHeader(serial=7)

HEDGED = [
    ("OrderService.Submit", {}),
    ("OrderService.Get", {}),
    ("LeaseService.Renew", {}),
    ("ConfigService.Stop", {"freeze": True}),
    ("ConfigService.SetKillSwitch", {"engaged": True}),
    ("ConfigService.SetMode", {"mode": common_pb2.TRADING_MODE_HALTED}),
    ("ConfigService.SetBreaker", {"forced_open": True}),
    ("ConfigService.Apply", {"dry_run": True}),
]
RESUMING = [
    ("ConfigService.Resume", {}),
    ("ConfigService.SetKillSwitch", {"engaged": False}),
    ("ConfigService.SetMode", {"mode": common_pb2.TRADING_MODE_CANCEL_ONLY}),
    ("ConfigService.SetBreaker", {"forced_open": False}),
    ("ConfigService.Apply", {}),
    ("AccountService.AcceptFinding", {}),
]


def call(cluster, name="OrderService.Submit", fields=None):
    return cluster.run(cluster.session.call(name, _methods.method(name).request_type(**fields or {})))


def test_listed_methods_exist():
    for name in _methods._LOCAL_READS | _methods._LINEARIZABLE_READS:
        assert not _methods.method(name).is_streaming
    for name in _methods._LEASE_WRITES | _methods._ORDER_WRITES:
        assert _methods.method(name).has_request_id


@pytest.mark.parametrize(("name", "fields"), HEDGED)
def test_harmless_call_passes_frozen_node(cluster, name, fields):
    cluster.nodes = [frozen, healthy(DONE), healthy(DONE)]
    assert call(cluster, name, fields) == DONE

    first, second = cluster.copies()
    assert (first.node, second.node, first.is_canceled) == (0, 1, True)
    assert first.request == second.request
    assert 0.5 <= second.at < 0.6

    call(cluster, name, fields)
    assert [sent.node for sent in cluster.copies()] == [0, 1, 1]


@pytest.mark.parametrize(("name", "fields"), RESUMING)
def test_resuming_call_avoids_frozen_node(cluster, name, fields):
    cluster.nodes = [frozen, healthy(DONE), healthy(DONE)]
    assert call(cluster, name, fields) == DONE
    assert [sent.node for sent in cluster.copies()] == [1]


@pytest.mark.parametrize("failure", [SILENCE, BROKEN])
@pytest.mark.parametrize(("name", "fields"), RESUMING)
def test_resuming_call_is_never_repeated(cluster, name, fields, failure):
    cluster.nodes = [healthy(failure), healthy(DONE), healthy(DONE)]
    with pytest.raises(OutcomeUnknown):
        call(cluster, name, fields)
    assert len(cluster.copies()) == 1


def test_resuming_call_leaves_minority(cluster):
    cluster.nodes = [cut_off, cut_off, healthy(DONE)]
    assert call(cluster, "ConfigService.Apply") == DONE
    assert [sent.node for sent in cluster.copies()] == [0, 2]


def test_order_outlasts_election(cluster):
    cluster.nodes = [healthy(BROKEN), cut_off, cut_off]
    cluster.at(0.005, lambda: cluster.nodes.__setitem__(0, down))
    cluster.at(4, lambda: cluster.nodes.__setitem__(2, healthy(DONE)))
    assert call(cluster) == DONE

    first, second = cluster.copies()
    assert len(first.request.request_id) == 16 and first.request == second.request


def test_order_without_quorum_is_not_executed(cluster):
    cluster.nodes = [cut_off, frozen, frozen]
    with pytest.raises(NotExecuted, match="NO_QUORUM"):
        call(cluster)
    assert len(cluster.copies()) == 1 and cluster.now <= TIMEOUT


@pytest.mark.parametrize("failure", [SILENCE, BROKEN])
def test_unknown_copy_outweighs_later_failures(cluster, failure):
    cluster.nodes = [lambda name, request: failure, cut_off, down]
    with pytest.raises(OutcomeUnknown):
        call(cluster)


def test_unanswered_read_is_not_executed(cluster):
    cluster.nodes = [frozen] * 3
    with pytest.raises(NotExecuted):
        call(cluster, "OrderService.Get")


def test_refusal_ends_call(cluster):
    cluster.nodes = [healthy(denied("LIMIT"))] * 3
    with pytest.raises(Refused):
        call(cluster)
    assert len(cluster.sent) == 1


def test_refusal_beside_frozen_copy_is_unknown(cluster):
    cluster.nodes = [frozen, healthy(denied("LIMIT")), down]
    with pytest.raises(OutcomeUnknown, match="LIMIT"):
        call(cluster)
    assert cluster.now < 1.1


def test_refusal_of_all_copies_is_final(cluster):
    cluster.nodes = [frozen, healthy(denied("LIMIT")), healthy(DONE)]
    cluster.at(0.9, lambda: cluster.sent[0].deliver(denied("LIMIT")))
    with pytest.raises(Refused):
        call(cluster)


def test_fenced_beside_frozen_copy_is_final(cluster):
    cluster.nodes = [frozen, healthy(LeaseLost("fenced", "FENCED")), down]
    with pytest.raises(LeaseLost):
        call(cluster)


def revoked(name, request):
    """A node that does not know the client's token. Only `WhoAmI` needs no login."""
    return healthy(DONE)(name, request) if name == "AccessService.WhoAmI" else Refused("revoked", "LOGIN_REQUIRED")


@pytest.mark.parametrize("other", [down, cut_off])
@pytest.mark.parametrize(("name", "fields"), HEDGED + RESUMING)
def test_refused_login_outranks_other_nodes(cluster, name, fields, other):
    cluster.nodes = [other, revoked, other]
    with pytest.raises(Refused, match="LOGIN_REQUIRED"):
        call(cluster, name, fields)


def test_order_beside_dead_machine_names_login(cluster):
    cluster.nodes = [frozen, revoked, revoked]
    cluster.at(1.5, lambda: cluster.sent[0].deliver(UNREACHABLE))
    with pytest.raises(Refused, match="LOGIN_REQUIRED"):
        call(cluster)


def test_read_beside_frozen_node_names_login(cluster):
    cluster.nodes = [frozen, revoked, revoked]
    with pytest.raises(Refused, match="LOGIN_REQUIRED"):
        call(cluster, "OrderService.Get")


def test_order_at_frozen_node_stays_unknown(cluster):
    cluster.nodes = [frozen, revoked, revoked]
    with pytest.raises(OutcomeUnknown, match="LOGIN_REQUIRED"):
        call(cluster)


def test_full_queue_goes_to_next_node(cluster):
    cluster.nodes = [healthy(Refused("queue is full", "LIMIT")), healthy(DONE), down]
    assert call(cluster) == DONE


def test_missing_method_fails_at_once(cluster):
    cluster.nodes = [healthy(NotExecuted("old node", "UNIMPLEMENTED"))] * 3
    with pytest.raises(NotExecuted):
        cluster.run(cluster.session.call("LeaseService.StandBy", lease_pb2.StandByRequest()))
    assert len(cluster.sent) == 3


def test_stopped_process_sends_no_late_copy(cluster):
    cluster.nodes = [frozen, healthy(DONE), healthy(DONE)]
    cluster.at(0.1, lambda: setattr(cluster, "now", 60))
    with pytest.raises(OutcomeUnknown):
        cluster.run(cluster.session.call("ConfigService.SetKillSwitch", config_pb2.SetKillSwitchRequest(engaged=True)))
    assert len(cluster.sent) == 1


def test_closing_client_keeps_outcome_unknown(cluster):
    cluster.nodes = [frozen] * 3
    cluster.at(0.1, lambda: setattr(cluster, "is_closed", True))
    with pytest.raises(OutcomeUnknown):
        call(cluster)


def test_interrupted_call_cancels_its_copy(cluster):
    cluster.nodes = [frozen] * 3
    plan = cluster.session.call("OrderService.Submit", order_pb2.SubmitRequest())
    next(plan)
    plan.close()
    assert cluster.sent[0].is_canceled
