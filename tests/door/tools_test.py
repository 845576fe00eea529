#!/usr/bin/env python3
"""The test runner's accounting and order, and which changes tools/lint may skip."""
import contextlib
import io
import pathlib
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tools"), str(ROOT / "tests/clients")]
sys.dont_write_bytecode = True
from node import Tests
from run_tests import Run, Step, Times
from same_code import code_of

ORPHAN_CPU_S = 0.3
# The grandchild's parent exits at once. The step ends when the grandchild has been reaped, by whichever process adopted it.
LEAVES_AN_ORPHAN = f"""
import os, time
read, write = os.pipe()
if os.fork() == 0:
    if (orphan := os.fork()) != 0:
        os.write(write, str(orphan).encode())
    while orphan == 0 and time.process_time() < {ORPHAN_CPU_S}:
        pass
    os._exit(0)
orphan = int(os.read(read, 20))
while os.path.exists(f"/proc/{{orphan}}"):
    time.sleep(0.01)
print("1 passed, 0 failed")
"""


def run(folder, *steps):
    with contextlib.redirect_stdout(io.StringIO()):
        return Run(folder, list(steps), 1).complete()


def script(name, text):
    return Step(name, [sys.executable, "-c", text], [], foreground=True)


def the_cpu_time_of_an_orphan_counts(folder):
    assert run(folder, script("orphan", LEAVES_AN_ORPHAN)).passed == 1
    assert (cpu := Times(folder).seconds["orphan"][1]) >= ORPHAN_CPU_S, cpu


def a_step_fails_without_its_last_line_or_with_a_bad_status(folder):
    totals = run(folder, script("silent", ""), script("status", "print('1 passed, 0 failed'); raise SystemExit(3)"),
                 script("signal", "import os; print('1 passed, 0 failed', flush=True); os.kill(os.getpid(), 9)"),
                 Step("absent", [str(folder / "absent")], [], foreground=True))
    assert sorted(totals.failed_steps) == ["absent", "signal", "silent", "status"], totals


def the_summary_repeats_the_first_failure_of_a_step(folder):
    output = "ok      one\nFAILED  two\n  at line 5\nok      three\n2 passed, 1 failed"
    assert run(folder, script("step", f"print({output!r})")).first_failures == ["  step: two\n  at line 5"]


def new_steps_start_first_and_then_the_longest(folder):
    (folder / "times.txt").write_text("step wall cpu\nshort 1 9\nlong 5 1\n")
    order = [step.name for step in Times(folder).longest_first([script(name, "") for name in ("short", "long", "new")])]
    assert order == ["new", "long", "short"], order


def only_comments_and_layout_are_ignored():
    assert code_of('int f(int a) /* old */\n{\n    return a + 1; // "x\n}\n') == code_of("/* it's\n new */ int f(int a) { return a+1; }")
    for one, other in (("a = b;", "a = c;"), ('s = "a b";', 's = "a  b";'), ('s = "/* a */";', 's = "/* b */";'), ("a - -b", "a --b"),
                       ("c = '\"'; a; c = '\"';", "c = '\"'; b; c = '\"';"), ("f(); /* NOLINT */", "f();"), ("int a", "inta"),
                       ("#define F(x) x", "#define F (x) x"), ("#define A 1\n+ 2", "#define A 1 + 2")):
        assert code_of(one) != code_of(other), (one, other)


def main():
    tests = Tests()
    for test in (the_cpu_time_of_an_orphan_counts, a_step_fails_without_its_last_line_or_with_a_bad_status,
                 the_summary_repeats_the_first_failure_of_a_step, new_steps_start_first_and_then_the_longest):
        with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
            tests.test(test, pathlib.Path(folder))
    tests.test(only_comments_and_layout_are_ignored)
    tests.end()


main()
