/* broker/links/mirror_schemas.c: finds the schema ids in fetched records, and copies the unknown ones, one at a time.
 *
 * KNOWN   An id that the topic's own subject has here needs no request. For any other the source is asked once, because the id may belong
 *         to another context there.
 * BINARY  Other data can look like an id, with a new one in every record. After several misses in a row, the topic's keys or values are
 *         ignored for a while, which grows unless the topic has a subject.
 */
#include "broker/links/mirror_schemas.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/image/features.h"
#include "broker/image/schema_store.h"
#include "broker/links/link_steps.h"
#include "broker/links/link_sync.h"
#include "broker/links/schema_copy.h"
#include "broker/links/schema_pass.h"
#include "protocol/batch_copy.h"
#include "protocol/record_stream.h"
#include "schema/api_versions.h"
#include "schema/apis.h"

#include <stdio.h>

enum {
    SUBJECT_BYTES = 256 + sizeof("-value"),
    SETTLED_MAX = 1024, /* of one topic's keys, or of its values */
    SETTLED_US = 600 * US_PER_S,
    MISSES_MAX = 16,
    IGNORE_US = 10 * US_PER_S,
    IGNORE_DOUBLINGS = 8,
    SUBJECTS_PER_PARTITION_MAX = 4, /* beyond that, most belong to topics that have left */
    RETRY_US = 200 * US_PER_MS,
    FAILING_US_MAX = 15 * US_PER_S,
    FAILURE_US_MAX = 5 * US_PER_S, /* what one attempt adds to that */
    SUSPENDED_US = 60 * US_PER_S,
    PROBE_VERSION = 4, /* the first that lists Weir's feature */
    PROBE_BYTES_MAX = 1 << 20,
    LOG_INTERVAL_US = 60 * US_PER_S,
};

/* The keys or the values of one topic. */
struct subject_state {
    struct map_link link;
    struct buf settled; /* the hashes of the ids for which the source has been asked */
    uint64_t settled_until_us, ignored_until_us;
    uint32_t misses;
    char name[SUBJECT_BYTES];
};

struct mirror_schemas {
    struct core *core;
    struct map subjects;
    uint64_t retry_us, failing_us, suspended_until_us, log_us;

    struct schema_copy *copy; /* NULL: none; the next three fields describe it */
    struct subject_state *subject;
    uint64_t hash, began_us;

    bool is_weir; /* false until the source has said so */
    struct outbound_call probe;
    struct api_versions_request probe_request;
    struct api_versions_response probe_response;
    struct arena arena;
};

struct scan {
    struct mirror_fetcher *fetcher;
    const struct mirror_partition *mirror;
    struct scanned_side {
        char name[SUBJECT_BYTES]; /* empty until a record has an id */
        uint64_t passed;          /* the hash of the last id that needed nothing */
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
        mem_free(subject);
    }
}

/* NULL if out of memory. */
static struct subject_state *subject_of(struct mirror_client *c, const char name[SUBJECT_BYTES])
{
    struct mirror_schemas *s = c->schemas;
    const uint64_t hash = bytes_hash(bytes_of(name), c->seed);
    struct map_link *found = map_find(&s->subjects, hash, has_name, name);

    if (found != NULL) {
        return CONTAINER_OF(found, struct subject_state, link);
    }
    if (s->copy == NULL && s->subjects.len > SUBJECTS_PER_PARTITION_MAX * c->partitions.len) {
        forget_subjects(s);
    }
    struct subject_state *subject = mem_zalloc(1, sizeof(*subject));

    if (subject != NULL) {
        memcpy(subject->name, name, SUBJECT_BYTES);
        buf_init(&subject->settled, SETTLED_MAX * sizeof(uint64_t));
        map_add(&s->subjects, hash, &subject->link);
    }
    return subject;
}

