#!/usr/bin/env python3
"""The S3 driver against the mock and MinIO: requests, faults, TLS, encryption, and every source of credentials."""
import collections
import os
import pathlib
import subprocess
import tempfile

import certificates
from node import WAIT_S, WEIR, Tests, until
from s3_servers import (
    BUCKET,
    KEY_ID,
    MINIO,
    NO_MINIO,
    PREFIX,
    SECRET,
    CredentialServices,
    FaultyProxy,
    Minio,
    Response,
    S3Mock,
    error,
)

PROGRAM = os.path.join(os.path.dirname(WEIR), "weir_object_client")
Result = collections.namedtuple("Result", "error attempts text entries")


class Objects:
    """object_client.c with these settings and variables."""

    def __init__(self, *settings, **variables):
        self.temporary = tempfile.TemporaryDirectory(prefix="weir-test-")
        self.folder = pathlib.Path(self.temporary.name)
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen([PROGRAM, *settings], env={**os.environ, **variables}, text=True,
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        with self.temporary:
            if kind is not None:
                self.process.kill()
            self.process.communicate(timeout=WAIT_S)
            assert kind is not None or self.process.returncode == 0, self.log()
            assert SECRET not in self.log()

    def log(self):
        return (self.folder / "log").read_text()

    def run_all(self, requests):
        print(";".join(requests), file=self.process.stdin, flush=True)
        lines = [self.process.stdout.readline().removesuffix("\n").split("\t") for _ in requests]
        assert all(len(fields) > 2 for fields in lines), self.log()
        for fields in lines:
            assert fields[0] == "OK" or not any(word in fields[2] for word in ("127.0.0.1", BUCKET, KEY_ID, SECRET)), fields
        return [Result(fields[0], int(fields[1]), fields[2], fields[3:]) for fields in lines]

    def run(self, request, expect="OK", says=""):
        [result] = self.run_all([request])
        assert result.error == expect and says in result.text, (result, self.log())
        return result

    def file(self, name, content):
        (self.folder / name).write_bytes(content)
        return self.folder / name

    def put(self, key, content=b"x", **expected):
        return self.run(f"put {key} {self.file('put', content)}", **expected)

    def get(self, key, position=0, length=1000):
        self.run(f"get {key} {position} {length} {self.folder}/got")
        return (self.folder / "got").read_bytes()

    def list(self, folder, entry_max=0, shallow=False):
        pages = [self.run(f"list {folder} - {entry_max} {int(shallow)}")]
        while pages[-1].text:
            assert len(pages) < 100
            pages.append(self.run(f"list {folder} {pages[-1].text} {entry_max} {int(shallow)}"))
        return [entry for page in pages for entry in page.entries]


def ranges_are_read(store):
    key, content = "ranges/a+b=c/1", os.urandom(1_000_000)
    with Objects(*store.settings()) as objects:
        objects.run(f"get {key} 0 10 -", "ERR_NOT_FOUND")
        objects.put(key, content)
        for position, length in (0, 1), (0, 1_000_000), (0, 1_000_001), (70_000, 500_000), (999_999, 9), (1_000_000, 1), (2_000_000, 5):
            assert objects.get(key, position, length) == content[position:position + length], (position, length)
        objects.put(key, b"")
        assert objects.get(key) == b""
        for _ in range(2):
            objects.run(f"delete {key}")
        objects.run(f"get {key} 0 10 -", "ERR_NOT_FOUND")


def listings_are_paged_and_stay_inside_the_prefix(store):
    keys = ["t/1/a/z", "t/1/b", "t/10/x", "t/2+", "t/3/y", "t2/q"]
    with Objects(*store.settings("lists")) as objects, Objects(*store.settings("lists2")) as neighbour:
        neighbour.put("t/other")
        for key in keys:
            objects.put(key)
        for entry_max in 0, 1, 2:
            assert objects.list("t/", entry_max) == [f"{key}:1" for key in keys[:-1]]
            assert objects.list("t/", entry_max, shallow=True) == ["t/1/:0", "t/10/:0", "t/2+:1", "t/3/:0"]
        assert objects.list("-", shallow=True) == ["t/:0", "t2/:0"] and objects.list("none/") == []
        objects.run(f"delete {' '.join(keys)}")
        assert objects.list("-") == [] and neighbour.list("-") == ["t/other:1"]


def many_requests_run_at_once(store):
    keys = [f"crowd/{i:0{230 if i == 0 else 4}}" for i in range(1000)]
    with Objects(*store.settings("crowd")) as objects:
        puts = objects.run_all([f"put {key} {objects.file(str(i), key.encode())}" for i, key in enumerate(keys[:40])])
        gets = objects.run_all([f"get {key} 0 999 {objects.folder}/got-{i}" for i, key in enumerate(keys[:40])])
        assert {result.error for result in puts + gets} == {"OK"}
        assert [(objects.folder / f"got-{i}").read_text() for i in range(40)] == keys[:40]
        objects.run(f"delete {' '.join(keys)}")
        assert objects.list("-") == []


def temporary_faults_are_retried(store):
    content = os.urandom(100_000)
    with FaultyProxy(store) as proxy, Objects(*proxy.settings("faults")) as objects:
        for faults in ("damage",), ("damage",), ("busy", "lost"):  # the first upload has other checksums than the later ones
            proxy.inject(*faults)
            objects.put("a", content)
            assert not proxy.planned and objects.get("a", 0, len(content)) == content
        proxy.inject("cut", "reset")
        assert objects.get("a", 5, len(content)) == content[5:]
        proxy.inject("cut")
        assert objects.list("-") == ["a:100000"]
        proxy.inject("damage")
        objects.run("delete a b")
        assert objects.list("-") == []


def a_refusal_names_what_is_wrong(store):
    for setting, says in (("weir.remote.s3.secret.access.key=wrong", "secret access key is wrong"),
                          ("weir.remote.s3.access.key.id=wrong", "access key is unknown"),
                          ("weir.remote.url=s3://missing/x", "bucket does not exist")):
        with Objects(*store.settings(), setting) as objects:
            assert objects.run("get a 0 1 -", "ERR_USAGE", says).attempts == 1


STORE_TESTS = (ranges_are_read, listings_are_paged_and_stay_inside_the_prefix, many_requests_run_at_once, temporary_faults_are_retried,
               a_refusal_names_what_is_wrong)


def a_stalled_request_times_out_is_cancelled_or_is_torn_down():
    with S3Mock() as s3:
        s3.fault_rate, s3.faults = 1, ("stall",)
        with Objects(*s3.settings(), "weir.remote.request.timeout.ms=100") as objects:
            objects.run("get a 0 1 -", "ERR_AGAIN")
        with Objects(*s3.settings(), "weir.remote.request.timeout.ms=600000") as objects:
            assert {result.error for result in objects.run_all(["cancel get a 0 1 -"] * 30)} == {"ERR_CLOSED"}
            s3.fault_rate = 0
            objects.put("a")
            s3.fault_rate = 1
            objects.run(f"teardown put a {objects.file('large', bytes(1_000_000))}", "ERR_CLOSED")


def other_servers_do_not_pass_for_an_empty_store():
    page = b"<html>It works</html>"
    with S3Mock() as s3, Objects(*s3.settings()) as objects:
        s3.inject(Response(404, {}, page))
        objects.run("get a 0 1 -", "ERR_USAGE", "weir.remote.s3.endpoint")
        s3.inject(*[Response(200, {}, page)] * 16)
        results = objects.run_all(["get a 0 1 -", "list - - 0 0", "delete a b", f"put a {objects.file('put', b'x')}"])
        assert {result[:2] for result in results} == {("ERR_AGAIN", 4)}, results


def errors_inside_a_successful_response_are_found():
    denied = b"<DeleteResult><Error><Key>a</Key><Code>AccessDenied</Code><Message>for arn:role</Message></Error></DeleteResult>"
    with S3Mock() as s3, Objects(*s3.settings()) as objects:
        s3.inject(Response(200, {}, denied))
        assert "arn:role" not in objects.run("delete a b", "ERR_USAGE", "s3:DeleteObject").text and "arn:role" in objects.log()
        s3.inject(error(200, "InternalError"), error(400, "RequestTimeout"))
        assert objects.put("a", b"0123456789").attempts == 3
        s3.inject(Response(206, {"content-range": "bytes 0-1/10"}, b"01"), Response(206, {"content-range": "bytes 4-4/10"}, b"4"))
        assert objects.get("a", 4, 2) == b"45"
        s3.inject(error(507, "XMinioStorageFull"))
        objects.put("a", expect="ERR_NOSPACE")
    with S3Mock() as s3, Objects(*s3.settings()) as objects:
        s3.inject(error(301, "PermanentRedirect")._replace(headers={"x-amz-bucket-region": "eu-north-1"}))
        objects.put("a", expect="ERR_USAGE", says="weir.remote.s3.region")
        assert "eu-north-1" in objects.log()


def servers_with_fewer_features_work():
    with S3Mock() as s3, Objects(*s3.settings()) as objects:
        objects.put("a")
        objects.put("b")
        assert ["content-md5" in request.headers for request in s3.requests] == [True, False]
        s3.lacks = {"crc32c", "batch delete", "range"}
        objects.put("c", b"0123")
        assert "content-md5" in s3.requests[-1].headers
        assert objects.get("c", 0, 2) == b"01"
        objects.run("get c 1 2 -", "ERR_USAGE", "range requests")
        s3.objects.update({f"{PREFIX}/a&{i}": b"" for i in range(3)})  # others' objects fill whole pages
        assert objects.list("-", 1) == ["a:1", "b:1", "c:4"]
        objects.run("delete a b c d")
        assert len(s3.objects) == 3 and s3.count("DELETE") == 4


def encryption_is_requested_and_must_be_confirmed():
    with S3Mock() as s3, Objects(*s3.settings(), "weir.remote.s3.sse=aws:kms", "weir.remote.s3.sse.kms.key.id=alias/k") as objects:
        objects.put("a")
        sent = s3.requests[-1].headers
        assert (sent["x-amz-server-side-encryption"], sent["x-amz-server-side-encryption-aws-kms-key-id"]) == ("aws:kms", "alias/k")
        s3.lacks = {"encryption"}
        objects.put("a", expect="ERR_USAGE", says="weir.remote.s3.sse")


def the_certificate_is_verified(folder):
    authority = certificates.Authority(folder)
    with S3Mock(identity=authority.issue("s3")) as s3:
        with Objects(*s3.settings(), f"weir.remote.s3.ca.file={certificates.Authority(folder, 'other').certificate}") as objects:
            objects.put("a", expect="ERR_USAGE", says="certificate")
        with Objects(*s3.settings(), AWS_CA_BUNDLE=authority.certificate) as objects:
            objects.put("a", b"private")
            assert objects.get("a") == b"private"


def signer_of(s3):
    return s3.requests[-1].headers["authorization"].split("=")[1].split("/")[0]


def credentials_come_from_the_first_source_that_is_set(folder):
    (folder / "token").write_text("first token\n")
    (folder / "shared").write_text("[default]\naws_access_key_id = no\n[p]\naws_access_key_id = file\naws_secret_access_key = s\n")
    with S3Mock() as s3, CredentialServices(s3) as aws:
        s3.keys.update(variable=("s", "t"), file=("s", None))
        sources = [("variable", {"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": "t"}),
                   ("web", {"AWS_WEB_IDENTITY_TOKEN_FILE": f"{folder}/token", "AWS_ROLE_ARN": "arn:role/weir", "AWS_ENDPOINT_URL_STS": aws.url}),
                   ("file", {"AWS_SHARED_CREDENTIALS_FILE": f"{folder}/shared", "AWS_PROFILE": "p"}),
                   ("container", {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN": aws.token}),
                   ("container", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{aws.url}/container",
                                  "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": f"{folder}/token"}),
                   ("instance", {"AWS_EC2_METADATA_DISABLED": "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url})]
        settings = (*s3.settings(keys=False), f"weir.remote.s3.container.endpoint={aws.url}")
        for first, (name, _) in enumerate(sources):
            with Objects(*settings, **{k: v for _, variables in sources[first:] for k, v in variables.items()}) as objects:
                objects.put("a")
                objects.put("a")
                assert signer_of(s3).startswith(name), (name, signer_of(s3))
        assert len(aws.issued) < 8, "credentials are not kept between requests"
        aws.requests.clear()
        with Objects(*settings, AWS_EC2_METADATA_SERVICE_ENDPOINT=aws.url) as objects:
            objects.put("a", expect="ERR_USAGE", says="AWS_ACCESS_KEY_ID")
        (folder / "config").write_text("[default]\nrole_arn = other\nsource_profile = p\n")
        with Objects(*settings, AWS_CONFIG_FILE=f"{folder}/config", **sources[-1][1]) as objects:
            objects.put("a", expect="ERR_USAGE", says="role_arn is not supported")
        assert not aws.requests


def credentials_are_renewed_with_the_current_token_file(folder):
    token = folder / "token"
    with S3Mock() as s3, CredentialServices(s3) as aws, Objects(*s3.settings(keys=False), f"weir.remote.s3.sts.endpoint={aws.url}",
                                                                AWS_WEB_IDENTITY_TOKEN_FILE=str(token), AWS_ROLE_ARN="arn:role/weir") as objects:
        token.unlink(missing_ok=True)
        objects.put("a", expect="ERR_USAGE", says="token file does not exist")
        token.write_text("wrong")
        objects.put("a", expect="ERR_USAGE", says="InvalidIdentityToken")
        token.write_text(aws.token)
        aws.inject("busy", "reset")
        assert objects.put("a").attempts >= 3

        aws.token = "second token"
        token.write_text(aws.token)
        s3.expired.add(signer_of(s3))
        assert objects.put("a").attempts >= 2 and signer_of(s3) not in s3.expired

        aws.inject(Response(400))  # a renewal that fails leaves the old credentials in use
        s3.inject(error(403, "AccessDenied"))
        objects.put("a", expect="ERR_USAGE")
        until(lambda: objects.put("a") and not aws.planned)
        objects.put("a")


def credentials_are_renewed_before_they_expire():
    with S3Mock() as s3, CredentialServices(s3) as aws, Objects(*s3.settings(keys=False), f"weir.remote.s3.metadata.endpoint={aws.url}",
                                                                AWS_EC2_METADATA_DISABLED="false") as objects:
        aws.lifetime = 10
        until(lambda: objects.put("a") and signer_of(s3) != "instance-1")


def main():
    tests = Tests()
    with S3Mock() as s3:
        for test in STORE_TESTS:
            tests.test(test, s3)
    if MINIO:
        with Minio() as minio:
            print("with MinIO:")
            for test in STORE_TESTS:
                tests.test(test, minio)
    else:
        tests.skip("a real S3 server", NO_MINIO)
    for test in (a_stalled_request_times_out_is_cancelled_or_is_torn_down, other_servers_do_not_pass_for_an_empty_store,
                 errors_inside_a_successful_response_are_found, servers_with_fewer_features_work,
                 encryption_is_requested_and_must_be_confirmed, credentials_are_renewed_before_they_expire):
        tests.test(test)
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        for test in (the_certificate_is_verified, credentials_come_from_the_first_source_that_is_set,
                     credentials_are_renewed_with_the_current_token_file):
            tests.test(test, pathlib.Path(folder))
    tests.end()


if __name__ == "__main__":
    main()
