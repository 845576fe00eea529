#!/usr/bin/env python3
"""tests/sim/planted.py: does the simulator find what it is there to find?

    tests/sim/planted.py                    every planted bug
    tests/sim/planted.py commit session     those whose name holds one of the words
    tests/sim/planted.py --raft             bugs of the Raft core: weir_raft_sim, tests/raft/planted
    --record       if a bug's run does not find it, search for a seed that does, and write it into the patch
    --seeds N      give up that search after so many seeds (default 10000). It also ends after a minute of CPU time
    --build DIR    keep the copy of the tree and its build there, for the next time

Each NAME.patch plants one bug in a copy of the tree. Its first lines say what it breaks, which scenario or laws
(tests/raft/check.h) find it, and the options of a run that does. CI repeats those runs without the bugs (runs.py), so the
copy is built like CI's simulator. A bug counts as found if its run fails with the bug and passes without it.
The last line is "N passed, N failed".
"""
import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from runs import planted_run

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
SEARCH_CPU_SECONDS = 60  # a bug that takes longer to find needs a directed scenario


class Simulator:
    """Which program runs the seeds, and where its planted bugs are."""

    def __init__(self, raft):
        self.program = "weir_raft_sim" if raft else "weir_sim"
        self.folder = os.path.join(ROOT, "tests", "raft" if raft else "sim", "planted")


def run(command, **more):
    return subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          check=False, **more)


def must(command, **more):
    done = run(command, **more)
    if done.returncode != 0:
        sys.exit(" ".join(command) + "\n" + done.stdout[-4000:])
    return done.stdout


def copy_tree(to):
    """Files that git knows, as they are in the working tree; unchanged ones keep their times, others go."""
    names = {name for name in must(["git", "-C", ROOT, "ls-files", "-z"]).split("\0")
             if name and os.path.isfile(os.path.join(ROOT, name))}
    for folder, _, files in os.walk(to):
        for name in files:
            path = os.path.join(folder, name)
            if os.path.relpath(path, to) not in names:
                os.remove(path)
    for name in sorted(names):
        source, target = os.path.join(ROOT, name), os.path.join(to, name)
        with open(source, "rb") as f:
            text = f.read()
        if os.path.exists(target):
            with open(target, "rb") as f:
                if f.read() == text:
                    continue
        os.makedirs(os.path.dirname(target), exist_ok=True)
        with open(target, "wb") as f:
            f.write(text)
        shutil.copymode(source, target)


class Build:
    """A built tree without any bug. A bug's objects are linked ahead of its libraries, which therefore need no rebuild."""

    def __init__(self, tree, directory, program):
        self.tree, self.directory = Path(tree), Path(directory)
        self.intact, self.planted = self.directory / program, self.directory / (program + ".planted")
        commands = must(["ninja", "-t", "commands", program], cwd=directory).splitlines()
        self.link = commands[-1].replace(f" -o {program} ", f" -o {self.planted.name} @OBJECTS@ ")
        self.compile = {found[1]: command for command in commands if (found := re.search(r" -o (\S+\.o) -c ", command))}
        blocks = must(["ninja", "-t", "deps"], cwd=directory).split("\n\n")
        self.inputs = {block.partition(":")[0]: block + "\n" for block in blocks}

    def commands(self, changed):
        """Shell commands that build `planted`, given the names of the changed files."""
        objects = [o for o in self.compile if any(f"/{name}\n" in self.inputs[o] for name in changed)]
        link = " ".join(word for word in self.link.split(" ") if word not in objects)
        return [*(self.compile[o].replace(o, o + ".planted") for o in objects),
                link.replace("@OBJECTS@", " ".join(o + ".planted" for o in objects))]

    def plant(self, patch):
        """Builds `planted`, and restores the tree with its file times. Returns what went wrong, or None."""
        apply = ["patch", "-p1", "--force", "--no-backup-if-mismatch", "-i", str(patch)]
        if (done := run([*apply, "--dry-run"], cwd=self.tree)).returncode != 0:
            return f"does not apply any more\n{done.stdout}"
        changed = re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(), re.MULTILINE)
        saved = [(path, path.read_bytes(), path.stat()) for path in (self.tree / name for name in changed)]
        try:
            must(apply, cwd=self.tree)
            for command in self.commands(changed):
                if (done := run(["nice", "sh", "-c", command], cwd=self.directory)).returncode != 0:
                    return f"does not build\n{done.stdout[-2000:]}"
        finally:
            for path, text, stat in saved:
                path.write_bytes(text)
                os.utime(path, ns=(stat.st_atime_ns, stat.st_mtime_ns))
        return None


