"""Kafka requests in plain values, for scripts that make a broker's life hard. The bytes come from ../oracle/codec.py.

    with Client(node.at) as client:
        client.create("orders", 3, {"segment.bytes": "1048576"})
        offset = client.produce("orders", 0, batch(records=record(value=b"x")))["base_offset"]

An answer with an error raises Refused, which names it; a connection that ends raises ConnectionError.
"""
import pathlib
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "oracle"))
sys.dont_write_bytecode = True
from batch import HEADER_BYTES, base_offsets
from codec import Api, Peer

TOPIC, BROKER, GROUP = 2, 4, 32
FETCH_BYTES = 1 << 20
PATIENCE_S, POLL_S = 60, 0.01
ON_ITS_WAY = ("COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR", "LEADER_NOT_AVAILABLE",
              "NOT_LEADER_OR_FOLLOWER", "OFFSET_NOT_AVAILABLE", "NOT_CONTROLLER")
APIS: dict[str, Api] = {}
APIS_LOCK = threading.Lock()


class Refused(Exception):
    """The server has answered with an error; `name` is Kafka's name of it, `message` what it says besides."""

    def __init__(self, name, what, message=None):
        super().__init__(f"{what}: {name} {message or ''}")
        self.name = name
        self.message = message or ""


def api(name):
    with APIS_LOCK:
        if name not in APIS:
            APIS[name] = Api.load(name)
        return APIS[name]


def accept(answer, what):
    if answer.get("error_code", "NONE") != "NONE":
        raise Refused(answer["error_code"], what, answer.get("error_message"))
    return answer


