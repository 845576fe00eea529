#!/usr/bin/env python3
"""tools/bench/tls.py: what TLS 1.3 costs the broker, compared with Apache Kafka if asked.

    tools/dev bench tls [--kafka] [--pairs N] [--mb N] [--seconds N] [--only bulk|storm]

bulk      One client produces batches of 1 MB and fetches them. The figure is megabytes per CPU second of the broker.
storm     One client sends a small request every millisecond: first alone, then while four others open and close connections as
          fast as they can. Those four run only on idle processors, so that they do not delay the measured client themselves.

Both servers use an RSA-2048 certificate and AES-128-GCM. Each part runs once unmeasured, to warm up the JVM. The key exchange
is the one that the system's OpenSSL settings prefer, and P-384 costs several times as much as X25519.
"""
import contextlib
import multiprocessing
import os
import ssl
import tempfile
import time
from collections.abc import Iterator
from multiprocessing.sharedctypes import Synchronized

from comparison.scripts import argument_parser, brokers
from servers import TICKS, cpu_seconds, free_port

# isort: split
from ask import api, patiently
from batch import batch, record
from certificates import Authority, broker_settings
from node import until
from tls_node import TlsClient

VALUE_BYTES = 999_000
STORM_CLIENTS = 4
PAUSE_S = 0.001


def bulk(client: TlsClient, pid: int, topic: str, count: int) -> str:
    data = batch(records=record(value=os.urandom(VALUE_BYTES)))
    client.create(topic, 1, {"retention.ms": "-1"})  # the batch has an old timestamp
    until(lambda: topic in client.topics(), "the topic exists")
    patiently(client.end_of, topic, 0)
    start = cpu_seconds(pid)
    for _ in range(count):
        client.produce(topic, 0, data)
    middle = cpu_seconds(pid)
    fetched = sum(len(client.fetch(topic, 0, offset)["records"]) for offset in range(count))
    produce_s, fetch_s = max(middle - start, 1 / TICKS), max(cpu_seconds(pid) - middle, 1 / TICKS)
    return f"produce {count * len(data) / 1e6 / produce_s:6.0f} MB/CPU-s  fetch {fetched / 1e6 / fetch_s:6.0f} MB/CPU-s"


def latencies_us(client: TlsClient, seconds: float) -> tuple[float, float]:
    """The median and the 99th percentile. Responses are not decoded, because that takes longer than the request."""
    taken, end, request = [], time.monotonic() + seconds, api("api_versions")
    while time.monotonic() < end:
        start = time.perf_counter()
        client.send_bytes(request, 0, b"")
        client.take(int.from_bytes(client.take(4), "big"))
        client.unanswered.pop()
        taken.append((time.perf_counter() - start) * 1e6)
        time.sleep(PAUSE_S)
    taken.sort()
    return taken[len(taken) // 2], taken[len(taken) * 99 // 100]


def shake_hands(address: str, count: "Synchronized[int]") -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # leaves more time for handshakes
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    while True:
        TlsClient(address, context).socket.close()
        count.value += 1


@contextlib.contextmanager
def handshakes(address: str) -> Iterator[list["Synchronized[int]"]]:
    """Yields a counter for each of the clients."""
    processes = multiprocessing.get_context("fork")
    counts = [processes.Value("q", 0, lock=False) for _ in range(STORM_CLIENTS)]
    clients = [processes.Process(target=shake_hands, args=(address, count), daemon=True) for count in counts]
    try:
        for client in clients:
            client.start()
        until(lambda: all(count.value for count in counts), "every client has completed a handshake")
        yield counts
        assert all(client.is_alive() for client in clients), "a handshake failed"
    finally:
        for client in filter(lambda client: client.is_alive(), clients):
            client.terminate()
            client.join()


def storm(client: TlsClient, address: str, seconds: float) -> str:
    calm_p50, calm_p99 = latencies_us(client, seconds)
    with handshakes(address) as counts:
        before = sum(count.value for count in counts)
        p50, p99 = latencies_us(client, seconds)
        rate = (sum(count.value for count in counts) - before) / seconds
    return (f"calm p50 {calm_p50:5.0f} p99 {calm_p99:5.0f} us  with {rate:5.0f} handshakes/s p50 {p50:5.0f} p99 {p99:5.0f} us  "
            f"p99 x{p99 / calm_p99:.1f}")


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--mb", type=int, default=1500, help="batches to produce and fetch")
    parser.add_argument("--seconds", type=float, default=5, help="of each latency measurement")
    parser.add_argument("--only", choices=("bulk", "storm"))
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory)
        stores = [f"{key}={value}" for key, value in broker_settings(authority.issue("server", rsa=True)).items()]
        for server in brokers(args, *stores, "ssl.enabled.protocols=TLSv1.3", "ssl.cipher.suites=TLS_AES_128_GCM_SHA256"):
            name, address = server.name, f"127.0.0.1:{free_port()}"
            server.overrides["listeners"] = f"{server.settings(1)['listeners']},SSL://{address}"
            with server, TlsClient(address, authority.context()) as client:
                if args.only != "bulk":
                    storm(client, address, args.seconds)
                    print(f"storm {name:5} {storm(client, address, args.seconds)}", flush=True)
                if args.only != "storm":
                    bulk(client, server.processes[1].pid, "warm-up", args.mb)
                    print(f"bulk  {name:5} {bulk(client, server.processes[1].pid, 'measured', args.mb)}", flush=True)


main()
