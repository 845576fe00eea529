"""One file for each workload."""
from workloads.access import Access
from workloads.compaction import Compaction
from workloads.log import Log
from workloads.queues import Queues
from workloads.sqs import SqsQueues
from workloads.transactions import Transactions

ALL = {workload.name: workload for workload in (Log, Transactions, Compaction, Queues, Access, SqsQueues)}
