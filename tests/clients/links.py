"""What the tests of cluster links share: small brokers, the commands of the manual, and comparisons of two clusters."""
import json
import os
import pathlib
import re
import subprocess

from cli import retry, rows, weir
from node import CLI, WAIT_S, Node

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
SMALL = ("weir.cores=1", "weir.link.sync.interval.ms=100", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
         "share.coordinator.state.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
# The page's commands run as they are, but a promotion waits only briefly for a quiet source.
PRELUDE = 'weir() { if [ "$1 $2" = "link promote" ]; then "$WEIR" "$@" --quiet-time 100ms; else "$WEIR" "$@"; fi; }\n'


def small_node(*settings):
    return Node(*SMALL, *settings)


def blocks(page, title):
    section = (DOCS / page).read_text(encoding="utf-8").split(f"\n## {title}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


class Page:
    """Runs the shell blocks of a page in `folder`. `hosts` maps the page's host names to addresses."""

    def __init__(self, name, folder, hosts, bootstrap=None):
        self.name, self.folder, self.hosts, self.followed = name, folder, hosts, 0
        self.environment = {**os.environ, "WEIR": CLI, **({"WEIR_BOOTSTRAP": bootstrap} if bootstrap else {})}

    def follow(self, title):
        script = "".join(blocks(self.name, title))
        self.followed += len(blocks(self.name, title))
        script = re.sub(r"(\w+):9092", lambda found: self.hosts[found[1]], script)
        done = subprocess.run(["timeout", str(WAIT_S), "bash", "-eo", "pipefail", "-c", PRELUDE + script], cwd=self.folder, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False, env=self.environment)
        assert done.returncode == 0, f"{title}: status {done.returncode}\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
        return done.stdout

    def is_finished(self):
        return self.followed == (DOCS / self.name).read_text(encoding="utf-8").count("```sh\n")


def produce(at, topic, *values, partition=0, options=()):
    weir(at, "produce", topic, *values, "-p", str(partition), *options)


def records(at, topic, *options):
    """What a read_committed consumer gets, by partition and offset."""
    lines = retry(at, "consume", topic, "-e", "--isolation", "read_committed", "-o", "jsonl", *options).splitlines()
    return sorted(map(json.loads, lines), key=lambda record: (record["partition"], record["offset"]))


def values(at, topic, *options):
    return [record["value"] for record in records(at, topic, *options)]


def status(at, link, *options):
    return rows(at, "link", "status", link, *options)


def mirror(at, link, topic):
    """The topic's part of the link's status, or {} if it has none yet."""
    return next((found for found in status(at, link)["topics"] if found["topic"] == topic), {})


def catch_up(at, link, *arguments):
    return status(at, link, *arguments, "--wait", f"{WAIT_S - 10}s")


def by_topic(table, column):
    return {row["topic"]: row[column] for row in table}
