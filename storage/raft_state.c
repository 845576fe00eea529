/* storage/raft_state.c: the Raft state of a log: the indexes of internal entries, configurations, and the note (term and vote).
 *
 * WHERE    The state is kept in memory and saved in checkpoints. It can be rebuilt from the segments, except for the note, which
 *          stays in the journal until a checkpoint has it.
 * KEPT     The newest configurations, because a truncation may remove some. Also the one in force at the start of each segment,
 *          because the log may begin there one day.
 * FORMAT   A part of the checkpoint. Numbers big-endian.
 *
 *          | at | bytes | field                                               |
 *          | -- | ----- | --------------------------------------------------- |
 *          |  0 |     4 | epoch of the entry before the first segment, or -1  |
 *          |  4 |     4 | internal entries                                    |
 *          |  8 |     4 | configurations                                      |
 *          | 12 |     4 | number of log resets                                |
 *          | 16 |     4 | bytes of the note                                   |
 *          | 20 |     … | the note                                            |
 *          |  … |     4 | each segment: internal entries before it            |
 *          |  … |     4 | each epoch: internal entries before it              |
 *          |  … |     8 | each internal entry: index of the boundary after it |
 *          |  … |     … | each configuration: index (8), bytes (4), payload   |
 *          |  … |    34 | each mirror entry, to the end: index (8), payload   |
 *
 *          Valid if and only if no bytes are left over, indexes increase, and no payload or note is too long.
 * LIMITS   Corruption that hides more than SKIPPED_MAX internal entries ends the log.
 */
#include "base/array.h"
#include "base/mem.h"
#include "protocol/wire.h"
#include "storage/storage_internal.h"

enum {
    SKIPPED_MAX = 1 << 16,
    HEADER_BYTES = 20,
    DELTA_BYTES = 4,
    INDEX_BYTES = 8,
    CONFIGURATION_HEADER_BYTES = 12,
};

/* -- memory -- */

enum err raft_get(struct plog *l)
{
    if (l->raft == NULL && (l->raft = mem_zalloc(1, sizeof(*l->raft))) == NULL) {
        return fail(ERR_NOMEM, "out of memory for the replication state of a log");
    }
    return OK;
}

static void configurations_drop(struct plog_raft *r, uint32_t first, uint32_t count)
{
    for (uint32_t i = first; i < first + count; i++) {
        mem_free(r->configurations[i].payload);
    }
    r->configuration_count -= count;
    if (count > 0) {
        memmove(r->configurations + first, r->configurations + first + count,
                (r->configuration_count - first) * sizeof(*r->configurations));
    }
}

void raft_free(struct plog_raft *r)
{
    if (r != NULL) {
        configurations_drop(r, 0, r->configuration_count);
        mem_free(r->configurations);
        mem_free(r->mirror);
        mem_free(r->internal);
        mem_free(r);
    }
}

size_t raft_bytes(const struct plog_raft *r)
{
    return r == NULL ? 0
                     : sizeof(*r) + r->internal_cap * sizeof(*r->internal) +
                           r->mirror_cap * sizeof(*r->mirror) +
                           r->configuration_cap * sizeof(*r->configurations);
}

void raft_forget(struct plog *l)
{
    if (l->raft != NULL) {
        l->raft->internal_count = l->raft->mirror_count = 0;
        configurations_drop(l->raft, 0, l->raft->configuration_count);
    }
    l->first_term = -1;
}

void raft_begin(struct plog *l, int64_t delta, int32_t term)
{
    /* The checkpoint may end before this segment, and so miss a term that began in between. */
    if (l->epoch_count > 0 && l->epochs[l->epoch_count - 1].epoch < term) {
        l->epochs[l->epoch_count - 1].epoch = term;
    }
    if (l->raft != NULL) {
        l->raft->internal_count = 0;
    }
    l->first_term = term;
    l->end.delta = delta;
}

/* -- internal entries -- */

static enum err internal_add(struct plog_raft *r, uint64_t index)
{
    if (!ARRAY_APPEND(ARRAY_HEAP, r->internal, r->internal_count, r->internal_cap, index)) {
        return fail(ERR_NOMEM, "out of memory for internal entries of a log");
    }
    return OK;
}

enum err raft_skip_to(struct plog *l, int64_t delta)
{
    if (delta < l->end.delta || delta - l->end.delta > SKIPPED_MAX) {
        return fail(ERR_CORRUPT, "%" PRId64 " internal entries where %" PRId64 " were counted",
                    delta, l->end.delta);
    }
    if (delta > l->end.delta) {
        TRY(raft_get(l));
    }
    while (l->end.delta < delta) {
        TRY(internal_add(l->raft, mark_index(&l->end) + 1));
        l->end.delta++;
    }
    return OK;
}

/* -- configurations -- */

