"""MirrorMaker 2 as a process that can be paused, and a Kafka for it to copy from."""
import signal
import subprocess
from typing import Self

from servers import cpu_seconds, free_port

from comparison.clusters import (
    KAFKA_JVM,
    KEEP_COMPILER_THREADS,
    Cluster,
    Failed,
    KafkaCluster,
    compiler_cpu_s,
    kafka_folder,
    last_line,
)

TASKS = 2
# It copies records only, in large batches. The long session lets it be paused while the source is filled.
SETTINGS = {"clusters": "source,target", "source->target.enabled": "true", "tasks.max": TASKS, "replication.factor": 1,
            "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
            "target.producer.batch.size": 1 << 19, "target.producer.linger.ms": 20, "source.consumer.receive.buffer.bytes": -1,
            "target.producer.send.buffer.bytes": -1, "target.session.timeout.ms": 120_000, "target.plugin.discovery": "service_load",
            **{f"{task}.enabled": "false" for task in ("emit.heartbeats", "emit.checkpoints", "sync.topic.acls", "sync.topic.configs")},
            **{f"{topic}.replication.factor": 1 for topic in ("checkpoints.topic", "heartbeats.topic", "offset-syncs.topic",
                                                              "offset.storage", "status.storage", "config.storage")}}


class SourceKafka(KafkaCluster):
    """One node. Its second listener, on `far_port`, advertises `proxy_port`."""

    def __init__(self) -> None:
        super().__init__(1)
        self.far_port, self.proxy_port = free_port(), free_port()

    def settings(self, node: int) -> dict[str, object]:
        usual = super().settings(node)
        return usual | {"listeners": f"{usual['listeners']},FAR://127.0.0.1:{self.far_port}",
                        "advertised.listeners": f"PLAINTEXT://{self.addresses[node]},FAR://127.0.0.1:{self.proxy_port}",
                        "listener.security.protocol.map": f"{usual['listener.security.protocol.map']},FAR:PLAINTEXT"}


class MirrorMaker:
    def __init__(self, source: KafkaCluster, target: Cluster, topic: str) -> None:
        jars, properties = kafka_folder("mirror-jars"), source.folder / "mirror.properties"
        self.output = source.folder / "mirror.output"
        settings = SETTINGS | {"source.bootstrap.servers": source.at, "target.bootstrap.servers": target.at, "topics": topic}
        properties.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        with open(self.output, "wb") as output:
            self.process = subprocess.Popen(["java", *KAFKA_JVM, "-Xms1g", "-Xmx1g", KEEP_COMPILER_THREADS,
                                             f"-Dlog4j2.configurationFile={source.home}/tools.properties", "-cp", f"{jars}/*",
                                             "org.apache.kafka.connect.mirror.MirrorMaker", properties, "--clusters", "target"],
                                            stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def cpu_s(self) -> float:
        """Without the JIT compiler."""
        if self.process.poll() is not None:
            raise Failed(f"MirrorMaker has exited: {last_line(self.output.read_text(errors='replace'))}")
        return cpu_seconds(self.process.pid) - compiler_cpu_s(self.process.pid)
