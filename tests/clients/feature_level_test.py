#!/usr/bin/env python3
"""The cluster's feature level rises when every node supports it, can be held back, and keeps older nodes out afterwards.

Without the binaries of releases.py, the tests with earlier releases are skipped.
"""
import pathlib
import re
import signal
import subprocess
import tempfile

from ask import Client
from joining import Joining, nodes_of, refusal, voters
from node import CLI, WAIT_S, WEIR, Tests, run, until
from releases import LAST, LAST_LEVEL, LATEST_LEVEL, LEVEL_0, LEVEL_1

HOLD = ["--set", "weir.feature.level.max=0"]


def level(node):
    with Client(node.at) as client:
        answer = client.call("api_versions", 4, client_software_name="test", client_software_version="1")
    return next((f["max_version_level"] for f in answer["finalized_features"] if f["name"] == "weir.feature.level"), 0)


def log_of(node):
    return pathlib.Path(f"{node.folder}.log").read_text()


def level_after_a_change(node, topic):
    """The controller would have raised the level before it has created two topics in a row."""
    for name in (topic, f"{topic}-2"):
        until(lambda name=name: subprocess.run([CLI, "topic", "create", name, "--if-not-exists", "-r", "1", "-b", node.at],
                                                    capture_output=True, check=False, timeout=WAIT_S).returncode == 0, "no topic can be created")
    return level(node)


def restart(node, binary, *options):
    assert node.end() == 0
    node.command = [binary, *node.command[1:6], *options]
    node.begin().wait()
    until(lambda: node.at in run(CLI, "cluster", "status", "-b", node.at).decode(), "it does not come back")


def three_nodes(folder, binary, *options_of_first):
    nodes = []
    for i in (1, 2, 3):
        node = Joining(f"{folder}-{i}", *(("--seed", nodes[0].at) if nodes else options_of_first))
        node.command[0] = binary
        nodes.append(node.begin().wait())
    return nodes


def a_single_node_is_at_its_level_at_once(folder):
    node = Joining(f"{folder}/single", *HOLD).begin().wait()
    try:
        assert level_after_a_change(node, "held") == 0
        restart(node, WEIR)
        assert level(node) == LATEST_LEVEL
        assert level_after_a_change(node, "raised") == LATEST_LEVEL
    finally:
        assert node.end() == 0
    node.command += HOLD
    assert f"at feature level {LATEST_LEVEL} already" in (said := refusal(node)), said


def a_node_that_is_down_holds_the_level(folder):
    nodes = three_nodes(f"{folder}/held", WEIR, *HOLD)
    first, second, third = nodes
    try:
        until(lambda: voters(first.at) == nodes_of(first.at) == [1, 2, 3], "not all nodes vote")
        restart(third, WEIR, *HOLD)
        until(lambda: nodes_of(first.at) == [1, 2, 3], "node 3 does not come back")
        third.end(signal.SIGKILL)
        restart(first, WEIR)
        assert level_after_a_change(first, "held") == 0
        until(lambda: any("level=0 node=3" in log_of(node) for node in nodes), "no log says which node holds the level")
        third.command = third.command[:6]
        third.begin().wait()
        until(lambda: [level(node) for node in nodes] == [LATEST_LEVEL] * 3, "the level does not rise")
        nodes.append(Joining(f"{folder}/late", "--seed", second.at, *HOLD).begin())
        until(lambda: f"supports feature level 0, but the cluster is at level {LATEST_LEVEL}" in log_of(nodes[3]),
                   "it is not told why")
    finally:
        for node in nodes:
            node.end()


def an_upgrade_can_be_rolled_back_until_the_level_rises(folder, old, old_level):
    nodes = three_nodes(f"{folder}/old-{old_level}", old)
    hold = ["--set", f"weir.feature.level.max={old_level}"]
    try:
        until(lambda: voters(nodes[0].at) == nodes_of(nodes[0].at) == [1, 2, 3], "not all nodes vote")
        run(CLI, "topic", "create", "kept", "-r", "3", "-b", nodes[0].at)
        run(CLI, "produce", "kept", "one", "-b", nodes[0].at)
        for step, (node, binary, options) in enumerate(((2, WEIR, hold), (1, WEIR, []), (0, WEIR, []), (1, old, []), (2, WEIR, []))):
            restart(nodes[node], binary, *options)
            assert level_after_a_change(nodes[2], f"step-{step}") == old_level, step
        restart(nodes[1], WEIR)
        until(lambda: [level(node) for node in nodes] == [LATEST_LEVEL] * 3, "the level does not rise")
        assert nodes[1].end() == 0
        nodes[1].command[0] = old
        nodes[1].begin()
        # At level 0, a build cannot tell a newer record from damage.
        reason = "run (a later|that) version" + ("|a record of type 134 is not known" if old_level == 0 else "")
        until(lambda: re.search(reason, log_of(nodes[1])), "the old build is not told why")
        nodes[1].end()  # from level 1 on, it has exited by itself
        nodes[1].command[0] = WEIR
        nodes[1].begin().wait()
        assert run(CLI, "consume", "kept", "-e", "-b", nodes[1].at) == b"one\n"
    finally:
        for node in nodes:
            node.end()


def main():
    tests = Tests()
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        tests.test(a_single_node_is_at_its_level_at_once, folder)
        tests.test(a_node_that_is_down_holds_the_level, folder)
        for old, old_level in (LEVEL_0, 0), (LEVEL_1, 1), (LAST, LAST_LEVEL):
            if old:
                tests.test(an_upgrade_can_be_rolled_back_until_the_level_rises, folder, old, old_level)
            else:
                tests.skip(f"an upgrade from level {old_level}", "the earlier release was not built")
    tests.end()


if __name__ == "__main__":
    main()
