#!/usr/bin/env python3
"""format_6.py BROKER ARCHIVE: writes the data directories of a three-node cluster in format 6, and packs them with its object store.

Beyond the content of three_nodes.py, at feature level 3, they have:

- A link whose source is gone. One of its mirrors is still copying, and has holes, an open transaction and a copied group offset. The
  other was promoted and written to.
- A tiered topic with an aborted transaction, and one that was restored from an earlier cluster. Their records are only in the store,
  which also has the cluster's heartbeat and snapshots.

clients/released_data_test.py opens the archive.
"""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import three_nodes
from ask import TOPIC, Client, patiently
from cli import retry, rows, weir
from format_4 import AGELESS, listed
from links import SMALL, by_topic, catch_up, records, values
from node import Node, until
from transaction_client import Producer, repeat, stable_end

ARCHIVE = HERE / "format-6.tar.xz"
STORE = "store"
SOURCE = "127.0.0.1:19921"  # the link keeps this address, which is below the ports of the tests
LINK, COPYING, PROMOTED, TIERED, RESTORED = "old", "old.copying", "old.promoted", "tiered", "restored"
COPIED_GROUP, TIERED_GROUP = "copied-readers", "tiered-readers"
MIRRORED = {0: "kept", 3: "newest", 4: "committed", 8: "after the stop"}  # then comes the open transaction
MIRROR_END = 10
ARCHIVED = ["first", "committed", "after the stop"]
SCHEMA = '{"type":"fixed","name":"Money","size":8}'
KEEP = {"retention.ms": "-1"}
TIERING = KEEP | {"remote.storage.enable": "true", "weir.remote.lag.max.ms": "0", "local.retention.ms": "1"}
SETTINGS = (*AGELESS, "log.retention.check.interval.ms=100", "weir.link.sync.interval.ms=100", "weir.remote.state.topic.num.partitions=1",
            "weir.remote.snapshot.interval.ms=200", "weir.remote.heartbeat.interval.ms=500")


def store_in(folder):
    return f"weir.remote.url=file://{folder}/{STORE}"


def produce(at, topic, *arguments):
    """Waits until the topic is writable."""
    retry(at, "produce", topic, *arguments)


def await_upload(cluster, topic, is_deleted_locally=False):
    def is_done():
        [p] = listed(cluster, "topic", "describe", topic)[0]["partitions"]
        remote = p.get("remote") or {}
        return p["end"] and remote.get("remote_end") == p["end"] and (not is_deleted_locally or remote["local_start"] == p["end"])
    until(is_done, f"{topic} is uploaded")


# ---- writing ----


def transact(producer, topic):
    for value, commit in (b"committed", True), (b"aborted", False):
        producer.send(topic, 0, value)
        repeat(producer.end, commit)


