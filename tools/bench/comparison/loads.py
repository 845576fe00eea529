"""Runs a load program and reads the brokers' counters at the edges of its measured windows.

A program prints "begin", "end" and one line of JSON for each window (tests/bench/load_window.h).
"""
import contextlib
import json
import math
import pathlib
import statistics
import subprocess
import tempfile
import threading
from typing import Self

from servers import WEIR

from comparison.clusters import Cluster, Failed, NotRun, last_line

Figures = dict[str, float]
OVERTIME_S = 180  # beyond a load's own length, before it is killed


def program(name: str) -> str:
    path = pathlib.Path(WEIR).with_name(name)
    if not path.exists():
        raise NotRun(f"{name} is not built")
    return str(path)


def per(amount: float, unit: float) -> float:
    """NaN, which is left out of the results, if nothing was counted."""
    return amount / unit if unit else math.nan


def medians(runs: list[Figures]) -> Figures:
    return {key: statistics.median(run[key] for run in runs) for key in runs[0]}


def last_line_and_cpu(cluster: Cluster, command: list[str], seconds: float = 0) -> tuple[str, float]:
    """For a program without windows: the last line that it prints, and the brokers' CPU time while it ran."""
    before = cluster.counters()["cpu_s"]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, timeout=seconds + OVERTIME_S)
    if done.returncode != 0:
        raise Failed(last_line(done.stderr or done.stdout) or f"{command[0]} exited with status {done.returncode}")
    return last_line(done.stdout), cluster.counters()["cpu_s"] - before


def run_load(name: str, cluster: Cluster, *words: object) -> Figures:
    line, cpu_s = last_line_and_cpu(cluster, [program(name), cluster.at, *map(str, words)], OVERTIME_S)
    return dict(json.loads(line)) | {"cpu_s": cpu_s}


class Load:
    def __init__(self, cluster: Cluster, command: list[str], seconds: float) -> None:
        self.cluster = cluster
        self.before: Figures = {}
        self.errors = tempfile.TemporaryFile("w+", errors="replace")  # noqa: SIM115 (closed by __exit__)
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors, text=True)
        self.kill_after(seconds)

    def kill_after(self, seconds: float) -> None:
        self.watchdog = threading.Timer(seconds + OVERTIME_S, self.process.kill)
        self.watchdog.daemon = True
        self.watchdog.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.watchdog.cancel()
        self.process.kill()
        self.process.communicate()
        self.errors.close()

    def read_line(self, start: str) -> str:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            if line.startswith(start):
                return str(line)
        status = self.process.wait()
        self.errors.seek(0)
        raise Failed(last_line(self.errors.read()) or f"the load generator exited with status {status}")

    def begin(self) -> None:
        self.read_line("begin")
        self.before = self.cluster.counters()

    def end(self) -> Figures:
        """The program's figures, and by how much the brokers' counters grew."""
        self.read_line("end")
        grown = {key: value - self.before[key] for key, value in self.cluster.counters().items()}
        return grown | dict(json.loads(self.read_line("{")))

    def stop(self) -> Figures:
        """Ends the window now."""
        self.process.terminate()
        return self.end()

    def window(self) -> Figures:
        self.begin()
        return self.end()


class Resident:
    """A load program that stays running, and measures a window for each line of its standard input. A failure restarts it."""

    def __init__(self, command: list[str]) -> None:
        self.command = command
        self.load: Load | None = None

    def run(self, cluster: Cluster, words: list[str], seconds: float) -> Figures:
        if self.load:
            self.load.cluster = cluster
            self.load.kill_after(seconds)
        else:
            self.load = Load(cluster, self.command, seconds)
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(self.close)
            print(*words, sep="\t", file=self.load.process.stdin, flush=True)
            figures = self.load.window()
            on_failure.pop_all()
        self.load.watchdog.cancel()
        return figures

    def close(self) -> None:
        if self.load:
            self.load.__exit__()
        self.load = None


def start_generator(cluster: Cluster, mode: str, topic: str, **options: float) -> Load:
    command = [program("weir_record_load"), cluster.at, mode, topic, *(f"{name}={value}" for name, value in options.items())]
    return Load(cluster, command, options.get("warm", 0) + options.get("seconds", 0))


def generate(cluster: Cluster, mode: str, topic: str, **options: float) -> Figures:
    with start_generator(cluster, mode, topic, **options) as load:
        return load.window()
