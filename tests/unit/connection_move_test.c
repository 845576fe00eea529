/* tests/unit/connection_move_test.c: when a connection moves to another core, and what it keeps. */
#include "tests/harness/test.h"
#include "tests/sim/engine.h"

#include "base/mem.h"
#include "broker/core/close_watch.h"

enum { STEP_US = 5000, ENOUGH = 17, CORE_0 = 1, CORE_1 = 2 };

static struct request *last_held(void)
{
    return engine_seen()->held[engine_seen()->held_count - 1];
}

static struct request *begin(struct client *c, uint64_t cores)
{
    int before = engine_seen()->held_count;

    client_send(c, engine_later(c->engine, before));
    engine_run(c->engine, STEP_US);
    CHECK_EQ(engine_seen()->held_count, before + 1);
    last_held()->partition_cores = cores;
    return last_held();
}

static void finish(struct client *c)
{
    engine_release(c->engine, engine_seen()->held_count - 1);
    engine_run(c->engine, STEP_US);
}

/* Sends requests for partitions of these cores. Returns the core that served the last one. */
static int use(struct client *c, uint64_t cores, int count)
{
    int core = -1;

    for (int i = 0; i < count; i++) {
        core = begin(c, cores)->core->index;
        finish(c);
    }
    return core;
}

/* The load lasts for one window, or longer if the core sleeps. */
static void set_load(struct engine *e, int core, uint64_t percent)
{
    struct core_load *l = &node_core(e->node, core)->connections->load;
    uint64_t now_us = env_now_us(sim_node_env(e->server));

    l->window_from_us = now_us - CORE_LOAD_WINDOW_US;
    l->busy_us = CORE_LOAD_WINDOW_US * percent / 100;
    CHECK(core_load_add(l, now_us, now_us));
}

static struct engine two_cores(struct arena *arena)
{
    struct engine e = engine_start(arena, &(struct engine_options){.cores = 2});

    engine_run(&e, CORE_LOAD_WINDOW_US);
    return e;
}

static void end(struct client *c)
{
    struct engine *e = c->engine;
    int replies = client_replies(c);

    CHECK_EQ(replies, engine_seen()->held_count);
    for (int i = 0; i < replies; i++) {
        CHECK_EQ(client_id_of(c, i), i);
    }
    client_close(c);
    engine_run(e, STEP_US);
    CHECK_EQ(engine_stats(e)->connections_accepted, 1);
    CHECK_EQ(engine_stats(e)->connections_closed, 1);
    CHECK_EQ(engine_stats(e)->connections_open, 0);
    CHECK_EQ(engine_charged(e), 0);
    engine_stop(e);
}

TEST(a_connection_follows_the_core_of_its_partitions)
{
    struct engine e = two_cores(arena);
    struct client c = client_connect(&e);

    CHECK_EQ(use(&c, CORE_1, ENOUGH / 2), 0);
    CHECK_EQ(use(&c, 0, 3), 0); /* requests without partitions do not count */
    CHECK_EQ(use(&c, CORE_1, ENOUGH / 2 + 1), 1);
    CHECK_EQ(use(&c, CORE_0, ENOUGH), 0);
    end(&c);
}

TEST(a_connection_with_several_cores_or_large_requests_stays)
{
    struct engine e = two_cores(arena);
    struct client c = client_connect(&e);

    CHECK_EQ(use(&c, CORE_0 | CORE_1, ENOUGH), 0);
    for (int i = 0; i < ENOUGH; i++) {
        CHECK_EQ(use(&c, CORE_1, 2) + use(&c, CORE_0, 1), 0);
    }
    for (int i = 0; i < ENOUGH; i++) {
        begin(&c, CORE_1)->frame_bytes = 1 << 20;
        finish(&c);
    }
    CHECK_EQ(use(&c, 0, 1), 0);
    end(&c);
}

TEST(a_move_waits_for_requests_in_flight_and_loses_no_bytes)
{
    for (size_t part = 0; part < 12;
         part++) { /* how much of the size field or the frame has arrived */
        struct engine e = two_cores(arena);
        struct client c = client_connect(&e);
        struct bytes split = engine_later(&e, ENOUGH);

        (void)use(&c, CORE_1, ENOUGH - 2);
        (void)begin(&c, CORE_1);
        (void)begin(&c, CORE_1);
        client_send(&c, bytes_slice(split, 0, part));
        engine_run(&e, STEP_US);
        engine_release(&e, ENOUGH - 2);
        client_send(&c, bytes_slice(split, part, split.len));
        engine_run(&e, STEP_US);
        CHECK_EQ(node_core(e.node, 1)->stats.connections_open, 0);
        engine_release(&e, ENOUGH - 1);
        engine_run(&e, STEP_US);
        CHECK_EQ(engine_seen()->held_count, ENOUGH + 1);
        CHECK_EQ(last_held()->core->index, part < FRAME_LENGTH_BYTES ? 1 : 0);
        finish(&c);
        CHECK_EQ(use(&c, 0, 1), 1);
        end(&c);
    }
}

