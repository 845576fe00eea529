/* broker/metrics/metrics_page.c: what a tour brought home becomes text.
 *
 * WHY      The format wants all lines of a name together, so the page goes over groups and topics once for each name.
 *          What says most in the fewest lines comes first: if the page grows too long, the lines per partition go.
 * FLOW     metrics_tour -> the node's own numbers -> each family, UNIT by unit (a topic, a group, a topic of a group)
 *          -> done. After LINES_PER_TURN the rest waits for the next turn.
 * OWNER    Core 0.
 * FAILURE  Without memory the page has no text.
 * LIMITS   METRICS_SERIES_MAX, METRICS_TEXT_BYTES_MAX, METRICS_TOUR_BYTES_MAX; LINES_PER_TURN, and what one topic of
 *          one group has more.
 */
#include "broker/metrics/metrics_page.h"

#include "base/mem.h"
#include "broker/image/leaders.h"
#include "broker/metrics/metrics_node.h"

enum { LINES_PER_TURN = 2000, UNITS_PER_TURN = 10 * 1000 };

enum unit { TOPIC, GROUP, GROUP_TOPIC, SHARE };

struct metrics_page {
    struct metrics_tour tour;
    struct message step; /* to the next turn */
    struct metrics_text text;
    struct core *core;
    void (*done)(void *context, struct metrics_page *page);
    void *context;
    enum metrics_names names;
    bool is_done;
    /* What comes next. */
    size_t family;
    bool begun;
    int32_t topic_at;
    const struct metrics_group *group;
    const struct metrics_topic *topic;
    const struct metrics_share *share;
};

struct family {
    const char *name, *help; /* the name of a counter ends with _total */
    enum unit unit;
    void (*write)(struct metrics_page *p);
};

static void plain_series(struct metrics_page *p, int64_t value)
{
    metrics_text_series(&p->text, METRICS_NO_PARTITION, value);
}

/* ---- topics ---- */

static void write_partition_count(struct metrics_page *p)
{
    const struct image_topic *topic = image_topic_at(p->tour.image, p->topic_at);

    metrics_text_label(&p->text, "topic", topic->name);
    plain_series(p, topic->partition_count);
}

/* A figure at this offset of struct metrics_usage, for a topic that has or had a replica here. */
static void write_usage(struct metrics_page *p, size_t offset)
{
    uint64_t value;

    if (p->tour.usages != NULL && p->tour.usages[p->topic_at].is_here) {
        memcpy(&value, (const uint8_t *)&p->tour.usages[p->topic_at] + offset, sizeof(value));
        metrics_text_label(&p->text, "topic", image_topic_at(p->tour.image, p->topic_at)->name);
        plain_series(p, (int64_t)value);
    }
}

static void write_size(struct metrics_page *p)
{
    write_usage(p, offsetof(struct metrics_usage, size_bytes));
}

static void write_produced_bytes(struct metrics_page *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.produced_bytes));
}

static void write_produced_records(struct metrics_page *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.produced_records));
}

static void write_fetched_bytes(struct metrics_page *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.fetched_bytes));
}

static void write_fetched_records(struct metrics_page *p)
{
    write_usage(p, offsetof(struct metrics_usage, traffic.fetched_records));
}

/* Labels the series and returns the figures, or returns NULL if this node leads no tiered partition of the topic. */
static const struct metrics_remote *begin_remote(struct metrics_page *p, bool needs_all_loaded)
{
    const struct metrics_remote *r =
        p->tour.usages == NULL ? NULL : &p->tour.usages[p->topic_at].remote;

    if (r == NULL || r->led == 0 || (needs_all_loaded && r->loading > 0)) {
        return NULL;
    }
    metrics_text_label(&p->text, "topic", image_topic_at(p->tour.image, p->topic_at)->name);
    return r;
}

#define REMOTE_WRITER(name, needs_all_loaded, value)                        \
    static void write_remote_##name(struct metrics_page *p)                 \
    {                                                                       \
        const struct metrics_remote *r = begin_remote(p, needs_all_loaded); \
        if (r != NULL) {                                                    \
            plain_series(p, value);                                         \
        }                                                                   \
    }