def patiently(function, *arguments):
    """Calls again while the server says that something is on its way (a coordinator, a leader)."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return function(*arguments)
        except Refused as error:
            if error.name not in ON_ITS_WAY or time.monotonic() > end:
                raise
        time.sleep(POLL_S)


def change_topic(send, what, already_applied):
    """Returns the result of `send`, which is repeated after NOT_CONTROLLER, as in Kafka's clients.

    Such an attempt may still take effect. The next one then fails with the error `already_applied`, and None is returned."""
    end, is_repeated = time.monotonic() + PATIENCE_S, False
    while (result := send())["error_code"] == "NOT_CONTROLLER" and time.monotonic() < end:
        is_repeated = True
        time.sleep(POLL_S)
    return None if is_repeated and result["error_code"] == already_applied else accept(result, what)


class Client(Peer):
    def call(self, name, version, **fields):
        """The answer as it came, errors in it or not."""
        answer = self.ask(api(name), version, fields)
        if answer is None:
            raise ConnectionError(f"{name}: the connection has ended")
        return answer

    # ---- topics and settings ----

    def create(self, topic, partitions, settings=None, replicas=1):
        configs = [{"name": k, "value": v} for k, v in (settings or {}).items()]
        result = change_topic(lambda: self.call("create_topics", 7, topics=[{
            "name": topic, "num_partitions": partitions, "replication_factor": replicas, "configs": configs}])["topics"][0],
            f"create {topic}", "TOPIC_ALREADY_EXISTS")
        return result["topic_id"] if result else patiently(self.id_once_shown, topic, partitions)

    def delete(self, topic):
        change_topic(lambda: self.call("delete_topics", 5, topic_names=[topic], timeout_ms=60000)["responses"][0],
                     f"delete {topic}", "UNKNOWN_TOPIC_OR_PARTITION")

    def grow(self, topic, partitions):
        if not change_topic(lambda: self.call("create_partitions", 3, timeout_ms=60000, topics=[{
                "name": topic, "count": partitions, "assignments": None}])["results"][0], f"grow {topic}", "INVALID_PARTITIONS"):
            patiently(self.id_once_shown, topic, partitions)

    def id_once_shown(self, topic, partitions):
        topic_id, count = self.topics().get(topic, (None, 0))
        if count == 0 or partitions not in (count, -1):
            raise Refused("LEADER_NOT_AVAILABLE", f"{topic} has {count} partitions, not {partitions}")
        return topic_id

    def alter(self, kind, name, settings):
        """Sets; a value of None goes back to the default."""
        configs = [{"name": k, "config_operation": int(v is None), "value": v} for k, v in settings.items()]
        accept(self.call("incremental_alter_configs", 1, resources=[{
            "resource_type": kind, "resource_name": name, "configs": configs}])["responses"][0], f"alter {name}")

    def settings(self, kind, name):
        """{key: (value, source)} of everything that it shows."""
        found = accept(self.call("describe_configs", 4, resources=[{
            "resource_type": kind, "resource_name": name, "configuration_keys": None}])["results"][0], f"describe {name}")
        return {c["name"]: (c["value"], c["config_source"]) for c in found["configs"]}

    def topics(self):
        """{name: (id, number of partitions)}"""
        answer = self.call("metadata", 12, topics=None, allow_auto_topic_creation=False)
        return {t["name"]: (t["topic_id"], len(t["partitions"])) for t in answer["topics"]}

    # ---- records ----

    def produce(self, topic, partition, batch, acks=-1):
        answer = self.call("produce", 9, acks=acks, timeout_ms=60000, topic_data=[{
            "name": topic, "partition_data": [{"index": partition, "records": batch}]}])
        return accept(answer["responses"][0]["partition_responses"][0], f"produce to {topic}/{partition}")

    def fetch(self, topic, partition, offset, wait_ms=0):
        answer = self.call("fetch", 12, max_wait_ms=wait_ms, min_bytes=1, topics=[{"topic": topic, "partitions": [{
            "partition": partition, "fetch_offset": offset, "partition_max_bytes": FETCH_BYTES}]}])
        accept(answer, "fetch")
        return accept(answer["responses"][0]["partitions"][0], f"fetch of {topic}/{partition} from {offset}")

    def batches(self, topic, partition):
        """(first offset, bytes) of every batch there is, as it stands in the log."""
        offset, end = self.start_of(topic, partition), self.end_of(topic, partition)
        while offset < end:
            data, at = self.fetch(topic, partition, offset)["records"], 0
            assert len(data) >= HEADER_BYTES, f"{topic}/{partition} ends at {end}, and nothing is there at {offset}"
            for base, last in base_offsets(data):
                size = 12 + int.from_bytes(data[at + 8:at + 12], "big")
                assert base <= offset <= last, f"{topic}/{partition}: {base} to {last} in answer to {offset}"
                yield base, data[at:at + size]
                offset, at = last + 1, at + size

    def end_of(self, topic, partition, timestamp=-1):
        answer = self.call("list_offsets", 7, replica_id=-1, topics=[{
            "name": topic, "partitions": [{"partition_index": partition, "timestamp": timestamp}]}])
        return accept(answer["topics"][0]["partitions"][0], f"end of {topic}/{partition}")["offset"]

    def start_of(self, topic, partition):
        return self.end_of(topic, partition, -2)

    def trim(self, topic, partition, offset=-1):
        """DeleteRecords before the offset; -1: all."""
        answer = self.call("delete_records", 2, timeout_ms=60000, topics=[{
            "name": topic, "partitions": [{"partition_index": partition, "offset": offset}]}])
        return accept(answer["topics"][0]["partitions"][0], f"trim {topic}/{partition}")["low_watermark"]

    def producer_id(self):
        answer = accept(self.call("init_producer_id", 4, transactional_id=None), "a producer id")
        return answer["producer_id"], answer["producer_epoch"]

    # ---- groups ----

    def coordinator(self, group):
        """Asks for it once; the first question makes the topic in which groups are kept."""
        accept(self.call("find_coordinator", 4, coordinator_keys=[group])["coordinators"][0], f"coordinator of {group}")

    def commit(self, group, topic, offsets, member="", epoch=-1, metadata=""):
        """offsets: {partition: offset}; epoch is the generation of a classic member."""
        answer = self.call("offset_commit", 9, group_id=group, member_id=member, generation_id_or_member_epoch=epoch, topics=[{
            "name": topic, "partitions": [{"partition_index": p, "committed_offset": o, "committed_metadata": metadata}
                                          for p, o in offsets.items()]}])
        for part in answer["topics"][0]["partitions"]:
            accept(part, f"commit of {group} for {topic}/{part['partition_index']}")

    def committed(self, group):
        """{(topic, partition): (offset, metadata)}"""
        answer = accept(self.call("offset_fetch", 8, require_stable=True, groups=[{
            "group_id": group, "topics": None}])["groups"][0], f"offsets of {group}")
        return {(t["name"], p["partition_index"]): (p["committed_offset"], p["metadata"])
                for t in answer["topics"] for p in t["partitions"]}
