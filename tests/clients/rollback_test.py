#!/usr/bin/env python3
"""Follows docs/upgrades.md on real nodes: each release with clusters is upgraded and rolled back, and the last one is upgraded for good.

A shell function stands in for dpkg. The command line is always that of this build.
"""
import signal
import subprocess

import runbook
from cli import retry
from cluster import NODES, Cluster, PlainMember, create, wait_for_replicas
from node import CLI, WAIT_S, WEIR, Tests, until
from releases import LAST, LAST_LEVEL, LATEST_LEVEL, LEVEL_0, LEVEL_1
from runbook import Machines

PAGE = runbook.PAGE.with_name("upgrades.md")
PACKAGES = """
weir() {{ '{new}' "$@"; }}
dpkg() {{ if [ "$3" = old.deb ]; then ln -sf '{old}' installed; else ln -sf '{new}' installed; fi; }}
[ -e installed ] || dpkg -i --force-confold old.deb
WEIR=$PWD/installed LEVEL={level}
"""
NOT_READY = 7


class WithPackages(Machines):
    def __init__(self, old, level):
        super().__init__()
        self.packages = PACKAGES.format(old=old, new=WEIR, level=level)

    def on(self, node, script):
        return super().on(node, self.packages + script.replace("$NODE", node))

    def has_level(self, level):
        heading = self.on("node1", "weir cluster status -o table").splitlines()[0]
        return heading.endswith(f"(feature level {level})")

    def follow_and_check(self, title):
        for nodes, script in runbook.steps(title, PAGE):
            for node in nodes:
                self.on(node, script)
        self.check([1, 2, 3], [1, 2, 3])


def an_upgrade_is_rolled_back(old, level):
    with WithPackages(old, level) as machines:
        machines.start_cluster()
        machines.follow_and_check("Rolling upgrade")
        assert machines.has_level(level)
        machines.on("node1", "weir topic create later -p 1; weir produce later 'after the upgrade'")
        machines.follow_and_check("Rollback")
        assert machines.on("node1", "weir consume later -e") == "after the upgrade\n"
        if old == LAST:
            machines.follow_and_check("Rolling upgrade")
            machines.follow_and_check("Finish the upgrade")
            until(lambda: machines.has_level(LATEST_LEVEL))


def readiness_of_an_old_node_follows_the_replicas():
    def status():
        return subprocess.run([CLI, "health", "--ready", "-b", cluster.members[0].at], capture_output=True, check=False,
                              timeout=WAIT_S).returncode

    with Cluster(LEVEL_0) as cluster:
        create(cluster, "t")
        wait_for_replicas(cluster, "t", NODES)
        until(lambda: status() == 0)
        cluster.members[1].end(signal.SIGTERM)
        until(lambda: status() == NOT_READY)
        cluster.members[1].start()
        until(lambda: status() == 0)


def a_new_node_applies_retention_under_an_old_controller(release):
    """Only the new node checks retention in time. It has no vote, so it asks an old node about share groups."""
    with Cluster(release) as cluster:
        new = PlainMember(NODES + 1, cluster.folder, cluster.voters)
        new.set({"log.retention.check.interval.ms": 100})
        cluster.members.append(new)
        new.start()
        retry(cluster.at, "topic", "create", "t", "-p", "1", "-r", str(NODES + 1), "-c", "retention.ms=1000")
        retry(cluster.at, "produce", "t", "expires")
        until(lambda: "old records deleted" in new.logged())


tests = Tests()
if LAST and LEVEL_1 and LEVEL_0:
    tests.test(an_upgrade_is_rolled_back, LAST, LAST_LEVEL)
    tests.test(an_upgrade_is_rolled_back, LEVEL_1, 1)
    tests.test(an_upgrade_is_rolled_back, LEVEL_0, 0)
    tests.test(readiness_of_an_old_node_follows_the_replicas)
    tests.test(a_new_node_applies_retention_under_an_old_controller, LEVEL_0)
    tests.test(a_new_node_applies_retention_under_an_old_controller, LEVEL_1)
else:
    tests.skip("upgrades and rollbacks", "the earlier releases were not built")
tests.end()