REMOTE_WRITER(size_bytes, true, r->bytes)
REMOTE_WRITER(objects, true, r->objects)
REMOTE_WRITER(lag_bytes, true, r->lag_bytes)
REMOTE_WRITER(lag_seconds, true, r->lag_ms / 1000)
REMOTE_WRITER(delete_lag_offsets, true, r->delete_lag_offsets)
REMOTE_WRITER(missing_offsets, true, r->missing_offsets)
REMOTE_WRITER(loading_partitions, false, r->loading)
REMOTE_WRITER(failing_partitions, false, r->failing)

static void write_ranges(struct metrics_page *p, bool ends)
{
    const struct image_topic *topic = image_topic_at(p->tour.image, p->topic_at);

    if (p->tour.ranges == NULL) {
        return;
    }
    metrics_text_label(&p->text, "topic", topic->name);
    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct metrics_range *r = &p->tour.ranges[p->topic_at][i];
        if (r->end >= 0 && (ends || r->start >= 0)) {
            metrics_text_series(&p->text, i, ends ? r->end : r->start);
        }
    }
}

/* Alone there is nothing to tell of replicas. */
static void write_replicas(struct metrics_page *p,
                           int64_t (*value)(const struct image_topic *topic, int32_t partition))
{
    const struct image_topic *topic = image_topic_at(p->tour.image, p->topic_at);

    if (image_host_count(p->tour.image) > 1) {
        metrics_text_label(&p->text, "topic", topic->name);
        for (int32_t i = 0; i < topic->partition_count; i++) {
            metrics_text_series(&p->text, i, value(topic, i));
        }
    }
}

static int64_t leader_number(const struct image_topic *topic, int32_t partition)
{
    return leader_of(topic, partition).broker;
}

static int64_t in_sync_number(const struct image_topic *topic, int32_t partition)
{
    return topic->partitions[partition].replica_count -
           __builtin_popcount(replicas_behind(topic, partition));
}

static void write_leaders(struct metrics_page *p)
{
    write_replicas(p, leader_number);
}

static void write_in_sync(struct metrics_page *p)
{
    write_replicas(p, in_sync_number);
}

static void write_ends(struct metrics_page *p)
{
    write_ranges(p, true);
}

static void write_starts(struct metrics_page *p)
{
    write_ranges(p, false);
}

/* ---- mirrors ---- */

static void write_mirror(struct metrics_page *p, enum metrics_mirror_family family)
{
    metrics_mirror_write(&p->text, family, p->tour.image,
                         image_topic_at(p->tour.image, p->topic_at),
                         p->tour.mirrors == NULL ? NULL : p->tour.mirrors[p->topic_at]);
}

static void write_mirror_state(struct metrics_page *p)
{
    write_mirror(p, METRICS_MIRROR_STATE);
}

static void write_mirror_lost_records(struct metrics_page *p)
{
    write_mirror(p, METRICS_MIRROR_LOST);
}

static void write_mirror_unmeasured_partitions(struct metrics_page *p)
{
    write_mirror(p, METRICS_MIRROR_UNMEASURED);
}

static void write_mirror_source_age_seconds(struct metrics_page *p)
{
    write_mirror(p, METRICS_MIRROR_SOURCE_AGE);
}

static void write_mirror_lag_records(struct metrics_page *p)
{
    write_mirror(p, METRICS_MIRROR_LAG_RECORDS);
}

static void write_mirror_lag_seconds(struct metrics_page *p)
{
    write_mirror(p, METRICS_MIRROR_LAG_SECONDS);
}

/* ---- groups ---- */

static void write_members(struct metrics_page *p)
{
    metrics_text_label(&p->text, "consumergroup", p->group->id);
    plain_series(p, (int64_t)p->group->member_count);
}

