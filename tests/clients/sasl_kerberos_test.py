#!/usr/bin/env python3
"""GSSAPI against a real KDC: the command line and kcat log in, and rules turn principals into user names."""
import glob
import json
import os
import tempfile
from unittest import mock

from identity_servers import NO_KDC, REALM, Kdc
from node import Tests, missing, run, until
from sasl import TOKENS, SaslNode, entry, jaas, refusal, start_error

SERVICE = "kafka/localhost"
RULES = f"sasl.kerberos.principal.to.local.rules=RULE:[2:$1-$2@$0](job-.*@{REALM})s/@.*///U,RULE:[1:$1@$0](banned@.*),DEFAULT"


def properties(options, service="kafka"):
    return {"sasl.mechanism": "GSSAPI", "sasl.kerberos.service.name": service, "sasl.jaas.config": entry("GSSAPI", options)}


def user_of(node, options):
    done = node.weir(properties(options), "token", "create", "-o", "json")
    assert done.returncode == 0, done
    return json.loads(done.stdout)[0]["owner"]


def rules_name_the_user(node, kdc):
    assert user_of(node, kdc.options("ann")) == "ann"
    assert user_of(node, kdc.options("job/worker")) == "JOB-WORKER"
    assert "invalid credentials" in node.weir(properties(kdc.options("banned")), "topic", "list").stderr
    until(lambda: f'no simple name" user="banned@{REALM}"' in node.logged(), "the cause in the log")


def tickets_come_from_the_cache(node, kdc):
    assert "Kerberos cannot get a ticket" in node.weir(properties("useTicketCache=true"), "topic", "list").stderr
    run("kinit", "-k", "-t", kdc.keytab("ann"), "ann")
    assert user_of(node, "useTicketCache=true") == "ann"


def other_tickets_are_refused(node, kdc):
    assert "invalid credentials" in node.weir(properties(kdc.options("ann"), "other"), "topic", "list").stderr
    for token in b"", b"\x60\x03abc", bytes(70000):
        with node.client() as client:
            client.handshake("GSSAPI")
            assert refusal(lambda c=client, t=token: c.step(t) and c.step(t)).name == "SASL_AUTHENTICATION_FAILED"


def kcat_logs_in(node, kdc):
    run("kinit", "-k", "-t", kdc.keytab("ann"), "ann")
    node.kcat("sasl.mechanism=GSSAPI", "sasl.kerberos.principal=ann", "sasl.kerberos.min.time.before.relogin=0")


def wrong_settings_stop_the_start(kdc):
    with tempfile.NamedTemporaryFile("w") as file, mock.patch.dict(os.environ, LSAN_OPTIONS=f"suppressions={file.name}"):
        print("leak:libkrb5.so", file=file, flush=True)  # the library keeps a copy of the principal when it finds no key
        assert "cannot read the service key" in (said := start_error("GSSAPI", jaas("GSSAPI", f'keyTab="{kdc.keytab("ann")}" principal="{SERVICE}"'))), said
    assert "RULE:[1:$2]" in (said := start_error("GSSAPI", jaas("GSSAPI", kdc.options(SERVICE)), "sasl.kerberos.principal.to.local.rules=RULE:[1:$2]")), said


tests = Tests()
if NO_KDC:
    tests.skip("GSSAPI", NO_KDC)
    tests.end()
with Kdc(SERVICE, "other/localhost", "ann", "banned", "job/worker") as server:
    with SaslNode("GSSAPI", jaas("GSSAPI", server.options(SERVICE)), RULES, TOKENS) as broker:
        for test in rules_name_the_user, tickets_come_from_the_cache, other_tickets_are_refused:
            tests.test(test, broker, server)
        if missing("kcat") or not glob.glob("/usr/lib/*/sasl2/libgssapiv2.so"):
            tests.skip("kcat logs in", "kcat or libsasl2-modules-gssapi-mit is not installed")
        else:
            tests.test(kcat_logs_in, broker, server)
    tests.test(wrong_settings_stop_the_start, server)
tests.end()
