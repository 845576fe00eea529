#!/usr/bin/env python3
"""Files as Apache Kafka has them for clusters with controllers of their own: its two example files, three controllers with three
brokers, and a quorum that is named by addresses alone. Kafka's own tools ask the controllers (KIP-919), if Java is there."""
import json
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

from ask import Client
from node import WAIT_S, WEIR, Tests, free_port, missing, run, until

KAFKA = str(pathlib.Path(__file__).resolve().parents[1] / "oracle" / "kafka")
NAMES = "controller.listener.names=CONTROLLER\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n"


class Process:
    """One node from a file of settings; `at` is where clients reach it, controllers have none."""

    def __init__(self, folder, number, roles, quorum, port=None):
        self.number, self.at, self.file = number, None, f"{folder}/{number}.properties"
        self.data, self.log = f"{folder}/{number}", f"{folder}/log-{number}"
        listeners = []
        if "broker" in roles:
            self.at = f"localhost:{free_port()}"
            listeners.append(f"PLAINTEXT://{self.at}")
        if "controller" in roles:
            listeners.append(f"CONTROLLER://localhost:{port}")
        with open(self.file, "w", encoding="utf-8") as file:
            file.write(f"process.roles={roles}\nnode.id={number}\n{quorum}\nlisteners={','.join(listeners)}\n{NAMES}"
                       f"log.dirs={self.data}\noffsets.topic.replication.factor=1\n")
        self.process = None

    def begin(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([WEIR, "broker", "-c", self.file], stdout=subprocess.PIPE, stderr=log, text=True)
        return self

    def wait(self):
        line = self.process.stdout.readline()
        assert f"  {'kafka' if self.at else 'controller'} " in line, f"node {self.number}: {line!r}"
        return self

    def end(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        self.process.stdout.close()
        return self.process.wait(timeout=WAIT_S)


class Cluster:
    """All of them started at once, the brokers first; clean ends are checked."""

    def __init__(self, folder, *members):
        self.folder, self.members = folder, members
        self.brokers = [m for m in members if m.at]

    def __enter__(self):
        for member in reversed(self.members):
            member.begin()
        for member in self.members:
            member.wait()
        return self

    def __exit__(self, kind, *_):
        ends = [member.end(signal.SIGTERM if kind is None else signal.SIGKILL) for member in self.members]
        assert kind is not None or ends == [0] * len(ends), f"the nodes ended with {ends}"


def quorum_at(at):
    done = subprocess.run([WEIR, "raft", "status", "-b", at, "-o", "json"], capture_output=True, text=True, check=False,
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
    create = [WEIR, "topic", "create", topic, "-p", "6", "-r", str(len(cluster.brokers)), "-b", at]
    until(lambda: subprocess.run(create, capture_output=True, check=False, timeout=WAIT_S).returncode == 0,
               f"{topic} is not created")
    run(WEIR, "produce", topic, "one", "-b", cluster.brokers[-1].at)
    assert run(WEIR, "consume", topic, "-e", "-b", at) == b"one\n"


def kafka_s_two_example_files_make_a_cluster():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        port = free_port()
        quorum = f"controller.quorum.bootstrap.servers=localhost:{port}"
        with Cluster(folder, Process(folder, 1, "controller", quorum, port), Process(folder, 2, "broker", quorum)) as cluster:
            records_go_through(cluster, "isolated")
            roles = {row["node"]: row["role"] for row in quorum_at(cluster.brokers[0].at)}
            assert roles == {1: "leader", 2: "observer"}, roles


def quorum_of(ports, by):
    if by == "number":
        return "controller.quorum.voters=" + ",".join(f"{i + 1}@localhost:{port}" for i, port in enumerate(ports))
    return "controller.quorum.bootstrap.servers=" + ",".join(f"localhost:{port}" for port in ports)


def three_controllers_and_three_brokers(by):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        ports = [free_port() for _ in range(3)]
        controllers = [Process(folder, i + 1, "controller", quorum_of(ports, by), port) for i, port in enumerate(ports)]
        brokers = [Process(folder, i, "broker", quorum_of(ports, by)) for i in (4, 5, 6)]
        with Cluster(folder, *controllers, *brokers) as cluster:
            wait_for_voters(brokers[0].at, 1, 2, 3)
            until(lambda: len(quorum_at(brokers[0].at)) == 6, "not all follow the metadata")
            records_go_through(cluster, "first")
            controllers[0].end(signal.SIGKILL)
            records_go_through(cluster, "second")
            shutil.rmtree(controllers[0].data) # an emptied controller comes back in
            controllers[0].begin().wait()
            wait_for_voters(brokers[0].at, 1, 2, 3)
            controllers[1].end(signal.SIGKILL)
            records_go_through(cluster, "third")
            controllers[1].begin().wait()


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
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        ports = [free_port() for _ in range(3)]
        nodes = [Process(folder, i + 1, "controller", quorum_of(ports, "address"), port) for i, port in enumerate(ports)]
        with Cluster(folder, *nodes, Process(folder, 4, "broker", quorum_of(ports, "address"))) as cluster:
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
    if missing("java", "mvn"):
        tests.skip("Kafka's tools ask the controllers", "java or mvn is not installed")
    else:
        tests.test(kafka_s_tools_ask_the_controllers)
    tests.end()


if __name__ == "__main__":
    main()
