/* storage/plog.c: a log in memory: what is appended, how far it is safe, where it begins and is cut.
 *
 * WHY      An append must be cheap and must not wait: it copies the batches into the tail chunk and into the
 *          journal's open group, stamps offset and epoch on the way, and gives a ticket. Everything that
 *          touches a file happens later, in jobs (flush.c).
 * MARKS    end -> (group is written) flying -> (group is synced) stable. Flushing never passes stable, so
 *          a segment file holds nothing that a crash could take back. A log that bypasses the journal is written first and named in
 *          the journal afterwards (bypass.c).
 * UNDO     An append that fails half-way, and all pending ones when the journal fails, are undone by
 *          plog_take_back(): chunks, segments, samples, epochs and producers go back to a mark.
 * CHUNKS   A chunk lies within one segment and holds whole batches. A chunk that was cut is closed, because a
 *          reader may still hold what lay behind the cut.
 */
#include "storage/plog.h"

#include "base/array.h"
#include "base/mem.h"
#include "storage/bypass_policy.h"
#include "storage/plog_mirror.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { CHUNKS_DIRTY_PER_LOG = 4 };

/* -- life -- */

bool plog_key_equal(const struct plog_key *a, const struct plog_key *b)
{
    return uuid_equal(a->topic_id, b->topic_id) && a->partition == b->partition;
}

uint64_t plog_key_hash(const struct plog_key *k)
{
    return bytes_hash((struct bytes){k->topic_id.at, sizeof(k->topic_id.at)},
                      (uint64_t)(uint32_t)k->partition);
}

void plog_dir(const struct plog *l, char out[ENV_PATH_BYTES])
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(l->key.topic_id, id);
    (void)snprintf(out, ENV_PATH_BYTES, "%.512s/topics/%s/%s-%" PRId32, l->store->data_dir,
                   l->topic, id, l->key.partition);
}

enum err plog_make(struct store *s, const struct plog_config *config, struct plog **out)
{
    struct plog *l = mem_zalloc(1, sizeof(*l));

    if (l == NULL) {
        return fail(ERR_NOMEM, "out of memory for a log's state");
    }
    enum err e = bytes_to_cstr(config->topic, l->topic, sizeof(l->topic));
    if (e == OK) {
        e = producers_new(env_random(s->env), &l->producers);
    }
    if (e != OK) {
        mem_free(l);
        return e;
    }
    l->store = s;
    l->key = config->key;
    l->settings = config->settings;
    l->role = config->role;
    l->on_durable = config->on_durable;
    l->on_damage = config->on_damage;
    l->context = config->context;
    l->end.max_timestamp = l->stable.max_timestamp = l->flying.max_timestamp = BATCH_NO_TIMESTAMP;
    l->end.at = l->stable.at = l->flying.at = l->journaled.at = LOG_AT_FIRST;
    l->flushed_at = l->checkpoint_at = LOG_AT_FIRST;
    l->chunk_bytes = CHUNK_BYTES_FIRST;
    l->first_term = -1;
    list_init(&l->segments);
    list_init(&l->chunks);
    buf_init(&l->checkpoint, CHECKPOINT_BYTES_MAX);
    buf_init(&l->cut.removed, CHECKPOINT_BYTES_MAX);
    list_add_last(&s->logs, &l->link);
    *out = l;
    return OK;
}

enum err plog_make_blind(struct store *s, const struct plog_config *config, struct plog **out)
{
    TRY(plog_make(s, config, out));
    (*out)->blind = (*out)->dir_made = (*out)->note_lost = true;
    return OK;
}

enum err plog_new(struct store *s, const struct plog_config *config, struct plog **out)
{
    if (s->recovery != NULL) {
        TRY(recovery_known(s->recovery, &config->key));
    }
    enum err e = deferred_take(s, config, out);
    return e == ERR_NOT_FOUND ? plog_make(s, config, out) : e;
}

static void list_leave(struct list *in, struct list_link *link)
{
    if (list_linked(link)) {
        list_remove(in, link);
    }
}

