#!/usr/bin/env python3
"""tools/bench/groups.py: what the group coordinator costs, beside Apache Kafka if that is asked for.

    tools/dev bench groups [--kafka] [--pairs N] [--only members|commits|groups|lag]

members   1,000 members of the classic protocol join one group at once, by a connection each: the time until all
          have an assignment less the initial delay, and the broker's processor time
commits   offset commits on 64 connections, each answered when it is durable: commits a second
groups    10,000 groups with one member and one commit: the broker's memory, and how long a start after kill -9
          takes until the offsets of a group are answered
lag       `weir group lag` over 1,000 groups: wall time of the command

Kafka runs with its defaults: it answers a commit when it is in its page cache.
"""
import functools
import resource
import statistics
import subprocess
import time

from comparison.loads import run_load
from comparison.scripts import argument_parser, brokers
from servers import WEIR, load_program, run

DELAY_MS = 3000
load = functools.partial(run_load, "weir_group_load")


def topic(server):
    run(WEIR, "topic", "create", "load", "-p", "1000", "-b", server.at, timeout=120)
    # Makes the offsets topic. By hand: a member would be left behind, and the measured run wait for its session's end.
    load(server, "commits", 1, 1)


def members(server):
    got = load(server, "members", 1000)
    return {"assigned after delay, ms": got["assigned_ms"] - DELAY_MS, "broker CPU-s": got["cpu_s"]}


def commits(server):
    load(server, "commits", 64, 3)
    got = load(server, "commits", 64, 8)
    return {"commits/s": got["commits_per_s"], "CPU us/commit": got["cpu_s"] / 9 / got["commits_per_s"] * 1e6}


def wait_for_group(server):
    command = (WEIR, "offsets", "load", "--group", "load-1", "-b", server.at)
    begin = time.monotonic()
    while subprocess.run(command, capture_output=True, check=False).returncode and time.monotonic() < begin + 60:
        pass
    return time.monotonic() - begin


def groups(server):
    load(server, "groups", 10000)
    figures = {"RSS MiB": server.memory_mib("VmRSS")}
    if server.name == "weir":
        server.kill(1)
        server.start_node(1)
        figures["restart s"] = wait_for_group(server)
        figures["RSS MiB after it"] = server.memory_mib("VmRSS")
    return figures


def lag(server):
    load(server, "groups", 1000)
    took = []
    for _ in range(5):
        begin = time.monotonic()
        run(WEIR, "group", "lag", "load-*", "-b", server.at)
        took.append(time.monotonic() - begin)
    return {"ms": statistics.median(took) * 1000}


PROGRAMS = {"members": members, "commits": commits, "groups": groups, "lag": lag}


def main():
    parser = argument_parser(__doc__)
    parser.add_argument("--only", choices=PROGRAMS)
    args = parser.parse_args()
    load_program("weir_group_load")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for name in [args.only] if args.only else PROGRAMS:
        for server in brokers(args, f"group.initial.rebalance.delay.ms={DELAY_MS if name == 'members' else 0}"):
            with server:
                topic(server)
                figures = "  ".join(f"{key} {value:.1f}" for key, value in PROGRAMS[name](server).items())
            print(f"{name:8} {server.name:6} {figures}", flush=True)


main()
