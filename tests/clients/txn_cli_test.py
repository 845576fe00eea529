#!/usr/bin/env python3
"""`weir txn ...`: what is open, what waits for it, what hangs; and how an operator ends it. The names in it are hostile."""
import contextlib
import json
import pty
import signal
import subprocess
import time

from acl_cluster import CLUSTER, AclCluster, acl
from ask import Client, accept, patiently
from batch import batch, record
from cli import NOT_FOUND, OK, PARTLY, REFUSED, USAGE, command, weir
from cluster import Cluster, create
from node import KAFKA, WAIT_S, WEIR, Node, Tests, missing, until
from transaction_client import Producer, refused, repeat, stable_end
from writer import PARTITIONS

HOSTILE = "\x1b[31m\"row\",\n[a*]'; \u202e\\"
LONG_MS = 600000  # the timeout of a transaction that must stay open during slow steps
SETTLE_S = 3  # how long the command line waits for an election


def out(node, *arguments):
    return weir(node.at, *arguments)[0]


def rows(node, *arguments):
    return json.loads(out(node, *arguments, "-o", "json"))


def row(node, name, *arguments):
    found = [r for r in rows(node, "txn", "list", *arguments) if r["transactional_id"] == name]
    assert len(found) <= 1, found
    return found[0] if found else None


def nothing_is_there_at_first(node):
    assert rows(node, "txn", "list") == []
    assert out(node, "txn", "list", "--hanging", "5m", "-o", "name") == ""
    for verb in (["describe"], ["abort", "--yes"]):
        assert "there is no transactional id pay" in weir(node.at, "txn", *verb, "pay", expect=NOT_FOUND)[1]
        assert "producer 7" in weir(node.at, "txn", *verb, "--producer", "7", expect=NOT_FOUND)[1]
    assert "name the transaction" in weir(node.at, "txn", "abort", expect=USAGE)[1]
    assert "needs one of: list describe abort" in weir(node.at, "txn", expect=USAGE)[1]
    assert "expected a duration" in weir(node.at, "txn", "list", "--hanging", "long", expect=USAGE)[1]


def an_open_transaction_is_shown_with_what_waits_for_it(node):
    with Client(node.at) as client:
        client.create("pay", 3)
        producer = Producer(client, "payer")
        assert row(node, "payer") == {
            "transactional_id": "payer", "producer_id": producer.id, "producer_epoch": 0, "state": "Empty", "since": None,
            "partitions": 0, "blocks": 0}
        before = int(time.time() * 1000)
        for partition in (0, 0, 2):
            producer.send("pay", partition, b"open")
        client.produce("pay", 2, batch(records=record(value=b"not in it")))
        found = row(node, "payer")
        assert before - 1000 <= found.pop("since") <= int(time.time() * 1000), found
        assert found == {"transactional_id": "payer", "producer_id": producer.id, "producer_epoch": 0, "state": "Ongoing",
                         "partitions": 2, "blocks": 4}, found
        places = rows(node, "txn", "describe", "payer")
        assert [(p["topic"], p["partition"], p["first_offset"], p["blocks"], p["timeout_ms"]) for p in places] == [
            ("pay", 0, 0, 2, 60000), ("pay", 2, 0, 2, 60000)], places
        told = out(node, "txn", "describe", "payer")
        assert told.startswith("payer: Ongoing since 20") and "timeout 1m00s" in told and "LAST-WRITE" in told, told
        assert [r["transactional_id"] for r in rows(node, "txn", "list", "pay*")] == ["payer"]
        assert rows(node, "txn", "list", "ship*") == []
        assert row(node, "payer", "--hanging", "0s") is None, "its time-out is not over"
        repeat(producer.end, True)
        until(lambda: row(node, "payer")["state"] == "CompleteCommit")
        assert (row(node, "payer")["since"], row(node, "payer")["blocks"]) == (None, 0)


def an_operator_aborts_one(node):
    with Client(node.at) as client:
        producer = Producer(client, "stuck")
        producer.send("pay", 1, b"never")
        assert "--yes" in weir(node.at, "txn", "abort", "stuck", expect=USAGE)[1]
        assert out(node, "txn", "abort", "stuck", "--dry-run") == "stuck: Ongoing, 1 partition, 1 record blocked\n"
        assert row(node, "stuck")["state"] == "Ongoing"
        assert rows(node, "txn", "abort", "stuck", "--yes") == [
            {"transactional_id": "stuck", "producer_id": producer.id, "result": "aborted"}]
        assert stable_end(client, "pay", 1) == client.end_of("pay", 1)
        assert refused(producer.end, True) == "PRODUCER_FENCED"
        assert "has no open transaction" in weir(node.at, "txn", "abort", "stuck", "--yes", expect=REFUSED)[1]


