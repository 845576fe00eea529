/* broker/links/status_query.c: sends LinkStatus to every broker, and sorts the responses by mirror.
 *
 * If two brokers report a partition, one has not learned yet that it was deposed, so the higher leader epoch counts.
 */
#include "broker/links/status_query.h"

#include "base/log.h"
#include "broker/calls/broker_call.h"
#include "schema/apis.h"

#include <stdlib.h>

enum { TIMEOUT_US = 2 * 1000 * 1000 };

struct status_call {
    struct broker_call call;
    struct list_link link;
    struct status_query *query;
    int32_t broker;
    struct link_status_response out;
};

int32_t link_task_broker(const struct image *image, struct uuid link_id)
{
    int32_t chosen = -1;
    uint64_t highest = 0;

    for (int32_t i = 0; i < image_broker_count(image); i++) {
        const struct image_broker *b = image_broker_at(image, i);
        uint64_t rank = bytes_hash((struct bytes){link_id.at, sizeof(link_id.at)}, (uint64_t)b->id);

        if (image_broker_is_live(b) && rank >= highest) {
            chosen = b->id;
            highest = rank;
        }
    }
    return chosen;
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(((const struct reported_mirror *)a)->topic->name,
                         ((const struct reported_mirror *)b)->topic->name);
}

void status_query_init(struct status_query *s, struct core *c, const struct image *image,
                       const struct link_record *link, struct arena *arena)
{
    const int32_t all = image_record_count(image, RECORDS_MIRROR);

    *s = (struct status_query){.mirrors = ARENA_ARRAY(arena, struct reported_mirror, all),
                               .task_broker = link_task_broker(image, link->link_id),
                               .core = c,
                               .image = image,
                               .arena = arena,
                               .request.link_id = link->link_id};
    for (int32_t i = 0; i < all && !arena->exhausted; i++) {
        const struct mirror_record *record = image_record_at(image, RECORDS_MIRROR, i);

        if (uuid_equal(record->link_id, link->link_id)) {
            const struct image_topic *topic = image_topic_by_id(image, record->topic_id);

            ASSERT(topic != NULL);
            s->mirrors[s->mirror_count++] =
                (struct reported_mirror){.topic = topic,
                                         .record = record,
                                         .partitions = ARENA_ARRAY(arena, struct reported_partition,
                                                                   topic->partition_count)};
        }
    }
    if (arena->exhausted) {
        s->mirror_count = 0;
    } else {
        qsort(s->mirrors, (size_t)s->mirror_count, sizeof(*s->mirrors), compare_names);
    }
}

static struct reported_mirror *find(const struct status_query *s, struct uuid topic_id)
{
    const struct reported_mirror key = {.topic = image_topic_by_id(s->image, topic_id)};

    return key.topic == NULL || s->mirror_count == 0
               ? NULL
               : bsearch(&key, s->mirrors, (size_t)s->mirror_count, sizeof(key), compare_names);
}

static void take_response(struct status_query *s, const struct status_call *c)
{
    struct reported_mirror *m = NULL;

    for (int32_t i = 0; i < c->out.partitions.len; i++) {
        const struct link_status_response_partition *status = &c->out.partitions.at[i];

        m = m != NULL && uuid_equal(m->topic->id, status->topic_id) ? m : find(s, status->topic_id);
        if (m == NULL || status->partition_index < 0 ||
            status->partition_index >= m->topic->partition_count) {
            continue;
        }
        struct reported_partition *p = &m->partitions[status->partition_index];
        if (p->status == NULL || p->status->leader_epoch < status->leader_epoch) {
            *p = (struct reported_partition){status, c->broker};
        }
    }
    if (!c->out.has_task || c->broker != s->task_broker) {
        return;
    }
    s->task = &c->out;
    for (int32_t i = 0; i < c->out.waits.len; i++) {
        m = find(s, c->out.waits.at[i].topic_id);
        if (m != NULL) {
            m->wait = c->out.waits.at[i].message;
        }
    }
}

static void responded(struct broker_call *call, enum err e)
{
    struct status_call *c = CONTAINER_OF(call, struct status_call, call);
    struct status_query *s = c->query;

    list_remove(&s->calls, &c->link);
    if (e == OK && c->out.error_code == KAFKA_NONE) {
        take_response(s, c);
    } else {
        log_debug("a broker has not reported its mirror partitions", "node=%d: %s", c->broker,
                  e != OK ? err_text(e) : kafka_error_info(c->out.error_code)->name);
    }
    if (list_empty(&s->calls)) {
        s->done(s);
    }
}

void status_query_start(struct status_query *s, void (*done)(struct status_query *s))
{
    ASSERT(list_empty(&s->calls));
    s->done = done;
    s->request.omit_steady = s->omits_steady;
    for (int32_t i = 0; i < image_broker_count(s->image); i++) {
        const struct image_broker *b = image_broker_at(s->image, i);
        struct status_call *c =
            b->only_controls || b->fenced ? NULL : ARENA_NEW(s->arena, struct status_call);

        if (c != NULL) {
            c->query = s;
            c->broker = b->id;
            c->call = (struct broker_call){.api = API_LINK_STATUS,
                                           .in = &s->request,
                                           .out = &c->out,
                                           .arena = s->arena,
                                           .timeout_us = TIMEOUT_US,
                                           .done = responded};
            list_add_last(&s->calls, &c->link);
            broker_call_start(s->core, b->id, &c->call);
        }
    }
    if (list_empty(&s->calls)) {
        done(s);
    }
}

void status_query_cancel(struct status_query *s)
{
    while (!list_empty(&s->calls)) {
        broker_call_cancel(&CONTAINER_OF(list_take(&s->calls), struct status_call, link)->call);
    }
}
