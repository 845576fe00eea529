/* tests/bench/load_probe.c: writes to every partition, as a client does during a failover.
 *
 * One connection requests Metadata again and again for the topics that have unwritten partitions. Each broker has a connection with
 * one Produce request in flight, for all unwritten partitions that it is said to lead. The first Metadata response decides which
 * topics and partitions exist.
 */
#include "tests/bench/load_probe.h"

#include "base/mem.h"
#include "tests/bench/load_producer.h"

enum {
    ACKS_ALL = -1,
    TIMEOUT_MS = 5000,
    METADATA_PAUSE_US = 50 * 1000,
    PROBE_BYTES_MAX = 256 << 20,
    METADATA_LINK = 0, /* the link of broker i is i + 1 */
    NO_LINK = 0,
};

struct probe_partition {
    /* Connection to the leader; NO_LINK if the leader is unknown or a write has been sent. */
    int link;
    bool in_flight, written;
};

struct probe_topic {
    struct bytes name;
    struct uuid id;
    struct probe_partition *partitions;
    int32_t count, unwritten;
};

struct probe {
    struct load load;
    struct arena arena; /* holds the topics */
    const char *only;
    struct env_endpoint brokers[LOAD_BROKERS_MAX];
    int broker_count;
    struct probe_topic *topics;
    int topic_count, partition_count, unwritten;
    struct buf batch;
};

static void send_metadata(struct load_link *l)
{
    const struct probe *p = l->state;
    struct metadata_request rq = {
        .topics = metadata_request_topics_new(&l->load->arena, p->topic_count + 1)};

    rq.topics.len = 0;
    for (int i = 0; i < p->topic_count; i++) {
        if (p->topics[i].unwritten > 0) {
            rq.topics.at[rq.topics.len++].name = p->topics[i].name;
        }
    }
    if (p->topic_count == 0 && p->only != NULL) {
        rq.topics.at[rq.topics.len++].name = bytes_of(p->only);
    } else if (p->topic_count == 0) {
        rq.topics = (struct metadata_request_topics){NULL, -1};
    }
    load_send(l, API_METADATA, LOAD_METADATA_VERSION, &rq);
}

static struct produce_request_partitions take_partitions(struct probe *p, struct probe_topic *t,
                                                         int link)
{
    struct produce_request_partitions out =
        produce_request_partitions_new(&p->load.arena, t->unwritten);
    int32_t count = 0;

    for (int32_t i = 0; i < t->count && count < out.len; i++) {
        if (t->partitions[i].link == link) {
            t->partitions[i] = (struct probe_partition){.in_flight = true};
            out.at[count++] =
                (struct produce_request_partition){.index = i, .records = buf_view(&p->batch)};
        }
    }
    out.len = count;
    return out;
}

static void send_produce(struct load_link *l)
{
    struct probe *p = l->state;

    if (!load_can_send(l) || l->in_flight > 0) {
        return;
    }
    struct produce_request_topics topics =
        produce_request_topics_new(&p->load.arena, p->topic_count);
    struct produce_request rq = {
        .acks = ACKS_ALL, .timeout_ms = TIMEOUT_MS, .topic_data = {topics.at, 0}};

    for (int i = 0; i < topics.len; i++) {
        struct produce_request_topic *topic = &topics.at[rq.topic_data.len];

        topic->topic_id = p->topics[i].id;
        topic->partition_data = take_partitions(p, &p->topics[i], l->index);
        rq.topic_data.len += topic->partition_data.len > 0;
    }
    if (rq.topic_data.len > 0) {
        load_send(l, API_PRODUCE, LOAD_PRODUCE_VERSION, &rq);
    }
}

/* Adds nothing while a topic is still being created. */
static void add_topics(struct probe *p, struct metadata_response_topics topics)
{
    for (int32_t i = 0; i < topics.len; i++) {
        if (topics.at[i].partitions.len <= 0) {
            return;
        }
    }
    p->topics = ARENA_ARRAY(&p->arena, struct probe_topic, topics.len);
    for (int32_t i = 0; i < topics.len && p->topics != NULL; i++) {
        int32_t count = topics.at[i].partitions.len;

        if (!topics.at[i].is_internal) {
            p->topics[p->topic_count++] = (struct probe_topic){
                .name = arena_copy(&p->arena, topics.at[i].name),
                .id = topics.at[i].topic_id,
                .partitions = ARENA_ARRAY(&p->arena, struct probe_partition, count),
                .count = count,
                .unwritten = count};
            p->partition_count += count;
        }
    }
    if (p->arena.exhausted) {
        load_fail("no memory for %d partitions", p->partition_count);
    }
    p->unwritten = p->partition_count;
}

