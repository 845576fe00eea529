"""Runs the `weir` command line in tests. `at` is a broker's address; None leaves -b out."""
import json
import os
import subprocess
import tempfile
import time

from node import CLI, WAIT_S, until

OK, REFUSED, USAGE, NO_SERVER, NOT_FOUND, DENIED, PARTLY, CHECK, INTERRUPTED = 0, 1, 2, 3, 4, 5, 6, 7, 130
RETRY_S = 0.2
# An attempt that failed during an election may have made its change. These options let the next attempt succeed then.
REPEATABLE = {("topic", "create"): "--if-not-exists", ("topic", "delete"): "--if-exists"}


def command(at, *arguments):
    end = arguments.index("--") if "--" in arguments else len(arguments)
    return [CLI, *arguments[:end], *(["-b", at] if at else []), *arguments[end:]]


def attempt(at, *arguments, stdin="", env=None, folder=None):
    """The finished process, whatever its status. `stdin` is text or bytes; `stdout` and `stderr` are text."""
    done = subprocess.run(command(at, *arguments), input=stdin.encode() if isinstance(stdin, str) else stdin, capture_output=True,
                          timeout=WAIT_S, check=False, env={**os.environ, **(env or {})}, cwd=folder)
    done.stdout, done.stderr = done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace")
    return done


def weir(at, *arguments, expect=OK, **how):
    """(standard output, standard error) of a command that must exit with that status."""
    done = attempt(at, *arguments, **how)
    assert done.returncode == expect, f"{arguments}: status {done.returncode}, not {expect}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
    return done.stdout, done.stderr


def retry(at, *arguments, **how):
    """Repeats a command until it succeeds, for example after an election, and returns its standard output."""
    end = time.monotonic() + WAIT_S
    while (done := attempt(at, *arguments, **how)).returncode != OK:
        assert time.monotonic() < end, f"{arguments}: still status {done.returncode} after {WAIT_S} s\n{done.stderr[-2000:]}"
        if (option := REPEATABLE.get(arguments[:2])) and option not in arguments:
            arguments = (*arguments, option)
        time.sleep(RETRY_S)
    return done.stdout


def rows(at, *arguments, **how):
    return json.loads(weir(at, *arguments, "-o", "json", **how)[0])


def first_partition(at, topic):
    """Describes partition 0 once it has a leader. Brokers create internal topics in the background, so this also waits for the topic."""
    def describe():
        partition = json.loads(retry(at, "topic", "describe", topic, "-o", "json"))[0]["partitions"][0]
        return partition["leader"] not in (None, -1) and partition
    return until(describe, f"a leader of {topic}")


class Running:
    """A process in the background whose output can be read while it runs."""

    def __init__(self, arguments):
        self.out, self.err = tempfile.TemporaryFile(), tempfile.TemporaryFile()  # noqa: SIM115 (closed in __exit__)
        self.process = subprocess.Popen(arguments, stdin=subprocess.DEVNULL, stdout=self.out, stderr=self.err)

    def lines(self):
        return os.pread(self.out.fileno(), 1 << 24, 0).decode().split("\n")[:-1]

    def errors(self):
        return os.pread(self.err.fileno(), 1 << 24, 0).decode()

    def stop(self):
        self.process.terminate()
        return self.process.wait(WAIT_S)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.out.close()
        self.err.close()
