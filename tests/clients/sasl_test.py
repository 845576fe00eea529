#!/usr/bin/env python3
"""PLAIN, SCRAM, users, re-authentication and delegation tokens on one broker."""
import pathlib
import struct
import tempfile
import time

from ask import BROKER, accept
from node import Tests, missing, until
from sasl import (
    SHA_256,
    SHA_512,
    TOKENS,
    SaslNode,
    entry,
    jaas,
    refusal,
    start_error,
    upsertion,
)

PASSWORDS = f"PLAIN,{SHA_256},{SHA_512}"
PLAIN_USERS = jaas("PLAIN", 'user_ann="ann-secret" user_bob="bob \\"b\\" secret" user_eve="eve-secret"')
INITIAL = f'weir.sasl.scram.initial.users={SHA_256}=[name=admin,password="a,]=secret"], {SHA_512}=[name=admin,password=long-secret,iterations=5000]'
FAILED = "SASL_AUTHENTICATION_FAILED"


def plain_checks_the_password(node):
    with node.client() as client:
        assert client.plain("bob", 'bob "b" secret', acting_as="bob")["session_lifetime_ms"] == 0
        assert client.user() == "bob"
        assert client.handshake("PLAIN")["error_code"] == "ILLEGAL_SASL_STATE" and client.is_served()
    errors = [refusal(node.login, "plain", *login) for login in (("ann", "eve-secret"), ("nobody", "ann-secret"), ("ann", ""), ("", "x"))]
    assert len({(e.name, e.message) for e in errors}) == 1 and errors[0].name == FAILED
    assert refusal(node.login, "plain", "ann", "ann-secret", acting_as="bob").name == FAILED
    until(lambda: 'reason="unknown user" user="nobody"' in node.logged(), "the cause in the log")
    assert "-secret" not in node.logged()


def requests_must_come_in_order(node):
    with node.client() as client:
        answer = client.handshake("GSSAPI")
        assert (answer["error_code"], answer["mechanisms"]) == ("UNSUPPORTED_SASL_MECHANISM", PASSWORDS.split(","))
        assert not client.is_served()
    with node.client() as client:
        assert refusal(client.step, b"\0ann\0ann-secret").name == "ILLEGAL_SASL_STATE" and not client.is_served()
    with node.client() as client:
        client.scram_first("admin")
        assert client.handshake("PLAIN")["error_code"] == "ILLEGAL_SASL_STATE" and not client.is_served()
    with node.client() as client:
        client.scram_first("admin")
        assert not client.is_served()
    with node.anonymous() as client:
        assert client.handshake("PLAIN")["error_code"] == "ILLEGAL_SASL_STATE"
        assert refusal(client.step, b"").name == "ILLEGAL_SASL_STATE" and client.is_served()


def malformed_tokens_fail(node):
    for mechanism in PASSWORDS.split(","):
        for token in (b"", b"\0", b"n,,", b"y,,n=admin,r=x", b"n,a=ann,n=admin,r=x", b"n,,n=a=b,r=x", b"\xff" * 9000, b"x" * 200000):
            with node.client() as client:
                client.handshake(mechanism)
                assert refusal(client.step, token).name == FAILED and not client.is_served()


def handshake_version_0_takes_bare_tokens(node):
    with node.client() as client:
        accept(client.handshake("PLAIN", 0), "handshake")
        client.socket.sendall(struct.pack(">i", 15) + b"\0ann\0ann-secret")
        assert client.take(4) == bytes(4) and client.user() == "ann"


def initial_users_become_ordinary_ones(node):
    node.login("scram", "admin", "a,]=secret")
    node.login("scram", "admin", "long-secret", SHA_512)
    with node.anonymous() as client:
        until(lambda: client.users() == {"admin": {1: 4096, 2: 5000}}, "the stored users")
        assert client.alter_users([upsertion("admin", "changed")], [("admin", SHA_512)]) == {"admin": "NONE"}
    node.kill9()
    node.set(f"{INITIAL},{SHA_256}=[name=rescue,password=later]")
    node.start()
    with node.anonymous() as client:
        until(lambda: client.users() == {"admin": {1: 4096}, "rescue": {1: 4096}}, "the added user, and not the deleted credential")
        assert client.alter_users([], [("rescue", SHA_256), ("admin", -1)]) == {"rescue": "NONE", "admin": "UNSUPPORTED_SASL_MECHANISM"}
        assert list(client.users()) == ["admin"] and not node.accepts("scram", "rescue", "later")
    node.login("scram", "admin", "changed")
    assert not node.accepts("scram", "admin", "a,]=secret") and not node.accepts("scram", "admin", "long-secret", SHA_512)


