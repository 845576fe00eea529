#!/usr/bin/env python3
"""Three machines in trouble: nodes are killed and paused, cut off from one another, from all, or in one direction, lose and delay
packets, and fill their disks; now and then all of them die at once. Meanwhile librdkafka and Java producers write to topics with
three replicas and with two. When all is well again, all come to their end, and each acknowledged record is at its place, once
and in order.
Before that, single troubles: clients must not stay with, or wait for, a node that cannot serve them.

    trouble_test.py [seconds]        WEIR_SEED=N repeats the choice of troubles
"""
import os
import random
import subprocess
import sys
import time

from ask import Client, Refused, accept, patiently
from batch import batch, record
from cli import retry
from cluster import NODES, wait_for_replicas
from disk.mounted import inside
from lab.machines import ALSO, PROGRAMS, Lab
from node import KAFKA, Tests, until
from replicas import partitions_of
from writer import PARTITIONS, RDKAFKA, JavaWriter, Writer, check_all_is_there

ROUND_S, LAST_S, GAP_S, END_S = 40, 8, 3, 180
COUNT = 12000  # records of each writer in a round
ENDLESS, MORE, LEAVE_S = 1 << 30, 2000, 30  # a writer that goes on has so many more acknowledged in that time
WAIT_S, LARGE_BYTES = 8, 500000
ATTEMPTS_S = 2  # in which a node tries to connect again
# A connection moves to its partition's core after 16 requests, and that core can notice a dead node one heartbeat later.
SETTLING_REQUESTS = 40
WORST = 0.1    # of the troubles: all nodes die


def writers():
    """Kafka's jars must be there already: there is no way out of the networks of the test."""
    java = subprocess.run([KAFKA, "get"], capture_output=True, check=False).returncode == 0
    return {"librdkafka": Writer, **({"java": JavaWriter} if java else {})}


def make_trouble(dice, machines):
    """What to say of it."""
    if dice.random() < WORST:
        for machine in machines:
            machine.kill()
        return "all are killed"
    one, other = dice.sample(machines, 2)
    name, trouble = dice.choice([
        ("is killed", one.kill), ("is paused", one.pause), ("is cut off", one.cut),
        (f"and node {other.number} are cut off from one another", lambda: one.cut(other)),
        (f"hears nothing of node {other.number}", lambda: one.deaf(other)),
        ("loses packets", one.lossy), ("has a slow network", one.slow), ("has a full disk", one.fill_disk)])
    trouble()
    return f"node {one.number} {name}"


def let_go_wrong(dice, machines, seconds, say):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(dice.uniform(0, GAP_S))
        last = dice.uniform(0.1, LAST_S)
        say(f"{make_trouble(dice, machines)} for {last:.1f} s")
        time.sleep(last)
        for machine in machines:
            machine.heal()


def nothing_is_lost(lab, kinds, dice, number):
    began = time.monotonic()

    def say(text):
        print(f"        {time.monotonic() - began:6.1f} s  {text}", flush=True)

    topics = {f"{kind}-{number}": kind for kind in kinds}
    replicas = {**dict.fromkeys(topics, NODES), f"pairs-{number}": 2}
    topics[f"pairs-{number}"] = "librdkafka"
    for topic in topics:
        retry(lab.at, "topic", "create", topic, "-p", str(PARTITIONS), "-r", str(replicas[topic]))
        wait_for_replicas(lab, topic, replicas[topic])
    running = {topic: kinds[kind](lab, topic, COUNT, "linger.ms=5") for topic, kind in topics.items()}
    try:
        for writer in running.values():
            writer.start()
            writer.wait_for(1)
        let_go_wrong(dice, lab.members, ROUND_S, say)
        for topic, writer in running.items():
            acked = writer.wait_for(COUNT, END_S)
            assert acked == COUNT, f"{topic}: {acked} of {COUNT} are acknowledged {END_S} s after the last trouble"
            writer.process.wait(timeout=END_S)
            writer.join(END_S)
            assert writer.last == f"{COUNT} passed, 0 failed", f"{topic}: {writer.last}"
    finally:
        for writer in running.values():
            writer.process.kill()
    for topic, writer in running.items():
        wait_for_replicas(lab, topic, replicas[topic])
        check_all_is_there(lab, topic, writer.acked, COUNT)
        retry(lab.at, "topic", "delete", topic, "--yes")


def create_led_by_the_first(topic, machines):
    with Client(machines[0].at) as client:
        accept(client.call("create_topics", 7, timeout_ms=END_S * 1000, topics=[{
            "name": topic, "num_partitions": -1, "replication_factor": -1,
            "assignments": [{"partition_index": i, "broker_ids": [m.number for m in machines]} for i in range(PARTITIONS)],
        }])["topics"][0], "create")


