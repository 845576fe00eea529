#!/usr/bin/env python3
"""After a restore or a rebuild of the quorum, no schema gets an id that the lost history has assigned."""
import contextlib
import json
import os
import pathlib
import re
import signal
import tempfile

from cli import REFUSED, attempt, retry, rows, weir
from joining import Nodes, listed_cluster, recover
from node import Node, Tests, until

TIERED = ("-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
FAR = 50_000
EARLIER = '{"weirSchemaExport":1}\n{"subject":"first","version":1,"id":1,"schema":"\\"int\\""}\n{"end":true}\n'


@contextlib.contextmanager
def directory():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        yield pathlib.Path(folder), (f"weir.remote.url=file://{folder}", "weir.remote.snapshot.interval.ms=100",
                                     "weir.remote.heartbeat.interval.ms=200", "weir.remote.state.topic.num.partitions=1")


def archive(at, topic, *arguments):
    weir(at, "produce", topic, *arguments)
    until(lambda: rows(at, "topic", "describe", topic)[0]["partitions"][0]["remote"]["remote_end"] == 1, "the upload")


def await_snapshots(store, text):
    def has_text():
        with contextlib.suppress(FileNotFoundError):
            return any(text in path.read_bytes() for path in store.glob("clusters/*/metadata-*[0-9]"))
        return False
    until(lambda: has_text() and any(store.glob("clusters/*/offsets-*[0-9]")), "the snapshots")


def record(name, field="int"):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": "f", "type": field}]})


def add(at, subject, text, *options):
    return json.loads(weir(at, "schema", "add", subject, "-", *options, "-o", "jsonl", stdin=text)[0])["id"]


def add_order(at, field):
    add(at, "part", record("Part", field))
    return add(at, "orders-value", record(f"Order_{field}", "Part"), "--reference", "Part=part")


def a_topic_is_restored_and_used_before_its_schemas():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            theirs = add_order(old.at, "int")
            archive(old.at, "orders", "--value-schema", str(theirs), '{"f":{"f":1}}')
            await_snapshots(store, b"Order_int")
        with Node(*settings) as new:
            assert "2 schemas" in weir(new.at, "remote", "restore", "orders", "--force")[1]
            ours = add_order(new.at, "string")
            assert ours > theirs + FAR
            weir(new.at, "produce", "orders", "--value-schema", str(ours), '{"f":{"f":"a"}}')
            assert "after the snapshot" in weir(new.at, "remote", "restore", "--all", "--force")[1]
            assert weir(new.at, "consume", "orders", "-e", "--decode")[0].split() == ['{"f":{"f":1}}', '{"f":{"f":"a"}}']


def a_restore_is_refused_if_an_id_means_another_schema():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            archive(old.at, "orders", "--value-schema", str(add(old.at, "orders-value", record("Order"))), '{"f":1}')
            await_snapshots(store, b"Order")
        with Node(*settings) as new:
            add(new.at, "stock-value", record("Stock"))
            for how in ("orders",), ("orders", "--skip", "acls"), ("--all",), ("--all", "--dry-run"):
                assert "wrong schema" in weir(new.at, "remote", "restore", *how, "--force", expect=REFUSED)[1]
            assert rows(new.at, "topic", "list") == []
            weir(new.at, "schema", "delete", "stock-value", "--permanent", "--yes")
            assert "deleted schema" in weir(new.at, "remote", "restore", "--all", "--force", expect=REFUSED)[1]
            add(new.at, "stock-value", record("Stock"))
            weir(new.at, "remote", "restore", "orders", "--force", "--accept-schema-conflicts")


def a_restore_is_refused_if_records_use_one_of_its_ids():
    entry = "weir-missing-schema/stock-value/1"
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            archive(old.at, "orders", "--value-schema", str(add(old.at, "orders-value", record("Order"))), '{"f":1}')
            await_snapshots(store, b"Order")
        with Node(*settings) as new:
            weir(new.at, "topic", "create", "stock", "-p", "1")
            weir(new.at, "schema", "config", entry, "--compatibility", "none")
            assert entry in weir(new.at, "remote", "restore", "--all", "--force", expect=REFUSED)[1]
            assert rows(new.at, "schema", "list") == []
            weir(new.at, "schema", "config", "--unset", "compatibility", entry)
            weir(new.at, "remote", "restore", "--all", "--force")


def a_restore_is_refused_if_the_snapshot_lacks_a_local_id():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            archive(old.at, "orders", "a")
            add(old.at, "same", record("Same"))
            await_snapshots(store, b"Same")
        for subject in "stock-value", ":.team:orders-value":
            with Node(*settings) as new:
                add(new.at, "same", record("Same"))
                add(new.at, ":.team:same", record("Same"))
                assert add(new.at, subject, record("Stock")) == 2
                for how in "orders", "--all":
                    assert "schema id 2" in weir(new.at, "remote", "restore", how, "--force", expect=REFUSED)[1]
                assert rows(new.at, "topic", "list") == []
                assert "schema id 2" in weir(new.at, "remote", "restore", "--all", "--read-only", "--accept-schema-conflicts")[1]


def is_import_refused(at, export):
    done = attempt(at, "schema", "import", "-", stdin=export)
    return done.returncode != 0 and "stored records may use id" in done.stdout + done.stderr


def ids_stay_reserved_until_they_are_released():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            archive(old.at, "orders", "--value-schema", str(add(old.at, "orders-value", record("Order"))), '{"f":1}')
            await_snapshots(store, b"Order")
        with Node(*settings) as new, Node() as other:
            weir(new.at, "remote", "restore", "orders", "--force")
            assert is_import_refused(new.at, EARLIER) and is_import_refused(new.at, EARLIER.replace("first", ":.team:orders-value"))
            weir(other.at, "topic", "create", "stock", "-p", "1")
            weir(other.at, "produce", "stock", "--value-schema", str(add(other.at, "stock-value", record("Stock"))), '{"f":1}')
            retry(new.at, "link", "create", "dr", "--source", other.at)
            release = until(lambda: re.search(r"weir-released-ids/\S+", attempt(new.at, "link", "status", "dr").stdout), "the link's refusal")[0]
            assert rows(new.at, "schema", "list") == []
            weir(new.at, "link", "alter", "dr", "--skip", "schemas")
            weir(new.at, "remote", "restore", "--all", "--force")
            late = EARLIER.replace('"id":1', '"id":2')
            assert is_import_refused(new.at, late)
            weir(new.at, "schema", "config", "--compatibility", "none", release)
            weir(new.at, "schema", "import", "-", stdin=late)


def ids_are_reserved_before_a_topic_is_restored():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            archive(old.at, "orders", "a")
            weir(old.at, "schema", "config", "weir-missing-schema/orders-value/1", "--compatibility", "none")
            await_snapshots(store, b"orders-value/1")
        with Node(*settings) as new:
            assert attempt(new.at, "remote", "restore", "--all", "--force", "--replicas", "3").returncode != 0
            assert rows(new.at, "topic", "list") == [] and is_import_refused(new.at, EARLIER)
            weir(new.at, "schema", "import", "-", "--force", stdin=EARLIER)


def a_restored_cluster_leaves_the_old_range():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", "-p", "1", *TIERED)
            weir(old.at, "schema", "import", "-", stdin=EARLIER)
            known = add(old.at, "known", record("Known"))
            archive(old.at, "orders", "a")
            await_snapshots(store, b"Known")
        with Node(*settings) as new:
            weir(new.at, "remote", "restore", "--all", "--force")
            assert add(new.at, ":.unknown:next", record("Next")) > known + FAR


def a_rebuilt_quorum_leaves_the_old_range():
    with Nodes() as nodes:
        listed_cluster(nodes)
        until(lambda: attempt(nodes.at(3), "schema", "list").returncode == 0, "the registry")
        weir(nodes.at(3), "schema", "import", "-", stdin=EARLIER)
        add(nodes.at(3), "known", record("Known"))
        retry(nodes.at(3), "schema", "get", "known")
        nodes[3].end()
        lost = add(nodes.at(1), "orders-value", record("Lost"))
        saved = weir(nodes.at(1), "schema", "export", "-")[0]
        for number in 1, 2:
            nodes[number].end(signal.SIGKILL)
        recover(nodes, 3, "--yes")
        nodes[3].begin().wait()
        retry(nodes.at(3), "schema", "list")
        assert add(nodes.at(3), "orders-value", record("Next")) > lost + FAR
        assert is_import_refused(nodes.at(3), EARLIER.replace('"id":1', '"id":2').replace("first", "second"))
        weir(nodes.at(3), "schema", "import", "-", stdin=saved)
        assert "Lost" in retry(nodes.at(3), "schema", "get", "orders-value", "1")
        assert "Next" in retry(nodes.at(3), "schema", "get", "orders-value")


def a_rebuilt_quorum_reserves_ids_against_its_own_link():
    with Nodes() as nodes, Node() as source:
        listed_cluster(nodes)
        at = nodes.at(3)
        weir(source.at, "topic", "create", "orders", "-p", "1")
        retry(at, "link", "create", "dr", "--source", source.at, "--if-not-exists")
        retry(at, "topic", "describe", "orders")
        for number in 3, 2, 1:
            nodes[number].end(signal.SIGKILL)
        recover(nodes, 3, "--yes")
        for number in 3, 2, 1:
            nodes[number].begin().wait()
        weir(source.at, "produce", "orders", "--value-schema", str(add(source.at, "orders-value", record("Order"))), '{"f":1}')
        until(lambda: attempt(at, "consume", "orders", "-e").stdout, "the record")
        assert rows(at, "schema", "list") == []
        weir(at, "schema", "config", "--compatibility", "none", "weir-released-ids/this-cluster")
        retry(at, "schema", "get", "orders-value")


def an_import_needs_force_for_an_id_that_records_use():
    with Node() as node:
        weir(node.at, "topic", "create", "orders", "-p", "1")
        weir(node.at, "schema", "config", "weir-missing-schema/orders-value/1", "--compatibility", "none")
        for file in EARLIER, EARLIER.replace("first", ":.team:orders-value"):
            for how in (), ("--dry-run",):
                said = weir(node.at, "schema", "import", "-", *how, stdin=file, expect=REFUSED)[1]
                assert "records of orders-value with id 1" in said and "--force" in said, said
        assert rows(node.at, "schema", "list") == []
        weir(node.at, "schema", "import", "-", stdin=EARLIER.replace("first", ":.team:first"))
        weir(node.at, "schema", "import", "-", "--force", stdin=EARLIER)
        weir(node.at, "schema", "import", "-", stdin=EARLIER)
        assert "int" in weir(node.at, "schema", "get", "--id", "1")[0]


if __name__ == "__main__":
    tests = Tests()
    tests.test(a_topic_is_restored_and_used_before_its_schemas)
    tests.test(a_restore_is_refused_if_an_id_means_another_schema)
    tests.test(a_restore_is_refused_if_records_use_one_of_its_ids)
    tests.test(a_restore_is_refused_if_the_snapshot_lacks_a_local_id)
    tests.test(ids_stay_reserved_until_they_are_released)
    tests.test(ids_are_reserved_before_a_topic_is_restored)
    tests.test(a_restored_cluster_leaves_the_old_range)
    tests.test(a_rebuilt_quorum_leaves_the_old_range)
    if os.environ.get("WEIR_DEPTH") in ("ci", "thorough"):
        tests.test(a_rebuilt_quorum_reserves_ids_against_its_own_link)
    tests.test(an_import_needs_force_for_an_id_that_records_use)
    tests.end()
