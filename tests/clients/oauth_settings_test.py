#!/usr/bin/env python3
"""OAUTHBEARER: which settings verify signatures, withdrawn keys, and the way to the provider through redirects and proxies."""
import os
import pathlib
import tempfile
from unittest import mock

import certificates
from identity_servers import (
    AUDIENCE,
    CLIENT_ID,
    CLIENT_SECRET,
    ISSUER,
    NO_PROVIDER,
    Key,
    Provider,
    Proxy,
    claims,
    encode,
)
from node import Tests, free_port, until
from sasl import TOKENS, SaslNode, entry, jaas, start_error

OAUTH = "OAUTHBEARER"
URL = "sasl.oauthbearer.jwks.endpoint.url="
EXPECTED = f"sasl.oauthbearer.expected.issuer={ISSUER}", f"sasl.oauthbearer.expected.audience={AUDIENCE}"
PLACEHOLDER = 'unsecuredLoginStringClaim_sub="unused" '
UNSECURED = ("listener.name.secured.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security."
             "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler")
NO_PAUSE = "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=0", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=0"


def unsigned(**changes):
    return f"{encode({'alg': 'none'})}.{encode(claims(**changes))}."


def a_jwks_url_at_any_level_means_verification(provider):
    keys, placeholder = f"{provider.url}/keys", jaas(OAUTH, PLACEHOLDER)
    for settings in ((placeholder, URL + keys), (placeholder, f"listener.name.secured.{URL}{keys}"),
                     (placeholder, f"listener.name.secured.oauthbearer.{URL}{keys}"), (placeholder, UNSECURED, URL + keys),
                     (placeholder, URL + keys, f"listener.name.secured.{URL}"), (jaas(OAUTH, f'{PLACEHOLDER} {URL}"{keys}"'),)):
        with SaslNode(OAUTH, *EXPECTED, *settings) as node:
            assert not node.accepts("oauth", unsigned()) and node.accepts("oauth", provider.keys[0].token()), settings


def strimzis_options_are_honoured(provider):
    options = (f'{PLACEHOLDER} oauth.jwks.endpoint.uri="{provider.url}/keys" oauth.valid.issuer.uri="{ISSUER}" oauth.check.audience=true '
               f'oauth.client.id="{AUDIENCE}" oauth.username.claim=email oauth.enable.metrics=true unsecuredValidatorRequiredScope=a')
    right = {"email": "ann@example.com", "scope": "a b"}
    with SaslNode(OAUTH, jaas(OAUTH, options), TOKENS) as node, node.client() as client:
        client.oauth(provider.keys[0].token(**right))
        assert client.user() == "ann@example.com" and not node.accepts("oauth", unsigned(**right))
        for wrong in {"iss": "else"}, {"aud": "else"}, {"scope": "b"}:
            assert not node.accepts("oauth", provider.keys[0].token(**{**right, **wrong})), wrong
        assert node.logged().count("a JAAS option has no effect") == 1 and "oauth.enable.metrics" in node.logged()


def a_check_that_would_not_be_made_stops_the_start(provider):
    placeholder, verified = jaas(OAUTH, PLACEHOLDER), (*EXPECTED, f"{URL}{provider.url}/keys")
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(f"KafkaServer {{ {entry(OAUTH, PLACEHOLDER)} {entry(OAUTH, 'oauth.jwks.endpoint.uri=x')} }};")
        file.flush()
        for settings, expected in (
                ((jaas(OAUTH, PLACEHOLDER + "oauth.anything=1"),), "oauth.anything"),
                ((jaas(OAUTH, 'oauth.valid.issuer.uri="i"'), UNSECURED), "oauth.valid.issuer.uri"),
                ((jaas(OAUTH, 'jwksEndpointUrl="file:/x"'),), "jwksEndpointUrl"),
                ((placeholder, EXPECTED[0]), "expected.issuer has no effect"),
                ((placeholder, f"listener.name.secured.{EXPECTED[1]}"), "expected.audience has no effect"),
                ((placeholder, f"listener.name.secure.{URL}file:/x"), "applies to no listener"),
                ((placeholder, "listener.name.secured.sasl.oauthbearer.jwks.endpoint.uri=file:/x"), "applies to no listener"),
                ((placeholder, f"sasl.jaas.config={entry(OAUTH, 'oauth.jwks.endpoint.uri=x')}"), "hides the one"),
                ((f"weir.sasl.jaas.file={file.name}",), "several entries"),
                ((jaas(OAUTH, 'oauth.custom.claim.check="@.a"'), *verified), "oauth.custom.claim.check"),
                ((jaas(OAUTH, "oauth.check.audience=true"), verified[0], verified[2], "sasl.oauthbearer.allow.unverified.audience=true"),
                 "oauth.check.audience needs"),
                ((placeholder, *verified, "inter.broker.listener.name=SECURED", f"sasl.mechanism.inter.broker.protocol={OAUTH}",
                  f"controller.quorum.voters=1@127.0.0.1:{free_port()},2@127.0.0.1:{free_port()}"), "cannot log in with unsigned")):
            assert expected in (error := start_error(OAUTH, *settings)), error
    with mock.patch.dict(os.environ, OAUTH_JWKS_ENDPOINT_URI=provider.url):
        assert "from the environment" in (said := start_error(OAUTH, placeholder)), said


