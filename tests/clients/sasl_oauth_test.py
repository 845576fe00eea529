#!/usr/bin/env python3
"""OAUTHBEARER: signatures, claims, key rotation, an endpoint that fails, and unsecured tokens."""
import hmac
import os
import pathlib
import tempfile
import time

import certificates
from ask import api
from identity_servers import (
    AUDIENCE,
    CLIENT_ID,
    CLIENT_SECRET,
    ISSUER,
    NO_PROVIDER,
    Key,
    Provider,
    claims,
    encode,
    key_set,
)
from node import Tests, missing, until
from sasl import TOKENS, SaslNode, entry, jaas, refusal, start_error

OAUTH = "OAUTHBEARER"
HANDLER = "listener.name.secured.oauthbearer.sasl.server.callback.handler.class="
VALIDATOR = HANDLER + "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
QUICK = "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=10", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=50"
INVALID = '{"status":"invalid_token"}'


def unsigned(**changes):
    return f"{encode({'alg': 'none'})}.{encode(claims(**changes))}."


def every_algorithm_is_verified(node, provider):
    rsa = provider.keys[0]
    for token in (*(rsa.token({"alg": f"{s}{n}"}) for s in ("RS", "PS") for n in (256, 384, 512)),
                  *(key.token() for key in provider.keys[1:]), provider.keys[2].token({"kid": None})):
        with node.client() as client:
            assert 0 < client.oauth(token, "n,a=ann,", "traceId=7\1")["session_lifetime_ms"] <= 3600000
            assert client.user() == "ann"
        head, _, signature = token.split(".")
        assert not node.accepts("oauth", f"{head}.{encode(claims(sub='admin'))}.{signature}")


def invalid_tokens_look_alike(node, provider):
    key, now = provider.keys[1], int(time.time())
    shared = f"{encode({'alg': 'HS256'})}.{encode(claims())}"
    tokens = (key.token(exp=now - 100), key.token(exp=None), key.token(exp="soon"), key.token(iat=None), key.token(nbf=now + 900),
              key.token(iss="else"), key.token(iss=None), key.token(aud=["a", "b"]), key.token(aud=None), key.token(aud=f"other,{AUDIENCE}"),
              key.token(sub=None), key.token(sub=" "), key.token(sub=7), key.token({"crit": ["x"]}), key.token({"alg": "ES384"}),
              key.token({"kid": provider.keys[0].kid}), Key(key.kid).token(), Key("stranger").token(), key.token() + ".x", unsigned(),
              f"{shared}.{encode(hmac.digest(b'secret', shared.encode(), 'sha256'))}", "opaque")
    for token in tokens:
        assert refusal(node.login, "oauth", token).message == INVALID, token
    assert "another" in refusal(node.login, "oauth", key.token(), "n,a=admin,").message
    assert refusal(node.login, "oauth", key.token(), "n,,", "7=x\1").name == "SASL_AUTHENTICATION_FAILED"
    assert all(token not in node.logged() for token in tokens)


def clock_skew_and_audience_lists_are_allowed(node, provider):
    now = int(time.time())
    for changes in {"exp": now - 5}, {"nbf": now + 5}, {"aud": ["a", AUDIENCE]}, {"exp": 1e30}:
        node.login("oauth", provider.keys[1].token(**changes))


def the_command_line_gets_a_token(node, provider):
    def properties(secret):
        return {"sasl.mechanism": OAUTH, "sasl.oauthbearer.token.endpoint.url": f"{provider.url}/token",
                "sasl.jaas.config": entry(OAUTH, f'clientId="{CLIENT_ID}" clientSecret="{secret}" scope="a b" extension_pool="x"')}

    assert node.weir(properties(CLIENT_SECRET), "topic", "list").returncode == 0
    assert provider.grants[-1] == "grant_type=client_credentials&scope=a%20b"
    assert "401: invalid_client" in node.weir(properties("wrong"), "topic", "list").stderr
    path = pathlib.Path(node.data, "token")
    from_file = {"sasl.mechanism": OAUTH, "sasl.oauthbearer.token.endpoint.url": path.as_uri()}
    path.write_text(provider.keys[1].token() + "\n", encoding="utf-8")
    assert node.weir(from_file, "topic", "list").returncode == 0
    path.write_text(unsigned(), encoding="utf-8")
    assert "invalid_token" in node.weir(from_file, "topic", "list").stderr


