#!/usr/bin/env python3
"""Asks every served API as every kind of caller, on the controller and through a node that must forward.

For each request of acl_probes.py and each access that it needs, the kinds of caller differ in their ACLs for that one need. A denied
request must have the right error, and the same response whether or not the resources exist. The test fails if a served API, or an
access that its schema declares, has no request.
"""
import collections
import dataclasses
import json
import re

from acl_cluster import (
    CLUSTER,
    DENY,
    OPERATIONS,
    PREFIXED,
    AclCluster,
    acl,
    failures,
    login,
)
from acl_probes import ELSEWHERE, MEMBER, PROBES, UNREACHABLE, Names
from ask import Client, accept, api, patiently
from codec import SCHEMA
from node import Tests, until

CASES_MIN = 2000
ERRORS = {"Topic": "TOPIC_AUTHORIZATION_FAILED", "Group": "GROUP_AUTHORIZATION_FAILED", "Cluster": "CLUSTER_AUTHORIZATION_FAILED",
          "TransactionalId": "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "User": "DELEGATION_TOKEN_AUTHORIZATION_FAILED"}
IMPLIED_BY = {"Describe": ("Read", "Write", "Delete", "Alter"), "DescribeConfigs": ("AlterConfigs",)}
EVERY_VERSION = ("no ACL", "literal")  # the other kinds ask in the newest version only
MISSING = Names("m-topic-0", "00000000-0000-0000-0000-000000000001", "m-group-0", "m-txn-0", "m-token-0", "User:m-other")
INVALID = dataclasses.replace(MISSING, topic="m-topic-?")

# A rule is an ACL without its principal. `name` is "literal", "prefix", "other" or "*".
Rule = collections.namedtuple("Rule", "need name more", defaults=("literal", ()))


def kinds(need, instead):
    """(name, rules, is the need allowed)"""
    operation, resource = need.split()
    deny, impliers = (("permission", DENY),), IMPLIED_BY.get(operation, ())
    others = [o for o in OPERATIONS if o not in ("Any", "All", operation, instead, *impliers)]
    yield "no ACL", [], False
    yield "literal", [Rule(need)], True
    yield "All", [Rule(f"All {resource}")], True
    yield "every other operation", [Rule(f"{o} {resource}") for o in others], False
    yield "denied and allowed", [Rule(need), Rule(need, more=deny)], False
    yield "All denied", [Rule(need), Rule(f"All {resource}", more=deny)], False
    yield "other operations denied", [Rule(need), *(Rule(f"{o} {resource}", more=deny) for o in impliers or ("TwoPhaseCommit",))], True
    yield "right network", [Rule(need, more=(("host", "127.0.0.0/8"),))], True
    yield "wrong host", [Rule(need, more=(("host", "127.0.0.2"),))], False
    for implier in impliers:
        yield f"implied by {implier}", [Rule(f"{implier} {resource}")], True
    if resource != "Cluster":
        yield "wildcard", [Rule(need, "*")], True
        yield "prefixed", [Rule(need, "prefix")], True
        yield "other name", [Rule(need, "other")], False
        yield "prefix denied", [Rule(need), Rule(need, "prefix", deny)], False


def acls_of(user, rule, there):
    resource = rule.need.split()[1]
    names = {CLUSTER} if resource == "Cluster" else {n.of(resource) for n in (there, MISSING, INVALID)}
    if rule.name == "prefix":
        return [acl(user, rule.need, name[:-1], PREFIXED, **dict(rule.more)) for name in names]
    names = {"literal": names, "other": {name[:-1] for name in names}, "*": {"*"}}[rule.name]
    return [acl(user, rule.need, name, **dict(rule.more)) for name in names]


def plan():
    """[(probe, need, kind, user, allowed)], and the rules of each user."""
    cases, users = [], {}
    for probe in PROBES:
        needs = probe.needs.split(",")
        for need in needs:
            rest = [Rule(n) for n in (*needs, probe.given) if n not in (need, "")]
            for kind, rules, allowed in kinds(need, probe.instead):
                user = users.setdefault(frozenset(rules + rest), f"u{len(users)}")
                if not (probe.given.endswith(need.split()[1]) and kind == "All denied"):  # that would take the given away too
                    cases.append((probe, need, kind, user, allowed))
        cases.append((probe, needs[0], "super user", "admin", True))
        if probe.anonymous and not probe.given:
            cases.append((probe, needs[0], "anonymous", None, False))
    return cases, {user: rules for rules, user in users.items()}


def served_versions(cluster):
    """{schema name: (versions, declared access)}"""
    keys = {k["api_key"]: k for k in cluster.admin.call("api_versions", 0)["api_keys"]}
    schemas = {path.stem: json.loads(path.read_text()) for path in SCHEMA.glob("*.json")}
    return {name: (range(int(re.match(r"\d+", raw["versions"]).group()), keys[raw["key"]]["max_version"] + 1), raw["access"])
            for name, raw in schemas.items() if raw.get("key") in keys}


def every_served_api_is_in_the_matrix(served):
    probed = {(p.api, need) for p in PROBES for need in p.needs.split(",") if p.api in served}
    declared = {(name, need) for name, (_, access) in served.items() if access != "none" for needs in access.values() for need in needs}
    assert not declared - probed - ELSEWHERE - UNREACHABLE, f"no request for {sorted(declared - probed - ELSEWHERE - UNREACHABLE)}"
    assert not probed - declared, f"not declared: {sorted(probed - declared)}"
    assert {name for name, (_, access) in served.items() if access == "none"} <= {
        "api_versions", "sasl_handshake", "sasl_authenticate", "renew_delegation_token", "expire_delegation_token"}


def make_resources(cluster, served):
    """A topic, a group with an offset and a member, a transaction that is open in the topic, and a token."""
    admin = cluster.admin
    there = Names("m-topic-1", *cluster.create("m-topic-1"), "m-group-1", "m-txn-1", "m-token-1")
    patiently(admin.commit, there.group, there.topic, {0: 0})
    joined = {"group_id": there.group, "member_id": MEMBER, "rebalance_timeout_ms": 600000, "subscribed_topic_names": [there.topic],
              "topic_partitions": []}
    until(lambda: (accept(admin.call("consumer_group_heartbeat", 1, **joined), "join")["assignment"] or {}).get("topic_partitions"),
          "an assignment")
    producer = accept(admin.call("init_producer_id", 4, transactional_id=there.txn, transaction_timeout_ms=900000), "init")
    assert not failures(admin.call("add_partitions_to_txn", 3, v3_and_below_transactional_id=there.txn,
                                   v3_and_below_producer_id=producer["producer_id"],
                                   v3_and_below_topics=[{"name": there.topic, "partitions": [0]}]))
    if "create_delegation_token" in served:
        there.token = accept(admin.call("create_delegation_token", 3, owner_principal_type="User", owner_principal_name=there.owner[5:],
                                        max_lifetime_ms=-1), "create a token")["token_id"]
    return there


def normalized(answer, names):
    text = repr(answer)
    for field, value in dataclasses.asdict(names).items():
        text = text.replace(value, field)
    return text


class Matrix:
    def __init__(self, cluster, served, there):
        self.cluster, self.served, self.there = cluster, served, there
        self.count = self.appended = 0
        self.wrong = []
        self.bodies = {}

    def ask(self, client, probe, version, names):
        key = (id(probe), version, names.topic)
        if key not in self.bodies:
            self.bodies[key] = api(probe.api).request.write(probe.request(names), version)
        answer = client.ask_bytes(api(probe.api), version, self.bodies[key])
        assert answer is not None, f"{probe.api} v{version}: the connection has ended"
        self.count += 1
        self.appended += probe.api == "produce" and not failures(answer)
        return answer

    def check(self, client, case, version):
        """What is wrong with the responses, or None."""
        probe, need, _, _, allowed = case
        exists = [e for e in probe.exists if e or version < probe.ids_from]
        texts = set()
        for names in [{True: self.there, False: MISSING, "invalid": INVALID}[e] for e in exists[:1 if probe.shows else 2]]:
            answer = self.ask(client, probe, version, names)
            denials = {e for e in failures(answer) if e.endswith("AUTHORIZATION_FAILED")}
            if probe.shows:
                good = bool(re.search(probe.shows(names), repr(answer))) == allowed
            else:
                good = denials == (set() if allowed else {probe.error or ERRORS[need.split()[1]]})
            if not good:
                return repr(answer)[:300]
            texts.add(normalized(answer, names))
        return f"they differ: {texts}" if not allowed and len(texts) > 1 else None

    def run(self, cases, place):
        """`place` is "leader", "other" or "controller"."""
        node = self.cluster.members[place == "other"]
        at = self.cluster.controller_at if place == "controller" else node.at
        by_user = collections.defaultdict(list)
        for case in cases:
            if case[0].api in self.served and (case[0].on == place or (case[0].on == "both" and place != "controller")):
                by_user[case[3]].append(case)
        for user, own in by_user.items():
            with login(at, user) if user else Client(node.open) as client:
                for case in own:
                    self.run_case(client, case, place)

    def run_case(self, client, case, place):
        probe, need, kind = case[:3]
        versions = [v for v in self.served[probe.api][0] if v in probe.versions]
        for version in versions if kind in EVERY_VERSION else versions[-1:]:
            if why := self.check(client, case, version):
                self.wrong.append(f"{probe.api} v{version} on {place}, {need}, {kind}: {why}")


def every_caller_gets_what_kafka_gives(cluster, served, cases, users):
    there = make_resources(cluster, served)
    acls = [one for user, rules in users.items() for rule in rules for one in acls_of(user, rule, there)]
    for first in range(0, len(acls), 5000):
        cluster.add(*acls[first:first + 5000])
    matrix = Matrix(cluster, served, there)
    for place in ("leader", "other", "controller"):
        matrix.run(cases, place)
    print(f"        {matrix.count} cases, {len(users)} users, {len(acls)} ACLs")
    assert not matrix.wrong, f"{len(matrix.wrong)} cases are wrong:\n" + "\n".join(matrix.wrong[:40])
    assert matrix.count >= CASES_MIN
    until(lambda: cluster.admin.end_of(there.topic, 0) >= matrix.appended, "the allowed batches")
    assert cluster.admin.end_of(there.topic, 0) == matrix.appended > 0, "a denied batch was appended"


def main():
    tests = Tests()
    cases, users = plan()
    with AclCluster(users, "group.consumer.session.timeout.ms=900000", "group.consumer.max.session.timeout.ms=900000") as cluster:
        served = served_versions(cluster)
        tests.test(every_served_api_is_in_the_matrix, served)
        tests.test(every_caller_gets_what_kafka_gives, cluster, served, cases, users)
    tests.end()


if __name__ == "__main__":
    main()