/* True if configuration `i` is in force at the start of some segment. */
static bool is_needed(const struct plog *l, uint32_t i)
{
    const struct raft_entry *c = &l->raft->configurations[i];
    const struct segment *g = plog_segment_of_index(l, c[1].index - 1);

    return g != NULL && segment_index(g) >= c[0].index;
}

/* True if a truncation could make configuration `i` one of the newest two again. Anything that is not durable on this disk can be rolled
 * back, even if other replicas have committed it. */
static bool may_be_new_again(const struct plog *l, uint32_t i)
{
    const struct plog_raft *r = l->raft;

    return i + 2 >= r->configuration_count ||
           r->configurations[i + 2].index > plog_durable_index(l);
}

static enum err configuration_room(struct plog_raft *r)
{
    if (!ARRAY_RESERVE(ARRAY_HEAP, r->configurations, r->configuration_cap,
                       r->configuration_count + 1, INT32_MAX)) {
        return fail(ERR_NOMEM, "out of memory for configurations of a log");
    }
    return OK;
}

static enum err configuration_put(struct plog_raft *r, uint64_t index, struct bytes payload)
{
    if (r->configuration_count > 0 &&
        r->configurations[r->configuration_count - 1].index >= index) {
        return OK; /* known already */
    }
    TRY(configuration_room(r));
    uint8_t *copy = mem_alloc(MAX(payload.len, (size_t)1));
    if (copy == NULL) {
        return fail(ERR_NOMEM, "out of memory for a configuration");
    }
    if (payload.len > 0) {
        memcpy(copy, payload.at, payload.len);
    }
    r->configurations[r->configuration_count++] = (struct raft_entry){index, copy, payload.len};
    return OK;
}

enum err raft_configuration_add(struct plog *l, uint64_t index, struct bytes payload)
{
    TRY(raft_get(l));

    struct plog_raft *r = l->raft;
    TRY(configuration_put(r, index, payload));
    for (uint32_t i = 0; i + CONFIGURATIONS_KEPT < r->configuration_count;) {
        if (is_needed(l, i) || may_be_new_again(l, i)) {
            i++;
        } else {
            configurations_drop(r, i, 1);
        }
    }
    return OK;
}

/* -- following changes of the log -- */

enum err raft_read_start(const struct internal_batch *in, int64_t *out)
{
    struct wire_reader r = wire_reader_of(in->payload);

    *out = wire_i64(&r);
    return r.err == OK && wire_left(&r) == 0 && *out >= 0 && *out <= in->base_offset
               ? OK
               : fail(ERR_MALFORMED, "invalid log start offset %" PRId64 " at offset %" PRId64,
                      *out, in->base_offset);
}

enum err raft_note_internal(struct plog *l, const struct batch *b)
{
    uint64_t index = mark_index(&l->end) + 1;
    struct internal_batch in;

    TRY(internal_batch_parse(b->bytes, &in));
    if (in.kind == INTERNAL_CONFIGURATION) {
        TRY(raft_configuration_add(l, index, in.payload));
    } else if (in.kind == INTERNAL_LOG_START) {
        int64_t start;

        TRY(raft_read_start(&in, &start));
        l->start_said = MAX(l->start_said, start);
        if (start > l->start_entry.offset) {
            l->start_entry = (struct plog_start_entry){start, index};
        }
    } else if (in.kind == INTERNAL_MIRROR) {
        TRY(mirror_note(l, index, in.payload));
    }
    TRY(raft_get(l));
    TRY(internal_add(l->raft, index));
    l->end.delta++;
    return OK;
}

void raft_cut(struct plog *l, const struct mark *to)
{
    struct plog_raft *r = l->raft;

    if (l->start_entry.index > mark_index(to)) {
        l->start_entry = (struct plog_start_entry){0};
    }
    while (l->epoch_count > 0 && run_index(&l->epochs[l->epoch_count - 1]) >= mark_index(to)) {
        l->epoch_count--;
    }
    while (r != NULL && r->internal_count > 0 &&
           r->internal[r->internal_count - 1] > mark_index(to)) {
        r->internal_count--;
    }
    while (r != NULL && r->configuration_count > 0 &&
           r->configurations[r->configuration_count - 1].index > mark_index(to)) {
        configurations_drop(r, r->configuration_count - 1, 1);
    }
    while (r != NULL && r->mirror_count > 0 &&
           r->mirror[r->mirror_count - 1].index > mark_index(to)) {
        r->mirror_count--;
    }
}

static void drop_old_epochs(struct plog *l, uint64_t first)
{
    uint32_t gone = 0;

    /* Keep the epoch that covers the first index: startup derives the term from it. */
    while (gone + 1 < l->epoch_count && run_index(&l->epochs[gone + 1]) < first) {
        gone++;
    }
    if (l->epoch_count > 0 && run_index(&l->epochs[gone]) < first) {
        l->first_term = l->epochs[gone].epoch;
    }
    if (gone > 0) {
        l->epoch_count -= gone;
        memmove(l->epochs, l->epochs + gone, l->epoch_count * sizeof(*l->epochs));
    }
}

