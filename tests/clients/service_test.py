#!/usr/bin/env python3
"""What a service manager sees of a broker, as systemd's Type=notify has it: READY when clients are answered, STOPPING when
it ends; lines for the journal carry their priority, others do not."""
import os
import re
import signal
import socket
import subprocess
import tempfile

from node import CLI, WAIT_S, WEIR, Tests, run


class Manager:
    """Starts a broker as a service manager does, and hears what it says of itself."""

    def __init__(self, folder, name, journal):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.settimeout(WAIT_S)
        self.socket.bind(name if name.startswith("\0") else f"{folder}/{name}")
        self.errors, errors = os.pipe()
        stream = os.fstat(errors)
        self.broker = subprocess.Popen(
            [WEIR, "broker", "--port", "0", "--data", f"{folder}/data"], stdin=subprocess.DEVNULL, stderr=errors,
            stdout=subprocess.PIPE, text=True,
            env=dict(os.environ, NOTIFY_SOCKET=name.replace("\0", "@") if name.startswith("\0") else f"{folder}/{name}",
                     JOURNAL_STREAM=f"{stream.st_dev}:{stream.st_ino if journal else 0}"))
        os.close(errors)

    def hear(self):
        return self.socket.recv(100).decode()

    def end(self):
        """Standard error, once it has ended."""
        self.broker.send_signal(signal.SIGTERM)
        with open(self.errors, encoding="utf-8") as errors:
            said = errors.read()
        assert self.broker.wait(WAIT_S) == 0, said
        return said


def a_service_is_ready_when_clients_are_answered(name, journal):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        manager = Manager(folder, name, journal)
        try:
            assert manager.hear() == "READY=1"
            at = re.search(r"kafka (\S+)", manager.broker.stdout.readline()).group(1)
            run(CLI, "health", "-b", at)
            lines = manager.end().splitlines()
            assert manager.hear() == "STOPPING=1"
            assert lines and all(line.startswith("<6>") == journal for line in lines if " info " in line), lines
        finally:
            manager.broker.kill()
            manager.broker.wait()
            manager.broker.stdout.close()
            manager.socket.close()


if __name__ == "__main__":
    tests = Tests()
    tests.test(a_service_is_ready_when_clients_are_answered, "notify", True)
    tests.test(a_service_is_ready_when_clients_are_answered, f"\0weir-test-{os.getpid()}", False)
    tests.end()
