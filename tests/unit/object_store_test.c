/* tests/unit/object_store_test.c: the queue and its retries, the directory store, and the simulator's bucket. */
#include "base/env_linux.h"
#include "base/mem.h"
#include "tests/sim/bucket.h"
#include "tests/unit/object_fixture.h"

#include <stdlib.h>

enum { TIMEOUT_US = 30 * US_PER_S };

struct world {
    struct sim *sim;
    struct sim_node *machine;
    struct bucket *bucket;
    struct fixture *f;
};

/* With a NULL url, the store is the simulator's bucket. */
static struct world world_new(struct arena *arena, const char *url)
{
    struct world w = {.sim = sim_new(test_random(), NULL), .f = fixture_new(arena)};

    w.f->sim = w.sim;
    w.machine = sim_node_add(w.sim, "10.0.0.1");
    w.bucket = bucket_new(w.sim);
    if (url != NULL) {
        fixture_set(w.f, "weir.remote.url", url);
    }
    CHECK_OK(
        fixture_open(w.f, sim_node_env(w.machine), url == NULL ? bucket_backend(w.bucket) : NULL));
    return w;
}

static void world_free(struct world *w)
{
    fixture_free(w->f);
    bucket_free(w->bucket);
    sim_free(w->sim);
}

TEST(a_key_has_only_safe_parts)
{
    const char *bad[] = {"",    "/a",  "a/",   "a//b", "a/../b",   "..",
                         "./a", "a b", "a%2f", "a<",   "\xc3\xa4", "a~"};

    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        CHECK_SAYS(!object_key_is_valid(bytes_of(bad[i])), "%s", bad[i]);
    }
    CHECK(object_key_is_valid(BYTES("topics/...-A_z/0/x+y=.1")));
    CHECK(!object_key_is_valid(arena_format(arena, "%0*d", OBJECT_KEY_PART_BYTES_MAX + 1, 0)));
    CHECK(!object_key_is_valid(arena_format(arena, "%0200d/%0200d/%0111d", 0, 0, 0)));

    struct world w = world_new(arena, NULL);
    CHECK_CALL(call_run(w.f, put_of(w.f, "../a", BYTES("x"))), ERR_USAGE);
    CHECK_CALL(call_run(w.f, get_of(w.f, "../a", 0, 1)), ERR_USAGE);
    CHECK_CALL(call_run(w.f, list_of("a")), ERR_USAGE);
    CHECK_CALL(call_run(w.f, delete_of((struct bytes[]){BYTES("a"), BYTES("../a")}, 2)), ERR_USAGE);
    world_free(&w);
}

TEST(without_a_store_a_request_names_the_setting)
{
    struct world w = world_new(arena, "");
    struct call *call = call_run(w.f, list_of(""));

    CHECK(!object_store_exists(w.f->node));
    CHECK_CALL(call, ERR_USAGE);
    CHECK(strstr(call->request.why, "weir.remote.url") != NULL);
    const char *bad[] = {"/data", "file://data", "file:///", "gs://bucket"};
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        fixture_close(w.f);
        fixture_set(w.f, "weir.remote.url", bad[i]);
        CHECK_ERR(fixture_open(w.f, sim_node_env(w.machine), NULL), ERR_USAGE);
    }
    world_free(&w);
}

TEST(the_simulated_bucket_is_a_store)
{
    struct world w = world_new(arena, NULL);

    check_store(w.f);
    bucket_faults_set(w.bucket, (struct bucket_faults){.short_page_ppm = SIM_PPM});
    check_listings(w.f);
    world_free(&w);
}

