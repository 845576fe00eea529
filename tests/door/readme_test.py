#!/usr/bin/env python3
"""tests/door/readme_test.py: README.md and the pages in docs/ are true.

The README's example runs as it is written and prints what the README shows, and every other command there belongs to a test.
The generated tables are current. The commands, options, source files and link targets that the pages name exist.
"""
import glob
import os
import re
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tests", "clients"))
from node import WAIT_S, WEIR, Node, Tests  # noqa: E402

TABLES = {"apis": "compatibility", "commands": "command-line", "settings": "configuration"}
# The README's shell blocks, by the start of their first line. tests/suites/container runs the first two.
DOCKER_BLOCKS = ("# Docker: one node", "# Docker Compose: three nodes")
SOURCE_BLOCK, EXAMPLE_BLOCK = "# From source", "# Try it"


def text_of(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


PAGES = {os.path.relpath(path, ROOT): text_of(path)
         for path in [*glob.glob(os.path.join(ROOT, "*.md")), *glob.glob(os.path.join(ROOT, "docs", "*.md"))]}


def output_of(*command):
    return subprocess.run(command, cwd=ROOT, capture_output=True, check=True, text=True, env={**os.environ, "WEIR": WEIR}).stdout


def readme_blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGES["README.md"], re.M | re.S)


def readme_commands(heading):
    (block,) = [block for block in readme_blocks("sh") if block.startswith(heading)]
    return [line.partition(" #")[0].strip() for line in block.splitlines()[1:]]


def without_timing(output):
    return re.sub(r"[\d.]+( m?s|/s)\b", "TIMING", output).split()


def the_readme_example_prints_what_it_shows():
    """`tools/dev run` is tested by run_test.py. Here a node on a free port takes its place, so that port 9092 is not needed."""
    start, *setup = readme_commands(SOURCE_BLOCK)
    assert start == "tools/dev run", f"no test runs {start}"
    script = "\n".join(setup + readme_commands(EXAMPLE_BLOCK))
    with Node("group.initial.rebalance.delay.ms=0") as node, tempfile.TemporaryDirectory() as clone:
        os.makedirs(f"{clone}/build/release")
        os.symlink(WEIR, f"{clone}/build/release/weir")
        done = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], cwd=clone, capture_output=True, text=True, check=False,
                              timeout=WAIT_S, env={**os.environ, "PWD": clone, "WEIR_BOOTSTRAP": node.at})
    assert done.returncode == 0, done.stderr
    (shown,) = readme_blocks("text")
    assert without_timing(done.stdout) == without_timing(shown), done.stdout


def every_readme_block_belongs_to_a_test():
    known = (*DOCKER_BLOCKS, SOURCE_BLOCK, EXAMPLE_BLOCK)
    untested = [block for block in readme_blocks("sh") if not block.startswith(known)]
    assert not untested, untested


def the_generated_tables_are_current():
    for name, page in TABLES.items():
        found = re.search(rf"^<!-- {name} -->\n(.*?)^<!-- end of {name} -->$", PAGES[f"docs/{page}.md"], re.M | re.S)
        assert found and found.group(1).strip() == output_of("tools/dev", "tables", name).strip(), \
            f"the table in docs/{page}.md is outdated: run tools/dev tables"
    undescribed = re.findall(r"^\| \d+ \| (\w+) \|.*\| +\|$", PAGES["docs/compatibility.md"], re.M)
    assert not undescribed, f"these APIs need an 'about' in protocol/schema: {undescribed}"


def the_map_names_every_folder():
    named = set(re.findall(r"^    (\w+)/ ", PAGES["docs/structure.md"], re.M))
    there = {path.split("/")[0] for path in output_of("git", "ls-files").split("\n") if "/" in path and not path.startswith(".")}
    assert named == there, f"docs/structure.md and the tree differ in {sorted(named ^ there)}"


def every_dev_command_exists():
    verbs = set(re.findall(r"^  (\w+)", output_of("tools/dev", "--help"), re.M))
    unknown = {f"{page}: {verb}" for page, text in PAGES.items()
               for verb in re.findall(r"tools/dev ([a-z]+)", text) if verb not in verbs}
    assert not unknown, sorted(unknown)


def every_weir_command_and_option_exists():
    commands = re.findall(r"^\| `([a-z -]+)` \|", output_of("tools/dev", "tables", "commands"), re.M)
    helps = {command: output_of(WEIR, "help", *command.split()) for command in commands}
    helps |= {f"topic {verb}": helps[verb] for verb in ("produce", "consume")}
    nouns = {command.split()[0] for command in commands}
    wrong = []
    for page, text in PAGES.items():
        for call in re.findall(r"(?:`|^ *|\| |\$ |until |&& )weir ([a-z][^`|;&#\n]*)", text, re.M):
            call = call.partition(" -- ")[0]  # the rest is another program's command line
            words = call.split()
            known = helps.get(" ".join(words[:2])) or helps.get(words[0])
            if known is None:
                if len(words) > 1 or words[0] not in nouns:
                    wrong.append(f"{page}: weir {call}")
            else:
                wrong += [f"{page}: {option} in weir {call}" for option in re.findall(r" (--[a-z-]+|-[a-zA-Z])\b", call)
                          if not re.search(rf" {option}\b", known)]
    assert not wrong, wrong


def every_source_file_on_the_architecture_page_exists():
    files = output_of("git", "ls-files").split("\n")
    missing = [name for name in re.findall(r"`([\w/]+\.[ch])`", PAGES["docs/architecture.md"])
               if not any(f"/{path}".endswith(f"/{name}") for path in files)]
    assert not missing, missing


def anchors_of(path):
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in re.findall(r"^#+ (.*)$", text_of(path), re.M)}


def every_link_has_a_target():
    dead = []
    for page, text in PAGES.items():
        for path, anchor in re.findall(r"\]\((?!https?:)([^)#]*)#?([^)]*)\)", text):
            target = os.path.join(os.path.dirname(page), path) if path else page
            if not os.path.exists(os.path.join(ROOT, target)) or (anchor and anchor not in anchors_of(target)):
                dead.append(f"{page}: {path}#{anchor}")
    assert not dead, dead


def the_index_lists_every_page():
    missing = [page for page in PAGES if page != "docs/README.md" and f"({os.path.relpath(page, 'docs')}" not in PAGES["docs/README.md"]]
    assert "(docs/README.md)" in PAGES["README.md"], "README.md does not link to the index"
    assert not missing, missing


tests = Tests()
for check in (the_readme_example_prints_what_it_shows, every_readme_block_belongs_to_a_test, the_generated_tables_are_current,
              the_map_names_every_folder, every_dev_command_exists, every_weir_command_and_option_exists,
              every_source_file_on_the_architecture_page_exists, every_link_has_a_target, the_index_lists_every_page):
    tests.test(check)
tests.end()
