/* tests/data/fake_plog.c: storage/plog.h over an array in memory.
 *
 * WHY      The tests here are about who waits for what; a real log would decide that by itself. Every range it
 *          lends is one batch, so replies are made of many ranges.
 */
#include "tests/data/fake_plog.h"

#include "base/mem.h"
#include "broker/core/directories.h"
#include "protocol/record.h"
#include "storage/move/plog_move.h"
#include "storage/plog_aborted.h"
#include "storage/plog_discard.h"
#include "storage/plog_mirror.h"
#include "storage/plog_producers.h"
#include "storage/plog_raft.h"
#include "storage/recovery/rescan.h"
#include "storage/retention.h"
#include "storage/store.h"
#include "tests/harness/test.h"

static int alive;

int fake_plog_alive(void)
{
    return alive;
}

enum err plog_new(struct store *s, const struct plog_config *config, struct plog **out)
{
    struct plog *l = mem_zalloc(1, sizeof(*l));

    (void)s;
    if (l == NULL) {
        return fail(ERR_NOMEM, "fake log");
    }
    if (producers_new(1, &l->producers) != OK) {
        mem_free(l);
        return fail(ERR_NOMEM, "fake log");
    }
    l->config = *config;
    alive++;
    *out = l;
    return OK;
}

enum err plog_open(struct store *s, const struct plog_config *config, struct plog **out)
{
    return plog_new(s, config, out);
}

void plog_free(struct plog *l)
{
    CHECK_EQ(l->lent, 0);
    for (int i = 0; i < l->count; i++) {
        mem_free(l->batches[i].at);
    }
    producers_free(l->producers);
    mem_free(l);
    alive--;
}

void plog_delete(struct plog *l)
{
    plog_free(l);
}

void plog_settings_set(struct plog *l, const struct plog_settings *settings)
{
    l->config.settings = *settings;
}

static void append_one(struct plog *l, const struct batch *b, int32_t leader_epoch,
                       int64_t append_time_ms)
{
    struct fake_batch *kept = &l->batches[l->count];
    struct batch_header stamped = b->header;

    CHECK(l->count < FAKE_BATCHES_MAX);
    stamped.base_offset = l->end;
    *kept = (struct fake_batch){.base_offset = l->end,
                                .last_offset = l->end + b->header.last_offset_delta,
                                .max_timestamp = b->header.max_timestamp,
                                .leader_epoch = leader_epoch,
                                .at = mem_alloc(b->bytes.len),
                                .len = b->bytes.len};
    CHECK(kept->at != NULL);
    memcpy(kept->at, b->bytes.at, b->bytes.len);
    batch_stamp(kept->at, l->end, leader_epoch);
    CHECK_OK(producers_note(l->producers, &(struct batch){stamped, b->bytes}, append_time_ms));
    l->end = kept->last_offset + 1;
    l->count++;
}

enum err plog_append(struct plog *l, struct bytes batches, int32_t leader_epoch,
                     int64_t append_time_ms, struct plog_appended *out)
{
    struct batch b;

    if (l->state != OK) {
        return fail(l->state, "the fake log refuses");
    }
    if (l->full) {
        return fail(ERR_LIMIT, "the fake log is full");
    }
    out->base_offset = l->end;
    while (batch_next(&batches, &b) == OK) {
        append_one(l, &b, leader_epoch, append_time_ms);
    }
    out->last_offset = l->end - 1;
    out->ticket = (uint64_t)l->end;
    return OK;
}

bool plog_has_room(const struct plog *l, size_t bytes)
{
    (void)bytes;
    return !l->full;
}

int64_t plog_start(const struct plog *l)
{
    return l->start;
}

int64_t plog_end(const struct plog *l)
{
    return l->end;
}

int64_t plog_durable_end(const struct plog *l)
{
    return l->durable;
}

int64_t plog_max_timestamp(const struct plog *l)
{
    int64_t most = BATCH_NO_TIMESTAMP;

    for (int i = 0; i < l->count; i++) {
        most = MAX(most, l->batches[i].max_timestamp);
    }
    return most;
}

int64_t plog_written_end(const struct plog *l)
{
    return MAX(l->durable, l->written);
}

bool plog_is_durable(const struct plog *l, uint64_t ticket)
{
    return ticket <= l->durable_ticket;
}

enum err plog_start_set(struct plog *l, int64_t offset, uint64_t *ticket)
{
    CHECK(offset >= l->start && offset <= plog_written_end(l));
    if (l->state != OK) {
        return l->state;
    }
    l->start = offset;
    *ticket = ++l->ticket;
    return OK;
}

enum err plog_retain(struct plog *l, const struct plog_retention *r, int64_t limit)
{
    CHECK(r->ms == -1 && r->bytes == -1 && limit <= l->end);
    return OK;
}

int64_t plog_retained_ms(const struct plog *l, const struct plog_retention *r, bool *by_size)
{
    (void)l;
    (void)r;
    *by_size = false;
    return INT64_MAX;
}

