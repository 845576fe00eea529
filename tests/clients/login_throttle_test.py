#!/usr/bin/env python3
"""Wrong passwords from one address are limited on every route, and other users and the nodes still get in.

Each test guesses from a loopback address of its own. Limits are checked against the time that the guesses took.
"""
import base64
import contextlib
import http.client
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from ask import Refused
from node import WAIT_S, Tests, free_port, until
from sasl import SHA_256, SaslClient, SaslNode, entry, jaas

BURST, ADDRESS_FACTOR, PER_SECOND, CORES = 20, 4, 5, 2
PASSWORDS = 'user_ann="secret" user_bob="secret" user_node="secret"'


@contextlib.contextmanager
def client_from(source, at):
    with SaslClient(at) as client:
        client.socket.close()
        client.socket = socket.create_connection(("127.0.0.1", int(at.split(":")[1])), WAIT_S, (source, 0))
        yield client


def kafka(source, at, user, password, method="plain"):
    """True or False if the password was checked, otherwise None."""
    try:
        with client_from(source, at) as client:
            getattr(client, method)(user, password)
    except Refused:
        return False
    except ConnectionError:
        return None
    return True


def web_connection(source, node):
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http_port, WAIT_S, (source, 0)))


def web(connection, user, password):
    try:
        connection.request("GET", "/api/v1/session", headers={"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()})
        response = connection.getresponse()
        response.read()
    except ConnectionError:
        return None
    assert response.status != 429 or int(response.headers["Retry-After"]) > 0
    return {200: True, 401: False, 429: None, 503: None}[response.status]


def web_once(source, node, user, password):
    with web_connection(source, node) as connection:
        return web(connection, user, password)


def checked(guess, count, threads=8):
    """How many of the guesses were checked, and in how many seconds."""
    began = time.monotonic()
    with ThreadPoolExecutor(threads) as pool:
        answers = list(pool.map(guess, range(count)))
    return answers.count(False), time.monotonic() - began


def with_console(node):
    node.http_port = free_port()
    node.set(f"weir.http.listener=127.0.0.1:{node.http_port}")
    return node


def all_routes_and_cores_share_one_limit(node):
    source = "127.0.0.2"
    routes = (lambda guess: kafka(source, node.secured, "ann", guess), lambda guess: kafka(source, node.secured, "ann", guess, "scram"),
              lambda guess: web_once(source, node, "ann", guess))
    count, took = checked(lambda i: routes[i % 3](f"wrong-{i}"), 42)
    assert BURST <= count <= BURST + CORES + PER_SECOND * took, (count, took)
    assert kafka(source, node.secured, "bob", "secret") and kafka("127.0.0.3", node.secured, "ann", "secret")


def a_right_password_waits_like_a_wrong_one(node):
    source = "127.0.0.4"
    with web_connection(source, node) as connection:
        assert web(connection, "ann", "secret")  # from now on the header is cached
        began = time.monotonic()
        for _ in range(BURST + 2):
            assert kafka(source, node.secured, "ann", "wrong") is False
        assert web(connection, "ann", "secret") is None or time.monotonic() - began >= 3 / PER_SECOND
        assert kafka(source, node.secured, "ann", "secret") and time.monotonic() - began >= 3 / PER_SECOND


def authenticating_again_is_no_way_around(node):
    def guess(client):
        with contextlib.suppress(Refused):
            return client.plain("ann", "wrong")
        return False

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client_from("127.0.0.5", node.secured)) for _ in range(BURST + 8)]
        for client in clients:
            client.plain("bob", "secret")
        count, took = checked(lambda i: guess(clients[i]), len(clients))
    assert BURST <= count <= BURST + CORES + PER_SECOND * took, (count, took)


