"""Reads and runs the commands of docs/runbooks.md, so that the tests do what the page says."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

from node import WAIT_S, WEIR, free_port

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "runbooks.md"
NODES = ("node1", "node2", "node3", "node4", "drill1", "drill2", "drill3")
MACHINE = r"(?:node|drill)\d"
RECORDS = [f"record-{i}" for i in range(6)]
PRELUDE = """
weir() { "$WEIR" "$@"; }
runuser() { shift 3; "$@"; }
chown() { :; }
sleep() { command sleep 0.1; }
systemctl() {
    if [ "$1" != start ] && [ -f pid ]; then
        kill "$(cat pid)"
        flock lock true
        rm pid
    fi
    if [ "$1" = start ] || [ "$1" = restart ]; then
        : >out
        (flock 9; exec "$WEIR" broker -c weir.properties --cores 1 --set offsets.topic.num.partitions=3) 9>lock >out 2>>log &
        echo $! >pid
        until grep -q '^ready' out; do kill -0 $!; command sleep 0.02; done
    fi
}
"""


def titles() -> list[str]:
    return re.findall(r"^## (.*)$", PAGE.read_text(encoding="utf-8"), re.MULTILINE)


def steps(title: str, page: pathlib.Path = PAGE) -> list[tuple[list[str], str]]:
    """The shell blocks under a heading, each with the nodes that its first line names: "# On node1 and node2"."""
    section = page.read_text(encoding="utf-8").split(f"\n## {title}\n")[1].split("\n## ")[0]
    blocks = re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    assert blocks and all(block.startswith("# On ") for block in blocks), f"{title}: each block must say where it runs"
    return [(re.findall(MACHINE, block.partition("\n")[0]), block) for block in blocks]


class Machines:
    def __init__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="weir-test-"))
        self.environment = {**os.environ, "WEIR": WEIR}
        self.ports = {node: free_port() for node in NODES}
        for node in NODES:
            (self.folder / node / "data").mkdir(parents=True)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for node in NODES:
            self.kill(node)
            if kind is not None and (self.folder / node / "log").exists():
                print(f"--- {node}\n{(self.folder / node / 'log').read_text()[-2000:]}")
        shutil.rmtree(self.folder)

    def kill(self, node):
        home = self.folder / node
        if (home / "pid").exists():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int((home / "pid").read_text()), signal.SIGKILL)
            subprocess.run(["flock", home / "lock", "true"], check=True, timeout=WAIT_S)
            (home / "pid").unlink()

    def on(self, node, script):
        home = self.folder / node
        [bootstrap] = re.findall(r"export WEIR_BOOTSTRAP=node.*", PAGE.read_text(encoding="utf-8"))
        script = re.sub(f"({MACHINE}):9092", lambda found: f"127.0.0.1:{self.ports[found[1]]}", f"{bootstrap}\n{script}")
        script = script.replace("/var/lib/weir", f"{home}/data").replace("/etc/weir", str(home)).replace("/backup/", f"{self.folder}/")
        done = subprocess.run(["timeout", "--foreground", str(WAIT_S), "bash", "-ec", PRELUDE + script], cwd=home, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False, env=self.environment)
        assert done.returncode == 0, f"{node}: status {done.returncode} of\n{script}\n{done.stdout[-1500:]}{done.stderr[-1500:]}"
        return done.stdout

    def follow(self, title):
        for nodes, script in steps(title):
            assert nodes, script
            for node in nodes:
                self.on(node, script)

    def configure(self, nodes, more=""):
        [settings] = re.findall(r"```properties\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)
        for node in nodes:
            own = settings.replace("node.id=1", f"node.id={node[-1]}").replace("://node1", f"://{node}").replace("@node", f"@{node[:-1]}")
            self.on(node, f"cat >/etc/weir/weir.properties <<END\n{own}{more}END")

    def start_cluster(self, more=""):
        self.configure(NODES[:3], more)
        for node in NODES[:3]:
            self.on(node, "systemctl start weir")
        self.on("node1", "for at in ${WEIR_BOOTSTRAP//,/ }; do until weir health --ready -b $at; do sleep 1; done; done")
        self.on("node1", f"weir topic create orders -p {len(RECORDS)}")
        self.on("node1", "\n".join(f"weir produce orders {record} -p {i}" for i, record in enumerate(RECORDS)))
        self.on("node1", "weir group seek billing --topic orders --to end --yes; until weir cluster health; do sleep 1; done")

    def table(self, command):
        return json.loads(self.on("node1", f"weir {command} -o json"))

    def check(self, brokers, voters):
        """The cluster has these members, every one of them holds replicas, and no record or committed offset is lost."""
        assert [row["node"] for row in self.table("cluster status") if row["replicas"] > 0] == brokers
        assert sorted(row["node"] for row in self.table("raft status") if row["role"] != "observer") == voters
        assert sorted(self.on("node1", "weir consume orders -e").split()) == RECORDS
        assert self.on("node1", "weir consume orders -e --group billing") == ""
