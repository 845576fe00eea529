#!/usr/bin/env python3
"""tools/bench/schemas.py: what the schema registry and schema validation cost.

    tools/dev bench schemas [--rows lookup,secured,versions,produce] [--seconds S] [--versions N] [--url URL [--pid PID]]

lookup     GET /schemas/ids/N on 16 connections, each with one request at a time. With --url it measures that registry instead,
           and registers the subjects bench-0-value to bench-99-value there. --pid names its process, for the CPU time.
secured    The same with TLS, a Basic login and ACLs.
versions   What N stored schema versions add to the startup time and to the memory of a node.
produce    The broker's CPU time for batches of Avro records: without validation, with the id checked, and with the data checked.

The client is Python, so it limits the request rate of a fast server. The CPU time per request does not depend on that.
"""
import argparse
import base64
import contextlib
import json
import pathlib
import socket
import ssl
import statistics
import tempfile
import time
import urllib.parse
from collections.abc import Iterator, Sequence

from servers import Weir, free_port, memory_mib

# isort: split
from ask import Client, Refused, api, patiently
from batch import batch, record, zigzag
from certificates import Authority, broker_settings
from node import WAIT_S, until
from tls_node import AUTHORIZER

CONNECTIONS, WRITERS, SCHEMAS, VERSIONS_PER_SUBJECT = 16, 128, 100, 10
RECORDS_PER_BATCH, PRODUCE_VERSION, PRODUCE_ROUNDS, STARTS = 100, 9, 40, 3
ROWS = ("lookup", "secured", "versions", "produce")
FIELDS = 12


def schema_text(name: int, version: int = 0) -> str:
    """About 500 bytes. Each version can read the data of the one before."""
    fields = [{"name": f"field_{i}", "type": "string" if i % 2 else "long"} for i in range(FIELDS)]
    return json.dumps({"type": "record", "name": f"Order{name}", "doc": f"version {version}", "fields": fields}, separators=(",", ":"))


