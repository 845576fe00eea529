"""What docs/performance.md shows of a summary: a table of the main results, and a few facts about other rows."""
import re
from dataclasses import dataclass

from comparison.results import Line, Summary
from comparison.table import caption, markdown, number, ratio_cell

MB_S, S_GB = ("mb_per_s", "MB/s"), ("cpu_s_per_gb", "s/GB")
P99, US_EACH = ("p99_ms", "ms"), ("cpu_us", "µs each")


@dataclass(frozen=True)
class Headline:
    title: str
    row: str
    result: tuple[str, str] = MB_S  # a figure and its unit
    cpu: tuple[str, str] = S_GB
    client: str = ""  # the prefix of both figures

    def lines(self, summary: Summary) -> list[Line | None]:
        """Of the result and of the CPU time."""
        return [summary.line(self.row, self.client + figure) for figure, _ in (self.result, self.cpu)]


HEADLINES = (
    Headline("Services, p99", "services", P99, US_EACH),
    Headline("Services on 1,000 partitions, p99", "services-1000", P99, US_EACH),
    Headline("Services with Java clients, p99", "java-services", P99, US_EACH),
    Headline("Services on three nodes, p99", "services-3", P99, US_EACH),
    Headline("Bulk with lz4", "bulk-lz4"),
    Headline("Bulk with zstd", "bulk-zstd"),
    Headline("Bulk with a Java producer", "java-bulk"),
    Headline("Exactly-once copy loop", "java-copy"),
    Headline("First read with TLS", "read-tls"),
    Headline("Produce single 100-byte records", "small", ("requests_per_s", "/s"), US_EACH),
    Headline("Produce 16 KB batches", "16k"),
    Headline("Produce 1 MB batches", "1m"),
    Headline("First read of 16 KB batches", "read-16k"),
    Headline("First read of 1 MB batches", "read-1m"),
    Headline("Kafka's producer-perf-test", "java", client="producer_"),
    Headline("Kafka's consumer-perf-test", "java", client="consumer_"),
    Headline("librdkafka producer", "librdkafka", client="producer_"),
    Headline("librdkafka consumer", "librdkafka", client="consumer_"),
    Headline("End-to-end latency, median", "latency", ("p50_ms", "ms"), US_EACH),
    Headline("Produce latency with three groups, p99", "groups", ("p99_ms", "ms")),
)
# {row figure unit} is Weir's figure, followed by Kafka's if there is one; {row figure unit control} is the control's.
FACTS = (
    "**Memory.** The peak is {small memory_mib MiB} with single records, and {1m memory_mib MiB} with 1 MB batches.",
    "**Slow consumers.** Without the two groups that lag, the p99 of the last row is {groups p99_alone_ms ms}.",
    "**The disk.** Without a broker it reads new data at {read-1m mb_per_s MB/s control}.",
    "**A cloud volume.** On a disk capped at 125 MB/s and 3,000 IOPS, Weir accepts {16k-capped mb_per_s MB/s} of 16 KB batches.",
    "**Three nodes** accept {1m-600 mb_per_s MB/s} of 1 MB batches on 600 partitions. Elections under that load: {1m-600 elections}.",
    "**A follower with a slow disk** is sent {slow-follower received bytes} for each byte that it needs.",
    "**Work queues.** Taking and acknowledging a message costs {queue take_cpu_us µs} of CPU time, or {queue-100 take_cpu_us µs} in batches.",
    "**Transactions.** One Java producer commits {java-transactions transactions_per_s /s}.",
)
PLACEHOLDER = re.compile(r"\{(.*?)}")


def with_unit(value: float, unit: str) -> str:
    return f"{number(value)}{'' if unit.startswith('/') else ' '}{unit}" if unit else f"{value:,.0f}"


def fact(summary: Summary, template: str) -> str:
    """Empty if one of its figures was not measured."""
    def fill(found: re.Match[str]) -> str:
        row, figure, unit, side = (*found[1].split(), "", "")[:4]
        medians = line.medians if (line := summary.line(row, figure)) else {}
        kafka = f" (Kafka: {with_unit(medians['kafka'], unit)})" if "kafka" in medians and not side else ""
        return with_unit(medians[side or "weir"], unit) + kafka

    try:
        return PLACEHOLDER.sub(fill, template)
    except KeyError:
        return ""


def measured(summary: Summary) -> list[Headline]:
    return [headline for headline in HEADLINES if (line := headline.lines(summary)[0]) and "weir" in line.medians]


def results_section(summary: Summary) -> str:
    rows = [["Workload", "Weir", "Kafka", "Weir's CPU", "Kafka's CPU", "CPU ratio (range)"]]
    for headline in measured(summary):
        cpu = headline.lines(summary)[1]
        rows.append([headline.title, *(with_unit(line.medians[side], unit) if line and side in line.medians else "not measured"
                                       for line, (_, unit) in zip(headline.lines(summary), (headline.result, headline.cpu), strict=True)
                                       for side in ("weir", "kafka")), ratio_cell(cpu.ratios if cpu else [])])
    items = filter(None, (fact(summary, template) for template in FACTS))
    return "\n\n".join(filter(None, (markdown(rows, 1), "\n".join(f"- {item}" for item in items), caption(summary))))
