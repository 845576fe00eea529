#!/usr/bin/env python3
"""TLS listeners of one broker: store formats, client certificates, protocols, reloads, and clients that misbehave."""
import contextlib
import importlib.util
import os
import pathlib
import shutil
import socket
import ssl
import struct
import sys
import tempfile
import threading

import certificates
from ask import BROKER, Client, api
from batch import batch, record
from certificates import PASSWORD, Authority, broker_settings, read, write
from node import WAIT_S, Tests, missing, run, until
from sasl import entry
from tls_node import (
    AUTHORIZER,
    TlsClient,
    TlsNode,
    connect,
    is_served,
    read_to_end,
    refusal,
    refusal_to_start,
)


def every_store_format_is_read(ca, server):
    deep = Authority(ca.directory, "intermediate", parent=ca).issue("deep")
    named_jks = shutil.copy(deep.pkcs12(), deep.base + ".jks")
    encrypted = write(server.base + ".both", read(server.certificate) + read(server.encrypted_key("key-secret")))
    for settings in (
        {"ssl.keystore.location": deep.pem},
        {"ssl.keystore.location": named_jks, "ssl.keystore.type": "JKS", "ssl.keystore.password": PASSWORD,
         "ssl.key.password": "key-secret", "ssl.truststore.location": ca.pkcs12(), "ssl.truststore.password": PASSWORD},
        {"ssl.keystore.location": encrypted, "ssl.key.password": "key-secret"},
        {"listener.name.ssl.ssl.keystore.key": read(server.key).replace("\n", " "),
         "listener.name.ssl.ssl.keystore.certificate.chain": read(server.certificate).replace("\n", "\\n")},
    ):
        with TlsNode(settings) as node, TlsClient(node.secured, ca.context()) as client:
            shown = str(client.settings(BROKER, "1")) + node.logged()
            shown += pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_text(encoding="utf-8")
            for secret in PASSWORD, "key-secret", read(server.key).split("\n")[1]:
                assert secret not in shown, secret
            assert "ignored" not in node.logged(), node.logged()


def unusable_settings_stop_the_start(ca, server):
    jks = pathlib.Path(ca.directory, "old.jks")
    jks.write_bytes(b"\xfe\xed\xfe\xed\0\0\0\2\0\0\0\0")
    mismatch = write(server.base + ".mismatch", read(server.key) + read(ca.certificate))
    good = broker_settings(server)
    for settings, words in (
        ({}, "there is no certificate"),
        ({"ssl.keystore.location": jks}, "keytool -importkeystore"),
        ({**good, "ssl.truststore.location": jks}, "ssl.truststore.location: JKS"),
        ({"ssl.keystore.location": server.base + ".absent"}, "server.absent"),
        ({"ssl.keystore.location": mismatch}, "no certificate that matches"),
        ({"ssl.keystore.location": server.pkcs12(), "ssl.keystore.password": "guess"}, "password of the store is wrong"),
        ({"ssl.keystore.location": server.encrypted_key()}, "check ssl.key.password"),
        ({**good, "ssl.enabled.protocols": "TLSv1.1"}, "must include TLSv1.2"),
        ({**good, "ssl.cipher.suites": "TLS_RSA_WITH_NULL_SHA256"}, "no supported suite"),
        ({**good, "listener.name.ssl.ssl.client.auth": "requird"}, "ssl.client.auth must be"),
        ({**good, "ssl.principal.mapping.rules": "RULE:(/x/"}, "ssl.principal.mapping.rules"),
        ({**good, "ssl.trustmanager.algorithm": "Spiffe"}, "only PKIX"),
        ({**good, "listener.name.ssl.ssl.trustmanager.algorithm": "Spiffe"}, "only PKIX"),
    ):
        said = refusal_to_start(settings)
        assert words in said and "guess" not in said, said


