#!/usr/bin/env python3
"""Three nodes; one is stopped, bytes of its disk change, and it starts again: it has the right ones from the others, and
serves them itself."""
import glob
import os
import re
import shutil
import signal
import subprocess
import time

from cli import retry
from cluster import NODES, PATIENCE_S, Cluster, create, wait_for_replicas
from node import Tests, missing, until
from replicas import has_on_disk, turn_bit, verifies

BATCHES = 12


def fill(cluster, member, topic, halfway=lambda: None):
    """Batches of one value each, in partition 0. An acknowledgement needs only two nodes, so this waits for the member too."""
    create(cluster, topic)
    wait_for_replicas(cluster, topic, NODES)
    values = [f"{topic}-{i}-{'x' * 500}" for i in range(BATCHES)]
    for i, value in enumerate(values):
        if i == BATCHES // 2:
            until(lambda i=i: has_on_disk(member, values[i - 1]), f"node {member.number} has the first half")
            halfway()
        retry(cluster.at, "produce", topic, value, "-p", "0")
    until(lambda: has_on_disk(member, values[-1]), f"node {member.number} has the last value")
    return values


def folder_of(cluster, member, topic):
    [folder] = glob.glob(f"{cluster.folder}/{member.number}/topics/{topic}/*-0")
    return folder


def read_from(cluster, member, topic):
    """The values of partition 0, all of them given by this node in the end."""
    for _ in range(PATIENCE_S):
        read = subprocess.run(["kcat", "-C", "-b", cluster.at, "-t", topic, "-p", "0", "-o", "beginning", "-c", str(BATCHES),
                               "-X", f"client.rack=rack{member.number}", "-X", "debug=fetch"],
                              capture_output=True, text=True, check=True, timeout=PATIENCE_S)
        asked = re.findall(rf"/(\d+): Fetch topic {topic} \[0\]", read.stderr)
        if set(asked[1:]) <= {str(member.number)}:
            return read.stdout.split()
        time.sleep(0.5)
    raise AssertionError(f"rack{member.number}: asked {asked}")


def check_mended(cluster, member, topic, values):
    wait_for_replicas(cluster, topic, NODES)
    assert read_from(cluster, member, topic) == values
    folder = folder_of(cluster, member, topic)
    for _ in range(PATIENCE_S * 5):
        if verifies(folder):
            return
        time.sleep(0.2)
    raise AssertionError(f"{folder} is still damaged")


def damaged_records_come_back(cluster, where):
    member, topic = cluster.members[0], f"stopped-{where}"
    values = fill(cluster, member, topic)
    assert member.end(signal.SIGTERM) == 0
    folder = folder_of(cluster, member, topic)
    last = max(glob.glob(f"{folder}/*.log"))
    assert turn_bit(last, values[BATCHES // 2 if where == "middle" else -1])
    assert not verifies(folder)
    member.start()
    check_mended(cluster, member, topic, values)


def an_end_comes_back_that_nothing_else_knows(cluster):
    """The first start writes a checkpoint. The second one makes the rest of the log from the journals, and removes them."""
    member, topic = cluster.members[1], "killed"

    def restart():
        member.end(signal.SIGKILL)
        member.start()

    values = fill(cluster, member, topic, restart)
    restart()
    member.end(signal.SIGKILL)
    assert turn_bit(max(glob.glob(f"{folder_of(cluster, member, topic)}/*.log")), values[-1])
    member.start()
    check_mended(cluster, member, topic, values)


def records_of_a_damaged_journal_come_back(cluster, where):
    member, topic = cluster.members[2], f"journal-{where}"
    values = fill(cluster, member, topic)
    member.end(signal.SIGKILL)
    journals = glob.glob(f"{cluster.folder}/{member.number}/journal/*.journal")
    assert sum(turn_bit(path, values[BATCHES // 2 if where == "middle" else -1]) for path in journals) > 0
    member.start()
    check_mended(cluster, member, topic, values)


def a_removed_folder_comes_back(cluster, how):
    member, topic = cluster.members[1], f"removed-{how.name}"

    def restart():
        member.end(how)
        member.start()

    values = fill(cluster, member, topic, restart)
    member.end(how)
    folder = folder_of(cluster, member, topic)
    shutil.rmtree(folder)
    member.start()
    for _ in range(PATIENCE_S * 5):
        if not os.path.exists(f"{cluster.folder}/{member.number}/replicas/{os.path.basename(folder)}"):
            break
        time.sleep(0.2)
    wait_for_replicas(cluster, topic, NODES)
    assert read_from(cluster, member, topic) == values
    restart()
    assert folder_of(cluster, member, topic) != folder, "the replica goes on under its old name"


def main():
    tests = Tests()
    if missing("kcat"):
        tests.skip("damage to a node's disk", "kcat is not installed")
        tests.end()
    with Cluster() as cluster:
        tests.test(damaged_records_come_back, cluster, "middle")
        tests.test(damaged_records_come_back, cluster, "end")
        tests.test(an_end_comes_back_that_nothing_else_knows, cluster)
        tests.test(records_of_a_damaged_journal_come_back, cluster, "middle")
        tests.test(records_of_a_damaged_journal_come_back, cluster, "end")
        tests.test(a_removed_folder_comes_back, cluster, signal.SIGTERM)
        tests.test(a_removed_folder_comes_back, cluster, signal.SIGKILL)
    tests.end()


if __name__ == "__main__":
    main()
