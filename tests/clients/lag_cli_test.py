#!/usr/bin/env python3
"""Lag is what a group still has to read; `weir group seek` can always be undone; `weir topic trim` explains a refusal."""
import pathlib
import re
import tempfile

from ask import Client, patiently
from cli import CHECK, NOT_FOUND, REFUSED, rows, weir
from node import Node, Tests, until
from transaction_client import Producer, repeat, stable_end


def commit(at, group, topic, offsets, **how):
    with Client(at) as client:
        patiently(lambda: client.coordinator(group))
        patiently(lambda: client.commit(group, topic, offsets, **how))


def lags(at, group):
    return {row["partition"]: row["lag"] for row in rows(at, "group", "lag", group, "--interval", "0")}


def partitions_without_a_commit_count(at):
    weir(at, "topic", "create", "some", "-p", "3")
    weir(at, "produce", "some", "-p", "0", "a")
    weir(at, "produce", "some", "-p", "1", *"0123456789")
    commit(at, "some", "some", {0: 1})
    assert lags(at, "some") == {0: 0, 1: 10}
    assert "caught up" not in weir(at, "group", "lag", "some", "--interval", "1ms")[0].splitlines()[-1]
    weir(at, "group", "lag", "some", "--fail-if", "lag>5", expect=CHECK)
    weir(at, "topic", "trim", "some", "-p", "1", "--to", "6", "--yes")
    assert lags(at, "some") == {0: 0, 1: 4}, "deleted records cannot be read"
    assert [(g["lag"], g["status"]) for g in rows(at, "group", "list", "some")] == [(4, "unread")]


def aborted_records_and_markers_do_not_count(at):
    weir(at, "topic", "create", "txn")
    with Client(at) as client:
        producer = Producer(client, "p")
        for count, commits in [(2, True), (20, False)]:
            for _ in range(count):
                producer.send("txn", 0, b"x" * 1000)
            repeat(producer.end, commits)
        until(lambda: stable_end(client, "txn", 0) == 24, "the markers")
        for offset, lag in [(0, 2), (2, 0), (9, 0)]:
            commit(at, "txn", "txn", {0: offset})
            assert lags(at, "txn") == {0: lag}, offset
        producer.send("txn", 0, b"open")
        row = rows(at, "group", "lag", "txn", "--interval", "0")[0]
        assert row["lag"] == 1 and row["lag_ms"] is not None, "an open transaction is still to be read"


def a_seek_is_undone_from_a_read_only_directory(at):
    weir(at, "produce", "seek", *"abcde")
    commit(at, "seek", "seek", {0: 3}, metadata="a\0b")
    with tempfile.TemporaryDirectory() as home, Client(at) as client:
        err = weir(at, "group", "seek", "seek", "--shift", "-2", "--yes", folder="/proc", env={"XDG_DATA_HOME": home})[1]
        assert client.committed("seek") == {("seek", 0): (1, "")}
        weir(at, "group", "seek", "seek", "--undo", re.search(r"--undo (\S+)", err)[1], "--yes", folder=home)
        assert client.committed("seek") == {("seek", 0): (3, "a\0b")}
        err = weir(at, "group", "seek", "seek", "--shift", "99", "--yes", folder="/proc", env={"XDG_DATA_HOME": "/proc"})[1]
        assert '"offset":3' in err and client.committed("seek") == {("seek", 0): (5, "")}, err
        commit(at, "seek", "seek", {0: 3}, metadata=b"\xff")
        for move in (("--to", "start"), ("--undo", "saved")):
            saved = weir(at, "group", "seek", "seek", *move, "--yes", folder=home)[1].split()[-1]
            pathlib.Path(home, saved).rename(pathlib.Path(home, "saved"))
        assert weir(at, "group", "seek", "seek", "--to", "end", "--yes", folder="/proc", env={"XDG_DATA_HOME": "/proc"})[1].count(
            '"offset":3,"metadata_base64":"/w=="') == 1, "metadata that is not UTF-8 is restored too"
    assert "no committed offset" in weir(at, "group", "seek", "seek", "--shift", "1", "-t", "some", "--yes", expect=NOT_FOUND)[1]


def trimming_a_compacted_topic_says_why_not(at):
    weir(at, "topic", "create", "compacted", "-c", "cleanup.policy=compact")
    weir(at, "produce", "compacted", "-k", "k", "v")
    assert "cleanup.policy=compact cannot be trimmed" in weir(at, "topic", "trim", "compacted", "--to", "end", "--yes", expect=REFUSED)[1]


def main():
    tests = Tests()
    with Node() as node:
        for test in (partitions_without_a_commit_count, aborted_records_and_markers_do_not_count,
                     a_seek_is_undone_from_a_read_only_directory, trimming_a_compacted_topic_says_why_not):
            tests.test(test, node.at)
    tests.end()


if __name__ == "__main__":
    main()
