#!/usr/bin/env python3
"""The schema registry's listener: HTTP itself, its limits, browsers, and logins on one node and on three."""
import contextlib
import http.client
import json
import re
import socket
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import certificates
import metrics
from http_api import PLAIN_USERS, REMOTE, SCRAM_ADMIN, basic
from identity_servers import claims, encode
from node import WAIT_S, WEIR, Node, Tests, free_port, until
from registry import CONTENT_TYPE, Registry, with_registry
from sasl import SaslNode, jaas, start_error
from tls_cluster import TlsCluster, protocols, voters
from tls_node import AUTHORIZER, TlsNode, read_to_end

CONNECTIONS_MAX = 8
BODY = json.dumps({"schema": '"string"'}).encode()
EVERYWHERE = "2130706433"  # loopback, but the broker cannot tell


def request(line, *headers, body=b""):
    return "\r\n".join([f"{line} HTTP/1.1", "Host: registry.example.com", *headers, "", ""]).encode() + body


def connect(node):
    return socket.create_connection(("127.0.0.1", node.registry), WAIT_S)


def response(connection):
    answer = http.client.HTTPResponse(connection)
    answer.begin()
    return answer.status, json.loads(answer.read())


def metric(node, name):
    return metrics.numbers(node)[f"weir_registry_{name}", ""]


def wait_until_closed(node):
    until(lambda: metric(node, "connections_open") == 0, "no open connection")


# ---- HTTP ----

def pipelined_requests_are_answered_in_order(node):
    lookup = request("GET /schemas/ids/1")
    with connect(node) as connection:
        connection.sendall(request("POST /subjects/a%2Fb/versions", f"Content-Length: {len(BODY)}", body=BODY) + lookup * 400 +
                           request("GET /schemas/ids/9") + request("HEAD /subjects") + request("GET /subjects", "Connection: close"))
        text = read_to_end(connection)
    assert re.findall(rb"HTTP/1.1 (\d+)", text) == [b"200"] * 401 + [b"404", b"200", b"200"]
    assert text.count(b'["a/b"]') == 1


def a_body_may_be_chunked_or_announced(node):
    with connect(node) as connection:
        chunks = b"".join(b"%x\r\n%s\r\n" % (len(part), part) for part in (BODY[:5], BODY[5:], b""))
        connection.sendall(request("POST /subjects/chunked/versions", "Transfer-Encoding: chunked", body=chunks))
        assert response(connection)[1]["id"] == 1
        connection.sendall(request("POST /subjects/chunked", "Expect: 100-continue", f"Content-Length: {len(BODY)}"))
        assert connection.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
        connection.sendall(BODY)
        assert response(connection)[1]["version"] == 1


def refusals_have_the_format_of_the_api(node):
    for text, status in ((request("GET /", "Long: " + "x" * 9000), 431), (b"nonsense\r\n", 400),
                         (request("POST /subjects/s", "Content-Length: 99000000", "Expect: 100-continue"), 413),
                         (request("POST /subjects/s", "Content-Type: text/html", "Content-Length: 2", body=b"{}"), 415),
                         (request("GET /subjects", "Accept: text/html, application/json;q=0"), 406)):
        with connect(node) as connection:
            connection.sendall(text)
            found, answer = response(connection)
        assert found == answer["error_code"] == status and set(answer) == {"error_code", "message"}, answer


def the_response_has_the_preferred_type(node):
    registry = Registry(node.registry)
    for accept, expected in (("*/*", CONTENT_TYPE), ("text/html, *; q=.2", CONTENT_TYPE), ("Application/JSON", "application/json"),
                             ("application/json; q=0.5, application/vnd.schemaregistry+json; q=0.9", "application/vnd.schemaregistry+json")):
        assert registry.raw("GET", "/schemas/ids/1", headers={"Accept": accept})[0] == 200
        assert registry.response.getheader("Content-Type") == expected, accept
    assert registry.raw("POST", "/subjects/chunked", BODY, {"Content-Type": "application/json; charset=utf-8"})[0] == 200


def only_browsers_need_a_known_host_and_their_own_origin(node):
    browser = {"User-Agent": "Mozilla/5.0"}
    for headers, status in (({"Host": "balancer.example.com"}, 200), (browser, 200), ({**browser, "Host": "known.example.com"}, 200),
                            ({**browser, "Host": "other.example.com"}, 403), ({"Origin": "http://other.example.com"}, 403),
                            ({"Origin": "http://other.example.com", "Host": "other.example.com"}, 403), ({"Sec-Fetch-Site": "cross-site"}, 403),
                            (basic("meant", "for a proxy"), 200)):
        assert Registry(node.registry, headers).ask("POST", "/subjects/chunked/versions", {"schema": '"string"'})[0] == status, headers


