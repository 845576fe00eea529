#!/usr/bin/env python3
"""The audit topic of three brokers with SASL and ACLs, as clients see it; and that dumps of the metadata show no secrets."""
import base64
import contextlib
import json
import pathlib
import shutil
import signal
import tempfile

import tls_cluster
from ask import BROKER, TOPIC, Client, Refused, accept
from batch import batch
from cli import retry, rows, weir
from cluster import Cluster, Member
from node import Tests, free_port, until
from sasl import TOKENS, SaslNode, jaas, upsertion
from tls_node import AUTHORIZER

AUDIT = "__audit_log"
SECRET = "hunter2-hunter2"
SETTINGS = """
listeners={listeners},USERS://{users}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT
listener.name.users.sasl.enabled.mechanisms=PLAIN
listener.name.users.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
user_admin="{secret}" user_eve="{secret}";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:ANONYMOUS
connection.failed.authentication.delay.ms=0
weir.cores=2
"""


class SecuredCluster(Cluster):
    """Nodes and the command line use the plaintext listener. `users` of a member is its SASL listener."""

    def __init__(self):
        super().__init__()
        for member in self.members:
            member.users = f"127.0.0.1:{free_port()}"
            del member.settings["advertised.listeners"]
            member.set(SETTINGS.format(listeners=member.settings["listeners"], users=member.users, secret=SECRET))


def login(member: Member, user, password=SECRET):
    client = Client(member.users)
    accept(client.call("sasl_handshake", 1, mechanism="PLAIN"), "handshake")
    accept(client.call("sasl_authenticate", 2, auth_bytes=f"\0{user}\0{password}".encode()), "login")
    return client


def refusal(function, *arguments):
    try:
        function(*arguments)
    except Refused as error:
        return error.name
    return None


def trail(cluster):
    if AUDIT not in weir(cluster.at, "topic", "list", "--internal")[0]:
        return []
    return [json.loads(line) for line in retry(cluster.at, "consume", AUDIT, "--from", "start", "-e").splitlines()]


def wait_for(cluster, **fields):
    """The records that have these fields, once there is one."""
    def found():
        return [r for r in trail(cluster) if fields.items() <= r.items()]

    until(found, fields)
    return found()


def logins_and_denials_are_recorded(cluster):
    member = cluster.members[1]
    assert refusal(login, member, "admin", "wrong-" + SECRET) == "SASL_AUTHENTICATION_FAILED"
    with login(member, "eve") as eve:
        assert refusal(eve.produce, "pay\"roll", 0, batch()) == "TOPIC_AUTHORIZATION_FAILED"
        assert refusal(eve.fetch, AUDIT, 0, 0) == "TOPIC_AUTHORIZATION_FAILED"
    wait_for(cluster, event="login_failed", node=2, address="127.0.0.1", listener="USERS", mechanism="PLAIN")
    wait_for(cluster, event="login", node=2, principal="User:eve")
    wait_for(cluster, event="denied", principal="User:eve", api="Produce", operation="Write", resource="pay\"roll")


def a_change_names_its_author_through_every_node(cluster):
    for member in cluster.members:
        with login(member, "admin") as admin:
            admin.create(f"via-{member.number}", 1)

    def changes():
        return {r["request"]["topics"][0]["name"]: r["principal"] for r in trail(cluster) if r.get("api") == "CreateTopics"}

    until(lambda: len(changes()) == len(cluster.members), "the changes")
    assert changes() == {f"via-{m.number}": "User:admin" for m in cluster.members}


def a_super_user_cannot_harm_the_trail(cluster):
    leader = rows(cluster.at, "topic", "describe", AUDIT)[0]["partitions"][0]["leader"]
    with login(cluster.members[leader - 1], "admin") as admin:
        assert refusal(admin.produce, AUDIT, 0, batch()) == "INVALID_TOPIC_EXCEPTION"
        assert refusal(admin.trim, AUDIT, 0) is not None
        assert refusal(admin.delete, AUDIT) == "POLICY_VIOLATION"
        assert refusal(admin.alter, TOPIC, AUDIT, {"retention.ms": "1"}) == "POLICY_VIOLATION"
        replaced = admin.call("alter_configs", 2, resources=[{"resource_type": TOPIC, "resource_name": AUDIT, "configs": []}])
        assert replaced["responses"][0]["error_code"] == "POLICY_VIOLATION", replaced
        assert admin.start_of(AUDIT, 0) == 0


def the_trail_goes_on_after_its_leader_is_killed(cluster):
    until(lambda: len(rows(cluster.at, "topic", "describe", AUDIT)[0]["partitions"][0]["isr"]) == len(cluster.members), "all replicas")
    leader = cluster.members[rows(cluster.at, "topic", "describe", AUDIT)[0]["partitions"][0]["leader"] - 1]
    other = cluster.members[leader.number % len(cluster.members)]
    leader.end(signal.SIGKILL)
    with login(other, "eve") as eve:
        assert refusal(eve.produce, "during-failover", 0, batch()) == "TOPIC_AUTHORIZATION_FAILED"
    leader.start()
    wait_for(cluster, event="denied", resource="during-failover")


