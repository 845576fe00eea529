#!/usr/bin/env python3
"""The command line against three nodes: whichever is asked, while one is away, and when too few are left.

Kills come without a pause before the next command: what the cluster settles in a moment, nobody should see.
"""
import json
import re
import signal
import subprocess
from functools import partial

from ask import Client
from cli import CHECK, NO_SERVER, NOT_FOUND, PARTLY, REFUSED, USAGE, attempt, rows, weir
from cluster import NODES, Cluster, create, kill_nodes, start_nodes
from health import is_healthy
from node import WAIT_S, Tests, until
from writer import PARTITIONS

RECORDS, GROUPS = 60, 8
ALL = list(range(1, NODES + 1))


def fill(cluster):
    create(cluster, "orders")
    lines = "".join(json.dumps({"value": str(i), "partition": i % PARTITIONS}) + "\n" for i in range(RECORDS))
    weir(cluster.at, "produce", "orders", "--input", "jsonl", stdin=lines.encode())


def commit(cluster, group):
    """kcat reads all and commits where it stopped."""
    subprocess.run(["kcat", "-b", cluster.at, "-X", "auto.offset.reset=earliest", "-c", str(RECORDS), "-G", group, "orders"],
                   capture_output=True, check=True, timeout=WAIT_S)


def rows_when(at, *arguments, fit, **how):
    """Waits until the command's rows fit, because each node hears of leaders and replicas a moment later than the next."""
    found = []

    def fits():
        found[:] = rows(at, *arguments, **how)
        return fit(found)

    until(fits, (arguments, found))
    return found


def nobody_leads(at):
    """A leader that is alone notices it after a while."""
    return all(p["state"] == "offline" for p in rows(at, "partition", "list", "orders"))


def groups_of_all_nodes_are_listed_whichever_is_asked(cluster):
    names = [f"group-{i}" for i in range(GROUPS)]
    for name in names:
        commit(cluster, name)
    for member in cluster.members:
        listed = rows(member.at, "group", "list")
        assert [g["group"] for g in listed] == names, listed
        assert [g["lag"] for g in listed] == [0] * GROUPS, listed


