#!/usr/bin/env python3
"""Liveness and readiness of real nodes, over HTTP and with `weir health`, and the lines that announce a start."""
import contextlib
import pathlib
import shutil
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

from ask import BROKER, Client
from node import CLI, READY, WAIT_S, WEIR, Node, Tests, free_port, missing, run

RUNNING = "Transitioning from RECOVERY to RUNNING"
NOT_READY = 7


class Probed(Node):
    def __init__(self, *settings):
        self.http = f"127.0.0.1:{free_port()}"
        super().__init__(f"weir.metrics.listener={self.http}", *settings)

    def get(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{self.http}{path}", timeout=WAIT_S) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def logged(self):
        return pathlib.Path(self.data, "log").read_text(encoding="utf-8")

    def becomes(self, state):
        """Both kinds of probe report this state, and the node is alive in it."""
        deadline = time.monotonic() + WAIT_S
        while True:
            status, text = self.get("/readyz")
            done = subprocess.run([CLI, "health", "--ready", "-b", self.at], capture_output=True, text=True, check=False)
            wanted = (200, 0) if state == "ready" else (503, NOT_READY)
            if (status, done.returncode) == wanted and state in text and state in done.stdout + done.stderr:
                break
            assert time.monotonic() < deadline, f"not '{state}': {status} {text}; {done}"
            time.sleep(0.05)
        assert self.get("/livez") == self.get("/healthz") == (200, "ok\n")
        run(CLI, "health", "--live", "-b", self.at)


def cluster(count, voters):
    nodes = [Probed(f"node.id={i + 1}") for i in range(count)]
    for i, node in enumerate(nodes):
        node.set("controller.quorum.voters=" + ",".join(f"{k + 1}@{nodes[k].at}" for k in range(voters)))
        node.set("process.roles=" + ("broker,controller" if i < voters else "broker"))
    return nodes


def a_single_node_is_ready_at_once():
    with Probed() as node:
        assert node.get("/readyz") == (200, "ready")
        run(CLI, "produce", "orders", "x", "-b", node.at)
        node.becomes("ready")
        assert node.logged().count(RUNNING) == 1


def a_node_is_ready_only_with_a_quorum():
    nodes = cluster(4, 3)
    with contextlib.ExitStack() as stack:
        stack.enter_context(nodes[0])
        nodes[0].becomes("has not joined")
        assert RUNNING not in nodes[0].logged()
        for node in nodes[1:]:
            stack.enter_context(node)
        for node in nodes:
            node.becomes("ready")
            assert node.logged().count(RUNNING) == 1
        nodes[1].kill9()
        nodes[2].kill9()
        nodes[0].becomes("majority of the voters")
        nodes[3].becomes("majority of the voters")
        nodes[1].start()
        for node in nodes[0], nodes[1], nodes[3]:
            node.becomes("ready")


def a_node_of_another_cluster_is_not_ready():
    first, second = cluster(2, 1)
    first.set("cluster.id=one")
    second.set("cluster.id=other")
    with first, second:
        first.becomes("ready")
        second.becomes("has not joined")


def offline_partitions_count_only_if_all_are_offline():
    nodes = cluster(3, 1)
    with nodes[0], nodes[1], nodes[2]:
        for node in nodes:
            node.becomes("ready")
        run(CLI, "topic", "create", "wide", "-r", "3", "-b", nodes[0].at)
        run(CLI, "produce", "wide", "x", "-b", nodes[0].at)
        nodes[1].kill9()
        nodes[2].kill9()
        nodes[0].becomes("have no leader")
        nodes[1].start().becomes("ready")
        nodes[0].becomes("ready")


def a_replaced_disk_is_ready_when_it_has_the_data():
    nodes = cluster(3, 3)
    with nodes[0], nodes[1], nodes[2]:
        at = nodes[0].at
        for node in nodes:
            node.becomes("ready")
        run(CLI, "topic", "create", "orders", "-r", "3", "-b", at)
        run(CLI, "produce", "orders", "-b", at, stdin=(b"x" * 999 + b"\n") * 8000)
        with Client(at) as client:
            client.alter(BROKER, "", {"weir.fill.rate": "1000"})
            nodes[2].kill9()
            shutil.rmtree(f"{nodes[2].data}/data")
            nodes[2].start().becomes("out of sync")
            nodes[0].becomes("ready")
            client.alter(BROKER, "", {"weir.fill.rate": "0"})
        nodes[2].becomes("ready")
        assert sum(f.stat().st_size for f in pathlib.Path(nodes[2].data).rglob("*.log")) > 4_000_000


def the_ready_line_is_true(settings, ending):
    """Runs in a network namespace of its own, because the node listens on all interfaces."""
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        with subprocess.Popen(["unshare", "-rn", WEIR, "broker", "-d", folder, *settings], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, text=True) as process:
            line = process.stdout.readline()
            process.terminate()
        assert READY.match(line) and line.endswith(f"kafka 0.0.0.0:9092  data {folder}{ending}\n"), line


tests = Tests()
tests.test(a_single_node_is_ready_at_once)
tests.test(a_node_is_ready_only_with_a_quorum)
tests.test(a_node_of_another_cluster_is_not_ready)
tests.test(offline_partitions_count_only_if_all_are_offline)
tests.test(a_replaced_disk_is_ready_when_it_has_the_data)
if missing("unshare") or subprocess.run(["unshare", "-rn", "true"], capture_output=True, check=False).returncode:
    tests.skip("the ready line", "network namespaces are not available")
else:
    tests.test(the_ready_line_is_true, [], "")
    tests.test(the_ready_line_is_true, ["--set", "controller.quorum.voters=1@127.0.0.1:9092,2@127.0.0.1:9093"],
               "  (waiting for the cluster)")
tests.end()
