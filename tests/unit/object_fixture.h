/* tests/unit/object_fixture.h: one core with an object store, run by the test's own thread, and the checks that every store passes. */
#pragma once

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/core/core.h"
#include "broker/core/module.h"
#include "broker/node_life.h"
#include "broker/objects/object_backend.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

struct fixture {
    struct arena *arena;
    struct config *config;
    struct node *node;
    struct core *core;
    struct sim *sim; /* NULL in the real world */
    uint32_t pending;
};

struct call {
    struct object_request request;
    struct fixture *fixture;
    struct bytes listed, next; /* "key:size " for each entry; copied during done() */
    bool is_done;
};

static inline struct fixture *fixture_new(struct arena *arena)
{
    struct fixture *f = ARENA_NEW(arena, struct fixture);

    f->arena = arena;
    log_level_set(LOG_OFF);
    CHECK_OK(config_new(&f->config));
    return f;
}

static inline void fixture_set(struct fixture *f, const char *name, const char *value)
{
    CHECK_OK(config_set(f->config, bytes_of(name), bytes_of(value), CONFIG_FROM_SET));
}

static inline enum err fixture_open(struct fixture *f, struct env *env,
                                    const struct object_backend *backend)
{
    static const struct core_module parts[] = {
        {.release = object_store_release, .free = object_store_free}};
    struct node_options options = {
        .env = env, .config = f->config, .core_count = 1, .object_backend = backend};

    CHECK_OK(node_new(&options, &f->node));
    f->node->parts = parts;
    f->node->part_count = COUNT_OF(parts);
    f->core = f->node->cores[0];
    f->pending = 0;
    CHECK_OK(core_init(f->core, f->node->cores, 1));
    (void)core_act_as(f->core);
    return object_store_open(f->core);
}

static inline void fixture_close(struct fixture *f)
{
    node_free(f->node);
    f->node = NULL;
}

static inline void fixture_free(struct fixture *f)
{
    fixture_close(f);
    config_free(f->config);
}

static inline void call_done(struct core *c, struct object_request *r)
{
    struct call *call = CONTAINER_OF(r, struct call, request);
    struct arena *arena = call->fixture->arena;

    CHECK(!call->is_done);
    call->is_done = true;
    call->fixture->pending--;
    c->again = true;
    if (r->verb == OBJECT_LIST && r->err == OK) {
        struct buf text;
        buf_init(&text, 1 << 20);
        for (uint32_t i = 0; i < r->list.entry_count; i++) {
            CHECK_OK(buf_add_format(&text, "%.*s:%" PRIu64 " ", BYTES_ARG(r->list.entries[i].key),
                                    r->list.entries[i].bytes));
        }
        call->listed = text.len == 0 ? BYTES("") : arena_copy(arena, buf_view(&text));
        call->next = arena_copy(arena, r->list.next);
        buf_deinit(&text);
    }
}

static inline struct call *call_start(struct fixture *f, struct object_request request)
{
    struct call *call = ARENA_NEW(f->arena, struct call);

    *call = (struct call){.request = request, .fixture = f};
    call->request.done = call_done;
    f->pending++;
    (void)core_act_as(f->core);
    f->core->now_us = env_now_us(f->core->env);
    object_store_submit(f->core, &call->request);
    CHECK(!call->is_done);
    return call;
}

static inline void fixture_turn(struct fixture *f)
{
    if (f->sim != NULL) {
        sim_run_for(f->sim, US_PER_MS);
    }
    CHECK(core_turn(f->core));
    (void)core_act_as(f->core);
}

static inline void fixture_wait(struct fixture *f)
{
    while (f->pending > 0) {
        fixture_turn(f);
    }
}

static inline struct call *call_run(struct fixture *f, struct object_request request)
{
    struct call *call = call_start(f, request);

    fixture_wait(f);
    return call;
}

#define CHECK_CALL(call, code) call_check((call), (code), __FILE__, __LINE__)

static inline void call_check(const struct call *call, enum err wanted, const char *file, int line)
{
    if (!call->is_done || call->request.err != wanted) {
        test_fail(file, line, "%s instead of %s: %s",
                  call->is_done ? err_name(call->request.err) : "no result", err_name(wanted),
                  call->request.why);
    }
}

/* The content is sent as three slices, of which one is empty. */
static inline struct object_request put_of(struct fixture *f, const char *key, struct bytes content)
{
    struct bytes *slices = ARENA_ARRAY(f->arena, struct bytes, 3);

    slices[0] = bytes_slice(content, 0, content.len / 3);
    slices[2] = bytes_slice(content, content.len / 3, content.len);
    return (struct object_request){.verb = OBJECT_PUT, .key = bytes_of(key), .put = {slices, 3}};
}

static inline struct object_request get_of(struct fixture *f, const char *key, uint64_t position,
                                           size_t len)
{
    return (struct object_request){
        .verb = OBJECT_GET,
        .key = bytes_of(key),
        .get = {.position = position, .len = len, .to = arena_alloc(f->arena, len)}};
}

static inline struct object_request delete_of(const struct bytes *keys, uint32_t count)
{
    return (struct object_request){.verb = OBJECT_DELETE, .remove = {keys, count}};
}

static inline struct object_request list_of(const char *folder)
{
    return (struct object_request){.verb = OBJECT_LIST, .key = bytes_of(folder)};
}