void raft_first_moved(struct plog *l)
{
    uint64_t first = raft_first_index(l);
    struct plog_raft *r = l->raft;
    uint32_t old = 0;

    drop_old_epochs(l, first);
    if (r == NULL) {
        return;
    }
    while (old < r->internal_count && r->internal[old] <= first) {
        old++;
    }
    if (old > 0) {
        r->internal_count -= old;
        memmove(r->internal, r->internal + old, r->internal_count * sizeof(*r->internal));
    }
    old = 0;
    while (old + 1 < r->configuration_count && r->configurations[old + 1].index <= first) {
        old++;
    }
    configurations_drop(r, 0, old);
    mirror_first_moved(r, first);
}

/* -- in a checkpoint -- */

static size_t bytes_needed(const struct plog *l)
{
    const struct plog_raft *r = l->raft;
    size_t len = HEADER_BYTES + r->note_len + DELTA_BYTES * (l->segments.len + l->epoch_count) +
                 (size_t)INDEX_BYTES * r->internal_count +
                 (size_t)MIRROR_CHANGE_BYTES * r->mirror_count;

    for (uint32_t i = 0; i < r->configuration_count; i++) {
        len += CONFIGURATION_HEADER_BYTES + r->configurations[i].len;
    }
    return len;
}

enum err raft_write(const struct plog *l, struct buf *out)
{
    const struct plog_raft *r = l->raft;
    size_t len = bytes_needed(l);

    TRY(buf_reserve(out, len));
    struct wire_writer w = wire_writer_of(out->at + out->len, len);
    wire_put_i32(&w, l->first_term);
    wire_put_u32(&w, r->internal_count);
    wire_put_u32(&w, r->configuration_count);
    wire_put_u32(&w, r->resets);
    wire_put_u32(&w, r->note_len);
    wire_put_bytes(&w, (struct bytes){r->note, r->note_len});
    list_for_each (&l->segments, link) {
        wire_put_u32(&w, CONTAINER_OF(link, const struct segment, link)->delta);
    }
    for (uint32_t i = 0; i < l->epoch_count; i++) {
        wire_put_u32(&w, l->epochs[i].delta);
    }
    for (uint32_t i = 0; i < r->internal_count; i++) {
        wire_put_u64(&w, r->internal[i]);
    }
    for (uint32_t i = 0; i < r->configuration_count; i++) {
        const struct raft_entry *c = &r->configurations[i];

        wire_put_u64(&w, c->index);
        wire_put_u32(&w, (uint32_t)c->len);
        wire_put_bytes(&w, (struct bytes){c->payload, c->len});
    }
    for (uint32_t i = 0; i < r->mirror_count; i++) {
        uint8_t change[MIRROR_CHANGE_BYTES];

        mirror_change_write(change, &r->mirror[i]);
        wire_put_bytes(&w, (struct bytes){change, sizeof(change)});
    }
    ASSERT(w.at == w.end);
    out->len += len;
    return OK;
}

struct saved {
    int32_t first_term;
    uint32_t internal_count, configuration_count, resets;
    struct bytes note;
    struct wire_reader rest; /* the fields after the note */
};

static enum err read_head(const struct checkpoint *c, struct saved *out)
{
    struct wire_reader r = wire_reader_of(c->raft);

    out->first_term = wire_i32(&r);
    out->internal_count = wire_u32(&r);
    out->configuration_count = wire_u32(&r);
    out->resets = wire_u32(&r);
    out->note = wire_bytes(&r, wire_u32(&r));
    out->rest = r;
    uint64_t need = (uint64_t)DELTA_BYTES * ((uint64_t)c->segment_count + c->epoch_count) +
                    (uint64_t)INDEX_BYTES * out->internal_count +
                    (uint64_t)CONFIGURATION_HEADER_BYTES * out->configuration_count;
    return r.err == OK && out->note.len <= PLOG_NOTE_BYTES_MAX && need <= wire_left(&r)
               ? OK
               : fail(ERR_CORRUPT, "the counts in the replication state do not match its size");
}

/* Keeps all configurations, because the segments that decide which ones are needed are not loaded yet. */
static enum err read_configurations(struct plog *l, uint32_t count, struct wire_reader *r)
{
    for (uint32_t i = 0; i < count; i++) {
        uint64_t index = wire_u64(r);
        struct bytes payload = wire_bytes(r, wire_u32(r));

        if (r->err != OK || payload.len > PLOG_CONFIGURATION_BYTES_MAX) {
            return fail(ERR_CORRUPT, "a replica configuration has an invalid size of %zu bytes",
                        payload.len);
        }
        TRY(configuration_put(l->raft, index, payload));
    }
    return OK;
}