TEST(a_connection_avoids_a_busy_core_and_leaves_an_overloaded_one)
{
    struct engine e = two_cores(arena);
    struct client c = client_connect(&e);

    for (int i = 0; i < 2 * ENOUGH; i++) {
        set_load(&e, 1, 70);
        CHECK_EQ(use(&c, CORE_1, 1), 0);
    }
    set_load(&e, 0, 75);
    CHECK_EQ(use(&c, CORE_1, 2), 1);
    set_load(&e, 0, 90);
    set_load(&e, 1, 95);
    CHECK_EQ(use(&c, CORE_1, 2), 1); /* the other core is hardly better */
    set_load(&e, 0, 10);
    set_load(&e, 1, 95);
    CHECK_EQ(use(&c, CORE_1, 2), 0);
    engine_run(&e, US_PER_S);
    CHECK_EQ(use(&c, CORE_1, ENOUGH), 0);
    engine_run(&e, 30 * US_PER_S);
    CHECK_EQ(use(&c, CORE_1, 2), 1);
    end(&c);
}

TEST(the_load_is_the_busy_part_of_a_window_and_expires)
{
    const uint64_t window = CORE_LOAD_WINDOW_US;
    struct core_load l = {0};

    CHECK(!core_load_add(&l, 0, window / 4));
    CHECK_EQ(core_load_percent(&l, window / 2), 0);
    CHECK(core_load_add(&l, window / 2, window));
    CHECK_EQ(core_load_percent(&l, window - 1), 75);
    CHECK_EQ(core_load_percent(&l, 2 * window), 75);
    CHECK_EQ(core_load_percent(&l, 10 * window), 0);
}

static void watch_closed(struct core *c, struct close_watch *w)
{
    (void)w;
    CHECK_EQ(c->index, 1);
}

static void watch_moved(struct core *to, struct close_watch *w)
{
    w->closed = to != NULL && to->index == 1 ? watch_closed : NULL;
}

TEST(a_close_watch_moves_with_its_connection)
{
    struct engine e = two_cores(arena);
    struct client c = client_connect(&e);
    struct close_watch watch = {.moved = watch_moved};

    (void)use(&c, CORE_1, ENOUGH - 2);
    (void)begin(&c, CORE_1);
    (void)begin(&c, CORE_1);
    engine_release(&e, ENOUGH - 2); /* the move is due already */
    close_watch_add(last_held()->close_watches, &watch);
    finish(&c);
    CHECK_EQ(use(&c, CORE_1, 1), 1);
    CHECK(watch.closed != NULL);
    end(&c);
    CHECK(watch.watches == NULL);
}

TEST(a_moved_connection_is_closed_when_it_is_idle)
{
    struct engine e = engine_start(
        arena,
        &(struct engine_options){.cores = 2, .settings = {{"connections.max.idle.ms", "1000"}}});
    struct client c = client_connect(&e);

    CHECK_EQ(use(&c, CORE_1, ENOUGH), 1);
    engine_run(&e, 2 * US_PER_S);
    client_receive(&c);
    CHECK(c.closed);
    end(&c);
}

/* The state's id is the core that holds it. The leak check catches a state that is not handed back. */
static void *state_take(struct core *from, int32_t id)
{
    CHECK_EQ(from->index, id);
    return mem_alloc(1);
}

static void state_put(struct core *to, void *state)
{
    engine_seen()->served = to == NULL ? -1 : 1000 * to->index;
    mem_free(state);
}

static void make_due_with_state(struct client *c)
{
    static const struct client_state_kind kind = {state_take, state_put};

    begin(c, CORE_1)->client_state = (struct client_state){&kind, 0};
    finish(c);
    (void)use(c, CORE_1, ENOUGH - 3);
    (void)begin(c, CORE_1);
    engine_release(c->engine, ENOUGH - 2);
}

TEST(client_state_moves_with_the_connection)
{
    struct engine e = two_cores(arena);
    struct client c = client_connect(&e);

    make_due_with_state(&c);
    engine_run(&e, STEP_US);
    CHECK_EQ(engine_seen()->served, 1000);
    end(&c);
}

TEST(a_connection_in_transit_is_closed_when_the_node_is_freed)
{
    struct engine e = two_cores(arena);
    struct client c = client_connect(&e);
    struct core *zero = node_core(e.node, 0);

    make_due_with_state(&c);
    (void)core_act_as(zero);
    (void)connections_send(zero);
    (void)core_act_as(NULL);
    sim_node_kill(e.server);
    node_free(e.node);
    config_free(e.config);
    CHECK_EQ(engine_seen()->served, -1);
    client_close(&c);
    sim_free(e.sim);
}