TEST(a_temporary_failure_is_retried_a_few_times_and_a_refusal_is_not)
{
    struct world w = world_new(arena, NULL);

    bucket_faults_set(w.bucket, (struct bucket_faults){.is_down = true});
    struct call *call = call_run(w.f, list_of(""));
    CHECK_CALL(call, ERR_AGAIN);
    CHECK_EQ(call->request.attempts, 4);
    CHECK(sim_now(w.sim) > 300 * US_PER_MS);

    call = call_start(w.f, put_of(w.f, "a", BYTES("x")));
    bucket_faults_set(w.bucket, (struct bucket_faults){.is_denied = false});
    fixture_wait(w.f);
    CHECK_CALL(call, OK);
    CHECK_EQ(call->request.attempts, 2);

    bucket_faults_set(w.bucket, (struct bucket_faults){.is_denied = true});
    call = call_run(w.f, list_of(""));
    CHECK_CALL(call, ERR_USAGE);
    CHECK_EQ(call->request.attempts, 1);
    world_free(&w);
}

TEST(a_store_that_hangs_fails_a_long_queue_in_time_and_reads_do_not_hold_up_writes)
{
    struct world w = world_new(arena, NULL);
    struct call *calls[10 * OBJECT_READS_MAX];

    bucket_cut_off(w.bucket, w.machine, true);
    for (size_t i = 0; i < COUNT_OF(calls); i++) {
        calls[i] = call_start(w.f, get_of(w.f, "a", 0, 1));
    }
    CHECK_EQ(bucket_counts(w.bucket).requests[OBJECT_GET], OBJECT_READS_MAX);
    (void)call_start(w.f, put_of(w.f, "a", BYTES("x")));
    CHECK_EQ(bucket_counts(w.bucket).requests[OBJECT_PUT], 1);
    fixture_wait(w.f);
    CHECK(sim_now(w.sim) < 2 * (uint64_t)TIMEOUT_US);
    for (size_t i = 0; i < COUNT_OF(calls); i++) {
        CHECK_CALL(calls[i], ERR_AGAIN);
    }
    world_free(&w);
}

TEST(a_request_can_be_cancelled_while_it_waits_runs_or_backs_off)
{
    struct world w = world_new(arena, NULL);
    struct call *calls[OBJECT_OTHERS_MAX + 2];

    bucket_faults_set(w.bucket, (struct bucket_faults){.is_down = true});
    calls[0] = call_start(w.f, list_of(""));
    bucket_faults_set(w.bucket,
                      (struct bucket_faults){.latency_us_min = 10000, .latency_us_max = 10000});
    for (struct call *other = call_start(w.f, list_of("")); !other->is_done;) {
        fixture_turn(w.f);
    }
    bucket_cut_off(w.bucket, w.machine, true);
    for (size_t i = 1; i < COUNT_OF(calls); i++) {
        calls[i] = call_start(w.f, list_of(""));
    }
    for (size_t i = 0; i < 2 * COUNT_OF(calls); i++) {
        object_store_cancel(w.f->core, &calls[i / 2]->request);
        CHECK(!calls[i / 2]->is_done);
    }
    fixture_wait(w.f);
    CHECK(sim_now(w.sim) < US_PER_S);
    for (size_t i = 0; i < COUNT_OF(calls); i++) {
        CHECK_CALL(calls[i], ERR_CLOSED);
        CHECK_EQ(calls[i]->request.attempts, i + 1 < COUNT_OF(calls));
    }
    world_free(&w);
}

TEST(a_put_of_a_node_that_is_gone_may_land_later)
{
    struct world w = world_new(arena, NULL);

    bucket_faults_set(w.bucket, (struct bucket_faults){.late_us_max = US_PER_S});
    struct call *call = call_start(w.f, put_of(w.f, "late", BYTES("x")));
    (void)call_start(w.f, list_of("invalid"));
    fixture_close(w.f);
    CHECK_EQ(bucket_late_count(w.bucket), 1);
    sim_run_for(w.sim, 2 * (uint64_t)US_PER_S);
    CHECK_BYTES_EQ(bucket_read(w.bucket, BYTES("late")), BYTES("x"));
    CHECK(!call->is_done);
    world_free(&w);
}

