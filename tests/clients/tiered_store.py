"""Settings and steps for tests of tiered topics whose store is a temporary directory."""
import contextlib
import pathlib
import tempfile

from cli import rows, weir
from node import until

FAST = ("log.retention.check.interval.ms=100", "weir.remote.snapshot.interval.ms=100", "weir.remote.heartbeat.interval.ms=200",
        "weir.remote.state.topic.num.partitions=1", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1")
SECURED = ("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
SLOW_HEARTBEAT = "weir.remote.heartbeat.interval.ms=1000"
SUPER_USER = "super.users=User:ANONYMOUS"
TIERED = ("-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0", "-c", "local.retention.ms=1")
SCHEMA = '{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}'


@contextlib.contextmanager
def directory():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        yield pathlib.Path(folder), (f"weir.remote.url=file://{folder}", *FAST)


def partitions(at, topic):
    return rows(at, "topic", "describe", topic)[0]["partitions"]


def await_upload(at, topic):
    until(lambda: all(p["remote"]["remote_end"] == p["end"] == p["remote"]["local_start"] for p in partitions(at, topic)))


def archive(at, topic, *values):
    weir(at, "produce", topic, "-p", "0", *values)
    await_upload(at, topic)


def newest(store, series):
    with contextlib.suppress(FileNotFoundError, ValueError):
        return max(path for path in store.glob(f"clusters/*/{series}-*") if path.suffix != ".partial").read_bytes()
    return b""


def await_snapshots(store, *texts):
    until(lambda: newest(store, "offsets") and all(text in newest(store, "metadata") + newest(store, "offsets") for text in texts))


def consume(at, topic, *options):
    return weir(at, "consume", topic, "-e", *options)[0].split()


def states(at):
    return {row["topic"]: (row["state"], row["cluster"]) for row in rows(at, "remote", "list")}
