/* tests/sim/sim_agreed.c: runs the log operations of a leader and a follower, without Raft.
 *
 * WHY      Raft decides what to truncate and copy, but crash safety of those operations is up to storage alone. The decisions
 *          here are simple, so the logs see far more of them per second than in a cluster.
 * MATCH    Terms are unique, so if both logs have the same index and term at a boundary, all earlier entries are equal.
 */
#include "tests/sim/sim_agreed.h"

#include "base/mem.h"
#include "protocol/batch_builder.h"
#include "protocol/record.h"
#include "storage/storage_internal.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>

enum { BYTES_MAX = 256 << 20, ENTRIES_BYTES_MAX = 1 << 20, TURNS_MAX = 20000, TURN_US = 1000 };
enum { VALUE_BYTES_MAX = 3000, NOTE_TEXT_BYTES = 24, TRIES_MAX = 200 };

static int below(const struct agreed_pair *p, int n)
{
    return (int)sim_random_below(sim_random(p->logs[0].host->sim), (uint64_t)n);
}

static struct plog *plog_of(const struct agreed_log *a)
{
    return a->host->logs[a->log].log;
}

static bool runs(const struct agreed_pair *p)
{
    const struct storage_host *h = p->logs[0].host;

    return sim_node_up(h->node) && !sim_node_crashed(h->node);
}

/* -- model -- */

static uint64_t last_of(const struct agreed_model *m)
{
    return m->count == 0 ? m->first.index : m->entries[m->count - 1].end;
}

static void model_clear(struct agreed_model *m)
{
    m->count = 0;
    buf_reset(&m->bytes);
    m->acked = 0;
}

static void model_copy(struct agreed_model *to, const struct agreed_model *from)
{
    struct buf bytes = to->bytes;

    sim_release(to->entries);
    *to = *from;
    to->entries = sim_copy(from->entries, from->cap * sizeof(*from->entries));
    to->bytes = bytes;
    buf_reset(&to->bytes);
    STORAGE_CHECK(buf_add(&to->bytes, buf_view(&from->bytes)) == OK, "the model has no memory");
}

static void model_add(struct agreed_model *m, struct bytes entries)
{
    struct internal_batch in;
    struct batch b;

    while (batch_next(&entries, &b) == OK) {
        if (m->count == m->cap) {
            m->cap = MAX(m->cap * 2, (size_t)64);
            m->entries = sim_resize(m->entries, m->cap * sizeof(*m->entries));
        }
        bool internal = batch_is_internal(&b.header);
        uint64_t width = internal ? 1 : (uint64_t)b.header.last_offset_delta + 1;

        m->entries[m->count] = (struct agreed_entry){
            .end = last_of(m) + width,
            .next_offset = batch_next_offset(&b.header),
            .term = b.header.leader_epoch,
            .configuration = internal && internal_batch_parse(b.bytes, &in) == OK &&
                             in.kind == INTERNAL_CONFIGURATION,
            .at = m->bytes.len,
            .len = b.bytes.len};
        m->count++;
        STORAGE_CHECK(buf_add(&m->bytes, b.bytes) == OK, "the model has no memory");
    }
}

static void model_cut(struct agreed_model *m, uint64_t index)
{
    while (m->count > 0 && m->entries[m->count - 1].end > index) {
        m->bytes.len = m->entries[--m->count].at;
    }
    m->acked = MIN(m->acked, index);
}

/* Advances the model's start after old segments were deleted. */
static void model_begin(struct agreed_model *m, uint64_t first)
{
    size_t gone = 0;

    while (gone < m->count && m->entries[gone].end <= first) {
        gone++;
    }
    if (gone == 0) {
        return;
    }
    size_t bytes = m->entries[gone - 1].at + m->entries[gone - 1].len;
    m->first = (struct plog_bound){m->entries[gone - 1].end, m->entries[gone - 1].term};
    m->first_offset = m->entries[gone - 1].next_offset;
    m->count -= gone;
    m->bytes.len -= bytes;
    memmove(m->bytes.at, m->bytes.at + bytes, m->bytes.len);
    memmove(m->entries, m->entries + gone, m->count * sizeof(*m->entries));
    for (size_t i = 0; i < m->count; i++) {
        m->entries[i].at -= bytes;
    }
}

