/* storage/recovery/plog_open.c: one log at start-up: the journals' entries are redone, then what is new is scanned.
 *
 * STEPS    1 redo every entry of the journals in order (plog_redo.c)  2 believe the checkpoint, if it verifies and no
 *          TRUNCATE in a journal goes below it  3 make the segments: sealed ones from the checkpoint, unread
 *          4 scan from the checkpoint to the end, with all checks (opening_scan.c)  5 where a cut or a log start stands in
 *          the old journals, or the checkpoint was not believed, write a new one, because those journals go.
 */
#include "base/durable_file.h"
#include "base/log.h"
#include "base/mem.h"
#include "storage/plog_aborted.h"
#include "storage/recovery/open_ahead.h"
#include "storage/recovery/opening.h"
#include "storage/recovery/witness.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 64 << 20 };

/* -- names -- */

/* NULL: no file begins there. */
static const struct segment_name *name_of(const struct opening *o, int64_t base)
{
    size_t n = opening_names_up_to(o, base);

    return n > 0 && opening_name(o, n - 1)->base == base ? opening_name(o, n - 1) : NULL;
}

/* Is there a file that compaction made of the segment that began there, and of earlier ones? */
static bool is_merged(const struct opening *o, int64_t base)
{
    size_t n = opening_names_up_to(o, base); /* the files do not overlap */

    return n > 0 && opening_name(o, n - 1)->base < base && base < opening_name(o, n - 1)->end;
}

/* Is there a later file that begins at or before the start? Then this one goes. (What a redo made again of
 * a removed segment goes with it.) */
static bool is_old(const struct opening *o, int64_t base)
{
    size_t n = opening_names_up_to(o, base);

    return n < opening_name_count(o) && opening_name(o, n)->base <= o->start;
}

static enum err list_names(struct opening *o)
{
    enum err e = segment_list(o->env, o->dir, &o->names, &o->has_lost_end_file);

    o->log->dir_made = e == OK;
    return e == ERR_NOT_FOUND ? OK : e;
}

/* -- checkpoint -- */

static enum err load_checkpoint(struct opening *o)
{
    char path[ENV_PATH_BYTES];

    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint.new", o->dir);
    (void)env_unlink(o->env, path);
    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", o->dir);
    enum err e = file_read_whole(o->env, path, &o->checkpoint_bytes);
    if (e == OK) {
        e = checkpoint_read(buf_view(&o->checkpoint_bytes), &o->checkpoint);
    }
    if (e == ERR_NOMEM || e == ERR_IO) {
        return e;
    }
    if (e != OK && e != ERR_NOT_FOUND) {
        log_warn("the checkpoint is unusable; scanning the whole log", "dir=%s: %s", o->dir,
                 err_crumb());
    }
    o->there = e != ERR_NOT_FOUND;
    o->has_start = e == OK;
    o->believed = e == OK && !checkpoint_has_only_start(&o->checkpoint);
    o->log->note_lost = o->there && e != OK;
    o->start = e == OK ? o->checkpoint.start_offset : 0;
    return OK;
}

/* Does the checkpoint speak of what a cut took away? Internal entries take no offset, so the place in the files tells. */
static bool is_cut(const struct checkpoint *c, const struct recovered_entry *cut)
{
    const struct segment_summary *last =
        c->segment_count == 0 ? NULL : &c->segments[c->segment_count - 1];

    return c->next_offset > cut->offset ||
           (c->delta > 0 && c->next_offset == cut->offset && last != NULL &&
            (last->base_offset > cut->segment_base ||
             (last->base_offset == cut->segment_base && last->bytes > cut->position)));
}

static enum err take_reset(struct opening *o)
{
    bool anew = false;

    if (o->entries != NULL) {
        TRY(reset_recover(o->log, o->entries, &o->checkpoint, &o->checkpoint_bytes, &anew));
    }
    if (anew) {
        o->there = o->believed = o->has_start = true;
        o->start = o->checkpoint.start_offset;
        o->log->note_lost = false;
    }
    return OK;
}

static void note_control(struct opening *o)
{
    for (size_t i = 0; o->entries != NULL && i < o->entries->count; i++) {
        const struct recovered_entry *e = &o->entries->entries[i];

        if (e->kind == JOURNAL_LOGSTART) {
            o->start = MAX(o->start, e->offset);
        } else if (e->kind == JOURNAL_TRUNCATE) {
            o->believed = o->believed && !is_cut(&o->checkpoint, e);
        }
        o->control = o->control || e->kind != JOURNAL_APPEND;
    }
}

