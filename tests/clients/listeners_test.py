#!/usr/bin/env python3
"""The set-up of a container: an inner and an outer listener, each with an address of its own, and one for controllers.
Clients of both get on with the address that they are told, and are never sent to the other one."""
import socket

from ask import TOPIC, Client, patiently
from node import Node, Tests, free_port, missing, run

PRODUCE, FETCH, METADATA, DESCRIBE_QUORUM = 0, 1, 3, 55


class TwoDoors(Node):
    """The inner one is told as 127.0.0.1, the outer one as localhost: both are here, and differ."""

    def __init__(self):
        super().__init__()
        self.outer, self.controllers = free_port(), free_port()
        self.told = {self.port: ("127.0.0.1", self.port), self.outer: ("localhost", self.outer)}
        self.set(f"listeners=CONTROLLER://127.0.0.1:{self.controllers},INNER://127.0.0.1:{self.port},"
                 f"OUTER://127.0.0.1:{self.outer}")
        self.set(f"advertised.listeners=OUTER://localhost:{self.outer},INNER://127.0.0.1:{self.port}")
        self.set("listener.security.protocol.map=INNER:PLAINTEXT,OUTER:PLAINTEXT,CONTROLLER:PLAINTEXT")
        self.set("controller.listener.names=CONTROLLER")
        self.set("inter.broker.listener.name=INNER")


def answers_name_the_address_of_the_listener(node, port):
    with Client(f"127.0.0.1:{port}") as client:
        patiently(client.coordinator, "group")
        brokers = client.call("metadata", 12, topics=[])["brokers"]
        cluster = client.call("describe_cluster", 1)["brokers"]
        coordinators = client.call("find_coordinator", 4, coordinator_keys=["group"])["coordinators"]
        old = client.call("find_coordinator", 1, key="group")
    for answer in (brokers, cluster, coordinators, [old]):
        assert [(a["host"], a["port"]) for a in answer] == [node.told[port]], answer


def a_client_writes_and_a_group_reads(node, port):
    text = f"through {port}\n".encode()
    at = ":".join(map(str, node.told[port]))
    assert f"broker 1 at {at}" in run("kcat", "-b", f"127.0.0.1:{port}", "-L").decode()
    run("kcat", "-b", f"127.0.0.1:{port}", "-P", "-t", f"topic-{port}", stdin=text)
    assert run("kcat", "-b", f"127.0.0.1:{port}", "-q", "-e", "-X", "auto.offset.reset=earliest",
               "-G", f"group-{port}", f"topic-{port}") == text


def controllers_answer_by_their_own_listener(node):
    """KIP-919: what concerns the cluster, and no records."""
    with Client(f"127.0.0.1:{node.controllers}") as client:
        cluster = client.call("describe_cluster", 1, endpoint_type=2)
        assert [(b["broker_id"], b["port"]) for b in cluster["brokers"]] == [(1, node.controllers)], cluster
        assert (cluster["controller_id"], cluster["endpoint_type"]) == (1, 2), cluster
        assert client.call("describe_cluster", 1)["error_code"] == "MISMATCHED_ENDPOINT_TYPE"
        client.alter(TOPIC, f"topic-{node.port}", {"retention.ms": "7000000"})
        keys = {row["api_key"] for row in client.call("api_versions", 3, client_software_name="test",
                                                      client_software_version="1")["api_keys"]}
        assert DESCRIBE_QUORUM in keys and not keys & {PRODUCE, FETCH, METADATA}, keys
        try:
            client.call("metadata", 12, topics=[])
        except ConnectionError:
            pass
        else:
            raise AssertionError("a controller answers as a broker")
    with Client(f"127.0.0.1:{node.port}") as client:
        assert client.call("describe_cluster", 1, endpoint_type=2)["error_code"] == "MISMATCHED_ENDPOINT_TYPE"


def a_node_alone_does_without_the_listener_of_controllers():
    """Another one on this machine may have its port."""
    node = TwoDoors()
    with socket.create_server(("127.0.0.1", node.controllers)), node:
        run("kcat", "-b", node.at, "-P", "-t", "lone", stdin=b"x\n")
        with open(f"{node.data}/log", encoding="utf-8") as log:
            assert "cannot open a controller listener" in log.read()


def known(host):
    try:
        return socket.getaddrinfo(host, None)
    except socket.gaierror:
        return None


def main():
    t = Tests()
    with TwoDoors() as node:
        for port in node.told:
            t.test(answers_name_the_address_of_the_listener, node, port)
            if missing("kcat"):
                t.skip("a client writes and a group reads", "kcat is not installed")
            elif not known(node.told[port][0]):
                t.skip("a client writes and a group reads", f"{node.told[port][0]} has no address here: see /etc/hosts")
            else:
                t.test(a_client_writes_and_a_group_reads, node, port)
        t.test(controllers_answer_by_their_own_listener, node)
    if not missing("kcat"):
        t.test(a_node_alone_does_without_the_listener_of_controllers)
    t.end()


if __name__ == "__main__":
    main()