static bool is_settled(struct subject_state *subject, uint64_t hash, uint64_t now_us)
{
    if (now_us >= subject->settled_until_us) {
        buf_reset(&subject->settled);
        subject->settled_until_us = now_us + SETTLED_US;
    }
    for (size_t at = 0; at < subject->settled.len; at += sizeof(hash)) {
        if (memcmp(subject->settled.at + at, &hash, sizeof(hash)) == 0) {
            return true;
        }
    }
    return now_us < subject->ignored_until_us;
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
    if (buf_add(&subject->settled, (struct bytes){(const uint8_t *)&s->hash, sizeof(s->hash)}) !=
        OK) {
        subject->misses = MAX(subject->misses, (uint32_t)MISSES_MAX);
    }
    if (subject->misses >= MISSES_MAX) {
        subject->ignored_until_us =
            s->core->now_us + ((uint64_t)IGNORE_US << (subject->misses - MISSES_MAX));
    }
}

/* Attempts are made only while records wait, so a source that is down does not use up the time. */
static void count_failure(struct mirror_schemas *s, const char *subject, const char *reason)
{
    s->retry_us = s->core->now_us + RETRY_US;
    s->failing_us += MIN(s->retry_us - s->began_us, (uint64_t)FAILURE_US_MAX);
    if (s->failing_us >= FAILING_US_MAX) {
        s->suspended_until_us = s->core->now_us + SUSPENDED_US;
        log_missing(s, subject, reason);
    }
}

static void copy_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct mirror_schemas *s = owner;

    s->copy = NULL;
    if (result == SCHEMA_UNANSWERED) {
        count_failure(s, s->subject->name, reason);
        return;
    }
    s->failing_us = 0;
    settle(s, result != SCHEMA_COPIED);
    if (result == SCHEMA_REFUSED) {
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
    const struct api_versions_response_supported_features *all =
        &s->probe_response.supported_features;

    for (int32_t i = 0; e == OK && i < all->len; i++) {
        s->is_weir = s->is_weir || bytes_equal(all->at[i].name, WEIR_FEATURE_LEVEL);
    }
    if (e != OK && e != ERR_UNSUPPORTED) {
        count_failure(s, "-", call->reason);
    } else if (!s->is_weir) {
        s->suspended_until_us = UINT64_MAX;
    }
    arena_reset(&s->arena);
}

/* Another broker would close the connection at a request of Weir's own. The fetcher's connection is idle now. */
static void start_probe(const struct mirror_fetcher *f)
{
    struct mirror_schemas *s = f->client->schemas;

    api_versions_request_init(&s->probe_request);
    s->probe_request.client_software_name = LINK_CLIENT_ID;
    s->probe_request.client_software_version = BYTES("1");
    s->began_us = s->core->now_us;
    s->probe = (struct outbound_call){.api = API_API_VERSIONS,
                                      .version_min = PROBE_VERSION,
                                      .version_max = PROBE_VERSION,
                                      .channel = f->channel,
                                      .in = &s->probe_request,
                                      .out = &s->probe_response,
                                      .arena = &s->arena,
                                      .done = probe_ended};
    outbound_start(f->client->source, f->broker, &s->probe);
}

static void start_copy(const struct mirror_fetcher *f, struct subject_state *subject,
                       const struct wire_field *field, uint64_t hash)
{
    struct mirror_schemas *s = f->client->schemas;

    s->subject = subject;
    s->hash = hash;
    s->began_us = s->core->now_us;
    s->copy = schema_copy_start(&(struct schema_copy_options){.core = s->core,
                                                              .link_id = f->client->link_id,
                                                              .source = f->client->source,
                                                              .broker = f->broker,
                                                              .subject = bytes_of(subject->name),
                                                              .field = *field,
                                                              .done = copy_ended,
                                                              .owner = s});
}

/* ---- scanning; these return false if the record must wait ---- */

