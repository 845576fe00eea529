/* tests/unit/replica_plan_test.c: which nodes gain or lose a replica when the replication factor changes. */
#include "tools/admin/replica_plan.h"

#include "tests/harness/test.h"
#include "tools/admin/nodes.h"

enum { NODES = 4, ARENA_BYTES = 1 << 16 };

static struct int32_array digits(struct arena *arena, const char *text)
{
    struct int32_array out = int32_array_new(arena, (int32_t)strlen(text));

    for (int32_t i = 0; i < out.len; i++) {
        out.at[i] = text[i] - '0';
    }
    return out;
}

/* Nodes 0 and 1 share a rack, and a node has as many replicas as its id says. `expected` is NULL if there are too few nodes. */
static void check(const char *replicas, const char *isr, int32_t factor, const char *expected)
{
    struct arena arena;
    struct plan_node nodes[NODES];
    struct move move;
    struct move_plan plan = {.at = &move};

    arena_init(&arena, ARENA_BYTES);
    for (int32_t i = 0; i < NODES; i++) {
        nodes[i] = (struct plan_node){
            .id = i, .rack = arena_format(&arena, "%d", MAX(i, 1)), .takes = true, .replicas = i};
    }
    struct plan_world w = {.arena = &arena, .nodes = nodes, .node_count = NODES};
    struct metadata_response_partition p = {.replica_nodes = digits(&arena, replicas),
                                            .isr_nodes = digits(&arena, isr)};
    plan_replication_factor(&w, &(struct metadata_response_topic){.partitions = {&p, 1}}, factor,
                            &plan);
    CHECK_EQ(plan.stuck, expected == NULL);
    CHECK(expected == NULL || bytes_equal(numbers_text(&arena, &move.to), bytes_of(expected)));
    arena_deinit(&arena);
}

TEST(replica_plan_adds_in_new_racks_and_then_on_empty_nodes)
{
    check("0", "0", 3, "0,2,3");
    check("3", "3", 2, "3,0");
    check("0", "0", 5, NULL);
}

TEST(replica_plan_removes_the_least_useful_replica)
{
    check("023", "23", 2, "2,3");
    check("301", "301", 2, "3,0");
    check("320", "320", 1, "3");
}
