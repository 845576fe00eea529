"""A share group's settings, and the checks of its deliveries. Each check yields (kind of violation, example).

A worker may see a record long after its lock has gone. As in Kafka, its verdict is then even confirmed, without effect, if the record
has been finished meanwhile. So most checks look only at effective deliveries: confirmed ones that nothing else can have overtaken.
"""
import collections
import dataclasses

from history import place_of

CLOCK_SLACK_MS = 1000  # a node reads the clock once for each round of its event loop


@dataclasses.dataclass
class Queue:
    group: str
    topic: str
    attempts: int = 4
    backoff_ms: int = 0
    ttl_ms: int = 0
    key_order: bool = False
    region: str = ""  # a filter on this header
    read_committed: bool = False
    has_dead_letters: bool = True

    @property
    def dead_letter_topic(self):
        return f"dlq.{self.group}"

    def create(self, cluster, user="admin"):
        cluster.run("share", "create", self.group, self.topic, "--attempts", self.attempts, "--backoff", f"{self.backoff_ms}ms",
                    "--order", "key" if self.key_order else "none", "--dlq", self.dead_letter_topic if self.has_dead_letters else "none",
                    *(("--ttl", f"{self.ttl_ms}ms") if self.ttl_ms else ()), *(("--filter", f"header.region = {self.region}") if self.region else ()),
                    *(("-c", "share.isolation.level=read_committed") if self.read_committed else ()), user=user)

    def expiry(self, send):
        """In milliseconds since 1970, or None."""
        by_ttl = max(send["timestamp"], send["due"] or 0) + self.ttl_ms if self.ttl_ms else None
        return min((ms for ms in (send["expires"], by_ttl) if ms is not None), default=None)


def jobs_of(history, queue):
    """The stored records that the group must deal with, by id."""
    jobs, job_ids = {}, set()
    for record in history.of("stored", topic=queue.topic):
        send = history.sent.get(record["id"])
        if send and send["job_id"] not in job_ids and queue.region in ("", send["region"]):
            jobs[record["id"]] = record
        if send and send["job_id"]:
            job_ids.add(send["job_id"])
    return jobs


def is_effective(delivery, confirm, deliveries, letters):
    """`deliveries` and `letters` are those of its job. A lock that ends raises the count, except at a change of leader."""
    def overtakes(other):
        return other["count"] > delivery["count"] or (other["count"] == delivery["count"] and other["client"] != delivery["client"])

    return (confirm is not None and not any(other["at"] < confirm["at"] and overtakes(other) for other in deliveries)
            and not any(letter["timestamp"] <= confirm["ms"] for letter in letters))


def by_id(events):
    found = collections.defaultdict(list)
    for event in events:
        found[event["id"]].append(event)
    return found


def check_attempts(queue, send, deliveries):
    """The deliveries of one job."""
    expiry, previous = queue.expiry(send), None
    for delivery in deliveries:
        if delivery["ms"] < (send["due"] or 0):
            yield "a job was delivered early", (delivery, send)
        if expiry and expiry < max(send["timestamp"], delivery["connected_ms"]) - CLOCK_SLACK_MS:
            yield "a job was delivered after it had expired", (delivery, send)
        if delivery["count"] > queue.attempts:
            yield "a job was delivered too often", delivery
        if not delivery["effective"]:
            continue
        if previous and previous["verdict"] != "release":
            yield f"a job was delivered again after a confirmed {previous['verdict']}", (previous, delivery)
        elif previous and delivery["count"] <= previous["count"]:
            yield "a confirmed attempt was not counted", (previous, delivery)
        elif previous and delivery["ms"] < previous["ms"] + queue.backoff_ms * 2 ** (previous["count"] - 1):
            yield "a job was retried before its back-off ended", (previous, delivery)
        previous = delivery