static bool passes_field(struct scan *scan, const struct record *record, bool is_key)
{
    struct mirror_client *c = scan->fetcher->client;
    const struct core *core = c->schemas->core;
    struct scanned_side *side = &scan->sides[is_key];
    struct wire_field field;

    /* A small 64-bit integer begins with five zero bytes. */
    if (!wire_format_find(record, is_key, &field) || (!field.has_guid && field.id <= 0)) {
        return true;
    }
    const uint64_t hash =
        field.has_guid ? bytes_hash((struct bytes){field.guid.at, sizeof(field.guid)}, c->seed)
                       : (uint64_t)field.id;

    if (side->name[0] == 0) {
        (void)snprintf(side->name, sizeof(side->name), "%.*s-%s",
                       BYTES_ARG(scan->mirror->partition->topic), is_key ? "key" : "value");
    }
    if (hash != side->passed && !is_registered(core, side->name, &field)) {
        struct subject_state *subject = subject_of(c, side->name);

        if (subject == NULL || !is_settled(subject, hash, core->now_us)) {
            if (subject != NULL && !is_busy(c->schemas)) {
                start_copy(scan->fetcher, subject, &field, hash);
            }
            return false;
        }
    }
    side->passed = hash;
    return true;
}

static bool passes_record(struct scan *scan, const struct record *record)
{
    return passes_field(scan, record, true) && passes_field(scan, record, false);
}

/* The batch has been checked. So reading it fails only for a record that is too large to look at, which must not stop the mirror. */
static bool passes_compressed(struct scan *scan, const struct batch *b)
{
    const struct core *core = scan->mirror->partition->core;
    struct record_stream stream;
    struct record record;
    struct buf spill;
    bool passes = true;
    const enum err e =
        compression_read_start(core->compression, (enum codec)batch_codec(&b->header),
                               batch_records(b->bytes), BATCH_COPY_UNPACKED_BYTES_MAX);

    record_stream_init(&stream, core->compression, b->header.record_count,
                       BATCH_COPY_UNPACKED_BYTES_MAX);
    buf_init(&spill, link_arena_bytes_max(core));
    while (e == OK && passes && record_stream_read(&stream, &spill, &record) == OK) {
        passes = passes_record(scan, &record);
    }
    buf_deinit(&spill);
    return passes;
}

static bool passes_batch(struct scan *scan, const struct batch *b)
{
    struct record_reader reader;
    struct record record;
    bool passes = true;

    if (batch_is_control(&b->header) || b->header.record_count == 0) {
        return true;
    }
    if (batch_codec(&b->header) != CODEC_NONE) {
        return passes_compressed(scan, b);
    }
    record_reader_init(&reader, batch_records(b->bytes), b->header.record_count);
    while (passes && record_next(&reader, &record) == OK) {
        passes = passes_record(scan, &record);
    }
    return passes;
}

/* The ids of two sources would collide, so then only a link that names a registry copies schemas. */
static bool wants_schemas(const struct mirror_client *c)
{
    const struct core *core = c->mirrors->core;
    const struct link_record *link = image_link_by_id(core->image, c->link_id);

    return link != NULL && !link_skips_step(link, &link_sync_schemas) &&
           (c->schemas == NULL || core->now_us >= c->schemas->suspended_until_us) &&
           (link->registry_url.len > 0 || link_is_only_schema_source(core->image, link));
}

enum err mirror_schemas_await(struct mirror_fetcher *f, const struct mirror_partition *m)
{
    struct mirror_client *c = f->client;
    struct mirror_cursor *at = &f->cursor;
    struct batch b;

    if (at->unscanned.len == 0 || !wants_schemas(c)) {
        at->awaits_schema = false;
        return OK;
    }
    if (c->schemas == NULL && (c->schemas = mem_zalloc(1, sizeof(*c->schemas))) != NULL) {
        c->schemas->core = c->mirrors->core;
        arena_init(&c->schemas->arena, PROBE_BYTES_MAX);
    }
    if (c->schemas == NULL || (at->awaits_schema && is_busy(c->schemas))) {
        return ERR_LIMIT;
    }
    if (!c->schemas->is_weir && !is_busy(c->schemas)) {
        start_probe(f);
    }
    struct scan scan = {.fetcher = f, .mirror = m};

    for (struct bytes rest = at->unscanned; batch_next(&rest, &b) == OK; at->unscanned = rest) {
        at->awaits_schema = !passes_batch(&scan, &b);
        if (at->awaits_schema) {
            return ERR_LIMIT;
        }
    }
    return OK;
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
