/* broker/metadata/metadata_records.c: the records of one change, and those of a log.
 *
 * WHY      What is logged and what it means cannot differ: each record is applied as it is encoded, by what a replay
 *          uses, too (broker/metadata/metadata_apply.c).
 * FORMAT   See broker/metadata/metadata_encode.c.
 * FAILURE  Sticky in writer->err.
 */
#include "broker/metadata/metadata_records.h"

#include "broker/metadata/broker_record.h"
#include "broker/metadata/metadata_apply.h"
#include "broker/metadata/metadata_encode.h"
#include "broker/metadata/partition_record.h"

enum { METADATA_ARENA_BYTES = 64 << 20 };

enum err metadata_writer_begin(struct metadata_writer *w, const struct config *config,
                               const struct image *base)
{
    *w = (struct metadata_writer){.begun = true};
    arena_init(&w->arena, METADATA_ARENA_BYTES);
    batch_builder_init(&w->builder, METADATA_BATCH_BYTES_MAX);
    w->err = metadata_applier_new(config, base, &w->arena, &w->applier);
    return w->err;
}

void metadata_writer_drop(struct metadata_writer *w)
{
    if (!w->begun) {
        return;
    }
    metadata_applier_free(w->applier);
    batch_builder_deinit(&w->builder);
    arena_deinit(&w->arena);
    *w = (struct metadata_writer){0};
}

enum err metadata_writer_error(const struct metadata_writer *w)
{
    return w->err == OK && w->arena.exhausted ? ERR_NOMEM : w->err;
}

int32_t metadata_writer_record_count(const struct metadata_writer *w)
{
    return w->record_count;
}

struct image_edit *metadata_writer_edit(struct metadata_writer *w)
{
    return metadata_applier_edit(w->applier);
}

int64_t metadata_writer_next_producer_id(const struct metadata_writer *w)
{
    return metadata_applier_next_producer_id(w->applier);
}

/* ---- writing ---- */

void metadata_write_record(struct metadata_writer *w, const struct message_info *m,
                           const void *record)
{
    w->err = metadata_writer_error(w);
    if (w->err == OK && !metadata_record_is_allowed(w->applier, m)) {
        w->err = fail(ERR_UNSUPPORTED, "cannot write a %s: " FEATURE_LEVEL_ADVICE, m->name);
    }
    if (w->err == OK) {
        w->err = metadata_encode(&w->arena, m, record, &w->builder);
    }
    if (w->err == OK) {
        w->record_count++;
        w->err = metadata_apply(w->applier, m, record);
    }
}

void metadata_write_topic(struct metadata_writer *w, struct uuid id, struct bytes name)
{
    struct topic_record r;

    metadata_fill_topic(&r, id, name);
    metadata_write_record(w, &topic_record_message, &r);
}

void metadata_write_partition(struct metadata_writer *w, struct uuid topic_id, int32_t partition,
                              const struct image_partition *p)
{
    struct partition_record r;

    partition_to_record(&r, topic_id, partition, p, &w->arena);
    metadata_write_record(w, &partition_record_message, &r);
}

void metadata_write_partition_change(struct metadata_writer *w, const struct image_topic *topic,
                                     int32_t partition, const struct image_partition *now)
{
    struct partition_change_record r;

    if (w->err == OK && now->takeover.term != topic->partitions[partition].takeover.term &&
        !image_allows(image_edit_image(metadata_writer_edit(w)), FEATURE_LEVEL_1)) {
        w->err = fail(ERR_UNSUPPORTED, "cannot record a takeover: " FEATURE_LEVEL_ADVICE);
        return;
    }
    message_init(&partition_change_record_message, &r);
    r.topic_id = topic->id;
    r.partition_id = partition;
    partition_to_change(&r, &topic->partitions[partition], now, &w->arena);
    metadata_write_record(w, &partition_change_record_message, &r);
}

void metadata_write_config(struct metadata_writer *w, enum image_resource_type type,
                           struct bytes name, const struct image_config *config)
{
    struct config_record r;

    metadata_fill_config(&r, (int8_t)type, name, config);
    metadata_write_record(w, &config_record_message, &r);
}

void metadata_write_remove_topic(struct metadata_writer *w, struct uuid id)
{
    struct remove_topic_record r;

    message_init(&remove_topic_record_message, &r);
    r.topic_id = id;
    metadata_write_record(w, &remove_topic_record_message, &r);
}

