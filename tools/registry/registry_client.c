/* tools/registry/registry_client.c: spreads requests over connections, parses replies, and reports failures.
 *
 * A broker runs one request of a connection at a time, and a write waits for its commit. So a batch uses many connections, each
 * on a helper thread, and the controller commits their writes together.
 */
#include "tools/registry/registry_client.h"

#include "base/mem.h"
#include "tools/cli/cli_internal.h"
#include "tools/registry/registry_connection.h"

#include <stdio.h>

enum {
    CLUSTER_CONNECTIONS_MAX = 32,
    HTTP_CONNECTIONS_MAX = 16,
    CALLS_PER_CONNECTION_MIN = 8, /* fewer calls are not worth another login */
    ROUND_CALLS = 512,
    ROUND_BYTES_MAX = 1 << 30,
    EMBEDDED_ROUND_CALLS = 8,
    EMBEDDED_ROUND_BYTES_MAX = 64 << 20,
    REASON_BYTES = 512,
};

/* Sends every `step`th call of a round. */
struct worker {
    struct env_job job;
    struct registry_connection *conn;
    struct arena replies;
    struct registry_call *calls;
    size_t first, step, count;
    enum err err;
    char reason[REASON_BYTES];
};

struct command_registry {
    struct registry_client client;
    struct cli *cli;
    struct registry_address address;
    const char *name;
    struct worker workers[CLUSTER_CONNECTIONS_MAX];
    size_t worker_count, worker_max;
    struct env_lane *lane;
    struct env_poller *poller;
};

static struct command_registry *command_of(const struct registry_client *client)
{
    return CONTAINER_OF(client, struct command_registry, client);
}

static enum err send_one(struct registry_client *client, struct arena *arena,
                         struct registry_call *call)
{
    return registry_connection_send(command_of(client)->workers[0].conn, arena, call);
}

static enum err send_batch(struct registry_client *client, const struct registry_batch *batch);

static enum err add_worker(struct command_registry *r)
{
    struct worker *w = &r->workers[r->worker_count];

    TRY(registry_connection_open(r->cli, &r->address, r->worker_count > 0, &w->conn));
    arena_init(&w->replies, r->cli->embedding == NULL ? ROUND_BYTES_MAX : EMBEDDED_ROUND_BYTES_MAX);
    r->worker_count++;
    return OK;
}

int registry_connect(struct cli *c, struct registry_client **out)
{
    struct registry_address address;

    CLI_TRY(registry_address_of_command(c, &address));
    return registry_connect_at(c, &address, out);
}

int registry_connect_at(struct cli *c, const struct registry_address *address,
                        struct registry_client **out)
{
    bool has_url = address->url_count > 0;

    if (has_url && c->embedding != NULL) {
        return cli_fail(c, CLI_USAGE, "only the command line can use another schema registry");
    }
    CLI_TRY(has_url || c->client != NULL ? CLI_OK : cli_connect(c));
    struct command_registry *r = mem_zalloc(1, sizeof(*r));
    if (r == NULL) {
        return cli_no_memory(c);
    }
    r->client =
        (struct registry_client){.send = send_one, .send_batch = send_batch, .has_url = has_url};
    r->cli = c;
    r->address = *address;
    r->name = has_url ? cli_cstr(c->arena, arena_format(c->arena, "the schema registry at %.*s",
                                                        BYTES_ARG(address->urls[0])))
                      : "the cluster's schema registry";
    r->worker_max = c->embedding != NULL ? 1
                    : has_url            ? HTTP_CONNECTIONS_MAX
                                         : CLUSTER_CONNECTIONS_MAX;
    const int exit = registry_check(&r->client, add_worker(r));
    if (exit != CLI_OK) {
        registry_close(&r->client);
        return exit;
    }
    *out = &r->client;
    return CLI_OK;
}

void registry_close(struct registry_client *client)
{
    if (client == NULL) {
        return;
    }
    struct command_registry *r = command_of(client);
    if (r->lane != NULL) {
        env_lane_free(r->cli->env, r->lane);
    }
    if (r->poller != NULL) {
        env_poller_free(r->cli->env, r->poller);
    }
    for (size_t i = 0; i < r->worker_count; i++) {
        registry_connection_close(r->workers[i].conn);
        arena_deinit(&r->workers[i].replies);
    }
    mem_free(r);
}

const char *registry_name(const struct registry_client *r)
{
    return command_of(r)->name;
}

enum err registry_has_reservation(struct registry_client *r, struct arena *arena, bool *out)
{
    struct registry_call call = {.method = "GET", .target = BYTES("/weir/reserved")};
    const enum err e = registry_send(r, arena, &call);

    *out = e == OK && call.status == REGISTRY_OK && json_tree_get(call.json, "reserved") != NULL;
    return e == ERR_MALFORMED ? OK : e;
}

/* ---- batches ---- */

static void work(struct env_job *job)
{
    struct worker *w = CONTAINER_OF(job, struct worker, job);

    w->err = OK;
    for (size_t i = w->first; i < w->count && w->err == OK; i += w->step) {
        w->err = registry_connection_send(w->conn, &w->replies, &w->calls[i]);
    }
    (void)snprintf(w->reason, sizeof(w->reason), "%s", w->err == OK ? "" : err_reason());
}

