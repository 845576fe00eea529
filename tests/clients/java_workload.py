"""JavaWorkload.java beside a test: an idempotent producer, transactions, and consumer groups of both protocols, with default settings.

    with JavaWorkload(cluster.at, replicas=3) as java:
        java.wait_for_progress()
        ...                                 # kill and restart brokers
        java.finish()                       # everything acknowledged is there, once and in order
"""
import pathlib
import subprocess
import tempfile
import threading

HERE = pathlib.Path(__file__).resolve().parent
KAFKA = str(HERE.parent / "oracle" / "kafka")
PATIENCE_S = 180
NO_JAVA = "Kafka's Java clients are missing: install a JDK 17 and Maven"


def has_java():
    return subprocess.run([KAFKA, "get"], capture_output=True, check=False).returncode == 0


class JavaWorkload:
    def __init__(self, at, replicas=1):
        self.command = [KAFKA, "run", str(HERE / "JavaWorkload.java"), at, str(replicas)]
        self.rounds, self.ended, self.passed, self.changed = 0, False, False, threading.Condition()

    def __enter__(self):
        self.errors = tempfile.TemporaryFile("w+", errors="replace")
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors, text=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(PATIENCE_S)
        self.reader.join(PATIENCE_S)
        self.errors.close()

    def read(self):
        for line in self.process.stdout:
            with self.changed:
                self.rounds += line.startswith("round")
                self.passed |= line.startswith("passed")
                self.changed.notify_all()
        with self.changed:
            self.ended = True
            self.changed.notify_all()

    def complaint(self, what):
        self.errors.seek(0)
        return f"the Java clients {what} after {self.rounds} rounds:\n{self.errors.read()[-4000:]}"

    def wait_for_progress(self, rounds=2):
        """Until each client has had so many acknowledgements. The first round may have begun before the call."""
        with self.changed:
            wanted = self.rounds + rounds
            self.changed.wait_for(lambda: self.rounds >= wanted or self.ended, PATIENCE_S)
            assert not self.ended, self.complaint("failed")
            assert self.rounds >= wanted, self.complaint("are stuck")

    def finish(self):
        self.process.stdin.close()
        with self.changed:
            assert self.changed.wait_for(lambda: self.ended, PATIENCE_S), self.complaint("do not finish")
        assert self.passed, self.complaint("failed")
