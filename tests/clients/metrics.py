"""Reads the Prometheus page of a node that has a `metrics_port`."""
import re
import urllib.request

from node import WAIT_S, free_port, run

LINE = re.compile(r'([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{((?:[a-z_]+="(?:\\[\\"n]|[^"\\\n])*",?)*)\})? (-?\d+(?:\.\d+)?)')


def get(node, path="/metrics", method="GET"):
    request = urllib.request.Request(f"http://127.0.0.1:{node.metrics_port}{path}", method=method)
    with urllib.request.urlopen(request, timeout=WAIT_S) as answer:
        return answer.read().decode(), answer.headers


def numbers(node):
    """{(name, labels): value}; every line must be a line of the format, every name must have its type once."""
    values, types = {}, {}
    for line in get(node)[0].splitlines():
        if line.startswith("# TYPE "):
            name, kind = line.split()[2:]
            assert name not in types and kind in ("counter", "gauge", "histogram"), line
            assert (kind == "counter") == name.endswith("_total"), line
            types[name] = kind
        elif not line.startswith("# HELP "):
            found = LINE.fullmatch(line)
            assert found, line
            assert found.group(1) in types or types[re.sub("_(bucket|sum|count)$", "", found.group(1))] == "histogram", line
            key = (found.group(1), found.group(2) or "")
            assert key not in values, line
            values[key] = float(found.group(3)) if "." in found.group(3) else int(found.group(3))
    return values


def promtool_finds_nothing_wrong(node):
    """The strict page differs only in the released names that break the rules."""
    pages = [get(node, path)[0] for path in ("/metrics", "/metrics?strict=true")]
    run("promtool", "check", "metrics", stdin=pages[1].encode())
    full, strict = (set(re.findall(r"(?m)^# TYPE (.*)", page)) for page in pages)
    sums = ("kafka_consumergroup_lag_sum", "kafka_consumergroup_current_offset_sum")
    assert full - strict == {"weir_commit_us_total counter", *(f"{name} gauge" for name in sums)}, full - strict
    assert strict - full == {f"{name} untyped" for name in sums}, strict - full


def listen(cluster):
    for member in cluster.members:
        member.metrics_port = free_port()
        member.set(f"weir.metrics.listener=127.0.0.1:{member.metrics_port}")
