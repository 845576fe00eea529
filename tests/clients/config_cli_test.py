#!/usr/bin/env python3
"""`weir config` and `weir profile`."""
import pathlib
import tempfile

from cli import CHECK, NO_SERVER, NOT_FOUND, PARTLY, REFUSED, USAGE, rows, weir
from node import Node, Tests, free_port, until


def get(at, *arguments, **how):
    return {row["name"]: (row["value"], row["source"]) for row in rows(at, "config", "get", *arguments, **how)}


def topics_and_groups_have_settings(at):
    weir(at, "topic", "create", "orders")
    assert rows(at, "topic", "create", "orders", "--if-not-exists", "-p", "9")[0]["result"] == "exists"
    assert rows(at, "topic", "delete", "absent", "--if-exists", "--yes")[0]["result"] == "not found"
    assert get(at, "--topic", "orders")["cleanup.policy"] == ("delete", "default")
    weir(at, "config", "set", "retention.ms=2d", "segment.bytes=8MiB", "--topic", "orders")
    weir(at, "config", "set", "retention.ms=1", "--topic", "orders", "--dry-run")
    weir(at, "config", "unset", "segment.bytes", "--topic", "orders")
    assert get(at, "--topic", "orders", "--changed") == {"retention.ms": ("172800000", "topic")}
    weir(at, "config", "set", "consumer.session.timeout.ms", "50s", "--group", "billing")
    assert get(at, "consumer.session.*", "--group", "billing") == {"consumer.session.timeout.ms": ("50000", "group")}


def a_broker_overrides_the_cluster_default(at):
    key = "message.max.bytes"
    weir(at, "config", "set", f"{key}=2MiB")
    weir(at, "config", "set", f"{key}=3MiB", "--broker", "1")
    assert (get(at, key), get(at, key, "--broker", "1")) == ({key: ("2097152", "cluster")}, {key: ("3145728", "broker")})
    weir(at, "config", "unset", key, "--broker", "1")
    assert get(at, key, "--broker", "1") == {key: ("2097152", "cluster")}
    weir(at, "config", "unset", key)
    assert key not in get(at, "--changed")
    weir(at, "config", "set", "root=warn", "--loggers")
    assert rows(at, "config", "get", "--loggers") == [
        {"name": "root", "value": "WARN", "source": "logger", "read_only": False, "broker": 1}]


def mistakes_are_explained(at):
    for arguments, status, said in [(["set", "log.retenton.ms=1d"], NOT_FOUND, "did you mean log.retention.ms?"),
                                    (["set", "retention.ms=1d"], NOT_FOUND, "add --topic TOPIC, or use the broker's log.retention.ms\n"),
                                    (["set", "node.id=2"], REFUSED, "node.id"),
                                    (["set", "retention.ms=soon", "--topic", "orders"], REFUSED, "soon"),
                                    (["set", "retention.ms"], USAGE, "expected KEY=VALUE"),
                                    (["unset", "a=b"], USAGE, "only the name"),
                                    (["get", "--topic", "absent"], NOT_FOUND, "topic absent"),
                                    (["get", "--broker", "7"], NOT_FOUND, "broker 7 does not exist"),
                                    (["get", "node.id", "nonsense"], PARTLY, "has no setting nonsense"),
                                    (["get", "--topic", "a", "--group", "b"], USAGE, "one target")]:
        err = weir(at, "config", *arguments, expect=status)[1]
        assert said in err, (arguments, err)


def a_file_is_checked_without_a_broker(_, folder):
    file = folder / "server.properties"
    file.write_bytes(f"\ufefflog.dirs={folder}/data\r\nnum.network.threads=3\r\n".encode())
    out, err = weir(None, "config", "check", str(file))
    assert "is valid" in out and "num.network.threads" in err and not (folder / "data").exists(), (out, err)
    for text, said in [("num.partitons=3", "num.partitions"), ("listeners=nonsense", "NAME://host:port")]:
        file.write_text(text)
        assert said in weir(None, "config", "check", str(file), expect=CHECK)[1]
    weir(None, "config", "check", str(folder / "absent"), expect=NOT_FOUND)


