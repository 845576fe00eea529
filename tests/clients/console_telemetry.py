"""console_test.py's test of client telemetry."""
from acl_cluster import login
from node import until
from telemetry_test import PRODUCER, gauge, is_advertised, push


def a_client_shows_its_latency_and_that_metrics_were_dropped(page, cluster):
    cluster.weir("telemetry", "subscribe", "s")
    with login(cluster.members[0].at, "admin") as client:
        until(lambda: is_advertised(client), "the subscription")
        push(client, gauge(PRODUCER + "request.latency.avg", 37) + b"".join(gauge(f"m{i}", 1) for i in range(2000)))
        page.go("cluster/clients")
        page.sees("Metrics dropped", "37 ms")
        page.inspect("telemetry")
    cluster.weir("telemetry", "unsubscribe", "s")
    page.is_quiet()
