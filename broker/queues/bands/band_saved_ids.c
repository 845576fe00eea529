/* broker/queues/bands/band_saved_ids.c: a list of the written blocks that have ids.
 *
 * The list can begin before the log does. It then keeps the index files of deleted records until their window has passed.
 */
#include "broker/queues/bands/band_saved_ids.h"

#include "base/mem.h"

static void drop_first(struct band_saved_ids *s, int32_t blocks)
{
    if (blocks > 0) {
        s->blocks.len -= blocks;
        s->spilled -= MIN(s->spilled, blocks);
        memmove(s->blocks.at, s->blocks.at + blocks, (size_t)s->blocks.len * sizeof(*s->blocks.at));
    }
}

enum err band_saved_ids_add(struct band_saved_ids *s, const struct band_block *b,
                            const struct band_id_rules *rules)
{
    struct band_id_block added = {b->place, b->summary.end, 0, band_id_count(b->detail)};
    int32_t old = 0;

    if (added.count == 0 || rules->window_ms == 0) {
        return OK;
    }
    for (uint32_t i = 0; i < added.count; i++) {
        added.newest_ms = MAX(added.newest_ms, band_id_at(b->detail, i)->timestamp_ms);
    }
    if (!ARRAY_APPEND(ARRAY_HEAP, s->blocks.at, s->blocks.len, s->blocks.capacity, added)) {
        return fail(ERR_NOMEM, "out of memory for the de-duplication ids of a queue");
    }
    const int64_t now_ms = MAX(MIN(added.newest_ms, rules->now_ms), 0);

    s->count += added.count;
    while (s->count - s->blocks.at[old].count >= band_ids_max(rules) ||
           band_id_is_obsolete(s->blocks.at[old].newest_ms, now_ms, rules->window_ms)) {
        s->count -= s->blocks.at[old++].count;
    }
    drop_first(s, old);
    return OK;
}

static bool is_live(const struct band_id_block *b, const struct band_id_rules *rules)
{
    return band_id_is_near(b->newest_ms, rules->now_ms, rules->window_ms);
}

void band_saved_ids_trim(struct band_saved_ids *s, int64_t log_start,
                         const struct band_id_rules *rules)
{
    int32_t old = 0;

    while (old < s->blocks.len && s->blocks.at[old].end <= log_start &&
           band_id_is_obsolete(s->blocks.at[old].newest_ms, rules->now_ms, rules->window_ms)) {
        s->count -= s->blocks.at[old++].count;
    }
    drop_first(s, old);
}

void band_saved_ids_spill(struct band_saved_ids *s, int32_t blocks)
{
    s->spilled_newest_ms = 0;
    for (s->spilled = 0; s->spilled < blocks; s->spilled++) {
        s->spilled_newest_ms = MAX(s->spilled_newest_ms, s->blocks.at[s->spilled].newest_ms);
    }
}

int64_t band_saved_ids_live(const struct band_saved_ids *s, const struct band_id_rules *rules)
{
    int64_t count = 0;

    for (int32_t i = 0; i < s->spilled; i++) {
        count += is_live(&s->blocks.at[i], rules) ? s->blocks.at[i].count : 0;
    }
    return count;
}

void band_saved_ids_deinit(struct band_saved_ids *s)
{
    mem_free(s->blocks.at);
    *s = (struct band_saved_ids){0};
}

enum err band_lookup_plan(struct band_lookup *l, const struct band_saved_ids *s, int64_t window_ms)
{
    int64_t oldest_ms = INT64_MAX;
    int32_t first = 0;

    ASSERT(l->wanted.count > 0 && l->wanted.first == 0 && s->spilled > 0);
    for (uint32_t i = 0; i < l->wanted.count; i++) {
        oldest_ms = MIN(oldest_ms, l->wanted.ring[i].timestamp_ms);
    }
    while (first < s->spilled - 1 && oldest_ms - s->blocks.at[first].newest_ms >= window_ms) {
        first++;
    }
    l->block_count = s->spilled - first;
    l->blocks = mem_zalloc((size_t)l->block_count, sizeof(*l->blocks));
    l->ages = mem_zalloc(l->wanted.count, sizeof(*l->ages));
    if (l->blocks == NULL || l->ages == NULL) {
        return fail(ERR_NOMEM, "out of memory for the de-duplication ids of a queue");
    }
    memcpy(l->blocks, s->blocks.at + first, (size_t)l->block_count * sizeof(*l->blocks));
    return OK;
}

size_t band_lookup_bytes(const struct band_lookup *l)
{
    return (size_t)l->wanted.capacity * BAND_ID_MEMORY_BYTES + l->wanted.count * sizeof(*l->ages) +
           (size_t)l->block_count * sizeof(*l->blocks);
}

void band_lookup_deinit(struct band_lookup *l)
{
    band_ids_deinit(&l->wanted);
    mem_free(l->ages);
    mem_free(l->blocks);
    *l = (struct band_lookup){0};
}
