#!/usr/bin/env python3
"""`weir produce` and `weir consume` with schemas."""
import base64
import json
import os
import pty
import subprocess

from cli import CHECK, NOT_FOUND, PARTLY, REFUSED, USAGE, command, rows, weir
from node import WAIT_S, Node, Tests
from registry import Registry, with_registry

BIG = 2**63 - 1
MONEY = {"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "long"}]}
ORDER = {"type": "record", "name": "Order", "fields": [{"name": "total", "type": "Money"}]}
SHOP = 'syntax = "proto3"; package shop; message Order { string id = 1; } message Refund { int32 cents = 1; }'


def order(cents):
    return f'{{"total":{{"cents":{cents}}}}}'


def consume(node, topic, *options, **how):
    return weir(node.at, "consume", topic, "-e", *options, **how)


def on_terminal(node, *arguments):
    ours, theirs = pty.openpty()
    with open(ours, "rb", buffering=0) as screen, open(theirs, "wb", buffering=0) as terminal:
        subprocess.run(command(node.at, *arguments), stdout=terminal, timeout=WAIT_S, check=True)
        terminal.write(b"the end")
        shown = b""
        while not shown.endswith(b"the end"):
            shown += os.read(screen.fileno(), 4096)
    return shown


def json_is_encoded_and_decoded(node, registry):
    registry.register("money", MONEY)
    value_id = registry.register("orders-value", ORDER, references=[{"name": "Money", "subject": "money", "version": 1}])
    registry.register("orders-key", '"string"')
    for key, cents in ("ann", 1), ("bob", BIG):
        weir(node.at, "produce", "orders", "--key-schema", "orders-key:1", "-k", key, "--value-schema", "orders-value", order(cents))
    assert consume(node, "orders", "-n", "1", "-o", "%v{hex}")[0] == f"00{value_id:08x}02"
    assert consume(node, "orders", "--decode", "-o", "%k %v\\n")[0] == f'"ann" {order(1)}\n"bob" {order(BIG)}\n'
    assert consume(node, "orders", "--decode", "-k", "bob")[0] == consume(node, "orders", "--decode=value", "--grep", '"cents":9')[0] == order(BIG) + "\n"
    assert consume(node, "orders", "--decode", "-n", "1", "--registry", node.registry_url)[0] == order(1) + "\n"
    assert "total" not in consume(node, "orders")[0]
    assert order(BIG).encode() in on_terminal(node, "consume", "orders", "-e")
    assert b"total" not in on_terminal(node, "consume", "orders", "-e", "--raw") + on_terminal(node, "consume", "orders", "-e", "-o", "jsonl")


def decoded_lines_can_be_produced_again(node, registry):
    shop_id = registry.register(":.staging:shop", SHOP, "PROTOBUF")
    weir(node.at, "produce", "refunds", "--value-schema", f":.staging:{shop_id}", "--value-message", "Refund", '{"cents":5}')
    for topic, options in ("orders", ()), ("refunds", ("--schema-context", "staging")):
        lines = consume(node, topic, "--decode", "-o", "jsonl", *options)[0]
        weir(node.at, "produce", f"{topic}-copy", "--input", "jsonl", stdin=lines)
        assert consume(node, f"{topic}-copy", "-o", "%k{hex} %v{hex}\\n") == consume(node, topic, "-o", "%k{hex} %v{hex}\\n")
    assert json.loads(lines)["value_schema"] == {"id": shop_id, "context": ".staging", "format": "PROTOBUF", "message": "shop.Refund"}


def undecodable_records_are_shown_and_counted(node, _):
    lines = [{"value_base64": base64.b64encode(bytes([0, 0, 1, 0, n, 0xff])).decode()} for n in range(100)] + [{"value": "text"}]
    weir(node.at, "produce", "noise", "--input", "jsonl", stdin="\n".join(map(json.dumps, lines)))
    out, errors = consume(node, "noise", "--decode", "-o", "json", expect=PARTLY)
    assert errors.count("shown as it is") == 1 and "100 records could not be decoded" in errors, errors
    shown = json.loads(out)
    assert all(record.pop("value_error") for record in shown[:-1]) and shown == rows(node.at, "consume", "noise", "-e")


def errors_name_the_record_and_the_field(node, _):
    lines = "\n".join([order(1), "", order('"many"'), order(2)])
    out, errors = weir(node.at, "produce", "orders", "--value-schema", "orders-value", stdin=lines, expect=PARTLY)
    assert "record 3: cannot encode the value" in errors and "cents" in errors and len(rows(node.at, "consume", "orders", "-e")) == 3, (out, errors)
    weir(node.at, "produce", "orders", "--value-schema", "absent", "{}", expect=NOT_FOUND)
    for options in ("--value-schema", "orders-value:0"), ("--value-message", "M"), ("--value-schema", "orders-value", "--value-message", "M"):
        weir(node.at, "produce", "orders", *options, order(1), expect=USAGE)
    for options in ("--decode=all",), ("--decode", "--raw"):
        consume(node, "orders", *options, expect=USAGE)


def a_record_that_the_broker_refuses_is_named(node, _):
    weir(node.at, "topic", "create", "compacted", "-c", "cleanup.policy=compact")
    _, errors = weir(node.at, "produce", "compacted", "--input", "jsonl", '{"key":"a"}', '{"value":"no key"}', '{"key":"b"}', expect=REFUSED)
    assert "record 2: compacted[0]: INVALID_RECORD" in errors and "none of the 3 records" in errors, errors


def nested_messages_are_found_however_the_client_counts(node, registry):
    text = """syntax = "proto3"; message Order { map<string, string> labels = 1;
        message Paid { string id = 1; } message Refunded { string id = 1; } message Shipped { int64 parcel = 1; } }"""
    weir(node.at, "topic", "create", "nested", "-p", "1", "-c", "weir.schema.validation=data",
         "-c", "confluent.value.subject.name.strategy=RecordNameStrategy")
    for name, data in ("Paid", "0400020a0161"), ("Refunded", "0400040a0161"):
        value = registry.register(f"Order.{name}", text, "PROTOBUF").to_bytes(5, "big") + bytes.fromhex(data)
        weir(node.at, "produce", "nested", "--input", "jsonl", json.dumps({"value_base64": base64.b64encode(value).decode()}))
    out, errors = consume(node, "nested", "--decode", "-o", "jsonl")
    assert [json.loads(line)["value_schema"].get("or_message") for line in out.splitlines()] == ["Order.Paid", None]
    assert "may be Order.Paid" in errors, errors
    weir(node.at, "produce", "nested", "--input", "jsonl", stdin=out)


def a_schema_is_refused_if_its_topic_could_not_check_it(node, registry):
    weir(node.at, "topic", "create", "places", "-c", "weir.schema.validation=data", "-c", "confluent.key.schema.validation=true")
    registry.ok("PUT", "/config/places-key", {"alias": "place"})
    text = json.dumps({"title": "Link", "type": "string", "format": "iri"})
    for verb, status in ("check", CHECK), ("add", REFUSED):
        for subject in "places-value", "place", "Link":
            errors = weir(node.at, "schema", verb, subject, "-", "--type", "json", stdin=text, expect=status)[1]
            assert "would reject every record" in errors and "iri" in errors, errors
    registry.register("unchecked-value", text, "JSON")
    registry.ok("POST", "/subjects/places-value/versions?force=true", {"schemaType": "JSON", "schema": text})


def main():
    tests = Tests()
    with with_registry(Node()) as node:
        for test in (json_is_encoded_and_decoded, decoded_lines_can_be_produced_again, undecodable_records_are_shown_and_counted,
                     errors_name_the_record_and_the_field, a_record_that_the_broker_refuses_is_named,
                     nested_messages_are_found_however_the_client_counts, a_schema_is_refused_if_its_topic_could_not_check_it):
            tests.test(test, node, Registry(node.registry))
    tests.end()


if __name__ == "__main__":
    main()
