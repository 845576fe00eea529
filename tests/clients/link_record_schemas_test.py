#!/usr/bin/env python3
"""A link copies a record's schema from the right registry, reports one that it cannot copy, and lets no id change its meaning."""
import http.server
import json
import pathlib
import re
import tempfile
import threading
import time
import uuid

from acl_cluster import AUTHORIZER
from ask import Client, accept, api
from cli import CHECK, REFUSED, attempt, retry, weir
from node import Node, Tests, until
from registry import with_registry

FAST = "weir.link.sync.interval.ms=100"


def add(node, subject, field):
    text = json.dumps({"type": "record", "name": "R", "fields": [{"name": field, "type": "int"}]})
    return json.loads(retry(node.at, "schema", "add", subject, "-", "-o", "jsonl", stdin=text))["id"]


def fill(source, subject, topic="pay"):
    number = add(source, subject, "cents")
    weir(source.at, "topic", "create", topic, "-p", "1")
    weir(source.at, "produce", topic, "--value-schema", str(number), '{"cents":7}')


def says(node, text, *command):
    def output():
        done = attempt(node.at, *command)
        return " ".join((done.stdout + done.stderr).split())
    try:
        until(lambda: text in output(), f"'{text}' from {command}")
    except AssertionError as e:
        raise AssertionError(f"{e}; it says: {output()}") from e


def an_id_that_means_another_schema_holds_its_records():
    with with_registry(Node()) as source:
        fill(source, "pay-value")
        for subject, options in ("pay-value", ()), ("stock-value", ()), ("pay-value", ("--source-registry", source.registry_url)):
            with Node(FAST) as target:
                add(target, subject, "items")
                weir(target.at, "link", "create", "dr", "--source", source.at, *options)
                says(target, "id 1, which means another schema here", "cluster", "health")
                assert weir(target.at, "consume", "pay", "-e")[0] == ""
                weir(target.at, "link", "alter", "dr", "--skip", "schemas")
                until(lambda: retry(target.at, "consume", "pay", "-e"), "the record")


def a_local_id_that_the_named_registry_lacks_holds_its_records():
    with with_registry(Node()) as source, Node(FAST) as target:
        weir(source.at, "topic", "create", "pay", "-p", "1")
        weir(source.at, "produce", "pay", stdin=add(target, "stock-value", "items").to_bytes(5, "big") + b"\2\n")
        weir(target.at, "link", "create", "dr", "--source", source.at, "--source-registry", source.registry_url)
        says(target, "id 1 may mean another schema here", "link", "status", "dr")


def an_unconfirmed_id_of_the_topics_own_subject_waits_for_the_user():
    with with_registry(Node()) as source:
        weir(source.at, "topic", "create", "pay", "-p", "1")
        weir(source.at, "produce", "pay", stdin=b"\0\0\0\0\1\2\n")
        for options in (), ("--source-registry", source.registry_url):
            with Node(FAST) as target:
                add(target, "pay-value", "items")
                weir(target.at, "link", "create", "dr", "--source", source.at, *options)
                advice = until(lambda: re.search(r"cannot confirm.*?: weir ([\w /-]+)",
                                                 attempt(target.at, "link", "status", "dr", "-o", "json").stdout), "the hold")
                assert weir(target.at, "consume", "pay", "-e")[0] == ""
                weir(target.at, *advice[1].split())
                says(target, '{"items":1}', "consume", "pay", "-e", "--decode")


def the_named_registry_is_read_and_not_the_built_in_one():
    with Node() as source, with_registry(Node()) as other, Node("weir.link.sync.interval.ms=600000") as target:
        add(source, "pay-value", "items")
        weir(source.at, "topic", "create", "pay", "-p", "1")
        retry(other.at, "schema", "list", "--registry", other.registry_url)  # a failed step waits for the next interval
        retry(target.at, "link", "create", "dr", "--source", source.at, "--source-registry", other.registry_url)
        says(target, "schemas 0, checked", "link", "status", "dr")
        add(other, "pay-value", "cents")
        weir(source.at, "produce", "pay", "--value-schema", "1", "--registry", other.registry_url, '{"cents":7}')
        assert until(lambda: retry(target.at, "consume", "pay", "-e", "--decode"), "the record") == '{"cents":7}\n'


