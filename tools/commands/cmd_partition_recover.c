/* tools/commands/cmd_partition_recover.c: `weir partition recover`: an unclean election, with a plan first.
 *
 * HOW      The controller makes the plan (ElectLeaders with Weir's plan type), and picks each partition's "survivor": the replica to
 *          recover from. After the user confirms, the request names those survivors. The controller refuses it if another replica has
 *          become the best choice meanwhile.
 * ORDER    Internal topics are recovered first, because consumer groups must be moved back before their topics take writes again.
 * FORMAT   One row for each partition without a leader. STATUS is one of:
 *            planned       a forced recovery from SURVIVOR is needed
 *            recovered     the forced recovery was carried out
 *            electing      the running replicas will elect a leader without help
 *            no survivor   no usable replica is running, or only an empty or partly copied one while another may return
 *            failed        the controller refused; standard error has the reason
 *          A table is printed before the confirmation. Other formats are printed once, at the end.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/election_type.h"
#include "schema/elect_leaders.h"
#include "tools/admin/group_rewind.h"
#include "tools/admin/nodes.h"
#include "tools/cli/partition_list.h"

#include <stdio.h>

enum {
    LEADER_WAIT_MS = 5000,
    QUESTION_BYTES = 128,
};

enum status { PLANNED, RECOVERED, ELECTING, NO_SURVIVOR, FAILED };

struct recovery_row {
    struct bytes topic;
    const struct elect_leaders_response_partition *plan;
    enum status status;
    bool is_internal;
    int32_t leader_epoch; /* the latest leader epoch in the metadata */
};

struct recovery {
    struct cli *cli;
    struct partition_list partitions;
    struct metadata_response_topics topics; /* in the order of the plan */
    struct recovery_row *rows;
    /* `stuck` includes the partitions counted in `only_empty` */
    int32_t room, count, planned, stuck, only_empty;
    int32_t offline; /* partitions that can only start again empty, whether planned or stuck */
};

static int elect(struct cli *c, const struct elect_leaders_request *rq,
                 struct elect_leaders_response *rs)
{
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_ELECT_LEADERS,
                               .request = rq,
                               .response = rs,
                               .changes_nothing = rq->election_type == ELECTION_UNCLEAN_PLAN};

    if (c->arena->exhausted) {
        return cli_fail(c, CLI_REFUSED, "out of memory; name fewer topics");
    }
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK) {
        int exit = cli_fail_err(c, e, "recover");

        (void)fprintf(stderr,
                      "  Recovery needs a controller. `weir raft status` shows whether "
                      "the metadata quorum has a leader.\n");
        return exit;
    }
    if (rs->error_code == KAFKA_INVALID_REQUEST) {
        return cli_fail(c, CLI_REFUSED, "the cluster's controller does not support this command");
    }
    return cli_check_kafka(c, BYTES("recover"), rs->error_code, BYTES_NULL);
}

static int fail_partition(struct cli *c, struct bytes topic,
                          const struct elect_leaders_response_partition *p)
{
    return cli_fail_kafka(
        c, arena_format(c->arena, "%.*s partition %d", BYTES_ARG(topic), p->partition_id),
        p->error_code, p->error_message);
}

/* ---- the plan ---- */

static int name_partitions(struct recovery *r, struct elect_leaders_request *rq)
{
    struct cli *c = r->cli;
    struct metadata_response m;
    int32_t total = 0;
    const struct bytes *names = c->argument_count > 0 ? c->arguments : NULL;

    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, names, c->argument_count, &m),
                      "metadata"));
    rq->topic_partitions = elect_leaders_request_topic_partitions_new(c->arena, m.topics.len);
    for (int32_t i = 0; i < rq->topic_partitions.len; i++) {
        const struct metadata_response_topic *topic = &m.topics.at[i];
        struct int32_array numbers = int32_array_new(c->arena, topic->partitions.len);
        int32_t count = 0;

        CLI_TRY(cli_check_kafka(c, topic->name, topic->error_code, BYTES_NULL));
        for (int32_t k = 0; k < numbers.len; k++) {
            if (partition_list_has(&r->partitions, k)) {
                numbers.at[count++] = k;
            }
        }
        rq->topic_partitions.at[i].topic = topic->name;
        rq->topic_partitions.at[i].partitions = (struct int32_array){numbers.at, count};
        total += count;
    }
    r->rows = ARENA_ARRAY(c->arena, struct recovery_row, total);
    r->room = total;
    r->topics = m.topics;
    return total > 0 || r->partitions.count == 0
               ? CLI_OK
               : cli_fail(c, CLI_NOT_FOUND, "no partition matches -p");
}

