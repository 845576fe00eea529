"""Runs the rows in pairs, and keeps one failure from affecting the other measurements.

Weir is started with an empty directory for each measurement. Kafka keeps running from row to row, because its JVM needs a long
warm-up; its topics are deleted after each measurement.
"""
import contextlib
import http.client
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
from comparison.results import EVICTED_MAX, Result
from comparison.rows import ROWS, Row
from comparison.table import number
from comparison.warm_kafka import WarmKafka, is_warm

CORES_PER_KAFKA = 2  # with fewer, the JVMs of a cluster still get faster after minutes
ROW_WARM_SHARE = 1 / 3  # of --kafka-warm: for how long a row is repeated while Kafka compiles its code
REHEARSAL_SHARE = 1 / 15  # of --kafka-warm
SETTLE_S = 0.5  # at most, after the deletion of a row's data is synced
FAILURES = (Failed, OSError, ValueError, KeyError, subprocess.SubprocessError, http.client.HTTPException)


@dataclass(frozen=True)
class Plan:
    rows: list[Row]
    pairs: int
    earlier_pairs: dict[str, int]  # of each row, in the file of results
    size: workloads.Size
    binaries: dict[str, str]  # of "weir" and of each release
    settings: tuple[str, ...]  # for "weir" only
    kafka: bool
    kafka_warm_s: float
    kafka_folder: pathlib.Path | None  # of a single node that stays running
    cold_kafka: bool  # measure it even if it is not warm
    kafka_failover_s: float  # 0: not run


def describe_setup(plan: Plan) -> str:
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    file_system = subprocess.run(["df", "--output=fstype", tempfile.gettempdir()], capture_output=True, text=True, check=True).stdout
    options = " --set ".join([f"--seconds {plan.size.seconds:g}", *plan.settings])
    return (f"Measured with `{options}` on {len(os.sched_getaffinity(0))} cores ({model[1] if model else os.uname().machine}), "
            f"{memory_gib:.0f} GiB of memory, {file_system.split()[-1]} and Linux {'.'.join(os.uname().release.split('.')[:2])}.")


