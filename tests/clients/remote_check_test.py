#!/usr/bin/env python3
"""`weir remote check`, `weir dev --remote`, and what clients can learn about the store."""
import os
import pathlib
import re
import subprocess
import tempfile

from ask import BROKER, Client
from cli import CHECK, DENIED, OK, attempt, rows, weir
from cluster import Cluster
from node import WEIR, Node, Tests, free_port, until
from s3_servers import BUCKET, KEY_ID, SECRET, Response, S3Mock, error


def check(at, *options, expect=CHECK):
    return [(row["failed_step"], row["problem"]) for row in rows(at, "remote", "check", *options, expect=expect)]


def each_step_is_checked_and_nothing_is_left(s3, node):
    assert check(node.at, expect=OK) == [(None, None)] and not s3.objects
    denied, empty = error(403, "AccessDenied", f"arn:{BUCKET}"), Response(200, {}, b"<ListBucketResult/>")
    for faults, step, says in (([denied], "write", "s3:PutObject"), ([None, "corrupt"], "read", "other bytes"),
                               ([None, None, empty], "list", "does not show")):
        s3.inject(*faults)
        [(failed, problem)] = check(node.at)
        assert failed == step and says in problem and BUCKET not in problem and not s3.objects, (failed, problem)
    s3.inject(None, None, None, Response(200, {}, b"<DeleteResult/>"))
    assert check(node.at) == [("delete", "the object can still be read after its deletion")]


def a_store_that_hangs_is_reported(s3, node):
    s3.fault_rate, s3.faults = 1, ("stall",)
    until(lambda: "did not respond in time" in attempt(node.at, "remote", "check", "--timeout", "1").stdout)
    s3.fault_rate = 0


def clients_can_neither_read_nor_change_the_store_settings(s3, node):
    with Client(node.at) as client:
        names = [name for name in client.settings(BROKER, "1") if re.match(r"weir\.remote\.(url|s3\.)", name)]
        assert len(names) > 10
        for name in names:
            # As in Kafka, a name with a listener's prefix is stored. It has no effect, but its synonyms include the real setting.
            for broker, prefix in ("", ""), ("1", ""), ("1", "listener.name.plaintext."):
                change = {"name": prefix + name, "config_operation": 0, "value": "none"}
                resource = {"resource_type": BROKER, "resource_name": broker, "configs": [change]}
                [result] = client.call("incremental_alter_configs", 1, resources=[resource])["responses"]
                assert prefix or result["error_code"] in ("INVALID_REQUEST", "INVALID_CONFIG"), (change, result)
        resource = {"resource_type": BROKER, "resource_name": "1", "configuration_keys": None}
        shown = str(client.call("describe_configs", 4, resources=[resource], include_synonyms=True))
    assert "weir.remote.url" in shown and not any(text in shown for text in (BUCKET, KEY_ID, SECRET, s3.url))
    assert check(node.at, expect=OK) == [(None, None)]


def the_check_needs_a_store_and_the_right_to_alter_the_cluster():
    with Node("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true") as node:
        [(_, problem)] = check(node.at)
        assert "weir.remote.url" in problem
        weir(node.at, "acl", "add", "User:ANONYMOUS", "--operation", "describe", "--cluster")
        until(lambda: attempt(node.at, "remote", "check").returncode == DENIED)


def brokers_with_different_stores_are_found(folder):
    cluster = Cluster()
    for member, name in zip(cluster.members, ("shared", "other", "shared")):
        member.set({"weir.remote.url": f"file://{folder}/{name}"})
    with cluster:
        at = cluster.members[0].at
        until(lambda: attempt(at, "remote", "check", "-o", "name").stdout.split() == ["1", "2", "3"])
        first, (step, problem), third = check(at)
        assert first == third == (None, None) and step == "read" and "what broker 1 wrote" in problem, problem
        assert os.listdir(f"{folder}/shared") == os.listdir(f"{folder}/other") == []


def dev_takes_a_relative_directory(folder):
    command = [WEIR, "dev", "--data", "data", "--remote", "store", "--port", str(port := free_port()),
               *(f"--set=weir.{name}.listener=127.0.0.1:{free_port()}" for name in ("http", "registry", "metrics"))]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as dev:
        try:
            assert dev.stdout.readline().startswith(b"ready")
            assert check(f"localhost:{port}", expect=OK) == [(None, None)] and os.path.isdir(f"{folder}/store")
        finally:
            dev.kill()


def main():
    tests = Tests()
    with S3Mock() as s3, Node(*s3.settings(), "node.id=1") as node:
        for test in (each_step_is_checked_and_nothing_is_left, a_store_that_hangs_is_reported,
                     clients_can_neither_read_nor_change_the_store_settings):
            tests.test(test, s3, node)
    tests.test(the_check_needs_a_store_and_the_right_to_alter_the_cluster)
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        tests.test(brokers_with_different_stores_are_found, pathlib.Path(folder))
        tests.test(dev_takes_a_relative_directory, pathlib.Path(folder))
    tests.end()


if __name__ == "__main__":
    main()
