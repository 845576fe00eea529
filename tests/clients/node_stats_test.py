#!/usr/bin/env python3
"""A node of an earlier release and nodes of this build get each other's counters for the console."""
from cluster import Cluster
from http_api import Api
from node import Tests, free_port, until
from releases import LAST, LEVEL_1


def a_release_and_this_build_exchange_their_counters(binary):
    cluster, ports = Cluster(), [free_port(), free_port()]
    cluster.members[0].binary = binary
    for member, port in zip(cluster.members[:2], ports, strict=True):
        member.set(f"weir.http.listener=127.0.0.1:{port}")
    with cluster:
        for api in map(Api, ports):
            until(lambda api=api: sorted(s["node"] for s in api.ask("GET", "/stats")[1].get("items", [])) == [1, 2, 3],
                  "the counters of three nodes")


def main():
    tests = Tests()
    for binary in LAST, LEVEL_1:
        if binary:
            tests.test(a_release_and_this_build_exchange_their_counters, binary)
        else:
            tests.skip(a_release_and_this_build_exchange_their_counters.__name__, "the release was not built")
    tests.end()


if __name__ == "__main__":
    main()
