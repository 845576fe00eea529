/* broker/links/missing_schemas.c: reads the list of missing schemas, and tries its entries again.
 *
 * A retry is short, so that the other steps go on. It begins at a random entry, so that entries which keep failing hold up no others.
 */
#include "broker/links/missing_schemas.h"

#include "broker/image/schema_reservation.h"
#include "broker/links/link_steps.h"
#include "broker/links/schema_copy.h"

#include <stdio.h>

#define LINK_MARK "@" /* no topic's name has this character */

enum { COUNTED_ID_MAX = 1 << 20, FAILURES_MAX = 8, RETRY_US_MAX = 2 * US_PER_S };

/* ---- the list ---- */

struct bytes missing_schema_scope(char out[MISSING_SCHEMA_SCOPE_BYTES], struct bytes subject,
                                  const struct wire_field *field)
{
    char id[UUID_TEXT_BYTES + 1];

    if (field->has_guid) {
        uuid_text(field->guid, id);
    } else {
        (void)snprintf(id, sizeof(id), "%d", field->id);
    }
    (void)snprintf(out, MISSING_SCHEMA_SCOPE_BYTES, SCHEMA_MISSING_PREFIX "%.*s/%s",
                   BYTES_ARG(subject), id);
    return bytes_of(out);
}

struct bytes missing_schema_link_subject(char out[MISSING_SCHEMA_SCOPE_BYTES],
                                         const struct link_record *link)
{
    (void)snprintf(out, MISSING_SCHEMA_SCOPE_BYTES, LINK_MARK "%.*s", BYTES_ARG(link->name));
    return link_skips_step(link, &link_record_name_check) ? BYTES("") : bytes_of(out);
}

bool missing_schema_may_collide(const struct wire_field *field)
{
    return !field->has_guid && field->id <= COUNTED_ID_MAX;
}

bool missing_schema_is_listed(const struct schema_store *s, struct bytes subject,
                              const struct wire_field *field)
{
    char scope[MISSING_SCHEMA_SCOPE_BYTES];

    return schema_store_setting(s, SCHEMA_SETTING_CONFIG,
                                missing_schema_scope(scope, subject, field))
               .at != NULL;
}

static int32_t count_of(const struct schema_store *s, struct bytes name, const char *suffix)
{
    char prefix[MISSING_SCHEMA_SCOPE_BYTES];

    (void)snprintf(prefix, sizeof(prefix), SCHEMA_MISSING_PREFIX "%.*s%s/", BYTES_ARG(name),
                   suffix);
    const struct schema_range entries = schema_missing_entries(s, bytes_of(prefix));

    return entries.end - entries.first;
}

int32_t missing_schemas_of_subject(const struct schema_store *s, struct bytes subject)
{
    return count_of(s, subject, "");
}

int32_t missing_schemas_of_topic(const struct schema_store *s, struct bytes topic)
{
    return count_of(s, topic, "-key") + count_of(s, topic, "-value");
}

struct bytes missing_schema_topic(struct bytes subject)
{
    const struct bytes suffix =
        bytes_ends_with(subject, BYTES("-key")) ? BYTES("-key") : BYTES("-value");

    return bytes_slice(subject, 0, bytes_ends_with(subject, suffix) ? subject.len - suffix.len : 0);
}

enum err missing_schemas_check_id(const struct image *image, const struct link_record *link,
                                  int32_t id)
{
    const struct stored_version version = {.subject = BYTES(""), .id = id};

    if (id <= 0) {
        return OK;
    }
    TRY(schema_missing_check_id(image, image_schemas(image), link, version));
    return schema_reservation_check(image, image_schemas(image),
                                    (struct schema_supplier){.link = link}, version);
}

/* ---- trying again ---- */

void missing_schemas_report_conflict(struct task *t, struct bytes subject, int32_t id)
{
    if (bytes_starts_with(subject, BYTES(LINK_MARK))) {
        task_fail(t,
                  "The source's schema id %d, of a subject that names no topic, means another "
                  "schema here. Mirrored records with it would be decoded wrongly. Use a cluster "
                  "without that schema. If no mirror has such records, use --skip "
                  "record-name-check (below feature level 5, --skip schemas).",
                  id);
        return;
    }
    task_fail(t,
              "The source's schema id %d of %.*s means another schema here, so records with it "
              "would be decoded wrongly. Use a cluster without that schema, or use --skip schemas "
              "and let the mirrors' consumers use the source's registry.",
              id, SOURCE_TEXT(subject));
}

/* Returns false if the entry is not for this step's topics, or is invalid because a client wrote it. */
static bool read_entry(struct missing_schemas_retry *r, int32_t at)
{
    const struct step_context *context = context_of(r->task);
    char name[MISSING_SCHEMA_SCOPE_BYTES];

    r->entry = schema_missing_at(image_schemas(context->image), at);
    r->field =
        (struct wire_field){.has_guid = r->entry.id_text.len == UUID_TEXT_BYTES, .id = r->entry.id};
    const bool is_own =
        step_find_topic(context, r->entry.topic) != NULL ||
        (r->entry.subject.len > 0 &&
         bytes_equal(r->entry.subject, missing_schema_link_subject(name, context->link)));

    return is_own && (r->field.has_guid ? uuid_parse(r->entry.id_text, &r->field.guid) == OK
                                        : r->field.id > 0);
}

static void retry_next(struct missing_schemas_retry *r);

static void copy_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct missing_schemas_retry *r = owner;

    r->copy = NULL;
    if (result == SCHEMA_CONFLICT) {
        r->failures++;
        missing_schemas_report_conflict(r->task, r->entry.subject, r->field.id);
    } else if (result != SCHEMA_COPIED && result != SCHEMA_UNKNOWN) {
        r->failures++;
        task_fail(
            r->task,
            "Records use the schema %.*s for %.*s, which is missing here. Fix the cause, or do "
            "without schemas with --skip schemas. The cause: %s",
            BYTES_ARG(r->entry.id_text), SOURCE_TEXT(r->entry.subject), reason);
    }
    retry_next(r);
}

static void retry_next(struct missing_schemas_retry *r)
{
    const struct step_context *context = context_of(r->task);
    const int32_t count = r->entries.end - r->entries.first;
    struct schema_copy_options options = {.core = context->core,
                                          .link_id = context->link->link_id,
                                          .source = context->source,
                                          .broker = OUTBOUND_ANY_BROKER,
                                          .done = copy_ended,
                                          .owner = r};

    while (r->visited < count && r->failures < FAILURES_MAX) {
        if (!read_entry(r, r->entries.first + (r->first + r->visited++) % count)) {
            continue;
        }
        options.subject = r->entry.subject;
        options.field = r->field;
        r->copy = context->core->now_us < r->until_us ? schema_copy_start(&options) : NULL;
        if (r->copy != NULL) {
            return;
        }
        task_fail(r->task, "The schemas of some records are still being copied.");
        break;
    }
    step_finish(r->task);
}

void missing_schemas_retry(struct missing_schemas_retry *r, struct task *t)
{
    const struct step_context *context = context_of(t);
    const struct schema_store *s = image_schemas(context->image);

    *r = (struct missing_schemas_retry){.task = t,
                                        .entries =
                                            schema_missing_entries(s, BYTES(SCHEMA_MISSING_PREFIX)),
                                        .until_us = context->core->now_us + RETRY_US_MAX};
    if (context->is_dry_run || r->entries.first == r->entries.end) {
        step_finish(t);
        return;
    }
    r->first =
        (int32_t)(env_random(context->core->env) % (uint64_t)(r->entries.end - r->entries.first));
    retry_next(r);
}
