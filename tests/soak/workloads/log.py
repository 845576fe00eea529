"""An idempotent producer, and a consumer group of each protocol. A second topic stays idle, and must converge all the same."""
from log_checks import check_errors, check_group, check_topic
from workload import Workload, reader, writer

PROTOCOLS = "classic", "consumer"
IDLE_PARTITIONS = 20


class Log(Workload):
    name = "log"
    topics = ("events",)
    clients = (writer("events", topics, codec="lz4"),
               *(reader(f"{protocol}-{n}", protocol, ["events"], protocol, size_min=n) for protocol in PROTOCOLS for n in (1, 2)))

    def set_up(self, soak):
        soak.cluster.run("topic", "create", "--if-not-exists", "events", "-p", 3, "-c", "segment.ms=10s")
        soak.cluster.run("topic", "create", "--if-not-exists", "idle", "-p", IDLE_PARTITIONS * soak.size)

    def check(self, history):
        yield from check_errors(history)
        yield from check_topic(history, "events")
        for group in PROTOCOLS:
            yield from check_group(history, group, self.topics)
