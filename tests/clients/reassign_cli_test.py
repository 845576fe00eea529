#!/usr/bin/env python3
"""Drains, replication factor, throttled and cancelled reassignments and preferred leader election, on three nodes."""
import os
import re
import signal
import tempfile

from acl_cluster import AUTHORIZER
from cli import (
    DENIED,
    INTERRUPTED,
    NOT_FOUND,
    PARTLY,
    REFUSED,
    USAGE,
    Running,
    attempt,
    command,
    retry,
    rows,
    weir,
)
from cluster import Cluster, PlainMember, create
from health import finding
from node import WAIT_S, Node, Tests, until


def partitions(at, topic):
    return rows(at, "partition", "list", topic)


def throttles(at, topic):
    targets = [("--topic", topic), *(("--broker", str(node)) for node in (1, 2, 3))]
    return sorted(row["value"] for target in targets for row in rows(at, "config", "get", "*throttled*", "--changed", *target))


def wait_for_throttles(at, topic, values):
    """Each broker reports its own settings, and may learn of a change after the command has ended."""
    until(lambda: throttles(at, topic) == values, f"the throttles {values}")


def the_replication_factor_changes_without_naming_nodes(cluster):
    at = cluster.members[0].at
    weir(at, "topic", "create", "factor", "-p", "3", "-r", "1")
    weir(at, "produce", "factor", "a", "b")
    leaders = [p["replicas"] for p in partitions(at, "factor")]
    assert "too few brokers" in weir(at, "topic", "alter", "factor", "-r", "4", expect=REFUSED)[1]
    weir(at, "topic", "alter", "factor", "-r", "3", "--throttle", "10MiB/s")
    assert [sorted(p["replicas"]) for p in partitions(at, "factor")] == [[1, 2, 3]] * 3
    wait_for_throttles(at, "factor", [])
    assert rows(at, "topic", "alter", "factor", "-r", "3") == []
    assert "from 3 to 1" in weir(at, "partition", "move", "factor", "--onto", "1", "--dry-run")[1]
    assert "--yes" in weir(at, "topic", "alter", "factor", "-r", "1", expect=USAGE)[1]
    weir(at, "topic", "alter", "factor", "-r", "1", "--yes")
    assert [p["replicas"] for p in partitions(at, "factor")] == leaders
    assert weir(at, "consume", "factor", "-e")[0] == "a\nb\n"


def a_throttled_move_can_be_cancelled(cluster):
    at = cluster.members[0].at
    weir(at, "topic", "create", "slow", "-p", "1", "-r", "1")
    weir(at, "partition", "move", "slow", "--onto", "1")
    weir(at, "produce", "slow", stdin=("x" * 9999 + "\n") * 800)
    weir(at, "partition", "move", "slow", "--onto", "2", "--throttle", "10s", expect=USAGE)
    with Running(command(at, "partition", "move", "slow", "--onto", "2", "--throttle", "1KiB", "--timeout", "2")) as move:
        until(lambda: rows(at, "partition", "move", "slow", "--cancel", "--dry-run"), "the move to start")
        wait_for_throttles(at, "slow", ["*"] * 2 + ["1024"] * 6)
        assert "being reassigned" in weir(at, "topic", "alter", "slow", "-r", "3", expect=REFUSED)[1]
        assert [(r["to"], r["result"]) for r in rows(at, "partition", "move", "slow", "--cancel")] == [([1], "cancelled")]
        assert move.process.wait(WAIT_S) == REFUSED and "was cancelled" in move.errors(), move.errors()
    assert partitions(at, "slow")[0]["replicas"] == [1]
    wait_for_throttles(at, "slow", [])
    assert "no reassignment" in weir(at, "partition", "move", "slow", "--cancel")[1]
    with Running(command(at, "topic", "alter", "slow", "-r", "2", "--throttle", "1KiB")) as growth:
        until(lambda: rows(at, "partition", "move", "slow", "--cancel", "--dry-run"), "the growth to start")
        assert [r["to"] for r in rows(at, "partition", "move", "slow", "--cancel")] == [[1]]
        assert growth.process.wait(WAIT_S) == REFUSED, growth.errors()


def a_waiting_move_says_why_and_leaders_can_be_elected(cluster):
    at, third = cluster.members[0].at, cluster.members[2]
    weir(at, "topic", "create", "stuck", "led", "-p", "1", "-r", "1")
    weir(at, "partition", "move", "stuck", "--onto", "3")
    weir(at, "partition", "move", "led", "--onto", "3,1,2")
    third.end(signal.SIGTERM)
    try:
        until(lambda: partitions(at, "led")[0]["leader"] in (1, 2), "a new leader")
        with Running(command(at, "partition", "move", "stuck", "--onto", "1")) as move:
            until(lambda: "stuck[0] has no leader" in move.errors(), "the reason")
            assert move.stop() == INTERRUPTED and "--cancel" in move.errors(), move.errors()
        assert "PREFERRED_LEADER_NOT_AVAILABLE" in weir(at, "partition", "elect", "led", expect=REFUSED)[1]
    finally:
        third.start()
    until(lambda: partitions(at, "led")[0]["state"] == "other leader" and partitions(at, "stuck")[0]["replicas"] == [1], "node 3")
    assert "would transfer leadership of " in weir(at, "cluster", "balance", "--dry-run")[0]
    assert [(r["to"], r["result"]) for r in rows(at, "partition", "elect", "l*", "--dry-run")] == [(3, "planned")]
    assert [(r["to"], r["result"]) for r in rows(at, "partition", "elect", "led")] == [(3, "elected")]
    until(lambda: partitions(at, "led")[0]["leader"] == 3, "the preferred leader")
    weir(at, "partition", "elect", "absent", expect=NOT_FOUND)


