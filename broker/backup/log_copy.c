/* broker/backup/log_copy.c: compares the log with the backup, and copies its batches.
 *
 * Each step is one visit to the partition, which checks again that nothing has changed.
 */
#include "broker/backup/log_copy.h"

#include "base/array.h"
#include "base/crc32c.h"
#include "base/mem_advice.h"
#include "broker/tiering/shared_objects.h"
#include "protocol/batch_trim.h"
#include "storage/plog_compacted.h"
#include "storage/plog_discard.h"

enum { READ_BYTES = 512 << 10, SHARED_KEYS_MAX = 256, COMPACTION_DELAY_US = 10 * US_PER_S };

static int64_t compaction_of(const struct partition *p)
{
    const uint64_t parts[] = {p->opened_us, p->serves_since_us, (uint64_t)p->replica.role.epoch,
                              plog_compaction_version(p->log)};

    return (int64_t)(bytes_hash((struct bytes){(const uint8_t *)parts, sizeof(parts)}, 0) | 1);
}

static bool is_available(const struct log_copy *k, const struct partition *p)
{
    return p != NULL && !p->deleted && p->replica.role.serving && partition_end_is_known(p) &&
           !p->holds_writes && partition_log_start(p) != LOG_START_UNKNOWN &&
           image_version(p->core->image) >= k->metadata_version &&
           (k->phase == COPY_BEGINNING || p->replica.role.epoch == k->leader_epoch);
}

/* Lists the objects of tiered storage, and narrows the range to the first offsets that they lack. */
static void share_objects(struct log_copy *k, const struct partition *p)
{
    struct upload_backup_response_result *out = k->result;
    struct remote_summary s = {.end_offset = k->range->share_from};
    struct remote_key key;
    int32_t room = 0;

    while (tiering_next_shared(p, s.end_offset, &s, &key) && s.end_offset <= k->range->end) {
        if (out->shared_keys.len == SHARED_KEYS_MAX ||
            !ARRAY_APPEND(k->arena, out->shared_keys.at, out->shared_keys.len, room,
                          arena_copy(k->arena, remote_key_view(&key)))) {
            k->to = out->end;
            return;
        }
        if (s.base_offset <= out->base) {
            out->base = out->end = MAX(out->base, s.end_offset);
        } else {
            k->to = MIN(k->to, s.base_offset);
        }
    }
}

/* Does the partition still have the shared object with which the backup ends? After a rewrite it has another, which costs only a new list. */
static bool has_last_object(const struct partition *p, const struct upload_backup_request_range *r)
{
    struct remote_log log = {0};
    size_t i =
        partition_remote_log(p, &log) ? partition_remote_find(p, &log, r->last_end - 1) : SIZE_MAX;

    return i < log.object_count && partition_remote_summary(p, i).index_crc == r->last_crc;
}

static enum copy_outcome begin(struct log_copy *k, const struct partition *p)
{
    const struct upload_backup_request_range *r = k->range;
    int64_t start = partition_log_start(p);

    if (r->end > plog_end(p->log) ||
        (r->end > start && r->end_epoch >= 0 && partition_epoch_at(p, r->end - 1) > r->end_epoch)) {
        return COPY_OVERTAKEN;
    }
    if (r->end > partition_high_watermark(p)) {
        return COPY_UNAVAILABLE;
    }
    if (r->last_end > start && r->last_epoch >= 0 &&
        partition_epoch_at(p, r->last_end - 1) != r->last_epoch) {
        return COPY_OTHER_HISTORY;
    }
    bool compares = r->last_crc != 0 && r->last_end > start;

    if (compares && r->is_last_shared && !has_last_object(p, r)) {
        return COPY_OTHER_HISTORY;
    }
    k->leader_epoch = p->replica.role.epoch;
    k->to = r->to;
    k->result->base = k->result->end = r->from;
    k->result->compaction = compaction_of(p);
    k->result->clean_end = plog_clean_end(p->log);
    k->result->log_bytes = (int64_t)plog_bytes(p->log);
    share_objects(k, p);
    k->phase = compares && !r->is_last_shared ? COPY_COMPARING : COPY_READING;
    return COPY_OK;
}

static enum copy_outcome compare(struct log_copy *k, const struct partition *p)
{
    struct bytes first = k->read.read.range_count > 0 ? k->read.read.ranges[0].at : BYTES("");
    struct batch b;

    k->phase = COPY_READING;
    if (batch_next(&first, &b) == OK && batch_next_offset(&b.header) == k->range->last_end &&
        b.header.crc == k->range->last_crc) {
        return COPY_OK;
    }
    return k->range->last_end <= plog_rewritten_end(p->log) ? COPY_COMPACTED : COPY_OTHER_HISTORY;
}

static enum copy_outcome check_gap(const struct log_copy *k, const struct partition *p,
                                   int64_t offset)
{
    const struct upload_backup_request_range *r = k->range;
    int64_t rewritten_end = plog_rewritten_end(p->log);

    if (partition_is_tiered(p) ||
        ((p->settings.cleanup & CLEANUP_COMPACT) == 0 && offset >= rewritten_end)) {
        return COPY_OK;
    }
    /* A new leader may have copied the result of another replica's compaction. */
    if (rewritten_end > r->end || p->serves_since_us > k->taken_us) {
        return COPY_OVERTAKEN;
    }
    plog_delay_compaction(p->log, COMPACTION_DELAY_US);
    if (r->last_end < 0) {
        return k->result->compaction == compaction_of(p) ? COPY_OK : COPY_UNAVAILABLE;
    }
    return r->from == r->last_end && r->compaction == compaction_of(p) ? COPY_OK : COPY_COMPACTED;
}

