#!/usr/bin/env python3
"""Follows docs/runbooks.md on real nodes, with the page's own commands and settings. tests/suites/container runs those for Compose.

Each "machine" is a folder and a port on 127.0.0.1. Only the addresses and the two paths of the page are replaced. Shell functions
stand in for systemctl, runuser and chown.

    runbooks_test.py [part of a test's name]
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile

import runbook
from node import WAIT_S, WEIR, Tests, free_port
from sasl import SHA_512
from tls_node import AUTHORIZER

NODES = ("node1", "node2", "node3", "node4")
RECORDS = [f"record-{i}" for i in range(6)]
SECURED = f"""listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT
sasl.enabled.mechanisms={SHA_512}
sasl.mechanism.inter.broker.protocol={SHA_512}
weir.sasl.scram.initial.users={SHA_512}=[name=admin,password=secret]
authorizer.class.name={AUTHORIZER}
"""
PRELUDE = """
weir() { "$WEIR" "$@"; }
runuser() { shift 3; "$@"; }
chown() { :; }
sleep() { command sleep 0.1; }
systemctl() {
    if [ "$1" != start ] && [ -f pid ]; then
        kill "$(cat pid)"
        flock lock true
        rm pid
    fi
    if [ "$1" = start ] || [ "$1" = restart ]; then
        : >out
        (flock 9; exec "$WEIR" broker -c weir.properties --cores 1 --set offsets.topic.num.partitions=3) 9>lock >out 2>>log &
        echo $! >pid
        until grep -q '^ready' out; do kill -0 $!; command sleep 0.02; done
    fi
}
"""


class Machines:
    def __init__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="weir-test-"))
        self.environment = {**os.environ, "WEIR": WEIR}
        self.ports = {node: free_port() for node in NODES}
        for node in NODES:
            (self.folder / node / "data").mkdir(parents=True)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for node in NODES:
            self.kill(node)
            if kind is not None and (self.folder / node / "log").exists():
                print(f"--- {node}\n{(self.folder / node / 'log').read_text()[-2000:]}")
        shutil.rmtree(self.folder)

    def kill(self, node):
        home = self.folder / node
        if (home / "pid").exists():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int((home / "pid").read_text()), signal.SIGKILL)
            subprocess.run(["flock", home / "lock", "true"], check=True, timeout=WAIT_S)
            (home / "pid").unlink()

    def on(self, node, script):
        home = self.folder / node
        [bootstrap] = re.findall(r"export WEIR_BOOTSTRAP=.*", runbook.PAGE.read_text(encoding="utf-8"))
        script = re.sub(r"(node\d):9092", lambda found: f"127.0.0.1:{self.ports[found[1]]}", f"{bootstrap}\n{script}")
        script = script.replace("/var/lib/weir", f"{home}/data").replace("/etc/weir", str(home))
        done = subprocess.run(["timeout", "--foreground", str(WAIT_S), "bash", "-ec", PRELUDE + script], cwd=home, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False, env=self.environment)
        assert done.returncode == 0, f"{node}: status {done.returncode} of\n{script}\n{done.stdout[-1500:]}{done.stderr[-1500:]}"
        return done.stdout

    def follow(self, title):
        for nodes, script in runbook.steps(title):
            assert nodes, script
            for node in nodes:
                self.on(node, script)

    def start_cluster(self, more=""):
        [settings] = re.findall(r"```properties\n(.*?)```", runbook.PAGE.read_text(encoding="utf-8"), re.DOTALL)
        for node in NODES[:3]:
            own = settings.replace("node.id=1", f"node.id={node[-1]}").replace("://node1", f"://{node}") + more
            self.on(node, f"cat >/etc/weir/weir.properties <<END\n{own}END\nsystemctl start weir")
        self.on("node1", "for at in ${WEIR_BOOTSTRAP//,/ }; do until weir health --ready -b $at; do sleep 1; done; done")
        self.on("node1", f"weir topic create orders -p {len(RECORDS)}")
        self.on("node1", "\n".join(f"weir produce orders {record} -p {i}" for i, record in enumerate(RECORDS)))
        self.on("node1", "weir group seek billing --topic orders --to end --yes; until weir cluster health; do sleep 1; done")

    def table(self, command):
        return json.loads(self.on("node1", f"weir {command} -o json"))

    def check(self, brokers, voters):
        """The cluster has these members, every one of them holds replicas, and no record or committed offset is lost."""
        assert [row["node"] for row in self.table("cluster status") if row["replicas"] > 0] == brokers
        assert sorted(row["node"] for row in self.table("raft status") if row["role"] != "observer") == voters
        assert sorted(self.on("node1", "weir consume orders -e").split()) == RECORDS
        assert self.on("node1", "weir consume orders -e --group billing") == ""


def replace_a_disk(machines):
    machines.follow("Replace a disk")
    copied = b"".join(file.read_bytes() for file in (machines.folder / "node3" / "data").rglob("*") if file.is_file())
    assert all(record.encode() in copied for record in RECORDS)
    machines.check([1, 2, 3], [1, 2, 3])


def add_and_remove_a_broker(machines):
    machines.follow("Add a broker")
    machines.check([1, 2, 3, 4], [1, 2, 3])
    machines.follow("Remove a broker")
    machines.check([1, 2, 3], [1, 2, 3])


def replace_a_voter(machines):
    machines.follow("Replace a voter")
    machines.check([1, 2, 4], [1, 2, 4])


def replace_a_dead_voter(machines):
    machines.kill("node3")
    machines.follow("Replace a dead voter")
    machines.check([1, 2, 4], [1, 2, 4])


def recover_from_a_lost_majority(machines):
    machines.kill("node1")
    machines.kill("node2")
    machines.follow("Recover from a lost majority")
    machines.check([1, 2, 3], [1, 2, 3])
    machines.on("node1", "weir produce orders again")


def change_the_nodes_password():
    from_page = re.findall(r"^    ((?:sasl.jaas.config|super.users)=.*\n)", runbook.PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    with Machines() as machines:
        client = machines.folder / "admin.properties"
        client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={SHA_512}\nsasl.username=admin\nsasl.password=secret\n")
        machines.environment["WEIR_COMMAND_CONFIG"] = str(client)
        machines.start_cluster("".join(from_page) + SECURED)
        machines.follow("Change the nodes' password")
        machines.on("node2", "systemctl restart weir; until weir cluster health; do sleep 1; done")
        machines.check([1, 2, 3], [1, 2, 3])
        users = machines.on("node1", "weir user list")
        assert "node-b" in users and "node-a" not in users
        assert not any("authentication failed" in (machines.folder / node / "log").read_text() for node in NODES[:3])


def every_runbook_has_a_test():
    here = pathlib.Path(__file__).resolve()
    code = here.read_text(encoding="utf-8") + (here.parent.parent / "suites" / "container").read_text(encoding="utf-8")
    assert not [title for title in runbook.titles() if f'("{title}")' not in code]


def on_a_new_cluster(test):
    def run():
        with Machines() as machines:
            machines.start_cluster()
            test(machines)
    run.__name__ = test.__name__
    return run


def main():
    tests = Tests()
    tests.test(every_runbook_has_a_test)
    for procedure in (replace_a_disk, add_and_remove_a_broker, replace_a_voter, replace_a_dead_voter, recover_from_a_lost_majority):
        if len(sys.argv) < 2 or sys.argv[1] in procedure.__name__:
            tests.test(on_a_new_cluster(procedure))
    if len(sys.argv) < 2 or sys.argv[1] in change_the_nodes_password.__name__:
        tests.test(change_the_nodes_password)
    tests.end()


if __name__ == "__main__":
    main()
