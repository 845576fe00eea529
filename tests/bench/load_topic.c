/* tests/bench/load_topic.c: finds a topic's leaders with Metadata requests.
 *
 * The leaders are looked up once, on a connection of their own. Producers follow a later change of leadership; readers fail.
 */
#include "tests/bench/load_topic.h"

#include "base/mem.h"

enum { RETRY_US = 50 * 1000, PATIENCE_US = 60 * 1000 * 1000 };

bool load_broker_address(const struct metadata_response *r, int32_t node_id,
                         struct env_endpoint *out)
{
    for (int32_t i = 0; i < r->brokers.len; i++) {
        if (r->brokers.at[i].node_id == node_id) {
            out->port = (uint16_t)r->brokers.at[i].port;
            return bytes_to_cstr(r->brokers.at[i].host, out->host, sizeof(out->host)) == OK;
        }
    }
    return false;
}

static void send_metadata(struct load_link *l)
{
    const struct load_topic *t = l->state;
    struct metadata_request_topic topic = {.name = t->name};

    load_send(l, API_METADATA, LOAD_METADATA_VERSION,
              &(struct metadata_request){.topics = {&topic, 1}});
}

static int broker_index(struct load_topic *t, const struct env_endpoint *address)
{
    for (int i = 0; i < t->broker_count; i++) {
        if (load_same_address(&t->brokers[i], address)) {
            return i;
        }
    }
    if (t->broker_count == LOAD_BROKERS_MAX) {
        load_fail("the topic has more than %d leaders", LOAD_BROKERS_MAX);
    }
    t->brokers[t->broker_count] = *address;
    return t->broker_count++;
}

/* Returns false if the topic is unknown or a partition has no leader. */
static bool take_leaders(struct load_topic *t, const struct metadata_response *r)
{
    if (r->topics.len != 1 || r->topics.at[0].partitions.len <= 0) {
        return false;
    }
    struct metadata_response_partitions partitions = r->topics.at[0].partitions;

    mem_free(t->leaders);
    t->leaders = load_alloc((size_t)partitions.len, sizeof(*t->leaders));
    t->id = r->topics.at[0].topic_id;
    t->partition_count = partitions.len;
    t->broker_count = 0;
    for (int32_t i = 0; i < partitions.len; i++) {
        int32_t index = partitions.at[i].partition_index;
        struct env_endpoint address;

        if (index < 0 || index >= partitions.len ||
            !load_broker_address(r, partitions.at[i].leader_id, &address)) {
            return false;
        }
        t->leaders[index] = broker_index(t, &address);
    }
    return true;
}

static void on_metadata(struct load_link *l, int16_t api, const void *response)
{
    (void)api;
    l->load->stop = take_leaders(l->state, response);
    l->wake_us = l->load->stop ? 0 : l->load->now_us + RETRY_US;
}

void load_topic_init(struct load_topic *t, const char *bootstrap, const char *name)
{
    struct load load = {.up = send_metadata, .answer = on_metadata, .due = send_metadata};
    struct env_endpoint first =
        load_endpoint(bytes_slice(bytes_of(bootstrap), 0, strcspn(bootstrap, ",")));

    *t = (struct load_topic){.name = bytes_of(name)};
    load_init(&load, 1);
    (void)load_connect(&load, &first, t);
    if (!load_run(&load, load.now_us + PATIENCE_US)) {
        load_fail("topic %s does not exist, or has a partition without a leader", name);
    }
    load_close(&load);
}

void load_topic_deinit(struct load_topic *t)
{
    mem_free(t->leaders);
}

struct load_share load_topic_share(const struct load_topic *t, int index, int connections)
{
    int broker = index % t->broker_count, rank = index / t->broker_count, led = 0;
    int peers = connections / t->broker_count + (broker < connections % t->broker_count);
    struct load_share share = {.broker = &t->brokers[broker],
                               .partitions =
                                   load_alloc((size_t)t->partition_count, sizeof(int32_t))};

    ASSERT(connections >= t->broker_count);
    for (int i = 0; i < t->partition_count; i++) {
        if (t->leaders[i] == broker) {
            share.partitions[led++] = i;
        }
    }
    ASSERT(led > 0);
    for (int i = rank % led; i < led; i += peers) {
        share.partitions[share.count++] = share.partitions[i];
    }
    return share;
}

static bool remove_partition(struct load_share *s, int32_t partition)
{
    for (int i = 0; i < s->count; i++) {
        if (s->partitions[i] == partition) {
            s->partitions[i] = s->partitions[--s->count];
            return true;
        }
    }
    return false;
}

void load_share_move(struct load_share *from, struct load_share *to, int32_t partition)
{
    if (remove_partition(from, partition)) {
        (void)remove_partition(to, partition);
        to->partitions[to->count++] = partition;
    }
}