enum err plog_compact(struct plog *l, const struct plog_compaction *c, int64_t limit)
{
    (void)l;
    (void)c;
    (void)limit;
    UNREACHABLE(); /* no chore runs here */
}

struct expiry_time store_now(struct store *s)
{
    const int64_t ms = 1700000000000;

    (void)s;
    return (struct expiry_time){ms, ms, true};
}

bool store_journal_lacks_memory(const struct store *s)
{
    (void)s;
    return false;
}

bool store_is_full(const struct store *s)
{
    (void)s;
    return false;
}

size_t store_flushes_waiting(const struct store *s)
{
    (void)s;
    return 0;
}

size_t store_state_bytes(const struct store *s)
{
    (void)s;
    return 0;
}

bool store_is_compacting(const struct store *s)
{
    return s != NULL;
}

void store_compaction_limit(struct store *s, double io_bytes_per_second)
{
    (void)s;
    (void)io_bytes_per_second;
}

void store_announce_appends(struct store *s, uint64_t cores)
{
    (void)s;
    (void)cores;
}

void plog_want_written(struct plog *l)
{
    l->wants_written = true;
}

enum err plog_state(const struct plog *l)
{
    return l->state;
}

bool plog_is_known(const struct plog *l)
{
    return !l->unknown;
}

bool plog_is_deferred(const struct plog *l)
{
    return l->unknown && l->state == ERR_NOSPACE;
}

bool plog_can_reopen(const struct plog *l)
{
    (void)l;
    return false;
}

struct producers *plog_producers(struct plog *l)
{
    return l->producers;
}

bool plog_end_was_lost(const struct plog *l)
{
    (void)l;
    return false;
}

bool plog_stop_awaiting_repair(struct plog *l)
{
    (void)l;
    return false;
}

bool plog_end_is_hidden(const struct plog *l)
{
    (void)l;
    return false;
}

bool plog_folder_was_lost(const struct plog *l)
{
    (void)l;
    return false;
}

int32_t plog_lost_epoch(const struct plog *l)
{
    (void)l;
    return -1;
}

uint64_t plog_start_ticket(const struct plog *l)
{
    return l->ticket;
}

enum err plog_record_start(struct plog *l, int32_t term, int64_t wall_ms, bool is_urgent)
{
    (void)is_urgent;
    CHECK(term >= 0 && wall_ms >= 0);
    return plog_append_internal(l, NULL, NULL);
}

enum err plog_append_internal(struct plog *l, const struct plog_internal *entry,
                              struct plog_appended *out)
{
    (void)l;
    (void)entry;
    (void)out;
    return fail(ERR_USAGE, "this log has no internal entries");
}

int32_t plog_epoch(const struct plog *l)
{
    return l->count == 0 ? -1 : l->batches[l->count - 1].leader_epoch;
}

bool plog_epoch_end(const struct plog *l, int32_t epoch, int32_t *found_epoch, int64_t *end_offset)
{
    bool found = false;

    for (int i = 0; i < l->count; i++) {
        if (l->batches[i].leader_epoch <= epoch && l->batches[i].last_offset >= l->start) {
            *found_epoch = l->batches[i].leader_epoch;
            *end_offset = l->batches[i].last_offset + 1;
            found = true;
        }
    }
    return found;
}

static void read_now(struct plog_read *r)
{
    struct plog *l = r->log;

    r->next_offset = r->offset;
    if (l->read_err != OK) {
        r->err = l->read_err;
        return;
    }
    for (int i = 0; i < l->count && r->range_count < PLOG_READ_RANGES; i++) {
        const struct fake_batch *b = &l->batches[i];

        if (b->last_offset < r->offset || b->last_offset >= r->offset_end) {
            continue;
        }
        if (r->bytes + b->len > r->bytes_max && !(r->first_whole && r->bytes == 0)) {
            break;
        }
        r->ranges[r->range_count++].at = (struct bytes){b->at, b->len};
        r->bytes += b->len;
        r->next_offset = b->last_offset + 1;
    }
}

bool plog_read_start(struct plog_read *r)
{
    struct plog *l = r->log;

    CHECK(r->offset >= l->start && r->offset < r->offset_end &&
          r->offset_end <= plog_written_end(l));
    l->lent++;
    if (!l->cold) {
        read_now(r);
        return true;
    }
    if (r->at_once) {
        r->err = ERR_AGAIN;
        return true;
    }
    CHECK(l->read_count < FAKE_READS_MAX);
    l->reads[l->read_count++] = r;
    return false;
}

void plog_read_release(struct plog_read *r)
{
    for (int i = 0; i < r->log->read_count; i++) {
        if (r->log->reads[i] == r) { /* not answered, and it will not be */
            r->log->reads[i] = r->log->reads[--r->log->read_count];
            break;
        }
    }
    CHECK(r->log->lent > 0);
    r->log->lent--;
}

/* This log has no index. */
struct plog_time_bounds plog_time_bounds(const struct plog *l, int64_t offset)
{
    (void)l, (void)offset;
    return (struct plog_time_bounds){BATCH_NO_TIMESTAMP, BATCH_NO_TIMESTAMP};
}

