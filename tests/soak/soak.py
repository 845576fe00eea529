#!/usr/bin/env python3
"""Runs Kafka's Java clients and SQS clients against three secured nodes under faults, and checks what they saw. $WEIR names the binary."""
import argparse
import collections
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "clients"))

import certificates
import faults
import workloads
from history import History, note, read_events, stored_event
from java_workload import NO_JAVA, has_java
from jvm import Jvm
from node import Tests, missing
from soak_cluster import SoakCluster

PAUSE_S = 0.2, 1.5  # between two faults
EXAMPLES_MAX = 3


def unavailable():
    """Why it cannot run on this machine, or None."""
    return "openssl is not installed" if not certificates.available() else NO_JAVA if missing("javac") or not has_java() else None


def history_path(folder, workload):
    return folder / f"{workload.name}.jsonl"


class Soak:
    """One run. Workloads and faults use `cluster`, `random`, `size`, `workloads`, and the first four methods."""

    def __init__(self, options, folder, chosen):
        self.options, self.folder, self.workloads, self.size = options, folder, chosen, options.size
        self.random, self.began = random.Random(options.seed), time.monotonic()
        self.clients = [(workload, client) for workload in chosen for client in workload.clients if client.size_min <= self.size]
        self.cluster, self.jvm, self.has_history = SoakCluster(folder, options.patience), None, False

    def announce(self, text):
        """Prints a progress line, and keeps it with the time that the logs use."""
        line = f"{time.monotonic() - self.began:6.1f} s  {text}"
        print(line, flush=True)
        with open(self.folder / "progress.log", "a", encoding="utf-8") as file:
            print(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), time.time_ns() // 1000000, line, file=file)

    def history_path(self, workload):
        return history_path(self.folder, workload)

    def note(self, workload, *events):
        note(self.history_path(workload), *events)

    def wait_for_health(self):
        """Apart from the problems that the workloads cause on purpose."""
        expected = [word for workload in self.workloads for word in workload.expected_problems]
        self.cluster.wait("a healthy cluster", lambda: self.cluster.problems(expected))

    def start_clients(self, is_late):
        for workload, client in self.clients:
            if client.is_late == is_late:
                options = {**client.options, "rate": client.options.get("rate", 0) * self.size, "name": client.name,
                           "seed": self.random.getrandbits(32), "login": self.cluster.login(client.user),
                           "history": history_path(self.folder, workload)}
                self.jvm.start(client.kind, options)

    def stop_clients(self, *kinds):
        names = [client.name for _, client in self.clients if client.kind in kinds]
        for name in names:
            self.jvm.stop(name)
        self.cluster.wait("clients to stop", lambda: self.jvm.lacking("stopped", names))

    def the_cluster_and_the_clients_start(self):
        self.cluster.form()
        self.jvm = Jvm(self.folder)
        self.cluster.watch = self.jvm.check_alive
        self.cluster.run("acl", "add", "app", "--operation", "Read,Write", "--topic", "*")
        self.cluster.run("acl", "add", "app", "--operation", "All", "--group", "*", "--transactional-id", "*")
        for workload in self.workloads:
            workload.set_up(self)
        self.wait_for_health()
        self.announce("starting the clients")
        self.start_clients(is_late=False)
        for workload in self.workloads:
            workload.start(self)
        groups = collections.defaultdict(list)  # one member of a group may get all of its records
        for _, client in self.clients:
            if not client.is_late:
                groups[client.kind, client.options.get("group", client.name)].append(client.name)
        self.cluster.wait("clients to start", lambda: [names for names in groups.values() if self.jvm.lacking("active", names) == names])

    def the_nodes_outlast_the_faults(self):
        """Each round has every fault once, in a new order. The first round is always complete."""
        every = [*faults.ALL, *(fault for workload in self.workloads for fault in workload.faults())]
        end, planned, count = time.monotonic() + self.options.seconds, [], 0
        while count < len(every) or time.monotonic() < end:
            planned = planned or self.random.sample(every, len(every))
            planned.pop()(self)
            count += 1
            time.sleep(self.random.uniform(*PAUSE_S))
            self.cluster.check_alive()

    def lagging(self):
        wanted = {client.options["group"] for _, client in self.clients if "group" in client.options}
        lags = {row["group"]: row["lag"] for row in self.cluster.rows("group", "list")}
        return {group: lags.get(group) for group in sorted(wanted) if lags.get(group) != 0}

    def the_cluster_converges(self):
        self.announce("no more faults")
        for workload in self.workloads:
            workload.end_faults(self)
        self.stop_clients("writer")
        self.cluster.wait("a healthy cluster", self.cluster.problems)
        self.announce("healthy; waiting for the consumers")
        self.start_clients(is_late=True)
        self.cluster.wait("a lag of 0", self.lagging)
        for workload in self.workloads:
            self.cluster.wait(f"the workload {workload.name}", lambda w=workload: w.unfinished(self))
        self.stop_clients("reader", "worker")
        for workload in self.workloads:
            workload.stop(self)
        self.cluster.wait("a healthy cluster", self.cluster.problems)
        self.announce("reading the topics")
        for workload in self.workloads:
            for topic in workload.topics:
                self.note(workload, *map(stored_event, self.cluster.rows("consume", topic, "-e", "--isolation", "committed")))
        self.has_history = True

    def the_probes_pass_and_the_nodes_stop(self):
        for workload in self.workloads:
            workload.probe(self)
        for member in self.cluster.members:
            member.stop()

    def run(self, tests):
        """A phase needs the ones before it."""
        try:
            for phase in (self.the_cluster_and_the_clients_start, self.the_nodes_outlast_the_faults, self.the_cluster_converges,
                          self.the_probes_pass_and_the_nodes_stop):
                if not tests.failed:
                    tests.test(phase)
        finally:
            for workload in self.workloads:
                workload.close()
            self.cluster.close()
            if self.jvm:
                self.jvm.close()


