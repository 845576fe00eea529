/* broker/maps/durable_map_discard.c: writes the markers that record lost state.
 *
 * The markers are written to a new segment first, and the log start moves to that segment afterwards. So a crash in between leaves
 * the log corrupt, but never leaves it empty and without markers.
 */
#include "broker/maps/durable_map_discard.h"

#include "base/log.h"
#include "broker/image/internal_topics.h"
#include "broker/image/provisional.h"
#include "broker/maps/durable_map_table.h"
#include "broker/partition/machine.h"
#include "broker/partition/remote_log.h"
#include "protocol/batch_builder.h"
#include "protocol/wire.h"
#include "storage/plog_raft.h"
#include "storage/scrub.h"

enum { MARKS_BYTES_MAX = 32 << 20 };

struct marks {
    struct core *core;
    /* The remaining state; NULL if all state is discarded. */
    const struct durable_map_table *table;
    struct batch_builder builder;
    struct buf record, batch;
};

static enum err add_record(struct marks *m, const struct durable_map_record *r)
{
    struct batch_builder_record out = {.timestamp_ms = m->core->wall_ms};

    TRY(durable_map_record_encode(r, &m->record, &out.key, &out.value));
    return batch_builder_add(&m->builder, &out);
}

static enum err add_mark(struct marks *m, struct uuid topic_id, int32_t partition)
{
    struct durable_map_record r = {.type = DURABLE_MAP_RECORD_GROUP,
                                   .topic_id = topic_id,
                                   .partition = partition,
                                   .group_id = env_random(m->core->env) | 1,
                                   .bytes = BYTES("")};
    const struct stored_partition *stored =
        m->table == NULL ? NULL : durable_map_table_partition(m->table, topic_id, partition);
    const struct stored_group *old =
        stored == NULL ? NULL : durable_map_table_group(m->table, stored, r.bytes);
    uint8_t time[sizeof(uint64_t)];

    TRY(old == NULL ? add_record(m, &r) : OK);
    wire_store_u64(time, (uint64_t)m->core->wall_ms);
    r.type = DURABLE_MAP_RECORD_ENTRY;
    r.group_id = old == NULL ? r.group_id : old->id;
    r.bytes = (struct bytes){time, sizeof(time)};
    return add_record(m, &r);
}

int64_t durable_map_lost_ms(struct bytes marker)
{
    return marker.len == sizeof(uint64_t) ? (int64_t)wire_load_u64(marker.at) : 0;
}

static bool needs_marks(const struct partition *p)
{
    return bytes_equal(p->topic, SHARE_STATE_TOPIC);
}

static enum err build(struct marks *m, const struct partition *p)
{
    const struct image *image = p->core->image;
    const struct image_topic *own = image_topic_by_id(image, p->key.topic_id);
    const struct batch_builder_options options = batch_builder_options_default();

    for (int32_t i = 0; own != NULL && needs_marks(p) && i < image_topic_count(image); i++) {
        const struct image_topic *t = image_topic_at(image, i);

        for (int32_t k = 0; k < t->partition_count && !t->internal; k++) {
            if (durable_map_store_of(t->id, k, own->partition_count) == p->key.partition) {
                TRY(add_mark(m, t->id, k));
            }
        }
    }
    /* Only a record ends durable_map_lacks_marks(). The sweep removes this one, because its topic does not exist. */
    if (m->builder.count == 0 && m->table != NULL) {
        TRY(add_mark(m, uuid_draw(p->core->env), 0));
    }
    return m->builder.count == 0 ? OK : batch_builder_finish(&m->builder, &options, &m->batch);
}

/* Sets *start to the offset of the first marker. */
static enum err append_marks(struct partition *p, const struct durable_map_table *table,
                             int64_t *start)
{
    struct marks m = {.core = p->core, .table = table};
    int64_t end_offset;

    batch_builder_init(&m.builder, MARKS_BYTES_MAX);
    buf_init(&m.record, MARKS_BYTES_MAX);
    buf_init(&m.batch, MARKS_BYTES_MAX + BATCH_HEADER_BYTES);

    enum err e = build(&m, p);

    e = e == OK && table == NULL ? plog_start_segment(p->log) : e;
    *start = plog_end(p->log);
    if (e == OK && m.batch.len > 0) {
        e = machine_append(p->machine, buf_view(&m.batch), &end_offset);
    }
    batch_builder_deinit(&m.builder);
    buf_deinit(&m.record);
    buf_deinit(&m.batch);
    return e;
}

bool durable_map_lacks_marks(const struct partition *p)
{
    const struct image_topic *t = image_topic_by_id(p->core->image, p->key.topic_id);

    if (t == NULL || p->key.partition >= t->partition_count) {
        return false;
    }
    const struct image_partition *own = &t->partitions[p->key.partition];
    const int32_t lost_epoch = MAX(own->takeover.forced_term - 1,
                                   provisional_sole_original(own) >= 0 ? p->lost_epoch : -1);

    return lost_epoch >= 0 && p->replica.role.epoch > lost_epoch && needs_marks(p) &&
           image_allows(p->core->image, FEATURE_LEVEL_2) &&
           (plog_end(p->log) == 0 || partition_epoch_at(p, plog_end(p->log) - 1) <= lost_epoch);
}

void durable_map_mark_if_lost(struct partition *p, const struct durable_map_table *table)
{
    int64_t start;

    if (!durable_map_lacks_marks(p)) {
        return;
    }
    const enum err e = append_marks(p, table, &start);

    if (e != OK) {
        log_error("queue state may be lost, and its groups wait until that can be recorded",
                  "topic=%.*s partition=%d error=%s: %s", BYTES_ARG(p->topic), p->key.partition,
                  err_name(e), err_cause(e));
        return;
    }
    log_warn(
        "queue state may be lost; share groups without state start at the oldest record, and "
        "finished jobs are kept for an hour",
        "topic=%.*s partition=%d", BYTES_ARG(p->topic), p->key.partition);
    machine_reload(p->machine);
}

enum kafka_error durable_map_discard(struct partition *p, int64_t *start)
{
    if (!plog_has_corruption(p->log) || replica_is_replicated(&p->replica)) {
        return KAFKA_INVALID_TOPIC_EXCEPTION;
    }
    if (*start <= plog_start(p->log) && *start < partition_high_watermark(p)) {
        return KAFKA_OFFSET_OUT_OF_RANGE;
    }
    if (!image_allows(p->core->image, FEATURE_LEVEL_2)) {
        return KAFKA_UNSUPPORTED_VERSION;
    }
    enum err e = append_marks(p, NULL, start);

    if (e != OK) {
        log_error("cannot discard corrupt state", "topic=%.*s partition=%d error=%s: %s",
                  BYTES_ARG(p->topic), p->key.partition, err_name(e), err_cause(e));
        return KAFKA_STORAGE_ERROR;
    }
    log_warn(
        needs_marks(p)
            ? "corrupt queue state was discarded; its share groups start again at the oldest record"
            : "corrupt lists of objects were discarded; they are rebuilt from the object store",
        "topic=%.*s partition=%d", BYTES_ARG(p->topic), p->key.partition);
    return KAFKA_NONE;
}
