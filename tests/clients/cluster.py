"""Clusters of real nodes, each with a settings file, and what tests do with them.

    with Cluster() as cluster:          # three voters, started; afterwards stopped and removed
        create(cluster, "orders")

To change settings, call `set` on the cluster or on a member before its next start. A subclass with another layout overrides
`make_members`, and `start` if its nodes need an order.
"""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time

from ask import Client, Refused
from cli import OK, RETRY_S, attempt, retry
from node import WAIT_S, WEIR, free_port, until
from writer import PARTITIONS

NODES = 3
PATIENCE_S = WAIT_S
READY_LINE = re.compile(r"^ready in \d+ ms .*\n", re.MULTILINE)
LOG_END = 2500  # characters of a node's log that a failure shows


class Member:
    """One node. `settings` is written to its file at each start. `variables` is added to its environment."""
    before = ()  # a command that runs the broker, such as `ip netns exec`

    def __init__(self, number, folder, binary=WEIR):
        self.number, self.folder, self.binary = number, folder, binary
        self.data, self.log = f"{folder}/{number}", pathlib.Path(folder, f"log-{number}")
        self.settings, self.variables = {"node.id": number, "log.dirs": self.data}, {}
        self.process, self.earlier_starts = None, 0

    def set(self, *settings):
        """Each argument is a dict, or lines of key=value."""
        for some in settings:
            self.settings.update(some if isinstance(some, dict) else (line.split("=", 1) for line in some.splitlines() if line))

    def begin(self):
        """Starts the process without waiting for it."""
        file = pathlib.Path(f"{self.data}.properties")
        file.write_text("".join(f"{key}={value}\n" for key, value in self.settings.items()), encoding="utf-8")
        self.earlier_starts = len(READY_LINE.findall(self.logged()))
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([*self.before, self.binary, "broker", "-c", file], stdout=log, stderr=log,
                                            env={**os.environ, **self.variables})

    def wait(self):
        """Returns the ready line of the process that `begin` started."""
        return until(lambda: READY_LINE.findall(self.log_while_running())[self.earlier_starts:], f"node {self.number} is ready")[0]

    def start(self):
        self.begin()
        self.wait()

    def end(self, how):
        """Returns the exit status."""
        self.process.send_signal(how)
        return self.process.wait(timeout=WAIT_S)

    def stop(self, how=signal.SIGTERM):
        """Does nothing if the node is already stopped. After SIGTERM the exit status must be 0."""
        if self.process:
            status, self.process = self.end(how), None
            assert status == 0 or how != signal.SIGTERM, f"node {self.number} exited with {status}:\n{self.logged()[-LOG_END:]}"

    def freeze(self):
        """Returns once all threads have stopped. They keep running until the thread that takes the signal is scheduled."""
        self.process.send_signal(signal.SIGSTOP)
        until(lambda: os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT), f"node {self.number} has stopped")

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def logged(self):
        """Standard output and standard error of all its starts."""
        return self.log.read_text(encoding="utf-8", errors="replace") if self.log.exists() else ""

    def log_while_running(self):
        assert self.is_running(), f"node {self.number} is not running:\n{self.logged()[-LOG_END:]}"
        return self.logged()


class PlainMember(Member):
    """A node with the settings of Kafka's example files. Clients reach it at `at`. `voters` are the controllers' ports."""

    def __init__(self, number, folder, voters, binary=WEIR):
        super().__init__(number, folder, binary)
        port, votes = free_port(), number <= len(voters)
        self.at = f"127.0.0.1:{port}"
        self.set({"process.roles": "broker,controller" if votes else "broker",
                  "controller.quorum.voters": ",".join(f"{i + 1}@localhost:{p}" for i, p in enumerate(voters)),
                  "listeners": f"PLAINTEXT://{self.at},CONTROLLER://127.0.0.1:{voters[number - 1] if votes else free_port()}",
                  "inter.broker.listener.name": "PLAINTEXT",
                  "advertised.listeners": f"PLAINTEXT://localhost:{port}",
                  "controller.listener.names": "CONTROLLER",
                  "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                  "offsets.topic.replication.factor": 3,
                  "metadata.log.max.record.bytes.between.snapshots": 2000,
                  "broker.rack": f"rack{number}",
                  "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"})


class Cluster:
    """Leaving the `with` block stops the members, which must exit with 0, and removes the folder. A failure prints their logs."""

    def __init__(self, binary=WEIR, folder=None):
        self.folder = folder or tempfile.mkdtemp(prefix="weir-test-")
        self.members = self.make_members(binary)

    def make_members(self, binary):
        self.voters = [free_port() for _ in range(NODES)]
        return [PlainMember(i + 1, self.folder, self.voters, binary) for i in range(NODES)]

    @property
    def at(self):
        return ",".join(member.at for member in self.members if member.at)

    def set(self, *settings, members=None):
        for member in members or self.members:
            member.set(*settings)
        return self

    def start(self):
        for member in self.members:
            member.start()

    def __enter__(self):
        try:
            self.start()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, kind, *_):
        started = [member for member in self.members if member.process]
        try:
            statuses = [member.end(signal.SIGKILL if kind else signal.SIGTERM) for member in started]
        finally:
            for member in started:
                member.process.kill()
        if kind or any(statuses):
            for member in started:
                print(f"---- node {member.number}\n{member.logged()[-LOG_END:]}")
        shutil.rmtree(self.folder, ignore_errors=True)
        assert kind or not any(statuses), f"the nodes exited with {statuses}"


def create(cluster, topic, *options):
    retry(cluster.at, "topic", "create", topic, "-p", str(PARTITIONS), "-r", str(NODES), *options)


def kill(members):
    """Kills them all, then starts them again."""
    for member in members:
        member.end(signal.SIGKILL)
    for member in members:
        member.start()


def wait_for_replicas(cluster, topic, count, partitions=PARTITIONS):
    """Waits until every running node reports a leader and `count` in-sync replicas for each partition."""
    at = [m.at for m in cluster.members if m.is_running()]
    for _ in range(int(PATIENCE_S / RETRY_S)):
        shown = [attempt(one, "topic", "describe", topic, "-o", "json") for one in at]
        rows = [p for one in shown if one.returncode == OK for row in json.loads(one.stdout) for p in row["partitions"]]
        if [len(p["isr"]) for p in rows if p["leader"] is not None] == [count] * partitions * len(at):
            return
        time.sleep(RETRY_S)
    raise AssertionError(f"not {count} replicas in sync: {rows}")


def kill_nodes(cluster, *nodes):
    for node in nodes:
        cluster.members[node - 1].end(signal.SIGKILL)


def start_nodes(cluster, *nodes):
    for node in nodes:
        cluster.members[node - 1].start()


def on_leader(cluster, action):
    """Tries all running nodes until one is the leader or coordinator for it."""
    def try_all():
        for member in cluster.members:
            if member.is_running():
                try:
                    with Client(member.at) as client:
                        return [action(client)]
                except (Refused, ConnectionError):  # a node that has just started closes connections until it has joined
                    pass
        return None
    return until(try_all, "a leader that serves the request")[0]
