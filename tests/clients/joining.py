"""Nodes that are configured on the command line, for tests in which they join and leave a cluster."""
import json
import pathlib
import shutil
import signal
import subprocess
import tempfile

from ask import Client
from cli import attempt, retry
from node import CLI, READY, WAIT_S, WEIR, free_port, run, until

SMALL = ("--cores", "1", "--set", "offsets.topic.num.partitions=3", "--set", "transaction.state.log.num.partitions=3")


class Joining:
    """A broker with nothing but a data folder, a port, and the address of another one."""

    def __init__(self, folder, *options):
        self.port = free_port()
        self.at = f"127.0.0.1:{self.port}"
        self.folder = folder
        self.command = [WEIR, "broker", "-d", folder, "--set", f"listeners=PLAINTEXT://{self.at}", *options]

    def begin(self):
        with open(f"{self.folder}.log", "ab") as log:
            self.process = subprocess.Popen(self.command, stdout=subprocess.PIPE, stderr=log, text=True)
        return self

    def wait(self):
        line = self.process.stdout.readline()
        assert READY.match(line), line
        return self

    def end(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        self.process.stdout.close()
        return self.process.wait(timeout=WAIT_S)


def refusal(node):
    done = subprocess.run(node.command, capture_output=True, text=True, check=False, timeout=WAIT_S)
    assert done.returncode != 0, done
    return done.stderr


def voters(at):
    done = attempt(at, "raft", "status", "-o", "json")
    return sorted(row["node"] for row in json.loads(done.stdout) if row["role"] != "observer") if done.returncode == 0 else []


def nodes_of(at):
    done = attempt(at, "cluster", "status", "-o", "json")
    return [row["node"] for row in json.loads(done.stdout) if row["state"] == "up"] if done.returncode == 0 else []


class Nodes:
    """Nodes by id. Those that still run at the end are killed."""

    def __init__(self):
        self.folder = tempfile.mkdtemp(prefix="weir-test-")
        self.ports, self.all = {}, {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        ends = {number: node.end(signal.SIGKILL) for number, node in self.all.items()}
        shutil.rmtree(self.folder)
        assert set(ends.values()) <= {0, -signal.SIGKILL}, f"the nodes have ended with {ends}"

    def show_logs(self):
        for number in self.all:
            print(f"--- node {number}\n{self.log(number)[-2500:]}")

    def __getitem__(self, number):
        return self.all[number]

    def at(self, number):
        return f"127.0.0.1:{self.ports.get(number) or self.ports.setdefault(number, free_port())}"

    def log(self, number):
        return pathlib.Path(f"{self.folder}/{number}.log").read_text()

    def listed(self, *numbers):
        return "--set", "controller.quorum.voters=" + ",".join(f"{n}@{self.at(n)}" for n in numbers)

    def start(self, number, *options):
        node = self.all[number] = Joining(f"{self.folder}/{number}", *SMALL, "--set", f"node.id={number}", *options)
        node.at = self.at(number)
        node.command[5] = f"listeners=PLAINTEXT://{node.at}"
        return node.begin()

    def wipe(self, number):
        self[number].end(signal.SIGKILL)
        shutil.rmtree(self[number].folder)

    def weir(self, number, *command):
        """Until it succeeds."""
        retry(self.at(number), *command)

    def wait_for(self, *numbers):
        at = self.at(numbers[0])
        until(lambda: voters(at) == nodes_of(at) == list(numbers), f"nodes {numbers} are not the voters")

    def replicas(self, number, topic):
        """Of each partition, if all of them are in sync."""
        with Client(self.at(number)) as client:
            [found] = client.call("metadata", 12, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"]
        return [sorted(p["replica_nodes"]) for p in found["partitions"] if len(p["isr_nodes"]) == len(p["replica_nodes"])]


def status(*command):
    return attempt(None, *command).returncode


def listed_cluster(nodes):
    for number in (1, 2, 3):
        nodes.start(number, *nodes.listed(1, 2, 3)).wait()
    nodes.wait_for(1, 2, 3)


def start_controller(nodes, number, *numbers):
    node = nodes.start(number, *nodes.listed(*numbers), "--set", "process.roles=controller", "--set", "controller.listener.names=CONTROLLER",
                       "--set", f"listeners=CONTROLLER://{nodes.at(number)}")
    assert "controller" in node.process.stdout.readline()


def start_broker(nodes, number, controllers, *settings):
    options = [word for setting in ("process.roles=broker", *settings) for word in ("--set", setting)]
    nodes.start(number, *nodes.listed(*controllers), *options).wait()


def recover(nodes, number, *options, expect=0):
    shown = run(CLI, "raft", "recover", "-d", nodes[number].folder, "-o", "json", *options, expect=expect)
    return json.loads(shown)[0] if shown else None
