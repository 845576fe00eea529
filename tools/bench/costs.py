#!/usr/bin/env python3
"""tools/bench/costs.py: instructions, allocations and system calls on the main paths, compared with recorded values.

    tools/dev bench costs                     fails if a count differs from tools/bench/costs.json; part of `tools/dev check`
    tools/dev bench costs --record            after an intended change
    tools/dev bench costs --profiles DIR      keeps a profile of each path, for callgrind_annotate

The broker runs under callgrind, and one client repeats a step. Each count is the lowest of all steps, which leaves out
timers and other background work. So the counts hardly depend on the machine's speed or load. They do depend on the compiler and the
libraries: with others than the recorded ones, the counts are only printed.
"""
import argparse
import itertools
import json
import os
import pathlib
import platform
import re
import shutil
import ssl
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from comparison.clusters import WeirCluster, wait_until
from servers import WEIR, run

# isort: split
from ask import Client, api, patiently
from batch import batch, record
from tls_node import TlsClient

RECORDED = pathlib.Path(__file__).with_suffix(".json")
STEPS = 20
TOPIC, PARTITIONS = "costs", 48
SMALL, LARGE = (batch(records=record(value=bytes(size))) for size in (100, 16_000))
TOLERANCES = {"instructions": 0.04, "allocations": 0.07, "system_calls": 0.07}  # shares, so a small number of calls must be exact
Counts = dict[str, int]
Steps = Iterator[object]
Connect = Callable[[], Client]


class Profiled(WeirCluster):
    """A DescribeAcls request ends the profile of a step. On one processor, the broker does not spin while it waits."""

    def command(self, node: int) -> list[str]:
        return ["taskset", "-c", str(min(os.sched_getaffinity(0))), "valgrind", "--tool=callgrind", "--collect-systime=yes",
                "--compress-strings=no", "--vgdb=no", "--dump-before=handle_describe_acls", f"--callgrind-out-file={self.folder}/profile",
                *super().command(node)]


def produce(data: bytes) -> Callable[[Connect], Steps]:
    def steps(connect: Connect) -> Steps:
        with connect() as client:
            while True:
                yield client.produce(TOPIC, 0, data)
    return steps


def fetch(connect: Connect) -> Steps:
    with connect() as client:
        offset = client.produce(TOPIC, 0, LARGE)["base_offset"]
        while True:
            yield client.fetch(TOPIC, 0, offset)


def follow(connect: Connect) -> Steps:
    """A fetch of all partitions waits, and a record for one of them ends it."""
    with connect() as producer, connect() as consumer:
        asked = [{"partition": i, "fetch_offset": consumer.end_of(TOPIC, i), "partition_max_bytes": 1 << 20} for i in range(PARTITIONS)]
        for partition in itertools.cycle(range(2)):
            request = {"max_wait_ms": 60_000, "min_bytes": 1, "topics": [{"topic": TOPIC, "partitions": asked}]}
            consumer.send_bytes(api("fetch"), 12, api("fetch").request.write(request, 12))
            yield None
            producer.produce(TOPIC, partition, SMALL)
            assert consumer.receive(api("fetch"), 12)["responses"][0]["partitions"][partition]["records"]
            asked[partition]["fetch_offset"] += 1


def commit(connect: Connect) -> Steps:
    with connect() as client:
        patiently(client.coordinator, TOPIC)
        for offset in itertools.count():
            yield patiently(client.commit, TOPIC, TOPIC, {0: offset})


@dataclass(frozen=True)
class Path:
    steps: Callable[[Connect], Steps]
    tls: bool = False


PATHS = {"nothing": Path(lambda _: itertools.repeat(None)),  # only the request that ends a profile
         "produce": Path(produce(SMALL)), "produce-tls": Path(produce(SMALL), tls=True), "produce-16k": Path(produce(LARGE)),
         "fetch-16k": Path(fetch), "fetch-16k-tls": Path(fetch, tls=True), "commit": Path(commit), "follow-tls": Path(follow, tls=True)}


def wait_until_asleep(cluster: Profiled) -> None:
    """Otherwise the speed of the client would decide which work shares an iteration of the event loop."""
    threads = pathlib.Path(f"/proc/{cluster.processes[1].pid}/task")
    wait_until(lambda: all(") S " in path.read_text() for path in threads.glob("*/stat")), "the broker sleeps", pause_s=0.001)


