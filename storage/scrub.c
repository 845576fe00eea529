/* storage/scrub.c: verifies segment files in the background.
 *
 * STEP     A job on the slow lane verifies about STEP_BYTES of one segment, and then the core pauses to keep the disk's rate.
 *          Between steps the scrubber holds no log, segment or file: it finds its place again by key and name.
 * ORDER    store.logs is a ring. The pass works on its head, and moves a finished log to the tail.
 * MEMORY   Checksums are computed piece by piece, so neither a large batch nor a corrupt length needs more than PIECE_BYTES.
 * FOUND    After a corrupt batch the position of the next one is unknown, so the pass continues with the next segment. After a repair
 *          the segment is verified again (scrub_suspect), which finds further corruption in it.
 * RESTART  The first pass begins at the saved position, or with a random log if there is none. That position may be inside a batch
 *          by now, so an error after it is reported only if it is found again from the start of the segment.
 */
#include "storage/scrub.h"

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mem.h"
#include "storage/epochs.h"
#include "storage/scrub_position.h"
#include "storage/storage_internal.h"

enum {
    BLOCK_BYTES = 4096,
    PIECE_BYTES = 256 << 10,
    STEP_BYTES = 1 << 20,
    STEP_COST_BYTES_MIN =
        64
        << 10, /* a step counts as at least this many bytes, because opening a small file costs about as much */
    FIRST_PASS_US = 60 * US_PER_S,
    SAVE_US = 30 * US_PER_S, /* how often the position is saved */
};

struct scrub_job {
    struct store_job job;
    struct plog *log;
    struct segment *segment;
    char path[ENV_PATH_BYTES];
    bool of_suspect;
    bool saves;             /* the job saves the scrubber's position before it verifies */
    struct scrub_cursor at; /* the job starts at this cursor and advances it */
    uint64_t from,
        limit; /* file positions: where the step began, and where the flushed data ends */
    struct epochs epochs; /* a copy, which the job owns */
    int file;
    uint8_t *piece;
    uint64_t piece_position;
    size_t piece_len;
};

/* -- on a helper -- */

/* Sets *out to between one and `want` bytes of the file, starting at `position`. They are valid until the next call. */
static enum err bytes_at(struct scrub_job *x, uint64_t position, size_t want, struct bytes *out)
{
    if (position >= x->piece_position + x->piece_len) {
        x->piece_position = position - position % BLOCK_BYTES;
        size_t len = (size_t)MIN(x->limit - x->piece_position, (uint64_t)PIECE_BYTES);

        TRY(env_read(x->job.env, x->file, x->piece,
                     (len + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES, x->piece_position,
                     &x->piece_len));
    }
    size_t skip = (size_t)(position - x->piece_position);
    if (skip >= x->piece_len) {
        return fail(ERR_CORRUPT, "the file ends too early");
    }
    *out = (struct bytes){x->piece + skip, MIN(want, x->piece_len - skip)};
    return OK;
}

/* Moves the cursor past a good batch. */
static enum err verify_batch(struct scrub_job *x)
{
    const uint64_t position = x->at.position, left = x->limit - position;
    uint8_t header[BATCH_HEADER_BYTES];
    struct batch_header h;
    struct bytes part;

