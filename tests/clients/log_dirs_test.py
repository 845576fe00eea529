#!/usr/bin/env python3
"""A node with several log.dirs: what Kafka's requests show, and what operators do to its directories."""
import os
import shutil
from pathlib import Path

from ask import BROKER, Client, Refused, patiently
from batch import batch
from disk.mounted import EXT4, Disk, inside
from node import CLI, Node, Tests, run, until

PARTITIONS = 6
PATIENT = "log.dir.failure.timeout.ms=1200000"  # on a loaded machine, a directory with a file system of its own could stall


def use(node, *names):
    node.set("log.dirs=" + ",".join(f"{node.data}/{name}" for name in names))


def restart(node, *names):
    node.stop()
    use(node, *names)
    node.start()


def directories(node):
    with Client(node.at) as client:
        return {Path(d["log_dir"]).name: d for d in client.call("describe_log_dirs", 5, topics=None)["results"]}


def placed(node, topic):
    return {name: [p["partition_index"] for t in d["topics"] if t["name"] == topic for p in t["partitions"]]
            for name, d in directories(node).items()}


def fill(node, topic):
    with Client(node.at) as client:
        client.create(topic, PARTITIONS)
        for partition in range(PARTITIONS):
            patiently(client.produce, topic, partition, batch(3))


def offline(node, topic):
    """Also checks that the other partitions have their records."""
    with Client(node.at) as client:
        partitions = client.call("metadata", 12, topics=[{"name": topic}])["topics"][0]["partitions"]
        for p in partitions:
            assert p["leader_id"] == -1 if p["offline_replicas"] else client.end_of(topic, p["partition_index"]) == 3, p
        return [p["partition_index"] for p in partitions if p["offline_replicas"]]


def refusal(function, *arguments):
    try:
        function(*arguments)
    except (Refused, RuntimeError) as error:
        return str(error)
    raise AssertionError("it was accepted")


def grown(node):
    """Returns the partitions of t in the directory a."""
    restart(node, "a", "data", "b")
    fill(node, "t")
    assert all(placed(node, "t").values())
    return placed(node, "t")["a"]


def directories_are_added_and_reordered(node):
    fill(node, "old")
    assert not Path(node.data, "data/directories").exists()
    Path(node.data, "a/lost+found").mkdir(parents=True)
    restart(node, "a", "data", "b")
    fill(node, "t")
    before = placed(node, "t")
    assert before["a"] and before["b"] and all(d["usable_bytes"] > 0 for d in directories(node).values())
    node.kill9()
    restart(node, "b/", "a", "data")
    assert placed(node, "t") == before and offline(node, "t") == offline(node, "old") == []


def a_disk_vanishes_and_is_replaced(node):
    on_a = grown(node)
    with Client(node.at) as client:
        client.create("empty", PARTITIONS)
    os.rename(f"{node.data}/a", f"{node.data}/away")
    until(lambda: directories(node)["a"]["error_code"] != "NONE")
    until(lambda: b"offline or not in log.dirs" in run(CLI, "-b", node.at, "cluster", "health", expect=7))
    os.mkdir(f"{node.data}/a")
    restart(node, "a", "data", "b")
    assert os.listdir(f"{node.data}/a") == [] and offline(node, "t") == on_a
    with Client(node.at) as client:
        assert "STORAGE_ERROR" in refusal(client.produce, "t", on_a[0], batch(1))
    assert placed(node, "empty")["b"]
    Path(node.data, "a/new-disk").touch()
    restart(node, "a", "data", "b")
    assert directories(node)["a"]["error_code"] == "NONE" and offline(node, "t") == on_a
    restart(node, "a", "data", "b", "away")
    assert offline(node, "t") == []


def a_directory_is_forgotten_when_nothing_is_missing(node):
    on_a = grown(node)
    restart(node, "data", "b")
    assert offline(node, "t") == on_a
    with Client(node.at) as client:
        client.delete("t")
    restart(node, "data", "b")
    restart(node, "data", "b", "c", "a")
    assert [name for name, d in directories(node).items() if d["error_code"] != "NONE"] == ["a"]