def client_certificates_decide_the_principal(ca, server):
    alice = ca.issue("alice", subject="/O=Shop, Inc/OU=Users/CN=Alice")
    mailer = ca.issue("mailer", subject="/CN=Mailer/emailAddress=m@x")
    bob, nobody = ca.issue("bob"), ca.issue("nobody", subject="/O=Unmapped")
    stranger, expired = Authority(ca.directory, "other").issue("stranger", "/CN=bob"), ca.issue("expired", "/CN=bob", days=-1)
    settings = {**broker_settings(server), "authorizer.class.name": AUTHORIZER,
                "ssl.principal.mapping.rules": "RULE:^CN=(.*?),OU=Users,.*$/$1/L, RULE:^(.*CN=.*)$/$1/",
                "super.users": "User:alice;User:1.2.840.113549.1.9.1=#16036d4078,CN=Mailer"}

    def may_create(node, identity):
        with TlsClient(node.secured, ca.context(identity)) as client:
            answer = client.call("create_topics", 7, validate_only=True, topics=[{"name": "t", "num_partitions": 1, "replication_factor": 1}])
            return answer["topics"][0]["error_code"] == "NONE"

    for mode in "required", "requested":
        with TlsNode({**settings, "ssl.client.auth": mode}) as node:
            assert may_create(node, alice) and may_create(node, mailer) and not may_create(node, bob)
            assert is_served(node.secured, ca.context()) == (mode == "requested")
            for rejected in stranger, expired, nobody:
                assert not is_served(node.secured, ca.context(rejected)), rejected.base
    with TlsNode(settings) as node:
        assert not may_create(node, alice), "without ssl.client.auth every client is anonymous"


def protocols_and_suites_follow_the_settings(ca, server):
    def agreed(node, newest):
        context = ca.context()
        context.maximum_version = newest
        with contextlib.suppress(ssl.SSLError, ConnectionError), TlsClient(node.secured, context) as client:
            return client.socket.cipher()[0]
        return None

    for settings, old, new in (
        ({"ssl.enabled.protocols": "TLSv1.3,TLSv1.2,TLSv1.1,TLSv1"}, "ECDHE-ECDSA-AES128-GCM-SHA256", "TLS_AES_128_GCM_SHA256"),
        ({"ssl.enabled.protocols": "TLSv1.3"}, None, "TLS_AES_128_GCM_SHA256"),
        ({"ssl.cipher.suites": "TLS_AES_256_GCM_SHA384"}, None, "TLS_AES_256_GCM_SHA384"),
        ({"ssl.cipher.suites": "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"}, *["ECDHE-ECDSA-AES256-GCM-SHA384"] * 2),
    ):
        with TlsNode({**broker_settings(server), **settings}) as node:
            assert (agreed(node, ssl.TLSVersion.TLSv1_2), agreed(node, ssl.TLSVersion.TLSv1_3)) == (old, new), settings


def settings_without_a_prefix_change_at_run_time(ca, server):
    def cipher():
        with TlsClient(node.secured, ca.context()) as client:
            return client.socket.cipher()[0]

    with TlsNode(broker_settings(server)) as node, Client(node.at) as admin:
        assert "Invalid TLS settings" in refusal(admin.alter, BROKER, "1", {"ssl.cipher.suites": "NONE"}).message
        admin.alter(BROKER, "1", {"ssl.cipher.suites": "TLS_AES_256_GCM_SHA384"})
        until(lambda: cipher() == "TLS_AES_256_GCM_SHA384", "the new suite")
        admin.alter(BROKER, "1", {"ssl.cipher.suites": None, "ssl.enabled.protocols": "TLSv1.2"})
        until(lambda: cipher().startswith("ECDHE"), "the older protocol")
        admin.alter(BROKER, "1", {"ssl.client.auth": "required"})
        until(lambda: not is_served(node.secured, ca.context()), "a certificate is required")
        assert is_served(node.secured, ca.context(server))


