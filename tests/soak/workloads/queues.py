"""Share groups with every queue option. The group `ranked` builds up a backlog during the faults, and works it off by priority."""
from log_checks import check_errors, check_topic, check_transactions
from queue_checks import Queue, check_priorities, check_queue
from workload import Workload, worker, writer

TIMED = Queue("timed", "timed", backoff_ms=100)
RANKED = Queue("ranked", "timed")
ORDERED = Queue("ordered", "keyed", key_order=True, backoff_ms=20)
EUROPE = Queue("europe", "keyed", region="eu", attempts=10, has_dead_letters=False)
BOOKED = Queue("booked", "booked", key_order=True, read_committed=True)
QUEUES = TIMED, RANKED, ORDERED, EUROPE, BOOKED
SOURCES = "timed", "keyed", "booked"
DEPTH = 25  # for a run of size 1
BATCHES_MAX = 3  # one may pass the limit, and others a new leader


class Queues(Workload):
    name = "queues"
    topics = (*SOURCES, *(queue.dead_letter_topic for queue in QUEUES if queue.has_dead_letters))
    clients = (writer("timed", ["timed"], codec="zstd", delayed=30, prioritized=60, expiring=10, duplicated=10),
               writer("keyed", ["keyed"], repeats=200, delayed=2, prioritized=20, european=40),
               writer("booked", ["booked"], transactional=1, delayed=2),
               worker("timed-1", TIMED), worker("timed-2", TIMED, "batch_optimized", size_min=2),
               worker("ranked-1", RANKED, is_late=True),
               worker("ordered-1", ORDERED), worker("ordered-2", ORDERED, "batch_optimized"), worker("europe-1", EUROPE),
               worker("booked-1", BOOKED))

    def set_up(self, soak):
        for topic, setting in zip(SOURCES, ("weir.queue.dedup.ms=1h", f"weir.queue.depth.max={DEPTH * soak.size}", "segment.ms=10s"), strict=True):
            soak.cluster.run("topic", "create", "--if-not-exists", topic, "-p", 2, "-c", "weir.queue=true", "-c", setting)
        for queue in QUEUES:
            queue.create(soak.cluster)

    def probe(self, soak):
        """A new leader restarts the counters and does not enforce the depth limit at first, so the history cannot show either."""
        cluster, batches = soak.cluster, []

        def uncounted():
            expired = cluster.metric("weir_share_outcomes_total", consumergroup=EUROPE.group, outcome="expired")
            if expired == 0:
                cluster.attempt("produce", "keyed", "late", "-H", "region=eu", "-H", "weir-expires=1")
            return expired == 0 and "the counter is 0"

        def unlimited():
            done = cluster.attempt("produce", "keyed", "-p", 0, "--timeout", 1, stdin="job\n" * DEPTH * soak.size)
            batches.append(done.returncode == 0)
            assert sum(batches) <= BATCHES_MAX, f"keyed took {sum(batches)} batches that each fill its depth limit"
            return "NOT_ENOUGH_REPLICAS" not in done.stderr and (done.stderr or "it was accepted")

        cluster.wait("a dropped job to be counted", uncounted)
        cluster.wait("the depth limit to refuse a batch", unlimited)

    def check(self, history):
        yield from check_errors(history)
        yield from check_transactions(history)
        for topic in SOURCES:
            yield from check_topic(history, topic)
        for queue in QUEUES:
            yield from check_queue(history, queue)
        yield from check_priorities(history, RANKED)
