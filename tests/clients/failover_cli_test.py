#!/usr/bin/env python3
"""Commands during which the controller or a coordinator changes. A proxy in front of one node scripts the responses."""
import contextlib
import itertools
import json
import pathlib
import socket
import struct
import threading
import time

from acl_cluster import AUTHORIZER
from ask import Client, api
from cli import NO_SERVER, NOT_FOUND, OK, PARTLY, REFUSED, retry, rows, weir
from codec import inside
from node import Node, Tests, free_port, until
from sasl import TOKENS, SaslClient, entry, jaas
from transaction_client import Producer

DOUBT = "may have been applied"
RESULTS = {"create_topics": "topics", "delete_topics": "responses", "create_partitions": "results"}


class Proxy:
    """Passes requests on to the node. `scripts` has, by API name, an iterator of functions that each handle one request instead.

    Such a function gets the request and a function that returns the node's response. It returns a response, or None to disconnect."""

    def __init__(self):
        self.port, self.target = free_port(), free_port()
        self.at, self.scripts = f"127.0.0.1:{self.port}", {}
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with client, contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", self.target)) as broker:
            while (request := receive(client)) and (response := self.respond(broker, request)):
                send(client, response)

    def respond(self, broker, request):
        def exchange():
            send(broker, request)
            return receive(broker)

        key, version, _, id_bytes = struct.unpack(">hhih", request[:10])
        name = next((name for name in list(self.scripts) if api(name).key == key), None)
        if not (step := name and next(self.scripts[name], None)):
            return exchange()
        schema = api(name)
        tags = b"\0" * inside(schema.flexible, version)
        response = step(schema.request.read(request[10 + id_bytes + len(tags):], version),
                        lambda: schema.response.read(exchange()[4 + len(tags):], version))
        return response and request[4:8] + tags + schema.response.write(response, version)

    @contextlib.contextmanager
    def script(self, name, *steps):
        """All steps must be used."""
        with self.endless(name, remaining := iter(steps)):
            yield
        assert next(remaining, None) is None, f"too few {name} requests"

    @contextlib.contextmanager
    def endless(self, name, steps):
        self.scripts[name] = steps
        try:
            yield
        finally:
            self.scripts[name] = iter(())


def receive(peer):
    size = peer.recv(4, socket.MSG_WAITALL)
    return size and peer.recv(struct.unpack(">i", size)[0], socket.MSG_WAITALL)


def send(peer, frame):
    peer.sendall(struct.pack(">i", len(frame)) + frame)


def resigned(value):
    """The response with NOT_CONTROLLER in place of each success."""
    if isinstance(value, list):
        return [resigned(item) for item in value]
    if isinstance(value, dict):
        return {k: "NOT_CONTROLLER" if (k, v) == ("error_code", "NONE") else resigned(v) for k, v in value.items()}
    return value


def applied(_, forward):
    """The controller resigns, and the next one commits the change."""
    return resigned(forward())


def not_applied(name, **fields):
    """The node is not the controller, or the next one discards the change."""
    return lambda request, _: {RESULTS[name]: [{"name": topic["name"], "error_code": "NOT_CONTROLLER", **fields} for topic in request["topics"]]}


def disconnect(_, forward):
    forward()


class Setup:
    """`node.at` reaches the node directly. run() goes through the proxy and logs in, because tokens need a login."""

    def __init__(self):
        self.proxy, self.node = Proxy(), Node()
        self.node.settings += (f"listeners=PLAINTEXT://{self.node.at},SECURED://127.0.0.1:{self.proxy.target}",
                               f"advertised.listeners=PLAINTEXT://{self.node.at},SECURED://{self.proxy.at}",
                               "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURED:SASL_PLAINTEXT",
                               "sasl.enabled.mechanisms=PLAIN", jaas("PLAIN", 'user_admin="secret"'), TOKENS, AUTHORIZER,
                               "super.users=User:ANONYMOUS;User:admin", "offsets.topic.num.partitions=1",
                               "transaction.state.log.num.partitions=1", "weir.cores=1")
        self.properties = pathlib.Path(self.node.data, "client.properties")
        login = entry("PLAIN", 'username="admin" password="secret"')
        self.properties.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n", encoding="utf-8")

    def run(self, words, expect=OK, **how):
        return weir(self.proxy.at, *words.split(), "--command-config", str(self.properties), expect=expect, **how)

    def run_with(self, name, steps, words, expect=OK, **how):
        with self.proxy.script(name, *steps):
            return self.run(words, expect, **how)


