#!/usr/bin/env python3
"""tools/bench/takeover.py: how long a partition takes no records when its leader is in trouble but does not end.

    tools/dev bench takeover [--times N] [--only pause|cut|apart|deaf|full]

pause   the process that leads is stopped (SIGSTOP)
cut     its machine is cut off from all others
apart   ... from the other nodes; the producer still reaches it, and stays until it is refused
deaf    it sends to the other nodes but hears nothing of them; the producer as before
full    its disk is full; the producer as before

Three nodes in networks of their own, which needs root. Each trouble meets a partition that was written to a moment ago, and one
that is idle. Counted is the longest time without an acknowledgement. The producer does not wait for a node that it cannot reach:
how long a real one does is its own setting.
"""
import argparse
import contextlib
import itertools
import pathlib
import random
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent / "tests" / "clients"))
import cluster as cluster_helpers
from ask import Client, Refused
from batch import batch, record
from cli import retry
from cluster import NODES, PATIENCE_S
from disk.mounted import inside
from lab.machines import ALSO, PROGRAMS, Lab, Machine

TROUBLES = ("pause", "cut", "apart", "deaf", "full")
UNREACHABLE = ("pause", "cut")
QUIET_S = {"busy": 0.0, "idle": 2.5}  # replicas rest after two seconds without a record
BEAT_S, AGAIN_S, WATCH_S = 0.1, 0.005, 1.5
SETTLE_S = 2  # for the node that had the last trouble to reach the others again
VALUE_BYTES = 20000  # so that a full disk is soon noticed


def make_trouble(name: str, leader: Machine, others: list[Machine]) -> None:
    if name in ("apart", "deaf"):
        for other in others:
            (leader.cut if name == "apart" else leader.deaf)(other)
    else:
        {"pause": leader.pause, "cut": leader.cut, "full": leader.fill_disk}[name]()


def longest_gap(clients: dict[Machine, Client], topic: str) -> float:
    """In milliseconds. A refusal sends the producer to the next of the nodes."""
    records = batch(records=record(value=bytes(VALUE_BYTES)))
    nodes = itertools.cycle(clients)
    node, longest = next(nodes), 0.0
    begin = last = time.monotonic()
    while time.monotonic() - begin < PATIENCE_S:
        try:
            clients[node].produce(topic, 0, records)
        except Refused:
            node = next(nodes)
            time.sleep(AGAIN_S)
            continue
        now = time.monotonic()
        longest, last = max(longest, now - last), now
        if now - begin >= WATCH_S:
            return longest * 1000
    raise AssertionError(f"no node takes records after {PATIENCE_S} s")


def leader_of(lab: Lab, client: Client, topic: str) -> Machine:
    answer = client.call("metadata", 12, topics=[{"name": topic}], allow_auto_topic_creation=False)
    number = answer["topics"][0]["partitions"][0]["leader_id"]
    assert number > 0, f"{topic} has no leader"
    return lab.members[number - 1]


def measure(lab: Lab, topic: str, trouble: str, quiet_s: float) -> float:
    cluster_helpers.wait_for_replicas(lab, topic, NODES)
    time.sleep(SETTLE_S)
    with Client(lab.members[0].at) as client:
        leader = leader_of(lab, client, topic)
    others = [machine for machine in lab.members if machine is not leader]
    with contextlib.ExitStack() as stack:
        clients = {machine: stack.enter_context(Client(machine.at)) for machine in (leader, *others)}
        clients[leader].produce(topic, 0, batch())
        time.sleep(quiet_s + random.uniform(0, BEAT_S))
        stack.callback(leader.heal)
        make_trouble(trouble, leader, others)
        if trouble in UNREACHABLE:
            del clients[leader]
        gap = longest_gap(clients, topic)
        assert leader_of(lab, clients[others[0]], topic) is not leader, "the leader did not change"
        return gap


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--times", type=int, default=10)
    parser.add_argument("--only", choices=TROUBLES)
    args = parser.parse_args()
    why_not = inside(PROGRAMS, (), ALSO)
    if why_not:
        sys.exit(f"skipped: {why_not}")
    cluster_helpers.PARTITIONS = 1
    with Lab() as lab:
        for trouble in [args.only] if args.only else TROUBLES:
            retry(lab.at, "topic", "create", trouble, "-p", "1", "-r", str(NODES))
            for state, quiet_s in QUIET_S.items():
                gaps = [measure(lab, trouble, trouble, quiet_s) for _ in range(args.times)]
                print(f"{trouble:5} {state}: median {statistics.median(gaps):.0f} ms, longest {max(gaps):.0f} ms "
                      f"of {len(gaps)}: {' '.join(f'{g:.0f}' for g in gaps)}", flush=True)


if __name__ == "__main__":
    main()
