/* broker/tiering/remote_list.c: an array that grows at its end and shrinks at its beginning.
 *
 * MEMORY   The array is reallocated with an eighth to spare when its end is reached or a quarter of it is unused. That is linear overall.
 * PAGE     The sequence number of its first entry (u64), then the entries.
 */
#include "broker/tiering/remote_list.h"

#include "base/mem.h"
#include "base/sort.h"
#include "protocol/wire.h"

#include <stdlib.h>

enum {
    STATE_VERSION = 1,
    EXTENDED_VERSION = 2,
    SEQUENCE_BYTES = 8,
    SPARE_PART = 8,
    SPARE_MIN = 4,
    UNUSED_PART = 4
};

void remote_state_put(const struct remote_state *s, uint8_t out[REMOTE_STATE_BYTES])
{
    struct wire_writer w = wire_writer_of(out, REMOTE_STATE_BYTES);

    wire_put_u32(&w, STATE_VERSION);
    remote_range_put(&w, &s->range);
    wire_put_u64(&w, s->sequence);
    wire_put_u64(&w, (uint64_t)s->revision);
    wire_put_u64(&w, (uint64_t)s->published.name.revision);
    wire_put_u32(&w, s->published.name.history);
    wire_put_u64(&w, (uint64_t)s->published.start);
    wire_put_u64(&w, (uint64_t)s->published.end);
    wire_put_u32(&w, s->published.topic_crc);
    wire_put_u64(&w, (uint64_t)s->cleaned_start);
    wire_put_u64(&w, (uint64_t)s->sweep_from);
    wire_put_u32(&w, s->is_taken);
    ASSERT(w.at == w.end);
}

void remote_state_put_extended(const struct remote_state *s,
                               uint8_t out[REMOTE_STATE_EXTENDED_BYTES])
{
    struct wire_writer w = {out + REMOTE_STATE_BYTES, out + REMOTE_STATE_EXTENDED_BYTES};

    remote_state_put(s, out);
    wire_store_u32(out, EXTENDED_VERSION);
    wire_put_u64(&w, (uint64_t)s->range.closed_end);
    wire_put_i32(&w, s->reclaim_term);
    wire_put_i32(&w, s->accepted_term);
    wire_put_u64(&w, (uint64_t)s->warnings.other_end);
    wire_put_u32(&w, s->warnings.other_history);
    wire_put_u32(&w, s->warnings.old_topic_crc);
    wire_put_u64(&w, (uint64_t)s->checked.restored_ms);
    wire_put_i32(&w, s->checked.forced_term);
    wire_put_u32(&w, s->checked.quorum_term);
    ASSERT(w.at == w.end);
}

enum err remote_state_read(struct bytes value, struct remote_state *out)
{
    struct wire_reader r = wire_reader_of(value);
    uint32_t version = wire_u32(&r);

    *out = (struct remote_state){0};
    if (version > EXTENDED_VERSION) {
        return fail(ERR_UNSUPPORTED, "the list of objects was written by a newer version of Weir");
    }
    bool is_valid = remote_range_read(&r, &out->range);

    out->sequence = wire_u64(&r);
    out->revision = wire_i64(&r);
    out->published.name.revision = wire_i64(&r);
    out->published.name.history = wire_u32(&r);
    out->published.start = wire_i64(&r);
    out->published.end = wire_i64(&r);
    out->published.topic_crc = wire_u32(&r);
    out->cleaned_start = wire_i64(&r);
    out->sweep_from = wire_i64(&r);
    out->is_taken = wire_u32(&r) != 0;
    if (version == EXTENDED_VERSION) {
        out->range.closed_end = wire_i64(&r);
        out->reclaim_term = wire_i32(&r);
        out->accepted_term = wire_i32(&r);
        out->warnings.other_end = wire_i64(&r);
        out->warnings.other_history = wire_u32(&r);
        out->warnings.old_topic_crc = wire_u32(&r);
        if (r.at != r.end) { /* these fields are optional */
            out->checked.restored_ms = wire_i64(&r);
            out->checked.forced_term = wire_i32(&r);
            out->checked.quorum_term = wire_u32(&r);
        }
        is_valid =
            is_valid && out->range.closed_end >= 0 && out->range.closed_end <= out->range.end;
    }
    if (!is_valid || r.err != OK || out->sequence > INT64_MAX || out->revision > INT64_MAX / 2 ||
        out->sweep_from < 0 || out->published.start > out->range.start ||
        out->published.end > out->range.end) {
        return fail(ERR_CORRUPT, "the state of a tiered partition is malformed");
    }
    return OK;
}

/* ---- the array ---- */

void remote_list_deinit(struct remote_list *l)
{
    mem_free(l->memory);
    *l = (struct remote_list){0};
}

static enum err reallocate(struct remote_list *l, size_t count)
{
    size_t cap = count + MAX(count / SPARE_PART, (size_t)SPARE_MIN);

    if (l->count > 0) {
        memmove(l->memory, l->at, l->count * sizeof(*l->at));
    }
    l->at = l->memory;
    struct remote_entry *memory = mem_realloc(l->memory, cap * sizeof(*memory));

    if (memory == NULL) {
        return fail(ERR_NOMEM, "out of memory for the list of %zu objects", count);
    }
    l->at = l->memory = memory;
    l->cap = cap;
    return OK;
}