static void drop_memory(struct plog *l)
{
    while (!list_empty(&l->chunks)) {
        chunk_uncache(CONTAINER_OF(list_first(&l->chunks), struct chunk, in_log));
    }
    while (!list_empty(&l->segments)) {
        segment_drop(CONTAINER_OF(list_first(&l->segments), struct segment, link));
    }
}

void plog_detach(struct plog *l)
{
    struct store *s = l->store;

    list_leave(&s->open_logs, &l->open_link);
    list_leave(&s->flying_logs, &l->flying_link);
    list_leave(&s->failed_logs, &l->failed_link);
    list_leave(&s->told_logs, &l->told_link);
    list_leave(&s->dirty_logs, &l->dirty_link);
    list_leave(&s->stranded, &l->stranded_link);
    list_leave(&s->flush_queue, &l->flush_link);
    list_leave(&s->bypasses, &l->bypass.link);
    spill_detach(l);
    rescan_forget(l);
    drop_memory(l);
}

static void destroy(struct plog *l)
{
    struct store *s = l->store;

    if (s != NULL) {
        list_remove(&s->logs, &l->link);
        removals_detach(l);
        s->state_bytes -= l->state_bytes;
        if (l->delete_files) {
            trash_log(l);
        }
    }
    producers_free(l->producers);
    mem_free(l->epochs);
    raft_free(l->raft);
    buf_deinit(&l->checkpoint);
    buf_deinit(&l->cut.removed);
    mem_free(l);
}

void plog_unuse(struct plog *l)
{
    ASSERT(l->users > 0);
    if (--l->users == 0 && l->gone) {
        destroy(l);
    }
}

void plog_free(struct plog *l)
{
    if (l == NULL) {
        return;
    }
    ASSERT(!l->gone);
    l->gone = true;
    if (l->store != NULL) {
        struct store *s = l->store;
        uint64_t needed = l->stranded_from != 0 ? l->stranded_from : plog_needed_from(l);

        if (needed != 0 && !l->delete_files) { /* its entries must outlive it */
            s->kept_from = s->kept_from == 0 ? needed : MIN(s->kept_from, needed);
        }
        recovery_forget(s->recovery, l);
        deferred_forget(l);
        plog_detach(l);
    }
    if (l->users == 0) {
        destroy(l);
    }
}

void plog_delete(struct plog *l)
{
    l->delete_files = true;
    plog_free(l);
}

void plog_settings_set(struct plog *l, const struct plog_settings *settings)
{
    l->settings = *settings;
}

/* -- looking -- */

const char *plog_topic(const struct plog *l)
{
    return l->topic;
}

int64_t plog_start(const struct plog *l)
{
    return l->start;
}

int64_t plog_end(const struct plog *l)
{
    return l->end.offset;
}

int64_t plog_durable_end(const struct plog *l)
{
    return l->stable.offset;
}

int64_t plog_written_end(const struct plog *l)
{
    return MAX(l->stable.offset, l->written_end);
}

bool plog_is_durable(const struct plog *l, uint64_t ticket)
{
    return l->store != NULL && ticket <= MAX(l->store->ticket_durable, l->move.durable_ticket);
}

void plog_want_written(struct plog *l)
{
    l->wants_written =
        l->wants_written || list_linked(&l->open_link) || l->end.at > l->journaled.at;
}

int32_t plog_epoch(const struct plog *l)
{
    return l->epoch_count == 0 ? -1 : l->epochs[l->epoch_count - 1].epoch;
}

struct producers *plog_producers(struct plog *l)
{
    return l->producers;
}

struct segment *plog_last_segment(const struct plog *l)
{
    struct list_link *last = list_last(&l->segments);

    return last == NULL ? NULL : CONTAINER_OF(last, struct segment, link);
}

static struct segment *first_segment(const struct plog *l)
{
    struct list_link *first = list_first(&l->segments);

    return first == NULL ? NULL : CONTAINER_OF(first, struct segment, link);
}

enum segment_key { BY_OFFSET, BY_POSITION, BY_INDEX };

static inline uint64_t key_of(const struct segment *g, enum segment_key by)
{
    return by == BY_OFFSET     ? (uint64_t)g->summary.base_offset
           : by == BY_POSITION ? g->at
                               : segment_index(g);
}

