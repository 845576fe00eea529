#!/usr/bin/env python3
"""Queue topics with large backlogs: priorities, delays and duplicates, also after kill -9.

    bands_test.py             a few blocks of the index
    bands_test.py 10000000    so many delayed records; also checks memory and lateness, which needs a quiet machine
"""
import glob
import os
import random
import sys
import time

from ask import GROUP, PATIENCE_S, TOPIC, Client, Refused, patiently
from batch import batch, record
from cli import rows, weir
from node import Node, Tests, until
from share_client import ACCEPT, Member, ack, acquired, parts

MEASURES = len(sys.argv) > 1
BACKLOG = int(sys.argv[1]) if MEASURES else 30000
BATCH_RECORDS, DAY_MS = 5000, 24 * 3600 * 1000
MEMORY_KIB_MAX, LATE_MS_MAX = 16 << 10, 50


def now_ms():
    return int(time.time() * 1000)


def jobs(headers):
    """A batch with a record for each {name: value}."""
    records = [record(i, headers=[(k.encode(), str(v).encode()) for k, v in h.items()]) for i, h in enumerate(headers)]
    return batch(len(records), b"".join(records), first_time=now_ms())


def create(client, name, **more):
    """A queue topic, and a group of the same name that starts at its first record."""
    client.alter(GROUP, name, {"share.auto.offset.reset": "earliest"})
    return client.create(name, 1, {"weir.queue": "true", **more})


def send(client, topic, data, times=1):
    for _ in range(times):
        offset = patiently(client.produce, topic, 0, data)["base_offset"]
    return offset


def take(member, wait_ms=PATIENCE_S * 1000):
    """The offsets of one fetch, and when they came. They are accepted."""
    answer = member.share_fetch({0: []}, max_wait_ms=wait_ms)
    came_ms, offsets = time.time() * 1000, [offset for _, offset, _ in acquired(answer)]
    if offsets:
        assert parts(member.acknowledge({0: [ack(o, o, ACCEPT) for o in offsets]}))[0]["error_code"] == "NONE"
    return offsets, came_ms


def next_offsets(member):
    return until(lambda: take(member)[0], "records")


