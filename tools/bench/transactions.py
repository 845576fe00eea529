#!/usr/bin/env python3
"""tools/bench/transactions.py: what a transaction costs, and whether the Java producer ever has to retry.

Runs the rows java-transactions and transactions of the comparison. Exits with status 1 if Weir causes a retry or an error.
A million transactions: tools/dev bench transactions --count 1000000
"""
import argparse

from comparison.client_workloads import commit_with_java
from comparison.scripts import argument_parser, brokers, run_rows

ROWS = {"java": "java-transactions", "librdkafka": "transactions"}


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--only", choices=ROWS, help="run one of the workloads")
    parser.add_argument("--count", type=int, default=0, help="run only the Java producer, for so many transactions")
    parser.add_argument("--seconds", type=float, default=6, help="length of a measurement")
    parser.add_argument("--warm", type=int, default=0, help=argparse.SUPPRESS)  # the rows warm up by themselves
    options = parser.parse_args()
    if not options.count:
        run_rows(options, ROWS.get(options.only, ",".join(ROWS.values())), options.seconds / 2)
    for broker in brokers(options):
        with broker:
            print(broker.name, commit_with_java(broker, options.warm, 0, options.count), flush=True)


main()