def the_history_is_right(folder, name):
    workload = workloads.ALL[name]()
    events = read_events(history_path(folder, workload))
    counts = collections.Counter(event["type"] if event["event"] == "error" else event["event"] for event in events)
    print(f"        {name}:", ", ".join(f"{count} {kind}" for kind, count in counts.most_common()))
    found = collections.defaultdict(list)
    for kind, example in workload.check(History(events)):
        found[kind].append(example)
    assert not found, "".join(f"\n    {kind} ({len(examples)} times)" + "".join(f"\n        {example}" for example in examples[:EXAMPLES_MAX])
                              for kind, examples in found.items())


def parse(arguments):
    parser = argparse.ArgumentParser(prog="tools/dev soak", description=__doc__)
    parser.add_argument("--seconds", type=int, default=300, help="how long faults go on; each happens at least once (default: 300)")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WEIR_SEED", random.randrange(1 << 31))),
                        help="chooses the faults and the records (default: $WEIR_SEED, or a random one)")
    parser.add_argument("--size", type=int, default=2, help="multiplies record rates and idle partitions; 1 also has fewer clients (default: 2)")
    parser.add_argument("--workloads", nargs="+", choices=workloads.ALL, default=list(workloads.ALL), metavar="NAME",
                        help=f"default: {' '.join(workloads.ALL)}")
    parser.add_argument("--patience", type=int, default=120, metavar="SECONDS", help="the limit of every wait (default: 120)")
    parser.add_argument("--keep", action="store_true", help="keep the folder of a run that passed, too")
    parser.add_argument("--check", type=pathlib.Path, metavar="FOLDER", help="only check the history in a kept folder again")
    options = parser.parse_args(arguments)
    if options.size < 1:
        parser.error("--size must be 1 or more")
    return options


def run(options, tests):
    """Returns the folder with the histories, the logs and the nodes' data."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="weir-soak-"))
    print(f"seed {options.seed}, size {options.size}, folder {folder}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # so that the nodes are stopped
    soak = Soak(options, folder, [workloads.ALL[name]() for name in options.workloads])
    soak.run(tests)
    for name in options.workloads if soak.has_history else ():
        tests.test(the_history_is_right, folder, name)
    return folder


def clean_up(options, tests, folder):
    if tests.failed or options.keep:
        print(f"The histories, logs and data are in {folder}. The same faults again: tools/dev soak --seed {options.seed} "
              f"--seconds {options.seconds} --size {options.size} --workloads {' '.join(options.workloads)}")
    else:
        shutil.rmtree(folder)


def main():
    options, tests = parse(sys.argv[1:]), Tests()
    if options.check:
        for name in options.workloads:
            tests.test(the_history_is_right, options.check, name)
    elif reason := unavailable():
        tests.skip("soak", reason)
    else:
        clean_up(options, tests, run(options, tests))
    tests.end()


if __name__ == "__main__":
    main()
