#!/usr/bin/env python3
"""The connections of weir.http.listener: keep-alive, slow and idle clients, limits, static files, shutdown, and `weir dev`."""
import contextlib
import gzip
import http.client
import json
import re
import signal
import socket
import subprocess
import tempfile

from http_api import ROOT, Api, with_console
from node import CLI, WAIT_S, WEIR, Node, Tests, free_port, run, until
from tls_node import read_to_end

CONNECTIONS_MAX = 64


def request(path, *headers):
    return "\r\n".join([f"GET {path} HTTP/1.1", "Host: localhost", *headers, "", ""]).encode()


def connect(node, receive_bytes=None):
    connection = socket.socket()
    if receive_bytes:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_bytes)
    connection.settimeout(WAIT_S)
    connection.connect(("127.0.0.1", node.http))
    return connection


def response(connection):
    answer = http.client.HTTPResponse(connection)
    answer.begin()
    return answer.status, answer.read()


def the_console_is_served_compressed_with_a_policy(node):
    api, page = Api(node.http), (ROOT / "broker/http/console/index.html").read_bytes()
    assert api.raw("GET", "/") == (200, page)
    policy, etag = api.response.getheader("Content-Security-Policy"), api.response.getheader("ETag")
    assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy
    assert gzip.decompress(api.raw("GET", "/", headers={"Accept-Encoding": "gzip, br"})[1]) == page
    assert api.raw("GET", "/", headers={"If-None-Match": etag}) == (304, b"") and api.raw("HEAD", "/") == (200, b"")
    assert [api.raw("GET", "/../embed.py")[0], api.raw("POST", "/")[0]] == [404, 405]
    assert [Api(node.metrics).raw("GET", path)[0] for path in ("/", "/api/v1/topics", "/metrics")] == [404, 404, 200]


def one_connection_carries_many_requests(node):
    with connect(node) as connection:
        for path in "/livez", "/api/v1/topics", "/", "/metrics":
            connection.sendall(request(path))
            assert response(connection)[0] == 200
        connection.sendall(request("/api/v1/topics") + request("/absent") + request("/livez", "Connection: close"))
        assert re.findall(rb"HTTP/1.1 (\d+)", read_to_end(connection)) == [b"200", b"404", b"200"]


def large_requests_are_refused(node):
    for text, status in (request("/", "Long: " + "x" * 9000), 431), (request("/api/v1/topics", "Content-Length: 3000000"), 413):
        with connect(node) as connection:
            connection.sendall(text)
            assert response(connection)[0] == status and read_to_end(connection) == b""


def an_idle_connection_makes_room(node):
    with contextlib.ExitStack() as stack:
        connections = []
        for _ in range(CONNECTIONS_MAX + 1):
            connections.append(stack.enter_context(connect(node)))
            connections[-1].sendall(request("/livez"))
            assert response(connections[-1])[0] == 200
        connections[0].settimeout(5)  # before its own deadline
        assert read_to_end(connections[0]) == b""


def slow_clients_are_closed_and_delay_nobody(node):
    run(CLI, "produce", "large", "-b", node.at, stdin=(b"\1" * 250000 + b"\n") * 2)  # 3 MB as JSON
    with connect(node) as silent, connect(node) as half, connect(node, 4096) as deaf, connect(node, 4096) as slow:
        half.sendall(b"GET / HTTP/1.1\r\nHo")
        deaf.sendall(request("/api/v1/topics/large/records") * 8)
        slow.sendall(request("/api/v1/topics/large/records"))
        assert Api(node.http).raw("GET", "/api/v1/topics")[0] == 200
        assert len(json.loads(response(slow)[1])["items"]) == 2
        assert read_to_end(silent) == read_to_end(half) == b""
        until(lambda: not is_open_at_the_broker(node, deaf), "its end")
        assert read_to_end(deaf).count(b"HTTP/1.1 200") < 8


def is_open_at_the_broker(node, connection):
    with open("/proc/net/tcp", encoding="ascii") as table:
        return f":{node.http:04X} 0100007F:{connection.getsockname()[1]:04X} 01" in table.read()


def a_stop_ends_requests_that_are_under_way(node):
    with contextlib.ExitStack() as stack:
        for _ in range(30):
            stack.enter_context(connect(node)).sendall(request("/api/v1/topics/large/records?from=end&wait_ms=5000"))
        assert Api(node.http).raw("GET", "/livez")[0] == 200
        node.stop()


@contextlib.contextmanager
def dev(*options):
    """The URL that it prints."""
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, subprocess.Popen(
            [WEIR, "dev", "--data", folder, "--set", "weir.metrics.listener=", *options], text=True,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            yield int(next(line for line in process.stderr if line.startswith("open  http://localhost:")).rsplit(":", 1)[1])
        finally:
            process.send_signal(signal.SIGTERM)
            assert "http" not in process.communicate(timeout=WAIT_S)[0].replace(WEIR, "").replace(folder, "")


def node_count(port):
    with contextlib.closing(http.client.HTTPConnection("localhost", port, timeout=WAIT_S)) as connection:
        connection.request("GET", "/api/v1/nodes")
        return json.load(connection.getresponse()).get("total")


def weir_dev_prints_the_url():
    with dev("--port", "0", "--nodes", "2") as port:
        assert port != 9680 and until(lambda: node_count(port) == 2, "both nodes")
    with dev("--port", "0") as port:
        assert port != 9680 and node_count(port) == 1


def main():
    tests = Tests()
    metrics = free_port()
    with with_console(Node(f"weir.metrics.listener=127.0.0.1:{metrics}")) as node:
        node.metrics = metrics
        for test in (the_console_is_served_compressed_with_a_policy, one_connection_carries_many_requests, large_requests_are_refused,
                     an_idle_connection_makes_room, slow_clients_are_closed_and_delay_nobody, a_stop_ends_requests_that_are_under_way):
            tests.test(test, node)
    tests.test(weir_dev_prints_the_url)
    tests.end()


if __name__ == "__main__":
    main()
