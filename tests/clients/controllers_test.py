#!/usr/bin/env python3
"""Files as Apache Kafka has them for clusters with controllers of their own: its two example files, three controllers with three
brokers, and a quorum that is named by addresses alone. Kafka's own tools ask the controllers (KIP-919), if Java is there."""
import itertools
import json
import re
import shutil
import signal
import subprocess

from ask import Client
from cli import retry
from cluster import Cluster, Member
from node import CLI, KAFKA, WAIT_S, Tests, free_port, missing, run, until

NAMES = "controller.listener.names=CONTROLLER\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n"


class SeparateRoles(Cluster):
    """Controllers and brokers, numbered in that order. Only brokers have an `at`. The quorum is listed by "number" or by "address"."""

    def __init__(self, controllers, brokers, by):
        self.ports, self.count, self.by = [free_port() for _ in range(controllers)], controllers + brokers, by
        super().__init__()
        self.controllers, self.brokers = self.members[:controllers], self.members[controllers:]

    def make_members(self, binary):
        members = [Member(i + 1, self.folder, binary) for i in range(self.count)]
        for member, port in itertools.zip_longest(members, self.ports):
            member.at = None if port else f"localhost:{free_port()}"
            member.set(quorum_of(self.ports, self.by), NAMES, "offsets.topic.replication.factor=1",
                       {"process.roles": "controller" if port else "broker",
                        "listeners": f"CONTROLLER://localhost:{port}" if port else f"PLAINTEXT://{member.at}"})
        return members

    def start(self):
        """All at once, the brokers first."""
        for member in reversed(self.members):
            member.begin()
        for member in self.members:
            line = member.wait()
            assert f"  {'kafka' if member.at else 'controller'} " in line, f"node {member.number}: {line!r}"


class LateFounder(SeparateRoles):
    """The others pause between their attempts to reach node 1, so it creates the cluster before they have learned its id."""

    def start(self):
        for member in self.members[1:]:
            member.begin()
        until(lambda: all("not in a cluster yet" in member.log_while_running() for member in self.controllers[1:]), "the others wait")
        self.members[0].begin()
        for member in self.members:
            member.wait()


def quorum_at(at):
    done = subprocess.run([CLI, "raft", "status", "-b", at, "-o", "json"], capture_output=True, text=True, check=False,
                          timeout=WAIT_S)
    return json.loads(done.stdout) if done.returncode == 0 else []


def wait_for_voters(at, *voters):
    """Until these vote, have all, and have answered just now. An emptied node is listed with its old replica at first, which lags."""
    def they_vote():
        rows = [row for row in quorum_at(at) if row["role"] != "observer"]
        return sorted(row["node"] for row in rows) == list(voters) and all(
            row["lag"] == 0 and row["silent_ms"] is not None and row["silent_ms"] < 1000 for row in rows)

    until(they_vote, f"not {voters} vote")


def records_go_through(cluster, topic):
    at = cluster.brokers[0].at
    retry(at, "topic", "create", topic, "-p", "6", "-r", str(len(cluster.brokers)))
    run(CLI, "produce", topic, "one", "-b", cluster.brokers[-1].at)
    assert run(CLI, "consume", topic, "-e", "-b", at) == b"one\n"


def kafka_s_two_example_files_make_a_cluster():
    with SeparateRoles(1, 1, "address") as cluster:
        records_go_through(cluster, "isolated")
        roles = {row["node"]: row["role"] for row in quorum_at(cluster.brokers[0].at)}
        assert roles == {1: "leader", 2: "observer"}, roles


def the_first_controller_may_start_last():
    with LateFounder(3, 1, "address") as cluster:
        wait_for_voters(cluster.brokers[0].at, 1, 2, 3)


def quorum_of(ports, by):
    if by == "number":
        return "controller.quorum.voters=" + ",".join(f"{i + 1}@localhost:{port}" for i, port in enumerate(ports))
    return "controller.quorum.bootstrap.servers=" + ",".join(f"localhost:{port}" for port in ports)