def names_do_not_break_out(node):
    with Client(node.at) as client:
        producer = Producer(client, HOSTILE)
        producer.send("pay", 1, b"x")
        assert row(node, HOSTILE)["state"] == "Ongoing"
        assert "\x1b" not in out(node, "txn", "list") + out(node, "txn", "describe", HOSTILE)
        assert len([line for line in out(node, "txn", "list").splitlines() if "Ongoing" in line]) == 1
        assert json.loads(out(node, "txn", "list", "-o", "jsonl").splitlines()[0])["transactional_id"] == HOSTILE
        assert rows(node, "txn", "abort", HOSTILE, "--yes")[0]["transactional_id"] == HOSTILE


def forgotten(client):
    """A transaction that is open in two partitions, and unknown: somebody has deleted the coordinators' topic."""
    producer = Producer(client, "forgotten")
    producer.send("pay", 0, b"hangs")
    producer.send("pay", 1, b"hangs")
    answer = client.call("delete_topics", 5, topic_names=["__transaction_state"], timeout_ms=10000)
    accept(answer["responses"][0], "DeleteTopics")
    return producer


def one_that_its_coordinator_forgot_hangs_until_somebody_ends_it(node):
    with Client(node.at) as client:
        producer = forgotten(client)
        found = [r for r in rows(node, "txn", "list", "--hanging", "0s") if r["producer_id"] == producer.id]
        assert [(r["transactional_id"], r["state"], r["partitions"], r["blocks"]) for r in found] == [
            (None, "Forgotten", 2, 2)], found
        told = out(node, "txn", "describe", "--producer", str(producer.id))
        assert told.startswith(f"producer {producer.id}: Forgotten since "), told
        assert rows(node, "txn", "abort", "--producer", str(producer.id), "--yes") == [
            {"transactional_id": None, "producer_id": producer.id, "result": "aborted"}]
        for partition in (0, 1):
            assert stable_end(client, "pay", partition) == client.end_of("pay", partition)
        assert rows(node, "txn", "list") == []


def all_hanging_transactions_are_aborted_and_no_other(node):
    abort = "txn", "abort", "--hanging"
    with Client(node.at) as client:
        lost = forgotten(client)
        live = Producer(client, "live", LONG_MS)
        live.send("pay", 0, b"runs")
        weir(node.at, *abort, "long", expect=USAGE)
        assert out(node, *abort, "0s", "--dry-run").startswith(f"producer {lost.id}: Forgotten")
        assert [r["producer_id"] for r in rows(node, *abort, "0s", "--yes")] == [lost.id]
        assert rows(node, *abort, "0s", "--yes") == []
        live.end(True)
        until(lambda: stable_end(client, "pay", 0) == client.end_of("pay", 0))


def a_transaction_is_found_after_its_records_were_deleted(node):
    with Client(node.at) as client:
        lost = forgotten(client)
        ends = [{"partition_index": partition, "offset": -1} for partition in (0, 1)]
        for result in client.call("delete_records", 2, topics=[{"name": "pay", "partitions": ends}], timeout_ms=10000)["topics"][0]["partitions"]:
            accept(result, "DeleteRecords")
        assert [r["producer_id"] for r in rows(node, "txn", "abort", "--hanging", "0s", "--yes")] == [lost.id]


def a_transaction_that_the_user_cannot_see_is_not_aborted():
    with AclCluster([]) as cluster:
        at = cluster.members[0].open
        cluster.create("pay")
        cluster.add(acl("ANONYMOUS", "Alter Cluster", CLUSTER), acl("ANONYMOUS", "Read Topic", "pay"))
        producer = Producer(cluster.admin, "hidden", LONG_MS)
        producer.send("pay", 0, b"runs")
        assert "look Forgotten" in weir(at, "txn", "list")[1]
        for which in ("--producer", str(producer.id)), ("--hanging", "0s"):
            assert "may be running" in weir(at, "txn", "abort", *which, "--yes", expect=REFUSED)[1]
        assert "Read on __consumer_offsets" in weir(at, "txn", "abort", "--hanging", "1h", "--yes", expect=REFUSED)[1]
        assert stable_end(cluster.admin, "pay", 0) == 0


def kafkas_tool(node, *arguments):
    """Rows below the head, as lists of words."""
    done = subprocess.run([KAFKA, "run", "transactions", "--bootstrap-server", node.at, *arguments], capture_output=True, text=True,
                          timeout=WAIT_S, check=False)
    assert done.returncode == 0, done
    return [line.split() for line in done.stdout.splitlines()[1:]]


