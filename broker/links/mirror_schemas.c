/* broker/links/mirror_schemas.c: finds the schema ids in fetched records, and copies the unknown ones, one at a time.
 *
 * KNOWN   The source is asked once for each id, even if it resolves here, because both clusters may have counted from 1. A confirmed id
 *         is remembered as long as the client lives, so an outage of the registry stops no record that has it.
 * BINARY  Other data can look like an id, with a new one in every record. After several misses in a row, the topic's unknown ids are
 *         ignored for a while, which grows unless the topic has a subject.
 */
#include "broker/links/mirror_schemas.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/image/schema_ids.h"
#include "broker/links/link_steps.h"
#include "broker/links/link_sync.h"
#include "broker/links/missing_schemas.h"
#include "broker/links/schema_copy.h"
#include "protocol/batch_copy.h"
#include "protocol/wire.h"

#include <stdio.h>

enum {
    SUBJECT_BYTES = 256 + sizeof("-value"),
    SETTLED_MAX = 1 << 16, /* of one topic's keys, or of its values */
    SETTLED_US = 600 * US_PER_S,
    MISSES_MAX = 16,
    IGNORE_US = 10 * US_PER_S,
    IGNORE_DOUBLINGS = 8,
    SUBJECTS_PER_PARTITION_MAX = 4, /* beyond that, most belong to topics that have left */
    RETRY_US = 200 * US_PER_MS,
    FAILING_US_MAX = 15 * US_PER_S,
    FAILURE_US_MAX = 5 * US_PER_S, /* what one attempt adds to that */
    SUSPENDED_US = 60 * US_PER_S,
    HELD_US = 3 * US_PER_S,
    HELD_REASON_BYTES = 256,
    PROBE_BYTES_MAX = 1 << 20,
    LOG_INTERVAL_US = 60 * US_PER_S,
};

/* The keys or the values of one topic. */
struct subject_state {
    struct map_link link;
    struct buf settled;   /* the sorted hashes of the ids whose records may pass */
    struct buf confirmed; /* likewise, of those that were compared; it does not expire */
    uint64_t settled_until_us, ignored_until_us;
    uint32_t misses;
    uint64_t held_hash, held_until_us; /* the last id whose records may not */
    char held_reason[HELD_REASON_BYTES];
    char name[SUBJECT_BYTES];
};

struct mirror_schemas {
    struct core *core;
    struct map subjects;
    uint64_t retry_us, failing_us, suspended_until_us, log_us;

    struct schema_copy *copy; /* NULL: none; the next group of fields describes it */
    struct subject_state *subject;
    struct wire_field field;
    uint64_t hash, began_us;
    bool is_suspect, is_unique, gives_up, has_url;

    enum { SOURCE_UNKNOWN, SOURCE_WEIR, SOURCE_OTHER } source;
    struct outbound_call probe;
    struct api_versions_request probe_request;
    struct api_versions_response probe_response;
    struct arena arena;
};

/* Of one batch. */
struct scan {
    struct batch_copy_visitor visitor;
    const struct mirror_partition *mirror;
    const struct link_record *link;
    bool may_ask, makes_progress;
    enum err verdict; /* as mirror_schemas_await() returns it */
    struct scanned_side {
        struct subject_state *subject; /* NULL until a record has an id */
        uint64_t passed;               /* the hash of the last id that needed nothing */
    } sides[2];
};

/* ---- what is known ---- */

static bool has_name(const struct map_link *link, const void *name)
{
    return strcmp(CONTAINER_OF(link, const struct subject_state, link)->name, name) == 0;
}

static void forget_subjects(struct mirror_schemas *s)
{
    map_for_each(&s->subjects, link)
    {
        struct subject_state *subject = CONTAINER_OF(link, struct subject_state, link);

        map_remove(&s->subjects, link);
        buf_deinit(&subject->settled);
        buf_deinit(&subject->confirmed);
        mem_free(subject);
    }
}

