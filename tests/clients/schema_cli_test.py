#!/usr/bin/env python3
"""`weir schema`: everyday commands, other registries over HTTP, import and export."""
import base64
import contextlib
import http.server
import json
import os
import pathlib
import shlex
import signal
import socketserver
import ssl
import struct
import tempfile
import threading
import urllib.parse

import certificates
import cli
from cli import (
    CHECK,
    DENIED,
    INTERRUPTED,
    NO_SERVER,
    NOT_FOUND,
    PARTLY,
    REFUSED,
    USAGE,
    rows,
    weir,
)
from node import WAIT_S, Node, Tests, free_port, until

SECRET = "s3/cr,et"
LOGIN = "Basic " + base64.b64encode(f"ann:{SECRET}".encode()).decode()


def record(name, *fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields]})


def write(name, text):
    path = pathlib.Path(FOLDER, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode() if isinstance(text, str) else text)
    return str(path)


def backup(*lines):
    return "".join(json.dumps(line) + "\n" for line in ({"weirSchemaExport": 1}, *lines, {"end": True}))


def exported(node):
    return sorted(weir(node.at, "schema", "export", "-")[0].splitlines())


@contextlib.contextmanager
def serving(server):
    server.daemon_threads = True
    thread = threading.Thread(target=server.serve_forever, args=(0.02,))
    thread.start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


class OldRegistry:
    """Has no contexts and no GET /schemas, ignores paging, and answers with the default for a subject's settings."""

    def __init__(self, versions=(), login=None):
        self.versions, self.login = list(versions), login
        self.logins, self.modes, self.on_register = [], [], None

    def answer(self, method, target, body):
        url = urllib.parse.urlsplit(target)
        path = [urllib.parse.unquote(part) for part in url.path.split("/")[1:]]
        visible = [v for v in self.versions if "deleted=true" in url.query or not v.get("deleted")]
        own = [v for v in visible if path[1:2] == [v["subject"]]]
        if path == ["mode"] and method == "PUT":
            self.modes.append(body["mode"])
        if path[0] in ("config", "mode"):
            return 200, {"mode": "READWRITE"} if path[0] == "mode" else {"compatibilityLevel": "BACKWARD"}
        if path == ["subjects"]:
            return 200, sorted({v["subject"] for v in visible})
        if path[0] != "subjects":
            return 404, {"error_code": 404, "message": "no such route"}
        if method == "POST" and len(path) == 3:
            return self.on_register(body)
        if not own or len(path) == 2:
            return 404, {"error_code": 40401, "message": "no subject \x1b[2J"}
        if len(path) == 3:
            return 200, [v["version"] for v in own]
        found = own[-1] if path[3] == "latest" else next(v for v in own if v["version"] == int(path[3]))
        return 200, {key: value for key, value in found.items() if key != "deleted"}

    @contextlib.contextmanager
    def listening(self, tls=None):
        registry = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

            def respond(self):
                body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
                registry.logins.append(self.headers.get("Authorization"))
                is_allowed = registry.login in (None, self.headers.get("Authorization"))
                status, answer = registry.answer(self.command, self.path, body) if is_allowed else (401, "go away")
                text = json.dumps(answer).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_GET = do_POST = do_PUT = do_DELETE = respond

            def log_message(self, *_):
                pass

        server = Server(("127.0.0.1", 0), Handler)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        with serving(server) as port:
            yield f"127.0.0.1:{port}"


