"""Nodes with several listeners that use TLS, for tests that change their settings between restarts."""
import signal

from certificates import Authority, broker_settings, write
from cli import retry
from cluster import Cluster, Member
from node import free_port, until
from tls_node import NODE_MAGIC, TlsClient, connect, read_to_end

MARK = "a-record-that-must-stay-secret"


class TlsMember(Member):
    def __init__(self, number, folder):
        super().__init__(number, folder)
        self.ports = {name: free_port() for name in ("CLIENT", "INTERNAL", "CONTROLLER", "SECURE_CONTROLLER")}
        self.settings["weir.cores"] = 1 + number % 2

    @property
    def at(self):
        return self.address("CLIENT")

    def address(self, listener):
        return f"localhost:{self.ports[listener]}"

    def listen(self, *names):
        self.settings["listeners"] = ",".join(f"{name}://{self.address(name)}" for name in names)

    def serving(self):
        """How many times it has started to serve clients."""
        return self.log_while_running().count('"serving"')


class TlsCluster(Cluster):
    """Entering the `with` block starts no node: the test sets the listeners first."""

    def __init__(self, count, folder=None):
        self.count = count
        super().__init__(folder=folder)
        self.ca = Authority(self.folder)
        self.node = self.ca.issue("node")
        self.client = {"security.protocol": "SSL", **broker_settings(self.node)}

    def make_members(self, binary):
        return [TlsMember(i + 1, self.folder) for i in range(self.count)]

    def __enter__(self):
        return self

    def start(self, members=None):
        for member in members or self.members:
            member.begin()
        for member in members or self.members:
            until(member.serving, f"node {member.number} serves")

    def restart(self, member, how=signal.SIGTERM):
        before = member.serving()
        member.stop(how)
        member.begin()
        until(lambda: member.serving() > before, f"node {member.number} serves again")

    def weir(self, member, *command, **how):
        """Repeats a command with the client's settings until it succeeds."""
        file = write(self.folder + "/client.properties", "".join(f"{key}={value}\n" for key, value in self.client.items()))
        return retry(member.at, *command, "--command-config", file, **how)

    def check_replication(self, brokers, topic="t"):
        """With min.insync.replicas at the maximum, an acknowledgement shows that the leader reaches the others."""
        self.weir(brokers[-1], "topic", "create", "--if-not-exists", topic, "-p", "6", "-r", str(len(brokers)))
        self.weir(brokers[0], "config", "set", "--topic", topic, f"min.insync.replicas={len(brokers)}")
        for partition in range(6):
            self.weir(brokers[0], "produce", topic, "-p", str(partition), stdin=MARK * (1 + 4000 * (partition % 2)) + "\n")
        assert self.weir(brokers[-1], "consume", topic, "-e").count(MARK + "\n") >= 6


def voters(members, listener="CONTROLLER"):
    return {"controller.quorum.voters": ",".join(f"{m.number}@{m.address(listener)}" for m in members),
            "controller.listener.names": listener}


def protocols(**listeners):
    return {"listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, protocol in listeners.items()),
            "inter.broker.listener.name": "INTERNAL"}


def is_turned_away(member, listener, context, words):
    """Does the broker close the connection at a node's first bytes, and log why? Such log lines are rate-limited."""
    before = member.logged().count(words)

    def attempt():
        with TlsClient(member.address(listener), context).socket if context else connect(member.address(listener)) as connection:
            connection.sendall(NODE_MAGIC)
            assert read_to_end(connection) == b""
        return member.logged().count(words) > before

    return until(attempt, words)