/* All three keys rise from one segment to the next, so one tree serves them all. */
static inline struct segment *search(const struct plog *l, enum segment_key by, uint64_t key)
{
    struct segment *last = plog_last_segment(l), *found = NULL;

    if (last == NULL || key_of(last, by) <= key) {
        return last;
    }
    for (struct ordered_node *node = l->segment_tree.root; node != NULL;) {
        struct segment *g = CONTAINER_OF(node, struct segment, node);

        found = key_of(g, by) <= key ? g : found;
        node = found == g ? node->right : node->left;
    }
    return found;
}

struct segment *plog_segment_of(const struct plog *l, int64_t offset)
{
    return offset < 0 ? NULL : search(l, BY_OFFSET, (uint64_t)offset);
}

struct segment *plog_segment_at(const struct plog *l, uint64_t at)
{
    return search(l, BY_POSITION, at);
}

struct segment *plog_segment_of_index(const struct plog *l, uint64_t index)
{
    return search(l, BY_INDEX, index);
}

struct plog_stamp plog_stamp_at(const struct plog *l, int64_t offset)
{
    const struct segment *g = plog_segment_of(l, offset);
    const struct list_link *next = g == NULL ? NULL : list_next(&l->segments, &g->link);

    return (struct plog_stamp){
        .append_ms = g == NULL ? 0 : g->summary.append_ms,
        .end = next == NULL ? INT64_MAX
                            : CONTAINER_OF(next, const struct segment, link)->summary.base_offset};
}

uint64_t plog_bytes(const struct plog *l)
{
    const struct segment *g = first_segment(l);

    return g == NULL ? 0 : l->end.at - g->at;
}

int64_t plog_max_timestamp(const struct plog *l)
{
    int64_t most = BATCH_NO_TIMESTAMP;

    list_for_each (&l->segments, link) {
        most = MAX(most, CONTAINER_OF(link, struct segment, link)->summary.max_timestamp);
    }
    return most;
}

enum err plog_state(const struct plog *l)
{
    if (l->damage != OK) {
        return l->damage;
    }
    return l->store == NULL ? ERR_IO : plog_refusal(l);
}

bool plog_is_known(const struct plog *l)
{
    return !l->blind;
}

bool plog_epoch_end(const struct plog *l, int32_t epoch, int32_t *found_epoch, int64_t *end_offset)
{
    for (uint32_t i = l->epoch_count; i > 0; i--) {
        if (l->epochs[i - 1].epoch <= epoch) {
            *found_epoch = l->epochs[i - 1].epoch;
            *end_offset = i == l->epoch_count ? l->end.offset : l->epochs[i].offset;
            return i == l->epoch_count || *end_offset > l->start;
        }
    }
    return false;
}

/* -- derived state -- */

enum err plog_epoch_add(struct plog *l, const struct epoch_run *run)
{
    if (run->epoch <= plog_epoch(l)) {
        return OK;
    }
    if (!ARRAY_APPEND(ARRAY_HEAP, l->epochs, l->epoch_count, l->epoch_cap, *run)) {
        return fail(ERR_NOMEM, "out of memory for epochs of a log");
    }
    return OK;
}

void plog_count_state(struct plog *l)
{
    struct store *s = l->store;
    struct segment *tail = plog_last_segment(l);
    size_t now =
        l->segments.len * sizeof(*tail) + l->epoch_cap * sizeof(*l->epochs) + raft_bytes(l->raft);

    /* Behind damage a reader needs the very sample that stands there. */
    if (tail != NULL && s->state_bytes > s->state_bytes_max && l->damage_end == 0) {
        index_halve(&tail->index);
    }
    now += tail == NULL ? 0 : index_bytes(&tail->index);
    s->state_bytes += now - l->state_bytes;
    l->state_bytes = now;
    spill_count(l);
}

