#!/usr/bin/env python3
"""Floods of settings, ACLs, users, quotas and schemas in a cgroup (memory_flood.py): each is refused, reported and survived."""
import contextlib
import itertools
import os
import signal
import sys

from ask import Client
from cluster import Cluster
from health import finding, is_healthy
from memory_flood import (
    FLOOD,
    MIB,
    TIMES,
    flood_tests,
    has_cgroups,
    memory_cgroup,
    peak_bytes,
)
from node import RELEASE, Tests, free_port, until
from registry import Registry
from tls_node import AUTHORIZER

TOPIC, GROUP, SET, DELETE = 2, 32, 0, 1
REGISTRY = free_port()
SERIAL = itertools.count()


def alter(client, kind, names, key, value):
    config = {"name": key, "config_operation": DELETE if value is None else SET, "value": value}
    return client.call("incremental_alter_configs", 1,
                       resources=[{"resource_type": kind, "resource_name": name, "configs": [config]} for name in names])["responses"]


def offer(node, name_bytes, count, add):
    """Calls add(client, `count` new names) until it has been refused TIMES times. Returns a check that other clients are served."""
    def ordinary():
        finding(node.at, "memory", "for metadata ")
        with Client(node.at) as other:
            other.create(f"new-{next(SERIAL)}", 1, {"retention.ms": "1000"})

    refused = 0
    with Client(node.at) as client:
        client.client_id = FLOOD
        for first in range(0, node.limit_bytes // name_bytes, count):
            result = add(client, [str(first + i).ljust(name_bytes, "x") for i in range(count)])[0]
            if result["error_code"] not in ("NONE", "REQUEST_TIMED_OUT"):  # the journal may be full for a moment
                assert result["error_code"] == "POLICY_VIOLATION" and "memory for metadata" in result["error_message"], result
                refused += 1
            if refused == TIMES:
                break
    assert node.figure("refusals_total", "metadata") == TIMES
    assert "client flood" in finding(node.at, "memory", "for metadata ")["what"]
    ordinary()
    return ordinary


def group_settings(node):
    def delete_one():
        ordinary()
        before = node.figure("used_bytes", "metadata")
        with Client(node.at) as client:
            assert alter(client, GROUP, ["0".ljust(30000, "x")], key, None)[0]["error_code"] == "NONE"
        until(lambda: node.figure("used_bytes", "metadata") < before - 30000, "the memory is freed")

    key = "consumer.session.timeout.ms"
    ordinary = offer(node, 30000, 20, lambda client, names: alter(client, GROUP, names, key, "50000"))
    return delete_one


def acls(node):
    """The names are just long enough for the memory to be full before the limit on the number of ACLs is reached."""
    rule = {"resource_type": TOPIC, "resource_pattern_type": 3, "principal": "User:a", "host": "*", "operation": 3, "permission_type": 3}
    return offer(node, max(node.limit_bytes // 350000 - 400, 20), 1000, lambda client, names: client.call(
        "create_acls", 1, creations=[{**rule, "resource_name": name} for name in names])["results"])


def users(node):
    credential = {"mechanism": 1, "iterations": 4096, "salt": bytes(1000), "salted_password": bytes(32)}
    return offer(node, 1000, 200, lambda client, names: client.call(
        "alter_user_scram_credentials", 0, upsertions=[{**credential, "name": name} for name in names])["results"])


def quotas(node):
    rates = [{"key": key, "value": 1e6} for key in ("producer_byte_rate", "consumer_byte_rate")]
    return offer(node, 1000, 200, lambda client, names: client.call("alter_client_quotas", 1, entries=[
        {"entity": [{"entity_type": "client-id", "entity_name": name}], "ops": rates} for name in names])["entries"])


def schemas(node):
    def post(number):
        return Registry(REGISTRY).ask("POST", f"/subjects/s{number}/versions", {"schemaType": "JSON", "schema": f'{{"title":"{number:<{size}}"}}'})

    size = 200_000
    Registry(REGISTRY).register("first", '"string"')
    answers = [post(number) for number in range(TIMES * node.figure("allowed_bytes", "schemas") // size)]
    assert 0.08 < sum(status == 200 for status, _ in answers) / len(answers) < 0.11 and "memory" in answers[-1][1]["message"], answers[-1]
    assert node.figure("refusals_total", "schemas") > 0
    return lambda: finding(node.at, "memory", "for schemas ")


def set_groups(client, first, value):
    names = [str(first + i).ljust(30000, "x") for i in range(20)]
    return alter(client, GROUP, names, "consumer.session.timeout.ms", value)[0]["error_code"]


def a_full_follower_installs_a_snapshot():
    """It holds the old and the new image at the same time."""
    with Cluster(RELEASE).set(f"weir.memory.limit.bytes={128 * MIB}", f"metadata.log.max.record.bytes.between.snapshots={8 * MIB}") as cluster:
        until(lambda: is_healthy(cluster.at))
        other, _, follower = cluster.members
        with Client(other.at) as client:
            assert any(set_groups(client, first, "50000") == "POLICY_VIOLATION" for first in range(0, 3000, 20))
            follower.stop(signal.SIGKILL)
            for change in range(200):  # the killed node may have been the controller
                until(lambda c=change: set_groups(client, 0, str(50001 + c)) == "NONE")
        follower.start()
        until(lambda: "loaded the metadata from a snapshot" in follower.log_while_running(), "the snapshot is installed")
        assert peak_bytes(follower) < 90 * MIB, f"{peak_bytes(follower) // MIB} MiB leave no room for traffic"


def a_follower_installs_a_snapshot_that_does_not_fit_twice(percent):
    """It has less memory than the controller that admitted the metadata."""
    limit_bytes = 128 * MIB
    settings = f"metadata.log.max.record.bytes.between.snapshots={20 * MIB}", "weir.cores=2"
    with memory_cgroup(limit_bytes) as group, Cluster(RELEASE).set(*settings) as cluster:
        until(lambda: is_healthy(cluster.at))
        other, _, follower = cluster.members
        with Client(other.at) as client:
            for first in range(0, limit_bytes * percent // 100 // 30000, 20):
                until(lambda f=first: set_groups(client, f, "50000") == "NONE")
            follower.stop()
            for change in range(150):
                set_groups(client, 0, str(50001 + change))
            client.create("later", 1)
        follower.before = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
        follower.start()

        def has_caught_up():
            with contextlib.suppress(OSError, EOFError), Client(follower.at) as client:
                return "later" in client.topics()
            return False

        until(lambda: "restarting to load" in follower.log_while_running() and has_caught_up(), "the snapshot is installed")
        assert peak_bytes(follower) < limit_bytes * (percent + 25) // 100, f"the peak is {peak_bytes(follower) // MIB} MiB"


tests = Tests()
if "snapshot" in sys.argv[1:] or (not sys.argv[1:] and os.environ.get("WEIR_DEPTH") == "thorough"):
    tests.test(a_full_follower_installs_a_snapshot)
    for share in (45, 70) if has_cgroups(tests, "a snapshot that does not fit twice") else ():
        tests.test(a_follower_installs_a_snapshot_that_does_not_fit_twice, share)
flood_tests(tests, group_settings)
flood_tests(tests, acls, f"authorizer.class.name={AUTHORIZER}", "super.users=User:ANONYMOUS", is_slow=True)
flood_tests(tests, users, is_slow=True)
flood_tests(tests, quotas, is_slow=True)
flood_tests(tests, schemas, f"weir.registry.listener=127.0.0.1:{REGISTRY}", is_slow=True)
tests.end()
