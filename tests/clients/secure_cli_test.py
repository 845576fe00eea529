#!/usr/bin/env python3
"""The command line on secured listeners: profiles, properties files, what its errors say, and users with few rights."""
import os
import pathlib
import pty
import subprocess
import tempfile
import time

import certificates
from acl_cluster import AUTHORIZER
from cli import (
    CHECK,
    DENIED,
    NO_SERVER,
    NOT_FOUND,
    OK,
    PARTLY,
    REFUSED,
    USAGE,
    Running,
    command,
    rows,
    weir,
)
from node import WAIT_S, WEIR, Node, Tests, free_port, until
from sasl import entry, jaas

PASSWORD = "pass=wörd #1"
SESSION_S = 3


class Secured(Node):
    """`at` is plaintext, and its anonymous user may do everything."""

    def __init__(self, folder):
        super().__init__()
        self.ca = certificates.Authority(folder)
        self.client = self.ca.issue("admin")
        self.tls, self.sasl, self.clear = (f"localhost:{free_port()}" for _ in range(3))
        listeners = f"PLAINTEXT://{self.at},SSL://{self.tls},SECURED://{self.sasl},SASL_PLAINTEXT://{self.clear}"
        self.settings += (
            f"listeners={listeners.replace('localhost', '127.0.0.1')}", f"advertised.listeners={listeners}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,SECURED:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
            *(f"{k}={v}" for k, v in certificates.broker_settings(self.ca.issue("server", names="DNS:localhost")).items()),
            "listener.name.ssl.ssl.client.auth=required", "sasl.enabled.mechanisms=SCRAM-SHA-512",
            "listener.name.secured.sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN", jaas("PLAIN", 'user_ann="plain"'),
            f"listener.name.secured.connections.max.reauth.ms={SESSION_S * 1000}", "connection.failed.authentication.delay.ms=1",
            AUTHORIZER, "super.users=User:ANONYMOUS;User:CN=admin;User:ann")

    def login(self, user="ann", password=PASSWORD):
        return {"bootstrap.servers": self.sasl, "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512",
                "ssl.truststore.location": self.ca.certificate,
                "sasl.jaas.config": entry("SCRAM-SHA-512", f'username="{user}" password="{password}"')}


def saved(folder, properties):
    (folder / "client.properties").write_text("".join(f"{k}={v}\n" for k, v in properties.items() if v is not None), encoding="utf-8")
    return "--command-config", str(folder / "client.properties")


def profiles_keep_credentials(node, folder):
    env, file = {"XDG_CONFIG_HOME": str(folder)}, folder / "weir/profiles"
    where, name = os.path.split(node.ca.certificate)
    said = weir(node.sasl, "profile", "create", "p", "--ca-file", name, "--user", "ann", stdin=PASSWORD + "\r\n", env=env, folder=where)
    assert file.stat().st_mode & 0o777 == 0o600 and PASSWORD not in str(said) + str(weir(None, "profile", "list", env=env))
    weir(None, "topic", "create", "secret", env=env)
    weir(None, "produce", "secret", stdin="x" * 900000, env=env)
    assert weir(None, "consume", "secret", "-e", env=env)[0] == "x" * 900000 + "\n"
    assert "requires a login" in weir(node.clear, "topic", "list", env=env, expect=DENIED)[1]  # -b does not get the credentials
    weir(None, "profile", "set", "p", "--user", "ann", "--mechanism", "PLAIN", env={**env, "WEIR_PASSWORD": "plain"})
    assert "password" not in file.read_text() and "WEIR_PASSWORD" in weir(None, "health", env=env, expect=USAGE)[1]
    weir(None, "health", env={**env, "WEIR_PASSWORD": "plain"})
    weir(node.tls, "profile", "create", "m", "--ca-file", node.ca.certificate, "--cert-file", node.client.certificate,
         "--key-file", node.client.encrypted_key(), "--ask", "ssl.key.password", stdin=certificates.PASSWORD, env=env)
    weir(None, "doctor", env=env)
    weir(None, "profile", "create", "f", *saved(folder, node.login()), env=env)
    weir(None, "health", env=env)
    before = file.read_text()
    for wrong in (("--set", "sasl.password=hunter2"), ("--set", "ssl.ca.locaton=x"), ("--ca-file", "missing"), ("--mechanism", "MD5"),
                  ("--user", "ann"), ("--unset", "a=b")):
        assert "hunter2" not in weir(None, "profile", "set", "f", *wrong, env=env, expect=USAGE)[1]
    assert file.read_text() == before


def the_password_is_not_echoed(node, folder):
    ours, theirs = pty.openpty()
    with subprocess.Popen(command(node.clear, "profile", "create", "p", "--user", "ann"), stdin=theirs, stderr=subprocess.PIPE,
                          env={**os.environ, "XDG_CONFIG_HOME": str(folder)}) as process:
        assert process.stderr.read(10) == b"Password: "
        os.write(ours, PASSWORD.encode() + b"\n")
        assert process.wait(WAIT_S) == 0 and os.read(ours, 100).strip() == b""
    os.close(ours)
    os.close(theirs)
    weir(None, "health", env={"XDG_CONFIG_HOME": str(folder)})