def check_dead_letter(queue, send, deliveries, letter):
    expiry = queue.expiry(send)
    if letter["repeats"] != send["repeats"] or letter["key"] != send["key"]:
        yield "a dead letter differs from its job", letter
    if any(delivery["effective"] and delivery["verdict"] == "accept" for delivery in deliveries):
        yield "an accepted job became a dead letter", letter
    if "rejected" in letter["message"]:
        has_cause = any(delivery["verdict"] == "reject" for delivery in deliveries)
    elif "expired" in letter["message"]:
        has_cause = expiry is not None and letter["timestamp"] >= expiry - CLOCK_SLACK_MS
    else:
        has_cause = int(letter["delivery.count"]) >= queue.attempts
    if not has_cause:
        yield "a job became a dead letter without cause", (letter, send)


def is_accounted_for(queue, send, deliveries, letters):
    """An accept that was not confirmed may still have arrived."""
    if letters or any(delivery["verdict"] == "accept" for delivery in deliveries):
        return True
    return not queue.has_dead_letters and (queue.expiry(send) is not None or any(d["poison"] or d["verdict"] == "reject" for d in deliveries))


def check_key_order(jobs, deliveries):
    """Once a job's verdict is confirmed, the earlier jobs of its key are finished for good."""
    newest = {}
    for delivery in deliveries:
        if delivery["effective"] and delivery["id"] in jobs:
            key = delivery["partition"], jobs[delivery["id"]]["key"]
            other = newest.setdefault(key, delivery)
            if delivery["offset"] < other["offset"]:
                yield "jobs of one key were delivered out of order", (other, delivery)
            elif delivery["offset"] > other["offset"] and (delivery["client"], delivery["poll"]) == (other["client"], other["poll"]):
                yield "two jobs of one key were delivered at once", (other, delivery)
            else:
                newest[key] = delivery


def check_queue(history, queue):
    jobs, deliveries = jobs_of(history, queue), history.of("deliver", group=queue.group)
    attempts, letters = by_id(deliveries), by_id(history.of("stored", topic=queue.dead_letter_topic))
    confirms = {(event["client"], event["poll"], event["partition"]): event for event in history.of("confirm", group=queue.group)}
    for name in letters.keys() - jobs.keys():
        yield "a dead letter has no job", letters[name]
    for delivery in deliveries:
        job = jobs.get(delivery["id"])
        if not job or place_of(job) != place_of(delivery) or job["repeats"] != delivery["repeats"]:
            yield "a worker got a record that is aborted, filtered out, a duplicate or not in the log", delivery
        confirm = confirms.get((delivery["client"], delivery["poll"], delivery["partition"]))
        delivery["effective"] = is_effective(delivery, confirm, attempts[delivery["id"]], letters[delivery["id"]])
    for name, job in jobs.items():
        send = history.sent[name]
        yield from check_attempts(queue, send, attempts[name])
        for letter in letters[name]:
            yield from check_dead_letter(queue, send, attempts[name], letter)
        if not is_accounted_for(queue, send, attempts[name], letters[name]):
            yield "a job is lost", (queue.group, job, attempts[name])
    if queue.key_order:
        yield from check_key_order(jobs, deliveries)
    if not confirms:
        yield "nothing was tested", f"{queue.group} has no confirmed delivery"


def check_priorities(history, queue):
    """For a queue whose only worker starts after the last job is stored. Retries and delayed jobs come when they are due."""
    lowest, polls = {}, collections.defaultdict(list)
    for delivery in history.of("deliver", group=queue.group):
        send = history.sent.get(delivery["id"])
        if send and not send["due"] and delivery["count"] == 1 and not delivery["poison"]:
            polls[delivery["poll"], delivery["partition"]].append((send["priority"] or 0, delivery["id"]))
    seen = set()
    for (_, partition), jobs in polls.items():
        jobs = [job for job in jobs if job not in seen]  # a change of leader repeats an attempt without counting it
        seen.update(jobs)
        if jobs and partition in lowest and max(jobs)[0] > lowest[partition][0]:
            yield "a job was delivered before one of higher priority", (lowest[partition], max(jobs))
        if jobs:
            lowest[partition] = min(jobs)