def kafkas_tool_finds_and_ends_it(node):
    with Client(node.at) as client:
        producer = forgotten(client)
        found = kafkas_tool(node, "find-hanging", "--topic", "pay")
        assert [(words[0], words[1], words[2]) for words in found] == [
            ("pay", "0", str(producer.id)), ("pay", "1", str(producer.id))], found
        for words in found:
            kafkas_tool(node, "abort", "--topic", "pay", "--partition", words[1], "--start-offset", words[5])
        assert kafkas_tool(node, "find-hanging", "--topic", "pay") == []
        producer = Producer(client, "known", LONG_MS)
        producer.send("pay", 0, b"open")
        assert [words[0::3] for words in kafkas_tool(node, "list")] == [["known", "Ongoing"]]
        assert kafkas_tool(node, "describe", "--transactional-id", "known")[0][-1] == "pay-0"
        assert str(producer.id) in [w[0] for w in kafkas_tool(node, "describe-producers", "--topic", "pay", "--partition", "0")]
        kafkas_tool(node, "forceTerminateTransaction", "--transactionalId", "known")
        assert stable_end(client, "pay", 0) == client.end_of("pay", 0)


class Everywhere:
    """A client of a cluster: asks one node after the other until one is in charge."""

    def __init__(self, cluster):
        self.clients = [Client(member.at) for member in cluster.members]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for client in self.clients:
            client.__exit__()

    def call(self, name, version, **fields):
        for client in self.clients:
            answer = client.call(name, version, **fields)
            if not any(word in str(answer) for word in ("NOT_COORDINATOR", "NOT_LEADER_OR_FOLLOWER")):
                break
        return answer


@contextlib.contextmanager
def abort_that_is_confirmed_afterwards(cluster, name):
    """The command has found the coordinator when the block begins."""
    ours, theirs = pty.openpty()
    with open(ours, "wb", buffering=0) as keyboard, open(theirs, "rb") as terminal, subprocess.Popen(
            command(cluster.at, "txn", "abort", name), stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            assert b"Ongoing" in process.stderr.readline()
            yield
            keyboard.write(b"y\n")
            said = process.communicate(timeout=WAIT_S)
            assert process.returncode == OK and b"aborted" in said[0], said
        finally:
            process.kill()


def all_nodes_are_asked_and_one_may_go(cluster):
    names = ["moves", *(f"on-all-{i}" for i in range(8))]
    create(cluster, "pay")

    def listing(at):
        """None if the command has given up on an election that takes too long."""
        began = time.monotonic()
        found = subprocess.run([WEIR, "txn", "list", "-b", at, "-o", "json"], capture_output=True, timeout=WAIT_S, check=False)
        if found.returncode == PARTLY and time.monotonic() - began >= SETTLE_S:
            return None
        assert found.returncode == OK, found
        return found.stdout

    def ongoing(at):
        return sorted(r["transactional_id"] for r in json.loads(until(lambda: listing(at), "a complete list"))
                      if r["state"] == "Ongoing" and r["blocks"] > 0)

    with Everywhere(cluster) as client:
        for i, name in enumerate(names):
            patiently(Producer(client, name, LONG_MS).send, "pay", i % PARTITIONS, b"open")
        found = patiently(lambda: accept(client.call("find_coordinator", 3, key=names[0], key_type=1), "FindCoordinator"))
    victim, other = cluster.members[found["node_id"] - 1], cluster.members[found["node_id"] - 2]
    for member in cluster.members:
        assert ongoing(member.at) == names, f"node {member.number}"
    with abort_that_is_confirmed_afterwards(cluster, names[0]):
        victim.end(signal.SIGKILL)
        assert ongoing(other.at) == names
    done = rows(cluster, "txn", "abort", "on-all-*", "--yes")
    assert sorted(r["transactional_id"] for r in done if r["result"] == "aborted") == names[1:], done
    assert sum(r["blocks"] for r in rows(cluster, "txn", "list")) == 0
    victim.start()


def main():
    tests = Tests()
    with Node() as node:
        for function in (nothing_is_there_at_first, an_open_transaction_is_shown_with_what_waits_for_it, an_operator_aborts_one,
                         names_do_not_break_out, one_that_its_coordinator_forgot_hangs_until_somebody_ends_it,
                         all_hanging_transactions_are_aborted_and_no_other, a_transaction_is_found_after_its_records_were_deleted):
            tests.test(function, node)
        if absent := missing("java", "mvn"):
            tests.skip("kafkas tool finds and ends it", f"{absent} is missing")
        else:
            tests.test(kafkas_tool_finds_and_ends_it, node)
    with Cluster() as cluster:
        tests.test(all_nodes_are_asked_and_one_may_go, cluster)
    tests.test(a_transaction_that_the_user_cannot_see_is_not_aborted)
    tests.end()


if __name__ == "__main__":
    main()
