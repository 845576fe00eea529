"""Runs the `weir` command line in tests. `at` is a broker's address; None leaves -b out."""
import json
import os
import subprocess
import tempfile

from node import WAIT_S, WEIR

OK, REFUSED, USAGE, NO_SERVER, NOT_FOUND, DENIED, PARTLY, CHECK, INTERRUPTED = 0, 1, 2, 3, 4, 5, 6, 7, 130


def command(at, *arguments):
    end = arguments.index("--") if "--" in arguments else len(arguments)
    return [WEIR, *arguments[:end], *(["-b", at] if at else []), *arguments[end:]]


def weir(at, *arguments, stdin="", expect=OK, env=None, folder=None):
    """(standard output, standard error) of a command that must exit with that status."""
    done = subprocess.run(command(at, *arguments), input=stdin, capture_output=True, text=True, timeout=WAIT_S, check=False,
                          env={**os.environ, **(env or {})}, cwd=folder)
    assert done.returncode == expect, f"{arguments}: status {done.returncode}, not {expect}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
    return done.stdout, done.stderr


def rows(at, *arguments, **how):
    return json.loads(weir(at, *arguments, "-o", "json", **how)[0])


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
