#!/usr/bin/env python3
"""A node whose metadata is too old to verify the other nodes rejoins a secured cluster, and lets nobody else in meanwhile.

    secured_rejoin_test.py [part of a test's name]
"""
import shutil
import signal
import sys

import certificates
from ask import Refused
from certificates import broker_settings
from http_api import Api, basic
from node import Tests, free_port, until
from sasl import SHA_256, SaslClient, entry
from tls_cluster import TlsCluster, is_turned_away, protocols, voters
from tls_node import AUTHORIZER

CATCHES_UP = "receiving metadata on a connection to a node that cannot be verified yet"
FAILURE_BURST = 20
METADATA_REQUEST = bytes.fromhex("0000000e 0003 0000 00000001 ffff 00000000")
SMALL = {"offsets.topic.num.partitions": 1, "weir.audit.enable": "false"}


def jaas(user, password):
    return {"sasl.jaas.config": entry(SHA_256, f'username="{user}" password="{password}"')}


def with_scram(cluster, *users):
    """The users exist from the start, with their name as password."""
    cluster.set({**SMALL, **protocols(CLIENT="SASL_PLAINTEXT", INTERNAL="SASL_PLAINTEXT", CONTROLLER="SASL_PLAINTEXT"),
                 "sasl.enabled.mechanisms": SHA_256, "sasl.mechanism.controller.protocol": SHA_256,
                 "sasl.mechanism.inter.broker.protocol": SHA_256, "controller.listener.names": "CONTROLLER",
                 "weir.sasl.scram.initial.users": ",".join(f"{SHA_256}=[name={user},password={user}]" for user in ("admin", *users))})
    cluster.client = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": SHA_256, **jaas("admin", "admin")}
    for member in cluster.members:
        member.listen("CLIENT", "INTERNAL", "CONTROLLER")


def replace_disk(member):
    member.stop(signal.SIGKILL)
    shutil.rmtree(member.data)


def rejoins(member):
    before = member.logged().count('"serving"')
    member.begin()
    until(lambda: CATCHES_UP in member.logged() and member.serving() > before, f"node {member.number} rejoins")


def cluster_action_by_acl_with_mutual_tls():
    with TlsCluster(4) as cluster:
        founders, new = cluster.members[:3], cluster.members[3]
        first, _, third = founders
        for member in cluster.members:
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
        cluster.set({**SMALL, **protocols(CLIENT="SSL", INTERNAL="SSL", CONTROLLER="SSL"), **broker_settings(cluster.node),
                     "controller.listener.names": "CONTROLLER", "ssl.client.auth": "required",
                     "authorizer.class.name": AUTHORIZER, "super.users": "User:CN=admin;User:CN=node"})
        cluster.set(voters(founders), members=founders)
        cluster.client.update(broker_settings(cluster.ca.issue("admin")))
        cluster.start(founders)
        cluster.weir(first, "acl", "add", "User:CN=node", "--operation", "ClusterAction", "--cluster")
        cluster.set({"super.users": "User:CN=admin"})

        replace_disk(third)
        for member in founders[:2]:
            member.freeze()  # so that the empty node stays empty
        third.begin()
        until(lambda: third.logged().count("ready in") == 2, "the empty node listens")
        assert is_turned_away(third, "CONTROLLER", cluster.ca.context(cluster.ca.issue("alice")), "without ClusterAction")
        for member in founders[:2]:
            member.process.send_signal(signal.SIGCONT)
        until(lambda: third.serving() == 2, "the empty node rejoins")

        new.settings["weir.seeds"] = first.address("INTERNAL")
        rejoins(new)
        cluster.check_replication(cluster.members)
        assert CATCHES_UP in third.logged() and CATCHES_UP not in first.logged()


def an_empty_node_does_not_take_missing_acls_for_permission():
    with TlsCluster(2) as cluster:
        first = cluster.members[0]
        for member in cluster.members:
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
        cluster.set({**SMALL, **protocols(CLIENT="SSL", INTERNAL="SSL", CONTROLLER="SSL"), **broker_settings(cluster.node),
                     **voters(cluster.members), "ssl.client.auth": "required", "authorizer.class.name": AUTHORIZER,
                     "super.users": "User:CN=node", "allow.everyone.if.no.acl.found": "true"})
        first.begin()
        until(lambda: "ready in" in first.logged(), "the empty node listens")
        alice = cluster.ca.context(cluster.ca.issue("alice"))
        assert all(is_turned_away(first, listener, alice, "without ClusterAction") for listener in ("CONTROLLER", "INTERNAL"))
        assert "until it has metadata, so add the principals of all nodes to super.users" in first.logged()
        cluster.start(cluster.members[1:])
        until(first.serving, "the cluster forms")


