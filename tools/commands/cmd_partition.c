/* tools/commands/cmd_partition.c: `weir partition list` shows each partition's leader, replicas and state.
 *
 * FORMAT   STATE is one of:
 *            ok             all replicas are in sync, and the preferred replica is the leader
 *            other leader   all replicas are in sync, but the leader is not the preferred replica
 *            moving         a reassignment is in progress
 *            behind         some replicas are out of sync
 *            offline        there is no leader, so the partition can be neither read nor written
 *          COPIED and ETA show a reassignment's progress: percent of the bytes, and the time left. The table has these columns
 *          only while a reassignment runs.
 */
#include "tools/cli/cli_internal.h"

#include "base/sort.h"
#include "tools/admin/cluster.h"
#include "tools/admin/move_progress.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"
#include "tools/cli/cli_pattern.h"

#include <stdlib.h>

static const char *state_of(const struct metadata_response_partition *p, bool moves)
{
    if (moves && p->leader_id >= 0) {
        return "moving";
    }
    if (p->leader_id < 0) {
        return "offline";
    }
    if (p->isr_nodes.len < p->replica_nodes.len) {
        return "behind";
    }
    return p->replica_nodes.len > 0 && p->leader_id == p->replica_nodes.at[0] ? "ok"
                                                                              : "other leader";
}

/* Whether to print COPIED and ETA. Machine-readable formats always have the same columns. */
static bool has_progress(const struct cli *c, const struct moves_progress *moving)
{
    return moving->count > 0 || c->format != CLI_TABLE;
}

static bool is_unhealthy(const struct metadata_response_partition *p)
{
    return p->leader_id < 0 || p->isr_nodes.len < p->replica_nodes.len;
}

static void add_progress(struct cli_table *t, const struct moves_progress *all,
                         const struct move_progress *p)
{
    int64_t left_ms = p == NULL ? -1 : move_left_ms(all, p->before, p->copied, p->all);

    if (p == NULL || p->all == 0) {
        cli_cell_none(t);
    } else {
        cli_cell_number(t, move_percent(p->copied, p->all));
    }
    if (left_ms < 0) {
        cli_cell_none(t);
    } else {
        cli_cell_number(t, left_ms);
    }
}

static void add_partition(struct cli *c, struct cli_table *t, struct bytes topic,
                          const struct metadata_response_partition *p,
                          const struct moves_progress *moving)
{
    const struct move_progress *move = move_progress_find(moving, topic, p->partition_index);

    cli_cell(t, topic);
    cli_cell_number(t, p->partition_index);
    if (p->leader_id >= 0) {
        cli_cell_number(t, p->leader_id);
    } else {
        cli_cell_none(t);
    }
    cli_cell_number(t, p->leader_epoch);
    cli_cell(t, numbers_text(c->arena, &p->replica_nodes));
    cli_cell(t, numbers_text(c->arena, &p->isr_nodes));
    cli_cell(t, bytes_of(state_of(p, move != NULL)));
    if (has_progress(c, moving)) {
        add_progress(t, moving, move);
    }
}

static int by_name(const void *a, const void *b)
{
    const struct metadata_response_topic *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

static int by_number(const void *a, const void *b)
{
    const struct metadata_response_partition *x = a, *y = b;

    return COMPARE(x->partition_index, y->partition_index);
}

static void add_topic(struct cli *c, struct cli_table *t,
                      const struct metadata_response_topic *topic,
                      const struct moves_progress *moving)
{
    bool unhealthy = cli_has(c, CLI_OPT_UNHEALTHY);

    if (!cli_arguments_match(c, topic->name)) {
        return;
    }
    if (topic->is_internal && !unhealthy && !cli_has(c, CLI_OPT_INTERNAL)) {
        if (c->argument_count > 0) {
            cli_note(c, "%.*s is an internal topic; add --internal to list it",
                     BYTES_ARG(topic->name));
        }
        return;
    }
    if (topic->partitions.len > 0) {
        qsort(topic->partitions.at, (size_t)topic->partitions.len, sizeof(*topic->partitions.at),
              by_number);
    }
    for (int32_t i = 0; i < topic->partitions.len; i++) {
        const struct metadata_response_partition *p = &topic->partitions.at[i];
        if (!unhealthy || is_unhealthy(p)) {
            add_partition(c, t, topic->name, p, moving);
        }
    }
}

int command_partition_list(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},          {"PARTITION", "partition", CLI_NUMBER},
        {"LEADER", "leader", CLI_NUMBER},      {"EPOCH", "leader_epoch", CLI_NUMBER},
        {"REPLICAS", "replicas", CLI_NUMBERS}, {"ISR", "isr", CLI_NUMBERS},
        {"STATE", "state", CLI_TEXT},          {"COPIED", "copied_percent", CLI_NUMBER},
        {"ETA", "left_ms", CLI_DURATION}};
    struct metadata_response m;

    CLI_TRY(cluster_nodes_connect(c));
    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, NULL, 0, &m), "metadata"));
    leaders_check(c, &m);
    if (m.topics.len > 0) {
        qsort(m.topics.at, (size_t)m.topics.len, sizeof(*m.topics.at), by_name);
    }
    struct list_partition_reassignments_response_topics now = moves_now(c);
    struct moves_progress moving = moves_progress(c, &m, &now);
    struct cli_table *t =
        cli_table_begin(c, columns, COUNT_OF(columns) - (has_progress(c, &moving) ? 0 : 2));
    for (int32_t i = 0; i < m.topics.len; i++) {
        add_topic(c, t, &m.topics.at[i], &moving);
    }
    return cli_table_end(t);
}