static void write_generation(struct metrics_page *p)
{
    metrics_text_label(&p->text, "consumergroup", p->group->id);
    plain_series(p, p->group->generation);
}

static void streams_series(struct metrics_page *p, const char *label, const char *text,
                           int64_t value)
{
    if (p->group->streams.is_known && value >= 0) {
        metrics_text_label(&p->text, "consumergroup", p->group->id);
        metrics_text_label(&p->text, label, bytes_of(text));
        plain_series(p, value);
        metrics_text_unlabel(&p->text);
    }
}

static void write_streams_not_ready(struct metrics_page *p)
{
    const char *reason = p->group->streams.not_ready;

    streams_series(p, "reason", reason == NULL ? "none" : reason, reason != NULL);
}

static void write_streams_tasks(struct metrics_page *p)
{
    streams_series(p, "state", "active", p->group->streams.active);
    streams_series(p, "state", "standby", p->group->streams.standby);
    streams_series(p, "state", "unassigned", p->group->streams.unassigned);
}

static void label_group_topic(struct metrics_page *p)
{
    metrics_text_label(&p->text, "consumergroup", p->group->id);
    metrics_text_label(&p->text, "topic", p->topic->name);
}

/* False: it cannot be known. */
static bool lag_of(const struct metrics_page *p, const struct metrics_position *at, int64_t *out)
{
    int32_t topic = p->topic->image_at;

    if (p->tour.ranges == NULL || topic < 0 || at->of_other || at->offset < 0 ||
        at->partition < 0 ||
        at->partition >= image_topic_at(p->tour.image, topic)->partition_count) {
        return false;
    }
    int64_t end = p->tour.ranges[topic][at->partition].end;
    *out = MAX(end - at->offset, (int64_t)0);
    return end >= 0;
}

static bool position_of(const struct metrics_page *p, const struct metrics_position *at,
                        int64_t *out)
{
    (void)p;
    *out = at->offset;
    return at->offset >= 0;
}

typedef bool number_of(const struct metrics_page *p, const struct metrics_position *at,
                       int64_t *out);

static void write_each(struct metrics_page *p, number_of *number)
{
    int64_t value;

    label_group_topic(p);
    for (size_t i = 0; i < p->topic->count; i++) {
        if (number(p, &p->topic->at[i], &value)) {
            metrics_text_series(&p->text, p->topic->at[i].partition, value);
        }
    }
}

static void write_sum(struct metrics_page *p, number_of *number)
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
        plain_series(p, sum);
    }
}

static void write_lags(struct metrics_page *p)
{
    write_each(p, lag_of);
}

/* Committed partitions of an existing topic whose end offset this node does not know. */
static int64_t count_unmeasured(const struct metrics_page *p)
{
    int64_t count = 0, lag;

    for (size_t i = 0; p->topic->image_at >= 0 && i < p->topic->count; i++) {
        const struct metrics_position *at = &p->topic->at[i];

        count += !at->of_other && at->offset >= 0 && !lag_of(p, at, &lag);
    }
    return count;
}

static void write_unmeasured(struct metrics_page *p)
{
    int64_t count = count_unmeasured(p);

    if (count > 0) {
        label_group_topic(p);
        plain_series(p, count);
    }
}

/* With unmeasured partitions, a topic's lag is a lower bound. That can raise an alert, but a bound of 0 would only mislead. */
static void write_lag_sum(struct metrics_page *p)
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

static void write_lag_time(struct metrics_page *p)
{
    if (p->topic->lag_ms >= 1000 ||
        (p->topic->lag_ms != LAG_TIME_UNKNOWN && count_unmeasured(p) == 0)) {
        label_group_topic(p);
        plain_series(p, p->topic->lag_ms / 1000);
    }
}

static void write_positions(struct metrics_page *p)
{
    write_each(p, position_of);
}

static void write_position_sum(struct metrics_page *p)
{
    write_sum(p, position_of);
}

/* ---- share groups ---- */

