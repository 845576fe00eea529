/* broker/checkpoint/positions.c: reads positions, and merges two checkpoints section by section.
 *
 * A group or a share partition is always in the section of the same index. A section without additions keeps its bytes.
 */
#include "broker/checkpoint/positions.h"

#include "base/sort.h"
#include "broker/maps/durable_map_wire.h"
#include "broker/queues/bands/bands.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_settings.h"
#include "protocol/first_offsets.h"

#include <stdlib.h>

/* ---- the state of a share group ---- */

struct queue_state {
    int64_t lowest; /* -1 if the group has no start yet, or its state is invalid */
    enum bands_order order;
};

static struct queue_state read_queue(struct bytes entries, struct arena *arena)
{
    const struct share_settings settings = {0};
    struct queue_state state = {.lowest = -1};
    struct durable_map_change put;
    struct bands_position position;
    struct share_head head = {0};
    struct share_spans spans;
    size_t memory = 0;
    enum err e = OK;

    share_spans_init(&spans, &settings, &memory, 0);
    for (uint64_t next = 0; e == OK && entries.len > 0 && next <= SHARE_ENTRY_HEAD;) {
        e = durable_map_change_next(&entries, &put) == OK && put.kind == DURABLE_MAP_PUT &&
                    put.key >= next && put.key <= SHARE_ENTRY_HEAD
                ? share_format_load(&spans, put.key, put.bytes, &head)
                : ERR_CORRUPT;
        next = e == OK ? put.key + 1 : next;
    }
    arena->exhausted |= e == ERR_NOMEM;
    if (e == OK && head.position.len > 0 && bands_position_decode(head.position, &position) == OK) {
        share_format_loaded(&spans);
        /* The bands' offsets may have passed delayed records. The floor has not, but may be too low (bands_lowest_pending()). */
        state =
            (struct queue_state){MIN(share_spans_lowest(&spans), position.floor), position.order};
    }
    share_spans_deinit(&spans);
    return state;
}

struct new_queue {
    struct buf entries;
    struct arena *arena;
};

static void put_entry(void *queue, uint64_t key, struct bytes value)
{
    struct new_queue *q = queue;
    const struct durable_map_change put = {DURABLE_MAP_PUT, key, value};

    q->arena->exhausted |= durable_map_change_add(&q->entries, &put) != OK;
}

/* Returns the entries of a group that has received nothing from state.lowest on. Its epoch is 0, so any reset applies. */
static struct bytes write_queue(struct queue_state state, struct arena *arena)
{
    const struct share_settings settings = {0};
    const struct bands_position position = bands_position_at(state.order, state.lowest);
    uint8_t encoded[BANDS_POSITION_BYTES_MAX];
    const struct share_head head = {
        .position = {encoded, bands_position_encode(&position, encoded)}};
    struct new_queue q = {.arena = arena};
    struct share_spans spans;
    size_t memory = 0;

    buf_init(&q.entries, arena->bytes_max);
    share_spans_init(&spans, &settings, &memory, 0);
    (void)share_format_save(&spans, &head, &(struct share_output){.put = put_entry, .context = &q});
    const struct bytes entries = arena_copy(arena, buf_view(&q.entries));

    share_spans_deinit(&spans);
    buf_deinit(&q.entries);
    return entries;
}

/* ---- reading ---- */

static void visit_offsets(const struct saved_groups_group *g,
                          void (*visit)(void *context, const struct saved_position *p),
                          void *context)
{
    for (int32_t i = 0; i < g->topics.len; i++) {
        const struct saved_groups_topic *t = &g->topics.at[i];

        for (int32_t k = 0; k < t->offsets.len; k++) {
            const struct saved_groups_offset *o = &t->offsets.at[k];

            visit(context, &(struct saved_position){g->group_id, t->topic_id, o->partition,
                                                    o->offset, false, o->metadata});
        }
    }
}

static struct saved_position queue_position(const struct saved_queues_partition *q, int32_t at,
                                            int64_t offset)
{
    const struct saved_queues_group *g = &q->groups.at[at];

    return (struct saved_position){g->group_id, q->topic_id, q->partition,
                                   offset,      true,        g->entries};
}

struct section_content {
    struct saved_groups groups;
    struct saved_queues queues;
};

/* `s` may be NULL, or of any kind. */
static enum err read_content(const struct checkpoint_section *s, struct arena *arena,
                             struct section_content *out)
{
    *out = (struct section_content){0};
    if (s != NULL && s->kind == SECTION_GROUPS) {
        return checkpoint_read_groups(s, arena, &out->groups);
    }
    return s != NULL && s->kind == SECTION_QUEUES ? checkpoint_read_queues(s, arena, &out->queues)
                                                  : OK;
}

