#!/usr/bin/env python3
"""A short run of `tools/dev soak`, with each fault once. Its history is then falsified in many ways, and the checks must notice each."""
import collections
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "soak"))

import soak
import workloads
from history import History, read_events
from node import Tests

PATIENCE_S = 300  # a busy machine may give the JVM a tenth of a core


def find(events, kind, **fields):
    return [event for event in events if event["event"] == kind and fields.items() <= event.items()]


def drop(events, kind, **fields):
    events[:] = [event for event in events if event["event"] != kind or not fields.items() <= event.items()]


def acknowledged(events, **fields):
    """Stored records that were acknowledged."""
    names = {ack["id"] for ack in find(events, "ack")}
    return [record for record in find(events, "stored", **fields) if record["id"] in names]


def accepted(events, group):
    """The deliveries of the jobs that came only once, and whose accept was confirmed."""
    polls = {(event["client"], event["poll"], event["partition"]) for event in find(events, "confirm", group=group)}
    deliveries = find(events, "deliver", group=group)
    seen = collections.Counter(event["id"] for event in deliveries + find(events, "stored", topic=f"dlq.{group}"))
    return [d for d in deliveries if d["verdict"] == "accept" and seen[d["id"]] == 1 and (d["client"], d["poll"], d["partition"]) in polls]


def deliver_again(events, delivery, **changes):
    events += [{**delivery, "poll": -1, **changes}, {**delivery, "event": "confirm", "poll": -1}]


def change_job(events, group, **changes):
    """Of a job that the group accepted. Returns the delivery."""
    delivery = accepted(events, group)[0]
    find(events, "send", id=delivery["id"])[0].update(changes)
    return delivery


def swap_sends(events):
    first, second = (events.index(find(events, "send", id=record["id"])[0]) for record in acknowledged(events, partition=0)[:2])
    events[first], events[second] = events[second], events[first]


def read_twice(events):
    read = find(events, "read")[0]
    events.insert(events.index(read), read.copy())


def skip_a_record(events):
    first, _, third = find(events, "stored", partition=0)[:3]
    member = {"client": "new", "group": "classic"}
    events += [{**first, **member, "event": kind} for kind in ("assign", "read")] + [{**third, **member, "event": "read"}]


def read_again_after_a_rebalance(events):
    first = find(events, "read", group="consumer", offset=0)[0]
    events += [{**first, "event": "assign"}, first.copy()]


def retry_at_once(events):
    delivery = accepted(events, "timed")[-1]
    delivery["verdict"] = "release"
    deliver_again(events, delivery, count=delivery["count"] + 1, verdict="accept")


def overtake(events):
    deliveries = accepted(events, "ordered")
    keys = [find(events, "stored", topic="keyed", id=delivery["id"])[0]["key"] for delivery in deliveries[:200]]
    deliver_again(events, deliveries[keys.index(max(keys, key=keys.count))])


def deliver_an_urgent_job_last(events):
    jobs = {send["id"] for send in find(events, "send", due=None, priority=None)}
    *_, delivery = (d for d in find(events, "deliver", group="ranked", count=1, poison=False) if d["id"] in jobs)
    deliver_again(events, delivery, id="urgent")
    events.append({**find(events, "send", id=delivery["id"])[0], "id": "urgent", "priority": 9})


def add_dead_letter(events, group, **fields):
    job = find(events, "stored", id=accepted(events, group)[0]["id"])[0]
    events.append({**job, "topic": f"dlq.{group}", "timestamp": 1 << 60, "message": "Offset rejected by client.", **fields})


def revoke_first(events):
    events.insert(1, {"event": "revoked"})


def leak_a_dead_letter(events):
    revoke_first(events)
    events.append({**find(events, "stored")[0], "topic": "dlq.guest.jobs", "message": "The record expired.", "timestamp": 0})


def receive_again(events, queue):
    deleted = find(events, "deleted", queue=queue)[0]
    events += [{**deleted, "event": kind, "poll": "late"} for kind in ("poll", "receive")]


def receive_early(events, queue):
    """A new message comes before its predecessor."""
    first = find(events, "send", queue=queue)[0]
    events += [{**first, "id": "first"}, {**first, "id": "second"},
               *({**first, "event": kind, "id": "second", "poll": "early"} for kind in ("poll", "receive"))]


def receive_late(events, queue):
    """The first message comes again in the end, and no delete of it was confirmed."""
    first = find(events, "receive", queue=queue)[0]
    group = find(events, "send", id=first["id"])[0]["group"]
    drop(events, "deleted", id=first["id"])
    events.append({**first, "event": "send", "id": "next", "group": group})
    for name in "next", first["id"]:
        events += [{**first, "event": kind, "id": name, "poll": f"late {name}"} for kind in ("poll", "receive")]


