"""What the other benchmarks use to compare Weir with Kafka."""
import argparse
import os
import sys
from collections.abc import Iterator
from typing import NoReturn

from servers import ROOT

from comparison.clusters import Cluster, KafkaCluster, NotRun, WeirCluster


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kafka", action="store_true", help="also measure Apache Kafka, in turns with Weir")
    parser.add_argument("--pairs", type=int, default=1, help="number of runs")
    return parser


def brokers(options: argparse.Namespace, *settings: str) -> Iterator[Cluster]:
    """A new single node for each run, to be started by `with`. This Kafka has had no warm-up."""
    for _ in range(options.pairs):
        yield WeirCluster(1, settings=settings)
        try:
            yield from [KafkaCluster(1, settings)] if options.kafka else []
        except NotRun as reason:
            sys.exit(f"cannot run Kafka: {reason}")


def run_rows(options: argparse.Namespace, rows: str, seconds: float) -> NoReturn:
    os.execv(sys.executable, [sys.executable, str(ROOT / "tools/bench/compare.py"), "--rows", rows, "--seconds", str(seconds), "--pairs",
                              str(options.pairs), "--no-release", *([] if options.kafka else ["--no-kafka"])])
