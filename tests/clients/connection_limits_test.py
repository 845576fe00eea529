#!/usr/bin/env python3
"""Connection limits of a real node, from its startup settings and changed while it runs."""
import socket
import struct
import subprocess

from ask import BROKER, Client
from node import WAIT_S, WEIR, Node, Tests

API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)


def request_from(node, source):
    connection = socket.create_connection(("127.0.0.1", node.port), timeout=WAIT_S, source_address=(source, 0))
    connection.sendall(API_VERSIONS)
    return connection


def is_served(node, source):
    try:
        with request_from(node, source) as connection:
            return connection.recv(1) != b""
    except ConnectionError:
        return False


def overrides_apply_at_startup_and_at_run_time():
    with Node("max.connections.per.ip=0", "max.connections.per.ip.overrides=localhost:9") as node, Client(node.at) as client:
        assert is_served(node, "127.0.0.1") and not is_served(node, "127.0.0.2")
        client.alter(BROKER, "", {"max.connections.per.ip.overrides": "127.0.0.2:9"})
        assert is_served(node, "127.0.0.2") and not is_served(node, "127.0.0.1")


def raising_a_limit_admits_the_clients_that_wait(setting):
    with Node() as node, Client(node.at) as client:
        client.alter(BROKER, "1", {setting: "1"})
        with request_from(node, "127.0.0.1") as waiting:
            waiting.settimeout(0.3)
            try:
                raise AssertionError(f"a second connection got {waiting.recv(1)}")
            except TimeoutError:
                waiting.settimeout(WAIT_S)
            client.alter(BROKER, "1", {setting: "2"})
            assert waiting.recv(1)


def a_host_name_is_resolved_at_startup():
    """127.1 is not an address in the usual notation, but the resolver turns it into one without asking a server."""
    with Node("max.connections.per.ip.overrides=127.1:0") as node:
        assert not is_served(node, "127.0.0.1") and is_served(node, "127.0.0.2")
        done = subprocess.run([WEIR, "broker", "-d", f"{node.data}/other", "--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set",
                               "max.connections.per.ip.overrides=no..name:1"],
                              capture_output=True, text=True, check=False, timeout=WAIT_S)
        assert done.returncode == 2 and "cannot resolve 'no..name'" in done.stderr, done


tests = Tests()
tests.test(overrides_apply_at_startup_and_at_run_time)
tests.test(raising_a_limit_admits_the_clients_that_wait, "max.connections")
tests.test(raising_a_limit_admits_the_clients_that_wait, "listener.name.plaintext.max.connections")
tests.test(a_host_name_is_resolved_at_startup)
tests.end()
