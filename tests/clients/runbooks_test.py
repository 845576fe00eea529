#!/usr/bin/env python3
"""Follows docs/runbooks.md on real nodes, with the page's own commands and settings. tests/suites/container runs those for Compose.

Each "machine" is a folder and a port on 127.0.0.1. Only the addresses and the paths of the page are replaced. Shell functions
stand in for systemctl, runuser and chown.

    runbooks_test.py [part of a test's name]
"""
import pathlib
import re
import sys

import runbook
from node import Tests
from runbook import NODES, RECORDS, Machines
from sasl import SHA_512
from tls_node import AUTHORIZER

SECURED = f"""listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT
sasl.enabled.mechanisms={SHA_512}
sasl.mechanism.inter.broker.protocol={SHA_512}
weir.sasl.scram.initial.users={SHA_512}=[name=admin,password=secret]
authorizer.class.name={AUTHORIZER}
"""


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


def secure(machines):
    """Logs the commands in, and returns the nodes' settings."""
    from_page = re.findall(r"^    ((?:sasl.jaas.config|super.users)=.*\n)", runbook.PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    client = machines.folder / "admin.properties"
    client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={SHA_512}\nsasl.username=admin\nsasl.password=secret\n")
    machines.environment["WEIR_COMMAND_CONFIG"] = str(client)
    return "".join(from_page) + SECURED


def back_up_test_and_restore():
    with Machines() as machines:
        machines.start_cluster(secure(machines))
        machines.configure(NODES[4:], secure(machines))
        cluster = machines.on("node1", "weir cluster id")
        machines.follow("Back up a cluster")
        machines.follow("Test a backup")
        assert machines.on("drill1", "weir cluster id -b drill1:9092").startswith("fork-")
        assert sorted(machines.on("drill1", "weir consume orders -e -b drill1:9092").split()) == RECORDS
        machines.on("drill1", "weir topic delete orders --yes -b drill1:9092")
        machines.check([1, 2, 3], [1, 2, 3])
        machines.on("node1", "weir produce orders after-the-backup")
        machines.follow("Restore a cluster")
        machines.check([1, 2, 3], [1, 2, 3])
        assert machines.on("node1", "weir cluster id") == cluster


def a_backup_during_a_reassignment_is_refused():
    with Machines() as machines:
        machines.start_cluster()
        (_, begin), _, (_, end) = runbook.steps("Back up a cluster")
        machines.on("node1", "weir topic create single -p 1 -r 1; weir partition move single --onto 1")
        machines.on("node1", begin + "weir partition move single --onto 2; weir partition move single --onto 1")
        said = machines.on("node1", f"set +e; (set -e\n{end}); test ! -e /backup/last")
        assert "single" in said and "orders" not in said, said


def change_the_nodes_password():
    with Machines() as machines:
        machines.start_cluster(secure(machines))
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
    for procedure in (back_up_test_and_restore, a_backup_during_a_reassignment_is_refused, change_the_nodes_password):
        if len(sys.argv) < 2 or sys.argv[1] in procedure.__name__:
            tests.test(procedure)
    tests.end()


if __name__ == "__main__":
    main()