enum err plog_note_batch(struct plog *l, struct segment *g, const struct batch *b,
                         int64_t append_time_ms)
{
    const struct batch_header *h = &b->header;
    bool internal = batch_is_internal(h);
    bool opens = internal && g->summary.bytes == 0;

    if (!opens) {
        TRY(plog_epoch_add(
            l, &(struct epoch_run){h->leader_epoch, (uint32_t)l->end.delta, h->base_offset}));
    }
    if (!internal) {
        TRY(producers_note(l->producers, b, append_time_ms));
        if (h->base_offset == g->summary.base_offset) {
            g->summary.created_ms = g->summary.append_ms = append_time_ms;
        }
        g->summary.append_ms = MAX(g->summary.append_ms, append_time_ms);
        index_add(&g->index, &(struct index_sample){h->base_offset, g->summary.bytes,
                                                    g->summary.max_timestamp});
        if (h->max_timestamp > g->summary.max_timestamp) {
            g->summary.max_timestamp = h->max_timestamp;
            g->summary.max_timestamp_offset = h->base_offset;
        }
    } else if (!opens) {
        TRY(raft_note_internal(l, b));
    }
    g->summary.bytes += batch_size(h);
    l->end.offset = batch_next_offset(h);
    l->end.at += batch_size(h);
    l->end.max_timestamp = g->summary.max_timestamp;
    l->end.max_timestamp_offset = g->summary.max_timestamp_offset;
    plog_count_state(l);
    return OK;
}

/* All of them: what was read from files may overlap what was appended. */
static void cut_chunks(struct plog *l, const struct mark *to)
{
    list_for_each (&l->chunks, link) {
        struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (c->log_at >= to->at) {
            chunk_uncache(c);
        } else if (c->log_at + c->used > to->at) {
            c->used = (size_t)(to->at - c->log_at);
            c->next_offset = to->offset;
            c->closed = true;
            if (to->at <= l->flushed_at) { /* no flush will look at it again */
                chunk_set_clean(c);
            }
        }
    }
}

static void cut_segments(struct plog *l, const struct mark *to)
{
    struct segment *g = plog_last_segment(l);

    while (g != NULL && g->at >= to->at) {
        segment_drop(g);
        g = plog_last_segment(l);
    }
    if (g != NULL && segment_end(g) > to->at) {
        g->summary.bytes = to->at - g->at;
        g->summary.max_timestamp = to->max_timestamp;
        g->summary.max_timestamp_offset = to->max_timestamp_offset;
        index_cut(&g->index, g->summary.bytes);
    }
    if (g != NULL && g->summary.base_offset == to->offset) {
        segment_reopen(g, l->store);
    }
}

void plog_take_back(struct plog *l, const struct mark *to)
{
    ASSERT(to->at <= l->end.at && to->offset <= l->end.offset);
    l->cut_count++;
    bypass_cut(l, to);
    cut_chunks(l, to);
    cut_segments(l, to);
    raft_cut(l, to);
    (void)producers_truncate(l->producers, to->offset); /* the forgotten may begin anew (KIP-360) */
    l->end = *to;
    if (l->stable.at > to->at) {
        l->stable = *to;
    }
    if (l->flying.at > to->at) {
        l->flying = *to;
    }
    l->written_end = MIN(l->written_end, to->offset);
    flush_cut(l, to->at);
}

/* -- appending -- */

static struct chunk *tail(const struct plog *l)
{
    struct list_link *last = list_last(&l->chunks);
    struct chunk *c = last == NULL ? NULL : CONTAINER_OF(last, struct chunk, in_log);

    return c != NULL && !c->closed && c->log_at + c->used == l->end.at ? c : NULL;
}

/* Chunks grow with the log's traffic; with many logs at work they stay small, for a dirty one is pinned whole. */
static size_t chunk_bytes(const struct plog *l)
{
    const struct store *s = l->store;
    size_t share = store_dirty_max(s) / (CHUNKS_DIRTY_PER_LOG * (s->dirty_logs.len + 1));
    size_t bytes = l->chunk_bytes;

    while (bytes > share && bytes > CHUNK_BYTES_MIN) {
        bytes /= 2; /* few sizes: memory that is given back fits the next one */
    }
    return bytes;
}