def add_get_diff_and_check(node):
    first = write("order.avsc", b"\xef\xbb\xbf// an order\r\n" + record("Order", ("id", "int")).encode() + b"\r\n")
    second = record("Order", ("id", "long"))
    bad = write("bad.json", record("Order", ("id", "long"), ("currency", "string")))
    assert rows(node.at, "schema", "check", "orders-value", first)[0]["compatible"] is True
    assert [rows(node.at, "schema", "add", "orders-value", first)[0]["new"] for _ in range(2)] == [True, False]
    added = rows(node.at, "schema", "add", "orders-value", "-", stdin=second)[0]
    assert (added["version"], added["type"]) == (2, "AVRO"), added
    assert json.loads(weir(node.at, "schema", "get", "orders-value")[0]) == json.loads(second)
    guid = rows(node.at, "schema", "get", "--id", str(added["id"]))[0]["guid"]
    assert json.loads(weir(node.at, "schema", "get", "--id", guid)[0]) == json.loads(second)
    assert "currency" in weir(node.at, "schema", "check", "orders-value", bad, expect=CHECK)[1]
    assert "currency" in weir(node.at, "schema", "add", "orders-value", bad, expect=REFUSED)[1]
    assert "line 2" in weir(node.at, "schema", "check", "new", write("cut.avsc", '{\n"type"'), expect=CHECK)[1]
    weir(node.at, "schema", "check", "orders-value", f"{FOLDER}/missing.avsc", expect=NOT_FOUND)
    diff = rows(node.at, "schema", "diff", "orders-value")[0]
    assert (diff["from"], diff["to"], diff["backward"], diff["forward"]) == (1, 2, True, False), diff
    assert [line["change"] for line in diff["lines"] if line["change"] != " "] == ["-", "+"], diff
    text = weir(node.at, "schema", "diff", "orders-value", bad)[0]
    assert "--- orders-value version 2" in text and "old data): no\n" in text and "new data): yes\n" in text, text
    offered = until(lambda: weir(None, "__complete", "--", "-b", node.at, "schema", "get", "ord")[0], "a completion that does not time out")
    assert offered == "orders-value\n"


def references_and_imports(node):
    weir(node.at, "schema", "add", "address", write("address.avsc", record("Address", ("city", "string"))))
    user = write("user.avsc", record("User", ("home", "Address")))
    weir(node.at, "schema", "add", "user", user, "--reference", "Address=address:2", expect=NOT_FOUND)
    weir(node.at, "schema", "add", "user", user, "--reference", "Address=address")
    assert rows(node.at, "schema", "get", "user")[0]["references"] == [{"name": "Address", "subject": "address", "version": 1}]

    def proto(name, *body):
        return write(f"proto/{name}", 'syntax = "proto3";\n' + "\n".join(body))
    proto("common/money.proto", "message Money { int64 cents = 1; }")
    proto("shop/item.proto", 'import "common/money.proto";', "message Item { Money price = 1; }")
    imports = ('import "shop/item.proto";', 'import "common/money.proto";', 'import "google/protobuf/timestamp.proto";')
    cart = proto("shop/cart.proto", *imports, "message Cart { Item item = 1; Money sum = 2; google.protobuf.Timestamp at = 3; }")
    assert weir(node.at, "schema", "add", "cart", cart, "-o", "name")[0].split() == ["common/money.proto", "shop/item.proto", "cart"]
    proto("common/money.proto", "message Money { int64 cents = 1; string currency = 2; }")
    weir(node.at, "schema", "check", "cart", cart)
    proto("shop/cart.proto", *imports, "message Cart { int32 item = 1; }")
    weir(node.at, "schema", "add", "cart", cart, expect=REFUSED)
    assert len(rows(node.at, "schema", "list", "common/*", "--all")) == 1, "an import was registered for a refused file"
    proto("common/money.proto", 'import "shop/item.proto";')
    assert "cycle" in weir(node.at, "schema", "check", "cart", cart, expect=CHECK)[1]


def delete_and_config(node):
    for kind in ("int", "long"):
        weir(node.at, "schema", "add", "old", "-", stdin=f'"{kind}"')
    weir(node.at, "schema", "delete", "old", expect=USAGE)
    assert len(rows(node.at, "schema", "delete", "old", "--dry-run")) == 2
    weir(node.at, "schema", "delete", "old", "1", "--yes")
    assert [(r["version"], r["deleted"]) for r in rows(node.at, "schema", "list", "old", "--all", "--deleted")] == [(1, True), (2, False)]
    shown = rows(node.at, "schema", "config", "old", "--compatibility", "full-transitive", "--mode", "readonly")[0]
    assert (shown["compatibility"], shown["mode"], shown["mode_from"]) == ("FULL_TRANSITIVE", "READONLY", "subject"), shown
    weir(node.at, "schema", "delete", "old", "--yes", expect=REFUSED)
    weir(node.at, "schema", "config", "old", "--mode", "read", expect=USAGE)
    shown = rows(node.at, "schema", "config", "old", "--unset", "compatibility", "--unset", "mode")[0]
    assert (shown["compatibility"], shown["compatibility_from"], shown["mode"]) == ("BACKWARD", "default", "READWRITE"), shown
    assert len(rows(node.at, "schema", "delete", "old", "--permanent", "--yes")) == 2
    weir(node.at, "schema", "list", "old", "--deleted", expect=NOT_FOUND)
    weir(node.at, "schema", "delete", "old", "--if-exists", "--yes")


