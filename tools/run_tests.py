#!/usr/bin/env python3
"""tools/run_tests.py: runs the test programs of a build in parallel; `tools/dev test` calls it.

    tools/run_tests.py BUILD [FILTER]             run the tests whose name contains FILTER
    tools/run_tests.py --targets BUILD [FILTER]   print the build targets that they need
    tools/run_tests.py --unit-files BUILD FILTER  print the unit test files that they need, separated by |

WEIR_DEPTH=ci adds the simulator runs that find the planted bugs, and WEIR_DEPTH=thorough also triples the seeds.

There are two kinds of step. A foreground step (scripts that drive real brokers, unit tests) has timeouts and suffers when it gets
no CPU; another one starts whenever the running ones leave enough CPU unused. A background step (simulators, fuzz inputs) runs at
the lowest priority and takes the rest.

Every step ends with "N passed, N failed[, N skipped]"; one that does not counts as one failure. The last line is the sum.
Each step's output is kept in BUILD/log, and its wall and CPU time in BUILD/times.txt. Long steps start first, so that the run does
not end with one script on an idle machine. Before the first run, the times come from tests/times.txt, a copy of such a file.
"""
import argparse
import contextlib
import ctypes
import math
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
BACKGROUND_SECONDS_MAX = 4500  # such a step gets little CPU time until the foreground steps have ended
DEPTHS = "usual", "ci", "thorough"
FOREGROUND_PER_CORE_MAX = 4
BUSY_SHARE_MAX = 0.8  # of all cores, used at normal priority; above it no further foreground step starts
ADMISSION_SECONDS, POLL_SECONDS, PROGRESS_SECONDS = 1.0, 0.05, 30
PATIENT = ("env", "CK_TIMEOUT_MULTIPLIER=4")  # a unit test shares its core with several scripts
SCRIPT_TARGETS = ("weir", "weir_unit_failing", "weir_rdkafka", "weir_record_load", "weir_rdkafka_load", "weir_queue_load", "weir_sqs_load",
                  "weir_object_client", "weir_failing_memory")
FAILURE_LINES_SHOWN = 100
FAILURE_CHARS_REPEATED = 600
# Sanitizers make the simulators four times slower, so most seeds run without them. Scenarios of whole clusters get a tenth of the
# seeds, and a scenario gets no further seed once it has had so many events. 300,000 take about a second without sanitizers.
SANITIZED_SIM_SEEDS, SIM_SEEDS, SIM_EVENTS = 4, 30, 70_000
THOROUGH_FACTOR = 3  # multiplies those three
SANITIZED_RAFT_SEEDS, RAFT_SEEDS = 20, 180
# These run the command line with sanitizers. Other scripts only use it to set up and inspect their brokers.
COMMAND_LINE_TESTS = re.compile(r"(^|_)cli_test|^(completion|doctor|health|health_advice|log_verify)_test")
INITIAL_TIMES = Path("tests/times.txt")
PR_SET_CHILD_SUBREAPER = 36


@dataclass
class Step:
    name: str
    command: list[str]
    targets: list[str]
    foreground: bool = False
    variables: dict[str, str] = field(default_factory=dict)
    pid: int = 0
    started: float = 0.0

    def seconds_max(self) -> int:
        """The unit tests run beside all scripts, and each has a timeout of its own."""
        return STEP_SECONDS_MAX if self.foreground and self.name != "unit" else BACKGROUND_SECONDS_MAX


@dataclass
class Totals:
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    failed_steps: list[str] = field(default_factory=list)
    first_failures: list[str] = field(default_factory=list)
    skip_reasons: list[str] = field(default_factory=list)


def test_files(folder: str, text: str) -> list[str]:
    """The C test files of a folder whose path, or one of whose tests, contains the text."""
    return [path.name for path in sorted(Path("tests", folder).glob("*_test.c"))
            if text in str(path) or any(text in name for name in re.findall(r"^TEST\(\w+", path.read_text(), re.MULTILINE))]


def scenarios_of_planted_bugs() -> str:
    """The planted bugs show that seeds of these scenarios find rare faults, so they get all their seeds, whatever the cost."""
    heads = (re.search(r"^# found by: (.*)", patch.read_text(), re.MULTILINE) for patch in Path("tests/sim/planted").glob("*.patch"))
    return ",".join(sorted({head[1].strip() for head in heads if head}))


def background_steps(build: Path, text: str, depth: str) -> list[Step]:
    def program(name: str, target: str, *arguments: object, kind: str = "debug") -> Step:
        return Step(name, [str(build / kind / target), *map(str, arguments)], [target])

    def chosen_runs(which: str, *targets: str) -> Step:
        return Step(f"sim-{which}", [sys.executable, "tests/sim/runs.py", which, str(build / "fast")], list(targets))

    factor = THOROUGH_FACTOR if depth == "thorough" else 1
    sanitized_seeds, seeds, events = factor * SANITIZED_SIM_SEEDS, factor * SIM_SEEDS, factor * SIM_EVENTS
    steps = [program("raft-sim-sanitized", "weir_raft_sim", "--seeds", 1, SANITIZED_RAFT_SEEDS),
             program("raft-sim", "weir_raft_sim", "--seeds", 1 + SANITIZED_RAFT_SEEDS, RAFT_SEEDS, kind="fast"),
             program("sim-sanitized", "weir_sim", "--seeds", 1, sanitized_seeds, "--events", events),
             program("sim", "weir_sim", "--seeds", 1 + sanitized_seeds, seeds, "--events", events,
                     "--except", "" if depth == "usual" else scenarios_of_planted_bugs(), kind="fast"),
             chosen_runs("parts", "weir_sim"),
             program("raft-scenarios", "weir_raft_scenarios", *sorted(Path("tests/raft/scenarios").glob("*.txt"))),
             program("vectors", "weir_vectors")]
    if depth != "usual":
        steps.append(chosen_runs("planted", "weir_sim", "weir_raft_sim"))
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
            command_line = build / ("debug" if COMMAND_LINE_TESTS.search(path.stem) else "release") / "weir"
            steps.append(Step(path.stem, command, list(SCRIPT_TARGETS), foreground=True, variables={"WEIR_CLI": str(command_line)}))
    return steps