void metadata_write_producer_ids(struct metadata_writer *w, int32_t broker_id,
                                 int64_t next_producer_id)
{
    struct producer_ids_record r;

    metadata_fill_producer_ids(&r, broker_id, next_producer_id);
    metadata_write_record(w, &producer_ids_record_message, &r);
}

void metadata_write_broker(struct metadata_writer *w, const struct image_broker *broker)
{
    struct register_broker_record r;

    broker_to_record(&r, broker, &w->arena);
    metadata_write_record(w, &register_broker_record_message, &r);
}

void metadata_write_broker_change(struct metadata_writer *w, const struct image_broker *old,
                                  const struct image_broker *now)
{
    struct broker_registration_change_record r;

    broker_to_change(&r, old, now);
    metadata_write_record(w, &broker_registration_change_record_message, &r);
}

void metadata_write_remove_broker(struct metadata_writer *w, const struct image_broker *broker)
{
    struct unregister_broker_record r;

    message_init(&unregister_broker_record_message, &r);
    r.broker_id = broker->id;
    r.broker_epoch = broker->epoch;
    metadata_write_record(w, &unregister_broker_record_message, &r);
}

void metadata_write_feature(struct metadata_writer *w, struct bytes name, int16_t level)
{
    struct feature_level_record r;

    metadata_fill_feature(&r, name, level);
    metadata_write_record(w, &feature_level_record_message, &r);
}

enum err metadata_writer_finish(struct metadata_writer *w, int64_t now_ms, int64_t base_offset,
                                struct bytes *batch, const struct image **image)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct buf out;

    TRY(metadata_writer_error(w));
    options.base_offset = base_offset;
    options.attributes = BATCH_LOG_APPEND_TIME;
    options.append_time_ms = now_ms;
    buf_init(&out, METADATA_BATCH_BYTES_MAX + BATCH_HEADER_BYTES);
    enum err e = batch_builder_finish(&w->builder, &options, &out);
    *batch = e == OK ? arena_copy(&w->arena, buf_view(&out)) : BYTES_NULL;
    buf_deinit(&out);
    TRY(e != OK ? e : metadata_writer_error(w));
    return metadata_writer_replayed(w, base_offset + w->record_count, image);
}

/* ---- replay ---- */

static enum err replay_record(struct metadata_writer *w, struct bytes value)
{
    struct wire_reader r = wire_reader_of(value);
    uint32_t frame = wire_uvarint(&r), key = wire_uvarint(&r), version = wire_uvarint(&r);
    const struct message_info *m = metadata_record_type(key);

    if (r.err != OK || frame < METADATA_FRAME_VERSION || key > INT16_MAX || version > INT16_MAX) {
        return fail(ERR_CORRUPT, "metadata: a record header is malformed");
    }
    if (frame > METADATA_FRAME_VERSION || m == NULL || (int16_t)version > m->last) {
        return fail(ERR_UNSUPPORTED,
                    "the metadata was written by a newer version of Weir (record type %u, version "
                    "%u): run that version on this node",
                    key, version);
    }
    void *record = arena_alloc(&w->arena, m->body->bytes);
    if (record == NULL) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    enum err e = message_read(&r, &w->arena, m, (int16_t)version, record);
    if (e != OK) {
        return e == ERR_NOMEM ? e : fail(ERR_CORRUPT, "metadata: a %s is malformed", m->name);
    }
    return metadata_apply(w->applier, m, record);
}

enum err metadata_writer_replay(struct metadata_writer *w, struct bytes batch)
{
    struct batch_header header;
    struct record_reader reader;
    struct record record;
    enum err e;

    if (batch_header_read(batch, &header) != OK || batch_codec(&header) != 0) {
        return fail(ERR_CORRUPT, "metadata: a batch is malformed");
    }
    record_reader_init(&reader, batch_records(batch), header.record_count);
    while ((e = record_next(&reader, &record)) == OK) {
        TRY(replay_record(w, record.value));
    }
    metadata_apply_flush(w->applier);
    if (metadata_writer_error(w) == OK) {
        arena_reset(&w->arena); /* a long log needs no more memory than its largest batch */
    }
    return e == ERR_NOT_FOUND ? OK : fail(ERR_CORRUPT, "metadata: a record is malformed");
}

enum err metadata_writer_replayed(struct metadata_writer *w, int64_t version,
                                  const struct image **image)
{
    TRY(metadata_writer_error(w));
    return metadata_applier_finish(w->applier, version, image);
}
