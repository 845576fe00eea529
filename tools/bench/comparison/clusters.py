"""One or three brokers of Weir or Apache Kafka on loopback, and the counters of their processes."""
import abc
import base64
import contextlib
import http.client
import json
import math
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from typing import Self

from servers import KAFKA, TICKS, WEIR, cpu_seconds, free_port, memory_mib

# isort: split
from certificates import Authority, broker_settings

PATIENCE_S, ELECTION_S, PAUSE_S = 120, 30, 0.1
# The options of Kafka's own start scripts.
KAFKA_JVM = ("-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
             "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true")
KEEP_COMPILER_THREADS = "-XX:-UseDynamicNumberOfCompilerThreads"  # a thread's CPU time can be read only while it exists
IDLE_CORES, IDLE_SAMPLE_S, IDLE_SAMPLES_MAX = 0.2, 0.25, 20


class Failed(Exception):
    """A measurement has no result."""


class TimedOut(Failed):
    """A wait has reached its limit."""


class NotRun(Exception):
    """A measurement is left out for the reason given."""


def wait_until(condition: Callable[[], bool], what: str, seconds: float = PATIENCE_S, pause_s: float = PAUSE_S) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimedOut(f"waited {seconds:.0f} s until {what}")
        time.sleep(pause_s)


def last_line(text: str) -> str:
    return text.strip().rpartition("\n")[2][:300]


