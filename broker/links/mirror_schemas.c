/* broker/links/mirror_schemas.c: finds the schema ids in fetched records, and copies the unknown ones, one at a time.
 *
 * The source is asked once for each id, even if the id has a schema here, because both clusters may have counted from 1. An id is:
 *
 * ADMITTED   Its records pass without a request, for up to ADMITTED_US.
 * CONFIRMED  It means the same on both clusters. That is remembered as long as the client lives, so a registry's outage does not matter.
 * HELD       Its records wait, and the source is asked again after HELD_US.
 * SUSPECT    It has a schema here, and the source may have given it to another. It is held until the source confirms it. For the topic's
 *            own subject, or a key that may be a number, the user can accept it instead, by ending the link's reservation.
 * A MISS     The source has no schema for it. Binary data can look like a new id in every record. So after MISSES_MAX misses in a row, the
 *            topic's ids are ignored for a while unless they are plausible. That time grows unless the topic has a subject.
 * PLAUSIBLE  It is in a header, or in a block of ids that either registry uses or will use next.
 *
 * An id of unknown meaning passes only after the free ids are reserved for the source (broker/image/schema_reservation.h).
 *
 * A schema is registered before its records are written. So a miss, or the source's list of blocks, is valid only for the records that the
 * source had before the request. The number of fetch responses so far serves as the clock for that.
 */
#include "broker/links/mirror_schemas.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/image/schema_ids.h"
#include "broker/image/schema_reservation.h"
#include "broker/links/link_steps.h"
#include "broker/links/missing_schemas.h"
#include "broker/links/schema_copy.h"
#include "broker/links/source_ids.h"
#include "protocol/batch_copy.h"

#include <stdio.h>

enum {
    SUBJECT_BYTES = 256 + sizeof("-value"),
    ADMITTED_US = 600 * US_PER_S,
    MISSES_MAX = 16,
    IGNORE_US = 10 * US_PER_S,
    IGNORE_DOUBLINGS = 8,
    SUBJECTS_PER_PARTITION_MAX =
        4, /* with more, most subjects are of topics that this core no longer copies */
    RETRY_US = 200 * US_PER_MS,
    FAILING_US_MAX = 15 * US_PER_S, /* after failing for so long, copies give up for SUSPENDED_US */
    FAILURE_US_MAX = 5 * US_PER_S,  /* the most that one attempt counts towards FAILING_US_MAX */
    SUSPENDED_US = 60 * US_PER_S,
    HELD_US = 3 * US_PER_S,
    HELD_REASON_BYTES = 256,
    LOG_INTERVAL_US = 60 * US_PER_S,
};

#define UNCONFIRMED_FORMAT                                                                         \
    "Schema id %d may mean another schema here, and the source cannot confirm it. Check "          \
    "--source-registry. If the schemas are right, or the key is a number: " SCHEMA_RELEASE_COMMAND \
    "%.20s"

/* The keys or the values of one topic. */
struct subject_state {
    struct map_link link;
    struct id_set admitted, confirmed, missed;
    uint64_t admitted_until_us, ignored_until_us;
    uint32_t misses;
    uint64_t held_hash, held_until_us; /* the last id that was held */
    char held_reason[HELD_REASON_BYTES];
    char name[SUBJECT_BYTES];
};

/* An id in a record, and what this cluster's registry says about it. */
struct found_id {
    struct subject_state *subject;
    struct wire_field field; /* without its data */
    uint64_t hash;
    bool resolves;  /* the id has a schema here */
    bool is_own;    /* that schema is a version of `subject` */
    bool is_unique; /* no two clusters give out this id */
    bool is_listed; /* the id is listed as missing or conflicting */
    bool is_suspect;
    bool may_be_accepted; /* by the user, if it is suspect */
};

struct mirror_schemas {
    struct core *core;
    struct map subjects;
    struct source_ids source;
    uint64_t asked_at;         /* mirror_core.responses when the current copy began */
    uint64_t retry_us, log_us; /* the earliest times of the next request and the next warning */
    uint64_t failing_us, suspended_until_us; /* see FAILING_US_MAX */

    /* The current request. */
    struct schema_copy *copy; /* NULL: none */
    struct found_id id;
    uint64_t began_us;
    bool gives_up, has_url;
    struct schema_name_room holder; /* of the link's reservation */
};