def users_are_created_and_deleted(node):
    name = "zoë,=x"
    with node.anonymous() as client:
        assert client.alter_users([upsertion(name, "pässword", SHA_512, 8192)]) == {name: "NONE"}
        assert client.users(name, "nobody", "admin", "admin") == {name: {2: 8192}, "nobody": "RESOURCE_NOT_FOUND", "admin": "DUPLICATE_RESOURCE"}
        with node.client() as other:
            other.scram(name, "pässword", SHA_512)
            assert other.user() == name
        assert not node.accepts("scram", name, "pässword", SHA_256)
        assert client.alter_users([], [(name, SHA_512)]) == {name: "NONE"}
        assert not node.accepts("scram", name, "pässword", SHA_512)


def bad_changes_are_refused_per_user(node):
    with node.anonymous() as client:
        before = client.users()
        results = client.alter_users(
            [upsertion("", "x"), upsertion("few", "x", iterations=4095), {**upsertion("many", "x"), "iterations": 16385},
             upsertion("twice", "x"), upsertion("twice", "y"), upsertion("half", "x"), {**upsertion("unsalted", "x"), "salt": b""},
             upsertion("good", "x")], [("half", SHA_512), ("odd", 7)])
        assert results == {**dict.fromkeys(("", "few", "many", "unsalted"), "UNACCEPTABLE_CREDENTIAL"), "twice": "DUPLICATE_RESOURCE",
                           "half": "RESOURCE_NOT_FOUND", "odd": "UNSUPPORTED_SASL_MECHANISM", "good": "NONE"}, results
        assert client.users() == {**before, "good": {1: 4096}}


def an_unknown_scram_user_looks_like_a_known_one(node):
    def salt(user):
        with node.client() as client:
            return client.scram_first(user)[1].split(",", 1)[1]

    seen = salt("nobody")
    node.stop()
    node.start()
    assert salt("nobody") == seen != salt("somebody") and seen.endswith(",i=4096")
    with node.anonymous() as client:
        assert client.alter_users([upsertion("AAA", "first in order")]) == {"AAA": "NONE"}
        assert salt("nobody") == seen, "the salt depends on a user's password"
        client.alter_users([], [("AAA", SHA_256)])
    known, unknown = (refusal(node.login, "scram", user, "wrong") for user in ("admin", "nobody"))
    assert (known.name, known.message) == (unknown.name, unknown.message)


def create_token(client, **fields):
    return accept(client.call("create_delegation_token", 3, **{"renewers": [], "max_lifetime_ms": -1, **fields}), "create")


def renew(client, token, period_ms=-1):
    return accept(client.call("renew_delegation_token", 2, hmac=token["hmac"], renew_period_ms=period_ms), "renew")["expiry_timestamp_ms"]


def expire(client, token, period_ms=-1):
    return accept(client.call("expire_delegation_token", 2, hmac=token["hmac"], expiry_time_period_ms=period_ms), "expire")


def listed(client, owners=None):
    return {t["token_id"]: t for t in accept(client.call("describe_delegation_token", 3, owners=owners), "describe")["tokens"]}


def principal(name, kind="User"):
    return {"principal_type": kind, "principal_name": name}


