#!/usr/bin/env python3
"""tools/run_tests.py: runs the test programs of a build in parallel; `tools/dev test` calls it.

    tools/run_tests.py BUILD [FILTER]             run the tests whose name contains FILTER
    tools/run_tests.py --targets BUILD [FILTER]   print the build targets that they need
    tools/run_tests.py --unit-files BUILD FILTER  print the unit test files that they need, separated by |

There are two kinds of step. A foreground step (scripts that drive real brokers, unit tests) has timeouts and suffers when it gets
no CPU; another one starts whenever the running ones leave enough CPU unused. A background step (simulators, fuzz inputs) runs at
the lowest priority and takes the rest.

Every step ends with "N passed, N failed[, N skipped]"; one that does not counts as one failure. The last line is the sum.
Each step's output is kept in BUILD/log.
"""
import argparse
import os
import re
import signal
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

CLOSING_LINE = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
STEP_SECONDS_MAX = 1500
FOREGROUND_PER_CORE_MAX = 3
BUSY_SHARE_MAX = 0.7  # of all cores, used at normal priority; above it no further foreground step starts
ADMISSION_SECONDS, POLL_SECONDS, PROGRESS_SECONDS = 1.0, 0.05, 30
PATIENT = ("env", "CK_TIMEOUT_MULTIPLIER=4")  # a unit test shares its core with several scripts
SCRIPT_TARGETS = ("weir", "weir_unit_failing", "weir_rdkafka", "weir_record_load", "weir_rdkafka_load")
FAILURE_LINES_SHOWN = 100
# Sanitizers make the simulator three times slower, so most of its seeds run without them. Scenarios of whole clusters get a tenth.
SANITIZED_SIM_SEEDS, SIM_SEEDS, RAFT_SIM_SEEDS = 20, 80, 200

# These start first, so that the run does not end with one long script on an idle machine.
LONGEST = ("unit", "console_test", "java_group_test", "cluster_cli_test", "trouble_test", "refused_write_test", "membership_test",
           "runbooks_test", "soak_test", "cluster_transaction_test", "group_cli_test")


@dataclass
class Step:
    name: str
    command: list[str]
    targets: list[str]
    foreground: bool = False
    process: subprocess.Popen[bytes] | None = None
    started: float = 0.0


@dataclass
class Totals:
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    failed_steps: list[str] = field(default_factory=list)
    skip_reasons: list[str] = field(default_factory=list)


def test_files(folder: str, text: str) -> list[str]:
    """The C test files of a folder whose path, or one of whose tests, contains the text."""
    return [path.name for path in sorted(Path("tests", folder).glob("*_test.c"))
            if text in str(path) or any(text in name for name in re.findall(r"^TEST\(\w+", path.read_text(), re.MULTILINE))]


def background_steps(build: Path, text: str) -> list[Step]:
    def program(name: str, target: str, *arguments: str) -> Step:
        return Step(name, [str(build / "debug" / target), *arguments], [target])

    # raft-sim uses one core and the other simulators all, so it goes first and the run ends with no core idle.
    steps = [program("raft-sim", "weir_raft_sim", "--seeds", "1", str(RAFT_SIM_SEEDS)),
             program("sim-sanitized", "weir_sim", "--seeds", "1", str(SANITIZED_SIM_SEEDS)),
             Step("sim", [str(build / "fast" / "weir_sim"), "--seeds", str(1 + SANITIZED_SIM_SEEDS), str(SIM_SEEDS)], ["weir_sim"]),
             program("raft-scenarios", "weir_raft_scenarios", *sorted(map(str, Path("tests/raft/scenarios").glob("*.txt")))),
             program("vectors", "weir_vectors")]
    for source in sorted(Path("tests/fuzz").glob("*_fuzz.c")):
        name = source.name.removesuffix("_fuzz.c")
        corpus = Path("tests/fuzz/corpus", name)
        steps.append(program(f"fuzz_{name}", f"fuzz_{name}", *([str(corpus)] if corpus.is_dir() else [])))
    return [step for step in steps if text in step.name]


def foreground_steps(build: Path, text: str) -> list[Step]:
    steps = [Step(name, [*PATIENT, str(build / "debug" / f"weir_{name}"), text], [f"weir_{name}"], foreground=True)
             for name in ("unit", "data", "groups") if test_files(name, text)]
    for path in sorted([*Path("tests/door").iterdir(), *Path("tests/clients").iterdir()]):
        if path.is_file() and os.access(path, os.X_OK) and text in str(path):
            command = [sys.executable, "-u", str(path)] if path.suffix == ".py" else [str(path)]
            steps.append(Step(path.stem, command, list(SCRIPT_TARGETS), foreground=True))
    return sorted(steps, key=lambda step: LONGEST.index(step.name) if step.name in LONGEST else len(LONGEST))


class CpuMeter:
    """Measures how much of the machine's CPU time goes to processes of normal priority."""

    def __init__(self) -> None:
        self.busy, self.total = self.ticks()

    @staticmethod
    def ticks() -> tuple[int, int]:
        with open("/proc/stat", encoding="ascii") as file:
            user, nice, system, idle, iowait, irq, softirq = map(int, file.readline().split()[1:8])
        busy = user + system + irq + softirq
        return busy, busy + nice + idle + iowait

    def share_since_last_call(self) -> float:
        busy, total = self.ticks()
        share = (busy - self.busy) / max(total - self.total, 1)
        self.busy, self.total = busy, total
        return share


