#!/usr/bin/env python3
"""format_8.py BROKER ARCHIVE: writes the data directories of a three-node cluster in format 8, and packs them with its object store.

They have the content of format_6.py at feature level 5, and so the cluster's identity, the nodes' histories, a range of schema ids, and
the newer manifests and heartbeat. Beyond that, they have:

- A topic that a reversal has truncated, with a record that its new source had trimmed.
- The reserved name of a deleted SQS queue.

clients/released_data_test.py opens the archive.
"""
import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import format_6
import three_nodes
from ask import Client
from cli import retry, rows, weir
from format_6 import produce
from links import SMALL, catch_up, values
from node import Node, until
from sqs_client import Sqs, with_sqs

ARCHIVE = HERE / "format-8.tar.xz"
STANDBY = "127.0.0.1:19922"  # the link keeps this address, which is below the ports of the tests
LINK, REVERSED, DELETED = "dr", "reversed", "deleted-queue"
KEPT = ["trimmed on the standby", "copied", "written on the standby"]
RANGES_START = 100_000_000


def write_reversed(cluster, client):
    standby = Node(*SMALL)
    standby.at = STANDBY
    with standby, Client(standby.at) as other:
        client.create(REVERSED, 1, format_6.KEEP)
        for value in KEPT[:2]:
            produce(cluster.at, REVERSED, value)
        retry(standby.at, "link", "create", LINK, "--source", cluster.at, "--topics", REVERSED, "--if-not-exists")
        catch_up(standby.at, LINK, REVERSED)
        weir(standby.at, "link", "failover", LINK, "--yes")
        produce(standby.at, REVERSED, KEPT[2])
        other.trim(REVERSED, 0, 1)
        produce(cluster.at, REVERSED, "truncated")
        weir(cluster.at, "link", "reverse", LINK, "--source", standby.at, "--save-to", f"{standby.data}/saved", "--yes")
        until(lambda: values(cluster.at, REVERSED) == KEPT)


def write_more(cluster, client):
    format_6.write_more(cluster, client)
    write_reversed(cluster, client)
    sqs = Sqs(cluster.members[0].sqs)
    sqs.ok("DeleteQueue", QueueUrl=sqs.create(DELETED))


def prepare(cluster):
    with_sqs(cluster.members[0])
    return format_6.with_store(cluster)


def check(cluster):
    """It fails over, so it works once."""
    assert values(cluster.at, REVERSED) == KEPT
    retry(cluster.at, "link", "failover", LINK, "--yes")
    produce(cluster.at, REVERSED, "new")
    assert values(cluster.at, REVERSED)[:len(KEPT) + 1] == [*KEPT, "new"]
    with Client(cluster.members[0].at) as client:
        client.call("metadata", 12, topics=[{"name": DELETED}, {"name": "automatic"}], allow_auto_topic_creation=True)
    until(lambda: "automatic" in retry(cluster.at, "topic", "list"))
    assert DELETED not in retry(cluster.at, "topic", "list")
    retry(cluster.at, "schema", "add", "later", "-", stdin='"long"')
    ids = {row["subject"]: row["id"] for row in rows(cluster.at, "schema", "list")}
    assert ids["later"] > ids["money"] > RANGES_START, ids


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more, format_6.SETTINGS, prepare, (format_6.STORE,))