static bool has_boundary(const struct agreed_model *m, uint64_t index, int32_t term)
{
    if (index == m->first.index) {
        return term == m->first.term;
    }
    for (size_t i = m->count; i > 0 && m->entries[i - 1].end >= index; i--) {
        if (m->entries[i - 1].end == index) {
            return m->entries[i - 1].term == term;
        }
    }
    return false;
}

/* -- the log against the model -- */

static void read_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

/* Returns false if the machine died. */
static bool read_entries(struct agreed_pair *p, const struct agreed_log *a, uint64_t after,
                         struct buf *out)
{
    const struct plog *l = plog_of(a);

    while (after < plog_bound_last(l).index) {
        bool done = false;
        struct plog_read r = {.log = plog_of(a),
                              .entries = true,
                              .after = after,
                              .bytes_max = (size_t)below(p, 100000),
                              .first_whole = true,
                              .done = read_done,
                              .context = &done};

        done = plog_read_start(&r);
        for (int i = 0; i < TURNS_MAX && !done && runs(p); i++) {
            (void)storage_turn(a->host);
            sim_run_for(a->host->sim, TURN_US);
        }
        STORAGE_CHECK(done || !runs(p), "a read never ends");
        if (!runs(p)) {
            plog_read_release(&r);
            return false;
        }
        STORAGE_CHECK(r.err == OK && r.next_index > after, "entries after %" PRIu64 ": %s: %s",
                      after, err_name(r.err), err_crumb());
        for (int i = 0; i < r.range_count; i++) {
            STORAGE_CHECK(buf_add(out, r.ranges[i].at) == OK, "no memory");
        }
        after = r.next_index;
        plog_read_release(&r);
    }
    return true;
}

/* Compares the log's in-memory state with the model. Returns the difference, or NULL. */
static const char *compare_places(const struct agreed_log *a, const struct agreed_model *m)
{
    const struct plog *l = plog_of(a);
    struct plog_entry_note c[2];
    uint64_t before = m->first.index;
    int found = plog_configurations(l, c), seen = 0;

    if (plog_bound_first(l).index != m->first.index || plog_bound_first(l).term != m->first.term ||
        plog_offset_at(l, m->first.index) != m->first_offset) {
        return "first boundary";
    }
    for (size_t i = 0; i < m->count; i++) {
        const struct agreed_entry *e = &m->entries[i];

        if (plog_term_at(l, e->end) != e->term || plog_term_at(l, before + 1) != e->term) {
            return "term";
        }
        if (plog_offset_at(l, e->end) != e->next_offset) {
            return "offset";
        }
        before = e->end;
    }
    for (size_t i = m->count; i > 0 && seen < found; i--) {
        if (m->entries[i - 1].configuration && c[seen++].index != m->entries[i - 1].end) {
            return "configuration";
        }
    }
    return plog_bound_last(l).index == last_of(m) ? NULL : "end";
}

static void check(struct agreed_pair *p, const struct agreed_log *a)
{
    const char *wrong = compare_places(a, &a->now);
    const struct plog *l = plog_of(a);
    struct buf got;

    STORAGE_CHECK(wrong == NULL, "log %d: another %s than the model", a->log, wrong);
    buf_init(&got, BYTES_MAX);
    if (read_entries(p, a, a->now.first.index, &got)) {
        STORAGE_CHECK(bytes_equal(buf_view(&got), buf_view(&a->now.bytes)),
                      "log %d: other entries than the model", a->log);
        storage_check_transactions(plog_of(a), buf_view(&got), plog_offset_at(l, p->committed));
    }
    buf_deinit(&got);
}