class SlowRegistry(http.server.BaseHTTPRequestHandler):
    """It is far away, lists nothing, and names no subject with an id, like older registries. Id N is version N of pay-value."""

    def do_GET(self):
        time.sleep(0.03)
        parts = self.path.split("?")[0].split("/")
        number = next((int(part) for part in parts if part.isdigit()), 0)
        use, schema = {"subject": "pay-value", "version": number}, {"schema": json.dumps({"type": "int", "n": number})}
        reply = {**use, **schema, "id": number} if parts[1] == "subjects" else [use] if parts[-1] == "versions" else schema
        self.send_response(200 if number else 403)
        self.end_headers()
        self.wfile.write(json.dumps(reply).encode())

    def log_message(self, *_):
        pass


def many_schemas_of_a_slow_registry_are_copied_without_pauses():
    ids = range(20, 90)
    with Node() as source, Node(FAST) as target, http.server.ThreadingHTTPServer(("127.0.0.1", 0), SlowRegistry) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        weir(source.at, "topic", "create", "pay", "-p", "1")
        weir(source.at, "produce", "pay", stdin=b"".join(number.to_bytes(5, "big") + b"\2\n" for number in ids))
        with Client(target.at) as client:
            accept(client.ask(api("create_link"), 0, {"name": "dr", "link_id": str(uuid.uuid4()), "bootstrap_servers": source.at,
                                                      "registry_url": f"http://127.0.0.1:{server.server_port}"}), "create")
        until(lambda: retry(target.at, "consume", "pay", "-e", "--decode") == "1\n" * len(ids), "the records")
        server.shutdown()


def the_ids_of_a_second_source_are_compared_but_not_copied():
    with with_registry(Node()) as first, Node() as second, Node(FAST) as target:
        fill(first, "pay-value")
        retry(target.at, "link", "create", "a", "--source", first.at)
        says(target, "cents", "consume", "pay", "-e", "--decode")
        add(second, "stock-value", "items")
        fill(second, "fees-value", "fees")
        weir(second.at, "topic", "create", "stock", "-p", "1")
        weir(second.at, "produce", "stock", "--value-schema", "1", '{"items":1}')
        weir(target.at, "link", "create", "b", "--source", second.at)
        says(target, "id 1, which means another schema here", "link", "status", "b")
        says(target, "links to several sources", "link", "status", "b")
        until(lambda: retry(target.at, "consume", "fees", "-e"), "the record whose id is free")
        add(first, "tax-value", "rate")
        weir(target.at, "link", "alter", "a", "--source-registry", first.registry_url)
        says(target, "weir link alter b --skip schemas", "link", "status", "a")
        weir(target.at, "link", "alter", "b", "--skip", "schemas")
        says(target, "tax-value", "schema", "list")


def a_schema_that_the_link_may_not_read_is_reported_and_copied_later():
    denial = ("User:*", "--operation", "All", "--topic", "shop.Payment", "--deny")
    with Node(AUTHORIZER, "allow.everyone.if.no.acl.found=true") as source, Node(FAST) as target:
        fill(source, "shop.Payment")
        weir(source.at, "acl", "add", *denial)
        retry(target.at, "link", "create", "dr", "--source", source.at, "--skip", "acls,checkpoint")  # a checkpoint has all schemas
        until(lambda: retry(target.at, "consume", "pay", "-e"), "the record")
        for command in ("cluster", "health"), ("link", "status", "dr"), ("link", "failover", "dr", "--dry-run"):
            says(target, "schema 1 for pay-value, which is missing", *command)
        weir(target.at, "link", "promote", "dr", "--dry-run", expect=CHECK)
        source.kill9()
        target.kill9()
        target.start()
        says(target, "Schemas of this topic are missing", "link", "failover", "dr", "--dry-run")
        source.start()
        retry(source.at, "acl", "delete", *denial, "--yes")
        says(target, '{"cents":7}', "consume", "pay", "-e", "--decode")
        retry(target.at, "link", "promote", "dr", "--dry-run")


