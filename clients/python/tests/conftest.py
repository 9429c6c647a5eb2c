import os

import pytest
from fakes import Cluster

from tenure import _clock


@pytest.fixture(autouse=True)
def no_settings(monkeypatch):
    for name in [name for name in os.environ if name.startswith("TENURE_") and name != "TENURE_BIN"]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("TENURE_CONTEXT", "none")


@pytest.fixture
def cluster(monkeypatch):
    cluster = Cluster()
    monkeypatch.setattr(_clock, "now", lambda: cluster.now)
    return cluster
