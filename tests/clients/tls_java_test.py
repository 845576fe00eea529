#!/usr/bin/env python3
"""Stores made by Java's keytool, and Kafka's Java client with a client certificate."""
import os
import shlex
import shutil
import subprocess
import tempfile

import certificates
from ask import Client
from certificates import PASSWORD, Authority, read, write
from node import KAFKA, Tests, missing, run
from tls_node import AUTHORIZER, TlsNode, refusal_to_start

RECORDS = 300
QUIET_JVM = "-J-XX:TieredStopAtLevel=1"


def the_advised_command_converts_a_jks_store(ca):
    jks = os.path.join(ca.directory, "trust.jks")
    run("keytool", QUIET_JVM, "-importcert", "-noprompt", "-storetype", "JKS", "-keystore", jks, "-storepass", PASSWORD, "-file", ca.certificate)
    said = refusal_to_start({"ssl.keystore.location": ca.issue("server").pem, "ssl.truststore.location": jks})
    advice = shlex.split(said[said.index("keytool"):said.index(jks) + len(jks)])
    run(*advice, QUIET_JVM, "-srcstorepass", PASSWORD, "-deststorepass", PASSWORD, folder=ca.directory)


def a_java_producer_authenticates_with_its_certificate(ca):
    stores = {"ssl.truststore.location": os.path.join(ca.directory, "store.p12"), "ssl.truststore.password": PASSWORD,
              "ssl.keystore.password": PASSWORD}
    client = {**stores, "security.protocol": "SSL", "ssl.keystore.location": ca.issue("ann", "/O=Shop/CN=ann", rsa=True).pkcs12()}
    file = write(os.path.join(ca.directory, "client.properties"), "".join(f"{key}={value}\n" for key, value in client.items()))
    with TlsNode({**stores, "ssl.keystore.location": shutil.copy(ca.issue("server", rsa=True).pkcs12(), ca.base + ".jks"),
                  "ssl.client.auth": "required", "authorizer.class.name": AUTHORIZER,
                  "super.users": "User:CN=ann,O=Shop;User:ANONYMOUS"}) as node:
        run(KAFKA, "run", "console-producer", "--bootstrap-server", node.secured, "--topic", "t", "--command-config", file,
            stdin=(read(ca.certificate).replace("\n", "") * 20 + "\n").encode() * RECORDS)
        with Client(node.at) as plain:
            assert plain.end_of("t", 0) == RECORDS


def main():
    tests = Tests()
    if not certificates.available() or missing("java", "keytool", "mvn"):
        tests.skip("TLS with Java", "openssl, java, keytool or mvn is not installed")
    elif subprocess.run([KAFKA, "get"], capture_output=True, check=False).returncode != 0:
        tests.skip("TLS with Java", "Kafka's jars cannot be fetched")
    else:
        with tempfile.TemporaryDirectory(prefix="weir-test-") as directory:
            ca = Authority(directory)
            tests.test(the_advised_command_converts_a_jks_store, ca)
            tests.test(a_java_producer_authenticates_with_its_certificate, ca)
    tests.end()


if __name__ == "__main__":
    main()