static struct probe_topic *find_topic(struct probe *p, struct uuid id)
{
    for (int i = 0; i < p->topic_count; i++) {
        if (uuid_equal(p->topics[i].id, id)) {
            return &p->topics[i];
        }
    }
    return NULL;
}

static int link_to(const struct probe *p, const struct metadata_response *r, int32_t node_id)
{
    struct env_endpoint address;

    if (!load_broker_address(r, node_id, &address)) {
        return NO_LINK;
    }
    for (int i = 0; i < p->broker_count; i++) {
        if (load_same_address(&p->brokers[i], &address)) {
            return i + 1;
        }
    }
    return NO_LINK;
}

static void on_metadata(struct probe *p, const struct metadata_response *r)
{
    if (p->topic_count == 0) {
        add_topics(p, r->topics);
    }
    for (int32_t i = 0; i < r->topics.len; i++) {
        struct probe_topic *t = find_topic(p, r->topics.at[i].topic_id);

        for (int32_t j = 0; t != NULL && j < r->topics.at[i].partitions.len; j++) {
            const struct metadata_response_partition *got = &r->topics.at[i].partitions.at[j];
            int32_t index = got->partition_index;

            if (index >= 0 && index < t->count && !t->partitions[index].written &&
                !t->partitions[index].in_flight) {
                t->partitions[index].link = link_to(p, r, got->leader_id);
            }
        }
    }
    for (int i = 0; i < p->broker_count; i++) {
        send_produce(&p->load.links[i + 1]);
    }
    p->load.links[METADATA_LINK].wake_us = p->load.now_us + METADATA_PAUSE_US;
}

static void on_produce(struct probe *p, const struct produce_response *r)
{
    for (int32_t i = 0; i < r->responses.len; i++) {
        struct probe_topic *t = find_topic(p, r->responses.at[i].topic_id);

        for (int32_t j = 0; j < r->responses.at[i].partition_responses.len; j++) {
            const struct produce_response_partition *got =
                &r->responses.at[i].partition_responses.at[j];
            bool written = got->error_code == KAFKA_NONE;

            if (t == NULL || got->index < 0 || got->index >= t->count ||
                !t->partitions[got->index].in_flight) {
                load_fail("a produce response has partition %d, which was not sent", got->index);
            }
            t->partitions[got->index] = (struct probe_partition){.written = written};
            t->unwritten -= written;
            p->unwritten -= written;
        }
    }
    p->load.stop = p->unwritten == 0;
}

static void on_response(struct load_link *l, int16_t api, const void *response)
{
    if (api == API_METADATA) {
        on_metadata(l->state, response);
    } else {
        on_produce(l->state, response);
        send_produce(l);
    }
}

static void on_connected(struct load_link *l)
{
    if (l->index == METADATA_LINK) {
        send_metadata(l);
    } else {
        send_produce(l);
    }
}

int load_probe(const char *brokers, const char *topic, uint64_t patience_us)
{
    struct probe p = {.load = {.up = on_connected, .answer = on_response, .due = send_metadata},
                      .only = topic};

    do {
        size_t len = strcspn(brokers, ",");

        if (p.broker_count == LOAD_BROKERS_MAX) {
            load_fail("more than %d brokers", LOAD_BROKERS_MAX);
        }
        p.brokers[p.broker_count++] = load_endpoint(bytes_slice(bytes_of(brokers), 0, len));
        brokers += len;
    } while (*brokers++ == ',');
    arena_init(&p.arena, PROBE_BYTES_MAX);
    load_init(&p.load, p.broker_count + 1);
    load_batch_build(&p.batch, env_wall_ms(p.load.env), LOAD_STAMP_BYTES, 0);
    (void)load_connect(&p.load, &p.brokers[0], &p);
    for (int i = 0; i < p.broker_count; i++) {
        (void)load_connect(&p.load, &p.brokers[i], &p);
    }
    (void)load_run(&p.load, p.load.now_us + patience_us);
    load_close(&p.load);
    buf_deinit(&p.batch);
    arena_deinit(&p.arena);
    return p.unwritten == 0 ? p.partition_count : 0;
}