    if (left < sizeof(header)) {
        return fail(ERR_CORRUPT, "no room for a batch header");
    }
    for (size_t done = 0; done < sizeof(header); done += part.len) {
        TRY(bytes_at(x, position + done, sizeof(header) - done, &part));
        memcpy(header + done, part.at, part.len);
    }
    if (batch_header_read((struct bytes){header, sizeof(header)}, &h) != OK ||
        batch_size(&h) > left || h.base_offset != x->at.offset || !epochs_match(&x->epochs, &h)) {
        return fail(ERR_CORRUPT, "a batch header has a wrong format, length, offset or epoch");
    }
    uint32_t crc = batch_crc((struct bytes){header, sizeof(header)});
    for (size_t done = sizeof(header); done < batch_size(&h); done += part.len) {
        TRY(bytes_at(x, position + done, batch_size(&h) - done, &part));
        crc = crc32c(crc, part);
    }
    if (crc != h.crc) {
        return fail(ERR_CORRUPT, "a batch has a wrong checksum");
    }
    x->at.position += batch_size(&h);
    x->at.offset = batch_next_offset(&h);
    return OK;
}

static void scrub_work(struct store_job *j)
{
    struct scrub_job *x = CONTAINER_OF(j, struct scrub_job, job);

    if (x->saves) {
        scrub_position_save(j->store, &x->at);
    }
    j->err = env_open(j->env, x->path, ENV_OPEN_READ | ENV_OPEN_DIRECT, &x->file);
    if (j->err != OK) {
        return;
    }
    while (j->err == OK && x->at.position < MIN(x->limit, x->from + STEP_BYTES)) {
        j->err = verify_batch(x);
    }
    (void)env_close(j->env, x->file);
}

/* -- on the core: the end of a step -- */

static void scrub_drop(struct store_job *j)
{
    struct scrub_job *x = CONTAINER_OF(j, struct scrub_job, job);

    segment_unuse(x->segment, j->store);
    plog_unuse(x->log);
    epochs_free(&x->epochs);
    mem_free(x->piece);
    mem_free(x);
}

/* The files of a deleted, failed, damaged or truncating log do not match its state in memory, so they are skipped. */
static bool can_verify(const struct plog *l)
{
    return !l->gone && l->failure == OK && l->damage == OK && !l->cut.pending &&
           l->move.hold < HOLD_JOBS;
}

static void report(struct store *s, const struct scrub_job *x)
{
    /* A failed read covers many batches, and a segment header is repaired in its own way. */
    const struct damage_place place = {x->at.position, x->at.offset,
                                       x->job.err == ERR_CORRUPT && x->at.position > 0};

    s->stats.corrupt_ranges++;
    if (!x->segment->reported) {
        x->segment->reported = true;
        corrupt_marks_changed(s);
        log_error("the scrubber found corrupt data; it is not served",
                  "offset=%" PRId64 " file=%s position=%" PRIu64 " cause=\"%s\"", place.offset,
                  x->path, place.position, x->job.why);
    }
    if (x->job.err == ERR_IO) {
        corrupt_marks_unreadable(x->segment);
    }
    plog_damage_met(x->log, x->segment, &place, place.offset);
}

static void finish_log(struct store *s)
{
    struct scrub *c = &s->scrub;
    struct list_link *first = list_first(&s->logs);

    if (first != NULL) {
        list_remove(&s->logs, first);
        list_add_last(&s->logs, first);
    }
    c->pass = (struct scrub_cursor){0};
    c->logs_left = MIN(c->logs_left - 1, s->logs.len);
    if (c->logs_left == 0) {
        c->passes++;
        c->due_us = MAX(c->due_us, c->pass_began_us + s->config.scrub_interval_us);
    }
}

static void finish_segment(struct store *s, const struct scrub_job *x)
{
    struct list_link *next = list_next(&x->log->segments, &x->segment->link);

    if (x->of_suspect) {
        s->scrub.suspect_due_us = UINT64_MAX;
    } else if (next == NULL) {
        finish_log(s);
    } else {
        s->scrub.pass.segment = CONTAINER_OF(next, struct segment, link)->name;
        s->scrub.pass.position = 0;
    }
}

static void take_result(struct store *s, struct scrub_job *x)
{
    enum err e = x->job.err;
    bool is_corrupt = e == ERR_CORRUPT || e == ERR_IO || e == ERR_NOT_FOUND;
    const struct damage_met *met = &x->log->met;

    *(x->of_suspect ? &s->scrub.suspect : &s->scrub.pass) = x->at;
    if (e == OK && x->at.position < x->limit) {
        return;
    }
    if (x->at.is_resumed && (e != OK || x->segment->reported)) {
        s->scrub.pass.position = 0;
        return;
    }
    x->segment->unverified = x->segment->unverified && e != OK && !is_corrupt;
    finish_segment(s, x); /* the segment is skipped even if its file could not be opened */
    if (is_corrupt) {
        report(s, x);
    } else if (e == OK && x->segment->reported &&
               !((met->known || met->busy) && segment_name_equal(&met->segment, &x->at.segment))) {
        x->segment->reported = false;
        corrupt_marks_changed(s);
    }
}

static void scrub_done(struct store *s, struct store_job *j)
{
    struct scrub_job *x = CONTAINER_OF(j, struct scrub_job, job);
    struct scrub *c = &s->scrub;
    uint64_t bytes = x->at.position - x->from;
    bool is_replaced =
        x->of_suspect && c->suspect_due_us != 0; /* scrub_suspect() was called again meanwhile */

    c->busy = false;
    c->bytes += bytes;
    if (!x->of_suspect) {
        c->due_us = background_pace_scrub(s, MAX(bytes, (uint64_t)STEP_COST_BYTES_MIN) * US_PER_S /
                                                 s->config.scrub_bytes_per_second);
    }
    if (!is_replaced && x->segment->log != NULL && can_verify(x->log) &&
        x->at.cut_count == x->log->cut_count) {
        take_result(s, x);
    }
    scrub_drop(j);
}

/* -- on the core: the start of a step -- */

/* Corrects the cursor after truncation, compaction or deletion, and returns its segment. Returns NULL if nothing is left to verify. */
static struct segment *aim(const struct plog *l, struct scrub_cursor *at)
{
    if (!can_verify(l) || list_empty(&l->segments)) {
        return NULL;
    }
    if (!plog_key_equal(&at->key, &l->key)) {
        *at = (struct scrub_cursor){.key = l->key};
    }
    struct segment *g = plog_segment_of(l, at->segment.base);
    if (g == NULL) {
        g = CONTAINER_OF(list_first(&l->segments), struct segment, link);
    }
    if (at->position == 0 || !segment_name_equal(&g->name, &at->segment) ||
        at->cut_count != l->cut_count || (at->is_resumed && at->position >= g->summary.bytes)) {
        *at = (struct scrub_cursor){.key = l->key,
                                    .segment = g->name,
                                    .offset = g->summary.base_offset,
                                    .cut_count = l->cut_count};
    }
    return g->at + at->position < MIN(segment_end(g), l->flushed_at) ? g : NULL;
}

/* Submits a job that verifies the next part of segment `g`. Returns false if out of memory. */
static bool start_step(struct segment *g, const struct scrub_cursor *at, bool of_suspect)
{
    struct plog *l = g->log;
    struct store *s = l->store;
    struct scrub_job *x = mem_zalloc(1, sizeof(*x));
    char dir[ENV_PATH_BYTES];

    if (x == NULL) {
        return false;
    }
    *x = (struct scrub_job){
        .job = {.work = scrub_work, .done = scrub_done, .drop = scrub_drop, .store = s},
        .log = l,
        .segment = g,
        .of_suspect = of_suspect,
        .at = *at,
        .from = at->position,
        .limit = MIN(segment_end(g), l->flushed_at) - g->at,
        .piece = mem_pages(PIECE_BYTES)};
    l->users++;
    segment_use(g);
    if (x->piece == NULL || epochs_copy(l, &x->epochs) != OK) {
        scrub_drop(&x->job);
        return false;
    }
    if (!of_suspect && s->now_us >= s->scrub.save_us) {
        x->saves = true;
        s->scrub.save_us = s->now_us + SAVE_US;
    }
    plog_dir(l, dir);
    segment_path(dir, &g->name, ".log", x->path);
    s->scrub.busy = true;
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &x->job);
    return true;
}