/* `label` NULL: no label besides group, topic and partition. */
static void write_share_series(struct metrics_page *p, const char *label, const char *of,
                               int64_t value)
{
    const struct share_metrics *m = &p->share->numbers;

    metrics_text_unlabel(&p->text);
    metrics_text_label(&p->text, "consumergroup", m->group);
    metrics_text_label(&p->text, "topic", m->topic);
    if (label != NULL) {
        metrics_text_label(&p->text, label, bytes_of(of));
    }
    metrics_text_series(&p->text, m->partition, value);
}

static void share_series(struct metrics_page *p, const char *label, const char *of, int64_t value)
{
    if (p->share->numbers.has_values) {
        write_share_series(p, label, of, value);
    }
}

static void write_share_depth(struct metrics_page *p)
{
    const struct share_depth *d = &p->share->numbers.depth;

    share_series(p, "state", "ready", d->ready);
    share_series(p, "state", "locked", d->locked);
    share_series(p, "state", "waiting", d->waiting);
    share_series(p, "state", "scheduled", d->scheduled);
    share_series(p, "state", "dead_letter_pending", d->dead_letters_pending);
}

static void write_share_age(struct metrics_page *p)
{
    share_series(p, NULL, NULL, p->share->numbers.depth.oldest_ready_age_ms / 1000);
}

static void write_share_failures(struct metrics_page *p)
{
    share_series(p, NULL, NULL, (int64_t)p->share->numbers.dead_letter_failures);
}

static void write_share_stopped(struct metrics_page *p)
{
    enum queue_stop stop = p->share->numbers.stop;

    write_share_series(p, "reason", stop == QUEUE_RUNNING ? "none" : queue_stop_info(stop)->name,
                       stop != QUEUE_RUNNING);
}

static void write_share_outcomes(struct metrics_page *p)
{
    for (int o = 0; o < SHARE_OUTCOME_COUNT; o++) {
        share_series(p, "outcome", share_outcome_name((enum share_outcome)o),
                     (int64_t)p->share->numbers.outcomes[o]);
    }
}

/* ---- all of it, a piece at a time ---- */

