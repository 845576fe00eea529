/* tests/unit/move_plan_test.c: replicas leave a node, or spread over all, and no partition is worse off. */
#include "tools/admin/move_plan.h"

#include "tests/harness/test.h"

enum { NODES_MAX = 6 };

struct world {
    struct plan_world plan;
    struct plan_node nodes[NODES_MAX];
    struct metadata_response_topics topics;
};

/* One topic; partition i has its replicas on nodes i, i + 1 ... of the first `used` ones. */
static void world_init(struct world *w, struct arena *arena, int partitions, int used)
{
    *w = (struct world){0};
    for (int i = 0; i < NODES_MAX; i++) {
        w->nodes[i] = (struct plan_node){.id = i, .rack = BYTES_NULL, .takes = true};
    }
    w->topics = metadata_response_topics_new(arena, 1);
    w->topics.at[0].name = BYTES("t");
    w->topics.at[0].partitions = metadata_response_partitions_new(arena, partitions);
    for (int i = 0; i < partitions; i++) {
        struct metadata_response_partition *p = &w->topics.at[0].partitions.at[i];
        p->partition_index = i;
        p->replica_nodes = int32_array_new(arena, MIN(3, used));
        for (int r = 0; r < p->replica_nodes.len; r++) {
            p->replica_nodes.at[r] = (i + r) % used;
        }
    }
    w->plan = (struct plan_world){arena, w->nodes, NODES_MAX, &w->topics, NULL};
}

static void check_moves(const struct move_plan *plan)
{
    for (int32_t i = 0; i < plan->count; i++) {
        const struct int32_array *to = &plan->at[i].to;
        CHECK_EQ(to->len, plan->at[i].from.len);
        for (int32_t r = 0; r < to->len; r++) {
            for (int32_t other = 0; other < r; other++) {
                CHECK(to->at[r] != to->at[other]);
            }
        }
    }
}

TEST(a_node_that_is_drained_keeps_nothing_and_the_others_share_it)
{
    struct world w;

    world_init(&w, arena, 30, NODES_MAX);
    w.nodes[2].takes = false;
    struct move_plan plan = plan_drain(&w.plan);
    check_moves(&plan);
    CHECK_EQ(plan.count, 15); /* one move per replica on the drained node */
    CHECK_EQ(plan.stuck, 0);
    CHECK_EQ(w.nodes[2].replicas, 0);
    for (int i = 0; i < NODES_MAX; i++) {
        CHECK(i == 2 || w.nodes[i].replicas == 18);
    }
}

TEST(replicas_without_another_node_to_go_to_stay)
{
    struct world w;

    world_init(&w, arena, 4, 3);
    w.plan.node_count = 3;
    w.nodes[0].takes = false;
    struct move_plan plan = plan_drain(&w.plan);
    CHECK_EQ(plan.count, 0);
    CHECK_EQ(plan.stuck, 4);
}

TEST(new_nodes_get_their_part_of_replicas_and_leaders_and_no_more_moves)
{
    struct world w;

    world_init(&w, arena, 60, 3);
    struct move_plan plan = plan_balance(&w.plan);
    int32_t copies = 0;
    check_moves(&plan);
    for (int i = 0; i < NODES_MAX; i++) {
        CHECK_EQ(w.nodes[i].replicas, 30);
        CHECK(w.nodes[i].firsts >= 9 && w.nodes[i].firsts <= 11);
    }
    for (int32_t i = 0; i < plan.count; i++) {
        for (int32_t r = 0; r < 3; r++) {
            copies += plan.at[i].to.at[r] >= 3;
        }
    }
    CHECK_EQ(copies, 90); /* only the new nodes' replicas are copied */
    world_init(&w, arena, 60, NODES_MAX);
    plan = plan_balance(&w.plan);
    CHECK_EQ(plan.count, 0);
}

TEST(a_node_that_is_added_gets_its_part_and_no_other_gets_any)
{
    struct world w;

    world_init(&w, arena, 60, 3);
    w.plan.only = &w.nodes[4];
    struct move_plan plan = plan_balance(&w.plan);
    check_moves(&plan);
    CHECK(w.nodes[4].replicas >= 44 && w.nodes[4].replicas <= 46);
    CHECK(w.nodes[4].firsts >= 14 && w.nodes[4].firsts <= 16);
    CHECK_EQ(w.nodes[3].replicas + w.nodes[5].replicas, 0);
}

TEST(a_partition_never_spans_fewer_racks)
{
    static const struct bytes racks[] = {BYTES("a"), BYTES("b"), BYTES("c")};
    struct world w;

    for (int drain = 0; drain < 2; drain++) {
        world_init(&w, arena, 12, 3); /* one replica in each rack */
        for (int i = 0; i < NODES_MAX; i++) {
            w.nodes[i].rack = racks[i % 3];
        }
        w.nodes[1].takes = drain == 0;
        struct move_plan plan = drain == 1 ? plan_drain(&w.plan) : plan_balance(&w.plan);
        CHECK(plan.count > 0);
        for (int32_t i = 0; i < plan.count; i++) {
            const int32_t *to = plan.at[i].to.at;
            CHECK(to[0] % 3 != to[1] % 3 && to[1] % 3 != to[2] % 3 && to[0] % 3 != to[2] % 3);
        }
    }
}

TEST(balancing_spreads_partitions_over_racks_although_the_nodes_are_even)
{
    static const struct bytes racks[] = {BYTES("a"), BYTES("b"), BYTES("c")};
    struct world w;

    world_init(&w, arena, 12, NODES_MAX);
    for (int i = 0; i < NODES_MAX; i++) {
        w.nodes[i].rack = racks[i / 2];
    }
    struct move_plan plan = plan_balance(&w.plan);
    check_moves(&plan);
    CHECK_EQ(plan.count, 12);
    for (int32_t i = 0; i < plan.count; i++) {
        const int32_t *to = plan.at[i].to.at;
        CHECK(to[0] / 2 != to[1] / 2 && to[1] / 2 != to[2] / 2 && to[0] / 2 != to[2] / 2);
    }
    for (int i = 0; i < NODES_MAX; i++) {
        CHECK_EQ(w.nodes[i].replicas, 6);
    }
}

TEST(an_internal_topic_shrinks_only_when_too_few_nodes_will_remain)
{
    struct world w;

    for (int32_t nodes = 3; nodes <= 4; nodes++) {
        world_init(&w, arena, 4, 3);
        w.topics.at[0].is_internal = true;
        w.plan.node_count = nodes;
        w.nodes[0].leaves = true;
        w.nodes[0].takes = w.nodes[3].takes = false; /* node 3 is down, and will be back */
        struct move_plan plan = plan_drain(&w.plan);
        CHECK_EQ(plan.stuck, nodes == 3 ? 0 : 4);
        CHECK_EQ(plan.count, nodes == 3 ? 4 : 0);
        for (int32_t i = 0; i < plan.count; i++) {
            CHECK(plan.at[i].to.len == 2 && plan.at[i].to.at[0] + plan.at[i].to.at[1] == 3);
        }
    }
}
