#!/usr/bin/env python3
"""Schema validation on real brokers: what producers are told, new ids on other nodes, dead letters and redrive."""
import contextlib
import json

from ask import Client
from batch import batch, record
from cli import DENIED, PARTLY, attempt, retry, rows, weir
from cluster import Cluster
from http_api import Api, with_console
from node import Node, Tests, until
from registry import LOW_LEVEL
from tls_node import AUTHORIZER

ORDER = {"type": "object", "properties": {"count": {"type": "integer"}}}
RETRIABLE = ("NOT_LEADER_OR_FOLLOWER", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "REQUEST_TIMED_OUT",
             "UNKNOWN_TOPIC_OR_PARTITION")


def shows(at, topic):
    """A node closes connections until it has joined."""
    with contextlib.suppress(ConnectionError), Client(at) as client:
        return topic in client.topics()
    return False


def register(at, subject, schema):
    """Returns the prefix of the schema's records."""
    body = json.dumps({"schemaType": "JSON", "schema": json.dumps(schema)}).encode()

    def post():
        with Client(at) as client:
            answer = client.call("registry_request", 0, method="POST", target=f"/subjects/{subject}/versions", body=body)
        assert answer["status"] == 200 or answer["status"] >= 500 or LOW_LEVEL in answer["body"].decode(), answer
        return answer["status"] == 200 and json.loads(answer["body"])["id"]
    return b"\0" + until(post, "the registration").to_bytes(4, "big")


def produce(at, topic, *values, version=9):
    """Returns the first result that is final."""
    records = batch(len(values), b"".join(record(i, value=value) for i, value in enumerate(values)))

    def send():
        with Client(at) as client:
            answer = client.call("produce", version, acks=-1, timeout_ms=60000, topic_data=[{
                "name": topic, "partition_data": [{"index": 0, "records": records}]}])
        result = answer["responses"][0]["partition_responses"][0]
        return result["error_code"] not in RETRIABLE and result
    return until(send, "a final result")


def every_node_accepts_a_new_id_and_names_a_wrong_field():
    with Cluster() as cluster:
        retry(cluster.at, "topic", "create", "orders", "-p", "1", "-r", "3", "-c", "weir.schema.validation=data")
        until(lambda: all(shows(member.at, "orders") for member in cluster.members), "the topic on every node")
        for i, member in enumerate(cluster.members):  # two of them forward the batch to the leader
            prefix = register(cluster.members[i - 1].at, "orders-value", {**ORDER, "description": str(i)})
            good, bad = prefix + b'{"count": 1}', prefix + b'{"count": "one"}'
            assert produce(member.at, "orders", good, None)["error_code"] == "NONE"
            result = produce(member.at, "orders", good, bad)
            assert result["error_code"] == "INVALID_RECORD" and [e["batch_index"] for e in result["record_errors"]] == [1], result
            assert "count" in result["record_errors"][0]["batch_index_error_message"], result
            assert produce(member.at, "orders", bad, version=3)["error_code"] == "INVALID_RECORD"


def set_alias(at, subject, target):
    with Client(at) as client:
        answer = client.call("registry_request", 0, method="PUT", target=f"/config/{subject}", body=json.dumps({"alias": target}).encode())
    assert answer["status"] == 200, answer


def a_message_describes_only_what_the_client_may_read():
    with with_console(Node(f"authorizer.class.name={AUTHORIZER}", "allow.everyone.if.no.acl.found=true")) as node:
        at, data = node.at, ("-c", "weir.schema.validation=data")
        secret = register(at, "hr.Hidden", {"title": "hr.Hidden", "required": ["hidden_field"]})
        misnamed = register(at, "hr.other", {"title": "HiddenTitle"})
        register(at, "hr.hidden-link", {"format": "iri"})
        shared = {"title": "hr.Shared", "required": ["shared_field"]}
        register(at, "hr.Shared", shared)
        own = register(at, "named-key", shared)
        set_alias(at, "aliased-value", "hr.Hidden")
        set_alias(at, "links-value", "hr.hidden-link")
        weir(at, "topic", "create", "named", "-p", "1", *data, "-c", "confluent.value.subject.name.strategy=RecordNameStrategy")
        weir(at, "topic", "create", "aliased", "-p", "1", *data)

        def messages():
            results = [produce(at, topic, prefix + b"{}") for topic in ("named", "aliased") for prefix in (secret, misnamed)]
            assert all(result["error_code"] == "INVALID_RECORD" for result in results), results
            refusal = attempt(at, "topic", "create", "links", *data).stderr
            assert "cannot be enforced" in refusal, refusal
            return [text.lower() for text in (*map(str, results), refusal)]

        assert all("hidden" in text for text in messages()), messages()
        weir(at, "acl", "add", "ann", "--operation", "Read", "--topic", "hr.", "--prefixed")  # so nobody else has a right there
        until(lambda: all("hidden" not in text for text in messages()), "messages without the schemas")
        assert "shared_field" in str(produce(at, "named", own + b"{}"))
        assert produce(at, "named", secret + b'{"hidden_field": 1}')["error_code"] == "NONE"
        secret_id = int.from_bytes(secret, "big")
        weir(at, "produce", "named", "--value-schema", str(secret_id), "{}", expect=DENIED)
        answer = Api(node.http).ask("POST", "/topics/named/records", records=[{"value": {}, "value_schema": {"id": secret_id}}])
        assert answer[0] == 403 and "schema" in str(answer[1]), answer


def a_job_without_a_schema_is_kept_and_the_status_says_why():
    with Node() as node:
        at = node.at
        weir(at, "share", "create", "mailers", "mail")
        weir(at, "produce", "mail", "plain")
        for topic in "mail", "dlq.mailers":
            weir(at, "topic", "alter", topic, "-c", "confluent.value.schema.validation=true", "-c", "weir.dead.letters.protect=false")
        until(lambda: "dead_letters_validated" in attempt(at, "cluster", "health").stdout, "the health problem")
        refused = attempt(at, "produce", "mail", "another")
        assert refused.returncode != 0 and "The value has no schema id" in refused.stderr, refused

        weir(at, "share", "work", "mailers", "mail", "-n", "1", "--", "sh", "-c", "cat >/dev/null; exit 65")
        until(lambda: "has schema validation" in attempt(at, "share", "status", "mailers", "-o", "table").stderr, "the cause")
        weir(at, "topic", "alter", "dlq.mailers", "--unset", "confluent.value.schema.validation")
        until(lambda: rows(at, "dlq", "list", "mailers")[0]["pending"] == 1, "the dead letter")

        assert "The value has no schema id" in weir(at, "dlq", "redrive", "mailers", expect=PARTLY)[1]
        assert rows(at, "dlq", "list", "mailers")[0]["pending"] == 1


if __name__ == "__main__":
    tests = Tests()
    tests.test(every_node_accepts_a_new_id_and_names_a_wrong_field)
    tests.test(a_message_describes_only_what_the_client_may_read)
    tests.test(a_job_without_a_schema_is_kept_and_the_status_says_why)
    tests.end()
