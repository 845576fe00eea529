#!/usr/bin/env python3
"""format_5.py BROKER ARCHIVE: writes the data directories of a secured three-node cluster in format 5, and packs them.

They have the content of format_4_secured.py at feature level 2: so the groups have owners, the scheduled jobs with order per key
are stored as bits, and the metadata log has audit records. There is also a queue with unlimited attempts, which was deleted and
created again, and so has a fence. clients/released_data_test.py opens the archive.
"""
import os
import pathlib
import sys

if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import format_4_secured as secured
from format_4 import listed

ARCHIVE = pathlib.Path(__file__).resolve().parent / "format-5.tar.xz"
STUBBORN, FAILED_ATTEMPTS = "q.stubborn", 12


def write_more(cluster, client):
    secured.write_more(cluster, client)
    secured.create_queue(cluster, STUBBORN)
    secured.as_user(cluster, "group", "delete", STUBBORN, "--yes")
    secured.create_queue(cluster, STUBBORN, "--attempts", "unlimited")
    secured.as_user(cluster, "produce", STUBBORN, "job")
    secured.work(cluster, STUBBORN, FAILED_ATTEMPTS, "exit 1")


def finish_jobs(cluster):
    """What the archive has beyond format_4_secured.py. It works once."""
    assert secured.work(cluster, STUBBORN, 1, 'echo "$(cat):$WEIR_DELIVERY_COUNT"') == [f"job:{FAILED_ATTEMPTS + 1}"]
    assert {row["owner"] for row in listed(cluster, "share", "status")} == {f"User:{secured.USER}"}


if __name__ == "__main__":
    secured.write(sys.argv[2], write_more)
