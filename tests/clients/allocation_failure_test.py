#!/usr/bin/env python3
"""Allocations fail in a cluster that uses every feature (failing_memory.c). No node may exit, and afterwards everything must work.

$WEIR_FAILURE_DEPTH is the number of callers that tell two allocations apart. More find more paths, and take longer.
"""
import functools
import gzip
import http.client
import json
import os
import re
import struct
import tempfile
import time

import metrics
from all_features import AllFeatures
from ask import Client, Refused, accept
from batch import batch, record
from certificates import Authority, available, broker_settings
from cli import retry
from http_api import SCRAM_ADMIN, Api, basic, with_console
from memory_flood import join
from node import WEIR, Node, Tests, free_port, run
from registry import Registry
from sasl import SHA_512, SaslClient
from share_client import ACCEPT, RELEASE, Member, ack, acquired, heartbeat
from sqs_client import Sqs, SqsError
from streams_member import NO_DELAY, StreamsMember, word_count
from tls_node import AUTHORIZER
from transaction_client import NewProducer

PROGRAM = os.path.join(os.path.dirname(WEIR), "weir_failing_memory")
DEPTH, ROUNDS = int(os.environ.get("WEIR_FAILURE_DEPTH", "2")), int(os.environ.get("WEIR_FAILURE_ROUNDS", "1"))
ATTEMPTS_MAX, REQUEST_S, PAUSES_S = 500, 2, (0.1, 0.4, 1)
FAILED_REQUEST = (OSError, Refused, SqsError, http.client.HTTPException, ValueError, SyntaxError, LookupError)
AVRO = json.dumps({"type": "record", "name": "R", "fields": [{"name": "n", "type": "int"}]})
PAGES = [
    "session", "cluster", "health", "nodes", "quorum", "disks", "stats", "clients", "permissions?topic=@", "partitions", "reassignments",
    "topics/archive/kind", "subscriptions",
    "topics", "topic-summaries", "topics/@", "topics/@/offsets", "topics/@/traffic", "topics/@/records", "topics/archive",
    "topics/archive/records", "topics/typed/records", "topics/inbound", "settings?topic=@", "setting-descriptions", "groups", "groups/@",
    "groups/@-c", "groups/@-n", "groups/@-s", "groups/@-q", "groups/@-c/events", "queues", "queues/@-q/traffic", "queues/@-q/inflight",
    "dead-letters", "dead-letters/@-q", "subjects", "subjects/@-value", "subjects/@-value/schema", "subjects/@-value/referrers",
    "subjects/@-value/diff?from=1&to=1", "schema-uses?id=1", "transactions", "transactions/@", "links", "links/in", "users", "acls",
    "quotas"]
REMOVALS = [
    "groups/@", "settings?topic=@&name=retention.ms", "subjects/@-value", "links/@", "users/@", "acls?principal=@",
    "quotas?user=@&name=producer_byte_rate", "topics/@"]


def creations(name, source):
    return [("topics", {"topic": name, "partitions": 1, "config": ["remote.storage.enable=true", "weir.remote.lag.max.ms=0"]}),
            ("queues", {"group": f"{name}-q", "topic": name, "attempts": 1}), ("topics/@/records", {"records": [{"value": "x"}]}),
            ("topics/@/partitions", {"count": 2}), ("settings", {"topic": name, "set": ["retention.ms=1d"]}),
            ("groups/@/seek", {"to": "start", "topic": name}), ("subjects/@-value/versions", {"schema": AVRO}),
            ("subjects/@-value/config", {"compatibility": "FULL"}), ("users", {"user": name, "password": "first"}),
            ("users/@/password", {"password": "second"}), ("acls", {"principal": name, "role": "producer", "topic": f"{name}-closed"}),
            ("quotas", {"user": name, "set": ["producer_byte_rate=1000000"]}),
            ("links", {"link": name, "source": source, "topics": f"{name}-linked", "skip": "acls"})]


CHANGES = [("topics/@/search", {"text": "x"}), ("dead-letters/@-q/redrive", {}), ("transactions/@/abort", {}), ("partitions/elect", {}),
           ("links/@", {"throttle": "1MiB"}), ("links/@/pause", {}), ("links/@/resume", {}), ("links/@/promote", {"quiet_time": "1h"}),
           ("links/@/failover", {}), ("topics/@/trim", {"to": 1, "partitions": 0}),
           ("settings", {"topic": "@", "set": ["weir.schema.validation=data"]})]


def connect(at, kind=Client, *arguments):
    client = kind(at, *arguments)
    client.socket.settimeout(REQUEST_S)
    return client


def coordinator(at, key, key_type=0):
    with connect(at) as client:
        return f"127.0.0.1:{accept(client.call('find_coordinator', 3, key=key, key_type=key_type), key)['port']}"


