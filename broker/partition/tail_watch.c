/* broker/partition/tail_watch.c: the watches of a core, and what partitions publish in them.
 *
 * A watch belongs to the core of the fetches, its home. The partition's core, the owner, borrows it:
 *
 *     home                              owner
 *     creates it          -- attach ->  links it to the partition
 *     reads the offsets   <- notice --  publishes offsets; notifies if fetches have joined
 *     drops it            -- detach ->  unlinks it
 *     frees it            <- detach --
 *
 * A watch covers one leader epoch, in which offsets only rise. Any other change ends it, and its home then drops it.
 *
 * No change is missed. The home stores `reader_count` or clears `is_notifying`, and then loads the offsets. The owner stores the
 * offsets, and then loads those two. These accesses are sequentially consistent, so one side sees the other's store.
 */
#include "broker/partition/tail_watch.h"

#include "base/mem.h"

#include <stdatomic.h>

enum { NOT_ATTACHED = -1, ENDED = -2 }; /* in place of a high watermark */
enum { MEMORY_PERCENT_MAX = 50, READS_PER_NOTICE = 8 };

struct tail_watch {
    /* Constant. */
    struct plog_key key;
    int32_t epoch;
    struct core *home;
    int owner;

    /* The home's. */
    bool was_used, is_dropped;
    struct map_link by_key;
    struct list parts;
    uint64_t trusted_until_us;
    _Atomic size_t reader_count; /* parts.len */

    /* The owner stores these in this order, and the home loads them in reverse. So none appears to be above the one before it. */
    _Atomic int64_t high_watermark, last_stable, log_start;

    /* Set by the owner when it sends `notice` with `sent_reads`, and cleared by the home. */
    atomic_bool is_notifying;
    _Atomic(struct fetch_data *) sent_reads;
    struct message attach, notice, detach;

    /* The home's. */
    struct fetch_data *reads; /* from `sent_reads`, until a part takes them or the notice ends */
    struct list_link allocated;
    struct timer idle_timer;

    /* The owner's. */
    struct partition *partition; /* NULL unless attached */
    struct list_link attached;
};

static void on_notice(struct core *home, struct message *m);

/* ---- the owner ---- */

static void unlink_from_partition(struct tail_watch *w)
{
    if (w->partition != NULL) {
        list_remove(&w->partition->tail_watches, &w->attached);
        w->partition = NULL;
    }
}

/* Sends along a read from `offset` for each of `read_count` fetches. Each saves a round trip between the cores. */
static void notify(struct core *owner, struct tail_watch *w, int64_t offset, size_t read_count)
{
    if (atomic_exchange(&w->is_notifying, true)) {
        return;
    }
    struct fetch_data *reads = NULL;

    for (size_t i = 0; i < MIN(read_count, (size_t)READS_PER_NOTICE); i++) {
        struct fetch_data *d = fetch_data_read_tail(w->partition, offset);

        if (d == NULL) {
            break;
        }
        d->next = reads;
        reads = d;
    }
    w->sent_reads = reads;
    w->notice.run = on_notice;
    mailbox_send(owner, w->home->index, &w->notice);
}

static void end_watch(struct core *owner, struct tail_watch *w)
{
    unlink_from_partition(w);
    w->high_watermark = ENDED;
    notify(owner, w, 0, 0);
}

void tail_watches_publish_records(struct partition *p, uint64_t new_bytes)
{
    if (list_empty(&p->tail_watches)) {
        return;
    }
    int64_t end = partition_high_watermark(p), stable = partition_last_stable(p);
    int64_t start = p->deleted || p->holds_writes ? LOG_START_UNKNOWN : partition_log_start(p);
    bool is_small = new_bytes > 0 && new_bytes <= FETCH_SMALL_BYTES && stable == end;

    p->shown_high_watermark = MAX(p->shown_high_watermark, end);
    list_for_each (&p->tail_watches, link) {
        struct tail_watch *w = CONTAINER_OF(link, struct tail_watch, attached);
        int64_t old_end = w->high_watermark;

        if (p->deleted || p->holds_writes || partition_check_epoch(p, w->epoch) != KAFKA_NONE ||
            end < old_end || stable < w->last_stable || stable > end || start < w->log_start) {
            end_watch(p->core, w);
        } else if (end != old_end || stable != w->last_stable || start != w->log_start) {
            w->high_watermark = end;
            w->last_stable = stable;
            w->log_start = start;
            size_t readers = w->reader_count;

            if (readers > 0) {
                notify(p->core, w, old_end, is_small && w->home != p->core ? readers : 0);
            }
        }
    }
}

void tail_watches_publish(struct partition *p)
{
    tail_watches_publish_records(p, 0);
}

void tail_watches_close(struct partition *p)
{
    list_for_each (&p->tail_watches, link) {
        unlink_from_partition(CONTAINER_OF(link, struct tail_watch, attached));
    }
}