def properties_are_read_as_people_save_them(node, folder):
    login, file = node.login(), folder / "client.properties"
    text = (f"\ufeff# for the tools\r\nbootstrap.servers = {node.sasl}\r\nsecurity.protocol : sasl_ssl \r\nacks=all\r\n"
            f"ssl.truststore.type=PKCS12\r\nssl.truststore.location={node.ca.pkcs12()}\r\nssl.truststore.password={certificates.PASSWORD}\r\n"
            "sasl.mechanism=SCRAM-SHA-512\r\nsasl.jaas.config=" + login["sasl.jaas.config"].replace(" username", " \\\r\n   username"))
    file.write_bytes(text.encode())
    weir(None, "health", env={"WEIR_COMMAND_CONFIG": str(file)})
    weir(None, "health", "--command-config", "/dev/stdin", stdin=text)
    file.write_bytes(text.encode("utf-16"))
    assert "UTF-8" in weir(None, "health", "--command-config", str(file), expect=USAGE)[1]
    weir(None, "health", *saved(folder, {"metadata.broker.list": node.sasl, "security.protocol": "sasl_ssl", "sasl.mechanisms": "PLAIN",
                                         "sasl.username": "ann", "sasl.password": "plain", "ssl.ca.location": node.ca.certificate}))
    weir(node.tls, "health", *saved(folder, {
        "security.protocol": "SSL", "ssl.keystore.location": node.client.pkcs12(), "ssl.keystore.password": certificates.PASSWORD,
        "ssl.truststore.certificates": certificates.read(node.ca.certificate).strip().replace("\n", " \\\n")}))
    (folder / "jaas.conf").write_text(f"KafkaClient {{ {login['sasl.jaas.config']} }};", encoding="utf-8")
    weir(None, "health", *saved(folder, {**login, "sasl.jaas.config": None}),
         env={"KAFKA_OPTS": f"-Djava.security.auth.login.config={folder}/jaas.conf -Xmx1g"})
    weir(node.sasl.replace("localhost", "127.0.0.1"), "health", *saved(folder, {**login, "ssl.endpoint.identification.algorithm": ""}))


def the_images_kafka_scripts_log_in(node, folder):
    login = node.login()
    login["sasl.jaas.config"] = login["sasl.jaas.config"].replace(" password", " \\\n  password")
    (folder / "kafka-topics.sh").symlink_to(pathlib.Path(__file__).resolve().parents[2] / "docker" / "kafka-tool")
    done = subprocess.run(["sh", folder / "kafka-topics.sh", "--create", "--topic", "scripted", *saved(folder, login)], capture_output=True,
                          timeout=WAIT_S, check=False, env={**os.environ, "PATH": f"{os.path.dirname(WEIR)}:{os.environ['PATH']}"})
    assert done.returncode == 0, done


def errors_say_what_to_do(node, folder):
    for at, changes, status, advice in [
            (node.at, {}, NO_SERVER, "if the listener has no TLS"),
            (node.sasl, {"security.protocol": "SASL_PLAINTEXT"}, (REFUSED, NO_SERVER), "SSL or SASL_SSL"),
            (node.at, {"security.protocol": "SASL_PLAINTEXT"}, DENIED, "does not expect SASL"),
            (node.sasl, {"security.protocol": "SSL"}, DENIED, "requires a login with"),
            (node.tls, {"security.protocol": "SSL"}, (DENIED, NO_SERVER), "ssl.keystore.location"),
            (node.sasl, {"ssl.truststore.location": certificates.Authority(folder).certificate}, DENIED, "the CA that signed"),
            (node.sasl.replace("localhost", "127.0.0.1"), {}, DENIED, "a name that the broker's certificate lists"),
            (node.sasl, node.login(password="hunter2"), DENIED, "refused the SCRAM-SHA-512 login"),
            (node.sasl, {"sasl.mechanism": "SCRAM-SHA-256"}, DENIED, "it offers"),
            (node.sasl, {"security.protocol": "TLS"}, USAGE, "must be PLAINTEXT, SSL"),
            (node.sasl, {"security.protocol": '"SSL"'}, USAGE, "remove the quotes"),
            (node.sasl, {"sasl.mechanism": None}, USAGE, "sasl.mechanism is not set"),
            (node.sasl, {"ssl.curves.list": "x"}, USAGE, "line 6: ssl.curves.list is not supported"),
            (node.sasl, {"ssl.key.password": "${file:hunter2:x}"}, USAGE, "config provider"),
            (node.sasl, {"sasl.jaas.config": 'x required password="hunter2'}, USAGE, "sasl.jaas.config"),
            (node.at, {"security.protocol": None}, 0, "has no effect")]:
        done = subprocess.run(command(at, "health", *saved(folder, {**node.login(), **changes})), capture_output=True, text=True,
                              timeout=WAIT_S, check=False)
        assert done.returncode in (status if isinstance(status, tuple) else (status,)) and advice in done.stderr, (changes, done)
        assert "hunter2" not in done.stderr and PASSWORD not in done.stderr, done
    assert "CA that signed" in weir(node.sasl, "doctor", *saved(folder, {"security.protocol": "SSL"}), expect=CHECK)[0]
    weir(node.clear, "health", "--live")


