#!/usr/bin/env python3
"""Measures Weir and Apache Kafka 4.4 in pairs and prints one table. docs/performance.md describes the method.

    tools/dev bench                                  all rows, one pair
    tools/dev bench --rows 16k,1m --pairs 5          some rows, more pairs
    tools/dev bench --results FILE                   also append the raw results to a file; the table covers the whole file
    tools/dev bench --report FILE                    print the table of a file again
    tools/dev bench --publish FILE                   write its table and chart into docs/
    tools/dev bench NAME [argument]...               run one of the other benchmarks; --list names them

Data is written to $TMPDIR, which needs 10 GB on the disk to be measured. Progress goes to standard error. The exit status is 1 if a
measurement failed.
"""
import argparse
import contextlib
import json
import math
import os
import pathlib
import signal
import sys
from dataclasses import asdict

sys.dont_write_bytecode = True
from comparison.chart import chart
from comparison.pairs import Plan, Runner
from comparison.results import Result, Summary, read_results, summarize
from comparison.rows import ROWS, Row
from comparison.table import table
from comparison.workloads import Size
from servers import ROOT, WEIR

BEGIN, END = "<!-- comparison -->\n", "<!-- end of comparison -->\n"
FAILOVER_LIMIT_S = 180


def rows_named(text: str) -> list[Row]:
    names = text.split(",")
    if unknown := set(names) - {row.name for row in ROWS}:
        raise argparse.ArgumentTypeError(f"unknown row {min(unknown)!r}; --list shows the rows")
    return [row for row in ROWS if row.name in names]


def seconds(text: str) -> float:
    if not 0.1 <= float(text) < math.inf:
        raise argparse.ArgumentTypeError("expected at least 0.1 seconds")
    return float(text)


def count(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("expected at least 1")
    return int(text)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/dev bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     allow_abbrev=False)
    add = parser.add_argument
    add("--rows", type=rows_named, default=list(ROWS), metavar="NAME,...", help="rows to run (default: all)")
    add("--pairs", type=count, default=1, metavar="N", help="pairs of runs for each row (default: 1)")
    add("--seconds", type=seconds, default=3, metavar="S", help="length of a measurement; amounts of data scale with it (default: 3)")
    add("--weir", default=WEIR, metavar="BINARY", help="broker to measure (default: the one just built)")
    add("--no-kafka", action="store_true", help="measure only Weir and the controls")
    add("--kafka-warm", type=seconds, default=35, metavar="S", help="warm-up of Kafka's JVM (default: 35)")
    add("--kafka-failover", type=seconds, default=0, metavar="S", help="run the row failover on Kafka too, with this time limit")
    add("--partitions", type=count, default=30000, metavar="N", help="partitions in the row failover (default: 30000)")
    add("-o", "--output", choices=("table", "json"), default="table", help="output format (default: table)")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--results", type=pathlib.Path, metavar="FILE", help="append the raw results to this file, one JSON object per line")
    add("--report", type=pathlib.Path, metavar="FILE", help="measure nothing; print the table of these raw results")
    add("--publish", type=pathlib.Path, metavar="FILE", help="measure nothing; update docs/performance.md and its chart")
    add("--list", action="store_true", help="list the rows and the other benchmarks")
    return parser.parse_args()


def print_list(partitions: int) -> None:
    print("Rows (tools/dev bench --rows NAME,...):")
    for row in ROWS:
        print(f"  {row.name:13} {row.title.format(partitions=partitions)}")
    print("\nOther benchmarks (tools/dev bench NAME):")
    for path in sorted(pathlib.Path(__file__).parent.iterdir()):
        if path.is_file() and os.access(path, os.X_OK) and not path.samefile(__file__):
            print(f"  {path.stem:13} {path.read_text(encoding='utf-8').splitlines()[1].partition(': ')[2]}")


def publish(summary: Summary, page: pathlib.Path) -> None:
    before, begin, rest = page.read_text(encoding="utf-8").partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        sys.exit(f"{page} lacks the lines {BEGIN.strip()} and {END.strip()}")
    image = page.with_suffix(".svg")
    image.write_text(chart(summary), encoding="utf-8")
    page.write_text(f"{before}{begin}![Throughput and CPU time of Weir and Kafka]({image.name})\n\n{table(summary)}\n{end}{after}",
                    encoding="utf-8")
    print(f"wrote {page} and {image}")


def earlier_results(options: argparse.Namespace) -> list[Result]:
    path = options.results or options.report or options.publish
    try:
        if options.results:
            path.touch()
        results = read_results(path) if path else []
    except (OSError, ValueError) as error:
        sys.exit(f"cannot use {path} as a file of raw results: {error}")
    if not results and (options.report or options.publish):
        sys.exit(f"{path} has no results")
    return results


def measure(options: argparse.Namespace, results: list[Result]) -> bool:
    """Adds to `results`. False if a measurement failed or the run was interrupted."""
    if not os.access(options.weir, os.X_OK):
        sys.exit(f"{options.weir} is not an executable file")
    first = max((result.pair for result in results), default=0) + 1
    runner = Runner(Plan(options.rows, range(first, first + options.pairs), Size(options.seconds, options.partitions, FAILOVER_LIMIT_S),
                         os.path.abspath(options.weir), not options.no_kafka, options.kafka_warm, options.kafka_failover))
    if "tmpfs" in runner.setup:
        runner.say("warning: the temporary directory is in memory; set TMPDIR to a directory on a disk")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    succeeded = True
    try:
        with contextlib.closing(runner.run()) as measurements:
            for result in measurements:
                results.append(result)
                succeeded = succeeded and not result.failed
                if options.results:
                    result.append_to(options.results)
    except KeyboardInterrupt:
        runner.say("interrupted")
        return False
    return succeeded


def main() -> int:
    options = parse_options()
    if options.list or options.report:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    if options.list:
        print_list(options.partitions)
        return 0
    results = earlier_results(options)
    succeeded = bool(options.report or options.publish) or measure(options, results)
    summary = summarize(results)
    if options.publish:
        publish(summary, ROOT / "docs" / "performance.md")
    else:
        print(json.dumps(asdict(summary), indent=2) if options.output == "json" else table(summary))
    return 0 if succeeded else 1


if __name__ == "__main__":
    sys.exit(main())