def pipelined_requests_and_unread_responses_arrive_whole(ca, server):
    stored = batch(records=record(value=os.urandom(200_000)))
    fetch = api("fetch").request.write({"topics": [{"topic": "t", "partitions": [
        {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}]}]}, 12)
    with TlsNode(broker_settings(server)) as node, TlsClient(node.secured, ca.context()) as client:
        client.create("t", 1)
        for _ in range(5):
            client.produce("t", 0, stored)
        expected = client.fetch("t", 0, 0)["records"]
        assert len(expected) == 5 * len(stored) and expected[-1000:] == stored[-1000:]
        for _ in range(30):  # more than the socket takes
            client.send_bytes(api("fetch"), 12, fetch)
        for _ in range(30):
            assert client.receive(api("fetch"), 12)["responses"][0]["partitions"][0]["records"] == expected
        frame = struct.pack(">ihhih", 10, 18, 0, 7, -1)
        client.socket.sendall(frame * 8000)  # more than one read takes, and then nothing wakes the broker
        size = struct.unpack(">i", client.take(4))[0]
        assert len(client.take(size + 7999 * (4 + size))) > 0


@contextlib.contextmanager
def steady_load(node, ca):
    """Requests on one open connection and on new ones. None may fail."""
    stop, errors = threading.Event(), []

    def work():
        try:
            context = ca.context()
            with TlsClient(node.secured, context) as old:
                while not stop.wait(0.01):
                    with TlsClient(node.secured, context) as new:
                        assert old.topics() == new.topics()
        except (OSError, AssertionError) as error:
            errors.append(error)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert not errors, errors


def serial_of(node, ca):
    with TlsClient(node.secured, ca.context()) as client:
        return client.serial()


def a_changed_file_is_reloaded_unless_it_is_bad(ca, server):
    live = write(server.base + ".live", read(server.pem))
    renewed, expired = ca.issue("renewed"), ca.issue("outdated", days=-1)
    with TlsNode({"ssl.keystore.location": live}) as node, steady_load(node, ca):
        first = serial_of(node, ca)
        for text, words in (read(renewed.key) + read(server.certificate), "no certificate that matches"), (read(expired.pem), "has expired"):
            write(live, text)
            until(lambda words=words: words in node.logged(), "the rejection")
            assert serial_of(node, ca) == first
        write(live, read(renewed.pem))
        until(lambda: serial_of(node, ca) != first, "the new certificate")


def a_dynamic_change_is_validated_and_survives_a_restart(ca, server):
    location, alice = "listener.name.ssl.ssl.keystore.location", ca.issue("alice")
    renewed = ca.issue("renewed", "/CN=server")
    with TlsNode(broker_settings(server)) as node:
        first = serial_of(node, ca)
        with steady_load(node, ca), Client(node.at) as admin:
            for change, words in (
                ({location: server.base + ".absent"}, "server.absent"),
                ({location: alice.pem}, "ssl.allow.dn.changes"),
                ({location: ca.issue("fewer", "/CN=server", names="DNS:localhost").pem}, "ssl.allow.san.changes"),
                ({"listener.name.ssl.ssl.principal.mapping.rules": "DEFAULT"}, "only at startup"),
                ({"listener.name.tls.ssl.client.auth": "required"}, "names no TLS listener"),
                ({"listener.name.plaintext.weir.ssl.crl.location": "/a"}, "names no TLS listener"),
            ):
                error = refusal(admin.alter, BROKER, "1", change)
                assert error.name == "INVALID_REQUEST" and words in error.message, error
            assert location not in admin.settings(BROKER, "1")
            admin.alter(BROKER, "1", {location: renewed.pkcs12(), "listener.name.ssl.ssl.keystore.password": PASSWORD})
            second = until(lambda: (now := serial_of(node, ca)) != first and now, "the new certificate")
            assert PASSWORD not in str(admin.settings(BROKER, "1"))
        node.stop()
        assert serial_of(node.start(), ca) == second
        node.stop()
        os.remove(renewed.base + ".p12")
        assert serial_of(node.start(), ca) == first, "without its file, the static settings are used"
        with Client(node.at) as admin:
            admin.alter(BROKER, "1", {location: None, "listener.name.ssl.ssl.client.auth": "required"})
        until(lambda: not is_served(node.secured, ca.context()), "a certificate is required")
        assert is_served(node.secured, ca.context(alice))