def profiles_choose_the_cluster(at, folder):
    env, dead = {"XDG_CONFIG_HOME": str(folder)}, f"127.0.0.1:{free_port()}"
    weir(dead, "profile", "create", "down", "--timeout", "2", env=env)
    weir(at, "profile", "create", "up", env=env)
    assert (folder / "weir/profiles").stat().st_mode & 0o777 == 0o600
    assert [tuple(row.values()) for row in rows(None, "profile", "list", env=env)] == [("down", False, dead, 2000), ("up", True, at, None)]
    identity = weir(at, "cluster", "id")[0]
    assert len(identity) == 23 and weir(None, "cluster", "id", env=env)[0] == identity
    assert "(profile down)" in weir(None, "cluster", "id", "--profile", "down", env={**env, "WEIR_BOOTSTRAP": at}, expect=NO_SERVER)[1]
    weir(None, "profile", "use", "down", env=env)
    for override in ({"WEIR_BOOTSTRAP": at}, {"WEIR_PROFILE": "up"}):
        weir(None, "cluster", "id", env={**env, **override})
    assert weir(None, "__complete", "--", "profile", "use", "u", env=env)[0] == "up\n"
    assert until(lambda: weir(None, "__complete", "--", "consume", "--profile", "up", "ord", env=env)[0], "a name") == "orders\n"
    weir(at, "profile", "create", "up", env=env, expect=REFUSED)
    weir("a:b", "profile", "set", "up", env=env, expect=USAGE)
    weir(None, "profile", "delete", "down", env=env)
    weir(None, "cluster", "id", "--profile", "down", env=env, expect=NOT_FOUND)
    assert [row["current"] for row in rows(None, "profile", "list", env=env)] == [False]


def profiles_can_be_edited_by_hand(at, folder):
    env, file = {"XDG_CONFIG_HOME": str(folder)}, folder / "weir/profiles"
    file.parent.mkdir()
    file.write_bytes(f"\ufeffcurrent=a\r\n[a]\r\n# note\r\n bootstrap.servers={at} \r\n[tls]\r\nssl.curves.list=x\r\n".encode())
    weir(None, "cluster", "id", env=env)
    weir(at, "profile", "set", "tls", env=env)
    assert "ssl.curves.list is not supported" in weir(None, "cluster", "id", "--profile", "tls", env=env, expect=USAGE)[1]
    weir(None, "profile", "clear", env=env)
    assert file.read_text() == f"[a]\n# note\n bootstrap.servers={at} \n[tls]\nssl.curves.list=x\nbootstrap.servers = {at}\n"
    file.write_text("current = b\n[a]\n")
    assert "current profile 'b' does not exist" in weir(None, "profile", "list", env=env)[1]
    weir(None, "cluster", "id", env=env, expect=NOT_FOUND)
    for content, said in [(b"[a]\n[a]\n", "line 2: profile a is defined twice"), (b"[a]\nsecret\n", "line 2: expected"),
                          ("[a]\n".encode("utf-16"), "save it as UTF-8")]:
        file.write_bytes(content)
        assert said in weir(None, "profile", "list", env=env, expect=USAGE)[1]
    weir(at, "cluster", "id", env=env)  # -b does not read the file


def main():
    tests = Tests()
    with Node() as node:
        for test in (topics_and_groups_have_settings, a_broker_overrides_the_cluster_default, mistakes_are_explained):
            tests.test(test, node.at)
        for test in (a_file_is_checked_without_a_broker, profiles_choose_the_cluster, profiles_can_be_edited_by_hand):
            with tempfile.TemporaryDirectory() as folder:
                tests.test(test, node.at, pathlib.Path(folder))
    tests.end()


if __name__ == "__main__":
    main()
