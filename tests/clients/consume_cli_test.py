#!/usr/bin/env python3
"""`weir consume` with transactions, tombstones, topic patterns and consumer groups."""
import json
import os
import pty
import subprocess

from ask import Client
from cli import INTERRUPTED, NOT_FOUND, REFUSED, USAGE, Running, command, rows, weir
from node import WAIT_S, Node, Tests, missing, until
from transaction_client import Producer, repeat, stable_end


def values(at, *arguments):
    return weir(at, "consume", *arguments)[0].split()


def fill(at, topic, partitions, numbers):
    lines = "".join(json.dumps({"value": str(n), "partition": n % partitions}) + "\n" for n in numbers)
    weir(at, "produce", topic, "--input", "jsonl", stdin=lines)


def committed(at, group):
    return [row["committed"] for row in rows(at, "offsets", "-g", group)]


def shares(at, group):
    """Each member's partitions, once the group is stable."""
    found = rows(at, "group", "list", group + "*")
    if not found or found[0]["state"] != "Stable":
        return []
    return sorted(member["partitions"] or "" for member in rows(at, "group", "members", group))


def only_committed_records_are_read_by_default(at):
    weir(at, "topic", "create", "txn")
    with Client(at) as client:
        a, b = Producer(client, "a"), Producer(client, "b")
        for producer, value in [(a, b"aborted-1"), (b, b"kept-1"), (a, b"aborted-2")]:
            producer.send("txn", 0, value)
        repeat(a.end, False)
        repeat(b.end, True)
        a.send("txn", 0, b"kept-2")
        repeat(a.end, True)
        b.send("txn", 0, b"aborted-3")
        repeat(b.end, False)
        until(lambda: stable_end(client, "txn", 0) == 9, "the markers")
        a.send("txn", 0, b"open")
        out, err = weir(at, "consume", "txn", "-e")
        assert out.split() == ["kept-1", "kept-2"] and "offset 9 of 10 because a transaction is still open" in err, (out, err)
        assert values(at, "txn", "-e", "--from", "2") == ["kept-2"], "starting inside an aborted transaction"
        assert len(values(at, "txn", "-e", "--isolation", "read_uncommitted")) == 6
    assert "committed or uncommitted" in weir(at, "consume", "txn", "--isolation", "x", expect=USAGE)[1]


def a_tombstone_differs_from_an_empty_value(at):
    weir(at, "produce", "users", "-k", "empty", "")
    weir(at, "produce", "users", "-k", "a", "--tombstone", stdin="not read\n")
    weir(at, "produce", "users", "-Z", "--input", "%k=%v", stdin="b=\nc=3\n")
    weir(at, "produce", "users", "-Z", "--input", "%k", stdin="d\n")
    assert [(r["key"], r["value"]) for r in rows(at, "consume", "users", "-e")] == [
        ("empty", ""), ("a", None), ("b", None), ("c", "3"), ("d", None)]
    out, err = weir(at, "consume", "users", "-n", "3")
    assert out == "\n\n\n" and err.count("--null") == 1, "a pipe gets no marker"
    assert values(at, "users", "-n", "2", "--null", "NULL", "-o", "%k=%v{hex}:%s\\n") == ["empty=:0", "a=NULL:-1"]
    ours, theirs = pty.openpty()
    subprocess.run(command(at, "consume", "users", "-n", "2"), stdout=theirs, check=True, timeout=WAIT_S)
    os.close(theirs)
    with open(ours, "rb") as terminal:
        assert [terminal.readline(), terminal.readline()] == [b"\r\n", b"<null>\r\n"]
    assert "-k KEY" in weir(at, "produce", "users", "--tombstone", "a", expect=USAGE)[1]


def patterns_select_topics(at):
    for topic in ("logs.a", "logs.b", "other"):
        weir(at, "produce", topic, topic)
    assert values(at, "logs.*", "logs.a", "-e") == ["logs.a", "logs.b"]
    assert values(at, "-r", r"\.b$", "other", "--idle-timeout", "1ms") == ["logs.b", "other"]
    assert "no topic matches" in weir(at, "consume", "none*", "-e", expect=NOT_FOUND)[1]
    weir(at, "consume", "-r", "(", expect=USAGE)


