/* broker/links/standby_positions.c: what the standby round concludes from the positions of groups.
 *
 * A group that begins after the stored checkpoint would start where its reset policy says, which by default skips all records. Where it
 * began is unknown, so it is added to that checkpoint with the mirror's first offset. So is a group that reads a partition and has not
 * committed there yet. These offsets are stored in advance, so they hold however the failover is requested.
 */
#include "broker/links/standby.h"

#include "broker/checkpoint/positions.h"
#include "broker/image/sqs_catalog.h"
#include "broker/links/failover_notes.h"
#include "protocol/first_offsets.h"

#include <stdlib.h>

struct source_index {
    struct uuid source_id;
    int32_t mirror; /* in the round's mirrors */
};

struct position_search {
    struct standby *standby;
    struct arena arena;
    struct source_index *sources; /* of the read-only mirrors, sorted */
    size_t count;
    uint64_t hash;
};

static int source_order(const void *a, const void *b)
{
    const struct source_index *x = a, *y = b;

    return uuid_compare(x->source_id, y->source_id);
}

/* Without memory, no mirror is found and end_search() fails. */
static void begin_search(struct position_search *x, struct standby *s, bool overdraws)
{
    const struct status_query *status = &s->round.status;

    *x = (struct position_search){.standby = s};
    arena_init(&x->arena, CLUSTER_CHECKPOINT_BYTES_MAX);
    x->arena.account = &s->round.task.core->memory[MEMORY_SESSIONS];
    x->arena.overdraws = overdraws;
    x->sources = ARENA_ARRAY(&x->arena, struct source_index, status->mirror_count);
    for (int32_t i = 0; x->sources != NULL && i < status->mirror_count; i++) {
        if (!mirror_is_writable(status->mirrors[i].record)) {
            x->sources[x->count++] =
                (struct source_index){status->mirrors[i].record->source_topic_id, i};
        }
    }
    if (x->count > 0) {
        qsort(x->sources, x->count, sizeof(*x->sources), source_order);
    }
}

static enum err end_search(struct position_search *x, enum err e)
{
    e = x->arena.exhausted ? ERR_NOMEM : e;
    arena_deinit(&x->arena);
    return e;
}

/* Returns NULL if the link does not copy the position. */
static const struct reported_mirror *mirror_of(const struct position_search *x,
                                               const struct saved_position *p)
{
    const struct source_index key = {.source_id = p->topic_id};
    const struct source_index *found =
        x->count == 0 ? NULL : bsearch(&key, x->sources, x->count, sizeof(key), source_order);
    const struct reported_mirror *m =
        found == NULL ? NULL : &x->standby->round.status.mirrors[found->mirror];

    return m != NULL && p->partition < m->topic->partition_count &&
                   standby_wants_group(x->standby, p->group)
               ? m
               : NULL;
}

/* A new SQS queue or subscription is not in the stored checkpoint, and starts at its first message anyway. */
static int64_t start_of(void *search, const struct saved_position *p)
{
    const struct reported_mirror *m = mirror_of(search, p);
    const struct link_status_response_partition *status =
        m == NULL ? NULL : m->partitions[p->partition].status;

    if (status == NULL || bytes_starts_with(p->group, BYTES(SQS_GROUP_PREFIX)) ||
        bytes_starts_with(p->group, BYTES(SUBSCRIPTION_GROUP_PREFIX))) {
        return -1;
    }
    if (p->is_share) { /* it moves on to the log start by itself */
        return 0;
    }
    /* Storing a checkpoint lets the mirror follow the source's trims, which must not leave the offset out of range. */
    const struct standby *s = ((const struct position_search *)search)->standby;
    const struct int64_array starts = s->copied.index < 0
                                          ? (struct int64_array){0}
                                          : s->copied.topics[m - s->round.status.mirrors].starts;

    return MAX(status->start_offset,
               p->partition >= 0 && p->partition < starts.len ? starts.at[p->partition] : 0);
}

static bool wants_uncommitted(void *search, const struct saved_position *p)
{
    return mirror_of(search, p) != NULL;
}

enum err standby_add_new_groups(struct standby *s, struct cluster_checkpoint *cp)
{
    struct position_search x;
    struct arena scratch;
    const struct later_positions from = {&s->fetch.newest, start_of, wants_uncommitted, &x,
                                         &scratch,         true};