def a_change_that_was_applied_succeeds(s):
    created = json.loads(s.run_with("create_topics", [applied], "topic create made -p 2 -o json")[0])[0]
    assert (created["result"], created["partitions"], created["replicas"]) == ("created", 2, 1) and created["id"], created
    acl = "eve --operation Read --topic made"
    for name, words in (("create_partitions", "topic add-partitions made 3"),
                        ("incremental_alter_configs", "topic alter made -c retention.ms=1000"),
                        ("alter_client_quotas", "quota set producer_byte_rate=1000 --client-id x"),
                        ("create_acls", f"acl add {acl}"), ("delete_acls", f"acl delete {acl} --yes"),
                        ("alter_user_scram_credentials", "user create eve"), ("alter_user_scram_credentials", "user delete eve --yes"),
                        ("delete_topics", "topic delete made --yes")):
        assert DOUBT not in s.run_with(name, [applied], words, stdin="password")[1], words
    assert [rows(s.node.at, noun, "list") for noun in ("topic", "acl", "user")] == [[], [], []]


def a_change_that_was_lost_is_made_again(s):
    for name, words in (("create_topics", "topic create again"), ("create_partitions", "topic add-partitions again 2"),
                        ("delete_topics", "topic delete again --yes")):
        s.run_with(name, [not_applied(name)] * 2, words)
    assert rows(s.node.at, "topic", "list") == []


def a_change_by_someone_else_is_no_success(s):
    weir(s.node.at, "topic", "create", "theirs", "-p", "2")
    with Client(s.node.at) as client:
        other_id = client.create("other", 1)
    out, err = s.run_with("create_topics", [applied], "topic create theirs ours -o name", PARTLY)
    assert out == "ours\n" and "TOPIC_ALREADY_EXISTS" in err and DOUBT not in err, err
    for name, fields, words in (("create_topics", {"topic_id": other_id}, "topic create theirs"),
                                ("create_partitions", {}, "topic add-partitions theirs 2")):
        assert DOUBT not in s.run_with(name, [not_applied(name, **fields)], words, REFUSED)[1], words


def an_unknown_outcome_is_reported(s):
    def deleted_without_id(request, forward):
        forward()
        return not_applied("delete_topics")(request, forward)

    weir(s.node.at, "topic", "create", "doubt")
    assert DOUBT in s.run_with("create_topics", [not_applied("create_topics")], "topic create doubt", REFUSED)[1]
    s.run_with("create_topics", [not_applied("create_topics")], "topic create doubt --if-not-exists")
    assert DOUBT in s.run_with("delete_topics", [deleted_without_id], "topic delete doubt --yes", NOT_FOUND)[1]
    assert DOUBT not in s.run_with("create_topics", [disconnect], "topic create doubt --dry-run", NO_SERVER)[1]
    assert DOUBT in s.run_with("create_topics", [disconnect], "topic create doubt", NO_SERVER)[1]
    with s.proxy.endless("create_topics", iter(lambda: not_applied("create_topics"), None)):
        until(lambda: f"in time\n  the change {DOUBT}" in s.run("topic create never --timeout 1", NO_SERVER)[1],
              "a run in which the login does not time out")


