#!/usr/bin/env python3
"""A broker logs in to a link's source with keys and certificates that it gets as content, and never opens their paths."""
import base64
import pathlib
import tarfile
import tempfile
import time

import certificates
from ask import Client
from cli import attempt, retry, rows, weir
from identity_servers import (
    CLIENT_ID,
    CLIENT_SECRET,
    NO_KDC,
    NO_PROVIDER,
    Kdc,
    Key,
    Provider,
)
from links import small_node, status
from node import Node, Tests, until
from sasl import SHA_512, SaslNode, entry, jaas, upsertion
from tls_node import TlsNode

OAUTH = "OAUTHBEARER"


def content(path):
    return base64.b64encode(pathlib.Path(path).read_bytes()).decode()


def problem(target, source, properties):
    """Why the target cannot connect, or None."""
    text = "".join(f"{name}={value}\n" for name, value in properties.items())
    with Client(target.at) as client:
        answer = client.call("plan_link", 0, bootstrap_servers=source.secured, properties=text.encode(), connect_only=True)
    assert answer["error_code"] != "NONE" or answer["source_cluster_id"], answer
    return answer["error_message"]


def login(mechanism, options):
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.jaas.config": entry(mechanism, options)}


def mutual_tls(target, authority):
    settings = {**certificates.broker_settings(authority.issue("source")), "ssl.client.auth": "required"}
    store = authority.issue("link").pkcs12()
    trust = {"security.protocol": "SSL", "ssl.truststore.location": "/nowhere/ca", "weir.file.truststore": content(authority.certificate)}
    keys = {"ssl.keystore.location": store, "ssl.keystore.password": certificates.PASSWORD}
    with TlsNode(settings) as source:
        assert problem(target, source, {**trust, **keys, "weir.file.keystore": content(store)}) is None
        assert "names a file" in problem(target, source, {**trust, **keys})
        assert "certificate" in problem(target, source, trust)
        assert "TLS" in problem(target, source, {"security.protocol": "SSL"})


def scram(target):
    with SaslNode(SHA_512, jaas(SHA_512)) as source, source.anonymous() as client:
        assert client.alter_users([upsertion("ann", "right", SHA_512)]) == {"ann": "NONE"}
        assert problem(target, source, login(SHA_512, 'username="ann" password="right"')) is None
        refusal = problem(target, source, login(SHA_512, 'username="ann" password="hunter2"'))
        assert "refused" in refusal and "hunter2" not in refusal + target.log_of_this_start(), refusal