def a_client_may_leave_during_its_request(node):
    for i in range(20):
        with connect(node) as connection:
            connection.sendall(request(f"POST /subjects/left-{i}/versions", f"Content-Length: {len(BODY)}", body=BODY))
    assert Registry(node.registry).register("stayed", '"string"') == 1
    wait_until_closed(node)


def idle_connections_make_room(node):
    wait_until_closed(node)
    with contextlib.ExitStack() as stack:
        for _ in range(3 * CONNECTIONS_MAX):
            connection = stack.enter_context(connect(node))
            connection.sendall(request("GET /schemas/ids/1"))
            assert response(connection)[0] == 200
        until(lambda: metric(node, "connections_open") == CONNECTIONS_MAX, "the limit")


def unfinished_bodies_have_a_budget(node):
    wait_until_closed(node)
    before = metric(node, "requests_failed_total")
    with contextlib.ExitStack() as stack:
        for _ in range(CONNECTIONS_MAX - 2):
            with contextlib.suppress(ConnectionError):
                stack.enter_context(connect(node)).sendall(request("POST /subjects/s", "Content-Length: 8000000", body=b" " * 3000000))
        until(lambda: metric(node, "requests_failed_total") > before, "a refusal")
        assert Registry(node.registry).ask("GET", "/schemas/ids/1")[0] == 200
    wait_until_closed(node)
    assert Registry(node.registry).raw("POST", "/subjects/chunked", BODY + b" " * 3000000)[0] == 200


def a_stop_ends_open_connections(node):
    with connect(node) as idle, connect(node) as half, connect(node) as writing:
        idle.sendall(request("GET /schemas/ids/1"))
        assert response(idle)[0] == 200
        half.sendall(b"GET /sub")
        writing.sendall(request("POST /subjects/last/versions", f"Content-Length: {len(BODY)}", body=BODY))
        node.stop()


