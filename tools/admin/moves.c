/* tools/admin/moves.c: sends AlterPartitionReassignments for one batch of partitions at a time.
 *
 * WHY      A reassignment copies a whole log. Running all at once would take disk and network bandwidth from clients, and none
 *          would finish for a long time. Batches free the old replicas' space early.
 * FAILURE  If a partition is rejected, its error is printed, the others continue, and the exit status is 6.
 * LIMITS   A batch has at most MOVES_AT_ONCE partitions.
 */
#include "tools/admin/moves.h"

#include "base/env_linux.h"
#include "schema/alter_partition_reassignments.h"
#include "tools/admin/move_throttle.h"

#include <stdio.h>

enum {
    MOVES_AT_ONCE = 50,
    POLL_INTERVAL_MS = 200,
    POLLS_PER_CHECK = 10,
    POLL_BYTES_MAX = 64 << 20
};

/* One batch of moves and their results. */
struct portion {
    const struct move *moves;
    int32_t count;
    bool cancels;
    enum kafka_error errors[MOVES_AT_ONCE];
    struct bytes messages[MOVES_AT_ONCE];
};

/* ---- reassignments in progress ---- */

enum err moves_list(struct cli *c, struct list_partition_reassignments_response_topics *out)
{
    struct list_partition_reassignments_request rq;
    struct list_partition_reassignments_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_LIST_PARTITION_REASSIGNMENTS,
                               .request = &rq,
                               .response = &rs};

    *out = (struct list_partition_reassignments_response_topics){0};
    list_partition_reassignments_request_init(&rq);
    rq.topics.len = -1;
    TRY(client_do(c->client, &call, c->arena));
    if (client_is_denial(rs.error_code)) {
        return client_refused(c->client, "the controller refused", rs.error_code, BYTES_NULL);
    }
    if (rs.error_code != KAFKA_NONE) {
        return fail(ERR_AGAIN, "the controller responded with %s",
                    kafka_error_info(rs.error_code)->name);
    }
    *out = rs.topics;
    return OK;
}

struct list_partition_reassignments_response_topics moves_now(struct cli *c)
{
    struct list_partition_reassignments_response_topics now;

    (void)moves_list(c, &now);
    return now;
}

const struct list_partition_reassignments_response_partition *
moves_find(const struct list_partition_reassignments_response_topics *now, struct bytes topic,
           int32_t partition)
{
    for (int32_t i = 0; i < now->len; i++) {
        for (int32_t k = 0; bytes_equal(now->at[i].name, topic) && k < now->at[i].partitions.len;
             k++) {
            if (now->at[i].partitions.at[k].partition_index == partition) {
                return &now->at[i].partitions.at[k];
            }
        }
    }
    return NULL;
}

/* Listing the moves needs a right on the cluster, so it is tried only if a replica is catching up. */
int32_t moves_target_factor(struct cli *c, const struct metadata_response_topic *t)
{
    const struct metadata_response_partition *p = t->partitions.at;

    if (t->partitions.len <= 0) {
        return 0;
    }
    if (p->isr_nodes.len == p->replica_nodes.len) {
        return p->replica_nodes.len;
    }
    const struct list_partition_reassignments_response_topics now = moves_now(c);
    const struct list_partition_reassignments_response_partition *move =
        moves_find(&now, t->name, p->partition_index);

    return move == NULL ? p->replica_nodes.len : move->replicas.len - move->removing_replicas.len;
}

/* ---- submitting ---- */

/* The moves must be grouped by topic. */
static struct alter_partition_reassignments_request_topics topics_of(struct arena *arena,
                                                                     const struct portion *p)
{
    struct alter_partition_reassignments_request_topics topics =
        alter_partition_reassignments_request_topics_new(arena, p->count);
    int32_t len = 0;

    for (int32_t i = 0, end; topics.len > 0 && i < p->count; i = end) {
        for (end = i; end < p->count && bytes_equal(p->moves[end].topic, p->moves[i].topic);) {
            end++;
        }
        struct alter_partition_reassignments_request_topic *to = &topics.at[len++];
        to->name = p->moves[i].topic;
        to->partitions = alter_partition_reassignments_request_partitions_new(arena, end - i);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = p->moves[i + k].partition;
            to->partitions.at[k].replicas =
                p->cancels ? (struct int32_array){NULL, -1} : p->moves[i + k].to;
        }
    }
    topics.len = len;
    return topics;
}

