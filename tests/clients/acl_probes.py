"""A request for every API and every access that it needs, for acl_matrix_test.py.

The needs and their order are those of KafkaApis and ControllerApis in Kafka 4.4. They are written down here a second time, apart from
the schemas. A request changes nothing that another case depends on, even if it is allowed.
"""
import dataclasses
import typing

from acl_cluster import CLUSTER, EVERYTHING, acl
from batch import batch

TRANSACTIONAL = 0x10
PLAIN_BATCH, TRANSACTIONAL_BATCH = batch(), batch(attributes=TRANSACTIONAL, producer_id=1 << 40, producer_epoch=0, sequence=0)
MEMBER = "AAAAAAAAAAAAAAAAAAAAAQ"


@dataclasses.dataclass
class Names:
    """The resources that a request names."""
    topic: str
    topic_id: str
    group: str
    txn: str
    token: str
    owner: str = "User:m-owner"

    def of(self, resource):
        return {"Topic": self.topic, "Group": self.group, "TransactionalId": self.txn, "Cluster": CLUSTER,
                "DelegationToken": self.token, "User": self.owner}[resource]


@dataclasses.dataclass
class Probe:
    api: str
    needs: str  # all of these, separated by commas
    request: typing.Callable[[Names], dict]
    versions: range = range(100)
    ids_from: int = 100    # from this version on a missing topic is UNKNOWN_TOPIC_ID for everyone
    error: str = ""        # if a denial does not have the error of the resource type
    given: str = ""        # needs that every caller has
    instead: str = ""      # a need that would do as well, so that "other operations" must not include it
    shows: typing.Callable[[Names], str] | None = None  # for filters: this text is in the response exactly if access is allowed
    on: str = "both"       # "leader": only node 1 has the data; "controller": its listener
    exists: tuple = (True, False)
    anonymous: bool = True


def produce(n, records=PLAIN_BATCH, txn=None):
    return {"transactional_id": txn, "acks": 1, "timeout_ms": 20000,
            "topic_data": [{"name": n.topic, "topic_id": n.topic_id, "partition_data": [{"index": 0, "records": records}]}]}


def fetch(n, replica=-1):
    return {"replica_id": replica, "replica_state": {"replica_id": replica}, "max_bytes": 1, "session_epoch": -1,
            "topics": [{"topic": n.topic, "topic_id": n.topic_id, "partitions": [{"partition": 0, "partition_max_bytes": 1}]}]}


def offsets(n):
    return [{"name": n.topic, "topic_id": n.topic_id, "partitions": [{"partition_index": 0}]}]


def offset_fetch(n, everything=False):
    old = None if everything else [{"name": n.topic, "partition_indexes": [0]}]
    new = None if everything else [{**old[0], "topic_id": n.topic_id}]
    return {"group_id": n.group, "topics": old, "groups": [{"group_id": n.group, "topics": new}]}


def metadata(topics, **more):
    return {"topics": topics, "allow_auto_topic_creation": False, **more}


def coordinator(key, key_type):
    return {"key": key, "coordinator_keys": [key], "key_type": key_type}


def new_topic(n):
    return {"validate_only": True, "topics": [{"name": n.topic, "num_partitions": 1, "replication_factor": 1}]}


def topic_partitions(n):
    return [{"name": n.topic, "partitions": [0]}]


def epoch(n):
    return {"topics": [{"topic": n.topic, "partitions": [{"partition": 0, "current_leader_epoch": -1}]}]}


def markers(n):
    return {"markers": [{"producer_id": 1 << 41, "topics": [{"name": n.topic, "partition_indexes": [1]}]}]}


def share_records(n):
    return {"group_id": n.group, "member_id": MEMBER, "topics": [{"topic_id": n.topic_id, "partitions": [{"partition_index": 0}]}]}


def share_state(n):
    return {"group_id": n.group, "topics": [{"topic_id": n.topic_id, "partitions": [{"partition": 0}]}]}


def config_probes():
    for number, resource, name in ((2, "Topic", lambda n: n.topic), (32, "Group", lambda n: n.group), (4, "Cluster", lambda n: ""),
                                   (8, "Cluster", lambda n: "1")):
        def named(n, number=number, name=name):
            return {"resource_type": number, "resource_name": name(n)}

        yield Probe("describe_configs", f"DescribeConfigs {resource}",
                    lambda n, named=named: {"resources": [{**named(n), "configuration_keys": ["retention.ms"]}]})
        for api in ("incremental_alter_configs", "alter_configs")[:1 if number == 8 else 2]:
            yield Probe(api, f"AlterConfigs {resource}", lambda n, named=named: {"resources": [named(n)], "validate_only": True})