def leader(at, topic):
    with connect(at) as client:
        answer = client.call("metadata", 12, topics=[{"name": topic}], allow_auto_topic_creation=False)
    ports = {broker["node_id"]: broker["port"] for broker in answer["brokers"]}
    return f"127.0.0.1:{ports[answer['topics'][0]['partitions'][0]['leader_id']]}", answer["topics"][0]["topic_id"]


def produce_and_fetch(member, name):
    with connect(leader(member.at, name)[0]) as client:
        data = batch(records=gzip.compress(record(value=b"\0\0\0\0\2\2")), attributes=1, producer_id=client.producer_id()[0],
                     producer_epoch=0, sequence=0)
        offset = client.produce(name, 0, data)["base_offset"]
        client.call("fetch", 12, session_epoch=0, topics=[{"topic": name, "partitions": [{"fetch_offset": offset, "partition_max_bytes": 999}]}])


def classic_group(member, name):
    with connect(coordinator(member.at, f"{name}-c")) as client:
        client.commit(f"{name}-c", name, {0: 0})
        client.committed(f"{name}-c")
    group = os.urandom(4).hex()
    with connect(coordinator(member.at, group)) as client:
        join(client, group)


def consumer_group(member, name):
    with connect(coordinator(member.at, f"{name}-n")) as client:
        accept(client.call("consumer_group_heartbeat", 1, group_id=f"{name}-n", member_id="m", rebalance_timeout_ms=1000,
                           subscribed_topic_regex=name, topic_partitions=[]), "join")


def streams_group(member, name):
    with connect(coordinator(member.at, f"{name}-s")) as client:
        StreamsMember(client, f"{name}-s", "m", word_count(f"{name}-s", name)).beat()


def share_group(member, name):
    with connect(coordinator(member.at, f"{name}-q")) as client:
        heartbeat(client, f"{name}-q", name)
    at, topic_id = leader(member.at, name)
    with connect(at, Member, f"{name}-q", topic_id) as consumer:
        consumer.produce(name, 0, batch(2))
        got = acquired(consumer.share_fetch({0: []}, max_wait_ms=100) or {})
        consumer.acknowledge({0: [ack(offset, offset, (ACCEPT, RELEASE)[offset % 2]) for _, offset, _ in got]})


def transaction(member, name):
    with connect(coordinator(member.at, name, 1)) as client, connect(leader(member.at, name)[0]) as writer:
        producer = NewProducer(client, name)
        producer.client = writer
        producer.write(name, 0, b"x")
        producer.client = client
        producer.end(True)


def telemetry(member, name):
    with connect(member.at) as client:
        got = client.call("get_telemetry_subscriptions", 0)
        client.call("push_telemetry", 0, client_instance_id=got["client_instance_id"], subscription_id=got["subscription_id"],
                    metrics=name.encode())


def sqs_and_sns(member, name):
    """Yields functions."""
    sqs, url = Sqs(member.sqs), f"http://127.0.0.1:{member.sqs}/000000000000/{name}-sqs"
    topic, queue = (f"arn:aws:{service}:us-east-1:000000000000:{name}-{service}" for service in ("sns", "sqs"))

    def sns(action, **parameters):
        return lambda: sqs.raw(None, {}, "GET", sqs.presigned(action, 60, **parameters))

    def send_and_delete():
        sqs.call("SendMessage", QueueUrl=url, MessageBody="x", MessageAttributes={"a": {"DataType": "String", "StringValue": "b"}})
        [message] = sqs.call("ReceiveMessage", QueueUrl=url, WaitTimeSeconds=1, AttributeNames=["All"], MessageAttributeNames=["All"])["Messages"]
        sqs.call("DeleteMessage", QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])

    yield lambda: sqs.call("CreateQueue", QueueName=f"{name}-sqs", tags={"a": "b"})
    yield from (sns("CreateTopic", Name=f"{name}-sns"), sns("Subscribe", TopicArn=topic, Protocol="sqs", Endpoint=queue),
                sns("Publish", TopicArn=topic, Message="x"), send_and_delete, sns("ListSubscriptions"),
                sns("GetTopicAttributes", TopicArn=topic), sns("DeleteTopic", TopicArn=topic))
    for action in ("GetQueueAttributes", "ListQueues", "ListQueueTags", "PurgeQueue", "DeleteQueue"):
        yield functools.partial(sqs.call, action, QueueUrl=url, AttributeNames=["All"])


def steps(features, member, name):
    """Yields a description and a function for each request."""
    def console(method, path, body=None):
        return f"{method} {path}", functools.partial(
            Api(member.http).raw, method, "/api/v1/" + path.replace("@", name), None if body is None else json.dumps(body).replace("@", name),
            {"Content-Type": "application/json"})

    yield from (console("POST", *creation) for creation in creations(name, features.other.at))
    for step in (produce_and_fetch, classic_group, consumer_group, streams_group, share_group, transaction, telemetry):
        yield step.__name__, functools.partial(step, member, name)
    yield from (("SQS", step) for step in sqs_and_sns(member, name))
    for kind, text in (("JSON", '{"properties":{"a":{"pattern":"b"}}}'), ("PROTOBUF", 'syntax="proto3";message A{string s=1;}')):
        for path in (f"/subjects/{name}{kind}/versions", f"/compatibility/subjects/{name}{kind}/versions"):
            yield path, functools.partial(Registry(member.registry).ask, "POST", path, {"schemaType": kind, "schema": text})
    yield "metrics", lambda: metrics.get(member)
    yield from (console("GET", page) for page in PAGES)
    yield from (console("POST", *change) for change in CHANGES)
    yield "validation", lambda: produce_and_fetch(member, name)
    yield from (console("DELETE", removal) for removal in REMOVALS)


