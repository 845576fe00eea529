/* broker/partition/fetch_part.c: what a fetch does on the core that owns a partition.
 *
 * ERRORS   In this order, as Kafka: not here (6); the leader epoch is not ours (74, 75); the last fetched
 *          epoch ends before the offset: no error, but where the logs part (KIP-595); the offset is outside
 *          start .. end (1). On a replica that follows: behind the high watermark it knows (78). An offset from the high watermark up to the log's end is right and gives
 *          nothing. Zstd is served to clients of any age, as Kafka 4.4 does.
 * DAMAGE   Bytes that do not match their checksum are never served: CORRUPT_MESSAGE, which a client shows
 *          to its user. A disk that does not answer is KAFKA_STORAGE_ERROR, which it tries again.
 * MEMORY   A read that finds no memory gives nothing, as if there were nothing yet: the client asks again.
 * COMMITTED  Readers of committed records get nothing past the last stable offset, and with the records a list of the aborted
 *          transactions among them. The list is made before the read begins: compaction may forget a transaction as soon as
 *          the files have lost its records. So that it stays short, the read ends early where many were aborted.
 * REMOTE   A visit never waits for the object store, so that the other partitions of the fetch are not held up. It starts the
 *          download and gives nothing. Only the leader reads remote records; a follower sends the consumer back to it.
 * WAITING  The link is the partition's as long as it is in fetch_waiting. The message that brings the part
 *          back is always sent, never called, so whoever wakes may wake many without being called back.
 */
#include "broker/partition/fetch_part.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/backup_restore.h"
#include "broker/partition/near_replica.h"
#include "broker/partition/tail_watch.h"
#include "broker/partition/traffic.h"

/* ---- what was read goes home ---- */

/* Only compaction leaves gaps between offsets, so other topics are spared the walk over their batches. */
static int64_t record_count(const struct fetch_data *d)
{
    struct batch batch;
    int64_t count = 0;

    if ((d->partition->settings.cleanup & CLEANUP_COMPACT) == 0) {
        return d->source.read.next_offset - d->source.read.offset;
    }
    for (int i = 0; i < d->source.read.range_count; i++) {
        for (struct bytes rest = d->source.read.ranges[i].at;
             rest.len > 0 && batch_next(&rest, &batch) == OK;) {
            count += batch.header.record_count;
        }
    }
    return count;
}

static void release(struct fetch_data *d)
{
    struct partition *p = d->partition;

    if (d->is_sent) {
        traffic_fetched(p, d->source.read.bytes, record_count(d));
    }
    list_remove(&d->home->partitions.fetches_out, &d->out);
    partition_read_release(&d->source);
    mem_free(d);
    partition_leave(p);
}

static void release_chain(struct fetch_data *first)
{
    while (first != NULL) {
        struct fetch_data *next = first->next;

        release(first);
        first = next;
    }
}

static void chain_home(struct core *on, struct message *m)
{
    struct fetch_data *first = CONTAINER_OF(m, struct fetch_data, message);

    ASSERT(first->home == on);
    release_chain(first);
}

void fetch_data_drop(struct core *c)
{
    tail_watches_free(c);
    while (!list_empty(&c->partitions.fetches_out)) {
        release(CONTAINER_OF(list_first(&c->partitions.fetches_out), struct fetch_data, out));
    }
}

void fetch_data_return_chain(struct core *from, struct fetch_data *first)
{
    size_t bytes = 0;

    if (first == NULL || first->home == from || from->node->closing) {
        release_chain(first);
        return;
    }
    for (const struct fetch_data *d = first; d != NULL; d = d->next) {
        bytes += d->source.read.bytes;
    }
    first->message.run = chain_home;
    if (bytes <= FETCH_SMALL_BYTES) {
        mailbox_send_lazily(from, first->home->index, &first->message);
    } else {
        mailbox_send(from, first->home->index, &first->message);
    }
}

void fetch_data_return(struct core *from, struct fetch_part *parts, int32_t count)
{
    struct fetch_data *chains[CORE_COUNT_MAX] = {NULL};

    for (int32_t i = 0; i < count; i++) {
        struct fetch_data *d = parts[i].data;

        if (d != NULL) {
            fetch_memory_return(from, d->source.read.bytes);
            d->next = chains[d->home->index];
            chains[d->home->index] = d;
            parts[i].data = NULL;
        }
    }
    for (int i = 0; i < node_core_count(from->node); i++) {
        fetch_data_return_chain(from, chains[i]);
    }
}

/* ---- the visit ---- */

