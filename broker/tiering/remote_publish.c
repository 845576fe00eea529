/* broker/tiering/remote_publish.c: writes a partition's manifest when its range or its topic has changed, and deletes the previous one.
 *
 * Each manifest first commits a new revision, and describes that committed state. So a higher revision never describes an older state,
 * and a deposed leader's manifest cannot hide its successor's. Revisions follow the wall clock, so they rise even if the map is lost.
 *
 * A manifest allows local deletion, so the owner file and the folder are checked first. A retry with the same range and settings keeps its revision.
 */
#include "broker/controller/reassignment.h"
#include "broker/tiering/tiered_log.h"
#include "storage/plog_producers.h"
#include "storage/producers/spill.h"
#include "storage/recovery/rescan.h"

enum {
    EXPORT_WAIT_US = 20 * US_PER_MS,
    INTERVAL_US = 1000 * US_PER_MS, /* a busy partition uploads several objects for each manifest */
    TRIM_INTERVAL_US = 100 * US_PER_MS, /* limits the requests that a loop of trims causes */
};

struct publication {
    struct remote_job job;
    struct buf manifest;
    struct bytes content;
    struct remote_published published;
    struct remote_manifest_name previous;
};

uint64_t remote_publish_due_us(const struct tiered_log *t)
{
    const struct tiered_session *s = t->session;
    const struct remote_published *has = &s->next.published;
    const struct remote_range *range = &s->next.range;

    if (has->name.revision == 0
            ? range->end == 0 && t->partition->key.partition != 0
            : has->start == range->start && has->end == range->end &&
                  has->name.history == range->history && has->topic_crc == t->topic_crc) {
        return TIERED_NEVER;
    }
    return s->published_us == 0 ? 0 : tiered_until_us(t, s->published_us + INTERVAL_US);
}

uint64_t remote_publish_early_us(const struct tiered_log *t)
{
    return tiered_log_delays_trim(t) && remote_publish_due_us(t) != TIERED_NEVER
               ? tiered_until_us(t, t->session->published_us + TRIM_INTERVAL_US)
               : TIERED_NEVER;
}

/* Returns ERR_AGAIN while spilled producers are being read, or the log awaits a rescan. */
static enum err encode_producers(const struct partition *p, int64_t end, struct buf *out)
{
    struct producers *all = NULL;
    struct buf snapshot;

    TRY(rescan_is_awaited(p->log) ? ERR_AGAIN : OK);
    if (producers_file_count(plog_producers(p->log)) == 0) {
        return remote_manifest_encode_producers(plog_producers(p->log), end, out);
    }
    buf_init(&snapshot, INT32_MAX);
    enum err e = plog_export_producers(p->log, PLOG_EXPORT_FOR_BUCKET, end, &snapshot);

    e = e == OK ? producers_new(env_random(p->core->env), &all) : e;
    e = e == OK ? producers_restore(all, buf_view(&snapshot)) : e;
    e = e == OK ? remote_manifest_encode_producers(all, end, out) : e;
    producers_free(all);
    buf_deinit(&snapshot);
    return e;
}

/* Adds the partition's producers to the manifest, and encodes it. */
static enum err encode(const struct partition *p, struct remote_manifest m, struct buf *out)
{
    struct buf producers;
    enum err e = OK;

    buf_init(&producers, REMOTE_MANIFEST_BYTES_MAX);
    if (image_allows(p->core->image, FEATURE_LEVEL_5)) {
        e = encode_producers(p, m.range.end, &producers);
        m.producers = producers.len == 0 ? BYTES("") : buf_view(&producers);
    }
    e = e == OK ? remote_manifest_write(&m, out) : e;
    buf_deinit(&producers);
    return e;
}

static bool is_retry(const struct tiered_log *t)
{
    const struct tiered_session *s = t->session;
    const struct remote_published *last = &s->attempted;

    return s->sent_mark == 0 && last->name.revision > s->next.published.name.revision &&
           last->start == s->next.range.start && last->end == s->next.range.end &&
           last->topic_crc == t->topic_crc;
}