class Failures:
    def __init__(self, file, members):
        self.file, self.members, self.exits = file.fileno(), members, []

    def set_depth(self, depth):
        os.pwrite(self.file, struct.pack("I", depth), 0)

    def count(self):
        return struct.unpack("I", os.pread(self.file, 4, 4))[0]

    def restart_exited(self):
        """So that one run finds all of them."""
        for member in (m for m in self.members if not m.is_running()):
            log = member.logged()
            stack = re.findall(r"allocation fails at (.*)", log)[-1].split()
            self.exits.append(member.process.returncode)
            print(f"status {member.process.returncode} after\n{run('addr2line', '-fps', '-e', PROGRAM, *stack).decode()}{log[-500:]}", flush=True)
            self.set_depth(0)
            member.start()
            self.set_depth(DEPTH)

    def repeat(self, what, request):
        """Until no allocation fails during the request. A request that fails anyway gets some time, because the broker also retries."""
        pauses = list(PAUSES_S)
        for _ in range(ATTEMPTS_MAX):
            before, has_failed = self.count(), False
            try:
                request()
            except FAILED_REQUEST:
                has_failed = True
            self.restart_exited()
            if self.count() != before:
                pauses = list(PAUSES_S)
            elif has_failed and pauses:
                time.sleep(pauses.pop(0))
            else:
                return
        raise AssertionError(f"allocations still fail in {what}")


def configure(cluster, plan):
    metrics.listen(cluster)
    for member in cluster.members:
        with_console(member).variables["WEIR_FAILURES"] = plan


def a_failed_allocation_never_ends_a_node():
    features = AllFeatures(PROGRAM, *NO_DELAY, "group.initial.rebalance.delay.ms=0", f"authorizer.class.name={AUTHORIZER}",
                           "allow.everyone.if.no.acl.found=true", "super.users=User:ANONYMOUS")
    members = features.cluster.members
    with tempfile.NamedTemporaryFile() as plan:
        configure(features.cluster, plan.name)
        with features:
            failures = Failures(plan, members)
            retry(features.at, "telemetry", "subscribe", "all")
            features.use()
            failures.set_depth(DEPTH)
            for number in range(ROUNDS):
                retry(features.other.at, "topic", "create", f"t{number}-linked", "-p", "1")
                features.write(features.other.at, "inbound")
                features.write(features.at, "table", "-k", "key")
                for step in steps(features, members[number % len(members)], f"t{number}"):
                    failures.repeat(*step)
            failures.set_depth(0)
            print(f"        {failures.count()} allocations failed")
            assert failures.count() > 500 and not failures.exits, f"{len(failures.exits)} exits"
            for member in (m for m in members if "log=table-0 error=ERR_NOMEM" in m.logged()):
                member.stop()  # a failed compaction is retried after 10 minutes, or after a restart
                member.start()
            features.use()


def logins_survive_failed_allocations():
    with tempfile.TemporaryDirectory() as folder, tempfile.NamedTemporaryFile() as plan:
        authority, secured = Authority(folder), f"127.0.0.1:{free_port()}"
        node = Node(*(f"{key}={value}" for key, value in broker_settings(authority.issue("server")).items()), SCRAM_ADMIN,
                    f"sasl.enabled.mechanisms={SHA_512}", f"authorizer.class.name={AUTHORIZER}", "super.users=User:admin", program=PROGRAM)
        with_console(node, f"listeners=PLAINTEXT://{node.at},SASL_SSL://{secured}", "weir.http.tls.listener=SASL_SSL")
        node.before = ["env", f"WEIR_FAILURES={plan.name}"]

        def kafka():
            with connect(secured, SaslClient) as client:
                client.socket = authority.context().wrap_socket(client.socket, server_hostname="localhost")
                client.scram("admin", "secret", SHA_512)
                return client.is_served()

        def console():
            return Api(node.http, basic("admin", "secret"), authority.context()).raw("GET", "/api/v1/topics")[0] == 200

        with node:
            failures = Failures(plan, [])
            failures.set_depth(DEPTH)
            for login in (kafka, console):
                failures.repeat(login.__name__, login)
            failures.set_depth(0)
            assert failures.count() > 20 and kafka() and console()


if __name__ == "__main__":
    tests = Tests()
    tests.test(a_failed_allocation_never_ends_a_node)
    if available():
        tests.test(logins_survive_failed_allocations)
    tests.end()