/* True if the survivor has never received anything, and another replica may only be restarting. Controllers of
 * earlier versions do not check that. */
static bool erases_all(const struct elect_leaders_response_partition *p)
{
    bool is_blank = false, may_return = false;

    for (int32_t i = 0; i < p->weir_replicas.len; i++) {
        const struct elect_leaders_response_replica *r = &p->weir_replicas.at[i];

        is_blank |= r->broker_id == p->weir_survivor && r->end_offset <= 0 && r->last_epoch <= 0;
        may_return |=
            bytes_equal(r->state, BYTES("unreachable")) || bytes_equal(r->state, BYTES("starting"));
    }
    return is_blank && may_return;
}

static bool survivor_is_offline(const struct elect_leaders_response_partition *p)
{
    for (int32_t i = 0; i < p->weir_replicas.len; i++) {
        if (p->weir_replicas.at[i].broker_id == p->weir_survivor) {
            return bytes_equal(p->weir_replicas.at[i].state, BYTES("offline"));
        }
    }
    return false;
}

static int add_row(struct recovery *r, const struct metadata_response_topic *topic,
                   const struct elect_leaders_response_partition *p)
{
    bool not_needed = p->error_code == KAFKA_ELECTION_NOT_NEEDED;

    if (p->weir_replicas.len <= 0 || r->count == r->room) {
        return not_needed ? CLI_OK : fail_partition(r->cli, topic->name, p);
    }
    enum status status = not_needed ? ELECTING : NO_SURVIVOR;

    /* A plan that is refused names a survivor only if that replica has not finished copying the partition, or is offline. */
    const bool is_unfilled =
        p->error_code == KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE && p->weir_survivor >= 0;

    status = p->error_code == KAFKA_NONE || is_unfilled ? PLANNED : status;
    if (status == PLANNED && (is_unfilled || erases_all(p)) && !cli_has(r->cli, CLI_OPT_FORCE)) {
        status = NO_SURVIVOR;
        r->only_empty += !survivor_is_offline(p);
    }
    r->offline += survivor_is_offline(p);
    const bool is_listed = p->partition_id >= 0 && p->partition_id < topic->partitions.len;

    r->rows[r->count++] =
        (struct recovery_row){topic->name, p, status, topic->is_internal,
                              is_listed ? topic->partitions.at[p->partition_id].leader_epoch : -1};
    r->planned += status == PLANNED;
    r->stuck += status == NO_SURVIVOR;
    return CLI_OK;
}

static int plan(struct recovery *r)
{
    struct elect_leaders_request rq;
    struct elect_leaders_response rs = {0};

    elect_leaders_request_init(&rq);
    rq.election_type = ELECTION_UNCLEAN_PLAN;
    CLI_TRY(name_partitions(r, &rq));
    CLI_TRY(elect(r->cli, &rq, &rs));
    for (int32_t i = 0; i < rs.replica_election_results.len; i++) {
        const struct elect_leaders_response_replica_election_result *t =
            &rs.replica_election_results.at[i];

        if (i >= r->topics.len || !bytes_equal(t->topic, r->topics.at[i].name)) {
            return cli_fail(r->cli, CLI_REFUSED, "the response does not match the request");
        }
        for (int32_t k = 0; k < t->partition_result.len; k++) {
            CLI_TRY(add_row(r, &r->topics.at[i], &t->partition_result.at[k]));
        }
    }
    return CLI_OK;
}