def a_lost_connection_is_not_taken_for_an_old_broker(s):
    weir(s.node.at, "user", "key", "create", "keyed")
    s.run_with("describe_access_keys", [disconnect], "user delete keyed --if-exists --yes", NO_SERVER)
    assert "access keys are revoked" in s.run("user delete keyed --if-exists --yes")[1]
    s.run_with("describe_sqs_queue", [disconnect], "share create sqs.jobs jobs", NO_SERVER)


def a_lost_response_skips_no_check(s):
    spec = pathlib.Path(s.node.data, "spec.yaml")
    spec.write_text("topics:\n  - name: applied\n...\n", encoding="utf-8")
    s.run("topic create applied")
    assert "which topics" in s.run_with("describe_sqs_queue", [disconnect], f"apply {spec}", NO_SERVER)[1]
    s.run("topic delete applied --yes")
    for earlier in 1, 2:  # the first request only looks for topics that have lost their link
        steps = [lambda _, forward: forward()] * earlier + [disconnect]
        assert "whether the failover is safe" in s.run_with("describe_links", steps, "link failover dr --yes", NO_SERVER)[1]


def the_test_client_repeats_its_changes(s):
    with SaslClient(s.proxy.at) as client:
        client.plain("admin", "secret")
        with s.proxy.script("create_topics", not_applied("create_topics"), applied):
            topic_id = client.create("repeated", 1)
        with s.proxy.script("create_partitions", not_applied("create_partitions"), applied):
            client.grow("repeated", 2)
        assert client.topics()["repeated"] == (topic_id, 2)
        with s.proxy.script("delete_topics", applied):
            client.delete("repeated")
        assert "repeated" not in client.topics()


def tokens_survive_a_failover(s):
    def expired_meanwhile(*_):
        s.run(f"token expire {first}")
        return {"error_code": "NOT_CONTROLLER"}

    assert "a second token" in s.run_with("create_delegation_token", [applied], "token create")[1]
    first, second = (token["token_id"] for token in json.loads(s.run("token list -o json")[0]))
    s.run_with("renew_delegation_token", [applied], f"token renew {second}")
    s.run_with("expire_delegation_token", [applied], f"token expire {second}")
    assert DOUBT in s.run_with("renew_delegation_token", [expired_meanwhile], f"token renew {first}", NO_SERVER)[1]
    assert json.loads(s.run("token list -o json")[0]) == []


def features_change_across_a_failover(s):
    def no_controller(*_):
        return {"error_code": "NOT_CONTROLLER"}

    def unchanged(_, forward):
        return forward()

    # The command sends a dry run first.
    for level, steps in (0, [unchanged, applied]), (1, [no_controller, unchanged, no_controller, no_controller]):
        s.run_with("update_features", steps, f"feature set group.version={level} --yes")
        assert {row["feature"]: row["level"] for row in rows(s.node.at, "feature", "list")}["group.version"] == level


def a_reclaim_is_repeated(s):
    steps = [lambda *_: {"error_code": "NOT_CONTROLLER"}, lambda *_: {"error_code": "NONE"}]
    s.run_with("reclaim_remote_topics", steps, "remote reclaim --all")


def a_pair_that_an_old_controller_leaves_offline_gets_advice(s):
    """After a quorum rebuild, such a controller expects a failover that the upgraded replica refuses."""
    replicas = [{"broker_id": n, "state": state, "last_epoch": 1, "end_offset": 1} for n, state in ((1, "ready"), (2, "unreachable"))]
    plan = {"replica_election_results": [{"topic": "pair", "partition_result": [
        {"partition_id": 0, "error_code": "ELECTION_NOT_NEEDED", "weir_replicas": replicas}]}]}
    s.run("topic create pair -p 1")
    assert "upgrade" not in s.run("partition recover pair --yes")[1]
    table, advice = s.run_with("elect_leaders", [lambda *_: plan], "partition recover pair --yes")
    assert "electing" in table and "upgrade all running nodes" in advice


