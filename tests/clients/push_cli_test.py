#!/usr/bin/env python3
"""`weir share push`, against HTTP servers on loopback."""
import base64
import hmac
import http.server
import json
import pathlib
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.parse

import certificates
from ask import Client, accept
from cli import NOT_FOUND, USAGE, Running, command, retry, rows, weir
from cluster import Cluster
from links import catch_up, small_node
from node import WAIT_S, WEIR, Node, Tests, free_port, run, until
from replicas import create_assigned

FEW_PARTITIONS = {"offsets.topic.num.partitions": 1, "share.coordinator.state.topic.num.partitions": 1}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append((self.path, self.headers, body, time.monotonic()))
        status, headers = self.server.answer(body), {}
        if isinstance(status, tuple):
            status, headers = status
        self.send_response(status)
        for name, value in {**headers, "Content-Length": "0"}.items():
            self.send_header(name, value)
        self.end_headers()

    do_GET = do_POST

    def log_message(self, *_):
        pass


class Endpoint(http.server.ThreadingHTTPServer):
    """answer(body) returns a status, or a status and headers."""
    request_queue_size = 64

    def __init__(self, answer=lambda _: 200, port=0, identity=None):
        super().__init__(("127.0.0.1", port), Handler)
        self.answer, self.requests = answer, []
        self.url = f"http{'s' if identity else ''}://127.0.0.1:{self.server_port}/hook"
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(identity.pem)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, *_):
        """A client that has timed out is gone when the answer is written."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def attempts(self):
        return [(body.decode(), int(headers["Weir-Delivery-Count"])) for _, headers, body, _ in self.requests]


def create(at, queue, jobs, *options):
    weir(at, "share", "create", queue, queue, "--attempts", "2", *options)
    if jobs:
        weir(at, "produce", queue, *jobs)


def push(at, queue, url, *options, **how):
    return weir(at, "share", "push", queue, queue, url, *options, **how)[1]


def dead(at, queue):
    return sorted(d["dead_letter"]["value"] for d in rows(at, "dlq", "show", queue))


def the_status_decides(at, _):
    def answer(body):
        return 200 if (body.decode(), 2) in endpoint.attempts() else (int(body), {"Location": "/elsewhere"})

    retried, rejected = ["408", "429", "500", "503"], ["301", "307", "400", "404"]
    create(at, "status", [job for pair in zip(retried, rejected, strict=True) for job in pair] + ["200", "204"])
    with Endpoint(answer) as endpoint:
        assert "6 accepted, 4 released, 4 rejected" in push(at, "status", endpoint.url, "-j", "1", "-n", "14")
    assert sorted(job for job, attempt in endpoint.attempts() if attempt == 2) == retried
    assert {path for path, *_ in endpoint.requests} == {"/hook"}
    until(lambda: dead(at, "status") == rejected, "the dead letters")


def poison_and_slow_records_become_dead_letters(at, _):
    over = threading.Event()
    create(at, "poison", ["500"])
    with Endpoint(lambda body: 500 if body == b"500" else over.wait(WAIT_S) and 200) as endpoint:
        push(at, "poison", endpoint.url, "-n", "2")
        weir(at, "produce", "poison", "slow")
        assert "timed out" in push(at, "poison", endpoint.url, "-n", "2", "--job-timeout", "1s")
        over.set()
    until(lambda: dead(at, "poison") == ["500", "slow"], "the dead letters")


def text_of_a_record_stays_text(at, folder):
    odd = " a\r\nAuthorization: stolen\0 100% ü "
    headers = [{"key": "Authorization", "value": "x"}, {"key": "a b:\r\n", "value": odd}, {"key": "content-type", "value": "a/b\r\nX: y"},
               {"key": "empty", "value": None}, {"key": "long", "value": "y" * 9000}]
    records = [{"key": odd, "value": odd, "headers": headers}, {"value": None, "headers": {"Content-Type": "text/csv"}}, {"value": "v"}]
    weir(at, "produce", "text", "--input", "jsonl", stdin="\n".join(map(json.dumps, records)))
    (folder / "headers").write_bytes(b"\xef\xbb\xbf# comment\r\nAuthorization: Bearer a=b\r\n")
    with Endpoint() as endpoint:
        push(at, "text", endpoint.url, "-j", "1", "-n", "2", "-H", f"@{folder}/headers", "-H", "X-Own=1:2")
        push(at, "text", endpoint.url, "-n", "1", "--whole-record")
    (_, first, body, _), (_, second, nothing, _), (_, third, whole, _) = endpoint.requests
    assert body == odd.encode() and first.get_all("Authorization") == ["Bearer a=b"] and first["X-Own"] == "1:2" and "X" not in first
    assert urllib.parse.unquote(first["Weir-Key"]) == urllib.parse.unquote(first["Weir-Header-a%20b%3A%0D%0A"]) == odd
    assert (first["Weir-Header-empty"], first["Weir-Omitted"], first["Content-Type"]) == ("", "1", "application/octet-stream")
    assert (first["Idempotency-Key"], second["Idempotency-Key"], first["Webhook-Signature"]) == ("text:0:0", "text:0:1", None)
    assert (nothing, second["Weir-Tombstone"], second["Content-Type"]) == (b"", "1", "text/csv")
    assert (json.loads(whole)["value"], third["Content-Type"]) == ("v", "application/json")


def a_reused_offset_gets_another_key(*_):
    with small_node() as source, small_node() as standby, Endpoint() as endpoint:
        def next_job(at, topic):
            push(at, topic, endpoint.url, "-n", "1")
            headers = endpoint.requests[-1][1]
            return headers["Idempotency-Key"], headers["Weir-Job-Id"]

        keys = []
        for _ in range(3):
            weir(source.at, "produce", "again", "same")
            keys.append(next_job(source.at, "again")[0])
            weir(source.at, "topic", "delete", "again", "--yes")
            source.kill9()
            source.start()
        assert keys[0] == "again:0:0" and len(set(keys)) == 3 and all(key.startswith(keys[0]) for key in keys), keys

        weir(source.at, "produce", "copied", "--input", "jsonl", stdin='{"value": "both", "timestamp": 1700000000000}')
        weir(standby.at, "link", "create", "dr", "--source", source.at)
        catch_up(standby.at, "dr")
        weir(standby.at, "link", "failover", "dr", "--yes")
        assert next_job(source.at, "copied")[1] == next_job(standby.at, "copied")[1] == "copied:0:0:675093a448d6fd6d"
        for cluster in source, standby:
            weir(cluster.at, "produce", "copied", "own")
        assert next_job(source.at, "copied")[0] == "copied:0:1" != next_job(standby.at, "copied")[0]


def lost_records_leave_their_keys_unused(_, folder):
    for how in ("cluster", "restore"), ("cluster", "fork", "drill"), None:
        with small_node() as own, Endpoint() as endpoint:
            data, copy = pathlib.Path(own.data, "data"), folder / "copy"
            weir(own.at, "produce", "jobs", "kept")
            own.stop()
            shutil.copytree(data, copy)
            own.start()
            weir(own.at, "produce", "jobs", "lost")
            own.stop()
            if how:
                shutil.rmtree(data)
                shutil.copytree(copy, data)
                subprocess.run([WEIR, *how, "-d", data, "--yes"], check=True, capture_output=True, timeout=WAIT_S)
            else:  # the file loses its end
                segment, = copy.glob("**/jobs*/**/*.log")
                shutil.copyfile(segment, data / segment.relative_to(copy))
            shutil.rmtree(copy)
            own.start()
            own.stop()
            own.start()
            weir(own.at, "produce", "jobs", "new")
            push(own.at, "jobs", endpoint.url, "-j", "1", "-n", "2")
            kept, new = (request[1] for request in endpoint.requests)
            assert (kept["Idempotency-Key"], new["Idempotency-Key"]) == ("jobs:0:0", new["Weir-Job-Id"]), how


def next_key(at, endpoint, topic, partition):
    """Produces a job, and returns its key in a new group."""
    job = f"job-{len(endpoint.requests)}"
    retry(at, "produce", topic, "-p", str(partition), job)
    with Running(command(at, "share", "push", job, topic, endpoint.url)):
        return until(lambda: [h["Idempotency-Key"] for _, h, body, _ in endpoint.requests if body == job.encode()], job)[0]


def a_restore_from_tiered_storage_leaves_lost_keys_unused(_, folder):
    settings = (f"weir.remote.url=file://{folder}", "weir.remote.snapshot.interval.ms=100", "weir.remote.heartbeat.interval.ms=200",
                "weir.remote.state.topic.num.partitions=1", "log.retention.check.interval.ms=100")
    with Node(*settings) as old:
        weir(old.at, "topic", "create", "jobs", "-p", "1", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
        weir(old.at, "produce", "jobs", "kept")
        until(lambda: rows(old.at, "topic", "describe", "jobs")[0]["partitions"][0]["remote"]["remote_end"] == 1, "the upload")
        for files in "clusters/*/metadata-*", "clusters/*/offsets-*", "topics/*/0/manifest-*":
            until(lambda files=files: [path for path in folder.glob(files) if path.suffix != ".partial"], files)
    with Node(*settings) as new, Endpoint() as endpoint:
        retry(new.at, "remote", "restore", "--all")
        add_partition(new.at, "jobs")
        keys = [next_key(new.at, endpoint, *place) for place in (("jobs", 0), ("jobs", 1), ("other", 0))]
        assert all(key.count(":") == 3 for key in keys), keys


def add_partition(at, topic):
    with Client(at) as client:
        accept(client.call("create_partitions", 3, topics=[{"name": topic, "count": 2, "assignments": None}],
                           timeout_ms=30000)["results"][0], "add a partition")


def a_partition_that_a_rebuilt_quorum_lost_gets_new_keys(*_):
    with Cluster().set(FEW_PARTITIONS) as cluster, Endpoint() as endpoint:
        first, second, stale = cluster.members
        retry(cluster.at, "topic", "create", "jobs", "-p", "1", "-r", "2")
        assert next_key(cluster.at, endpoint, "jobs", 0) == "jobs:0:0"
        retry(stale.at, "cluster", "health")
        stale.stop()
        add_partition(first.at, "jobs")
        assert next_key(first.at, endpoint, "jobs", 1) == "jobs:1:0"
        for member in first, second:
            member.stop(signal.SIGKILL)
        run(WEIR, "raft", "recover", "-d", stale.data, "--yes")
        for member in stale, first, second:
            member.start()
        for member in stale, first, second:
            retry(member.at, "cluster", "health")
        add_partition(stale.at, "jobs")
        assert next_key(cluster.at, endpoint, "jobs", 1).startswith("jobs:1:0:")


def a_sole_voter_that_loses_its_end_gets_new_keys(*_):
    with Cluster().set(FEW_PARTITIONS) as cluster, Endpoint() as endpoint:
        voter = cluster.members[0]
        retry(cluster.at, "cluster", "health")
        create_assigned(cluster, "jobs", [[1, 2]])
        retry(cluster.at, "produce", "jobs", "kept")
        with Client(voter.at) as client:
            client.call("alter_partition_reassignments", 0, timeout_ms=30000,
                        topics=[{"name": "jobs", "partitions": [{"partition_index": 0, "replicas": [1]}]}])
        until(lambda: rows(voter.at, "topic", "describe", "jobs")[0]["partitions"][0]["replicas"] == [1], "one replica")
        voter.stop()
        segment, = pathlib.Path(voter.data).glob("**/jobs*/**/*.log")
        shorter = segment.read_bytes()
        voter.start()
        assert next_key(cluster.at, endpoint, "jobs", 0) == "jobs:0:1"
        voter.stop()
        segment.write_bytes(shorter)
        voter.start()
        assert next_key(cluster.at, endpoint, "jobs", 0).startswith("jobs:0:1:")


def the_hashed_key_tells_clusters_apart(at, _):
    with small_node() as other, Endpoint(lambda _: 500 if len(endpoint.requests) % 2 else 200) as endpoint:
        for cluster in at, other.at:
            create(cluster, "twin", ["same"])
            push(cluster, "twin", endpoint.url, "-n", "2", "--hashed-key", env={"WEIR_PUSH_SECRET": "text"})
    assert all(h["Idempotency-Key"] == h["Webhook-Id"] == h["Weir-Job-Id"] for _, h, *_ in endpoint.requests)
    keys = [request[1]["Idempotency-Key"] for request in endpoint.requests]
    assert keys[0] == keys[1] != keys[2] == keys[3], keys


def bodies_are_signed(at, folder):
    weir(at, "produce", "signed", "a", "b")
    (folder / "secret").write_text("whsec_" + base64.b64encode(b"\0binary").decode() + "\n")
    with Endpoint() as endpoint:
        push(at, "signed", endpoint.url, "-n", "1", "--secret-file", str(folder / "secret"))
        push(at, "signed", endpoint.url, "-n", "1", env={"WEIR_PUSH_SECRET": "text", "http_proxy": "nothing://is-used", "no_proxy": ""})
    for secret, (_, headers, body, _) in zip((b"\0binary", b"text"), endpoint.requests, strict=True):
        signed = f"{headers['Webhook-Id']}.{headers['Webhook-Timestamp']}.".encode() + body
        assert headers["Webhook-Signature"] == "v1," + base64.b64encode(hmac.digest(secret, signed, "sha256")).decode()
        assert abs(int(headers["Webhook-Timestamp"]) - time.time()) < 10 * WAIT_S


def concurrency_is_limited(at, _):
    go = threading.Event()
    create(at, "many", "abcdefgh")
    with Endpoint(lambda _: go.wait(WAIT_S) and 200) as endpoint, Running(command(at, "share", "push", "many", "many", endpoint.url, "-j", "3", "-n", "8")) as pusher:
        until(lambda: len(endpoint.requests) >= 3, "three requests")
        assert rows(at, "share", "status", "many")[0]["locked"] == len(endpoint.requests) == 3
        go.set()
        assert pusher.process.wait(WAIT_S) == 0
    assert sorted(endpoint.attempts()) == [(job, 1) for job in "abcdefgh"]


def the_queue_waits_for_an_endpoint_that_is_down(at, _):
    jobs, port, status = [f"{n:02}" for n in range(20)], free_port(), [503]
    create(at, "down", jobs)
    with Running(command(at, "share", "push", "down", "down", f"http://127.0.0.1:{port}/?token=secret", "-j", "1", "-n", "20")) as pusher:
        until(lambda: pusher.errors().count("will be sent again") >= 2, "two refused connections")
        assert rows(at, "share", "status", "down")[0]["ready"] == 19
        with Endpoint(lambda _: status[0], port) as endpoint:
            until(lambda: "HTTP status 503" in pusher.errors(), "an answer")
            status[0] = 200
            assert pusher.process.wait(WAIT_S) == 0
        assert "20 accepted, 0 released" in pusher.errors() and "up again" in pusher.errors() and "secret" not in pusher.errors()
    assert set(endpoint.attempts()) == {(job, 1) for job in jobs}


def retry_after_is_obeyed(at, _):
    create(at, "busy", ["a"])
    with Endpoint(lambda _: 200 if len(endpoint.requests) > 1 else (429, {"Retry-After": "1"})) as endpoint:
        push(at, "busy", endpoint.url, "-n", "2")
    assert endpoint.requests[1][3] - endpoint.requests[0][3] >= 1


def https_is_verified(at, folder):
    ca = certificates.Authority(folder)
    create(at, "secure", ["a"])
    with Endpoint(identity=ca.issue("server")) as endpoint:
        with Running(command(at, "share", "push", "secure", "secure", endpoint.url)) as pusher:
            until(lambda: "certificate" in pusher.errors(), "the refusal")
            assert pusher.stop() == 0 and not endpoint.requests
        assert "1 accepted" in push(at, "secure", endpoint.url, "-n", "1", "--ca-file", ca.certificate)


def mistakes_take_no_job(at, folder):
    create(at, "safe", ["a"])
    url = f"http://127.0.0.1:{free_port()}/"
    for wrong in (f"file://{folder}/x",), ("http://[",), (url, "-H", "no value"), (url, "-H", "a=b\rc"), (url, "--job-timeout", "0"):
        push(at, "safe", *wrong, expect=USAGE)
    for secret in "", "whsec_?":
        push(at, "safe", url, env={"WEIR_PUSH_SECRET": secret}, expect=USAGE)
    for option in "--secret-file", "--ca-file":
        push(at, "safe", url, option, str(folder / "missing"), expect=NOT_FOUND)
    assert rows(at, "share", "inflight", "safe") == []


tests = Tests()
with Node() as node:
    for test in (the_status_decides, poison_and_slow_records_become_dead_letters, text_of_a_record_stays_text, bodies_are_signed,
                 concurrency_is_limited, the_queue_waits_for_an_endpoint_that_is_down, retry_after_is_obeyed, https_is_verified,
                 mistakes_take_no_job, a_reused_offset_gets_another_key, lost_records_leave_their_keys_unused,
                 the_hashed_key_tells_clusters_apart, a_restore_from_tiered_storage_leaves_lost_keys_unused,
                 a_partition_that_a_rebuilt_quorum_lost_gets_new_keys, a_sole_voter_that_loses_its_end_gets_new_keys):
        if test is https_is_verified and not certificates.available():
            tests.skip("https is verified", "openssl is not installed")
            continue
        with tempfile.TemporaryDirectory() as scratch:
            tests.test(test, node.at, pathlib.Path(scratch))
tests.end()
