"""An OAuth provider, an HTTP proxy and a Kerberos KDC on loopback, with keys that exist only for one test run."""
import base64
import http.server
import json
import os
import pathlib
import select
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.parse

from node import WAIT_S, free_port, missing, run, until

try:
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import (
        ec,
        ed25519,
        padding,
        rsa,
        utils,
    )
    NO_PROVIDER = None
except ImportError:
    NO_PROVIDER = "python3-cryptography is not installed"

ISSUER, AUDIENCE, REALM = "test-issuer", "weir", "WEIR.TEST"
CLIENT_ID, CLIENT_SECRET = "app", "app-secret"
for variable in [name for name in os.environ if name.lower().endswith("_proxy") or name == "KAFKA_OPTS"]:
    del os.environ[variable]  # Weir would send its requests for the provider there
os.environ["PATH"] += ":/usr/sbin"
NO_KDC = "krb5-kdc, krb5-admin-server or krb5-user is not installed" if missing("krb5kdc", "kadmin.local", "kinit") else None


def encode(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).decode().rstrip("=")


def number(value, size=None):
    return value.to_bytes(size or (value.bit_length() + 7) // 8, "big")


def claims(**changes):
    """A value of None leaves the claim out."""
    now = int(time.time())
    return {k: v for k, v in {"sub": "ann", "iss": ISSUER, "aud": AUDIENCE, "iat": now - 1000, "exp": now + 3600, **changes}.items() if v is not None}


class Key:
    def __init__(self, kid, algorithm="ES256"):
        self.kid, self.algorithm = kid, algorithm
        if algorithm == "EdDSA":
            self.private = ed25519.Ed25519PrivateKey.generate()
        elif algorithm.startswith("ES"):
            self.private = ec.generate_private_key({"ES256": ec.SECP256R1, "ES384": ec.SECP384R1, "ES512": ec.SECP521R1}[algorithm]())
        else:
            self.private = rsa.generate_private_key(65537, 2048)

    def jwk(self):
        public = self.private.public_key()
        if self.algorithm == "EdDSA":
            return {"kid": self.kid, "kty": "OKP", "crv": "Ed25519", "x": encode(public.public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw))}
        n = public.public_numbers()
        if self.algorithm.startswith("ES"):
            return {"kid": self.kid, "kty": "EC", "crv": f"P-{public.key_size}", "x": encode(number(n.x)), "y": encode(number(n.y))}
        return {"kid": self.kid, "kty": "RSA", "use": "sig", "n": encode(number(n.n)), "e": encode(number(n.e))}

    def sign(self, data, algorithm):
        if algorithm == "EdDSA":
            return self.private.sign(data)
        digest = getattr(hashes, f"SHA{algorithm[2:]}")()
        if algorithm.startswith("ES"):
            pair = utils.decode_dss_signature(self.private.sign(data, ec.ECDSA(digest)))
            return b"".join(number(n, (self.private.key_size + 7) // 8) for n in pair)
        scheme = padding.PKCS1v15() if algorithm.startswith("RS") else padding.PSS(padding.MGF1(digest), digest.digest_size)
        return self.private.sign(data, scheme, digest)

    def token(self, header=None, **changes):
        header = {k: v for k, v in {"alg": self.algorithm, "kid": self.kid, **(header or {})}.items() if v is not None}
        signed = f"{encode(header)}.{encode(claims(**changes))}"
        return f"{signed}.{encode(self.sign(signed.encode(), header['alg']))}"


def key_set(*keys):
    return json.dumps({"keys": [{"kty": "oct", "k": "c2VjcmV0"}, *(k.jwk() for k in keys)]})


class Server(http.server.ThreadingHTTPServer):
    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Provider(Server):
    """Serves /keys, and /token for the client_credentials grant.

    Tests change `keys` or the whole `text` of the key set, `is_down` and `redirects`, and clear `may_answer`.
    """

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self, status, text):
            self.server.requests.append((self.command, self.path, self.headers["Authorization"]))
            status, location = self.server.redirects.get(self.path, (status, None))
            self.send_response(status)
            if location:
                self.send_header("Location", location)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        def do_GET(self):
            self.server.key_reads += 1
            self.server.may_answer.wait(WAIT_S)
            self.answer(503 if self.server.is_down else 200, self.server.text or key_set(*self.server.keys))

        def do_POST(self):
            self.server.grants.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            if self.headers["Authorization"] != "Basic " + base64.b64encode(f"{CLIENT_ID}:{CLIENT_SECRET}".encode()).decode():
                self.answer(401, '{"error": "invalid_client"}')
            else:
                self.answer(200, json.dumps({"access_token": self.server.keys[0].token(sub=CLIENT_ID), "token_type": "Bearer"}))

        def log_message(self, *_):
            pass

    def __init__(self, *keys, identity=None):
        """With an identity from certificates.py it speaks HTTPS."""
        super().__init__(("127.0.0.1", 0), self.Handler)
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(identity.pem)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.keys, self.is_down, self.key_reads, self.grants, self.may_answer = keys, False, 0, [], threading.Event()
        self.text, self.redirects, self.requests = None, {}, []
        self.may_answer.set()
        self.url = f"{'https' if identity else 'http'}://127.0.0.1:{self.server_port}"
        self.settings = (f"sasl.oauthbearer.jwks.endpoint.url={self.url}/keys", f"sasl.oauthbearer.expected.issuer={ISSUER}",
                         f"sasl.oauthbearer.expected.audience=other,{AUDIENCE}")

    def __exit__(self, *_):
        self.may_answer.set()
        super().__exit__()


class Proxy(Server):
    """Passes GET and CONNECT on to these providers, and to nothing else. `methods` has those that it has seen."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def relay(self, address, first):
            self.server.methods.add(self.command)
            with socket.create_connection(self.server.targets[address], WAIT_S) as far:
                far.sendall(first)
                while ready := select.select([self.connection, far], [], [], WAIT_S)[0]:
                    if not (data := ready[0].recv(65536)):
                        return
                    (far if ready[0] is self.connection else self.connection).sendall(data)

        def do_GET(self):
            url = urllib.parse.urlsplit(self.path)
            self.relay(url.netloc, f"GET {url.path} HTTP/1.0\r\n\r\n".encode())

        def do_CONNECT(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
            self.relay(self.path, b"")

    def __init__(self, *providers):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.targets = {f"127.0.0.1:{p.server_port}": p.server_address for p in providers}
        self.methods, self.url = set(), f"http://127.0.0.1:{self.server_port}"


class Kdc:
    """While it runs, the environment points every Kerberos library at it."""

    def __init__(self, *principals):
        self.principals = principals

    def keytab(self, principal):
        return f"{self.folder.name}/{principal.replace('/', '-')}.keytab"

    def options(self, principal):
        return f'useKeyTab=true storeKey=true keyTab="{self.keytab(principal)}" principal="{principal}@{REALM}"'

    def listens(self):
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", self.port)) == 0

    def __enter__(self):
        self.folder, self.port, self.environment = tempfile.TemporaryDirectory(), free_port(), dict(os.environ)
        folder, at = self.folder.name, f"127.0.0.1:{self.port}"
        self.config = f"{folder}/krb5.conf"
        pathlib.Path(self.config).write_text("\n".join((
            "[libdefaults]", f"default_realm = {REALM}", "dns_lookup_kdc = false", "dns_lookup_realm = false", "rdns = false",
            "dns_canonicalize_hostname = false", 'qualify_shortname = ""', "udp_preference_limit = 1",
            "[kdcdefaults]", f"kdc_listen = {at}", f"kdc_tcp_listen = {at}",
            "[realms]", f"{REALM} = {{", f"kdc = {at}", f"database_name = {folder}/principals", f"key_stash_file = {folder}/stash", "}",
            "[logging]", f"default = FILE:{folder}/log", "")), encoding="utf-8")
        os.environ.update(KRB5_CONFIG=self.config, KRB5_KDC_PROFILE=self.config, KRB5CCNAME=f"FILE:{folder}/tickets", KRB5RCACHEDIR=folder)
        run("kdb5_util", "create", "-s", "-r", REALM, stdin=(os.urandom(8).hex() + "\n").encode() * 2)
        run("kadmin.local", "-p", "admin", stdin="".join(f"addprinc -randkey {p}\nktadd -k {self.keytab(p)} {p}\n" for p in self.principals).encode())
        self.process = subprocess.Popen(["krb5kdc", "-n"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        until(lambda: self.listens() or self.process.poll() is not None, "the KDC")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(WAIT_S)
        os.environ.clear()
        os.environ.update(self.environment)
        self.folder.cleanup()
