/* broker/restore/topic_draft.c: the offsets, epochs, settings and replication factor of a restored topic.
 *
 * GAPS  The lost cluster may have used leader epochs and producer ids that reached no object. Clients that outlive it remember them, and
 *       a Java client ignores every leader whose epoch is lower than one that it has seen. So both begin well above the stored ones.
 */
#include "broker/restore/topic_draft.h"

#include "base/array.h"
#include "broker/controller/topic_plan.h"
#include "broker/image/topic_defaults.h"
#include "broker/partition/mirror_log.h"
#include "broker/tiering/remote_list.h"
#include "broker/tiering/remote_rebuild.h"
#include "broker/tiering/tiering.h"
#include "protocol/reused_offsets.h"

enum {
    EPOCH_GAP = RESTORE_EPOCH_GAP,
    EPOCH_MAX = INT32_MAX / 2,
    ADDED_CONFIGS_MAX = 4,
    NOTES_MAX = 8,
    GAPS_MAX = 20,
    USUAL_REPLICAS = 3
};

#define PRODUCER_ID_GAP (INT64_C(1) << 30)
/* A mirror can hold any producer id. The cluster never counts up to one that is higher than this. */
#define PRODUCER_ID_REACHABLE (INT64_C(1) << 62)

enum err topic_draft_grow(struct topic_draft *d, int64_t partition_count)
{
    if (partition_count > TOPIC_PARTITIONS_MAX) {
        return fail(ERR_LIMIT, "the folder has %" PRId64 " partitions, which is too many",
                    partition_count);
    }
    int32_t count = (int32_t)partition_count, had = d->partitions.len;

    if (!ARRAY_RESERVE(d->arena, d->partitions.at, d->response_room, count, INT32_MAX) ||
        !ARRAY_RESERVE(d->arena, d->request.partitions.at, d->request_room, count, INT32_MAX)) {
        return fail(ERR_NOMEM, "out of memory for %d partitions", count);
    }
    d->partitions.len = d->request.partitions.len = MAX(had, count);
    return OK;
}

static void take_description(struct topic_draft *d, const struct remote_manifest *m)
{
    d->revision = m->revision;
    d->replica_count = m->replica_count;
    d->cluster_id = arena_copy(d->arena, m->cluster_id);
    d->request.topic_name = arena_copy(d->arena, m->topic_name);
    d->request.configs =
        apply_restore_request_configs_new(d->arena, m->config_count + ADDED_CONFIGS_MAX);
    d->request.configs.len = MIN(d->request.configs.len, m->config_count);
    for (int32_t i = 0; i < d->request.configs.len; i++) {
        d->request.configs.at[i].name = arena_copy(d->arena, m->configs[i].key);
        d->request.configs.at[i].value = arena_copy(d->arena, m->configs[i].value);
    }
}

static void add_gap(struct arena *arena, struct restore_remote_topic_response_gaps *gaps,
                    int64_t start, int64_t end)
{
    if (gaps->len == 0) {
        gaps->at = restore_remote_topic_response_gaps_new(arena, GAPS_MAX).at;
    }
    if (!arena->exhausted && gaps->len < GAPS_MAX) {
        gaps->at[gaps->len++] =
            (struct restore_remote_topic_response_gap){.start_offset = start, .end_offset = end};
    }
}

static struct restore_remote_topic_response_partition
summarize(struct arena *arena, const struct remote_list *list, const struct remote_range *range)
{
    struct restore_remote_topic_response_partition out = {.start_offset = range->start,
                                                          .end_offset = range->end,
                                                          .objects = (int64_t)list->count,
                                                          .bytes = (int64_t)list->data_bytes};
    int64_t at = range->start;

    for (size_t i = 0; i <= list->count; i++) {
        int64_t next = i < list->count ? list->at[i].summary.base_offset : range->end;

        if (next > at) {
            out.missing_offsets += next - at;
            add_gap(arena, &out.gaps, at, next);
        }
        at = i < list->count ? list->at[i].end : at;
    }
    return out;
}

enum err topic_draft_add(struct topic_draft *d, struct folder_reader *r, int32_t partition)
{
    struct remote_entry *found = (struct remote_entry *)(void *)r->entries.at;
    size_t count = r->entries.len / sizeof(*found);
    struct remote_range range = {0};
    struct remote_list list = {0};
    int32_t epoch = 0;

    if (r->has_manifest) {
        range = r->manifest.range;
        /* An older broker would import only what the manifest names. */
        if (image_allows(r->clusters.store.task.core->image, FEATURE_LEVEL_5)) {
            remote_rebuild_extend(found, count, INT64_MAX, &range);
        }
        TRY(topic_draft_grow(d, r->manifest.partition_count));
    } else if (count > 0) {
        range = remote_rebuild_guess(found, count);
        d->guessed_count++;
    }
    if (r->has_manifest && r->manifest.revision > d->revision) {
        take_description(d, &r->manifest);
    }
    for (size_t i = 0; i < count; i++) {
        epoch = MAX(epoch, found[i].summary.leader_epoch);
    }
    if (epoch > EPOCH_MAX || range.end > PARTITION_GAP_MAX) {
        return fail(ERR_LIMIT, "partition %d has a leader epoch or an offset that is too high",
                    partition);
    }
    enum err e = remote_rebuild(found, count, &range, &list);