static void step_suspect(struct store *s)
{
    struct scrub *c = &s->scrub;
    struct segment *g = NULL;

    list_for_each (&s->logs, link) {
        const struct plog *l = CONTAINER_OF(link, struct plog, link);

        if (!l->gone && plog_key_equal(&l->key, &c->suspect.key)) {
            g = aim(l, &c->suspect);
        }
    }
    c->suspect_due_us = g == NULL ? UINT64_MAX : 0;
    if (g != NULL && !start_step(g, &c->suspect, true)) {
        c->suspect_due_us = s->now_us + RETRY_US;
    }
}

/* Returns the place in store.logs of the log with the saved position, or SIZE_MAX if there is none. */
static size_t resumed_place(const struct store *s)
{
    size_t place = 0;

    list_for_each (&s->logs, link) {
        if (s->scrub.pass.is_resumed &&
            plog_key_equal(&CONTAINER_OF(link, struct plog, link)->key, &s->scrub.pass.key)) {
            return place;
        }
        place++;
    }
    return SIZE_MAX;
}

static void begin_pass(struct store *s)
{
    struct scrub *c = &s->scrub;

    c->pass_began_us = s->now_us;
    c->save_us = s->now_us + SAVE_US;
    c->logs_left = MAX(s->logs.len, (size_t)1);
    if (c->passes > 0) {
        return;
    }
    size_t first = resumed_place(s);
    if (first == SIZE_MAX) {
        first = env_random(s->env) % c->logs_left;
    } else {
        c->logs_left++; /* the pass ends with the same log, to cover its beginning */
    }
    for (; first > 0; first--) {
        list_add_last(&s->logs, list_take(&s->logs));
    }
}

static void step_pass(struct store *s)
{
    struct scrub *c = &s->scrub;

    if (c->logs_left == 0) {
        begin_pass(s);
    }
    while (c->logs_left > 0) {
        struct list_link *head = list_first(&s->logs);
        struct segment *g =
            head == NULL ? NULL : aim(CONTAINER_OF(head, struct plog, link), &c->pass);

        if (g != NULL) {
            if (!start_step(g, &c->pass, false)) {
                c->due_us = s->now_us + RETRY_US;
            }
            return;
        }
        finish_log(s);
    }
}

