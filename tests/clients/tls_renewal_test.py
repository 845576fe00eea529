#!/usr/bin/env python3
"""Certificates over time: renewed and cross-signed authorities, keys with old ciphers, revocation lists, and renewals on a node."""
import datetime
import json
import os
import pathlib
import ssl
import subprocess
import sys
import tempfile

import certificates
from ask import BROKER, Client
from certificates import PASSWORD, Authority, broker_settings, openssl, read, write
from node import CLI, WAIT_S, Tests, until
from tls_cluster import TlsCluster, protocols, voters
from tls_node import (
    AUTHORIZER,
    TlsClient,
    TlsNode,
    is_served,
    refusal,
    refusal_to_start,
)

try:
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
except ImportError:
    x509 = None

CRL = "weir.ssl.crl.location"


def in_days(days):
    return datetime.datetime.now(datetime.UTC).replace(tzinfo=None) + datetime.timedelta(days=days)


def parsed(holder):
    """The certificate and the key of an Authority or an Identity."""
    return (x509.load_pem_x509_certificate(read(holder.certificate).encode()),
            serialization.load_pem_private_key(read(holder.key).encode(), None))


def reissued(holder, issuer, start=-2, end=30):
    """Another certificate for the same name and key, as PEM. The dates are in days from now."""
    old, (parent, key) = parsed(holder)[0], parsed(issuer)
    builder = x509.CertificateBuilder(parent.subject, old.subject, old.public_key(), x509.random_serial_number(), in_days(start), in_days(end))
    for extension in old.extensions:
        if not isinstance(extension.value, x509.AuthorityKeyIdentifier):
            builder = builder.add_extension(extension.value, extension.critical)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def revocation_list(authority, *revoked, days=7, signer=None):
    builder = x509.CertificateRevocationListBuilder(parsed(authority)[0].subject, in_days(-3), in_days(days))
    for holder in revoked:
        builder = builder.add_revoked_certificate(x509.RevokedCertificateBuilder(parsed(holder)[0].serial_number, in_days(-3)).build())
    return builder.sign(parsed(signer or authority)[1], hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def tls_findings(address, *options):
    done = subprocess.run([CLI, "cluster", "health", "-b", address, "-o", "json", *options], capture_output=True, text=True,
                          timeout=WAIT_S, check=False)
    found = [row for row in json.loads(done.stdout or "[]") if row["check"] == "tls"]
    assert done.returncode != 0 or not found, done
    return str(found) if found else ""


def still_serves(client):
    try:
        client.topics()
    except (ConnectionError, ssl.SSLError):
        return False
    return True


def the_chain_has_valid_issuers_and_cross_certificates(folder):
    old, new, other = Authority(folder, "old"), Authority(folder, "new"), Authority(folder, "other")
    middle = Authority(folder, "middle", new)
    server = middle.issue("server")
    store = (read(server.key) + reissued(server, middle, end=-1) + read(server.certificate) + reissued(middle, new, end=-1) +
             reissued(middle, new, start=1, end=90) + read(new.certificate) + read(middle.certificate) + reissued(new, other, end=-1) +
             reissued(new, old))
    with TlsNode({"ssl.keystore.location": write(server.base + ".store", store)}) as node:
        assert is_served(node.secured, new.context()) and is_served(node.secured, old.context())
        sent = subprocess.run(["openssl", "s_client", "-showcerts", "-connect", node.secured], input="", capture_output=True, text=True,
                              timeout=WAIT_S, check=False).stdout
        chain = [x509.load_pem_x509_certificate(("-----BEGIN" + text).encode()) for text in sent.split("-----BEGIN")[1:]]
        assert chain[:2] == [parsed(server)[0], parsed(middle)[0]] and chain[2].issuer == parsed(old)[0].subject, chain
        assert len(chain) == 5 and all(c.not_valid_after > in_days(0) for c in chain), chain


def weak_certificates_are_left_out_unless_the_chain_needs_them(folder):
    root, old = Authority(folder, "root"), Authority(folder, "old")
    middle = Authority(folder, "middle", root)
    server, short = middle.issue("server"), str(folder / "short")
    openssl("req", "-x509", "-newkey", "rsa:768", "-nodes", "-subj", "/CN=short", "-keyout", short + ".key", "-out", short + ".crt")

    def signed(holder, issuer, digest):
        openssl("req", "-x509", "-key", holder.key, "-subj", "/" + parsed(holder)[0].subject.rfc4514_string(), digest,
                "-CA", issuer + ".crt", "-CAkey", issuer + ".key", "-out", str(folder / "signed"))
        return read(str(folder / "signed"))

    own, weak_middle = read(server.key) + read(server.certificate), signed(middle, root.base, "-sha1")
    store = (own + read(middle.certificate) + weak_middle + read(root.certificate) + signed(root, old.base, "-sha1") +
             signed(root, short, "-sha256") + read(short + ".crt"))
    with TlsNode({"ssl.keystore.location": write(server.base + ".store", store)}) as node:
        assert is_served(node.secured, root.context())
    assert "too weak" in (said := refusal_to_start({"ssl.keystore.location": write(server.base + ".store", own + weak_middle)})), said


def an_obsolete_cipher_is_named(folder):
    server, legacy = Authority(folder).issue("server"), ("-provider", "legacy", "-provider", "default", "-passout", "pass:" + PASSWORD)
    key = server.base + ".old"
    for command, cipher in ((("pkcs8", "-topk8", "-v1", "PBE-MD5-DES"), "DES-CBC"), (("pkcs8", "-topk8", "-v1", "PBE-SHA1-RC4-128"), "RC4"),
                            (("pkcs8", "-topk8", "-v2", "rc2-cbc"), "RC2-CBC"), (("pkey", "-traditional", "-des"), "DES-CBC")):
        openssl(*command, *legacy, "-in", server.key, "-out", key)
        said = refusal_to_start({"ssl.keystore.location": write(key, read(key) + read(server.certificate)), "ssl.key.password": PASSWORD})
        assert f"encrypted with {cipher}, which is obsolete" in said, said
    said = refusal_to_start({"ssl.keystore.location": server.pkcs12("-legacy", "-keypbe", "PBE-SHA1-RC2-40"), "ssl.keystore.password": PASSWORD})
    assert "encrypted with RC2-40-CBC" in said, said
    openssl("pkcs8", "-topk8", "-v1", "PBE-SHA1-3DES", *legacy, "-in", server.key, "-out", key)
    assert "check ssl.key.password" in (said := refusal_to_start({"ssl.keystore.location": key, "ssl.key.password": "guess"})), said


def revoked_clients_are_cut_off(folder):
    ca, unlisted = Authority(folder), Authority(folder, "unlisted")
    server, ann, bob = ca.issue("server"), ca.issue("ann"), ca.issue("bob")
    lists = write(ca.base + ".crl", revocation_list(ca))
    trusted = write(ca.base + ".trusted", read(ca.certificate) + read(unlisted.certificate))
    with TlsNode({**broker_settings(server), "ssl.truststore.location": trusted, "ssl.client.auth": "required", CRL: lists}) as node, \
            TlsClient(node.secured, ca.context(ann)) as revoked, TlsClient(node.secured, ca.context(bob)) as kept:
        assert still_serves(revoked) and not is_served(node.secured, ca.context(unlisted.issue("eve")))
        write(lists, revocation_list(ca, ann, days=-1))
        assert "expired revocation list" in until(lambda: tls_findings(node.at), "the finding")
        until(lambda: not still_serves(revoked), "the end of the revoked client's connection")
        assert not is_served(node.secured, ca.context(ann))
        assert still_serves(kept) and is_served(node.secured, ca.context(bob))
        write(lists, revocation_list(ca)[:-80])
        until(lambda: "damaged" in tls_findings(node.at), "the damaged list's finding")
        assert not is_served(node.secured, ca.context(ann)) and is_served(node.secured, ca.context(bob))
        openssl("crl", "-in", write(lists + ".pem", revocation_list(ca, bob)), "-outform", "DER", "-out", lists + ".der")
        os.replace(lists + ".der", lists)
        until(lambda: not tls_findings(node.at), "a healthy broker")
        until(lambda: not still_serves(kept), "the end of the other client's connection")
        assert is_served(node.secured, ca.context(ann))

        for text, verifies, status in (revocation_list(ca), "true", 0), (revocation_list(ca, server), "true", 5), (revocation_list(ca), "false", 2):
            settings = {"security.protocol": "SSL", **broker_settings(ann), "ssl.crl.location": write(ca.base + ".own", text),
                        "enable.ssl.certificate.verification": verifies}
            file = write(ca.base + ".properties", "".join(f"{key}={value}\n" for key, value in settings.items()))
            done = subprocess.run([CLI, "topic", "list", "-b", node.secured, "--command-config", file], capture_output=True, text=True,
                                  timeout=WAIT_S, check=False)
            assert done.returncode == status and (status != 5 or "revoked" in done.stderr), done


def a_revoked_authority_takes_its_certificates_along(folder):
    ca = Authority(folder)
    sent, stored, good = (Authority(folder, name, ca) for name in ("sent", "stored", "good"))
    lists = write(ca.base + ".crl", revocation_list(ca, sent, stored) + "".join(map(revocation_list, (sent, stored, good))))
    trusted = write(ca.base + ".trusted", read(ca.certificate) + read(stored.certificate))
    setting = f"listener.name.ssl.{CRL}"
    with TlsNode({**broker_settings(ca.issue("server")), "ssl.truststore.location": trusted, "ssl.client.auth": "required"}) as node:
        contexts = [ca.context(authority.issue("ann")) for authority in (sent, stored, good)]
        with TlsClient(node.secured, contexts[0]) as early, Client(node.at) as admin:
            assert "cannot use the revocation list" in refusal(admin.alter, BROKER, "1", {setting: ca.certificate}).message
            admin.alter(BROKER, "1", {setting: lists})
            until(lambda: not still_serves(early), "the open connection's end")
        until(lambda: [is_served(node.secured, context) for context in contexts] == [False, False, True], "the revocations")
        node.stop()
        os.remove(lists)
        try:
            node.start()
        except RuntimeError as error:
            assert "ca.crl" in str(error), error
        assert node.process is None, "it has started without the revocation list"


def an_unusable_list_stops_the_start(folder):
    ca, stranger = Authority(folder), Authority(folder, "stranger")
    settings = {**broker_settings(ca.issue("server")), "ssl.client.auth": "required"}
    for text, words in ("", "empty"), (revocation_list(ca, signer=stranger), "signature"), (revocation_list(ca) + revocation_list(ca)[:99], "damaged"):
        assert words in (said := refusal_to_start({**settings, CRL: write(ca.base + ".crl", text)})), said
    assert "ca.absent" in (said := refusal_to_start({**settings, CRL: ca.base + ".absent"})), said
    openssl("req", "-x509", "-key", ca.key, "-subj", "/CN=Test ca", "-addext", "keyUsage=keyCertSign", "-out", ca.certificate)
    assert "cRLSign" in (said := refusal_to_start({**settings, CRL: write(ca.base + ".crl", revocation_list(ca))})), said


def a_node_keeps_a_certificate_that_the_others_accept(_):
    with TlsCluster(3) as cluster:
        ca, (first, second, third) = cluster.ca, cluster.members
        own = {member: ca.issue(f"node{member.number}", "/CN=node") for member in cluster.members}
        lists = write(ca.base + ".crl", revocation_list(ca))
        for member in cluster.members:
            member.listen("CLIENT", "INTERNAL", "CONTROLLER")
            member.settings.update(broker_settings(own[member]))
        cluster.set({**protocols(CLIENT="SSL", INTERNAL="SSL", CONTROLLER="SSL"), **voters(cluster.members), CRL: lists,
                     "ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([a-z]+)$/$1/",
                     "authorizer.class.name": AUTHORIZER, "super.users": "User:node"})
        cluster.start()
        cluster.weir(first, "cluster", "health")

        def findings():
            return tls_findings(second.at, "--command-config", cluster.folder + "/client.properties")

        def serial(listener):
            with TlsClient(first.address(listener), ca.context(cluster.node)) as client:
                return client.serial()

        before = serial("INTERNAL")
        for renewed, words in ((ca.issue("elsewhere", "/CN=node", names="DNS:elsewhere"), "connect to localhost"),
                               (ca.issue("unmapped", "/O=node"), "no rule"), (ca.issue("renamed"), "User:renamed lacks ClusterAction")):
            write(own[first].pem, read(renewed.pem))
            until(lambda words=words: words in findings(), words)
            assert serial("INTERNAL") == serial("CONTROLLER") == before and is_served(first.at, ca.context(cluster.node))
        cluster.weir(second, "acl", "add", "renamed", "--operation", "ClusterAction", "--cluster", "--host", "127.0.0.0/8", "--host", "::1")
        until(lambda: not findings() and serial("INTERNAL") != before, "the renewal")

        write(lists, revocation_list(ca, own[third]))
        until(lambda: "revoked" in first.logged() and "revoked" in second.logged(), "the end of the revoked node's connections")
        until(lambda: "rejects its own certificate" in third.logged(), "the revoked node's error")


def a_broker_checks_the_certificate_that_it_shows_to_controllers(_):
    with TlsCluster(2) as cluster:
        controller, broker = cluster.members
        own = cluster.ca.issue("broker", "/CN=node")
        controller.listen("CONTROLLER")
        broker.listen("INTERNAL")
        cluster.set({**protocols(INTERNAL="PLAINTEXT", CONTROLLER="SSL"), **voters([controller]), **broker_settings(cluster.node),
                     "authorizer.class.name": AUTHORIZER, "super.users": "User:CN=node;User:ANONYMOUS"})
        controller.settings.update({"process.roles": "controller", "ssl.client.auth": "required"})
        broker.settings.update({"process.roles": "broker", **broker_settings(own)})
        cluster.start()
        right = read(own.pem)
        for renewed, words in ((Authority(cluster.folder, "other").issue("foreign", "/CN=node"), "local issuer"),
                               (cluster.ca.issue("renamed"), "lacks ClusterAction")):
            write(own.pem, read(renewed.pem))
            until(lambda words=words: words in tls_findings(broker.address("INTERNAL")), words)
        write(own.pem, right)
        until(lambda: not tls_findings(broker.address("INTERNAL")), "the end of the finding")


def main():
    tests = Tests()
    for case in (the_chain_has_valid_issuers_and_cross_certificates, weak_certificates_are_left_out_unless_the_chain_needs_them,
                 an_obsolete_cipher_is_named, revoked_clients_are_cut_off, a_revoked_authority_takes_its_certificates_along,
                 an_unusable_list_stops_the_start, a_node_keeps_a_certificate_that_the_others_accept,
                 a_broker_checks_the_certificate_that_it_shows_to_controllers):
        if x509 is None or not certificates.available():
            tests.skip(case.__name__, "openssl or python3-cryptography is not installed")
        elif len(sys.argv) == 1 or sys.argv[1] in case.__name__:
            with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
                tests.test(case, pathlib.Path(folder))
    tests.end()


if __name__ == "__main__":
    main()
