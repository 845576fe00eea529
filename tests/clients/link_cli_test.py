#!/usr/bin/env python3
"""`weir link` between real brokers: mistakes, logins, stopped topics, promotion, verification and interrupted reversals.

    link_cli_test.py [part of a test's name]
"""
import contextlib
import json
import pathlib
import re
import shutil
import signal
import socket
import sys
import tempfile

import certificates
from ask import Client
from cli import (
    CHECK,
    DENIED,
    INTERRUPTED,
    NO_SERVER,
    NOT_FOUND,
    PARTLY,
    REFUSED,
    USAGE,
    Running,
    attempt,
    command,
    retry,
    rows,
    weir,
)
from cluster import Cluster
from links import (
    by_topic,
    catch_up,
    mirror,
    produce,
    records,
    small_node,
    status,
    values,
)
from node import WAIT_S, Tests, free_port, until
from registry import with_registry
from tls_node import AUTHORIZER
from transaction_client import Producer, repeat

SECRET = "s3cret-of-the-link"
QUICK = ("--quiet-time", "50ms")
ACLS = (f"authorizer.class.name={AUTHORIZER}", "super.users=User:ANONYMOUS")


def link(old, new, name, *options):
    """A link for the topics whose names begin with the link's."""
    weir(new.at, "link", "create", name, "--source", old.at, "--topics", f"{name}.*", *options)
    return catch_up(new.at, name)


def copied(reversal):
    """Leaves out the topics of other tests."""
    return [row for row in reversal if row["action"] != "only-here"]


def findings(node):
    return [row["what"] for row in json.loads(attempt(node.at, "cluster", "health", "-o", "json").stdout) if row["check"] == "link"]


def mistakes_are_explained(old, new, _):
    def refusal(expect, *arguments):
        return weir(new.at, "link", *arguments, expect=expect)[1]

    assert "--source HOST:PORT" in refusal(USAGE, "create", "x")
    assert SECRET not in refusal(USAGE, "create", "x", "--source", f"ann:{SECRET}@{old.at}")
    for pattern in ("a,b", "orders*", "*"):
        assert "not a list or a glob" in refusal(USAGE, "create", "x", "--source", old.at, "--topics", pattern)
    assert refusal(0, "create", "x", "--source", old.at, "--topics", r"_*e\..*", "--dry-run")
    assert "schemas: not counted" in weir(new.at, "link", "create", "x", "--source", old.at, "--dry-run")[0]
    assert "regular expression" in refusal(REFUSED, "create", "x", "--source", old.at, "--topics", "(")
    assert "nothing" in refusal(REFUSED, "create", "x", "--source", old.at, "--skip", "acls,nothing")
    assert "replication factor" in refusal(USAGE, "create", "x", "--source", old.at, "-r", "0")
    assert "cannot read" in refusal(USAGE, "create", "x", "--source", old.at, "--source-config", "/nonexistent")
    refusal(NO_SERVER, "create", "x", "--source", f"127.0.0.1:{free_port()}")
    assert "is this cluster" in refusal(USAGE, "create", "x", "--source", new.at)
    for verb in ("status", "verify", "pause", "resume", "promote"):
        assert "there is no link x" in refusal(NOT_FOUND, verb, "x")
    assert rows(new.at, "link", "delete", "x", "--if-exists")[0]["result"] == "not found"
    assert rows(new.at, "link", "list") == []


def a_taken_name_is_reported_and_holds_up_a_promotion(old, new, _):
    produce(old.at, "plan-free", "a", "b")
    for node in old, new:
        produce(node.at, "plan-taken", "a")
    plan = rows(new.at, "link", "create", "plan", "--source", old.at, "--topics", "plan.*", "--dry-run", expect=CHECK)
    free, taken = plan["topics"]
    assert (free["records"], free["problem"]) == (2, None) and free["bytes"] > 0 and "already has" in taken["problem"]
    weir(new.at, "link", "create", "plan", "--source", old.at, "--topics", "plan.*")
    until(lambda: (trial := attempt(new.at, "link", "promote", "plan", "--dry-run")).returncode == CHECK and "'topics' fails" in trial.stderr)
    assert "plan-taken is not mirrored" in weir(new.at, "link", "promote", "plan", *QUICK, "--wait", "1ms", expect=CHECK)[1]
    weir(new.at, "link", "delete", "plan", "--failover", "--yes")