def fill_source(source, client):
    client.create(PROMOTED, 1, KEEP)
    produce(source.at, PROMOTED, "copied")
    client.create(COPYING, 1, KEEP)
    for key, value in ("a", "kept"), ("b", "old"), ("b", "older"), ("b", "newest"):
        produce(source.at, COPYING, value, "-k", key)
    client.alter(TOPIC, COPYING, {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
    until(lambda: values(source.at, COPYING) == ["kept", "newest"])
    client.alter(TOPIC, COPYING, dict.fromkeys(("cleanup.policy", "max.compaction.lag.ms")))
    transact(patiently(Producer, client, "source"), COPYING)
    patiently(client.coordinator, COPIED_GROUP)
    patiently(client.commit, COPIED_GROUP, COPYING, {0: 4})


def write_tiered(cluster, client):
    with Node(*SMALL, *SETTINGS, store_in(cluster.folder)) as earlier, Client(earlier.at) as own:
        own.create(RESTORED, 1, TIERING)
        produce(earlier.at, RESTORED, "earlier")
        await_upload(earlier, RESTORED, True)
    retry(cluster.at, "remote", "restore", RESTORED, "-r", "3")
    produce(cluster.at, RESTORED, "later")
    client.create(TIERED, 1, TIERING)
    produce(cluster.at, TIERED, "first")
    transact(Producer(client, "tiered"), TIERED)
    await_upload(cluster, TIERED, True)
    client.commit(TIERED_GROUP, TIERED, {0: 1})
    retry(cluster.at, "schema", "add", "money", "-", stdin=SCHEMA)


def has_snapshots(cluster):
    def newest(series):
        with contextlib.suppress(FileNotFoundError, ValueError):
            return max(pathlib.Path(cluster.folder, STORE).glob(f"clusters/*/{series}-*[0-9]"), key=lambda path: path.name).read_bytes()
        return b""
    return b"Money" in newest("metadata") and TIERED_GROUP.encode() in newest("offsets")


def write_more(cluster, client):
    source = Node(*SMALL, "log.cleaner.backoff.ms=100")
    source.at = SOURCE
    with source, Client(source.at) as old:
        fill_source(source, old)
        retry(cluster.at, "link", "create", LINK, "--source", source.at, "-r", "3", "--if-not-exists")
        catch_up(cluster.at, LINK, COPYING, PROMOTED)
        weir(cluster.at, "link", "promote", LINK, PROMOTED, "--quiet-time", "100ms")
        write_tiered(cluster, client)
        three_nodes.restart(cluster, signal.SIGTERM)
        produce(source.at, COPYING, "after the stop")
        Producer(old, "source", 600_000).send(COPYING, 0, b"open")
        until(lambda: client.end_of(COPYING, 0) == MIRROR_END)
        until(lambda: client.committed(COPIED_GROUP))
    produce(cluster.at, PROMOTED, "written here")
    produce(cluster.at, TIERED, "after the stop")
    for topic in TIERED, RESTORED:
        await_upload(cluster, topic, True)
    until(lambda: has_snapshots(cluster))
    check(cluster)


def with_store(cluster):
    pathlib.Path(cluster.folder, STORE).mkdir(exist_ok=True)
    return cluster.set(store_in(cluster.folder))


# ---- checking ----


def unpacked(archive):
    return with_store(three_nodes.unpacked(archive, *SETTINGS))


def check_tiered(at, client):
    assert values(at, TIERED) == ARCHIVED and values(at, RESTORED) == ["earlier", "later"]
    assert "aborted" in retry(at, "consume", TIERED, "-e", "--isolation", "read_uncommitted")
    assert patiently(client.committed, TIERED_GROUP) == {(TIERED, 0): (1, "")}
    assert json.loads(retry(at, "schema", "get", "money")) == json.loads(SCHEMA)


def check(cluster):
    """It changes nothing."""
    client = three_nodes.AnyNode(cluster)
    assert {r["offset"]: r["value"] for r in records(cluster.at, COPYING)} == MIRRORED
    assert (stable_end(client, COPYING, 0), client.end_of(COPYING, 0)) == (MIRROR_END - 1, MIRROR_END)
    assert values(cluster.at, PROMOTED) == ["copied", "written here"]
    assert client.committed(COPIED_GROUP) == {(COPYING, 0): (4, "")}
    mirrors = [listed(cluster, "topic", "describe", topic)[0]["mirror"] for topic in (COPYING, PROMOTED)]
    assert [(m["link"], m["read_only"]) for m in mirrors] == [(LINK, True), (LINK, False)], mirrors
    check_tiered(cluster.at, client)
    assert by_topic(listed(cluster, "remote", "list"), "state") == {TIERED: "local", RESTORED: "restored"}


def fail_over_and_upload(cluster):
    """The failover aborts the open transaction. It works once."""
    retry(cluster.at, "link", "failover", LINK, COPYING, "--yes")
    for topic in COPYING, PROMOTED, TIERED, RESTORED:
        produce(cluster.at, topic, "new")
    until(lambda: values(cluster.at, COPYING)[:len(MIRRORED) + 1] == [*MIRRORED.values(), "new"])
    for topic in TIERED, RESTORED:
        await_upload(cluster, topic)


def restore_from_the_store(archive):
    """--force, because this machine's clock may be behind the heartbeat."""
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        shutil.unpack_archive(archive, folder)
        with Node(*SMALL, *SETTINGS, store_in(folder)) as node, Client(node.at) as client:
            assert {row["result"] for row in rows(node.at, "remote", "restore", "--all", "--force")} == {"restored"}
            assert patiently(client.committed, TIERED_GROUP) == {(TIERED, 0): (0, "")}  # the snapshot does not say what was uploaded
            weir(node.at, "group", "delete", TIERED_GROUP, "--yes")
            weir(node.at, "remote", "restore", "--all", "--force", "--latest-offsets")
            check_tiered(node.at, client)


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more, SETTINGS, with_store, (STORE,))
