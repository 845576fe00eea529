"""What a workload gives the driver. The defaults do nothing."""
import dataclasses


@dataclasses.dataclass
class Client:
    """A Java client; its file in java/ lists the options."""
    kind: str
    name: str
    options: dict
    user: str = "app"
    size_min: int = 1  # a smaller run leaves it out; each client costs about a second of CPU time
    is_late: bool = False  # it starts when the faults are over and the writers have stopped


def writer(name, topics, rate=12, keys=100, repeats=20, **options):
    """`rate` is multiplied by the size of the run."""
    return Client("writer", name, {"topics": ",".join(topics), "rate": rate, "keys": keys, "repeats": repeats, **options})


def reader(name, group, topics, protocol, **how):
    return Client("reader", name, {"group": group, "topics": ",".join(topics), "protocol": protocol}, **how)


def worker(name, queue, mode="record_limit", **how):
    return Client("worker", name, {"group": queue.group, "topic": queue.topic, "mode": mode}, **how)


class Workload:
    name = ""
    topics = ()  # they are moved during the run, and read into the history at its end
    clients = ()
    expected_problems = ()  # words in findings of `weir cluster health` that the workload's own faults cause

    def set_up(self, soak):
        """Creates topics, groups and ACLs. The user "app" may already read and write everything."""

    def start(self, soak):
        """Starts its own clients, if it has others than the Java ones."""

    def faults(self):
        """Its own faults, as in faults.py."""
        return ()

    def end_faults(self, soak):
        """Undoes what they have left, and stops its own writers."""

    def unfinished(self, soak):
        """What the cluster has yet to do for it, apart from the lag of its groups; nothing if it is done."""

    def stop(self, soak):
        """Stops the rest of its own clients."""

    def close(self):
        """Runs after a failure too. It must not wait."""

    def probe(self, soak):
        """Runs last, without clients and after the topics were read, for checks that need a calm cluster. It asserts."""

    def check(self, history):
        """Yields (kind of violation, example)."""
        raise NotImplementedError