/* -- segments -- */

/* The header of a segment file, without what it only views. ERR_CORRUPT: it has none. */
static enum err read_header(const struct opening *o, const struct segment_name *name,
                            struct segment_header *out)
{
    char path[ENV_PATH_BYTES];
    struct internal_batch in;
    struct segment_scan c;
    struct batch b;

    segment_path(o->dir, name, ".log", path);
    TRY(segment_scan_open(&c, o->env, path, 0, SEGMENT_SCAN_ANY_OFFSET));
    enum err e = segment_scan_next(&c, &b);
    if (e == OK &&
        (internal_batch_parse(b.bytes, &in) != OK || segment_header_parse(in.payload, out) != OK)) {
        e = ERR_CORRUPT;
    }
    segment_scan_close(&c);
    out->configuration = BYTES_NULL;
    return e == ERR_NOT_FOUND ? ERR_CORRUPT : e;
}

/* Does the file go on to the log start without a fault, with so many internal entries? */
static enum err reaches_start(const struct opening *o, const struct segment_name *name,
                              int64_t internal, bool *out)
{
    char path[ENV_PATH_BYTES];
    struct segment_scan c;
    struct batch b;
    int64_t end = name->base, found = -1; /* the header is none */
    enum err e;

    segment_path(o->dir, name, ".log", path);
    TRY(segment_scan_open(&c, o->env, path, 0, name->base));
    while ((e = segment_scan_next(&c, &b)) == OK) {
        found += batch_is_internal(&b.header) ? 1 : 0;
        end = batch_next_offset(&b.header);
    }
    segment_scan_close(&c);
    *out = end == o->start && found == internal;
    return e == ERR_NOT_FOUND ? OK : e;
}

/* The start has passed the records of this file, and the next one begins just there. Internal entries behind its last record may
 * still be cut off, and only Raft knows. What a redo made again of a removed file has no header, and the checkpoint does not
 * know it. A file that the log had given up may be back after a power loss, without its last bytes or without its successor. */
static enum err may_be_cut(const struct opening *o, size_t i, bool *out)
{
    const struct checkpoint *c = &o->checkpoint;
    struct segment_header h, next;

    *out = false;
    if (i + 1 >= opening_name_count(o) || opening_name(o, i + 1)->base != o->start ||
        (o->believed && c->segment_count > 0 &&
         c->segments[0].base_offset > opening_name(o, i)->base)) {
        return OK;
    }
    enum err e = read_header(o, opening_name(o, i), &h);
    if (e == OK) {
        e = read_header(o, opening_name(o, i + 1), &next);
    }
    if (e == OK && next.delta > h.delta) {
        e = reaches_start(o, opening_name(o, i), next.delta - h.delta, out);
    }
    return e == ERR_CORRUPT ? OK : e;
}

static enum err remove_old(struct opening *o)
{
    bool removed = false, stays;

    for (size_t i = 0; i < opening_name_count(o); i++) {
        if (!is_old(o, opening_name(o, i)->base)) {
            continue;
        }
        TRY(may_be_cut(o, i, &stays));
        if (!stays) {
            TRY(segment_remove(o->env, o->dir, opening_name(o, i)));
            removed = true;
        }
    }
    return removed ? list_names(o) : OK;
}

static enum err file_size(const struct opening *o, const struct segment_name *name, uint64_t *out)
{
    char path[ENV_PATH_BYTES];
    int file;

    segment_path(o->dir, name, ".log", path);
    TRY(env_open(o->env, path, ENV_OPEN_READ, &file));
    enum err e = env_size(o->env, file, out);
    enum err closed = env_close(o->env, file);
    return e != OK ? e : closed;
}

/* Sets the largest timestamp of `g` to the largest one of the checkpoint's segments from `g` up to the offset `end`. */
static void merge_timestamps(const struct checkpoint *c, struct segment_summary *g, int64_t end)
{
    for (const struct segment_summary *s = g;
         s < c->segments + c->segment_count && s->base_offset < end; s++) {
        if (s->max_timestamp > g->max_timestamp) {
            g->max_timestamp = s->max_timestamp;
            g->max_timestamp_offset = s->max_timestamp_offset;
        }
    }
}