class Runner:
    def __init__(self, plan: Plan) -> None:
        self.plan, self.setup, self.began = plan, describe_setup(plan), time.monotonic()
        self.kafka: WarmKafka | None = None
        self.kafka_error: Failed | NotRun | None = None  # not tried again for the same number of nodes

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:2}:{seconds:02} {text}", file=sys.stderr, flush=True)

    def release_kafka(self) -> None:
        if self.kafka:
            self.kafka.release()
        self.kafka = None

    def start_kafka(self, row: Row) -> None:
        nodes, cores = row.nodes, len(os.sched_getaffinity(0))
        if nodes > 1 and cores < nodes * CORES_PER_KAFKA and not self.plan.cold_kafka:
            raise NotRun(f"{nodes} JVMs do not finish warming up on {cores} cores")
        self.kafka = WarmKafka(nodes, self.plan.kafka_folder if nodes == 1 else None)
        if nodes == 1 or row.tls:
            self.kafka.with_tls()
        self.say(f"preparing Kafka on {nodes} node(s)")
        self.kafka.start()
        self.kafka.warm_up(self.plan.kafka_warm_s, self.say)
        if not self.kafka.warm and not self.plan.cold_kafka:
            raise NotRun(f"its CPU time per request was not stable after {self.plan.kafka_warm_s:g} s; raise `--kafka-warm`")

    def warm_kafka(self, row: Row) -> WarmKafka:
        if not self.kafka and not self.kafka_error:
            try:
                self.start_kafka(row)
            except (NotRun, *FAILURES) as error:
                self.release_kafka()
                self.kafka_error = error if isinstance(error, NotRun) else Failed(f"Kafka did not start and warm up: {error}")
        if self.kafka_error:
            raise self.kafka_error
        assert self.kafka
        return self.kafka

    def settle(self) -> None:
        subprocess.run(["sync", "-f", tempfile.gettempdir()], check=True)
        time.sleep(min(SETTLE_S, self.plan.size.warm))
        if self.kafka:
            self.kafka.wait_until_idle()

    def on_new_cluster(self, cluster: Cluster, row: Row, size: workloads.Size) -> Figures:
        with cluster.with_tls() if row.tls else cluster:
            self.settle()
            return row.measure(cluster, size) | {"memory_mib": cluster.memory_mib()}

    def rehearse(self, cluster: WarmKafka, row: Row) -> None:
        """The general warm-up uses neither TLS, compression nor groups, so such a row first runs once for longer."""
        if row.tls and row.name not in cluster.rehearsed and not self.plan.cold_kafka:
            self.say(f"warming up Kafka with {row.name}")
            row.measure(cluster, replace(self.plan.size, seconds=self.plan.kafka_warm_s * REHEARSAL_SHARE))
            cluster.delete_topics()
            cluster.rehearsed.append(row.name)
            cluster.save()

    def on_warm_kafka(self, row: Row) -> Figures:
        cluster = self.warm_kafka(row)
        try:
            self.rehearse(cluster, row)
            self.settle()
            cluster.reset_peak_memory()
            began, compiled = time.monotonic(), cluster.compiler_cpu_s()
            figures = row.measure(cluster, self.plan.size) | {"memory_mib": cluster.memory_mib()}
            figures["compiler_cores"] = (cluster.compiler_cpu_s() - compiled) / (time.monotonic() - began)
        except FAILURES:
            self.release_kafka()
            raise
        try:
            cluster.delete_topics()
        except FAILURES as error:
            self.say(f"Kafka is prepared again for the next row: {error}")
            self.release_kafka()
        return figures

    def on_kafka(self, row: Row) -> Figures:
        if row.kills and not self.plan.kafka_failover_s:
            raise NotRun("its failover is measured only with `--kafka-failover`")
        if row.kills:
            return self.on_new_cluster(KafkaCluster(row.nodes), row, replace(self.plan.size, limit_s=self.plan.kafka_failover_s))
        return self.on_warm_kafka(row) | {"cold": 1} if self.plan.cold_kafka else self.until_stable(row)

    def until_stable(self, row: Row) -> Figures:
        """Repeats the row while Kafka compiles its code and still gets faster, or has to read new data from the disk."""
        deadline = time.monotonic() + self.plan.kafka_warm_s * ROW_WARM_SHARE
        earlier: list[Figures] = []
        while True:
            figures = self.on_warm_kafka(row)
            warm = is_warm(figures, earlier)
            if (warm and figures.get("read", 0) <= EVICTED_MAX) or time.monotonic() > deadline:
                break
            self.say("the run is repeated: Kafka " + ("had lost data from the page cache" if warm else
                                                      f"was compiling, with {figures['compiler_cores']:.2f} cores"))
            earlier.append(figures)
        if not warm:
            raise NotRun(f"it was still getting faster in \"{row.title}\"; raise `--kafka-warm`")
        return figures

    def figures(self, row: Row, side: str) -> Figures:
        if side in self.plan.binaries:
            cluster = row.cluster(row.nodes, self.plan.binaries[side], self.plan.settings if side == "weir" else ())
            return self.on_new_cluster(cluster, row, self.plan.size)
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
        self.say(f"pair {pair}  {row.name:13} {side:7} {shown or result.not_run or result.timed_out or 'FAILED: ' + result.failed}")
        return result

    def sides(self, row: Row, pair: int) -> list[str]:
        """The order alternates from row to row and from pair to pair. Weir runs between the releases and Kafka."""
        sides = ["control"] * bool(row.control) + list(reversed(self.plan.binaries))
        sides += ["kafka"] * (self.plan.kafka and row.cluster is WeirCluster)
        return sides if (ROWS.index(row) + pair) % 2 == 0 else sides[::-1]

    def run_pair(self, row: Row, pair: int) -> Generator[Result, None, None]:
        sides = self.sides(row, pair)
        if "kafka" in sides and not row.kills:
            with contextlib.suppress(Failed, NotRun):  # reported with Kafka's measurement
                self.warm_kafka(row)  # now, so that the runs of the pair follow each other
        for side in sides:
            yield self.measure(row, side, pair)

    def run(self) -> Generator[Result, None, None]:
        for _, group in itertools.groupby(self.plan.rows, lambda row: (row.nodes, row.kills, row.nodes > 1 and row.tls)):
            self.kafka_error = None
            try:
                for pair, row in itertools.product(range(1, self.plan.pairs + 1), group):
                    yield from self.run_pair(row, self.plan.earlier_pairs.get(row.name, 0) + pair)
            finally:
                self.release_kafka()