/* Segments whose deletion was not durable may reappear. Prepends their entries to the model. */
static bool take_older(struct agreed_pair *p, const struct agreed_log *a, struct agreed_model *m)
{
    const struct plog *l = plog_of(a);
    struct plog_bound first = plog_bound_first(l);
    struct agreed_model all = {.first = first, .first_offset = plog_offset_at(l, first.index)};
    struct buf got;

    if (first.index >= m->first.index || plog_bound_last(l).index < m->first.index) {
        return first.index >= m->first.index;
    }
    buf_init(&got, BYTES_MAX);
    buf_init(&all.bytes, BYTES_MAX);
    bool same = read_entries(p, a, first.index, &got);
    if (same) {
        model_add(&all, buf_view(&got));
        same = has_boundary(&all, m->first.index, m->first.term);
        model_cut(&all, m->first.index);
        model_add(&all, buf_view(&m->bytes));
        all.acked = m->acked;
        model_copy(m, &all);
    }
    sim_release(all.entries);
    buf_deinit(&all.bytes);
    buf_deinit(&got);
    return same;
}

/* True if the log matches this model, except for unacknowledged entries at the end and deleted ones at the start. The model is
 * then trimmed to match. */
static bool adopt(struct agreed_pair *p, const struct agreed_log *a, struct agreed_model *m)
{
    const struct plog *l = plog_of(a);
    struct plog_bound first = plog_bound_first(l), last = plog_bound_last(l);
    struct buf got;

    if (last.index < m->acked || !take_older(p, a, m) ||
        !has_boundary(m, first.index, first.term) || !has_boundary(m, last.index, last.term)) {
        return false;
    }
    model_cut(m, last.index);
    model_begin(m, first.index);
    if (compare_places(a, m) != NULL) {
        return false;
    }
    buf_init(&got, BYTES_MAX);
    bool same =
        read_entries(p, a, first.index, &got) && bytes_equal(buf_view(&got), buf_view(&m->bytes));
    buf_deinit(&got);
    return same;
}

static void reopened(struct agreed_pair *p, struct agreed_log *a)
{
    const struct plog *l = plog_of(a);
    char text[NOTE_TEXT_BYTES];
    int64_t note = 0;

    a->host->logs[a->log].model.acked = a->host->logs[a->log].model.written = 0;
    STORAGE_CHECK(plog_state(l) == OK, "log %d opened as %s", a->log, err_name(plog_state(l)));
    if (!adopt(p, a, &a->now)) {
        STORAGE_CHECK(a->before_ticket != 0 && adopt(p, a, &a->before),
                      "log %d from %" PRIu64 " to %" PRIu64 " is none that it may be: %s", a->log,
                      plog_bound_first(l).index, plog_bound_last(l).index,
                      compare_places(a, &a->now));
        model_copy(&a->now, &a->before);
    }
    a->before_ticket = 0;
    a->now.acked = last_of(&a->now);
    (void)bytes_to_cstr(plog_note(l), text, sizeof(text));
    STORAGE_CHECK(plog_note(l).len == 0 || bytes_to_i64(plog_note(l), &note) == OK, "note %s",
                  text);
    /* The checkpoint of a log that never had one may be torn. */
    STORAGE_CHECK((!plog_note_lost(l) || a->note_acked == 0) && note >= a->note_acked &&
                      note <= a->note,
                  "log %d: note %" PRId64 ", not between %" PRId64 " and %" PRId64, a->log, note,
                  a->note_acked, a->note);
    a->note = a->note_acked = note;
    a->note_ticket = 0;
}

void agreed_reopened(struct agreed_pair *p)
{
    for (int i = 0; i < 2 && runs(p); i++) {
        reopened(p, &p->logs[i]);
    }
}

/* -- work -- */

static bool is_excused(enum err e)
{
    return e == OK || e == ERR_LIMIT || e == ERR_IO || e == ERR_NOSPACE;
}

/* Updates the model with background progress: the durable end and deleted segments. */
static void observe(struct agreed_log *a)
{
    const struct plog *l = plog_of(a);

    model_begin(&a->now, plog_bound_first(l).index);
    a->now.acked = MAX(a->now.acked, MIN(plog_durable_index(l), last_of(&a->now)));
    if (a->before_ticket != 0 && plog_is_durable(l, a->before_ticket)) {
        a->before_ticket = 0;
    }
    if (a->note_ticket != 0 && plog_is_durable(l, a->note_ticket)) {
        a->note_acked = a->note;
        a->note_ticket = 0;
    }
}

/* Saves the model before a truncation, which the host's own checks do not track. Returns false if the previous one
 * is not durable yet. */
