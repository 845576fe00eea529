#!/usr/bin/env python3
"""A node that runs alone, with topics, becomes a cluster while it runs: two others join by its address, at the same time."""
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from joining import Joining, nodes_of, refusal, voters
from node import CLI, WAIT_S, WEIR, Tests, free_port, run, until


def a_node_alone_becomes_a_cluster(folder):
    first = Joining(f"{folder}/first").begin().wait()
    nodes = [first]
    try:
        run(CLI, "produce", "old", "before", "-b", first.at)
        nodes += [Joining(f"{folder}/{i}", "--seed", first.at).begin() for i in (2, 3)]
        for node in nodes[1:]:
            node.wait()
        until(lambda: voters(first.at) == nodes_of(first.at) == [1, 2, 3], "not all nodes vote")
        assert run(CLI, "consume", "old", "-e", "-b", nodes[2].at) == b"before\n"
        run(CLI, "topic", "create", "new", "-r", "3", "-b", nodes[1].at)
        run(CLI, "produce", "new", "one", "-b", nodes[1].at)
        first.end(signal.SIGKILL)
        run(CLI, "produce", "new", "two", "-b", nodes[1].at)
        assert run(CLI, "consume", "new", "-e", "-b", nodes[2].at) == b"one\ntwo\n"
        first.begin().wait()
        assert run(CLI, "consume", "old", "-e", "-b", nodes[2].at) == b"before\n"
        assert nodes[2].end() == 0 # it needs its seed no more
        nodes[2].command = nodes[2].command[:-2]
        nodes[2].begin().wait()
        until(lambda: voters(nodes[2].at) == [1, 2, 3], "a node does not come back without its seed")
    finally:
        ends = [node.end() for node in nodes]
    assert ends == [0] * 3, ends


def a_node_that_was_removed_comes_back(folder):
    first = Joining(f"{folder}/a").begin().wait()
    nodes = [first]
    try:
        for i in (2, 3, 4):
            nodes.append(Joining(f"{folder}/{'abcd'[i - 1]}", "--seed", first.at).begin().wait())
            until(lambda i=i: nodes_of(first.at) == list(range(1, i + 1)), "a node does not join")
        for node in (nodes[2], nodes[3]):  # one votes about the metadata, the other does not
            number = str(nodes.index(node) + 1)
            assert node.end() == 0
            until(lambda number=number: subprocess.run([CLI, "cluster", "remove", number, "-b", first.at], capture_output=True,
                                                            check=False, timeout=WAIT_S).returncode == 0, "it is not removed")
            run(CLI, "topic", "create", f"without-{number}", "-b", first.at)
            node.command = node.command[:6]  # it needs no seed
            node.begin().wait()
            until(lambda: nodes_of(first.at) == [1, 2, 3, 4], "a removed node does not come back")
            until(lambda node=node: nodes_of(node.at) == [1, 2, 3, 4], "it does not know the cluster")
    finally:
        ends = [node.end() for node in nodes]
    assert ends == [0] * 4, ends


def a_node_with_damaged_metadata_says_what_to_do(folder):
    """The first node has no setting that names the others: it must not go on as a cluster of its own."""
    first = Joining(f"{folder}/damaged").begin().wait()
    nodes = [first] + [Joining(f"{folder}/sound-{i}", "--seed", first.at).begin().wait() for i in (2, 3)]
    try:
        until(lambda: voters(first.at) == nodes_of(first.at) == [1, 2, 3], "not all nodes vote")
        run(CLI, "topic", "create", "kept", "-r", "3", "-b", first.at)
        run(CLI, "produce", "kept", "one", "-b", first.at)
        assert first.end() == 0
        [checkpoint] = pathlib.Path(first.folder).glob("topics/__cluster_metadata/*/checkpoint")
        checkpoint.write_bytes(checkpoint.read_bytes()[::-1])
        for _ in range(2):  # the first start writes another checkpoint
            assert "an empty data directory" in (said := refusal(first)), said
        nodes[0] = Joining(f"{folder}/anew", "--seed", nodes[1].at, "--set", "node.id=1").begin().wait()  # on another port
        until(lambda: nodes_of(nodes[0].at) == [1, 2, 3], "it is not taken in")
        assert run(CLI, "consume", "kept", "-e", "-b", nodes[0].at) == b"one\n"
    finally:
        ends = [node.end() for node in nodes]
    assert ends == [0] * 3, ends


def damage_metadata(node, text):
    [segment] = pathlib.Path(node.folder).glob("topics/__cluster_metadata/*/*.log")
    assert text in segment.read_bytes()
    segment.write_bytes(segment.read_bytes().replace(text, text.upper()))
    return segment


def damaged_metadata_come_from_another_node(folder):
    """The first topic stands before all addresses in the log, and has its only replica on the first node."""
    first = Joining(f"{folder}/mends").begin().wait()
    run(CLI, "produce", "early", "one", "-b", first.at)
    nodes = [first] + [Joining(f"{folder}/helps-{i}", "--seed", first.at).begin().wait() for i in (2, 3)]
    try:
        until(lambda: voters(first.at) == nodes_of(first.at) == [1, 2, 3], "not all nodes vote")
        run(CLI, "topic", "create", "later", "-r", "3", "-b", first.at)
        assert first.end() == 0
        segment = damage_metadata(first, b"later")
        assert first.begin().wait().end() == 0
        run(CLI, "log", "verify", str(segment))

        damage_metadata(first, b"early")
        assert "start with --seed" in (said := refusal(first)), said
        first.command += ["--seed", f"127.0.0.1:{free_port()}"]
        first.begin()
        until(lambda: "still damaged" in pathlib.Path(f"{first.folder}.log").read_text(), "it does not say that it waits")
        assert first.end() == 0
        first.command[-1] = nodes[1].at
        first.begin().wait()
        assert run(CLI, "consume", "early", "-e", "-b", first.at) == b"one\n"

        assert first.end() == 0
        for lose in (segment.unlink, lambda: shutil.rmtree(segment.parent)):  # no other node knows how far it went
            lose()
            assert all("an empty data directory" in refusal(first) for _ in range(2))
    finally:
        ends = [node.end() for node in nodes]
    assert ends == [0] * 3, ends


def what_cannot_join_says_why(folder):
    first = Joining(f"{folder}/alone").begin().wait()
    other = Joining(f"{folder}/other").begin().wait()
    try:
        run(CLI, "produce", "own", "x", "-b", other.at)
        other.end()
        for data, number, said in ((f"{folder}/other", "7", "belongs to a single-node cluster"),
                                   (f"{folder}/fresh", "1", "belongs to a node of the cluster")):
            done = subprocess.run([WEIR, "broker", "-d", data, "--port", "0", "--seed", first.at, "--set", f"node.id={number}"],
                                  capture_output=True, text=True, check=False, timeout=WAIT_S)
            assert done.returncode == 2 and said in done.stderr, done
        waiting = Joining(f"{folder}/waiting", "--seed", f"127.0.0.1:{free_port()}").begin()
        until(lambda: os.path.getsize(f"{folder}/waiting.log") > 0, "it does not say that it waits")
        assert waiting.end() == 0
    finally:
        first.end()


def main():
    tests = Tests()
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        tests.test(a_node_alone_becomes_a_cluster, folder)
        tests.test(a_node_that_was_removed_comes_back, folder)
        tests.test(a_node_with_damaged_metadata_says_what_to_do, folder)
        tests.test(damaged_metadata_come_from_another_node, folder)
        tests.test(what_cannot_join_says_why, folder)
    tests.end()


if __name__ == "__main__":
    main()