/* The search for ids in one batch. */
struct scan {
    struct batch_copy_visitor visitor;
    const struct mirror_partition *mirror;
    const struct link_record *link;
    bool may_ask, makes_progress;
    bool may_pass_unknown; /* the link's reservation was found */
    enum err verdict;      /* as mirror_schemas_await() returns it */
    struct scanned_side {
        struct subject_state *subject; /* NULL until a record has an id */
        uint64_t passed;               /* the hash of the last id that needed nothing */
    } sides[2];
};

static void source_responded(struct source_ids *source, enum source_ids_outcome outcome);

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
        mem_free(subject->admitted.hashes.at);
        mem_free(subject->confirmed.hashes.at);
        mem_free(subject->missed.hashes.at);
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
        source_ids_init(&c->schemas->source, c->mirrors->core, source_responded);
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
        map_add(&s->subjects, hash, &subject->link);
    }
    return subject;
}

/* True if the id is admitted, or is a miss that is valid for the partition's current records. */
static bool is_settled(struct subject_state *subject, uint64_t hash,
                       const struct mirror_partition *m)
{
    const uint64_t now_us = m->partition->core->now_us;

    if (now_us >= subject->admitted_until_us) {
        subject->admitted.hashes.len = subject->missed.hashes.len = 0;
        subject->admitted_until_us = now_us + ADMITTED_US;
    }
    const struct id_entry *miss = id_set_find(&subject->missed, hash);

    return id_set_has(&subject->admitted, hash) ||
           (miss != NULL && miss->asked_at >= m->seen_response);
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

static void count_miss(struct mirror_schemas *s, bool is_miss)
{
    struct subject_state *subject = s->id.subject;
    const struct schema_range versions =
        schema_store_versions(image_schemas(s->core->image), bytes_of(subject->name));
    const uint32_t doublings_max = versions.first < versions.end ? 0 : IGNORE_DOUBLINGS;

    subject->misses = is_miss ? MIN(subject->misses + 1, MISSES_MAX + doublings_max) : 0;
    if (subject->misses >= MISSES_MAX) {
        subject->ignored_until_us =
            s->core->now_us + backoff(IGNORE_US, UINT64_MAX, subject->misses - MISSES_MAX);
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
    char *text = s->id.subject->held_reason;

    s->id.subject->held_hash = s->id.hash;
    s->id.subject->held_until_us = s->core->now_us + HELD_US;
    if (result == SCHEMA_CONFLICT) {
        (void)snprintf(text, HELD_REASON_BYTES,
                       "The next records have schema id %d, which means another schema here. Use a "
                       "cluster without that schema. If the mirror's consumers use the source's "
                       "registry, alter the link with --skip schemas.",
                       s->id.field.id);
    } else if (result == SCHEMA_UNKNOWN && s->id.may_be_accepted) {
        (void)snprintf(text, HELD_REASON_BYTES, UNCONFIRMED_FORMAT, s->id.field.id, s->holder.at);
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
            s->id.field.id, cause);
    }
}

static bool must_hold(const struct mirror_schemas *s, enum schema_copy_result result)
{
    /* Another link may have stored a schema with this id during the copy. */
    const bool is_ambiguous = !s->id.is_unique && schema_copy_resolves(s->core, &s->id.field);

    return result == SCHEMA_CONFLICT || result == SCHEMA_UNANSWERED ||
           (result != SCHEMA_COPIED && s->id.is_suspect) ||
           (result == SCHEMA_REFUSED && is_ambiguous);
}

static void copy_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct mirror_schemas *s = owner;
    const struct found_id *id = &s->id;

    ASSERT(s->copy != NULL);
    s->copy = NULL;
    if (result == SCHEMA_COPIED && !id_set_has(&id->subject->confirmed, id->hash)) {
        id_set_add(&id->subject->confirmed, id->hash);
    }
    if (result == SCHEMA_UNANSWERED && !s->gives_up) {
        count_failure(s);
        return;
    }
    s->failing_us = s->gives_up ? s->failing_us : 0;
    if (must_hold(s, result)) {
        s->suspended_until_us = 0; /* giving up does not help these records */
        hold(s, result, reason);
        return;
    }
    /* A Weir source refuses only ids that exist. A named registry may refuse the login itself. */
    const bool may_be_binary =
        (s->gives_up || s->has_url) && !missing_schema_may_collide(&id->field);

    if (!id_set_has(&id->subject->missed, id->hash)) {
        count_miss(s, result == SCHEMA_UNKNOWN || (result == SCHEMA_REFUSED && may_be_binary));
    }
    id_set_put(result == SCHEMA_UNKNOWN ? &id->subject->missed : &id->subject->admitted,
               (struct id_entry){id->hash, s->asked_at});
    if (result == SCHEMA_REFUSED && !schema_copy_resolves(s->core, &id->field)) {
        log_missing(s, id->subject->name, reason);
    }
}