# (workload, part of the violation that must be reported, what is done to the events)
FALSIFICATIONS = (
    ("log", "acknowledged record is lost", lambda e: e.remove(acknowledged(e)[0])),
    ("log", "stored twice", lambda e: e.append({**acknowledged(e)[0], "offset": 1 << 40})),
    ("log", "not at its acknowledged offset", lambda e: acknowledged(e)[0].update(offset=1 << 40)),
    ("log", "never sent like that", lambda e: acknowledged(e)[0].update(repeats=-1)),
    ("log", "reordered", swap_sends),
    ("log", "never read", lambda e: drop(e, "read", group="classic", offset=0)),
    ("log", "went backwards", read_twice),
    ("log", "skipped records", skip_a_record),
    ("log", "confirmed commit is lost", read_again_after_a_rebalance),
    ("log", "no fault explains", lambda e: e.append({"event": "error", "client": "events", "type": "OutOfOrderSequenceException"})),
    ("log", "nothing was tested", lambda e: drop(e, "stored")),
    ("transactions", "visible in part", lambda e: e.remove(find(e, "stored")[0])),
    ("transactions", "aborted transaction is visible", lambda e: [end.update(outcome="aborted") for end in find(e, "end")]),
    ("transactions", "log does not have", lambda e: drop(e, "stored", topic="debits")),
    ("compaction", "latest record of a key is lost", lambda e: drop(e, "stored", key=acknowledged(e)[0]["key"])),
    ("queues", "job is lost", lambda e: drop(e, "deliver", group="ordered", id=accepted(e, "ordered")[0]["id"])),
    ("queues", "job is lost", lambda e: drop(e, "deliver", group="europe", id=accepted(e, "europe")[0]["id"])),
    ("queues", "early", lambda e: change_job(e, "timed", due=1 << 60)),
    ("queues", "had expired", lambda e: change_job(e, "timed", expires=1)),
    ("queues", "filtered out", lambda e: change_job(e, "europe", region="us")),
    ("queues", "a duplicate", lambda e: [send.update(job_id="same") for send in find(e, "send", topic="timed")]),
    ("queues", "is aborted", lambda e: drop(e, "stored", topic="booked")),
    ("queues", "after a confirmed accept", lambda e: deliver_again(e, accepted(e, "timed")[0])),
    ("queues", "too often", lambda e: accepted(e, "timed")[0].update(count=5)),
    ("queues", "back-off", retry_at_once),
    ("queues", "out of order", overtake),
    ("queues", "higher priority", deliver_an_urgent_job_last),
    ("queues", "accepted job became a dead letter", lambda e: add_dead_letter(e, "timed")),
    ("queues", "without cause", lambda e: add_dead_letter(e, "ordered", message="The record expired before it was processed.")),
    ("access", "without Read got a record", revoke_first),
    ("access", "as a dead letter", leak_a_dead_letter),
    ("sqs", "message is lost", lambda e: drop(e, "delete", id=find(e, "ack", queue="inbox")[0]["id"])),
    ("sqs", "never sent", lambda e: find(e, "receive")[0].update(id="other")),
    ("sqs", "after a confirmed delete", lambda e: receive_again(e, "tasks")),
    ("sqs", "after a confirmed delete", lambda e: receive_again(e, "journal.fifo")),
    ("sqs", "out of order", lambda e: receive_early(e, "steps.fifo")),
    ("sqs", "out of order", lambda e: receive_late(e, "steps.fifo")),
    ("sqs", "no fault explains", lambda e: e.append({"event": "error", "type": "AccessDenied"})),
    ("sqs", "nothing was tested", lambda e: drop(e, "deleted")),
)


def the_checks_notice_a_falsified_history(folder):
    histories = {name: read_events(soak.history_path(folder, workload)) for name, workload in workloads.ALL.items()}
    for name, violation, falsify in FALSIFICATIONS:
        events = [event.copy() for event in histories[name]]
        falsify(events)
        assert any(violation in kind for kind, _ in workloads.ALL[name]().check(History(events))), f"{name}: '{violation}' went unnoticed"


tests = Tests()
if reason := soak.unavailable():
    tests.skip("a short soak run", reason)
else:
    options = soak.parse(["--seconds", "0", "--size", "1", "--patience", str(PATIENCE_S)])
    kept = soak.run(options, tests)
    if not tests.failed:
        tests.test(the_checks_notice_a_falsified_history, kept)
    soak.clean_up(options, tests, kept)
tests.end()
