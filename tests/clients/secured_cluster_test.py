#!/usr/bin/env python3
"""Three nodes with SASL_SSL, SCRAM and ACLs on every listener: transactions, a work queue and the audit trail outlast a killed leader."""
import json
import signal
import subprocess

import certificates
from certificates import broker_settings, write
from java_workload import KAFKA, NO_JAVA, PATIENCE_S, has_java
from node import CLI, WAIT_S, Tests, missing, run, until
from sasl import SHA_512, entry
from tls_cluster import TlsCluster, protocols, voters
from tls_node import AUTHORIZER

USERS = "admin", "ann", "worker"
SHARE_CONSUMER = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
JOB = 'read -r job; [ "${job#bad}" = "$job" ] || exit 1; echo "$job"'


def login(cluster, user):
    return {"security.protocol": "SASL_SSL", "sasl.mechanism": SHA_512, "ssl.truststore.type": "PEM",
            "ssl.truststore.location": cluster.ca.certificate,
            "sasl.jaas.config": entry(SHA_512, f'username="{user}" password="{user}-secret"')}


def properties(cluster, user):
    return write(f"{cluster.folder}/{user}.properties", "".join(f"{k}={v}\n" for k, v in login(cluster, user).items()))


def start(cluster):
    for member in cluster.members:
        member.listen("CLIENT", "INTERNAL", "CONTROLLER")
    cluster.set({**voters(cluster.members), **protocols(CLIENT="SASL_SSL", INTERNAL="SASL_SSL", CONTROLLER="SASL_SSL"),
                 **broker_settings(cluster.node), "authorizer.class.name": AUTHORIZER, "super.users": "User:admin;User:node",
                 "sasl.enabled.mechanisms": SHA_512, "sasl.mechanism.controller.protocol": SHA_512,
                 "sasl.mechanism.inter.broker.protocol": SHA_512, "sasl.jaas.config": login(cluster, "node")["sasl.jaas.config"],
                 "weir.sasl.scram.initial.users": ",".join(f"{SHA_512}=[name={user},password={user}-secret]" for user in USERS),
                 "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1, "default.replication.factor": 3})
    cluster.client = login(cluster, "admin")
    cluster.start()


def kcat(cluster, member, user, *arguments, stdin=""):
    settings = ("security.protocol=SASL_SSL", f"sasl.mechanism={SHA_512}", f"sasl.username={user}", f"sasl.password={user}-secret",
                f"ssl.ca.location={cluster.ca.certificate}", "broker.address.family=v4")
    return subprocess.run(["kcat", "-b", member.at, "-m", "30", *(word for s in settings for word in ("-X", s)), *arguments],
                          input=stdin, capture_output=True, text=True, timeout=WAIT_S, check=False)


def transaction(cluster, member, jobs):
    """A transaction that fails is aborted, so repeating it adds no job twice."""
    until(lambda: kcat(cluster, member, "ann", "-P", "-t", "jobs", "-X", "transactional.id=ann", stdin=jobs).returncode == 0, "a commit")


def work(cluster, member, deliveries):
    return run(CLI, "share", "work", "queue", "jobs", "-n", str(deliveries), "-b", member.at, "--command-config",
               properties(cluster, "worker"), "--", "sh", "-c", JOB).decode().split()


def has_denial(cluster, member):
    return '"resource":"dlq.queue"' in cluster.weir(member, "consume", "__audit_log", "-e")


def everything_outlasts_a_killed_leader():
    with TlsCluster(3) as cluster:
        start(cluster)
        first = cluster.members[0]
        cluster.weir(first, "topic", "create", "--if-not-exists", "jobs", "-p", "1", "-r", "3")
        cluster.weir(first, "share", "create", "queue", "jobs", "--attempts", "2", "-c", "share.isolation.level=read_committed")
        cluster.weir(first, "acl", "add", "ann", "--role", "producer", "--topic", "jobs", "--transactional-id", "ann")
        cluster.weir(first, "acl", "add", "worker", "--role", "consumer", "--topic", "jobs", "--group", "queue")
        transaction(cluster, first, "one\nbad1\n")
        assert work(cluster, first, 3) == ["one"]
        assert "uthorization failed" in kcat(cluster, first, "worker", "-C", "-t", "dlq.queue", "-e").stderr
        until(lambda: has_denial(cluster, first), "the audited denial")

        described = json.loads(kcat(cluster, first, "admin", "-L", "-J", "-t", "jobs").stdout)
        leader = cluster.members[described["topics"][0]["partitions"][0]["leader"] - 1]
        other = cluster.members[leader.number % 3]
        leader.stop(signal.SIGKILL)
        transaction(cluster, other, "two\nbad2\n")
        assert work(cluster, other, 3) == ["two"]
        until(lambda: {"bad1", "bad2"} <= set(cluster.weir(other, "consume", "dlq.queue", "-e").split()), "both dead letters")
        assert has_denial(cluster, other)

        if has_java():
            transaction(cluster, other, "three\n")
            read = run(KAFKA, "run", SHARE_CONSUMER, "--bootstrap-server", other.at, "--topic", "jobs", "--group", "queue",
                       "--max-messages", "1", "--command-config", properties(cluster, "worker"), timeout=PATIENCE_S)
            assert b"three" in read.split(), read
        else:
            print(f"skipped: Java's share consumer: {NO_JAVA}")
        assert not any("-secret" in member.logged() for member in cluster.members)


tests = Tests()
if not certificates.available() or missing("kcat"):
    tests.skip("a secured cluster", "openssl or kcat is not installed")
else:
    tests.test(everything_outlasts_a_killed_leader)
tests.end()