def a_new_key_set_applies_to_all_cores_at_once(_):
    old, new = Key("old"), Key("new")

    def accepted(key):
        """Open connections are spread over the cores."""
        clients = [node.client() for _ in range(6)]
        try:
            for client in clients:
                client.handshake(OAUTH)
            return [not client.step(f"n,,\1auth=Bearer {key.token()}\1\1".encode())["auth_bytes"] for client in clients]
        finally:
            for client in clients:
                client.socket.close()

    with Provider(old) as provider, SaslNode(OAUTH, *provider.settings, *NO_PAUSE, "weir.cores=3") as node:
        assert all(accepted(old))
        provider.keys = (new,)
        node.login("oauth", new.token())
        assert not any(accepted(old)) and all(accepted(new))
        for text in '{"keys": []}', '{"keys": [{"kty": "oct"}]}':
            provider.text = text
            assert not node.accepts("oauth", old.token()) and not any(accepted(new)), text
            provider.text = None
            assert all(accepted(new))
        provider.text = '{"error": "not a key set"}'
        assert not node.accepts("oauth", old.token()) and all(accepted(new))


def a_key_file_may_be_empty_but_not_unusable(_):
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "keys.json")
        path.write_text('{"keys": [{"kty": "oct"}]}', encoding="utf-8")
        assert "no usable key" in (said := start_error(OAUTH, *EXPECTED, URL + path.as_uri())), said
        path.write_text('{"keys": []}', encoding="utf-8")
        with SaslNode(OAUTH, *EXPECTED, URL + path.as_uri()) as node:
            assert not node.accepts("oauth", Key("key").token())
            until(lambda: "the key set is empty" in node.logged(), "the warning")


def log_in(node, token_url, options="", timeout_s=20):
    """The command line's error output; empty if it has logged in."""
    done = node.weir({"sasl.mechanism": OAUTH, "sasl.oauthbearer.token.endpoint.url": token_url,
                      "sasl.jaas.config": entry(OAUTH, f'clientId={CLIENT_ID} clientSecret="{CLIENT_SECRET}" {options}')},
                     "topic", "list", "--timeout", str(timeout_s))
    return "" if done.returncode == 0 else done.stderr


def redirects_are_followed_within_limits(provider):
    with tempfile.TemporaryDirectory() as folder:
        authority = certificates.Authority(folder)
        trust = f'ssl.truststore.type=PEM ssl.truststore.location="{authority.certificate}"'
        with Provider(*provider.keys, identity=authority.issue("provider")) as secure:
            provider.redirects = {"/old": (301, "/older"), "/older": (302, f"{secure.url}/keys"), "/moved": (307, "token"),
                                  "/away": (308, f"{secure.url}/token"), "/seen": (303, "/keys"), "/loop": (302, "/loop"),
                                  "/file": (302, f"file://{authority.certificate}")}
            secure.redirects = {"/down": (302, f"{provider.url}/keys")}
            with SaslNode(OAUTH, jaas(OAUTH, trust), *EXPECTED, f"{URL}{provider.url}/old") as node:
                assert log_in(node, f"{provider.url}/moved") == "" and secure.key_reads == 1
                assert "no access_token" in log_in(node, f"{provider.url}/seen", timeout_s=2) and provider.requests[-1][:2] == ("GET", "/keys")
                assert "401" in log_in(node, f"{provider.url}/away", trust) and secure.requests[-1] == ("POST", "/token", None)
            for url, expected in ((f"{secure.url}/down", "from https to http"), (f"{provider.url}/loop", "more than 20 times"),
                                  (f"{provider.url}/file", "not a valid http or https URL")):
                with SaslNode(OAUTH, jaas(OAUTH, trust), *EXPECTED, URL + url) as node:
                    assert not node.accepts("oauth", provider.keys[0].token())
                    until(lambda expected=expected, node=node: expected in node.logged(), expected)
            assert sum(path == "/loop" for _, path, _ in provider.requests) == 21


def a_proxy_is_used_where_the_environment_says(provider):
    with tempfile.TemporaryDirectory() as folder:
        authority = certificates.Authority(folder)
        trust = f'ssl.truststore.type=PEM ssl.truststore.location="{authority.certificate}"'
        with Provider(*provider.keys, identity=authority.issue("provider")) as secure, Proxy(provider, secure) as proxy:
            java = f"-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={proxy.server_port} -Dhttps.proxyHost=127.0.0.1 -Dhttps.proxyPort={proxy.server_port}"
            for variables, methods in (({"http_proxy": proxy.url, "HTTPS_PROXY": proxy.url}, {"CONNECT", "GET"}),
                                       ({"KAFKA_OPTS": java + " -Dhttp.nonProxyHosts=", "no_proxy": "*"}, {"CONNECT", "GET"}),
                                       ({"KAFKA_OPTS": java, "http_proxy": proxy.url}, set()),
                                       ({"all_proxy": proxy.url, "no_proxy": "127.0.0.1"}, set())):
                proxy.methods.clear()
                with mock.patch.dict(os.environ, variables), SaslNode(OAUTH, *provider.settings) as node:
                    assert log_in(node, f"{secure.url}/token", trust) == "" and proxy.methods == methods, (variables, proxy.methods)
    with mock.patch.dict(os.environ, http_proxy="nothing://ann:hidden@127.0.0.1:1"), SaslNode(OAUTH, *provider.settings) as node:
        assert not node.accepts("oauth", provider.keys[0].token())
        until(lambda: "the proxy's URL is invalid" in node.logged(), "the cause")
        assert "hidden" not in node.logged()


tests = Tests()
if NO_PROVIDER or not certificates.available():
    tests.skip("OAUTHBEARER", NO_PROVIDER or "openssl is not installed")
    tests.end()
with Provider(Key("key")) as server:
    for test in (a_jwks_url_at_any_level_means_verification, strimzis_options_are_honoured, a_check_that_would_not_be_made_stops_the_start,
                 a_new_key_set_applies_to_all_cores_at_once, a_key_file_may_be_empty_but_not_unusable,
                 redirects_are_followed_within_limits, a_proxy_is_used_where_the_environment_says):
        tests.test(test, server)
tests.end()
