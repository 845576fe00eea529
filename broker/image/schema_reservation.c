/* broker/image/schema_reservation.c: finds the stored and the implied reservations.
 *
 * A link's holder is a hash of its source's cluster id, so it outlives the link, and the source cannot choose its characters.
 */
#include "broker/image/schema_reservation.h"

#include "base/crc32c.h"
#include "broker/image/features.h"
#include "broker/image/schema_missing.h"
#include "protocol/registry/schema_id_range.h"

#include <stdio.h>

struct bytes schema_holder_of_link(struct schema_name_room *room, const struct link_record *link)
{
    (void)snprintf(room->at, sizeof(room->at), "source-%08" PRIx32,
                   crc32c(0, link->source_cluster_id));
    return bytes_of(room->at);
}

struct bytes schema_reservation_scope(struct schema_name_room *room, const char *prefix,
                                      struct bytes holder)
{
    (void)snprintf(room->at, sizeof(room->at), "%s%.*s", prefix, BYTES_ARG(holder));
    return bytes_of(room->at);
}

static bool has_mark(const struct schema_store *s, const char *prefix, struct bytes holder)
{
    struct schema_name_room room;

    return schema_store_setting(s, SCHEMA_SETTING_CONFIG,
                                schema_reservation_scope(&room, prefix, holder))
               .at != NULL;
}

bool schema_link_has_begun(const struct image *image, const struct link_record *link)
{
    bool has_begun = link->source_cluster_id.len > 0;

    /* A source may report no cluster id. */
    for (int32_t i = 0; !has_begun && i < image_record_count(image, RECORDS_MIRROR); i++) {
        const struct mirror_record *mirror = image_record_at(image, RECORDS_MIRROR, i);

        has_begun = uuid_equal(mirror->link_id, link->link_id);
    }
    return has_begun;
}

bool schema_link_is_unchecked(const struct link_record *link)
{
    return !schema_link_skips_schemas(link) && (link->registry_url.len == 0 || link->ended);
}

enum schema_reservation schema_reservation_of_link(const struct image *image,
                                                   const struct link_record *link)
{
    struct schema_name_room room;
    const struct bytes holder = schema_holder_of_link(&room, link);
    const bool is_implied = !image_allows(image, FEATURE_LEVEL_5) && schema_link_is_unchecked(link);

    if (has_mark(image_schemas(image), SCHEMA_RELEASED_PREFIX, holder)) {
        return SCHEMA_IDS_RELEASED;
    }
    return is_implied || has_mark(image_schemas(image), SCHEMA_RESERVED_PREFIX, holder)
               ? SCHEMA_IDS_RESERVED
               : SCHEMA_IDS_FREE;
}

static bool excludes(const struct image *image, const struct schema_store *s, struct bytes holder,
                     struct schema_supplier from)
{
    struct schema_name_room room;

    for (int32_t i = 0; from.link != NULL && i < image_record_count(image, RECORDS_LINK); i++) {
        const struct link_record *link = image_record_at(image, RECORDS_LINK, i);

        if (schema_links_share_registry(from.link, link) &&
            bytes_equal(holder, schema_holder_of_link(&room, link))) {
            return false;
        }
    }
    return !bytes_equal(holder, from.snapshot) && !has_mark(s, SCHEMA_RELEASED_PREFIX, holder);
}

struct bytes schema_reservation_find(struct schema_name_room *room, const struct image *image,
                                     const struct schema_store *s, struct schema_supplier from)
{
    const struct schema_range stored = schema_missing_entries(s, BYTES(SCHEMA_RESERVED_PREFIX));

    for (int32_t at = stored.first; at < stored.end; at++) {
        const struct bytes holder = bytes_slice(schema_store_setting_at(s, at).scope,
                                                strlen(SCHEMA_RESERVED_PREFIX), SIZE_MAX);

        if (excludes(image, s, holder, from)) {
            return holder;
        }
    }
    for (int32_t i = 0; image != NULL && i < image_record_count(image, RECORDS_RESTORED_TOPIC);
         i++) {
        const struct restored_topic_record *topic =
            image_record_at(image, RECORDS_RESTORED_TOPIC, i);
        const struct bytes holder = topic->source.len > 0 ? topic->source : SCHEMA_HOLDER_UNKNOWN;

        if (excludes(image, s, holder, from)) {
            return holder;
        }
    }
    for (int32_t i = 0; image != NULL && i < image_record_count(image, RECORDS_LINK); i++) {
        const struct link_record *link = image_record_at(image, RECORDS_LINK, i);
        const struct bytes holder = schema_holder_of_link(room, link);

        if (schema_reservation_of_link(image, link) == SCHEMA_IDS_RESERVED &&
            excludes(image, s, holder, from)) {
            return holder;
        }
    }
    return BYTES_NULL;
}

/* A consumer looks for an id in its own context, and under its topic's subject in every other one. */
static bool takes_id(const struct schema_store *s, struct stored_version v)
{
    const struct bytes context = schema_subject_context(v.subject);
    const struct schema_range uses = schema_store_uses_in(s, v.subject, v.id);
    const bool names_topic =
        bytes_ends_with(v.subject, BYTES("-key")) || bytes_ends_with(v.subject, BYTES("-value"));
    struct stored_schema existing;

    return !schema_store_schema(s, context, v.id, &existing) ||
           (!bytes_equal(context, SCHEMA_DEFAULT_CONTEXT) && names_topic && uses.first == uses.end);
}

enum err schema_reservation_check(const struct image *image, const struct schema_store *s,
                                  struct schema_supplier from, struct stored_version version)
{
    struct schema_name_room room;

    if (schema_id_is_from_range(version.id) || !takes_id(s, version)) {
        return OK;
    }
    const struct bytes holder = schema_reservation_find(&room, image, s, from);

    return holder.at == NULL
               ? OK
               : fail(ERR_USAGE,
                      "stored records may use id %d. To allow it: " SCHEMA_RELEASE_COMMAND "%.*s",
                      version.id, BYTES_ARG(holder));
}