def settings_can_be_stored_before_their_listener_exists(ca, server):
    node = TlsNode({})
    node.set(f"listeners=PLAINTEXT://{node.at}")
    with node:
        with Client(node.at) as admin:
            prefix = "listener.name.ssl."
            admin.alter(BROKER, "1", {**broker_settings(server, prefix), prefix + "ssl.client.auth": "required"})
        node.stop()
        node.set(f"listeners=PLAINTEXT://{node.at},SSL://{node.secured}")
        node.start()
        assert is_served(node.secured, ca.context(ca.issue("alice")))
        assert not is_served(node.secured, ca.context())


def a_start_does_not_fall_back_to_weaker_settings(ca, server):
    trusted = shutil.copy(ca.certificate, ca.base + ".trusted")
    with TlsNode({"ssl.keystore.location": server.pem}) as node:
        with Client(node.at) as admin:
            admin.alter(BROKER, "1", {"listener.name.ssl.ssl.client.auth": "required", "listener.name.ssl.ssl.truststore.location": trusted})
        node.stop()
        os.remove(trusted)
        for correction in "ssl.client.auth=required", f"ssl.truststore.location={ca.certificate}":
            try:
                node.start()
            except RuntimeError as error:
                assert "ca.trusted" in str(error), error
            assert node.process is None, "it has started without the stored settings"
            node.set(correction)
        assert is_served(node.start().secured, ca.context(server)) and not is_served(node.secured, ca.context())


def client_hello(ca):
    output = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ca.context().wrap_bio(ssl.MemoryBIO(), output, server_hostname="localhost").do_handshake()
    return output.read()


def the_wrong_protocol_and_silence_end_a_connection(ca, server):
    def is_closed_with(node, address, data, words):
        with connect(address) as connection, contextlib.suppress(ConnectionError):
            connection.sendall(data)
            read_to_end(connection)
        return until(lambda: words in node.logged(), words)

    with TlsNode(broker_settings(server)) as node:
        assert is_closed_with(node, node.secured, struct.pack(">ihhih", 10, 18, 0, 7, -1), "does not use TLS")
        assert is_closed_with(node, node.at, client_hello(ca), "this listener does not")
    with TlsNode({**broker_settings(server), "weir.authentication.timeout.ms": 200}) as node:
        for data in b"", client_hello(ca)[:50], client_hello(ca):
            assert is_closed_with(node, node.secured, data, "weir.authentication.timeout.ms")


def a_sasl_listener_serves_nothing_before_the_login(ca, server):
    settings = {**broker_settings(server), "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SASL_SSL",
                "sasl.enabled.mechanisms": "SCRAM-SHA-256", "listener.name.ssl.scram-sha-256.sasl.jaas.config": entry("SCRAM-SHA-256"),
                "ssl.client.auth": "required", "sasl.server.max.receive.size": 1000}
    with TlsNode(settings) as node:
        assert not is_served(node.secured, ca.context(server))
        with TlsClient(node.secured, ca.context()) as client:  # ssl.client.auth needs the listener's prefix here
            assert client.call("api_versions", 0)["error_code"] == "NONE"
            assert client.call("sasl_handshake", 1, mechanism="SCRAM-SHA-256")["error_code"] == "NONE"
            assert client.call("api_versions", 0)["error_code"] == "ILLEGAL_SASL_STATE"
            assert read_to_end(client.socket) == b""
        with TlsClient(node.secured, ca.context()) as client:
            client.socket.sendall(struct.pack(">i", 1001))
            assert read_to_end(client.socket) == b""
        assert "requires SASL" in node.logged() and "sasl.server.max.receive.size" in node.logged()


def stalled_handshakes_do_not_keep_clients_out(ca, server):
    hello = client_hello(ca)
    settings = {**broker_settings(server), "weir.memory.limit.bytes": "64MiB", "weir.cores": 1, "weir.authentication.timeout.ms": 600000}
    with TlsNode(settings) as node, contextlib.ExitStack() as stack:
        for _ in range(100):
            stack.enter_context(connect(node.secured)).sendall(hello)
        assert is_served(node.secured, ca.context())
        assert "stalled in its TLS handshake" in node.logged()
        for _ in range(20):
            stack.enter_context(connect(node.secured)).sendall(hello)
        node.stop()  # in the middle of handshakes


