#!/usr/bin/env python3
"""Three nodes that log in to each other: users and tokens reach every node and survive a failover."""
import contextlib

from ask import Refused, accept
from identity_servers import (
    CLIENT_ID,
    CLIENT_SECRET,
    NO_KDC,
    NO_PROVIDER,
    Kdc,
    Key,
    Provider,
)
from node import Node, Tests, free_port, until
from sasl import SHA_256, TOKENS, SaslNode, entry, upsertion


@contextlib.contextmanager
def cluster(mechanism, options, *settings):
    """Every listener needs SASL. Clients can always use SCRAM."""
    ports = [free_port() for _ in range(3)]
    voters = ",".join(f"{i}@localhost:{port}" for i, port in enumerate(ports))
    with contextlib.ExitStack() as stack:
        nodes = [SaslNode(f"{mechanism},{SHA_256}", TOKENS, *settings) for _ in ports]
        for i, node in enumerate(nodes):
            for setting in (f"node.id={i}", f"controller.quorum.voters={voters}", "weir.cores=1", "controller.listener.names=CONTROLLER",
                            f"listeners=SECURED://127.0.0.1:{node.secured.split(':')[1]},CONTROLLER://127.0.0.1:{ports[i]}",
                            f"advertised.listeners=SECURED://{node.secured}", "inter.broker.listener.name=SECURED",
                            "listener.security.protocol.map=SECURED:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
                            f"sasl.mechanism.controller.protocol={mechanism}", f"sasl.mechanism.inter.broker.protocol={mechanism}",
                            *(f"listener.name.{name}.{mechanism.lower()}.sasl.jaas.config={entry(mechanism, options)}"
                              for name in ("secured", "controller"))):
                node.set(setting)
            stack.enter_context(node)
        yield nodes


def ask(node, login, question):
    """None while the node does not serve this user."""
    with contextlib.suppress(ConnectionError, Refused), node.client() as client:
        client.scram(*login)
        return question(client)
    return None


def users_of(node, login):
    return ask(node, login, lambda client: client.users())


def users_and_tokens_reach_every_node():
    admin = "admin", "secret"
    with cluster(SHA_256, 'username="admin" password="secret"') as nodes:
        for i, node in enumerate(nodes):
            until(lambda n=node: "admin" in (users_of(n, admin) or {}), "the stored initial user")
            until(lambda n=node, u=f"user{i}": ask(n, admin, lambda c: c.alter_users([upsertion(u, u)])) == {u: "NONE"}, "a new user")
        tokens = [accept(ask(node, (f"user{i}",) * 2, lambda c: c.call("create_delegation_token", 3, renewers=[], max_lifetime_ms=-1)), "create")
                  for i, node in enumerate(nodes)]
        assert [t["principal_name"] for t in tokens] == ["user0", "user1", "user2"]
        leader = ask(nodes[0], admin, lambda c: c.call("describe_quorum", 0, topics=[{
            "topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]))["topics"][0]["partitions"][0]["leader_id"]
        nodes[leader].kill9()
        until(lambda: ask(nodes[leader - 1], admin, lambda c: c.alter_users([], [("user0", SHA_256)])) in
              ({"user0": "NONE"}, {"user0": "RESOURCE_NOT_FOUND"}), "a deletion after the failover")
        nodes[leader].start()
        for node in nodes:
            until(lambda n=node: list(users_of(n, admin) or {}) == ["admin", "user1", "user2"], "the same users everywhere")
            assert all(node.accepts("token", token) for token in tokens) and not node.accepts("scram", "user0", "user0")


def the_controller_stores_the_users_of_another_broker():
    port = free_port()
    common = (f"controller.quorum.voters=9@127.0.0.1:{port}", "controller.listener.names=CONTROLLER", "weir.cores=1",
              "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_PLAINTEXT")
    with Node("node.id=9", f"listeners=PLAINTEXT://127.0.0.1:{free_port()},CONTROLLER://127.0.0.1:{port}", *common), \
            SaslNode(SHA_256, "node.id=1", "process.roles=broker", f"weir.sasl.scram.initial.users={SHA_256}=[name=ann,password=secret]", *common) as node:
        until(lambda: users_of(node, ("ann", "secret")), "the stored user")


def nodes_log_in_with(mechanism, options, settings):
    with cluster(mechanism, options, f"weir.sasl.scram.initial.users={SHA_256}=[name=ann,password=secret]", *settings) as nodes:
        for node in nodes:
            until(lambda n=node: users_of(n, ("ann", "secret")), "the user that the controller has stored")


def nodes_log_in_with_oauth():
    with Provider(Key("key")) as provider:
        nodes_log_in_with("OAUTHBEARER", f'clientId="{CLIENT_ID}" clientSecret="{CLIENT_SECRET}"',
                          (*provider.settings, f"sasl.oauthbearer.token.endpoint.url={provider.url}/token"))
        assert provider.grants


def nodes_log_in_with_kerberos():
    with Kdc("kafka/localhost") as kdc:
        nodes_log_in_with("GSSAPI", kdc.options("kafka/localhost"), ("sasl.kerberos.service.name=kafka",))


tests = Tests()
tests.test(users_and_tokens_reach_every_node)
tests.test(the_controller_stores_the_users_of_another_broker)
for test, why in (nodes_log_in_with_oauth, NO_PROVIDER), (nodes_log_in_with_kerberos, NO_KDC):
    if why:
        tests.skip(test.__name__.replace("_", " "), why)
    else:
        tests.test(test)
tests.end()
