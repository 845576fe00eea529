#!/usr/bin/env python3
"""Waiting fetches, sessions, connections and client metrics, at ten times what fits in a cgroup (memory_flood.py)."""
import collections
import contextlib
import resource
import socket
import struct
import tempfile
import time

from ask import Client, api, patiently
from certificates import Authority, available, broker_settings
from cli import retry
from memory_flood import FLOOD, MIB, TIMES, flood_tests
from node import WAIT_S, Tests, free_port, until
from sasl import SHA_256
from share_client import Member
from sqs_client import Sqs

PARTITIONS, WAIT_MS, FLOOD_HOST = 1000, 30000, "127.0.0.2"
FILES = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
SQS, SECURED = free_port(), free_port()
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 0, -1)


def count_for(node, kind, bytes_each):
    return int(TIMES * node.figure("allowed_bytes", kind) / bytes_each)


def check_full(node, kind, user=None):
    until(lambda: node.figure("refusals_total", kind) + node.figure("evictions_total", kind) > 0, f"{kind} is full")
    with open(f"{node.data}/log", encoding="utf-8") as log:
        [line, *_] = [line for line in log if "memory is full" in line and f"kind={kind} " in line]
    assert (FLOOD.decode() if user is None else user) in line, line


def check_freed(node, kind):
    until(lambda: node.figure("used_bytes", kind) < MIB, f"{kind} is freed")


def fetch_of(topic, **fields):
    partitions = [{"partition": p, "partition_max_bytes": MIB} for p in range(PARTITIONS)]
    return api("fetch").request.write({"min_bytes": 1, "topics": [{"topic": topic, "partitions": partitions}], **fields}, 7)


def flooding(client):
    client.client_id = FLOOD
    return client


def quiet_topic(node):
    with Client(node.at) as client:
        topic_id = client.create("quiet", PARTITIONS)
        patiently(client.end_of, "quiet", PARTITIONS - 1)
    return topic_id


def waiting_fetches(node):
    """The last bytes of all requests arrive together, after the broker has admitted many of them."""
    quiet_topic(node)
    body = struct.pack(">hhih", 1, 7, 0, len(FLOOD)) + FLOOD + fetch_of("quiet", max_wait_ms=10 * WAIT_MS)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(node.at)) for _ in range(count_for(node, "waiting_fetches", 600 * PARTITIONS))]
        for part in (struct.pack(">i", len(body)) + body[:-1], body[-1:]):
            for client in clients:
                client.socket.sendall(part)
        until(lambda: node.figure("evictions_total", "waiting_fetches") > len(clients) * 0.8, "most fetches are answered")
        check_full(node, "waiting_fetches")
        with Client(node.at) as small:
            began = time.monotonic()
            small.fetch("quiet", 0, 0, wait_ms=300)
            assert time.monotonic() - began > 0.25, "a small fetch may still wait"
    check_freed(node, "waiting_fetches")


def waiting_share_fetches(node):
    topic_id = quiet_topic(node)
    with Member(node.at, FLOOD.decode(), topic_id, "#" * 8) as first:
        body = api("share_fetch").request.write(
            {**first.fields({p: [] for p in range(PARTITIONS)}, 0), "max_records": 1, "max_wait_ms": WAIT_MS}, 2)
    with contextlib.ExitStack() as stack:
        count = count_for(node, "waiting_fetches", 900 * PARTITIONS)
        for number in range(count):
            flooding(stack.enter_context(Client(node.at))).send_bytes(api("share_fetch"), 2, body.replace(b"#" * 8, b"%08d" % number))
        until(lambda: node.figure("evictions_total", "waiting_fetches") > count / 2, "most fetches are answered")
        check_full(node, "waiting_fetches")
    check_freed(node, "waiting_fetches")


def long_polls(node):
    sqs = Sqs(SQS, key=None)
    request = sqs.request("ReceiveMessage", {"QueueUrl": sqs.create("jobs"), "WaitTimeSeconds": 20, "MessageAttributeNames": ["n" * 1000] * 250})
    with contextlib.ExitStack() as stack:
        for _ in range(count_for(node, "waiting_fetches", len(request[0]))):
            with contextlib.suppress(ConnectionError):
                stack.enter_context(contextlib.closing(sqs.connect())).request("POST", "/", *request)
        check_full(node, "waiting_fetches", "127.0.0.1")
    check_freed(node, "waiting_fetches")


def fetch_sessions(node):
    body, ids = fetch_of("absent", session_epoch=0), []
    with flooding(Client(node.at)) as client:
        for _ in range(count_for(node, "sessions", 150 * PARTITIONS)):
            client.send_bytes(api("fetch"), 7, body)
            error, session = struct.unpack_from(">hi", client.take(int.from_bytes(client.take(4), "big")), 8)
            ids.append(session)
            assert error == 0
        assert ids[0] != 0 and ids[-1] == 0
    check_full(node, "sessions")
    with Client(node.at) as client, Member(node.at, "workers", client.topics()["ordinary"][0]) as member:
        assert member.share_fetch({0: []})["error_code"] == "NONE"