static const struct family families[] = {
    {"kafka_topic_partitions", "partitions of a topic", TOPIC, write_partition_count},
    {"weir_topic_size_bytes", "size of this node's replicas of a topic", TOPIC, write_size},
    {"weir_topic_produced_bytes_total",
     "bytes of record batches that clients wrote to a topic on this node", TOPIC,
     write_produced_bytes},
    {"weir_topic_produced_records_total", "records that clients wrote to a topic on this node",
     TOPIC, write_produced_records},
    {"weir_topic_fetched_bytes_total",
     "bytes of record batches of a topic that this node sent to consumers", TOPIC,
     write_fetched_bytes},
    {"weir_topic_fetched_records_total", "records of a topic that this node sent to consumers",
     TOPIC, write_fetched_records},
    {"weir_mirror_state", "1 for the state of a mirror topic, and the reason if it has stopped",
     TOPIC, write_mirror_state},
    {"weir_mirror_lost_records",
     "offsets that the source deleted before they were copied, in the latest such range of each "
     "partition",
     TOPIC, write_mirror_lost_records},
    {"weir_mirror_unmeasured_partitions",
     "partitions of a mirror that this node leads and whose lag is unknown", TOPIC,
     write_mirror_unmeasured_partitions},
    {"weir_mirror_source_age_seconds",
     "longest time since the source responded for a partition of a mirror that this node leads",
     TOPIC, write_mirror_source_age_seconds},
    {"weir_topic_remote_size_bytes", "size of the objects of the partitions that this node leads",
     TOPIC, write_remote_size_bytes},
    {"weir_topic_remote_objects", "objects of the partitions that this node leads", TOPIC,
     write_remote_objects},
    {"weir_topic_remote_lag_bytes",
     "approximate size of the records that are not in the object store yet", TOPIC,
     write_remote_lag_bytes},
    {"weir_topic_remote_lag_seconds",
     "how long the oldest record has waited that is not in the object store yet", TOPIC,
     write_remote_lag_seconds},
    {"weir_topic_remote_delete_lag_offsets", "deleted offsets whose objects may still exist", TOPIC,
     write_remote_delete_lag_offsets},
    {"weir_topic_remote_missing_offsets", "offsets that are in neither tier", TOPIC,
     write_remote_missing_offsets},
    {"weir_topic_remote_loading_partitions",
     "tiered partitions whose list of objects is not loaded; sizes and lags are left out meanwhile",
     TOPIC, write_remote_loading_partitions},
    {"weir_topic_remote_failing_partitions",
     "tiered partitions whose last upload or deletion failed", TOPIC,
     write_remote_failing_partitions},
    {"weir_group_lag_seconds", "age of the oldest record that a group has not committed, by topic",
     GROUP_TOPIC, write_lag_time},
    {"weir_group_unmeasured_partitions",
     "committed partitions that the lag metrics of a group and topic leave out", GROUP_TOPIC,
     write_unmeasured},
    {"kafka_consumergroup_members", "members of a group", GROUP, write_members},
    {"weir_group_generation", "generation (epoch) of a group; increases with every rebalance",
     GROUP, write_generation},
    {"weir_streams_not_ready",
     "1 if a streams group has no tasks because of its topics, with the reason", GROUP,
     write_streams_not_ready},
    {"weir_streams_tasks", "tasks of a streams group, by state", GROUP, write_streams_tasks},
    {"kafka_consumergroup_lag_sum", "consumer lag of a group in records, by topic", GROUP_TOPIC,
     write_lag_sum},
    {"kafka_consumergroup_current_offset_sum", "sum of the committed offsets of a group, by topic",
     GROUP_TOPIC, write_position_sum},
    {"kafka_consumergroup_lag", "consumer lag of a group in records, by partition", GROUP_TOPIC,
     write_lags},
    {"kafka_consumergroup_current_offset", "committed offset of a group, by partition", GROUP_TOPIC,
     write_positions},
    {"weir_share_depth", "unfinished records of a share group, by partition and state", SHARE,
     write_share_depth},
    {"weir_share_oldest_age_seconds",
     "age of the oldest record that is ready for a share group, in seconds", SHARE,
     write_share_age},
    {"weir_share_stopped", "1 if a share group is stopped on a partition, with the reason", SHARE,
     write_share_stopped},
    {"weir_share_dead_letter_failures_total",
     "failed attempts to write the dead letters of a share group", SHARE, write_share_failures},
    {"weir_mirror_lag_records", "records of the source that a mirror partition lacks", TOPIC,
     write_mirror_lag_records},
    {"weir_mirror_lag_seconds", "age of the oldest record that a mirror partition may lack", TOPIC,
     write_mirror_lag_seconds},
    {"kafka_topic_partition_leader", "node id of the leader of a partition, or -1 if it has none",
     TOPIC, write_leaders},
    {"kafka_topic_partition_in_sync_replica", "in-sync replicas of a partition", TOPIC,
     write_in_sync},
    {"kafka_topic_partition_current_offset", "end offset of a partition", TOPIC, write_ends},
    {"kafka_topic_partition_oldest_offset", "log start offset of a partition", TOPIC, write_starts},
    {"weir_share_outcomes_total",
     "records of a share group by outcome, since this node became the leader", SHARE,
     write_share_outcomes},
};

/* To the next topic of any group, from the place p->group, p->topic on. */
static void skip_empty_groups(struct metrics_page *p)
{
    while (p->topic == NULL && p->group != NULL) {
        p->group = p->group->next;
        p->topic = p->group == NULL ? NULL : p->group->topics;
    }
}

static enum metric_kind kind_of(const struct family *f, enum metrics_names names)
{
    const char *last_word = strrchr(f->name, '_');

    if (names == METRICS_NAMES_STRICT && strcmp(last_word, "_sum") == 0) {
        return METRIC_UNTYPED;
    }
    return strcmp(last_word, "_total") == 0 ? METRIC_COUNTER : METRIC_GAUGE;
}

