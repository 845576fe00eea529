/* broker/links/mirror_client.c: a core's connection to the source of one link, and the look-up of the source's leaders.
 *
 * DOUBTS  One broker's metadata may be stale. So a topic counts as recreated or deleted only after several answers in a row.
 *         While a partition keeps failing, the look-ups go to one broker after another.
 * RATE    Cores and brokers do not talk about the rate limit. Each core gets the share of the link's partitions that it copies.
 */
#include "broker/links/mirror_internal.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/links/link_steps.h"
#include "broker/links/mirror_schemas.h"
#include "schema/apis.h"
#include "storage/plog_mirror.h"

#include <stdio.h>

enum {
    BACKOFF_FIRST_US = 50 * 1000,
    BACKOFF_DOUBLINGS = 5,
    LOOK_UP_INTERVAL_US = 20 * 1000,
    SWITCH_INTERVAL_US = 5 * 1000 * 1000,
    LOOK_UP_TOPICS_MAX = 1000,
    METADATA_BYTES_MAX = 16 << 20,
    METADATA_VERSION_MIN = 4, /* the first that can refuse to create a topic */
    RECREATED_DOUBTS = 3,
    DELETED_DOUBTS = 20,
    LOG_INTERVAL_US = 60 * 1000 * 1000,
    REASON_BYTES = 200,
};

static struct core *core_of(const struct mirror_client *c)
{
    return c->mirrors->core;
}

void mirror_client_log(struct mirror_client *c, const char *reason)
{
    const struct link_record *link = image_link_by_id(core_of(c)->image, c->link_id);

    if (link != NULL &&
        (c->logged_us == 0 || core_of(c)->now_us - c->logged_us >= LOG_INTERVAL_US)) {
        c->logged_us = core_of(c)->now_us;
        log_warn("cannot fetch from the source of a link, retrying", "link=%.*s: %s",
                 BYTES_ARG(link->name), reason);
    }
}

/* ---- partitions by the source's names ---- */

struct source_key {
    struct uuid topic_id;
    int32_t index;
};

static uint64_t hash_of(const struct mirror_client *c, struct source_key key)
{
    return bytes_hash((struct bytes){key.topic_id.at, sizeof(key.topic_id.at)},
                      c->seed + (uint32_t)key.index);
}

static bool has_key(const struct map_link *link, const void *wanted)
{
    const struct mirror_partition *m = CONTAINER_OF(link, const struct mirror_partition, by_source);
    const struct source_key *key = wanted;

    return m->partition->key.partition == key->index && uuid_equal(m->source_id, key->topic_id);
}

struct mirror_partition *mirror_client_find(const struct mirror_client *c, struct uuid source_id,
                                            struct bytes name, int32_t index)
{
    if (!uuid_is_zero(source_id)) {
        const struct source_key key = {source_id, index};
        struct map_link *link = map_find(&c->partitions, hash_of(c, key), has_key, &key);

        return link == NULL ? NULL : CONTAINER_OF(link, struct mirror_partition, by_source);
    }
    const struct image_topic *topic =
        name.len == 0 ? NULL : image_topic_by_name(core_of(c)->image, name);
    struct mirror_partition *m =
        topic == NULL ? NULL : mirror_partition_of(partition_find(core_of(c), &topic->id, index));

    return m != NULL && m->client == c ? m : NULL;
}

/* ---- the look-up ---- */

static void look_up_by(struct mirror_client *c, uint64_t due_us)
{
    struct core *core = core_of(c);

    if (outbound_is_pending(&c->call) || (timer_pending(&c->timer) && c->timer.due_us <= due_us)) {
        return;
    }
    timer_wheel_cancel(&core->timers, &c->timer);
    core_timer(core, &c->timer, due_us - MIN(due_us, core->now_us));
}

static void wait_for_leader(struct mirror_partition *m, uint64_t delay_us)
{
    m->look_up_us = core_of(m->client)->now_us + delay_us;
    list_add_last(&m->client->waiting, &m->place);
    look_up_by(m->client, m->look_up_us);
}

