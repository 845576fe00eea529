"""S3 servers for tests, all on loopback: a mock, a real MinIO, a proxy with faults, and AWS's credential services.

    with S3Mock() as s3, Node(*s3.settings()) as node:
        s3.inject("busy", "cut")           the next two requests fail
        s3.fault_rate = 0.2                a fifth of all requests fail
        s3.objects                         {key: bytes}
    with Minio() as minio, FaultyProxy(minio, latency=0.03) as proxy, Node(*proxy.settings()) as node: ...

Importing node.py disables AWS's default addresses for every process that a test starts.
"""
import base64
import collections
import contextlib
import datetime
import hashlib
import hmac
import http.client
import http.server
import itertools
import json
import os
import random
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "oracle"))
from batch import crc32c
from node import WAIT_S, free_port, until

os.environ["no_proxy"] = "127.0.0.1,localhost"
BUCKET, PREFIX, REGION, KEY_ID, SECRET = "test-bucket", "tier", "us-east-1", "test-key", "test-secret/+1"
MINIO = shutil.which("minio")
NO_MINIO = "MinIO is not installed (no `minio` on the PATH), so only the mock is used"
# busy: 503. stall: no response. reset: the connection is closed. lost: the same, after the request has taken effect.
# cut, corrupt: half of the response's body, or one wrong byte in it. damage: one wrong byte in the request's body.
FAULTS = ("busy", "reset", "lost", "cut", "corrupt", "damage")

Request = collections.namedtuple("Request", "method target headers body")
Response = collections.namedtuple("Response", "status headers body", defaults=({}, b""))


def error(status, code, message=""):
    return Response(status, {}, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode())


def quote(text, safe=""):
    return urllib.parse.quote(text, safe=safe)


def signature(request, names, scope, secret):
    path, _, query = request.target.partition("?")
    parameters = sorted((quote(k), quote(v)) for k, v in urllib.parse.parse_qsl(query, keep_blank_values=True))
    canonical = [request.method, quote(urllib.parse.unquote(path), "/"), "&".join(f"{k}={v}" for k, v in parameters),
                 *(f"{name}:{' '.join(request.headers[name].split())}" for name in names), "", ";".join(names),
                 request.headers["x-amz-content-sha256"]]
    digest = hashlib.sha256("\n".join(canonical).encode()).hexdigest()
    key = f"AWS4{secret}".encode()
    for part in (*scope.split("/"), "\n".join(("AWS4-HMAC-SHA256", request.headers["x-amz-date"], scope, digest))):
        key = hmac.digest(key, part.encode(), "sha256")
    return key.hex()


