"""The user "guest" loses and regains Read on a topic, which it reads as a consumer, as a worker, and through its own dead letters.

The guest's queue has a time to live, so the broker has records to copy to the dead-letter topic while the worker is denied.
"""
import time

from log_checks import check_errors, check_group, check_topic
from queue_checks import Queue, check_queue
from workload import Workload, reader, worker, writer

QUEUE = Queue("guest.jobs", "secrets", ttl_ms=1000)
READ = "guest", "--operation", "Read", "--topic", "secrets"
SPREAD_S = 1  # for an ACL that a node lists to reach all of its cores
DENIED_S = 2.5


class Access(Workload):
    name = "access"
    topics = "secrets", QUEUE.dead_letter_topic
    clients = (writer("secrets", ["secrets"]), reader("guest-reader", "guest.readers", ["secrets"], "consumer", user="guest"),
               worker("guest-worker", QUEUE, user="guest"))
    expected_problems = ("not_authorized",)

    def __init__(self):
        self.may_read = False

    def set_up(self, soak):
        cluster = soak.cluster
        cluster.run("topic", "create", "--if-not-exists", "secrets", "-p", 2, "-c", "weir.queue=true")
        cluster.run("acl", "add", "guest", "--operation", "All", "--prefixed", "--group", "guest.", "--topic", "dlq.guest.")
        cluster.run("acl", "add", "guest", "--operation", "Describe", "--topic", "secrets")
        self.grant(soak)
        QUEUE.create(cluster, user="guest")

    def grant(self, soak):
        soak.note(self, {"event": "granting"})
        soak.cluster.run("acl", "add", *READ)
        self.may_read = True

    def revoke(self, soak):
        cluster = soak.cluster

        def nodes_that_allow():
            return [member.number for member in cluster.members
                    if any(acl["operation"] == "Read" for acl in cluster.rows("acl", "list", "guest", "--topic", "secrets", at=member.at))]

        def still_allowed():
            cluster.attempt("acl", "delete", *READ, "--yes")  # it also fails if an earlier attempt got through
            return nodes_that_allow()

        cluster.wait("the ACL to be gone on every node", still_allowed)
        time.sleep(SPREAD_S)
        soak.note(self, {"event": "revoked"})
        self.may_read = False
        time.sleep(DENIED_S)

    def change_acl(self, soak):
        soak.announce(f"{'revoke' if self.may_read else 'grant'} the guest's Read")
        (self.revoke if self.may_read else self.grant)(soak)

    def faults(self):
        return (self.change_acl,)

    def end_faults(self, soak):
        self.grant(soak)

    def check(self, history):
        yield from check_errors(history, may_be_denied=("guest-reader", "guest-worker"))
        yield from check_topic(history, "secrets")
        yield from check_group(history, "guest.readers", ["secrets"])
        yield from check_queue(history, QUEUE)
        yield from check_denials(history)


def check_denials(history):
    """A record that was sent while the guest had no Read must not reach it before Read is granted again."""
    granted_ms, waiting, is_revoked = {}, [], False
    for event in history.of("revoked", "granting", "send"):
        if event["event"] == "send":
            waiting += [event["id"]] if is_revoked else []
            continue
        is_revoked = event["event"] == "revoked"
        granted_ms.update((name, event["ms"]) for name in waiting)
        waiting = []
    for event in history.of("read", "deliver"):
        if event["ms"] < granted_ms.get(event["id"], 0):
            yield "a user without Read got a record", event
    for letter in history.of("stored", topic=QUEUE.dead_letter_topic):
        if letter["timestamp"] < granted_ms.get(letter["id"], 0):
            yield "a user without Read got a record as a dead letter", letter