def a_drain_is_interrupted_and_repeated(cluster, has_balancer):
    at, drain = cluster.members[0].at, ("cluster", "drain", "3")
    weir(at, "topic", "create", "drained", "-p", "2", "-r", "2")
    weir(at, "partition", "move", "drained", "--onto", "1,3")
    weir(at, "produce", "drained", "-p", "0", stdin=("x" * 9999 + "\n") * 800)
    refusal = weir(at, *drain, "--yes", expect=REFUSED)[1]  # "ready" has a replica on each node
    assert "node 3: " in refusal and "--force" in refusal, refusal
    weir(at, "topic", "delete", "ready", "--yes")
    plan = retry(at, *drain, "--dry-run")
    assert "node 3 is leaving" in plan and re.search(r"node 3: 2 -> 0 replicas, 7.\d MiB -> 0 B, disk", plan), plan
    assert list(rows(at, *drain, "--dry-run")[0]) == ["topic", "partition", "from", "to", "result"]

    def start_slowly():
        return Running(command(at, *drain, "--yes", "--throttle", "1KiB"))

    def is_moving():
        return len(partitions(at, "drained")[0]["replicas"]) == 3

    if has_balancer:
        with start_slowly() as cancelled:
            until(is_moving, "the move")
            until(lambda: "node 3 is leaving" in weir(at, "balancer", "status")[0], "the reason")
            until(lambda: re.search(r"[5-7]\.\d MiB to copy", cancelled.errors()), "the progress of the throttled copy")
            assert rows(at, "balancer", "cancel", "3")[0]["reverted_moves"] > 0
            assert cancelled.process.wait(WAIT_S) == REFUSED and "was cancelled" in cancelled.errors(), cancelled.errors()
        until(lambda: not is_moving(), "the reverted move")
    else:
        assert "no balancer" in weir(at, "balancer", "status", expect=REFUSED)[1]
        assert rows(at, "balancer", "pause") == rows(at, "balancer", "resume") == [{"result": "no balancer"}]
    with start_slowly() as interrupted:
        until(is_moving, "the move")
        assert interrupted.stop() == INTERRUPTED and "continue" in interrupted.errors(), interrupted.errors()
    moved = rows(at, *drain, "--yes", "--throttle", "100MiB")[0]
    assert (sorted(moved["from"]), sorted(moved["to"]), moved["result"]) == ([1, 3], [1, 2], "moved"), moved
    assert [sorted(p["replicas"]) for p in partitions(at, "drained")] == [[1, 2]] * 2
    assert rows(at, "cluster", "add", "3", "--yes")


def a_plan_from_outdated_metadata_changes_no_replication_factor(cluster):
    """Partition 0 holds up the first 50 moves, while the last partition changes."""
    at, drain = cluster.members[0].at, ("cluster", "drain", "3", "--yes")
    weir(at, "topic", "delete", "drained", "--yes")
    weir(at, "topic", "create", "wide", "-p", "102", "-r", "2")
    weir(at, "partition", "move", "wide", "--onto", "1,3")
    weir(at, "produce", "wide", "-p", "0", stdin=("x" * 9999 + "\n") * 800)
    weir(at, "config", "set", "weir.fill.rate=1KiB")
    with Running(command(at, *drain)) as interrupted:
        until(lambda: 2 in partitions(at, "wide")[0]["replicas"], "the first moves")
        assert interrupted.stop() == INTERRUPTED and "52 of 102 moves have not started" in interrupted.errors(), interrupted.errors()
    with Running(command(at, *drain, "--throttle", "2KiB")) as outdated:
        until(lambda: len(throttles(at, "wide")) == 8, "the plan")
        weir(at, "partition", "move", "wide", "-p", "101", "--onto", "1")
        weir(at, "config", "unset", "weir.fill.rate")
        for node in "123":
            weir(at, "config", "unset", "--broker", node, "leader.replication.throttled.rate", "follower.replication.throttled.rate")
        assert outdated.process.wait(WAIT_S) == PARTLY, outdated.errors()
    assert partitions(at, "wide")[101]["replicas"] == [1]