static inline struct bytes got_by(const struct call *call)
{
    CHECK_CALL(call, OK);
    return (struct bytes){call->request.get.to, call->request.get.got};
}

static inline struct bytes list_all(struct fixture *f, const char *folder, bool is_shallow,
                                    uint32_t entry_max)
{
    struct object_request r = list_of(folder);
    struct bytes all = BYTES("");

    r.list = (struct object_list){.is_shallow = is_shallow, .entry_max = entry_max};
    for (int pages = 0; pages == 0 || r.list.after.at != NULL; pages++) {
        struct call *call = call_run(f, r);
        CHECK_CALL(call, OK);
        CHECK(pages < 100 && (entry_max == 0 || call->request.list.entry_count <= entry_max));
        all = arena_format(f->arena, "%.*s%.*s", BYTES_ARG(all), BYTES_ARG(call->listed));
        r.list.after = call->next;
    }
    return all;
}

static inline struct bytes random_content(struct arena *arena, size_t len)
{
    uint64_t *words = ARENA_ARRAY(arena, uint64_t, len / 8 + 1);

    for (size_t i = 0; i <= len / 8; i++) {
        words[i] = test_random();
    }
    return (struct bytes){(const uint8_t *)words, len};
}

static inline void check_ranges(struct fixture *f)
{
    const char *key = "ranges/a+b=c/1";
    struct bytes content = random_content(f->arena, 300000);
    const size_t ranges[][2] = {{0, 1},      {0, 300000}, {0, 300001}, {70000, 140000},
                                {299999, 9}, {300000, 1}, {900000, 5}};

    CHECK_CALL(call_run(f, get_of(f, key, 0, 10)), ERR_NOT_FOUND);
    CHECK_CALL(call_run(f, put_of(f, key, content)), OK);
    for (size_t i = 0; i < COUNT_OF(ranges); i++) {
        CHECK_BYTES_EQ(got_by(call_run(f, get_of(f, key, ranges[i][0], ranges[i][1]))),
                       bytes_slice(content, ranges[i][0], ranges[i][1]));
    }
    CHECK_CALL(call_run(f, put_of(f, key, BYTES(""))), OK);
    CHECK_BYTES_EQ(got_by(call_run(f, get_of(f, key, 0, 10))), BYTES(""));
    CHECK_CALL(call_run(f, delete_of((struct bytes[]){bytes_of(key), BYTES("never/there")}, 2)),
               OK);
    CHECK_CALL(call_run(f, get_of(f, key, 0, 10)), ERR_NOT_FOUND);
}

static inline void check_listings(struct fixture *f)
{
    const struct bytes keys[] = {BYTES("t/a/2"),   BYTES("t/a-1/x"), BYTES("t/a.b"),
                                 BYTES("t/a/1/z"), BYTES("t/a0"),    BYTES("t2/q")};

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        (void)call_start(
            f, put_of(f, (const char *)keys[i].at, bytes_slice(BYTES("123456"), 0, i + 1)));
    }
    fixture_wait(f);
    for (uint32_t entry_max = 0; entry_max < 3; entry_max++) {
        CHECK_BYTES_EQ(list_all(f, "t/", false, entry_max),
                       BYTES("t/a-1/x:2 t/a.b:3 t/a/1/z:4 t/a/2:1 t/a0:5 "));
        CHECK_BYTES_EQ(list_all(f, "t/", true, entry_max),
                       BYTES("t/a-1/:0 t/a.b:3 t/a/:0 t/a0:5 "));
    }
    CHECK_BYTES_EQ(list_all(f, "", true, 0), BYTES("t/:0 t2/:0 "));
    CHECK_BYTES_EQ(list_all(f, "t/b/", false, 0), BYTES(""));
    CHECK_CALL(call_run(f, delete_of(keys, COUNT_OF(keys))), OK);
    CHECK_BYTES_EQ(list_all(f, "", false, 0), BYTES(""));
}

/* More requests than slots, with the longest name, and the largest delete. */
static inline void check_crowd(struct fixture *f)
{
    enum { COUNT = OBJECT_READS_MAX + 6 };
    struct bytes *keys = ARENA_ARRAY(f->arena, struct bytes, OBJECT_DELETE_KEYS_MAX);
    struct call *calls[COUNT];

    for (int i = 0; i < OBJECT_DELETE_KEYS_MAX; i++) {
        keys[i] = arena_format(f->arena, "crowd/%0*d", i == 0 ? OBJECT_KEY_PART_BYTES_MAX : 4, i);
    }
    for (int i = 0; i < COUNT; i++) {
        (void)call_start(f, put_of(f, (const char *)keys[i].at, keys[i]));
    }
    fixture_wait(f);
    for (int i = 0; i < COUNT; i++) {
        calls[i] = call_start(f, get_of(f, (const char *)keys[i].at, 0, 999));
    }
    fixture_wait(f);
    for (int i = 0; i < COUNT; i++) {
        CHECK_BYTES_EQ(got_by(calls[i]), keys[i]);
    }
    CHECK_CALL(call_run(f, delete_of(keys, OBJECT_DELETE_KEYS_MAX)), OK);
    CHECK_BYTES_EQ(list_all(f, "", false, 0), BYTES(""));
}

/* The store must be empty, and is left empty. */
static inline void check_store(struct fixture *f)
{
    check_ranges(f);
    check_listings(f);
    check_crowd(f);
}