def a_token_logs_in_as_its_owner(node):
    with node.client() as ann:
        ann.plain("ann", "ann-secret")
        token = create_token(ann, max_lifetime_ms=3600000)
        assert token["max_timestamp_ms"] == token["expiry_timestamp_ms"] == token["issue_timestamp_ms"] + 3600000
    node.kill9()
    node.start()
    for mechanism in SHA_256, SHA_512:
        with node.client() as job:
            assert 0 < job.token(token, mechanism)["session_lifetime_ms"] <= 3600000
            assert job.user() == "ann" and refusal(create_token, job).name == "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"
    assert not node.accepts("token", {**token, "hmac": bytes(64)}) and not node.accepts("token", {**token, "token_id": "admin"})
    with node.anonymous() as client:
        assert refusal(listed, client).name == refusal(renew, client, token).name == "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"


def only_owner_and_renewers_change_a_token(node):
    with node.client() as ann, node.client() as bob, node.client() as eve:
        ann.plain("ann", "ann-secret")
        bob.plain("bob", 'bob "b" secret')
        eve.plain("eve", "eve-secret")
        assert refusal(create_token, ann, renewers=[principal("x", "Group")]).name == "INVALID_PRINCIPAL_TYPE"
        token = create_token(ann, renewers=[principal("bob")])
        assert list(listed(ann, [principal("bob")])) == [token["token_id"]] and not listed(ann, [])
        assert listed(bob)[token["token_id"]]["hmac"] == token["hmac"]
        assert renew(bob, token, 600000) < token["expiry_timestamp_ms"] <= renew(ann, token, 1 << 62) < token["max_timestamp_ms"]
        assert refusal(renew, eve, token).name == refusal(expire, eve, token).name == "DELEGATION_TOKEN_OWNER_MISMATCH"
        for forged in b"", token["hmac"][:16] + bytes(48):
            assert refusal(renew, ann, {"hmac": forged}).name == "DELEGATION_TOKEN_NOT_FOUND"
        expire(bob, token)
        assert not node.accepts("token", token) and refusal(renew, ann, token).name == "DELEGATION_TOKEN_NOT_FOUND"
        token = create_token(ann)
        expire(ann, token, 0)
        until(lambda: not node.accepts("token", token), "the token's expiry")
        assert refusal(renew, ann, token).name in ("DELEGATION_TOKEN_EXPIRED", "DELEGATION_TOKEN_NOT_FOUND")
        until(lambda: token["token_id"] not in listed(ann), "the deletion of the expired token")


def no_setting_shows_a_secret(node):
    with node.anonymous() as client:
        broker_id = client.call("describe_cluster", 0)["brokers"][0]["broker_id"]
        shown = client.settings(BROKER, str(broker_id))
    assert shown["weir.sasl.scram.initial.users"][0] is None
    assert not any(secret in text for secret in ("-secret", "a secret for") for text in (str(shown), node.logged()))
    assert "ignored" not in node.logged(), node.logged()


def kcat_logs_in(node):
    node.kcat("sasl.mechanism=PLAIN", "sasl.username=ann", "sasl.password=ann-secret")
    with node.anonymous() as client:
        client.alter_users([upsertion("cat", "meow", SHA_256), upsertion("cat", "meow", SHA_512)])
    for mechanism in SHA_256, SHA_512:
        node.kcat(f"sasl.mechanism={mechanism}", "sasl.username=cat", "sasl.password=meow")


def sessions_expire_unless_they_authenticate_again():
    with SaslNode(PASSWORDS, PLAIN_USERS, INITIAL, "connections.max.reauth.ms=3600000",
                  "listener.name.secured.scram-sha-512.connections.max.reauth.ms=50") as node:
        with node.client() as client:
            for _ in range(2):
                assert client.plain("ann", "ann-secret")["session_lifetime_ms"] == 3600000 and client.is_served()
            assert refusal(create_token, client).name == "DELEGATION_TOKEN_AUTH_DISABLED"
            assert "principals" in refusal(client.plain, "eve", "eve-secret").message and not client.is_served()
        with node.client() as client:
            client.plain("ann", "ann-secret")
            assert "mechanism" in refusal(client.scram, "admin", "a,]=secret").message
        with node.client() as client:
            client.scram("admin", "long-secret", SHA_512)
            time.sleep(0.1)
            assert client.scram("admin", "long-secret", SHA_512)["session_lifetime_ms"] == 50
            until(lambda: not client.is_served(), "the session's end")


