"""SQS and SNS clients for a soak run. Each is a thread that sends every request to a random node, and only records events.

    send, ack         before the first attempt to send a message; after the successful one
    poll, receive     before a ReceiveMessage; after it, for each message, with the `poll` that it answers
    delete, deleted   before the attempt to delete a message; after a successful one
    error             a refusal that no fault explains, or the end of a thread by an exception
"""
import http.client
import itertools
import random
import threading
import time
import traceback

from sqs_client import Sqs, SqsError, result_of

GROUPS, BATCH_MAX = 6, 3
WAIT_S, VISIBILITY_S, RETRY_S = 3, 2, 0.25
ABANDONED_SHARE = 0.1  # of the receives
SERVER_ERROR = 500
EXPIRED_HANDLE = "The receipt handle has expired"


class KeptConnection(Sqs):
    """Saves the TLS handshakes."""
    connection = None

    def raw(self, body, headers, method="POST", target="/"):
        self.connection = self.connection or self.connect()
        try:
            self.connection.request(method, target, body, headers)
            return result_of(self.connection.getresponse())
        except (OSError, http.client.HTTPException):
            self.connection.close()
            self.connection = None
            raise


class Client(threading.Thread):
    """`nodes` has a KeptConnection for each node. `note` appends events to the history."""

    def __init__(self, name, stream, nodes, note, seed):
        super().__init__(name=name, daemon=True)
        self.stream, self.nodes, self.note, self.random = stream, nodes, note, random.Random(seed)
        self.stopping, self.numbers = threading.Event(), itertools.count()
        self.is_abandoned = False  # the run has failed, so nothing needs to be finished

    def record(self, kind, *details):
        self.note(*({"event": kind, "client": self.name, "queue": self.stream.queue, **fields} for fields in details))

    def attempt(self, request):
        """Returns the result of request(node), or None if it failed."""
        try:
            return request(self.random.choice(self.nodes))
        except SqsError as error:
            if error.status < SERVER_ERROR:
                self.record("error", {"type": error.code, "message": error.message})
        except (OSError, http.client.HTTPException):
            pass
        time.sleep(RETRY_S)
        return None

    def run(self):
        try:
            while not self.stopping.is_set():
                self.step()
        except Exception as error:  # noqa: BLE001 - the check reports it
            self.record("error", {"type": type(error).__name__, "message": traceback.format_exc()})


class Sender(Client):
    """Repeats a batch until all of it is acknowledged. Its messages have different groups, so a partial failure reorders no group."""

    def __init__(self, batches_per_s, *arguments):
        super().__init__(*arguments)
        self.pause_s = 1 / batches_per_s

    def step(self):
        groups = self.random.sample(range(GROUPS), self.random.randint(1, BATCH_MAX))
        batch = {f"{self.name}-{next(self.numbers)}": f"group{group}" for group in groups}
        self.record("send", *({"id": name, "group": group} for name, group in batch.items()))
        while batch and not self.is_abandoned:
            stored = self.attempt(lambda node: self.send(node, batch)) or []
            self.record("ack", *({"id": name} for name in stored))
            for name in stored:
                del batch[name]
        self.stopping.wait(self.pause_s)

    def send(self, node, batch):
        """Returns the ids that were stored."""
        body = "Message" if self.stream.topic else "MessageBody"
        entries = [{"Id": name, body: name, **({"MessageGroupId": group, "MessageDeduplicationId": name} if self.stream.is_fifo else {})}
                   for name, group in batch.items()]
        if self.stream.topic:
            form = {f"PublishBatchRequestEntries.member.{number}.{field}": value
                    for number, entry in enumerate(entries, 1) for field, value in entry.items()}
            response = node.sns_call("PublishBatch", TopicArn=self.stream.topic_arn, **form)
            stored = [element.text for element in response.findall(".//Successful/member/Id")]
        else:
            stored = [entry["Id"] for entry in node.call("SendMessageBatch", QueueUrl=self.stream.queue, Entries=entries).get("Successful", [])]
        if not stored:
            raise SqsError(SERVER_ERROR, "Failed", "every entry failed")
        return stored


class Worker(Client):
    """Deletes what it receives, through any node. It abandons some receives, so that their messages come back."""

    def step(self):
        poll = f"{self.name}/{next(self.numbers)}"
        self.record("poll", {"poll": poll})
        response = self.attempt(lambda node: node.call("ReceiveMessage", QueueUrl=self.stream.queue, WaitTimeSeconds=WAIT_S,
                                                       VisibilityTimeout=VISIBILITY_S, MaxNumberOfMessages=self.random.randint(1, 10)))
        messages = (response or {}).get("Messages", [])
        details = [{"id": message["Body"], "message_id": message["MessageId"], "poll": poll} for message in messages]
        self.record("receive", *details)
        if not messages or self.random.random() < ABANDONED_SHARE:
            return
        self.record("delete", *details)
        entries = [{"Id": str(number), "ReceiptHandle": message["ReceiptHandle"]} for number, message in enumerate(messages)]
        response = self.attempt(lambda node: node.call("DeleteMessageBatch", QueueUrl=self.stream.queue, Entries=entries)) or {}
        self.record("deleted", *(details[int(entry["Id"])] for entry in response.get("Successful", [])))
        self.record("error", *({"type": entry["Code"], "message": entry["Message"]} for entry in response.get("Failed", [])
                               if entry["SenderFault"] and not (self.stream.is_fifo and EXPIRED_HANDLE in entry["Message"])))