static void find_now(struct plog_find *f)
{
    const struct fake_batch *best = NULL;

    f->err = f->log->read_err;
    for (int i = 0; i < f->log->count && f->err == OK; i++) {
        const struct fake_batch *b = &f->log->batches[i];
        bool fits = b->last_offset < f->offset_end && b->last_offset >= f->log->start;

        if (fits && f->kind == PLOG_FIND_MAX_TIMESTAMP &&
            (best == NULL || b->max_timestamp > best->max_timestamp)) {
            best = b;
        } else if (fits && f->kind == PLOG_FIND_TIME && best == NULL &&
                   b->max_timestamp >= f->timestamp_ms) {
            best = b;
        }
    }
    if (f->err == OK && best == NULL) {
        f->err = ERR_NOT_FOUND;
    } else if (f->err == OK) {
        f->offset = best->base_offset;
        f->timestamp = best->max_timestamp;
        f->leader_epoch = best->leader_epoch;
    }
}

bool plog_find_start(struct plog_find *f)
{
    if (f->log->cold) {
        CHECK(f->log->find == NULL);
        f->log->find = f;
        return false;
    }
    find_now(f);
    return true;
}

/* ---- for the tests ---- */

static void tell(struct plog *l, enum err e)
{
    l->config.on_durable(l->config.context, l, e);
}

void fake_plog_sync_some(struct plog *l, int count)
{
    CHECK(count <= l->count);
    l->durable = count == 0 ? l->start : l->batches[count - 1].last_offset + 1;
    tell(l, OK);
}

void fake_plog_sync(struct plog *l)
{
    l->durable = l->end;
    l->durable_ticket = l->ticket;
    tell(l, OK);
}

void fake_plog_write(struct plog *l)
{
    if (l->wants_written) {
        l->wants_written = false;
        l->written = l->end;
        tell(l, OK);
    }
}

void fake_plog_fail(struct plog *l, enum err e)
{
    while (l->count > 0 && l->batches[l->count - 1].last_offset >= plog_written_end(l)) {
        mem_free(l->batches[--l->count].at);
    }
    l->end = plog_written_end(l);
    (void)producers_truncate(l->producers, l->end);
    l->state = e;
    tell(l, e);
}

void fake_plog_answer(struct plog *l)
{
    int count = l->read_count;
    struct plog_find *f = l->find;

    l->read_count = 0;
    l->find = NULL;
    for (int i = 0; i < count; i++) {
        read_now(l->reads[i]);
        l->reads[i]->done(l->reads[i]);
    }
    if (f != NULL) {
        find_now(f);
        f->done(f);
    }
}

int64_t plog_rewritten_end(const struct plog *l)
{
    (void)l;
    return 0;
}

struct mirror_entry plog_mirror(const struct plog *l, uint64_t *index)
{
    (void)l;
    if (index != NULL) {
        *index = 0;
    }
    return (struct mirror_entry){0};
}

enum err plog_load_producer(struct plog *l, int64_t producer_id)
{
    (void)l;
    (void)producer_id;
    return OK;
}

bool plog_admits_producer(struct plog *l, const struct batch_header *header)
{
    (void)l;
    (void)header;
    return true;
}

void plog_expire_producers(struct plog *l, int64_t before_ms)
{
    producers_expire(l->producers, before_ms, INT32_MAX);
}

bool plog_aborted_start(struct plog *l, struct aborted_lookup *k)
{
    const struct transactions *t = producers_transactions(l->producers);

    k->end = transactions_read_end(t, k->from, k->end, k->count_max);
    k->err = transactions_aborted(t, k->from, k->end, k->out);
    return true;
}

void plog_aborted_cancel(struct aborted_lookup *k)
{
    (void)k;
}

int64_t plog_retained_from(const struct plog *l, const struct plog_retention *r, int64_t limit)
{
    (void)l;
    (void)r;
    return limit;
}

/* ---- one log directory ---- */

struct store *plog_store(const struct plog *l)
{
    (void)l;
    return NULL;
}

bool plog_is_paused(const struct plog *l)
{
    (void)l;
    return false;
}

bool plog_is_stalled(const struct plog *l)
{
    (void)l;
    return false;
}

bool plog_is_offline(const struct plog *l)
{
    (void)l;
    return false;
}

enum err directories_open_log(struct core *c, const struct plog_config *config, bool is_new,
                              struct plog **out)
{
    return (is_new ? plog_new : plog_open)(c->store, config, out);
}

void directories_delete_log(const struct core *c, struct plog *log)
{
    (void)c;
    plog_delete(log);
}

void plog_claim(struct plog *l)
{
    (void)l;
    UNREACHABLE();
}

enum log_trace store_find_log(const struct store *s, const struct plog_config *config)
{
    (void)s;
    (void)config;
    return LOG_TRACE_NONE;
}

bool plog_move_save_start(struct plog *l, int64_t offset)
{
    (void)l;
    (void)offset;
    return true;
}
