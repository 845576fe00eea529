#!/usr/bin/env python3
"""How fast the scrubber reads a single partition on 2 and on 64 cores. The configured rate is 4 MiB/s."""
import argparse
import os
import time

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client, patiently
from batch import batch, record
from comparison.clusters import WeirCluster

BATCHES, BATCH_BYTES = 200, 250_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cores", default="2,64")
    parser.add_argument("--seconds", type=float, default=20)
    options = parser.parse_args()
    data = batch(records=record(value=os.urandom(BATCH_BYTES)))
    for cores in options.cores.split(","):
        with WeirCluster(1, WEIR, (f"weir.cores={cores}", "weir.scrub.interval.ms=1000")) as cluster, Client(cluster.at) as client:
            topic = cluster.create_topic(1)
            for _ in range(BATCHES):
                patiently(client.produce, topic, 0, data)
            before = cluster.counters()["read_bytes"]
            time.sleep(options.seconds)
            print(f"{cores:>2} cores: {(cluster.counters()['read_bytes'] - before) / options.seconds / 2**20:.2f} MiB/s", flush=True)


if __name__ == "__main__":
    main()
