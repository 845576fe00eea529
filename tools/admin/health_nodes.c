/* tools/admin/health_nodes.c: checks of the nodes, their disks and the metadata quorum.
 *
 * WHY      A rolling restart or replacement waits for "healthy" between nodes. So a node is healthy only when it serves requests
 *          and replicates the metadata; accepting connections is not enough.
 */
#include "tools/admin/health.h"

#include "base/array.h"
#include "protocol/queue_stop.h"
#include "schema/describe_log_dirs.h"

enum { FREE_PERCENT_MIN = 5, PERCENT = 100, MIB = 1 << 20, SILENT_MS = 10 * 1000 };
/* Must be shorter than the controller's delay before it replaces the replica of a lost disk. */
enum { LOST_REPLICA_MS = 2000 };

static void check_controller(struct findings *f, const struct cluster_nodes *n)
{
    if (!n->has_controller) {
        finding_add(
            f, &(struct finding){
                   .check = "controller",
                   .wrong = true,
                   .what = BYTES(
                       "the cluster has no controller, so topics and settings cannot be changed"),
                   .advice = BYTES(
                       "start the missing nodes: a majority of the voters must be up. If their "
                       "disks are lost, see 'weir raft recover --help'")});
    }
}

/* `planned` is the balancer's view of the node, or NULL. */
static struct bytes advice_for_down(struct arena *arena, const struct cluster_nodes *all,
                                    const struct cluster_node *n,
                                    const struct describe_balancer_response_node *planned)
{
    struct bytes advice = BYTES(
        "start it; the end of its log says why it stopped. If it is running, check "
        "its network link to the controller, and whether its log says that its metadata has "
        "stopped");

    if (n->replicas == 0 && all->has_controller) {
        advice = arena_format(arena, "start it, or unregister it: 'weir cluster remove %d'", n->id);
    } else if (planned != NULL && planned->repair_in_ms > 0) {
        advice =
            arena_format(arena,
                         "%.*s. The balancer starts to replace its replicas in %s, unless you run "
                         "'weir cluster maintenance %d'",
                         BYTES_ARG(advice), cli_time_span(arena, planned->repair_in_ms), n->id);
    }
    if (cluster_is_voter(all, n->id)) {
        advice = arena_format(arena,
                              "%.*s. It is a voter: if it is lost for good, start a new node with "
                              "the controller role, and run 'weir cluster replace %d'",
                              BYTES_ARG(advice), n->id);
    }
    return advice;
}

static void check_reachable(struct findings *f, const struct cluster_nodes *all,
                            const struct cluster_node *n, const struct health_moves *moves)
{
    struct arena *arena = f->cli->arena;
    struct finding one = {.check = "node", .wrong = true, .since_ms = n->last_fetch_ms};

    if (n->state == NODE_AWAY) {
        one.what =
            arena_format(arena, "node %d at %.*s:%d is down", n->id, BYTES_ARG(n->host), n->port);
        one.advice = advice_for_down(arena, all, n, balancer_node(moves->balancer, n->id));
        finding_add(f, &one);
    } else if (n->state == NODE_SILENT) {
        one.what = arena_format(arena, "node %d does not answer from here: %s", n->id, n->why);
        one.advice = BYTES("start it; if it is running, check its address with 'weir doctor'");
        finding_add(f, &one);
    }
}

static void check_one_of_several(struct findings *f, int32_t node, const struct node_disk *d)
{
    struct arena *arena = f->cli->arena;

    if (d->is_stalled && d->error == KAFKA_NONE) {
        finding_add(f, &(struct finding){
                           .check = "storage",
                           .wrong = true,
                           .what = arena_format(
                               arena, "node %d has a log directory that does not respond: %.*s",
                               node, BYTES_ARG(d->path)),
                           .advice = BYTES("check the disk and the kernel's log; the directory "
                                           "goes offline after log.dir.failure.timeout.ms")});
    }
    if (d->total_bytes > 0 && d->free_bytes < d->total_bytes / PERCENT * FREE_PERCENT_MIN) {
        finding_add(
            f, &(struct finding){
                   .check = "disk",
                   .wrong = true,
                   .what = arena_format(arena, "node %d has %s of %s of disk space left in %.*s%s",
                                        node, cli_size(arena, d->free_bytes),
                                        cli_size(arena, d->total_bytes), BYTES_ARG(d->path),
                                        d->has_metadata ? ", which has its metadata" : ""),
                   .advice =
                       bytes_of(d->takes_replicas
                                    ? "shorten retention, or enlarge the disk. If 'weir disk list' "
                                      "shows room on the node's other disks, move replicas there "
                                      "with 'weir disk drain NODE DIRECTORY --force'"
                                    : "delete other files on that disk, or enlarge it")});
    }
}