bool plog_has_room(const struct plog *l, size_t bytes)
{
    size_t need = bytes + SEGMENT_HEADER_BATCH_BYTES_MAX +
                  (l->raft == NULL ? 0 : (size_t)PLOG_CONFIGURATION_BYTES_MAX);
    const struct chunk *c = tail(l);
    size_t more = c != NULL && c->bytes - c->used >= need ? (c->dirty ? 0 : c->bytes)
                                                          : MAX(need, chunk_bytes(l));
    struct store *s = l->store;
    size_t dirty = s->chunks->dirty_bytes;
    /* An append that begins a segment takes a chunk although the tail has room: it may pass the bound by that one. */
    size_t slack = more > 0 ? 0 : CHUNK_BYTES_MAX;

    if (s->journal_errors.switching || (held_space_is_reclaiming(s) && l->role != PLOG_METADATA) ||
        l->move.hold >= HOLD_JOBS || spill_holds_back(l)) {
        return false;
    }
    if (dirty > 0 && dirty + more > store_dirty_max(s) + slack) {
        s->memory_wanted = true;
        return false;
    }
    return bypass_flows(l) || bypass_journal_takes(l, need);
}

static enum err check_batches(const struct plog *l, struct bytes rest)
{
    int64_t offsets = 0;
    struct batch b;
    enum err e = rest.len == 0 ? ERR_MALFORMED : OK;

    while (e == OK && (e = batch_next(&rest, &b)) == OK) {
        if (b.header.last_offset_delta < 0) {
            return fail(ERR_MALFORMED, "a batch has invalid last offset delta %" PRId32,
                        b.header.last_offset_delta);
        }
        offsets += (int64_t)b.header.last_offset_delta + 1;
    }
    if (e != ERR_NOT_FOUND) {
        return fail(ERR_MALFORMED, "the appended data does not consist of complete batches");
    }
    if (offsets > INT64_MAX - l->end.offset) {
        return fail(ERR_LIMIT, "the log has reached the maximum offset");
    }
    return OK;
}

static bool must_roll(const struct plog *l, const struct appending *a)
{
    const struct segment *g = plog_last_segment(l);

    if (g != NULL && g->summary.base_offset == l->end.offset) {
        return false; /* the new one would have the same name */
    }
    /* A replica that catches up sees only the last append time of each segment of the leader. It must not merge them. */
    if (g != NULL && a->copy && a->time_ms - g->summary.append_ms > l->settings.segment_ms / 2) {
        return true;
    }
    return g == NULL || g->sealed || g->reported || /* readers cannot get past a corrupt header */
           g->summary.bytes + a->batches.len > (uint64_t)MAX(l->settings.segment_bytes, 0) ||
           a->time_ms - g->summary.created_ms > l->settings.segment_ms;
}

static enum err build_header(const struct plog *l, const struct appending *a, struct buf *out)
{
    struct segment_header h = {.base_raft_index = l->end.offset + l->end.delta,
                               .base_term =
                                   MAX(l->epoch_count > 0 ? plog_epoch(l) : l->first_term, 0),
                               .delta = l->end.delta,
                               .log_start_offset = l->start,
                               .topic_id = l->key.topic_id,
                               .partition = l->key.partition,
                               .created_ms = a->time_ms};
    struct plog_entry_note newest[2];

    h.mirror = plog_mirror(l, &h.mirror_index);
    if (plog_configurations(l, newest) > 0) {
        h.configuration_index = newest[0].index;
        h.configuration = newest[0].payload;
    }
    return segment_header_build(out, l->end.offset, a->epoch, &h);
}

/* Room at the tail for the whole append, in its own segment. */
static struct chunk *room_for(struct plog *l, const struct appending *a)
{
    struct chunk *c = a->rolls ? NULL : tail(l);

    /* Over the limit, as little as possible becomes dirty. */
    if (c != NULL && c->bytes - c->used >= a->bytes && (c->dirty || !a->is_over_limit)) {
        return c;
    }
    c = !a->rolls && bypass_wants_huge_chunk(l, a->bytes)
            ? chunk_huge_new(l->store->chunks, plog_last_segment(l)->summary.bytes)
            : chunk_new(l->store->chunks,
                        MAX(a->is_over_limit ? (size_t)CHUNK_BYTES_MIN : chunk_bytes(l), a->bytes));
    if (c == NULL) {
        return NULL;
    }
    l->chunk_bytes = MIN(l->chunk_bytes * 2, (size_t)CHUNK_BYTES_MAX);
    c->log_at = l->end.at;
    c->base_offset = c->next_offset = l->end.offset;
    chunk_cache(c, &l->chunks);
    return c;
}