static void on_attach(struct core *owner, struct message *m)
{
    struct tail_watch *w = CONTAINER_OF(m, struct tail_watch, attach);

    w->partition = partition_find(owner, &w->key.topic_id, w->key.partition);
    if (w->partition == NULL) {
        end_watch(owner, w);
        return;
    }
    list_add_last(&w->partition->tail_watches, &w->attached);
    tail_watches_publish(w->partition);
}

static void free_watch(struct core *home, struct message *m)
{
    struct tail_watch *w = CONTAINER_OF(m, struct tail_watch, detach);

    ASSERT(home == w->home && w->partition == NULL && list_empty(&w->parts));
    list_remove(&home->partitions.tail_watches, &w->allocated);
    memory_release(&home->memory[MEMORY_SESSIONS], sizeof(*w));
    mem_free(w);
}

/* The message returns after any notice that is still on its way. */
static void on_detach(struct core *owner, struct message *m)
{
    struct tail_watch *w = CONTAINER_OF(m, struct tail_watch, detach);

    unlink_from_partition(w);
    m->run = free_watch;
    mailbox_send(owner, w->home->index, m);
}

/* ---- the home: creating and dropping ---- */

/* Topic ids are random, and a topic's partitions get adjacent buckets. */
static uint64_t hash_of(const struct partition_op *op)
{
    uint64_t halves[2];

    memcpy(halves, op->topic_id.at, sizeof(halves));
    return (halves[0] ^ halves[1]) + (uint64_t)op->partition;
}

static bool is_for(const struct map_link *link, const void *key)
{
    const struct tail_watch *w = CONTAINER_OF(link, const struct tail_watch, by_key);
    const struct partition_op *op = key;

    return w->key.partition == op->partition &&
           memcmp(&w->key.topic_id, &op->topic_id, sizeof(op->topic_id)) == 0;
}

static struct tail_watch *find(const struct core *c, const struct partition_op *op)
{
    struct map_link *link = map_find(&c->partitions.tail_watches_by_key, hash_of(op), is_for, op);

    return link == NULL ? NULL : CONTAINER_OF(link, struct tail_watch, by_key);
}

static void drop(struct tail_watch *w)
{
    w->is_dropped = true;
    timer_wheel_cancel(&w->home->timers, &w->idle_timer);
    map_remove(&w->home->partitions.tail_watches_by_key, &w->by_key);
    w->detach.run = on_detach;
    mailbox_send(w->home, w->owner, &w->detach);
}

static void check_idle(struct timer *t)
{
    struct tail_watch *w = CONTAINER_OF(t, struct tail_watch, idle_timer);

    if (!w->was_used && list_empty(&w->parts)) {
        drop(w);
        return;
    }
    w->was_used = false;
    /* All watches are due at the same time, so they wake the core only once. */
    core_timer(w->home, t, TAIL_WATCH_IDLE_US - w->home->now_us % TAIL_WATCH_IDLE_US);
}

static struct tail_watch *create(struct core *c, const struct fetch_part *part)
{
    struct memory_account *memory = &c->memory[MEMORY_SESSIONS];
    struct tail_watch *w =
        memory_excess(memory, MEMORY_PERCENT_MAX) > 0 ? NULL : mem_alloc(sizeof(*w));

    if (w == NULL || !memory_try_charge(memory, sizeof(*w))) {
        mem_free(w);
        return NULL;
    }
    *w = (struct tail_watch){.key = {part->op.topic_id, part->op.partition},
                             .epoch = part->seen_epoch,
                             .home = c,
                             .owner = part->op.sent_to,
                             .was_used = true,
                             .high_watermark = NOT_ATTACHED,
                             .log_start = NOT_ATTACHED,
                             .attach.run = on_attach,
                             .idle_timer.fire = check_idle};
    map_add(&c->partitions.tail_watches_by_key, hash_of(&part->op), &w->by_key);
    list_add_last(&c->partitions.tail_watches, &w->allocated);
    check_idle(&w->idle_timer);
    mailbox_send(c, w->owner, &w->attach);
    return w;
}

void tail_watch_note_visit(struct core *c, const struct fetch_part *part)
{
    if (part->error != KAFKA_NONE || !part->is_from_leader) {
        return;
    }
    struct tail_watch *w = part->watch != NULL ? part->watch : find(c, &part->op);
    int64_t next = part->data == NULL ? part->offset : part->data->source.read.next_offset;

    if (w == NULL && next >= part->last_stable) {
        w = create(c, part);
    }
    if (w != NULL) {
        w->trusted_until_us = c->now_us + TAIL_WATCH_TRUST_US;
    }
}

void tail_watches_free(struct core *c)
{
    list_for_each (&c->partitions.tail_watches, link) {
        struct tail_watch *w = CONTAINER_OF(link, struct tail_watch, allocated);

        timer_wheel_cancel(&c->timers, &w->idle_timer);
        unlink_from_partition(w);
        free_watch(c, &w->detach);
    }
    map_deinit(&c->partitions.tail_watches_by_key);
}

