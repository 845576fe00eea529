#!/usr/bin/env python3
"""tools/bench/upkeep.py: what retention and compaction cost, and what producers notice of them.

    tools/dev bench upkeep [--only retention|compaction|cost] [--gb N] [--pairs N] [--kafka]

A partition is filled with records of 1,000 bytes, not compressed, a million for each GB; every tenth repeats an earlier key.

retention, compaction   16 producers of another topic wait for each answer. Their p99 is the median over spans of 2 s: while the
                        partition's files go or are compacted, against the spans before and after.
cost                    processor time and memory of that compaction on an idle broker; beside Apache Kafka if asked
"""
import pathlib
import statistics
import subprocess
import time

from comparison.clusters import Cluster, WeirCluster
from comparison.loads import generate
from comparison.scripts import argument_parser, brokers
from servers import WEIR, run

QUIET_SPANS, SPANS_MAX, SPAN_S, PATIENCE_S = 3, 20, 2, 900
BEGIN = {"retention": ("-c", "retention.bytes=1"), "compaction": ("-c", "cleanup.policy=compact")}
PROMPT = ("log.retention.check.interval.ms=500", "log.cleaner.backoff.ms=500", "log.segment.delete.delay.ms=0",
          "log.segment.bytes=104857600", "log.cleaner.min.cleanable.ratio=0.01")


def fill(server: Cluster, gb: float) -> list[pathlib.Path]:
    """The files that are to go: all but the newest."""
    server.must("topic", "create", "old", "-p", "1")
    command = [WEIR, "produce", "old", "--input", r"%k\t%v", "-z", "none", "-b", server.at]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as producer:
        assert producer.stdin is not None
        value = b"v" * 980
        producer.stdin.writelines(b"%010d\t%s\n" % (n if n % 10 else n // 2, value) for n in range(int(gb * 1e6)))
    assert producer.returncode == 0
    run("sync", timeout=PATIENCE_S)
    return sorted(path for path in server.folder.rglob("*.log") if "/old" in str(path))[:-1]


class Work:
    """Begins retention or compaction, and says when its last file has been removed or replaced."""

    def __init__(self, server: Cluster, name: str, files: list[pathlib.Path]) -> None:
        self.last, self.size, self.begin = files[-1], files[-1].stat().st_size, time.monotonic()
        self.inode = self.last.stat().st_ino
        server.must("topic", "alter", "old", *BEGIN[name])

    def goes_on(self) -> bool:
        assert time.monotonic() - self.begin < PATIENCE_S, f"{self.last} stays"
        try:
            now = self.last.stat()
        except FileNotFoundError:
            return False
        return (now.st_ino, now.st_size) == (self.inode, self.size)

    def wait(self) -> None:
        while self.goes_on():
            time.sleep(0.1)


def span(server: Cluster) -> float:
    return generate(server, "produce", "load", connections=16, warm=1, seconds=SPAN_S)["produced_p99_ms"]


def noticed(name: str, gb: float) -> str:
    with WeirCluster(1, settings=PROMPT) as server:
        files = fill(server, gb)
        server.must("topic", "create", "load", "-p", "8")
        quiet = [span(server) for _ in range(QUIET_SPANS)]
        work = Work(server, name, files)
        beside = [span(server)]
        while work.goes_on() and len(beside) < SPANS_MAX:
            beside.append(span(server))
        work.wait()
        took = time.monotonic() - work.begin
        quiet += [span(server) for _ in range(QUIET_SPANS)]
    a, b = statistics.median(quiet), statistics.median(beside)
    return (f"p99 {a:.2f} ms without (worst span {max(quiet):.2f}), {b:.2f} ms beside it (worst {max(beside):.2f}): "
            f"{b / a:.2f}x; done after {took:.0f} s")


def cost(server: Cluster, gb: float) -> str:
    with server:
        files = fill(server, gb)
        before, held = server.cpu_s(), server.memory_mib()
        work = Work(server, "compaction", files)
        work.wait()
        return (f"{server.name:5} {server.cpu_s() - before:.1f} CPU-s in {time.monotonic() - work.begin:.0f} s; "
                f"most memory {server.memory_mib():.0f} MiB, {held:.0f} before it")


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--only", choices=[*BEGIN, "cost"])
    parser.add_argument("--gb", type=float, default=2)
    args = parser.parse_args()
    for name in [args.only] if args.only else [*BEGIN, "cost"]:
        runs = (noticed(name, args.gb) for _ in range(args.pairs)) if name in BEGIN else (cost(one, args.gb) for one in brokers(args, *PROMPT))
        for result in runs:
            print(f"{name:11}", result, flush=True)


main()