/* NULL if out of memory. */
static struct subject_state *subject_of(const struct mirror_partition *m, bool is_key)
{
    struct mirror_client *c = m->client;
    char name[SUBJECT_BYTES] = "";

    if (c->schemas == NULL && (c->schemas = mem_zalloc(1, sizeof(*c->schemas))) != NULL) {
        c->schemas->core = c->mirrors->core;
        arena_init(&c->schemas->arena, PROBE_BYTES_MAX);
    }
    struct mirror_schemas *s = c->schemas;

    if (s == NULL) {
        return NULL;
    }
    (void)snprintf(name, sizeof(name), "%.*s-%s", BYTES_ARG(m->partition->topic),
                   is_key ? "key" : "value");
    const uint64_t hash = bytes_hash(bytes_of(name), c->seed);
    struct map_link *found = map_find(&s->subjects, hash, has_name, name);

    if (found != NULL) {
        return CONTAINER_OF(found, struct subject_state, link);
    }
    struct subject_state *subject = mem_zalloc(1, sizeof(*subject));

    if (subject != NULL) {
        memcpy(subject->name, name, SUBJECT_BYTES);
        buf_init(&subject->settled, SETTLED_MAX * sizeof(uint64_t));
        buf_init(&subject->confirmed, SETTLED_MAX * sizeof(uint64_t));
        map_add(&s->subjects, hash, &subject->link);
    }
    return subject;
}

