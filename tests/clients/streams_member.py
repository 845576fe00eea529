"""A member of a streams group that sends its heartbeats by hand, for tests of what surrounds the group."""
from ask import accept, patiently
from node import until

NO_DELAY = ("group.streams.initial.rebalance.delay.ms=0", "group.streams.assignment.interval.ms=0")
TASK_LISTS = ("active_tasks", "standby_tasks", "warmup_tasks")


def word_count(group, *sources, **changelog):
    """A topology with a repartition topic and a changelog. `changelog` sets fields of the latter."""
    repartition = f"{group}-repartition"
    return {"epoch": 0, "subtopologies": [
        {"subtopology_id": "0", "source_topics": list(sources), "repartition_sink_topics": [repartition]},
        {"subtopology_id": "1", "repartition_source_topics": [{"name": repartition}],
         "state_changelog_topics": [{"name": f"{group}-changelog", **changelog}]}]}


class StreamsMember:
    def __init__(self, client, group, name, topology, **joining):
        self.client, self.group, self.name, self.epoch = client, group, name, 0
        self.tasks = {kind: [] for kind in TASK_LISTS}
        patiently(client.coordinator, group)
        self.beat(topology=topology, rebalance_timeout_ms=300000, process_id=f"process-{name}", **joining)

    def beat(self, **fields):
        """Returns the text of its statuses."""
        answer = patiently(lambda: accept(self.client.call(
            "streams_group_heartbeat", 1, group_id=self.group, member_id=self.name, member_epoch=self.epoch, **self.tasks, **fields),
            "heartbeat"))
        self.epoch = answer["member_epoch"]
        self.tasks.update({kind: answer[kind] for kind in TASK_LISTS if answer[kind] is not None})
        self.status = " ".join(status["status_detail"] for status in answer["status"] or [])
        return self.status

    def count(self, kind):
        return sum(len(tasks["partitions"]) for tasks in self.tasks[kind])

    def leave(self):
        self.epoch = -1
        self.beat()


def settle(members, active, standby=0):
    """Sends heartbeats until the members have so many tasks, evenly spread."""
    def is_settled():
        statuses = [member.beat() for member in members]
        return not any(statuses) and all(
            (m.count("active_tasks"), m.count("standby_tasks")) == (active // len(members), standby // len(members)) for m in members)
    until(is_settled, "a stable assignment")
    for member in members:
        member.beat()
