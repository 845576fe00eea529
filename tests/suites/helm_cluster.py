"""Namespaces, releases and clients for tests/suites/helm. Every call names the kubectl context and a namespace of its own."""
import argparse
import json
import pathlib
import secrets
import subprocess
import time
from collections.abc import Callable
from typing import Any

DOCKER = pathlib.Path(__file__).resolve().parents[2] / "docker"
CHART = str(DOCKER / "helm/weir")
WAIT_S = 600
BATCH = 12
WRITER = f"""
until weir profile create test -b weir:9092 --ca-file /login/ca.crt --user admin </login/password; do sleep 1; done
for batch in $(seq 100000); do
    if [ -e /tmp/write ]; then
        seq {BATCH} | sed "s/.*/& $batch-&/" | weir produce orders --input '%k %v' >/dev/null &&
            echo "acknowledged $batch" || echo "failed $batch"
    fi
    sleep 1
done
"""


class CommandError(Exception):
    pass


def run(*words: str, text: str = "") -> str:
    done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=3 * WAIT_S, check=False)
    if done.returncode != 0:
        raise CommandError(f"{' '.join(words)}: status {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done.stdout


def refused(action: Callable[[], object], reason: str) -> str:
    try:
        action()
    except CommandError as error:
        message = str(error).partition("\n")[2]
        if reason not in message:
            raise
        return message
    raise AssertionError(f"not refused: {reason}")


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline, last = time.monotonic() + WAIT_S, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except CommandError as error:
            last = str(error)
        time.sleep(2)
    raise AssertionError(f"timed out: {what}\n{last}")


def image_values(image: str) -> dict[str, str]:
    repository, _, tag = image.rpartition(":")
    return {"repository": repository, "tag": tag}


class Namespace:
    """Holds at most one release, named weir. `values` are those of its next upgrade."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.name = options, f"weir-test-{secrets.token_hex(4)}"
        self.values: dict[str, Any] = {
            "image": image_values(options.image),
            "jobs": {"image": options.image} | ({"kubectlImage": options.kubectl_image} if options.kubectl_image else {}),
            "resources": {"requests": {"cpu": "50m", "memory": "256Mi"}},
            "storage": {"size": "2Gi"},
            "podSecurityContext": {"runAsUser": 54321, "runAsGroup": 0, "fsGroup": 54321},
            "config": {"weir.cores": 1, "offsets.topic.num.partitions": 3, "share.coordinator.state.topic.num.partitions": 3,
                       "weir.remote.s3.metadata.endpoint": "none"}}
        self.kubectl("create", "namespace", self.name)
        wait_until(lambda: self.get("serviceaccount/default"), "the namespace is set up")

    def delete(self) -> None:
        self.helm("uninstall", "weir", "--ignore-not-found")
        self.kubectl("delete", "validatingadmissionpolicy,validatingadmissionpolicybinding", f"weir.{self.name}", "--ignore-not-found")
        self.kubectl("delete", "namespace", self.name, "--wait=false", "--ignore-not-found")

    def kubectl(self, *words: str, text: str = "") -> str:
        return run("kubectl", "--context", self.options.context, "-n", self.name, *words, text=text)

    def helm(self, *words: str, text: str = "") -> str:
        return run("helm", "--kube-context", self.options.context, "-n", self.name, *words, text=text)

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def apply(self, *objects: Any) -> None:
        self.kubectl("apply", "-f", "-", text=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def secret(self, name: str, **keys: str) -> None:
        self.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": keys})

    def upgrade(self, *words: str) -> str:
        """Returns the revision."""
        output = self.helm("upgrade", "--install", "weir", CHART, "-f", "-", "-o", "json", f"--timeout={WAIT_S}s", *words,
                           text=json.dumps(self.values))
        return str(json.loads(output.splitlines()[-1])["version"])

    def uninstall(self) -> None:
        """Waits for the pods to stop. Helm 4.2's --wait can give up long before its timeout."""
        self.helm("uninstall", "weir", "--cascade=foreground")
        wait_until(lambda: not self.kubectl("get", "statefulset/weir", "--ignore-not-found"), "the brokers have stopped")

    def rollback(self, revision: str) -> None:
        self.helm("rollback", "weir", revision, f"--timeout={WAIT_S}s")

    def wait_for_job(self, name: str) -> None:
        wait_until(lambda: self.get("job", name)["status"].get("conditions"), f"{name} ends")
        if any(each["type"].startswith("Fail") for each in self.get("job", name)["status"]["conditions"]):
            raise CommandError(f"{name} failed\n" + self.kubectl("logs", f"job/{name}"))

    def weir(self, *words: str, pod: str = "weir-0") -> str:
        return self.kubectl("exec", pod, "--", "weir", *words)

    def rows(self, *words: str) -> list[Any]:
        return [json.loads(line) for line in self.weir(*words, "-o", "jsonl").splitlines()]

    def wait_for_brokers(self, count: int) -> None:
        wait_until(lambda: [node["replicas"] > 0 for node in self.rows("cluster", "status")] == [True] * count,
                   f"exactly {count} brokers exist, and all have replicas")
        wait_until(lambda: self.weir("cluster", "health") is not None, "the cluster is healthy")

    def voter_processes(self) -> list[str]:
        return [pod["status"]["containerStatuses"][0]["containerID"] for pod in self.get("pod", "weir-0", "weir-1", "weir-2")["items"]]

    def start_pod(self, name: str, container: dict[str, Any], volume: dict[str, Any], path: str) -> None:
        container |= {"name": name, "imagePullPolicy": "IfNotPresent", "volumeMounts": [{"name": "files", "mountPath": path}]}
        self.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
                    "spec": {"containers": [container], "volumes": [volume | {"name": "files"}], "restartPolicy": "Never",
                             "securityContext": {"runAsUser": 1000}, "terminationGracePeriodSeconds": 1}})
        self.kubectl("wait", "--for=condition=Ready", f"pod/{name}", f"--timeout={WAIT_S}s")

    def start_client(self) -> None:
        """The pod `client` logs in as admin, and writes to the topic orders while /tmp/write exists."""
        sources = [{"secret": {"name": "weir-admin"}}, {"secret": {"name": "weir-tls", "items": [{"key": "ca.crt", "path": "ca.crt"}]}}]
        self.start_pod("client", {"image": self.options.image, "command": ["/bin/sh", "-c", WRITER]},
                       {"projected": {"sources": sources}}, "/login")
        wait_until(lambda: self.weir("profile", "show", "test", pod="client"), "the client has its profile")

    def batches(self, outcome: str) -> list[str]:
        return [line.split()[1] for line in self.kubectl("logs", "client").splitlines() if line.startswith(outcome + " ")]

    def check_records(self, batches: list[str]) -> None:
        records = self.weir("consume", "orders", "-e", pod="client").split()
        lost = {f"{batch}-{i + 1}" for batch in batches for i in range(BATCH)} - set(records)
        assert not lost, f"lost {len(lost)} records, such as {min(lost)}"
        assert len(records) == len(set(records)), "records were repeated"
