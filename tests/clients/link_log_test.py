#!/usr/bin/env python3
"""`weir log verify` and `weir log dump` on the files of a mirror that began at a late offset and was failed over."""
import glob
import re

from ask import Client
from cli import rows, weir
from links import catch_up, produce, small_node, values
from node import Tests, until
from transaction_client import Producer


def the_files_of_a_mirror_are_verified_and_dumped():
    with small_node() as old, small_node() as new, Client(old.at) as client:
        client.create("orders", 1)
        for value in ("trimmed", "trimmed", "kept"):
            produce(old.at, "orders", value)
        weir(old.at, "topic", "trim", "orders", "--to", "2", "--yes")
        Producer(client, "open").send("orders", 0, b"aborted")
        weir(new.at, "link", "create", "old", "--source", old.at)
        catch_up(new.at, "old")
        weir(new.at, "link", "failover", "old", "--yes")
        produce(new.at, "orders", "local")
        until(lambda: values(new.at, "orders") == ["kept", "local"], "the failover has aborted the transaction")
        new.stop()

        text = weir(None, "log", "verify", f"{new.data}/data")[0]
        assert re.fullmatch(r"\d+ segments, .*, 0 bad\n", text), text
        files = sorted(glob.glob(f"{new.data}/data/topics/orders/*/*.log"))
        entries = [entry for file in files for entry in rows(None, "log", "dump", file, "--records")]
        states = [e["value"].rpartition(", generation")[0] for e in entries if e["type"] == "mirror"]
        assert any(state.startswith("copying, source epoch") for state in states), states
        assert states[-2:] == ["ending, copied up to offset 4", "promoted, copied up to offset 4"], states
        assert [(e["offset"], e["value"]) for e in entries if e["type"] == "record"] == [(2, "kept"), (3, "aborted"), (5, "local")], entries


def main():
    tests = Tests()
    tests.test(the_files_of_a_mirror_are_verified_and_dumped)
    tests.end()


if __name__ == "__main__":
    main()
