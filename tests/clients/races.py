"""races.py [seconds]: loads a ThreadSanitizer build with all features at once, and fails on any report. See `tools/dev suite races`."""
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from all_features import AllFeatures
from cli import retry
from cluster import NODES, create, wait_for_replicas
from node import WEIR, Tests

REPORT = re.compile(r"WARNING: ThreadSanitizer.*?SUMMARY[^\n]*", re.DOTALL)
LINES = "".join(f"record {i} {'x' * 200}\n" for i in range(5000))


def stream(at):
    retry(at, "produce", "busy", "--compression", "zstd", stdin=LINES)
    retry(at, "consume", "busy", "-g", "readers", "-e")
    retry(at, "cluster", "status")


def repeat_all(functions, seconds):
    end = time.monotonic() + seconds

    def repeat(function):
        while time.monotonic() < end:
            function()
    with ThreadPoolExecutor(len(functions)) as pool:
        list(pool.map(repeat, functions))


def no_data_race_is_reported(seconds):
    with AllFeatures(WEIR, "weir.cores=4") as features:
        create(features.cluster, "busy")
        try:
            for member in features.cluster.members:
                repeat_all([*features.each, lambda: stream(features.at)], seconds / NODES)
                member.stop()  # a report also changes the exit status
                member.start()
                wait_for_replicas(features.cluster, "busy", NODES)
        finally:
            reports = [report for member in features.cluster.members for report in REPORT.findall(member.logged())]
            print(*reports, sep="\n")
        assert not reports


tests = Tests()
tests.test(no_data_race_is_reported, int(sys.argv[1]) if len(sys.argv) > 1 else 120)
tests.end()
