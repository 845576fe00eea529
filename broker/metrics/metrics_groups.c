/* broker/metrics/metrics_groups.c: the metric families of consumer groups.
 *
 * The kafka_consumergroup families have the names that kafka_exporter uses, so that existing dashboards work.
 */
#include "broker/metrics/metrics_family.h"

static void write_members(const struct metrics_cursor *p)
{
    metrics_text_label(p->text, "consumergroup", p->group->id);
    metrics_value(p, (int64_t)p->group->member_count);
}

static void write_generation(const struct metrics_cursor *p)
{
    metrics_text_label(p->text, "consumergroup", p->group->id);
    metrics_value(p, p->group->generation);
}

static void label_group_topic(const struct metrics_cursor *p)
{
    metrics_text_label(p->text, "consumergroup", p->group->id);
    metrics_text_label(p->text, "topic", p->topic->name);
}

/* Returns false if the lag is unknown. */
static bool lag_of(const struct metrics_cursor *p, const struct metrics_position *at, int64_t *out)
{
    int32_t topic = p->topic->image_at;

    if (p->tour->ranges == NULL || topic < 0 || at->of_other || at->offset < 0 ||
        at->partition < 0 ||
        at->partition >= image_topic_at(p->tour->image, topic)->partition_count) {
        return false;
    }
    int64_t end = p->tour->ranges[topic][at->partition].end;
    *out = MAX(end - at->offset, (int64_t)0);
    return end >= 0;
}

static bool position_of(const struct metrics_cursor *p, const struct metrics_position *at,
                        int64_t *out)
{
    (void)p;
    *out = at->offset;
    return at->offset >= 0;
}

typedef bool number_of(const struct metrics_cursor *p, const struct metrics_position *at,
                       int64_t *out);

static void write_each(const struct metrics_cursor *p, number_of *number)
{
    int64_t value;

    label_group_topic(p);
    for (size_t i = 0; i < p->topic->count; i++) {
        if (number(p, &p->topic->at[i], &value)) {
            metrics_text_series(p->text, p->topic->at[i].partition, value);
        }
    }
}

static void write_sum(const struct metrics_cursor *p, number_of *number)
{
    int64_t value, sum = 0;
    bool any = false;

    for (size_t i = 0; i < p->topic->count; i++) {
        if (number(p, &p->topic->at[i], &value)) {
            any = true;
            if (__builtin_add_overflow(sum, value, &sum)) {
                sum = INT64_MAX;
            }
        }
    }
    if (any) {
        label_group_topic(p);
        metrics_value(p, sum);
    }
}

static void write_lags(const struct metrics_cursor *p)
{
    write_each(p, lag_of);
}

/* Counts the partitions of an existing topic that have a committed offset, but whose end offset
 * this node does not know. */
static int64_t count_unmeasured(const struct metrics_cursor *p)
{
    int64_t count = 0, lag;

    for (size_t i = 0; p->topic->image_at >= 0 && i < p->topic->count; i++) {
        const struct metrics_position *at = &p->topic->at[i];

        count += !at->of_other && at->offset >= 0 && !lag_of(p, at, &lag);
    }
    return count;
}

static void write_unmeasured(const struct metrics_cursor *p)
{
    int64_t count = count_unmeasured(p);

    if (count > 0) {
        label_group_topic(p);
        metrics_value(p, count);
    }
}

/* With unmeasured partitions, a topic's lag is a lower bound. That can raise an alert, but a bound of 0 would only mislead. */
static void write_lag_sum(const struct metrics_cursor *p)
{
    bool lags = false;
    int64_t lag;

    for (size_t i = 0; i < p->topic->count && !lags; i++) {
        lags = lag_of(p, &p->topic->at[i], &lag) && lag > 0;
    }
    if (lags || count_unmeasured(p) == 0) {
        write_sum(p, lag_of);
    }
}

static void write_lag_time(const struct metrics_cursor *p)
{
    if (p->topic->lag_ms >= 1000 ||
        (p->topic->lag_ms != LAG_TIME_UNKNOWN && count_unmeasured(p) == 0)) {
        label_group_topic(p);
        metrics_value(p, p->topic->lag_ms / 1000);
    }
}

static void write_positions(const struct metrics_cursor *p)
{
    write_each(p, position_of);
}

static void write_position_sum(const struct metrics_cursor *p)
{
    write_sum(p, position_of);
}

const struct metrics_family metrics_group_families[] = {
    {"weir_group_lag_seconds", "age of the oldest record that a group has not committed, by topic",
     METRICS_PER_GROUP_TOPIC, write_lag_time},
    {"weir_group_unmeasured_partitions",
     "committed partitions that the lag metrics of a group and topic leave out",
     METRICS_PER_GROUP_TOPIC, write_unmeasured},
    {"kafka_consumergroup_members", "members of a group", METRICS_PER_GROUP, write_members},
    {"weir_group_generation", "generation (epoch) of a group; increases with every rebalance",
     METRICS_PER_GROUP, write_generation},
    {0},
};

const struct metrics_family metrics_offset_families[] = {
    {"kafka_consumergroup_lag_sum", "consumer lag of a group in records, by topic",
     METRICS_PER_GROUP_TOPIC, write_lag_sum},
    {"kafka_consumergroup_current_offset_sum", "sum of the committed offsets of a group, by topic",
     METRICS_PER_GROUP_TOPIC, write_position_sum},
    {"kafka_consumergroup_lag", "consumer lag of a group in records, by partition",
     METRICS_PER_GROUP_TOPIC, write_lags},
    {"kafka_consumergroup_current_offset", "committed offset of a group, by partition",
     METRICS_PER_GROUP_TOPIC, write_positions},
    {0},
};
