#!/usr/bin/env python3
"""The deepest schemas and payloads fit the stacks of a broker's threads: in the registry, in validation and in the console's API."""
import base64
import json

from cli import weir
from http_api import Api, with_console
from node import Node, Tests
from registry import Registry, with_registry

SCHEMA_DEPTH, DATA_DEPTH = 127, 255
DRAFT = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
SELF = {"$ref": "#"}


def nested(wrap, inner, depth):
    for _ in range(depth):
        inner = wrap(inner)
    return inner


def avro_record(inner):
    name = inner["name"] + "r" if isinstance(inner, dict) else "r"
    return {"type": "record", "name": name, "fields": [{"name": "a", "type": inner}]}


def objects(depth, inner=1):
    return json.dumps(nested(lambda value: {"a": value}, inner, depth), separators=(",", ":"))


def arrays(depth):
    return "[" * depth + "1" + "]" * depth


def cases():
    """Yields a format, a schema, a payload, and whether the payload is within the limits."""
    yield "JSON", {"items": SELF}, arrays(DATA_DEPTH), True
    yield "JSON", {**DRAFT, "patternProperties": {"^(a|b)+$": SELF}, "unevaluatedProperties": False}, objects(DATA_DEPTH), True
    yield "JSON", nested(lambda s: {"properties": {"a": s}}, {}, SCHEMA_DEPTH), objects(SCHEMA_DEPTH), True
    # Alternatives and references have the largest frames. These reach the validator's own limit before the end of the payload.
    for keyword in "anyOf", "oneOf":
        yield "JSON", {**DRAFT, **nested(lambda s, k=keyword: {k: [s], "unevaluatedItems": True}, {"items": SELF}, 100)}, arrays(DATA_DEPTH), False
    chain = {str(i): {"$ref": f"#/$defs/{i + 1}"} for i in range(600)}
    yield "JSON", {**DRAFT, "anyOf": [{"$ref": "#/$defs/0"}], "$defs": {**chain, "600": {}}}, arrays(1), False
    yield "AVRO", nested(avro_record, "int", SCHEMA_DEPTH), objects(SCHEMA_DEPTH), True
    yield "AVRO", {"type": "record", "name": "r", "fields": [{"name": "a", "type": {"type": "map", "values": "r"}}]}, objects(DATA_DEPTH, {}), True
    yield "PROTOBUF", 'syntax = "proto3"; message M { M a = 1; ' + "message N { " * (SCHEMA_DEPTH - 1) + "}" * SCHEMA_DEPTH, objects(DATA_DEPTH, {}), True


def deep_values_are_encoded_validated_and_decoded(node, registry, api):
    def write(topic, **record):
        return api.raw("POST", f"/api/v1/topics/{topic}/records", json.dumps({"records": [record]}), {"Content-Type": "application/json"})

    def read(topic):
        status, text = api.raw("GET", f"/api/v1/topics/{topic}/records?decode=true")
        assert status == 200, text
        return json.loads(text)["items"]

    for number, (kind, schema, payload, fits) in enumerate(cases()):
        topic = f"t{number}"
        subject = f"{topic}-value"
        schema_id = registry.register(subject, schema, kind)
        other = schema + " message Other {}" if kind == "PROTOBUF" else json.dumps({**schema, "description": "another version"})
        registry.ok("POST", f"/compatibility/subjects/{subject}/versions/1?normalize=true", {"schemaType": kind, "schema": other})
        weir(node.at, "topic", "create", topic, "-p", "1", "-c", "weir.schema.validation=data")
        status, text = write(topic, value_json=payload, value_schema={"subject": subject})
        if fits:
            assert status == 200 and [item["value_json"] for item in read(topic)] == [payload], (number, status, text)
            continue
        assert status == 400 and b"nests too deeply" in text, (number, status, text)
        encoded = base64.b64encode(b"\0" + schema_id.to_bytes(4, "big") + payload.encode()).decode()
        _, text = write(topic, value_base64=encoded)
        assert b"INVALID_RECORD" in text and not read(topic), (number, text)


def main():
    tests = Tests()
    with with_console(with_registry(Node())) as node:
        tests.test(deep_values_are_encoded_validated_and_decoded, node, Registry(node.registry), Api(node.http))
    tests.end()


if __name__ == "__main__":
    main()
