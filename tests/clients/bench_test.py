#!/usr/bin/env python3
"""`tools/dev bench` works: very short runs without Kafka, the report from raw results, and the load generator's checks."""
import contextlib
import importlib
import itertools
import json
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading
from xml.etree import ElementTree

from node import CLI, WEIR, Node, Tests, run, until

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tools/bench"))
COMPARE = str(ROOT / "tools/bench/compare.py")
GENERATOR = str(pathlib.Path(WEIR).with_name("weir_record_load"))
SHORT = ("--no-kafka", "--no-release", "--seconds", "0.1", "--partitions", "6", "-o", "json")


def compare(*words, expect=0):
    return run(sys.executable, COMPARE, *words, expect=expect, timeout=600).decode()


def lines_of(output):
    return {(line["row"], line["figure"]): line for line in json.loads(output)["lines"]}


def rows_give_figures():
    """On a busy machine a closed loop may count nothing in so short a time, so its rate may be 0."""
    lines = lines_of(compare(*SHORT, "--rows", "services,small,16k,latency,read-16k,read-tls,librdkafka,groups,queue-100,link-failover,failover"))
    for key in ("services", "records_per_s"), ("small", "requests_per_s"), ("16k", "mb_per_s"):
        assert lines[key]["medians"]["weir"] >= 0, key
    for key in (("latency", "p50_ms"), ("read-16k", "mb_per_s"), ("librdkafka", "consumer_mb_per_s"), ("groups", "mb_per_s"),
                ("read-tls", "mb_per_s"), ("queue-100", "take_per_s"), ("link-failover", "writable_s"), ("failover", "writable_s")):
        assert lines[key]["medians"]["weir"] > 0, key
    assert lines["read-16k", "mb_per_s"]["medians"]["control"] > 0


def sqs_rows_give_figures():
    output = run(sys.executable, str(ROOT / "tools/bench/sqs.py"), "--no-elasticmq", "--rows", "single,batch,wake", "--clients", "2",
                 "--pairs", "1", "--seconds", "0.1", timeout=600).decode()
    assert [line.split()[0] for line in output.splitlines()] == ["single"] * 2 + ["batch"] * 2 + ["wake"] * 2, output


def a_failure_loses_no_other_result():
    with tempfile.NamedTemporaryFile() as raw:
        for rows in "small", "small,read-1m":
            output = compare(*SHORT, "--rows", rows, "--weir", "/bin/false", "--results", raw.name, expect=1)
        assert output == compare("--report", raw.name, "-o", "json")
    lines, notes = lines_of(output), json.loads(output)["notes"]
    assert lines["small", "requests_per_s"]["missing"] == {"weir": "failed"}
    assert lines["read-1m", "mb_per_s"]["medians"].keys() == {"control"}
    assert "100-byte requests, Weir, pair 2: node 1 exited with status 1" in " ".join(notes), notes


def results_of(row, figure, **sides):
    script = importlib.import_module("compare")
    return [script.Result(row, row, side.lstrip("_"), pair, "A machine.", {figure: value})
            for side, values in sides.items() for pair, value in enumerate(values)]


def regressions_are_flagged():
    results = [*results_of("16k", "mb_per_s", weir=(89, 500, 40), _abc=(100, 100, 100), _def=(95, 95, 95)),
               *results_of("16k", "cpu_s_per_gb", weir=(1.2,), _abc=(1.1,), _def=(1,)),
               *results_of("16k", "memory_mib", weir=(200,), _abc=(100,)),
               *results_of("1m-600", "elections", weir=(0, 7, 0))]
    with tempfile.NamedTemporaryFile() as raw:
        for result in results:
            result.append_to(pathlib.Path(raw.name))
        lines, text = lines_of(compare("--report", raw.name, "-o", "json")), " ".join(compare("--report", raw.name).split())
    assert [lines["16k", figure]["worse_than"] for figure in ("mb_per_s", "cpu_s_per_gb", "memory_mib")] == [["abc"], ["def"], []]
    assert lines["1m-600", "elections"]["medians"] == {"weir": 7}
    assert "| MB/s | 89.0 | 100 | WORSE 0.89 (0.40-5.00) | 95.0 | 0.94 (0.42-5.26) |" in text, text