def weir_dev_prints_the_urls(nodes):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, subprocess.Popen(
            [WEIR, "dev", "--data", folder, "--port", "0", "--nodes", str(nodes), "--set", "weir.metrics.listener="], text=True,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            ports = re.findall(r"localhost:(\d+)", next(line for line in process.stderr if "schema.registry.url=" in line))
            assert [Registry(int(port)).register("s", '"int"') for port in ports] == [1] * nodes and "8081" not in ports
        finally:
            process.terminate()
            process.communicate(timeout=WAIT_S)


def a_dedicated_controller_does_not_listen():
    with TlsCluster(1) as cluster, socket.create_server(("127.0.0.1", free_port())) as taken:
        cluster.set(voters(cluster.members), {"process.roles": "controller", "listener.security.protocol.map": "CONTROLLER:PLAINTEXT",
                                              "weir.registry.listener": f"127.0.0.1:{taken.getsockname()[1]}"})
        cluster.members[0].listen("CONTROLLER")
        cluster.members[0].start()


# ---- logins ----

def passwords_need_tls_or_a_decision():
    port = free_port()
    listeners = f"listeners=PLAINTEXT://127.0.0.1:{free_port()},SECURED://{EVERYWHERE}:{free_port()}"
    error = start_error("PLAIN", PLAIN_USERS, listeners, f"weir.registry.listener={EVERYWHERE}:{port}")
    assert "set weir.registry.tls.listener, or weir.registry.plaintext.login=true" in error, error
    node = SaslNode("PLAIN", PLAIN_USERS, listeners, f"weir.registry.listener={EVERYWHERE}:{port}", "weir.registry.plaintext.login=true",
                    "weir.registry.allow.anonymous=true")
    with node:
        logins = {}, basic("ann", "plain:text"), basic("ann", "wrong")
        assert [Registry(port, {**REMOTE, **login}).settled("GET", "/subjects")[0] for login in logins] == [200, 200, 401]


def failed_logins_are_throttled():
    unsigned = jaas("OAUTHBEARER", 'unsecuredLoginStringClaim_sub="x"')
    with with_registry(SaslNode("PLAIN,OAUTHBEARER", PLAIN_USERS, unsigned, "weir.sasl.failures.per.minute=1")) as node:
        ann = Registry(node.registry, basic("ann", "plain:text"))
        assert ann.ok("GET", "/subjects") == []
        assert ann.raw("GET", "/subjects", headers=REMOTE)[0] == 403
        for login, status in (f"Bearer {encode({'alg': 'none'})}.{encode(claims())}.", 200), ("Bearer nonsense", 401), ("Digest x", 401):
            assert Registry(node.registry, {"Authorization": login}).ask("GET", "/subjects")[0] == status, login
        with ThreadPoolExecutor(30) as pool:
            statuses = set(pool.map(lambda i: Registry(node.registry, basic("ann", f"guess {i}")).ask("GET", "/subjects")[0], range(30)))
        assert statuses == {401, 429}, statuses
        assert ann.ask("GET", "/subjects")[0] == 429 and int(ann.response.getheader("Retry-After")) > 0


def a_certificate_is_a_login(folder):
    authority = certificates.Authority(folder)
    settings = {**certificates.broker_settings(authority.issue("server")), "ssl.client.auth": "required",
                "authorizer.class.name": AUTHORIZER, "super.users": "User:CN=ann"}
    with with_registry(TlsNode(settings), "weir.registry.tls.listener=SSL") as node:
        ann, bob = (Registry(node.registry, context=authority.context(authority.issue(name))) for name in ("ann", "bob"))
        assert ann.register("s", '"int"') == 1 and bob.ask("DELETE", "/subjects/s")[0] == 403


def three_secured_nodes():
    with TlsCluster(3) as cluster:
        cluster.set(certificates.broker_settings(cluster.node), voters(cluster.members), SCRAM_ADMIN,
                    protocols(CLIENT="SASL_SSL", INTERNAL="SSL", CONTROLLER="SSL"),
                    {"process.roles": "broker,controller", "sasl.enabled.mechanisms": "SCRAM-SHA-512", "authorizer.class.name": AUTHORIZER,
                     "listener.name.internal.ssl.client.auth": "required", "listener.name.controller.ssl.client.auth": "required",
                     "super.users": "User:admin;User:CN=node", "weir.registry.tls.listener": "CLIENT"})
        for member in cluster.members:
            with_registry(member).listen("CLIENT", "INTERNAL", "CONTROLLER")
        cluster.start()
        cluster.client |= {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config":
                           'org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="secret";'}
        first = cluster.members[0]
        cluster.weir(first, "user", "create", "bob", stdin="one\n")
        cluster.weir(first, "acl", "add", "bob", "--role", "producer", "--topic", "orders")

        def clients(*login):
            return [Registry(member.registry, login and basic(*login), cluster.ca.context()) for member in cluster.members]

        for anonymous in clients():
            assert anonymous.settled("GET", "/subjects")[0] == 401 and anonymous.response.getheader("WWW-Authenticate").startswith("Basic ")
        for bob in clients("bob", "one"):
            until(lambda bob=bob: bob.ask("POST", "/subjects/orders-value/versions", {"schema": '"int"'})[0] == 200, "bob's login and right")
            assert bob.ok("GET", "/schemas/ids/1")["schema"] == '"int"'
            assert bob.settled("POST", "/subjects/other-value/versions", {"schema": '"int"'})[0] == 403
        cluster.weir(first, "user", "password", "bob", stdin="two\n")
        for old, new in zip(clients("bob", "one"), clients("bob", "two"), strict=True):
            until(lambda new=new: new.ask("GET", "/schemas/ids/1")[0] == 200, "the new password")
            until(lambda old=old: old.ask("GET", "/schemas/ids/1")[0] == 401, "the end of the old password", 30)  # sooner than it expires
        until(lambda: re.search(r'(?m)^(?=.*login_failed)(?=.*User:bob)(?=.*weir-http)', cluster.weir(first, "consume", "__audit_log", "-e")),
              "an audit record")


def main():
    tests = Tests()
    node = with_registry(Node("weir.cores=2", f"weir.memory.limit.bytes={100 << 20}", "weir.http.hosts=known.example.com",
                              f"weir.registry.connections.max={CONNECTIONS_MAX}"))
    node.metrics_port = free_port()
    node.set(f"weir.metrics.listener=127.0.0.1:{node.metrics_port}")
    with node:
        Registry(node.registry).ok("GET", "/subjects")
        for test in (pipelined_requests_are_answered_in_order, a_body_may_be_chunked_or_announced, refusals_have_the_format_of_the_api,
                     the_response_has_the_preferred_type, only_browsers_need_a_known_host_and_their_own_origin,
                     a_client_may_leave_during_its_request, idle_connections_make_room, unfinished_bodies_have_a_budget,
                     a_stop_ends_open_connections):
            tests.test(test, node)
    for nodes in 1, 2:
        tests.test(weir_dev_prints_the_urls, nodes)
    tests.test(passwords_need_tls_or_a_decision)
    tests.test(failed_logins_are_throttled)
    if certificates.available():
        with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
            tests.test(a_certificate_is_a_login, folder)
        tests.test(three_secured_nodes)
        tests.test(a_dedicated_controller_does_not_listen)
    else:
        tests.skip("TLS", "openssl is not installed")
    tests.end()


if __name__ == "__main__":
    main()
