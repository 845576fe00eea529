/* broker/controller/pins.c: a topic has one record with a bit per partition, so pinning a large topic adds little metadata.
 *
 * A pin is written in the same batch as the assignment that it protects.
 */
#include "broker/controller/pins.h"

#include "broker/image/balancer_intents.h"
#include "broker/metadata/metadata_internal.h"

#include <limits.h>

struct pins_edit pins_begin(struct metadata *m, struct uuid topic_id, int32_t partition_count)
{
    struct pins_edit e = {.metadata = m, .topic_id = topic_id};

    if (!image_allows(metadata_draft(m), FEATURE_LEVEL_6) ||
        metadata_writer_error(&m->writer) != OK) {
        return e;
    }
    /* Unlike the draft, the edit has the earlier records of this decision. */
    const struct bytes old =
        image_pins(image_edit_image(metadata_writer_edit(&m->writer)), topic_id);

    e.len = MAX(old.len, (size_t)partition_count / CHAR_BIT + 1);
    e.bits = arena_alloc(&m->writer.arena, e.len);
    if (e.bits != NULL) {
        memcpy(e.bits, old.at, old.len);
    }
    return e;
}

void pins_add(struct pins_edit *e, int32_t partition)
{
    if (e->bits != NULL && !pins_have((struct bytes){e->bits, e->len}, partition)) {
        ASSERT((size_t)partition / CHAR_BIT < e->len);
        e->bits[partition / CHAR_BIT] |= (uint8_t)(1U << (partition % CHAR_BIT));
        e->has_changed = true;
    }
}

static void put(struct metadata *m, struct uuid topic_id, struct bytes bits)
{
    metadata_put_record(
        m, &pinned_partitions_record_message,
        &(struct pinned_partitions_record){.topic_id = topic_id, .partitions = bits});
}

void pins_end(const struct pins_edit *e)
{
    if (e->has_changed) {
        put(e->metadata, e->topic_id, (struct bytes){e->bits, e->len});
    }
}

void pins_put_from(struct metadata *m, struct uuid topic_id, int32_t first, int32_t partition_count)
{
    struct pins_edit e = pins_begin(m, topic_id, partition_count);

    for (int32_t i = first; i < partition_count; i++) {
        pins_add(&e, i);
    }
    pins_end(&e);
}

void pins_remove(struct metadata *m, struct uuid topic_id)
{
    if (image_pins(metadata_draft(m), topic_id).len > 0) {
        put(m, topic_id, BYTES(""));
    }
}