def new_topics_and_partitions_are_noticed(at):
    for topic in ("new.1", "new.gone"):
        weir(at, "produce", topic, "0")
    with Running(command(at, "consume", "new.*")) as alone, Running(command(at, "consume", "new.*", "-g", "new")) as member:
        until(lambda: alone.lines() == member.lines() == ["0", "0"], "the first records")
        weir(at, "topic", "add-partitions", "new.1", "2")
        weir(at, "topic", "delete", "new.gone", "--yes")
        weir(at, "produce", "new.1", "-p", "1", "1")
        weir(at, "produce", "new.2", "2")
        until(lambda: sorted(alone.lines()) == sorted(member.lines()) == ["0", "0", "1", "2"], "the new records")
        assert (alone.stop(), member.stop()) == (INTERRUPTED, INTERRUPTED), (alone.errors(), member.errors())


def a_group_continues_after_what_was_printed(at):
    weir(at, "produce", "resume", *"abcdef")
    assert values(at, "resume", "-g", "resume", "-n", "2") == ["a", "b"]
    assert committed(at, "resume") == [2] and rows(at, "group", "members", "resume") == []
    with open("/dev/full", "wb") as full:
        done = subprocess.run(command(at, "consume", "resume", "-g", "resume", "-e"), stdout=full, stderr=subprocess.PIPE,
                              check=False, timeout=WAIT_S)
    assert done.returncode == REFUSED and committed(at, "resume") == [2], "output that was lost is not committed"
    weir(at, "topic", "trim", "resume", "--to", "4", "--yes")
    out, err = weir(at, "consume", "resume", "-g", "resume", "--from", "end", "-e")
    assert out.split() == ["e", "f"] and "offsets 2 to 3 have been deleted" in err, (out, err)
    assert values(at, "resume", "-g", "late", "--from", "end", "-e") == [] and committed(at, "late") == [6]
    with Client(at) as client:
        client.commit("late", "resume", {0: 99})
    out, err = weir(at, "consume", "resume", "-g", "late", "-n", "1")
    assert out == "e\n" and "past the end" in err, (out, err)
    weir(at, "consume", "resume", "-g", "resume", "-p", "0", expect=USAGE)


def partitions_are_shared_with(at, assignor):
    """The other member is kcat with that assignor, or a second weir. Our member joins first, so it assigns."""
    name = f"shared-{assignor}"
    ours = command(at, "consume", name, "-g", name)
    other = ours if assignor == "weir" else ["kcat", "-b", at, "-q", "-u", "-X", f"partition.assignment.strategy={assignor}",
                                             "-X", "heartbeat.interval.ms=200", "-G", name, name]
    weir(at, "topic", "create", name, "-p", "4")
    fill(at, name, 4, range(8))
    with Running(ours) as first:
        until(lambda: len(first.lines()) == 8, "the first records")
        with Running(other) as second:
            until(lambda: [bool(share) for share in shares(at, name)] == [True, True], "the rebalance")
            fill(at, name, 4, range(8, 16))
            until(lambda: (len(first.lines()), len(second.lines())) == (12, 4), "half of the records in each member")
            assert first.stop() == INTERRUPTED
            fill(at, name, 4, range(16, 20))
            until(lambda: len(second.lines()) >= 8, "the remaining member to take over")
            assert sorted(map(int, first.lines() + second.lines())) == list(range(20))


def main():
    tests = Tests()
    with Node("group.initial.rebalance.delay.ms=0") as node:
        for test in (only_committed_records_are_read_by_default, a_tombstone_differs_from_an_empty_value, patterns_select_topics,
                     new_topics_and_partitions_are_noticed, a_group_continues_after_what_was_printed):
            tests.test(test, node.at)
        tests.test(partitions_are_shared_with, node.at, "weir")
        if missing("kcat"):
            tests.skip("partitions are shared with librdkafka", "install kcat")
        else:
            tests.test(partitions_are_shared_with, node.at, "cooperative-sticky")
    tests.end()


if __name__ == "__main__":
    main()
