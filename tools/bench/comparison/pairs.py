"""Runs the rows in pairs, and keeps one failure from affecting the other measurements.

Weir is started with an empty directory for each measurement. Kafka keeps running from row to row, because its JVM needs a long
warm-up; its topics are deleted after each measurement.
"""
import contextlib
import itertools
import math
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator
from dataclasses import dataclass, replace

from comparison import workloads
from comparison.clusters import (
    Cluster,
    Failed,
    KafkaCluster,
    NotRun,
    TimedOut,
    WeirCluster,
)
from comparison.loads import Figures
from comparison.results import Result
from comparison.rows import Row
from comparison.table import number

SETTLE_S = 0.5  # at most, after the deletion of a row's data is synced
FAILURES = (Failed, OSError, ValueError, KeyError, subprocess.SubprocessError)


@dataclass(frozen=True)
class Plan:
    rows: list[Row]
    pairs: range
    size: workloads.Size
    weir: str
    kafka: bool
    kafka_warm_s: float
    kafka_failover_s: float  # 0: not run


def describe_setup(seconds: float) -> str:
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    file_system = subprocess.run(["df", "--output=fstype", tempfile.gettempdir()], capture_output=True, text=True, check=True).stdout
    return (f"Measured with `--seconds {seconds:g}` on {len(os.sched_getaffinity(0))} cores ({model[1] if model else os.uname().machine}), "
            f"{memory_gib:.0f} GiB of memory, {file_system.split()[-1]} and Linux {'.'.join(os.uname().release.split('.')[:2])}.")


class Runner:
    def __init__(self, plan: Plan) -> None:
        self.plan, self.setup, self.began = plan, describe_setup(plan.size.seconds), time.monotonic()
        self.kafka: KafkaCluster | None = None
        self.kafka_start_error = ""  # not tried again for the same number of nodes

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:2}:{seconds:02} {text}", file=sys.stderr, flush=True)

    def stop_kafka(self) -> None:
        if self.kafka:
            self.kafka.close()
        self.kafka = None

    def warm_kafka(self, nodes: int) -> KafkaCluster:
        if self.kafka_start_error:
            raise Failed(self.kafka_start_error)
        if not self.kafka:
            self.kafka = KafkaCluster(nodes)
            try:
                self.say(f"starting Kafka on {nodes} node(s), then warming it up for {self.plan.kafka_warm_s:g} s")
                self.kafka.start()
                workloads.warm_up(self.kafka, self.plan.kafka_warm_s)
                self.kafka.delete_topics()
            except FAILURES as error:
                self.stop_kafka()
                self.kafka_start_error = f"Kafka did not start and warm up: {error}"
                raise Failed(self.kafka_start_error) from error
        return self.kafka

    def settle(self) -> None:
        subprocess.run(["sync", "-f", tempfile.gettempdir()], check=True)
        time.sleep(min(SETTLE_S, self.plan.size.warm))
        if self.kafka:
            self.kafka.wait_until_idle()

    def on_new_cluster(self, cluster: Cluster, row: Row, size: workloads.Size) -> Figures:
        with contextlib.closing(cluster):
            cluster.start()
            self.settle()
            return row.measure(cluster, size)

    def on_kafka(self, row: Row) -> Figures:
        if row.kills and not self.plan.kafka_failover_s:
            raise NotRun("its failover is measured only with `--kafka-failover`")
        if row.kills:
            return self.on_new_cluster(KafkaCluster(row.nodes), row, replace(self.plan.size, limit_s=self.plan.kafka_failover_s))
        try:
            cluster = self.warm_kafka(row.nodes)
            self.settle()
            began, compiled = time.monotonic(), cluster.compiler_cpu_s()
            figures = row.measure(cluster, self.plan.size)
            figures["compiler_cores"] = (cluster.compiler_cpu_s() - compiled) / (time.monotonic() - began)
        except FAILURES:
            self.stop_kafka()
            raise
        try:
            cluster.delete_topics()
        except FAILURES as error:
            self.say(f"Kafka is restarted for the next row: {error}")
            self.stop_kafka()
        return figures

    def figures(self, row: Row, side: str) -> Figures:
        if side == "weir":
            return self.on_new_cluster(WeirCluster(row.nodes, self.plan.weir), row, self.plan.size)
        if side == "kafka":
            return self.on_kafka(row)
        assert row.control
        self.settle()
        return row.control.measure(self.plan.size)

    def measure(self, row: Row, side: str, pair: int) -> Result:
        result = Result(row.name, row.title.format(partitions=self.plan.size.partitions), side, pair, self.setup)
        try:
            result.figures = {key: round(value, 4) for key, value in self.figures(row, side).items() if not math.isnan(value)}
        except NotRun as reason:
            result.not_run = str(reason)
        except FAILURES as error:
            if isinstance(error, TimedOut) and row.kills and side == "kafka":
                result.timed_out = str(error)
            else:
                result.failed = str(error) if isinstance(error, Failed) else repr(error)
        shown = "  ".join(f"{key}={number(value)}" for key, value in result.figures.items())
        self.say(f"pair {pair}  {row.name:10} {side:7} {shown or result.not_run or result.timed_out or 'FAILED: ' + result.failed}")
        return result

    def sides(self, row: Row, pair: int) -> list[str]:
        """The order alternates from row to row and from pair to pair. The control runs next to Weir."""
        sides = ["control"] * bool(row.control) + ["weir"] + ["kafka"] * self.plan.kafka
        return sides if (self.plan.rows.index(row) + pair) % 2 == 0 else sides[::-1]

    def run(self) -> Generator[Result, None, None]:
        for _, group in itertools.groupby(self.plan.rows, lambda row: (row.nodes, row.kills)):
            self.kafka_start_error = ""
            try:
                for pair, row in itertools.product(self.plan.pairs, group):
                    if self.plan.kafka and not row.kills:
                        with contextlib.suppress(Failed, NotRun):  # reported with Kafka's measurement
                            self.warm_kafka(row.nodes)  # now, so that the two runs of the pair follow each other
                    for side in self.sides(row, pair):
                        yield (result := self.measure(row, side, pair))
                        if "NOT_LEADER" in result.failed:  # an election under overload: it is reported, and measured once more
                            yield self.measure(row, side, pair)
            finally:
                self.stop_kafka()