def a_node_that_was_unregistered_is_removed(s):
    def with_fenced_node(_, forward):
        response = forward()
        return {**response, "brokers": [*response["brokers"], {**response["brokers"][0], "broker_id": 99, "is_fenced": True}]}

    with s.proxy.endless("describe_cluster", iter(lambda: with_fenced_node, None)):
        assert "BROKER_ID_NOT_REGISTERED" in s.run("cluster remove 99", REFUSED)[1]
        s.run_with("unregister_broker", [lambda *_: {"error_code": "NOT_CONTROLLER"}], "cluster remove 99")


def a_list_includes_a_coordinator_that_moves(s, noun, name, field):
    """The node appears as two brokers. Neither lists anything the first time, and the leader epoch rises in between."""
    moves = []

    def two_brokers(_, forward):
        response = forward()
        response["brokers"].append({**response["brokers"][0], "node_id": 99})
        for topic in response["topics"]:
            for partition in topic["partitions"] if topic["name"].startswith("__") else ():
                partition["leader_epoch"] += len(moves)
        return response

    def nothing(_, forward):
        moves.append(True)
        return {**forward(), field: []}

    with s.proxy.endless("metadata", iter(lambda: two_brokers, None)):
        assert set(s.run_with(name, [nothing, nothing], f"{noun} list -o name")[0].split()) == {"moving"}


def a_consumer_follows_a_leader_that_returns_at_its_deadline(s):
    def refuse(error, delay_s=0):
        def step(_, forward):
            time.sleep(delay_s)
            response = forward()
            response["responses"][0]["partitions"][0].update(error_code=error, records=b"")
            errors.append(error)
            return response
        return step

    def metadata(_, forward):
        response = forward()
        for topic in response["topics"] if "FENCED_LEADER_EPOCH" not in errors else ():
            topic["partitions"][0]["leader_epoch"] -= 1
        return response

    errors = []
    weir(s.node.at, "topic", "create", "fenced", "-p", "1")
    weir(s.node.at, "produce", "fenced", "record")
    steps = refuse("NOT_LEADER_OR_FOLLOWER"), refuse("NOT_LEADER_OR_FOLLOWER", 4), refuse("FENCED_LEADER_EPOCH", 4)
    with s.proxy.endless("metadata", itertools.repeat(metadata)):
        assert s.run_with("fetch", steps, "consume fenced -e --timeout 8")[0] == "record\n"


tests, setup = Tests(), Setup()
with setup.node:
    tests.test(a_change_that_was_applied_succeeds, setup)
    tests.test(a_change_that_was_lost_is_made_again, setup)
    tests.test(a_change_by_someone_else_is_no_success, setup)
    tests.test(an_unknown_outcome_is_reported, setup)
    tests.test(a_lost_connection_is_not_taken_for_an_old_broker, setup)
    tests.test(a_lost_response_skips_no_check, setup)
    tests.test(the_test_client_repeats_its_changes, setup)
    tests.test(tokens_survive_a_failover, setup)
    tests.test(features_change_across_a_failover, setup)
    tests.test(a_reclaim_is_repeated, setup)
    tests.test(a_consumer_follows_a_leader_that_returns_at_its_deadline, setup)
    tests.test(a_pair_that_an_old_controller_leaves_offline_gets_advice, setup)
    tests.test(a_node_that_was_unregistered_is_removed, setup)
    weir(setup.node.at, "topic", "create", "read")
    retry(setup.node.at, "group", "seek", "moving", "--topic", "read", "--to", "end", "--yes", folder=setup.node.data)
    with Client(setup.node.at) as producing:
        Producer(producing, "moving")
    tests.test(a_list_includes_a_coordinator_that_moves, setup, "txn", "list_transactions", "transaction_states")
    tests.test(a_list_includes_a_coordinator_that_moves, setup, "group", "list_groups", "groups")
tests.end()