def a_backup_restores_everything(node, empty):
    many = [{"subject": f":.many:s{i % 40}", "version": i + 1, "id": 1000 - i, "deleted": i % 7 == 0,
             "metadata": {"properties": {"owner": "ann"}}, "schema": record(f"R{i}")} for i in range(100)]
    assert rows(node.at, "schema", "import", "-", stdin=backup(*many))[0]["copied"] == len(many)
    weir(node.at, "schema", "config", "user", "--compatibility", "none", "--mode", "readonly")
    highest = rows(node.at, "schema", "add", "gone", "-", stdin='"float"')[0]["id"]
    weir(node.at, "schema", "delete", "gone", "--permanent", "--yes")
    path = f"{FOLDER}/backup/schemas.jsonl"
    weir(node.at, "schema", "export", path, expect=REFUSED)
    write("backup/schemas.jsonl", "older")
    count = rows(node.at, "schema", "export", path)[0]["versions"]
    assert os.listdir(f"{FOLDER}/backup") == ["schemas.jsonl"]
    assert rows(empty.at, "schema", "import", path, "--dry-run")[0]["copied"] == count
    assert rows(empty.at, "schema", "list") == []
    weir(empty.at, "schema", "import", path)
    assert exported(empty) == exported(node)
    assert rows(empty.at, "schema", "import", path) == [{"copied": 0, "present": count, "deleted": 0, "settings": 0, "refused": 0}]
    assert rows(empty.at, "schema", "add", "next", "-", stdin='"double"')[0]["id"] > highest + 50_000  # the backup may be old


def conflicts_and_refusals(node):
    before, taken = exported(node), rows(node.at, "schema", "get", "address")[0]["id"]
    fresh = {"subject": "fresh", "version": 1, "id": 500, "schema": '"bytes"'}
    errors = weir(node.at, "schema", "import", "-", stdin=backup(fresh, {**fresh, "subject": "clash", "id": taken}), expect=REFUSED)[1]
    assert f"id {taken} is version 1 of clash" in errors and exported(node) == before, errors
    broken = {**fresh, "subject": "broken", "id": 501, "schema": "{"}
    assert "version 1 of broken" in weir(node.at, "schema", "import", "-", stdin=backup(broken, fresh), expect=PARTLY)[1]
    assert rows(node.at, "schema", "get", "fresh")[0]["id"] == fresh["id"]
    weir(node.at, "schema", "config", "--mode", "import")  # as a killed import leaves another registry
    assert "weir schema config --unset mode" in weir(node.at, "schema", "import", "-", stdin=backup(fresh))[1]
    assert rows(node.at, "schema", "config", "--unset", "mode")[0]["mode"] == "READWRITE"


def a_killed_import_leaves_no_mode_behind(node):
    path = write("long.jsonl", backup(*({"subject": f":.long:s{i}", "version": 1, "id": i + 1, "schema": record(f"R{i}")} for i in range(1000))))
    with cli.Running(cli.command(node.at, "schema", "import", path)) as running:
        until(lambda: cli.attempt(node.at, "schema", "get", ":.long:s0").returncode == 0, "the first version")
        running.process.kill()
    assert rows(node.at, "schema", "add", ":.long:other", "-", stdin='"int"')[0]["id"] > 1000
    assert "IMPORT" not in weir(node.at, "schema", "import", path)[1]


def the_advice_after_a_killed_import_ends_import_mode_everywhere(node):
    subjects = "left", ":.one:left", ":.two:left"
    text = backup(*({"subject": subject, "version": 1, "id": 550, "schema": record("Left")} for subject in subjects))
    weir(node.at, "schema", "import", "-", stdin=text)
    for scope in (), (":.one:",), (":.two:",), ("left",):
        weir(node.at, "schema", "config", *scope, "--mode", "import")
    advice = weir(node.at, "schema", "import", "-", stdin=text)[1]
    commands = [shlex.split(line)[1:] for line in advice.splitlines() if line.startswith("    weir ")]
    assert len(commands) == 4, advice
    for command in commands:
        weir(node.at, *command)
    assert [rows(node.at, "schema", "config", subject)[0]["mode"] for subject in subjects] == ["READWRITE"] * 3
    assert rows(node.at, "schema", "config", ":.__GLOBAL:", "--unset", "mode")[0]["mode_from"] == "default"
    assert "IMPORT" not in weir(node.at, "schema", "import", "-", stdin=text)[1]


