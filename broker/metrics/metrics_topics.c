/* broker/metrics/metrics_topics.c: the metric families of topics and their partitions.
 *
 * Sizes, traffic and offsets cover the replicas on this node. Leaders and in-sync replicas cover the whole cluster.
 */
#include "broker/metrics/metrics_family.h"

#include "broker/image/leaders.h"

static void write_partition_count(const struct metrics_cursor *p)
{
    const struct image_topic *topic = image_topic_at(p->tour->image, p->topic_at);

    metrics_text_label(p->text, "topic", topic->name);
    metrics_value(p, topic->partition_count);
}

/* Writes the field of struct metrics_usage at `offset`, if the topic has or had a replica on this
 * node. */
static void write_usage(const struct metrics_cursor *p, size_t offset)
{
    uint64_t value;

    if (p->tour->usages != NULL && p->tour->usages[p->topic_at].is_here) {
        memcpy(&value, (const uint8_t *)&p->tour->usages[p->topic_at] + offset, sizeof(value));
        metrics_text_label(p->text, "topic", image_topic_at(p->tour->image, p->topic_at)->name);
        metrics_value(p, (int64_t)value);
    }
}

static void write_size(const struct metrics_cursor *p)
{
    write_usage(p, offsetof(struct metrics_usage, size_bytes));
}

static void write_produced_bytes(const struct metrics_cursor *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.produced_bytes));
}

static void write_produced_records(const struct metrics_cursor *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.produced_records));
}

static void write_fetched_bytes(const struct metrics_cursor *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.fetched_bytes));
}

static void write_fetched_records(const struct metrics_cursor *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.fetched_records));
}

/* The series begin at 0 when validation is turned on, so that a rate shows the first invalid record. */
static void write_invalid(const struct metrics_cursor *p, bool is_reported)
{
    const struct image_topic *topic = image_topic_at(p->tour->image, p->topic_at);
    const struct validation_settings *s = &topic->settings.validation;
    const bool is_active = (s->keys || s->values) && s->only_reports == is_reported;

    for (int i = 0; p->tour->usages != NULL && i < REJECTION_REASON_COUNT; i++) {
        const struct rejection_counts *counts = &p->tour->usages[p->topic_at].invalid;
        const int64_t value = is_reported ? counts->reported[i] : counts->rejected[i];

        if (is_active || value > 0) {
            metrics_text_unlabel(p->text);
            metrics_text_label(p->text, "topic", topic->name);
            metrics_text_label(p->text, "reason",
                               bytes_of(rejection_reason_name((enum rejection_reason)i)));
            metrics_value(p, value);
        }
    }
}

static void write_rejected(const struct metrics_cursor *p)
{
    write_invalid(p, false);
}

static void write_reported(const struct metrics_cursor *p)
{
    write_invalid(p, true);
}

static void write_ranges(const struct metrics_cursor *p, bool ends)
{
    const struct image_topic *topic = image_topic_at(p->tour->image, p->topic_at);

    if (p->tour->ranges == NULL) {
        return;
    }
    metrics_text_label(p->text, "topic", topic->name);
    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct metrics_range *r = &p->tour->ranges[p->topic_at][i];
        if (r->end >= 0 && (ends || r->start >= 0)) {
            metrics_text_series(p->text, i, ends ? r->end : r->start);
        }
    }
}

/* A single-node cluster omits the series about replicas. */
static void write_replicas(const struct metrics_cursor *p,
                           int32_t (*value)(const struct metrics_tour *t,
                                            const struct image_topic *topic, int32_t partition))
{
    const struct image_topic *topic = image_topic_at(p->tour->image, p->topic_at);

    if (image_host_count(p->tour->image) > 1) {
        metrics_text_label(p->text, "topic", topic->name);
        for (int32_t i = 0; i < topic->partition_count; i++) {
            metrics_text_series(p->text, i, value(p->tour, topic, i));
        }
    }
}

static int32_t in_sync_number(const struct metrics_tour *t, const struct image_topic *topic,
                              int32_t partition)
{
    if (metrics_leader(t, topic, partition) < 0) {
        return 0;
    }
    return topic->partitions[partition].replica_count -
           __builtin_popcount(replicas_behind(topic, partition));
}

static void write_leaders(const struct metrics_cursor *p)
{
    write_replicas(p, metrics_leader);
}

static void write_in_sync(const struct metrics_cursor *p)
{
    write_replicas(p, in_sync_number);
}

static void write_ends(const struct metrics_cursor *p)
{
    write_ranges(p, true);
}

static void write_starts(const struct metrics_cursor *p)
{
    write_ranges(p, false);
}

const struct metrics_family metrics_topic_families[] = {
    {"kafka_topic_partitions", "partitions of a topic", METRICS_PER_TOPIC, write_partition_count},
    {"weir_topic_size_bytes", "size of this node's replicas of a topic", METRICS_PER_TOPIC,
     write_size},
    {"weir_topic_produced_bytes_total",
     "bytes of record batches that clients wrote to a topic on this node", METRICS_PER_TOPIC,
     write_produced_bytes},
    {"weir_topic_produced_records_total", "records that clients wrote to a topic on this node",
     METRICS_PER_TOPIC, write_produced_records},
    {"weir_topic_fetched_bytes_total",
     "bytes of record batches of a topic that this node sent to consumers", METRICS_PER_TOPIC,
     write_fetched_bytes},
    {"weir_topic_fetched_records_total", "records of a topic that this node sent to consumers",
     METRICS_PER_TOPIC, write_fetched_records},
    {"weir_topic_schema_rejected_records_total",
     "records of a topic that schema validation rejected on this node", METRICS_PER_TOPIC,
     write_rejected},
    {"weir_topic_schema_reported_records_total",
     "invalid records that this node accepted, because the topic's validation only reports",
     METRICS_PER_TOPIC, write_reported},
    {0},
};

const struct metrics_family metrics_partition_families[] = {
    {"kafka_topic_partition_leader", "node id of the leader of a partition, or -1 if it has none",
     METRICS_PER_TOPIC, write_leaders},
    {"kafka_topic_partition_in_sync_replica", "in-sync replicas of a partition", METRICS_PER_TOPIC,
     write_in_sync},
    {"kafka_topic_partition_current_offset", "end offset of a partition", METRICS_PER_TOPIC,
     write_ends},
    {"kafka_topic_partition_oldest_offset", "log start offset of a partition", METRICS_PER_TOPIC,
     write_starts},
    {0},
};