static void take_answer(struct portion *p, struct bytes topic,
                        const struct alter_partition_reassignments_response_partition *rs)
{
    for (int32_t i = 0; i < p->count; i++) {
        if (p->moves[i].partition == rs->partition_index && bytes_equal(p->moves[i].topic, topic)) {
            p->errors[i] = rs->error_code;
            p->messages[i] = rs->error_message;
        }
    }
}

static int submit_moves(struct cli *c, struct portion *p)
{
    struct alter_partition_reassignments_request rq;
    struct alter_partition_reassignments_response rs;

    alter_partition_reassignments_request_init(&rq);
    rq.timeout_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX);
    rq.topics = topics_of(c->arena, p);
    rq.allow_replication_factor_change =
        !p->moves[0].keeps_factor ||
        client_version(c->client, CLIENT_ANY_BROKER, API_ALTER_PARTITION_REASSIGNMENTS) == 0;
    CLI_TRY(cli_call(c, API_ALTER_PARTITION_REASSIGNMENTS, &rq, &rs, "move"));
    CLI_TRY(cli_check_kafka(c, BYTES("move"), rs.error_code, rs.error_message));
    for (int32_t i = 0; i < rs.responses.len; i++) {
        for (int32_t k = 0; k < rs.responses.at[i].partitions.len; k++) {
            take_answer(p, rs.responses.at[i].name, &rs.responses.at[i].partitions.at[k]);
        }
    }
    return CLI_OK;
}

/* ---- waiting ---- */

static enum err load_metadata(struct cli *c, const struct portion *p, struct metadata_response *out)
{
    struct bytes names[MOVES_AT_ONCE];
    int32_t count = 0;

    for (int32_t i = 0; i < p->count; i++) {
        if (count == 0 || !bytes_equal(names[count - 1], p->moves[i].topic)) {
            names[count++] = p->moves[i].topic;
        }
    }
    return client_metadata(c->client, c->arena, names, count, out);
}

/* Returns NULL if the topic has been deleted. */
static const struct metadata_response_partition *partition_of(const struct metadata_response *m,
                                                              const struct move *move)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];
        for (int32_t k = 0; bytes_equal(t->name, move->topic) && k < t->partitions.len; k++) {
            if (t->partitions.at[k].partition_index == move->partition) {
                return &t->partitions.at[k];
            }
        }
    }
    return NULL;
}

static bool is_listed(const struct metadata_response *m, int32_t broker)
{
    for (int32_t i = 0; i < m->brokers.len; i++) {
        if (m->brokers.at[i].node_id == broker) {
            return true;
        }
    }
    return false;
}

/* Explains why a move is stalled. Returns an empty string if the metadata shows no reason. */
static struct bytes obstacle_of(struct cli *c, const struct metadata_response *m,
                                const struct move *move)
{
    const struct metadata_response_partition *p = partition_of(m, move);

    if (p != NULL && !is_listed(m, p->leader_id)) {
        return arena_format(c->arena, "%.*s[%d] has no leader, so its data cannot be copied",
                            BYTES_ARG(move->topic), move->partition);
    }
    for (int32_t i = 0; i < move->to.len; i++) {
        if (!is_listed(m, move->to.at[i])) {
            return arena_format(c->arena, "%.*s[%d] is moving to node %d, which is down",
                                BYTES_ARG(move->topic), move->partition, move->to.at[i]);
        }
    }
    return BYTES("");
}

struct waiting {
    int32_t moving;
    int64_t polls;
    uint64_t reported; /* hash of the last printed reason for a stall */
};

