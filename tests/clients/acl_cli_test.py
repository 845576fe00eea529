#!/usr/bin/env python3
"""`weir acl`. The command line connects anonymously, so that principal is the super user here."""
from acl_cluster import AUTHORIZER
from cli import CHECK, DENIED, NOT_FOUND, REFUSED, USAGE, rows, weir
from node import Node, Tests

SUPER = "super.users=User:ANONYMOUS"


def lines(at, *arguments, **how):
    return [" ".join(str(v) for v in row.values()) for row in rows(at, "acl", *arguments, **how)]


def roles_expand_and_list_selects(at):
    assert lines(at, "add", "alice", "--role", "producer", "--topic", "orders", "--transactional-id", "t") == [
        "User:alice Allow Write Topic orders Literal *", "User:alice Allow Create Topic orders Literal *",
        "User:alice Allow Describe Topic orders Literal *", "User:alice Allow Write TransactionalId t Literal *",
        "User:alice Allow Describe TransactionalId t Literal *"]
    assert len(lines(at, "add", "bob", "User:bob", "--role", "consumer", "-t", "ord", "-g", "b", "--prefixed")) == 3
    lines(at, "add", "bob", "--deny", "--operation", "read", "--topic", "orders-secret")
    lines(at, "add", "*", "--operation", "describe-configs,ALTER_CONFIGS", "--topic", "*", "--host", "10.0.0.0/8")
    assert len(lines(at, "add", "carol", "--operation", "All", "--cluster", "--dry-run")) == 1
    assert len(lines(at, "list")) == 11
    assert lines(at, "list", "--deny") == ["User:bob Deny Read Topic orders-secret Literal *"]
    assert lines(at, "list", "bob", "--topic", "orders", "--operation", "Read") == ["User:bob Allow Read Topic ord Prefixed *"]
    assert len(lines(at, "list", "--topic", "payments")) == len(lines(at, "list", "--host", "10.0.0.0/8")) == 2
    assert weir(at, "acl", "list")[0].split()[:3] == ["PRINCIPAL", "PERMISSION", "OPERATION"]


def can_and_who_add_the_acls_up(at):
    assert lines(at, "can", "bob") == [
        "User:bob Topic * Literal 10.0.0.0/8 DescribeConfigs,AlterConfigs None ACLs", "User:bob Topic ord Prefixed * Read,Describe None ACLs",
        "User:bob Topic orders-secret Literal * Describe Read ACLs", "User:bob Group b Prefixed * Read,Describe None ACLs"]
    assert lines(at, "can", "bob", "-t", "orders", "--host", "10.1.1.1", "--operation", "Read") == [
        "User:bob Topic orders Literal 10.1.1.1 Read,Describe,DescribeConfigs,AlterConfigs None ACLs"]
    lines(at, "can", "bob", "-t", "orders-secret", "--operation", "Read", expect=CHECK)
    assert lines(at, "can", "bob", "--cluster") == ["User:bob Cluster kafka-cluster Literal * None None default"]
    assert {row["source"] for row in rows(at, "acl", "can", "ANONYMOUS")} == {"super.users"}
    assert [(row["principal"], row["allowed"]) for row in rows(at, "acl", "who", "--topic", "orders")] == [
        ("User:*", "DescribeConfigs,AlterConfigs"), ("User:ANONYMOUS", "Read,Write,Create,Delete,Alter,Describe,DescribeConfigs,AlterConfigs"),
        ("User:alice", "Write,Create,Describe"), ("User:bob", "Read,Describe")]


def delete_is_exact_and_keeps_denials(at):
    weir(at, "acl", "delete", "bob", "--topic", "orders", "--yes", expect=NOT_FOUND)
    weir(at, "acl", "delete", "bob", expect=USAGE)
    assert lines(at, "delete", "bob", "--dry-run") == lines(at, "delete", "bob", "--yes") != []
    assert len(lines(at, "list", "bob")) == len(lines(at, "delete", "bob", "--deny", "--yes")) == 1
    assert len(lines(at, "delete", "alice", "--role", "producer", "--topic", "orders", "--yes")) == 3
    assert len(lines(at, "list")) == 4


def many_acls_go_in_several_requests(at):
    users, topics = [f"u{i}" for i in range(50)], [word for i in range(20) for word in ("-t", f"t{i}")]
    assert len(lines(at, "add", *users, "--role", "producer", *topics)) == len(lines(at, "delete", *users, "--yes")) == 3000
    assert len(lines(at, "list")) == 4


def mistakes_are_explained(at):
    for arguments, said in (
            ("add a --operation Read", "name a resource"), ("add a -t x", "no operation"), ("add a -g x --operation Write", "a Group has"),
            ("add a -g x --operation Read,Write", "has the operation Write"), ("add a -t x --operation Fly", "unknown operation"),
            ("add a -t x --role admin", "unknown role"), ("add a -t x --role consumer", "needs --group"),
            ("add a -g x --role producer", "needs --topic"), ("add a -t x* --operation Read", "--prefixed"),
            ("add a -t x --operation Read --host localhost", "IP address"), ("delete --yes", "name a principal"),
            ("who", "name a resource"), ("can a --operation Read", "needs a resource"), ("can a --host ::1 --host ::2", "once")):
        assert said in weir(at, "acl", *arguments.split(), expect=USAGE)[1], arguments
    assert "name is empty" in weir(at, "acl", "add", "a", "-t", "", "--operation", "Read", expect=REFUSED)[1]
    for warns, principals in ((True, ("user:u3", "Group:a", "User:", "User: a", "User:User:a", "app-*", "CN=a, O=b", "/O=b/CN=a")),
                              (False, ("a", "User:*", "CN=*.example.com,O=b", "CN=a,O=Shop\\, Inc."))):
        said = weir(at, "acl", "add", *principals, "-t", "x", "--operation", "Read", "--dry-run")[1]
        assert said.count("matches no one") == warns * len(principals), said


def defaults_and_refusals(node):
    node.stop()
    node.set("super.users=User:root")
    node.set("allow.everyone.if.no.acl.found=true")
    node.start()
    assert [(row["principal"], row["source"]) for row in rows(node.at, "acl", "who", "-g", "free")] == [
        ("User:*", "default"), ("User:root", "super.users")]
    assert "User:bob TransactionalId t Literal * None None ACLs" in lines(node.at, "can", "bob")
    lines(node.at, "add", "ANONYMOUS", "--cluster", "--operation", "Describe")
    assert "shows only ACLs" in weir(node.at, "acl", "can", "bob")[1]
    assert "Alter permission" in weir(node.at, "acl", "add", "a", "-t", "x", "--role", "producer", expect=DENIED)[1]
    node.stop()
    node.set("authorizer.class.name=")
    node.start()
    assert "has no authorizer" in weir(node.at, "acl", "list", expect=REFUSED)[1]
    assert "has no authorizer" in weir(node.at, "acl", "add", "a", "-t", "x", "--role", "producer", expect=REFUSED)[1]


def main():
    tests = Tests()
    with Node(AUTHORIZER, SUPER) as node:
        for test in (roles_expand_and_list_selects, can_and_who_add_the_acls_up, delete_is_exact_and_keeps_denials,
                     many_acls_go_in_several_requests, mistakes_are_explained):
            tests.test(test, node.at)
        tests.test(defaults_and_refusals, node)
    tests.end()


if __name__ == "__main__":
    main()
