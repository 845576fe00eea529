/* broker/metadata/id_skip.c: writes the records that skip ids.
 *
 * The distance is random, because two copies of one state may both skip.
 */
#include "broker/metadata/id_skip.h"

#include "broker/core/node.h"
#include "broker/image/backup_state.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/schema_ids.h"
#include "broker/image/schema_reservation.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/producer_id_floor.h"
#include "broker/metadata/schema_records.h"

#define PRODUCER_ID_GAP    (INT64_C(1) << 40)
#define PRODUCER_ID_SPREAD (UINT64_C(1) << 46)

int64_t producer_id_after_skip(struct env *env, int64_t next_producer_id)
{
    return next_producer_id + PRODUCER_ID_GAP + (int64_t)(env_random(env) % PRODUCER_ID_SPREAD);
}

/* The change that sets one of a holder's two marks, or removes it if `value` is null. */
static struct schema_change mark(struct schema_name_room *room, const char *prefix,
                                 struct bytes holder, struct bytes value)
{
    return (struct schema_change){
        SCHEMA_SETTING_PUT,
        .setting = {SCHEMA_SETTING_CONFIG, schema_reservation_scope(room, prefix, holder), value}};
}

static void put_mark(struct metadata *m, const char *prefix, struct bytes holder,
                     struct bytes value)
{
    struct schema_name_room room;
    const struct schema_change change = mark(&room, prefix, holder, value);

    if (image_allows(metadata_draft(m), FEATURE_LEVEL_2)) {
        metadata_put_schema_change(m, &change);
    }
}

void metadata_reserve_schema_ids(struct metadata *m, struct bytes holder)
{
    put_mark(m, SCHEMA_RESERVED_PREFIX, holder, SCHEMA_MARK_CONFIG);
    put_mark(m, SCHEMA_RELEASED_PREFIX, holder, BYTES_NULL);
}

void metadata_store_old_reservations(struct metadata *m)
{
    const struct image *image = metadata_draft(m);
    struct schema_name_room room;

    if (image_allows(image, FEATURE_LEVEL_5)) {
        return;
    }
    for (int32_t i = 0; i < image_record_count(image, RECORDS_LINK); i++) {
        const struct link_record *link = image_record_at(image, RECORDS_LINK, i);

        if (schema_link_is_unchecked(link) && schema_link_has_begun(image, link)) {
            put_mark(m, SCHEMA_RESERVED_PREFIX, schema_holder_of_link(&room, link),
                     SCHEMA_MARK_CONFIG);
        }
    }
    if (m->core->node->quorum_term > 0) { /* the quorum was rebuilt */
        put_mark(m, SCHEMA_RESERVED_PREFIX, SCHEMA_HOLDER_SELF, SCHEMA_MARK_CONFIG);
    }
}

static bool must_leave_range(const struct image *image, struct schema_change *out)
{
    return image_allows(image, FEATURE_LEVEL_2) &&
           schema_ids_leave_range(image_schemas(image), out);
}

void schema_ids_leave_range_in(struct image_edit *edit)
{
    struct schema_name_room scope;
    struct schema_change change;

    if (image_allows(image_edit_image(edit), FEATURE_LEVEL_2)) {
        change = mark(&scope, SCHEMA_RESERVED_PREFIX, SCHEMA_HOLDER_SELF, SCHEMA_MARK_CONFIG);
        image_edit_schemas(edit, &change);
        change = mark(&scope, SCHEMA_RELEASED_PREFIX, SCHEMA_HOLDER_SELF, BYTES_NULL);
        image_edit_schemas(edit, &change);
    }
    if (must_leave_range(image_edit_image(edit), &change)) {
        image_edit_schemas(edit, &change);
    }
}

void metadata_skip_schema_ids(struct metadata *m)
{
    struct schema_change change;

    if (must_leave_range(metadata_draft(m), &change)) {
        metadata_put_schema_change(m, &change);
    }
}

void metadata_skip_ids(struct metadata *m)
{
    /* Only the object store can bring back records that are newer than a backup's schemas. */
    if (image_record_count(metadata_draft(m), RECORDS_REMOTE_FOLDER) > 0 ||
        image_backup(metadata_draft(m)).state != BACKUP_OFF) {
        metadata_reserve_schema_ids(m, SCHEMA_HOLDER_SELF);
    }
    metadata_skip_schema_ids(m);
    metadata_put_producer_id_floor(m,
                                   producer_id_after_skip(m->core->env, m->producer_id_block_end));
}

void metadata_count_copy(struct metadata *m)
{
    const struct node *n = m->core->node;
    const struct image *draft = metadata_draft(m);
    const struct image_broker *self = image_broker_find(draft, n->broker_id);
    const struct uuid process = cluster_incarnation_id(image_cluster_id(draft), n->incarnation);

    if (n->is_restoring || !image_allows(draft, FEATURE_LEVEL_8) || image_is_inherited(draft) ||
        (m->core->peers != NULL && self != NULL && uuid_equal(self->incarnation, process))) {
        return;
    }
    const struct cluster_identity_record *old = image_cluster_identity(draft);
    struct cluster_identity_record record =
        old != NULL ? *old
                    : (struct cluster_identity_record){.identity = uuid_draw(m->core->env),
                                                       .is_after_rebuild = n->quorum_term > 0,
                                                       .cluster_id = image_cluster_id(draft)};

    record.copy_count++;
    metadata_put_record(m, &cluster_identity_record_message, &record);
}

void metadata_require_schema_range(struct metadata *m)
{
    struct schema_change change;

    if (image_allows(metadata_draft(m), FEATURE_LEVEL_2) &&
        schema_ids_require_range(image_schemas(metadata_draft(m)), &change)) {
        metadata_put_schema_change(m, &change);
    }
}