    begin_search(&x, s, false);
    arena_init(&scratch, x.arena.bytes_max);
    scratch.account = x.arena.account;
    const enum err e = end_search(&x, checkpoint_add_positions(s->round.task.core, cp, &from));

    arena_deinit(&scratch);
    return e;
}

/* Is the group at the start of a partition that has records? */
static bool reads_all(const struct mirror_checkpoint_record *r, const struct saved_groups_topic *t)
{
    for (int32_t i = 0; r != NULL && i < t->offsets.len; i++) {
        const struct saved_groups_offset *o = &t->offsets.at[i];

        if (o->partition < r->ends.len && o->offset <= r->starts.at[o->partition] &&
            o->offset < r->ends.at[o->partition]) {
            return true;
        }
    }
    return false;
}

static void note_group(struct position_search *x, const struct saved_groups_group *g,
                       int32_t *count)
{
    for (int32_t i = 0; g->share_epoch < 0 && i < g->topics.len; i++) {
        const struct saved_groups_topic *t = &g->topics.at[i];
        const struct saved_position p = {.group = g->group_id, .topic_id = t->topic_id};
        const struct reported_mirror *m = t->partition_count > 0 ? mirror_of(x, &p) : NULL;

        if (m != NULL &&
            reads_all(image_mirror_checkpoint(x->standby->round.image, m->topic->id), t)) {
            failover_notes_uncommitted(&x->standby->draft, g->group_id, m->topic->name, count);
        }
    }
}

enum err standby_note_uncommitted(struct standby *s)
{
    struct position_search x;
    int32_t count = 0;
    enum err e = OK;

    begin_search(&x, s, true); /* a failover must work when the memory is full */
    for (int32_t i = 0; e == OK && i < s->loaded.sections.len; i++) {
        const struct checkpoint_section *section = &s->loaded.sections.at[i];
        struct saved_groups all = {0};

        e = section->kind == SECTION_GROUPS ? checkpoint_read_groups(section, &x.arena, &all) : OK;
        for (int32_t k = 0; e == OK && k < all.groups.len; k++) {
            note_group(&x, &all.groups.at[k], &count);
        }
    }
    return end_search(&x, e);
}

/* A consumer's offset below the source's start was out of range there too. */
static void note_unread(void *search, const struct saved_position *p)
{
    const struct standby *s = ((const struct position_search *)search)->standby;
    const struct reported_mirror *m = mirror_of(search, p);
    const struct mirror_checkpoint_record *r =
        m == NULL ? NULL : &s->copied.topics[m - s->round.status.mirrors];

    if (r != NULL && p->partition < r->unread.len &&
        p->offset >= (p->is_share ? 0 : r->starts.at[p->partition])) {
        r->unread.at[p->partition] =
            MIN(r->unread.at[p->partition], MAX(p->offset, r->starts.at[p->partition]));
    }
}

enum err standby_note_unread(struct standby *s, const struct cluster_checkpoint *cp)
{
    struct position_search x;

    begin_search(&x, s, false);
    return end_search(&x, checkpoint_each_position(cp, &x.arena, note_unread, &x));
}

/* The mirror's first offset skips nothing, so it needs no output. */
static bool has_progress(const struct reported_mirror *m, const struct saved_position *p)
{
    const struct link_status_response_partition *status = m->partitions[p->partition].status;

    return p->is_share ||
           (!marks_first_offset(p->detail) && (status == NULL || p->offset > status->start_offset));
}

static void hash_promoted(void *search, const struct saved_position *p)
{
    struct position_search *x = search;
    const struct reported_mirror *m = mirror_of(x, p);

    if (m != NULL && m->record->state == MIRROR_PROMOTING && has_progress(m, p)) {
        const int64_t numbers[] = {m - x->standby->round.status.mirrors, p->partition, p->offset};

        x->hash += bytes_hash((struct bytes){(const uint8_t *)numbers, sizeof(numbers)},
                              bytes_hash(p->detail, bytes_hash(p->group, 0)));
    }
}

bool standby_moves_promoted(struct standby *s, const struct cluster_checkpoint *cp)
{
    struct position_search x;

    begin_search(&x, s, false);
    enum err e = checkpoint_each_position(&s->loaded, &x.arena, hash_promoted, &x);
    const uint64_t stored = x.hash;

    x.hash = 0;
    e = e == OK ? checkpoint_each_position(cp, &x.arena, hash_promoted, &x) : e;
    return end_search(&x, e) != OK || x.hash != stored;
}
