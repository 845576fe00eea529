#!/usr/bin/env python3
"""What one client can cost the others: waiting fetches, schema validation, ACL changes and the join of a large streams group."""
import argparse
import contextlib
import gzip
import os
import pathlib
import struct
import threading
import time
from collections.abc import Callable

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client, api, patiently
from batch import batch, record, sized
from node import Node
from registry import Registry, with_registry
from streams_member import NO_DELAY, StreamsMember
from tls_node import AUTHORIZER

MIB = 1 << 20


def broker(*settings: str) -> Node:
    return with_registry(Node("weir.cores=1", *settings, program=str(WEIR)))


def cpu_ms(node: Node, work: Callable[[], object], times: int = 1) -> float:
    def total() -> int:
        return sum(int(f.read_text().split()[0]) for f in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/schedstat"))
    before = total()
    for _ in range(times):
        work()
    return (total() - before) / 1e6 / times


def wall_ms(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return (time.monotonic() - began) * 1000


def records(values: list[tuple[int, bytes]]) -> bytes:
    return b"".join(record(i, value=struct.pack(">bi", 0, schema) + data) for i, (schema, data) in enumerate(values))


def fetches() -> str:
    partitions = [{"partition": p, "partition_max_bytes": MIB} for p in range(1000)]
    body = api("fetch").request.write({"max_wait_ms": 15000, "min_bytes": 1, "topics": [{"topic": "idle", "partitions": partitions}]}, 4)
    with broker("weir.cores=2", f"weir.memory.limit.bytes={256 * MIB}") as node, Client(node.at) as client, contextlib.ExitStack() as stack:
        client.create("idle", 1000)
        client.create("t", 1)
        for _ in range(900):
            stack.enter_context(Client(node.at)).send_bytes(api("fetch"), 4, body)
        time.sleep(3)
        took = wall_ms(lambda: client.produce("t", 0, batch()))
        peak = int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10
    return f"900 fetches of 1,000 partitions: peak {peak} of 256 MiB; a produce takes {took:.0f} ms"


def alternatives(tag: str) -> str:
    shared = {name: {"pattern": r"^[\w.]+@[\w.]+$"} for name in "abc"}
    with broker() as node, Client(node.at) as heavy, Client(node.at) as light:
        for topic in ("json", "avro"):
            heavy.create(topic, 1, {"weir.schema.validation": "data"})
        kinds = Registry(node.registry).register(
            "json-value", {"oneOf": [{"properties": {**shared, "kind": {tag: f"k{i:02}"}}} for i in range(100)]}, "JSON")
        text = Registry(node.registry).register("avro-value", '"bytes"')
        large = batch(6000, records([(kinds, b'{"a":"ann@example.com","b":"bob@example.com","c":"cy@example.com","kind":"k00"}')] * 6000))
        small = batch(200, gzip.compress(records([(text, sized(os.urandom(120))) for _ in range(200)])), attributes=1)
        cost = cpu_ms(node, lambda: patiently(heavy.produce, "json", 0, large))
        thread, waits = threading.Thread(target=heavy.produce, args=("json", 0, large)), [0.0]
        thread.start()
        while thread.is_alive():
            waits.append(wall_ms(lambda: light.produce("avro", 0, small)))
    return (f"6,000 records for 100 alternatives that differ in a {tag}: {cost:.0f} ms of CPU; "
            f"meanwhile another client sends {len(waits) - 1} batches, the slowest in {max(waits):.0f} ms")


def types() -> str:
    fields = [{"name": f"field_{i}", "type": ["null", "string"], "default": None} for i in range(200)]
    with broker(f"weir.memory.limit.bytes={256 * MIB}") as node, Client(node.at) as client:
        client.create("t", 1, {"confluent.value.schema.validation": "true", "confluent.value.subject.name.strategy": "RecordNameStrategy"})
        ids = [Registry(node.registry).register(f"R{i}", {"type": "record", "name": f"R{i}", "fields": fields}) for i in range(60)]
        data = batch(1000, records([(ids[i % 60], bytes(200)) for i in range(1000)]))
        client.produce("t", 0, data)
        return f"1,000 records of 60 wide types: {cpu_ms(node, lambda: client.produce('t', 0, data), 3):.1f} ms of CPU"


def acls() -> str:
    with broker(f"authorizer.class.name={AUTHORIZER}", "super.users=User:ANONYMOUS") as node, Client(node.at) as client:
        def create(count: int = 1) -> None:
            client.call("create_acls", 1, creations=[{
                "resource_type": 2, "resource_name": os.urandom(8).hex(), "resource_pattern_type": 3, "principal": "User:a", "host": "*",
                "operation": 3, "permission_type": 3} for _ in range(count)])
        for count in (*[10000] * 10, 1):
            create(count)
        return f"one more ACL beside 100,000: {cpu_ms(node, create, 10):.1f} ms of CPU"


def streams() -> str:
    parts = [{"subtopology_id": str(i), "source_topics": ["in"], "state_changelog_topics": [{"name": "log"}]} for i in range(10000)]
    with broker(*NO_DELAY) as node, Client(node.at) as client:
        for topic in ("in", "log"):
            client.create(topic, 10)
        StreamsMember(client, "warm", "m", {"subtopologies": parts[:1]})
        first, second = (cpu_ms(node, lambda: StreamsMember(client, "g", os.urandom(4).hex(), {"subtopologies": parts})) for _ in range(2))
    return f"joins of a group with 100,000 tasks: {first:.0f} and {second:.0f} ms of CPU"


def main() -> None:
    rows = {"fetches": fetches, "constants": lambda: alternatives("const"), "turns": lambda: alternatives("pattern"), "types": types,
            "acls": acls, "streams": streams}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=list(rows), default=list(rows))
    for name in parser.parse_args().rows:
        print(f"{name:<10} {rows[name]()}", flush=True)


if __name__ == "__main__":
    main()