GROUP_AND_TOPIC = "Read Group,Read Topic"
TXN = "Write TransactionalId"
PROBES = [
    # records
    Probe("produce", "Write Topic", produce, ids_from=13),
    Probe("produce", "Write Topic", produce, range(9, 10)),  # node 2 forwards the batch
    Probe("produce", f"{TXN},Write Topic", lambda n: produce(n, TRANSACTIONAL_BATCH, n.txn), ids_from=13, on="leader"),
    Probe("fetch", "Read Topic", fetch, ids_from=13),
    Probe("fetch", "ClusterAction Cluster", lambda n: fetch(n, 2), error="TOPIC_AUTHORIZATION_FAILED", ids_from=13),
    Probe("list_offsets", "Describe Topic",
          lambda n: {"replica_id": -1, "topics": [{"name": n.topic, "partitions": [{"timestamp": -1}]}]}),
    Probe("offset_for_leader_epoch", "Describe Topic", epoch),
    Probe("offset_for_leader_epoch", "ClusterAction Cluster", epoch, error="TOPIC_AUTHORIZATION_FAILED"),
    Probe("delete_records", "Delete Topic", lambda n: {"topics": [{"name": n.topic, "partitions": [{"offset": 0}]}]}),
    Probe("describe_producers", "Read Topic", lambda n: {"topics": [{"name": n.topic, "partition_indexes": [0]}]}),
    Probe("describe_producers", "Write Topic", lambda n: {"topics": [{"name": n.topic, "partition_indexes": [0]}], "weir_only_derived": True},
          instead="Read"),
    # topics
    Probe("metadata", "Describe Topic", lambda n: metadata([{"name": n.topic}]), range(4, 100)),
    Probe("metadata", "Describe Topic", lambda n: metadata([{"name": n.topic}]), range(4), exists=(True,)),  # these always create
    Probe("metadata", "Describe Topic", lambda n: metadata([{"name": None, "topic_id": n.topic_id}]), range(12, 100), ids_from=12),
    Probe("metadata", "Describe Topic", lambda n: metadata(None), range(1, 100), shows=lambda n: n.topic),
    Probe("metadata", "Describe Cluster", lambda n: metadata([], include_cluster_authorized_operations=True), range(8, 11),
          shows=lambda n: "'cluster_authorized_operations': [1-9]"),
    *(Probe("metadata", need, lambda n: metadata([{"name": n.topic}], allow_auto_topic_creation=True), given="Describe Topic",
            error="TOPIC_AUTHORIZATION_FAILED", exists=("invalid",)) for need in ("Create Topic", "Create Cluster")),
    Probe("describe_topic_partitions", "Describe Topic", lambda n: {"topics": [{"name": n.topic}]}),
    Probe("describe_topic_partitions", "Describe Topic", lambda n: {"topics": []}, shows=lambda n: n.topic),
    Probe("create_topics", "Create Topic", new_topic),
    Probe("create_topics", "Create Cluster", new_topic, error="TOPIC_AUTHORIZATION_FAILED"),
    Probe("create_topics", "DescribeConfigs Topic", new_topic, range(5, 100), given="Create Topic", exists=(False,),
          shows=lambda n: "retention.ms"),
    Probe("create_partitions", "Alter Topic",
          lambda n: {"validate_only": True, "topics": [{"name": n.topic, "count": 2, "assignments": None}]}),
    # acl_test.py deletes topics that exist
    *(Probe("delete_topics", need, lambda n: {"topic_names": [n.topic], "topics": [{"name": n.topic}]},
            error="TOPIC_AUTHORIZATION_FAILED", exists=(False,)) for need in ("Describe Topic", "Delete Cluster")),
    *config_probes(),
    Probe("list_config_resources", "DescribeConfigs Cluster", lambda n: {}),
    # groups
    Probe("find_coordinator", "Describe Group", lambda n: coordinator(n.group, 0)),
    Probe("find_coordinator", "Describe TransactionalId", lambda n: coordinator(n.txn, 1), range(1, 100)),
    Probe("find_coordinator", "ClusterAction Cluster", lambda n: coordinator(f"g:{MEMBER}:0", 2), range(6, 100)),
    *(Probe(api, "Read Group", lambda n: {"group_id": n.group, "member_id": "stranger"})
      for api in ("join_group", "sync_group", "heartbeat", "leave_group")),
    *(Probe(api, "Read Group,Describe Topic", lambda n: {
        "group_id": n.group, "member_id": MEMBER, "member_epoch": 7, "subscribed_topic_names": [n.topic]})
      for api in ("consumer_group_heartbeat", "share_group_heartbeat")),
    Probe("streams_group_heartbeat", "Read Group,Describe Topic", lambda n: {
        "group_id": n.group, "member_id": MEMBER, "member_epoch": 7,
        "topology": {"subtopologies": [{"subtopology_id": "0", "source_topics": [n.topic]}]}}),
    Probe("describe_groups", "Describe Group", lambda n: {"groups": [n.group]}),
    *(Probe(api, "Describe Group", lambda n: {"group_ids": [n.group]}, given="Describe Topic")
      for api in ("consumer_group_describe", "share_group_describe", "streams_group_describe")),
    Probe("consumer_group_describe", "Describe Topic", lambda n: {"group_ids": [n.group]}, given="Describe Group", on="leader",
          exists=(True,)),
    *(Probe("list_groups", need, lambda n: {}, shows=lambda n: n.group, on="leader") for need in ("Describe Group", "Describe Cluster")),
    Probe("delete_groups", "Delete Group", lambda n: {"groups_names": [n.group]}),  # it has a member
    Probe("offset_commit", GROUP_AND_TOPIC,
          lambda n: {"group_id": n.group, "member_id": "stranger", "generation_id_or_member_epoch": 7, "topics": offsets(n)}, ids_from=10),
    Probe("offset_fetch", "Describe Group,Describe Topic", offset_fetch, ids_from=10, on="leader"),
    Probe("offset_fetch", "Describe Topic", lambda n: offset_fetch(n, True), range(2, 100), given="Describe Group", on="leader",
          shows=lambda n: "committed_offset"),
    Probe("offset_delete", "Delete Group", lambda n: {"group_id": n.group}),
    Probe("offset_delete", "Read Topic", lambda n: {"group_id": n.group, "topics": [{"name": n.topic, "partitions": [{}]}]},
          given="Delete Group", on="leader", exists=(True,)),  # the member subscribes to it
    # transactions
    Probe("init_producer_id", "IdempotentWrite Cluster", lambda n: {"transactional_id": None}),
    Probe("init_producer_id", TXN, lambda n: {"transactional_id": n.txn, "transaction_timeout_ms": -1}),
    Probe("add_partitions_to_txn", f"{TXN},Write Topic", lambda n: {
        "v3_and_below_transactional_id": n.txn, "v3_and_below_producer_id": 1 << 40, "v3_and_below_topics": topic_partitions(n)}, range(4)),
    Probe("add_partitions_to_txn", "ClusterAction Cluster", lambda n: {
        "transactions": [{"transactional_id": n.txn, "verify_only": True, "topics": topic_partitions(n)}]}, range(4, 100)),
    Probe("add_offsets_to_txn", f"{TXN},Read Group", lambda n: {"transactional_id": n.txn, "producer_id": 1 << 40, "group_id": n.group}),
    Probe("end_txn", TXN, lambda n: {"transactional_id": n.txn, "producer_id": 1 << 40}),
    Probe("txn_offset_commit", f"{TXN},{GROUP_AND_TOPIC}", lambda n: {
        "transactional_id": n.txn, "producer_id": 1 << 40, "group_id": n.group, "topics": offsets(n)}, ids_from=6),
    Probe("write_txn_markers", "Alter Cluster", markers, instead="ClusterAction"),
    Probe("write_txn_markers", "ClusterAction Cluster", markers, instead="Alter"),
    Probe("describe_transactions", "Describe TransactionalId", lambda n: {"transactional_ids": [n.txn]}),
    Probe("describe_transactions", "Describe Topic", lambda n: {"transactional_ids": [n.txn]}, given="Describe TransactionalId",
          shows=lambda n: n.topic, on="leader"),
    Probe("list_transactions", "Describe TransactionalId", lambda n: {}, shows=lambda n: n.txn, on="leader"),
    # the cluster
    Probe("describe_cluster", "Describe Cluster", lambda n: {"include_cluster_authorized_operations": True},
          shows=lambda n: "'cluster_authorized_operations': [1-9]"),
    Probe("describe_cluster", "Alter Cluster", lambda n: {"endpoint_type": 2}, on="controller", anonymous=False),
    Probe("describe_log_dirs", "Describe Cluster", lambda n: {"topics": []}, shows=lambda n: "'log_dir'"),
    Probe("alter_replica_log_dirs", "Alter Cluster", lambda n: {"dirs": [{"path": "/none", "topics": topic_partitions(n)}]}),
    Probe("elect_leaders", "Alter Cluster", lambda n: {"topic_partitions": [{"topic": n.topic, "partitions": [0]}]}),
    Probe("alter_partition_reassignments", "Alter Cluster", lambda n: {"topics": [{"name": n.topic, "partitions": [{"replicas": None}]}]}),
    Probe("list_partition_reassignments", "Describe Cluster", lambda n: {}),
    Probe("describe_quorum", "Describe Cluster", lambda n: {"topics": [{"topic_name": "__cluster_metadata", "partitions": [{}]}]}),
    Probe("update_features", "Alter Cluster", lambda n: {}),
    Probe("unregister_broker", "Alter Cluster", lambda n: {"broker_id": 99}),
    Probe("unregister_controller", "Alter Cluster", lambda n: {"controller_id": 99}),
    *(Probe(api, "Alter Cluster", lambda n: {"voter_id": 99}) for api in ("add_raft_voter", "remove_raft_voter")),
    # security
    Probe("describe_acls", "Describe Cluster", lambda n: {**EVERYTHING, "principal_filter": "User:nobody"}),
    Probe("create_acls", "Alter Cluster", lambda n: {"creations": [acl("nobody", "Read Topic", "")]}),
    Probe("delete_acls", "Alter Cluster", lambda n: {"filters": [{**EVERYTHING, "principal_filter": "User:nobody"}]}),
    Probe("describe_client_quotas", "DescribeConfigs Cluster", lambda n: {}),
    Probe("alter_client_quotas", "AlterConfigs Cluster",
          lambda n: {"validate_only": True, "entries": [{"entity": [{"entity_type": "user", "entity_name": "nobody"}]}]}),
    Probe("describe_user_scram_credentials", "Describe Cluster", lambda n: {"users": None}),
    Probe("alter_user_scram_credentials", "Alter Cluster", lambda n: {"deletions": [{"name": "nobody", "mechanism": 1}]}),
    Probe("create_delegation_token", "CreateTokens User", lambda n: {"owner_principal_type": "User", "owner_principal_name": n.owner[5:]},
          range(3, 100), anonymous=False, exists=(False,)),
    *(Probe("describe_delegation_token", need, lambda n: {"owners": None}, shows=lambda n: n.token, anonymous=False)
      for need in ("Describe DelegationToken", "DescribeTokens User")),
    # share groups
    Probe("share_fetch", GROUP_AND_TOPIC, lambda n: {**share_records(n), "max_records": 1}, ids_from=0, on="leader"),
    Probe("share_acknowledge", "Read Group", lambda n: {**share_records(n), "share_session_epoch": 1}, given="Read Topic"),
    Probe("describe_share_group_offsets", "Describe Group,Describe Topic",
          lambda n: {"groups": [{"group_id": n.group, "topics": [{"topic_name": n.topic, "partitions": [0]}]}]}, on="leader"),
    Probe("alter_share_group_offsets", "Read Group", lambda n: {"group_id": n.group}),
    Probe("delete_share_group_offsets", "Delete Group", lambda n: {"group_id": n.group}),
    *(Probe(api, "ClusterAction Cluster", share_state) for api in (
        "initialize_share_group_state", "read_share_group_state", "write_share_group_state", "delete_share_group_state",
        "read_share_group_state_summary")),
]

# Declared needs that take more than one request to show. acl_test.py and streams_access_test.py have them.
ELSEWHERE = {
    ("delete_topics", "Delete Topic"), ("init_producer_id", "Write Topic"), ("share_group_describe", "Describe Topic"),
    ("share_acknowledge", "Read Topic"), ("alter_share_group_offsets", "Read Topic"), ("delete_share_group_offsets", "Read Topic"),
    ("streams_group_describe", "Describe Topic"),
}
# Only a version that is not served can ask for it.
UNREACHABLE = {("init_producer_id", "TwoPhaseCommit TransactionalId")}