def appending_refuses_a_schema_that_is_missing_or_differs():
    with Node() as old, Node(FAST) as live, Node() as other, tempfile.TemporaryDirectory() as folder:
        weir(old.at, "topic", "create", "pay", "-p", "1")
        retry(live.at, "link", "create", "dr", "--source", old.at)
        weir(live.at, "link", "status", "dr", "--wait", "60s")
        weir(live.at, "link", "failover", "dr", "--yes")
        weir(old.at, "produce", "pay", "--value-schema", str(add(old, "pay-value", "cents")), '{"cents":7}')
        weir(old.at, "produce", "pay", stdin=b"\0\0\0\1\1binary\n")
        retry(old.at, "link", "reverse", "dr", "--source", live.at, "--save-to", folder, "--yes")
        [saved] = pathlib.Path(folder).glob("pay/*.jsonl")
        append = ("link", "append", "pay", str(saved))
        add(other, "pay-value", "items")
        weir(other.at, "topic", "create", "pay", "-p", "1")
        assert "means another schema" in weir(other.at, *append, expect=REFUSED)[1]
        assert "weir schema import" in weir(live.at, *append, expect=REFUSED)[1]
        weir(live.at, "schema", "import", "-", stdin=weir(old.at, "schema", "export", "-")[0])
        assert weir(live.at, *append)[1] == ""
        assert weir(live.at, "consume", "pay", "-e", "-n", "1", "--decode")[0] == '{"cents":7}\n'
        pathlib.Path(f"{saved}.schemas").unlink()
        assert "cannot be compared" in weir(live.at, *append, expect=REFUSED)[1]
        weir(live.at, *append, "--accept-schema-conflicts")
        weir(live.at, "topic", "alter", "pay", "-c", "cleanup.policy=compact")
        assert "newer values" in weir(live.at, *append, expect=REFUSED)[1]
        weir(live.at, *append, "--accept-schema-conflicts", "--force")
        assert "not committed" in weir(live.at, *append[:-1], str(saved.rename(saved.with_suffix(".unfinished"))), expect=REFUSED)[1]


def appending_refuses_an_id_whose_schema_the_old_primary_may_have_lost():
    with Node() as old, Node(FAST) as live, tempfile.TemporaryDirectory() as folder:
        weir(old.at, "topic", "create", "pay", "-p", "1")
        retry(old.at, "schema", "config", "weir-reserved-ids/lost", "--compatibility", "none")
        retry(live.at, "link", "create", "dr", "--source", old.at)
        weir(live.at, "link", "status", "dr", "--wait", "60s")
        weir(live.at, "link", "failover", "dr", "--yes")
        weir(old.at, "produce", "pay", stdin=b"\0\0\0\0\1\2\n")
        retry(old.at, "link", "reverse", "dr", "--source", live.at, "--save-to", folder, "--yes")
        [saved] = pathlib.Path(folder).glob("pay/*.jsonl")
        assert "is missing here" in weir(live.at, "link", "append", "pay", str(saved), expect=REFUSED)[1]


def a_new_schema_among_binary_data_arrives_with_its_record():
    with Node() as source, Node("weir.link.sync.interval.ms=600000") as target:
        def mirror(*ids):
            weir(source.at, "produce", "pay", stdin=b"".join(number.to_bytes(5, "big") + b"\2\n" for number in ids))
            count = weir(source.at, "consume", "pay", "-e", "-o", "jsonl")[0].count("\n")
            until(lambda: attempt(target.at, "consume", "pay", "-e", "-o", "jsonl").stdout.count("\n") == count, "the records")

        weir(source.at, "topic", "create", "pay", "-p", "1")
        retry(target.at, "link", "create", "dr", "--source", source.at)
        mirror(1, *range(800, 830))
        # Id 5000 is in a new block, and the source did not know the other two when the link asked.
        for version, number in enumerate((5000, 1, 800), 1):
            line = json.dumps({"subject": "pay-value", "version": version, "id": number, "schema": json.dumps({"type": "int", "n": number})})
            weir(source.at, "schema", "import", "-", stdin=f'{{"weirSchemaExport":1}}\n{line}\n{{"end":true}}\n')
            mirror(number)
            weir(target.at, "schema", "get", "--id", str(number))


if __name__ == "__main__":
    tests = Tests()
    tests.test(an_id_that_means_another_schema_holds_its_records)
    tests.test(a_local_id_that_the_named_registry_lacks_holds_its_records)
    tests.test(an_unconfirmed_id_of_the_topics_own_subject_waits_for_the_user)
    tests.test(the_named_registry_is_read_and_not_the_built_in_one)
    tests.test(a_schema_that_the_link_may_not_read_is_reported_and_copied_later)
    tests.test(many_schemas_of_a_slow_registry_are_copied_without_pauses)
    tests.test(the_ids_of_a_second_source_are_compared_but_not_copied)
    tests.test(appending_refuses_a_schema_that_is_missing_or_differs)
    tests.test(a_new_schema_among_binary_data_arrives_with_its_record)
    tests.test(appending_refuses_an_id_whose_schema_the_old_primary_may_have_lost)
    tests.end()