static void finish_visit(struct fetch_part *part)
{
    if (part->error != KAFKA_NONE) {
        part->high_watermark = part->last_stable = part->log_start = -1;
    } else if (part->is_end_hidden) {
        /* A consumer must fetch again and get the error, instead of concluding that it has read everything. */
        part->high_watermark++;
        part->last_stable++;
    }
    partition_op_finish(&part->op);
}

static enum kafka_error error_of_read(enum err e)
{
    switch (e) {
    case OK:
    case ERR_LIMIT:
    case ERR_NOMEM:
    case ERR_AGAIN:
        return KAFKA_NONE;
    case ERR_NOT_FOUND:
        return KAFKA_OFFSET_OUT_OF_RANGE;
    case ERR_CORRUPT:
        return KAFKA_CORRUPT_MESSAGE;
    case ERR_IO:
    case ERR_NOSPACE:
    case ERR_MALFORMED:
    case ERR_CLOSED:
    case ERR_EXISTS:
    case ERR_UNSUPPORTED:
    case ERR_USAGE:
        return KAFKA_STORAGE_ERROR;
    case ERR_NOT_LEADER:
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    UNREACHABLE();
}

static void read_ended(struct fetch_part *part, struct fetch_data *d)
{
    part->error = error_of_read(d->source.read.err);
    part->is_downloading = d->source.read.err == ERR_AGAIN || d->source.has_more_soon;
    part->download_offset = d->source.has_more_soon ? d->source.read.next_offset : part->offset;
    if (d->source.read.err == ERR_CORRUPT && replica_is_replicated(&d->partition->replica)) {
        part->error = KAFKA_STORAGE_ERROR; /* the bytes come from another replica: ask again */
    }
    if (d->source.read.err == OK && d->source.read.bytes > 0) {
        part->data = d;
    } else {
        part->more = d->source.read.err == OK; /* the first batch is larger than the budget */
        release(d);
    }
    finish_visit(part);
}

static void read_done(struct partition_read *r)
{
    struct fetch_data *d = CONTAINER_OF(r, struct fetch_data, source);

    ASSERT(!d->home->node->closing); /* fetch_data_drop() took it out */
    read_ended(r->read.context, d);
}

/* Where the reader must stop. */
static int64_t end_for(const struct fetch_part *part)
{
    return part->committed ? part->last_stable : part->high_watermark;
}

/* Returns NULL if out of memory. */
static struct fetch_data *data_new(struct partition *p)
{
    struct fetch_data *d = mem_alloc(sizeof(*d));

    if (d != NULL) {
        *d = (struct fetch_data){.home = p->core, .partition = p};
        partition_enter(p);
        list_add_last(&d->home->partitions.fetches_out, &d->out);
    }
    return d;
}

struct fetch_data *fetch_data_read_tail(struct partition *p, int64_t offset)
{
    int64_t end = partition_last_stable(p);
    struct fetch_data *d = offset >= plog_start(p->log) && offset < end ? data_new(p) : NULL;

    if (d == NULL) {
        return NULL;
    }
    d->source.read =
        (struct plog_read){.offset = offset, .offset_end = end, .bytes_max = FETCH_SMALL_BYTES};
    d->source.committed = true;
    if (!partition_read_start(p, &d->source) || d->source.read.err != OK ||
        d->source.read.bytes == 0 || d->source.aborted.len > 0) {
        release(d);
        return NULL;
    }
    return d;
}

static void read_some(struct fetch_part *part, struct partition *p)
{
    struct fetch_data *d = data_new(p);

    if (d == NULL) {
        finish_visit(part);
        return;
    }
    d->source = (struct partition_read){.read = {.offset = part->offset,
                                                 .offset_end = end_for(part),
                                                 .bytes_max = part->budget,
                                                 .first_whole = part->first_whole,
                                                 .context = part},
                                        .committed = part->committed,
                                        .done = read_done};
    if (partition_read_start(p, &d->source)) {
        read_ended(part, d);
    }
}

/* The consumer has read all, and this follower gets no more: it hears no leader, or its disk takes nothing. The consumer would
 * stay until it asks for metadata by itself, minutes later. */
static bool waits_in_vain(const struct fetch_part *part, const struct partition *p)
{
    return !p->replica.role.serving && part->offset >= end_for(part) &&
           (p->replica.role.leader < 0 || plog_state(p->log) != OK);
}

/* On a replica that follows. What lies past the high watermark it knows may be read from the leader, or here in a moment. */
static enum kafka_error look_at_follower(const struct fetch_part *part, const struct partition *p)
{
    enum kafka_error error = partition_check_reader(p, part->current_leader_epoch);

