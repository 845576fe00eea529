/* tests/sim/everything/restore.c: the bucket is copied in the middle of the faults, as if the cluster had been lost then. In the end a
 * spare node restores that copy with `weir remote restore --all`.
 *
 * CHECKED  Every tiered partition comes back at least up to what had left a disk by then, and serves the
 *          cluster's records at their offsets. It commits no record that the cluster has aborted, and accepts writes at its end.
 */
#include "broker/image/cluster_links.h"
#include "tests/sim/command.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/ledger.h"
#include "tests/sim/site.h"
#include "tests/sim/tiered_model.h"

#define MIRROR_TOPIC "mirrored"

enum { COPY_PERCENT = 10, FAILURES_MAX = 200, RETRY_US = 100 * MS_US };

/* The first partition of each topic is checked. */
static const char *const topics[] = {TIERED_TOPIC, LEDGER_TOPIC, MIRROR_TOPIC};

struct restore {
    struct bucket *copy; /* NULL before the bucket is copied, and after the restore */
    int64_t local_starts[COUNT_OF(topics)];
    bool was_mirror_copying; /* when the bucket was copied */
};

/* What a read_committed consumer gets. */
struct log_view {
    struct bytes values[TIERED_OFFSETS_MAX]; /* by offset */
    int64_t start, end;
};

static void release(struct world *w, void *state)
{
    struct restore *r = state;

    (void)w;
    if (r->copy != NULL) {
        bucket_free(r->copy);
        r->copy = NULL;
    }
}

static bool is_mirror_copying(const struct world *w)
{
    const struct image *image = replicas_image(w);
    const struct image_topic *topic =
        image == NULL ? NULL : image_topic_by_name(image, BYTES(MIRROR_TOPIC));
    const struct mirror_record *mirror = topic == NULL ? NULL : image_mirror(image, topic->id);

    return mirror != NULL && mirror->state == MIRROR_COPYING;
}

static void act(struct world *w, void *state)
{
    const struct bucket *live = w->cluster.bucket;
    struct restore *r = state;

    if (!world_chance(w, COPY_PERCENT)) {
        return;
    }
    release(w, r);
    r->copy = bucket_new(w->sim);
    r->was_mirror_copying = is_mirror_copying(w);
    for (uint32_t i = 0; i < bucket_object_count(live); i++) {
        bucket_write(r->copy, bucket_key_at(live, i), bucket_read(live, bucket_key_at(live, i)));
    }
    for (size_t t = 0; t < COUNT_OF(topics); t++) {
        if (strcmp(topics[t], MIRROR_TOPIC) == 0) {
            r->local_starts[t] =
                0; /* a failback may have moved the start back since the last copy */
        }
        for (int broker = 0; broker < w->cluster.count; broker++) {
            const struct partition *p = script_replica(w->admin, broker, topics[t], 0);

            if (p != NULL && plog_is_known(p->log)) {
                r->local_starts[t] = MAX(r->local_starts[t], plog_start(p->log));
            }
        }
    }
}

static void take(void *context, const struct script_record *record)
{
    ASSERT(record->offset < TIERED_OFFSETS_MAX);
    ((struct log_view *)context)->values[record->offset] = record->value;
}

/* Reads the topic's first partition. The result is empty if the topic does not exist. */
static const struct log_view *read_log(struct world *w, struct script_client *c, const char *topic)
{
    struct log_view *view = ARENA_NEW(&w->scratch, struct log_view);
    struct script_reader r = {.topic = topic, .take = take, .context = view};

    for (int failures = 0; !uuid_is_zero(script_topic_id(c, topic));) {
        const int64_t before = r.next;
        const enum kafka_error e =
            script_try_fetch_committed(c, script_serving(c, topic, 0), &r, &view->end);

        if (e == KAFKA_NONE && r.next >= r.high_watermark) {
            break;
        }
        if (r.next == before) {
            SCENARIO_CHECK(failures++ < FAILURES_MAX,
                           "%s %s cannot be read at offset %" PRId64 ": %s",
                           c == w->admin ? "the live" : "the restored", topic, r.next,
                           kafka_error_info(e)->name);
            sim_run_for(w->sim, RETRY_US);
        }
    }
    view->start = r.start;
    return view;
}