/* Updates the summary of a segment that was compacted after the checkpoint. If the file is corrupt, its largest timestamp is taken from
 * the segments that it replaced. With a smaller one, retention would delete records early and searches by time would skip them. */
static enum err measure(const struct opening *o, const struct segment_name *name, uint64_t size,
                        struct segment_summary *g)
{
    struct segment_summary found = *g;
    char path[ENV_PATH_BYTES];
    struct segment_scan c;
    struct batch b;
    enum err e;

    segment_path(o->dir, name, ".log", path);
    TRY(segment_scan_open(&c, o->env, path, 0, name->base));
    found.bytes = g->bytes = size;
    found.max_timestamp = BATCH_NO_TIMESTAMP;
    while ((e = segment_scan_next(&c, &b)) == OK) {
        if (!batch_is_internal(&b.header) && b.header.max_timestamp > found.max_timestamp) {
            found.max_timestamp = b.header.max_timestamp;
            found.max_timestamp_offset = b.header.base_offset;
        }
    }
    segment_scan_close(&c);
    if (e == ERR_CORRUPT) { /* a read or the scrubber reports it */
        merge_timestamps(&o->checkpoint, g, name->end);
        return OK;
    }
    *g = found;
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Does the file agree with what the checkpoint says of segment `i`? */
static enum err check_file(struct opening *o, uint32_t i, const struct segment_name *name)
{
    const struct checkpoint *c = &o->checkpoint;
    const struct redo_hole *hole = &o->floor.hole;
    struct segment_summary *g = &c->segments[i];
    bool last = i + 1 == c->segment_count;
    int64_t end = last ? c->next_offset : c->segments[i + 1].base_offset;
    uint64_t size;

    TRY(file_size(o, name, &size));
    if (name->end == 0) {
        if (size < g->bytes) {
            opening_report(o, g->base_offset, size, "the file is too short");
            o->believed = !last;
            o->too_short = g;
        } else if (hole->exists && hole->base == g->base_offset && hole->position < g->bytes) {
            opening_report(o, g->base_offset, hole->position,
                           "the file was missing or too short before the journal was replayed");
            o->too_short = g;
        }
        return OK;
    }
    if (last) {
        o->believed = name_of(o, c->next_offset) != NULL;
    }
    return size == g->bytes && name->end == end ? OK : measure(o, name, size, g);
}

/* Do the files agree with the checkpoint? */
static enum err check_files(struct opening *o)
{
    const struct checkpoint *c = &o->checkpoint;

    for (uint32_t i = 0; o->believed && i < c->segment_count; i++) {
        const struct segment_summary *g = &c->segments[i];
        const struct segment_name *name = name_of(o, g->base_offset);

        if (name != NULL) {
            TRY(check_file(o, i, name));
        } else if (!is_old(o, g->base_offset) && !is_merged(o, g->base_offset)) {
            opening_report(o, g->base_offset, 0, "the file is missing");
            o->log->file_lost = opening_name(o, opening_name_count(o) - 1)->base > g->base_offset;
            o->believed = false;
        } else if (i + 1 == c->segment_count) { /* the scan must begin exactly where it ended */
            o->believed = name_of(o, c->next_offset) != NULL;
        }
    }
    for (size_t i = 0; o->believed && i < opening_name_count(o) && c->segment_count > 0; i++) {
        int64_t base = opening_name(o, i)->base;
        uint32_t at = LOWER_BOUND(k, c->segment_count, c->segments[k].base_offset < base);

        o->believed = at == c->segment_count || c->segments[at].base_offset == base;
    }
    /* Without segments it may still say where the log begins. */
    o->believed = o->believed && (c->segment_count > 0 ||
                                  (c->raft.len > 0 && opening_name(o, 0)->base == c->next_offset));
    return OK;
}

/* A time of the checkpoint as a wall-clock time. An age that cannot be converted counts from now. */
static int64_t stamp_of(const struct opening *o, int64_t stored_ms)
{
    if (!o->checkpoint.has_ages) {
        return MAX(stored_ms, 0);
    }
    int64_t ms = expiry_stamp_of_age(o->log->store->config.upgrade, stored_ms);
    o->log->stamps_unsaved = o->log->stamps_unsaved || ms < 0;
    return ms < 0 ? o->now_ms : ms;
}

static enum err take_segments(struct opening *o)
{
    const struct checkpoint *c = &o->checkpoint;
    struct plog *l = o->log;
    struct segment *g = NULL;

