#!/usr/bin/env python3
"""`weir doctor` against brokers that are set up as people do it by mistake: it names the setting that helps."""
import json
import socket
import subprocess

from node import WAIT_S, WEIR, Node, Tests, run

OK, CHECK = 0, 7


def doctor(at, expect):
    """{check: finding}, the last of each kind."""
    found = json.loads(run(WEIR, "doctor", "-b", at, "-o", "json", expect=expect))
    return {f["check"]: f for f in found}


def deaf_port(held):
    """A port of ours where nothing listens, as long as the socket is held."""
    held.bind(("127.0.0.1", 0))
    return held.getsockname()[1]


def a_broker_without_mistakes_has_none():
    with Node() as node:
        run(WEIR, "topic", "create", "orders", "-b", node.at)
        found = doctor(node.at, OK)
        assert {f["result"] for f in found.values()} == {"ok"}, found
        assert set(found) == {"connect", "address", "controller"}, found


def the_wrong_advertised_address_is_found_and_the_right_one_said():
    with socket.socket() as held:
        wrong = f"127.0.0.1:{deaf_port(held)}"
        with Node(f"advertised.listeners=PLAINTEXT://{wrong}") as node:
            found = doctor(node.at, CHECK)
            assert found["connect"]["result"] == "ok" and found["address"]["result"] == "wrong", found
            assert wrong in found["address"]["what"], found
            assert f"advertised.listeners=PLAINTEXT://{node.at} " in found["address"]["advice"], found


def an_address_where_another_cluster_answers_is_found():
    with Node("cluster.id=other") as other, Node(f"advertised.listeners=PLAINTEXT://{other.at}", "cluster.id=ours") as node:
        found = doctor(node.at, CHECK)
        assert "belongs to another cluster (other)" in found["address"]["what"], found


def a_topic_that_refuses_every_producer_is_found_and_its_cure_works():
    with Node("min.insync.replicas=2") as node:
        run(WEIR, "topic", "create", "orders", "-b", node.at)
        cure = doctor(node.at, CHECK)["min_isr"]["advice"]
        assert cure.startswith("weir topic alter orders "), cure
        run(WEIR, *cure.split()[1:], "-b", node.at)
        doctor(node.at, OK)


def a_port_where_nothing_listens_is_said():
    with socket.socket() as held:
        at = f"127.0.0.1:{deaf_port(held)}"
        done = subprocess.run([WEIR, "doctor", "-b", at], capture_output=True, text=True, check=False, timeout=WAIT_S)
        assert done.returncode == CHECK and f"1.  {at} does not respond" in done.stdout, done


def main():
    tests = Tests()
    tests.test(a_broker_without_mistakes_has_none)
    tests.test(the_wrong_advertised_address_is_found_and_the_right_one_said)
    tests.test(an_address_where_another_cluster_answers_is_found)
    tests.test(a_topic_that_refuses_every_producer_is_found_and_its_cure_works)
    tests.test(a_port_where_nothing_listens_is_said)
    tests.end()


if __name__ == "__main__":
    main()