def a_node_that_went_just_now_is_not_noticed(cluster):
    for number in range(1, NODES + 1):
        kill_nodes(cluster, number)
        ends = rows(cluster.at, "offsets", "orders")
        assert [p["end"] for p in ends] == [RECORDS // PARTITIONS] * PARTITIONS, ends
        start_nodes(cluster, number)
        kill_nodes(cluster, number)
        assert len(rows(cluster.at, "group", "list")) == GROUPS
        start_nodes(cluster, number)
        kill_nodes(cluster, number)
        assert len(weir(cluster.at, "consume", "orders", "-e")[0].split()) == RECORDS
        start_nodes(cluster, number)


def the_nodes_are_shown_with_what_they_have(cluster):
    until(partial(is_healthy, cluster.at))
    nodes = rows_when(cluster.at, "cluster", "status", fit=lambda found: all(n["behind"] == 0 for n in found) and sum(
        n["leads"] for n in found) == found[0]["replicas"])
    assert [(n["node"], n["address"], n["state"]) for n in nodes] == [
        (m.number, m.at.replace("127.0.0.1", "localhost"), "up") for m in cluster.members], nodes
    assert sorted(n["role"] for n in nodes) == ["controller", "voter", "voter"], nodes
    assert sum(n["leads"] for n in nodes) == nodes[0]["replicas"] > PARTITIONS, nodes
    assert all(n["behind"] == 0 and n["bytes"] > 0 for n in nodes), nodes
    log = rows_when(cluster.at, "raft", "status", fit=lambda found: all(r["lag"] == r["behind_ms"] == 0 for r in found))
    assert [r["node"] for r in log] == ALL, log
    assert [r["node"] for r in log if r["role"] == "leader"] == [n["node"] for n in nodes if n["role"] == "controller"]
    assert all(r["lag"] == r["behind_ms"] == 0 for r in log), log
    orders = rows_when(cluster.at, "partition", "list", "ord*", fit=lambda found: all(len(p["isr"]) == NODES for p in found))
    assert [p["partition"] for p in orders] == list(range(PARTITIONS)), orders
    assert all(sorted(p["replicas"]) == sorted(p["isr"]) == ALL for p in orders), orders
    rows_when(cluster.at, "partition", "list", "--unhealthy", fit=lambda found: not found)
    assert "add --internal" in weir(cluster.at, "partition", "list", "__consumer_offsets")[1]


def health_names_the_node_that_is_missing_and_what_lacks_it(cluster):
    kill_nodes(cluster, 2)
    at = cluster.members[0].at
    until(lambda: rows(at, "cluster", "status")[1]["state"] == "away")
    found = {p["check"]: p for p in rows_when(at, "cluster", "health", expect=CHECK,  # once the elections are over
                                              fit=lambda found: {p["check"] for p in found} == {"node", "replica"})}
    assert "node 2 " in found["node"]["what"] and found["node"]["advice"], found
    assert all(p["result"] == "wrong" for p in found.values()), found
    rows_when(at, "partition", "list", "orders", "--unhealthy",
              fit=lambda found: [(p["state"], sorted(p["isr"])) for p in found] == [("behind", [1, 3])] * PARTITIONS)
    start_nodes(cluster, 2)
    until(partial(is_healthy, at))


def a_leader_that_hangs_is_not_described_as_the_leader(cluster):
    until(partial(is_healthy, cluster.at))
    leader = rows(cluster.at, "partition", "list", "orders")[0]["leader"]
    at, frozen = cluster.members[leader % NODES].at, cluster.members[leader - 1]
    frozen.freeze()
    try:
        describe = partial(attempt, at, "topic", "describe", "orders", "--timeout", "3", "-o", "json")
        topics = until(lambda: json.loads(describe().stdout or "[]"), "a description")
    finally:
        frozen.process.send_signal(signal.SIGCONT)
    assert leader not in [p["leader"] for topic in topics for p in topic["partitions"]], topics
    until(partial(is_healthy, at))


def values(at, topic):
    return sorted(int(v) for v in weir(at, "consume", topic, "-e")[0].split())


def replicas_move_and_keep_every_record(cluster):
    at = cluster.at
    until(partial(is_healthy, at))
    weir(at, "topic", "create", "moved", "-p", "6", "-r", "2")
    first = "".join(f"{i}\n" for i in range(1000)).encode()
    weir(at, "produce", "moved", stdin=first)
    planned = rows(at, "partition", "move", "moved", "--onto", "3,1", "--dry-run")
    assert {p["result"] for p in planned} == {"planned"}, planned
    moved = rows(at, "partition", "move", "moved", "--onto", "3,1")
    assert [p["to"] for p in moved] == [[3, 1], [1, 3]] * 3, moved
    assert [p["replicas"] for p in rows(at, "partition", "list", "moved")] == [p["to"] for p in moved]
    weir(at, "produce", "moved", stdin=first)
    assert values(at, "moved") == sorted(list(range(1000)) * 2)
    assert "moved[0]" in weir(at, "partition", "move", "moved", "--onto", "7", expect=REFUSED)[1]


def is_even(at, what):
    counts = [n[what] for n in rows(at, "cluster", "status")]
    return max(counts) - min(counts) <= 1


def a_node_is_drained_and_gets_its_part_again(cluster):
    at = cluster.at
    weir(at, "topic", "delete", "orders", "--yes")  # it has a replica on each node
    weir(at, "topic", "delete", "__consumer_offsets", "--yes")
    until(partial(is_healthy, at))
    weir(at, "cluster", "drain", "1", expect=USAGE)
    assert rows(at, "cluster", "drain", "1", "--yes")
    until(lambda: rows(at, "cluster", "status")[0]["replicas"] == 0)
    weir(at, "cluster", "remove", "1", expect=REFUSED)  # it is up
    weir(at, "cluster", "remove", "2", expect=REFUSED)  # it has replicas
    weir(at, "cluster", "add", "9", expect=NOT_FOUND)
    assert rows(at, "cluster", "add", "1", "--yes")
    until(lambda: rows(at, "cluster", "status")[0]["replicas"] > 0)
    weir(at, "cluster", "balance", "--yes")
    until(partial(is_even, at, "replicas"))
    until(partial(is_even, at, "leads"))
    assert values(at, "moved") == sorted(list(range(1000)) * 2)


def a_node_is_removed_and_comes_back(cluster):
    at = cluster.members[0].at
    until(partial(is_healthy, at))
    rows(at, "cluster", "drain", "3", "--yes")
    kill_nodes(cluster, 3)
    until(lambda: rows(at, "cluster", "status")[2]["state"] == "away")
    weir(at, "cluster", "remove", "3")
    until(lambda: len(rows(at, "cluster", "status")) == NODES - 1)
    until(partial(is_healthy, at))
    start_nodes(cluster, 3)
    until(lambda: len(rows(at, "cluster", "status")) == NODES)
    until(partial(is_healthy, at))
    assert values(at, "moved") == sorted(list(range(1000)) * 2)


def is_sent_away(client, request):
    try:
        request(client)
    except ConnectionError:
        return True
    return False


def a_node_without_most_others_sends_clients_elsewhere(cluster):
    """It cannot tell whether they are down or it is cut off. Without one of them it stays as it is."""
    at = cluster.members[0].at
    questions = (Client.topics, lambda client: client.call("find_coordinator", 4, coordinator_keys=["group"]))
    with Client(at) as unused, Client(at) as first, Client(at) as second:
        kill_nodes(cluster, 2)
        until(lambda: rows(at, "cluster", "status")[1]["state"] == "away")
        assert not any(is_sent_away(first, question) for question in questions)
        start_nodes(cluster, 2)
        until(partial(is_healthy, at))
        kill_nodes(cluster, 2, 3)
        for client, question in zip((first, second), questions):
            until(partial(is_sent_away, client, question))
        assert not is_sent_away(unused, Client.topics), "a client with a slow login gets no metadata at all"
    start_nodes(cluster, 2, 3)
    until(partial(is_healthy, at))


def without_a_majority_commands_say_what_is_missing(cluster):
    kill_nodes(cluster, 2, 3)
    at = cluster.members[0].at
    until(partial(nobody_leads, at))
    for arguments, status in ((("offsets", "orders"), PARTLY), (("consume", "orders", "-e"), REFUSED)):
        err = weir(at, *arguments, expect=status)[1]
        assert re.search(r"orders: no leader for partitions 0, 1, 2, 3", err), err

    def advises_a_start():
        advice = [p["advice"] or "" for p in rows(at, "doctor", expect=CHECK) if p["check"] == "address" and p["result"] == "wrong"]
        return advice and all(re.match(r"start node [23]; only if it is running, set advertised", text) for text in advice)

    until(advises_a_start, "the advice to start the nodes that are down")
    assert "their groups are not shown" in weir(at, "group", "list", expect=REFUSED)[1]
    assert "no controller" in weir(at, "topic", "create", "new", "--timeout", "2", expect=NO_SERVER)[1]
    found = {p["check"] for p in rows(at, "cluster", "health", expect=CHECK)}
    assert {"controller", "node", "leader"} <= found, found
    assert "the metadata quorum has no reachable leader" in weir(at, "raft", "status", expect=NO_SERVER)[1]
    start_nodes(cluster, 2, 3)
    assert len(rows(cluster.at, "group", "list")) == GROUPS


def main():
    tests = Tests()
    with Cluster() as cluster:
        fill(cluster)
        tests.test(groups_of_all_nodes_are_listed_whichever_is_asked, cluster)
        tests.test(a_node_that_went_just_now_is_not_noticed, cluster)
        tests.test(the_nodes_are_shown_with_what_they_have, cluster)
        tests.test(health_names_the_node_that_is_missing_and_what_lacks_it, cluster)
        tests.test(a_leader_that_hangs_is_not_described_as_the_leader, cluster)
        tests.test(a_node_without_most_others_sends_clients_elsewhere, cluster)
        tests.test(without_a_majority_commands_say_what_is_missing, cluster)
        tests.test(replicas_move_and_keep_every_record, cluster)
        tests.test(a_node_is_drained_and_gets_its_part_again, cluster)
        tests.test(a_node_is_removed_and_comes_back, cluster)
    tests.end()


if __name__ == "__main__":
    main()
