#!/usr/bin/env python3
"""Nodes that authenticate each other, in the layouts of Kafka's documentation, and a cluster that is secured while it runs."""
import contextlib
import signal
import socket
import sys
import threading

import certificates
from ask import BROKER, Refused, patiently
from certificates import broker_settings, write
from node import Tests, free_port, until
from sasl import entry
from tls_cluster import MARK, TlsCluster, is_turned_away, protocols, voters
from tls_node import AUTHORIZER, TlsClient


def certificates_and_acls_admit_nodes_and_nobody_else():
    with TlsCluster(4) as cluster:
        founders, late = cluster.members[:3], cluster.members[3]
        for member in cluster.members:
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
        cluster.set({**protocols(CLIENT="SSL", INTERNAL="SSL", CONTROLLER="SSL"), **broker_settings(cluster.node),
                     "controller.listener.names": "CONTROLLER", "ssl.client.auth": "required",
                     "authorizer.class.name": AUTHORIZER, "super.users": "User:CN=node"})
        cluster.set(voters(founders), members=founders)
        cluster.start(founders)
        alice = cluster.ca.context(cluster.ca.issue("alice"))
        assert is_turned_away(founders[0], "CLIENT", cluster.ca.context(cluster.node), "only for clients")
        assert is_turned_away(founders[0], "INTERNAL", alice, "without ClusterAction")
        assert is_turned_away(founders[0], "CONTROLLER", alice, "without ClusterAction")
        with TlsClient(founders[0].at, cluster.ca.context(cluster.node)) as admin:
            for prefix in "", "listener.name.internal.", "listener.name.controller.":
                try:
                    patiently(admin.alter, BROKER, "1", {prefix + "ssl.client.auth": "none"})
                    raise AssertionError(f"{prefix}ssl.client.auth=none was accepted")
                except Refused as error:
                    assert "lock them out" in error.message, error
            patiently(admin.alter, BROKER, "1", {"ssl.client.auth": "requested"})
        with TlsClient(founders[1].address("CONTROLLER"), cluster.ca.context(cluster.node)) as admin:
            for prefix in "", "listener.name.internal.":
                try:
                    patiently(admin.alter, BROKER, "1", {prefix + "ssl.client.auth": "none"})
                    raise AssertionError(f"a controller has accepted {prefix}ssl.client.auth=none")
                except Refused as error:
                    assert "sent to the broker" in error.message, error
        own = {f"listener.name.{name}.ssl.client.auth": "required" for name in ("internal", "controller")}
        with TlsClient(founders[0].at, cluster.ca.context(cluster.node)) as admin:
            patiently(admin.alter, BROKER, "1", {**own, "listener.name.client.ssl.client.auth": "required", "ssl.client.auth": "none"})
        with TlsClient(founders[1].address("CONTROLLER"), cluster.ca.context(cluster.node)) as admin:
            patiently(admin.alter, BROKER, "1", dict.fromkeys(own))
        until(lambda: "lock them out" in founders[0].logged(), "the broker rejects the deletion that a controller has stored")
        founders[0].stop()
        rejections = founders[0].logged().count("lock them out")
        founders[0].begin()
        until(lambda: founders[0].logged().count("lock them out") > rejections, "the broker starts with the settings of its file")
        until(founders[0].serving, "the restarted broker serves")

        late.settings.update({"weir.seeds": founders[1].address("INTERNAL"), **broker_settings(cluster.ca.issue("late"))})
        late.begin()
        until(lambda: "without ClusterAction" in founders[1].logged(), "the new node is refused")
        cluster.weir(founders[0], "acl", "add", "User:CN=late", "--operation", "ClusterAction", "--cluster")
        until(late.serving, "the new node serves")
        cluster.check_replication(cluster.members)


def a_node_with_the_wrong_name_in_its_certificate_is_not_dialed():
    with TlsCluster(2) as cluster:
        first, second = cluster.members
        for member in cluster.members:
            member.listen("INTERNAL")
        cluster.set({**protocols(INTERNAL="SSL"), **broker_settings(cluster.ca.issue("elsewhere", names="DNS:elsewhere"))})
        second.settings["weir.seeds"] = first.address("INTERNAL")
        cluster.start([first])
        second.begin()
        until(lambda: "hostname mismatch" in second.logged(), "the mismatch is logged")
        any_name = "ssl.endpoint.identification.algorithm"
        second.stop()
        second.settings[any_name] = ""
        second.begin()
        until(lambda: "hostname mismatch" in first.logged(), "the first node checks the name too")
        context = cluster.ca.context()
        context.check_hostname = False
        with TlsClient(first.address("INTERNAL"), context) as admin:
            patiently(admin.alter, BROKER, "1", {any_name: ""})
        until(second.serving, "the change at run time lets the first node connect")


class Tap:
    """Passes connections on to a port, and keeps what they send."""

    def __init__(self, port):
        self.target, self.seen = port, []
        self.server = socket.create_server(("127.0.0.1", free_port()))
        self.port = self.server.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while near := self.server.accept()[0]:
                threading.Thread(target=self.serve, args=(near,), daemon=True).start()

    def serve(self, near):
        with near, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as far:
            threading.Thread(target=self.copy, args=(far, near), daemon=True).start()
            self.copy(near, far)

    def copy(self, source, sink):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                self.seen.append(data)
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)


