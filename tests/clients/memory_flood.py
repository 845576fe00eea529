"""Floods one kind of state on a broker in a cgroup, beside an ordinary producer and consumer; then kill -9 and a restart.

    def many_things(node):                     # offers TIMES what fits in node.limit_bytes, and checks the errors that it gets
        with Client(node.at) as client:
            client.client_id = FLOOD
            ...

    tests = Tests()
    flood_tests(tests, many_things, "some.setting=1")
    tests.end()

A flood may return a function, which is called after the restart. By default each flood runs with 128 MiB and 2 cores.
WEIR_FLOOD="128:2 512:2 512:32" names other limits and core counts, and a script's arguments select floods by name.
A slow flood runs only with one of those, or with WEIR_DEPTH=thorough. Without a cgroup the tests are skipped.
"""
import contextlib
import itertools
import os
import pathlib
import sys
import threading
import time

from ask import Client, accept, patiently
from batch import batch, record
from metrics import numbers
from node import RELEASE, Node, free_port, until

MIB = 1 << 20
TIMES = 10
FLOOD = b"flood"  # the client id of floods
SIZES = [tuple(map(int, size.split(":"))) for size in os.environ.get("WEIR_FLOOD", "128:2").split()]
ROUND_PAUSE_S, ROUND_MAX_S = 0.05, 10
NUMBERS = itertools.count()


@contextlib.contextmanager
def memory_cgroup(limit_bytes):
    """A new child of this process's cgroup, without swap. Raises OSError if there can be none."""
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text(encoding="ascii").splitlines())
    if "memory" in own:
        parent, limit, swap = f"/sys/fs/cgroup/memory{own['memory']}", "memory.limit_in_bytes", "memory.swappiness"
    else:
        parent, limit, swap = f"/sys/fs/cgroup{own.get('', '')}", "memory.max", "memory.swap.max"
    group = pathlib.Path(parent, f"weir-test-{os.getpid()}-{next(NUMBERS)}")
    group.mkdir()
    try:
        with open(group / limit, "r+", encoding="ascii") as file:
            file.write(str(limit_bytes))
        if (group / swap).exists():
            (group / swap).write_text("0")
        yield group
    finally:
        group.rmdir()


def peak_bytes(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text(encoding="ascii")
    return int(status.partition("VmHWM:")[2].split()[0]) << 10


class LimitedNode(Node):
    """A broker that learns its limit from the cgroup. The kernel kills it if it uses more."""

    def __init__(self, group, limit_bytes, *settings):
        self.limit_bytes, self.metrics_port = limit_bytes, free_port()
        super().__init__(f"weir.metrics.listener=127.0.0.1:{self.metrics_port}", "group.initial.rebalance.delay.ms=0", *settings,
                         program=RELEASE)
        self.settings = tuple(setting.replace("{at}", self.at) for setting in self.settings)  # for more listeners
        self.before = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]

    def peak_bytes(self):
        return peak_bytes(self)

    def figure(self, name, kind):
        """`name` is used_bytes, allowed_bytes, refusals_total or evictions_total."""
        return numbers(self)[f"weir_memory_{name}", f'kind="{kind}"']


def join(client, group, metadata=b"", assignment=b""):
    """Becomes the only member of a classic group. Returns (member id, generation)."""
    joined = accept(client.call("join_group", 3, group_id=group, session_timeout_ms=300000, rebalance_timeout_ms=1000, member_id="",
                                protocol_type="test", protocols=[{"name": "range", "metadata": metadata}]), f"join {group}")
    member, generation = joined["member_id"], joined["generation_id"]
    accept(client.call("sync_group", 3, group_id=group, generation_id=generation, member_id=member, group_instance_id=None,
                       assignments=[{"member_id": member, "assignment": assignment}]), f"sync {group}")
    return member, generation


class Ordinary(threading.Thread):
    """An idempotent producer, and a consumer in a new group that reads and commits each record. Any error fails the test."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.client, self.group = Client(node.at), f"ordinary-{next(NUMBERS)}"
        self.rounds, self.slowest_s, self.error, self.ending = 0, 0.0, None, threading.Event()
        self.producer, _ = patiently(self.client.producer_id)
        patiently(self.client.coordinator, self.group)
        self.member = patiently(join, self.client, self.group)

    def round(self):
        value = os.urandom(100)
        data = batch(records=record(value=value), producer_id=self.producer, producer_epoch=0, sequence=self.rounds,
                     first_time=int(time.time() * 1000))
        offset = patiently(self.client.produce, "ordinary", 0, data)["base_offset"]
        until(lambda: value in self.client.fetch("ordinary", 0, offset)["records"], "the record is read")
        patiently(self.client.commit, self.group, "ordinary", {0: offset + 1}, *self.member)
        self.rounds += 1

    def run(self):
        try:
            while self.rounds == 0 or not self.ending.wait(ROUND_PAUSE_S):
                began = time.monotonic()
                self.round()
                self.slowest_s = max(self.slowest_s, time.monotonic() - began)
        except Exception as error:  # noqa: BLE001 - the main thread reports it
            self.error = error

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, *_):
        self.ending.set()
        self.join()
        self.client.socket.close()
        if kind is None:
            assert self.error is None, f"the ordinary client failed: {self.error!r}"
            assert self.slowest_s < ROUND_MAX_S, f"the ordinary client waited {self.slowest_s:.1f} s"


def flood_and_restart(node, flood):
    with Client(node.at) as client:
        client.create("ordinary", 1)
    with Ordinary(node) as first:
        after_restart = flood(node)
    with Ordinary(node) as second:
        pass
    peak = node.peak_bytes()
    node.kill9()
    node.start()
    with Client(node.at) as client:
        until(lambda: client.call("list_groups", 4, states_filter=["Dead"])["error_code"] == "NONE", "all groups are loaded")
        assert patiently(client.end_of, "ordinary", 0) == first.rounds + second.rounds
        assert patiently(client.committed, first.group)["ordinary", 0][0] == first.rounds
    with Ordinary(node):
        if after_restart:
            after_restart()
    print(f"        peak {peak // MIB} MiB, after the restart {node.peak_bytes() // MIB} MiB; slowest round {first.slowest_s:.2f} s")
    assert max(peak, node.peak_bytes()) <= node.limit_bytes


def survives(_name, flood, mib, cores, settings):
    with memory_cgroup(mib * MIB) as group, LimitedNode(group, mib * MIB, f"weir.cores={cores}", *settings) as node:
        try:
            flood_and_restart(node, flood)
        except Exception:
            print(f"        the broker's exit status: {node.process and node.process.poll()}\n{node.log_of_this_start()[-1500:]}")
            raise


def has_cgroups(tests, name):
    """Counts the test as skipped if there are none."""
    try:
        with memory_cgroup(MIB):
            return True
    except OSError as error:
        tests.skip(name, f"cannot create a memory cgroup: {error}")
        return False


def flood_tests(tests, flood, *settings, is_slow=False):
    wants_slow = os.environ.get("WEIR_DEPTH") == "thorough" or "WEIR_FLOOD" in os.environ
    if flood.__name__ not in sys.argv[1:] and (sys.argv[1:] or (is_slow and not wants_slow)):
        return
    name = flood.__name__.replace("_", " ")
    if not has_cgroups(tests, name):
        return
    for mib, cores in SIZES:
        tests.test(survives, name, flood, mib, cores, settings)
