#!/usr/bin/env python3
"""Everyday tasks on the command line: files as records, filters, positions, tombstones, copies, patterns, profiles and spreadsheets."""
import base64
import csv
import json
import os
import pathlib
import zlib

import certificates
from ask import Client, patiently
from cli import NOT_FOUND, REFUSED, USAGE, rows, weir
from node import CLI, Node, Tests, missing, run, until
from transaction_client import Producer


def values(node, *words):
    return weir(node.at, "consume", *words)[0].split()


def positions_count_records(node):
    with Client(node.at) as client:
        client.create("ledger", 2)
        producer = Producer(client, "writer")
        for words, commit in ("a b c", True), ("x " * 9, False), ("d", True), ("e", True), ("y y", False):
            for word in words.split():
                producer.send("ledger", 0, word.encode())
            producer.end(commit)
    weir(node.at, "produce", "ledger", "-p", "1", "1", "2", "3")
    until(lambda: rows(node.at, "offsets", "ledger")[0]["stable"] == 21, "the last marker")
    for count in 0, 1, 2, 3, 5, 6, 20:
        expected = [*"abcde"[max(5 - count, 0):], *"123"[max(3 - count, 0):]]
        assert sorted(values(node, "ledger", "--from", f"-{count}", "-e")) == sorted(expected), count
    for words, expected in (("--from +3 -e", "de"), ("--from +5 -e", ""), ("--from +1 --to -1", "bcd"), ("--to +4", "abcd"),
                            ("--from -3 -e --isolation uncommitted", "eyy")):
        assert values(node, "ledger", "-p", "0", *words.split()) == [*expected], words


def partitioners_agree_with_other_clients(node):
    keys = [f"user-{i}" for i in range(30)] + ["zoë"]
    lines = "".join(f"{key}:v\n" for key in keys)

    def placed(topic):
        return {record["key"]: record["partition"] for record in rows(node.at, "consume", topic, "-e")}

    weir(node.at, "topic", "create", "crc32", "fnv1a", "kcat-fnv1a", "-p", "7")
    for name in "crc32", "fnv1a":
        weir(node.at, "produce", name, "--input", "%k:%v", "--partitioner", name, stdin=lines)
    assert placed("crc32") == {key: zlib.crc32(key.encode()) % 7 for key in keys}
    if not missing("kcat"):
        run("kcat", "-Pb", node.at, "-t", "kcat-fnv1a", "-K:", "-X", "topic.partitioner=fnv1a", stdin=lines.encode())
        assert placed("fnv1a") == placed("kcat-fnv1a")
    assert "-p all" in weir(node.at, "produce", "crc32", "-k", "other", "--tombstone")[1]
    assert weir(node.at, "produce", "crc32", "--input", "%k", "-Z", "-p", "all", stdin="\n".join(keys))[1] == ""
    newest = {(r["key"], r["partition"]): r["value"] for r in rows(node.at, "consume", "crc32", "-e")}
    assert set(newest.values()) == {None} and len(newest) == 7 * len(keys) + 1
    for wrong in "v --partitioner md5", "v --partitioner crc32 -p 1", "v -k a -p all":
        weir(node.at, "produce", "crc32", *wrong.split(), expect=USAGE)


def a_file_is_one_record(node):
    contents = b"\xff\xfe\x00binary\r\n\n", b"", "\ufefftwo\nlines\n".encode()
    for number, content in enumerate(contents[:2]):
        pathlib.Path(node.data, str(number)).write_bytes(content)
    weir(node.at, "produce", "files", "--file", "0", "--file", "1", "--file", "-", stdin=contents[2], folder=node.data)
    assert tuple(map(base64.b64decode, weir(node.at, "consume", "files", "-e", "-o", r"%v{base64}\n")[0].splitlines())) == contents
    with pathlib.Path(node.data, "huge").open("wb") as huge:
        huge.truncate(65 << 20)
    for wrong, said in ("absent", "absent"), ("huge", "larger than 64 MiB"), ("0 value", "cannot be combined"):
        assert said in weir(node.at, "produce", "files", "--file", *wrong.split(), folder=node.data, expect=USAGE)[1]


def consume_filters_records(node):
    records = (("a", "paid", {"from": "shop"}), ("b", "\0refund", {"from": "app", "test": None}), (None, "refund", {}), ("a", None, {}))
    weir(node.at, "produce", "mixed", "--input", "jsonl", stdin="\n".join(
        json.dumps({"key": key, "value": value, "headers": [{"key": k, "value": v} for k, v in headers.items()]})
        for key, value, headers in records))
    for words, expected in (("-k a", "03"), ("-k a -k b", "013"), ("-H from", "01"), ("-H from=app -H test", "1"), ("-H test=", ""),
                            ("--grep ref|x", "12"), ("--grep ^ref", "2"), ("-k b --grep . -n 1", "1")):
        assert values(node, "mixed", "-e", "-o", r"%o\n", *words.split()) == [*expected], words
    for wrong in "--grep (", "--grep a --grep b", "-k a -g readers":
        weir(node.at, "consume", "mixed", *wrong.split(), expect=USAGE)


