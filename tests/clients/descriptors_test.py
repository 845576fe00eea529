#!/usr/bin/env python3
"""Idle clients take every descriptor that they are given, and more want in. Producers that are connected go on, to topics
that are made only then as well; the log names the setting; and when clients leave, others come in."""
import contextlib
import pathlib
import socket

from ask import Client  # finds the next one, too
from batch import batch, record
from node import Node, Tests

FILES, TOPICS, PARTITIONS = 256, 8, 16
# Together more than the journals take, so that segments are opened and written.
BATCH = batch(records=record(value=b"x" * 500_000))


def connected_producers_go_on(node, crowd):
    with Client(node.at) as client:
        for _ in range(2 * FILES):  # the kernel's queue takes those that the broker leaves waiting
            idle = socket.socket()
            crowd.callback(idle.close)
            idle.setblocking(False)
            idle.connect_ex(("127.0.0.1", node.port))
        for topic in (f"t{i}" for i in range(TOPICS)):
            client.create(topic, PARTITIONS)
            for partition in range(PARTITIONS):
                client.produce(topic, partition, BATCH)


def the_log_names_the_setting_once(node):
    log = pathlib.Path(node.data, "log").read_text(encoding="utf-8")
    assert log.count("connection limit reached") == 1 and "ulimit -n" in log, log[-2000:]


def others_come_in_when_clients_leave(node, crowd):
    crowd.close()
    with Client(node.at) as client:
        assert len(client.topics()) == TOPICS


def many_cores_recover_with_few_descriptors():
    partitions, small = 500, batch(records=record(value=b"x"))
    with Node("weir.cores=16") as node:
        with Client(node.at) as client:
            client.create("wide", partitions)
            for partition in range(partitions):
                client.produce("wide", partition, small)
        node.kill9()
        node.before = ["prlimit", "--nofile=128:128"]
        node.start()
        assert "Too many open files" not in node.log_of_this_start()


def main():
    tests = Tests()
    with Node("weir.cores=2", "weir.journal.bytes=16777216", descriptors=FILES) as node, contextlib.ExitStack() as crowd:
        tests.test(connected_producers_go_on, node, crowd)
        tests.test(the_log_names_the_setting_once, node)
        tests.test(others_come_in_when_clients_leave, node, crowd)
    tests.test(many_cores_recover_with_few_descriptors)
    tests.end()


if __name__ == "__main__":
    main()