def a_connection_keeps_its_login_and_fetch_session_on_another_core():
    """A connection moves to the core of the partition that it uses, and these partitions are spread over four cores."""
    with SaslNode(SHA_256, INITIAL, "connections.max.reauth.ms=3600000", "weir.cores=4") as node, node.client() as client:
        client.scram("admin", "a,]=secret")
        client.create("spread", 8)
        for partition in range(8):
            topics = [{"topic": "spread", "partitions": [{"partition": partition, "fetch_offset": 0, "partition_max_bytes": 1000}]}]
            session = 0
            for epoch in range(20):
                answer = accept(client.call("fetch", 12, session_id=session, session_epoch=epoch, topics=topics), "fetch")
                assert answer["session_id"] != 0 and session in (0, answer["session_id"])
                session = answer["session_id"]
            client.scram("admin", "a,]=secret")


def a_jaas_file_has_a_section_per_listener():
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "jaas.conf")
        path.write_text(f"""// users\nKafkaServer {{ {entry("PLAIN", 'user_all="x"')} }};
                            secured.KafkaServer {{\n {entry(SHA_256)}\n {entry("PLAIN", "user_own=y")}\n}};""", encoding="utf-8")
        with SaslNode(PASSWORDS, f"weir.sasl.jaas.file={path}") as node:
            assert node.accepts("plain", "own", "y") and not node.accepts("plain", "all", "x")


def users_wait_for_the_feature_level():
    with SaslNode(SHA_256, INITIAL, TOKENS, "weir.feature.level.max=0") as node, node.client() as client:
        client.scram("admin", "a,]=secret")
        assert client.alter_users([upsertion("ann", "x")]) == {"ann": "UNSUPPORTED_VERSION"} and client.users() == {}
        assert refusal(create_token, client).name == "UNSUPPORTED_VERSION"


def wrong_settings_stop_the_start():
    for mechanisms, setting, expected in (
            ("PLAIN", TOKENS, "it has no users"),
            ("DIGEST-MD5", TOKENS, "DIGEST-MD5 is not"),
            ("GSSAPI", TOKENS, "sasl.enabled.mechanisms"),
            ("PLAIN", jaas("PLAIN", 'user_ann="hidden'), "no closing quote"),
            ("PLAIN", "listener.name.secured.plain.sasl.jaas.config=com.example.Ldap required;", "com.example.Ldap"),
            (SHA_256, "listener.name.secured.scram-sha-256.sasl.server.callback.handler.class=com.example.Vault", "com.example.Vault"),
            (SHA_256, "weir.sasl.jaas.file=/no/such/jaas.conf", "/no/such/jaas.conf"),
            (SHA_256, f"weir.sasl.scram.initial.users={SHA_256}=[name=a,password=hidden,more]", "entry 1"),
            (SHA_256, f"weir.sasl.scram.initial.users={SHA_256}=[name=a,password=hidden,iterations=1]", "iterations")):
        error = start_error(mechanisms, setting)
        assert expected in error and "hidden" not in error, error


tests = Tests()
with SaslNode(PASSWORDS, PLAIN_USERS, INITIAL, TOKENS, "delegation.token.expiry.check.interval.ms=100", "weir.cores=2") as broker:
    for test in (plain_checks_the_password, requests_must_come_in_order, malformed_tokens_fail, handshake_version_0_takes_bare_tokens,
                 initial_users_become_ordinary_ones, users_are_created_and_deleted, bad_changes_are_refused_per_user,
                 an_unknown_scram_user_looks_like_a_known_one, a_token_logs_in_as_its_owner, only_owner_and_renewers_change_a_token,
                 no_setting_shows_a_secret):
        tests.test(test, broker)
    if missing("kcat"):
        tests.skip("kcat logs in", "kcat is not installed")
    else:
        tests.test(kcat_logs_in, broker)
tests.test(sessions_expire_unless_they_authenticate_again)
tests.test(a_connection_keeps_its_login_and_fetch_session_on_another_core)
tests.test(a_jaas_file_has_a_section_per_listener)
tests.test(users_wait_for_the_feature_level)
tests.test(wrong_settings_stop_the_start)
tests.end()
