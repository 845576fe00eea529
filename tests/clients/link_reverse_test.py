#!/usr/bin/env python3
"""What `weir link reverse` keeps, saves and refuses, and a promotion without a source.

    link_reverse_test.py [part of a test's name]
"""
import json
import pathlib
import signal
import sys
import tempfile

from ask import Client
from cli import CHECK, REFUSED, USAGE, attempt, retry, rows, weir
from joining import Nodes, listed_cluster, recover
from links import by_topic, catch_up, produce, small_node, status, values
from node import Tests, until
from tls_node import AUTHORIZER
from transaction_client import Producer, repeat

PROMOTE = ("link", "promote", "dr", "--quiet-time", "100ms")
FAST = ("log.retention.check.interval.ms=100", "log.cleaner.backoff.ms=100", "weir.erase.delay.ms=100")


def follow(west, east, *options):
    weir(west, "link", "create", "dr", "--source", east, *options)
    catch_up(west, "dr")


def reverse(new, folder):
    return "link", "reverse", "dr", "--source", new, "--yes", "--save-to", str(folder)


def saved(folder, topic):
    return {file.suffix: [json.loads(line)["value"] for line in file.read_text(encoding="utf-8").splitlines()]
            for file in (folder / topic).glob("*")}


def older_records_are_kept_or_saved(folder):
    with small_node(*FAST) as east, small_node(*FAST) as west:
        for topic in ("short", "gap", "rewritten"):
            for value in "abc":
                produce(east.at, topic, value)
        with Client(east.at) as client:
            torn = Producer(client, "torn")
            torn.send("gap", 0, b"torn")
            follow(west.at, east.at)
            weir(west.at, "link", "failover", "dr", "--yes")
            repeat(torn.end, True)
        weir(west.at, "topic", "alter", "short", "-c", "retention.ms=1", "--yes")
        produce(west.at, "gap", "deleted")
        produce(west.at, "gap", "new")
        weir(west.at, "topic", "trim", "gap", "--to", "6", "--yes")
        produce(east.at, "rewritten", "extra")
        weir(east.at, "topic", "trim", "rewritten", "--to", "1", "--yes")
        weir(west.at, "topic", "trim", "rewritten", "--to", "2", "--yes")
        until(lambda: "erased the records" in pathlib.Path(east.data, "log").read_text(encoding="utf-8"))
        weir(east.at, "topic", "add-partitions", "short", "2")
        assert "add-partitions" in weir(east.at, *reverse(west.at, folder), expect=REFUSED)[1]
        weir(west.at, "topic", "add-partitions", "short", "2")
        assert "will have a gap" in weir(east.at, *reverse(west.at, folder))[1]
        assert "retention.ms is not copied" in weir(east.at, *PROMOTE)[1]
        assert values(east.at, "short") == ["a", "b", "c"]
        assert (values(east.at, "gap"), saved(folder, "gap")) == (["a", "b", "c", "new"], {".older": ["torn"]})
        assert (values(east.at, "rewritten"), saved(folder, "rewritten")) == (["c"], {".older": ["b"], ".jsonl": ["extra"]})


def a_cluster_at_level_4_names_what_it_would_lose(folder):
    with small_node("weir.feature.level.max=4") as east, small_node() as west:
        weir(east.at, "topic", "create", "orders", "-c", "min.insync.replicas=1")
        for topic in ("orders", "trimmed"):
            produce(east.at, topic, "a", "b")
        follow(west.at, east.at)
        weir(west.at, "link", "failover", "dr", "--yes")
        weir(west.at, "topic", "trim", "trimmed", "--to", "1", "--yes")
        weir(east.at, *reverse(west.at, folder)[:-2], expect=USAGE)
        produce(east.at, "orders", "extra")
        weir(east.at, "group", "seek", "late", "--topic", "orders", "--to", "1", "--yes", folder=folder)
        plan = rows(east.at, *reverse(west.at, folder), "--dry-run")
        assert by_topic(plan, "also_lost") == {"orders": "min.insync.replicas=1, the offsets of group late", "trimmed": None}
        assert "--force" in weir(east.at, *reverse(west.at, folder), expect=REFUSED)[1]
        assert by_topic(rows(east.at, *reverse(west.at, folder), "--force"), "method") == {"orders": "delete", "trimmed": None}
        assert (saved(folder, "orders"), saved(folder, "trimmed")) == ({".jsonl": ["extra"]}, {".older": ["a"]})