static void check_disk(struct findings *f, const struct cluster_node *n)
{
    for (int32_t i = 0; n->disks.count > 1 && i < n->disks.count; i++) {
        check_one_of_several(f, n->id, &n->disks.at[i]);
    }
    if (n->disks.count == 1 && n->disk > 0 && n->disk_free < n->disk / PERCENT * FREE_PERCENT_MIN) {
        finding_add(f, &(struct finding){
                           .check = "disk",
                           .wrong = true,
                           .what = arena_format(f->cli->arena,
                                                "node %d has %" PRId64 " of %" PRId64
                                                " MiB of disk space left",
                                                n->id, n->disk_free / MIB, n->disk / MIB),
                           .advice = BYTES("shorten retention with 'weir topic alter TOPIC -c "
                                           "retention.ms=1d', or enlarge the disk. If other nodes "
                                           "have room, run 'weir cluster balance'")});
    }
}

/* ---- replicas on a node ---- */

/* The kind of partition, which determines the advice for corruption. */
enum kind {
    ANY_KIND,
    REPLICATED,
    LEADERLESS,
    ONLY_IN_SYNC,
    ONLY_QUEUE_STATE,
    ONLY_INTERNAL,
    ONLY_COPY
};

#define MISSING      "missing"
#define INCONSISTENT "inconsistent"

/* The finding for each value of weir_fault in a DescribeLogDirs response. */
static const struct fault {
    const char *name;
    enum kind kind;
    const char *what, *advice;
} faults[] = {
    {"corrupt", REPLICATED, "has corrupt data that is not repaired yet",
     "it is repaired from another replica, so keep the others running. If all replicas report "
     "the same partition for minutes, none may have these records: see docs/recovery.md"},
    {"corrupt", LEADERLESS, "has corrupt data of partitions without a leader",
     "a repair needs a leader, so start any missing nodes. If corruption hides the end of the log "
     "on a majority of the replicas, the partition stays offline: save their folders, then run "
     "'weir partition recover', which first shows what may be lost"},
    {"corrupt", ONLY_IN_SYNC, "has corrupt data and no other replica in sync",
     "start any missing nodes, which may repair it. If no replica has these records, the others "
     "cannot catch up until you delete all records of the partition with "
     "'weir topic trim TOPIC -p PARTITION --to end' (not if the topic is internal or only "
     "compacted)"},
    {"corrupt", ONLY_QUEUE_STATE, "has corrupt queue state and no other replica",
     "restore the files that the node's log names, or discard the state with 'weir topic trim "
     "__share_group_state -p PARTITION --to end'. Its queues then start again at their oldest "
     "records: finished jobs are delivered again, and none is lost"},
    {"corrupt", ONLY_INTERNAL, "has corrupt data of an internal topic and no other replica",
     "restore the files that the node's log names. If there is no copy, stop the node and move the "
     "partition's folder away, which loses its state: see docs/recovery.md"},
    {"corrupt", ONLY_COPY, "has corrupt data and no other replica",
     "restore the files that the node's log names, or delete all records of the partition with "
     "'weir topic trim TOPIC -p PARTITION --to end' (not if the topic is only compacted)"},
    {INCONSISTENT, ANY_KIND,
     "has stopped replicas that are inconsistent with their leaders, and will not catch up",
     "a copied data directory was started. Save this node's directory, which may have records that "
     "the leaders lack. Then move "
     "these replicas away with 'weir partition move TOPIC --onto NODES', or start the node with an "
     "empty directory"},
    {"failed", ANY_KIND, "cannot write after a disk error",
     "check the disk and the node's log, then restart the node"},
    {"offline", ANY_KIND,
     "keeps partitions offline because its disk has no room to replay their journal",
     "delete a topic, free other space or inodes, or enlarge the disk; they then come online by "
     "themselves"},
    {MISSING, ANY_KIND, "has replicas in a log directory that is offline or not in log.dirs",
     "they are rebuilt if their partition has a leader; otherwise bring the disk back and restart "
     "the node"},
    {"full", ANY_KIND, "cannot write because its disk is full",
     "free space with 'weir topic trim TOPIC --to POSITION' or a shorter retention, or enlarge the "
     "disk"},
};

