#!/usr/bin/env python3
"""What compaction writes on 2 and on 32 cores with the same memory. Each key was written twice, in random order."""
import argparse
import os
import random
import signal
import subprocess
import time

from comparison.clusters import WeirCluster, wait_until
from servers import WEIR


def measure(cluster: WeirCluster, partitions: int, keys: int) -> str:
    topic, output = cluster.create_topic(partitions), cluster.folder / "1/output"
    order = random.Random(1)
    rows = "".join(f"key-{key}\t{value}\n" for value in range(2) for key in order.sample(range(keys), keys))
    for partition in range(partitions):
        subprocess.run([WEIR, "produce", topic, "-p", str(partition), "--input", r"%k\t%v", "-b", cluster.at],
                       input=rows, text=True, capture_output=True, check=True)
    os.kill(cluster.processes[1].pid, signal.SIGTERM)
    cluster.processes.pop(1).wait()
    cluster.start()
    began = time.monotonic()
    cluster.must("topic", "alter", topic, "-c", "cleanup.policy=compact", "-c", "max.compaction.lag.ms=1000")
    wait_until(lambda: output.read_text().count(f" to={2 * keys} ") >= partitions, "all partitions are compacted", 600)
    return (f"{output.read_text().count('bytes_before=')} passes wrote {cluster.counters()['write_bytes'] / 1e6:.1f} MB in "
            f"{time.monotonic() - began:.1f} s, with {cluster.cpu_s():.1f} s of CPU time and at most {cluster.memory_mib():.0f} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cores", default="2,32")
    parser.add_argument("--mib", type=int, default=1024, help="the broker's memory limit")
    parser.add_argument("--partitions", type=int, default=1)
    parser.add_argument("--keys", type=int, default=600_000, help="per partition")
    options = parser.parse_args()
    for cores in options.cores.split(","):
        with WeirCluster(1, WEIR, (f"weir.cores={cores}", f"weir.memory.limit.bytes={options.mib << 20}", "log.cleaner.backoff.ms=100")) as cluster:
            print(f"{cores:>2} cores: {measure(cluster, options.partitions, options.keys)}", flush=True)


if __name__ == "__main__":
    main()
