"""What the console shows of a tiered topic. console_test.py runs this."""
from node import until


def a_tiered_topic_shows_its_sizes_and_lag(page, cluster):
    cluster.weir("topic", "create", "archive", "-p", "1", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
    cluster.weir("produce", "archive", "a")
    until(lambda: cluster.rows("topic", "describe", "archive")[0]["partitions"][0]["remote"]["remote_end"] == 1, "the upload")
    page.go("topics/archive/partitions")
    page.sees("Local size", "Remote size", "Upload lag", "Active")
    page.inspect("tiered")
    page.go("topics")
    cluster.weir("topic", "delete", "archive", "--yes")
    page.is_quiet("status of 404")