    if (error != KAFKA_NONE) {
        return error;
    }
    if (part->offset < MAX(part->log_start, 0)) {
        return KAFKA_OFFSET_OUT_OF_RANGE;
    }
    if (waits_in_vain(part, p) || part->offset < plog_start(p->log)) {
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    /* A full disk takes back what is committed and not durable here. Consumers must not see the end go back. */
    return part->high_watermark < MAX(part->offset, p->shown_high_watermark)
               ? KAFKA_OFFSET_NOT_AVAILABLE
               : KAFKA_NONE;
}

/* The checks that need no reading. */
static enum kafka_error look(struct fetch_part *part, struct partition *p)
{
    if (image_is_restoring_topic(p->core->image, p->key.topic_id)) {
        return KAFKA_OFFSET_NOT_AVAILABLE;
    }
    if (part->any_replica && !p->replica.role.serving) {
        return look_at_follower(part, p);
    }

    enum kafka_error error = partition_check_leader(p, part->current_leader_epoch);

    if (error != KAFKA_NONE) {
        return error;
    }
    if (p->holds_writes) {
        return KAFKA_OFFSET_NOT_AVAILABLE;
    }
    if (!partition_end_is_known(p) && part->offset >= MAX(end_for(part), part->log_start)) {
        return KAFKA_CORRUPT_MESSAGE; /* the log continues, but nothing says how far */
    }
    if (part->offset < MAX(part->log_start, 0) || part->offset > plog_end(p->log)) {
        /* A diverging client is told where the logs part rather than that it is past the end. */
        error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    if (part->last_fetched_epoch >= 0 && part->offset >= part->log_start) {
        int32_t epoch;
        int64_t end;

        if (!partition_epoch_end(p, part->last_fetched_epoch, &epoch, &end)) {
            return KAFKA_LEADER_NOT_AVAILABLE;
        }
        if (end == -1) {
            return KAFKA_OFFSET_OUT_OF_RANGE;
        }
        if (epoch < part->last_fetched_epoch || end < part->offset) {
            part->diverging_epoch = epoch;
            part->diverging_end = end;
            error = KAFKA_NONE;
        }
    }
    return error;
}

static void note_seen(struct fetch_part *part, const struct partition *p)
{
    part->seen_bytes = p->visible_bytes;
    part->seen_epoch = p->replica.role.epoch;
    part->seen_stable = partition_last_stable(p);
    part->seen_all = part->seen_stable == partition_high_watermark(p);
}

static void answer(struct fetch_part *part, struct partition *p);

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct fetch_part *part = CONTAINER_OF(c, struct fetch_part, confirmation);