static void start_copy(const struct mirror_fetcher *f, const struct found_id *id,
                       const struct link_record *link)
{
    struct mirror_schemas *s = f->client->schemas;

    s->id = *id;
    s->has_url = link->registry_url.len > 0;
    (void)schema_holder_of_link(&s->holder, link);
    s->asked_at = f->client->mirrors->responses;
    s->began_us = s->core->now_us;
    s->gives_up = s->core->now_us < s->suspended_until_us;
    s->copy =
        schema_copy_start(&(struct schema_copy_options){.core = s->core,
                                                        .link_id = f->client->link_id,
                                                        .source = f->client->source,
                                                        .broker = f->broker,
                                                        .subject = bytes_of(id->subject->name),
                                                        .field = id->field,
                                                        .gives_up = s->gives_up,
                                                        .done = copy_ended,
                                                        .owner = s});
}

static void reservation_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct mirror_schemas *s = owner;

    s->copy = NULL;
    if (result == SCHEMA_UNANSWERED) {
        hold(s, result, reason);
    }
}

static void source_responded(struct source_ids *source, enum source_ids_outcome outcome)
{
    struct mirror_schemas *s = CONTAINER_OF(source, struct mirror_schemas, source);

    if (outcome == SOURCE_IDS_LISTED) {
        s->failing_us = 0;
    } else if (outcome == SOURCE_IDS_REGISTRY_FAILED) {
        count_failure(s);
    } else {
        s->retry_us = s->core->now_us + RETRY_US;
    }
}

/* ---- scanning ---- */

static bool is_busy(const struct mirror_schemas *s)
{
    return s->copy != NULL || s->source.state != SOURCE_IDS_IDLE || s->core->now_us < s->retry_us;
}

static struct found_id look_up(const struct scan *scan, bool is_key, const struct wire_field *field,
                               uint64_t hash)
{
    const struct core *c = scan->mirror->partition->core;
    const bool may_be_number = is_key && field->data.len + WIRE_FORMAT_ID_BYTES == sizeof(int64_t);
    struct found_id id = {.subject = scan->sides[is_key].subject,
                          .field = {.has_guid = field->has_guid,
                                    .is_in_header = field->is_in_header,
                                    .id = field->id,
                                    .guid = field->guid},
                          .hash = hash,
                          .resolves = schema_copy_resolves(c, field),
                          .is_unique = field->has_guid || schema_id_is_from_range(field->id)};

    id.is_own = id.resolves && is_registered(c, id.subject->name, field);
    id.is_listed =
        missing_schema_is_listed(image_schemas(c->image), bytes_of(id.subject->name), field);
    id.may_be_accepted = id.is_own || may_be_number;
    const bool is_accepted = id.may_be_accepted && schema_reservation_of_link(
                                                       c->image, scan->link) == SCHEMA_IDS_RELEASED;

    id.is_suspect = id.resolves && !id.is_unique && (!is_accepted || id.is_listed);
    return id;
}

/* Decides about an id whose meaning on the source stays unknown. Returns what mirror_schemas_await() does. */
static enum err pass_unknown(struct scan *scan, struct subject_state *subject, uint64_t hash)
{
    struct mirror_schemas *s = scan->mirror->client->schemas;

    if (scan->may_pass_unknown ||
        schema_reservation_of_link(s->core->image, scan->link) != SCHEMA_IDS_FREE) {
        scan->may_pass_unknown = true;
        return OK;
    }
    if (hash == subject->held_hash && s->core->now_us < subject->held_until_us) {
        return fail(ERR_USAGE, "%s", subject->held_reason);
    }
    if (scan->may_ask && !is_busy(s)) {
        s->id = (struct found_id){.subject = subject, .hash = hash};
        s->copy =
            schema_copy_start(&(struct schema_copy_options){.core = s->core,
                                                            .link_id = scan->link->link_id,
                                                            .subject = bytes_of(subject->name),
                                                            .only_reserves = true,
                                                            .done = reservation_ended,
                                                            .owner = s});
    }
    return ERR_LIMIT;
}

