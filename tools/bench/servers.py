"""What the benchmarks share: Weir and Apache Kafka as servers to measure, and what their processes took."""
import json
import os
import pathlib
import shutil
import sys
import tempfile
from typing import Self

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "clients"))
sys.dont_write_bytecode = True
from node import WEIR, Node, free_port, run

TICKS = os.sysconf("SC_CLK_TCK")
KAFKA = str(ROOT / "tests" / "oracle" / "kafka")


class Weir(Node):
    """The broker with Kafka's initial delay, unless told otherwise."""
    name = "weir"

    def pid(self) -> int:
        return self.process.pid


class Kafka:
    """Apache Kafka with its defaults and the settings given."""
    name = "kafka"

    def __init__(self, *settings: str) -> None:
        self.data, self.settings, self.at = tempfile.mkdtemp(prefix="weir-bench-"), settings, ""

    def __enter__(self) -> Self:
        for tries in range(3):
            port = free_port()
            try:
                run(KAFKA, "start", self.data, "-p", str(port), *self.settings, timeout=300)
            except AssertionError:  # its second port, the next one, was taken
                if tries == 2:
                    raise
                continue
            self.at = f"127.0.0.1:{port}"
            break
        return self

    def __exit__(self, *_: object) -> None:
        run(KAFKA, "stop", self.data)
        shutil.rmtree(self.data, ignore_errors=True)

    def pid(self) -> int:
        return int(next(pathlib.Path(self.data).rglob("*pid*")).read_text(encoding="ascii"))


Server = Weir | Kafka


def cpu_seconds(pid: int) -> float:
    with open(f"/proc/{pid}/stat", encoding="ascii") as stat:
        fields = stat.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


def memory_mib(pid: int, key: str = "VmRSS") -> float:
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) / 1024 for line in status if line.startswith(key))


def load_program(name: str) -> str:
    """The program that makes a load, beside the binary that is measured."""
    path = pathlib.Path(WEIR).with_name(name)
    if not path.exists():
        sys.exit(f"skipped: {path} is not built (a build with tests makes it)")
    return str(path)


def load(program: str, server: Server, *words: object) -> dict[str, float]:
    """The load's figures, with the processor seconds of the broker meanwhile."""
    before = cpu_seconds(server.pid())
    figures = json.loads(run(load_program(program), server.at, *map(str, words), timeout=600).splitlines()[-1])
    figures["cpu_s"] = cpu_seconds(server.pid()) - before
    return figures