def catching_up_includes_the_group_offsets(old, _, folder):
    produce(old.at, "read", "a", "b", "c")
    with small_node("weir.link.sync.interval.ms=3000") as new:
        link(old, new, "read")
        retry(old.at, "group", "seek", "reader", "--topic", "read", "--to", "2", "--yes", folder=folder)
        catch_up(new.at, "read")
        weir(new.at, "link", "failover", "read", "--yes")
        assert values(new.at, "read", "--group", "reader") == ["c"]


def a_link_is_paused_altered_and_deleted(old, new, _):
    produce(old.at, "life", "a")
    link(old, new, "life", "--throttle", "10MiB", "--skip", "quotas, acls")
    assert "already exists" in weir(new.at, "link", "create", "life", "--source", old.at, expect=REFUSED)[1]
    assert rows(new.at, "link", "create", "life", "--source", old.at, "--if-not-exists")[0]["result"] == "exists"
    assert rows(new.at, "topic", "describe", "life")[0]["mirror"] == {"link": "life", "state": "copying", "read_only": True}
    assert "read-only mirror" in weir(new.at, "topic", "describe", "life")[0]
    assert "life" in weir(None, "__complete", "--", "link", "status", "-b", new.at, "li")[0]
    weir(new.at, "link", "pause", "life")
    assert findings(new) == []
    assert "paused" in weir(new.at, "link", "status", "life", "--wait", "0", expect=CHECK)[1]
    assert "paused" in weir(new.at, "link", "promote", "life", expect=REFUSED)[1]
    before = status(new.at, "life")
    weir(new.at, "link", "alter", "life", "--throttle", "0", "--skip", "", "--source", old.at)
    after = status(new.at, "life")
    assert [(s["throttle"], s["skipped"]) for s in (before, after)] == [(10 << 20, ["quotas", "acls"]), (None, [])]
    weir(new.at, "link", "alter", "life", expect=USAGE)
    weir(new.at, "link", "resume", "life")
    produce(old.at, "life", "b")
    until(lambda: mirror(new.at, "life", "life")["partitions"][0]["end"] == 2)
    assert "read-only topic" in weir(new.at, "link", "delete", "life", "--yes", expect=REFUSED)[1]
    weir(new.at, "link", "delete", "life", "--failover", expect=USAGE)
    weir(new.at, "link", "delete", "life", "--failover", "--yes")
    until(lambda: attempt(new.at, "produce", "life", "c").returncode == 0)
    assert values(new.at, "life") == ["a", "b", "c"]


def compaction_on_one_side_is_no_difference(old, new, _):
    produce(old.at, "table", "a", "b", "c", options=("-k", "key"))
    link(old, new, "table", "--skip", "settings")
    weir(old.at, "topic", "alter", "table", "-c", "cleanup.policy=compact", "-c", "max.compaction.lag.ms=1")
    until(lambda: values(old.at, "table") == ["c"])
    [row] = rows(new.at, "link", "verify", "table")
    assert (row["compared"], row["one_sided"]) == (1, 2)
    weir(old.at, "topic", "alter", "table", "-c", "cleanup.policy=delete")
    assert "offset 0: the record is only on this cluster" in weir(new.at, "link", "verify", "table", expect=CHECK)[0]
    weir(new.at, "link", "delete", "table", "--failover", "--yes")


def stop_copying(new, name, topic):
    """Returns when the leader has no fetch pending."""
    weir(new.at, "link", "pause", name, topic)
    until(lambda: mirror(new.at, name, topic)["state"] == "paused")
    new.stop()
    new.start()