    for (uint32_t i = 0; i < c->segment_count; i++) {
        const struct segment_name *name = name_of(o, c->segments[i].base_offset);

        if (name == NULL) {
            if (g != NULL) { /* compaction has merged it into the previous file */
                g->summary.append_ms =
                    MAX(g->summary.append_ms, stamp_of(o, c->segments[i].append_ms));
            }
            continue;
        }
        if (g != NULL) {
            g->sealed = true;
        }
        TRY(segment_new(l, &c->segments[i], l->end.at, &g));
        g->name = *name;
        g->delta = raft_read_delta(c, i);
        g->summary.created_ms = stamp_of(o, g->summary.created_ms);
        g->summary.append_ms = stamp_of(o, g->summary.append_ms);
        g->created = true;
        l->end.at += g->summary.bytes;
        if (&c->segments[i] == o->too_short) {
            opening_mark_corrupt(o, g);
        }
    }
    if (g == NULL) {
        return OK; /* all that it knew has been removed */
    }
    l->end.max_timestamp = g->summary.max_timestamp;
    l->end.max_timestamp_offset = g->summary.max_timestamp_offset;
    if (g->name.end != 0) {
        return OK; /* the samples are of what it was before */
    }
    g->index_loaded = true;
    g->index.interval_bytes = c->interval_bytes;
    return index_copy(&g->index, c->samples, c->sample_count);
}

/* The checkpoint's state; its position is where the scan begins. */
static enum err take_checkpoint(struct opening *o)
{
    struct checkpoint *c = &o->checkpoint;
    struct plog *l = o->log;

    enum err e = raft_read(l, c);
    if (e == OK) {
        e = producers_restore(l->producers, c->producers);
    }
    if (e == OK && (e = aborted_files_check(l, o->start)) != OK) {
        log_warn("a file of aborted transactions is missing; scanning the whole log", "dir=%s",
                 o->dir);
        producers_clear(l->producers);
    }
    if (e != OK) {
        raft_forget(l);
        o->believed = false;
        return e == ERR_NOMEM ? e : OK;
    }
    for (uint32_t i = 0; i < c->epoch_count; i++) {
        TRY(plog_epoch_add(l, &c->epochs[i]));
    }
    l->end.offset = c->next_offset;
    l->end.delta = c->delta;
    TRY(take_segments(o));
    l->checkpoint_at = l->end.at;
    if (c->needs_rescan) {
        rescan_add_range(l, 0, c->next_offset);
        l->rescan.doubt_from = c->doubt_from;
        l->rescan.doubt_end = c->doubt_end;
    }
    return OK;
}

/* -- steps -- */

/* What lies before the first segment: its header says it, unless the epochs do. */
static enum err find_first_term(const struct opening *o)
{
    struct plog *l = o->log;
    struct segment_header h;

    raft_first_moved(l);
    if (l->first_term >= 0 || plog_bound_first(l).index == 0 || list_empty(&l->segments)) {
        return OK;
    }
    enum err e =
        read_header(o, &CONTAINER_OF(list_first(&l->segments), struct segment, link)->name, &h);
    if (e == OK) {
        l->first_term = (int32_t)h.base_term;
    }
    return e == ERR_CORRUPT ? OK : e; /* a reader will tell */
}

/* Samples of sealed segments need not stay in memory. */
static void indexes_may_go(struct plog *l)
{
    list_for_each (&l->segments, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, link);

        if (g->sealed && g->index_loaded) {
            segment_index_loaded(g, l->store, NULL);
        }
    }
}

/* Deletes an empty last segment, which usually was created and never synced. If it is the only one, its file stays until a checkpoint
 * has its offset. A log without segments gets a checkpoint only if it has Raft state. */
static enum err drop_empty_last(struct opening *o)
{
    struct plog *l = o->log;
    struct segment *g = plog_last_segment(l);
    char path[ENV_PATH_BYTES];

    if (g == NULL || g->summary.bytes > 0 || l->damage != OK) {
        return OK;
    }
    if (l->segments.len == 1 && l->end.offset > 0) {
        TRY(raft_get(l));
        o->empty_file = g->name;
        o->control = o->control || !o->believed || o->checkpoint.segment_count > 0;
    } else {
        segment_path(o->dir, &g->name, ".log", path);
        (void)env_unlink(o->env, path);
    }
    segment_drop(g);
    return OK;
}