def a_long_command_logs_in_again(node, folder):
    """A closed connection would lose the lock, and the job would not be confirmed."""
    weir(node.at, "produce", "long", "a")
    script = 'echo started; until [ -e "$0" ]; do sleep 0.05; done'
    with Running([WEIR, "share", "work", "long", "long", "-j", "2", *saved(folder, node.login()), "--", "sh", "-c", script, f"{folder}/go"]) as worker:
        until(worker.lines, "the job")
        time.sleep(SESSION_S + 0.5)
        assert [row["delivery_count"] for row in rows(node.at, "share", "inflight", "long")] == [1]
        (folder / "go").touch()
        assert worker.stop() == 0 and "1 accepted" in worker.errors(), worker.errors()


def a_user_with_few_rights_is_told_what_is_missing(node, folder):
    bob = saved(folder, node.login("bob"))
    for topic in "mine", "theirs":
        weir(node.at, "produce", topic, "a", "b")
    weir(node.at, "acl", "add", "bob", "--role", "consumer", "--topic", "mine", "--group", "bob", "--prefixed")
    weir(node.at, "acl", "add", "bob", "--operation", "Describe", "--group", "watched")
    weir(node.at, "acl", "add", "bob", "--operation", "Describe", "--topic", "theirs")
    weir(node.at, "group", "seek", "watched", "--topic", "theirs", "--to", "1", "--yes", folder=folder)
    assert [row["topic"] for row in rows(None, "topic", "list", *bob)] == ["mine", "theirs"]
    for allowed in ("health",), ("doctor",), ("offsets", "mine"), ("partition", "list"), ("consume", "mine", "-g", "bob", "-e"):
        weir(None, *allowed, *bob)
    for verb, status in ("health", PARTLY), ("status", OK):
        assert "may not describe the cluster" in weir(None, "cluster", verb, *bob, expect=status)[1]
    assert [(g["group"], g["lag"]) for g in rows(None, "group", "list", *bob)] == [("bob", 0), ("watched", 1)]
    assert [(r["lag"], r["lag_ms"]) for r in rows(None, "group", "lag", "watched", "--interval", "0", *bob)] == [(1, None)]
    assert "may not see" in weir(None, "group", "lag", "long", *bob, expect=NOT_FOUND)[1]
    for denied in (("produce", "mine", "a"), ("consume", "theirs", "-e"), ("consume", "mine", "-g", "other", "-e"), ("raft", "status"),
                   ("topic", "create", "new"), ("config", "get", "--topic", "mine"), ("share", "create", "bob-queue", "mine"),
                   ("share", "work", "other", "mine", "--", "cat"), ("share", "work", "bob-2", "theirs", "--", "cat"), ("dlq", "show", "bob")):
        assert "weir acl" in weir(None, *bob, *denied, expect=DENIED)[1], denied
    assert "weir group seek" in weir(None, *bob, "share", "work", "bob-queue", "mine", "--idle-timeout", "100ms", "--", "cat")[1]
    weir(None, *bob, "group", "seek", "bob-queue", "--topic", "mine", "--to", "start", "--yes", folder=folder)
    assert weir(None, *bob, "share", "work", "bob-queue", "mine", "-n", "2", "--", "cat")[0] == "ab"


def config_set_hides_secrets(node, _):
    key = "listener.name.ssl.ssl.key.password"
    broker = str(rows(node.at, "cluster", "status")[0]["node"])
    for words, typed in ((f"{key}=hunter2",), ""), ((key,), "hunter2\n"):
        out, errors = weir(node.at, "config", "set", *words, "--broker", broker, "--dry-run", stdin=typed)
        assert key in out and "hunter2" not in out + errors and "not a known" not in errors, (out, errors)
    with Node() as plain:  # a secured node refuses to change SASL settings
        out, errors = weir(plain.at, "config", "set", "listener.name.a.plain.sasl.jaas.config=hunter2", "--broker", "1")
        assert "hunter2" not in out + errors and "not a known" not in errors, (out, errors)


tests = Tests()
if not certificates.available():
    tests.skip("the command line with TLS", "openssl is not installed")
    tests.end()
with tempfile.TemporaryDirectory() as keys, Secured(keys) as secured:
    for account in "ann", "bob":
        weir(secured.at, "user", "create", account, stdin=PASSWORD)
    for test in (profiles_keep_credentials, the_password_is_not_echoed, properties_are_read_as_people_save_them, errors_say_what_to_do,
                 a_long_command_logs_in_again, a_user_with_few_rights_is_told_what_is_missing, config_set_hides_secrets,
                 the_images_kafka_scripts_log_in):
        with tempfile.TemporaryDirectory() as scratch:
            tests.test(test, secured, pathlib.Path(scratch))
tests.end()