def secrets_stay_out_of_the_trail_and_of_dumps(cluster):
    salt = b"salt-" + SECRET.encode()
    with login(cluster.members[0], "admin") as admin:
        admin.alter(BROKER, "1", {"plugin.password": SECRET})
        accept(admin.call("alter_user_scram_credentials", 0, upsertions=[{
            "name": "bob", "mechanism": 1, "iterations": 4096, "salt": salt, "salted_password": bytes(32)}])["results"][0], "add bob")
    wait_for(cluster, api="AlterUserScramCredentials")
    wait_for(cluster, api="IncrementalAlterConfigs")
    texts = [json.dumps(trail(cluster))]
    cluster.members[0].end(signal.SIGTERM)
    data = pathlib.Path(cluster.folder, "1")
    for number, path in enumerate([*data.glob("topics/__cluster_metadata/*/*.log"), *data.glob("metadata/*.checkpoint")]):
        assert path.stat().st_mode & 0o007 == 0, path
        for name in (path, shutil.copy(path, f"{cluster.folder}/copy-{number}.log")):
            texts.append(weir(None, "log", "dump", str(name), "--records")[0])
    cluster.members[0].start()
    text = "".join(texts)
    assert "UserScramCredentialRecord" in text and "[hidden]" in "".join(texts[1:])
    assert SECRET not in text and base64.b64encode(salt).decode() not in text


def acknowledged_changes_outlast_kill_9():
    """The broker is killed right after each response. Each kind of change is the last one once."""
    acl = {"resource_type": 2, "resource_name": "t", "resource_pattern_type": 3, "principal": "User:x", "host": "*", "operation": 3,
           "permission_type": 3}
    quota = {"entity": [{"entity_type": "user", "entity_name": "x"}], "ops": [{"key": "producer_byte_rate", "value": 1000.0}]}
    changes = {"CreateTopics": lambda c: c.create("t", 1),
               "CreateAcls": lambda c: c.call("create_acls", 3, creations=[acl]),
               "AlterUserScramCredentials": lambda c: c.alter_users([upsertion("x", SECRET)]),
               "AlterClientQuotas": lambda c: c.call("alter_client_quotas", 1, entries=[quota]),
               "CreateDelegationToken": lambda c: c.user(),
               "IncrementalAlterConfigs": lambda c: c.alter(TOPIC, "t", {"retention.ms": "5000"}),
               "DeleteTopics": lambda c: c.delete("t")}
    with SaslNode("PLAIN", jaas("PLAIN", f'user_admin="{SECRET}"'), TOKENS, f"authorizer.class.name={AUTHORIZER}",
                  "super.users=User:admin;User:ANONYMOUS") as node:
        for change in changes.values():
            with node.client() as client:
                client.plain("admin", SECRET)
                change(client)
                node.kill9()
            node.start()

        def recorded():
            return [json.loads(line) for line in weir(node.at, "consume", AUDIT, "-e")[0].splitlines()]

        until(lambda: AUDIT in weir(node.at, "topic", "list", "--internal")[0], "the topic")
        until(lambda: {r.get("api") for r in recorded()} >= set(changes), "every change")
        until(lambda: any(r.get("previous_shutdown") == "unclean" for r in recorded()), "the startup record")
        once = {r["id"]: r for r in recorded() if r["event"] == "change"}.values()
        assert [r["api"] for r in once] == list(changes)
        assert all(r["principal"] == "User:admin" and '"errorCode": "NONE"' in json.dumps(r["response"]) for r in once), once
        assert next(r for r in once if r["api"] == "CreateDelegationToken")["response"]["tokenId"]


def a_controller_without_security_settings_records_the_first_change():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, contextlib.ExitStack() as stack:
        controller = tls_cluster.TlsMember(9, folder)
        common = {**tls_cluster.voters([controller]),
                  "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_PLAINTEXT"}
        controller.settings.update({**common, "process.roles": "controller"})
        controller.listen("CONTROLLER")
        controller.begin()
        stack.callback(controller.stop)
        node = stack.enter_context(SaslNode("PLAIN", jaas("PLAIN", f'user_admin="{SECRET}"'), "node.id=1", "process.roles=broker",
                                            "weir.audit.enable=false", *(f"{key}={value}" for key, value in common.items())))
        until(lambda: '"serving"' in node.logged(), "the broker")
        with node.client() as client:
            client.plain("admin", SECRET)
            client.create("first", 1)
        until(lambda: AUDIT in weir(node.at, "topic", "list", "--internal")[0], "the topic")
        until(lambda: '"first"' in weir(node.at, "consume", AUDIT, "-e")[0], "the change")


def main():
    tests = Tests()
    tests.test(acknowledged_changes_outlast_kill_9)
    tests.test(a_controller_without_security_settings_records_the_first_change)
    with SecuredCluster() as cluster:
        retry(cluster.at, "topic", "create", "any", "-r", "3", "--dry-run")  # waits for all nodes
        for test in (logins_and_denials_are_recorded, a_change_names_its_author_through_every_node, a_super_user_cannot_harm_the_trail,
                     the_trail_goes_on_after_its_leader_is_killed, secrets_stay_out_of_the_trail_and_of_dumps):
            tests.test(test, cluster)
    tests.end()


main()