class Run:
    def __init__(self, build: Path, steps: list[Step], jobs: int) -> None:
        self.logs = build / "log"
        self.environment = {**os.environ, "WEIR_BUILD": str(build), "WEIR": str(build / "debug" / "weir")}
        self.waiting, self.count, self.jobs = steps, len(steps), jobs
        self.running: list[Step] = []
        self.totals = Totals()
        self.meter = CpuMeter()
        self.began = self.admitted = self.printed = time.monotonic()

    def start_next(self, foreground: bool) -> None:
        step = next((s for s in self.waiting if s.foreground == foreground), None)
        if step is None:
            return
        self.waiting.remove(step)
        priority = [] if foreground else ["nice", "-n", "19"]
        with open(self.logs / f"{step.name}.log", "wb") as log:
            step.process = subprocess.Popen([*priority, *step.command], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env=self.environment, process_group=0)
        step.started = time.monotonic()
        self.running.append(step)

    def admit(self) -> None:
        in_front = sum(step.foreground for step in self.running)
        if len(self.running) - in_front < self.jobs:
            self.start_next(foreground=False)
        if in_front < self.jobs:
            self.start_next(foreground=True)
        elif time.monotonic() - self.admitted >= ADMISSION_SECONDS:
            self.admitted = time.monotonic()
            if self.meter.share_since_last_call() < BUSY_SHARE_MAX and in_front < self.jobs * FOREGROUND_PER_CORE_MAX:
                self.start_next(foreground=True)

    def report(self, step: Step, status: int, cpu_seconds: float) -> None:
        output = (self.logs / f"{step.name}.log").read_text(errors="replace")
        closing = [*CLOSING_LINE.finditer(output)]
        passed, failed, skipped = (int(n or 0) for n in closing[-1].groups()) if closing else (0, 1, 0)
        summary = closing[-1].group(0) if closing else f"no closing line, exit status {status}"
        if status != 0 and failed == 0 and passed > 0:
            failed, summary = 1, f"{summary}, but exit status {status}"
        self.totals.passed += passed
        self.totals.failed += failed
        self.totals.skipped += skipped
        self.totals.skip_reasons += [f"{step.name}: {why}" for why in re.findall(r"^skipped:? +(.*)", output, re.MULTILINE)]
        if failed:
            self.totals.failed_steps.append(step.name)
            print("\n".join(output.splitlines()[-FAILURE_LINES_SHOWN:]))
        done = self.count - len(self.waiting) - len(self.running)
        self.say(f"[{done:3}/{self.count}] {'FAILED' if failed else 'ok':6} {step.name:26} {summary} "
                 f"({time.monotonic() - step.started:.0f} s, {cpu_seconds:.0f} s of CPU)")

    def say(self, line: str) -> None:
        print(line, flush=True)
        self.printed = time.monotonic()

    def collect(self) -> None:
        for step in list(self.running):
            assert step.process is not None
            pid, status, usage = os.wait4(step.process.pid, os.WNOHANG)
            if pid != 0:
                step.process.returncode = os.waitstatus_to_exitcode(status)
                self.running.remove(step)
                self.report(step, step.process.returncode, usage.ru_utime + usage.ru_stime)
            elif time.monotonic() - step.started > STEP_SECONDS_MAX:
                os.killpg(step.process.pid, signal.SIGKILL)

    def complete(self) -> Totals:
        self.logs.mkdir(parents=True, exist_ok=True)
        try:
            while self.waiting or self.running:
                self.admit()
                time.sleep(POLL_SECONDS)
                self.collect()
                if time.monotonic() - self.printed > PROGRESS_SECONDS:
                    self.say(f"after {time.monotonic() - self.began:.0f} s, running: {', '.join(s.name for s in self.running)}")
        finally:  # on an interrupt the scripts stop their brokers and remove their files
            for step in self.running:
                assert step.process is not None
                os.killpg(step.process.pid, signal.SIGINT)
        return self.totals


def summarise(totals: Totals, run: Run) -> None:
    if totals.skip_reasons:
        print("Skipped (tests/README.md lists what each test needs):")
        print("\n".join(f"  {reason}" for reason in totals.skip_reasons))
    if totals.failed_steps:
        print(f"Failed: {', '.join(totals.failed_steps)}. Their whole output is in {run.logs}.")
    print(f"The tests took {time.monotonic() - run.began:.0f} s.")
    print(f"{totals.passed} passed, {totals.failed} failed" + (f", {totals.skipped} skipped" if totals.skipped else ""))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--targets", action="store_true")
    parser.add_argument("--unit-files", action="store_true")
    parser.add_argument("build", type=Path)
    parser.add_argument("filter", nargs="?", default="")
    options = parser.parse_args()
    build = options.build.resolve()
    steps = background_steps(build, options.filter) + foreground_steps(build, options.filter)
    if options.unit_files:
        print("|".join(test_files("unit", options.filter)))
        return 0
    if options.targets:
        print(*sorted({target for step in steps for target in step.targets}))
        return 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    run = Run(build, steps, int(os.environ.get("WEIR_JOBS") or len(os.sched_getaffinity(0))))
    totals = run.complete()
    summarise(totals, run)
    return int(totals.failed > 0 or totals.passed == 0)


if __name__ == "__main__":
    sys.exit(main())
