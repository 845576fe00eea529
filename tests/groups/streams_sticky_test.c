/* tests/groups/streams_sticky_test.c: properties of the sticky task assignor, for chosen and for random groups. */
#include "broker/coordinators/groups/streams/sticky.h"
#include "tests/harness/test.h"

enum { SUBTOPOLOGIES_MAX = 10, NO_MEMBER = -1, OFFSET = 1000 };

/* A group whose results are fed back as its current assignment. Subtopologies with even numbers are stateful. */
struct application {
    struct arena *arena;
    struct streams_topology topology;
    struct sticky_group group;
    int32_t task_counts[SUBTOPOLOGIES_MAX];
    int32_t stride;  /* task number = subtopology * stride + partition */
    int32_t *epochs; /* by task number */
    int32_t epoch, next_member;
    int32_t active_moves, standby_moves; /* copies that members gained in the last assignment */
};

static struct application *application_new(struct arena *a, int32_t subtopologies,
                                           int32_t partitions, int32_t members_max)
{
    struct application *app = ARENA_NEW(a, struct application);

    app->arena = a;
    app->topology.value.subtopologies =
        streams_group_topology_value_subtopologies_new(a, subtopologies);
    for (int32_t i = 0; i < subtopologies; i++) {
        app->task_counts[i] = partitions;
        app->topology.value.subtopologies.at[i].state_changelog_topics =
            streams_group_topology_value_topic_infos_new(a, i % 2 == 0 ? 1 : 0);
    }
    app->stride = partitions;
    app->epochs = ARENA_ARRAY(a, int32_t, subtopologies * partitions);
    app->group =
        (struct sticky_group){.topology = &app->topology,
                              .task_counts = app->task_counts,
                              .members = ARENA_ARRAY(a, struct sticky_member, members_max)};
    return app;
}

static struct sticky_member *join(struct application *app, int32_t process)
{
    struct sticky_member *m = &app->group.members[app->group.member_count++];

    *m = (struct sticky_member){.member_id = arena_format(app->arena, "m%d", app->next_member++),
                                .process_id = arena_format(app->arena, "p%d", process)};
    return m;
}

static struct sticky_member leave(struct application *app, int32_t at)
{
    struct sticky_member left = app->group.members[at];

    app->group.members[at] = app->group.members[--app->group.member_count];
    return left;
}

static bool contains(struct streams_tasks list, struct streams_task t)
{
    for (int32_t i = 0; i < list.len; i++) {
        if (list.at[i].subtopology == t.subtopology && list.at[i].partition == t.partition) {
            return true;
        }
    }
    return false;
}

static int32_t count_new(struct streams_tasks now, struct streams_tasks before)
{
    int32_t count = 0;

    for (int32_t i = 0; i < now.len; i++) {
        count += contains(before, now.at[i]) ? 0 : 1;
    }
    return count;
}

static int32_t task_number(const struct application *app, struct streams_task t)
{
    CHECK(t.partition >= 0 && t.partition < app->task_counts[t.subtopology]);
    return t.subtopology * app->stride + t.partition;
}

static int32_t count_processes(const struct sticky_group *g, int32_t enough)
{
    struct bytes seen[SUBTOPOLOGIES_MAX];
    int32_t count = 0;

    for (int32_t i = 0; i < g->member_count && count < enough; i++) {
        int32_t k = 0;

        while (k < count && !bytes_equal(seen[k], g->members[i].process_id)) {
            k++;
        }
        if (k == count) {
            seen[count++] = g->members[i].process_id;
        }
    }
    return count;
}

struct holders {
    int32_t active, len;
    int32_t members[4];
};

static void add_holder(const struct application *app, struct holders *all, int32_t member,
                       struct streams_tasks list, bool active)
{
    const struct sticky_member *members = app->group.members;

    for (int32_t i = 0; i < list.len; i++) {
        struct holders *h = &all[task_number(app, list.at[i])];

        CHECK(i == 0 || task_number(app, list.at[i - 1]) < task_number(app, list.at[i]));
        for (int32_t k = 0; k < h->len; k++) {
            CHECK(!bytes_equal(members[h->members[k]].process_id, members[member].process_id));
        }
        CHECK(h->len < (int32_t)COUNT_OF(h->members));
        h->members[h->len++] = member;
        h->active += active ? 1 : 0;
    }
}

