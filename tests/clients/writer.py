"""A librdkafka producer that records what was acknowledged, and the check that all of it can be read."""
import os
import pathlib
import subprocess
import threading

from node import KAFKA, WEIR, run

RDKAFKA = os.path.join(os.path.dirname(WEIR), "weir_rdkafka")
PARTITIONS = 4


class Writer(threading.Thread):
    """Collects what is acknowledged, line by line, while the broker comes and goes."""

    program = (RDKAFKA, "write")
    defaults = ("batch.num.messages=10",)

    def __init__(self, node, topic, count, *settings):
        super().__init__()
        self.acked = {}
        self.last = ""
        self.moved = threading.Condition()
        self.process = subprocess.Popen(
            [*self.program, node.at, topic, str(PARTITIONS), "0", str(count), *self.defaults, *settings],
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)  # an unread pipe would fill and block it

    def run(self):
        for line in self.process.stdout:
            with self.moved:
                if "passed" in line:
                    self.last = line.strip()
                else:
                    partition, offset, value = (int(word) for word in line.split())
                    self.acked[value] = (partition, offset)
                self.moved.notify_all()
        with self.moved:
            self.last = self.last or "ended"
            self.moved.notify_all()

    def wait_for(self, count, seconds=60):
        with self.moved:
            self.moved.wait_for(lambda: len(self.acked) >= count or self.last, seconds)
            return len(self.acked)


def read_all(node, topic):
    for line in run(RDKAFKA, "read", node.at, topic, str(PARTITIONS), timeout=120).decode().splitlines():
        partition, offset, value = (int(word) for word in line.split())
        yield partition, offset, value


def check_all_is_there(node, topic, acked, count):
    there = {}
    ends = [0] * PARTITIONS
    newest = [-1] * PARTITIONS
    for partition, offset, value in read_all(node, topic):
        assert offset == ends[partition], f"partition {partition}: offset {offset} after {ends[partition] - 1}"
        assert value > newest[partition], f"partition {partition}: {value} after {newest[partition]}"
        assert value not in there, f"{value} is there twice"
        ends[partition] += 1
        newest[partition] = value
        there[value] = (partition, offset)
    lost = [value for value in acked if there.get(value) != acked[value]]
    assert not lost, (f"{len(lost)} acknowledged records lost or moved, the first: {lost[0]}, "
                      f"acknowledged at {acked[lost[0]]}, found at {there.get(lost[0])}")
    assert len(there) == count, f"{len(there)} records, not {count}"


class JavaWriter(Writer):
    program = (KAFKA, "run", str(pathlib.Path(__file__).with_name("JavaWriter.java")))
    defaults = ("pause.ms=2", "delivery.timeout.ms=600000")