def a_producer_leaves_a_node_that_is_cut_off(lab, kind, writer_of):
    """It knows no other node at first, and has no reason to talk to one: all its partitions are led there."""
    topic, (leader, *others) = f"left-{kind}", lab.members
    create_led_by_the_first(topic, lab.members)
    writer = writer_of(leader, topic, ENDLESS)
    try:
        writer.start()
        assert writer.wait_for(1), "nothing is acknowledged"
        for other in others:
            leader.cut(other)
        with Client(others[0].at) as client:
            until(lambda: {p["leader_id"] for p in partitions_of(client, topic)} <= {m.number for m in others},
                       "other leaders")
        goal = writer.wait_for(0) + MORE
        assert writer.wait_for(goal, LEAVE_S) >= goal, "the producer stays with the node that is cut off"
    finally:
        writer.process.kill()
        leader.heal()
    wait_for_replicas(lab, topic, NODES)
    retry(lab.at, "topic", "delete", topic, "--yes")


def refusal(request, *arguments):
    """The name of the error, or None."""
    try:
        request(*arguments)
    except Refused as error:
        return error.name
    return None


def fill_until_another_leads(machine, topic):
    def is_replaced():
        refusal(client.produce, topic, 0, batch(records=record(value=bytes(LARGE_BYTES))))
        return partitions_of(client, topic)[0]["leader_id"] not in (-1, machine.number)

    machine.fill_disk()
    with Client(machine.at) as client:
        until(is_replaced, "another leader")


def read_until_empty(client, topic, offset):
    """A former leader can still learn that its last records are committed. Nothing is being produced, so this ends."""
    while (end := client.fetch(topic, 0, offset, WAIT_S * 1000)["high_watermark"]) > offset:
        offset = end


def a_consumer_is_sent_away_from_a_replica_that_gets_no_records(lab, why):
    """Followers serve fetches, so the consumer of a leader that was replaced would notice nothing. What is there it may read."""
    topic, (leader, *others) = f"read-{why}", lab.members
    create_led_by_the_first(topic, lab.members)
    with Client(leader.at) as client:
        patiently(client.produce, topic, 0, batch())
        try:
            if why == "cut":
                for other in others:
                    leader.cut(other)
            else:
                fill_until_another_leads(leader, topic)
            end = patiently(client.fetch, topic, 0, 0)["high_watermark"]
            began = time.monotonic()
            error = refusal(read_until_empty, client, topic, end)
            assert error == "NOT_LEADER_OR_FOLLOWER", error
            assert time.monotonic() - began < WAIT_S, "its fetch has waited to its end"
        finally:
            leader.heal()
    retry(lab.at, "cluster", "health")  # a full broker needs a moment to notice the space
    wait_for_replicas(lab, topic, NODES)
    retry(lab.at, "topic", "delete", topic, "--yes")


def no_batch_waits_for_a_leader_that_is_gone(lab):
    """Batches of old versions are passed on to the leader. With one replica it has no successor, so this lasts."""
    leader, other, _ = lab.members
    create_led_by_the_first("alone", [leader])
    with Client(other.at) as client:
        patiently(client.produce, "alone", 0, batch())
        try:
            leader.cut()
            until(lambda: all(refusal(client.produce, "alone", 0, batch()) == "NOT_LEADER_OR_FOLLOWER" for _ in range(SETTLING_REQUESTS)),
                  "the leader counts as gone")
            end = time.monotonic() + ATTEMPTS_S
            while time.monotonic() < end:
                error = refusal(client.produce, "alone", 0, batch())
                assert error == "NOT_LEADER_OR_FOLLOWER", f"it was passed on: {error}"
        finally:
            leader.heal()
    retry(lab.at, "cluster", "health")  # until it passes: a request whose answer is lost is made twice, and fails the second time
    retry(lab.at, "topic", "delete", "alone", "--yes")


def main():
    seconds = int(sys.argv[1]) if len(sys.argv) > 1 else 20
    tests = Tests()
    seed = int(os.environ.get("WEIR_SEED", str(random.randrange(1 << 31))))
    kinds = writers()
    why_not = "librdkafka is not installed" if not os.path.exists(RDKAFKA) else inside(PROGRAMS, (), ALSO)
    if why_not:
        tests.skip("machines in trouble", why_not)
        tests.end()
    number = 0
    with Lab() as lab:
        for kind, writer_of in kinds.items():
            tests.test(a_producer_leaves_a_node_that_is_cut_off, lab, kind, writer_of)
        for why in ("cut", "full"):
            tests.test(a_consumer_is_sent_away_from_a_replica_that_gets_no_records, lab, why)
        tests.test(no_batch_waits_for_a_leader_that_is_gone, lab)
        end = time.monotonic() + seconds
        while tests.failed == 0 and (number == 0 or time.monotonic() < end):
            print(f"round {number}: WEIR_SEED={seed + number}", flush=True)
            tests.test(nothing_is_lost, lab, kinds, random.Random(seed + number), number)
            number += 1
    tests.end()


if __name__ == "__main__":
    main()
