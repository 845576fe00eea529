/* broker/sqs/forward/prefilter.c: cursors, which a chore advances in turn, one message at a time.
 *
 * COST     A message touches only the filters of a cursor's members. The first member stands for all: it alone is woken, reads the log and
 *          is told of progress. A cursor that reaches another one is merged with it.
 * FETCHES  Whatever is unusual is left to a fetch, which also reports the errors: gaps, markers, aborted and delayed records, failed reads.
 */
#include "broker/sqs/forward/prefilter.h"

#include "base/array.h"
#include "base/mem.h"
#include "broker/partition/remote_log.h"

enum {
    SAVE_US = 10 * US_PER_S,
    TURN_US = US_PER_MS,
    VISITS_PER_TURN = 1024,
    PREFETCH_MEMBERS = 8,
    PREFETCH_LINES = 3,
    LINE_BYTES = 64,
};

struct member {
    const struct sns_filter *filter;
    int64_t end; /* of the filter's version */
    struct prefilter *prefilter;
};

/* What the members of a cursor have in common. */
struct place {
    struct message_key key;
    uint64_t image_number;
    int64_t log_start;
};

struct prefilter_cursor {
    struct prefilters *all;
    struct map_link link;
    struct list_link due;
    struct place at;
    ARRAY_OF(struct member) members; /* a cursor without members is freed at its next visit */
    int32_t tested;                  /* this many members do not want the current message */
};

/* ---- cursors and their members ---- */

static uint64_t hash_of(const struct place *at)
{
    return bytes_hash((struct bytes){(const uint8_t *)&at->key.offset, sizeof(at->key.offset)},
                      at->key.log);
}

static bool is_at(const struct map_link *link, const void *place)
{
    const struct place *a = &CONTAINER_OF(link, const struct prefilter_cursor, link)->at,
                       *b = place;

    return a->key.partition == b->key.partition && a->key.log == b->key.log &&
           a->key.offset == b->key.offset && a->key.is_raw == b->key.is_raw &&
           a->image_number == b->image_number && a->log_start == b->log_start;
}

static struct prefilter_cursor *cursor_at(const struct prefilters *all, const struct place *at)
{
    struct map_link *link = map_find(&all->cursors, hash_of(at), is_at, at);

    return link == NULL ? NULL : CONTAINER_OF(link, struct prefilter_cursor, link);
}

static void schedule(struct prefilter_cursor *k)
{
    if (!list_linked(&k->due)) {
        list_add_last(&k->all->due, &k->due);
        core_chore_wake(&k->all->chore);
    }
}

static void cursor_free(struct prefilter_cursor *k)
{
    if (list_linked(&k->due)) {
        list_remove(&k->all->due, &k->due);
    }
    map_remove(&k->all->cursors, &k->link);
    mem_free(k->members.at);
    mem_counted_free(k);
}

static void put_member(struct prefilter_cursor *k, int32_t index, struct prefilter *f)
{
    k->members.at[index] = (struct member){f->policy.filter, f->policy.end, f};
    f->cursor = k;
    f->index = index;
    f->skip.cursor = &k->at.key.offset;
    share_skip_mute(&f->skip, index > 0);
    f->advanced(f);
}

/* Returns false if out of memory. */
static bool add_member(struct prefilter_cursor *k, struct prefilter *f)
{
    schedule(k);
    if (ARRAY_ADD(ARRAY_HEAP, &k->members) == NULL) {
        return false;
    }
    put_member(k, k->members.len - 1, f);
    return true;
}

void prefilter_cancel(struct prefilter *f)
{
    struct prefilter_cursor *k = f->cursor;
    int32_t hole = f->index;

    share_skip_end(&f->skip);
    if (k == NULL) {
        return;
    }
    if (hole < k->tested && hole < --k->tested) {
        put_member(k, hole, k->members.at[k->tested].prefilter);
        hole = k->tested;
    }
    if (hole < --k->members.len) {
        put_member(k, hole, k->members.at[k->members.len].prefilter);
    }
    f->cursor = NULL;
    f->advanced(f);
    schedule(k);
}