static int32_t count_of_kind(struct streams_tasks list, bool stateful)
{
    int32_t count = 0;

    for (int32_t i = 0; i < list.len; i++) {
        count += (list.at[i].subtopology % 2 == 0) == stateful ? 1 : 0;
    }
    return count;
}

static void check_kind_is_balanced(const struct sticky_group *g, bool stateful)
{
    int32_t least = INT32_MAX, most = 0;

    for (int32_t i = 0; i < g->member_count; i++) {
        least = MIN(least, count_of_kind(g->members[i].new_active, stateful));
        most = MAX(most, count_of_kind(g->members[i].new_active, stateful));
    }
    CHECK(most - least <= 1);
}

/* Checks the assignment: one owner for each task, the right number of copies in different processes, sorted lists,
 * and balance. */
static void check_valid(const struct application *app)
{
    const struct sticky_group *g = &app->group;
    int32_t subtopologies = app->topology.value.subtopologies.len, least = INT32_MAX, most = 0;
    int32_t holders = count_processes(g, g->standby_replicas + 1);
    struct holders *all = ARENA_ARRAY(app->arena, struct holders, subtopologies * app->stride);

    for (int32_t i = 0; i < g->member_count; i++) {
        add_holder(app, all, i, g->members[i].new_active, true);
        add_holder(app, all, i, g->members[i].new_standby, false);
        least = MIN(least, g->members[i].new_active.len);
        most = MAX(most, g->members[i].new_active.len);
    }
    CHECK(most - least <= 1);
    check_kind_is_balanced(g, true);
    check_kind_is_balanced(g, false);
    for (int32_t s = 0; s < subtopologies; s++) {
        for (int32_t p = 0; p < app->task_counts[s]; p++) {
            CHECK_EQ(all[s * app->stride + p].active, 1);
            CHECK_EQ(all[s * app->stride + p].len, s % 2 == 0 ? holders : 1);
        }
    }
}

static void assign(struct application *app)
{
    CHECK_OK(sticky_assign(&app->group, app->arena));
    check_valid(app);
    app->epoch++;
    app->active_moves = app->standby_moves = 0;
    for (int32_t i = 0; i < app->group.member_count; i++) {
        struct sticky_member *m = &app->group.members[i];
        int32_t *epochs = ARENA_ARRAY(app->arena, int32_t, m->new_active.len);

        for (int32_t k = 0; k < m->new_active.len; k++) {
            int32_t *epoch = &app->epochs[task_number(app, m->new_active.at[k])];

            *epoch = contains(m->active, m->new_active.at[k]) ? *epoch : app->epoch;
            epochs[k] = *epoch;
        }
        app->active_moves += count_new(m->new_active, m->active);
        app->standby_moves += count_new(m->new_standby, m->standby);
        m->active = m->new_active;
        m->standby = m->new_standby;
        m->active_epochs = epochs;
    }
}

/* `to` reports the state that `from` left on disk. The standby copies lag. */
static void report_state(struct arena *a, const struct sticky_member *from,
                         struct sticky_member *to)
{
    struct streams_task_offset *offsets =
        ARENA_ARRAY(a, struct streams_task_offset, from->active.len + from->standby.len);

    for (int32_t i = 0; i < from->active.len; i++) {
        offsets[to->offset_count++] = (struct streams_task_offset){from->active.at[i], OFFSET};
    }
    for (int32_t i = 0; i < from->standby.len; i++) {
        offsets[to->offset_count++] = (struct streams_task_offset){from->standby.at[i], OFFSET - 1};
    }
    to->offsets = offsets;
}

static int32_t count_of_subtopology(struct streams_tasks list, int32_t subtopology)
{
    int32_t count = 0;

    for (int32_t i = 0; i < list.len; i++) {
        count += list.at[i].subtopology == subtopology ? 1 : 0;
    }
    return count;
}

TEST(each_subtopology_is_spread_over_new_and_added_members)
{
    struct application *app = application_new(arena, 3, 8, 4);

    join(app, 0);
    join(app, 1);
    assign(app);
    join(app, 2);
    join(app, 3);
    assign(app);
    CHECK_EQ(app->active_moves, 12);
    for (int32_t i = 0; i < 4; i++) {
        for (int32_t s = 0; s < 3; s++) {
            CHECK_EQ(count_of_subtopology(app->group.members[i].active, s), 2);
        }
    }
}

