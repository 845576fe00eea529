"""Three nodes with TLS, SCRAM and ACLs on every listener, and the `weir` command line to operate them."""
import json
import re
import signal
import subprocess
import time
import urllib.request

from certificates import broker_settings, write
from node import CLI, free_port
from sasl import SHA_256, entry
from tls_cluster import TlsCluster, protocols, voters
from tls_node import AUTHORIZER

USERS = "admin", "node", "app", "guest"
LOOK_S = 0.5
LOCK_MS = 5000
SETTINGS = {
    "authorizer.class.name": AUTHORIZER, "sasl.enabled.mechanisms": SHA_256, "sasl.mechanism.controller.protocol": SHA_256,
    "sasl.mechanism.inter.broker.protocol": SHA_256, "default.replication.factor": 3, "auto.create.topics.enable": "false",
    "weir.sasl.scram.initial.users": ",".join(f"{SHA_256}=[name={user},password={user}-secret]" for user in USERS),
    "offsets.topic.num.partitions": 4, "transaction.state.log.num.partitions": 4, "share.coordinator.state.topic.num.partitions": 4,
    # Short intervals, so that a short run has compaction, preferred elections, expired locks and rebalances.
    "log.cleaner.backoff.ms": 1000, "leader.imbalance.check.interval.seconds": 5, "group.initial.rebalance.delay.ms": 0,
    "group.share.min.record.lock.duration.ms": LOCK_MS, "group.share.record.lock.duration.ms": LOCK_MS,
    **{f"group.{kind}.{bound}{name}": ms for kind in ("consumer", "share") for bound in ("", "min.")
       for name, ms in (("heartbeat.interval.ms", 1000), ("session.timeout.ms", 10000))}}


class SoakCluster(TlsCluster):
    """`patience_s` bounds every wait. `watch` is called during each, and may raise."""

    def __init__(self, folder, patience_s):
        super().__init__(3, str(folder))
        self.patience_s, self.watch = patience_s, lambda: None
        self.metrics = [f"127.0.0.1:{free_port()}" for _ in self.members]
        self.sqs_ports = [free_port() for _ in self.members]
        for member, metrics, sqs_port in zip(self.members, self.metrics, self.sqs_ports, strict=True):
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
            member.set({"weir.metrics.listener": metrics, "weir.sqs.listener": f"127.0.0.1:{sqs_port}", "weir.sqs.tls.listener": "CLIENT"})
        self.set({**SETTINGS, **voters(self.members), **protocols(CLIENT="SASL_SSL", INTERNAL="SASL_SSL", CONTROLLER="SASL_SSL"),
                  **broker_settings(self.node), "sasl.jaas.config": self.jaas("node"), "super.users": "User:admin;User:node"})
        for user in USERS:
            write(self.login(user), f"bootstrap.servers={self.at}\nsecurity.protocol=SASL_SSL\nsasl.mechanism={SHA_256}\n"
                  f"ssl.truststore.type=PEM\nssl.truststore.location={self.ca.certificate}\nsasl.jaas.config={self.jaas(user)}\n")

    @staticmethod
    def jaas(user):
        return entry(SHA_256, f'username="{user}" password="{user}-secret"')

    def login(self, user):
        """The user's file of client properties."""
        return f"{self.folder}/{user}.properties"

    def form(self):
        """A node that restarts later is no super user: it depends on an ACL, which a node with an empty disk does not know."""
        self.start()
        self.run("acl", "add", "node", "--operation", "ClusterAction", "--cluster")
        self.set({"super.users": "User:admin"})

    def close(self):
        for member in self.members:
            member.stop(signal.SIGKILL)

    def wait(self, what, obstacle):
        """Until `obstacle()` returns nothing."""
        end = time.monotonic() + self.patience_s
        while found := obstacle():
            self.check_alive()
            assert time.monotonic() < end, f"waited {self.patience_s} s for {what}: {found}"
            time.sleep(LOOK_S)

    def check_alive(self):
        for member in self.members:
            status = member.process and member.process.poll()
            assert status is None, f"node {member.number} exited by itself with status {status}:\n{member.logged()[-2000:]}"
        self.watch()

    def attempt(self, *command, user="admin", at=None, stdin=""):
        try:
            return subprocess.run([CLI, *map(str, command), "-b", at or self.at, "--command-config", self.login(user)],
                                  input=stdin, capture_output=True, text=True, timeout=self.patience_s, check=False)
        except subprocess.TimeoutExpired as error:
            raise AssertionError(f"waited {self.patience_s} s for `weir {' '.join(map(str, command))}` to exit") from error

    def run(self, *command, **how):
        """Repeats a command until it succeeds, and returns its output."""
        done = None

        def error():
            nonlocal done
            done = self.attempt(*command, **how)
            return done.returncode != 0 and (done.stderr or f"status {done.returncode}")

        self.wait(f"`weir {' '.join(map(str, command))}`", error)
        return done.stdout

    def rows(self, *command, **how):
        return [json.loads(line) for line in self.run(*command, "-o", "jsonl", **how).splitlines()]

    def problems(self, expected=()):
        """What `weir cluster health` complains of, except for findings that contain one of the expected words."""
        done = self.attempt("cluster", "health", "-o", "jsonl")
        if done.returncode == 0:
            return []
        found = [f"{row['check']}: {row['what']}" for row in map(json.loads, done.stdout.splitlines()) if row["result"] == "wrong"]
        return [text for text in found if not any(word in text for word in expected)] if found else [done.stderr or done.stdout]

    def metric(self, name, **labels):
        """The sum over all nodes of the series that have these labels."""
        total = 0
        for address in self.metrics:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/metrics", timeout=self.patience_s) as page:
                for own, value in re.findall(rf"^{name}{{(.*)}} (\S+)$", page.read().decode(), re.MULTILINE):
                    total += float(value) if all(f'{label}="{text}"' in own for label, text in labels.items()) else 0
        return total