def stopped_topics_are_reported(old, new, _):
    for topic in ("stop-lost", "stop-new"):
        produce(old.at, topic, "a")
    link(old, new, "stop")
    stop_copying(new, "stop", "stop-lost")
    produce(old.at, "stop-lost", "b", "c", "d")
    weir(old.at, "topic", "trim", "stop-lost", "--to", "3", "--yes")
    weir(old.at, "topic", "delete", "stop-new", "--yes")
    produce(old.at, "stop-new", "other")
    weir(new.at, "link", "resume", "stop", "stop-lost")
    until(lambda: set(by_topic(status(new.at, "stop")["topics"], "state").values()) == {"stopped"})
    assert "1-2" in weir(new.at, "link", "status", "stop", "stop-lost")[0]
    assert len([what for what in findings(new) if "has stopped" in what and not what.endswith(".")]) == 2
    assert "has stopped" in weir(new.at, "link", "promote", "stop", "--dry-run", expect=CHECK)[1]
    assert "Nothing was promoted" in weir(new.at, "link", "promote", "stop", expect=REFUSED)[1]
    assert "has stopped" in weir(new.at, "link", "status", "stop", "--wait", "1m", expect=CHECK)[1]
    assert by_topic(rows(new.at, "link", "verify", "stop", expect=CHECK), "result") == {"stop-lost": "different", "stop-new": "different"}
    weir(new.at, "link", "resume", "stop", "stop-lost", expect=REFUSED)
    weir(new.at, "link", "resume", "stop", "stop-lost", "--accept-loss")
    weir(new.at, "topic", "delete", "stop-new", "--yes")
    catch_up(new.at, "stop", "stop-lost", "stop-new")
    assert values(new.at, "stop-new") == ["other"]
    until(lambda: values(new.at, "stop-lost") == ["d"], "the log start, which follows with the next fetch")
    weir(new.at, "link", "delete", "stop", "--failover", "--yes")


def a_promotion_waits_and_survives_its_command(old, new, _):
    produce(old.at, "wait", "a")
    link(old, new, "wait")
    with Client(old.at) as client:
        producer = Producer(client, "slow")
        producer.send("wait", 0, b"b")
        assert "continues the promotion" in weir(new.at, "link", "promote", "wait", *QUICK, "--wait", "1ms", expect=CHECK)[1]
        with Running(command(new.at, "link", "promote", "wait", *QUICK)) as promotion:
            until(lambda: "open transaction" in promotion.errors())
            promotion.process.send_signal(signal.SIGINT)
            assert promotion.process.wait(WAIT_S) == INTERRUPTED
        repeat(producer.end, True)
    until(lambda: status(new.at, "wait")["state"] == "ended")
    assert by_topic(rows(new.at, "link", "promote", "wait"), "state") == {"wait": "promoted"}
    produce(new.at, "wait", "c")
    assert values(new.at, "wait") == ["a", "b", "c"]
    assert rows(new.at, "link", "verify", "wait")[0]["compared"] == 3
    weir(old.at, "topic", "delete", "wait", "--yes")
    assert rows(new.at, "link", "verify", "wait", expect=PARTLY)[0]["result"] == "unknown"
    weir(new.at, "link", "delete", "wait", "--yes")


def a_topic_that_is_found_during_a_promotion_has_a_reason_to_wait(old, new, _):
    """A registry that does not respond holds the link's task, first before it finds the topic and then before it checks it."""
    with socket.create_server(("127.0.0.1", 0)) as registry:
        registry.settimeout(WAIT_S)
        weir(new.at, "link", "create", "late", "--source", old.at, "--topics", "late", "--skip", "schemas")
        weir(new.at, "link", "alter", "late", "--source-registry", f"http://127.0.0.1:{registry.getsockname()[1]}", "--skip", "users")
        with registry.accept()[0] as held:
            produce(old.at, "late", "a")
            with Running(command(new.at, "link", "promote", "late", *QUICK)) as promotion:
                until(lambda: status(new.at, "late")["state"] == "promoting")
                held.close()
                reason = until(lambda: re.search(r"late:(.*)\n", promotion.errors()))[1]
                assert reason.strip(), promotion.errors()
    weir(new.at, "link", "delete", "late", "--failover", "--yes")