static bool keep_before(struct agreed_log *a)
{
    struct model *m = &a->host->logs[a->log].model;

    if (a->before_ticket != 0) {
        storage_settle(a->host);
        return false;
    }
    model_copy(&a->before, &a->now);
    m->acked = m->written = 0;
    return true;
}

/* Builds a batch from one of a few transactional producers. */
static void build_transactional(struct agreed_pair *p, struct buf *out)
{
    struct batch_end_transaction end = {.commit = below(p, 2) == 0, .producer_id = below(p, 4)};
    struct batch_builder_options o = batch_builder_options_default();
    struct batch_builder b;

    if (below(p, 3) == 0) {
        STORAGE_CHECK(batch_end_transaction_build(out, &end) == OK, "no memory");
        return;
    }
    o.attributes = BATCH_TRANSACTIONAL;
    o.producer_id = end.producer_id;
    o.producer_epoch = 0;
    o.base_sequence = p->sequence++;
    batch_builder_init(&b, ENTRIES_BYTES_MAX);
    STORAGE_CHECK(batch_builder_add(&b, &(struct batch_builder_record){.timestamp_ms = 1000,
                                                                       .value = BYTES("v")}) == OK,
                  "no memory");
    STORAGE_CHECK(batch_builder_finish(&b, &o, out) == OK, "no memory");
    batch_builder_deinit(&b);
}

static void build_batch(struct agreed_pair *p, struct buf *out)
{
    uint8_t value[VALUE_BYTES_MAX];
    size_t len = (size_t)below(p, below(p, 4) == 0 ? VALUE_BYTES_MAX : 100);
    struct batch_header h = {.magic = BATCH_MAGIC,
                             .last_offset_delta = below(p, 4),
                             .base_timestamp = 1000,
                             .max_timestamp = 1000,
                             .producer_id = BATCH_NO_PRODUCER_ID,
                             .producer_epoch = -1,
                             .base_sequence = BATCH_NO_SEQUENCE};

    memset(value, below(p, 256), sizeof(value));
    h.record_count = h.last_offset_delta + 1;
    STORAGE_CHECK(buf_reserve(out, BATCH_HEADER_BYTES) == OK, "no memory");
    out->len = BATCH_HEADER_BYTES;
    for (int i = 0; i < h.record_count; i++) {
        STORAGE_CHECK(
            record_write(out, &(struct record){.offset_delta = i, .value = {value, len}}) == OK,
            "no memory");
    }
    h.length = (int32_t)(out->len - BATCH_OVERHEAD_BYTES);
    batch_header_write(out->at, &h);
    h.crc = batch_crc(buf_view(out));
    batch_header_write(out->at, &h);
}

static void append_records(struct agreed_pair *p, struct agreed_log *a)
{
    struct plog *l = plog_of(a);
    int64_t base = plog_end(l);
    struct plog_appended at;
    struct buf batch;

    buf_init(&batch, ENTRIES_BYTES_MAX);
    if (below(p, 2) == 0) {
        build_transactional(p, &batch);
    } else {
        build_batch(p, &batch);
    }
    enum err e = plog_append(l, buf_view(&batch), p->term, 5, &at);
    STORAGE_CHECK(is_excused(e), "append: %s: %s", err_name(e), err_crumb());
    if (e == OK) {
        batch_stamp(batch.at, base, p->term);
        model_add(&a->now, buf_view(&batch));
    }
    buf_deinit(&batch);
}

static enum err append_internal(struct agreed_pair *p, struct agreed_log *a, int kind)
{
    struct plog *l = plog_of(a);
    char text[NOTE_TEXT_BYTES];
    struct plog_appended at;
    struct buf batch;

    (void)snprintf(text, sizeof(text), "%d", below(p, 1000));
    struct internal_batch in = {.kind = kind,
                                .base_offset = plog_end(l),
                                .leader_epoch = p->term,
                                .timestamp_ms = 5,
                                .ordinal = (int32_t)l->end.delta + 1,
                                .payload = bytes_of(text)};
    enum err e =
        plog_append_internal(l, &(struct plog_internal){kind, in.payload, p->term, 5}, &at);
    STORAGE_CHECK(is_excused(e), "internal: %s: %s", err_name(e), err_crumb());
    if (e == OK) {
        buf_init(&batch, ENTRIES_BYTES_MAX);
        STORAGE_CHECK(internal_batch_build(&batch, &in) == OK, "no memory");
        model_add(&a->now, buf_view(&batch));
        buf_deinit(&batch);
    }
    return e;
}

