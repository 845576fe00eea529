"""A standard and a FIFO queue of SQS, and an SNS topic of each kind with a subscribed queue. Clients sign with an access key."""
import collections
import dataclasses
import threading

from history import History, read_events
from sqs_client import Sqs, SqsError
from sqs_clients import KeptConnection, Sender, Worker
from workload import Workload

ARN = "arn:aws:{}:us-east-1:000000000000:{}"
BATCHES_PER_S, WORKERS = 2, 2
COUNTS = "ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"


@dataclasses.dataclass
class Stream:
    """The way from one sender to its workers. With a topic, the sender publishes to it."""
    queue: str
    topic: str = ""

    @property
    def is_fifo(self):
        return self.queue.endswith(".fifo")

    @property
    def topic_arn(self):
        return ARN.format("sns", self.topic)


STREAMS = Stream("tasks"), Stream("steps.fifo"), Stream("inbox", "news"), Stream("journal.fifo", "entries.fifo")


def failure_of(request):
    """An obstacle for SoakCluster.wait()."""
    try:
        request()
    except (SqsError, OSError) as error:
        return error
    return None


def create(stream, admin, app):
    """It can be repeated."""
    admin.create(stream.queue)
    if stream.topic:
        fifo = {"Attributes.entry.1.key": "FifoTopic", "Attributes.entry.1.value": "true"} if stream.is_fifo else {}
        admin.sns_call("CreateTopic", Name=stream.topic, **fifo)
        app.sns_call("Subscribe", TopicArn=stream.topic_arn, Protocol="sqs", Endpoint=ARN.format("sqs", stream.queue),
                     **{"Attributes.entry.1.key": "RawMessageDelivery", "Attributes.entry.1.value": "true"})


class SqsQueues(Workload):
    name = "sqs"
    topics = "tasks", "steps.fifo", "sns.entries.fifo"

    def __init__(self):
        self.senders, self.workers, self.key = [], [], None
        self.lock = threading.Lock()  # of the history's file

    def nodes(self, cluster, kind=Sqs):
        return [kind(port, self.key, context=cluster.ca.context()) for port in cluster.sqs_ports]

    def set_up(self, soak):
        cluster = soak.cluster
        admin_key, self.key = ((row["key_id"], row["secret"]) for user in ("admin", "app") for row in cluster.rows("user", "key", "create", user))
        admin, nodes = Sqs(cluster.sqs_ports[0], admin_key, context=cluster.ca.context()), self.nodes(cluster)
        for stream in STREAMS:
            cluster.wait(f"the queue {stream.queue}", lambda s=stream: failure_of(lambda: create(s, admin, nodes[0])))
        for node in nodes:
            cluster.wait("every node to know the key", lambda n=node: failure_of(lambda: backlog(n, STREAMS[-1])))

    def start(self, soak):
        def note(*events):
            if events:
                with self.lock:
                    soak.note(self, *events)

        def common(name, stream):
            return f"{stream.queue.partition('.')[0]}-{name}", stream, self.nodes(soak.cluster, KeptConnection), note, soak.random.getrandbits(32)

        self.senders = [Sender(BATCHES_PER_S * soak.size, *common("sender", stream)) for stream in STREAMS]
        self.workers = [Worker(*common(f"worker{number}", stream)) for stream in STREAMS for number in range(WORKERS)]
        for client in self.senders + self.workers:
            client.start()

    def end_faults(self, soak):
        stop(soak, self.senders)

    def unfinished(self, soak):
        node = self.nodes(soak.cluster)[0]
        try:
            backlogs = {stream.queue: count for stream in STREAMS if (count := backlog(node, stream))}
        except (SqsError, OSError) as error:
            return error
        with self.lock:
            history = History(read_events(soak.history_path(self)))
        return backlogs or sorted(lost(history))[:10]

    def stop(self, soak):
        stop(soak, self.workers)

    def close(self):
        for client in self.senders + self.workers:
            client.is_abandoned = True
            client.stopping.set()

    def check(self, history):
        for error in history.of("error"):
            yield "an error that no fault explains", error
        for name in lost(history):
            yield "an acknowledged message is lost", history.sent[name]
        polls = {event["poll"]: event["at"] for event in history.of("poll")}
        for stream in STREAMS:
            yield from check_stream(history, stream, polls)


def stop(soak, clients):
    for client in clients:
        client.stopping.set()
    soak.cluster.wait("SQS clients to stop", lambda: [client.name for client in clients if client.is_alive()])


def backlog(node, stream):
    return sum(map(int, node.call("GetQueueAttributes", QueueUrl=stream.queue, AttributeNames=COUNTS)["Attributes"].values()))


def lost(history):
    """A message that no worker tried to delete is lost too, because the queues are empty in the end."""
    return history.acked.keys() - {event["id"] for event in history.of("delete")}


def check_stream(history, stream, polls):
    """`polls` says when each ReceiveMessage began."""
    receives = history.of("receive", queue=stream.queue)
    if not history.of("deleted", queue=stream.queue):
        yield "nothing was tested", stream.queue
    if strangers := [event for event in receives if history.sent.get(event["id"], {}).get("queue") != stream.queue]:
        yield "a message was never sent to that queue", strangers[0]
    elif stream.is_fifo:
        yield from check_deletes(history, stream, polls, "id")
        yield from check_order(history, stream, polls)
    elif not stream.topic:  # a subscription may write a message to a standard queue twice, with the same MessageId
        yield from check_deletes(history, stream, polls, "message_id")


def check_deletes(history, stream, polls, identity):
    """A repeated send is a new message in a standard queue, and the same one in a FIFO queue."""
    deleted_at = {event[identity]: event["at"] for event in reversed(history.of("deleted", queue=stream.queue))}
    for event in history.of("receive", queue=stream.queue):
        if polls[event["poll"]] > deleted_at.get(event[identity], float("inf")):
            yield "a message came back after a confirmed delete", event


def check_order(history, stream, polls):
    """A message comes only after its predecessors in the same response, or after a worker has tried to delete them. Once it has come
    without them, they are deleted, even if the response to that delete was lost."""
    place, passed_at = {name: event["at"] for name, event in history.sent.items()}, {}
    pending, tried, in_response = (collections.defaultdict(list) for _ in range(3))
    for event in history.of("send", "receive", "delete", queue=stream.queue):
        name, group = event["id"], history.sent[event["id"]]["group"]
        if event["event"] == "send":
            pending[group].append(name)
        elif event["event"] == "delete" and name in pending[group]:
            pending[group].remove(name)
            tried[group].append(name)
        elif event["event"] == "receive":
            before = in_response[event["poll"], group]
            is_ahead = any(place[other] < place[name] and other not in before for other in pending[group])
            is_behind = any(place[other] >= place[name] for other in before) or polls[event["poll"]] > passed_at.get(name, float("inf"))
            if is_ahead or is_behind:
                yield "a FIFO message came out of order", event
            if not before:
                passed_at.update((other, event["at"]) for other in tried[group] if place[other] < place[name])
                tried[group] = [other for other in tried[group] if other not in passed_at]
            before.append(name)