/* It never had records, or lost all of them before they were acknowledged. */
static enum err open_empty(struct opening *o)
{
    struct plog *l = o->log;

    if (o->believed && o->checkpoint.raft.len > 0 && o->checkpoint.segment_count == 0) {
        TRY(take_checkpoint(o));
    }
    l->start = l->end.offset;
    l->stable = l->flying = l->journaled = l->end;
    return opening_replace_checkpoint(o);
}

/* Does nothing if the checkpoint will provide the producers of the deleted segments, or if *is_done. */
static enum err recover_producers(struct opening *o, bool *is_done)
{
    if (*is_done || opening_name_count(o) == 0 || o->log->role != PLOG_RECORDS) {
        return OK;
    }
    const struct segment_name *first =
        opening_name(o, MAX(opening_names_up_to(o, o->start), (size_t)1) - 1);
    struct segment_header header;

    if (first->base == 0 || (o->believed && o->checkpoint.next_offset >= first->base)) {
        return OK;
    }
    if (read_header(o, first, &header) != OK) {
        header = (struct segment_header){0};
    }
    *is_done = true;
    return opening_recover_producers(o, first, &header);
}

static enum err open_steps(struct opening *o)
{
    struct plog *l = o->log;
    bool has_producers = false;

    TRY(list_names(o));
    if (l->dir_made) {
        TRY(load_checkpoint(o));
    }
    TRY(opening_read_witness(o));
    TRY(take_reset(o));
    l->folder_lost = !o->there && opening_name_count(o) == 0 && !o->has_lost_end_file &&
                     witness_is_there(o->env, o->dir);
    note_control(o);
    if (o->entries != NULL) {
        TRY(plog_redo(l, o->entries, o->dir, &o->floor));
        /* A start that did not end may have made it of a group that the kernel has forgotten since. */
        o->believed =
            o->believed &&
            (!o->floor.ends || opening_is_within(&o->checkpoint, o->floor.base, o->floor.position));
        TRY(list_names(o));
    }
    TRY(recover_producers(o, &has_producers));
    TRY(remove_old(o));
    if (o->control && l->dir_made) { /* what was removed stays so */
        TRY(recovery_redone(o->recovery, o->entries, -1, o->dir, l->store->files_max));
    }
    TRY(raft_recover_note(l, &o->checkpoint, o->entries));
    const struct checkpoint *c = &o->checkpoint;
    int64_t durable_end = o->believed && c->segment_count > 0 ? c->next_offset + c->delta : 0;

    l->lost_epoch = o->believed && c->epoch_count > 0 ? c->epochs[c->epoch_count - 1].epoch : 0;
    if (opening_name_count(o) == 0) {
        l->end_lost = durable_end > 0;
        o->believed = o->believed && !l->end_lost;
        opening_take_saved_start(o, INT64_MAX);
        return open_empty(o);
    }
    TRY(check_files(o));
    if (o->believed) {
        TRY(take_checkpoint(o));
        has_producers = o->believed;
    }
    TRY(recover_producers(o, &has_producers));
    TRY(opening_scan(o));
    TRY(spill_at_open(l, true));
    TRY(drop_empty_last(o));
    l->end_lost = l->end.offset + l->end.delta < durable_end;
    int64_t first =
        list_empty(&l->segments)
            ? l->end.offset
            : CONTAINER_OF(list_first(&l->segments), struct segment, link)->summary.base_offset;
    opening_take_saved_start(o, first);
    l->start = MIN(MAX(MAX(o->start, l->start_said), first), l->end.offset);
    TRY(find_first_term(o));
    l->clean_to = l->compact_end = compaction_clean_to(l);
    l->checkpoint_end = o->believed ? o->checkpoint.next_offset : 0;
    l->checkpoint_start = l->start;
    l->stable = l->flying = l->journaled = l->end;
    l->flushed_at = l->end.at;
    indexes_may_go(l);
    return opening_replace_checkpoint(o);
}

static enum err open_log(struct store *s, struct plog *l)
{
    struct store_recovery *r = s->recovery;
    struct opening o = {.log = l, .recovery = r, .env = s->env};

