#!/usr/bin/env python3
"""A log level belongs to one process: changing it needs neither the controller nor a quorum."""
import json

from joining import nodes_of
from node import CLI, Node, Tests, run, until


def levels(node, *options):
    rows = json.loads(run(CLI, "config", "get", "--loggers", *options, "-o", "json", "-b", node.at))
    return {row["broker"]: row["value"] for row in rows}


def a_broker_that_is_not_the_controller_changes_its_level():
    first, second = Node("node.id=1"), Node("node.id=2", "process.roles=broker")
    for node in first, second:
        node.set(f"controller.quorum.voters=1@{first.at}")
    with first, second:
        until(lambda: nodes_of(first.at) == nodes_of(second.at) == [1, 2], "the brokers do not join")
        run(CLI, "config", "set", "root=warn", "--loggers", "-b", first.at)
        assert levels(first) == {1: "WARN", 2: "WARN"}
        first.kill9()
        run(CLI, "config", "set", "root=error", "--loggers", "--broker", "2", "-b", second.at)
        assert levels(second, "--broker", "2") == {2: "ERROR"}


tests = Tests()
tests.test(a_broker_that_is_not_the_controller_changes_its_level)
tests.end()
