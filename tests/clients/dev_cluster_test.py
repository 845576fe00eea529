#!/usr/bin/env python3
"""`weir dev --nodes 3`: one command starts a cluster, brings a killed node back, and ends all of it."""
import os
import re
import select
import signal
import subprocess
import tempfile

from node import CLI, WAIT_S, WEIR, Tests, run

READY = re.compile(r"ready in \d+ ms  kafka (\S+)  data (\S+)\n")
KILL = re.compile(r" +kill -9 (\d+) ")


class Dev:
    """The command, with what it says."""

    def __init__(self, folder, *options):
        self.process = subprocess.Popen([WEIR, "dev", "--nodes", "3", "--data", folder, *options], text=True,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def __enter__(self):
        found = READY.match(self.process.stdout.readline())
        assert found, self.process.communicate(timeout=WAIT_S)
        self.at = found.group(1)
        while not (kill := KILL.match(self.process.stdout.readline())):
            pass
        self.last_node = int(kill.group(1))
        self.process.stdout.readline()
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGTERM)
        self.process.communicate(timeout=WAIT_S)


def is_there(process):
    return os.path.exists(f"/proc/{process}")


def children_of(process):
    with open(f"/proc/{process}/task/{process}/children", encoding="ascii") as file:
        return [int(child) for child in file.read().split()]


def a_killed_node_comes_back_and_all_end_together(folder):
    with Dev(folder, "--port", "0") as dev:
        run(CLI, "produce", "hello", "one", "-b", dev.at)
        os.kill(dev.last_node, signal.SIGKILL)
        assert "node 3 exited with status 137" in dev.process.stdout.readline()
        run(CLI, "produce", "hello", "two", "-b", dev.at)
        assert re.fullmatch(r"node 3 is back, as process \d+\n", dev.process.stdout.readline())
        assert run(CLI, "consume", "hello", "-e", "-o", "%v\\n", "-b", dev.at.split(",")[2]) == b"one\ntwo\n"
        nodes = children_of(dev.process.pid)
        assert len(nodes) == 3, nodes
    assert dev.process.returncode == 0 and not any(map(is_there, nodes))


def nodes_end_when_the_command_is_killed(folder):
    with Dev(folder, "--port", "0") as dev:
        nodes = [os.pidfd_open(node) for node in children_of(dev.process.pid)]
        dev.process.kill()
        for node in nodes:
            ended, _, _ = select.select([node], [], [], WAIT_S)
            assert ended, "a node outlives the command"
            os.close(node)


def a_port_that_is_taken_is_named(folder):
    with Dev(folder, "--port", "0") as dev:
        port = int(dev.at.rpartition(":")[2])
        done = subprocess.run([WEIR, "dev", "--nodes", "2", "--port", str(port - 1), "--data", f"{folder}/2"],
                              capture_output=True, text=True, timeout=WAIT_S, check=False)
        assert done.returncode == 2 and re.search(r"port \d+ is in use", done.stderr), done


def a_node_that_cannot_start_ends_the_command(folder):
    done = subprocess.run([WEIR, "dev", "--nodes", "3", "--port", "0", "--data", f"{folder}/3",
                           "--set", "num.partitions=none"], capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert done.returncode == 2 and "node 1 failed to start" in done.stderr and "num.partitions" in done.stderr, done


def main():
    tests = Tests()
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        for number, test in enumerate((a_killed_node_comes_back_and_all_end_together, nodes_end_when_the_command_is_killed,
                                       a_port_that_is_taken_is_named, a_node_that_cannot_start_ends_the_command)):
            tests.test(test, f"{folder}/{number}")
    tests.end()


if __name__ == "__main__":
    main()
