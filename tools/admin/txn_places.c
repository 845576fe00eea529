/* tools/admin/txn_places.c: finds the partitions that have open transactions.
 *
 * WHY      The last stable offset is below the high watermark when a transaction is open, unless all records were deleted. So
 *          ListOffsets finds the few partitions that need a DescribeProducers request, however large the cluster is.
 */
#include "tools/admin/txn_view.h"

#include "base/sort.h"
#include "schema/describe_producers.h"
#include "tools/admin/cluster.h"

#include <stdlib.h>

/* ---- partitions that block read_committed consumers ---- */

static int by_place(const void *a, const void *b)
{
    const struct cluster_offset *x = a, *y = b;
    int order = bytes_compare(x->topic, y->topic);

    return order != 0 ? order : COMPARE(x->partition, y->partition);
}

/* Builds an offset query for every partition. Returns NULL if out of memory. */
static struct cluster_offset *queries_of(struct arena *arena, const struct metadata_response *m,
                                         int64_t which, int32_t *count)
{
    struct cluster_offset *all;

    *count = 0;
    for (int32_t i = 0; i < m->topics.len; i++) {
        *count += m->topics.at[i].partitions.len;
    }
    all = ARENA_ARRAY(arena, struct cluster_offset, *count + 1);
    for (int32_t i = 0, at = 0; all != NULL && i < m->topics.len; i++) {
        for (int32_t k = 0; k < m->topics.at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &m->topics.at[i].partitions.at[k];

            all[at++] = (struct cluster_offset){.topic = m->topics.at[i].name,
                                                .partition = p->partition_index,
                                                .leader = p->leader_id,
                                                .at = which};
        }
    }
    return all;
}

/* Keeps in `ends`, sorted, only the partitions whose last stable offset is below their end, and the emptied ones. Those have
 * CLUSTER_OFFSET_START in `at`. Returns how many. */
static int32_t keep_held(struct cluster_offset *ends, const struct cluster_offset *stable,
                         const struct cluster_offset *starts, int32_t count, int32_t *unknown)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < count; i++) {
        if (ends[i].error != KAFKA_NONE || stable[i].error != KAFKA_NONE ||
            starts[i].error != KAFKA_NONE) {
            (*unknown)++;
        } else if (stable[i].offset < ends[i].offset) {
            ends[kept++] = ends[i];
        } else if (ends[i].offset > 0 && starts[i].offset >= stable[i].offset) {
            ends[kept++] = starts[i];
        }
    }
    if (kept > 0) {
        qsort(ends, (size_t)kept, sizeof(*ends), by_place);
    }
    return kept;
}

/* ---- DescribeProducers ---- */

struct held {
    struct cluster_offset *at; /* sorted by topic and partition */
    int32_t count;
};

static void fill_request(struct cli *c, const struct held *h, int32_t leader,
                         struct describe_producers_request *rq)
{
    int32_t *numbers = ARENA_ARRAY(c->arena, int32_t, h->count);
    int32_t count = 0;

    rq->topics = describe_producers_request_topics_new(c->arena, h->count);
    for (int32_t i = 0; numbers != NULL && rq->topics.len > 0 && i < h->count; i++) {
        struct describe_producers_request_topic *t = &rq->topics.at[MAX(count - 1, 0)];

        if (h->at[i].leader != leader) {
            continue;
        }
        if (count == 0 || !bytes_equal(t->name, h->at[i].topic)) {
            t = &rq->topics.at[count++];
            t->name = h->at[i].topic;
            t->partition_indexes = (struct int32_array){&numbers[i], 0};
        }
        t->partition_indexes.at[t->partition_indexes.len++] = h->at[i].partition;
    }
    rq->topics.len = count;
}

static void take_partition(struct txn_places *out, const struct cluster_offset *end,
                           const struct describe_producers_response_partition *p)
{
    for (int32_t i = 0; i < p->active_producers.len; i++) {
        const struct describe_producers_response_active_producer *from = &p->active_producers.at[i];

        if (from->current_txn_start_offset >= 0) {
            out->at[out->count++] = (struct txn_place){
                .producer_id = from->producer_id,
                .topic = end->topic,
                .partition = end->partition,
                .leader = end->leader,
                .producer_epoch = (int16_t)from->producer_epoch,
                .coordinator_epoch = from->coordinator_epoch,
                .first_offset = from->current_txn_start_offset,
                .waiting = MAX(end->offset - from->current_txn_start_offset, 0),
                .written_ms = from->last_timestamp,
            };
        }
    }
}

