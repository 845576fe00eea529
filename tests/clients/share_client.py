"""A share consumer on Kafka's wire protocol, and requests that set up and inspect share groups."""

from ask import GROUP, Client, accept, api, patiently
from batch import batch
from node import until

ACCEPT, RELEASE, RENEW = 1, 2, 4
LONG_WAIT_MS = 15000


def ack(first, last, *types):
    return {"first_offset": first, "last_offset": last, "acknowledge_types": list(types)}


def parts(answer):
    return {p["partition_index"]: p for topic in accept(answer, "share request")["responses"] for p in topic["partitions"]}


def acquired(answer):
    """[(partition, offset, delivery count)]"""
    return [(index, offset, r["delivery_count"]) for index, p in parts(answer).items() for r in p["acquired_records"]
            for offset in range(r["first_offset"], r["last_offset"] + 1)]


class Member(Client):
    """A connection with one share session for one topic."""

    def __init__(self, at, group, topic_id, member="m"):
        super().__init__(at)
        self.group, self.topic_id, self.member, self.epoch = group, topic_id, member, 0

    def fields(self, partitions, epoch):
        """partitions: {partition: acknowledgements}"""
        if epoch is None:
            epoch, self.epoch = self.epoch, self.epoch + 1
        named = [{"partition_index": p, "acknowledgement_batches": acks} for p, acks in (partitions or {}).items()]
        return {"group_id": self.group, "member_id": self.member, "share_session_epoch": epoch,
                "topics": [{"topic_id": self.topic_id, "partitions": named}] if named else []}

    def send_fetch(self, partitions=None, epoch=None, **more):
        request = {**self.fields(partitions, epoch), "max_records": 100, **more}
        assert self.send_bytes(api("share_fetch"), 2, api("share_fetch").request.write(request, 2))

    def take_fetch(self):
        return self.receive(api("share_fetch"), 2)

    def share_fetch(self, partitions=None, epoch=None, **more):
        self.send_fetch(partitions, epoch, **more)
        return self.take_fetch()

    def acquire(self, partitions=None, **more):
        """Fetches until there are records."""
        return acquired(self.share_fetch(partitions, max_wait_ms=LONG_WAIT_MS, **more)) or \
            until(lambda: acquired(self.share_fetch(max_wait_ms=100, **more)), "records")

    def acknowledge(self, partitions=None, epoch=None, **more):
        return self.call("share_acknowledge", 2, **self.fields(partitions, epoch), **more)


def queue(client, name, partitions=1, records=3):
    """A topic with records in each partition, and a group of the same name that starts at the first."""
    topic_id = client.create(name, partitions)
    client.alter(GROUP, name, {"share.auto.offset.reset": "earliest", "share.assignment.interval.ms": "0"})
    for partition in range(partitions):
        for _ in range(records):
            patiently(client.produce, name, partition, batch())
    return topic_id


def heartbeat(client, group, topic, epoch=0):
    """The assigned partitions."""
    def once():
        return accept(client.call("share_group_heartbeat", 1, group_id=group, member_id="m", member_epoch=epoch,
                                  subscribed_topic_names=[topic]), "heartbeat")

    patiently(client.coordinator, group)
    assignment = patiently(once)["assignment"]
    return [p for t in assignment["topic_partitions"] for p in t["partitions"]] if assignment else []


def offsets(client, group, topics=None, **more):
    answer = client.call("describe_share_group_offsets", 1, groups=[{"group_id": group, "topics": topics}], **more)
    return {p["partition_index"]: p for t in accept(answer["groups"][0], "offsets")["topics"] for p in t["partitions"]}


def reset(client, group, topic, wanted):
    """The error of each partition."""
    answer = client.call("alter_share_group_offsets", 0, group_id=group, topics=[{
        "topic_name": topic, "partitions": [{"partition_index": p, "start_offset": o} for p, o in wanted.items()]}])
    return [p["error_code"] for p in accept(answer, "reset")["responses"][0]["partitions"]]
