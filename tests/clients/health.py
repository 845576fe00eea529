"""What `weir cluster health` reports."""
import json

from cli import CHECK, OK, attempt
from node import until


def is_healthy(at):
    return attempt(at, "cluster", "health").returncode == OK


def findings(at):
    done = attempt(at, "cluster", "health", "-o", "json")
    found = json.loads(done.stdout) if done.returncode in (OK, CHECK) else []
    assert done.returncode != OK or not found, found
    return found


def finding(at, check, text=""):
    """Waits for a finding of this check that contains the text, and returns it."""
    seen = []

    def is_reported():
        seen[:] = [one for one in findings(at) if one["check"] == check and text in one["what"]]
        return seen

    until(is_reported)
    return seen[0]
