#!/usr/bin/env python3
"""A broker's peak resident memory under ten times the producers, de-duplication ids or share groups that fit, and after kill -9."""
import argparse
import pathlib
import time
import types

from servers import WEIR  # isort: skip (it extends the module path)
from id_floods import deduplication_ids, share_groups, short_lived_producers
from node import Node

FLOODS = {"producers": short_lived_producers, "ids": deduplication_ids, "groups": share_groups}


def peak_mib(node: Node) -> int:
    return int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=128, help="the memory limit")
    parser.add_argument("--cores", type=int, default=2)
    parser.add_argument("--kinds", nargs="+", choices=list(FLOODS), default=list(FLOODS))
    parser.add_argument("--writer", default=str(WEIR), help="the binary that runs before the restart")
    options = parser.parse_args()
    print("kind       seconds  peak MiB  after restart")
    for kind in options.kinds:
        with Node(f"weir.memory.limit.bytes={options.mib << 20}", f"weir.cores={options.cores}", program=options.writer) as node:
            began = time.monotonic()
            check = FLOODS[kind](types.SimpleNamespace(at=node.at, limit_bytes=options.mib << 20))
            seconds, peak = time.monotonic() - began, peak_mib(node)
            node.kill9()
            node.program = str(WEIR)
            node.start()
            check()
            print(f"{kind:<10} {seconds:>7.1f} {peak:>9} {peak_mib(node):>14}", flush=True)


if __name__ == "__main__":
    main()
