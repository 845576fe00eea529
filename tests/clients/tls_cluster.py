"""Nodes with several listeners that use TLS, for tests that change their settings between restarts."""
import os
import pathlib
import signal
import subprocess
import tempfile

from certificates import Authority, broker_settings, write
from node import WAIT_S, WEIR, free_port, until
from tls_node import NODE_MAGIC, TlsClient, connect, read_to_end

MARK = "a-record-that-must-stay-secret"


class Member:
    def __init__(self, folder, number):
        self.number, self.base, self.process = number, os.path.join(folder, str(number)), None
        self.ports = {name: free_port() for name in ("CLIENT", "INTERNAL", "CONTROLLER", "SECURE_CONTROLLER")}
        self.settings = {"node.id": number, "log.dirs": self.base, "weir.cores": 1 + number % 2}
        self.variables = {}

    def at(self, listener):
        return f"localhost:{self.ports[listener]}"

    def listen(self, *names):
        self.settings["listeners"] = ",".join(f"{name}://{self.at(name)}" for name in names)

    def start(self):
        write(self.base + ".properties", "".join(f"{key}={value}\n" for key, value in self.settings.items()))
        with open(self.base + ".log", "ab") as log:
            self.process = subprocess.Popen([WEIR, "broker", "-c", self.base + ".properties"], stdout=log, stderr=log,
                                            env={**os.environ, **self.variables})

    def stop(self, how=signal.SIGTERM):
        if self.process:
            self.process.send_signal(how)
            status, self.process = self.process.wait(WAIT_S), None
            assert status == 0 or how != signal.SIGTERM, self.logged()[-3000:]

    def logged(self):
        return pathlib.Path(self.base + ".log").read_text(encoding="utf-8", errors="replace")

    def serving(self):
        """How often it has become ready."""
        assert self.process.poll() is None, self.logged()[-3000:]
        return self.logged().count('"serving"')


class Cluster:
    def __init__(self, folder, count):
        self.folder, self.members = folder, [Member(folder, i + 1) for i in range(count)]
        self.ca = Authority(folder)
        self.node = self.ca.issue("node")
        self.client = {"security.protocol": "SSL", **broker_settings(self.node)}

    def set(self, settings, members=None):
        for member in members or self.members:
            member.settings.update(settings)

    def start(self, members=None):
        for member in members or self.members:
            member.start()
        for member in members or self.members:
            until(member.serving, f"node {member.number} serves")

    def restart(self, member, how=signal.SIGTERM):
        before = member.serving()
        member.stop(how)
        member.start()
        until(lambda: member.serving() > before, f"node {member.number} serves again")

    def weir(self, member, *command, stdin=None):
        """Tries until it succeeds."""
        file = write(self.folder + "/client.properties", "".join(f"{key}={value}\n" for key, value in self.client.items()))
        results = []

        def succeeds():
            results.append(subprocess.run([WEIR, *command, "-b", member.at("CLIENT"), "--command-config", file],
                                          input=stdin, capture_output=True, text=True, timeout=WAIT_S, check=False))
            return results[-1].returncode == 0

        try:
            until(succeeds, command)
        except AssertionError as error:
            raise AssertionError(results[-1].stderr) from error
        return results[-1].stdout

    def check_replication(self, brokers, topic="t"):
        """With min.insync.replicas at the maximum, an acknowledgement shows that the leader reaches the others."""
        self.weir(brokers[-1], "topic", "create", "--if-not-exists", topic, "-p", "6", "-r", str(len(brokers)))
        self.weir(brokers[0], "config", "set", "--topic", topic, f"min.insync.replicas={len(brokers)}")
        for partition in range(6):
            self.weir(brokers[0], "produce", topic, "-p", str(partition), stdin=MARK * (1 + 4000 * (partition % 2)) + "\n")
        assert self.weir(brokers[-1], "consume", topic, "-e").count(MARK + "\n") >= 6


def cluster_of(count):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        cluster = Cluster(folder, count)
        try:
            yield cluster
            for member in cluster.members:
                member.stop()
        except Exception:
            for member in cluster.members:
                if member.process:
                    print(f"---- node {member.number}\n{member.logged()[-2500:]}")
            raise
        finally:
            for member in cluster.members:
                member.stop(signal.SIGKILL)


def voters(members, listener="CONTROLLER"):
    return {"controller.quorum.voters": ",".join(f"{m.number}@{m.at(listener)}" for m in members),
            "controller.listener.names": listener}


def protocols(**listeners):
    return {"listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, protocol in listeners.items()),
            "inter.broker.listener.name": "INTERNAL"}


def is_turned_away(member, listener, context, words):
    """Does the broker close the connection at a node's first bytes, and log why? Such log lines are rate-limited."""
    before = member.logged().count(words)

    def attempt():
        with TlsClient(member.at(listener), context).socket if context else connect(member.at(listener)) as connection:
            connection.sendall(NODE_MAGIC)
            assert read_to_end(connection) == b""
        return member.logged().count(words) > before

    return until(attempt, words)