def settings_and_offsets_are_copied(node):
    def shape(topic):
        described = rows(node.at, "topic", "describe", topic)[0]
        return len(described["partitions"]), {c["name"]: c["value"] for c in described["configs"] if c["source"] == "topic"}

    def offsets(group):
        return [(o["topic"], o["partition"], o["committed"], o["metadata"]) for o in rows(node.at, "group", "describe", group)[0]["offsets"]]

    weir(node.at, "topic", "create", "model", "-p", "2", "-c", "retention.ms=5000000", "-c", "max.message.bytes=9999")
    weir(node.at, "topic", "create", "same", "--like", "model")
    weir(node.at, "topic", "create", "other", "--like", "model", "-p", "3", "-c", "retention.ms=1h")
    assert shape("same") == shape("model") and shape("other") == (3, {"retention.ms": "3600000", "max.message.bytes": "9999"})
    weir(node.at, "topic", "create", "never", "--like", "absent", expect=NOT_FOUND)
    with Client(node.at) as client:
        patiently(client.coordinator, "old")
        for topic in "model", "same":
            patiently(client.commit, "old", topic, {0: 7, 1: 9}, "", -1, "note")
    weir(node.at, "group", "seek", "new", "--to-group", "old", "--yes", folder=node.data)
    weir(node.at, "group", "seek", "part", "--to-group", "old", "--topic", "same", "-p", "1", "--yes", folder=node.data)
    assert offsets("new") == offsets("old") and offsets("part") == [("same", 1, 9, "note")]
    for wrong in "absent", "old --topic other":
        weir(node.at, "group", "seek", "never", "--yes", "--to-group", *wrong.split(), expect=NOT_FOUND)
    assert "part: " in weir(node.at, "group", "delete", "-r", "^(new|part)$", expect=USAGE)[1]
    assert [g["group"] for g in rows(node.at, "group", "delete", "-r", "^(new|part)$", "--yes")] == ["new", "part"]
    for nothing in (), ("-r", ""):
        weir(node.at, "group", "delete", *nothing, "--yes", expect=USAGE)
        weir(node.at, "topic", "delete", *nothing, "--yes", expect=USAGE)


def topics_are_deleted_by_pattern(node):
    weir(node.at, "topic", "create", "tmp-1", "tmp-2", "tmp-x", "my-tmp")
    preview = "tmp-1: 1 partition, 0 records\ntmp-2: 1 partition, 0 records\n"
    assert weir(node.at, "topic", "delete", "tmp-[0-9]", "--dry-run")[0] == preview
    assert weir(node.at, "topic", "delete", "tmp-[0-9]", expect=USAGE)[1].startswith(preview)
    assert "no topic matches __*" in weir(node.at, "topic", "delete", "tmp-1", "__*", "--yes", expect=NOT_FOUND)[1]
    script = pathlib.Path(node.data, "kafka-topics.sh")  # its patterns are regular expressions, so they must not become globs
    script.symlink_to(pathlib.Path(__file__).resolve().parents[2] / "docker/kafka-tool")
    run("env", f"PATH={pathlib.Path(CLI).parent}:{os.defpath}", "sh", str(script), "--bootstrap-server", node.at, "--delete", "--topic", "tmp*", expect=2)
    assert rows(node.at, "topic", "delete", "none*", "--if-exists", "--yes") == []
    assert sorted(t["topic"] for t in rows(node.at, "topic", "delete", "tmp-1", "tmp-*", "-r", "^tmp-x", "--yes")) == ["tmp-1", "tmp-2", "tmp-x"]
    assert weir(node.at, "topic", "list", "*tmp*", "-o", "name")[0] == "my-tmp\n"


def spreadsheets_get_no_formulas(node):
    texts = {"=SUM(A1)": "'=SUM(A1)", " @x": " '@x", 'a;"+1': "a;\"'+1", "\t-1": r"\x09-1", "a=b, é": "a=b, é", "\u202ex": r"\xe2\x80\xaex"}
    weir(node.at, "produce", "cells", "--", *texts)
    for form, start, expected in ("csv", "topic", texts.keys()), ("spreadsheet", "\ufefftopic", texts.values()):
        head, *lines = csv.reader(weir(node.at, "consume", "cells", "-e", "-o", form)[0].splitlines())
        assert (head[0], [line[-1] for line in lines]) == (start, [*expected])
    weir(node.at, "group", "seek", "=1\u202e", "--topic", "cells", "--to", "end", "--yes", folder=node.data)
    assert "\"'=1" in weir(node.at, "group", "list", "-o", "spreadsheet")[0]
    assert weir(node.at, "group", "seek", "=1\u202e", "--to", "start", "--dry-run", "-o", "spreadsheet")[0].endswith(",6,0,-6\r\n")
    assert "\u202e" not in weir(node.at, "group", "list")[0] + weir(node.at, "group", "lag", "\u202e", expect=NOT_FOUND)[1]