def flipped(data):
    at = len(data) // 2
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1:] if data else data


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        with contextlib.suppress(OSError):  # clients cancel requests and are killed
            super().handle()

    def serve(self):
        owner, length = self.server.owner, int(self.headers.get("content-length", 0))
        request = Request(self.command, self.path, {k.lower(): v for k, v in self.headers.items()}, self.rfile.read(length))
        fault = owner.next_fault(request) if len(request.body) == length else "reset"
        self.close_connection = fault in ("stall", "reset", "lost", "cut")
        time.sleep(owner.latency)
        if fault == "stall":
            self.rfile.read(1)  # until the client gives up
        if fault in ("stall", "reset"):
            return
        if fault == "busy" or isinstance(fault, Response):
            response = error(503, "SlowDown") if fault == "busy" else fault
        else:
            response = owner.respond(request._replace(body=flipped(request.body)) if fault == "damage" else request)
        if fault == "lost":
            return
        self.send_response(response.status)
        for name, value in {**response.headers, "content-length": len(response.body)}.items():
            self.send_header(name, value)
        self.end_headers()
        # The checksums of Weir's objects cover only what a get returns. Other responses rely on TLS.
        body = flipped(response.body) if fault == "corrupt" and response.status == 206 else response.body
        self.wfile.write(body[:len(body) // 2] if fault == "cut" else body)

    do_GET = do_PUT = do_POST = do_DELETE = serve


class Listener(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def server_bind(self):
        self.socket.bind(self.server_address)  # without the base class's look-up of the host name
        self.server_address = self.socket.getsockname()


class Store:
    url = ""

    def settings(self, prefix=PREFIX, keys=True):
        """A broker's settings for this store."""
        return (f"weir.remote.url=s3://{BUCKET}/{prefix}", f"weir.remote.s3.endpoint={self.url}", f"weir.remote.s3.region={REGION}",
                *((f"weir.remote.s3.access.key.id={KEY_ID}", f"weir.remote.s3.secret.access.key={SECRET}") if keys else ()))


class Server(Store):
    """An HTTP server with faults. `identity` is one of certificates.py, for TLS."""

    def __init__(self, latency=0.0, identity=None):
        self.latency, self.fault_rate, self.faults = latency, 0.0, FAULTS
        self.seed = int(os.environ.get("WEIR_SEED") or random.SystemRandom().randrange(1 << 32))
        self.random, self.planned, self.lock = random.Random(self.seed), collections.deque(), threading.RLock()
        self.requests = []  # without their bodies
        self.listener = Listener(("127.0.0.1", 0), Handler)
        self.listener.owner = self
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(identity.pem)
            self.listener.socket = context.wrap_socket(self.listener.socket, server_side=True, do_handshake_on_connect=False)
        self.url = f"{'https' if identity else 'http'}://127.0.0.1:{self.listener.server_address[1]}"

    def inject(self, *faults):
        """One for each of the next requests: a name from FAULTS, "stall", a Response to send, or None."""
        self.planned.extend(faults)

    def next_fault(self, request):
        with self.lock:
            self.requests.append(request._replace(body=b""))
            if self.planned:
                return self.planned.popleft()
            return self.random.choice(self.faults) if self.random.random() < self.fault_rate else None

    def count(self, method):
        return sum(request.method == method for request in self.requests)

    def __enter__(self):
        threading.Thread(target=self.listener.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, kind, *_):
        if kind is not None and self.fault_rate:
            print(f"        the store's faults had WEIR_SEED={self.seed}")
        self.listener.shutdown()
        self.listener.server_close()


class S3Mock(Server):
    """One bucket. It checks signatures and checksums."""

    def __init__(self, **how):
        super().__init__(**how)
        self.objects = {}
        self.keys = {KEY_ID: (SECRET, None)}  # key id: (secret, session token)
        self.expired = set()  # key ids
        self.lacks = set()  # of "crc32c", "batch delete", "encryption" and "range"

    def authenticate(self, request):
        found = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), SignedHeaders=(\S+), Signature=(\w+)",
                             request.headers.get("authorization", ""))
        if not found or found[1] not in self.keys:
            return error(403, "InvalidAccessKeyId")
        (secret, token), scope, names = self.keys[found[1]], found[2], found[3].split(";")
        if scope != f"{request.headers['x-amz-date'][:8]}/{REGION}/s3/aws4_request":
            return error(400, "AuthorizationHeaderMalformed", f"expecting '{REGION}'")
        must_be_signed = {name for name in request.headers if name.startswith("x-amz-")} | {"host"}
        if must_be_signed - set(names) or signature(request, names, scope, secret) != found[4]:
            return error(403, "SignatureDoesNotMatch")
        if request.headers.get("x-amz-security-token") != token:
            return error(400, "InvalidToken")
        return error(400, "ExpiredToken") if found[1] in self.expired else None

    def verify_body(self, request):
        if "crc32c" in self.lacks and "x-amz-checksum-crc32c" in request.headers:
            return error(501, "NotImplemented")
        digests = {"content-md5": lambda body: hashlib.md5(body).digest(),
                   "x-amz-checksum-crc32c": lambda body: crc32c(body).to_bytes(4, "big")}
        for name, digest in digests.items():
            if name in request.headers and base64.b64decode(request.headers[name]) != digest(request.body):
                return error(400, "BadDigest")
        claimed = request.headers["x-amz-content-sha256"]
        if claimed != "UNSIGNED-PAYLOAD" and claimed != hashlib.sha256(request.body).hexdigest():
            return error(400, "XAmzContentSHA256Mismatch")
        return None

    def respond(self, request):
        path, _, query = request.target.partition("?")
        bucket, _, key = urllib.parse.unquote(path[1:]).partition("/")
        if refusal := self.authenticate(request) or self.verify_body(request):
            return refusal
        if bucket != BUCKET:
            return error(404, "NoSuchBucket", bucket)
        with self.lock:
            if not key:
                return self.delete(request) if request.method == "POST" else self.list(dict(urllib.parse.parse_qsl(query)))
            if request.method == "DELETE":
                self.objects.pop(key, None)
                return Response(204)
            return self.put(request, key) if request.method == "PUT" else self.get(request, key)

    def put(self, request, key):
        self.objects[key] = request.body
        confirmed = ["x-amz-checksum-crc32c"] + ([] if "encryption" in self.lacks else ["x-amz-server-side-encryption"])
        return Response(200, {"etag": '"1"', **{name: request.headers[name] for name in confirmed if name in request.headers}})

    def get(self, request, key):
        if (content := self.objects.get(key)) is None:
            return error(404, "NoSuchKey")
        if "range" in self.lacks:
            return Response(200, {"etag": '"1"'}, content)
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        if not (part := content[first:last + 1]):
            return error(416, "InvalidRange")
        return Response(206, {"etag": '"1"', "content-range": f"bytes {first}-{first + len(part) - 1}/{len(content)}"}, part)

    def delete(self, request):
        if "batch delete" in self.lacks:
            return error(400, "NotImplemented")
        if "content-md5" not in request.headers:
            return error(400, "MissingContentMD5")
        for key in re.findall("<Key>(.*?)</Key>", request.body.decode()):
            self.objects.pop(key, None)
        return Response(200, {}, b"<DeleteResult/>")

    def list(self, query):
        prefix, entries = query.get("prefix", ""), {}
        for key in sorted(k for k in self.objects if k.startswith(prefix) and k > query.get("start-after", "")):
            slash = key.find("/", len(prefix)) if "delimiter" in query else -1
            entries[key if slash < 0 else key[:slash + 1]] = len(self.objects[key]) if slash < 0 else None
        names = [name for name in entries if name > query.get("continuation-token", "")]
        page = names[:int(query["max-keys"])]
        parts = [f"<Contents><Key>{escape(k)}</Key><Size>{entries[k]}</Size></Contents>" for k in page if entries[k] is not None]
        parts += [f"<CommonPrefixes><Prefix>{escape(k)}</Prefix></CommonPrefixes>" for k in page if entries[k] is None]
        if page != names:
            parts += [f"<IsTruncated>true</IsTruncated><NextContinuationToken>{escape(page[-1])}</NextContinuationToken>"]
        return Response(200, {}, f"<ListBucketResult><Prefix>{prefix}</Prefix>{''.join(parts)}</ListBucketResult>".encode())


def forward(url, request):
    with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=WAIT_S)) as connection:
        connection.request(request.method, request.target, request.body or None, request.headers)
        response = connection.getresponse()
        dropped = ("content-length", "transfer-encoding", "connection", "server", "date")
        return Response(response.status, {k: v for k, v in response.getheaders() if k.lower() not in dropped}, response.read())


