"""What the suites that need a Docker engine share: the image, running commands, waiting, and the score."""
import argparse
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Sequence

WAIT_S = 90


class SkippedError(Exception):
    """A test cannot run here; the text says what to install."""


def attempt(*words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(["docker", *words], input=stdin, capture_output=True, text=True, check=False, timeout=1800)


def docker(*words: str, stdin: str = "", check: bool = True) -> str:
    done = attempt(*words, stdin=stdin)
    if check and done.returncode:
        raise AssertionError(f"docker {' '.join(words)}: status {done.returncode}\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def new_name() -> str:
    return f"weir-test-{uuid.uuid4().hex[:12]}"


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.2)


class Writer:
    """Writes numbered records to the topic "orders" from a container of its own, until finish()."""

    LOOP = ('i=0; while [ ! -f /tmp/stop ]; do i=$((i + 1)); '
            'if weir produce orders $i -b "$0" >&2; then echo $i; else echo failed; fi; sleep 0.05; done')

    def __init__(self, image: str, servers: str, *options: str) -> None:
        self.name = new_name()
        docker("run", "-d", "--name", self.name, *options, image, "sh", "-c", self.LOOP, servers)

    def finish(self) -> list[str]:
        """Returns the records that were acknowledged. No write may have failed."""
        docker("exec", self.name, "sh", "-c", ": >/tmp/stop", check=False)
        docker("wait", self.name)
        logs = attempt("logs", self.name)
        docker("rm", "-v", self.name)
        written = logs.stdout.split()
        assert written and "failed" not in written, [line for line in logs.stderr.splitlines() if "1 sent" not in line]
        return written


def engine_answers() -> bool:
    try:
        return subprocess.run(["docker", "info"], capture_output=True, check=False, timeout=WAIT_S).returncode == 0
    except (FileNotFoundError, subprocess.TimeoutExpired):
        return False


def run_suite(description: str | None, tests: Sequence[Callable[[str], None]]) -> None:
    """Runs each test with the name of the image, and exits."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--image", help="test this image instead of building docker/Dockerfile")
    parser.add_argument("filter", nargs="?", default="", help="run only the tests whose name contains this")
    args = parser.parse_args()
    if not engine_answers():
        print("skipped: no Docker engine answers\n0 passed, 0 failed, 1 skipped")
        return
    image = args.image or "weir"
    if args.image is None:
        docker("build", "-f", "docker/Dockerfile", "-t", image, ".")
    passed = failed = skipped = 0
    for test in (test for test in tests if args.filter in test.__name__):
        name = test.__name__.replace("_", " ")
        try:
            test(image)
        except SkippedError as e:
            skipped += 1
            print(f"skipped: {name}: {e}", flush=True)
        except (AssertionError, subprocess.TimeoutExpired) as e:
            failed += 1
            print(f"FAILED  {name}: {e}", flush=True)
        else:
            passed += 1
            print(f"ok      {name}", flush=True)
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    sys.exit(failed > 0)