static void begin(struct metrics_page *p, const struct family *f)
{
    metrics_text_family(&p->text, f->name, f->help, kind_of(f, p->names));
    p->begun = true;
    p->share = p->tour.shares;
    p->topic_at = 0;
    p->group = p->tour.groups;
    p->topic = p->group == NULL ? NULL : p->group->topics;
    if (f->unit == GROUP_TOPIC) {
        skip_empty_groups(p);
    }
}

static bool at_end(const struct metrics_page *p, enum unit unit)
{
    if (unit == SHARE) {
        return p->share == NULL;
    }
    return unit == TOPIC ? p->topic_at == image_topic_count(p->tour.image) : p->group == NULL;
}

static void advance(struct metrics_page *p, enum unit unit)
{
    if (unit == TOPIC) {
        p->topic_at++;
    } else if (unit == GROUP) {
        p->group = p->group->next;
    } else if (unit == SHARE) {
        p->share = p->share->next;
    } else {
        p->topic = p->topic->next;
        skip_empty_groups(p);
    }
}

/* One unit; false: all is written. */
static bool write_unit(struct metrics_page *p)
{
    if (p->tour.image == NULL || p->family == COUNT_OF(families)) {
        return metrics_clients_write_next(&p->tour.clients, &p->text);
    }
    const struct family *f = &families[p->family];
    if (!p->begun) {
        begin(p, f);
    }
    if (at_end(p, f->unit)) {
        p->family++;
        p->begun = false;
        return true;
    }
    f->write(p);
    metrics_text_unlabel(&p->text);
    advance(p, f->unit);
    return true;
}

static void finish(struct metrics_page *p)
{
    metrics_text_leave_out(&p->text, p->tour.left_out);
    metrics_text_end(&p->text);
    p->text.nomem = p->text.nomem || p->tour.arena.exhausted;
    metrics_tour_deinit(&p->tour);
    p->is_done = true;
    p->done(p->context, p);
}

static void write_some(struct core *on, struct message *m)
{
    struct metrics_page *p = CONTAINER_OF(m, struct metrics_page, step);
    size_t lines = p->text.series + p->text.left_out;

    for (int i = 0; i < UNITS_PER_TURN; i++) {
        if (p->text.nomem || p->tour.arena.exhausted || !write_unit(p)) {
            finish(p);
            return;
        }
        if (p->text.series + p->text.left_out - lines >= LINES_PER_TURN) {
            break;
        }
    }
    core_later(on, m);
}

static void toured(struct metrics_tour *t)
{
    struct metrics_page *p = CONTAINER_OF(t, struct metrics_page, tour);

    metrics_node_write(&p->text, p->core, t, p->names);
    metrics_links_write(&p->text, p->core, &t->arena);
    p->step.run = write_some;
    core_later(p->core, &p->step);
}

enum err metrics_page_start(struct core *zero, enum metrics_names names,
                            void (*done)(void *context, struct metrics_page *page), void *context,
                            struct metrics_page **out)
{
    struct metrics_page *p = mem_zalloc(1, sizeof(*p));

    if (p == NULL) {
        return fail(ERR_NOMEM, "out of memory for the metrics page");
    }
    p->core = zero;
    p->names = names;
    p->done = done;
    p->context = context;
    metrics_text_init(&p->text, METRICS_SERIES_MAX, METRICS_TEXT_BYTES_MAX);
    metrics_tour_start(zero, &p->tour, toured);
    *out = p;
    return OK;
}

enum err metrics_page_result(const struct metrics_page *page)
{
    ASSERT(page->is_done);
    return page->text.nomem ? ERR_NOMEM : OK;
}

struct bytes metrics_page_text(const struct metrics_page *page)
{
    return buf_view(&page->text.text);
}

void metrics_page_free(struct metrics_page *page)
{
    metrics_tour_deinit(&page->tour);
    metrics_text_deinit(&page->text);
    mem_free(page);
}