    d->partitions.at[partition] = summarize(d->arena, &list, &range);
    d->request.partitions.at[partition].end_offset = range.end;
    d->request.partitions.at[partition].epoch_floor = epoch + EPOCH_GAP;
    d->missing_offsets += d->partitions.at[partition].missing_offsets;
    if (range.producer_id_max < PRODUCER_ID_REACHABLE) {
        d->producer_id_max = MAX(d->producer_id_max, range.producer_id_max);
    }
    remote_list_deinit(&list);
    return e;
}

/* ---- adapting the topic ---- */

static void note(struct topic_draft *d, struct bytes text)
{
    if (!d->arena->exhausted) {
        ASSERT(d->notes.len < NOTES_MAX);
        d->notes.at[d->notes.len++] = text;
    }
}

static struct apply_restore_request_config *find_config(const struct topic_draft *d,
                                                        struct bytes name)
{
    for (int32_t i = 0; i < d->request.configs.len; i++) {
        if (bytes_equal(d->request.configs.at[i].name, name)) {
            return &d->request.configs.at[i];
        }
    }
    return NULL;
}

static void add_config(struct topic_draft *d, struct bytes name, struct bytes value)
{
    if (!d->arena->exhausted) {
        d->request.configs.at[d->request.configs.len++] =
            (struct apply_restore_request_config){.name = name, .value = value};
    }
}

/* A shorter default of this cluster would delete the restored records. */
static void keep_retention(struct topic_draft *d, const struct core *c, enum topic_config_key key,
                           int64_t before, int64_t here)
{
    const struct bytes name = bytes_of(topic_config_info(key)->name);
    const struct bytes value = arena_format(d->arena, "%" PRId64, MAX(before, -1));

    if (find_config(d, name) != NULL ||
        topic_default_is(c->config, c->image, key, value, d->arena)) {
        return;
    }
    add_config(d, name, value);
    note(d,
         MAX(before, -1) == MAX(here, -1)
             ? arena_format(d->arena,
                            "%.*s is set to %" PRId64
                            ", because some brokers override this cluster's default",
                            BYTES_ARG(name), before)
             : arena_format(d->arena,
                            "%.*s is set to %" PRId64 ", because this cluster's default of %" PRId64
                            " may not be the old one's",
                            BYTES_ARG(name), before, here));
}

static void choose_replicas(struct topic_draft *d, const struct image *image, int16_t wanted)
{
    struct apply_restore_request_config *min_isr = find_config(d, BYTES("min.insync.replicas"));
    int32_t count = wanted != -1 ? wanted : MIN(d->replica_count, image_host_count(image));
    int64_t minimum;

    d->request.replication_factor = (int16_t)count;
    if (wanted == -1 && count < d->replica_count) {
        note(d, arena_format(d->arena,
                             "the replication factor is %d instead of %d, because this cluster has "
                             "no more brokers",
                             count, d->replica_count));
    }
    if (min_isr != NULL && bytes_to_i64(min_isr->value, &minimum) == OK && minimum > count) {
        note(d, arena_format(d->arena,
                             "min.insync.replicas is %" PRId64
                             ", which is more than the replication factor",
                             minimum));
    }
}

/* The topic may have had any retention, so none applies until the user sets one. */
static void assume_settings(struct topic_draft *d, const struct image *image)
{
    d->replica_count = MIN(USUAL_REPLICAS, image_host_count(image));
    d->request.configs.at = apply_restore_request_configs_new(d->arena, ADDED_CONFIGS_MAX).at;
    add_config(d, BYTES("retention.ms"), BYTES("-1"));
    add_config(d, BYTES("retention.bytes"), BYTES("-1"));
    note(d, BYTES("its settings are lost, so its retention is unlimited, and partitions at the end "
                  "that had no objects are left out"));
}

void topic_draft_finish(struct topic_draft *d, const struct core *c,
                        const struct other_cluster *source, int16_t replication_factor)
{
    struct retention_limits here = retention_defaults(c, c->image);
    const struct remote_folder_record folder = {.topic_id = d->request.topic_id,
                                                .folder_id = d->request.folder_id};
    /* A heartbeat that does not list the topic may come from an older backup, with other defaults. */
    bool knows_defaults = source != NULL && other_cluster_uses(source, &folder);

    d->notes.at = string_array_new(d->arena, NOTES_MAX).at;
    if (d->cluster_id.at == NULL) {
        assume_settings(d, c->image);
    }
    keep_retention(d, c, TOPIC_CONFIG_RETENTION_MS,
                   knows_defaults ? source->heartbeat.retention_ms : -1, here.ms);
    keep_retention(d, c, TOPIC_CONFIG_RETENTION_BYTES,
                   knows_defaults ? source->heartbeat.retention_bytes : -1, here.bytes);
    if (find_config(d, BYTES("remote.storage.enable")) == NULL) {
        add_config(d, BYTES("remote.storage.enable"), BYTES("true"));
    }
    choose_replicas(d, c->image, replication_factor);
    if (d->guessed_count > 0) {
        note(d, arena_format(d->arena,
                             "%d of its partitions had no manifest, so their offsets come from the "
                             "names of their objects",
                             d->guessed_count));
    }
    if (source != NULL && source->heartbeat.next_producer_id < PRODUCER_ID_REACHABLE) {
        d->producer_id_max = MAX(d->producer_id_max, source->heartbeat.next_producer_id);
    }
    d->request.next_producer_id = d->producer_id_max + PRODUCER_ID_GAP;
    d->request.source = source == NULL ? BYTES("") : source->name;
}