def open_many(node, kind, bytes_each, port, greet):
    """`greet` returns the socket to keep, or raises if the broker has closed it. A client at another address must still be served."""
    count = count_for(node, kind, bytes_each)
    if count / TIMES > FILES / 2:
        print("        not flooded: the limit on open files is reached first")
        return
    kept = collections.deque()
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            if len(kept) > FILES * 3 // 4:
                kept.popleft().close()  # the broker has evicted it
            line = socket.socket()
            line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            line.settimeout(WAIT_S)
            line.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            try:
                line.bind((FLOOD_HOST, 0))
                line.connect(("127.0.0.1", port))
                kept.append(stack.enter_context(greet(line)))
            except OSError:
                line.close()
        check_full(node, kind, FLOOD_HOST)
        with Client(node.at) as client:
            client.topics()
    check_freed(node, kind)


def ask(line, request=API_VERSIONS):
    line.sendall(request)
    if not line.recv(MIB // 16):
        raise ConnectionError
    return line


def connections(node):
    open_many(node, "connections", 5500, node.port, ask)


def unfinished_logins(node):
    def begin_login(line):
        for key, body in ((17, struct.pack(">h", len(SHA_256)) + SHA_256.encode()), (36, struct.pack(">i", 8000) + b"n,,n=a,r=".ljust(8000, b"x"))):
            ask(line, struct.pack(">ihhih", 10 + len(body), key, 1, 0, -1) + body)
        return line
    open_many(node, "connections", 30000, SECURED, begin_login)


def half_a_record(line, request=None):
    """The broker has to keep the incomplete TLS record."""
    secured = CONTEXT.wrap_socket(line, server_hostname="localhost")
    if request:
        ask(secured, request)
    socket.socket.sendall(secured, b"\x17\3\3\x40\0" + bytes(16000))
    return secured


def tls_connections(node):
    open_many(node, "tls", 48 << 10, SECURED, half_a_record)


def https_connections(node):
    """A connection that has never sent a request would time out."""
    open_many(node, "tls", 48 << 10, SQS, lambda line: half_a_record(line, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))


def client_metrics(node):
    def field(number, content):
        return bytes([number << 3 | 2, len(content)]) + content

    point = field(5, field(1, b"\x21" + struct.pack("<d", 1)))
    payload = b"".join(field(1, field(2, field(2, field(1, b"m%079d" % i) + point))) for i in range(200))
    retry(node.at, "telemetry", "subscribe", "all")
    with flooding(Client(node.at)) as client:
        for _ in range(count_for(node, "telemetry", len(payload))):
            got = client.call("get_telemetry_subscriptions", 0)
            assert client.call("push_telemetry", 0, client_instance_id=got["client_instance_id"], subscription_id=got["subscription_id"],
                               metrics=payload)["error_code"] == "NONE"
    check_full(node, "telemetry")
    assert 0.7 < node.figure("used_bytes", "telemetry") / node.figure("allowed_bytes", "telemetry") <= 1


def second_listener(protocol):
    return (f"listeners=PLAINTEXT://{{at}},{protocol}://127.0.0.1:{SECURED}", "weir.authentication.timeout.ms=300000")


resource.setrlimit(resource.RLIMIT_NOFILE, (FILES, FILES))
tests = Tests()
flood_tests(tests, waiting_fetches)
flood_tests(tests, waiting_share_fetches)
flood_tests(tests, long_polls, f"weir.sqs.listener=127.0.0.1:{SQS}")
flood_tests(tests, fetch_sessions, "max.incremental.fetch.session.cache.slots=1000000")
flood_tests(tests, client_metrics)
flood_tests(tests, connections, is_slow=True)
flood_tests(tests, unfinished_logins, *second_listener("SASL_PLAINTEXT"), f"sasl.enabled.mechanisms={SHA_256}", is_slow=True)
if available():
    with tempfile.TemporaryDirectory() as folder:
        authority = Authority(folder)
        CONTEXT = authority.context()
        TLS = (*second_listener("SSL"), *(f"{key}={value}" for key, value in broker_settings(authority.issue("server")).items()))
        flood_tests(tests, tls_connections, *TLS, is_slow=True)
        flood_tests(tests, https_connections, *TLS, f"weir.sqs.listener=127.0.0.1:{SQS}", "weir.sqs.tls.listener=SSL", is_slow=True)
else:
    tests.skip("TLS connections", "openssl is not installed")
tests.end()