/* The byte position of the hash, or where it belongs. */
static size_t position_of(const struct buf *all, uint64_t hash)
{
    size_t low = 0, high = all->len / sizeof(hash);

    while (low < high) {
        const size_t middle = (low + high) / 2;

        if (wire_load_u64(all->at + middle * sizeof(hash)) < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low * sizeof(hash);
}

static bool has_hash(const struct buf *all, uint64_t hash)
{
    const size_t at = position_of(all, hash);

    return at < all->len && wire_load_u64(all->at + at) == hash;
}

static void add_hash(struct buf *all, uint64_t hash)
{
    const size_t at = position_of(all, hash);

    if (buf_reserve(all, sizeof(hash)) != OK) {
        buf_reset(all);
        return;
    }
    memmove(all->at + at + sizeof(hash), all->at + at, all->len - at);
    wire_store_u64(all->at + at, hash);
    all->len += sizeof(hash);
}

static bool is_settled(struct subject_state *subject, uint64_t hash, uint64_t now_us)
{
    if (now_us >= subject->settled_until_us) {
        buf_reset(&subject->settled);
        subject->settled_until_us = now_us + SETTLED_US;
    }
    return has_hash(&subject->settled, hash);
}

static bool is_registered(const struct core *c, const char *subject, const struct wire_field *field)
{
    const struct schema_store *store = image_schemas(c->image);
    const struct schema_range found =
        field->has_guid ? schema_store_with_guid(store, field->guid)
                        : schema_store_uses_in(store, bytes_of(subject), field->id);

    return found.first < found.end;
}

/* ---- copying ---- */

static void log_missing(struct mirror_schemas *s, const char *subject, const char *reason)
{
    if (s->core->now_us >= s->log_us) {
        s->log_us = s->core->now_us + LOG_INTERVAL_US;
        log_warn("a link copies records without their schema", "subject=%s reason=\"%s\"", subject,
                 reason);
    }
}

static void settle(struct mirror_schemas *s, bool is_miss)
{
    struct subject_state *subject = s->subject;
    const struct schema_range versions =
        schema_store_versions(image_schemas(s->core->image), bytes_of(subject->name));
    const uint32_t doublings_max = versions.first < versions.end ? 0 : IGNORE_DOUBLINGS;

    subject->misses = is_miss ? MIN(subject->misses + 1, MISSES_MAX + doublings_max) : 0;
    add_hash(&subject->settled, s->hash);
    if (subject->misses >= MISSES_MAX) {
        subject->ignored_until_us =
            s->core->now_us + ((uint64_t)IGNORE_US << (subject->misses - MISSES_MAX));
    }
}

/* Attempts are made only while records wait, so a source that is down does not use up the time. */
static void count_failure(struct mirror_schemas *s)
{
    s->retry_us = s->core->now_us + RETRY_US;
    s->failing_us += MIN(s->retry_us - s->began_us, (uint64_t)FAILURE_US_MAX);
    if (s->failing_us >= FAILING_US_MAX) {
        s->suspended_until_us = s->core->now_us + SUSPENDED_US;
    }
}

/* The cause comes last, because the text may be cut. */
static void hold(struct mirror_schemas *s, enum schema_copy_result result, const char *cause)
{
    char *text = s->subject->held_reason;

    s->subject->held_hash = s->hash;
    s->subject->held_until_us = s->core->now_us + HELD_US;
    if (result == SCHEMA_CONFLICT) {
        (void)snprintf(text, HELD_REASON_BYTES,
                       "The next records have schema id %d, which means another schema here. Use a "
                       "cluster without that schema. If the mirror's consumers use the source's "
                       "registry, alter the link with --skip schemas.",
                       s->field.id);
    } else if (result == SCHEMA_UNANSWERED) {
        (void)snprintf(
            text, HELD_REASON_BYTES,
            "The next records wait for their schema (--skip schemas copies them anyway): %.130s",
            cause);
    } else {
        (void)snprintf(
            text, HELD_REASON_BYTES,
            "Schema id %d may mean another schema here (--skip schemas copies its records "
            "anyway): %.155s",
            s->field.id, cause);
    }
}

static void copy_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct mirror_schemas *s = owner;

    s->copy = NULL;
    if (result == SCHEMA_COPIED && !has_hash(&s->subject->confirmed, s->hash)) {
        add_hash(&s->subject->confirmed, s->hash);
    }
    if (result == SCHEMA_UNANSWERED && !s->gives_up) {
        count_failure(s);
        return;
    }
    s->failing_us = s->gives_up ? s->failing_us : 0;
    if (result == SCHEMA_CONFLICT || result == SCHEMA_UNANSWERED ||
        (result != SCHEMA_COPIED && s->is_suspect) ||
        (result == SCHEMA_REFUSED && !s->is_unique && schema_copy_resolves(s->core, &s->field))) {
        s->suspended_until_us = 0; /* giving up does not help these records */
        hold(s, result, reason);
        return;
    }
    /* A Weir source refuses only ids that exist. A named registry may refuse the login itself. */
    settle(s,
           result == SCHEMA_UNKNOWN || (result == SCHEMA_REFUSED && (s->gives_up || s->has_url) &&
                                        !missing_schema_may_collide(&s->field)));
    if (result == SCHEMA_REFUSED && !schema_copy_resolves(s->core, &s->field)) {
        log_missing(s, s->subject->name, reason);
    }
}

static bool is_busy(const struct mirror_schemas *s)
{
    return s->copy != NULL || outbound_is_pending(&s->probe) || s->core->now_us < s->retry_us;
}

static void probe_ended(struct outbound_call *call, enum err e)
{
    struct mirror_schemas *s = CONTAINER_OF(call, struct mirror_schemas, probe);

    if (e == OK || e == ERR_UNSUPPORTED) {
        s->source =
            e == OK && schema_source_is_weir(&s->probe_response) ? SOURCE_WEIR : SOURCE_OTHER;
    } else {
        s->retry_us = s->core->now_us + RETRY_US;
    }
    arena_reset(&s->arena);
}

/* The fetcher's connection is idle now. */
static void start_probe(const struct mirror_fetcher *f)
{
    struct mirror_schemas *s = f->client->schemas;

    s->probe = schema_source_probe(&s->probe_request, &s->probe_response);
    s->probe.channel = f->channel;
    s->probe.arena = &s->arena;
    s->probe.done = probe_ended;
    outbound_start(f->client->source, f->broker, &s->probe);
}

static void start_copy(const struct mirror_fetcher *f, struct subject_state *subject,
                       const struct wire_field *field, uint64_t hash)
{
    struct mirror_schemas *s = f->client->schemas;

    s->subject = subject;
    s->field =
        (struct wire_field){.has_guid = field->has_guid, .id = field->id, .guid = field->guid};
    s->hash = hash;
    s->began_us = s->core->now_us;
    s->gives_up = s->core->now_us < s->suspended_until_us;
    s->copy = schema_copy_start(&(struct schema_copy_options){.core = s->core,
                                                              .link_id = f->client->link_id,
                                                              .source = f->client->source,
                                                              .broker = f->broker,
                                                              .subject = bytes_of(subject->name),
                                                              .field = s->field,
                                                              .gives_up = s->gives_up,
                                                              .done = copy_ended,
                                                              .owner = s});
}

/* ---- scanning ---- */

/* For an id that is not settled. A *suspect* id resolves here, and nothing suggests that it came from the source; it passes only if the
 * source confirms it. Other ids that resolve here also pass if the source answers that it has no such schema. */
static enum err admit_id(struct scan *scan, bool is_key, const struct wire_field *field,
                         uint64_t hash)
{
    const struct mirror_partition *m = scan->mirror;
    struct mirror_schemas *s = m->client->schemas;
    struct subject_state *subject = scan->sides[is_key].subject;
    const bool has_url = scan->link->registry_url.len > 0;
    const bool resolves = schema_copy_resolves(s->core, field);
    const bool is_own = resolves && is_registered(s->core, subject->name, field);
    const bool is_unique = field->has_guid || schema_id_is_from_range(field->id);
    const bool may_be_number = is_key && field->data.len + WIRE_FORMAT_ID_BYTES == sizeof(int64_t);
    const bool is_listed =
        missing_schema_is_listed(image_schemas(s->core->image), bytes_of(subject->name), field);
    const bool is_suspect =
        resolves && !is_unique && ((!is_own && !has_url && !may_be_number) || is_listed);

    if (resolves && !is_listed && has_hash(&subject->confirmed, hash)) {
        add_hash(&subject->settled, hash);
        return OK;
    }
    if (!has_url && s->source == SOURCE_OTHER) {
        return !is_suspect ? OK
                           : fail(ERR_USAGE,
                                  "Schema id %d may mean another schema here. Alter the link with "
                                  "--source-registry to compare them, or with --skip schemas to "
                                  "copy the records anyway.",
                                  field->id);
    }
    if (hash == subject->held_hash && s->core->now_us < subject->held_until_us) {
        return fail(ERR_USAGE, "%s", subject->held_reason);
    }
    if ((!resolves && s->core->now_us < subject->ignored_until_us) || (is_own && is_unique)) {
        return OK;
    }
    if (!scan->may_ask || is_busy(s)) {
        return ERR_LIMIT;
    }
    if (!has_url && s->source == SOURCE_UNKNOWN) {
        start_probe(m->fetcher);
        return ERR_LIMIT;
    }
    scan->makes_progress = s->failing_us == 0 && hash != subject->held_hash;
    s->is_suspect = is_suspect;
    s->is_unique = is_unique;
    s->has_url = has_url;
    start_copy(m->fetcher, subject, field, hash);
    return ERR_LIMIT;
}

static enum err admit_field(struct scan *scan, bool is_key, const struct wire_field *field)
{
    const struct mirror_partition *m = scan->mirror;
    struct scanned_side *side = &scan->sides[is_key];
    const uint64_t hash =
        field->has_guid
            ? bytes_hash((struct bytes){field->guid.at, sizeof(field->guid)}, m->client->seed)
            : (uint64_t)field->id;

    /* A small 64-bit integer begins with five zero bytes. */
    if (hash == side->passed || (!field->has_guid && field->id <= 0)) {
        return OK;
    }
    if (side->subject == NULL && (side->subject = subject_of(m, is_key)) == NULL) {
        return ERR_LIMIT;
    }
    side->passed = hash; /* otherwise the scan ends */
    return is_settled(side->subject, hash, m->partition->core->now_us)
               ? OK
               : admit_id(scan, is_key, field, hash);
}

static void visit(struct batch_copy_visitor *visitor, const struct record *record)
{
    struct scan *scan = CONTAINER_OF(visitor, struct scan, visitor);
    struct wire_field field;

    if (scan->verdict == OK && wire_format_may_have_id(record, record->key) &&
        wire_format_find(record, true, &field)) {
        scan->verdict = admit_field(scan, true, &field);
    }
    if (scan->verdict == OK && wire_format_may_have_id(record, record->value) &&
        wire_format_find(record, false, &field)) {
        scan->verdict = admit_field(scan, false, &field);
    }
}

/* NULL if the link does without schemas. */
static const struct link_record *link_with_schemas(const struct mirror_partition *m)
{
    const struct link_record *link =
        m->client == NULL ? NULL : image_link_by_id(m->partition->core->image, m->client->link_id);

    return link == NULL || link_skips_step(link, &link_sync_schemas) ? NULL : link;
}

static enum err scan_batch(struct scan *scan, const struct batch *b, size_t *bytes)
{
    const struct core *core = scan->mirror->partition->core;

    scan->link = batch_is_control(&b->header) ? NULL : link_with_schemas(scan->mirror);
    scan->visitor = (struct batch_copy_visitor){visit, link_arena_bytes_max(core)};
    return batch_copy_visit(b, core->compression, bytes,
                            scan->link == NULL ? NULL : &scan->visitor);
}

enum err mirror_schemas_check(const struct mirror_partition *m, const struct batch *b,
                              size_t *bytes)
{
    struct scan scan = {.mirror = m};

    TRY(scan_batch(&scan, b, bytes));
    m->fetcher->cursor.awaits_schema |= scan.verdict != OK;
    return OK;
}

enum err mirror_schemas_await(struct mirror_fetcher *f, struct mirror_partition *m)
{
    struct mirror_schemas *s = f->client->schemas;
    struct mirror_cursor *at = &f->cursor;
    size_t bytes = 0;
    struct batch b;

    if (s != NULL && at->awaits_schema && is_busy(s)) {
        return ERR_LIMIT;
    }
    if (s != NULL && s->copy == NULL &&
        s->subjects.len > SUBJECTS_PER_PARTITION_MAX * f->client->partitions.len) {
        forget_subjects(s);
    }
    for (struct bytes rest = at->unscanned; rest.len > 0 && batch_next(&rest, &b) == OK;
         at->unscanned = rest) {
        struct scan scan = {.mirror = m, .may_ask = true};

        TRY(scan_batch(&scan, &b, &bytes));
        if (scan.makes_progress) { /* a backoff would leave time for only one schema per fetch */
            m->is_blocked = false;
            m->failures = 0;
        }
        TRY(scan.verdict);
    }
    at->awaits_schema = false;
    return OK;
}

const char *mirror_schemas_warning(const struct mirror_partition *m)
{
    const struct partition *p = m->partition;
    const struct link_record *link = link_with_schemas(m);
    const struct schema_store *store = image_schemas(p->core->image);
    char name[MISSING_SCHEMA_SCOPE_BYTES];

    return link != NULL &&
                   (missing_schemas_of_topic(store, p->topic) > 0 ||
                    missing_schemas_of_subject(store, missing_schema_link_subject(name, link)) > 0)
               ? " (Schemas of this topic are missing or differ here.)"
               : "";
}

void mirror_schemas_free(struct mirror_schemas *s)
{
    if (s != NULL) {
        schema_copy_cancel(s->copy);
        outbound_cancel(&s->probe);
        arena_deinit(&s->arena);
        forget_subjects(s);
        map_deinit(&s->subjects);
        mem_free(s);
    }
}