void mirror_client_set_aside(struct mirror_partition *m)
{
    if (m->fetcher != NULL) {
        mirror_fetcher_remove(m);
    } else if (list_linked(&m->place)) {
        list_remove(&m->client->waiting, &m->place);
    }
    m->is_asked = false;
}

void mirror_client_retry(struct mirror_partition *m, const char *why)
{
    log_debug("a mirror partition will be fetched again",
              "topic=%.*s partition=%d failures=%" PRIu32 ": %s", BYTES_ARG(m->partition->topic),
              m->partition->key.partition, m->failures, why == NULL ? "" : why);
    mirror_error_set(m, why);
    mirror_client_set_aside(m);
    wait_for_leader(m,
                    backoff(BACKOFF_FIRST_US, BACKOFF_FIRST_US << BACKOFF_DOUBLINGS, m->failures));
    m->failures++;
}

void mirror_client_retry_after(struct mirror_partition *m, enum kafka_error error)
{
    char why[REASON_BYTES];

    if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED) {
        mirror_client_retry(
            m, "The link's user may not read the topic on the source. Grant it Read there.");
        return;
    }
    /* The partition does not stop, because a replaced leader answers the same until it learns of its successor. */
    if (error == KAFKA_UNKNOWN_LEADER_EPOCH &&
        m->leader_epoch == plog_mirror_source_epoch(m->partition->log)) {
        mirror_client_retry(
            m,
            "The source's leader epoch is older than the copied records (UNKNOWN_LEADER_EPOCH). If "
            "it was restored from a backup, save what you need and delete the mirror topic.");
        return;
    }
    (void)snprintf(why, sizeof(why), "The source answers %s.", kafka_error_info(error)->name);
    mirror_client_retry(m, why);
}

static void place(struct mirror_partition *m, const struct metadata_response_partition *r)
{
    if (r->leader_id < 0) {
        mirror_client_retry_after(m, KAFKA_LEADER_NOT_AVAILABLE);
        return;
    }
    if (r->leader_epoch > m->leader_epoch) { /* a new leader may have used offsets again */
        m->seen_end = 0;
    }
    /* With this epoch a replaced leader refuses the fetch, instead of reporting that its log is shorter. */
    m->leader_epoch = r->leader_epoch < 0
                          ? -1
                          : MAX(r->leader_epoch, plog_mirror_source_epoch(m->partition->log));
    mirror_client_set_aside(m);
    if (mirror_fetcher_add(m, r->leader_id) != OK) {
        mirror_client_retry(m, err_reason());
    }
}

static bool is_recreated(const struct mirror_partition *m, const struct metadata_response_topic *t)
{
    return !uuid_is_zero(m->source_id) && !uuid_is_zero(t->topic_id) &&
           !uuid_equal(m->source_id, t->topic_id);
}

/* Retries or stops a partition for which the response names no leader. */
static void refuse(struct mirror_partition *m, const struct metadata_response_topic *t)
{
    if (t->error_code == KAFKA_NONE && is_recreated(m, t) && ++m->doubts >= RECREATED_DOUBTS) {
        mirror_stop(m, MIRROR_STOP_SOURCE_RECREATED,
                    "The source topic was deleted and created again. Delete the mirror topic to "
                    "copy the new one, or fail it over to keep it.");
    } else if (t->error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION && ++m->doubts >= DELETED_DOUBTS) {
        mirror_stop(
            m, MIRROR_STOP_SOURCE_DELETED,
            "The source topic was deleted. Delete the mirror topic, or fail it over to keep it.");
    } else {
        mirror_client_retry_after(m, t->error_code == KAFKA_NONE ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION
                                                                 : t->error_code);
    }
}

