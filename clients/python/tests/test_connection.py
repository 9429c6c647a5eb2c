"""Settings, and the meaning of real gRPC failures. The server is a stand-in on a Unix socket."""

import concurrent.futures
import inspect
import math
import pickle
import tempfile

import grpc
import pytest
from google.rpc import error_details_pb2, status_pb2
from grpc_status import rpc_status

import tenure
from tenure._plan import Wait, run
from tenure.v1 import config_pb2, config_pb2_grpc


class Node(config_pb2_grpc.ConfigServiceServicer):
    status = None

    def Apply(self, request, context):
        self.metadata = dict(context.invocation_metadata())
        if self.status:
            context.abort_with_status(rpc_status.to_status(self.status))
        return config_pb2.ApplyResponse()

    def refuse(self, code, *details):
        self.status = status_pb2.Status(code=code.value[0], message="no")
        for detail in details:
            self.status.details.add().Pack(detail)


@pytest.fixture
def node():
    node = Node()
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1))
    config_pb2_grpc.add_ConfigServiceServicer_to_server(node, server)
    with tempfile.TemporaryDirectory() as directory:
        node.endpoint = f"unix:{directory}/socket"
        server.add_insecure_port(node.endpoint)
        server.start()
        yield node
        server.stop(0).wait()


def apply(endpoints, **options):
    with tenure.Client(endpoints, **options) as client:
        client.apply_desk(config_pb2.Configuration())


def info(reason, **metadata):
    return error_details_pb2.ErrorInfo(domain="tenure", reason=reason, metadata=metadata)


def violations(*reasons):
    return error_details_pb2.PreconditionFailure(violations=[{"type": reason, "description": "why"} for reason in reasons])


def test_refusal_has_reasons_and_wait(node):
    retry = error_details_pb2.RetryInfo(retry_delay={"seconds": 1, "nanos": 500_000_000})
    node.refuse(grpc.StatusCode.RESOURCE_EXHAUSTED, info("LIMIT", limits="message_rate,"), violations("LIMIT", "KILLED"), retry)
    with pytest.raises(tenure.Refused) as refused:
        apply([node.endpoint])

    error = pickle.loads(pickle.dumps(refused.value))
    assert (str(error), error.reason, error.retry_after) == ("LIMIT: no", "LIMIT", 1.5)
    assert error.denials == (tenure.Denial("LIMIT", "why", limit="message_rate"), tenure.Denial("KILLED", "why"))


@pytest.mark.parametrize(
    ("code", "details", "error"),
    [
        (grpc.StatusCode.UNAVAILABLE, [], tenure.OutcomeUnknown),
        (grpc.StatusCode.UNKNOWN, [info("OUTCOME_UNKNOWN")], tenure.OutcomeUnknown),
        (grpc.StatusCode.UNAVAILABLE, [info("REASON_OF_NEWER_VERSION")], tenure.OutcomeUnknown),
        (grpc.StatusCode.UNIMPLEMENTED, [], tenure.NotExecuted),
        (grpc.StatusCode.UNAUTHENTICATED, [], tenure.Refused),
        (grpc.StatusCode.FAILED_PRECONDITION, [info("KILLED"), violations("KILLED", "FENCED")], tenure.LeaseLost),
    ],
)
def test_status_has_its_meaning(node, code, details, error):
    node.refuse(code, *details)
    with pytest.raises(error):
        apply([node.endpoint])


@pytest.mark.parametrize("connections", ["calls", "leases"])
def test_unreachable_node_executes_nothing(node, connections):
    with tenure.Client([f"{node.endpoint}-missing"]) as client:
        nodes = getattr(client._session, connections)
        reply = nodes.send(0, "ConfigService.Apply", config_pb2.ApplyRequest(), 60)
        run(wait for wait in [Wait(math.inf, [reply.arrived])])
        assert isinstance(reply.result, tenure.NotExecuted)


def test_variables_name_node_and_token(node, monkeypatch, tmp_path):
    (tmp_path / "token").write_text("\ufeffsecret\n", encoding="utf-8")
    monkeypatch.setenv("TENURE_ENDPOINTS", f"{node.endpoint}-missing, {node.endpoint}")
    monkeypatch.setenv("TENURE_TOKEN_FILE", str(tmp_path / "token"))
    apply(None)
    assert node.metadata["authorization"] == "Bearer secret"

    apply(None, token="other")
    assert node.metadata["authorization"] == "Bearer other"


@pytest.mark.parametrize(
    "options",
    [
        {"endpoints": []},
        {"endpoints": ["http://node:7101"]},
        {"endpoints": ["node:65536"]},
        {"token": "secret\nsecret"},
        {"tls": tenure.Tls("missing.crt")},
        {"tls": tenure.Tls("")},
        {"tls": tenure.Tls(__file__, certificate=__file__)},
        {"timeout": 25.001},
    ],
)
def test_bad_setting_fails_at_once(options):
    with pytest.raises(ValueError) as error:
        tenure.Client(**{"endpoints": ["unix:unused"], "timeout": 25, **options})
    assert "secret" not in str(error.value)


def test_closed_client_refuses_calls(node):
    client = tenure.Client([node.endpoint])
    client.close()
    with pytest.raises(tenure.Closed):
        client.status()


@pytest.mark.parametrize("name", tenure.aio.__all__)
def test_both_apis_take_same_arguments(name):
    def methods(module):
        members = inspect.getmembers(getattr(module, name), inspect.isfunction)
        return {name: inspect.signature(method).parameters for name, method in members if not name.startswith("_")}

    assert methods(tenure) == methods(tenure.aio)
