#!/usr/bin/env python3
"""A voter's disk is replaced twice, under two controllers. The first controller must not bring back the disk that it admitted."""
import json
import signal
import subprocess

from joining import Nodes, listed_cluster
from node import CLI, WAIT_S, Tests, until

EVERYONE = [1, 2, 3]
ELECTIONS_MAX = 20


def members(nodes, asked):
    done = subprocess.run([CLI, "raft", "status", "-b", nodes.at(asked), "-o", "json", "--timeout", "1"], capture_output=True,
                          check=False, timeout=WAIT_S)
    return json.loads(done.stdout) if done.returncode == 0 else []


def controller(nodes, asked, other_than=None):
    found = []
    until(lambda: found.extend(m["node"] for m in members(nodes, asked) if m["role"] == "leader" and m["node"] != other_than) or found,
               "no controller")
    return found[0]


def wait_until_settled(nodes):
    nodes.wait_for(*EVERYONE)
    nodes.weir(1, "cluster", "health")
    until(lambda: sorted(m["node"] for m in members(nodes, 1)) == EVERYONE, "a lost disk stays a member")


def replace_disk(nodes, number):
    nodes.wipe(number)
    nodes[number].begin().wait()
    wait_until_settled(nodes)


def elect(nodes, wanted):
    """By pausing controllers: a restart would make them forget."""
    for _ in range(ELECTIONS_MAX):
        now = controller(nodes, wanted)
        if now == wanted:
            return
        nodes[now].process.send_signal(signal.SIGSTOP)
        controller(nodes, wanted, other_than=now)
        nodes[now].process.send_signal(signal.SIGCONT)
    raise AssertionError(f"node {wanted} is never elected")


def a_former_controller_forgets_the_disks_that_it_admitted(nodes):
    listed_cluster(nodes)
    first = controller(nodes, 1)
    second, replaced = (number for number in EVERYONE if number != first)
    replace_disk(nodes, replaced)
    elect(nodes, second)
    wait_until_settled(nodes)
    replace_disk(nodes, replaced)
    elect(nodes, first)
    nodes.weir(first, "topic", "create", "t")
    wait_until_settled(nodes)


def main():
    tests = Tests()
    with Nodes() as nodes:
        tests.test(a_former_controller_forgets_the_disks_that_it_admitted, nodes)
    tests.end()


if __name__ == "__main__":
    main()