/* Raft allows only one uncommitted configuration at a time. */
static bool may_configure(const struct agreed_pair *p, const struct agreed_model *m)
{
    for (size_t i = m->count; i > 0 && m->entries[i - 1].end > p->committed; i--) {
        if (m->entries[i - 1].configuration) {
            return false;
        }
    }
    return true;
}

/* A leader's first entry starts its term. */
static void lead(struct agreed_pair *p, int leader)
{
    p->leader = leader;
    p->term++;
    for (int i = 0; i < TRIES_MAX && runs(p); i++) {
        if (append_internal(p, &p->logs[leader], INTERNAL_TERM_START) == OK) {
            return;
        }
        storage_settle(p->logs[leader].host);
    }
}

static void set_note(struct agreed_log *a)
{
    char text[NOTE_TEXT_BYTES];
    uint64_t ticket;

    (void)snprintf(text, sizeof(text), "%" PRId64, a->note + 1);
    enum err e = plog_note_set(plog_of(a), bytes_of(text), &ticket);
    STORAGE_CHECK(is_excused(e), "note: %s", err_name(e));
    if (e == OK) {
        a->note++;
        a->note_ticket = ticket;
    }
}

/* -- following -- */

static bool begin_anew(struct agreed_pair *p, const struct agreed_log *from, struct agreed_log *to)
{
    struct plog_origin o;
    struct buf memory;
    uint64_t ticket;

    if (!keep_before(to)) {
        return runs(p);
    }
    buf_init(&memory, BYTES_MAX);
    STORAGE_CHECK(plog_origin_get(plog_of(from), &memory, &o) == OK, "no origin");
    enum err e = plog_reset(plog_of(to), &o, &ticket);
    buf_deinit(&memory);
    STORAGE_CHECK(is_excused(e), "reset: %s: %s", err_name(e), err_crumb());
    if (e != OK) {
        storage_settle(to->host);
        return runs(p);
    }
    to->before_ticket = ticket;
    model_clear(&to->now);
    to->now.first = (struct plog_bound){o.index, o.term};
    to->now.first_offset = o.offset;
    return true;
}

/* Returns false if the machine died. */
static bool cut_back(struct agreed_pair *p, struct agreed_log *a, uint64_t index)
{
    uint64_t ticket;
    struct buf read;

    if (!keep_before(a)) {
        return runs(p);
    }
    enum err e = plog_truncate_index(plog_of(a), index, &ticket);
    if (e == ERR_AGAIN) {
        buf_init(&read, BYTES_MAX);
        (void)read_entries(p, a, index, &read);
        buf_deinit(&read);
        return runs(p);
    }
    STORAGE_CHECK(is_excused(e), "cut to %" PRIu64 ": %s: %s", index, err_name(e), err_crumb());
    if (e == OK) {
        a->before_ticket = ticket;
        model_cut(&a->now, index);
    } else {
        storage_settle(a->host);
    }
    return runs(p);
}

/* Returns the last boundary that both logs share, or UINT64_MAX. */
static uint64_t match(const struct agreed_model *leader, const struct agreed_model *follower)
{
    for (size_t i = follower->count; i > 0; i--) {
        const struct agreed_entry *e = &follower->entries[i - 1];

        if (has_boundary(leader, e->end, e->term)) {
            return e->end;
        }
    }
    return has_boundary(leader, follower->first.index, follower->first.term) ? follower->first.index
                                                                             : UINT64_MAX;
}

static bool same(const struct agreed_model *leader, const struct agreed_model *follower)
{
    return match(leader, follower) == last_of(leader) && last_of(follower) == last_of(leader);
}