def only_the_metadata_log_has_the_login():
    secret = "hunter2-of-the-link"

    def holders(folder):
        return [path for path in pathlib.Path(folder).rglob("*") if path.is_file() and secret.encode() in path.read_bytes()]

    with tempfile.TemporaryDirectory() as bucket, tempfile.TemporaryDirectory() as folder:
        store = (f"weir.remote.url=file://{bucket}", "weir.remote.state.topic.num.partitions=1", "weir.backup.interval.ms=200",
                 "weir.backup.key=" + "k" * 32)
        properties = {**login(SHA_512, f'username="ann" password="{secret}"'), "basic.auth.user.info": f"ann:{secret}"}
        file = certificates.write(f"{folder}/login", "".join(f"{name}={value}\n" for name, value in properties.items()))
        with SaslNode(SHA_512, jaas(SHA_512)) as source, small_node(*store, "weir.audit.enable=true") as target, small_node() as standby:
            with source.anonymous() as client:
                client.alter_users([upsertion("ann", secret, SHA_512)])
            retry(target.at, "config", "set", "root=debug", "--loggers")
            weir(target.at, "link", "create", "old", "--source", source.secured, "--source-config", file)
            weir(target.at, "topic", "create", "tiered", "-c", "remote.storage.enable=true")
            weir(target.at, "backup", "enable")
            retry(standby.at, "link", "create", "dr", "--source", target.at)
            until(lambda: rows(target.at, "backup", "status")[0]["checkpoint_ms"] and status(standby.at, "dr")["checkpoint_state"] == "following")
            weir(target.at, "topic", "create", "later")  # later checkpoints must have the link too
            changed_ms = time.time() * 1000
            until(lambda: rows(target.at, "backup", "status")[0]["checkpoint_ms"] > changed_ms)
            weir(target.at, "backup", "disable")
            for command in ("link list -o json", "link status old -o json", "export", "consume __audit_log -e"):
                assert secret not in "".join(weir(target.at, *command.split())), command
            attempt(target.at, "debug", "bundle", f"{folder}/bundle.tar")
            with tarfile.open(f"{folder}/bundle.tar") as bundle:
                assert not any(secret.encode() in bundle.extractfile(member).read() for member in bundle if member.isfile())
            with Client(target.at) as client:
                checkpoint = until(lambda: client.call("take_checkpoint", 0, with_secrets=True)["checkpoint"])
            assert b"tiered" in checkpoint and secret.encode() not in checkpoint
            target.stop()
            standby.stop()
            assert secret not in target.log_of_this_start() and not holders(bucket) and not holders(standby.data)
            assert holders(target.data) and all("metadata" in str(path) and path.stat().st_mode & 0o007 == 0 for path in holders(target.data))
            with small_node(*store) as restored:
                retry(restored.at, "backup", "restore", "--all", "--read-only")
                weir(restored.at, "link", "resume", "old")
                until(lambda: status(restored.at, "old")["state"] == "active")


def oauth(target, authority):
    key, trust = Key("key"), f'ssl.truststore.type=PEM ssl.truststore.location="{authority.certificate}"'
    with Provider(key, identity=authority.issue("provider")) as provider, SaslNode(OAUTH, jaas(OAUTH, trust), *provider.settings) as source:
        properties = {**login(OAUTH, f'clientId={CLIENT_ID} clientSecret="{CLIENT_SECRET}" {trust}'),
                      "sasl.oauthbearer.token.endpoint.url": f"{provider.url}/token"}
        other = certificates.Authority(authority.directory, "other")
        assert problem(target, source, {**properties, "weir.file.oauth.ca": content(authority.certificate)}) is None
        assert "token endpoint" in problem(target, source, {**properties, "weir.file.oauth.ca": content(other.certificate)})
        assert problem(target, source, {**login(OAUTH, ""), "sasl.oauthbearer.token.endpoint.url": "file:/nowhere",
                                        "weir.file.oauth.token": base64.b64encode(key.token().encode()).decode()}) is None


def kerberos():
    with Kdc("kafka/localhost", "ann", "bob") as kdc, SaslNode("GSSAPI", jaas("GSSAPI", kdc.options("kafka/localhost"))) as source, Node() as target:
        properties = {**login("GSSAPI", kdc.options("ann")), "sasl.kerberos.service.name": "kafka"}
        assert problem(target, source, {**properties, "weir.file.keytab": content(kdc.keytab("ann"))}) is None
        # Neither the file at the path nor the tickets of the first login may help.
        assert "Kerberos" in problem(target, source, {**properties, "weir.file.keytab": content(kdc.keytab("bob"))})


def main():
    tests = Tests()
    with Node() as target, tempfile.TemporaryDirectory() as folder:
        tests.test(scram, target)
        if not certificates.available() or NO_PROVIDER:
            tests.skip("TLS and OAuth", NO_PROVIDER or "openssl is not installed")
        else:
            authority = certificates.Authority(folder)
            tests.test(mutual_tls, target, authority)
            tests.test(oauth, target, authority)
    tests.test(only_the_metadata_log_has_the_login)
    if NO_KDC:
        tests.skip("kerberos", NO_KDC)
    else:
        tests.test(kerberos)
    tests.end()


if __name__ == "__main__":
    main()
