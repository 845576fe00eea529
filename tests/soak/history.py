"""The history of one workload: a file with a line of JSON for each event, in the order in which they happened.

Clients append their events, and the driver appends a `stored` event for each committed record that a topic has at the end.
"""
import collections
import json
import operator
import time


def note(path, *events):
    with open(path, "ab", buffering=0) as file:
        file.writelines(json.dumps({"ms": time.time_ns() // 1000000, **event}).encode() + b"\n" for event in events)


def stored_event(record):
    """From a record as `weir consume -o jsonl` prints it. `repeats` is as in Client.java."""
    headers = {header["key"]: header.get("value") for header in record["headers"]}
    unit, value = f"{headers.get('id', '')} ", record.get("value", "?")
    repeats = 0 if value is None else len(value) // len(unit) if value == unit * (len(value) // len(unit)) else -1
    return {"event": "stored", **{name: record.get(name) for name in ("topic", "partition", "offset", "timestamp", "key")},
            "id": headers.get("id", ""), "repeats": repeats,
            **{name.removeprefix("__dlq.errors."): text for name, text in headers.items()
               if name in ("__dlq.errors.message", "__dlq.errors.delivery.count")}}


def place_of(event):
    return event["partition"], event["offset"]


class History:
    """Each event gets `at`, its number in the history."""

    def __init__(self, events):
        self.by_kind = collections.defaultdict(list)
        for at, event in enumerate(events):
            event["at"] = at
            self.by_kind[event["event"]].append(event)
        self.sent = {event["id"]: event for event in self.of("send")}
        self.acked = {event["id"]: event for event in self.of("ack")}
        self.outcomes = {event["transaction"]: event["outcome"] for event in self.of("end")}

    def of(self, *kinds, **fields):
        """The events of these kinds that have these values, in order."""
        events = [event for kind in kinds for event in self.by_kind[kind]]
        for name, value in fields.items():
            events = [event for event in events if event[name] == value]
        return sorted(events, key=operator.itemgetter("at"))


def read_events(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]