def trying_many_names_does_not_delay_known_users(node):
    source = "127.0.0.6"
    assert kafka(source, node.secured, "bob", "secret")
    count, took = checked(lambda i: kafka(source, node.secured, f"user{i}", "wrong"), ADDRESS_FACTOR * BURST + 20)
    assert count <= ADDRESS_FACTOR * (BURST + PER_SECOND * took) + CORES, (count, took)
    with web_connection(source, node) as connection:  # HTTP refuses what would have to wait
        for i in range(5):
            assert kafka(source, node.secured, f"other{i}", "wrong") is False and web(connection, "bob", "secret")


def the_connection_quota_holds_on_a_listener_that_nodes_share():
    nodes = [with_console(SaslNode("PLAIN", jaas("PLAIN", 'username="node" password="secret" ' + PASSWORDS))) for _ in range(2)]
    admin = {"sasl.mechanism": "PLAIN", "sasl.jaas.config": entry("PLAIN", 'username="bob" password="secret"')}
    first, second = nodes
    with contextlib.ExitStack() as stack:
        for i, node in enumerate(nodes):
            for setting in (f"node.id={i}", "controller.quorum.voters=" + ",".join(f"{k}@{n.secured}" for k, n in enumerate(nodes)),
                            f"listeners=SECURED://127.0.0.1:{node.secured.split(':')[1]}", f"advertised.listeners=SECURED://{node.secured}",
                            "inter.broker.listener.name=SECURED", "sasl.mechanism.inter.broker.protocol=PLAIN", f"weir.cores={CORES}",
                            "weir.sasl.failures.per.minute=0", "quota.window.num=3"):
                node.set(setting)
            stack.enter_context(node)
        until(lambda: first.weir(admin, "quota", "set", "connection_creation_rate=1", "--ip-defaults").returncode == 0, "the quota")
        until(lambda: web_once("127.0.0.2", first, "bob", "secret") is None, "an HTTP connection over the quota")
        with web_connection("127.0.0.4", first) as kept:
            for guess, threads in ((lambda _: kafka("127.0.0.3", first.secured, "ann", "wrong"), 8),
                                   (lambda _: kafka("127.0.0.5", first.secured, "node", "wrong"), 8), (lambda _: web(kept, "ann", "wrong"), 1)):
                count, took = checked(guess, 30, threads)
                assert 0 < count <= 3 + CORES + took, (count, took)

        done = threading.Event()

        def keep_guessing():
            while not done.wait(0.01):
                kafka("127.0.0.1", first.secured, "ann", "wrong")

        with ThreadPoolExecutor(1) as pool:
            guessing = pool.submit(keep_guessing)
            try:
                second.stop()
                before = second.logged().count('"serving"')
                second.start()
                until(lambda: second.logged().count('"serving"') > before, "the node rejoins from the guesser's address")
            finally:
                done.set()
            guessing.result()


def a_shutdown_ends_logins_that_wait():
    with SaslNode("PLAIN", jaas("PLAIN", PASSWORDS), "weir.sasl.failures.per.minute=1") as node, node.client() as client:
        assert checked(lambda _: kafka("127.0.0.1", node.secured, "ann", "wrong"), BURST)[0] == BURST
        with ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(kafka, "127.0.0.1", node.secured, "ann", "secret")
            client.plain("bob", "secret")
            time.sleep(0.1)
            node.stop()
            assert waiting.result() is None


def main():
    tests = Tests()
    with with_console(SaslNode(f"PLAIN,{SHA_256}", jaas("PLAIN", PASSWORDS), f"weir.cores={CORES}", "connections.max.reauth.ms=600000",
                               f"weir.sasl.failures.per.minute={60 * PER_SECOND}")) as node:
        for test in (all_routes_and_cores_share_one_limit, a_right_password_waits_like_a_wrong_one, authenticating_again_is_no_way_around,
                     trying_many_names_does_not_delay_known_users):
            tests.test(test, node)
    tests.test(the_connection_quota_holds_on_a_listener_that_nodes_share)
    tests.test(a_shutdown_ends_logins_that_wait)
    tests.end()


main()
