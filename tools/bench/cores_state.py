#!/usr/bin/env python3
"""How many offsets, groups and transactional ids one client can add before the first is refused, by number of cores.

Each row also has the broker's peak resident memory, and the same after kill -9 and a restart.
"""
import argparse
import pathlib
from typing import Any

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client, api
from node import Node, until

MIB, PARTITIONS, NUMBER = 1 << 20, 600, "#" * 10
KINDS = {"offsets": (PARTITIONS, 8), "groups": (1, 500), "transactions": (1, 500)}  # entries per request, requests in flight
LOAD_IN_PROGRESS, NOT_COORDINATOR = 14, 16


def request_of(kind: str, name: str) -> tuple[str, int, dict[str, Any], slice]:
    """The API, its version, the request, and where the response has its error."""
    if kind == "transactions":
        return "init_producer_id", 1, {"transactional_id": name, "transaction_timeout_ms": 60000}, slice(8, 10)
    partitions = [{"partition_index": p, "committed_offset": 0, "committed_metadata": ""} for p in range(KINDS[kind][0])]
    return "offset_commit", 2, {"group_id": name, "topics": [{"name": "t", "partitions": partitions}]}, slice(-2, None)


def fill(client: Client, kind: str, id_bytes: int, attempts_max: int) -> int:
    name, version, request, error_at = request_of(kind, NUMBER.ljust(id_bytes, "x"))
    body, (entries, depth), accepted = api(name).request.write(request, version), KINDS[kind], 0
    for first in range(0, attempts_max, depth):
        for number in range(first, first + depth):
            client.send_bytes(api(name), version, body.replace(NUMBER.encode(), b"%010d" % number))
        client.unanswered.clear()
        errors = [int.from_bytes(client.take(int.from_bytes(client.take(4), "big"))[error_at], "big") for _ in range(depth)]
        accepted += errors.count(0)
        if set(errors) - {0, LOAD_IN_PROGRESS, NOT_COORDINATOR}:
            return accepted * entries
    raise SystemExit(f"{kind}: nothing was refused")


def peak_mib(node: Node) -> int:
    return int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10


def await_coordinators(client: Client) -> None:
    """The filters match nothing, so the responses are small."""
    until(lambda: all(client.call("find_coordinator", 3, key="x", key_type=t)["error_code"] == "NONE" for t in (0, 1))
          and client.call("list_groups", 4, states_filter=["Stable"])["error_code"] == "NONE"
          and client.call("list_transactions", 0, state_filters=["Ongoing"])["error_code"] == "NONE", "all coordinators are loaded", seconds=600)


def measure(kind: str, cores: int, options: argparse.Namespace) -> tuple[int, int, int]:
    with Node(f"weir.memory.limit.bytes={options.mib * MIB}", f"weir.cores={cores}", program=str(WEIR)) as node:
        with Client(node.at) as client:
            client.create("t", PARTITIONS)
            await_coordinators(client)
            count = fill(client, kind, options.id_bytes, options.mib * MIB // 100)
        peak = peak_mib(node)
        node.kill9()
        with Client(node.start().at) as client:
            await_coordinators(client)
        return count, peak, peak_mib(node)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=1024, help="the memory limit")
    parser.add_argument("--cores", type=int, nargs="+", default=[2, 32])
    parser.add_argument("--kinds", nargs="+", choices=list(KINDS), default=list(KINDS))
    parser.add_argument("--id-bytes", type=int, default=40, help="length of group ids and transactional ids")
    options = parser.parse_args()
    print("kind          cores      fit  ratio  peak MiB  after restart")
    for kind in options.kinds:
        first = 0
        for cores in options.cores:
            count, peak, restarted = measure(kind, cores, options)
            first = first or count
            print(f"{kind:<13} {cores:>5} {count:>8} {count / first:>6.2f} {peak:>9} {restarted:>14}", flush=True)


if __name__ == "__main__":
    main()