enum err checkpoint_each_position(const struct cluster_checkpoint *cp, struct arena *arena,
                                  void (*visit)(void *context, const struct saved_position *p),
                                  void *context)
{
    for (int32_t section = 0; section < cp->sections.len; section++) {
        struct section_content all;
        struct saved_position p;

        TRY(read_content(&cp->sections.at[section], arena, &all));
        for (int32_t i = 0; i < all.groups.groups.len; i++) {
            visit_offsets(&all.groups.groups.at[i], visit, context);
        }
        for (int32_t i = 0; i < all.queues.partitions.len; i++) {
            const struct saved_queues_partition *q = &all.queues.partitions.at[i];

            for (int32_t k = 0; k < q->groups.len; k++) {
                p = queue_position(q, k, read_queue(q->groups.at[k].entries, arena).lowest);
                visit(context, &p);
            }
        }
    }
    return arena->exhausted ? ERR_NOMEM : OK;
}

/* ---- merging ---- */

struct merge {
    const struct later_positions *from;
    int64_t added;
};

/* One of the nested lists of the later checkpoint's section. */
struct level {
    const void *items;
    int32_t count;
    size_t item_bytes;
    int (*order)(const void *a, const void *b);
    /* Adds to `own`, which is zeroed if `is_new`. `p` has what the outer lists say. */
    void (*merge)(struct merge *m, struct saved_position p, void *own, const void *later,
                  bool is_new);
};

/* Returns the merged list, and updates *count. */
static void *merge_list(struct merge *m, const struct level *level, struct saved_position p,
                        void *own, int32_t *count)
{
    const size_t size = level->item_bytes, known = (size_t)*count;
    uint8_t *all = arena_alloc(m->from->arena, (known + (size_t)level->count + 1) * size);

    if (all == NULL) {
        return own;
    }
    if (known > 0) {
        memcpy(all, own, known * size);
        qsort(all, known, size, level->order);
    }
    for (size_t i = 0; i < (size_t)level->count; i++) {
        const void *item = (const uint8_t *)level->items + i * size;
        void *twin = bsearch(item, all, known, size, level->order);
        const int64_t before = m->added;

        level->merge(m, p, twin != NULL ? twin : memset(all + (size_t)*count * size, 0, size), item,
                     twin == NULL);
        *count += twin == NULL && m->added > before;
    }
    qsort(all, (size_t)*count, size, level->order);
    return all;
}

#define MERGE(m, p, own, later, order, merge)                                                     \
    ((own).at =                                                                                   \
         merge_list(m, &(struct level){(later).at, (later).len, sizeof(*(own).at), order, merge}, \
                    p, (own).at, &(own).len))

/* Returns -1 if the position is left out, and otherwise counts it. */
static int64_t add(struct merge *m, struct saved_position p, int64_t later_offset)
{
    p.offset = later_offset;
    const int64_t start = p.offset < 0 ? -1 : m->from->start_of(m->from->context, &p);

    m->added += start >= 0;
    return start;
}

static int offset_order(const void *a, const void *b)
{
    const struct saved_groups_offset *x = a, *y = b;

    return COMPARE(x->partition, y->partition);
}

static void merge_offset(struct merge *m, struct saved_position p, void *own, const void *later,
                         bool is_new)
{
    const struct saved_groups_offset *from = later;

    p.partition = from->partition;
    if (is_new) {
        const struct bytes mark =
            marks_first_offset(from->metadata) ? from->metadata : FIRST_OFFSET_WAITING;

        *(struct saved_groups_offset *)own =
            (struct saved_groups_offset){.partition = p.partition,
                                         .offset = add(m, p, from->offset),
                                         .metadata = m->from->marks_offsets ? mark : BYTES("")};
    }
}

static int topic_order(const void *a, const void *b)
{
    const struct saved_groups_topic *x = a, *y = b;

    return uuid_compare(x->topic_id, y->topic_id);
}

static void merge_uncommitted(struct merge *m, struct saved_position p,
                              struct saved_groups_topic *to, int32_t partition_count)
{
    const struct later_positions *from = m->from;

    if (partition_count == 0 || from->wants_uncommitted == NULL ||
        !from->wants_uncommitted(from->context, &p)) {
        return;
    }
    const struct saved_groups_offsets all = saved_groups_offsets_new(from->arena, partition_count);

    for (int32_t i = 0; i < all.len; i++) {
        all.at[i] =
            (struct saved_groups_offset){.partition = i, .metadata = FIRST_OFFSET_UNCOMMITTED};
    }
    MERGE(m, p, to->offsets, all, offset_order, merge_offset);
}

static void merge_topic(struct merge *m, struct saved_position p, void *own, const void *later,
                        bool is_new)
{
    const struct saved_groups_topic *from = later;
    struct saved_groups_topic *to = own;

    p.topic_id = to->topic_id = from->topic_id;
    if (!p.is_share) {
        MERGE(m, p, to->offsets, from->offsets, offset_order, merge_offset);
        merge_uncommitted(m, p, to, from->partition_count);
    } else if (is_new && from->partition_count > 0 && add(m, p, 0) >= 0) {
        to->partition_count = from->partition_count;
    }
}