def an_old_registry_is_imported_repeatedly(node):
    link = [{"name": "Z", "subject": "z/type", "version": 4}]
    old = OldRegistry([{"subject": "a", "version": 1, "id": 610, "schema": '{"type": "boolean"}'},
                       {"subject": "a", "version": 2, "id": 601, "schema": record("A", ("z", "Z")), "references": link},
                       {"subject": "z/type", "version": 4, "id": 602, "schema": record("Z")}], LOGIN)
    login = write("source.properties", f"basic.auth.user.info=ann:{SECRET}\n")
    with old.listening() as at:
        weir(node.at, "schema", "import", f"http://{at}", expect=DENIED)
        assert rows(node.at, "schema", "import", f"http://{at}/", "--source-config", login)[0]["copied"] == 3
        assert rows(node.at, "schema", "config", "a")[0]["compatibility_from"] == "default"
        weir(node.at, "schema", "config", "a", "--mode", "readonly")
        old.versions[0]["deleted"] = True
        old.versions.append({"subject": "a", "version": 3, "id": 603, "schema": '"null"'})
        again = rows(node.at, "schema", "import", f"http://ann:{urllib.parse.quote(SECRET, safe='')}@{at}")
        assert again == [{"copied": 1, "present": 3, "deleted": 1, "settings": 0, "refused": 0}], again
        assert "--registry cluster" in weir(None, "schema", "import", f"http://{at}", "--registry", f"http://{at}", expect=USAGE)[1]
    assert [r["id"] for r in rows(node.at, "schema", "list", "a", "--all")] == [601, 603]
    assert [rows(node.at, "schema", "config", *scope)[0]["mode"] for scope in ((), ("a",))] == ["READWRITE", "READONLY"]


def a_stopped_import_restores_the_mode():
    target, reached, signalled = OldRegistry(), threading.Event(), threading.Event()
    path = write("one.jsonl", backup({"subject": "a", "version": 1, "id": 7, "schema": '"int"'}))

    def wait_for_signal(body):
        reached.set()
        signalled.wait(WAIT_S)
        return 200, {"id": body["id"]}
    with target.listening() as at:
        arguments = ("schema", "import", path, "--registry", f"http://{at}", "--timeout", str(WAIT_S))
        target.on_register = wait_for_signal
        with cli.Running(cli.command(None, *arguments)) as running:
            assert reached.wait(WAIT_S), running.errors()
            running.process.send_signal(signal.SIGTERM)
            signalled.set()
            assert running.process.wait(WAIT_S) == INTERRUPTED, running.errors()
        target.on_register = lambda _: (200, {"id": 1})
        assert "does not keep imported ids" in weir(None, *arguments, expect=REFUSED)[1]
    assert target.modes == ["IMPORT", "READWRITE"] * 2, target.modes


def logins_stay_secret_and_with_their_url():
    old, other = OldRegistry(login="Bearer " + SECRET), OldRegistry()
    dead = f"127.0.0.1:{free_port()}"
    with old.listening() as at, other.listening() as elsewhere:
        settings = write("client.properties", f"schema.registry.url=http://{dead},http://{at}\nbearer.auth.token={SECRET}\n")
        env = {"XDG_CONFIG_HOME": f"{FOLDER}/config"}
        weir(dead, "profile", "create", "p", "--command-config", settings, env=env)
        assert SECRET not in weir(None, "profile", "show", env=env)[0]
        weir(None, "schema", "list", env=env)
        weir(None, "schema", "list", env={**env, "WEIR_REGISTRY": f"http://{elsewhere}"})
        weir(None, "schema", "list", "--command-config", settings, "--registry", f"http://{elsewhere}")
        assert set(other.logins) == {None}, other.logins
        weir(None, "schema", "check", "a", "-", "--registry", f"http://{elsewhere}/wrong", stdin='"int"', expect=NOT_FOUND)
        keys = write("keys.properties", "schema.registry.ssl.keystore.location=a.jks\n")
        weir(None, "schema", "list", "--command-config", keys, "--registry", f"http://{at}", expect=USAGE)
        for url, status in ((f"http://ann:hidden@{at}", DENIED), (f"http://ann:hidden@{dead}", NO_SERVER),
                            (f"http://ann:hidden/x@{at}", USAGE), (f"ann:hidden@{at}", USAGE), (f"http://{at}/?key=hidden", USAGE)):
            assert "hidden" not in weir(None, "schema", "check", "a", "-", "--registry", url, stdin='"int"', expect=status)[1]
            assert "hidden" not in weir(None, "schema", "import", url, "--registry", f"http://{elsewhere}", expect=status)[1]