/* A failback truncates the mirror's own records (LOCAL in links.c). A bucket that was copied earlier still ends with them.
 * Returns the offset at which they begin in such a bucket, and otherwise `end`. */
static int64_t common_end(const struct world *w, const struct restore *r, const char *topic,
                          const struct log_view *restored, int64_t end)
{
    if (strcmp(topic, MIRROR_TOPIC) == 0 && !r->was_mirror_copying && is_mirror_copying(w)) {
        while (end > 0 && bytes_equal(restored->values[end - 1], BYTES("-1"))) {
            end--;
        }
    }
    return end;
}

/* Returns the end of the restored partition. */
static int64_t compare(struct world *w, const struct restore *r, const struct site *spare, size_t t,
                       struct command_result report)
{
    const char *topic = topics[t];
    const int64_t local_start = r->local_starts[t];
    const struct log_view *restored = read_log(w, spare->client, topic);
    const struct log_view *live = read_log(w, w->admin, topic);
    const int64_t end =
        MAX(command_number(command_row(report.out, "name", topic), "end"), (int64_t)0);
    const int64_t compared_end = common_end(w, r, topic, restored, end);

    SCENARIO_CHECK(local_start <= MAX(end, live->start) && restored->start <= live->start,
                   "a disk had %s only from offset %" PRId64 " on, but the restore says:\n%s%s",
                   topic, local_start, report.out, report.err);
    for (int64_t offset = live->start; offset < compared_end; offset++) {
        SCENARIO_CHECK(bytes_equal(restored->values[offset], live->values[offset]),
                       "offset %" PRId64 " of the restored %s differs", offset, topic);
    }
    return restored->end;
}

static void check_write(struct world *w, const struct site *spare, const char *topic, int64_t end)
{
    const struct batch_builder_record record = {.key = BYTES("key"), .value = BYTES("new")};
    struct script_ack ack;

    for (int i = 0;
         (ack = script_try_produce(spare->client, topic, 0, &record, 1)).error != KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < FAILURES_MAX, "the restored %s refuses writes: %s", topic,
                       kafka_error_info(ack.error)->name);
        sim_run_for(w->sim, RETRY_US);
    }
    SCENARIO_CHECK(ack.offset >= end, "the restored %s reuses offset %" PRId64, topic, ack.offset);
}

static void verify(struct world *w, void *state)
{
    static const char *const settings[] = {TIERED_SETTINGS, "offsets.topic.num.partitions", "1",
                                           NULL};
    struct restore *r = state;

    if (r->copy == NULL) {
        return;
    }
    struct site *spare = site_new(
        w->run, &(struct site_options){
                    .count = 1, .settings = settings, .bucket = r->copy, .scratch = &w->scratch});
    const struct command how = {.machine = sim_node_add(w->sim, "10.0.6.2"), .arena = &w->scratch};

    /* As long as there is a backup, its topics cannot be taken over. */
    for (uint32_t i = bucket_object_count(r->copy); i > 0; i--) {
        if (bytes_starts_with(bucket_key_at(r->copy, i - 1), BYTES("backups/"))) {
            bucket_lose(r->copy, bucket_key_at(r->copy, i - 1));
        }
    }
    site_power_on(spare, SITE_ALL);
    sim_run_for(w->sim, SECOND_US);
    const struct command_result report = command_run(
        &how, "remote restore --all --force --skip acls -o jsonl -b %s", spare->addresses);

    SCENARIO_CHECK(strstr(report.err, "no snapshot of its cluster") == NULL,
                   "the bucket had a heartbeat before a snapshot: %s", report.err);
    if (world_has(w, "quotas")) { /* a restored quota would outlast the readers' attempts */
        (void)command_run(&how, "quota unset --user-defaults consumer_byte_rate -b %s",
                          spare->addresses);
    }
    for (size_t t = 0; t < COUNT_OF(topics); t++) {
        const int64_t end = compare(w, r, spare, t, report);

        if (end > 0) {
            check_write(w, spare, topics[t], end);
        }
    }
    site_free(spare);
    release(w, r);
}

const struct part restore_part = {
    .state_bytes = sizeof(struct restore), .act = act, .verify = verify, .free = release};
