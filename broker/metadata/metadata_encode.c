/* broker/metadata/metadata_encode.c: the binary format of metadata records.
 *
 * FORMAT   A record's key is null. Its value uses Kafka's metadata framing: uvarint frame version 1, uvarint record
 *          type (the apiKey of the schema), uvarint record version, then the message.
 * OWNER    No state; any thread.
 * FAILURE  ERR_LIMIT if the batch is full; ERR_NOMEM.
 */
#include "broker/metadata/metadata_encode.h"

void metadata_fill_topic(struct topic_record *r, struct uuid id, struct bytes name)
{
    message_init(&topic_record_message, r);
    r->name = name;
    r->topic_id = id;
}

void metadata_fill_config(struct config_record *r, int8_t resource_type, struct bytes resource,
                          const struct image_config *config)
{
    message_init(&config_record_message, r);
    r->resource_type = resource_type;
    r->resource_name = resource;
    r->name = config->key;
    r->value = config->value;
}

void metadata_fill_producer_ids(struct producer_ids_record *r, int32_t broker_id,
                                int64_t next_producer_id)
{
    message_init(&producer_ids_record_message, r);
    r->broker_id = broker_id;
    r->next_producer_id = next_producer_id;
}

void metadata_fill_feature(struct feature_level_record *r, struct bytes name, int16_t level)
{
    message_init(&feature_level_record_message, r);
    r->name = name;
    r->feature_level = level;
}

enum err metadata_encode(struct arena *arena, const struct message_info *m, const void *record,
                         struct batch_builder *out)
{
    size_t room = message_size(m, m->last, record) + 3 * (size_t)WIRE_UVARINT_BYTES_MAX;
    uint8_t *at = arena_alloc(arena, room);

    if (at == NULL) {
        return fail(ERR_NOMEM, "no memory for a metadata record");
    }
    struct wire_writer w = {at, at + room};
    wire_put_uvarint(&w, METADATA_FRAME_VERSION);
    wire_put_uvarint(&w, (uint32_t)m->key);
    wire_put_uvarint(&w, (uint32_t)m->last);
    message_write(&w, m, m->last, record);
    return batch_builder_add(
        out, &(struct batch_builder_record){.timestamp_ms = 0, .value = {at, (size_t)(w.at - at)}});
}
