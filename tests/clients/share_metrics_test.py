#!/usr/bin/env python3
"""What the metrics page says of share groups, and that their fetches count against the fetch quota."""
from ask import Client
from batch import batch, record
from cli import weir
from metrics import numbers, promtool_finds_nothing_wrong
from node import Node, Tests, free_port, missing, until
from share_client import ACCEPT, Member, ack, acquired, heartbeat, queue


def share_numbers(node, name, label=""):
    labels = f'consumergroup="work",topic="work",{label}{"," if label else ""}partition="0"'
    return numbers(node).get((f"weir_share_{name}", labels))


def depth_and_outcomes_follow_the_consumer(node, admin):
    topic_id = queue(admin, "work", records=5)
    until(lambda: heartbeat(admin, "work", "work"), "an assignment")
    with Member(node.at, "work", topic_id) as member:
        assert len(member.acquire({0: []}, max_records=2)) == 2
        assert [share_numbers(node, "depth", f'state="{state}"') for state in ("ready", "locked", "waiting")] == [3, 2, 0]
        member.acknowledge({0: [ack(0, 0, ACCEPT)]})
        assert [share_numbers(node, "outcomes_total", f'outcome="{outcome}"') for outcome in ("delivered", "accepted")] == [2, 1]
        assert share_numbers(node, "dead_letter_failures_total") == 0
        until(lambda: share_numbers(node, "oldest_age_seconds") > 0, "the age of the oldest record")
        if not missing("promtool"):
            promtool_finds_nothing_wrong(node)
    admin.delete("work")
    until(lambda: share_numbers(node, "oldest_age_seconds") is None, "the series to go with the topic")


def a_share_fetch_is_limited_and_throttled(node, admin):
    topic_id = queue(admin, "large", records=0)
    for _ in range(3):
        admin.produce("large", 0, batch(records=record(value=bytes(20_000))))
    until(lambda: heartbeat(admin, "large", "large"), "an assignment")
    weir(node.at, "quota", "set", "consumer_byte_rate=1000", "--user-defaults")
    with Member(node.at, "large", topic_id) as member:
        answer = member.share_fetch({0: []}, max_wait_ms=15000, min_bytes=1)
    assert len(acquired(answer)) == 1 and 10_000 < answer["throttle_time_ms"] < 11_000, answer["throttle_time_ms"]
    assert numbers(node)["weir_quota_fetch_throttles_total", ""] == 1


def main():
    tests = Tests()
    port = free_port()
    with Node(f"weir.metrics.listener=127.0.0.1:{port}", "weir.cores=2", "offsets.topic.num.partitions=1") as node, Client(node.at) as admin:
        node.metrics_port = port
        for test in (depth_and_outcomes_follow_the_consumer, a_share_fetch_is_limited_and_throttled):
            tests.test(test, node, admin)
    tests.end()


main()