/* Like a local segment, a pack keeps a batch whole if it cannot be decoded. */
static enum err add_batch(struct buf *pack, const struct batch *b, int64_t from)
{
    size_t before = pack->len;

    if (b->header.base_offset < from) {
        enum err e = batch_trim(b, from, pack);

        if (e == OK || e == ERR_NOMEM) {
            return e;
        }
        pack->len = before;
    }
    return buf_add(pack, b->bytes);
}

static enum copy_outcome take_batches(struct log_copy *k, const struct partition *p)
{
    struct upload_backup_response_result *out = k->result;
    const struct plog_read *read = &k->read.read;
    int64_t from = out->end, end = MIN(read->next_offset, k->to), records = 0;
    size_t before = k->pack->len;
    bool has_gap = false;
    struct batch b;

    if (end <= from) { /* a batch spans the end of the range */
        return k->to == k->range->end ? COPY_OVERTAKEN : COPY_COMPACTED;
    }
    /* It will probably fill up. Each doubling may copy it, and small pages cost more than the copy into them. */
    if (before >= READ_BYTES / 2 && k->pack->cap < k->pack_bytes &&
        buf_reserve(k->pack, k->pack_bytes + READ_BYTES - before) == OK) {
        mem_prefer_huge_pages(k->pack->at, k->pack_bytes);
    }
    out->last_crc = 0;
    for (int i = 0; i < read->range_count; i++) {
        for (struct bytes rest = read->ranges[i].at; batch_next(&rest, &b) == OK;) {
            int64_t next = batch_next_offset(&b.header);

            if (b.header.record_count > 0 && add_batch(k->pack, &b, from) != OK) {
                return COPY_UNAVAILABLE;
            }
            /* Erasing the records before the log start also shortens a batch. */
            has_gap |= b.header.record_count <= b.header.last_offset_delta &&
                       (p->settings.cleanup & CLEANUP_COMPACT) != 0;
            records += MIN(b.header.record_count, next - from);
            out->last_crc = next == end && b.header.record_count > 0 ? b.header.crc : 0;
        }
    }
    if (k->pack->len > before) {
        out->crc = crc32c(out->crc, (struct bytes){k->pack->at + before, k->pack->len - before});
    }
    out->end = end;
    out->last_epoch = partition_epoch_at(p, end - 1);
    out->last_epoch = end > partition_log_start(p) ? out->last_epoch : -1;
    return has_gap || records < end - from ? check_gap(k, p, from) : COPY_OK;
}

void log_copy_release(struct log_copy *k)
{
    if (k->is_reading) {
        partition_read_release(&k->read);
        k->is_reading = false;
    }
}

static bool is_complete(const struct log_copy *k)
{
    return k->phase == COPY_READING && (k->result->end >= k->to || k->pack->len >= k->pack_bytes);
}

static void end_step(struct log_copy *k, enum copy_outcome outcome)
{
    log_copy_release(k);
    k->pack->len = outcome == COPY_OK ? k->pack->len : (size_t)k->result->position;
    k->result->outcome = (int8_t)outcome;
    k->result->bytes = (int32_t)k->pack->len - k->result->position;
    k->phase = outcome != COPY_OK || is_complete(k) ? COPY_DONE : k->phase;
    partition_op_finish(&k->op);
}

static void visit(struct partition_op *op, struct partition *p);

static void read_done(struct partition_read *read)
{
    struct log_copy *k = CONTAINER_OF(read, struct log_copy, read);
    const struct partition *p = k->op.at;
    enum err e = read->read.err;

    if (!is_available(k, p)) {
        end_step(k, COPY_UNAVAILABLE);
    } else if (e == ERR_NOT_FOUND ||
               (k->phase == COPY_READING && k->result->end < partition_log_start(p))) {
        end_step(k, COPY_OVERTAKEN);
    } else if (e == OK && k->phase == COPY_READING) {
        end_step(k, take_batches(k, p));
    } else if (e == OK) {
        enum copy_outcome outcome = compare(k, p);

        log_copy_release(k);
        if (outcome == COPY_OK) {
            visit(&k->op, k->op.at); /* so a slow partition needs only one step */
        } else {
            end_step(k, outcome);
        }
    } else {
        k->must_wait = e == ERR_AGAIN || e == ERR_LIMIT;
        end_step(k, k->must_wait ? COPY_OK : COPY_UNREADABLE);
    }
}

static void visit(struct partition_op *op, struct partition *p)
{
    struct log_copy *k = CONTAINER_OF(op, struct log_copy, op);
    enum copy_outcome outcome = is_available(k, p) ? COPY_OK : COPY_UNAVAILABLE;

    if (outcome == COPY_OK && k->phase == COPY_BEGINNING) {
        outcome = begin(k, p);
    }
    if (outcome != COPY_OK || is_complete(k)) {
        end_step(k, outcome);
        return;
    }
    bool compares = k->phase == COPY_COMPARING;

    k->read = (struct partition_read){
        .read = {.offset = compares ? k->range->last_end - 1 : k->result->end,
                 .offset_end = compares ? k->range->last_end : k->to,
                 .bytes_max = compares ? 1 : MIN((size_t)READ_BYTES, k->pack_bytes),
                 .first_whole = true,
                 .may_jump = compares},
        .done = read_done};
    k->is_reading = true;
    if (partition_read_start(p, &k->read)) {
        read_done(&k->read);
    }
}

void log_copy_step(struct core *from, struct log_copy *k)
{
    if (k->phase == COPY_BEGINNING) {
        k->result->position = (int32_t)k->pack->len;
    }
    k->must_wait = false;
    k->op.topic_id = k->range->topic_id;
    k->op.partition = k->range->partition;
    k->op.run = visit;
    partition_op_submit(from, &k->op);
}