def keys_rotate_and_outlast_an_outage():
    old, new = Key("old"), Key("new")
    with Provider(old) as provider, SaslNode(OAUTH, *provider.settings, *QUICK, "weir.cores=2") as node:
        provider.is_down = True
        with node.client() as client:
            client.handshake(OAUTH)
            assert client.ask(api("sasl_authenticate"), 2, {"auth_bytes": f"n,,\1auth=Bearer {old.token()}\1\1".encode()}) is None
        provider.is_down = False
        until(lambda: node.accepts("oauth", old.token()), "the first keys")
        provider.keys = (old, new)
        until(lambda: node.accepts("oauth", new.token()), "the new key")
        provider.is_down, reads = True, provider.key_reads
        until(lambda: not node.accepts("oauth", Key("stranger").token()) and provider.key_reads > reads + 1, "failed reads")
        node.login("oauth", new.token())
        assert "HTTP status 503" in node.logged()


def a_removed_key_stops_working():
    old, new = Key("old"), Key("new")
    with Provider(old) as provider, SaslNode(OAUTH, *provider.settings, *QUICK, "sasl.oauthbearer.jwks.endpoint.refresh.ms=50") as node:
        node.login("oauth", old.token())
        provider.keys = (new,)
        until(lambda: not node.accepts("oauth", old.token()), "the old key's removal")


def unknown_keys_do_not_flood_or_block():
    key = Key("key")
    with Provider(key) as provider:
        with SaslNode(OAUTH, *provider.settings, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=600000",
                      "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=600000", "weir.cores=2") as node:
            assert not any(node.accepts("oauth", key.token({"kid": str(i)})) for i in range(10)) and provider.key_reads == 1
        with SaslNode(OAUTH, *provider.settings, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=0", "weir.cores=1",
                      "sasl.login.read.timeout.ms=60000") as node:
            node.login("oauth", key.token())
            provider.may_answer.clear()
            reads, request = provider.key_reads, api("sasl_authenticate")
            with node.client() as leaving:
                leaving.handshake(OAUTH)
                message = f"n,,\1auth=Bearer {key.token({'kid': 'x'})}\1\1".encode()
                leaving.send_bytes(request, 2, request.request.write({"auth_bytes": message}, 2))
                until(lambda: provider.key_reads > reads, "the read that hangs")
            node.login("oauth", key.token())
            for _ in range(300):
                with node.client() as leaving:
                    leaving.handshake(OAUTH)
                    leaving.send_bytes(request, 2, request.request.write({"auth_bytes": message}, 2))
            until(lambda: "too many logins are waiting" in node.logged(), "the limit of waiting logins")
            node.login("oauth", key.token())
            provider.may_answer.set()


def https_endpoints_must_be_trusted():
    key = Key("key")
    with tempfile.TemporaryDirectory() as folder:
        authority = certificates.Authority(folder)
        trust = f'ssl.truststore.type=PEM ssl.truststore.location="{authority.certificate}"'
        with Provider(key, identity=authority.issue("provider")) as provider:
            with SaslNode(OAUTH, *provider.settings) as node:
                assert not node.accepts("oauth", key.token()) and provider.key_reads == 0
            with SaslNode(OAUTH, jaas(OAUTH, trust), *provider.settings) as node:
                for options, succeeds in (trust, True), ("", False):
                    done = node.weir({"sasl.mechanism": OAUTH, "sasl.oauthbearer.token.endpoint.url": f"{provider.url}/token",
                                      "sasl.jaas.config": entry(OAUTH, f'clientId={CLIENT_ID} clientSecret="{CLIENT_SECRET}" {options}')},
                                     "topic", "list")
                    assert (done.returncode == 0) == succeeds and len(provider.grants) == 1, done