def memory_kib(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon"))


def refusal(function, *arguments, **more):
    try:
        function(*arguments, **more)
    except Refused as error:
        return f"{error.name} {error.message}"
    return ""


def invalid_headers_and_settings_are_refused_by_name(node):
    with Client(node.at) as client:
        assert "weir.queue=true cannot" in (said := refusal(create, client, "compacted", **{"cleanup.policy": "compact"})), said
        create(client, "strict", **{"weir.queue.delay.max.ms": "1000"})
        assert "weir.queue=true cannot" in (said := refusal(client.alter, TOPIC, "strict", {"cleanup.policy": "compact,delete"})), said
        assert "INVALID_RECORD The header weir-priority" in (said := refusal(send, client, "strict", jobs([{}, {"weir-priority": 10}]))), said
        assert "weir.queue.delay.max.ms" in (said := refusal(send, client, "strict", jobs([{"weir-delay-ms": 60000}]))), said
        assert client.end_of("strict", 0) == 0


def the_state_topic_keeps_its_number_of_partitions(node):
    with Client(node.at) as client, Member(node.at, "first", create(client, "first")) as member:
        send(client, "first", jobs([{}]))
        assert next_offsets(member) == [0]
        assert "INVALID_PARTITIONS" in (said := refusal(client.grow, "__share_group_state", 51)), said


def a_high_priority_overtakes_the_backlog(node):
    with Client(node.at) as client, Member(node.at, "urgent", create(client, "urgent")) as member:
        send(client, "urgent", jobs([{}] * BATCH_RECORDS), min(BACKLOG, 1000000) // BATCH_RECORDS)
        assert next_offsets(member)[0] == 0
        offset = send(client, "urgent", jobs([{}, {"weir-priority": 9}, {"weir-priority": 1}]))
        assert take(member)[0][:1] == [offset + 1]


def lateness_ms(client, member):
    """Of records that become due one after another, sorted."""
    first_ms, count = now_ms() + 300, 300 if MEASURES else 20
    dues = random.Random(1).sample(range(first_ms, first_ms + 10 * count, 10), count)
    base = send(client, "later", jobs([{"weir-due": due} for due in dues]))
    late: dict[int, float] = {}
    while len(late) < count:
        offsets, came_ms = take(member)
        assert offsets and not late.keys() & offsets and min(offsets) >= base, offsets
        late.update({offset: came_ms - dues[offset - base] for offset in offsets})
    assert min(late.values()) >= 0, "a record came early"
    return sorted(late.values())


def delayed_records_cost_no_memory_and_hold_nothing_up(node):
    days = random.Random(2)
    waiting = jobs([{"weir-due": now_ms() + days.randrange(DAY_MS, 7 * DAY_MS)} for _ in range(BATCH_RECORDS)])
    with Client(node.at) as client, Member(node.at, "later", create(client, "later")) as member:
        client.create("plain", 1)  # fills the caches of the log
        send(client, "plain", waiting, BACKLOG // BATCH_RECORDS)
        offset = send(client, "later", jobs([{}]))
        assert next_offsets(member) == [offset]
        before_kib = memory_kib(node)
        send(client, "later", waiting, BACKLOG // BATCH_RECORDS)
        offset = send(client, "later", jobs([{}]))
        assert next_offsets(member) == [offset]
        grown_kib, late = memory_kib(node) - before_kib, lateness_ms(client, member)
    node.kill9()
    node.start()
    began = time.monotonic()
    with Client(node.at) as client, Member(node.at, "later", client.topics()["later"][0]) as member:
        offset = send(client, "later", jobs([{}]))
        assert next_offsets(member) == [offset]
        resumed_s, late_again = time.monotonic() - began, lateness_ms(client, member)
    p99 = [times[len(times) * 99 // 100] for times in (late, late_again)]
    print(f"        {BACKLOG} delayed: {grown_kib} KiB more; p99 {p99[0]:.1f} ms late; after kill -9 deliveries resumed in "
          f"{resumed_s:.2f} s with {memory_kib(node)} KiB in all, p99 {p99[1]:.1f} ms late")
    assert not MEASURES or (grown_kib <= MEMORY_KIB_MAX and max(p99) <= LATE_MS_MAX)


def duplicates_are_skipped_after_a_crash_too(node):
    def index_files():
        return glob.glob(f"{node.data}/data/topics/once/*/*.lanes")

    with Client(node.at) as client:
        topic_id = create(client, "once", **{"weir.queue.dedup.ms": "3600000"})
        send(client, "once", jobs([{"weir-id": "a"}] * BATCH_RECORDS), 4)
        until(index_files, "the index on disk")
    node.kill9()
    node.start()
    with Client(node.at) as client, Member(node.at, "once", topic_id) as member:
        offset = send(client, "once", jobs([{"weir-id": "a"}, {"weir-id": "b"}]))
        seen = next_offsets(member)
        assert (seen if len(seen) > 1 else seen + next_offsets(member)) == [0, offset + 1]
        assert sum(1 for _ in client.batches("once", 0)) == 5


def ids_outlive_their_records(node):
    def index_bytes():
        return sum(map(os.path.getsize, glob.glob(f"{node.data}/data/topics/trimmed/*/*.lanes")))

    with Client(node.at) as client:
        topic_id = create(client, "trimmed", **{"weir.queue.dedup.ms": "3600000"})
    with Member(node.at, "trimmed", topic_id) as member:
        for headers, kept in ([{"weir-id": "a"}], 0), ([{}], 0), ([{"weir-id": "b"}, {}], 1):
            before = index_bytes()
            send(member, "trimmed", jobs(headers))
            member.trim("trimmed", 0, next_offsets(member)[-1] + 1 - kept)
            if headers[0]:
                until(lambda size=before: index_bytes() > size, "the ids on disk")
    node.kill9()
    node.start()
    with Member(node.at, "trimmed", topic_id) as member:
        offset = send(member, "trimmed", jobs([{"weir-id": name} for name in "abc"]))
        assert next_offsets(member) == [offset + 2]


def no_synced_end_is_left_for_a_rollback(node):
    ids_outlive_their_records(node)
    assert not glob.glob(f"{node.data}/data/topics/trimmed/*/synced")


def lost_ids_are_reported(node):
    message = "the index files of a queue are damaged or missing"
    ids_outlive_their_records(node)
    assert message not in node.log_of_this_start()
    node.stop()
    os.truncate(min(glob.glob(f"{node.data}/data/topics/trimmed/*/*.lanes")), 1)
    node.start()
    weir(node.at, "produce", "trimmed", "next")
    until(lambda: message in node.log_of_this_start(), "the report")
    assert "topic=trimmed partition=0 from=0 to=3 do=" in node.log_of_this_start()


def only_a_purge_drops_scheduled_jobs(node):
    def scheduled(queue):
        return rows(node.at, "share", "status", queue)[0]["scheduled"]

    for order in "none", "key":
        weir(node.at, "share", "create", order, order, "--order", order)
        weir(node.at, "produce", order, "tomorrow", "-k", "k", "--delay", "1d")
        weir(node.at, "produce", order, "today")
        for position, left in ("1", 1), (f"@{now_ms() + DAY_MS}", 1), ("end", 0):
            weir(node.at, "group", "seek", order, "--to", position, "--yes", folder=node.data)
            until(lambda queue=order, count=left: scheduled(queue) == count, f"{left} scheduled jobs after --to {position}")


def main():
    tests = Tests()
    for test in (invalid_headers_and_settings_are_refused_by_name, the_state_topic_keeps_its_number_of_partitions,
                 a_high_priority_overtakes_the_backlog, delayed_records_cost_no_memory_and_hold_nothing_up,
                 duplicates_are_skipped_after_a_crash_too, ids_outlive_their_records, lost_ids_are_reported,
                 only_a_purge_drops_scheduled_jobs):
        with Node() as node:
            tests.test(test, node)
    with Node("weir.feature.level.max=4") as node:
        tests.test(no_synced_end_is_left_for_a_rollback, node)
    tests.end()


if __name__ == "__main__":
    main()