static void count_in(struct remote_list *l, const struct remote_entry *e)
{
    l->data_bytes += e->summary.data_bytes;
    l->offsets += e->end - e->summary.base_offset;
}

static void count_out(struct remote_list *l, const struct remote_entry *e)
{
    l->data_bytes -= e->summary.data_bytes;
    l->offsets -= e->end - e->summary.base_offset;
}

enum err remote_list_add(struct remote_list *l, const struct remote_entry *e)
{
    ASSERT(l->count == 0 || l->at[l->count - 1].end <= e->summary.base_offset);
    if (l->memory == NULL || l->at + l->count == l->memory + l->cap) {
        TRY(reallocate(l, l->count));
    }
    l->at[l->count++] = *e;
    count_in(l, e);
    return OK;
}

void remote_list_replace(struct remote_list *l, size_t i, const struct remote_entry *e)
{
    ASSERT(i < l->count && e->summary.base_offset >= l->at[i].summary.base_offset &&
           e->end <= l->at[i].end);
    count_out(l, &l->at[i]);
    l->at[i] = *e;
    count_in(l, e);
}

void remote_list_remove_before(struct remote_list *l, int64_t start)
{
    for (; l->count > 0 && l->at->end <= start; l->at++, l->count--, l->first_sequence++) {
        count_out(l, l->at);
    }
    if (l->memory != NULL && (size_t)(l->at - l->memory) > l->cap / UNUSED_PART) {
        (void)reallocate(l, l->count); /* on failure the larger array stays */
    }
}

void remote_list_truncate(struct remote_list *l, int64_t end)
{
    while (l->count > 0 && l->at[l->count - 1].summary.base_offset >= end) {
        count_out(l, &l->at[--l->count]);
    }
    if (l->count > 0 && l->at[l->count - 1].end > end) {
        l->offsets -= l->at[l->count - 1].end - end;
        l->at[l->count - 1].end = end;
    }
}

size_t remote_list_find(const struct remote_list *l, int64_t offset)
{
    return LOWER_BOUND(i, l->count, l->at[i].end <= offset);
}

bool remote_list_has(const struct remote_list *l, const struct remote_entry *e)
{
    size_t i = remote_list_find(l, e->summary.base_offset);

    return i < l->count && l->at[i].nonce == e->nonce && l->at[i].id == e->id &&
           remote_summary_equal(&l->at[i].summary, &e->summary);
}

int64_t remote_list_missing(const struct remote_list *l, const struct remote_range *range)
{
    int64_t from = l->count == 0 ? range->start : MIN(range->start, l->at->summary.base_offset);

    return range->end - from - l->offsets;
}

/* ---- pages ---- */

struct bytes remote_page_put(const struct remote_list *l, uint64_t key,
                             uint8_t room[REMOTE_PAGE_BYTES_MAX])
{
    uint64_t from = MAX((key - 1) * REMOTE_PAGE_ENTRIES, l->first_sequence);
    uint64_t end = MIN(key * REMOTE_PAGE_ENTRIES, l->first_sequence + l->count);
    size_t len = SEQUENCE_BYTES;

    ASSERT(from < end);
    wire_store_u64(room, from);
    for (uint64_t sequence = from; sequence < end; sequence++, len += REMOTE_ENTRY_BYTES) {
        remote_entry_put(&l->at[sequence - l->first_sequence], room + len);
    }
    return (struct bytes){room, len};
}

struct loaded_entry {
    uint64_t sequence; /* must be first, for sorting */
    struct remote_entry entry;
};

enum err remote_pages_add(struct remote_pages *pages, uint64_t key, struct bytes value)
{
    struct wire_reader r = wire_reader_of(value);
    struct loaded_entry e = {.sequence = wire_u64(&r)};

    do {
        const uint8_t *at = wire_take(&r, REMOTE_ENTRY_BYTES);

        if (at == NULL || remote_page_key(e.sequence) != key || !remote_entry_read(at, &e.entry)) {
            return fail(ERR_CORRUPT, "page %" PRIu64 " of a list of objects is malformed", key);
        }
        TRY(buf_add(&pages->bytes, (struct bytes){(const uint8_t *)&e, sizeof(e)}));
        e.sequence++;
    } while (wire_left(&r) > 0);
    pages->key_min = pages->key_min == 0 ? key : MIN(pages->key_min, key);
    pages->key_max = MAX(pages->key_max, key);
    return OK;
}

enum err remote_list_load(struct remote_list *l, struct remote_pages *pages,
                          const struct remote_state *s)
{
    struct loaded_entry *all = (struct loaded_entry *)(void *)pages->bytes.at;
    size_t count = pages->bytes.len / sizeof(*all);

    if (count > 0) {
        qsort(all, count, sizeof(*all), sort_compare_u64);
    }
    while (count > 0 && all[count - 1].sequence >= s->sequence) {
        count--;
    }
    l->first_sequence = s->sequence - MIN(count, s->sequence);
    TRY(count == 0 ? OK : reallocate(l, count));
    for (size_t i = 0; i < count; i++) {
        const struct remote_entry *e = &all[i].entry;

        if (all[i].sequence != l->first_sequence + i || e->end > s->range.end ||
            (i > 0 && e->summary.base_offset < all[i - 1].entry.end)) {
            return fail(ERR_CORRUPT, "a list of objects is incomplete or out of order");
        }
        TRY(remote_list_add(l, e));
    }
    remote_list_remove_before(l, s->range.start);
    return OK;
}