TEST(a_member_with_all_the_state_gets_only_its_share_of_stateful_tasks)
{
    struct application *app = application_new(arena, 2, 12, 2);
    const struct sticky_member *first = join(app, 0);

    assign(app);
    report_state(arena, &(struct sticky_member){.active = {first->active.at, 10}}, join(app, 1));
    assign(app);
    CHECK_EQ(count_of_kind(first->active, true), 6);
    CHECK(contains(first->active, (struct streams_task){0, 11}));
}

TEST(fewer_tasks_than_members_go_to_different_processes)
{
    struct application *app = application_new(arena, 1, 2, 8);
    int32_t in_first = 0;

    for (int32_t i = 0; i < 8; i++) {
        join(app, i / 4);
    }
    assign(app);
    for (int32_t i = 0; i < 4; i++) {
        in_first += app->group.members[i].active.len;
    }
    CHECK_EQ(in_first, 1);
}

TEST(a_task_whose_owner_left_goes_to_its_standby)
{
    struct application *app = application_new(arena, 1, 5, 5);

    app->group.standby_replicas = 1;
    for (int32_t i = 0; i < 5; i++) {
        join(app, i);
    }
    assign(app);
    struct streams_task task = leave(app, 2).active.at[0];
    int32_t standby = NO_MEMBER;
    for (int32_t i = 0; i < 4; i++) {
        standby = contains(app->group.members[i].standby, task) ? i : standby;
    }
    assign(app);
    CHECK(standby != NO_MEMBER && contains(app->group.members[standby].active, task));
}

TEST(after_a_full_restart_tasks_return_to_their_state)
{
    enum { MEMBERS = 7 };
    struct application *app = application_new(arena, 4, 9, MEMBERS);
    struct sticky_member *before = ARENA_ARRAY(arena, struct sticky_member, MEMBERS);

    app->group.standby_replicas = 2;
    for (int32_t i = 0; i < MEMBERS; i++) {
        join(app, i);
        assign(app);
    }
    memcpy(before, app->group.members, MEMBERS * sizeof(*before));
    app->group.member_count = 0;
    for (int32_t i = 0; i < MEMBERS; i++) {
        report_state(arena, &before[i], join(app, MEMBERS - i));
    }
    assign(app);
    for (int32_t i = 0; i < MEMBERS; i++) {
        CHECK_EQ(count_new(app->group.members[i].active, before[i].active), 0);
        CHECK_EQ(count_new(app->group.members[i].standby, before[i].standby), 0);
    }
}

TEST(one_restart_among_a_thousand_members_moves_only_its_own_tasks)
{
    enum { MEMBERS = 1000, THREADS = 4, RESTARTED = 123 };
    struct application *app = application_new(arena, 10, 1000, MEMBERS);

    app->group.standby_replicas = 1;
    for (int32_t i = 0; i < MEMBERS; i++) {
        join(app, i / THREADS);
    }
    assign(app);
    struct sticky_member left = leave(app, RESTARTED);
    assign(app);
    CHECK_EQ(app->active_moves, left.active.len);
    const struct sticky_member *back = join(app, RESTARTED / THREADS);
    assign(app);
    CHECK_EQ(app->active_moves, left.active.len);
    CHECK_EQ(count_new(back->active, left.active), 0);
    CHECK(app->standby_moves <= left.active.len + left.standby.len);
}

TEST(unknown_and_doubly_claimed_tasks_are_ignored)
{
    static const struct streams_task claims[] = {{-1, 0}, {0, -1}, {0, 0}, {0, 2}, {1, 0}};
    static const struct streams_task_offset offsets[] = {{{9, 9}, 1}, {{0, 1}, INT64_MIN}};
    struct application *app = application_new(arena, 1, 2, 2);

    CHECK_OK(sticky_assign(&app->group, arena));
    app->group.standby_replicas = 1;
    for (int32_t i = 0; i < 2; i++) {
        struct sticky_member *m = join(app, i);

        m->active = m->standby = (struct streams_tasks){claims, COUNT_OF(claims)};
        m->offsets = offsets;
        m->offset_count = COUNT_OF(offsets);
    }
    assign(app);
}

TEST(the_assignor_reports_an_exhausted_arena)
{
    struct application *app = application_new(arena, 2, 5, 3);
    enum err e = ERR_NOMEM;

    app->group.standby_replicas = 1;
    for (int32_t i = 0; i < 3; i++) {
        join(app, i);
    }
    assign(app);
    for (size_t bytes = 0; e != OK; bytes += 16) {
        struct arena small;

        CHECK(bytes < 1 << 16);
        arena_init(&small, bytes);
        e = sticky_assign(&app->group, &small);
        CHECK_EQ(e, small.exhausted ? ERR_NOMEM : OK);
        arena_deinit(&small);
    }
}

