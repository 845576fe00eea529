/* tests/bench/planner_bench.c: times one plan for 60 nodes in three racks and about 200,000 replicas. tools/bench/balance_plan.py runs it.
 *
 * Usage: weir_planner_bench PARTITIONS_PER_TOPIC EMPTY_NODES LEAVING_NODES. It prints the CPU seconds and the number of moves of the first
 * plan, and then the same for a plan of the resulting cluster.
 */
#include "broker/placement/planner.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { NODES = 60, FACTOR = 3, PARTITIONS = 66667, ARENA_BYTES = 1 << 30 };

struct cluster {
    struct planner_input in;
    struct planner_node nodes[NODES];
    struct planner_topic topics[PARTITIONS];
    struct planner_partition partitions[PARTITIONS];
    int32_t replicas[PARTITIONS][FACTOR];
};

static int32_t next_below(uint64_t *state, int32_t bound)
{
    *state = *state * 6364136223846793005u + 1442695040888963407u;
    return (int32_t)(*state >> 33) % bound;
}

static void fill(struct cluster *c, int32_t per_topic, int32_t empty, int32_t leaving)
{
    static const char *const racks[FACTOR] = {"a", "b", "c"};
    uint64_t random = 1;
    int64_t scale = 0;

    c->in = (struct planner_input){c->nodes, NODES, c->topics, 0, PLANNER_BALANCE, false, 80};
    for (int32_t n = 0; n < NODES; n++) {
        c->nodes[n] = (struct planner_node){.id = n,
                                            .rack = bytes_of(racks[n % FACTOR]),
                                            .leaving = n < leaving,
                                            .capacity = (int64_t)8 << 40};
        c->nodes[n].free = c->nodes[n].capacity;
    }
    for (int32_t i = 0; i < PARTITIONS; i++) {
        struct planner_partition *p = &c->partitions[i];

        if (i % per_topic == 0) {
            c->topics[c->in.topic_count++] =
                (struct planner_topic){p, MIN(per_topic, PARTITIONS - i), false};
            scale = (int64_t)10000 << next_below(&random, 12);
        }
        *p = (struct planner_partition){
            .replicas = c->replicas[i], .replica_count = FACTOR, .wanted = FACTOR};
        p->bytes = scale * next_below(&random, 200);
        p->traffic = p->bytes / 1000;
        for (int32_t j = 0; j < FACTOR; j++) {
            c->replicas[i][j] =
                next_below(&random, (NODES - empty) / FACTOR) * FACTOR + (i + j) % FACTOR;
            c->nodes[c->replicas[i][j]].free -= p->bytes;
        }
    }
}

static void plan_and_apply(struct cluster *c, struct arena *arena)
{
    struct planner_plan plan;
    clock_t begun = clock();
    bool planned = planner_plan(&c->in, arena, &plan);

    ASSERT(planned);
    (void)printf("%.3f %d\n", (double)(clock() - begun) / CLOCKS_PER_SEC, plan.move_count);
    for (const struct planner_move *m = plan.moves; m < plan.moves + plan.move_count; m++) {
        c->partitions[m->topic * c->topics[0].partition_count + m->partition].replicas =
            m->replicas;
    }
    for (int32_t n = 0; n < NODES; n++) {
        c->nodes[n].free = c->nodes[n].capacity - plan.after[n].disk_used;
    }
}

static bool parse(const char *text, int64_t least, int64_t most, int64_t *out)
{
    return bytes_to_i64(bytes_of(text), out) == OK && *out >= least && *out <= most;
}

int main(int argc, char **argv)
{
    int64_t per_topic, empty, leaving;
    struct arena arena;

    if (argc != 4 || !parse(argv[1], 1, PARTITIONS, &per_topic) ||
        !parse(argv[2], 0, NODES - FACTOR, &empty) || !parse(argv[3], 0, NODES, &leaving)) {
        (void)fputs("usage: weir_planner_bench PARTITIONS_PER_TOPIC EMPTY_NODES LEAVING_NODES\n",
                    stderr);
        return EXIT_FAILURE;
    }
    arena_init(&arena, ARENA_BYTES);
    struct cluster *c = ARENA_NEW(&arena, struct cluster);

    ASSERT(c != NULL);
    fill(c, (int32_t)per_topic, (int32_t)empty, (int32_t)leaving);
    plan_and_apply(c, &arena);
    plan_and_apply(c, &arena);
    arena_deinit(&arena);
    return EXIT_SUCCESS;
}
