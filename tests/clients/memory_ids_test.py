#!/usr/bin/env python3
"""Producers, de-duplication ids and share groups stay within a cgroup's limit, and no duplicate gets in."""
from id_floods import deduplication_ids, share_groups, short_lived_producers
from memory_flood import flood_tests
from node import Tests

tests = Tests()
for flood in (short_lived_producers, deduplication_ids, share_groups):
    flood_tests(tests, flood)
tests.end()
