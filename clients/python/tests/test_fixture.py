"""The fixtures for the tests of users."""

import tenure


def test_cluster_survives_its_faults(tenure_cluster, tenure_client):
    with tenure.Client() as desk, desk.lease("desk", ttl=90) as lease:
        assert list(desk.endpoints) == tenure_cluster.endpoints

        with tenure_cluster.frozen(1):
            assert tenure_client.get_lease("desk").token == lease.token

        tenure_cluster.kill(tenure_cluster.leader())
        assert tenure_client.get_lease("desk").token == lease.token