def the_password_changed_while_a_node_was_down():
    """Only one other voter is up, so there is no controller until the returning node votes."""
    with TlsCluster(3) as cluster:
        first, second, third = cluster.members
        with_scram(cluster)
        cluster.set({**voters(cluster.members), **jaas("node", "old")})
        cluster.start()
        until(lambda: "node" in cluster.weir(third, "user", "list"), "the nodes' user is stored")
        third.stop()
        cluster.weir(first, "user", "password", "node", stdin="new\n")
        cluster.set(jaas("node", "new"))
        first.stop()
        second.stop()
        first.begin()
        rejoins(third)
        cluster.restart(first)
        second.begin()
        cluster.check_replication(cluster.members)


def login_at(member, user, password, extensions=""):
    try:
        with SaslClient(member.at) as client:
            client.scram(user, password, extensions=extensions)
    except Refused:
        return "refused"
    except ConnectionError:
        return "closed"
    return "accepted"


def a_node_that_is_behind_does_not_refuse_users():
    """The user is created while the node is down. It returns with its old disk, and then with an empty one."""
    with TlsCluster(3) as cluster:
        first, second, third = cluster.members
        with_scram(cluster)
        cluster.set({**voters(cluster.members), **jaas("node", "node"), "weir.sasl.failures.per.minute": 1})
        port = free_port()
        third.settings["weir.http.listener"] = f"127.0.0.1:{port}"
        cluster.start()
        for starts, user in enumerate(("ann", "bob"), 2):
            if user == "ann":
                third.stop()
            else:
                replace_disk(third)
            cluster.weir(first, "user", "create", user, stdin="secret\n")
            for member in first, second:
                member.freeze()
            third.begin()
            until(lambda n=starts: third.logged().count("ready in") == n, "the node listens")
            assert login_at(third, user, "secret") == login_at(third, "token", "hmac", ",tokenauth=true") == "closed"
            assert Api(port, basic(user, "secret")).raw("GET", "/api/v1/session")[0] == 503
            until(lambda u=user: f'may not have the current credentials yet" user="{u}"' in third.logged(), "the cause in the log")
            if user == "bob":
                assert all(login_at(third, "eve", "guess") == "closed" for _ in range(FAILURE_BURST))
                assert Api(port, basic("eve", "guess")).raw("GET", "/api/v1/session")[0] == 429
            for member in first, second:
                member.process.send_signal(signal.SIGCONT)
            until(lambda n=starts: third.serving() == n, "the node rejoins")
            until(lambda u=user: login_at(third, u, "secret") == "accepted", "the login")
            until(lambda u=user: login_at(third, u, "wrong") == "refused", "the refusal")
            assert Api(port, basic(user, "wrong")).raw("GET", "/api/v1/session")[0] == 401


def start_alone_with_an_empty_disk(cluster):
    """Pauses the other nodes, so that the last one stays empty."""
    *others, last = cluster.members
    replace_disk(last)
    for member in others:
        member.freeze()
    last.begin()
    until(lambda: last.logged().count("ready in") == 2, "the empty node listens")


def resume_and_rejoin(cluster):
    for member in cluster.members[:-1]:
        member.process.send_signal(signal.SIGCONT)
    until(lambda: cluster.members[-1].serving() == 2, "the empty node rejoins")


def an_initial_password_does_not_return_with_a_new_disk():
    with TlsCluster(3) as cluster:
        first, _, third = cluster.members
        with_scram(cluster, "ann")
        cluster.set({**voters(cluster.members), **jaas("node", "node")})
        port = free_port()
        third.settings["weir.http.listener"] = f"127.0.0.1:{port}"
        cluster.start()
        until(lambda: "ann" in cluster.weir(first, "user", "list"), "the user is stored")
        cluster.weir(first, "user", "password", "ann", stdin="changed\n")
        start_alone_with_an_empty_disk(cluster)
        assert login_at(third, "ann", "ann") == "closed"
        assert Api(port, basic("ann", "ann")).raw("GET", "/api/v1/session")[0] == 503
        with SaslClient(third.address("INTERNAL")) as early:  # it might be a node of a new cluster
            early.scram("ann", "ann")
            resume_and_rejoin(cluster)
            early.socket.sendall(METADATA_REQUEST)
            assert early.socket.recv(1) == b""
        until(lambda: login_at(third, "ann", "ann") == "refused", "the refusal")
        assert login_at(third, "ann", "changed") == "accepted"


