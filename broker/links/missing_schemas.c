/* broker/links/missing_schemas.c: reads the list of missing schemas, and tries its entries again.
 *
 * A run is short, so that the other steps go on. It begins at a random entry, so that those which keep failing hold up no other.
 */
#include "broker/links/missing_schemas.h"

#include "broker/links/link_steps.h"
#include "broker/links/link_sync.h"
#include "broker/links/schema_copy.h"
#include "broker/links/schema_pass.h"
#include "protocol/registry/schema_id_range.h"

#include <stdio.h>

#define PREFIX    "weir-missing-schema/"
#define LINK_MARK "@" /* no topic's name has this character */

enum { COUNTED_ID_MAX = 1 << 20, RUN_FAILURES_MAX = 8, RUN_US = 2 * US_PER_S };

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
    (void)snprintf(out, MISSING_SCHEMA_SCOPE_BYTES, PREFIX "%.*s/%s", BYTES_ARG(subject), id);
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

/* Where the scopes with this prefix begin or end. */
static int32_t bound_of(const struct schema_store *s, struct bytes prefix, bool is_end)
{
    int32_t low = 0, high = schema_store_setting_count(s);

    while (low < high) {
        const int32_t middle = low + (high - low) / 2;
        const struct stored_setting x = schema_store_setting_at(s, middle);

        if (x.kind == SCHEMA_SETTING_CONFIG && (bytes_compare(x.scope, prefix) < 0 ||
                                                (is_end && bytes_starts_with(x.scope, prefix)))) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static int32_t count_of(const struct schema_store *s, struct bytes name, const char *suffix)
{
    char prefix[MISSING_SCHEMA_SCOPE_BYTES];

    (void)snprintf(prefix, sizeof(prefix), PREFIX "%.*s%s/", BYTES_ARG(name), suffix);
    return bound_of(s, bytes_of(prefix), true) - bound_of(s, bytes_of(prefix), false);
}

int32_t missing_schemas_of_subject(const struct schema_store *s, struct bytes subject)
{
    return count_of(s, subject, "");
}

int32_t missing_schemas_of_topic(const struct schema_store *s, struct bytes topic)
{
    return count_of(s, topic, "-key") + count_of(s, topic, "-value");
}

/* Empty if the text ends otherwise. */
static struct bytes before(struct bytes text, const char *suffix)
{
    const size_t len = text.len - MIN(text.len, strlen(suffix));

    return bytes_slice(text, 0,
                       bytes_equal(bytes_slice(text, len, SIZE_MAX), bytes_of(suffix)) ? len : 0);
}

struct bytes missing_schema_topic(struct bytes subject)
{
    return before(subject, before(subject, "-key").len > 0 ? "-key" : "-value");
}

static struct bytes entry_at(const struct schema_store *s, int32_t at)
{
    return bytes_slice(schema_store_setting_at(s, at).scope, strlen(PREFIX), SIZE_MAX);
}

enum err missing_schemas_check_id(const struct image *image, const struct link_record *link,
                                  int32_t id)
{
    const struct schema_store *s = image_schemas(image);
    const int32_t end = bound_of(s, BYTES(PREFIX), true);
    char suffix[sizeof("/-2147483648")];
    struct stored_schema here;

    if (id <= 0 || schema_id_is_from_range(id) ||
        schema_store_schema(s, SCHEMA_DEFAULT_CONTEXT, id, &here)) {
        return OK;
    }
    (void)snprintf(suffix, sizeof(suffix), "/%d", id);
    for (int32_t at = bound_of(s, BYTES(PREFIX), false); at < end; at++) {
        const struct bytes name = missing_schema_topic(before(entry_at(s, at), suffix));
        const struct image_topic *topic = name.len == 0 ? NULL : image_topic_by_name(image, name);
        const struct mirror_record *m = topic == NULL ? NULL : image_mirror(image, topic->id);
        const struct link_record *other = m == NULL ? NULL : image_link_by_id(image, m->link_id);

        if (topic != NULL && other == NULL) {
            return fail(ERR_USAGE,
                        "records from another source use id %d. To copy it anyway: weir schema "
                        "config --unset compatibility " PREFIX "%.*s",
                        id, BYTES_ARG(entry_at(s, at)));
        }
        if (other != NULL && !links_share_registry(link, other) &&
            !link_skips_step(other, &link_sync_schemas)) {
            return fail(ERR_USAGE,
                        "records from another source use id %d. If their consumers use that "
                        "source's registry: weir link alter %.*s --skip schemas",
                        id, BYTES_ARG(other->name));
        }
    }
    return OK;
}

/* ---- trying again ---- */

void missing_schemas_report_conflict(struct sync_call *call, struct bytes subject, int32_t id)
{
    if (bytes_starts_with(subject, BYTES(LINK_MARK))) {
        sync_fail(call,
                  "The source's schema id %d, of a subject that names no topic, means another "
                  "schema here. Mirrored records with it would be decoded wrongly. Use a cluster "
                  "without that schema. If no mirror has such records, use --skip "
                  "record-name-check (below feature level 5, --skip schemas).",
                  id);
        return;
    }
    sync_fail(call,
              "The source's schema id %d of %.*s means another schema here, so records with it "
              "would be decoded wrongly. Use a cluster without that schema, or use --skip schemas "
              "and let the mirrors' consumers use the source's registry.",
              id, SYNC_NAME(subject));
}

/* False if the entry is not for one of the run's topics. A client may have written it. */
static bool read_entry(struct missing_schemas_retry *r, int32_t at, struct wire_field *out)
{
    const struct link_run *run = r->call->run;
    const struct bytes name = entry_at(image_schemas(run->image), at);
    char link_subject[MISSING_SCHEMA_SCOPE_BYTES];
    int64_t id = 0;

    r->subject = bytes_slice(name, 0, (size_t)MAX(bytes_find(name, '/'), (ptrdiff_t)0));
    if (r->subject.len == 0 ||
        (sync_find_topic(run, missing_schema_topic(r->subject)) == NULL &&
         !bytes_equal(r->subject, missing_schema_link_subject(link_subject, run->link)))) {
        return false;
    }
    r->id = bytes_slice(name, r->subject.len + 1, SIZE_MAX);
    *out = (struct wire_field){.has_guid = r->id.len == UUID_TEXT_BYTES};
    if ((out->has_guid ? uuid_parse(r->id, &out->guid) : bytes_to_i64(r->id, &id)) != OK) {
        return false;
    }
    out->id = (int32_t)id;
    return out->id == id;
}

static void retry_next(struct missing_schemas_retry *r);

static void copy_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct missing_schemas_retry *r = owner;

    r->copy = NULL;
    if (result == SCHEMA_CONFLICT) {
        r->failures++;
        missing_schemas_report_conflict(r->call, r->subject, r->field.id);
    } else if (result != SCHEMA_COPIED && result != SCHEMA_UNKNOWN) {
        r->failures++;
        sync_fail(
            r->call,
            "Records use the schema %.*s for %.*s, which is missing here. Fix the cause, or do "
            "without schemas with --skip schemas. The cause: %s",
            BYTES_ARG(r->id), SYNC_NAME(r->subject), reason);
    }
    retry_next(r);
}

static void retry_next(struct missing_schemas_retry *r)
{
    const struct link_run *run = r->call->run;
    const int32_t count = r->entries.end - r->entries.first;
    struct schema_copy_options options = {.core = run->core,
                                          .link_id = run->link->link_id,
                                          .source = run->source,
                                          .broker = OUTBOUND_ANY_BROKER,
                                          .done = copy_ended,
                                          .owner = r};

    while (r->visited < count && r->failures < RUN_FAILURES_MAX) {
        if (!read_entry(r, r->entries.first + (r->first + r->visited++) % count, &r->field)) {
            continue;
        }
        options.subject = r->subject;
        options.field = r->field;
        r->copy = run->core->now_us < r->until_us ? schema_copy_start(&options) : NULL;
        if (r->copy != NULL) {
            return;
        }
        sync_fail(r->call, "The schemas of some records are still being copied.");
        break;
    }
    sync_finish(r->call);
}

void missing_schemas_retry(struct missing_schemas_retry *r, struct sync_call *call)
{
    const struct link_run *run = call->run;
    const struct schema_store *s = image_schemas(run->image);

    *r = (struct missing_schemas_retry){
        .call = call,
        .entries = {bound_of(s, BYTES(PREFIX), false), bound_of(s, BYTES(PREFIX), true)},
        .until_us = run->core->now_us + RUN_US};
    if (run->is_dry_run || r->entries.first == r->entries.end) {
        sync_finish(call);
        return;
    }
    r->first =
        (int32_t)(env_random(run->core->env) % (uint64_t)(r->entries.end - r->entries.first));
    retry_next(r);
}