def three_controllers_and_three_brokers(by):
    with SeparateRoles(3, 3, by) as cluster:
        controllers, brokers = cluster.controllers, cluster.brokers
        wait_for_voters(brokers[0].at, 1, 2, 3)
        until(lambda: len(quorum_at(brokers[0].at)) == 6, "not all follow the metadata")
        records_go_through(cluster, "first")
        controllers[0].end(signal.SIGKILL)
        records_go_through(cluster, "second")
        shutil.rmtree(controllers[0].data) # an emptied controller comes back in
        controllers[0].start()
        wait_for_voters(brokers[0].at, 1, 2, 3)
        controllers[1].end(signal.SIGKILL)
        records_go_through(cluster, "third")
        controllers[1].start()


def voters_are_not_chosen_by_hand(at):
    directory = {"voter_directory_id": "00000000-0000-0000-0000-000000000001", "cluster_id": None}
    with Client(at) as client:
        for api, node, error, said in (("add_raft_voter", 1, "DUPLICATE_VOTER", "already a voter"),
                                       ("add_raft_voter", 4, "UNSUPPORTED_VERSION", "controller role"),
                                       ("remove_raft_voter", 4, "VOTER_NOT_FOUND", "is not a voter"),
                                       ("remove_raft_voter", 1, "UNSUPPORTED_VERSION", "weir cluster drain 1")):
            answer = client.call(api, 0, voter_id=node, **directory)
            assert answer["error_code"] == error and said in answer["error_message"], answer
        answer = client.call("remove_raft_voter", 0, **{**directory, "cluster_id": "another"}, voter_id=1)
        assert answer["error_code"] == "INCONSISTENT_CLUSTER_ID", answer
        assert client.call("unregister_controller", 0, controller_id=9)["error_code"] == "CONTROLLER_ID_NOT_REGISTERED"
        assert client.call("unregister_controller", 0, controller_id=4)["error_code"] == "INVALID_REQUEST"


def kafka_s_tools_ask_the_controllers():
    with SeparateRoles(3, 1, "address") as cluster:
        ports = cluster.ports
        wait_for_voters(cluster.brokers[0].at, 1, 2, 3)
        until(lambda: len(quorum_at(cluster.brokers[0].at)) == 4, "the broker does not follow the metadata")

        def ask(tool, *words):
            at = ("--bootstrap-controller", f"localhost:{ports[1]}")
            return run(KAFKA, "run", tool, *(words + at if tool == "cluster" else at + words)).decode()

        status = ask("metadata-quorum", "describe", "--status")
        assert re.search(r"CurrentObservers:.*\"id\": 4", status) and re.search(rf"CONTROLLER://\S+:{ports[2]}\b", status), status
        assert re.findall(r"^(\d+) .*controller", ask("cluster", "list-endpoints"), re.MULTILINE) == ["1", "2", "3"]
        assert re.search(r"Cluster ID: \S+", ask("cluster", "cluster-id"))
        assert "4.4" in next(line for line in ask("features", "describe").splitlines() if "metadata.version" in line)
        voters_are_not_chosen_by_hand(f"localhost:{ports[1]}")
        ask("configs", "--entity-type", "brokers", "--entity-default", "--alter", "--add-config", "message.max.bytes=2000000")
        found = ask("configs", "--entity-type", "brokers", "--entity-default", "--describe")
        assert "message.max.bytes=2000000" in found, found


def main():
    tests = Tests()
    tests.test(kafka_s_two_example_files_make_a_cluster)
    tests.test(three_controllers_and_three_brokers, "number")
    tests.test(three_controllers_and_three_brokers, "address")
    tests.test(the_first_controller_may_start_last)
    if missing("java", "mvn"):
        tests.skip("Kafka's tools ask the controllers", "java or mvn is not installed")
    else:
        tests.test(kafka_s_tools_ask_the_controllers)
    tests.end()


if __name__ == "__main__":
    main()