def cpu_us(pid: int) -> float:
    return sum(int(file.read_text(encoding="ascii").split()[0]) for file in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e3


class Pool:
    """Keep-alive connections that each have at most one request under way."""

    def __init__(self, url: str, count: int, context: ssl.SSLContext | None = None) -> None:
        at = urllib.parse.urlsplit(url)
        self.prefix, self.headers = at.path.rstrip("/"), f"Host: {at.hostname}\r\n"
        if at.username:
            self.headers += f"Authorization: Basic {base64.b64encode(f'{at.username}:{at.password}'.encode()).decode()}\r\n"
        is_tls = at.scheme == "https"
        self.sockets = [socket.create_connection((at.hostname, at.port or (443 if is_tls else 80)), WAIT_S) for _ in range(count)]
        if is_tls:
            self.sockets = [(context or ssl.create_default_context()).wrap_socket(s, server_hostname=at.hostname) for s in self.sockets]

    def close(self) -> None:
        for connection in self.sockets:
            connection.close()

    def get(self, path: str) -> bytes:
        return f"GET {self.prefix}{path} HTTP/1.1\r\n{self.headers}\r\n".encode()

    def registration(self, subject: str, schema: str) -> bytes:
        body = json.dumps({"schema": schema})
        return (f"POST {self.prefix}/subjects/{subject}/versions HTTP/1.1\r\n{self.headers}Content-Type: application/json\r\n"
                f"Content-Length: {len(body)}\r\n\r\n{body}").encode()

    def run(self, requests: Sequence[bytes]) -> list[bytes]:
        """Returns the bodies of the responses, which must have status 200."""
        bodies = []
        for first in range(0, len(requests), len(self.sockets)):
            pairs = list(zip(self.sockets, requests[first:first + len(self.sockets)], strict=False))
            for connection, request in pairs:
                connection.sendall(request)
            bodies += [read_body(connection) for connection, _ in pairs]
        return bodies


def read_body(connection: socket.socket) -> bytes:
    text = b""
    while more := connection.recv(65536):
        text += more
        head, end, body = text.partition(b"\r\n\r\n")
        if end and len(body) >= int(head.lower().partition(b"content-length:")[2].split(b"\r")[0]):
            assert head[9:12] == b"200", text
            return body
    raise ConnectionError("the registry closed a connection")


@contextlib.contextmanager
def weir(*settings: str) -> Iterator[tuple[Weir, int]]:
    port = free_port()
    with Weir(f"weir.registry.listener=127.0.0.1:{port}", *settings) as node:
        yield node, port


def lookups(name: str, pool: Pool, pid: int | None, seconds: float) -> None:
    with contextlib.closing(pool):
        ids = [json.loads(body)["id"] for body in pool.run([pool.registration(f"bench-{i}-value", schema_text(i)) for i in range(SCHEMAS)])]
        requests = [pool.get(f"/schemas/ids/{i}") for i in ids] * CONNECTIONS
        pool.run(requests)
        count, began, cpu_before = 0, time.monotonic(), cpu_us(pid) if pid else 0
        while time.monotonic() - began < seconds:
            count += len(pool.run(requests))
        cpu = f"{(cpu_us(pid) - cpu_before) / count:.1f}" if pid else "unknown"
        print(f"{name:10}{count / (time.monotonic() - began):.0f} requests/s, {cpu} us of CPU each", flush=True)


def lookup(args: argparse.Namespace) -> None:
    if args.url:
        lookups("lookup", Pool(args.url, CONNECTIONS), args.pid, args.seconds)
        return
    with weir() as (node, port):
        lookups("lookup", Pool(f"http://127.0.0.1:{port}", CONNECTIONS), node.pid(), args.seconds)


def secured(args: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory(prefix="weir-bench-") as folder:
        authority = Authority(folder)
        with weir(*(f"{key}={value}" for key, value in broker_settings(authority.issue("server")).items()),
                  f"listeners=PLAINTEXT://127.0.0.1:{free_port()},SASL_SSL://127.0.0.1:{free_port()}", "sasl.enabled.mechanisms=SCRAM-SHA-512",
                  "weir.sasl.scram.initial.users=SCRAM-SHA-512=[name=ann,password=secret]", "weir.registry.tls.listener=SASL_SSL",
                  f"authorizer.class.name={AUTHORIZER}", "allow.everyone.if.no.acl.found=true") as (node, port):
            lookups("secured", Pool(f"https://ann:secret@localhost:{port}", CONNECTIONS, authority.context()), node.pid(), args.seconds)


def restart(node: Weir) -> tuple[float, float, float]:
    """The medians of several starts: milliseconds until ready, CPU milliseconds, and MiB of memory."""
    starts = []
    for _ in range(STARTS):
        node.stop()
        node.start()
        starts.append((node.ready_ms, cpu_us(node.pid()) / 1e3, memory_mib(node.pid())))
    ready_ms, cpu_ms, mib = (statistics.median(values) for values in zip(*starts, strict=True))
    return ready_ms, cpu_ms, mib


def versions(args: argparse.Namespace) -> None:
    with weir() as (node, port):
        empty, text_bytes = restart(node), 0
        subjects = max(args.versions // VERSIONS_PER_SUBJECT, 1)
        with contextlib.closing(Pool(f"http://127.0.0.1:{port}", WRITERS)) as pool:
            began = time.monotonic()
            for version in range(VERSIONS_PER_SUBJECT):
                texts = [schema_text(i, version) for i in range(subjects)]
                pool.run([pool.registration(f"orders-{i}-value", text) for i, text in enumerate(texts)])
                text_bytes += sum(map(len, texts))
            rate = subjects * VERSIONS_PER_SUBJECT / (time.monotonic() - began)
        ready_ms, cpu_ms, mib = (after - before for after, before in zip(restart(node), empty, strict=True))
    print(f"{'versions':10}{subjects * VERSIONS_PER_SUBJECT} with {text_bytes / 2**20:.1f} MiB of text, registered at {rate:.0f}/s, add "
          f"{ready_ms:.0f} ms ({cpu_ms:.0f} ms of CPU) to a startup and {mib:.1f} MiB ({mib * 2**20 / text_bytes:.2f} times the text)", flush=True)


def produce_cpu_us(node: Weir, topic: str, records: bytes, seconds: float) -> float:
    """CPU time for one batch. Each of the connections has one request under way."""
    request = api("produce")
    data = request.request.write({"acks": -1, "timeout_ms": WAIT_S * 1000, "topic_data": [
        {"name": topic, "partition_data": [{"index": 0, "records": records}]}]}, PRODUCE_VERSION)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(node.at)) for _ in range(CONNECTIONS)]
        patiently(clients[0].produce, topic, 0, records)
        count, began, cpu_before = 0, time.monotonic(), cpu_us(node.pid())
        while time.monotonic() - began < seconds:
            for client in clients:
                client.send_bytes(request, PRODUCE_VERSION, data)
            for client in clients:
                answer = client.receive(request, PRODUCE_VERSION)["responses"][0]["partition_responses"][0]
                assert answer["error_code"] == "NONE", answer
            count += len(clients)
        return (cpu_us(node.pid()) - cpu_before) / count


def is_refused(client: Client, topic: str, value: bytes) -> bool:
    try:
        patiently(client.produce, topic, 0, batch(1, record(0, value=value), first_time=int(time.time() * 1000)))
    except Refused as error:
        if error.name != "INVALID_RECORD":
            raise
        return True
    return False


def produce(args: argparse.Namespace) -> None:
    checked = {"confluent.value.schema.validation": "true"}
    topics = {"none": {}, "id": checked, "data": {**checked, "weir.schema.validation": "data"}}
    with weir() as (node, port), Client(node.at) as client, contextlib.closing(Pool(f"http://127.0.0.1:{port}", 1)) as pool:
        for topic, settings in topics.items():
            schema_id = json.loads(pool.run([pool.registration(f"{topic}-value", schema_text(0))])[0])["id"]
            client.create(topic, 1, settings)
        until(lambda: set(topics) <= set(client.topics()), "the topics")
        value = b"\0" + schema_id.to_bytes(4, "big") + (zigzag(1234567) + zigzag(20) + b"x" * 20) * (FIELDS // 2)
        refusing = [[topic for topic in topics if is_refused(client, topic, bad)] for bad in (b"no id", value[:-1])]
        if refusing != [["id", "data"], ["data"]]:
            raise SystemExit(f"validation does not work: {refusing[0]} refuse a value without an id, and {refusing[1]} a truncated one")
        records = batch(RECORDS_PER_BATCH, b"".join(record(i, value=value) for i in range(RECORDS_PER_BATCH)), first_time=int(time.time() * 1000))
        rounds = [[produce_cpu_us(node, topic, records, args.seconds / PRODUCE_ROUNDS) for topic in topics] for _ in range(PRODUCE_ROUNDS)]
    plain, with_id, with_data = (statistics.median(values) for values in zip(*rounds, strict=True))
    speed = f"{len(value) * RECORDS_PER_BATCH / (with_data - plain):.0f} MB per CPU second" if with_data > plain else "too fast to measure"
    print(f"{'produce':10}{plain:.1f} us of CPU per batch of {len(records)} bytes; {with_id:.1f} with ids ({with_id / plain - 1:+.1%}); "
          f"{with_data:.1f} with data ({speed})", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", default=",".join(ROWS))
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--versions", type=int, default=100000)
    parser.add_argument("--url")
    parser.add_argument("--pid", type=int)
    args = parser.parse_args()
    rows = dict(zip(ROWS, (lookup, secured, versions, produce), strict=True))
    names = ["lookup"] if args.url else args.rows.split(",")
    if not set(names) <= set(rows):
        parser.error(f"--rows: expected some of {','.join(ROWS)}")
    for name in names:
        rows[name](args)


if __name__ == "__main__":
    main()