TEST(under_every_fault_of_the_bucket_a_successful_put_is_stored)
{
    struct world w = world_new(arena, NULL);
    int corrupt = 0;

    struct bucket_faults faults = BUCKET_FAULTY;
    faults.latency_us_max = 5000;
    faults.corrupt_ppm = SIM_PPM / 4;
    bucket_faults_set(w.bucket, faults);
    for (int i = 0; i < 400; i++) {
        struct bytes key = arena_format(arena, "k%d", i);
        if (call_run(w.f, put_of(w.f, (const char *)key.at, key))->request.err == OK) {
            CHECK_BYTES_EQ(bucket_read(w.bucket, key), key);
            struct call *get = call_run(w.f, get_of(w.f, (const char *)key.at, 0, 9));
            CHECK(get->request.err != ERR_NOT_FOUND);
            corrupt += get->request.err == OK && !bytes_equal(got_by(get), key);
        }
    }
    CHECK(corrupt > 0);
    world_free(&w);
}

TEST(a_real_directory_is_a_store_and_keeps_no_empty_folders)
{
    char root[] = "/tmp/weir-test-XXXXXX";
    struct fixture *f = fixture_new(arena);
    struct env *env;

    CHECK_OK(env_linux_new(&env));
    CHECK(mkdtemp(root) != NULL);
    const char *store = (const char *)arena_format(arena, "%s/new", root).at;
    fixture_set(f, "weir.remote.url", (const char *)arena_format(arena, "file://%s/", store).at);
    CHECK_OK(fixture_open(f, env, NULL));
    check_store(f);

    const struct bytes file = BYTES("file");
    CHECK_CALL(call_run(f, put_of(f, "file", file)), OK);
    struct call *call = call_run(f, put_of(f, "file/below", file));
    CHECK_CALL(call, ERR_IO);
    CHECK(strstr(call->request.why, root) == NULL &&
          strstr(call->request.why, "STORE/file") != NULL);
    CHECK_CALL(call_run(f, delete_of(&file, 1)), OK);

    CHECK_OK(env_rmdir(env, store)); /* a missing directory must not look like an empty store */
    CHECK_CALL(call_run(f, get_of(f, "a", 0, 1)), ERR_USAGE);
    CHECK_CALL(call_run(f, list_of("a/")), ERR_USAGE);
    CHECK_CALL(call_run(f, put_of(f, "a/b", file)), ERR_USAGE);
    CHECK_CALL(call_run(f, delete_of(&file, 1)), ERR_USAGE);
    CHECK_OK(env_rmdir(env, root));
    (void)call_start(f, list_of("")); /* still running at teardown */
    fixture_free(f);
    env_linux_free(env);
}

static void restart(struct world *w)
{
    sim_node_power_off(w->machine);
    fixture_close(w->f);
    CHECK_OK(fixture_open(w->f, sim_node_restart(w->machine), NULL));
}

TEST(what_a_directory_acknowledged_survives_a_power_failure)
{
    for (int round = 0; round < 20; round++) {
        struct world w = world_new(arena, "file:///some/store");
        const struct bytes gone = BYTES("a/b/gone");

        CHECK_CALL(call_run(w.f, put_of(w.f, "a/b/kept", BYTES("content"))), OK);
        restart(&w);
        CHECK_CALL(call_run(w.f, put_of(w.f, "a/b/gone", gone)), OK);
        CHECK_CALL(call_run(w.f, delete_of(&gone, 1)), OK);
        restart(&w);
        CHECK_BYTES_EQ(list_all(w.f, "", false, 0), BYTES("a/b/kept:7 "));
        CHECK_BYTES_EQ(got_by(call_run(w.f, get_of(w.f, "a/b/kept", 0, 9))), BYTES("content"));
        world_free(&w);
    }
}