/* Decides about an id that is not admitted yet. Returns what mirror_schemas_await() does. */
static enum err check_id(struct scan *scan, struct found_id id)
{
    const struct mirror_partition *m = scan->mirror;
    struct mirror_schemas *s = m->client->schemas;
    struct subject_state *subject = id.subject;
    const bool has_url = scan->link->registry_url.len > 0;

    if (id.resolves && !id.is_listed && id_set_has(&subject->confirmed, id.hash)) {
        id_set_add(&subject->admitted, id.hash);
        return OK;
    }
    if (!has_url && s->source.kind == SOURCE_OTHER) {
        if (id.is_suspect && id.may_be_accepted && !id.is_listed) {
            (void)schema_holder_of_link(&s->holder, scan->link);
            return fail(ERR_USAGE, UNCONFIRMED_FORMAT, id.field.id, s->holder.at);
        }
        return !id.is_suspect
                   ? pass_unknown(scan, subject, id.hash)
                   : fail(ERR_USAGE,
                          "Schema id %d may mean another schema here. Alter the link with "
                          "--source-registry to compare them, or with --skip schemas to "
                          "copy the records anyway.",
                          id.field.id);
    }
    if (id.hash == subject->held_hash && s->core->now_us < subject->held_until_us) {
        return fail(ERR_USAGE, "%s", subject->held_reason);
    }
    const bool may_ignore =
        !id.resolves && !id.field.is_in_header &&
        (s->core->now_us < subject->ignored_until_us || id_set_has(&subject->missed, id.hash));

    if (may_ignore && (has_url || s->core->now_us < s->suspended_until_us)) {
        source_ids_guess(&s->source); /* the step `schemas` copies all of a named registry */
    }
    const bool has_blocks = source_ids_are_current(&s->source, m);

    if (may_ignore && has_blocks && !source_ids_may_have(&s->source, &id.field)) {
        return pass_unknown(scan, subject, id.hash);
    }
    if (id.is_own && id.is_unique) {
        return OK;
    }
    if (!scan->may_ask || is_busy(s)) {
        return ERR_LIMIT;
    }
    if (!has_url && s->source.kind == SOURCE_UNKNOWN) {
        source_ids_probe(&s->source, m->fetcher);
    } else if (may_ignore && !has_blocks) {
        scan->makes_progress = true;
        s->began_us = s->core->now_us;
        source_ids_list(&s->source, m->fetcher);
    } else {
        scan->makes_progress = s->failing_us == 0 && id.hash != subject->held_hash;
        start_copy(m->fetcher, &id, scan->link);
    }
    return ERR_LIMIT;
}

static enum err check_field(struct scan *scan, bool is_key, const struct wire_field *field)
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
    side->passed = hash; /* if the id does not pass, the scan ends anyway */
    if (!is_settled(side->subject, hash, m)) {
        return check_id(scan, look_up(scan, is_key, field, hash));
    }
    return id_set_has(&side->subject->admitted, hash) ? OK
                                                      : pass_unknown(scan, side->subject, hash);
}

static void visit(struct batch_copy_visitor *visitor, const struct record *record)
{
    struct scan *scan = CONTAINER_OF(visitor, struct scan, visitor);
    struct wire_field field;

    if (scan->verdict == OK && wire_format_may_have_id(record, record->key) &&
        wire_format_find(record, true, &field)) {
        scan->verdict = check_field(scan, true, &field);
    }
    if (scan->verdict == OK && wire_format_may_have_id(record, record->value) &&
        wire_format_find(record, false, &field)) {
        scan->verdict = check_field(scan, false, &field);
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

enum err mirror_schemas_check(struct mirror_partition *m, const struct batch *b, size_t *bytes)
{
    struct scan scan = {.mirror = m};

    /* Records that are fetched again keep their number, so that a slow registry's answers stay valid for them. */
    if (batch_next_offset(&b->header) > m->seen_end) {
        m->seen_end = MAX(m->source_end, batch_next_offset(&b->header));
        m->seen_response = m->fetcher->response_number;
    }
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
        source_ids_deinit(&s->source);
        forget_subjects(s);
        map_deinit(&s->subjects);
        mem_free(s);
    }
}