static int group_order(const void *a, const void *b)
{
    const struct saved_groups_group *x = a, *y = b;

    return bytes_compare(x->group_id, y->group_id);
}

static void merge_group(struct merge *m, struct saved_position p, void *own, const void *later,
                        bool is_new)
{
    const struct saved_groups_group *from = later;
    struct saved_groups_group *to = own;

    p.group = to->group_id = from->group_id;
    p.is_share = from->share_epoch >= 0;
    if (is_new || p.is_share == (to->share_epoch >= 0)) {
        to->share_epoch = MAX(is_new ? -1 : to->share_epoch, from->share_epoch);
        MERGE(m, p, to->topics, from->topics, topic_order, merge_topic);
    }
}

static int state_order(const void *a, const void *b)
{
    const struct saved_queues_group *x = a, *y = b;

    return bytes_compare(x->group_id, y->group_id);
}

static void merge_state(struct merge *m, struct saved_position p, void *own, const void *later,
                        bool is_new)
{
    const struct saved_queues_group *from = later;
    struct saved_queues_group *to = own;

    if (!is_new && read_queue(to->entries, m->from->arena).lowest >= 0) {
        return;
    }
    struct queue_state state = read_queue(from->entries, m->from->arena);

    p.group = to->group_id = from->group_id;
    state.lowest = add(m, p, state.lowest);
    if (state.lowest >= 0) {
        to->entries = write_queue(state, m->from->arena);
    }
}

static int queue_order(const void *a, const void *b)
{
    const struct saved_queues_partition *x = a, *y = b;

    return uuid_equal(x->topic_id, y->topic_id) ? COMPARE(x->partition, y->partition)
                                                : uuid_compare(x->topic_id, y->topic_id);
}

static void merge_queue(struct merge *m, struct saved_position p, void *own, const void *later,
                        bool is_new)
{
    const struct saved_queues_partition *from = later;
    struct saved_queues_partition *to = own;

    (void)is_new;
    p.topic_id = to->topic_id = from->topic_id;
    p.partition = to->partition = from->partition;
    p.is_share = true;
    MERGE(m, p, to->groups, from->groups, state_order, merge_state);
}

/* Puts the section into `out` if it gains a position. */
static enum err merge_section(struct core *c, const struct later_positions *from,
                              const struct checkpoint_section *own,
                              const struct checkpoint_section *later,
                              struct cluster_checkpoint *out)
{
    const struct saved_position none = {0};
    struct merge m = {.from = from};
    struct section_content a, b;

    if (later->kind != SECTION_GROUPS && own != NULL && uuid_equal(own->hash, later->hash)) {
        return OK;
    }
    TRY(read_content(own, from->arena, &a));
    TRY(read_content(later, from->arena, &b));
    MERGE(&m, none, a.groups.groups, b.groups.groups, group_order, merge_group);
    MERGE(&m, none, a.queues.partitions, b.queues.partitions, queue_order, merge_queue);
    if (m.added == 0 || from->arena->exhausted) {
        return from->arena->exhausted ? ERR_NOMEM : OK;
    }
    const struct bytes data = later->kind == SECTION_GROUPS
                                  ? message_bytes(from->arena, &saved_groups_message, 0, &a.groups)
                                  : message_bytes(from->arena, &saved_queues_message, 0, &a.queues);

    return from->arena->exhausted ? ERR_NOMEM
                                  : checkpoint_put(c, out, later->kind, later->index, data);
}

enum err checkpoint_add_positions(struct core *c, struct cluster_checkpoint *cp,
                                  const struct later_positions *from)
{
    struct cluster_checkpoint merged = {0};
    enum err e = OK;

    TRY(checkpoint_share(cp, &merged));
    checkpoint_remove(&merged, SECTION_GROUPS);
    checkpoint_remove(&merged, SECTION_QUEUES);
    for (int32_t i = 0; e == OK && i < from->later->sections.len; i++) {
        const struct checkpoint_section *s = &from->later->sections.at[i];

        e = merge_section(c, from, checkpoint_find(cp, s->kind, s->index), s, &merged);
        arena_reset(from->arena);
    }
    for (int32_t i = 0; e == OK && i < cp->sections.len; i++) {
        const struct checkpoint_section *s = &cp->sections.at[i];

        e = checkpoint_find(&merged, s->kind, s->index) == NULL ? checkpoint_put_shared(&merged, s)
                                                                : OK;
    }
    cluster_checkpoint_deinit(e == OK ? cp : &merged);
    if (e == OK) {
        *cp = merged;
    }
    return e;
}