def hidden_replicas_keep_a_node_from_being_removed(level):
    with Cluster().set(AUTHORIZER, "allow.everyone.if.no.acl.found=true", f"weir.feature.level.max={level}") as cluster:
        at = cluster.members[0].at
        create(cluster, "hidden")
        retry(at, "acl", "add", "*", "--deny", "--operation", "All", "-t", "*")
        until(lambda: not any(rows(member.at, "topic", "list") for member in cluster.members), "the denial")
        status, message = (DENIED, "may not describe topic") if level == 4 else (REFUSED, "replicas")
        assert message in weir(at, "cluster", "drain", "3", "--yes", expect=status)[1]
        assert message in weir(at, "cluster", "remove", "3", expect=status)[1]


def what_is_created_during_a_move_gets_the_topics_factor(store):
    """Metadata lists two replicas while the only one moves."""
    def factors(topic, at):
        return [len(p["replicas"]) for p in partitions(at, topic)]

    with Node() as source, Cluster().set(f"weir.remote.url=file://{store}", "weir.link.sync.interval.ms=200") as cluster:
        at = cluster.members[0].at
        create(cluster, "ready")
        weir(source.at, "topic", "create", "mirror", "-p", "1")
        retry(at, "link", "create", "link", "--source", source.at)
        weir(at, "topic", "create", "own", "-p", "1", "-r", "1")
        for topic in "mirror", "own":
            retry(at, "partition", "move", topic, "--onto", "1")
        cluster.members[2].stop()
        for topic in "mirror", "own":
            with Running(command(at, "partition", "move", topic, "--onto", "3")):
                until(lambda t=topic: factors(t, at) == [2], "the move")
        weir(at, "topic", "create", "like", "--like", "own")
        weir(at, "topic", "add-partitions", "own", "2")
        weir(source.at, "topic", "add-partitions", "mirror", "2")
        until(lambda: len(factors("mirror", at) + factors("own", at)) == 4, "the new partitions")
        assert [factors(topic, at) for topic in ("like", "own", "mirror")] == [[1], [2, 1], [2, 1]]

        weir(at, "topic", "alter", "own", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
        weir(at, "produce", "own", "-p", "0", "record")
        until(lambda: '"remote_end":1' in attempt(at, "topic", "describe", "own", "-o", "json").stdout, "the upload")
    with Cluster().set(f"weir.remote.url=file://{store}") as restored:
        create(restored, "ready")
        retry(restored.at, "remote", "restore", "own", "--read-only")
        assert set(factors("own", restored.at)) == {1}


def health_and_maintenance_count_a_promoted_replica():
    cluster = Cluster()
    cluster.members += [PlainMember(node, cluster.folder, cluster.voters) for node in (4, 5)]
    with cluster.set("weir.cores=1", "weir.balancer.enable=false"):
        at = cluster.members[0].at

        def wait_for_isr(*nodes):
            until(lambda: set(partitions(at, "wide")[0]["isr"]) == set(nodes), f"the ISR {nodes}")

        def is_needed():
            return "do not stop node 4" in weir(at, "cluster", "maintenance", "4")[1]

        retry(at, "topic", "create", "wide", "-p", "1", "-r", "3", "-c", "follower.replication.throttled.replicas=0:5")
        retry(at, "partition", "move", "wide", "--onto", "1,2,3")
        retry(at, "config", "set", "--broker", "5", "follower.replication.throttled.rate=1")
        retry(at, "produce", "wide", stdin=("x" * 99_999 + "\n") * 40)
        with Running(command(at, "partition", "move", "wide", "--onto", "1,4,5")):
            wait_for_isr(1, 2, 3, 4)
        finding(at, "replica", "new replicas of a reassignment")
        until(lambda: not is_needed(), "no warning")
        cluster.members[2].stop()
        wait_for_isr(1, 2, 4)
        assert is_needed()
        cluster.members[3].stop(signal.SIGKILL)
        finding(at, "leader", "too few replicas are up")


def main():
    tests = Tests()
    with Cluster() as cluster:
        create(cluster, "ready")  # succeeds once all three brokers have registered
        tests.test(a_drain_is_interrupted_and_repeated, cluster, True)
        for test in (the_replication_factor_changes_without_naming_nodes, a_throttled_move_can_be_cancelled,
                     a_waiting_move_says_why_and_leaders_can_be_elected):
            tests.test(test, cluster)
    older = Cluster()
    older.set("weir.feature.level.max=4")
    with older:
        create(older, "ready")
        tests.test(a_drain_is_interrupted_and_repeated, older, False)
        tests.test(a_plan_from_outdated_metadata_changes_no_replication_factor, older)
    tests.test(health_and_maintenance_count_a_promoted_replica)
    for level in 4, -1:
        tests.test(hidden_replicas_keep_a_node_from_being_removed, level)
    if os.environ.get("WEIR_DEPTH") in ("ci", "thorough"):
        with tempfile.TemporaryDirectory() as store:
            tests.test(what_is_created_during_a_move_gets_the_topics_factor, store)
    tests.end()


if __name__ == "__main__":
    main()