def a_reversal_deletes_nothing_before_it_is_saved(old, new, folder):
    for topic in ("back-extra", "back-other", "back-gone"):
        produce(old.at, topic, "a")
    link(old, new, "back")
    reverse = ("link", "reverse", "back", "--source", new.at)
    assert "still copying" in weir(old.at, *reverse, "--yes", expect=REFUSED)[1]
    assert "took over" in weir(new.at, "link", "reverse", "back", "--source", old.at, expect=NOT_FOUND)[1]
    weir(new.at, "link", "failover", "back", expect=USAGE)
    weir(new.at, "link", "failover", "back", "--yes")
    produce(old.at, "back-extra", "b", options=("-k", "key", "-H", "h=1"))
    weir(old.at, "topic", "delete", "back-other", "back-gone", "--yes")
    produce(old.at, "back-other", "unrelated")
    extra = records(old.at, "back-extra")

    assert "--save-to" in weir(old.at, *reverse, "--yes", expect=USAGE)[1]
    assert "--yes" in weir(old.at, *reverse, "--save-to", str(folder), expect=USAGE)[1]
    assert rows(old.at, "link", "list") == []
    (folder / "file").touch()
    assert "cannot save" in weir(old.at, *reverse, "--yes", "--save-to", str(folder / "file"), expect=PARTLY)[1]
    assert records(old.at, "back-extra") == extra
    weir(old.at, "produce", "back-extra", "c", expect=REFUSED)

    done = copied(rows(old.at, *reverse, "--yes", "--save-to", str(folder / "new" / "saved"), expect=PARTLY))
    assert by_topic(done, "action") == {"back-extra": "copy-again", "back-gone": "copy", "back-other": "conflict"}
    assert [json.loads(line) for line in pathlib.Path(done[0]["file"]).read_text(encoding="utf-8").splitlines()] == extra[1:]
    catch_up(old.at, "back", "back-extra", "back-gone")
    assert [values(old.at, topic) for topic in ("back-extra", "back-gone", "back-other")] == [["a"], ["a"], ["unrelated"]]


def a_reversal_keeps_unfinished_transactions_apart(old, new, folder):
    produce(old.at, "open", "a")
    link(old, new, "open")
    weir(new.at, "link", "failover", "open", "--yes")
    with Client(old.at) as client:
        stuck, busy = Producer(client, "stuck"), Producer(client, "busy")
        stuck.send("open", 0, b"stuck")
        for value, commit in (b"aborted", False), (b"committed", True):
            busy.send("open", 0, value)
            repeat(busy.end, commit)
        busy.send("open", 0, b"busy")
    produce(old.at, "open", "plain")
    [done] = copied(rows(old.at, "link", "reverse", "open", "--source", new.at, "--save-to", str(folder), "--yes"))
    saved = {file.suffix: [json.loads(line)["value"] for line in file.read_text(encoding="utf-8").splitlines()]
             for file in (folder / "open").iterdir()}
    assert saved == {".jsonl": ["committed", "plain"], ".unfinished": ["stuck", "busy"]}, saved
    assert (done["extra_records"], done["unfinished"]) == (2, 2)


def a_source_that_was_restored_from_a_backup_differs(folder):
    """The source has other records at the same offsets, and the same topic id."""
    with small_node() as old, small_node() as new:
        produce(old.at, "log", "a")
        old.stop()
        shutil.copytree(f"{old.data}/data", folder / "backup")
        old.start()
        produce(old.at, "log", "b")
        link(old, new, "log")
        weir(new.at, "link", "failover", "log", "--yes")
        old.stop()
        assert "--source" in weir(new.at, "link", "verify", "log", expect=NO_SERVER)[1]
        shutil.rmtree(f"{old.data}/data")
        shutil.move(folder / "backup", f"{old.data}/data")
        old.start()
        produce(old.at, "log", "x")
        assert "offset 1: different value" in weir(new.at, "link", "verify", "log", expect=CHECK)[0]
        [done] = rows(old.at, "link", "reverse", "log", "--source", new.at, "--save-to", str(folder), "--yes")
        assert json.loads(pathlib.Path(done["file"]).read_text(encoding="utf-8"))["value"] == "x"
        catch_up(old.at, "log")
        assert values(old.at, "log") == ["a", "b"]


def a_new_cluster_is_waited_for(_):
    cluster = Cluster().set({"weir.cores": 1})
    first, *others = cluster.members
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, cluster.folder, ignore_errors=True)
        first.start()
        stack.callback(first.end, signal.SIGKILL)
        listing = stack.enter_context(Running(command(first.at, "link", "list", "--timeout", str(WAIT_S))))
        for member in others:
            member.start()
            stack.callback(member.end, signal.SIGKILL)
        assert listing.process.wait(WAIT_S) == 0, listing.errors()
    with small_node("weir.feature.level.max=2") as node:
        # A busy node can miss so short a timeout.
        done = until(lambda: (trial := attempt(node.at, "link", "list", "--timeout", "1")).returncode != NO_SERVER and trial)
        assert done.returncode == REFUSED and "feature level 3" in done.stderr, done


def secured_source(authority):
    node = with_registry(small_node(*ACLS, "sasl.enabled.mechanisms=SCRAM-SHA-512",
                                    *(f"{k}={v}" for k, v in certificates.broker_settings(authority.issue("broker")).items())))
    node.secured = f"127.0.0.1:{free_port()}"
    node.set(f"listeners=PLAINTEXT://{node.at},SASL_SSL://{node.secured}")
    return node