static void take_topic(struct mirror_client *c, const struct metadata_response_topic *t)
{
    const struct image_topic *local =
        t->name.len == 0 ? NULL : image_topic_by_name(core_of(c)->image, t->name);

    for (int32_t i = 0; t->error_code == KAFKA_NONE && i < t->partitions.len; i++) {
        struct mirror_partition *m =
            mirror_client_find(c, (struct uuid){0}, t->name, t->partitions.at[i].partition_index);

        if (m != NULL && m->is_asked && !is_recreated(m, t)) {
            place(m, &t->partitions.at[i]);
        }
    }
    for (int32_t i = 0; local != NULL && i < local->partition_count; i++) {
        struct mirror_partition *m = mirror_client_find(c, (struct uuid){0}, t->name, i);

        if (m != NULL && m->is_asked) {
            refuse(m, t);
        }
    }
}

static void end_look_up(struct mirror_client *c, const char *reason)
{
    uint64_t due_us = UINT64_MAX;

    list_for_each (&c->waiting, link) {
        struct mirror_partition *m = CONTAINER_OF(link, struct mirror_partition, place);

        if (m->is_asked) {
            mirror_client_retry(m, reason);
        }
        due_us = MIN(due_us, m->look_up_us);
    }
    arena_reset(&c->arena);
    if (due_us != UINT64_MAX) {
        look_up_by(c, MAX(due_us, core_of(c)->now_us + LOOK_UP_INTERVAL_US));
    }
}

static void looked_up(struct outbound_call *call, enum err e)
{
    struct mirror_client *c = CONTAINER_OF(call, struct mirror_client, call);

    if (e != OK) {
        mirror_client_log(c, call->reason);
    }
    for (int32_t i = 0; e == OK && i < c->response.topics.len; i++) {
        take_topic(c, &c->response.topics.at[i]);
    }
    end_look_up(c, e == OK ? "The source's metadata lacks the topic." : call->reason);
}

/* Marks the waiting partitions of the topic, so that the request names it once. */
static void mark_asked(struct mirror_client *c, struct mirror_partition *first)
{
    const struct uuid *id = &first->partition->key.topic_id;
    const struct image_topic *topic = image_topic_by_id(core_of(c)->image, *id);

    first->is_asked = true;
    for (int32_t i = 0; topic != NULL && i < topic->partition_count; i++) {
        struct mirror_partition *m = mirror_partition_of(partition_find(core_of(c), id, i));

        if (m != NULL && m->client == c && m->fetcher == NULL && list_linked(&m->place) &&
            m->look_up_us <= core_of(c)->now_us) {
            m->is_asked = true;
        }
    }
}

static void look_up(struct timer *t)
{
    struct mirror_client *c = CONTAINER_OF(t, struct mirror_client, timer);
    struct metadata_request_topics topics = metadata_request_topics_new(
        &c->arena, (int32_t)MIN(c->waiting.len, (size_t)LOOK_UP_TOPICS_MAX));
    int32_t count = 0;
    bool keeps_failing = false;

    list_for_each (&c->waiting, link) {
        struct mirror_partition *m = CONTAINER_OF(link, struct mirror_partition, place);

        if (!m->is_asked && m->look_up_us <= core_of(c)->now_us && count < topics.len) {
            topics.at[count++].name = arena_copy(&c->arena, m->partition->topic);
            mark_asked(c, m);
        }
        keeps_failing |= m->is_asked && m->failures > BACKOFF_DOUBLINGS;
    }
    if (count == 0 || c->arena.exhausted) {
        end_look_up(c, "The broker is out of memory.");
        return;
    }
    if (keeps_failing && core_of(c)->now_us - c->switched_us >= SWITCH_INTERVAL_US) {
        c->switched_us = core_of(c)->now_us;
        outbound_try_another_broker(c->source);
    }
    metadata_request_init(&c->request);
    c->request.topics = (struct metadata_request_topics){topics.at, count};
    c->request.allow_auto_topic_creation = false;
    c->call = (struct outbound_call){.api = API_METADATA,
                                     .version_min = METADATA_VERSION_MIN,
                                     .in = &c->request,
                                     .out = &c->response,
                                     .arena = &c->arena,
                                     .done = looked_up};
    outbound_start(c->source, OUTBOUND_ANY_BROKER, &c->call);
}

/* ---- the rate limit ---- */