static int32_t random_below(int32_t below)
{
    return (int32_t)test_random_below((uint64_t)below);
}

/* The tasks that must move even if no member keeps an extra task of either kind. */
static int32_t moves_allowed(const struct application *app)
{
    int32_t totals[2] = {0}, n = app->group.member_count, kept = 0;

    for (int32_t s = 0; s < app->topology.value.subtopologies.len; s++) {
        totals[s % 2] += app->task_counts[s];
    }
    for (int kind = 0; kind < 2; kind++) {
        for (int32_t i = 0; i < n; i++) {
            kept += MIN(count_of_kind(app->group.members[i].active, kind == 0), totals[kind] / n);
        }
    }
    return totals[0] + totals[1] - kept;
}

/* Up to three members leave one by one, and then return with reports of their state. */
static void check_restart_moves_only_their_tasks(struct application *app)
{
    int32_t all = app->group.member_count, others = all - 1 - random_below(MIN(all - 1, 3));
    struct sticky_member *before = ARENA_ARRAY(app->arena, struct sticky_member, all);

    memcpy(before, app->group.members, (size_t)all * sizeof(*before));
    for (int32_t i = all - 1; i >= others; i--) {
        int32_t had = leave(app, i).active.len;

        assign(app);
        CHECK_EQ(app->active_moves, had);
    }
    for (int32_t i = others; i < all; i++) {
        struct sticky_member *back = join(app, 0);

        back->process_id = before[i].process_id;
        report_state(app->arena, &before[i], back);
        assign(app);
    }
    for (int32_t i = 0; i < others; i++) {
        CHECK_EQ(count_new(before[i].active, app->group.members[i].active), 0);
    }
}

static void check_order_does_not_matter(struct application *app)
{
    struct sticky_group reversed = app->group;
    int32_t n = reversed.member_count;

    reversed.members = ARENA_ARRAY(app->arena, struct sticky_member, n);
    for (int32_t i = 0; i < n; i++) {
        reversed.members[i] = app->group.members[n - 1 - i];
    }
    CHECK_OK(sticky_assign(&reversed, app->arena));
    assign(app);
    for (int32_t i = 0; i < n; i++) {
        const struct sticky_member *m = &app->group.members[n - 1 - i];

        CHECK_EQ(count_new(reversed.members[i].new_active, m->active), 0);
        CHECK_EQ(count_new(reversed.members[i].new_standby, m->standby), 0);
    }
}

static void run_random_group(struct arena *a)
{
    enum { STEPS = 30, JOINS_MAX = 3, PARTITIONS_MAX = 24 };
    int32_t subtopologies = 1 + random_below(5), processes = 1 + random_below(8);
    struct application *app = application_new(a, subtopologies, PARTITIONS_MAX, STEPS * JOINS_MAX);

    for (int32_t i = 0; i < subtopologies; i++) {
        app->task_counts[i] = 1 + random_below(PARTITIONS_MAX / 2);
    }
    for (int32_t step = 0; step < STEPS; step++) {
        struct sticky_member left = {0};

        for (int32_t n = random_below(3); n > 0 && app->group.member_count > 0; n--) {
            left = leave(app, random_below(app->group.member_count));
        }
        for (int32_t n = random_below(JOINS_MAX + 1); n > 0 || app->group.member_count == 0; n--) {
            report_state(a, &left, join(app, random_below(processes)));
        }
        if (random_below(5) == 0) {
            app->group.standby_replicas = random_below(4);
        }
        if (random_below(8) == 0 && app->task_counts[0] < PARTITIONS_MAX) {
            app->task_counts[0]++;
        }
        int32_t allowed = moves_allowed(app);
        check_order_does_not_matter(app);
        CHECK(app->active_moves <= allowed);
        assign(app);
        CHECK_EQ(app->active_moves + app->standby_moves, 0);
        if (app->group.member_count > 1 && random_below(3) == 0) {
            check_restart_moves_only_their_tasks(app);
        }
    }
}

TEST(random_groups_get_valid_and_sticky_assignments)
{
    for (int run = 0; run < 150; run++) {
        arena_reset(arena);
        run_random_group(arena);
    }
}
