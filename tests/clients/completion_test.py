#!/usr/bin/env python3
"""tests/clients/completion_test.py: shells complete commands, options, and the names that a broker has."""
import os
import subprocess

from ask import Client
from node import WEIR, Node, Tests, free_port, run, until
from transaction_client import Producer

BASH = """source <("$WEIR_PROGRAM" completion bash)
weir() { "$WEIR_PROGRAM" "$@"; }
COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _weir; printf '%s\\n' "${COMPREPLY[@]}"
"""


def completed(node, *words):
    return run(WEIR, "__complete", "--", "-b", node.at, *words).decode().split("\n")[:-1]


def names(node, *words):
    """Completion offers nothing if the broker is slow, as it may be on a busy machine."""
    return until(lambda: completed(node, *words), f"names for {words}")


def commands_and_their_verbs(node):
    assert {"topic", "group", "completion"} <= set(completed(node, ""))
    assert "__complete" not in completed(node, "")
    assert completed(node, "topic", "des") == ["describe"]
    assert completed(node, "nonsense", "") == []


def options_of_the_command(node):
    assert completed(node, "topic", "create", "--re") == ["--replicas"]
    assert completed(node, "topic", "describe", "--re") == []
    assert completed(node, "consume", "orders", "-o", "js") == ["json", "jsonl"]
    assert completed(node, "config", "set", "--topic", "orders", "retention.m") == ["retention.ms="]
    assert completed(node, "config", "get", "num.parti") == ["num.partitions"]


def names_of_the_broker(node):
    run(WEIR, "topic", "create", "orders", "ordinary", "payments", "-b", node.at)
    assert names(node, "topic", "describe", "ord") == ["orders", "ordinary"]
    assert names(node, "produce", "pay") == ["payments"]
    assert completed(node, "produce", "payments", "") == [], "a value is no topic"
    assert completed(node, "txn", "describe", "pay") == [], "a topic is no transaction"
    with Client(node.at) as client:
        Producer(client, "payer-1")
    assert names(node, "txn", "describe", "pay") == ["payer-1"]


def a_broker_that_is_not_there_gives_no_names(_):
    assert run(WEIR, "__complete", "--", "-b", f"127.0.0.1:{free_port()}", "topic", "describe", "").decode() == ""


def bash_runs_the_script(node):
    def offered():
        return subprocess.run(["bash", "-c", BASH, "bash", "weir", "-b", node.at, "topic", "describe", "pay"],
                              env=dict(os.environ, WEIR_PROGRAM=WEIR), capture_output=True, check=True, timeout=60).stdout.split()
    assert until(offered, "a name") == [b"payments"]


def main():
    tests = Tests()
    with Node() as node:
        for test in (commands_and_their_verbs, options_of_the_command, names_of_the_broker,
                     a_broker_that_is_not_there_gives_no_names, bash_runs_the_script):
            tests.test(test, node)
    tests.end()


if __name__ == "__main__":
    main()
