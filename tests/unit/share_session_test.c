/* tests/unit/share_session_test.c: share sessions whose connection moves to another core. */
#include "broker/coordinators/share/share_session.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "tests/harness/test.h"

#define GROUP  BYTES("g")
#define MEMBER BYTES("m")

/* Sessions need no more of a core than this until their connection closes. */
static struct core *bare_core(struct arena *arena, struct env *env)
{
    struct core *c = ARENA_NEW(arena, struct core);

    CHECK(c != NULL);
    c->env = env;
    c->node = ARENA_NEW(arena, struct node);
    CHECK(c->node != NULL);
    return c;
}

static uint64_t fixed_random(struct env *env)
{
    (void)env;
    return 1;
}

static const struct env_vtable calls = {.random = fixed_random};

static void check_empty(struct core *c)
{
    CHECK_EQ(share_session_count(c), 0);
    CHECK_EQ(c->stats.share_sessions, 0);
    CHECK_EQ(c->memory[MEMORY_SESSIONS].bytes, 0);
    share_sessions_free(c);
}

TEST(a_session_takes_its_memory_to_the_new_core)
{
    struct env env = {.v = &calls};
    struct core *from = bare_core(arena, &env), *to = bare_core(arena, &env);
    struct list watches = {0};
    struct share_session *s = share_session_open(from, GROUP, MEMBER, &watches);

    CHECK(s != NULL && share_session_resize(s, 3));
    size_t bytes = from->memory[MEMORY_SESSIONS].bytes;
    close_watches_move(NULL, &watches);
    check_empty(from);
    close_watches_move(to, &watches);
    CHECK(share_session_find(to, GROUP, MEMBER) == s && s->count == 3);
    CHECK_EQ(to->memory[MEMORY_SESSIONS].bytes, bytes);
    share_session_drop(s);
    CHECK(list_empty(&watches));
    check_empty(to);
}

TEST(a_session_that_moves_while_another_is_opened_assumes_a_successor)
{
    enum { OPENED_BEFORE, STILL_OPENING, OPENED_MEANWHILE, CASE_COUNT };

    for (int which = 0; which < CASE_COUNT; which++) {
        struct env env = {.v = &calls};
        struct core *from = bare_core(arena, &env), *to = bare_core(arena, &env),
                    *third = bare_core(arena, &env);
        struct list moving = {0}, staying = {0};
        struct share_session *other = NULL;

        to->node = third->node = from->node;
        struct share_session *s = share_session_open(from, GROUP, MEMBER, &moving);

        if (which != OPENED_MEANWHILE) {
            other = share_session_open(third, GROUP, BYTES("other"), &staying);
        }
        from->node->share_sessions_opening = which == STILL_OPENING;
        close_watches_move(NULL, &moving);
        if (which == OPENED_MEANWHILE) {
            other = share_session_open(third, GROUP, MEMBER, &staying);
        }
        close_watches_move(to, &moving);
        CHECK_EQ(s->may_be_superseded, which != OPENED_BEFORE);
        share_session_drop(s);
        share_session_drop(other);
        check_empty(from);
        check_empty(to);
        check_empty(third);
    }
}

TEST(the_newer_session_stays_when_two_of_a_member_meet)
{
    for (int mover_is_newer = 0; mover_is_newer < 2; mover_is_newer++) {
        struct env env = {.v = &calls};
        struct core *from = bare_core(arena, &env), *to = bare_core(arena, &env);
        struct list moving = {0}, staying = {0};

        (mover_is_newer ? from : to)->now_us = 1;
        CHECK(share_session_open(from, GROUP, MEMBER, &moving) != NULL);
        CHECK(share_session_open(to, GROUP, MEMBER, &staying) != NULL);
        close_watches_move(NULL, &moving);
        close_watches_move(to, &moving);
        CHECK_EQ(moving.len, mover_is_newer);
        CHECK_EQ(staying.len, !mover_is_newer);
        share_session_drop(share_session_find(to, GROUP, MEMBER));
        check_empty(from);
        check_empty(to);
    }
}

TEST(a_session_that_cannot_arrive_is_freed)
{
    for (int node_is_freed = 0; node_is_freed < 2; node_is_freed++) {
        struct env env = {.v = &calls};
        struct core *from = bare_core(arena, &env), *to = bare_core(arena, &env);
        struct list watches = {0};

        CHECK(share_session_open(from, GROUP, MEMBER, &watches) != NULL);
        close_watches_move(NULL, &watches);
        if (node_is_freed) {
            close_watches_fire(NULL, &watches);
        } else {
            (void)mem_fail_nth(1);
            close_watches_move(to, &watches);
        }
        CHECK(list_empty(&watches));
        check_empty(from);
        check_empty(to);
    }
}