def keys_come_from_a_file():
    old, new = Key("old"), Key("new")
    with tempfile.TemporaryDirectory(" keys") as folder:
        path = pathlib.Path(folder, "keys.json")
        path.write_text(key_set(old), encoding="utf-8")
        with SaslNode(OAUTH, VALIDATOR, TOKENS, f"listener.name.secured.sasl.oauthbearer.jwks.endpoint.url={path.as_uri()}",
                      "sasl.oauthbearer.allow.unverified.audience=true", "sasl.oauthbearer.allow.unverified.issuer=true",
                      "listener.name.secured.oauthbearer.sasl.oauthbearer.sub.claim.name=email") as node, node.client() as client:
            client.oauth(old.token(email="ann@example.com", aud=None, iss="any"))
            assert client.user() == "ann@example.com"
            path.with_suffix(".new").write_text(key_set(new), encoding="utf-8")
            os.replace(path.with_suffix(".new"), path)
            until(lambda: not node.accepts("oauth", old.token(email="a")) and node.accepts("oauth", new.token(email="a")), "the new file")


def unsecured_tokens_need_to_be_asked_for():
    with SaslNode(OAUTH, jaas(OAUTH, 'unsecuredValidatorRequiredScope="a b"')) as node:
        node.login("oauth", unsigned(scope=["b", "a"], iat=None))
        assert "insufficient_scope" in refusal(node.login, "oauth", unsigned(scope="a")).message
        assert not node.accepts("oauth", Key("key").token(scope="a b")) and not node.accepts("oauth", unsigned(scope="a b", exp=1))
        assert "accepts unsigned tokens" in node.logged()
        options = 'unsecuredLoginStringClaim_sub="ann" unsecuredLoginListClaim_scope="|a|b" unsecuredLoginNumberClaim_n="1.5"'
        assert node.weir({"sasl.mechanism": OAUTH, "sasl.jaas.config": entry(OAUTH, options)}, "topic", "list").returncode == 0
        if not missing("kcat"):
            node.kcat(f"sasl.mechanism={OAUTH}", "enable.sasl.oauthbearer.unsecure.jwt=true", "sasl.oauthbearer.config=principal=ann scope=a,b")


def wrong_settings_stop_the_start():
    url = "sasl.oauthbearer.jwks.endpoint.url="
    issuer, audience = f"sasl.oauthbearer.expected.issuer={ISSUER}", f"sasl.oauthbearer.expected.audience={AUDIENCE}"
    for settings, expected in (((), "jwks.endpoint.url"), ((jaas(OAUTH), VALIDATOR), "jwks.endpoint.url"),
                               ((url + "file:/x", issuer), "expected.audience"), ((url + "file:/x", audience), "expected.issuer"),
                               ((url + "file:/no/keys", issuer, audience), "/no/keys"), ((url + "ftp://x", issuer, audience), "https://"),
                               ((url + f"file:{os.path.abspath(__file__)}", issuer, audience), "not a JSON Web Key Set"),
                               ((HANDLER + "com.example.Validator",), "com.example.Validator")):
        assert expected in (error := start_error(OAUTH, *settings)), error


tests = Tests()
if NO_PROVIDER:
    tests.skip("OAUTHBEARER", NO_PROVIDER)
    tests.end()
with Provider(*(Key(name, name) for name in ("RS256", "ES256", "ES384", "ES512", "EdDSA"))) as server, \
        SaslNode(OAUTH, jaas(OAUTH), VALIDATOR, TOKENS, *server.settings) as broker:
    for test in every_algorithm_is_verified, invalid_tokens_look_alike, clock_skew_and_audience_lists_are_allowed, the_command_line_gets_a_token:
        tests.test(test, broker, server)
for test in (keys_rotate_and_outlast_an_outage, a_removed_key_stops_working, unknown_keys_do_not_flood_or_block, keys_come_from_a_file,
             unsecured_tokens_need_to_be_asked_for, wrong_settings_stop_the_start):
    tests.test(test)
if certificates.available():
    tests.test(https_endpoints_must_be_trusted)
else:
    tests.skip("HTTPS endpoints", "openssl is not installed")
tests.end()
