/* tests/clients/object_client.c: the broker's object store without the broker, for s3_test.py and for measurements.
 *
 * The arguments are settings, as KEY=VALUE. Each line of input holds requests, separated by ';', that run at the same time:
 *   put KEY FILE    get KEY POSITION LENGTH FILE    delete KEY...    list FOLDER AFTER ENTRY_MAX IS_SHALLOW
 *   cancel REQUEST    teardown REQUEST (releases the store while the request runs, so it must be the last)
 * "-" is an empty text. The output has one line for each request, in their order, with tabs between its fields:
 *   the error's name, the attempts, the reason or else a listing's next key, and then KEY:BYTES for each entry.
 */
#include "base/env_linux.h"
#include "broker/config/config.h"
#include "broker/core/core.h"
#include "broker/core/module.h"
#include "broker/node_life.h"
#include "broker/objects/object_store.h"

#include <stdio.h>
#include <stdlib.h>

enum { CALLS_MAX = 1024, ARENA_BYTES = 1 << 30, RESULT_BYTES_MAX = 4 << 20, CANCEL_US = 20000 };

struct call {
    struct object_request request;
    struct timer cancel;
    struct core *core;
    const char *file;
    struct buf result;
    int *pending;
};

static void must(enum err e)
{
    if (e != OK) {
        (void)fprintf(stderr, "%s\n", err_cause(e));
        _Exit(2);
    }
}

static const char *word(char **rest)
{
    const char *next = strsep(rest, " ");

    ASSERT(next != NULL);
    return strcmp(next, "-") == 0 ? "" : next;
}

static uint64_t number(char **rest)
{
    return strtoull(word(rest), NULL, 10);
}

static struct bytes read_file(struct env *env, struct arena *arena, const char *path)
{
    uint64_t size = 0;
    size_t got = 0;
    int file;

    must(env_open(env, path, ENV_OPEN_READ, &file));
    must(env_size(env, file, &size));
    uint8_t *at = arena_alloc(arena, size);
    must(env_read(env, file, at, size, 0, &got));
    must(env_close(env, file));
    return (struct bytes){at, got};
}

static void done(struct core *c, struct object_request *r)
{
    struct call *call = CONTAINER_OF(r, struct call, request);
    bool is_listing = r->err == OK && r->verb == OBJECT_LIST;

    timer_wheel_cancel(&c->timers, &call->cancel);
    must(buf_add_format(&call->result, "%s\t%u\t%s", err_name(r->err), r->attempts, r->why));
    must(is_listing ? buf_add(&call->result, r->list.next) : OK);
    for (uint32_t i = 0; is_listing && i < r->list.entry_count; i++) {
        must(buf_add_format(&call->result, "\t%.*s:%" PRIu64, BYTES_ARG(r->list.entries[i].key),
                            r->list.entries[i].bytes));
    }
    if (r->err == OK && r->verb == OBJECT_GET && call->file[0] != 0) {
        FILE *out = fopen(call->file, "wb");
        ASSERT(out != NULL && fwrite(r->get.to, 1, r->get.got, out) == r->get.got);
        ASSERT(fclose(out) == 0);
    }
    --*call->pending;
}

static void cancel(struct timer *t)
{
    struct call *call = CONTAINER_OF(t, struct call, cancel);

    object_store_cancel(call->core, &call->request);
}

static void tear_down(struct timer *t)
{
    struct call *call = CONTAINER_OF(t, struct call, cancel);

    object_store_release(call->core);
    call->request.err = ERR_CLOSED;
    done(call->core, &call->request);
}

static void parse(struct arena *arena, struct call *call, char *rest)
{
    struct object_request *r = &call->request;
    const char *verb = word(&rest);

    if (strcmp(verb, "cancel") == 0 || strcmp(verb, "teardown") == 0) {
        call->cancel.fire = verb[0] == 'c' ? cancel : tear_down;
        core_timer(call->core, &call->cancel, CANCEL_US);
        verb = word(&rest);
    }
    if (strcmp(verb, "delete") == 0) {
        struct bytes *keys = ARENA_ARRAY(arena, struct bytes, OBJECT_DELETE_KEYS_MAX);
        *r = (struct object_request){.verb = OBJECT_DELETE, .remove.keys = keys};
        while (rest != NULL) {
            keys[r->remove.key_count++] = bytes_of(word(&rest));
        }
        return;
    }
    r->key = bytes_of(word(&rest));
    if (strcmp(verb, "put") == 0) {
        struct bytes content = read_file(call->core->env, arena, word(&rest));
        struct bytes *slices = ARENA_ARRAY(arena, struct bytes, 3); /* the second stays empty */
        slices[0] = bytes_slice(content, 0, content.len / 3);
        slices[2] = bytes_slice(content, slices[0].len, content.len);
        r->verb = OBJECT_PUT;
        r->put = (struct object_put){slices, 3};
    } else if (strcmp(verb, "get") == 0) {
        r->verb = OBJECT_GET;
        r->get.position = number(&rest);
        r->get.len = number(&rest);
        r->get.to = arena_alloc(arena, r->get.len);
        call->file = word(&rest);
    } else {
        r->verb = OBJECT_LIST;
        r->list.after = bytes_of(word(&rest));
        r->list.entry_max = (uint32_t)number(&rest);
        r->list.is_shallow = number(&rest) != 0;
    }
}

static void run_line(struct core *c, char *line)
{
    struct arena arena;
    int count = 0, pending = 0;

    arena_init(&arena, ARENA_BYTES);
    struct call *calls = ARENA_ARRAY(&arena, struct call, CALLS_MAX);
    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
    for (; line != NULL; count++, pending++) {
        struct call *call = &calls[count];
        *call = (struct call){.core = c, .pending = &pending};
        buf_init(&call->result, RESULT_BYTES_MAX);
        parse(&arena, call, strsep(&line, ";"));
        call->request.done = done;
        object_store_submit(c, &call->request);
    }
    while (pending > 0) {
        (void)core_turn(c);
    }
    for (int i = 0; i < count; i++) {
        (void)printf("%.*s\n", BYTES_ARG(buf_view(&calls[i].result)));
        buf_deinit(&calls[i].result);
    }
    (void)fflush(stdout);
    arena_deinit(&arena);
}

int main(int argc, char **argv)
{
    static const struct core_module parts[] = {
        {.release = object_store_release, .free = object_store_free}};
    struct node_options options = {.core_count = 1};
    struct config *config = NULL;
    struct node *n = NULL;
    char *line = NULL;
    size_t capacity = 0;

    must(env_linux_new(&options.env));
    must(config_new(&config));
    for (int i = 1; i < argc; i++) {
        const char *name = strsep(&argv[i], "=");
        must(config_set(config, bytes_of(name), bytes_of(argv[i]), CONFIG_FROM_SET));
    }
    options.config = config;
    must(node_new(&options, &n));
    n->parts = parts;
    n->part_count = COUNT_OF(parts);
    must(core_init(n->cores[0], n->cores, 1));
    must(object_store_open(n->cores[0]));
    while (getline(&line, &capacity, stdin) > 0) {
        line[strcspn(line, "\n")] = 0;
        run_line(n->cores[0], line);
    }
    free(line);
    node_free(n);
    config_free(config);
    env_linux_free(options.env);
    return 0;
}
