#!/usr/bin/env python3
"""format_3.py BROKER ARCHIVE: writes a data directory with what format 3 has beyond format 2, and packs it: transactions that
were committed, aborted, and left open, before and after a checkpoint. clients/released_data_test.py demands what stands here.
The directory ends with kill -9.
"""
import os
import pathlib
import sys
import tarfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
from ask import Client, patiently
from format_1 import without_owner
from node import Node
from transaction_client import Producer, repeat

ARCHIVE = HERE / "format-3.tar.xz"
TOPIC, GROUP = "transactions", "in-transactions"
COMMITTED = [b"first", b"second", b"third", b"fourth"]  # all that a reader of committed records is shown
OFFSET = 7  # committed for the group; the open transaction would make it 8
OPEN_MS = 5000  # after that it is aborted, wherever the directory is
SNAPSHOT = b"WPRD\0\2"


def one(producer, value, commit):
    producer.send(TOPIC, 0, value)
    repeat(producer.end, commit)


def main():
    with Node("weir.cores=2") as node:
        with Client(node.at) as client:
            client.create(TOPIC, 1)
            patiently(client.coordinator, GROUP)
            producer = Producer(client, "done")
            one(producer, b"first", True)
            one(producer, b"aborted", False)
            one(producer, b"second", True)
        node.stop()
        node.start()
        with Client(node.at) as client:
            producer = patiently(Producer, client, "done")
            one(producer, b"third", True)
            producer.send(TOPIC, 0, b"fourth")
            producer.commit_offset(GROUP, TOPIC, 0, OFFSET)
            repeat(producer.end, True)
            producer = Producer(client, "open", OPEN_MS)
            producer.send(TOPIC, 0, b"never decided")
            producer.commit_offset(GROUP, TOPIC, 0, OFFSET + 1)
        node.kill9()
        data = pathlib.Path(node.data) / "data"
        assert any(SNAPSHOT in f.read_bytes() for f in data.rglob("checkpoint")), "no checkpoint has transactions"
        with tarfile.open(sys.argv[2], "w:xz", preset=9) as archive:
            archive.add(data, "data", filter=without_owner)
    print(f"{sys.argv[2]}: {os.path.getsize(sys.argv[2])} bytes")


if __name__ == "__main__":
    main()