/* Grows out->at by the number of producers in the response. Returns false if out of memory. */
static bool grow(struct cli *c, struct txn_places *out,
                 const struct describe_producers_response *rs)
{
    int32_t room = out->count;

    for (int32_t i = 0; i < rs->topics.len; i++) {
        for (int32_t k = 0; k < rs->topics.at[i].partitions.len; k++) {
            room += rs->topics.at[i].partitions.at[k].active_producers.len;
        }
    }
    struct txn_place *more = ARENA_ARRAY(c->arena, struct txn_place, room + 1);
    if (more != NULL && out->count > 0) {
        memcpy(more, out->at, (size_t)out->count * sizeof(*more));
    }
    out->at = more;
    return more != NULL;
}

static enum err ask_leader(struct cli *c, const struct held *h, int32_t leader,
                           struct txn_places *out)
{
    struct describe_producers_request rq;
    struct describe_producers_response rs;
    struct client_call call = {
        .broker = leader, .api = API_DESCRIBE_PRODUCERS, .request = &rq, .response = &rs};

    describe_producers_request_init(&rq);
    fill_request(c, h, leader, &rq);
    TRY(client_do(c->client, &call, c->arena));
    if (!grow(c, out, &rs)) {
        return fail(ERR_NOMEM, "out of memory for producers");
    }
    for (int32_t i = 0; i < rs.topics.len; i++) {
        for (int32_t k = 0; k < rs.topics.at[i].partitions.len; k++) {
            const struct describe_producers_response_partition *p =
                &rs.topics.at[i].partitions.at[k];
            const struct cluster_offset key = {.topic = rs.topics.at[i].name,
                                               .partition = p->partition_index};
            const struct cluster_offset *end =
                h->count == 0 ? NULL
                              : bsearch(&key, h->at, (size_t)h->count, sizeof(key), by_place);

            if (p->error_code != KAFKA_NONE) {
                /* An emptied partition blocks no consumer yet, so the user needs no Read on it. */
                out->unknown += p->error_code != KAFKA_TOPIC_AUTHORIZATION_FAILED || end == NULL ||
                                end->at != CLUSTER_OFFSET_START;
            } else if (end != NULL) {
                take_partition(out, end, p);
            }
        }
    }
    return OK;
}

static int by_producer(const void *a, const void *b)
{
    const struct txn_place *x = a, *y = b;
    int order = COMPARE(x->producer_id, y->producer_id);

    order = order != 0 ? order : bytes_compare(x->topic, y->topic);
    return order != 0 ? order : COMPARE(x->partition, y->partition);
}

struct txn_place *txn_places_get(const struct txn_places *places, const struct txn_place *which)
{
    return places->count == 0 ? NULL
                              : bsearch(which, places->at, (size_t)places->count,
                                        sizeof(*places->at), by_producer);
}

int txn_places_find(struct cli *c, struct txn_places *out)
{
    struct metadata_response m;
    int32_t count;

    *out = (struct txn_places){0};
    CLI_TRY(cluster_topics(c, c->arena, NULL, 0, &m));
    struct cluster_offset *stable = queries_of(c->arena, &m, CLUSTER_OFFSET_END, &count);
    struct cluster_offset *ends = queries_of(c->arena, &m, CLUSTER_OFFSET_END, &count);
    struct cluster_offset *starts = queries_of(c->arena, &m, CLUSTER_OFFSET_START, &count);
    if (stable == NULL || ends == NULL || starts == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory for %d partitions", count);
    }
    /* The return values can be ignored: each failed query has its own error set. The ends come first, so that new records do not
     * make a partition look blocked. */
    (void)cluster_offsets(c->client, c->arena, ends, count, CLUSTER_READ_ALL);
    (void)cluster_offsets(c->client, c->arena, stable, count, CLUSTER_READ_COMMITTED);
    (void)cluster_offsets(c->client, c->arena, starts, count, CLUSTER_READ_ALL);
    const struct held held = {ends, keep_held(ends, stable, starts, count, &out->unknown)};
    for (int32_t i = 0; i < m.brokers.len; i++) {
        bool leads = false;

        for (int32_t k = 0; k < held.count && !leads; k++) {
            leads = held.at[k].leader == m.brokers.at[i].node_id;
        }
        enum err e = leads ? ask_leader(c, &held, m.brokers.at[i].node_id, out) : OK;
        if (e == ERR_UNSUPPORTED) {
            return cli_fail_err(c, e, "cannot list open transactions");
        }
        out->unknown += e != OK;
    }
    if (out->count > 0) {
        qsort(out->at, (size_t)out->count, sizeof(*out->at), by_producer);
    }
    return CLI_OK;
}
