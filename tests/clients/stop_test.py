#!/usr/bin/env python3
"""How a broker ends: with status 0 after a clean stop; with 1, and a line that names the cause, when it cannot write
what it holds. What it had acknowledged is there at the next start."""
import os
import signal

from node import CLI, Node, Tests, run


def an_idle_broker_stops_with_status_0():
    with Node() as node:
        assert node.end(signal.SIGTERM) == 0


def a_stop_that_cannot_write_ends_with_status_1_and_says_why():
    with Node() as node:
        topics = f"{node.data}/data/topics"
        run(CLI, "topic", "create", "t", "-b", node.at)
        os.rename(topics, f"{topics}.away")
        with open(topics, "w", encoding="ascii"):
            pass  # a file where a folder must be
        run(CLI, "produce", "t", "-b", node.at, stdin=b"kept\n")
        status = node.end(signal.SIGTERM)
        with open(f"{node.data}/log", encoding="utf-8") as log:
            said = [line for line in log if "stop failed" in line]
        assert status == 1, status
        assert len(said) == 1 and "Not a directory" in said[0], said
        os.unlink(topics)
        os.rename(f"{topics}.away", topics)
        node.start()
        assert run(CLI, "consume", "t", "-b", node.at, "-n", "1", "-o", "%v\\n") == b"kept\n"


if __name__ == "__main__":
    tests = Tests()
    tests.test(an_idle_broker_stops_with_status_0)
    tests.test(a_stop_that_cannot_write_ends_with_status_1_and_says_why)
    tests.end()