static int64_t count_partitions(const struct image *image, struct uuid link_id)
{
    int64_t count = 0;

    for (int32_t i = 0; i < image_record_count(image, RECORDS_MIRROR); i++) {
        const struct mirror_record *record = image_record_at(image, RECORDS_MIRROR, i);
        const struct image_topic *topic = image_topic_by_id(image, record->topic_id);

        if (topic != NULL && uuid_equal(record->link_id, link_id) &&
            (record->state == MIRROR_COPYING || record->state == MIRROR_PROMOTING)) {
            count += topic->partition_count;
        }
    }
    return count;
}

uint64_t mirror_client_rate(struct mirror_client *c)
{
    const struct image *image = core_of(c)->image;

    if (c->rate_limit <= 0) {
        return 0;
    }
    if (c->counted_version != image_version(image)) {
        c->counted_version = image_version(image);
        c->link_partitions = count_partitions(image, c->link_id);
    }
    double share =
        (double)c->partitions.len / (double)MAX(c->link_partitions, (int64_t)c->partitions.len);

    return MAX((uint64_t)((double)c->rate_limit * share), UINT64_C(1));
}

/* ---- lifecycle ---- */

static bool is_for(const struct mirror_client *c, const struct link_record *link)
{
    return uuid_equal(c->link_id, link->link_id) && c->connection_epoch == link->connection_epoch;
}

static enum err client_of(struct mirror_core *mirrors, const struct link_record *link,
                          struct mirror_client **out)
{
    list_for_each (&mirrors->clients, at) {
        *out = CONTAINER_OF(at, struct mirror_client, link);
        if (is_for(*out, link)) {
            return OK;
        }
    }
    struct mirror_client *c = mem_zalloc(1, sizeof(*c));
    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for the client of a link");
    }
    enum err e = link_open_source(mirrors->core, link, &c->source);
    if (e != OK) {
        mem_free(c);
        return e;
    }
    c->mirrors = mirrors;
    c->link_id = link->link_id;
    c->connection_epoch = link->connection_epoch;
    c->seed = env_random(mirrors->core->env);
    c->timer.fire = look_up;
    arena_init(&c->arena, METADATA_BYTES_MAX);
    list_add_last(&mirrors->clients, &c->link);
    *out = c;
    return OK;
}

enum err mirror_client_join(struct mirror_partition *m, const struct link_record *link)
{
    struct mirror_client *c = m->client;

    if (c == NULL || !is_for(c, link)) {
        mirror_client_leave(m);
        TRY(client_of(m->partition->core->mirrors, link, &c));
        m->client = c;
        m->seen_end = 0;
        m->failures = m->doubts = 0;
        m->skip_to = 0;
        mirror_error_set(m, NULL);
        map_add(&c->partitions,
                hash_of(c, (struct source_key){m->source_id, m->partition->key.partition}),
                &m->by_source);
        wait_for_leader(m, 0);
    }
    if (c->rate_limit != link->rate_limit) {
        c->rate_limit = link->rate_limit;
        c->free_us = 0;
        list_for_each (&c->fetchers, at) {
            mirror_fetcher_wake(CONTAINER_OF(at, struct mirror_fetcher, link), 0);
        }
    }
    return OK;
}

void mirror_client_leave(struct mirror_partition *m)
{
    struct mirror_client *c = m->client;

    if (c == NULL) {
        return;
    }
    mirror_client_set_aside(m);
    mirror_overlap_end(m);
    map_remove(&c->partitions, &m->by_source);
    m->client = NULL;
    if (c->partitions.len > 0) {
        return;
    }
    list_for_each (&c->fetchers, link) {
        mirror_fetcher_free(CONTAINER_OF(link, struct mirror_fetcher, link));
    }
    timer_wheel_cancel(&core_of(c)->timers, &c->timer);
    mirror_schemas_free(c->schemas);
    outbound_free(c->source);
    arena_deinit(&c->arena);
    map_deinit(&c->partitions);
    list_remove(&c->mirrors->clients, &c->link);
    mem_free(c);
}
