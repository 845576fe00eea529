"""Updates and tombstones for a few keys, in a topic that is compacted all the time."""
from log_checks import check_errors, check_group, check_stored
from workload import Workload, reader, writer


class Compaction(Workload):
    name = "compaction"
    topics = ("prices",)
    clients = writer("prices", topics, codec="snappy", tombstones=10), reader("cache", "caches", topics, "classic", size_min=2)

    def set_up(self, soak):
        soak.cluster.run("topic", "create", "--if-not-exists", "prices", "-p", 2, "-c", "cleanup.policy=compact", "-c", "segment.ms=2s",
                         "-c", "min.cleanable.dirty.ratio=0.01")

    def unfinished(self, soak):
        offsets = [record["offset"] for record in soak.cluster.rows("consume", "prices", "-p", 0, "-e")]
        return offsets == list(range(len(offsets))) and "prices has not been compacted"

    def check(self, history):
        yield from check_errors(history)
        yield from check_stored(history, "prices")
        if history.of("assign"):
            yield from check_group(history, "caches", self.topics, is_compacted=True)
        newest = {record["key"]: record["offset"] for record in history.of("stored")}
        for ack in history.of("ack"):
            if newest.get(history.sent[ack["id"]]["key"], -1) < ack["offset"]:
                yield "the latest record of a key is lost", ack
