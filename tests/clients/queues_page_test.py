#!/usr/bin/env python3
"""Runs the shell blocks of docs/queues.md and its related pages. A text block after one is its whole standard output."""
import os
import pathlib
import re
import subprocess
import tempfile

from node import WAIT_S, WEIR, Node, Tests, missing

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
TEXT = "".join((DOCS / f"{page}.md").read_text(encoding="utf-8") for page in ("queues", "queue-examples", "dead-letters"))
SECTIONS = dict(part.split("\n", 1) for part in re.split(r"^##+ ", TEXT, flags=re.MULTILINE)[1:])
BLOCK = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)


def example(title, node):
    with tempfile.TemporaryDirectory() as folder:
        os.symlink(WEIR, f"{folder}/weir")
        env = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "WEIR_BOOTSTRAP": node.at}
        blocks = BLOCK.findall(SECTIONS[title])
        assert any(output for _, output in blocks), "the example shows no output"
        for script, output in blocks:
            done = subprocess.run(["timeout", str(WAIT_S), "bash", "-eo", "pipefail", "-c", script], cwd=folder, env=env,
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
            assert done.returncode == 0 and output in ("", done.stdout), f"{script}\n{done.returncode}\n{done.stdout}\n{done.stderr}"


tests = Tests()
with Node() as broker:
    for heading, text in SECTIONS.items():
        if "sqlite3" in text and missing("sqlite3"):
            tests.skip(heading, "sqlite3 is not installed")
        elif BLOCK.search(text):
            tests.test(example, heading, broker)
tests.end()
