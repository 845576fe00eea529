#!/usr/bin/env python3
"""format_4_secured.py BROKER ARCHIVE: writes the data directories of a secured three-node cluster with queues, and packs them.

The archive in this folder was written by 675b5c4. Beyond the content of three_nodes.py it has:

- Nodes that log in to each other with SCRAM, and a user who has only the rights that her queues need.
- Her queues: one with dead letters, one whose jobs expire, one with priorities and ids, and one with order per key. They have
  finished, retried, waiting and scheduled jobs, and index files.

The plaintext listener is for the checks of three_nodes.py. clients/released_data_test.py opens the archive, and
clients/upgrade_test.py starts from it.
"""
import json
import os
import pathlib
import signal
import sys
import types
import uuid

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import three_nodes
from cli import retry
from format_4 import AGELESS, CENTURY_MS, listed
from node import WEIR, free_port, run, until
from sasl import SHA_256, entry

ARCHIVE = HERE / "format-4-secured.tar.xz"
USER = "ann"
RECORDED_PORTS = 22921, 22922, 22923
FINISHED_JOBS = 9000  # more than two blocks of the index


def jaas(user):
    return entry(SHA_256, f'username="{user}" password="a password for this archive"')


SETTINGS = (*AGELESS, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS;User:node", "share.coordinator.state.topic.num.partitions=3",
            "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,USERS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "inter.broker.listener.name=USERS", f"sasl.enabled.mechanisms={SHA_256}", f"sasl.jaas.config={jaas('node')}",
            f"sasl.mechanism.controller.protocol={SHA_256}", f"sasl.mechanism.inter.broker.protocol={SHA_256}")


def secure(cluster, ports=None):
    """Gives each node the listener USERS. cluster.users is its bootstrap address."""
    addresses = [f"127.0.0.1:{port}" for port in ports or [free_port() for _ in cluster.members]]
    for member, at in zip(cluster.members, addresses, strict=True):
        for key in "listeners", "advertised.listeners":
            member.settings[key] = f"USERS://{at},{member.settings[key]}"
    cluster.users = types.SimpleNamespace(at=",".join(addresses))
    cluster.login = pathlib.Path(cluster.folder, f"{USER}.properties")
    cluster.login.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={SHA_256}\nsasl.jaas.config={jaas(USER)}\n")
    return cluster


def unpacked(binary=WEIR, archive=ARCHIVE):
    """With their saved clocks, the nodes would take the archive's age for a clock step, and let no job expire for five minutes."""
    cluster = secure(three_nodes.unpacked(archive, *SETTINGS, binary=binary))
    for member in cluster.members:
        pathlib.Path(cluster.folder, str(member.number), "clock").unlink()
    return cluster


def as_user(cluster, *command):
    return retry(cluster.users.at, *command, "--command-config", str(cluster.login))


def once_as_user(cluster, *command, script=None, **how):
    job = ("--", "sh", "-c", script) if script else ()
    return run(WEIR, *command, "-b", cluster.users.at, "--command-config", str(cluster.login), *job, **how).decode()


def work(cluster, group, count, script="cat; echo"):
    """Each group of this archive reads the topic of its name."""
    return once_as_user(cluster, "share", "work", group, group, "-n", str(count), script=script).split()


def dead_letters(cluster, group):
    return as_user(cluster, "consume", f"dlq.{group}", "--from", "start", "--to", "end").split()


def create_queue(cluster, name, *options):
    as_user(cluster, "share", "create", name, name, *options)
    retry(cluster.at, "topic", "alter", name, "-c", f"weir.queue.delay.max.ms={CENTURY_MS}", "-c", f"weir.queue.dedup.ms={CENTURY_MS}")


def write_queues(cluster):
    create_queue(cluster, "q.mail")
    create_queue(cluster, "q.expiring", "--ttl", "1ms")
    create_queue(cluster, "q.tickets")
    as_user(cluster, "produce", "q.tickets", "done", "--id", "once")
    assert work(cluster, "q.tickets", 1) == ["done"]
    for job, *options in ("low",), ("scheduled", "--at", "2120-01-01T00:00Z"), ("repeated", "--id", "once"), ("high", "--priority", "9"):
        as_user(cluster, "produce", "q.tickets", job, *options)

    create_queue(cluster, "q.orders", "--order", "key", "--filter", "key != skipped")
    once_as_user(cluster, "produce", "q.orders", "-k", "skipped", "-z", "zstd", stdin=b"filtered\n" * FINISHED_JOBS)
    three_nodes.restart(cluster, signal.SIGTERM)  # index files are written only beside a segment
    as_user(cluster, "produce", "q.orders", "-k", "later", "scheduled", "--at", "2120-01-01T00:00Z")
    as_user(cluster, "produce", "q.orders", "-k", "later", "held")
    as_user(cluster, "produce", "q.orders", "-k", "busy", "first", "second", "third", "fourth")
    assert work(cluster, "q.orders", 2, 'read -r job; echo "$job"; [ "$job" = first ]') == ["first", "second"]


def write_more(cluster, _):
    run(WEIR, "user", "create", USER, "-b", cluster.at, stdin=b"a password for this archive\n")
    retry(cluster.at, "acl", "add", USER, "--operation", "All", "--prefixed", "--topic", "q.", "--topic", "dlq.q.", "--group", "q.")
    write_queues(cluster)
    check(cluster)
    until(lambda: len({file.parts[-5] for file in pathlib.Path(cluster.folder).glob("*/topics/q.orders/*/*.lanes")}) == 3)


def check(cluster):
    """The user logs in and has only her rights, and her groups write dead letters. It can be repeated."""
    assert [row["user"] for row in listed(cluster, "user", "list") if row["user"] != "node"] == [USER]
    assert all(name.startswith(("q.", "dlq.q.")) for name in as_user(cluster, "topic", "list", "-o", "name").split())
    job = uuid.uuid4().hex
    for queue in "q.mail", "q.expiring":
        once_as_user(cluster, "produce", queue, job)
    until(lambda: job in work(cluster, "q.mail", 1, "cat; exit 65"))
    for queue in "q.mail", "q.expiring":
        until(lambda queue=queue: job in dead_letters(cluster, queue))


def finish_jobs(cluster):
    """The jobs that are due arrive in their order and with their attempts, and the others stay. It works once."""
    as_user(cluster, "produce", "q.tickets", "repeated", "--id", "once")
    as_user(cluster, "produce", "q.tickets", "last")
    assert work(cluster, "q.tickets", 3) == ["high", "low", "last"]
    assert work(cluster, "q.orders", 3, 'echo "$(cat):$WEIR_DELIVERY_COUNT"') == ["second:2", "third:1", "fourth:1"]
    as_user(cluster, "produce", "q.orders", "-k", "other", "last")
    assert work(cluster, "q.orders", 1) == ["last"]
    for queue in "q.tickets", "q.orders":
        until(lambda queue=queue: json.loads(as_user(cluster, "share", "status", queue, "-o", "json"))[0]["scheduled"] >= 1)


def write(archive, more):
    three_nodes.write(archive, more, (*SETTINGS, "default.replication.factor=3"), lambda c: secure(c, RECORDED_PORTS))


if __name__ == "__main__":
    write(sys.argv[2], write_more)
