#!/usr/bin/env python3
"""Kafka's Java clients log in with every mechanism, re-authenticate, and manage users and tokens."""
import os
import pathlib

from identity_servers import (
    CLIENT_ID,
    CLIENT_SECRET,
    NO_KDC,
    NO_PROVIDER,
    Kdc,
    Key,
    Provider,
)
from java_workload import HERE, KAFKA, NO_JAVA, PATIENCE_S, has_java
from node import Tests, run
from sasl import MODULES, SHA_256, SHA_512, TOKENS, SaslNode, entry, jaas

LOGIN_HANDLER = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"


def java_logs_in_with_every_mechanism():
    with Kdc("kafka/localhost", "kim") as kdc, Provider(Key("key", "RS256")) as provider, SaslNode(
            ",".join(MODULES), jaas("PLAIN", 'user_ann="secret"'), jaas("GSSAPI", kdc.options("kafka/localhost")), *provider.settings, TOKENS,
            f"weir.sasl.scram.initial.users={SHA_256}=[name=sam,password=secret]",
            f"listener.name.secured.{SHA_512.lower()}.connections.max.reauth.ms=1500") as node:
        logins = (("PLAIN", 'username="ann" password="secret"', ""),
                  (SHA_256, 'username="sam" password="secret"', ""),
                  ("OAUTHBEARER", f'clientId="{CLIENT_ID}" clientSecret="{CLIENT_SECRET}"',
                   f"sasl.oauthbearer.token.endpoint.url={provider.url}/token\nsasl.login.callback.handler.class={LOGIN_HANDLER}"),
                  ("OAUTHBEARER", 'unsecuredLoginStringClaim_sub="ann"', ""),
                  ("GSSAPI", kdc.options("kim"), "sasl.kerberos.service.name=kafka"))
        paths = [pathlib.Path(node.data, f"{i}.properties") for i in range(len(logins))]
        for path, (mechanism, options, more) in zip(paths, logins, strict=True):
            path.write_text(f"sasl.mechanism={mechanism}\nsasl.jaas.config={entry(mechanism, options)}\n{more}\n", encoding="utf-8")
        os.environ["JDK_JAVA_OPTIONS"] = (f"-Djava.security.krb5.conf={kdc.config} "
                                          f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={provider.url}/token")
        lines = run(KAFKA, "run", str(HERE / "JavaLogins.java"), node.secured, *map(str, paths), timeout=PATIENCE_S).decode().splitlines()
        assert lines == ["ann", "sam", CLIENT_ID, "refused", "kim", "[made, sam]", "made", "refused", "listed true",
                         "re-authenticated true", "refused"], lines


tests = Tests()
if why := NO_KDC or NO_PROVIDER or (None if has_java() else NO_JAVA):
    tests.skip("Java logins", why)
else:
    tests.test(java_logs_in_with_every_mechanism)
tests.end()