/* Returns the number of workers to use. A server that refuses more connections only makes the batch slower. */
static size_t grow(struct command_registry *r, size_t calls)
{
    struct env *env = r->cli->env;
    size_t wanted = MAX(calls / CALLS_PER_CONNECTION_MIN, 1u);

    while (r->worker_count < MIN(wanted, r->worker_max)) {
        enum err e = r->poller == NULL ? env_poller_new(env, &r->poller) : OK;

        e = e == OK && r->lane == NULL ? env_lane_new(env, "registry", (int)r->worker_max, &r->lane)
                                       : e;
        if (e != OK || add_worker(r) != OK) {
            r->worker_max = r->worker_count;
        }
    }
    return MIN(wanted, r->worker_count);
}

static enum err send_round(struct command_registry *r, struct registry_call *calls, size_t count)
{
    struct env_event events[CLUSTER_CONNECTIONS_MAX];
    size_t used = grow(r, count);

    for (size_t i = 0; i < used; i++) {
        struct worker *w = &r->workers[i];

        arena_reset(&w->replies);
        w->job = (struct env_job){.run = work, .home = r->poller};
        w->calls = calls;
        w->first = i;
        w->step = used;
        w->count = count;
        if (i > 0) {
            env_job_submit(r->cli->env, r->lane, &w->job);
        }
    }
    work(&r->workers[0].job);
    for (size_t done = 1; done < used;) {
        int finished = env_poll(r->cli->env, r->poller, events, CLUSTER_CONNECTIONS_MAX, -1);
        done += (size_t)MAX(finished, 0);
    }
    for (size_t i = 0; i < used; i++) {
        if (r->workers[i].err != OK) {
            return fail(r->workers[i].err, "%s", r->workers[i].reason);
        }
    }
    return OK;
}

/* Sends the next requests of the batch, and advances *next. */
static enum err run_round(struct command_registry *r, const struct registry_batch *batch,
                          struct arena *arena, size_t *next)
{
    size_t room = r->cli->embedding == NULL ? ROUND_CALLS : EMBEDDED_ROUND_CALLS, count = 0;
    struct registry_call *calls = ARENA_ARRAY(arena, struct registry_call, room);
    size_t *indexes = ARENA_ARRAY(arena, size_t, room);

    for (; *next < batch->count && count < room && !arena->exhausted; ++*next) {
        TRY(batch->prepare(batch->context, *next, arena, &calls[count]));
        indexes[count] = *next;
        count += calls[count].method != NULL;
    }
    if (arena->exhausted) {
        return fail(ERR_NOMEM, "out of memory for the requests");
    }
    TRY(send_round(r, calls, count));
    for (size_t i = 0; i < count; i++) {
        TRY(registry_parse_reply(arena, &calls[i]));
        TRY(batch->take(batch->context, indexes[i], &calls[i]));
    }
    return OK;
}

static enum err send_batch(struct registry_client *client, const struct registry_batch *batch)
{
    struct command_registry *r = command_of(client);
    struct arena arena;
    enum err e = OK;

    arena_init(&arena, r->cli->embedding == NULL ? ROUND_BYTES_MAX : EMBEDDED_ROUND_BYTES_MAX);
    for (size_t next = 0; e == OK && next < batch->count;) {
        arena_reset(&arena);
        e = run_round(r, batch, &arena, &next);
        if (e == OK && batch->progress != NULL &&
            !batch->progress->report(batch->progress, batch->stage, next, batch->count)) {
            e = fail(ERR_CLOSED, "interrupted");
        }
    }
    arena_deinit(&arena);
    return e;
}

/* ---- failures ---- */

static const char *advice_for(const struct registry_client *r, int status)
{
    if (status == REGISTRY_UNAUTHORIZED) {
        return command_of(r)->address.authorization.at != NULL
                   ? "\n  the registry did not accept the login"
                   : "\n  put a login in the URL, or basic.auth.user.info or bearer.auth.token in "
                     "a properties file";
    }
    return status == REGISTRY_FORBIDDEN && !registry_has_url(r)
               ? "\n  an administrator can grant the right with 'weir acl add'"
               : "";
}

int registry_fail_err(const struct registry_client *r, enum err e)
{
    bool is_denied =
        r->denial != 0 || (!registry_has_url(r) && client_is_denial(command_of(r)->cli->refusal));

    return cli_fail(command_of(r)->cli,
                    e == ERR_UNSUPPORTED && is_denied ? CLI_DENIED
                    : e == ERR_CORRUPT                ? CLI_REFUSED
                                                      : cli_exit_of(e),
                    "%s%s: %s%s", e == ERR_CLOSED ? "cannot reach " : "", command_of(r)->name,
                    err_reason()[0] != 0 ? err_reason() : err_text(e),
                    advice_for(r, e == ERR_UNSUPPORTED ? r->denial : 0));
}

int registry_check(const struct registry_client *r, enum err e)
{
    return e != OK ? registry_fail_err(r, e) : CLI_OK;
}

int registry_fail_reply(const struct registry_client *r, const struct registry_call *call,
                        struct bytes what)
{
    int exit = registry_is_denial(call->status)        ? CLI_DENIED
               : call->status == REGISTRY_NOT_FOUND    ? CLI_NOT_FOUND
               : call->status >= REGISTRY_SERVER_ERROR ? CLI_NO_SERVER
                                                       : CLI_REFUSED;

    return cli_fail(command_of(r)->cli, exit, "%.*s: %.*s (%d)%s", BYTES_ARG(what),
                    BYTES_ARG(call->message), call->error_code, advice_for(r, call->status));
}

int registry_ask(struct registry_client *r, struct arena *arena, struct registry_call *call,
                 struct bytes what)
{
    CLI_TRY(registry_check(r, registry_send(r, arena, call)));
    return call->status == REGISTRY_OK ? CLI_OK : registry_fail_reply(r, call, what);
}