class Times:
    """The wall and CPU seconds of each step when it last passed. The file has one line for each step, the costliest first."""

    def __init__(self, build: Path) -> None:
        self.file = build / "times.txt"
        rows = [line.split() for file in (INITIAL_TIMES, self.file) if file.exists() for line in file.read_text().splitlines()[1:]]
        self.seconds = {name: (float(wall), float(cpu)) for name, wall, cpu in rows}

    def longest_first(self, steps: list[Step]) -> list[Step]:
        """A background step's wall time only says how long it waited for the CPU. A new step may be long, so it starts early."""
        return sorted(steps, key=lambda step: -self.seconds.get(step.name, (math.inf, math.inf))[0 if step.foreground else 1])

    def save(self) -> None:
        rows = sorted(self.seconds.items(), key=lambda row: -row[1][1])
        self.file.write_text(f"{'step':26} {'wall':>6} {'cpu':>6}\n" + "".join(f"{name:26} {wall:6.1f} {cpu:6.1f}\n" for name, (wall, cpu) in rows))


def supervise(command: list[str], environment: dict[str, str], log: Path) -> int:
    """Runs in a process of its own. It adopts and reaps the step's orphans, such as a browser's, so that their CPU time counts."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment)
    while (ended := os.wait())[0] != process.pid:
        pass
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0] != 0:
            pass
    status = os.waitstatus_to_exitcode(ended[1])
    return status if status >= 0 else 128 - status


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
        self.times, self.cpu_seconds = Times(build), 0.0
        self.waiting, self.count, self.jobs = self.times.longest_first(steps), len(steps), jobs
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
        log = self.logs / f"{step.name}.log"
        log.write_bytes(b"")
        if (pid := os.fork()) == 0:
            status = 1
            try:
                os.setpgid(0, 0)
                status = supervise([*priority, *step.command], {**self.environment, **step.variables}, log)
            except OSError as error:
                log.write_text(f"cannot run {step.command[0]}: {error}\n")
            finally:
                os._exit(status)
        os.setpgid(pid, pid)  # in both processes, so that the group exists whichever runs first
        step.pid = pid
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
            if first := re.search(r"^FAILED +(.*(?:\n(?!ok ).*)*)", output, re.MULTILINE):
                self.totals.first_failures.append(f"  {step.name}: {first[1][:FAILURE_CHARS_REPEATED].rstrip()}")
            print("\n".join(output.splitlines()[-FAILURE_LINES_SHOWN:]))
        else:
            self.times.seconds[step.name] = (time.monotonic() - step.started, cpu_seconds)
        self.cpu_seconds += cpu_seconds
        done = self.count - len(self.waiting) - len(self.running)
        self.say(f"[{done:3}/{self.count}] {'FAILED' if failed else 'ok':6} {step.name:26} {summary} "
                 f"({time.monotonic() - step.started:.0f} s, {cpu_seconds:.0f} s of CPU)")

    def say(self, line: str) -> None:
        print(line, flush=True)
        self.printed = time.monotonic()

    def collect(self) -> None:
        for step in list(self.running):
            pid, status, usage = os.wait4(step.pid, os.WNOHANG)
            if pid != 0:
                self.running.remove(step)
                self.report(step, os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime)
            elif time.monotonic() - step.started > step.seconds_max():
                os.killpg(step.pid, signal.SIGKILL)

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
                os.killpg(step.pid, signal.SIGINT)
        self.times.save()
        return self.totals


def summarise(totals: Totals, run: Run) -> None:
    if totals.skip_reasons:
        print("Skipped (tests/README.md lists what each test needs):")
        print("\n".join(f"  {reason}" for reason in totals.skip_reasons))
    if totals.failed_steps:
        print(f"Failed: {', '.join(totals.failed_steps)}. Their whole output is in {run.logs}.", *totals.first_failures, sep="\n")
    print(f"The tests took {time.monotonic() - run.began:.0f} s and {run.cpu_seconds:.0f} s of CPU; {run.times.file} has each step's times.")
    print(f"{totals.passed} passed, {totals.failed} failed" + (f", {totals.skipped} skipped" if totals.skipped else ""))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--targets", action="store_true")
    parser.add_argument("--unit-files", action="store_true")
    parser.add_argument("build", type=Path)
    parser.add_argument("filter", nargs="?", default="")
    options = parser.parse_args()
    build = options.build.resolve()
    depth = os.environ.get("WEIR_DEPTH") or "usual"
    if depth not in DEPTHS:
        parser.error(f"WEIR_DEPTH must be one of {', '.join(DEPTHS)}")
    steps = background_steps(build, options.filter, depth) + foreground_steps(build, options.filter)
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