    if (!r->is_late && recovery_is_known(r, &l->key)) {
        recovery_sync(r); /* the checkpoint of its last opening may not be renamed yet */
    }
    TRY(recovery_known(r, &l->key));
    o.entries = recovery_log(r, &l->key);
    if (o.entries != NULL) {
        o.control = o.entries->rewrite_begun;
        o.entries->lacks_checkpoint = false; /* this opening writes it again */
    }
    o.now_ms = store_now(s).latest_ms;
    plog_dir(l, o.dir);
    buf_init(&o.names, NAMES_BYTES_MAX);
    buf_init(&o.checkpoint_bytes, CHECKPOINT_BYTES_MAX);
    enum err e = open_steps(&o);
    if (e == OK) {
        e = opening_lower_witness(&o);
    }
    checkpoint_deinit(&o.checkpoint);
    buf_deinit(&o.checkpoint_bytes);
    buf_deinit(&o.names);
    r->metadata_seen = r->metadata_seen || (uuid_is_zero(l->key.topic_id) && l->end.offset > 0);
    return e;
}

enum { WHY_BYTES = 160 };

static enum err open_new(struct store *s, const struct plog_config *config, char why[WHY_BYTES],
                         struct plog **out)
{
    TRY(plog_make(s, config, out));
    enum err e = open_log(s, *out);
    if (e != OK) {
        (void)snprintf(why, WHY_BYTES, "%s", err_crumb());
        plog_free(*out);
    }
    return e;
}

/* A second log struct goes through all steps of an opening and is dropped: what it leaves is the files. */
enum err plog_renew(struct plog *l)
{
    struct plog_config config = {
        .key = l->key, .topic = bytes_of(l->topic), .settings = l->settings};
    char why[WHY_BYTES];
    struct plog *again;

    ASSERT(l->users == 0);
    enum err e = open_new(l->store, &config, why, &again);
    if (e != OK) {
        return fail(e, "%s", why);
    }
    int64_t end = again->end.offset;
    if (end == l->end.offset) { /* the second opening has replaced the spill files of the first */
        struct producers *first = l->producers;

        l->producers = again->producers;
        again->producers = first;
        spill_count(l);
    }
    plog_free(again);
    return end == l->stable.offset
               ? OK
               : fail(ERR_IO, "the rewritten log ends at %" PRId64 ", not at %" PRId64, end,
                      l->stable.offset);
}

static enum err open_twice(struct store *s, const struct plog_config *config, char why[WHY_BYTES],
                           struct plog **out)
{
    struct plog *l;
    enum err e = open_new(s, config, why, &l);

    if (e == ERR_IO && recovery_again(s->recovery, recovery_log(s->recovery, &config->key))) {
        e = open_new(s, config, why, &l);
    }
    TRY(e);
    ASSERT(l->stable.at == l->end.at && l->flushed_at == l->end.at && l->start <= l->end.offset);
    recovery_opened(s->recovery, l);
    plog_count_state(l);
    corrupt_marks_load(l);
    *out = l;
    return OK;
}

enum err plog_open_late(struct store *s, const struct plog_config *config, struct plog **out)
{
    char why[WHY_BYTES] = "";
    enum err e = open_twice(s, config, why, out);

    return e == OK ? OK : fail(e, "%s", why);
}

/* Nothing is known of a blind log, so it refuses everything; its files and its entries in the journals stay. */
enum err plog_open(struct store *s, const struct plog_config *config, struct plog **out)
{
    char why[WHY_BYTES] = "";
    struct plog *l;

    ASSERT(s->recovery != NULL && !s->recovery->is_late);
    l = open_ahead_take(s, config);
    if (l != NULL) {
        *out = l;
        return OK;
    }
    struct recovered_log *entries = recovery_log(s->recovery, &config->key);
    enum err e = open_twice(s, config, why, out);
    if (e == ERR_NOSPACE && config->role == PLOG_METADATA) {
        return fail(e, "the disk has no room to recover the metadata log; free some space: %s",
                    why);
    }
    if (e != ERR_IO && e != ERR_NOSPACE) {
        return e;
    }
    TRY(plog_make_blind(s, config, &l));
    if (e == ERR_IO) {
        plog_fail(l, why);
    } else if (deferred_add(l) == OK) {
        (void)snprintf(s->recovery->full_why, sizeof(s->recovery->full_why), "%s", why);
    } else {
        plog_free(l);
        return ERR_NOMEM;
    }
    if (entries != NULL) {
        entries->failed = entries->failed || e == ERR_IO;
        entries->is_deferred = e == ERR_NOSPACE;
    }
    *out = l;
    return OK;
}
