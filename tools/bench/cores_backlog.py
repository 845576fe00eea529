#!/usr/bin/env python3
"""16 consumers read a backlog from a slow disk, alone and beside a producer of 20 small records per second.

A preloaded library adds latency to the broker's reads from the disk. With a bandwidth, reads and syncs also wait in one queue, and
syncs get the same latency. Needs a C compiler.
"""
import argparse
import concurrent.futures
import os
import signal
import statistics
import subprocess
import time
from collections.abc import Callable

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client, patiently
from batch import batch, record
from comparison.clusters import WeirCluster

READERS, BATCH_BYTES, WRITE_GAP_S, QUIET_S, IDLE_S = 16, 250_000, 0.05, 5, 3.5
LIBRARY = """
#define _GNU_SOURCE
#include <errno.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static long queue_ends;
static long blocks(void) { struct rusage u; getrusage(RUSAGE_THREAD, &u); return u.ru_inblock; }
static long now(void) { struct timespec t; clock_gettime(CLOCK_MONOTONIC, &t); return t.tv_sec * 1000000 + t.tv_nsec / 1000; }
static void wait_for_disk(long bytes) {
    long at = now(), seen = 0, end;
    do end = (seen > at ? seen : at) + (MB_PER_S ? bytes / MB_PER_S : 0);
    while (!__atomic_compare_exchange_n(&queue_ends, &seen, end, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST));
    usleep(end - at + LATENCY_US);
}
ssize_t pread(int file, void *to, size_t len, off_t at) {
    long before = blocks(), got = syscall(SYS_pread64, file, to, len, at), read = blocks() - before;
    if (got > 0 && read > 0) wait_for_disk(read * 512);
    return got;
}
/* A read with RWF_NOWAIT would start the kernel's read-ahead, at the speed of the real disk. */
ssize_t preadv2(int file, const void *slices, int count, off_t at, int flags) {
    errno = EAGAIN;
    return -1;
}
int fdatasync(int file) {
    if (MB_PER_S) wait_for_disk(4096);
    return syscall(SYS_fdatasync, file);
}
"""


class SlowDisk(WeirCluster):
    prefix: tuple[str, ...] = ()

    def command(self, node: int) -> list[str]:
        return [*self.prefix, *super().command(node)]

    def restart_cold(self, latency_us: int, mb_per_s: int) -> None:
        os.kill(self.processes[1].pid, signal.SIGTERM)
        self.processes.pop(1).wait()
        library = self.folder / "slow_disk.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-w", f"-DLATENCY_US={latency_us}", f"-DMB_PER_S={mb_per_s}", "-xc", "-", "-o", library],
                       input=LIBRARY, text=True, check=True)
        for path in self.folder.glob("1/data/topics/*/*/*.log"):
            with path.open() as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.prefix = ("env", f"LD_PRELOAD={library}") if latency_us else ()
        self.start()


def trickle(cluster: SlowDisk, topic: str, is_over: Callable[[], bool]) -> str:
    ms: list[float] = []
    with Client(cluster.at) as client:
        while not ms or not is_over():
            began = time.monotonic()
            client.produce(topic, 0, batch())
            ms.append((time.monotonic() - began) * 1000)
            time.sleep(WRITE_GAP_S)
    return f"p50 {statistics.median(ms):.1f} ms, p99 {sorted(ms)[(len(ms) - 1) * 99 // 100]:.1f} ms of {len(ms)}"


def read_partition(at: str, topic: str, partition: int, batches: int) -> tuple[float, float]:
    began, offset = time.monotonic(), 0
    with Client(at) as client:
        while offset < batches:
            offset += len(client.fetch(topic, partition, offset, 500)["records"]) // BATCH_BYTES
    return began, time.monotonic()


def read_all(cluster: SlowDisk, topic: str, batches: int, beside: str | None) -> tuple[float, str]:
    """MB/s, and the producer's latency. The readers are processes, so that the producer does not wait for the interpreter."""
    with concurrent.futures.ProcessPoolExecutor(READERS) as pool:
        readers = [pool.submit(read_partition, cluster.at, topic, i, batches) for i in range(READERS)]
        latency = trickle(cluster, beside, lambda: all(reader.done() for reader in readers)) if beside else ""
        began, ended = zip(*(reader.result() for reader in readers))
    return READERS * batches * BATCH_BYTES / 1e6 / (max(ended) - min(began)), latency


def measure(cluster: SlowDisk, history: str, pulse: str, batches: int, disk: str) -> None:
    latency_us, mb_per_s = map(int, disk.split(":"))
    cluster.restart_cold(latency_us, mb_per_s)
    time.sleep(IDLE_S)
    alone, _ = read_all(cluster, history, batches, None)
    cluster.restart_cold(latency_us, mb_per_s)
    end = time.monotonic() + QUIET_S
    quiet = trickle(cluster, pulse, lambda: time.monotonic() > end)
    beside, latency = read_all(cluster, history, batches, pulse)
    print(f"{latency_us} us, {mb_per_s or 'any'} MB/s: readers {alone:.0f} MB/s alone, {beside:.0f} beside writes ({beside / alone:.2f}); "
          f"producer {quiet} alone, {latency} beside readers", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cores", type=int, default=16)
    parser.add_argument("--disks", default="2000:0,10000:0,2000:125", help="microseconds:MB/s for each disk; 0 is no delay or no limit")
    parser.add_argument("--mb", type=int, default=2000, help="size of the backlog")
    options = parser.parse_args()
    batches, data = options.mb * 10**6 // READERS // BATCH_BYTES, batch(records=record(value=os.urandom(BATCH_BYTES)))
    with SlowDisk(1, WEIR, (f"weir.cores={options.cores}",)) as cluster:
        history, pulse = cluster.create_topic(READERS), cluster.create_topic(1)
        with Client(cluster.at) as client:
            for i in range(batches * READERS):
                patiently(client.produce, history, i % READERS, data)
        for disk in options.disks.split(","):
            measure(cluster, history, pulse, batches, disk)


if __name__ == "__main__":
    main()