/* ---- the home: answering ---- */

void tail_watch_join(struct core *c, struct fetch_part *part)
{
    struct tail_watch *w = find(c, &part->op);

    if (w != NULL && (part->current_leader_epoch == -1 || part->current_leader_epoch == w->epoch) &&
        (part->last_fetched_epoch < 0 || part->last_fetched_epoch == w->epoch)) {
        part->watch = w;
        list_add_last(&w->parts, &part->watching);
        w->was_used = true;
        w->reader_count = w->parts.len;
    }
}

void tail_watch_leave(struct fetch_part *part)
{
    struct tail_watch *w = part->watch;

    if (w != NULL) {
        list_remove(&w->parts, &part->watching);
        atomic_store_explicit(&w->reader_count, w->parts.len, memory_order_relaxed);
        part->watch = NULL;
    }
}

/* Gives the part the published offsets. Returns false if it needs a visit, which also ends a wait at the partition. */
static bool load_offsets(struct fetch_part *part)
{
    const struct tail_watch *w = part->watch;

    if (w == NULL || part->has_wait || w->home->now_us >= w->trusted_until_us) {
        return false;
    }
    part->log_start = w->log_start;
    part->last_stable = w->last_stable;
    part->high_watermark = w->high_watermark;
    part->error = KAFKA_NONE;
    part->near = part->diverging_epoch = -1;
    part->more = part->is_downloading = part->ended_wait = false;
    return part->high_watermark >= 0 && part->log_start >= 0 && part->offset >= part->log_start;
}

bool tail_watch_answer(struct fetch_part *part)
{
    part->is_at_tail = load_offsets(part) &&
                       part->offset == (part->committed ? part->last_stable : part->high_watermark);
    return part->is_at_tail;
}

/* One sync often advances several partitions. The first of their notices then finds the reads of the others too. */
static struct fetch_data *collect_reads(struct tail_watch *w)
{
    if (w->reads == NULL) {
        w->reads = atomic_exchange(&w->sent_reads, NULL);
    }
    return w->reads;
}

bool tail_watch_take_records(struct fetch_part *part)
{
    struct fetch_data *d = part->watch == NULL ? NULL : collect_reads(part->watch);

    if (d == NULL || d->source.read.offset != part->offset || d->source.read.bytes > part->budget ||
        !load_offsets(part) || d->source.read.next_offset != part->high_watermark) {
        return false;
    }
    part->watch->reads = d->next;
    part->data = d;
    return true;
}

/* Leaves the part's answer as it is, because its fetch may still send that. */
static bool is_still_at_tail(const struct tail_watch *w, const struct fetch_part *part)
{
    return !w->is_dropped && part->offset == (part->committed ? w->last_stable : w->high_watermark);
}

static void on_notice(struct core *home, struct message *m)
{
    struct tail_watch *w = CONTAINER_OF(m, struct tail_watch, notice);

    (void)collect_reads(w);
    w->is_notifying = false;
    w->trusted_until_us = home->now_us + TAIL_WATCH_TRUST_US;
    if (w->high_watermark == ENDED && !w->is_dropped) {
        drop(w);
    }
    /* A callback may add and remove any parts, so the list is rotated instead of iterated. */
    for (size_t left = w->parts.len; left > 0 && !list_empty(&w->parts); left--) {
        struct fetch_part *part = CONTAINER_OF(list_take(&w->parts), struct fetch_part, watching);

        list_add_last(&w->parts, &part->watching);
        if (w->is_dropped) {
            tail_watch_leave(part);
        }
        if (part->is_at_tail && !is_still_at_tail(w, part)) {
            part->outdated(part);
        }
    }
    fetch_data_return_chain(home, w->reads);
    w->reads = NULL;
}

/* ---- for the simulator ---- */

static bool is_at_real_tail(const struct tail_watch *w, const struct fetch_part *part)
{
    struct partition *p = w->partition;

    return p != NULL && partition_check_epoch(p, w->epoch) == KAFKA_NONE &&
           part->offset ==
               (part->committed ? partition_last_stable(p) : partition_high_watermark(p));
}

bool tail_watches_miss_change(const struct core *c,
                              bool (*is_waiting)(const struct fetch_part *part))
{
    list_for_each (&c->partitions.tail_watches, link) {
        const struct tail_watch *w = CONTAINER_OF(link, struct tail_watch, allocated);

        for (const struct list_link *at = list_first(&w->parts); at != NULL && !w->is_notifying;
             at = list_next(&w->parts, at)) {
            const struct fetch_part *part = CONTAINER_OF(at, const struct fetch_part, watching);

            if (part->is_at_tail && is_waiting(part) && !is_at_real_tail(w, part)) {
                return true;
            }
        }
    }
    return false;
}
