"""A broker with a SASL listener, and a client that speaks the mechanisms by hand.

    with SaslNode("PLAIN", jaas("PLAIN", 'user_ann="secret"')) as node, node.client() as client:
        client.plain("ann", "secret")       # raises Refused if the login fails

node.at is a plaintext listener, and node.secured the SASL one.
"""
import base64
import hashlib
import hmac
import os
import pathlib
import subprocess

from ask import Client, Refused, accept
from cli import attempt
from node import WAIT_S, Node, free_port

MODULES = {"PLAIN": "org.apache.kafka.common.security.plain.PlainLoginModule",
           "SCRAM-SHA-256": "org.apache.kafka.common.security.scram.ScramLoginModule",
           "SCRAM-SHA-512": "org.apache.kafka.common.security.scram.ScramLoginModule",
           "OAUTHBEARER": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
           "GSSAPI": "com.sun.security.auth.module.Krb5LoginModule"}
SHA_256, SHA_512 = "SCRAM-SHA-256", "SCRAM-SHA-512"
HASHES = {SHA_256: "sha256", SHA_512: "sha512"}
TYPES = {SHA_256: 1, SHA_512: 2}
TOKENS = "delegation.token.secret.key=a secret for tests"


def entry(mechanism, options=""):
    return f"{MODULES[mechanism]} required {options};"


def jaas(mechanism, options=""):
    return f"listener.name.secured.{mechanism.lower()}.sasl.jaas.config={entry(mechanism, options)}"


def upsertion(name, password, mechanism=SHA_256, iterations=4096):
    salt = os.urandom(16)
    return {"name": name, "mechanism": TYPES[mechanism], "iterations": iterations, "salt": salt,
            "salted_password": hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), salt, iterations)}


def refusal(function, *arguments, **named):
    try:
        function(*arguments, **named)
    except Refused as error:
        return error
    raise AssertionError(f"{function.__name__}{arguments} was not refused")


class SaslClient(Client):
    def handshake(self, mechanism, version=1):
        return self.call("sasl_handshake", version, mechanism=mechanism)

    def step(self, token):
        return accept(self.call("sasl_authenticate", 2, auth_bytes=token), "login")

    def plain(self, user, password, acting_as=""):
        accept(self.handshake("PLAIN"), "handshake")
        return self.step(f"{acting_as}\0{user}\0{password}".encode())

    def scram_first(self, user, mechanism=SHA_256, extensions=""):
        """The client's bare first message, and the server's."""
        accept(self.handshake(mechanism), "handshake")
        bare = f"n={user.replace('=', '=3D').replace(',', '=2C')},r={os.urandom(8).hex()}{extensions}"
        return bare, self.step(f"n,,{bare}".encode())["auth_bytes"].decode()

    def scram(self, user, password, mechanism=SHA_256, extensions=""):
        bare, first = self.scram_first(user, mechanism, extensions)
        fields, digest = dict(f.split("=", 1) for f in first.split(",")), HASHES[mechanism]
        salted = hashlib.pbkdf2_hmac(digest, password.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
        key, final = hmac.digest(salted, b"Client Key", digest), f"c=biws,r={fields['r']}"
        signed = f"{bare},{first},{final}".encode()
        signature = hmac.digest(hashlib.new(digest, key).digest(), signed, digest)
        answer = self.step(final.encode() + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))))
        assert answer["auth_bytes"] == b"v=" + base64.b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), signed, digest))
        return answer

    def token(self, token, mechanism=SHA_256):
        return self.scram(token["token_id"], base64.b64encode(token["hmac"]).decode(), mechanism, ",tokenauth=true")

    def oauth(self, token, header="n,,", extensions=""):
        accept(self.handshake("OAUTHBEARER"), "handshake")
        answer = self.step(f"{header}\1auth=Bearer {token}\1{extensions}\1".encode())
        return self.step(b"\1") if answer["auth_bytes"] else answer

    def is_served(self):
        try:
            self.topics()
        except ConnectionError:
            return False
        return True

    def user(self):
        """Who the broker thinks this is. It needs the setting TOKENS."""
        return self.call("create_delegation_token", 3, renewers=[], max_lifetime_ms=1)["token_requester_principal_name"]

    def alter_users(self, upsertions=(), deletions=()):
        """{user: error}"""
        answer = self.call("alter_user_scram_credentials", 0, upsertions=list(upsertions),
                           deletions=[{"name": n, "mechanism": TYPES.get(m, m)} for n, m in deletions])
        return {r["user"]: r["error_code"] for r in answer["results"]}

    def users(self, *names):
        """{user: its error, or {mechanism's number: iterations}}"""
        answer = accept(self.call("describe_user_scram_credentials", 0, users=[{"name": n} for n in names] or None), "users")
        return {r["user"]: {c["mechanism"]: c["iterations"] for c in r["credential_infos"]} or r["error_code"] for r in answer["results"]}


class SaslNode(Node):
    def __init__(self, mechanisms, *settings):
        super().__init__()
        self.secured = f"localhost:{free_port()}"
        self.settings += (f"listeners=PLAINTEXT://{self.at},SECURED://127.0.0.1:{self.secured.split(':')[1]}",
                          f"advertised.listeners=PLAINTEXT://{self.at},SECURED://{self.secured}",
                          "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURED:SASL_PLAINTEXT",
                          f"sasl.enabled.mechanisms={mechanisms}", "connection.failed.authentication.delay.ms=1", *settings)

    def client(self):
        return SaslClient(self.secured)

    def anonymous(self):
        return SaslClient(self.at)

    def login(self, method, *arguments, **named):
        """The last response of a login on a connection of its own, which must be served afterwards."""
        with self.client() as client:
            answer = getattr(client, method)(*arguments, **named)
            assert client.is_served()
            return answer

    def accepts(self, method, *arguments):
        try:
            self.login(method, *arguments)
        except (Refused, ConnectionError):
            return False
        return True

    def logged(self):
        return pathlib.Path(self.data, "log").read_text(encoding="utf-8", errors="replace")

    def weir(self, properties, *words, stdin=""):
        """Runs the command line against the SASL listener, with these client properties."""
        path = pathlib.Path(self.data, "client.properties")
        path.write_text("".join(f"{k}={v}\n" for k, v in {"security.protocol": "SASL_PLAINTEXT", **properties}.items()), encoding="utf-8")
        return attempt(self.secured, *words, "--command-config", str(path), stdin=stdin, env={"XDG_CONFIG_HOME": self.data})

    def kcat(self, *settings):
        """Does kcat get the metadata from the SASL listener?"""
        options = [word for s in ("security.protocol=SASL_PLAINTEXT", *settings) for word in ("-X", s)]
        done = subprocess.run(["kcat", "-b", self.secured, "-L", "-m", "30", *options], capture_output=True, timeout=WAIT_S, check=False)
        assert done.returncode == 0 and self.secured.encode() in done.stdout, done


def start_error(mechanisms, *settings):
    """What a broker says when it refuses these settings."""
    node = SaslNode(mechanisms, *settings)
    try:
        node.start()
    except RuntimeError as error:
        return str(error)
    finally:
        node.__exit__(RuntimeError)
    raise AssertionError(f"the broker starts with {settings}")