/* Counts the unfinished moves and prints any new reason for a stall. If the request fails, all are considered unfinished. */
static void poll_moves(struct cli *c, const struct portion *p, struct waiting *w)
{
    struct list_partition_reassignments_response_topics now;
    struct metadata_response m;
    struct bytes obstacle = BYTES("");
    bool listed = moves_list(c, &now) == OK, checks = ++w->polls % POLLS_PER_CHECK == 0;

    if (!listed && checks) {
        obstacle = BYTES("the controller does not respond");
    }
    checks = checks && listed && load_metadata(c, p, &m) == OK;
    w->moving = listed ? 0 : p->count;
    for (int32_t i = 0; i < p->count; i++) {
        if (p->errors[i] == KAFKA_NONE &&
            moves_find(&now, p->moves[i].topic, p->moves[i].partition) != NULL) {
            w->moving++;
            obstacle = checks && obstacle.len == 0 ? obstacle_of(c, &m, &p->moves[i]) : obstacle;
        }
    }
    if (obstacle.len > 0 && bytes_hash(obstacle, 0) != w->reported) {
        w->reported = bytes_hash(obstacle, 0);
        (void)fputs(c->terminal_err ? "\r" : "", stderr);
        cli_note(c, "waiting: %.*s\n  'weir cluster health' says what to do; Ctrl-C stops waiting",
                 BYTES_ARG(obstacle));
    }
}

/* Returns true if the partition has its target replicas. After a cancellation, pass false for `in_order`, because cancelling may
 * reorder the replicas. */
static bool has_arrived(const struct metadata_response *m, const struct move *move, bool in_order)
{
    const struct metadata_response_partition *p = partition_of(m, move);
    bool same = p == NULL || p->replica_nodes.len == move->to.len;

    for (int32_t i = 0; p != NULL && same && i < move->to.len; i++) {
        same = in_order ? p->replica_nodes.at[i] == move->to.at[i]
                        : numbers_have(&p->replica_nodes, move->to.at[i]);
    }
    return same;
}

/* Called once the controller no longer lists the moves. Waits until metadata shows the result, because the next command plans from
 * it. A move whose result never appears was cancelled by another client. */
static void confirm_results(struct cli *c, struct portion *p)
{
    struct client_retry retry = {0};
    struct metadata_response m;
    bool loaded, arrived;

    do {
        arrived = loaded = load_metadata(c, p, &m) == OK;
        for (int32_t i = 0; arrived && i < p->count; i++) {
            arrived = p->errors[i] != KAFKA_NONE || has_arrived(&m, &p->moves[i], !p->cancels);
        }
    } while (!arrived && client_retry(c->client, &retry));
    for (int32_t i = 0; loaded && i < p->count; i++) {
        if (p->errors[i] == KAFKA_NONE && !has_arrived(&m, &p->moves[i], false)) {
            p->errors[i] = KAFKA_NO_REASSIGNMENT_IN_PROGRESS;
            p->messages[i] = BYTES("the reassignment was cancelled or replaced by another one");
        }
    }
}

static int wait_for(struct cli *c, struct portion *p, int32_t done, int32_t all)
{
    struct arena scratch, *arena = c->arena;
    struct waiting w = {0};

    arena_init(&scratch, POLL_BYTES_MAX); /* reset for each poll, as there may be thousands */
    c->arena = &scratch;
    do {
        arena_reset(&scratch);
        poll_moves(c, p, &w);
        if (c->terminal_err && !p->cancels) {
            (void)fprintf(stderr, "\r%d of %d moved ", done + p->count - w.moving, all);
        }
    } while (w.moving > 0 && client_wait(c->client, POLL_INTERVAL_MS));
    c->arena = arena;
    arena_deinit(&scratch);
    if (c->terminal_err && !p->cancels && (w.moving > 0 || done + p->count == all)) {
        (void)fputc('\n', stderr);
    }
    if (w.moving > 0 && done + p->count < all) {
        cli_note(c, "%d of %d moves have not started; run the command again to finish them",
                 all - done - p->count, all);
    }
    if (w.moving > 0) {
        return cli_fail(c, CLI_INTERRUPTED,
                        "the reassignments that have started continue; 'weir partition list' shows "
                        "their progress\n"
                        "  'weir partition move TOPIC --cancel' cancels them%s",
                        cli_has(c, CLI_OPT_THROTTLE)
                            ? "; after they have finished, it only removes the throttle"
                            : "");
    }
    confirm_results(c, p);
    return CLI_OK;
}

/* ---- rows ---- */

