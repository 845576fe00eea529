#!/usr/bin/env python3
"""What TLS needs from the system: no OpenSSL module for stores from Java 8, and a low priority for handshakes."""
import os
import pathlib
import shutil
import tempfile

import certificates
from certificates import PASSWORD, Authority, broker_settings
from node import Tests
from tls_node import TlsClient, TlsNode


def without_modules(store, ca):
    """A node that cannot find OpenSSL's legacy provider."""
    os.environ["OPENSSL_MODULES"] = ca.directory
    node = TlsNode({"ssl.keystore.location": store, "ssl.keystore.password": PASSWORD})
    try:
        node.start()
        with TlsClient(node.secured, ca.context()) as client:
            client.topics()
        return "served"
    except RuntimeError as error:
        return str(error)
    finally:
        del os.environ["OPENSSL_MODULES"]
        node.kill9()
        shutil.rmtree(node.data)


def a_store_from_java_8_is_read(ca, server):
    assert without_modules(server.pkcs12("-legacy"), ca) == "served"


def another_old_cipher_and_a_wrong_password_are_refused(ca, server):
    for options in ("-certpbe", "PBE-SHA1-RC4-40"), ("-nomac", "-certpbe", "PBE-SHA1-RC2-40", "-passout", "pass:another"):
        said = without_modules(server.pkcs12("-legacy", *options), ca)
        assert "cannot decrypt the certificates" in said, said


def only_handshake_threads_have_a_low_priority(ca, server):
    with TlsNode(broker_settings(server)) as node, TlsClient(node.secured, ca.context()) as client:
        client.topics()
        policies = {}
        for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
            name = (task / "comm").read_text(encoding="ascii").strip()
            policies[name] = os.sched_getscheduler(int(task.name)), os.getpriority(os.PRIO_PROCESS, int(task.name))
        normal = os.sched_getscheduler(0), os.getpriority(os.PRIO_PROCESS, node.process.pid)
        assert policies.pop("handshake") == (os.SCHED_BATCH, min(normal[1] + 5, 19))
        assert set(policies.values()) == {normal}, policies


def main():
    tests = Tests()
    if not certificates.available():
        tests.skip("TLS", "openssl is not installed")
    else:
        with tempfile.TemporaryDirectory(prefix="weir-test-") as directory:
            ca = Authority(directory)
            server = ca.issue("server")
            for case in (a_store_from_java_8_is_read, another_old_cipher_and_a_wrong_password_are_refused,
                         only_handshake_threads_have_a_low_priority):
                tests.test(case, ca, server)
    tests.end()


if __name__ == "__main__":
    main()
