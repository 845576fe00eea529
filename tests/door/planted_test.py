#!/usr/bin/env python3
"""tests/door/planted_test.py: every planted bug still applies to the tree, and names a run for CI.

tests/sim/planted.py takes too long for every test run, and a patch that no longer applies tests nothing.
"""
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


def applies(patch):
    done = subprocess.run(["patch", "-p1", "--dry-run", "--force", "-i", patch], cwd=ROOT, capture_output=True, text=True,
                          check=False)
    if done.returncode != 0:
        print(f"{patch.relative_to(ROOT)} no longer applies. Update it to the current code.\n{done.stdout}")
    return done.returncode == 0


def has_run(patch):
    found = "\n# run: --seed " in patch.read_text()
    if not found:
        print(f"{patch.relative_to(ROOT)} names no run. Find one with tests/sim/planted.py --record.")
    return found


results = [applies(patch) and has_run(patch) for patch in sorted(ROOT.glob("tests/*/planted/*.patch"))]
print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
sys.exit(0 if results and all(results) else 1)
