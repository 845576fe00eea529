"""Transactions over two topics, of which some are aborted, and a read_committed consumer."""
from log_checks import check_errors, check_group, check_topic, check_transactions
from workload import Workload, reader, writer


class Transactions(Workload):
    name = "transactions"
    topics = "debits", "credits"
    clients = writer("payer", topics, codec="gzip", transactional=1), reader("auditor", "auditors", topics, "consumer")

    def set_up(self, soak):
        soak.cluster.run("topic", "create", "--if-not-exists", *self.topics, "-p", 2)

    def check(self, history):
        yield from check_errors(history)
        yield from check_transactions(history)
        for topic in self.topics:
            yield from check_topic(history, topic)
        yield from check_group(history, "auditors", self.topics)