TEST(a_directory_lists_and_deletes_what_a_crashed_put_left)
{
    struct world w = world_new(arena, "file:///store");
    struct bytes key =
        arena_format(arena, "%0*d.0123456789abcdef.partial", OBJECT_KEY_PART_BYTES_MAX, 0);
    const char *paths[] = {(const char *)arena_format(arena, "/store/%.*s", BYTES_ARG(key)).at,
                           "/store/not ours"};
    int file;

    for (size_t i = 0; i < COUNT_OF(paths); i++) {
        CHECK_OK(env_open(w.f->core->env, paths[i], ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
        CHECK_OK(env_close(w.f->core->env, file));
    }
    CHECK_BYTES_EQ(list_all(w.f, "", false, 0), arena_format(arena, "%.*s:0 ", BYTES_ARG(key)));
    CHECK_CALL(call_run(w.f, delete_of(&key, 1)), OK);
    CHECK_BYTES_EQ(list_all(w.f, "", false, 0), BYTES(""));
    world_free(&w);
}

TEST(a_crash_during_a_put_leaves_the_old_or_the_new_object)
{
    const struct bytes old = BYTES("old content"), fresh = BYTES("the new content");
    bool has_crashed = true;

    for (uint64_t operation = 1; has_crashed; operation++) {
        struct world w = world_new(arena, "file:///store");
        CHECK_CALL(call_run(w.f, put_of(w.f, "a/b", old)), OK);
        sim_disk_crash_in(sim_node_disk(w.machine), operation);
        struct call *call = call_start(w.f, put_of(w.f, "a/b", fresh));
        sim_run_until_idle(w.sim);
        has_crashed = !sim_node_up(w.machine);
        if (!has_crashed) {
            sim_disk_crash_in(sim_node_disk(w.machine), 0);
            fixture_wait(w.f);
            CHECK_CALL(call, OK);
            CHECK(operation > 3);
        }
        restart(&w);
        struct bytes found = got_by(call_run(w.f, get_of(w.f, "a/b", 0, 99)));
        CHECK(bytes_equal(found, fresh) || (has_crashed && bytes_equal(found, old)));
        world_free(&w);
    }
}

TEST(a_put_into_a_full_directory_fails_and_leaves_nothing)
{
    struct world w = world_new(arena, "file:///store");

    sim_disk_capacity_set(sim_node_disk(w.machine), 100000);
    CHECK_CALL(call_run(w.f, put_of(w.f, "a", random_content(arena, 200000))), ERR_NOSPACE);
    CHECK_BYTES_EQ(list_all(w.f, "", false, 0), BYTES(""));
    world_free(&w);
}

TEST(a_listing_without_memory_fails_instead_of_being_short)
{
    struct world w = world_new(arena, "file:///store");

    CHECK_CALL(call_run(w.f, put_of(w.f, "a/b", BYTES("x"))), OK);
    CHECK_CALL(call_run(w.f, put_of(w.f, "c", BYTES("x"))), OK);
    for (uint64_t n = 1, left = 0; left == 0; n++) {
        struct call *call = call_start(w.f, list_of(""));
        (void)mem_fail_nth(n);
        sim_run_until_idle(w.sim);
        left = mem_fail_nth(0);
        fixture_wait(w.f);
        CHECK_CALL(call, left == 0 ? ERR_NOMEM : OK);
        CHECK(left == 0 || (n > 1 && bytes_equal(call->listed, BYTES("a/b:1 c:1 "))));
    }
    world_free(&w);
}

#ifdef TEST_HOOKS
/* Opening sends no request, and none is submitted. */
TEST(a_build_for_tests_refuses_the_default_endpoint_of_s3)
{
    struct world w = world_new(arena, "");

    CHECK_EQ(clearenv(), 0);
    fixture_close(w.f);
    fixture_set(w.f, "weir.remote.url", "s3://bucket");
    CHECK_ERR(fixture_open(w.f, sim_node_env(w.machine), NULL), ERR_USAGE);
    CHECK(strstr(err_reason(), "no default endpoints") != NULL);
    world_free(&w);
}
#endif