static enum err read_mirror(struct plog *l, uint64_t index_max, struct wire_reader *r)
{
    while (wire_left(r) >= MIRROR_CHANGE_BYTES) {
        enum err e = mirror_change_read(l, wire_bytes(r, MIRROR_CHANGE_BYTES), index_max);

        TRY(e == ERR_MALFORMED ? ERR_CORRUPT : e);
    }
    return wire_left(r) == 0 ? OK : fail(ERR_CORRUPT, "the replication state has trailing bytes");
}

static enum err read_note(struct plog *l, const struct checkpoint *c)
{
    struct saved s;

    if (c->raft.len == 0) {
        return OK;
    }
    enum err e = read_head(c, &s);
    l->note_lost = l->note_lost || e != OK;
    return e == OK ? raft_note_put(l, s.note) : OK;
}

/* A note in the journal is newer than the one in the checkpoint. */
enum err raft_recover_note(struct plog *l, const struct checkpoint *c, struct recovered_log *from)
{
    struct buf note;

    TRY(read_note(l, c));
    buf_init(&note, PLOG_NOTE_BYTES_MAX);
    enum err e = OK;
    for (size_t i = 0; e == OK && from != NULL && i < from->count; i++) {
        if (from->entries[i].kind != JOURNAL_NOTE) {
            continue;
        }
        buf_reset(&note);
        e = recovery_payload(l->store->recovery, from, i, &note);
        if (e == OK) {
            e = raft_note_put(l, buf_view(&note));
        }
        l->note_lost = e == ERR_CORRUPT || e == ERR_LIMIT || (l->note_lost && e != OK);
        e = e == ERR_NOMEM || e == ERR_IO ? e : OK;
    }
    buf_deinit(&note);
    return e;
}

uint32_t raft_read_resets(const struct checkpoint *c)
{
    struct saved s;

    return c->raft.len == 0 || read_head(c, &s) != OK ? 0 : s.resets;
}

uint32_t raft_read_delta(const struct checkpoint *c, uint32_t segment)
{
    struct saved s;

    if (c->raft.len == 0 || read_head(c, &s) != OK) {
        return 0;
    }
    return wire_load_u32(s.rest.at + (size_t)DELTA_BYTES * segment);
}

enum err raft_read(struct plog *l, struct checkpoint *c)
{
    struct saved s;
    uint64_t before = 0;

    if (c->raft.len == 0) {
        return OK;
    }
    TRY(read_head(c, &s));
    TRY(raft_get(l));
    l->first_term = s.first_term;
    l->raft->resets = s.resets;
    (void)wire_take(&s.rest, (size_t)DELTA_BYTES * c->segment_count);
    for (uint32_t i = 0; i < c->epoch_count; i++) {
        c->epochs[i].delta = wire_u32(&s.rest);
    }
    for (uint32_t i = 0; i < s.internal_count; i++) {
        uint64_t index = wire_u64(&s.rest);

        if (index <= before || index > (uint64_t)(c->next_offset + c->delta)) {
            return fail(ERR_CORRUPT, "internal entries are out of order");
        }
        before = index;
        TRY(internal_add(l->raft, index));
    }
    TRY(read_configurations(l, s.configuration_count, &s.rest));
    return read_mirror(l, (uint64_t)(c->next_offset + c->delta), &s.rest);
}

/* -- the note -- */

enum err raft_note_put(struct plog *l, struct bytes note)
{
    if (note.len > PLOG_NOTE_BYTES_MAX) {
        return fail(ERR_LIMIT, "a replica state record of %zu bytes is too large", note.len);
    }
    TRY(raft_get(l));
    if (note.len > 0) {
        memcpy(l->raft->note, note.at, note.len);
    }
    l->raft->note_len = (uint32_t)note.len;
    return OK;
}

struct bytes plog_note(const struct plog *l)
{
    return l->raft == NULL ? BYTES("") : (struct bytes){l->raft->note, l->raft->note_len};
}

bool plog_note_lost(const struct plog *l)
{
    return l->note_lost;
}

enum err plog_note_set(struct plog *l, struct bytes note, uint64_t *ticket)
{
    TRY(plog_cut_refusal(l));
    if (note.len > PLOG_NOTE_BYTES_MAX) {
        return fail(ERR_LIMIT, "a replica state record of %zu bytes is too large", note.len);
    }
    TRY(raft_get(l));
    l->must_checkpoint = true;
    l->taken_covers = false;
    TRY(plog_journal(l, &(struct journal_entry){.kind = JOURNAL_NOTE,
                                                .topic_id = l->key.topic_id,
                                                .partition = l->key.partition,
                                                .payload = note}));
    *ticket = store_ticket(l->store);
    return raft_note_put(l, note);
}