/* Returns the replica to recover from, or NULL if the plan names no such replica. */
static const struct elect_leaders_response_replica *survivor_of(const struct recovery_row *row)
{
    for (int32_t i = 0; i < row->plan->weir_replicas.len; i++) {
        if (row->plan->weir_replicas.at[i].broker_id == row->plan->weir_survivor) {
            return &row->plan->weir_replicas.at[i];
        }
    }
    return NULL;
}

/* ---- output ---- */

/* Lists the replicas' nodes except the survivor's. With `only_unavailable`, lists only those whose logs are unknown or unusable. */
static struct bytes others(struct arena *arena, const struct elect_leaders_response_partition *p,
                           bool only_unavailable)
{
    struct int32_array nodes = int32_array_new(arena, p->weir_replicas.len);
    int32_t count = 0;

    for (int32_t i = 0; i < nodes.len; i++) {
        const struct elect_leaders_response_replica *replica = &p->weir_replicas.at[i];

        if (replica->broker_id != p->weir_survivor &&
            !(only_unavailable && bytes_equal(replica->state, BYTES("ready")))) {
            nodes.at[count++] = replica->broker_id;
        }
    }
    nodes.len = count;
    return numbers_text(arena, &nodes);
}

static void print_row(struct cli *c, struct cli_table *t, const struct recovery_row *row)
{
    static const char *const statuses[] = {"planned", "recovered", "electing", "no survivor",
                                           "failed"};
    const struct elect_leaders_response_replica *survivor = survivor_of(row);

    cli_cell(t, row->topic);
    cli_cell_number(t, row->plan->partition_id);
    if (survivor != NULL) {
        cli_cell_number(t, survivor->broker_id);
        cli_cell_number(t, survivor->end_offset);
        cli_cell_number(t, survivor->last_epoch);
        cli_cell(t, others(c->arena, row->plan, false));
    } else {
        cli_cell_none(t);
        cli_cell_none(t);
        cli_cell_none(t);
        cli_cell(t, BYTES(""));
    }
    cli_cell(t, others(c->arena, row->plan, true));
    cli_cell(t, bytes_of(statuses[row->status]));
}

static int print(const struct recovery *r)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},
        {"PARTITION", "partition", CLI_NUMBER},
        {"SURVIVOR", "survivor", CLI_NUMBER},
        {"END", "end_offset", CLI_NUMBER},
        {"EPOCH", "last_epoch", CLI_NUMBER},
        {"DISCARDS", "discarded_replicas", CLI_NUMBERS},
        {"UNAVAILABLE", "unavailable_replicas", CLI_NUMBERS},
        {"STATUS", "status", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(r->cli, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < r->count; i++) {
        print_row(r->cli, t, &r->rows[i]);
    }
    return cli_table_end(t);
}

static void explain_transactions(const struct recovery *r)
{
    for (int32_t i = 0; i < r->count; i++) {
        if (r->rows[i].status == PLANNED &&
            bytes_equal(r->rows[i].topic, BYTES("__transaction_state"))) {
            (void)fprintf(
                stderr,
                "Recovering __transaction_state fences its transactional producers; restart them.\n"
                "A commit whose markers are not all written may be aborted in the other "
                "partitions.\n"
                "Afterwards, run 'weir txn abort --hanging 0s' to unblock read_committed "
                "consumers.\n");
            return;
        }
    }
}