def why_of(lines):
    """The line that says what failed."""
    for pattern in (r"^law |^assertion failed", r"\.[ch]:\d+:|ERROR|signal"):
        for line in lines:
            if re.search(pattern, line):
                return line
    return lines[-1] if lines else "no output"


def failure(program, arguments):
    """What failed, or None."""
    done = run(["nice", program, *arguments])
    return why_of(done.stdout.splitlines()).strip()[:150] if done.returncode != 0 else None


def cpu_seconds():
    times = os.times()
    return times.children_user + times.children_system


def find(build, recorded, seeds_max):
    """Tries the recorded run, and then the same with other seeds. Returns the first that finds the bug and what failed, or None."""
    deadline = cpu_seconds() + SEARCH_CPU_SECONDS
    for seed in dict.fromkeys([recorded.seed, *range(1, seeds_max + 1)]):
        if cpu_seconds() > deadline:
            break
        attempt = recorded._replace(seed=seed)
        if why := failure(build.planted, attempt.arguments()):
            if not (anyway := failure(build.intact, attempt.arguments())):
                return attempt, why
            print(f"fails without any bug: {attempt}\n    {anyway}")
            return None
    return None


def record(patch, found):
    line = " ".join(["# run: --seed", str(found.seed), *found.options])
    patch.write_text(re.sub(r"^(# found by: .*\n)(# run: .*\n)?", rf"\1{line}\n", patch.read_text(), count=1, flags=re.M))


def check(build, patch, seeds_max):
    """True if the bug was found. With `seeds_max` 0, only its recorded run is tried."""
    error = build.plant(patch)
    found, start = None, time.monotonic()
    if error:
        print(f"{patch.stem}: {error}")
    elif found := find(build, planted_run(patch), seeds_max):
        print(f"{patch.stem}: found by seed {found[0].seed} in {time.monotonic() - start:.1f} s\n    {found[1]}")
        if seeds_max > 0:
            record(patch, found[0])
    elif seeds_max > 0:
        print(f"{patch.stem}: NOT FOUND by a search of {time.monotonic() - start:.1f} s")
    else:
        print(f"{patch.stem}: NOT FOUND by its run. Use --record to search for another seed.")
    sys.stdout.flush()
    return found is not None


def prepare(home, sim):
    """A copy of the tree without any bug, built."""
    tree, directory = os.path.join(home, "tree"), os.path.join(home, "build")
    os.makedirs(tree, exist_ok=True)
    copy_tree(tree)
    must(["cmake", "-S", tree, "-B", directory, "-G", "Ninja", "-DCMAKE_C_FLAGS=-g0", "-DWEIR_WERROR=OFF"])
    must(["nice", "ninja", "-C", directory, sim.program])
    return Build(tree, directory, sim.program)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("words", nargs="*")
    parser.add_argument("--raft", action="store_true")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--seeds", type=int, default=10000)
    parser.add_argument("--build", type=os.path.abspath)
    options = parser.parse_args()
    sim = Simulator(options.raft)
    home = options.build or tempfile.mkdtemp(prefix="weir-planted-")
    build = prepare(home, sim)
    patches = [p for p in sorted(Path(sim.folder).glob("*.patch")) if not options.words or any(w in p.name for w in options.words)]
    seeds_max = options.seeds if options.record else 0
    found = sum(check(build, p, seeds_max) for p in patches)
    if not options.build:
        shutil.rmtree(home)
    print(f"{found} passed, {len(patches) - found} failed")
    return 0 if 0 < found == len(patches) else 1


if __name__ == "__main__":
    sys.exit(main())
