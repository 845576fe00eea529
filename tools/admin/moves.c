/* tools/admin/moves.c: AlterPartitionReassignments for some partitions, then the next ones.
 *
 * WHY      A copy reads a whole log and writes it elsewhere. All at once they would take disks and network from clients, and
 *          none would be done for long; some at a time free their old places early.
 * FAILURE  A partition that is refused has its error in its row, and the others go on: exit code 6.
 * LIMITS   MOVES_AT_ONCE.
 */
#include "tools/admin/moves.h"

#include "schema/alter_partition_reassignments.h"
#include "tools/admin/nodes.h"

#include <stdio.h>

enum { MOVES_AT_ONCE = 50, LOOK_AGAIN_MS = 200, LOOK_BYTES_MAX = 64 << 20 };

/* What became of the moves from `first` on. */
struct portion {
    const struct move *moves;
    int32_t count;
    enum kafka_error errors[MOVES_AT_ONCE];
    struct bytes messages[MOVES_AT_ONCE];
};

/* ---- what is moving ---- */

struct list_partition_reassignments_response_topics moves_now(struct cli *c)
{
    struct list_partition_reassignments_request rq;
    struct list_partition_reassignments_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_LIST_PARTITION_REASSIGNMENTS,
                               .request = &rq,
                               .response = &rs};

    list_partition_reassignments_request_init(&rq);
    rq.topics.len = -1;
    return client_version(c->client, CLIENT_ANY_BROKER, API_LIST_PARTITION_REASSIGNMENTS) >= 0 &&
                   client_do(c->client, &call, c->arena) == OK && rs.error_code == KAFKA_NONE
               ? rs.topics
               : (struct list_partition_reassignments_response_topics){0};
}

bool is_moving(const struct list_partition_reassignments_response_topics *now, struct bytes topic,
               int32_t partition)
{
    for (int32_t i = 0; i < now->len; i++) {
        for (int32_t k = 0; bytes_equal(now->at[i].name, topic) && k < now->at[i].partitions.len;
             k++) {
            if (now->at[i].partitions.at[k].partition_index == partition) {
                return true;
            }
        }
    }
    return false;
}

/* ---- asking ---- */

/* Moves come topic by topic. */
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
            to->partitions.at[k].replicas = p->moves[i + k].to;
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

static int ask(struct cli *c, struct portion *p)
{
    struct alter_partition_reassignments_request rq;
    struct alter_partition_reassignments_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_ALTER_PARTITION_REASSIGNMENTS,
                               .request = &rq,
                               .response = &rs};

    alter_partition_reassignments_request_init(&rq);
    rq.timeout_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX);
    rq.topics = topics_of(c->arena, p);
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK) {
        return cli_fail_err(c, e, "move");
    }
    if (rs.error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, BYTES("move"), rs.error_code, rs.error_message);
    }
    for (int32_t i = 0; i < rs.responses.len; i++) {
        for (int32_t k = 0; k < rs.responses.at[i].partitions.len; k++) {
            take_answer(p, rs.responses.at[i].name, &rs.responses.at[i].partitions.at[k]);
        }
    }
    return CLI_OK;
}

/* ---- waiting ---- */

static int32_t count_moving(struct cli *c, const struct portion *p)
{
    struct arena look, *arena = c->arena;
    int32_t count = 0;

    arena_init(&look, LOOK_BYTES_MAX); /* there may be thousands of looks */
    c->arena = &look;
    struct list_partition_reassignments_response_topics now = moves_now(c);
    for (int32_t i = 0; i < p->count; i++) {
        count +=
            p->errors[i] == KAFKA_NONE && is_moving(&now, p->moves[i].topic, p->moves[i].partition);
    }
    c->arena = arena;
    arena_deinit(&look);
    return count;
}

static bool is_at(const struct metadata_response *m, const struct move *move)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];
        for (int32_t k = 0; bytes_equal(t->name, move->topic) && k < t->partitions.len; k++) {
            const struct int32_array *now = &t->partitions.at[k].replica_nodes;
            if (t->partitions.at[k].partition_index == move->partition) {
                return now->len == move->to.len &&
                       memcmp(now->at, move->to.at, (size_t)now->len * sizeof(now->at[0])) == 0;
            }
        }
    }
    return true; /* deleted meanwhile */
}

/* The controller is done; the node that is asked may hear of it a moment later, and the next command would plan with what it
 * says. */
static void wait_for_metadata(struct cli *c, const struct portion *p)
{
    struct bytes names[MOVES_AT_ONCE];
    struct metadata_response m;
    int32_t count = 0;
    bool there;

    for (int32_t i = 0; i < p->count; i++) {
        if (count == 0 || !bytes_equal(names[count - 1], p->moves[i].topic)) {
            names[count++] = p->moves[i].topic;
        }
    }
    do {
        there = client_metadata(c->client, c->arena, names, count, &m) == OK;
        for (int32_t i = 0; there && i < p->count; i++) {
            there = p->errors[i] != KAFKA_NONE || is_at(&m, &p->moves[i]);
        }
    } while (!there && client_settle(c->client));
    if (there) {
        client_settled(c->client);
    }
}

static int wait_for(struct cli *c, const struct portion *p, int32_t done, int32_t all)
{
    int32_t moving;

    while ((moving = count_moving(c, p)) > 0) {
        if (c->terminal_err) {
            (void)fprintf(stderr, "\r%d of %d moved ", done + p->count - moving, all);
        }
        if (!client_wait(c->client, LOOK_AGAIN_MS)) {
            (void)fprintf(stderr,
                          "\nweir: what was begun goes on; 'weir partition list' shows it\n");
            return CLI_INTERRUPTED;
        }
    }
    wait_for_metadata(c, p);
    if (c->terminal_err) {
        (void)fprintf(stderr, "\r%d of %d moved%s", done + p->count, all,
                      done + p->count == all ? "\n" : "");
    }
    return CLI_OK;
}

/* ---- rows ---- */

static void add_row(struct cli *c, struct cli_table *t, const struct move *m, struct bytes result)
{
    cli_cell(t, m->topic);
    cli_cell_number(t, m->partition);
    cli_cell(t, numbers_text(c->arena, &m->from));
    cli_cell(t, numbers_text(c->arena, &m->to));
    cli_cell(t, result);
}

/* Returns how many were refused. */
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
            add_row(c, t, m, BYTES("moved"));
        }
    }
    return failed;
}

int moves_run(struct cli *c, const struct move_plan *plan)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"FROM", "from", CLI_NUMBERS},
                                                {"TO", "to", CLI_NUMBERS},
                                                {"RESULT", "result", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    int exit = CLI_OK, failed = 0;
    int32_t done = 0;

    while (exit == CLI_OK && done < plan->count) {
        struct portion p = {.moves = plan->at + done,
                            .count = MIN(plan->count - done, MOVES_AT_ONCE)};
        if (cli_has(c, CLI_OPT_DRY_RUN)) {
            add_row(c, t, p.moves, BYTES("planned"));
            done++;
            continue;
        }
        exit = ask(c, &p);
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