static void explain(const struct recovery *r)
{
    if (r->count == 0) {
        (void)fprintf(stderr, "Nothing to recover: every partition has a leader.\n");
    }
    if (r->planned > 0) {
        (void)fprintf(
            stderr,
            "Each survivor becomes the leader and keeps its records before offset END.\n"
            "Records that only the unavailable replicas have are lost, even if they were\n"
            "acknowledged. The other replicas delete their logs and copy the survivor's.\n"
            "A transaction that is open in a survivor may be aborted there, even if it committed.\n"
            "Consumer groups that have read past END are moved back; stop their consumers first.\n"
            "Stop SQS workers too: below feature level 6, old receipts can delete new messages.\n"
            "If the unavailable nodes can be started again, do that instead: it loses nothing.\n");
    }
    explain_transactions(r);
    if (r->count > r->planned + r->stuck) {
        (void)fprintf(stderr,
                      "After a restore, a partition stays 'electing' until all its nodes are up.\n"
                      "If a partition stays 'electing' after a quorum rebuild during an upgrade,\n"
                      "upgrade all running nodes, and then run this command again.\n");
    }
    if (r->only_empty > 0) {
        (void)fprintf(stderr,
                      "%d partition%s only an empty or partly copied replica running, so a "
                      "recovery would delete "
                      "all records from END on.\n"
                      "Start the UNAVAILABLE nodes. If their data is lost for good, add --force.\n",
                      r->only_empty, r->only_empty == 1 ? " has" : "s have");
    }
    const bool is_forced = cli_has(r->cli, CLI_OPT_FORCE);

    if (r->offline > 0) {
        (void)fprintf(
            stderr,
            "%d partition%s on an offline disk, with no usable replica. A recovery deletes ALL\n"
            "records on that disk's replica, even if the disk comes back. If the replica was "
            "being\n"
            "moved, it also deletes its -future or -left folder on another disk; the node's log\n"
            "names that folder, and the manual says how to use it instead.\n%s",
            r->offline, r->offline == 1 ? " is" : "s are",
            is_forced
                ? ""
                : "Repair the disk and restart its node. If it is lost for good, add --force.\n");
    }
    const int32_t unusable = r->stuck - r->only_empty - (is_forced ? 0 : r->offline);

    if (unusable > 0) {
        (void)fprintf(stderr,
                      "%d partition%s no usable replica. Start a node that has one; a node with "
                      "an empty disk\nlets the partition be recovered without its records.\n",
                      unusable, unusable == 1 ? " has" : "s have");
    }
}

/* ---- recovering ---- */

/* Adds one topic entry to the request for each planned row of the internal topics or of the others, in row order. */
static void name_survivors(const struct recovery *r, bool internal,
                           struct elect_leaders_request *rq)
{
    struct arena *arena = r->cli->arena;
    int32_t count = 0;

    rq->topic_partitions = elect_leaders_request_topic_partitions_new(arena, r->planned);
    for (int32_t i = 0; i < r->count; i++) {
        struct int32_array partition = int32_array_new(arena, 1);
        struct int32_array survivor = int32_array_new(arena, 1);

        if (r->rows[i].status == PLANNED && r->rows[i].is_internal == internal &&
            !arena->exhausted) {
            struct elect_leaders_request_topic_partition *t = &rq->topic_partitions.at[count++];

            partition.at[0] = r->rows[i].plan->partition_id;
            survivor.at[0] = r->rows[i].plan->weir_survivor;
            t->topic = r->rows[i].topic;
            t->partitions = partition;
            t->weir_survivors = survivor;
            if (r->rows[i].plan->error_code != KAFKA_NONE) {
                rq->election_type = ELECTION_UNCLEAN_EVEN_UNFILLED;
            }
        }
    }
    rq->topic_partitions.len = count;
}