def wrong_directories_are_refused(node):
    grown(node)
    node.stop()
    shutil.copytree(f"{node.data}/data", f"{node.data}/older")
    restart(node, "a", "data", "b")
    os.symlink("a", f"{node.data}/alias")
    with Node() as other:
        restart(other, "data", "a")
        other.stop()
        shutil.copytree(f"{other.data}/a", f"{node.data}/foreign")
    for names, why in (("a", "one of several"), ("unmounted a b", "no directory has"), ("older a b", "older copy"),
                       ("older data", "list only one"), ("data a alias", "same directory"), ("data foreign", "another node")):
        assert why in refusal(restart, node, *names.split()), names
    log = next(Path(node.data, "a/topics/t").iterdir())
    shutil.copytree(log, Path(node.data, "b/topics/t", log.name))
    assert "is in both" in refusal(restart, node, "data", "a", "b")
    shutil.rmtree(log)
    node.start()
    assert offline(node, "t") == []


def cordoned_directories_get_no_replicas(node):
    on_a = grown(node)
    with Client(node.at) as client:
        def cordon(*names):
            client.alter(BROKER, "1", {"cordoned.log.dirs": ",".join(f"{node.data}/{name}" for name in names)})

        def move(name):
            wish = {"path": f"{node.data}/{name}", "topics": [{"name": "t", "partitions": on_a[:1]}]}
            return client.call("alter_replica_log_dirs", 2, dirs=[wish])["results"][0]["partitions"][0]["error_code"]

        assert "INVALID_REQUEST" in refusal(cordon, "unknown")
        cordon("b")
        fill(node, "later")
        assert directories(node)["b"]["is_cordoned"] and placed(node, "later")["b"] == []
        assert [move(name) for name in ("a", "a/", "b", "data")] == ["NONE", "LOG_DIR_NOT_FOUND", "INVALID_REPLICA_ASSIGNMENT", "NONE"]
        cordon("a", "b", "data")
        assert "INVALID_REPLICATION_FACTOR" in refusal(client.create, "nowhere", 1)


def only_a_new_node_follows_metadata_log_dir(node):
    fill(node, "t")
    node.set(f"metadata.log.dir={node.data}/metadata")
    restart(node, "data")
    assert offline(node, "t") == [] and not Path(node.data, "metadata").exists()
    restart(node, "a")
    fill(node, "t")
    node.kill9()
    node.start()
    assert placed(node, "t") == {"a": list(range(PARTITIONS))} and offline(node, "t") == []
    os.rename(f"{node.data}/metadata", f"{node.data}/away")
    assert node.end(None) != 0 and "the disk with the metadata has failed" in Path(node.data, "log").read_text()
    assert "start failed" not in Path(node.data, "log").read_text()


def a_real_disk_fails_and_comes_back():
    with Disk(EXT4) as disk, Node(PATIENT) as node:
        os.symlink(disk.folder, f"{node.data}/a")
        node.set(f"cordoned.log.dirs={node.data}/data")
        restart(node, "data", "a")
        fill(node, "t")
        disk.say("refuse")
        with Client(node.at) as client:
            assert "STORAGE_ERROR" in refusal(client.produce, "t", 0, batch(1))
        until(lambda: directories(node)["a"]["error_code"] != "NONE")
        fill(node, "later")
        node.stop()
        disk.cut_power()
        node.start()
        assert offline(node, "t") == offline(node, "later") == []


def main():
    tests, obstacle = Tests(), inside()
    if obstacle:
        tests.skip("a real disk that fails", obstacle)
    else:
        tests.test(a_real_disk_fails_and_comes_back)
    for test in (directories_are_added_and_reordered, a_disk_vanishes_and_is_replaced, a_directory_is_forgotten_when_nothing_is_missing,
                 wrong_directories_are_refused, cordoned_directories_get_no_replicas, only_a_new_node_follows_metadata_log_dir):
        with Node("node.id=1") as node:
            tests.test(test, node)
    tests.end()


if __name__ == "__main__":
    main()