def records_stay_encrypted_beside_a_plaintext_controller_listener():
    login = entry("SCRAM-SHA-512", 'username="node" password="node-secret"')
    with TlsCluster(3) as cluster:
        taps = [Tap(member.ports["CONTROLLER"]) for member in cluster.members]
        for member in cluster.members:
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
        cluster.set({**protocols(CLIENT="SSL", INTERNAL="SASL_SSL", CONTROLLER="PLAINTEXT"), **broker_settings(cluster.node),
                     "controller.quorum.voters": ",".join(f"{i + 1}@127.0.0.1:{tap.port}" for i, tap in enumerate(taps)),
                     "controller.listener.names": "CONTROLLER", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
                     "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
                     "listener.name.internal.scram-sha-512.sasl.jaas.config": login})
        cluster.start()
        cluster.check_replication(cluster.members)
        cluster.restart(cluster.members[0], signal.SIGKILL)
        cluster.check_replication(cluster.members, "again")
        assert is_turned_away(cluster.members[1], "INTERNAL", cluster.ca.context(), "without the SASL authentication")
        seen = b"".join(data for tap in taps for data in tap.seen)
        assert b"again" in seen and MARK.encode() not in seen
        for tap in taps:
            tap.server.close()


def a_dedicated_controller_needs_no_credentials_for_brokers():
    with TlsCluster(3) as cluster:
        controller, *brokers = cluster.members
        jaas = write(cluster.folder + "/jaas.conf", "KafkaServer { " + entry("PLAIN", 'username="node" password="s" user_node="s"') + " };")
        controller.listen("CONTROLLER")
        cluster.set({**voters([controller]), "sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.controller.protocol": "PLAIN"})
        cluster.set({"process.roles": "controller", "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT"}, members=[controller])
        cluster.set({**protocols(CLIENT="SSL", INTERNAL="SSL", CONTROLLER="SASL_PLAINTEXT"), **broker_settings(cluster.node),
                     "process.roles": "broker", "ssl.client.auth": "required"}, members=brokers)
        for member in brokers:
            member.listen("CLIENT", "INTERNAL")
        for member in cluster.members:
            member.variables["KAFKA_OPTS"] = f"-Xss1m -Djava.security.auth.login.config={jaas}"
        cluster.start()
        cluster.check_replication(brokers)
        cluster.restart(controller, signal.SIGKILL)
        cluster.restart(brokers[0])
        cluster.check_replication(brokers, "again")


def rolling_restarts_secure_a_running_cluster():
    with TlsCluster(3) as cluster:
        members, written = cluster.members, []

        def roll(settings, *listeners):
            for member in members:
                member.settings.update(settings)
                member.listen(*listeners)
                cluster.restart(member)
                written.append(f"record-{len(written)}")
                cluster.weir(member, "produce", "t", written[-1])

        for member in members:
            member.listen("CLIENT", "CONTROLLER")
        cluster.set({**protocols(CLIENT="PLAINTEXT", INTERNAL="SSL", CONTROLLER="PLAINTEXT", SECURE_CONTROLLER="SSL"),
                     **voters(members), "inter.broker.listener.name": "CLIENT"})
        secure_client, cluster.client = cluster.client, {}
        cluster.start()
        cluster.weir(members[0], "topic", "create", "--if-not-exists", "t", "-p", "3", "-r", "3")
        everything = "CLIENT", "INTERNAL", "CONTROLLER", "SECURE_CONTROLLER"
        roll({**broker_settings(cluster.node), "ssl.client.auth": "required", "weir.peer.listener.names": "CLIENT,INTERNAL",
              "controller.listener.names": "CONTROLLER,SECURE_CONTROLLER"}, *everything)
        roll({**voters(members, "SECURE_CONTROLLER"), "controller.listener.names": "SECURE_CONTROLLER,CONTROLLER",
              "inter.broker.listener.name": "INTERNAL"}, *everything)
        cluster.client = secure_client
        for member in members:
            member.ports["CLIENT"] = member.ports["INTERNAL"]
        roll({"controller.listener.names": "SECURE_CONTROLLER", "weir.peer.listener.names": "",
              "authorizer.class.name": AUTHORIZER, "super.users": "User:CN=node"}, "INTERNAL", "SECURE_CONTROLLER")
        assert set(cluster.weir(members[0], "consume", "t", "-e").split()) == set(written)
        cluster.check_replication(members, "secured")


def main():
    tests = Tests()
    for case in (certificates_and_acls_admit_nodes_and_nobody_else, a_node_with_the_wrong_name_in_its_certificate_is_not_dialed,
                 records_stay_encrypted_beside_a_plaintext_controller_listener,
                 a_dedicated_controller_needs_no_credentials_for_brokers, rolling_restarts_secure_a_running_cluster):
        if not certificates.available():
            tests.skip(case.__name__, "openssl is not installed")
        elif len(sys.argv) == 1 or sys.argv[1] in case.__name__:
            tests.test(case)
    tests.end()


if __name__ == "__main__":
    main()
