#!/usr/bin/env python3
"""format_4.py BROKER ARCHIVE: writes the data directories of a three-node cluster in format 4, and packs them.

Beyond the content of three_nodes.py they have feature level 1, wall-clock stamps, a two-replica partition that one replica
has taken over, and a partition whose recovery was forced. clients/released_data_test.py opens the archive with check().
"""
import os
import pathlib
import signal
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import takeover_test as pairs
import three_nodes
from ask import TOPIC
from cluster_change_test import partitions_of
from cluster_test import weir
from transaction_test import wait_until

ARCHIVE = HERE / "format-4.tar.xz"
# In this format time switched off counts, and the archive gets older every day.
AGELESS = ("log.retention.ms=-1", "offsets.retention.minutes=2147483647", "producer.id.expiration.ms=2147483647",
           "transactional.id.expiration.ms=2147483647")
TAKEN_OVER, FORCED, STAMPED = "taken-over", "forced", "stamped"
HOMES = {TAKEN_OVER: [2, 3], FORCED: [1, 2]}
VALUES = {TAKEN_OVER: [b"both", b"alone"], FORCED: [b"both", b"after the recovery"]}
CENTURY_MS = 100 * 365 * 24 * 3600 * 1000
STAMPED_SETTINGS = {"weir.retention.from": "record", "retention.ms": str(CENTURY_MS)}
FORCED_EPOCH_MIN = 1000


def feature_level(client):
    answer = client.call("api_versions", 4, client_software_name="test", client_software_version="1")
    return next((f["max_version_level"] for f in answer["finalized_features"] if f["name"] == "weir.feature.level"), 0)


def wait_for_both_replicas(cluster):
    for topic, home in HOMES.items():
        pairs.wait_for_isr(cluster.members[2], topic, home)


def write_more(cluster, client):
    one, two, _ = cluster.members
    wait_until(lambda: feature_level(client) == 1)
    client.create(STAMPED, 1, STAMPED_SETTINGS)
    pairs.produce(cluster, STAMPED, b"stamped")
    for topic, home in HOMES.items():
        pairs.create(cluster, topic, [home])
    wait_for_both_replicas(cluster)
    for topic in HOMES:
        pairs.produce(cluster, topic, b"both")
    two.end(signal.SIGKILL)
    for topic in HOMES:
        pairs.produce(cluster, topic, b"alone")
    one.end(signal.SIGKILL)
    two.start()
    wait_until(lambda: pairs.planned(cluster, FORCED, "planned"))
    weir(cluster, "partition", "recover", FORCED, "--yes")
    pairs.produce(cluster, FORCED, VALUES[FORCED][-1])
    one.start()
    check(cluster)


def check(cluster):
    """What the archive has beyond three_nodes.check()."""
    client = three_nodes.AnyNode(cluster)
    assert feature_level(client) == 1
    wait_for_both_replicas(cluster)
    for topic, values in VALUES.items():
        assert weir(cluster, "consume", topic, "--from", "start", "--to", "end").encode().splitlines() == values, topic
    assert partitions_of(client, FORCED)[0]["leader_epoch"] >= FORCED_EPOCH_MIN
    found = client.settings(TOPIC, STAMPED)
    assert {key: found[key][0] for key in STAMPED_SETTINGS} == STAMPED_SETTINGS
    assert weir(cluster, "consume", STAMPED, "--from", "start", "--to", "end").split() == ["stamped"]


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more)