static enum kind kind_of(const struct cluster_nodes *n, int32_t node, struct bytes topic,
                         int32_t partition)
{
    const struct metadata_response_topic *t = cluster_topic_find(n, topic);
    const struct metadata_response_partition *p = cluster_partition_find(n, topic, partition);

    if (p != NULL && p->leader_id < 0) {
        return LEADERLESS;
    }
    if (p != NULL && p->replica_nodes.len > 1) {
        return p->leader_id == node && p->isr_nodes.len == 1 ? ONLY_IN_SYNC : REPLICATED;
    }
    if (t == NULL && n->count > 1) {
        return REPLICATED;
    }
    if (bytes_equal(topic, BYTES("__share_group_state"))) {
        return ONLY_QUEUE_STATE;
    }
    return t != NULL && t->is_internal ? ONLY_INTERNAL : ONLY_COPY;
}

static void report_fault(struct findings *f, const struct cluster_nodes *n, int32_t node,
                         const struct describe_log_dirs_response_result *dir,
                         const struct fault *fault)
{
    struct arena *arena = f->cli->arena;
    struct health_problem found = {0};

    for (int32_t i = 0; i < dir->topics.len; i++) {
        const struct describe_log_dirs_response_topic *t = &dir->topics.at[i];

        for (int32_t k = 0; k < t->partitions.len; k++) {
            int32_t partition = t->partitions.at[k].partition_index;

            if (bytes_equal(t->partitions.at[k].weir_fault, bytes_of(fault->name)) &&
                (fault->kind == ANY_KIND || fault->kind == kind_of(n, node, t->name, partition))) {
                health_problem_add(arena, &found, t->name, partition);
            }
        }
    }
    if (found.count > 0 && strcmp(fault->name, INCONSISTENT) == 0) {
        cluster_node_find(n, node)->with_inconsistent = dir;
    }
    if (found.count > 0 && strcmp(fault->name, MISSING) == 0) {
        cluster_node_find(n, node)->misses_replicas = true;
    }
    health_problem_report(
        f, &found,
        (struct finding){.check = "storage",
                         .what = arena_format(arena, "node %d %s", node, fault->what),
                         .advice = bytes_of(fault->advice)});
}

/* Reports the offline directories. Returns the replicas of all directories as one, or NULL if out of memory. */
static const struct describe_log_dirs_response_result *
check_directories(struct findings *f, int32_t node, const struct describe_log_dirs_response *rs)
{
    struct arena *arena = f->cli->arena;
    struct describe_log_dirs_response_result *all =
        ARENA_NEW(arena, struct describe_log_dirs_response_result);
    int32_t capacity = 0;

    for (int32_t i = 0; all != NULL && i < rs->results.len; i++) {
        const struct describe_log_dirs_response_result *dir = &rs->results.at[i];

        if (dir->error_code != KAFKA_NONE) {
            finding_add(
                f, &(struct finding){
                       .check = "storage",
                       .wrong = true,
                       .what = arena_format(arena, "node %d has an offline log directory: %.*s",
                                            node, BYTES_ARG(dir->log_dir)),
                       .advice = BYTES("the node's log has the reason; mount, repair or replace "
                                       "the disk, and restart the node. A new disk needs an empty "
                                       "file named new-disk in this directory")});
        }
        for (int32_t k = 0; k < dir->topics.len; k++) {
            (void)ARRAY_APPEND(arena, all->topics.at, all->topics.len, capacity, dir->topics.at[k]);
        }
    }
    return all;
}

bool health_is_inconsistent(const struct cluster_nodes *n, struct bytes topic, int32_t partition)
{
    for (int32_t node = 0; node < n->count; node++) {
        const struct describe_log_dirs_response_result *dir = n->at[node].with_inconsistent;

        for (int32_t i = 0; dir != NULL && i < dir->topics.len; i++) {
            const struct describe_log_dirs_response_topic *t = &dir->topics.at[i];

            for (int32_t k = 0; k < t->partitions.len && bytes_equal(t->name, topic); k++) {
                if (t->partitions.at[k].partition_index == partition &&
                    bytes_equal(t->partitions.at[k].weir_fault, BYTES(INCONSISTENT))) {
                    return true;
                }
            }
        }
    }
    return false;
}

static bool has_name(struct string_array names, const char *name)
{
    for (int32_t i = 0; i < names.len; i++) {
        if (bytes_equal(names.at[i], bytes_of(name))) {
            return true;
        }
    }
    return false;
}

