#!/usr/bin/env python3
"""tests/door/planted_test.py: every planted bug still applies to the tree.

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


results = [applies(patch) for patch in sorted(ROOT.glob("tests/*/planted/*.patch"))]
print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
sys.exit(0 if results and all(results) else 1)