static void stop(struct prefilter *f, bool needs_fetch)
{
    prefilter_cancel(f);
    f->needs_fetch = needs_fetch;
    f->stopped(f);
}

static void stop_all(struct prefilter_cursor *k, bool needs_fetch)
{
    while (k->members.len > 0) {
        stop(k->members.at[k->members.len - 1].prefilter, needs_fetch);
    }
}

static void wake(struct share_skip *skip)
{
    struct prefilter *f = CONTAINER_OF(skip, struct prefilter, skip);

    if (skip->group == NULL) {
        stop(f, false);
    } else {
        schedule(f->cursor);
    }
}

/* Without memory, both cursors go on. */
static void merge(struct prefilter_cursor *from, struct prefilter_cursor *to)
{
    from->tested = 0;
    while (from->members.len > 0 &&
           add_member(to, from->members.at[from->members.len - 1].prefilter)) {
        from->members.len--;
    }
    if (from->members.len == 0) {
        cursor_free(from);
    }
}

/* ---- filtering ---- */

static enum err read_message(struct prefilter_cursor *k, struct share_reader *reader,
                             struct cached_message **out)
{
    const struct message_key key = k->at.key;
    struct share_record record;
    struct queue_headers headers;
    bool is_deliverable = false;
    int64_t next = 0;

    *out = message_cache_find(&k->all->cache, key);
    if (*out != NULL && reader->read_state == SHARE_READ_NONE) {
        return OK;
    }
    TRY(share_reader_batch(reader, key.offset, &next));
    TRY(share_reader_is_deliverable(reader, true, &is_deliverable));
    TRY(is_deliverable ? share_reader_seek(reader, key.offset) : ERR_NOT_FOUND);
    TRY(share_reader_next(reader, &record));
    (void)queue_headers_parse(&record.record, record.timestamp_ms, &headers);
    return record.offset != key.offset || headers.due_ms != 0
               ? ERR_NOT_FOUND
               : message_cache_add(&k->all->cache, key, &record.record, out);
}

static enum err test_next_member(struct prefilter_cursor *k, struct cached_message *message)
{
    const struct member m = k->members.at[k->tested];
    const void *later = k->members.at[MIN(k->tested + PREFETCH_MEMBERS, k->members.len - 1)].filter;
    struct core *c = k->all->cache.core;
    enum sns_verdict verdict = SNS_MATCH;

    for (size_t i = 0; i < PREFETCH_LINES; i++) {
        __builtin_prefetch((const uint8_t *)later + i * LINE_BYTES);
    }
    TRY(k->at.key.offset < m.end ? message_cache_apply(&k->all->cache, message, m.filter,
                                                       &m.prefilter->policy.costly, &verdict)
                                 : OK);
    if (sns_verdict_may_match(verdict)) {
        stop(m.prefilter, true);
    } else {
        c->stats.sns_filter_unparsed += verdict == SNS_UNPARSED;
        k->tested++;
    }
    return OK;
}

/* May free the cursor. */
static void advance(struct core *c, struct prefilter_cursor *k)
{
    struct prefilters *all = k->all;
    struct prefilter *first = k->members.at[0].prefilter;

    c->stats.sns_filtered += (uint64_t)k->members.len;
    map_remove(&all->cursors, &k->link);
    k->tested = 0;
    k->at.key.offset++;
    struct prefilter_cursor *other = cursor_at(all, &k->at);

    map_add(&all->cursors, hash_of(&k->at), &k->link);
    first->advanced(first);
    if (other != NULL && other->members.len < k->members.len) {
        merge(other, k);
    } else if (other != NULL) {
        merge(k, other);
    }
    if (!timer_pending(&all->save_timer)) {
        core_timer(c, &all->save_timer, SAVE_US);
    }
}

