#!/usr/bin/env python3
"""Whoever changes a share group's settings becomes its owner, on every route. tests/unit/share_rights_test.c has the rules."""
from acl_cluster import AclCluster, acl, failures, login
from cli import rows, weir
from http_api import PLAIN_USERS, SCRAM_ADMIN, SPEC, Api, audited, basic, with_console
from node import Tests, until
from sasl import SaslNode
from tls_node import AUTHORIZER

GROUP_RESOURCE = 32


def a_forwarded_change_keeps_its_user_and_address():
    """Node 2 is not the controller. The anonymous user creates the queue and reads its status."""
    with AclCluster(["team"], "allow.everyone.if.no.acl.found=true", "share.coordinator.state.topic.num.partitions=1",
                    "share.coordinator.state.topic.replication.factor=1") as cluster:
        at = cluster.members[1].open
        weir(at, "share", "create", "mailers", "mail")
        cluster.add(acl("ANONYMOUS", "All Topic", "mail"), acl("team", "Read Topic", "mail", host="192.0.2.1"))
        with login(cluster.members[1].at, "team") as team:
            assert not failures(team.call("incremental_alter_configs", 1, resources=[{
                "resource_type": GROUP_RESOURCE, "resource_name": "mailers",
                "configs": [{"name": "weir.share.ttl.ms", "config_operation": 0, "value": "1"}]}]))
        until(lambda: rows(at, "share", "status", "mailers")[0]["owner"] == "User:team", "the new owner")
        weir(at, "produce", "mail", "secret")
        assert "User:team (from 127.0.0.1) lacks Read on the topic mail" in rows(at, "share", "status", "mailers")[0]["advice"]
        cluster.add(acl("team", "Read Topic", "mail", host="127.0.0.1"))
        until(lambda: weir(at, "consume", "dlq.mailers", "-e")[0].split() == ["secret"], "the dead letter")


def a_change_over_http_has_an_owner_whose_denial_is_audited():
    with with_console(SaslNode("PLAIN,SCRAM-SHA-512", PLAIN_USERS, SCRAM_ADMIN, f"authorizer.class.name={AUTHORIZER}",
                               "super.users=User:admin;User:ANONYMOUS")) as node:
        admin = Api(node.http, basic("admin", "secret"))
        weir(node.at, "share", "create", "mailers", "mail")
        weir(node.at, "acl", "add", "ann", "--operation", "AlterConfigs", "--group", "mailers")
        Api(node.http, basic("ann", "plain:text")).post("/settings", group="mailers", set=["share.delivery.count.limit=3"])
        weir(node.at, "produce", "mail", "secret")
        weir(node.at, "share", "work", "mailers", "mail", "-n", "1", "--", "sh", "-c", "exit 65")
        [queue] = admin.get("/queues", group="mailers")
        assert (queue["owner"], queue["stopped"], queue["dead_letters_pending"]) == ("User:ann", "not_authorized", 1), queue
        audited(admin, event="denied", principal="User:ann", api="DeadLetter", client_id="mailers", operation="Read", resource="mail")
        again = [admin.page("POST", "/queues", group="mailers", topic="mail", attempts=4)["messages"] for _ in range(2)]
        assert "now the owner of mailers (before: User:ann)" in str(again[0]) and again[1] == [], again
        assert not any("owner" in setting["name"] for setting in admin.get("/settings", group="mailers"))


def main():
    tests = Tests()
    tests.test(a_forwarded_change_keeps_its_user_and_address)
    if SPEC:
        tests.test(a_change_over_http_has_an_owner_whose_denial_is_audited)
    else:
        tests.skip("the owner of a change over HTTP", "python3-yaml is not installed")
    tests.end()


if __name__ == "__main__":
    main()