def kafka_folder(verb: str, *words: str) -> str:
    """The folder of jars that this verb of tests/oracle/kafka prints. They are downloaded on first use."""
    done = subprocess.run([KAFKA, verb, *words], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise NotRun(last_line(done.stderr).removeprefix("skipped: "))
    return done.stdout.strip()


def java(home: str, jars: str, *words: str) -> list[str]:
    """`jars` is "broker" or "tools"."""
    return ["java", *KAFKA_JVM, f"-Dlog4j2.configurationFile={home}/{jars}.properties", "-cp", f"{home}/{jars}/*", *words]


def compiler_cpu_s(pid: int) -> float:
    """Of a JVM that was started with KEEP_COMPILER_THREADS."""
    ticks = 0
    for path in pathlib.Path(f"/proc/{pid}/task").glob("*/stat"):
        with contextlib.suppress(OSError):  # the thread has ended
            name, _, fields = path.read_text().rpartition(")")
            ticks += sum(map(int, fields.split()[11:13])) if " CompilerThre" in name else 0
    return ticks / TICKS


class Inherited:
    """A broker that an earlier run has started, with the methods of Popen that a cluster uses."""
    returncode = "unknown"

    def __init__(self, pid: int, properties: pathlib.Path) -> None:
        self.pid, self.properties = pid, properties

    def poll(self) -> str | None:
        with contextlib.suppress(OSError):
            if bytes(self.properties) in pathlib.Path(f"/proc/{self.pid}/cmdline").read_bytes().split(b"\0"):
                return None
        return self.returncode

    def kill(self) -> None:
        if self.poll() is None:  # the id may belong to another process by now
            os.kill(self.pid, signal.SIGKILL)

    def wait(self) -> None:
        wait_until(lambda: self.poll() is not None, f"process {self.pid} has exited")


class Cluster(abc.ABC):
    """Nodes are numbered from 1. `with` starts them, and in the end kills them and deletes their data."""
    name: str
    detached = False  # the nodes get a session of their own, so that they can outlive this program

    def __init__(self, nodes: int, settings: tuple[str, ...] = (), folder: pathlib.Path | None = None) -> None:
        self.nodes = nodes
        self.overrides = dict(setting.split("=", 1) for setting in settings)
        self.folder = folder or pathlib.Path(tempfile.mkdtemp(prefix="weir-bench-"))
        self.addresses = {node: f"127.0.0.1:{free_port()}" for node in range(1, nodes + 1)}
        self.controllers = {node: f"127.0.0.1:{free_port()}" for node in self.addresses}
        self.processes: dict[int, subprocess.Popen[bytes] | Inherited] = {}
        self.topics: list[str] = []
        self.tls_addresses: dict[int, str] = {}
        self.authority = self.folder / "ca.crt"  # the certificate that TLS clients trust

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(self.close)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @abc.abstractmethod
    def command(self, node: int) -> list[str]:
        """The command line that runs a node in the foreground."""

    def settings(self, node: int) -> dict[str, object]:
        return {"process.roles": "broker,controller", "node.id": node, "log.dirs": self.folder / f"{node}/data",
                "controller.quorum.voters": ",".join(f"{i}@{address}" for i, address in self.controllers.items()),
                "listeners": f"PLAINTEXT://{self.addresses[node]},CONTROLLER://{self.controllers[node]}",
                "controller.listener.names": "CONTROLLER", "offsets.topic.replication.factor": self.nodes,
                "group.initial.rebalance.delay.ms": 0}

    def properties(self, node: int) -> pathlib.Path:
        return self.folder / f"{node}/server.properties"

    def with_tls(self) -> Self:
        """Call it before the start. Each node gets a second listener with TLS, and several nodes use TLS between them."""
        self.tls_addresses = {node: f"127.0.0.1:{free_port()}" for node in self.addresses}
        return self

    def tls_settings(self) -> dict[str, object]:
        between = {"inter.broker.listener.name": "SSL", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:SSL"}
        return {**broker_settings(Authority(self.folder).issue("node")), **(between if self.nodes > 1 else {})}

    def prepare(self) -> None:
        tls = self.tls_settings() if self.tls_addresses else {}
        for node in self.addresses:
            settings = self.settings(node) | tls | self.overrides
            if tls:
                settings["listeners"] = f"{settings['listeners']},SSL://{self.tls_addresses[node]}"
            self.properties(node).parent.mkdir(exist_ok=True)
            self.properties(node).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))

    def start_node(self, node: int) -> None:
        with open(self.folder / f"{node}/output", "ab") as output:
            self.processes[node] = subprocess.Popen(self.command(node), stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                                    start_new_session=self.detached)

    def start(self) -> None:
        self.prepare()
        for node in self.addresses:
            self.start_node(node)
        self.wait_until_up()

    def wait_until_up(self) -> None:
        wait_until(lambda: [node["state"] for node in self.status()] == ["up"] * self.nodes, "all brokers are up")

    def kill(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def close(self) -> None:
        for node in list(self.processes):
            self.kill(node)
        shutil.rmtree(self.folder, ignore_errors=True)

    @property
    def at(self) -> str:
        """The addresses of the running nodes."""
        return ",".join(self.addresses[node] for node in self.processes)

    def admin(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of Weir's command line, which works with both brokers."""
        for node, process in self.processes.items():
            if process.poll() is not None:
                output = (self.folder / f"{node}/output").read_text(errors="replace")
                raise Failed(f"node {node} exited with status {process.returncode}: {last_line(output)}")
        return subprocess.run([WEIR, *words, "-b", self.at, "--timeout", str(PATIENCE_S)], capture_output=True, text=True,
                              check=False, timeout=2 * PATIENCE_S)

    def must(self, *words: str) -> None:
        """Tries again for a few seconds, because a controller may have to be elected first."""
        deadline = time.monotonic() + ELECTION_S
        while (done := self.admin(*words)).returncode != 0:
            if time.monotonic() > deadline:
                raise Failed(f"weir {words[0]} {words[1]}: {last_line(done.stderr or done.stdout)}")
            time.sleep(PAUSE_S)

    def status(self) -> list[dict[str, object]]:
        done = self.admin("cluster", "status", "-o", "jsonl")
        return [json.loads(line) for line in done.stdout.splitlines()] if done.returncode == 0 else []

    def is_healthy(self) -> bool:
        return self.admin("cluster", "health").returncode == 0

    def active_controller(self) -> int:
        found: list[int] = []

        def look() -> bool:
            found.extend(int(str(node["node"])) for node in self.status() if node["role"] == "controller")
            return bool(found)

        wait_until(look, "the cluster has an active controller")
        return found[0]

    def create_topic(self, partitions: int, *options: str) -> str:
        """A new topic with a replica on every node."""
        name = f"bench-{time.monotonic_ns()}"
        self.topics.append(name)
        self.must("topic", "create", name, "--if-not-exists", "-p", str(partitions), "-r", str(self.nodes), *options)
        self.must("topic", "describe", name)  # a Kafka broker learns of the topic after its controller has responded
        return name

    def cpu_s(self) -> float:
        return sum(cpu_seconds(process.pid) for process in self.processes.values())

    def compiler_cpu_s(self) -> float:
        """The part of cpu_s() that went to a JIT compiler."""
        return 0.0

    def counters(self) -> dict[str, float]:
        """Sums over all nodes. The disk's are NaN on a kernel without I/O accounting."""
        total = {"cpu_s": self.cpu_s() - self.compiler_cpu_s(), "read_bytes": 0.0, "write_bytes": 0.0}
        for process in self.processes.values():
            path = pathlib.Path(f"/proc/{process.pid}/io")
            io = dict(line.split(": ") for line in path.read_text().splitlines()) if path.exists() else {}
            for key in "read_bytes", "write_bytes":
                total[key] += float(io.get(key, math.nan))
        return total

    def counter(self, name: str, *nodes: int) -> float:
        """One of Weir's counters in a cluster of several nodes, summed over these nodes or all. NaN in any other cluster."""
        return math.nan

    def memory_mib(self, key: str = "VmHWM") -> float:
        """Of the largest node; by default its peak."""
        return max(memory_mib(process.pid, key) for process in self.processes.values())

    def wait_until_idle(self) -> None:
        """Gives background work, such as a JVM's compiler, a few seconds to finish."""
        for _ in range(IDLE_SAMPLES_MAX):
            before = self.cpu_s()
            time.sleep(IDLE_SAMPLE_S)
            if self.cpu_s() - before <= IDLE_CORES * IDLE_SAMPLE_S:
                return


class WeirCluster(Cluster):
    name = "weir"
    needs_command = ""  # stands for a feature that older releases lack

    def __init__(self, nodes: int, binary: str = WEIR, settings: tuple[str, ...] = ()) -> None:
        super().__init__(nodes, settings)
        self.binary = binary
        self.metrics = {node: f"127.0.0.1:{free_port()}" for node in self.addresses}

    def start(self) -> None:
        if self.needs_command and subprocess.run([self.binary, "help", self.needs_command], capture_output=True, check=False).returncode:
            raise NotRun(f"it has no `weir {self.needs_command}`")
        super().start()

    def another(self) -> "WeirCluster":
        """An empty cluster with the same binary and settings."""
        return WeirCluster(self.nodes, self.binary, tuple(f"{key}={value}" for key, value in self.overrides.items()))

    def settings(self, node: int) -> dict[str, object]:
        if self.nodes > 1:
            return super().settings(node) | {"weir.metrics.listener": self.metrics[node]}
        return {"log.dirs": self.folder / f"{node}/data", "listeners": f"PLAINTEXT://{self.addresses[node]}",
                "group.initial.rebalance.delay.ms": 0}

    def command(self, node: int) -> list[str]:
        return [self.binary, "broker", "-c", str(self.properties(node))]

    def counter(self, name: str, *nodes: int) -> float:
        if self.nodes == 1:
            return math.nan
        total = 0.0
        for node in nodes or self.processes:
            connection = http.client.HTTPConnection(self.metrics[node], timeout=PATIENCE_S)
            with contextlib.closing(connection):
                connection.request("GET", "/metrics")
                values = re.findall(rf"^weir_{name}_total\S* (\S+)", connection.getresponse().read().decode(), re.MULTILINE)
            total += sum(map(float, values)) if values else math.nan
        return total


class KafkaCluster(Cluster):
    name = "kafka"

    def __init__(self, nodes: int, settings: tuple[str, ...] = (), folder: pathlib.Path | None = None) -> None:
        self.home = kafka_folder("get")
        super().__init__(nodes, settings, folder)

    def settings(self, node: int) -> dict[str, object]:
        internal = {f"{topic}.{key}": value for topic in ("transaction.state.log", "share.coordinator.state.topic")
                    for key, value in (("replication.factor", self.nodes), ("min.isr", self.nodes // 2 + 1))}
        prompt = {"log.segment.delete.delay.ms": 200, "log.initial.task.delay.ms": 200}  # deleted files would stay for a minute
        protocols = {"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"}
        return super().settings(node) | internal | prompt | protocols

    def prepare(self) -> None:
        super().prepare()
        cluster_id = base64.urlsafe_b64encode(b"\0" + os.urandom(15)).decode().rstrip("=")
        tools = [subprocess.Popen(java(self.home, "tools", "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t",
                                       cluster_id, "-c", str(self.properties(node))),
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) for node in self.addresses]
        for tool, output in [(tool, tool.communicate(timeout=PATIENCE_S)[0]) for tool in tools]:
            if tool.returncode != 0:
                raise Failed(f"cannot format Kafka's storage: {last_line(output)}")

    def command(self, node: int) -> list[str]:
        return java(self.home, "broker", "-Xms1g", "-Xmx1g", KEEP_COMPILER_THREADS, f"-Dkafka.logs.dir={self.folder}/{node}",
                    "kafka.Kafka", str(self.properties(node)))

    def compiler_cpu_s(self) -> float:
        return sum(compiler_cpu_s(process.pid) for process in self.processes.values())

    def delete_topics(self) -> None:
        """Returns when their files are gone."""
        if self.topics:
            self.must("topic", "delete", "--yes", "--if-exists", *self.topics)
        self.topics.clear()
        wait_until(lambda: not any(self.folder.glob("*/data/bench-*")), "Kafka has deleted the topics' files")