def the_page_gets_medians_and_a_chart():
    results = [*results_of("16k", "mb_per_s", weir=(100, 900, 200), kafka=(50, 100, 400), _abc=(900, 900, 900)),
               *results_of("read-1m", "mb_per_s", weir=(100,), kafka=(400,), control=(800,)),
               *results_of("1m-600", "mb_per_s", weir=(60,)),
               *results_of("1m", "mb_per_s", weir=(400,)),
               *results_of("read-16k", "mb_per_s", weir=(300, 9), kafka=(600, 7))]
    results[-1].figures["cold"] = 1
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder, "page.md")
        page.write_text((ROOT / "docs/performance.md").read_text(encoding="utf-8"), encoding="utf-8")
        importlib.import_module("compare").publish(results, page)
        text = " ".join(page.read_text(encoding="utf-8").split())
        elements = list(ElementTree.parse(page.with_suffix(".svg")).iter())
    for expected in ("| Produce 16 KB batches | 200 MB/s | 100 MB/s |", "| Produce 1 MB batches | 400 MB/s | not measured |",
                     "| First read of 16 KB batches | 300 MB/s | 600 MB/s |", "new data at 800 MB/s.", "(page.svg)", "## Method"):
        assert expected in text, expected
    assert "abc" not in text, "only the printed table compares with a release"
    assert "**Three nodes** accept" not in text, "its elections were not measured"
    bars = {label.text: bar.get("class") for bar, label in itertools.pairwise(elements)}
    assert (bars["2.00×"], bars["0.25×"]) == ("better", "worse"), bars


def kafka_is_warm_when_it_no_longer_gets_faster():
    is_warm = importlib.import_module("comparison.warm_kafka").is_warm
    busy = {"compiler_cores": 0.5, "cpu_us": 50}
    assert is_warm(busy | {"compiler_cores": 0.01}, [])
    assert not is_warm(busy, []) and not is_warm(busy, [busy | {"cpu_us": 60}])
    assert is_warm(busy, [busy | {"cpu_us": 90}, busy | {"cpu_us": 52}])


def bad_options_are_refused():
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "precious").touch()
        for words, message in ((("--keep-kafka", folder, "--no-release"), "has other contents"), (("--release", "nothing"), "cannot build"),
                               (("--release", f"{folder}/precious"), "is not an executable file")):
            done = subprocess.run([sys.executable, COMPARE, *words], capture_output=True, text=True, check=False, timeout=120)
            assert done.returncode == 1 and message in done.stderr, done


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


def the_benchmark_needs_only_the_standard_library():
    assert b"latency" in run(sys.executable, "-S", COMPARE, "--list")


def the_generator_follows_a_new_leader():
    loads = importlib.import_module("comparison.loads")
    with importlib.import_module("comparison.clusters").WeirCluster(3) as cluster:
        def first_partition(*words):
            rows = map(json.loads, cluster.admin(*words, topic, "-o", "jsonl").stdout.splitlines())
            return next((row for row in rows if row["partition"] == 0), {})

        topic = cluster.create_topic(3)
        with loads.start_generator(cluster, "produce", topic, rate=100, seconds=600) as load:
            load.begin()
            old = until(lambda: first_partition("partition", "list").get("leader"))
            new = old % 3 + 1
            cluster.must("partition", "move", topic, "-p", "0", "--onto", f"{new},{old},{6 - new - old}")
            until(lambda: cluster.admin("partition", "elect", topic) and first_partition("partition", "list").get("leader") == new)
            end = until(lambda: first_partition("offsets").get("end"))
            until(lambda: (first_partition("offsets").get("end") or 0) > end + 3, "the new leader gets batches")
            assert load.stop()["refused_batches"] > 0


tests = Tests()
for check in (rows_give_figures, a_failure_loses_no_other_result, regressions_are_flagged, the_page_gets_medians_and_a_chart,
              sqs_rows_give_figures, kafka_is_warm_when_it_no_longer_gets_faster, bad_options_are_refused,
              the_benchmark_needs_only_the_standard_library, the_generator_detects_damaged_batches, the_generator_follows_a_new_leader):
    tests.test(check)
tests.end()