static struct cli_table *begin_rows(struct cli *c, bool with_reasons)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},   {"PARTITION", "partition", CLI_NUMBER},
        {"FROM", "from", CLI_NUMBERS},  {"TO", "to", CLI_NUMBERS},
        {"RESULT", "result", CLI_TEXT}, {"REASON", "reason", CLI_TEXT}};

    return cli_table_begin(c, columns, (int)COUNT_OF(columns) - (with_reasons ? 0 : 1));
}

static void add_row(struct cli *c, struct cli_table *t, const struct move *m, struct bytes result)
{
    cli_cell(t, m->topic);
    cli_cell_number(t, m->partition);
    cli_cell(t, numbers_text(c->arena, &m->from));
    cli_cell(t, numbers_text(c->arena, &m->to));
    cli_cell(t, result);
}

int moves_print(struct cli *c, const struct move_plan *plan, const char *result)
{
    bool with_reasons = c->format == CLI_TABLE && plan->count > 0 && plan->at[0].reason.len > 0;
    struct cli_table *t = begin_rows(c, with_reasons);

    for (int32_t i = 0; i < plan->count; i++) {
        add_row(c, t, &plan->at[i], bytes_of(result));
        if (with_reasons) {
            cli_cell(t, plan->at[i].reason);
        }
    }
    return cli_table_end(t);
}

/* Prints a row or an error for each move. Returns the number of failures. */
static int add_results(struct cli *c, struct cli_table *t, const struct portion *p)
{
    int failed = 0;

    for (int32_t i = 0; i < p->count; i++) {
        const struct move *m = &p->moves[i];
        if (p->errors[i] != KAFKA_NONE) {
            (void)cli_fail_kafka(
                c, arena_format(c->arena, "%.*s[%d]", BYTES_ARG(m->topic), m->partition),
                p->errors[i], p->messages[i]);
            failed++;
        } else {
            add_row(c, t, m, p->cancels ? BYTES("cancelled") : BYTES("moved"));
        }
    }
    return failed;
}

/* A request keeps the replication factor of all its partitions, or of none. */
static int32_t portion_size(const struct move *moves, int32_t left)
{
    int32_t count = 1;

    while (count < MIN(left, MOVES_AT_ONCE) && moves[count].keeps_factor == moves[0].keeps_factor) {
        count++;
    }
    return count;
}

static int run(struct cli *c, const struct move_plan *plan, bool cancels)
{
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return moves_print(c, plan, "planned");
    }
    struct cli_table *t = begin_rows(c, false);
    int exit = CLI_OK, failed = 0;
    int32_t done = 0;

    while (exit == CLI_OK && done < plan->count) {
        struct portion p = {.moves = plan->at + done,
                            .count = portion_size(plan->at + done, plan->count - done),
                            .cancels = cancels};
        exit = submit_moves(c, &p);
        exit = exit == CLI_OK ? wait_for(c, &p, done, plan->count) : exit;
        if (exit == CLI_OK) {
            failed += add_results(c, t, &p);
            done += p.count;
        }
    }
    if (exit != CLI_OK) {
        (void)cli_table_end_partly(t, done, 1, exit);
        return done > 0 && exit != CLI_INTERRUPTED ? CLI_PARTLY : exit;
    }
    return cli_table_end_partly(t, done - failed, failed, CLI_REFUSED);
}

int moves_run(struct cli *c, const struct move_plan *plan)
{
    int64_t rate;
    CLI_TRY(move_throttle_rate(c, &rate));
    bool throttles = rate > 0 && plan->count > 0 && !cli_has(c, CLI_OPT_DRY_RUN);

    CLI_TRY(cli_check(c, env_linux_on_stop(c->env, client_poller(c->client)), "move"));
    int exit = throttles ? move_throttle_set(c, plan, rate) : CLI_OK;
    exit = exit == CLI_OK ? run(c, plan, false) : exit;
    if (throttles) {
        client_ignore_stop(c->client);
        int cleared = move_throttle_clear(c, plan);
        exit = exit == CLI_OK && cleared != CLI_OK ? CLI_PARTLY : exit;
    }
    return exit;
}

int moves_cancel(struct cli *c, const struct move_plan *plan)
{
    return run(c, plan, true);
}
