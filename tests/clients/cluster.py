"""Three nodes with settings as Kafka's own files have them, and what tests do with them."""
import json
import shutil
import signal
import subprocess
import tempfile
import time

from node import READY, WEIR, free_port
from writer import PARTITIONS

NODES = 3
PATIENCE_S = 60
PROPERTIES = """
process.roles={roles}
node.id={id}
controller.quorum.voters={voters}
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:{port}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs={data}
offsets.topic.replication.factor=3
metadata.log.max.record.bytes.between.snapshots=2000
broker.rack=rack{id}
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
"""


class Member:
    """One node; `at` is where clients reach it."""
    before = ()  # what stands before its command

    def __init__(self, number, folder, voters, binary=WEIR):
        self.number, self.folder, self.binary = number, folder, binary
        port = free_port()
        self.at = f"127.0.0.1:{port}"
        votes = number <= len(voters)
        self.process = None
        with open(f"{folder}/{number}.properties", "w", encoding="utf-8") as file:
            file.write(PROPERTIES.format(id=number, port=port, roles="broker,controller" if votes else "broker",
                                         controller_port=voters[number - 1] if votes else free_port(), data=f"{folder}/{number}",
                                         voters=",".join(f"{i + 1}@localhost:{p}" for i, p in enumerate(voters))))

    def start(self):
        with open(f"{self.folder}/log-{self.number}", "ab") as log:
            self.process = subprocess.Popen([*self.before, self.binary, "broker", "-c", f"{self.folder}/{self.number}.properties"],
                                            stdout=subprocess.PIPE, stderr=log, text=True)
        line = self.process.stdout.readline()
        assert READY.match(line), f"node {self.number} does not start: {line!r} {self.log_end()}"

    def log_end(self):
        with open(f"{self.folder}/log-{self.number}", encoding="utf-8", errors="replace") as log:
            return log.read()[-1500:]

    def end(self, how):
        self.process.send_signal(how)
        status = self.process.wait(timeout=PATIENCE_S)
        self.process.stdout.close()
        return status


class Cluster:
    def __init__(self, binary=WEIR):
        self.folder = tempfile.mkdtemp(prefix="weir-test-")
        self.members = self.make_members(binary)
        self.at = ",".join(member.at for member in self.members)

    def make_members(self, binary):
        self.voters = [free_port() for _ in range(NODES)]
        return [Member(i + 1, self.folder, self.voters, binary) for i in range(NODES)]

    def __enter__(self):
        for member in self.members:
            member.start()
        return self

    def __exit__(self, kind, *_):
        ends = [member.end(signal.SIGTERM if kind is None else signal.SIGKILL) for member in self.members]
        shutil.rmtree(self.folder, ignore_errors=True)
        assert kind is not None or ends == [0] * NODES, f"the nodes ended with {ends}"


def weir(cluster, *command):
    """A leader may have to be elected first."""
    for _ in range(PATIENCE_S * 5):
        done = subprocess.run([WEIR, *command, "-b", cluster.at],
                              capture_output=True, text=True, check=False, timeout=PATIENCE_S)
        if done.returncode == 0:
            return done.stdout
        time.sleep(0.2)
    raise AssertionError(done.stderr)


def create(cluster, topic, *options):
    weir(cluster, "topic", "create", topic, "-p", str(PARTITIONS), "-r", str(NODES), *options)


def kill(members):
    for member in members:
        member.end(signal.SIGKILL)
    for member in members:
        member.start()


def wait_for_replicas(cluster, topic, count):
    """Until every node that is up says that so many are in sync, and who leads."""
    at = [m.at for m in cluster.members if m.process.poll() is None]
    for _ in range(PATIENCE_S * 5):
        shown = [subprocess.run([WEIR, "topic", "describe", topic, "-o", "json", "-b", one],
                                capture_output=True, text=True, check=False, timeout=PATIENCE_S) for one in at]
        rows = [p for one in shown if one.returncode == 0 for row in json.loads(one.stdout) for p in row["partitions"]]
        if [len(p["isr"]) for p in rows if p["leader"] is not None] == [count] * PARTITIONS * len(at):
            return
        time.sleep(0.2)
    raise AssertionError(f"not {count} replicas in sync: {rows}")
