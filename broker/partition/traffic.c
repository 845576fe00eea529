/* broker/partition/traffic.c: the counters of partitions, and a map by topic id for departed replicas.
 *
 * LIMITS  At most one entry per core and existing topic. Topic ids are random, so the hash needs no seed.
 */
#include "broker/partition/traffic.h"

#include "base/mem.h"

struct kept {
    struct map_link link; /* in core->partitions.departed_traffic */
    struct uuid topic_id;
    struct traffic traffic;
};

void traffic_produced(struct partition *p, size_t bytes, int64_t records)
{
    p->traffic.produced_bytes += bytes;
    p->traffic.produced_records += (uint64_t)records;
    p->core->stats.produced_bytes += bytes;
    p->core->stats.produced_records += (uint64_t)records;
}

void traffic_fetched(struct partition *p, size_t bytes, int64_t records)
{
    p->traffic.fetched_bytes += bytes;
    p->traffic.fetched_records += (uint64_t)records;
    p->core->stats.fetched_bytes += bytes;
    p->core->stats.fetched_records += (uint64_t)records;
}

int64_t traffic_per_second(struct partition *p)
{
    enum { WINDOW_SECONDS_MIN = 60 };
    struct traffic_rate *rate = &p->traffic_rate;
    const uint64_t total = p->traffic.produced_bytes + p->traffic.fetched_bytes;
    const uint64_t seconds = (p->core->now_us - MAX(rate->since_us, p->opened_us)) / US_PER_S;

    if (seconds >= WINDOW_SECONDS_MIN) {
        *rate =
            (struct traffic_rate){.since_us = p->core->now_us,
                                  .bytes_before = total,
                                  .per_second = (int64_t)((total - rate->bytes_before) / seconds)};
    }
    return rate->since_us == 0 ? (int64_t)(total / WINDOW_SECONDS_MIN) : rate->per_second;
}

void traffic_add(struct traffic *sum, const struct traffic *more)
{
    sum->produced_bytes += more->produced_bytes;
    sum->produced_records += more->produced_records;
    sum->fetched_bytes += more->fetched_bytes;
    sum->fetched_records += more->fetched_records;
}

static uint64_t hash_of(const struct uuid *topic_id)
{
    return bytes_hash((struct bytes){(const uint8_t *)topic_id, sizeof(*topic_id)}, 0);
}

static bool is_of_topic(const struct map_link *link, const void *topic_id)
{
    return uuid_equal(CONTAINER_OF(link, const struct kept, link)->topic_id,
                      *(const struct uuid *)topic_id);
}

static struct kept *find(const struct core *c, const struct uuid *topic_id)
{
    struct map_link *link =
        map_find(&c->partitions.departed_traffic, hash_of(topic_id), is_of_topic, topic_id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct kept, link);
}

void traffic_keep(const struct partition *p)
{
    if (p->traffic.produced_bytes == 0 && p->traffic.fetched_bytes == 0) {
        return;
    }
    struct kept *k = find(p->core, &p->key.topic_id);

    if (k == NULL) {
        k = mem_zalloc(1, sizeof(*k));
        if (k == NULL) {
            return;
        }
        k->topic_id = p->key.topic_id;
        map_add(&p->core->partitions.departed_traffic, hash_of(&k->topic_id), &k->link);
    }
    traffic_add(&k->traffic, &p->traffic);
}

const struct traffic *traffic_kept(const struct core *c, const struct uuid *topic_id)
{
    const struct kept *k = find(c, topic_id);

    return k == NULL ? NULL : &k->traffic;
}

void traffic_forget(struct core *c, const struct uuid *topic_id)
{
    struct kept *k = find(c, topic_id);

    if (k != NULL) {
        map_remove(&c->partitions.departed_traffic, &k->link);
        mem_free(k);
    }
}

void traffic_free(struct core *c)
{
    map_for_each(&c->partitions.departed_traffic, link)
    {
        map_remove(&c->partitions.departed_traffic, link);
        mem_free(CONTAINER_OF(link, struct kept, link));
    }
    map_deinit(&c->partitions.departed_traffic);
}
