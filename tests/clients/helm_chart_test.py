#!/usr/bin/env python3
"""What the Helm chart renders, and the queries of the autoscaling example. tests/suites/helm runs the chart on Kubernetes."""
import json
import os
import pathlib
import subprocess
import tempfile
import urllib.request

import yaml
from node import CLI, WAIT_S, Node, Tests, free_port, missing, run, until

DOCKER = pathlib.Path(__file__).resolve().parents[2] / "docker"
EVERYTHING = ("--set", "racks.enabled=true,external.enabled=true,external.domain=example.com,monitoring.podMonitor=true",
              "--set", "remote.url=s3://bucket/a,backup.enabled=true,backup.keySecret=key,storage.expandTo=1Ti,commonLabels.team=a",
              "--set-file", f"monitoring.rules={DOCKER}/monitoring/alerts.yml,monitoring.dashboard={DOCKER}/monitoring/dashboard.json",
              "-f", f"{DOCKER}/autoscaling/values.yml")


def template(*words, values=""):
    return subprocess.run(["helm", "template", "weir", DOCKER / "helm/weir", "--kube-version=1.34.0", "-f", "-", *words], input=values,
                          env=os.environ | {"KUBECONFIG": os.devnull}, capture_output=True, text=True, timeout=WAIT_S, check=False)


def render(*words, values=""):
    done = template(*words, values=values)
    assert done.returncode == 0, done.stderr
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(done.stdout) if each}


def pod(objects, owner="StatefulSet/weir"):
    return objects[owner]["spec"]["template"]


def settings(objects):
    return pod(objects)["metadata"]["annotations"]["weir/server"]


def rendering_is_deterministic_and_has_no_secrets():
    objects = render(*EVERYTHING)
    assert objects == render(*EVERYTHING, "--is-upgrade")
    assert not any(name.startswith("Secret/") for name in objects)
    assert objects["PrometheusRule/weir"]["spec"] == yaml.safe_load((DOCKER / "monitoring/alerts.yml").read_text())
    assert json.loads(objects["ConfigMap/weir-dashboard"]["data"]["weir.json"])["panels"]


def a_rollback_drains_but_applies_no_old_definitions():
    hooks = {name: each["metadata"]["annotations"]["helm.sh/hook"] for name, each in render(*EVERYTHING).items() if each["kind"] == "Job"}
    assert "pre-rollback" in hooks["Job/weir-prepare"] and "rollback" not in hooks["Job/weir-apply"]


def scaling_restarts_no_pod():
    three, five = render(*EVERYTHING), render(*EVERYTHING, "--set", "replicas=5")
    assert pod(three) == pod(five)
    assert five.keys() - three.keys() == {"Service/weir-3-external", "Service/weir-4-external"}