def grant(at, user, rights, *options):
    for resource, operations in rights:
        weir(at, "acl", "add", user, *resource, *(word for one in operations for word in ("--operation", one)), *options)


def a_secured_source_needs_only_the_documented_rights(folder):
    authority = certificates.Authority(folder)
    with secured_source(authority) as old, small_node(*ACLS) as new:
        weir(old.at, "user", "create", "mirror", stdin=SECRET)
        grant(old.at, "mirror", ((("--topic", "*"), ("Read", "DescribeConfigs")), (("--group", "*"), ("Describe", "DescribeConfigs")),
                                 (("--cluster",), ("Describe", "DescribeConfigs"))))
        produce(old.at, "orders", "a", "b")
        weir(old.at, "group", "seek", "billing", "--topic", "orders", "--to", "1", "--yes", folder=folder)
        weir(old.at, "quota", "set", "producer_byte_rate=1MiB", "--user", "ann")
        (folder / "order.avsc").write_text('"string"')
        weir(old.at, "schema", "add", "orders-value", str(folder / "order.avsc"))
        trusted = folder / "trusted.pem"
        trusted.write_text(certificates.read(authority.certificate))

        def config(password):
            """As Notepad saves it."""
            (folder / "client.properties").write_text(
                f"\ufeffbootstrap.servers = {old.secured}\nsecurity.protocol=SASL_SSL \nsasl.mechanism=SCRAM-SHA-512\n"
                "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\n"
                f'    username="mirror" password="{password}";\nssl.truststore.type=PEM\nssl.truststore.location={trusted}',
                encoding="utf-8", newline="\r\n")
            return "--source-config", str(folder / "client.properties")

        said = weir(new.at, "link", "create", "old", *config(SECRET + "x"), expect=NO_SERVER)
        said += weir(new.at, "link", "create", "old", *config(SECRET), "--source-registry", old.registry_url.replace("//", f"//mirror:{SECRET}@"))
        said += weir(new.at, "link", "alter", "old", *config(SECRET + "x"), expect=NO_SERVER)
        assert "--source-config again" in weir(new.at, "link", "alter", "old", "--source", old.at, expect=USAGE)[1]
        catch_up(new.at, "old")
        assert "--source-config" in weir(new.at, "link", "verify", "old", expect=USAGE)[1]
        said += weir(new.at, "link", "verify", "old", *config(SECRET + "x"), expect=DENIED)
        said += weir(new.at, "link", "verify", "old", *config(SECRET))
        trusted.unlink()
        new.stop()
        new.start()
        said += weir(new.at, "link", "promote", "old", *QUICK) + weir(new.at, "link", "status", "old")
        for listing in (("acl", "list"), ("quota", "list"), ("schema", "get", "orders-value")):
            assert rows(new.at, *listing) == rows(old.at, *listing) != [], listing
        assert values(new.at, "orders", "--group", "billing") == ["b"]
        said += (json.dumps(status(new.at, "old")), pathlib.Path(new.data, "log").read_text(encoding="utf-8"))
        assert not [text for text in said if SECRET in text]


def main():
    tests, wanted = Tests(), sys.argv[1] if len(sys.argv) > 1 else ""
    with tempfile.TemporaryDirectory(prefix="weir-test-") as name:
        folder = pathlib.Path(name)
        with small_node("log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=100") as old, small_node() as new:
            for test in (mistakes_are_explained, a_taken_name_is_reported_and_holds_up_a_promotion,
                         catching_up_includes_the_group_offsets, a_link_is_paused_altered_and_deleted,
                         compaction_on_one_side_is_no_difference, stopped_topics_are_reported, a_promotion_waits_and_survives_its_command,
                         a_topic_that_is_found_during_a_promotion_has_a_reason_to_wait,
                         a_reversal_deletes_nothing_before_it_is_saved, a_reversal_keeps_unfinished_transactions_apart):
                if wanted in test.__name__:
                    tests.test(test, old, new, folder)
        for alone in (a_source_that_was_restored_from_a_backup_differs, a_new_cluster_is_waited_for,
                      a_secured_source_needs_only_the_documented_rights):
            if wanted in alone.__name__:
                tests.test(alone, folder)
    tests.end()


if __name__ == "__main__":
    main()
