#!/usr/bin/env python3
"""format_8_spills.py BROKER ARCHIVE: writes and packs a data directory whose producers and aborted transactions are in `.producers` files.

The records of the idempotent producers are deleted, so only those files know them. clients/released_data_test.py opens the archive.
"""
import os
import pathlib
import shutil
import sys
import tarfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
from ask import Client, patiently
from batch import batch
from format_1 import without_owner
from id_floods import write_transactions
from node import Node, until
from transaction_client import NewProducer, committed, repeat

ARCHIVE = HERE / "format-8-spills.tar.xz"
KEEP = {"retention.ms": "-1"}
FIRST_ID, PRODUCERS, TRANSACTIONS = 10**6, 13000, 2000
# Producers expire by the calendar, and the archive gets older every day.
AGELESS = ("producer.id.expiration.ms=2147483647",)


def send(client, n):
    return patiently(client.produce, "idle", 0, batch(producer_id=FIRST_ID + n, producer_epoch=0, sequence=0))["base_offset"]


def has_files(node, topic):
    return any(pathlib.Path(node.data, "data", "topics", topic).rglob("*.producers"))


def spill_files_are_read():
    node = Node(*AGELESS)
    shutil.unpack_archive(ARCHIVE, node.data)
    with node, Client(node.at) as client:
        assert patiently(committed, client, "aborts", 0) == [b"%d" % n for n in range(0, TRANSACTIONS, 100)]
        assert [send(client, n) for n in range(0, PRODUCERS, 1000)] == list(range(0, PRODUCERS, 1000))
        assert "scanning the whole log" not in node.log_of_this_start()


def main():
    with Node("weir.cores=1", f"weir.memory.limit.bytes={48 << 20}", "weir.erase.delay.ms=100") as node:
        with Client(node.at) as client:
            client.create("aborts", 1, KEEP)
            producer = NewProducer(client, "archive")
            for n in range(TRANSACTIONS):
                producer.send("aborts", 0, b"%d" % n)
                repeat(producer.end, n % 100 == 0)
            client.create("wide", 200)  # fills the memory, so that the largest list is spilled
            write_transactions(client, 1500)
            until(lambda: has_files(node, "aborts"))
            client.delete("wide")
            client.create("idle", 1, KEEP | {"file.delete.delay.ms": "0"})
            for n in range(PRODUCERS):
                send(client, n)
            until(lambda: has_files(node, "idle"))
            client.trim("idle", 0)
        node.stop()
        node.start()
        node.kill9()
        with tarfile.open(sys.argv[2], "w:xz", preset=9) as archive:
            archive.add(pathlib.Path(node.data) / "data", "data", filter=without_owner)


if __name__ == "__main__":
    main()