/* Reports the partitions whose queues are stopped, or have a warning, for the reason `name`. */
static void report_queues(struct findings *f, const struct describe_log_dirs_response_result *dir,
                          const char *name, struct bytes what, const char *advice)
{
    struct arena *arena = f->cli->arena;
    struct health_problem found = {0};

    for (int32_t i = 0; i < dir->topics.len; i++) {
        const struct describe_log_dirs_response_topic *t = &dir->topics.at[i];

        for (int32_t k = 0; k < t->partitions.len; k++) {
            if (has_name(t->partitions.at[k].weir_queue_stops, name)) {
                health_problem_add(arena, &found, t->name, t->partitions.at[k].partition_index);
            }
        }
    }
    health_problem_report(
        f, &found, (struct finding){.check = "queue", .what = what, .advice = bytes_of(advice)});
}

static void check_queues(struct findings *f, int32_t node,
                         const struct describe_log_dirs_response_result *dir)
{
    struct arena *arena = f->cli->arena;

    for (int i = QUEUE_RUNNING + 1; i < QUEUE_STOP_COUNT; i++) {
        const struct queue_stop_info *stop = queue_stop_info((enum queue_stop)i);

        report_queues(f, dir, stop->name,
                      arena_format(arena, "%s: queues on node %d are stopped, because %s",
                                   stop->name, node, stop->what),
                      stop->advice);
    }
    report_queues(
        f, dir, QUEUE_WARNING_COMPACTED,
        arena_format(arena,
                     QUEUE_WARNING_COMPACTED
                     ": queues on node %d lose dead letters in a compacted dead-letter topic",
                     node),
        "set cleanup.policy=delete on the dead-letter topic that 'weir share status' names");
    report_queues(
        f, dir, QUEUE_WARNING_VALIDATED,
        arena_format(arena,
                     QUEUE_WARNING_VALIDATED
                     ": queues on node %d have a dead-letter topic with schema validation",
                     node),
        "turn validation off on the dead-letter topic that 'weir share status' names");
}

static void check_memory(struct findings *f, int32_t node, struct string_array problems)
{
    for (int32_t i = 0; i < problems.len; i++) {
        finding_add(f, &(struct finding){
                           .check = "memory",
                           .wrong = true,
                           .what = arena_format(f->cli->arena, "node %d: %.*s", node,
                                                BYTES_ARG(problems.at[i])),
                           .advice = BYTES("fix the client or delete what is unused, or raise the "
                                           "container's memory or weir.memory.limit.bytes")});
    }
}

/* Also detects a node that has not joined its cluster: it responds to ApiVersions, but to no other request. */
static void check_storage(struct findings *f, const struct cluster_nodes *all,
                          const struct cluster_node *n)
{
    struct cli *c = f->cli;
    struct describe_log_dirs_request rq;
    struct describe_log_dirs_response rs;
    struct client_call call = {
        .broker = n->id, .api = API_DESCRIBE_LOG_DIRS, .request = &rq, .response = &rs};

    if (n->state != NODE_UP || client_version(c->client, n->id, API_DESCRIBE_LOG_DIRS) < 0) {
        return;
    }
    describe_log_dirs_request_init(&rq);
    rq.topics.len = -1;
    rq.weir_faults = true;
    if (client_do(c->client, &call, c->arena) != OK) {
        finding_add(
            f,
            &(struct finding){
                .check = "node",
                .wrong = true,
                .what = arena_format(
                    c->arena, "node %d accepts connections but does not serve requests", n->id),
                .advice = BYTES("a starting node does once it has joined; otherwise see its log")});
        return;
    }
    const struct describe_log_dirs_response_result *merged = check_directories(f, n->id, &rs);

    if (merged != NULL) {
        for (size_t k = 0; k < COUNT_OF(faults); k++) {
            report_fault(f, all, n->id, merged, &faults[k]);
        }
        check_queues(f, n->id, merged);
    }
    check_memory(f, n->id, rs.weir_memory_problems);
}

/* ---- the metadata quorum ---- */

/* Reports what check_reachable() misses: a controller-only voter that is down, and a node with a new disk, which serves clients
 * shortly before it votes again. Losing another disk in that window would lose the quorum. */