class FaultyProxy(Server):
    """Adds the faults and the latency of Server to another store."""

    def __init__(self, store, **how):
        super().__init__(**how)
        self.store = store

    def respond(self, request):
        return forward(self.store.url, request)


def send_signed(url, method, target):
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": url.removeprefix("http://"), "x-amz-content-sha256": hashlib.sha256().hexdigest(), "x-amz-date": now}
    request, names, scope = Request(method, target, headers, b""), sorted(headers), f"{now[:8]}/{REGION}/s3/aws4_request"
    headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope}, SignedHeaders={';'.join(names)}, "
                                f"Signature={signature(request, names, scope, SECRET)}")
    return forward(url, request)


class Minio(Store):
    """A real server with an empty bucket. Skip the test with NO_MINIO if MINIO is None."""

    def __init__(self, parent=None):
        self.folder, self.port = tempfile.mkdtemp(prefix="weir-test-", dir=parent), free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        variables = {"HOME": self.folder, "MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        self.process = subprocess.Popen([MINIO, "server", "--quiet", "--address", f"127.0.0.1:{self.port}", f"{self.folder}/data"],
                                        env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)

    def has_bucket(self):
        assert self.process.poll() is None, "MinIO has exited"
        with socket.socket() as probe:
            is_listening = probe.connect_ex(("127.0.0.1", self.port)) == 0
        return is_listening and send_signed(self.url, "PUT", f"/{BUCKET}").status in (200, 409)

    def __enter__(self):
        try:
            until(self.has_bucket, "MinIO starts")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)


class CredentialServices(Server):
    """STS, the container endpoint and the instance metadata service. Each response has new credentials, which `s3` accepts."""

    def __init__(self, s3):
        super().__init__()
        self.s3, self.serials, self.lifetime = s3, itertools.count(1), 3600
        self.token = "first token"  # what the caller must present
        self.issued = []  # key ids

    def issue(self, source):
        key_id = f"{source}-{next(self.serials)}"
        self.s3.keys[key_id] = (f"secret of {key_id}", f"session/{key_id}=")
        self.issued.append(key_id)
        expiry = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=self.lifetime)
        return {"AccessKeyId": key_id, "SecretAccessKey": self.s3.keys[key_id][0], "Token": self.s3.keys[key_id][1],
                "Expiration": expiry.strftime("%Y-%m-%dT%H:%M:%SZ")}

    def assume_role(self, form):
        if (form["Action"], form["RoleArn"], form["WebIdentityToken"]) != ("AssumeRoleWithWebIdentity", "arn:role/weir", self.token):
            return Response(400, {}, b"<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>")
        text = "".join(f"<{k}>{v}</{k}>" for k, v in self.issue("web").items()).replace("Token>", "SessionToken>")
        for name in "Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse":
            text = f"<{name}>{text}</{name}>"
        return Response(200, {}, text.encode())

    def respond(self, request):
        roles = "/latest/meta-data/iam/security-credentials/"
        if request.method == "POST":
            return self.assume_role(dict(urllib.parse.parse_qsl(request.body.decode())))
        if request.target == "/container" and request.headers.get("authorization") == self.token:
            return Response(200, {}, json.dumps(self.issue("container")).encode())
        if request[:2] == ("PUT", "/latest/api/token") and "x-aws-ec2-metadata-token-ttl-seconds" in request.headers:
            return Response(200, {}, self.token.encode())
        if request.target in (roles, roles + "role") and request.headers.get("x-aws-ec2-metadata-token") == self.token:
            return Response(200, {}, b"role" if request.target == roles else json.dumps(self.issue("instance")).encode())
        return Response(401)
