"""Three nodes as if on three machines: each has a network of its own, behind one switch, and a small disk.

    why_not = inside(PROGRAMS, (), ALSO)           disk/mounted.py: in namespaces of our own
    with Lab() as lab:
        lab.members[0].cut(lab.members[1])         both ways
        lab.members[0].heal()

The kernel takes networks, mounts and processes back when the script has ended, whatever ended it. There is no way out of the
networks: nothing but the nodes and the clients of the test can be reached.
"""
import contextlib
import os
import shutil
import signal
import subprocess

from cluster import NODES, Cluster, Member
from node import WEIR, run

ALSO, PROGRAMS = ("--net",), ("ip", "iptables", "tc")
SWITCH, PORT, CONTROLLER_PORT = "switch0", 9092, 9093
DISK_MEBIBYTES, LEFT_BYTES = 1500, 1 << 20
SLOW = ("tbf", "rate", "2mbit", "burst", "20kb", "latency", "200ms")


def address(number):
    return f"10.78.0.{number}"


class Machine(Member):
    def __init__(self, number, folder, binary=WEIR):
        super().__init__(number, folder, binary)
        self.name, self.host = f"node{number}", address(number)
        self.at = f"{self.host}:{PORT}"
        self.before = ("ip", "netns", "exec", self.name)
        self.set_network()
        self.disk = self.data
        os.mkdir(self.disk)
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_MEBIBYTES}m", "weir-test", self.disk)

    def set_network(self):
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", f"port{self.number}", "type", "veth", "peer", "name", "net0", "netns", self.name)
        run("ip", "link", "set", f"port{self.number}", "master", SWITCH, "up")
        run("ip", "-n", self.name, "addr", "add", f"{self.host}/24", "dev", "net0")
        run("ip", "-n", self.name, "link", "set", "net0", "up")
        run("ip", "-n", self.name, "link", "set", "lo", "up")

    def write_settings(self):
        """Each machine has the same ports, at an address of its own."""
        voters = ",".join(f"{n}@{address(n)}:{CONTROLLER_PORT}" for n in range(1, NODES + 1))
        self.set(f"process.roles=broker,controller\ncontroller.quorum.voters={voters}\n"
                 f"listeners=PLAINTEXT://{self.host}:{PORT},CONTROLLER://{self.host}:{CONTROLLER_PORT}\n"
                 f"controller.listener.names=CONTROLLER\nlog.dirs={self.disk}/data\n"
                 "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n"
                 "offsets.topic.replication.factor=3\nlog.segment.bytes=4000000\nfile.delete.delay.ms=1000\n"
                 "metadata.log.max.record.bytes.between.snapshots=20000\n")

    def drop(self, chain, *match):
        run(*self.before, "iptables", "-A", chain, *match, "-j", "DROP")

    def cut(self, other=None):
        """Both ways, from one other machine or from all."""
        for chain, side in (("INPUT", "-s"), ("OUTPUT", "-d")):
            self.drop(chain, *((side, other.host) if other else ("-i" if side == "-s" else "-o", "net0")))

    def deaf(self, other):
        """It still sends to the other one, and hears nothing of it."""
        self.drop("INPUT", "-s", other.host)

    def lossy(self):
        self.drop("INPUT", "-i", "net0", "-m", "statistic", "--mode", "random", "--probability", "0.1")

    def slow(self):
        run(*self.before, "tc", "qdisc", "add", "dev", "net0", "root", *SLOW)

    def fill_disk(self):
        free = os.statvfs(self.disk)
        with open(f"{self.disk}/ballast", "wb") as file, contextlib.suppress(OSError):  # the node was quicker: it is full
            os.posix_fallocate(file.fileno(), 0, max(free.f_bavail * free.f_frsize - LEFT_BYTES, 1))

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def kill(self):
        if self.process.poll() is None:
            self.end(signal.SIGKILL)

    def heal(self):
        run(*self.before, "iptables", "-F")
        subprocess.run([*self.before, "tc", "qdisc", "del", "dev", "net0", "root"], capture_output=True, check=False)
        if os.path.exists(f"{self.disk}/ballast"):
            os.remove(f"{self.disk}/ballast")
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGCONT)
        else:
            self.start()


class Lab(Cluster):
    """Its members are machines."""

    def make_members(self, binary):
        os.makedirs("/run/netns", exist_ok=True)
        run("mount", "-t", "tmpfs", "weir-test", "/run/netns")
        run("ip", "link", "add", "name", SWITCH, "type", "bridge")
        run("ip", "addr", "add", f"{address(254)}/24", "dev", SWITCH)
        run("ip", "link", "set", SWITCH, "up")
        run("ip", "link", "set", "lo", "up")
        machines = [Machine(i + 1, self.folder, binary) for i in range(NODES)]
        for machine in machines:
            machine.write_settings()
        return machines

    def __exit__(self, kind, *rest):
        try:
            super().__exit__(kind, *rest)
        finally:
            for machine in self.members:
                run("umount", machine.disk)
            shutil.rmtree(self.folder, ignore_errors=True)
