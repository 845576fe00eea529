"""The row of streams groups: 1,000 members with 10,000 tasks join at once, and then one of them restarts (tests/bench/streams_load.c)."""
import resource

from comparison.clusters import Cluster, NotRun
from comparison.loads import Figures, Load, program, run_load
from comparison.workloads import Size

PARTITIONS = 100


def rebalance(cluster: Cluster, _: Size) -> Figures:
    """The brokers have their default delays and intervals, so those make up most of the times."""
    if "streams.version" not in cluster.admin("feature", "list").stdout:
        raise NotRun("it has no streams groups")
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    source, changelog = cluster.create_topic(PARTITIONS), cluster.create_topic(PARTITIONS)
    run_load("weir_streams_load", cluster, f"{source}-warm", source, changelog, "hurry")
    cluster.wait_until_idle()
    with Load(cluster, [program("weir_streams_load"), cluster.at, source, source, changelog], 0) as load:
        join, restart = load.window(), load.window()
        load.process.wait()
    return {"stable_s": join["seconds"], "cpu_ms": join["cpu_s"] * 1000, "restart_cpu_ms": restart["cpu_s"] * 1000,
            "others_moved": restart["others_moved"]}
