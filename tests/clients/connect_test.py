#!/usr/bin/env python3
"""Kafka Connect with exactly-once on three nodes: a source connector copies a growing file into a topic, a sink connector copies
the topic into another file, while nodes and workers are killed with kill -9. Each line is in the topic once, in order within its
partition, and the sink sees these records and no others.

    connect_test.py [kills [lines]]
"""
import http.client
import json
import os
import pathlib
import re
import subprocess
import sys
import threading
import time

from cluster import NODES, PATIENCE_S, Cluster, create, kill
from node import KAFKA, Tests, free_port, run
from writer import PARTITIONS, RDKAFKA

WORKERS = 2
START_S = 120  # JVMs on a busy machine, and workers that must be missed first
RETRY_S = 0.3
PACE_S = 0.005
WORKER = """
bootstrap.servers={at}
group.id=workers
listeners=http://127.0.0.1:{port}
exactly.once.source.support=enabled
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
offset.storage.partitions=3
status.storage.topic=connect-status
status.storage.partitions=1
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
plugin.discovery=service_load
session.timeout.ms=6000
heartbeat.interval.ms=500
scheduled.rebalance.max.delay.ms=1000
offset.flush.interval.ms=500
"""
SOURCE = {
    "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
    "exactly.once.support": "required",
    "transaction.boundary": "poll",
    "producer.override.batch.size": "500",  # after so many bytes comes another partition
}
SINK = {  # its file tells the place of each record: Struct{line=7,partition=0,offset=9}
    "connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
    "consumer.override.isolation.level": "read_committed",
    "consumer.override.auto.offset.reset": "earliest",
    "transforms": "name,place",
    "transforms.name.type": "org.apache.kafka.connect.transforms.HoistField$Value",
    "transforms.name.field": "line",
    "transforms.place.type": "org.apache.kafka.connect.transforms.InsertField$Value",
    "transforms.place.partition.field": "partition",
    "transforms.place.offset.field": "offset",
}
SUNK = re.compile(r"Struct\{line=(\d+),partition=(\d+),offset=(\d+)\}")


class Worker:
    """One process of Kafka Connect, which can be killed and started again."""

    def __init__(self, cluster, number):
        self.port, self.log = free_port(), f"{cluster.folder}/worker-{number}.log"
        self.properties = f"{cluster.folder}/worker-{number}.properties"
        with open(self.properties, "w", encoding="utf-8") as file:
            file.write(WORKER.format(at=cluster.at, port=self.port))
        self.start()

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([KAFKA, "connect", self.properties], stdout=log, stderr=log)

    def kill(self):
        self.process.kill()
        self.process.wait(timeout=PATIENCE_S)

    def configure(self, connector, settings):
        """Waits until the workers have found each other."""
        end = time.monotonic() + START_S
        while said := self.refuses(connector, settings):
            assert time.monotonic() < end, f"{connector}: {said}"
            time.sleep(RETRY_S)

    def refuses(self, connector, settings):
        """Why; "" when it has taken them."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        try:
            connection.request("PUT", f"/connectors/{connector}/config", json.dumps(settings), {"Content-Type": "application/json"})
            answer = connection.getresponse()
            return "" if answer.status < 300 else f"{answer.status} {answer.read().decode()}"
        except (OSError, http.client.HTTPException) as error:
            return repr(error)
        finally:
            connection.close()


def grow(path, count):
    """A line after the other: what the source finds at once is one transaction."""
    with open(path, "w", encoding="utf-8") as file:
        for line in range(count):
            print(line, file=file, flush=True)
            time.sleep(PACE_S)


def seen(cluster, topic):
    """(partition, offset) -> line, as consumers of committed records see it."""
    text = run(RDKAFKA, "seen", cluster.at, topic, str(PARTITIONS), timeout=PATIENCE_S).decode()
    rows = [[int(word) for word in row.split()] for row in text.splitlines()]
    return {(partition, offset): line for partition, offset, line in rows}


def sunk(path):
    """The same as the sink has written it; a record may be there twice after a kill."""
    text = path.read_text(encoding="utf-8") if path.exists() else ""
    return {(int(partition), int(offset)): int(line) for line, partition, offset in SUNK.findall(text)}


def wait_for(count, found):
    end = time.monotonic() + START_S
    while len(there := found()) < count:
        assert time.monotonic() < end, f"{len(there)} of {count} lines came in {START_S} s"
        time.sleep(RETRY_S)
    return there


def each_line_comes_once(cluster, kills, count):
    create(cluster, "lines")
    source, sink = (pathlib.Path(cluster.folder, name) for name in ("source.txt", "sink.txt"))
    workers = [Worker(cluster, i) for i in range(WORKERS)]
    growth = threading.Thread(target=grow, args=(source, count))
    try:
        workers[0].configure("source", {**SOURCE, "file": str(source), "topic": "lines"})
        workers[0].configure("sink", {**SINK, "file": str(sink), "topics": "lines"})
        growth.start()
        for i in range(kills):
            wait_for((i + 1) * count // (kills + 1), lambda: seen(cluster, "lines"))
            kill([cluster.members[i % NODES]])
            workers[i % WORKERS].kill()
            workers[i % WORKERS].start()
        there = wait_for(count, lambda: seen(cluster, "lines"))
        growth.join()
        assert wait_for(count, lambda: sunk(sink)) == there, "the sink has other records"
    finally:
        for worker in workers:
            worker.kill()
    assert sorted(there.values()) == list(range(count)), "a line is missing, or there twice"
    for partition in range(PARTITIONS):
        lines = [there[place] for place in sorted(there) if place[0] == partition]
        assert lines == sorted(lines), f"out of order in partition {partition}: {lines}"


def main():
    kills = int(sys.argv[1]) if len(sys.argv) > 1 else 2
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 3000
    tests = Tests()
    if not os.path.exists(RDKAFKA) or subprocess.run([KAFKA, "connect"], capture_output=True, check=False).returncode != 0:
        tests.skip("Kafka Connect", "librdkafka, Java or Maven is not installed")
        tests.end()
    with Cluster() as cluster:
        tests.test(each_line_comes_once, cluster, kills, count)
    tests.end()


if __name__ == "__main__":
    main()
