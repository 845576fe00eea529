"""A Kafka whose JIT compiler has finished. It can stay running in a directory, so that later runs need no warm-up."""
import json
import pathlib
import time
from collections.abc import Callable

from comparison.clusters import Failed, Inherited, KafkaCluster
from comparison.loads import Figures, generate, per
from comparison.workloads import KB_16, MB_1

STATE = "kafka.json"
ROUND_S = 3
STABLE_ROUNDS = 2
PROGRESS = 0.9  # a round that needs less than this share of the best earlier CPU time shows that Kafka still gets faster
COMPILER_SHARE_MAX = 0.1  # of a warm JVM's CPU time under full load
COMPILER_CORES_MAX = 0.15  # of a warm JVM during a row


class WarmKafka(KafkaCluster):
    def __init__(self, nodes: int, folder: pathlib.Path | None = None) -> None:
        """With a folder, start() takes over the Kafka that runs there, and release() leaves it running."""
        super().__init__(nodes, folder=folder)
        self.detached, self.warm = folder is not None, False
        self.rehearsed: list[str] = []  # the rows with TLS that have had their own warm-up

    def save(self) -> None:
        if self.detached:
            (self.folder / STATE).write_text(json.dumps({"pid": self.processes[1].pid, "address": self.addresses[1], "warm": self.warm,
                                                         "tls": self.tls_addresses[1], "rehearsed": self.rehearsed}))

    def take_over(self) -> bool:
        """False if the folder has no state of an earlier run."""
        if not (self.folder / STATE).exists():
            return False
        state = json.loads((self.folder / STATE).read_text())
        self.processes[1], self.addresses[1], self.warm = Inherited(state["pid"], self.properties(1)), state["address"], state["warm"]
        self.tls_addresses[1], self.rehearsed = state["tls"], state["rehearsed"]
        return True

    def start_node(self, node: int) -> None:
        super().start_node(node)
        self.save()

    def start(self) -> None:
        if self.take_over() and self.processes[1].poll() is None:
            self.wait_until_up()
            self.topics = [name for name in self.admin("topic", "list", "-o", "name").stdout.split() if name.startswith("bench-")]
            self.delete_topics()
            return
        if self.processes:  # it has exited since
            self.close()
            self.warm, self.rehearsed = False, []
        self.folder.mkdir(parents=True, exist_ok=True)
        super().start()

    def release(self) -> None:
        if not self.detached:
            self.close()

    def warm_round(self) -> tuple[float, float]:
        """Runs the paths of most rows. Returns the CPU time per small request in microseconds, and the compiler's share of all CPU time."""
        used, compiled = self.cpu_s(), self.compiler_cpu_s()
        topic = self.create_topic(12)
        for batch in KB_16, MB_1:
            generate(self, "produce", topic, connections=12, depth=5, batch=batch, seconds=ROUND_S / 6, gb=0.2)
        generate(self, "scan", topic, connections=4)
        generate(self, "produce", self.create_topic(1), readers=1, seconds=ROUND_S / 3)
        got = generate(self, "produce", self.create_topic(12), connections=64, record=100, seconds=ROUND_S)
        share = per(self.compiler_cpu_s() - compiled, self.cpu_s() - used)
        self.delete_topics()
        return per(got["cpu_s"] * 1e6, got["produced_batches"]), share

    def warm_up(self, limit_s: float, say: Callable[[str], None]) -> None:
        """Sets `warm` if the CPU time per request becomes stable within the limit."""
        deadline, best_us, stable = time.monotonic() + limit_s, float("inf"), 0
        while not self.warm and time.monotonic() < deadline:
            each_us, share = self.warm_round()
            say(f"warming up Kafka: {each_us:.1f} CPU µs per request, {share:.0%} of its CPU time for the compiler")
            stable = stable + 1 if each_us >= PROGRESS * best_us and share <= COMPILER_SHARE_MAX else 0
            best_us, self.warm = min(best_us, each_us), stable == STABLE_ROUNDS
        self.save()

    def reset_peak_memory(self) -> None:
        for process in self.processes.values():
            pathlib.Path(f"/proc/{process.pid}/clear_refs").write_text("5")


def is_warm(run: Figures, earlier: list[Figures]) -> bool:
    """Whether a run of a row counts. A busy compiler may be working on rare paths, such as creating a topic; then CPU time is stable."""
    return run["compiler_cores"] <= COMPILER_CORES_MAX or (bool(earlier) and all(
        value >= PROGRESS * min(other.get(key, value) for other in earlier) for key, value in run.items() if "cpu" in key))


def check_folder(folder: pathlib.Path) -> None:
    """The folder is deleted when its Kafka stops, so it must hold nothing else."""
    if folder.exists() and not (folder / STATE).exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise Failed(f"{folder} has other contents than a Kafka of this benchmark; name a new or empty directory")


def stop(folder: pathlib.Path) -> None:
    kafka = WarmKafka(1, folder)
    if not kafka.take_over():
        raise Failed(f"{folder} has no Kafka of this benchmark")
    kafka.close()