static remote_step compare, intend, write_manifest, written, delete_previous;

static void start(struct remote_job *j)
{
    buf_init(&((struct publication *)j)->manifest, REMOTE_MANIFEST_BYTES_MAX);
    remote_job_check_owner(j, compare);
}

static void compare(struct remote_job *j)
{
    tiered_job_compare(j, intend);
}

static void intend(struct remote_job *j)
{
    struct tiered_session *s = j->log->session;

    s->is_owner_checked = true;
    if (!is_retry(j->log)) {
        s->next.revision = MAX(s->next.revision + 1, j->core->wall_ms);
    }
    tiered_job_intend(j, REMOTE_SWEEP_MANIFESTS, write_manifest);
}

static void write_manifest(struct remote_job *j)
{
    struct publication *pub = (struct publication *)j;
    struct tiered_log *t = j->log;
    const struct partition *p = t->partition;
    const struct remote_state *s = &t->session->state;
    const struct image_topic *topic = image_topic_by_id(j->image, p->key.topic_id);
    struct remote_manifest m = {.topic_id = topic->id,
                                .partition = p->key.partition,
                                .revision = s->revision,
                                .range = s->range,
                                .cluster_id = image_cluster_id(j->image),
                                .topic_name = topic->name,
                                .folder_id = j->folder->folder_id,
                                .partition_count = topic->partition_count,
                                .replica_count =
                                    reassignment_target_count(&topic->partitions[p->key.partition]),
                                .configs = topic->configs,
                                .config_count = topic->config_count};

    const enum err e = encode(p, m, &pub->manifest);

    if (e == ERR_AGAIN) {
        remote_job_sleep(j, EXPORT_WAIT_US, write_manifest);
        return;
    }
    if (e != OK) {
        remote_job_fail(j, e == ERR_IO ? "cannot read the state of idle producers"
                                       : "out of memory, or the topic's settings are too long");
        return;
    }
    pub->published = (struct remote_published){{s->revision, s->range.history},
                                               s->range.start,
                                               s->range.end,
                                               remote_manifest_topic_crc(topic)};
    t->session->attempted = pub->published;
    pub->content = buf_view(&pub->manifest);
    j->key = t->session->folder;
    remote_key_add_manifest(&j->key, pub->published.name);
    j->request = (struct object_request){.verb = OBJECT_PUT, .put = {&pub->content, 1}};
    remote_job_submit(j, written);
}

static void written(struct remote_job *j)
{
    struct publication *pub = (struct publication *)j;
    struct tiered_log *t = j->log;
    struct tiered_session *s = t->session;

    if (j->request.attempts > 1) {
        tiered_log_plan_sweeps(t);
    }
    pub->previous = s->next.published.name;
    s->next.published = pub->published;
    s->published_us = j->core->now_us;
    s->unpublished_ms = 0;
    if (pub->previous.revision != 0 && pub->previous.history == s->next.range.history) {
        tiered_job_commit(j, delete_previous);
    } else {
        tiered_job_finish(j);
    }
}

static void delete_previous(struct remote_job *j)
{
    struct publication *pub = (struct publication *)j;
    struct tiered_log *t = j->log;

    j->key = t->session->folder;
    remote_key_add_manifest(&j->key, pub->previous);
    pub->content = remote_key_view(&j->key);
    t->session->work = WORK_SWEEP; /* a failure from here on must not delay uploads */
    tiered_log_report(t, WORK_WRITE, NULL, NULL);
    remote_job_delete(j, &(struct remote_keys){&pub->content, 1}, tiered_job_finish);
}

static void deinit(struct remote_job *j)
{
    buf_deinit(&((struct publication *)j)->manifest);
}

const struct remote_job_kind remote_publish_job = {"update the manifest",
                                                   sizeof(struct publication), start, deinit};