/* One step of catching up. Returns false if the machine died. */
static bool follow(struct agreed_pair *p)
{
    struct agreed_log *from = &p->logs[p->leader], *to = &p->logs[1 - p->leader];
    uint64_t at = match(&from->now, &to->now);
    struct plog_appended out;
    struct buf entries;

    observe(to);
    if (at == UINT64_MAX) {
        return begin_anew(p, from, to);
    }
    if (at < last_of(&to->now)) {
        return cut_back(p, to, at);
    }
    buf_init(&entries, BYTES_MAX);
    bool alive = read_entries(p, from, at, &entries);
    if (alive && entries.len > 0) {
        enum err e = plog_append_copy(plog_of(to), buf_view(&entries), 5, &out);

        STORAGE_CHECK(is_excused(e), "copy: %s: %s", err_name(e), err_crumb());
        if (e == OK) {
            model_add(&to->now, buf_view(&entries));
        } else {
            storage_settle(to->host);
        }
    }
    buf_deinit(&entries);
    return alive && runs(p);
}

bool agreed_catch_up(struct agreed_pair *p)
{
    struct agreed_log *from = &p->logs[p->leader], *to = &p->logs[1 - p->leader];

    for (int i = 0; i < TRIES_MAX && !same(&from->now, &to->now); i++) {
        if (!follow(p)) {
            return false;
        }
    }
    STORAGE_CHECK(same(&from->now, &to->now), "it never catches up");
    storage_settle(from->host);
    if (!runs(p)) {
        return false;
    }
    for (int i = 0; i < 2; i++) {
        observe(&p->logs[i]);
        check(p, &p->logs[i]);
    }
    if (runs(p) && MIN(from->now.acked, to->now.acked) == last_of(&from->now)) {
        p->committed = last_of(&from->now); /* otherwise the disk is just slow */
    }
    return runs(p);
}

/* Advances the log start, but only over entries that both logs have. */
static void move_start(struct agreed_pair *p, struct agreed_log *a)
{
    struct plog *l = plog_of(a);
    int64_t start = plog_start(l), committed = plog_offset_at(l, p->committed);
    uint64_t ticket;

    if (p->committed >= a->now.first.index && p->committed <= a->now.acked && committed > start) {
        enum err e = plog_start_set(l, start + below(p, (int)(committed - start) + 1), &ticket);

        STORAGE_CHECK(is_excused(e), "start: %s", err_name(e));
    }
}

void agreed_step(struct agreed_pair *p)
{
    struct agreed_log *a = &p->logs[p->leader];
    int what = below(p, 30);

    if (what < 12) {
        append_records(p, a);
    } else if (what < 14) {
        if (may_configure(p, &a->now)) {
            (void)append_internal(p, a, INTERNAL_CONFIGURATION);
        }
    } else if (what < 17) {
        (void)follow(p);
    } else if (what == 17) {
        lead(p, below(p, 2));
    } else if (what == 18) {
        set_note(&p->logs[below(p, 2)]);
    } else if (what == 19) {
        move_start(p, &p->logs[below(p, 2)]);
    } else if (what == 20) {
        storage_settle(a->host);
    } else if (what == 21) {
        (void)agreed_catch_up(p);
    } else {
        (void)storage_turn(a->host);
        sim_run_for(a->host->sim, (uint64_t)below(p, 5000));
    }
    for (int i = 0; i < 2 && runs(p); i++) {
        observe(&p->logs[i]);
    }
}

/* -- lifecycle -- */

void agreed_init(struct agreed_pair *p, struct storage_host *h, const int logs[2])
{
    *p = (struct agreed_pair){.term = 1};
    for (int i = 0; i < 2; i++) {
        p->logs[i].host = h;
        p->logs[i].log = logs[i];
        h->logs[logs[i]].damaged = true; /* disables the host's model, which has no Raft indexes */
        buf_init(&p->logs[i].now.bytes, BYTES_MAX);
        buf_init(&p->logs[i].before.bytes, BYTES_MAX);
    }
}

void agreed_deinit(struct agreed_pair *p)
{
    for (int i = 0; i < 2; i++) {
        struct agreed_model *all[] = {&p->logs[i].now, &p->logs[i].before};

        for (size_t k = 0; k < COUNT_OF(all); k++) {
            sim_release(all[k]->entries);
            buf_deinit(&all[k]->bytes);
        }
    }
}
