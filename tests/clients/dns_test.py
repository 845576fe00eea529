#!/usr/bin/env python3
"""Three nodes that know each other by name keep working while the name server is silent, and stop without waiting for it.

Runs in network and mount namespaces of its own, with its own hosts file and a name server that never answers.
"""
import pathlib
import signal
import socket
import subprocess
import sys
import time

from joining import Nodes
from node import CLI, Tests, missing, run

UNSHARE = ("unshare", "--user", "--map-root-user", "--mount", "--net")
LOOKUP_S = 30  # that a lookup waits for the silent server


def replace_file(nodes, name, text):
    own = pathlib.Path(nodes.folder, name)
    own.write_text(text)
    run("mount", "--bind", str(own), f"/etc/{name}")
    return own


def a_silent_name_server_stops_nothing(nodes):
    hosts = replace_file(nodes, "hosts", "127.0.0.1 localhost n1.test n2.test n3.test\n")
    replace_file(nodes, "resolv.conf", f"nameserver 127.0.0.1\noptions timeout:{LOOKUP_S} attempts:1\n")
    voters = ",".join(f"{n}@{nodes.at(n).replace('127.0.0.1', f'n{n}.test')}" for n in (1, 2, 3))
    for number in (1, 2, 3):
        nodes.start(number, "--set", f"controller.quorum.voters={voters}").wait()
    nodes.wait_for(1, 2, 3)
    nodes.weir(1, "topic", "create", "t", "-r", "3")
    nodes.weir(1, "produce", "t", "small")
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        hosts.write_text("127.0.0.1 localhost n1.test n2.test\n")
        nodes[3].end(signal.SIGKILL)
        run(CLI, "produce", "t", "-b", nodes.at(1), stdin=b"x" * 100_000 + b"\n")
        began = time.monotonic()
        nodes[3].begin().wait()
        nodes.weir(1, "cluster", "health")
        assert time.monotonic() - began < LOOKUP_S / 2, "the others wait for their lookups of node 3"
        assert b"n3" in server.recv(512, socket.MSG_DONTWAIT)
        began = time.monotonic()
        assert nodes[2].end() == 0
        assert time.monotonic() - began < LOOKUP_S / 2, "the process waits for its lookup"


def main():
    tests = Tests()
    if sys.argv[1:] == ["inside"]:
        run("ip", "link", "set", "lo", "up")
        with Nodes() as nodes:
            tests.test(a_silent_name_server_stops_nothing, nodes)
    elif missing("unshare", "ip", "mount") or subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode != 0:
        tests.skip("a DNS outage", "it needs unshare, ip and mount, and permission to create namespaces")
    else:
        sys.exit(subprocess.run([*UNSHARE, sys.executable, __file__, "inside"], check=False).returncode)
    tests.end()


if __name__ == "__main__":
    main()
