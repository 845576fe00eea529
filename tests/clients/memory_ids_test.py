#!/usr/bin/env python3
"""Producers, aborted transactions, de-duplication ids and share groups stay within the memory limit, and no duplicate gets in.

The full floods run in a cgroup, with WEIR_FLOOD or WEIR_DEPTH=thorough. Otherwise a node with very little memory gets small ones.
"""
import os

from id_floods import (
    aborted_transactions,
    deduplication_ids,
    share_groups,
    short_lived_producers,
    trimmed_producers,
)
from memory_flood import MIB, flood_tests
from metrics import numbers
from node import RELEASE, Node, Tests, free_port
from releases import LAST, LAST_LEVEL

SMALL_BYTES = 48 * MIB


def spilled_state_survives_a_crash(kind, flood, next_program):
    port = free_port()
    with Node(f"weir.memory.limit.bytes={SMALL_BYTES}", "weir.cores=2", f"weir.metrics.listener=127.0.0.1:{port}",
              f"weir.feature.level.max={LAST_LEVEL}", program=RELEASE) as node:
        node.metrics_port, node.limit_bytes = port, SMALL_BYTES
        check = flood(node)
        assert numbers(node)["weir_memory_evictions_total", f'kind="{kind}"'] > 0
        node.kill9()
        node.start()
        check()
        if next_program:  # a rollback, after a shutdown that writes the checkpoints
            node.stop()
            node.program = next_program
            node.set(f"weir.memory.limit.bytes={512 * MIB}")
            node.start()
            check()


tests = Tests()
if "WEIR_FLOOD" in os.environ or os.environ.get("WEIR_DEPTH") == "thorough":
    for full in (short_lived_producers, aborted_transactions, deduplication_ids, share_groups):
        flood_tests(tests, full)
if "WEIR_FLOOD" not in os.environ:
    tests.test(spilled_state_survives_a_crash, "producers", short_lived_producers, LAST)
    tests.test(spilled_state_survives_a_crash, "deduplication", deduplication_ids, None)
if os.environ.get("WEIR_DEPTH") in ("ci", "thorough"):
    tests.test(spilled_state_survives_a_crash, "producers", aborted_transactions, LAST)
    tests.test(spilled_state_survives_a_crash, "producers", trimmed_producers, LAST)
tests.end()