static void visit(struct core *c, struct prefilter_cursor *k, uint64_t until_us)
{
    const struct share_skip *first = &k->members.at[0].prefilter->skip;
    struct cached_message *message = NULL;

    if (k->at.image_number != c->share_core->image_number ||
        k->at.log_start != partition_log_start_min(first->group->partition)) {
        stop_all(k, false);
        return;
    }
    enum err e =
        share_skip_has_record(first) ? read_message(k, &first->group->reader, &message) : ERR_AGAIN;

    share_reader_release(&first->group->reader);
    if (e == ERR_AGAIN) {
        return;
    }
    schedule(k);
    for (bool has_time = true; e == OK && has_time && k->tested < k->members.len;
         has_time = env_now_us(c->env) < until_us) {
        e = test_next_member(k, message);
    }
    if (e != OK && e != ERR_AGAIN) {
        stop_all(k, true);
    } else if (k->tested == k->members.len && k->tested > 0) {
        advance(c, k);
    }
}

static uint64_t visit_due(struct core *c, struct core_chore *chore)
{
    struct prefilters *all = CONTAINER_OF(chore, struct prefilters, chore);
    const uint64_t until_us = env_now_us(c->env) + TURN_US;

    for (int i = 1; !list_empty(&all->due); i++) {
        struct prefilter_cursor *k =
            CONTAINER_OF(list_take(&all->due), struct prefilter_cursor, due);

        if (k->members.len == 0) {
            cursor_free(k);
        } else {
            visit(c, k, until_us);
        }
        if (i == VISITS_PER_TURN || env_now_us(c->env) >= until_us) {
            return 0;
        }
    }
    return UINT64_MAX;
}

/* ---- starting and ending ---- */

static void save(struct timer *t)
{
    share_skip_save_all(CONTAINER_OF(t, struct prefilters, save_timer)->cache.core);
}

void prefilters_init(struct prefilters *all, struct core *c)
{
    *all = (struct prefilters){.cache.core = c, .chore.run = visit_due, .save_timer.fire = save};
    core_chore_add(c, &all->chore);
}

void prefilters_deinit(struct prefilters *all)
{
    map_for_each(&all->cursors, link)
    {
        struct prefilter_cursor *k = CONTAINER_OF(link, struct prefilter_cursor, link);

        for (int32_t i = 0; i < k->members.len; i++) {
            share_skip_end(&k->members.at[i].prefilter->skip);
            k->members.at[i].prefilter->cursor = NULL;
        }
        cursor_free(k);
    }
    map_deinit(&all->cursors);
    core_chore_cancel(&all->chore);
    timer_wheel_cancel(&all->cache.core->timers, &all->save_timer);
    message_cache_clear(&all->cache);
}

static bool join_cursor(struct prefilter *f, const struct partition *p)
{
    const struct share_partition *sp = f->skip.group;
    const struct place at = {
        .key = {.partition = message_cache_partition(p->key.topic_id, p->key.partition),
                .log = MAX(sp->leader->seed + sp->leader->loaded_us, (uint64_t)1),
                .offset = f->skip.offset,
                .is_raw = f->policy.is_raw},
        .image_number = sp->image_number,
        .log_start = sp->log_start};
    struct prefilter_cursor *k = cursor_at(f->all, &at);

    if (k == NULL &&
        (k = mem_counted_alloc(&p->core->memory[MEMORY_QUEUES].bytes, sizeof(*k))) != NULL) {
        *k = (struct prefilter_cursor){.all = f->all, .at = at};
        map_add(&f->all->cursors, hash_of(&at), &k->link);
    }
    return k != NULL && add_member(k, f);
}

bool prefilter_start(struct prefilter *f, const struct partition *p,
                     const struct forwarding_record *r)
{
    const bool needs_fetch =
        f->needs_fetch || (f->policy.end == INT64_MAX && f->policy.filter == NULL);

    f->needs_fetch = false;
    f->skip.wake = wake;
    if (needs_fetch || !share_skip_start(&f->skip, p, r->group)) {
        return false;
    }
    (void)subscription_policy_load(&f->policy, p->core, r, p->key.partition, f->skip.offset);
    subscription_policy_trim(&f->policy, p->core);
    if (f->policy.filter == NULL || !join_cursor(f, p)) {
        share_skip_end(&f->skip);
    }
    return f->cursor != NULL;
}
