/* tools/admin/share_reset.c: counts the jobs that a reset repeats or skips.
 *
 * The broker counts all unfinished jobs, but gives offsets only for delivered jobs. With priorities, delays or keys, an undelivered job
 * can be before or after the new start offset. The result is then an upper bound, unless all such jobs must be on one side.
 */
#include "tools/admin/share_reset.h"

#include "tools/admin/cluster.h"

enum { RANGES_MAX = 10000 };

static const struct share_reset_effect unknown = {-1, -1, false};

struct share_reset_effect
share_reset_effect_of(const struct describe_share_group_offsets_response_partition *state,
                      int64_t to, int64_t end, bool purges)
{
    const int64_t start = state->start_offset;

    if (state->error_code != KAFKA_NONE || start < 0 || state->lag < 0 || to < 0 || end < start) {
        return unknown;
    }
    const int64_t due = MIN(state->lag, end - start);
    const int64_t scheduled = MIN(MAX(state->weir_scheduled, 0), end - start - due);
    const int64_t unfinished = due + scheduled;
    int64_t listed_before = 0, listed_after = 0;

    to = MIN(to, end);
    for (int32_t i = 0; i < state->weir_records.len; i++) {
        const int64_t first = MAX(state->weir_records.at[i].first_offset, start);
        const int64_t next = MIN(state->weir_records.at[i].last_offset, end - 1) + 1;

        listed_before += MAX(MIN(next, to) - first, 0);
        listed_after += MAX(next - MAX(first, to), 0);
    }
    /* Bounds on the unfinished jobs before the new start. */
    const int64_t most = MAX(MIN(to - start, unfinished - listed_after), 0);
    const int64_t least = MAX(listed_before, unfinished - (end - to));

    return (struct share_reset_effect){
        .again = end - to - (unfinished - most),
        .skipped = purges ? most : MIN(most, due),
        .is_exact = least >= most && (purges || scheduled == 0 || most == 0 || to == end)};
}

static const struct describe_share_group_offsets_response_partition *
state_of(const struct describe_share_group_offsets_response_topics *topics,
         const struct group_move *m)
{
    for (int32_t i = 0; i < topics->len; i++) {
        const struct describe_share_group_offsets_response_topic *t = &topics->at[i];

        for (int32_t k = 0; k < t->partitions.len && bytes_equal(t->topic_name, m->topic); k++) {
            if (t->partitions.at[k].partition_index == m->partition) {
                return &t->partitions.at[k];
            }
        }
    }
    return NULL;
}

enum err share_reset_measure(struct cli *c, const struct group_plan *plan,
                             struct share_reset_effect **out)
{
    struct cluster_offset *ends = ARENA_ARRAY(c->arena, struct cluster_offset, plan->count);
    struct describe_share_group_offsets_response_topics topics;

    *out = ARENA_ARRAY(c->arena, struct share_reset_effect, plan->count);
    if (ends == NULL || *out == NULL) {
        return fail(ERR_NOMEM, "out of memory for the plan");
    }
    TRY(share_group_describe(c, plan->group, RANGES_MAX, &topics));
    for (int32_t i = 0; i < plan->count; i++) {
        const struct group_move *m = &plan->moves[i];

        ends[i] = (struct cluster_offset){.topic = m->topic,
                                          .partition = m->partition,
                                          .leader = m->leader,
                                          .at = CLUSTER_OFFSET_END};
    }
    const enum err e = cluster_offsets(c->client, c->arena, ends, plan->count, CLUSTER_READ_ALL);

    for (int32_t i = 0; i < plan->count; i++) {
        const struct describe_share_group_offsets_response_partition *state =
            state_of(&topics, &plan->moves[i]);

        (*out)[i] =
            e != OK || state == NULL || ends[i].error != KAFKA_NONE
                ? unknown
                : share_reset_effect_of(state, plan->moves[i].to, ends[i].offset, plan->purges);
    }
    return OK;
}