def removed_rights_and_quotas_do_not_return(folder):
    def named(node):
        return [{user for user in users if user in weir(node.at, kind, "list")[0]} for kind in ("acl", "quota")]

    def give(node, user):
        weir(node.at, "acl", "add", user, "--operation", "Read", "--topic", "pay")
        weir(node.at, "quota", "set", "producer_byte_rate=1MiB", "consumer_byte_rate=1MiB", "--user", user)

    def take(user):
        weir(west.at, "acl", "delete", user, "--topic", "pay", "--yes")
        weir(west.at, "quota", "unset", "producer_byte_rate", "consumer_byte_rate", "--user", user)

    users, secured = ("early", "later", "stays", "local"), (f"authorizer.class.name={AUTHORIZER}", "super.users=User:ANONYMOUS")
    with small_node(*secured) as east, small_node(*secured) as west:
        produce(east.at, "pay", "a")
        for user in users[:3]:
            give(east, user)
        follow(west.at, east.at)
        weir(west.at, *PROMOTE)
        take("early")
        assert weir(east.at, *reverse(west.at, folder), "--dry-run")[1].count("so it is removed here") == 3
        weir(east.at, *reverse(west.at, folder))
        give(east, "local")
        east.stop()
        take("later")
        east.start()
        weir(east.at, *reverse(west.at, folder))
        weir(east.at, *PROMOTE)
        assert named(east) == [{"stays", "local"}] * 2, named(east)


def a_promotion_needs_its_source(_):
    with small_node() as east, small_node() as west:
        produce(east.at, "orders", "a")
        follow(west.at, east.at)
        east.stop()
        until(lambda: status(west.at, "dr")["state"] == "unreachable")
        assert "weir link failover dr" in weir(west.at, *PROMOTE, "--wait", "0", expect=REFUSED)[1]
        weir(west.at, *PROMOTE, "--wait", "0", "--force")
        assert "promotion is waiting" in rows(west.at, "link", "list")[0]["message"]
        assert "promotion is waiting" in weir(west.at, "cluster", "health", expect=CHECK)[0]
        weir(west.at, "link", "resume", "dr")
        assert "promotion" not in weir(west.at, "link", "list")[0]
        east.start()


def a_reversal_that_a_quorum_rebuild_has_lost_can_be_repeated(folder):
    with Nodes() as nodes, small_node() as west:
        listed_cluster(nodes)
        east = nodes.at(1)
        produce(east, "orders", "a")
        follow(west.at, east)
        weir(west.at, *PROMOTE)
        produce(west.at, "orders", "b")
        nodes[3].end(signal.SIGKILL)
        retry(east, "topic", "create", "lengthens-the-metadata", "-p", "50", "-r", "1")
        retry(east, *reverse(west.at, folder))
        until(lambda: values(east, "orders") == ["a", "b"])
        for number in (1, 2):
            nodes[number].end(signal.SIGKILL)
        recover(nodes, 3, "--yes")
        for number in (3, 1, 2):
            nodes[number].begin().wait()
        nodes.wait_for(1, 2, 3)
        until(lambda: attempt(east, *reverse(west.at, folder)).returncode == 0)
        produce(west.at, "orders", "c")
        weir(east, *PROMOTE)
        produce(east, "orders", "d")
        assert (values(east, "orders"), saved(folder, "orders")) == (["a", "b", "c", "d"], {})


def main():
    tests, wanted = Tests(), sys.argv[1] if len(sys.argv) > 1 else ""
    for test in (older_records_are_kept_or_saved, a_cluster_at_level_4_names_what_it_would_lose, removed_rights_and_quotas_do_not_return,
                 a_promotion_needs_its_source, a_reversal_that_a_quorum_rebuild_has_lost_can_be_repeated):
        if wanted in test.__name__:
            with tempfile.TemporaryDirectory(prefix="weir-test-") as name:
                tests.test(test, pathlib.Path(name))
    tests.end()


if __name__ == "__main__":
    main()