static enum err seal_and_begin(struct plog *l, int64_t time_ms, struct segment **out)
{
    struct segment *last = plog_last_segment(l);
    struct segment_summary summary = {.base_offset = l->end.offset,
                                      .max_timestamp = BATCH_NO_TIMESTAMP,
                                      .created_ms = time_ms,
                                      .append_ms = time_ms};

    if (last != NULL && !last->sealed) {
        if (l->checkpoint.len == 0 && spill_allows_checkpoint(l)) {
            (void)checkpoint_take(l); /* without one the next start scans a little more */
            spill_count_copies(l);
        }
        last->sealed = true;
    }
    TRY(segment_new(l, &summary, l->end.at, out));
    (*out)->index.interval_bytes = (uint64_t)MAX(l->settings.index_interval_bytes, 0);
    (*out)->index_loaded = true;
    (*out)->delta = (uint32_t)l->end.delta;
    l->end.max_timestamp = BATCH_NO_TIMESTAMP;
    return OK;
}

/* Stamps what was copied to `at` and takes it into the derived state. */
static enum err note_all(struct plog *l, struct segment *g, const struct appending *a, uint8_t *at)
{
    struct bytes rest = {at, a->bytes};
    struct batch b;

    while (batch_next(&rest, &b) == OK) {
        if (!a->copy) {
            batch_stamp((uint8_t *)(uintptr_t)b.bytes.at, l->end.offset, a->epoch);
            b.header.base_offset = l->end.offset;
            b.header.leader_epoch = a->epoch;
        }
        TRY(plog_note_batch(l, g, &b, a->time_ms));
    }
    return OK;
}

enum err plog_journal(struct plog *l, const struct journal_entry *entry)
{
    struct store *s = l->store;

    if (s->journal_err != OK && !s->journal_errors.restating) {
        return ERR_LIMIT; /* nothing may precede the state of the logs that lost entries */
    }
    if (l->move.hold == HOLD_WRITES) {
        return fail(ERR_LIMIT, "the log is being moved to another directory");
    }
    TRY(journal_add(&s->journal, entry));
    l->move.is_forgotten = entry->kind == JOURNAL_FORGET;
    flush_note_entry(l);
    if (!list_linked(&l->open_link)) {
        list_add_last(&s->open_logs, &l->open_link);
    }
    return OK;
}

/* Everything may still fail here; the caller undoes. */
static enum err append_to(struct plog *l, const struct appending *a, struct bytes header,
                          struct chunk *c)
{
    struct segment *g = plog_last_segment(l);
    uint8_t *at = c->at + c->used;
    int64_t base = l->end.offset;

    if (a->rolls) {
        TRY(seal_and_begin(l, a->time_ms, &g));
        memcpy(at, header.at, header.len);
    }
    memcpy(at + header.len, a->batches.at, a->batches.len);
    TRY(note_all(l, g, a, at));
    if (bypass_flows(l)) {
        return OK;
    }
    return plog_journal(l, &(struct journal_entry){.kind = JOURNAL_APPEND,
                                                   .topic_id = l->key.topic_id,
                                                   .partition = l->key.partition,
                                                   .segment_base = g->summary.base_offset,
                                                   .position = g->summary.bytes - a->bytes,
                                                   .offset = base,
                                                   .append_ms = g->summary.append_ms,
                                                   .payload = {at, a->bytes},
                                                   .is_urgent = a->is_urgent});
}

static enum err append_with(struct plog *l, struct appending *a, struct buf *header)
{
    struct mark before = l->end;
    int64_t said = l->start_said;