def a_client_that_has_closed_its_side_gets_its_response(ca, server):
    with TlsNode(broker_settings(server)) as node, TlsClient(node.secured, ca.context()) as client:
        client.send_bytes(api("api_versions"), 0, b"")
        socket.socket.shutdown(client.socket, socket.SHUT_WR)
        assert client.receive(api("api_versions"), 0)["error_code"] == "NONE"


def the_variables_of_kafkas_image_are_honoured(ca, server):
    variables = {"KAFKA_SSL_KEYSTORE_FILENAME": server.pkcs12(), "KAFKA_SSL_CLIENT_AUTH": "required",
                 "KAFKA_SSL_KEYSTORE_CREDENTIALS": write(server.base + ".creds", PASSWORD + "\n"),
                 "KAFKA_SSL_TRUSTSTORE_FILENAME": ca.certificate}
    try:
        os.environ.update(variables)
        with TlsNode({}) as node:
            assert is_served(node.secured, ca.context(server)) and not is_served(node.secured, ca.context())
        os.environ["KAFKA_SSL_KEYSTORE_CREDENTIALS"] = "weir-test-absent"
        assert "/etc/kafka/secrets/weir-test-absent" in (said := refusal_to_start({})), said
    finally:
        for name in variables:
            del os.environ[name]


def librdkafka_produces_and_consumes(ca, server):
    data = b"".join(os.urandom(10000).hex().encode() + b"\n" for _ in range(200))
    with TlsNode({**broker_settings(server), "ssl.client.auth": "required"}) as node:
        kcat = ["kcat", "-b", node.secured, "-t", "t", "-X", "security.protocol=ssl", "-X", f"ssl.ca.location={ca.certificate}",
                "-X", f"ssl.certificate.location={server.certificate}", "-X", f"ssl.key.location={server.key}"]
        run(*kcat, "-P", stdin=data)
        assert run(*kcat, "-C", "-c", "200", "-q") == data


def kafka_python_logs_in_over_tls(ca, server):
    kafka = importlib.import_module("kafka")
    with TlsNode({**broker_settings(server), "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SASL_SSL",
                  "sasl.enabled.mechanisms": "PLAIN", "listener.name.ssl.plain.sasl.jaas.config": entry("PLAIN", 'user_ann="s"')}) as node:
        producer = kafka.KafkaProducer(bootstrap_servers=node.secured, security_protocol="SASL_SSL", ssl_context=ca.context(),
                                       sasl_mechanism="PLAIN", sasl_plain_username="ann", sasl_plain_password="s", api_version=(2, 5))
        try:
            assert producer.send("t", os.urandom(50_000)).get(WAIT_S).offset == 0
        finally:
            producer.close()


def main():
    tests = Tests()
    if not certificates.available():
        tests.skip("TLS", "openssl is not installed")
        tests.end()
    cases = [every_store_format_is_read, unusable_settings_stop_the_start, client_certificates_decide_the_principal,
             protocols_and_suites_follow_the_settings, pipelined_requests_and_unread_responses_arrive_whole,
             settings_without_a_prefix_change_at_run_time, settings_can_be_stored_before_their_listener_exists,
             a_changed_file_is_reloaded_unless_it_is_bad, a_dynamic_change_is_validated_and_survives_a_restart,
             the_wrong_protocol_and_silence_end_a_connection, stalled_handshakes_do_not_keep_clients_out,
             a_sasl_listener_serves_nothing_before_the_login, a_start_does_not_fall_back_to_weaker_settings,
             a_client_that_has_closed_its_side_gets_its_response, the_variables_of_kafkas_image_are_honoured]
    if missing("kcat"):
        tests.skip("librdkafka", "kcat is not installed")
    else:
        cases.append(librdkafka_produces_and_consumes)
    if importlib.util.find_spec("kafka") is None:
        tests.skip("kafka-python", "python3-kafka is not installed")
    else:
        cases.append(kafka_python_logs_in_over_tls)
    with tempfile.TemporaryDirectory(prefix="weir-test-") as directory:
        ca = Authority(directory)
        server = ca.issue("server")
        for case in cases:
            if len(sys.argv) == 1 or sys.argv[1] in case.__name__:
                tests.test(case, ca, server)
    tests.end()


if __name__ == "__main__":
    main()