def a_deleted_pod_serves_until_the_services_have_dropped_it():
    plain = {f"{each['kind']}/weir": each for each in yaml.safe_load_all((DOCKER / "kubernetes.yml").read_text())}
    for spec in pod(render())["spec"], pod(plain)["spec"]:
        program, seconds = spec["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]
        assert program == "/bin/sleep" and 0 < int(seconds) < spec["terminationGracePeriodSeconds"] / 2


def jobs_have_valid_scripts_and_get_no_client_traffic():
    objects = render()
    for job in pod(objects, "Job/weir-prepare"), pod(objects, "Job/weir-finish"):
        script = job["spec"]["containers"][0]["command"][2]
        run("sh", "-n", "-c", script)
        assert "$$" not in script, "Kubernetes turns $$ into $"
        assert not objects["Service/weir"]["spec"]["selector"].items() <= job["metadata"]["labels"].items()


def the_broker_accepts_the_settings():
    values = r"config: {log.retention.ms: 604800000, weir.new.queues.delete.finished: false, broker.rack: 'a\b', log.cleanup.policy: [delete]}"
    expected = {"log.retention.ms=604800000", "weir.new.queues.delete.finished=false", r"broker.rack=a\\b", "num.partitions=4"}
    for words in EVERYTHING, ("--set", "auth.mode=mtls"), ("--set", "auth.mode=none,tls.enabled=false,voters=1,replicas=1"):
        text = settings(render(*words, "--set", "config.num.partitions=4", values=values))
        assert expected <= set(text.splitlines()), text
        with tempfile.NamedTemporaryFile("w", prefix="weir-test-") as file:
            print(text, "node.id=0", sep="\n", file=file, flush=True)
            run(CLI, "config", "check", file.name)


def each_volume_is_a_log_directory():
    one, three = render(), render("--set", "storage.volumes=3")
    assert one == render("--set", "storage.volumes=null")
    assert one["StatefulSet/weir"]["metadata"]["annotations"]["weir/fixed"] == "voters=3 storage.size=10Gi storage.className="
    for objects, names in (one, ["data"]), (three, ["data", "data2", "data3"]):
        assert [claim["metadata"]["name"] for claim in objects["StatefulSet/weir"]["spec"]["volumeClaimTemplates"]] == names
        mounts = {mount["name"]: mount["mountPath"] for mount in pod(objects)["spec"]["containers"][0]["volumeMounts"]}
        assert "log.dirs=" + ",".join(mounts[name] + "/weir" for name in names) in settings(objects).splitlines()
        job = pod(objects, "Job/weir-prepare")["spec"]["containers"][0]
        script = "".join((DOCKER / f"helm/weir/scripts/{name}.sh").read_text() for name in ("common", "prepare"))
        kubectl = 'kubectl() { [ "$2" != pvc ] || printf "persistentvolumeclaim/%s\\n" data-weir-0 data3-weir-2 data4-other-7; }\n'
        done = subprocess.run(["sh", "-c", kubectl + script.replace("/tmp/client.properties", os.devnull)], text=True,
                              env={each["name"]: each.get("value", "") for each in job["env"]}, capture_output=True, timeout=WAIT_S, check=False)
        assert done.returncode == 0 if objects is three else "data3-weir-2 may hold replicas" in done.stderr, done.stderr


def mistakes_are_refused():
    for value, reason in (("replicas=2", "less than voters"), ("replicaCount=5", "replicaCount"), ("voters=2", "voters"),
                          ("config.log.dirs=/tmp", "cannot set log.dirs"), ("external.enabled=true", "external.domain"),
                          ("backup.enabled=true", "remote.url"), ("tls.enabled=false", "plaintext.login"),
                          ("tls.enabled=false,auth.mode=mtls", "needs tls.enabled"), ("tls.nodeSubject=CN=a", "tls.existingSecret"),
                          ("fullnameOverride=a.b", "begin with a letter"),
                          ("external.enabled=true,external.type=NodePort,external.host=a,external.sourceRanges={x}", "LoadBalancer")):
        done = template("--set", value)
        assert done.returncode != 0 and reason in done.stderr, (value, done.stderr)


def a_directory_as_the_object_store_must_outlast_the_pods():
    for url, source, accepted in (("remote.url=file:///store/a", "nfs", True), ("remote.url=file:///store", "emptyDir", False),
                                  ("remote.url=file:///store2", "nfs", False), ("config.weir.remote.url=file:///tmp/a", "nfs", False)):
        values = {"extraVolumes": [{"name": "a", source: {}}], "extraVolumeMounts": [{"name": "a", "mountPath": "/store/"}]}
        done = template("--set", url, values=json.dumps(values))
        assert done.returncode == 0 if accepted else "would be lost" in done.stderr, (url, done.stderr)


def openshift_chooses_the_user_and_old_kubernetes_gets_no_policy():
    objects = render("--api-versions=security.openshift.io/v1", "--kube-version=1.28.0")
    assert not any(word in json.dumps(objects) for word in ("runAsUser", "fsGroup\"", "ValidatingAdmissionPolicy"))


def the_autoscaling_queries_count_the_waiting_records():
    address = f"127.0.0.1:{free_port()}"
    queries = [each["spec"]["triggers"][0]["metadata"]["query"]
               for each in yaml.safe_load_all((DOCKER / "autoscaling/scalers.yml").read_text())]

    def results_are(*counts):
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=WAIT_S) as page:
            samples = [line.rsplit(" ", 1) for line in page.read().decode().splitlines() if 'topic="' in line]
        case = {"interval": "1m",
                "input_series": [{"series": name.replace("{", '{job="default/weir",', 1), "values": value} for name, value in samples],
                "promql_expr_test": [{"expr": query, "exp_samples": [{"labels": "{}", "value": count}]}
                                     for query, count in zip(queries, counts, strict=True)]}
        file = pathlib.Path(node.data, "queries.yml")
        file.write_text(json.dumps({"tests": [case]}))
        return subprocess.run(["promtool", "test", "rules", file], capture_output=True, timeout=WAIT_S, check=False).returncode == 0

    with Node(f"weir.metrics.listener={address}") as node:
        for command in "topic create invoices -p 2", "share create mailers emails", "produce invoices a b c d e", "produce emails a b c":
            run(CLI, *command.split(), "-b", node.at)
        until(lambda: results_are(5, 3), "records count before any worker has run")
        run(CLI, "consume", "invoices", "-g", "billing", "-n", "3", "-b", node.at)
        run(CLI, "share", "work", "mailers", "emails", "-n", "3", "-b", node.at, "--", "true")
        until(lambda: results_are(2, 0), "finished records do not count")


def main():
    tests = Tests()
    if missing("helm"):
        tests.skip("the Helm chart", "helm is not installed")
    else:
        for test in (rendering_is_deterministic_and_has_no_secrets, a_rollback_drains_but_applies_no_old_definitions, scaling_restarts_no_pod,
                     jobs_have_valid_scripts_and_get_no_client_traffic, the_broker_accepts_the_settings, mistakes_are_refused,
                     each_volume_is_a_log_directory, a_deleted_pod_serves_until_the_services_have_dropped_it,
                     a_directory_as_the_object_store_must_outlast_the_pods, openshift_chooses_the_user_and_old_kubernetes_gets_no_policy):
            tests.test(test)
    if missing("promtool"):
        tests.skip("the autoscaling queries", "promtool is not installed")
    else:
        tests.test(the_autoscaling_queries_count_the_waiting_records)
    tests.end()


main()