def an_empty_node_waits_for_the_acls_if_nodes_are_no_super_users():
    """The cluster forms by the default rule. Later an ACL excludes the fourth certificate, whose node then dials the empty one."""
    with TlsCluster(4) as cluster:
        first, second, stranger, last = cluster.members
        founders = [first, second, last]
        cluster.set({**SMALL, **protocols(CLIENT="SSL", INTERNAL="SSL", CONTROLLER="SSL"), "ssl.client.auth": "required",
                     "authorizer.class.name": AUTHORIZER, "super.users": "User:CN=admin", "allow.everyone.if.no.acl.found": "true"})
        for member in cluster.members:
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
            member.settings.update(broker_settings(cluster.ca.issue(f"n{member.number}")))
        cluster.set({**voters(founders), "ssl.endpoint.identification.algorithm": ""})
        cluster.client.update({**broker_settings(cluster.ca.issue("admin")), "ssl.endpoint.identification.algorithm": ""})
        cluster.start(founders)
        cluster.weir(first, "acl", "add", "User:*", "--operation", "ClusterAction", "--cluster")
        cluster.weir(first, "acl", "add", f"User:CN=n{stranger.number}", "--operation", "ClusterAction", "--cluster", "--deny")
        stranger.settings["process.roles"] = "broker"
        stranger.listen("CLIENT", "INTERNAL")
        stranger.begin()
        until(lambda: "without ClusterAction" in last.logged(), "the refusal")
        start_alone_with_an_empty_disk(cluster)
        stranger.process.send_signal(signal.SIGCONT)
        until(lambda: "has no metadata to verify" in stranger.logged() or "connected to a node" in stranger.logged(), "an answer")
        resume_and_rejoin(cluster)
        assert "connected to a node" not in stranger.logged()
        cluster.check_replication(founders)


def dedicated_controllers_with_one_user_each():
    with TlsCluster(4) as cluster:
        controllers, broker = cluster.members[:3], cluster.members[3]
        with_scram(cluster, *(f"n{member.number}" for member in cluster.members))
        for member in cluster.members:
            member.settings.update(jaas(f"n{member.number}", f"n{member.number}"))
        for member in controllers:
            member.listen("CONTROLLER")
        broker.listen("CLIENT", "INTERNAL")
        cluster.set({**voters(controllers), "process.roles": "controller"})
        broker.settings["process.roles"] = "broker"
        cluster.start()
        until(lambda: "n4" in cluster.weir(broker, "user", "list"), "the users are stored")
        cluster.set({"weir.sasl.scram.initial.users": ""})
        replace_disk(controllers[2])
        rejoins(controllers[2])
        replace_disk(broker)
        broker.begin()
        until(lambda: broker.serving() == 2, "the broker rejoins")
        until(lambda: cluster.weir(broker, "raft", "status", "-o", "csv").count(",voter,") == 2, "all controllers vote")


def a_node_that_lost_its_right_stays_out():
    """It can still be dialed, and the others refuse it all the time, so they would offer if that were enough."""
    with TlsCluster(3) as cluster:
        first, second, third = cluster.members
        with_scram(cluster, "n1", "n2", "n3")
        for member in cluster.members:
            member.settings.update(jaas(f"n{member.number}", f"n{member.number}"))
        cluster.set({**voters(cluster.members), "authorizer.class.name": AUTHORIZER, "super.users": "User:admin;User:n1;User:n2;User:n3"})
        cluster.start()
        cluster.weir(first, "acl", "add", "User:n1", "--operation", "ClusterAction", "--cluster")
        cluster.set({"super.users": "User:admin;User:n1;User:n2"}, members=[first, second])
        third.stop()
        cluster.restart(first)
        cluster.restart(second)
        cluster.weir(first, "topic", "create", "later", "-r", "1", "--if-not-exists")
        third.begin()
        until(lambda: "without ClusterAction" in first.logged() and "without ClusterAction" in second.logged(), "the refusals")
        cluster.restart(second, signal.SIGKILL)  # no controller for a while
        assert third.serving() == 1 and not any(CATCHES_UP in member.logged() for member in cluster.members)
        cluster.weir(first, "acl", "add", "User:n3", "--operation", "ClusterAction", "--cluster")
        until(lambda: third.serving() == 2, "the node is let in again")


tests = Tests()
for case in (cluster_action_by_acl_with_mutual_tls, an_empty_node_does_not_take_missing_acls_for_permission,
             the_password_changed_while_a_node_was_down, a_node_that_is_behind_does_not_refuse_users,
             an_initial_password_does_not_return_with_a_new_disk, an_empty_node_waits_for_the_acls_if_nodes_are_no_super_users,
             dedicated_controllers_with_one_user_each, a_node_that_lost_its_right_stays_out):
    if not certificates.available():
        tests.skip(case.__name__, "openssl is not installed")
    elif len(sys.argv) == 1 or sys.argv[1] in case.__name__:
        tests.test(case)
tests.end()