def habits_from_kafka_work_or_get_a_hint(node):
    weir(f"PLAINTEXT://{node.at}", "health")
    for at, words, status, said in ((f"SASL_SSL://{node.at}", "health", USAGE, f"-b {node.at} --tls --user USER"),
                                    (f"{node.at},ssl://{node.at}", "health", USAGE, "does not turn on TLS"),
                                    (f"http://{node.at}", "health", USAGE, "is a URL"),
                                    (node.at, "consume t --from-beginning", USAGE, "leave it out"),
                                    (node.at, "consume --topic t", USAGE, "as an argument"),
                                    (node.at, "offsets ord*", REFUSED, "names, not patterns")):
        assert said in weir(at, *words.split(), expect=status)[1], words


def profiles_are_shown_without_secrets(node):
    folder, env = pathlib.Path(node.data), {"XDG_CONFIG_HOME": node.data}
    weir(None, "profile", "show", env=env, expect=NOT_FOUND)
    (folder / "weir").mkdir()
    (folder / "more").write_text("client.id=theirs\nbootstrap.servers=b:1\nsasl.jaas.config=hunter2\nssl.key.pem=hunter2\n", encoding="utf-8")
    (folder / "weir/profiles").write_text(
        f"current = p\n[p]\nclient.id = ours\ncommand.config = {folder}/more\nsasl.password = hunter2\nsasl.pasword = hunter2\n"
        "pasword = hunter2\nsasl.oauthbearer.token.endpoint.url = https://me:hunter2@localhost\n", encoding="utf-8")
    shown = {row["name"]: row["value"] for row in rows(None, "profile", "show", env=env) if row["value"] != "(hidden)"}
    assert shown == {"client.id": "ours", "command.config": f"{folder}/more", "bootstrap.servers": "b:1"}
    weir(None, "profile", "show", "absent", env=env, expect=NOT_FOUND)


def profiles_work_in_any_directory(node):
    folder = pathlib.Path(node.data, "keys")
    folder.mkdir()
    authority, env = certificates.Authority(str(folder)), {"XDG_CONFIG_HOME": str(folder)}
    name = pathlib.Path(authority.certificate).name
    (folder / "client").write_text(f"bootstrap.servers={node.at}\nsecurity.protocol=SSL\nssl.ca.location={name}\n", encoding="utf-8")
    weir(None, "profile", "create", "file", "--command-config", "client", env=env, folder=folder)
    weir(node.at, "profile", "create", "set", "--tls", "--set", f"ssl.truststore.location={name}", env=env, folder=folder)
    for profile in "file", "set":
        weir(None, "profile", "set", profile, "--tls", env=env, folder="/")  # loads the certificates

    def trust_store():
        return [row["value"] for row in rows(None, "profile", "show", "file", env=env, folder="/") if row["name"] == "ssl.truststore.location"]
    (folder / "plain").write_text(f"bootstrap.servers={node.at}\nsecurity.protocol=SSL\n", encoding="utf-8")
    (folder / "absolute").write_text(f"bootstrap.servers={node.at}\nssl.ca.location=/absent\n", encoding="utf-8")
    assert trust_store() == [str(folder.resolve() / name)]
    weir(None, "profile", "set", "file", "--command-config", "plain", env=env, folder=folder)
    assert trust_store() == [], "a path of the previous file remains"
    weir(None, "profile", "set", "file", "--ca-file", authority.certificate, env=env)
    weir(None, "profile", "set", "file", "--command-config", "absolute", env=env, folder=folder)
    assert trust_store() == [str(authority.certificate)]


tests = Tests()
with Node("offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1") as broker:
    for test in (positions_count_records, partitioners_agree_with_other_clients, a_file_is_one_record, consume_filters_records,
                 settings_and_offsets_are_copied, topics_are_deleted_by_pattern, spreadsheets_get_no_formulas,
                 habits_from_kafka_work_or_get_a_hint, profiles_are_shown_without_secrets):
        tests.test(test, broker)
    if certificates.available():
        tests.test(profiles_work_in_any_directory, broker)
    else:
        tests.skip("profiles work in any directory", "openssl is not installed")
tests.end()