static void check_voter(struct findings *f, const struct cluster_node *node,
                        const struct describe_quorum_response_replica_state *v, int64_t now_ms)
{
    struct arena *arena = f->cli->arena;
    struct finding one = {.check = "voter", .wrong = true, .since_ms = v->last_fetch_timestamp};
    bool is_up = node != NULL && node->state == NODE_UP;
    bool is_unconfirmed =
        v->log_end_offset < 0; /* the node has reconnected, but its replica has not responded */

    if (node == NULL && (is_unconfirmed || v->last_fetch_timestamp < now_ms - SILENT_MS)) {
        one.what = arena_format(arena, "node %d is a voter of the metadata quorum, and is down",
                                v->replica_id);
        one.advice =
            BYTES("start it: without a majority of the voters the cluster has no controller");
        finding_add(f, &one);
    } else if (is_up && (is_unconfirmed || v->last_fetch_timestamp < now_ms - LOST_REPLICA_MS)) {
        one.what = arena_format(arena, "node %d is up, but does not vote in the metadata quorum",
                                v->replica_id);
        one.advice = BYTES(
            "after a restart or with a new disk this takes a few seconds; do not stop another "
            "node until then. If it lasts, see the node's log");
        finding_add(f, &one);
    }
}

static void check_observer(struct findings *f, const struct cluster_node *node,
                           const struct describe_quorum_response_replica_state *o, int64_t now_ms)
{
    if (node != NULL && node->state == NODE_UP &&
        (o->log_end_offset < 0 || o->last_fetch_timestamp < now_ms - SILENT_MS)) {
        finding_add(
            f,
            &(struct finding){
                .check = "node",
                .wrong = true,
                .since_ms = o->last_fetch_timestamp,
                .what = arena_format(f->cli->arena,
                                     "node %d is up, but does not follow the metadata", node->id),
                .advice = BYTES(
                    "after a restart this takes a few seconds. If it lasts, see the node's log")});
    }
}

static void check_voters(struct findings *f, const struct cluster_nodes *n)
{
    const struct describe_quorum_response_replica_states *voters = &n->quorum.current_voters;
    int32_t count = n->has_quorum ? voters->len : 0;
    int64_t now_ms = 0; /* the leader's clock, taken from the newest fetch timestamp */

    for (int32_t i = 0; i < count; i++) {
        now_ms = MAX(now_ms, voters->at[i].last_fetch_timestamp);
    }
    for (int32_t i = 0; i < count; i++) {
        check_voter(f, cluster_node_find(n, voters->at[i].replica_id), &voters->at[i], now_ms);
    }
    for (int32_t i = 0; n->has_quorum && i < n->quorum.observers.len; i++) {
        const struct describe_quorum_response_replica_state *o = &n->quorum.observers.at[i];

        check_observer(f, cluster_node_find(n, o->replica_id), o, now_ms);
    }
}

/* A cluster that is too small for three replicas is not expected to survive the loss of a node. Two voters beside other nodes are
 * still reported, because they are what remains of a quorum that did. */
static void check_quorum(struct findings *f, const struct cluster_nodes *n)
{
    const int32_t voters = n->quorum.current_voters.len;
    int32_t nodes = n->count;

    for (int32_t i = 0; voters > 1 && i < voters; i++) {
        nodes += cluster_node_find(n, n->quorum.current_voters.at[i].replica_id) == NULL;
    }
    if (n->has_quorum && voters < HEALTH_VOTERS_MIN && nodes >= HEALTH_VOTERS_MIN) {
        finding_add(
            f,
            &(struct finding){
                .check = "quorum",
                .wrong = true,
                .what = bytes_of(voters == 1 ? "the metadata quorum has only one voter, so the "
                                               "cluster has no controller if that node stops"
                                             : "the metadata quorum has only two voters, so the "
                                               "cluster has no controller if either stops"),
                .advice = bytes_of(voters == 1 ? "run three nodes that have the controller role: "
                                                 "see \"Change the voters\" in docs/clusters.md. "
                                                 "If one voter is intended, add --skip quorum"
                                               : HEALTH_VOTER_ADVICE)});
    } else if (n->has_quorum && voters < HEALTH_VOTERS_MIN && nodes > 1 &&
               f->cli->format == CLI_TABLE) {
        cli_note(
            f->cli,
            "with fewer than three voters, the metadata quorum does not survive the loss of one");
    }
}

void health_check_nodes(struct findings *f, const struct cluster_nodes *n,
                        const struct health_moves *moves)
{
    check_controller(f, n);
    for (int32_t i = 0; i < n->count; i++) {
        check_reachable(f, n, &n->at[i], moves);
        check_disk(f, &n->at[i]);
        check_storage(f, n, &n->at[i]);
    }
    check_voters(f, n);
    check_quorum(f, n);
}
