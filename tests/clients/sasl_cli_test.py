#!/usr/bin/env python3
"""`weir user` and `weir token`, and the access rules of delegation tokens."""
import json

from node import Tests, until
from sasl import SHA_256, SHA_512, TOKENS, SaslNode, entry

ADMIN = "admin", "first"
USAGE, NOT_FOUND, DENIED = 2, 4, 5


def as_user(node, login, line, stdin="", expect=0):
    """The rows of a command that succeeds, or the error of one that must not."""
    options = f'username="{login[0]}" password="{login[1]}" {" ".join(login[2:])}'
    done = node.weir({"sasl.mechanism": SHA_512, "sasl.jaas.config": entry(SHA_512, options)}, *line.split(), "-o", "json", stdin=stdin)
    assert done.returncode == expect, done
    return done.stderr if expect else json.loads(done.stdout)


def users_are_managed(node):
    both = {"user": "ann", "mechanisms": f"{SHA_256},{SHA_512}", "iterations": [4096, 4096]}
    assert as_user(node, ADMIN, "user create ann", "one\n") == [both] == as_user(node, ADMIN, "user list an*")
    assert "exists already" in as_user(node, ADMIN, "user create ann", "two\n", 1)
    assert as_user(node, ADMIN, "user create ann --if-not-exists", "two\n") == [both] and node.accepts("scram", "ann", "one")
    assert as_user(node, ADMIN, f"user password ann --mechanism {SHA_512} --iterations 5000", "two\n")[0]["iterations"] == [5000, 5000]
    assert all(node.accepts("scram", "ann", "two", m) and not node.accepts("scram", "ann", "one", m) for m in (SHA_256, SHA_512))
    assert as_user(node, ADMIN, f"user create bob --mechanism {SHA_512}", "bob\n")[0]["mechanisms"] == SHA_512
    assert as_user(node, ADMIN, f"user delete ann --mechanism {SHA_256} --yes")[0]["mechanisms"] == SHA_256
    assert [(u["user"], u["mechanisms"]) for u in as_user(node, ADMIN, "user list")] == [(n, SHA_512) for n in ("admin", "ann", "bob")]
    assert as_user(node, ADMIN, "user delete nobody --if-exists --yes") == []


def mistakes_are_explained(node):
    for line, stdin, status, expected in (("user create x", "", USAGE, "standard input"),
                                          ("user create x --mechanism PLAIN", "p\n", USAGE, SHA_256),
                                          ("user create x --iterations 1", "p\n", USAGE, "4096"),
                                          ("user password x", "p\n", NOT_FOUND, "weir user list"),
                                          ("user delete x --yes", "", NOT_FOUND, "weir user list"),
                                          ("user delete ann", "", USAGE, "--yes"),
                                          ("token renew x", "", NOT_FOUND, "weir token list")):
        assert expected in as_user(node, ADMIN, line, stdin, status), line
    as_user(node, ("bob", "bob"), "user list", expect=DENIED)
    assert "invalid credentials" in as_user(node, ("bob", "wrong"), "user list", expect=DENIED)


def tokens_are_managed(node):
    ann, bob = ("ann", "two"), ("bob", "bob")
    token, = as_user(node, ann, "token create --renewer admin --renewer User:cy --lifetime 2h")
    job = token["token_id"], token.pop("hmac"), "tokenauth=true"
    assert (token["owner"], token["renewers"]) == ("ann", "admin,cy") and as_user(node, ann, "token list") == [token]
    assert as_user(node, job, "topic list") == [] and "not with a token" in as_user(node, job, "token list", expect=1)
    assert as_user(node, ADMIN, f"token renew {job[0]} --ttl 10m")[0]["expires_ms"] < token["expires_ms"]
    assert as_user(node, bob, "token list") == []
    as_user(node, bob, "token create --owner ann", expect=DENIED)
    with node.client() as admin:
        admin.scram(*ADMIN, SHA_512)
        admin.call("create_acls", 3, creations=[{"resource_type": 7, "resource_name": "User:ann", "resource_pattern_type": 3, "host": "*",
                                                 "principal": "User:bob", "operation": operation, "permission_type": 3} for operation in (13, 14)])
    assert as_user(node, bob, "token create --owner ann")[0]["owner"] == "ann" and len(as_user(node, bob, "token list --owner ann")) == 2
    as_user(node, ann, f"token expire {job[0]}")
    as_user(node, job, "topic list", expect=DENIED)


tests = Tests()
with SaslNode(f"{SHA_256},{SHA_512}", f"weir.sasl.scram.initial.users={SHA_512}=[name=admin,password=first]", TOKENS, "super.users=User:admin",
              "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer") as broker:
    until(lambda: as_user(broker, ADMIN, "user list"), "the initial user")
    for test in users_are_managed, mistakes_are_explained, tokens_are_managed:
        tests.test(test, broker)
tests.end()
