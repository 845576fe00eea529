"""Checks of topics and consumer groups. Each yields (kind of violation, example)."""
import bisect
import collections

from history import place_of

# A fault explains timeouts, fencing and lost locks, but none of these.
FORBIDDEN_ERRORS = "Authentication", "Authorization", "OutOfOrderSequence", "Corrupt", "InvalidRecordException", "LogTruncation"


def check_errors(history, may_be_denied=()):
    """`may_be_denied` are the clients whose rights change."""
    for error in history.of("error"):
        if any(word in error["type"] for word in FORBIDDEN_ERRORS) and not ("Authorization" in error["type"] and error["client"] in may_be_denied):
            yield "a client got an error that no fault explains", error


def is_promised(history, send):
    """Was the producer told that this record is stored?"""
    return send["id"] in history.acked and (not send["transaction"] or history.outcomes.get(send["transaction"]) == "committed")


def check_stored(history, topic):
    """Each stored record was sent, is stored once, and is where its acknowledgement said. Each writer's order is kept."""
    seen, latest = set(), {}
    for record in history.of("stored", topic=topic):
        send, ack = history.sent.get(record["id"]), history.acked.get(record["id"])
        if not send or any(send[field] != record[field] for field in ("topic", "key", "repeats")):
            yield "a stored record was never sent like that", record
            continue
        if record["id"] in seen:
            yield "a record is stored twice", record
        elif ack and place_of(ack) != place_of(record):
            yield "a record is not at its acknowledged offset", (record, ack)
        seen.add(record["id"])
        if ack:
            lane = send["client"], record["partition"]
            if send["at"] < latest.get(lane, -1):
                yield "records of one producer are reordered", record
            latest[lane] = send["at"]
    if not seen:
        yield "nothing was tested", f"{topic} is empty"


def check_topic(history, topic):
    """check_stored(), and nothing is lost. Not for compacted topics."""
    yield from check_stored(history, topic)
    stored = {record["id"] for record in history.of("stored", topic=topic)}
    for send in history.of("send", topic=topic):
        if is_promised(history, send) and send["id"] not in stored:
            yield "an acknowledged record is lost", history.acked[send["id"]]


def check_transactions(history):
    stored, members = {record["id"] for record in history.of("stored") if "message" not in record}, collections.defaultdict(list)
    for send in history.of("send"):
        if send["transaction"]:
            members[send["transaction"]].append(send["id"] in stored)
    for transaction, visible in members.items():
        if any(visible) and not all(visible):
            yield "a transaction is visible in part", transaction
        elif any(visible) and history.outcomes.get(transaction) == "aborted":
            yield "an aborted transaction is visible", transaction


def check_reads(history, group, is_compacted):
    stored = {(record["topic"], *place_of(record)): record["id"] for record in history.of("stored")}
    for read in history.of("read", group=group):
        send, ack = history.sent.get(read["id"]), history.acked.get(read["id"])
        found = stored.get((read["topic"], *place_of(read)))
        was_compacted = is_compacted and found is None and (not ack or place_of(ack) == place_of(read))
        if not send or send["repeats"] != read["repeats"] or (found != read["id"] and not was_compacted):
            yield "a consumer read a record that the log does not have", read


def check_group(history, group, topics, is_compacted=False):
    """The group reads every record. A member reads a partition in order and without gaps, from no earlier than the last commit."""
    yield from check_reads(history, group, is_compacted)
    offsets = collections.defaultdict(list)
    for record in history.of("stored"):
        offsets[record["topic"], record["partition"]].append(record["offset"])
    committed, start, last = {}, {}, {}
    for event in history.of("assign", "read", "commit", group=group):
        partition = event["topic"], event["partition"]
        member = event["client"], partition
        if event["event"] == "commit":
            committed[partition] = event["offset"]
        elif event["event"] == "assign":
            start[member], last[member] = committed.get(partition, 0), None
        else:
            before, last[member] = last[member], event["offset"]
            if before is None and event["offset"] < start[member]:
                yield "a confirmed commit is lost", (event, f"committed {start[member]}")
            elif before is not None and event["offset"] <= before:
                yield "a consumer went backwards", (event, f"after {before}")
            elif before is not None and bisect.bisect_right(offsets[partition], before) < bisect.bisect_left(offsets[partition], event["offset"]):
                yield "a consumer skipped records", (event, f"after {before}")
    read = {event["id"] for event in history.of("read", group=group)}
    for record in history.of("stored"):
        if record["topic"] in topics and record["id"] not in read:
            yield "a group never read a record", (group, record)