def https_needs_a_trusted_certificate():
    authority = certificates.Authority(FOLDER, "registry-ca")
    identity = authority.issue("registry")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(identity.certificate, identity.key)
    with OldRegistry().listening(tls) as at:
        weir(None, "schema", "list", "--registry", f"https://{at}", "--registry-ca-file", authority.certificate)
        assert "certificate" in weir(None, "schema", "list", "--registry", f"https://{at}", expect=NO_SERVER)[1]


def a_server_cannot_send_terminal_escapes():
    text = json.dumps({"type": "fixed", "name": "F", "size": 1, "doc": "\x1b[2J\x9b\u202e"})
    old = OldRegistry([{"subject": "a\x1b[2J", "version": 1, "id": 1, "schema": '"int"'},
                       {"subject": "b", "version": 1, "id": 1, "schema": '"int"'}, {"subject": "b", "version": 2, "id": 2, "schema": text},
                       {"subject": "c", "version": 1, "id": 3, "schemaType": "\x1b[2J", "schema": "\x1b[2J"}])
    with old.listening() as at:
        for arguments in (["list"], ["list", "-o", "name"], ["get", "b"], ["get", "c"], ["get", "d"], ["diff", "b"]):
            done = cli.attempt(None, "schema", *arguments, "--registry", f"http://{at}")
            assert "[2J" in done.stdout + done.stderr and not set("\x1b\x9b\u202e") & set(done.stdout + done.stderr), done
        assert json.loads(weir(None, "schema", "get", "b", "--registry", f"http://{at}")[0]) == json.loads(text)


def a_broker_without_a_registry_is_named():
    api_versions = 18

    class Broker(socketserver.StreamRequestHandler):
        """Answers ApiVersions, and closes the connection at any other request."""

        def handle(self):
            while len(size := self.rfile.read(4)) == 4:
                key, _, correlation = struct.unpack_from(">hhi", self.rfile.read(int.from_bytes(size, "big")))
                if key != api_versions:
                    return
                self.wfile.write(struct.pack(">iihbib", 12, correlation, 0, 1, 0, 0))
    with serving(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Broker)) as port:
        errors = weir(f"127.0.0.1:{port}", "schema", "list", "--timeout", str(WAIT_S), expect=REFUSED)[1]
        assert "Apache Kafka or an older Weir" in errors and "--registry URL" in errors, errors


os.environ["no_proxy"] = "*"
os.environ.pop("WEIR_REGISTRY", None)
tests = Tests()
with tempfile.TemporaryDirectory(prefix="weir-test-") as FOLDER:
    os.environ["XDG_CONFIG_HOME"] = FOLDER
    with Node() as NODE, Node() as EMPTY:
        for test in (add_get_diff_and_check, references_and_imports, delete_and_config):
            tests.test(test, NODE)
        tests.test(a_backup_restores_everything, NODE, EMPTY)
        tests.test(conflicts_and_refusals, NODE)
        tests.test(an_old_registry_is_imported_repeatedly, NODE)
        tests.test(the_advice_after_a_killed_import_ends_import_mode_everywhere, EMPTY)
        tests.test(a_killed_import_leaves_no_mode_behind, EMPTY)
    for check in (a_stopped_import_restores_the_mode, logins_stay_secret_and_with_their_url, a_server_cannot_send_terminal_escapes,
                  a_broker_without_a_registry_is_named):
        tests.test(check)
    if certificates.available():
        tests.test(https_needs_a_trusted_certificate)
    else:
        tests.skip("https needs a trusted certificate", "openssl is not installed")
tests.end()