    if (a->rolls) {
        TRY(build_header(l, a, header));
    }
    a->bytes = header->len + a->batches.len;
    struct chunk *c = room_for(l, a);
    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for a chunk for %zu bytes", a->bytes);
    }
    enum err e = append_to(l, a, buf_view(header), c);
    if (e != OK) {
        c->closed = true;
        plog_take_back(l, &before);
        l->start_said = said;
        return e;
    }
    c->used += a->bytes;
    c->next_offset = l->end.offset;
    chunk_set_dirty(c);
    if (!bypass_flows(l)) {
        l->journaled = l->end;
    }
    return OK;
}

/* A copy keeps the time that it has on the leader, if that is known. */
static int64_t stamp_for(const struct plog *l, const struct appending *a)
{
    struct expiry_time now = store_now(l->store);

    return a->copy ? expiry_stamp_checked(now, MAX(a->time_ms, 0)) : MAX(a->time_ms, now.latest_ms);
}

/* A log whose own entries have filled a whole chunk gets no further one, so that the excess stays bounded. */
static bool may_exceed_limit(const struct plog *l, const struct appending *a)
{
    const struct chunk *c = tail(l);
    bool has_filled_chunk = c != NULL && c->dirty && c->base_offset == l->end.offset &&
                            c->bytes - c->used < a->batches.len;

    return a->is_urgent && !l->store->journal_errors.switching && (a->copy || !has_filled_chunk);
}

enum err plog_append_measured(struct plog *l, struct appending *a, struct plog_appended *out)
{
    struct store *s = l->store;
    struct buf header;

    if (l->damage != OK) {
        return fail(ERR_IO, "the end of %s-%" PRId32 " is damaged", l->topic, l->key.partition);
    }
    if (a->epoch < plog_epoch(l)) {
        return fail(ERR_USAGE, "leader epoch %" PRId32 " after %" PRId32, a->epoch, plog_epoch(l));
    }
    TRY(plog_append_refusal(l, a));
    a->is_over_limit = !plog_has_room(l, a->batches.len);
    if (a->is_over_limit && (l->move.hold == HOLD_WRITES || !may_exceed_limit(l, a))) {
        return ERR_LIMIT;
    }
    a->time_ms = stamp_for(l, a);
    a->rolls = must_roll(l, a);
    int64_t base = l->end.offset;
    buf_init(&header, SEGMENT_HEADER_BATCH_BYTES_MAX + PLOG_CONFIGURATION_BYTES_MAX);
    enum err e = append_with(l, a, &header);
    buf_deinit(&header);
    TRY(e);
    s->has_copies |= a->copy;
    s->has_originals |= !a->copy;
    s->stats.appends++;
    s->stats.append_bytes += a->batches.len;
    *out = (struct plog_appended){base, l->end.offset - 1, store_ticket(s)};
    return OK;
}

enum err plog_append(struct plog *l, struct bytes batches, int32_t leader_epoch,
                     int64_t append_time_ms, struct plog_appended *out)
{
    if (plog_mirror(l, NULL).mode == MIRROR_LOG_COPYING) {
        return fail(ERR_USAGE, "%s-%" PRId32 " is a mirror", l->topic, l->key.partition);
    }
    TRY(check_batches(l, batches));
    return plog_append_measured(
        l,
        &(struct appending){.batches = batches, .epoch = leader_epoch, .time_ms = append_time_ms},
        out);
}

/* The header of the new segment is all that is appended. */
enum err plog_roll(struct plog *l)
{
    struct appending a = {.batches = BYTES(""),
                          .epoch = MAX(plog_epoch(l), 0),
                          .time_ms = store_now(l->store).latest_ms,
                          .rolls = true};
    struct buf header;

    TRY(plog_cut_refusal(l));
    if (!plog_has_room(l, 0)) {
        return ERR_LIMIT;
    }
    ASSERT(l->damage == OK && plog_last_segment(l)->summary.base_offset < l->end.offset);
    buf_init(&header, SEGMENT_HEADER_BATCH_BYTES_MAX + PLOG_CONFIGURATION_BYTES_MAX);
    enum err e = append_with(l, &a, &header);
    buf_deinit(&header);
    TRY(e);
    (void)store_ticket(l->store);
    return OK;
}
