/* broker/coordinators/groups/streams/repartition.c: the partition counts of repartition topics.
 *
 * A repartition topic without a fixed count takes the largest count upstream of it. Topics with known counts are visited from the
 * largest down, and each passes its count to everything downstream that has none yet. So every subtopology is visited once, even if
 * the topology has loops.
 */
#include "base/sort.h"
#include "broker/coordinators/groups/streams/topology_internal.h"

#include <stdlib.h>

/* An element of a topic's list of readers. */
struct reader {
    int32_t subtopology;
    const struct reader *next;
};

struct known_count {
    int32_t topic, count;
};

struct flow {
    const struct streams_topology *topology;
    int32_t *counts;
    const struct reader **readers; /* indexed by topic */
    bool *visited;                 /* indexed by subtopology */
    int32_t *stack;                /* topics whose readers are still to be visited */
};

static int largest_first(const void *a, const void *b)
{
    int32_t x = ((const struct known_count *)a)->count, y = ((const struct known_count *)b)->count;

    return COMPARE(y, x);
}

/* Lists the readers of every topic and sets the fixed counts. */
static enum err index_inputs(struct flow *f, struct arena *scratch)
{
    for (int32_t i = 0; i < f->topology->value.subtopologies.len; i++) {
        const subtopology *s = &f->topology->value.subtopologies.at[i];
        struct reader *readers = ARENA_ARRAY(scratch, struct reader, subtopology_input_count(s));

        if (readers == NULL) {
            return ERR_NOMEM;
        }
        for (int32_t k = 0; k < subtopology_input_count(s); k++) {
            int32_t topic = streams_topology_topic(f->topology, subtopology_input(s, k));
            int32_t repartition = k - s->source_topics.len;

            readers[k] = (struct reader){i, f->readers[topic]};
            f->readers[topic] = &readers[k];
            if (repartition >= 0) {
                f->counts[topic] =
                    MAX(f->counts[topic], s->repartition_source_topics.at[repartition].partitions);
            }
        }
    }
    return OK;
}

static void pass_downstream(struct flow *f, struct known_count from)
{
    const struct streams_topology *t = f->topology;
    int32_t depth = 0;

    f->stack[depth++] = from.topic;
    while (depth > 0) {
        for (const struct reader *r = f->readers[f->stack[--depth]]; r != NULL; r = r->next) {
            struct string_array sinks =
                t->value.subtopologies.at[r->subtopology].repartition_sink_topics;

            for (int32_t k = 0; !f->visited[r->subtopology] && k < sinks.len; k++) {
                int32_t sink = streams_topology_topic(t, sinks.at[k]);

                if (sink >= 0 && (t->topic_roles[sink] & STREAMS_TOPIC_REPARTITION) != 0 &&
                    f->counts[sink] == 0) {
                    f->counts[sink] = from.count;
                    f->stack[depth++] = sink;
                }
            }
            f->visited[r->subtopology] = true;
        }
    }
}

enum err streams_repartition_counts(const struct streams_topology *t, struct arena *scratch,
                                    int32_t *counts)
{
    struct flow f = {.topology = t,
                     .counts = counts,
                     .readers = ARENA_ARRAY(scratch, const struct reader *, t->topics.len),
                     .visited = ARENA_ARRAY(scratch, bool, t->value.subtopologies.len),
                     .stack = ARENA_ARRAY(scratch, int32_t, t->topics.len)};
    struct known_count *known = ARENA_ARRAY(scratch, struct known_count, t->topics.len);
    int32_t known_len = 0;

    if (scratch->exhausted) {
        return ERR_NOMEM;
    }
    TRY(index_inputs(&f, scratch));
    for (int32_t i = 0; i < t->topics.len; i++) {
        if (counts[i] > 0) {
            known[known_len++] = (struct known_count){i, counts[i]};
        }
    }
    qsort(known, (size_t)known_len, sizeof(*known), largest_first);
    for (int32_t i = 0; i < known_len; i++) {
        pass_downstream(&f, known[i]);
    }
    return OK;
}