/* Recovers the internal topics or the others. Sets the status of their planned rows, and counts the recovered ones. */
static int recover(struct recovery *r, bool internal, int32_t *recovered)
{
    struct elect_leaders_request rq;
    struct elect_leaders_response rs = {0};
    int32_t at = 0;

    elect_leaders_request_init(&rq);
    rq.election_type = ELECTION_UNCLEAN;
    rq.timeout_ms = LEADER_WAIT_MS;
    name_survivors(r, internal, &rq);
    if (rq.topic_partitions.len > 0) {
        CLI_TRY(elect(r->cli, &rq, &rs));
    }
    for (int32_t i = 0; i < r->count; i++) {
        struct recovery_row *row = &r->rows[i];

        if (row->status != PLANNED || row->is_internal != internal) {
            continue;
        }
        if (at >= rs.replica_election_results.len ||
            rs.replica_election_results.at[at].partition_result.len != 1) {
            return cli_fail(r->cli, CLI_REFUSED, "the response does not match the request");
        }
        const struct elect_leaders_response_partition *p =
            &rs.replica_election_results.at[at++].partition_result.at[0];
        row->status = p->error_code == KAFKA_NONE ? RECOVERED : FAILED;
        *recovered += row->status == RECOVERED;
        if (row->status == FAILED) {
            (void)fail_partition(r->cli, row->topic, p);
        }
    }
    return CLI_OK;
}

static int recover_with_groups(struct recovery *r, int32_t *recovered)
{
    struct cli *c = r->cli;
    struct group_rewind groups = {.points = ARENA_ARRAY(c->arena, struct rewind_point, r->planned)};

    if (groups.points == NULL) {
        return cli_no_memory(c);
    }
    CLI_TRY(recover(r, true, recovered));
    for (int32_t i = 0; i < r->count; i++) {
        const struct recovery_row *row = &r->rows[i];
        const struct elect_leaders_response_replica *survivor = survivor_of(row);

        if (row->status == PLANNED && survivor != NULL) {
            groups.points[groups.point_count++] =
                (struct rewind_point){{row->topic, row->plan->partition_id},
                                      survivor->end_offset,
                                      MAX(survivor->last_epoch, row->leader_epoch)};
        }
    }
    if (group_rewind_before(c, &groups) != CLI_OK && !cli_has(c, CLI_OPT_ACCEPT_LOSS)) {
        group_rewind_undo(c, &groups);
        return cli_fail(
            c, *recovered > 0 ? CLI_PARTLY : CLI_REFUSED,
            "consumer groups could skip new records, because they cannot be moved back\n"
            "  fix the cause above and try again, or add "
            "--accept-loss");
    }
    CLI_TRY(recover(r, false, recovered));
    group_rewind_after(c, &groups);
    return CLI_OK;
}

static int confirm_and_recover(struct recovery *r, int32_t *recovered)
{
    char question[QUESTION_BYTES];

    (void)snprintf(question, sizeof(question),
                   "Force the recovery of %d partition%s and accept the possible loss of records",
                   r->planned, r->planned == 1 ? "" : "s");
    CLI_TRY(cli_confirm(r->cli, question));
    const int exit = recover_with_groups(r, recovered);

    if (*recovered > 0) {
        (void)fprintf(stderr,
                      "Recovered %d partition%s. If nodes are gone for good, reassign their "
                      "replicas with `weir partition move`.\n",
                      *recovered, *recovered == 1 ? "" : "s");
    }
    return exit;
}

int command_partition_recover(struct cli *c)
{
    struct recovery r = {.cli = c};
    struct bytes text;
    int32_t recovered = 0;

    for (int n = 0; cli_value_at(c, CLI_OPT_PARTITIONS, n, &text); n++) {
        if (partition_list_add(&r.partitions, text) != OK) {
            return cli_fail(c, CLI_USAGE, "-p %.*s: %s", BYTES_ARG(text), err_reason());
        }
    }
    CLI_TRY(cli_connect(c));
    CLI_TRY(plan(&r));
    if (c->format == CLI_TABLE && r.count > 0) {
        CLI_TRY(print(&r));
        (void)fflush(stdout);
    }
    explain(&r);
    bool acts = !cli_has(c, CLI_OPT_DRY_RUN);
    int exit = acts && r.planned > 0 ? confirm_and_recover(&r, &recovered) : CLI_OK;
    int printed = c->format == CLI_TABLE ? CLI_OK : print(&r);
    if (exit == CLI_OK && acts && recovered < r.planned + r.stuck) {
        return recovered > 0 ? CLI_PARTLY : CLI_REFUSED;
    }
    return exit == CLI_OK ? printed : exit;
}
