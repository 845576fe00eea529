#!/usr/bin/env python3
"""A broker stays below the memory that it is given, whatever its clients do: many that produce as fast as they can, and
as many that read everything again and again. With less than it needs it does not start, and partitions and groups
that it could not hold are refused; it says what to set."""
import os
import pathlib
import sys
import threading
import time

from ask import Client, Refused, patiently
from node import RELEASE, WEIR, Node, Tests, run

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "oracle"))
from batch import batch, record

MIB = 1 << 20
LEAST_MIB = 48
PARTITIONS, WRITERS, READERS = 8, 40, 20
LOAD_S = 6


def status_of(process, key):
    with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(key + ":"))


def write(node, partition, data, end):
    with Client(node.at) as client:
        while time.monotonic() < end:
            client.produce("t", partition, data)


def read(node, partition, end):
    with Client(node.at) as client:
        offset = 0
        while time.monotonic() < end:
            got = client.call("fetch", 12, max_wait_ms=100, min_bytes=1, max_bytes=50 * MIB, topics=[{
                "topic": "t", "partitions": [{"partition": p, "fetch_offset": offset, "partition_max_bytes": 10 * MIB}
                                             for p in range(partition % 2, PARTITIONS, 2)]}])
            offset = offset + 1 if any(p["records"] for t in got["responses"] for p in t["partitions"]) else 0


def guarded(function, failures, *arguments):
    try:
        function(*arguments)
    except (ConnectionError, Refused) as error:
        failures.append(error)


def hold(client, partitions):
    """A topic that is there and does nothing; each partition has a record."""
    if partitions:
        client.create("held", partitions)
        data = batch(records=record(value=b"x"))
        answer = client.call("produce", 9, transactional_id=None, acks=-1, timeout_ms=30000, topic_data=[{
            "name": "held", "partition_data": [{"index": p, "records": data} for p in range(partitions)]}])
        assert all(p["error_code"] == "NONE" for p in answer["responses"][0]["partition_responses"])


def load_stays_below(mib, cores, batch_bytes, held):
    with Node(f"weir.memory.limit.bytes={mib * MIB}", f"weir.cores={cores}", program=RELEASE) as node:
        with Client(node.at) as client:
            client.create("t", PARTITIONS)
            hold(client, held)
        data = batch(records=record(value=os.urandom(batch_bytes)))
        end, failures = time.monotonic() + LOAD_S, []
        threads = [threading.Thread(target=guarded, args=(write, failures, node, i % PARTITIONS, data, end))
                   for i in range(WRITERS)]
        threads += [threading.Thread(target=guarded, args=(read, failures, node, i, end)) for i in range(READERS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        most = status_of(node.process, "VmHWM")
        print(f"        at most {most >> 10} MiB of {mib}")
        assert not failures, failures[0]
        assert most <= mib << 10, f"{most} KB"


def too_little_is_refused():
    said = run("sh", "-c", 'exec "$0" broker --set weir.memory.limit.bytes=20000000 --data "$1" 2>&1', WEIR,
               "/nonexistent/weir", expect=2).decode()
    assert f"needs at least {LEAST_MIB} MiB" in said and "weir.memory.limit.bytes" in said, said


def more_partitions_than_fit_are_refused():
    def create(client, name, partitions):
        return client.call("create_topics", 7, topics=[{
            "name": name, "num_partitions": partitions, "replication_factor": 1, "configs": []}])["topics"][0]

    with Node(f"weir.memory.limit.bytes={LEAST_MIB * MIB}", "weir.cores=1") as node, Client(node.at) as client:
        assert create(client, "some", 700)["error_code"] == "NONE"
        refused = create(client, "many", 500)
        assert refused["error_code"] == "POLICY_VIOLATION", refused
        assert "there are 700, and 500 more" in refused["error_message"], refused
        assert "weir.memory.limit.bytes" in refused["error_message"], refused
        grown = client.call("create_partitions", 3, topics=[{"name": "some", "count": 1200, "assignments": None}],
                            timeout_ms=10000, validate_only=False)["results"][0]
        assert grown["error_code"] == "POLICY_VIOLATION", grown
        client.delete("some")
        assert create(client, "many", 500)["error_code"] == "NONE"


def more_groups_than_fit_are_refused():
    with Node(f"weir.memory.limit.bytes={LEAST_MIB * MIB}", "weir.cores=1") as node, Client(node.at) as client:
        client.create("t", 500)
        patiently(client.coordinator, "group 0")
        offsets, note, made = dict.fromkeys(range(500), 1), "x" * 4096, 0
        try:
            while made < LEAST_MIB // 2:
                patiently(client.commit, f"group {made}", "t", offsets, "", -1, note)  # 2 MiB
                made += 1
        except Refused as error:
            assert error.name == "GROUP_MAX_SIZE_REACHED", error
        assert 1 <= made < LEAST_MIB // 2, f"{made} groups"
        client.commit("group 0", "t", {0: 2})  # those that are there go on
        assert client.committed("group 0")["t", 0][0] == 2


def main():
    tests = Tests()
    tests.test(too_little_is_refused)
    tests.test(more_partitions_than_fit_are_refused)
    tests.test(more_groups_than_fit_are_refused)
    for mib, cores, batch_bytes, held in (LEAST_MIB, 1, 15000, 0), (LEAST_MIB, 1, 900000, 700), (128, 2, 90000, 7000):
        tests.test(load_stays_below, mib, cores, batch_bytes, held)
    tests.end()


main()