void scrub_init(struct store *s)
{
    uint64_t wait_us = MIN(s->config.scrub_interval_us, (uint64_t)FIRST_PASS_US);

    ASSERT(s->config.scrub_bytes_per_second == 0 || s->config.scrub_interval_us > 0);
    s->scrub = (struct scrub){
        .due_us = s->config.scrub_bytes_per_second == 0 ? UINT64_MAX : env_now_us(s->env) + wait_us,
        .suspect_due_us = UINT64_MAX};
    if (s->config.scrub_bytes_per_second != 0) {
        (void)scrub_position_load(s, &s->scrub.pass);
    }
}

void scrub_close(struct store *s)
{
    struct scrub *c = &s->scrub;

    corrupt_marks_close(s);
    if (c->logs_left > 0 && !list_empty(&s->logs)) {
        const struct plog *l = CONTAINER_OF(list_first(&s->logs), struct plog, link);

        if (!plog_key_equal(&c->pass.key, &l->key)) { /* between two logs */
            c->pass = (struct scrub_cursor){.key = l->key};
        }
        scrub_position_save(s, &c->pass);
    }
}

/* Waits RETRY_US first, so that a sector that keeps losing writes is not repaired in a tight loop. */
void scrub_suspect(struct segment *g)
{
    struct store *s = g->log->store;
    struct scrub *c = &s->scrub;
    const bool is_current = plog_key_equal(&c->suspect.key, &g->log->key) &&
                            segment_name_equal(&c->suspect.segment, &g->name);

    if (c->suspect_due_us != UINT64_MAX && !is_current) {
        if (!g->unverified) {
            g->unverified = true;
            corrupt_marks_changed(s);
        }
        return;
    }
    c->suspect = (struct scrub_cursor){.key = g->log->key, .segment = g->name};
    if (c->suspect_due_us == UINT64_MAX || c->suspect_due_us == 0) { /* else it has yet to begin */
        c->suspect_due_us = env_now_us(s->env) + RETRY_US;
    }
}

bool scrub_verify_when_idle(struct segment *g)
{
    struct scrub_cursor at = {.key = g->log->key, .segment = g->name};

    if (aim(g->log, &at) != g) {
        return false;
    }
    if (g->log->store->scrub.suspect_due_us == UINT64_MAX) {
        scrub_suspect(g);
    }
    return true;
}

void scrub_run(struct store *s)
{
    corrupt_marks_run(s);
    if (s->scrub.busy) {
        return;
    }
    if (s->now_us >= s->scrub.suspect_due_us) {
        step_suspect(s);
    } else if (s->now_us >= s->scrub.due_us) {
        step_pass(s);
    }
}

uint64_t scrub_deadline_us(const struct store *s)
{
    uint64_t step_us = s->scrub.busy ? UINT64_MAX : MIN(s->scrub.due_us, s->scrub.suspect_due_us);

    return MIN(step_us, corrupt_marks_deadline_us(s));
}

/* -- queries about corrupt segments -- */

static struct segment *first_corrupt(const struct plog *l)
{
    list_for_each (&l->segments, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, link);

        if (g->reported) {
            return g;
        }
    }
    return NULL;
}

bool plog_has_corruption(const struct plog *l)
{
    return first_corrupt(l) != NULL || l->damage != OK;
}

int64_t plog_corrupt_offset(const struct plog *l)
{
    const struct segment *g = first_corrupt(l);

    if (g == NULL && rescan_is_needed(l)) {
        return MAX(l->rescan.from, l->start);
    }
    return g == NULL ? -1 : g->summary.base_offset;
}

bool plog_presume_corrupt(struct plog *l, int64_t offset)
{
    struct segment *g = plog_segment_of(l, offset);

    if (g != NULL) {
        g->reported = true;
    }
    return g != NULL;
}

void plog_locate_corruption(struct plog *l)
{
    struct segment *g = first_corrupt(l);
    uint64_t index;

    if (g != NULL && !l->met.busy && !plog_damage(l, &index) &&
        l->store->scrub.suspect_due_us == UINT64_MAX) {
        scrub_suspect(g);
    }
}

void store_scrub_stats(const struct store *s, struct scrub_stats *out)
{
    *out = (struct scrub_stats){.bytes = s->scrub.bytes, .passes = s->scrub.passes};
    list_for_each (&s->logs, link) {
        const struct plog *l = CONTAINER_OF(link, struct plog, link);

        out->corrupt_logs += !l->gone && plog_has_corruption(l);
    }
}
