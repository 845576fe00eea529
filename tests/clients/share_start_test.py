#!/usr/bin/env python3
"""The command line sets share.auto.offset.reset while a broker is down but not fenced. tests/unit/share_start_test.c has the rules."""
import signal

from cli import OK, attempt, weir
from cluster import NODES, Cluster, PlainMember, create
from node import Tests, until


class ClusterWithBroker(Cluster):
    """The last member is only a broker, so the controller survives its failure."""

    def make_members(self, binary):
        members = super().make_members(binary)
        return [*members, PlainMember(NODES + 1, self.folder, self.voters, binary)]

    def kill_broker(self):
        """Returns the address of a running node."""
        at = self.members[0].at
        until(lambda: attempt(at, "topic", "create", "probe", "-r", str(NODES + 1), "--if-not-exists").returncode == OK, "all brokers are live")
        self.members[-1].stop(signal.SIGKILL)
        return at


def the_change_waits_longer_than_the_timeout_for_the_fencing():
    with ClusterWithBroker() as cluster:
        at = cluster.kill_broker()
        weir(at, "config", "set", "--group", "mailers", "share.auto.offset.reset=earliest", "--timeout", "4")


def a_worker_does_not_start_if_the_change_is_not_confirmed():
    with ClusterWithBroker().set("broker.session.timeout.ms=120000") as cluster:
        create(cluster, "jobs")
        weir(cluster.at, "produce", "jobs", "old")
        weir(cluster.at, "share", "work", "others", "jobs", "-n", "1", "--", "cat")  # creates the internal topics
        at = cluster.kill_broker()
        done = attempt(at, "share", "work", "mailers", "jobs", "-n", "1", "--", "cat")
        assert done.returncode != OK and not done.stdout, done
        assert f"broker {NODES + 1} has not confirmed it" in done.stderr and "from now on" not in done.stderr, done.stderr


def main():
    tests = Tests()
    tests.test(the_change_waits_longer_than_the_timeout_for_the_fencing)
    tests.test(a_worker_does_not_start_if_the_change_is_not_confirmed)
    tests.end()


if __name__ == "__main__":
    main()
