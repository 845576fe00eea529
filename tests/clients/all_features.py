"""A cluster with schemas, SQS and SNS, links in both directions, a bucket and compaction in use.

    with AllFeatures() as features:
        features.use()          # each feature gets new data, and must still have all its earlier data

Each function of `features.each` is independent of the others, so they can run in threads of their own.
"""
import contextlib
import json
import pathlib

from cli import retry
from links import SMALL, values
from node import WEIR, Node, until
from registry import Registry, with_registry
from sqs_client import Sqs, sqs_cluster

FAST = ("log.retention.check.interval.ms=100", "log.cleaner.backoff.ms=100", "weir.remote.state.topic.num.partitions=1",
        "weir.remote.snapshot.interval.ms=200", "weir.remote.heartbeat.interval.ms=500")
TOPICS = {"archive": ("remote.storage.enable=true", "weir.remote.lag.max.ms=0", "local.retention.ms=1", "retention.ms=-1"),
          "table": ("cleanup.policy=compact", "max.compaction.lag.ms=1"), "typed": ("weir.schema.validation=data",), "outbound": ()}


def distinct(items):
    """A command that is repeated after an election can write its record twice."""
    return list(dict.fromkeys(items))


class AllFeatures(contextlib.ExitStack):
    """`cluster` has three nodes. `other` is a single node, which is both the source of a link and a standby."""

    def __init__(self, binary=WEIR, *settings):
        super().__init__()
        self.cluster, self.other = sqs_cluster(*SMALL, *FAST, *settings), Node(*SMALL, program=binary)
        self.store = pathlib.Path(self.cluster.folder, "store")
        self.store.mkdir()
        for member in self.cluster.members:
            with_registry(member, f"weir.remote.url=file://{self.store}").binary = binary
        self.at, self.written, self.ids, self.published = self.cluster.at, {}, {}, 0
        self.each = self.tiering, self.compaction, self.schemas, self.queues, self.links

    def __enter__(self):
        with contextlib.ExitStack() as started:
            started.enter_context(self.other)
            started.enter_context(self.cluster)
            self.set_up()
            self.enter_context(started.pop_all())
        return self

    def set_up(self):
        for topic, settings in TOPICS.items():
            retry(self.at, "topic", "create", topic, "-p", "1", "-r", "3", *(word for setting in settings for word in ("-c", setting)))
        retry(self.other.at, "topic", "create", "inbound", "-p", "1")
        retry(self.at, "link", "create", "in", "--source", self.other.at, "--topics", "inbound", "-r", "3", "--if-not-exists")
        retry(self.other.at, "link", "create", "out", "--source", self.at, "--topics", "outbound", "--if-not-exists")
        sqs = Sqs(self.cluster.members[0].sqs)
        self.queue, self.news = sqs.create("jobs.fifo"), sqs.sns("CreateTopic", Name="news.fifo", **{
            "Attributes.entry.1.key": "FifoTopic", "Attributes.entry.1.value": "true"}).findtext(".//TopicArn")
        arn = sqs.ok("GetQueueAttributes", QueueUrl=self.queue, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        sqs.sns("Subscribe", TopicArn=self.news, Protocol="sqs", Endpoint=arn)
        self.publish(sqs)

    def use(self):
        for feature in self.each:
            feature()

    def write(self, at, topic, *options):
        written = self.written.setdefault(topic, [])
        written.append(f"{topic} {len(written)}")
        retry(at, "produce", topic, written[-1], *options)
        return written

    def tiering(self):
        def is_only_in_the_bucket():
            [p] = json.loads(retry(self.at, "topic", "describe", "archive", "-o", "json"))[0]["partitions"]
            return p["end"] and (p.get("remote") or {}).get("local_start") == p["end"]
        written = self.write(self.at, "archive")
        until(is_only_in_the_bucket, "the upload")
        assert distinct(values(self.at, "archive")) == written

    def compaction(self):
        written = self.write(self.at, "table", "-k", "key")
        until(lambda: values(self.at, "table") == written[-1:], "the compaction")
        retry(self.at, "topic", "alter", "table", "-c", f"delete.retention.ms={1000 + len(written)}")

    def schemas(self):
        count = len(self.ids)
        schema = {"type": "record", "name": "Order", "fields": [{"name": f"f{count}", "type": "int", "default": 0}]}
        schema_id = Registry(self.cluster.members[count % 3].registry).register("typed-value", json.dumps(schema))
        assert schema_id not in self.ids
        self.ids[schema_id] = {f"f{count}": count}
        retry(self.at, "produce", "typed", json.dumps(self.ids[schema_id]), "--value-schema", "typed-value")
        decoded = distinct(retry(self.at, "consume", "typed", "-e", "--decode").splitlines())
        assert list(map(json.loads, decoded)) == list(self.ids.values()), decoded

    def publish(self, sqs):
        self.published += 1
        sqs.sns("Publish", TopicArn=self.news, Message=str(self.published), MessageGroupId="g", MessageDeduplicationId=str(self.published))

    def queues(self):
        """One message always waits from one call to the next."""
        sqs = Sqs(self.cluster.members[self.published % 3].sqs)
        [message] = sqs.take(self.queue)
        assert json.loads(message["Body"])["Message"] == str(self.published), message
        sqs.ok("DeleteMessage", QueueUrl=self.queue, ReceiptHandle=message["ReceiptHandle"])
        self.publish(sqs)

    def links(self):
        inbound, outbound = self.write(self.other.at, "inbound"), self.write(self.at, "outbound")
        until(lambda: distinct(values(self.at, "inbound")) == inbound, "the copy from the other cluster")
        until(lambda: distinct(values(self.other.at, "outbound")) == outbound, "the copy to the other cluster")
