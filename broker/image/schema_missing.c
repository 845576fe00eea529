/* broker/image/schema_missing.c: reads the list of missing schemas, and decides who may use a listed id.
 *
 * A consumer looks for an id in the default context, and under its topic's subject in every other context.
 */
#include "broker/image/schema_missing.h"

#include "base/sort.h"
#include "protocol/registry/schema_id_range.h"

static struct bytes topic_of(struct bytes subject)
{
    const uint8_t *hyphen = subject.len == 0 ? NULL : memrchr(subject.at, '-', subject.len);
    const size_t len = hyphen == NULL ? 0 : (size_t)(hyphen - subject.at);
    const struct bytes suffix = bytes_slice(subject, len, SIZE_MAX);

    return bytes_slice(
        subject, 0,
        bytes_equal(suffix, BYTES("-key")) || bytes_equal(suffix, BYTES("-value")) ? len : 0);
}

struct schema_missing schema_missing_parse(struct bytes scope)
{
    struct schema_missing entry = {0};
    int64_t id = 0;

    if (bytes_starts_with(scope, BYTES(SCHEMA_MISSING_PREFIX))) {
        entry.id_text = bytes_slice(scope, strlen(SCHEMA_MISSING_PREFIX), SIZE_MAX);
        entry.subject = bytes_take_until(&entry.id_text, '/');
        entry.topic = topic_of(entry.subject);
        entry.id =
            bytes_to_i64(entry.id_text, &id) == OK && id > 0 && id <= INT32_MAX ? (int32_t)id : 0;
    }
    return entry;
}

/* Orders the setting at a position before (negative), among (0) or after the configurations with the prefix. */
static int compare_at(const struct schema_store *s, int32_t at, struct bytes prefix)
{
    const struct stored_setting x = schema_store_setting_at(s, at);

    return x.kind == SCHEMA_SETTING_CONFIG
               ? bytes_compare(bytes_slice(x.scope, 0, prefix.len), prefix)
               : 1;
}

struct schema_range schema_missing_entries(const struct schema_store *s, struct bytes prefix)
{
    const int32_t count = schema_store_setting_count(s);

    return (struct schema_range){LOWER_BOUND(i, count, compare_at(s, i, prefix) < 0),
                                 LOWER_BOUND(i, count, compare_at(s, i, prefix) <= 0)};
}

struct schema_missing schema_missing_at(const struct schema_store *s, int32_t at)
{
    return schema_missing_parse(schema_store_setting_at(s, at).scope);
}

/* Returns NULL if the topic has no link any more. */
static const struct link_record *link_of(const struct image *image, struct bytes name)
{
    const struct image_topic *topic = image_topic_by_name(image, name);
    const struct mirror_record *mirror = topic == NULL ? NULL : image_mirror(image, topic->id);

    return mirror == NULL ? NULL : image_link_by_id(image, mirror->link_id);
}

bool schema_link_skips_schemas(const struct link_record *link)
{
    for (int32_t i = 0; link != NULL && i < link->skipped_steps.len; i++) {
        if (bytes_equal(link->skipped_steps.at[i], BYTES("schemas"))) {
            return true;
        }
    }
    return false;
}

bool schema_missing_is_at_risk(const struct image *image, struct schema_missing entry)
{
    return image != NULL && entry.id > 0 && !schema_id_is_from_range(entry.id) &&
           image_topic_by_name(image, entry.topic) != NULL &&
           !schema_link_skips_schemas(link_of(image, entry.topic));
}

/* Is this subject, which is not in the default context, named like the entry's? */
static bool is_namesake(struct bytes subject, struct schema_missing entry)
{
    const size_t prefix_len = schema_subject_context(subject).len + strlen("::");

    return bytes_equal(bytes_slice(subject, prefix_len, SIZE_MAX), entry.subject);
}

bool schema_missing_is_taken(const struct schema_store *s, struct schema_missing entry)
{
    struct stored_schema schema;
    bool is_taken = schema_store_schema(s, SCHEMA_DEFAULT_CONTEXT, entry.id, &schema);

    for (int32_t i = 0; !is_taken && i < schema_store_context_count(s); i++) {
        const struct schema_range uses =
            schema_store_uses(s, schema_store_context_at(s, i).name, entry.id);

        for (int32_t at = uses.first; !is_taken && at < uses.end; at++) {
            is_taken = is_namesake(schema_store_use_at(s, at).subject, entry);
        }
    }
    return is_taken && entry.id > 0;
}

/* Would storing the version change which schema a consumer of the entry's records gets? */
static bool would_resolve(const struct schema_store *s, struct schema_missing entry,
                          struct stored_version v)
{
    const struct bytes context = schema_subject_context(v.subject);
    const struct schema_range uses = schema_store_uses_in(s, v.subject, v.id);
    struct stored_schema existing;

    if (bytes_equal(context, SCHEMA_DEFAULT_CONTEXT)) {
        return !schema_store_schema(s, context, v.id, &existing);
    }
    return uses.first == uses.end && is_namesake(v.subject, entry);
}

enum err schema_missing_check_id(const struct image *image, const struct schema_store *s,
                                 const struct link_record *link, struct stored_version version)
{
    const struct schema_range all = schema_missing_entries(s, BYTES(SCHEMA_MISSING_PREFIX));

    for (int32_t at = all.first; at < all.end; at++) {
        const struct schema_missing entry = schema_missing_at(s, at);

        if (entry.id != version.id || !schema_missing_is_at_risk(image, entry) ||
            !would_resolve(s, entry, version)) {
            continue;
        }
        const struct link_record *other = link_of(image, entry.topic);

        if (link == NULL) {
            return fail(ERR_USAGE,
                        "stored records use id %d for a schema that is missing here. If this is "
                        "their schema: weir schema config --unset compatibility %.*s",
                        entry.id, BYTES_ARG(schema_store_setting_at(s, at).scope));
        }
        if (other == NULL) {
            return fail(ERR_USAGE,
                        "records from another source use id %d. To copy it anyway: weir schema "
                        "config --unset compatibility %.*s",
                        entry.id, BYTES_ARG(schema_store_setting_at(s, at).scope));
        }
        if (!schema_links_share_registry(link, other)) {
            return fail(ERR_USAGE,
                        "records from another source use id %d. If their consumers use that "
                        "source's registry: weir link alter %.*s --skip schemas",
                        entry.id, BYTES_ARG(other->name));
        }
    }
    return OK;
}

struct bytes schema_missing_link_target(struct arena *arena, struct bytes target,
                                        struct uuid link_id)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(link_id, id);
    return arena_format(arena, "%.*s%cweirLink=%s", BYTES_ARG(target),
                        bytes_find(target, '?') < 0 ? '?' : '&', id);
}

bool schema_links_share_registry(const struct link_record *a, const struct link_record *b)
{
    return uuid_equal(a->link_id, b->link_id) ||
           bytes_equal(a->source_cluster_id, b->source_cluster_id) ||
           (a->registry_url.len > 0 && bytes_equal(a->registry_url, b->registry_url));
}
