"""The faults of a soak run. Each takes the run, and returns when all nodes are running again; they may still have to catch up."""
import shutil
import signal
import time

STALL_S = 1.5, 4
DOWN_S = 0, 2


def kill(soak):
    member = soak.random.choice(soak.cluster.members)
    soak.announce(f"kill -9 node {member.number}")
    member.stop(signal.SIGKILL)
    time.sleep(soak.random.uniform(*DOWN_S))
    member.begin()


def kill_all(soak):
    soak.announce("kill -9 all nodes")
    soak.cluster.close()
    for member in soak.cluster.members:
        member.begin()


def stall(soak):
    member, seconds = soak.random.choice(soak.cluster.members), soak.random.uniform(*STALL_S)
    soak.announce(f"stall node {member.number} for {seconds:.1f} s")
    member.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    member.process.send_signal(signal.SIGCONT)


def restart(soak):
    member = soak.random.choice(soak.cluster.members)
    soak.announce(f"restart node {member.number}")
    # A process that has only just started has no signal handler yet.
    soak.cluster.run("health", at=member.at)
    member.stop()
    member.begin()


def move(soak):
    """With three nodes, a replica can only be copied after it has been removed."""
    topic = soak.random.choice([topic for workload in soak.workloads for topic in workload.topics])
    nodes = [str(member.number) for member in soak.random.sample(soak.cluster.members, 3)]
    soak.announce(f"move {topic} to nodes {','.join(nodes[:2])}, and then to {','.join(nodes[::-1])}")
    for onto in nodes[:2], nodes[::-1]:
        soak.cluster.run("partition", "move", topic, "--onto", ",".join(onto))


def replace_disk(soak):
    """As in the runbook, the cluster is healthy before and after. Losing a disk together with another copy may lose records."""
    member = soak.random.choice(soak.cluster.members)
    soak.announce(f"replace the disk of node {member.number}")
    soak.wait_for_health()
    member.stop(signal.SIGKILL)
    shutil.rmtree(member.data)
    member.begin()
    soak.cluster.run("health", "--ready", at=member.at)
    soak.wait_for_health()


ALL = kill, kill_all, stall, restart, move, replace_disk