def counts_of(profile: pathlib.Path) -> Counts:
    text = profile.read_text(errors="replace")
    instructions, system_calls = map(int, text.rpartition("\ntotals:")[2].split()[:2])
    allocations, clock_reads = (sum(map(int, re.findall(rf"^cfn=(?:{names})(?:@.*)?\ncalls=(\d+)", text, re.MULTILINE)))
                                for names in ("malloc|calloc|realloc|aligned_alloc|memalign", "clock_gettime"))
    # memory_follow() recomputes limits ten times a second, which on a slow machine is in every step. So its callees are left out.
    for function in re.findall(r"^fn=memory_follow\n(?:.+\n)*", text, re.MULTILINE):
        instructions -= sum(map(int, re.findall(r"^calls=.*\n\S+ (\d+)", function, re.MULTILINE)))
    # Reading the clock is a system call only under valgrind.
    return {"instructions": instructions, "allocations": allocations, "system_calls": system_calls - clock_reads}


def measure(cluster: Profiled, admin: Client, name: str, profiles: pathlib.Path | None) -> Counts:
    context = ssl.create_default_context(cafile=cluster.authority)
    steps = PATHS[name].steps(lambda: TlsClient(cluster.tls_addresses[1], context) if PATHS[name].tls else Client(cluster.at))
    earlier = set(cluster.folder.glob("profile.*"))
    for _ in itertools.islice(steps, STEPS):
        wait_until_asleep(cluster)
        admin.call("describe_acls", 2)
        wait_until_asleep(cluster)
    counted = {path: counts_of(path) for path in set(cluster.folder.glob("profile.*")) - earlier}
    best = min(counted, key=lambda path: counted[path]["instructions"])
    if profiles:
        shutil.copy(best, profiles / name)
    return {key: min(counts[key] for counts in counted.values()) for key in counted[best]}


def toolchain(binary: str) -> str:
    compilers = sorted(set(re.findall(r"(?:GCC:.*\)|clang version) (\d+)", run("readelf", "-p", ".comment", binary).decode())))
    return f"{platform.machine()}, compiler {'+'.join(compilers)}, {' '.join(platform.libc_ver())}, {ssl.OPENSSL_VERSION.rsplit('.', 1)[0]}"


def differences(counts: Counts, recorded: Counts) -> list[str]:
    """A count that has fallen differs too, or the gain could be lost again unnoticed."""
    return [f"{key} were {recorded.get(key, 0):g}" for key, value in counts.items()
            if abs(value - recorded.get(key, 0)) > TOLERANCES[key] * recorded.get(key, 0)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", action="store_true", help="store the counts in place of the recorded ones")
    parser.add_argument("--weir", default=WEIR, metavar="BINARY", help="broker to measure (default: the one just built)")
    parser.add_argument("--profiles", type=pathlib.Path, metavar="DIR", help="an existing directory for the profiles")
    options = parser.parse_args()
    if not shutil.which("valgrind"):
        sys.exit("valgrind is not installed")
    settings = ("weir.cores=1", "offsets.topic.num.partitions=1", f"weir.memory.limit.bytes={1 << 30}")
    with Profiled(1, options.weir, settings).with_tls() as cluster, Client(cluster.at) as admin:
        admin.create(TOPIC, PARTITIONS, {"retention.ms": "-1"})  # the batches have an old timestamp
        patiently(admin.end_of, TOPIC, 0)
        paths = {name: measure(cluster, admin, name, options.profiles) for name in PATHS}
    marker = paths.pop("nothing")
    paths = {name: {key: value - marker[key] for key, value in counts.items()} for name, counts in paths.items()}
    if options.record:
        RECORDED.write_text(json.dumps({"toolchain": toolchain(options.weir), "paths": paths}, indent=2) + "\n")
    recorded = json.loads(RECORDED.read_text())
    found = {name: differences(counts, recorded["paths"].get(name, {})) for name, counts in paths.items()}
    for name, counts in paths.items():
        print(f"{name:14}", *(f"{value:8g} {key}" for key, value in counts.items()), *found[name], sep="  ")
    if recorded["toolchain"] != toolchain(options.weir):
        print(f"The counts were recorded with another toolchain: {recorded['toolchain']}.\n0 passed, 0 failed, {len(paths)} skipped")
        return 0
    if failed := sum(map(bool, found.values())):
        print("Find the cause with --profiles. If the change is intended, run `tools/dev bench costs --record`.")
    print(f"{len(paths) - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
