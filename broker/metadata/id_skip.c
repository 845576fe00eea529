/* broker/metadata/id_skip.c: writes the records that skip ids.
 *
 * The distance is random, because two copies of one state may both skip.
 */
#include "broker/metadata/id_skip.h"

#include "broker/image/schema_ids.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/producer_id_floor.h"
#include "broker/metadata/schema_records.h"

#define PRODUCER_ID_GAP    (INT64_C(1) << 40)
#define PRODUCER_ID_SPREAD (UINT64_C(1) << 46)

int64_t producer_id_after_skip(struct env *env, int64_t next_producer_id)
{
    return next_producer_id + PRODUCER_ID_GAP + (int64_t)(env_random(env) % PRODUCER_ID_SPREAD);
}

static bool must_leave_range(const struct image *image, struct schema_change *out)
{
    return image_allows(image, FEATURE_LEVEL_2) &&
           schema_ids_leave_range(image_schemas(image), out);
}

void schema_ids_leave_range_in(struct image_edit *edit)
{
    struct schema_change change;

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
    metadata_skip_schema_ids(m);
    metadata_put_producer_id_floor(m,
                                   producer_id_after_skip(m->core->env, m->producer_id_block_end));
}

void metadata_require_schema_range(struct metadata *m)
{
    struct schema_change change;

    if (image_allows(metadata_draft(m), FEATURE_LEVEL_2) &&
        schema_ids_require_range(image_schemas(metadata_draft(m)), &change)) {
        metadata_put_schema_change(m, &change);
    }
}