    part->confirmed = leads;
    if (!leads || part->op.at->deleted) {
        part->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        finish_visit(part);
    } else {
        answer(part, part->op.at);
    }
}

static void answer(struct fetch_part *part, struct partition *p)
{
    tail_watches_publish(p); /* no later answer may show less than this one */
    part->is_from_leader = p->replica.role.serving;
    part->is_end_hidden = !partition_end_is_known(p);
    part->near = -1;
    part->diverging_epoch = -1;
    part->diverging_end = -1;
    part->more = false;
    part->high_watermark = partition_high_watermark(p);
    part->last_stable = partition_last_stable(p);
    part->log_start = partition_log_start(p);
    part->transactions_end = transactions_noted_end(partition_transactions(p));
    p->shown_high_watermark = MAX(p->shown_high_watermark, part->high_watermark);
    note_seen(part, p);
    part->error = look(part, p);

    /* A leader that was replaced without knowing has not seen what the consumer read from its successor. It must neither send the
     * consumer to another offset nor show it an end that goes back. */
    bool in_doubt = part->error == KAFKA_OFFSET_OUT_OF_RANGE ||
                    (part->error == KAFKA_NONE && part->offset > part->high_watermark);
    if (in_doubt && replica_is_replicated(&p->replica) && p->replica.role.serving &&
        !part->confirmed) {
        part->confirmation.done = confirmed;
        replica_confirm(&p->replica, &part->confirmation);
        return;
    }

    bool good = part->error == KAFKA_NONE && part->diverging_epoch == -1;
    if (good && part->rack.len > 0 && replica_is_replicated(&p->replica) &&
        p->replica.role.serving && part->offset >= plog_start(p->log)) {
        part->near = near_replica(p, part->rack, part->offset);
    }

    bool readable = good && part->near == -1 && part->offset < end_for(part);

    if (readable && (part->budget > 0 || part->first_whole)) {
        read_some(part, p);
        return;
    }
    part->more = readable;
    finish_visit(part);
}

static void stop_waiting(struct fetch_part *part, struct partition *p)
{
    list_remove(&p->fetch_waiting, &part->waiting);
    remote_wait_cancel(p->core, &part->download);
}

static void visit(struct partition_op *op, struct partition *p)
{
    struct fetch_part *part = CONTAINER_OF(op, struct fetch_part, op);

    part->ended_wait = list_linked(&part->waiting);
    part->confirmed = false;
    part->is_downloading = false;
    if (p == NULL) {
        ASSERT(!part->ended_wait);
        part->near = -1;
        part->diverging_epoch = -1;
        part->diverging_end = -1;
        part->more = false;
        part->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        finish_visit(part);
        return;
    }
    p->consumer_visits += !part->is_for_link;
    if (part->ended_wait) {
        stop_waiting(part, p);
    }
    answer(part, p);
}

static void visited(struct partition_op *op)
{
    struct fetch_part *part = CONTAINER_OF(op, struct fetch_part, op);

    part->has_wait = part->has_wait && !part->ended_wait;
    fetch_memory_lend(op->from, fetch_part_bytes(part));
    part->visited(part);
}

void fetch_part_visit(struct core *from, struct fetch_part *part)
{
    ASSERT(part->data == NULL);
    if (tail_watch_take_records(part)) {
        part->op.from = from;
        visited(&part->op);
        return;
    }
    part->op.run = visit;
    part->op.done = visited;
    partition_op_submit(from, &part->op);
}

/* ---- the wait ---- */

static void back_from_wait(struct core *on, struct message *m)
{
    struct fetch_part *part = CONTAINER_OF(m, struct fetch_part, wait);

    ASSERT(on == part->wait_from);
    part->has_wait = false;
    part->woken(part);
}

static uint64_t gained(const struct fetch_part *part, const struct partition *p)
{
    if (!part->committed) {
        return p->visible_bytes - part->seen_bytes;
    }
    int64_t stable = partition_last_stable(p);

    if (stable <= part->seen_stable) {
        return 0;
    }
    /* How many bytes a decided transaction has let through is not known: the next visit finds out. */
    return part->seen_all && stable == partition_high_watermark(p)
               ? p->visible_bytes - part->seen_bytes
               : part->wanted;
}

static bool has_reason(struct fetch_part *part, const struct partition *p)
{
    part->changed = p == NULL || p->deleted || p->replica.role.epoch != part->seen_epoch ||
                    waits_in_vain(part, p);
    part->gained = p == NULL || part->is_downloading ? 0 : gained(part, p);
    return part->changed || part->gained >= part->wanted;
}

static void send_back(struct core *on, struct fetch_part *part, const struct partition *p)
{
    if (p != NULL && !part->changed) {
        note_seen(part, p);
    }
    part->wait.run = back_from_wait;
    mailbox_send(on, part->wait_from->index, &part->wait);
}

static void download_ended(struct remote_wait *w)
{
    struct fetch_part *part = CONTAINER_OF(w, struct fetch_part, download);
    struct partition *p = part->waits_at;

    stop_waiting(part, p);
    part->changed = true;
    send_back(p->core, part, p);
}

static void wait_on_owner(struct core *on, struct message *m)
{
    struct fetch_part *part = CONTAINER_OF(m, struct fetch_part, wait);
    struct partition *p = partition_find(on, &part->op.topic_id, part->op.partition);

    part->download.wake = download_ended;
    part->waits_at = p;
    if (has_reason(part, p)) {
        send_back(on, part, p);
    } else if (part->is_downloading &&
               !partition_read_wait(p, part->download_offset, part->budget, &part->download)) {
        part->changed = true;
        send_back(on, part, p);
    } else {
        list_add_last(&p->fetch_waiting, &part->waiting);
    }
}

void fetch_part_wait(struct core *from, struct fetch_part *part)
{
    int owner = core_of_partition(from->node, &part->op.topic_id, part->op.partition);

    ASSERT(part->data == NULL && part->wanted > 0);
    part->wait_from = from;
    part->has_wait = true;
    if (owner == from->index) {
        wait_on_owner(from, &part->wait);
        return;
    }
    part->wait.run = wait_on_owner;
    mailbox_send(from, owner, &part->wait);
}

void fetches_wake(struct partition *p)
{
    tail_watches_publish(p);
    list_for_each (&p->fetch_waiting, link) {
        struct fetch_part *part = CONTAINER_OF(link, struct fetch_part, waiting);

        if (has_reason(part, p)) {
            stop_waiting(part, p);
            send_back(p->core, part, p);
        }
    }
}
