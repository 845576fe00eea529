#!/usr/bin/env python3
"""`tools/dev bench` works: very short runs without Kafka, the report from raw results, and the load generator's checks."""
import contextlib
import importlib
import json
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading
from xml.etree import ElementTree

from node import CLI, WEIR, Node, Tests, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
COMPARE = str(ROOT / "tools/bench/compare.py")
GENERATOR = str(pathlib.Path(WEIR).with_name("weir_record_load"))
SHORT = ("--no-kafka", "--no-release", "--seconds", "0.1", "--partitions", "6", "-o", "json")


def compare(*words, expect=0):
    return run(sys.executable, COMPARE, *words, expect=expect, timeout=600).decode()


def lines_of(output):
    return {(line["row"], line["figure"]): line for line in json.loads(output)["lines"]}


def rows_give_figures():
    """On a busy machine a closed loop may count nothing in so short a time, so its rate may be 0."""
    lines = lines_of(compare(*SHORT, "--rows", "small,16k,latency,read-16k,librdkafka,failover"))
    for key in ("small", "requests_per_s"), ("16k", "mb_per_s"):
        assert lines[key]["medians"]["weir"] >= 0, key
    for key in ("latency", "p50_ms"), ("read-16k", "mb_per_s"), ("librdkafka", "consumer_mb_per_s"), ("failover", "writable_s"):
        assert lines[key]["medians"]["weir"] > 0, key
    assert lines["read-16k", "mb_per_s"]["medians"]["control"] > 0


def a_failure_loses_no_other_result():
    with tempfile.NamedTemporaryFile() as raw:
        for rows in "small", "small,read-1m":
            output = compare(*SHORT, "--rows", rows, "--weir", "/bin/false", "--results", raw.name, expect=1)
        assert output == compare("--report", raw.name, "-o", "json")
    lines, notes = lines_of(output), json.loads(output)["notes"]
    assert lines["small", "requests_per_s"]["missing"] == {"weir": "failed"}
    assert lines["read-1m", "mb_per_s"]["medians"].keys() == {"control"}
    assert "100-byte requests, Weir, pair 2: node 1 exited with status 1" in " ".join(notes), notes


def the_page_gets_medians_and_a_chart():
    sys.path.insert(0, str(ROOT / "tools/bench"))
    script = importlib.import_module("compare")
    rates = {("16k", "weir"): (100, 900, 200), ("16k", "kafka"): (50, 100, 400), ("1m", "weir"): (400, 1000, 400)}
    results = [script.Result(row, row, side, pair, "A machine.", {"mb_per_s": rate})
               for (row, side), pairs in rates.items() for pair, rate in enumerate(pairs)]
    results.append(script.Result("1m", "1m", "kafka", 0, "A machine.", not_run="java is missing"))
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder, "page.md")
        page.write_text((ROOT / "docs/performance.md").read_text(encoding="utf-8"), encoding="utf-8")
        script.publish(script.summarize(results), page)
        text = " ".join(page.read_text(encoding="utf-8").split())
        labels = [element.text for element in ElementTree.parse(page.with_suffix(".svg")).iter()]
    for expected in ("| 16k | MB/s | 200 | 100 | 2.00 (0.50-9.00) |", "| 400 | not run |",
                     "Kafka was not run: java is missing", "(page.svg)", "## Method"):
        assert expected in text, expected
    assert {"200 MB/s", "100 MB/s", "400 MB/s"} <= set(labels), labels


def relay(listener, port, damage):
    """Passes requests to the broker, and its responses through damage(), until the listener is shut down."""
    def serve(client):
        with (contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", port)) as broker,
              client.makefile("rb") as requests, broker.makefile("rb") as responses):
            while length := requests.read(4):
                broker.sendall(length + requests.read(int.from_bytes(length)))
                length = responses.read(4)
                client.sendall(length + damage(responses.read(int.from_bytes(length))))

    with contextlib.suppress(OSError):
        while True:
            threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()


def the_generator_detects_damaged_batches():
    needle, flipped = b"a value", []  # the position of a bit to flip, relative to the value

    def damage(response):
        changed = bytearray(response)
        if flipped and needle in response:
            changed[response.index(needle) + flipped[0]] ^= 1
        return changed

    with socket.create_server(("127.0.0.1", 0)) as listener:
        at = f"127.0.0.1:{listener.getsockname()[1]}"
        with Node(f"advertised.listeners=PLAINTEXT://{at}") as node:
            threading.Thread(target=relay, args=(listener, node.port, damage), daemon=True).start()
            run(CLI, "topic", "create", "t", "-p", "1", "-b", at)
            run(CLI, "produce", "t", "-z", "none", "-b", at, stdin=needle + b"\n")
            assert json.loads(run(GENERATOR, at, "scan", "t").splitlines()[-1])["fetched_batches"] == 1
            base_offset_end = 7 - 61 - 6  # the batch's header and six bytes of the record precede the value
            for position, message in (0, "wrong CRC at offset 0"), (base_offset_end, "expected offset 0, got 1"):
                flipped[:] = [position]
                done = subprocess.run([GENERATOR, at, "scan", "t"], capture_output=True, text=True, check=False, timeout=120)
                assert done.returncode == 1 and message in done.stderr, done
        listener.shutdown(socket.SHUT_RDWR)


tests = Tests()
for check in (rows_give_figures, a_failure_loses_no_other_result, the_page_gets_medians_and_a_chart,
              the_generator_detects_damaged_batches):
    tests.test(check)
tests.end()
