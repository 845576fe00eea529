/* tools/commands/cmd_share_work.c: `weir share work`: runs a program for each record of a queue.
 *
 * A record reaches the program only as standard input and as variables whose names begin with WEIR_. So a producer can
 * neither change the command line nor set PATH or LD_PRELOAD. A value that does not fit into the environment is
 * left out and counted in WEIR_OMITTED, because a failed exec would stop the worker at that record each time.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux_process.h"
#include "tools/commands/share_worker.h"

#include <ctype.h>
#include <stdio.h>
#include <unistd.h>

enum {
    COMMAND_AT = 2,       /* index of the program among the arguments */
    STATUS_BAD_DATA = 65, /* EX_DATAERR of sysexits.h */
    STATUS_COUNT = 256,
    KILL_AFTER_MS = 5000, /* from SIGTERM to SIGKILL */
    HEADERS_MAX = 256,
    OWN_VARIABLES_MAX = 16,
    USER_BYTES_MAX = 64 << 10, /* total size of the key and headers in the environment */
    ARENA_BYTES_MAX = 1 << 30,
};

struct work {
    struct cli *cli;
    const char **arguments;
    bool rejects[STATUS_COUNT];
    int64_t timeout_ms; /* --job-timeout; -1: none */
    struct arena arena; /* scratch memory for starting a process */
    struct {
        int process;
        uint64_t started_us;
        bool timed_out;
    } slots[SHARE_SLOTS_MAX];
};

/* ---- the environment ---- */

struct environment {
    struct arena *arena;
    const char **at;
    size_t len, user_bytes;
    int32_t omitted;
};

/* Returns true for variables that a job must not inherit: the worker's secrets, and the record variables of an outer job that started
 * this worker. */
static bool is_withheld(const char *variable)
{
    static const char *const prefixes[] = {
        "WEIR_GROUP=",     "WEIR_TOPIC=",          "WEIR_PARTITION=", "WEIR_OFFSET=",
        "WEIR_TIMESTAMP=", "WEIR_DELIVERY_COUNT=", "WEIR_KEY=",       "WEIR_TOMBSTONE=",
        "WEIR_OMITTED=",   "WEIR_HEADER_",         "WEIR_PASSWORD=",  "WEIR_PUSH_SECRET="};

    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        if (bytes_starts_with(bytes_of(variable), bytes_of(prefixes[i]))) {
            return true;
        }
    }
    return false;
}

static void add_text(struct environment *e, const char *name, struct bytes value)
{
    e->at[e->len++] = cli_cstr(e->arena, arena_format(e->arena, "%s=%.*s", name, BYTES_ARG(value)));
}

static void add_number(struct environment *e, const char *name, int64_t n)
{
    add_text(e, name, arena_format(e->arena, "%" PRId64, n));
}

static void add_user_text(struct environment *e, const char *name, struct bytes value)
{
    size_t bytes = strlen(name) + value.len;

    if (bytes_find(value, 0) >= 0 || e->user_bytes + bytes > USER_BYTES_MAX) {
        e->omitted++;
        return;
    }
    e->user_bytes += bytes;
    add_text(e, name, value.at == NULL ? BYTES("") : value);
}

/* Adds a header as a variable: "reply-to" becomes WEIR_HEADER_REPLY_TO. If a name is repeated, the last one wins. */
static void add_header(struct environment *e, const struct record_header *h)
{
    static const char prefix[] = "WEIR_HEADER_";
    size_t len = sizeof(prefix) - 1;
    char *name = arena_alloc(e->arena, sizeof(prefix) + h->key.len);

    if (name == NULL) {
        return;
    }
    memcpy(name, prefix, len);
    for (size_t i = 0; i < h->key.len; i++) {
        name[len++] = isalnum(h->key.at[i]) ? (char)toupper(h->key.at[i]) : '_';
    }
    for (size_t i = 0; i < e->len; i++) {
        if (strncmp(e->at[i], name, len) == 0 && e->at[i][len] == '=') {
            e->at[i] = e->at[--e->len];
            break;
        }
    }
    add_user_text(e, name, h->value);
}

static void add_record(struct environment *e, const struct cli *c, const struct share_record *r)
{
    struct bytes rest = r->data.headers;
    struct record_header h;

    add_text(e, "WEIR_GROUP", c->arguments[0]);
    add_text(e, "WEIR_TOPIC", c->arguments[1]);
    add_number(e, "WEIR_PARTITION", r->data.partition);
    add_number(e, "WEIR_OFFSET", r->data.offset);
    add_number(e, "WEIR_TIMESTAMP", r->data.timestamp_ms);
    add_number(e, "WEIR_DELIVERY_COUNT", r->delivery_count);
    if (r->data.value.at == NULL) {
        add_number(e, "WEIR_TOMBSTONE", 1);
    }
    if (r->data.key.at != NULL) {
        add_user_text(e, "WEIR_KEY", r->data.key);
    }
    for (int32_t i = 0; i < HEADERS_MAX && record_header_next(&rest, &h); i++) {
        add_header(e, &h);
    }
    e->omitted += MAX(r->data.header_count - HEADERS_MAX, 0);
    if (e->omitted > 0) {
        add_number(e, "WEIR_OMITTED", e->omitted);
    }
}

/* Builds the job's environment. Returns NULL if out of memory. */
static const char **environment_of(struct work *w, const struct share_record *r)
{
    struct environment e = {.arena = &w->arena};
    size_t inherited = 0;

    while (environ[inherited] != NULL) {
        inherited++;
    }
    e.at = ARENA_ARRAY(e.arena, const char *, inherited + OWN_VARIABLES_MAX + HEADERS_MAX);
    if (e.at == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < inherited; i++) {
        if (!is_withheld(environ[i])) {
            e.at[e.len++] = environ[i];
        }
    }
    add_record(&e, w->cli, r);
    e.at[e.len] = NULL;
    return e.arena->exhausted ? NULL : e.at;
}

/* ---- jobs ---- */

static enum err start(void *context, struct share_job *job)
{
    struct work *w = context;

    arena_reset(&w->arena);
    struct env_program program = {.arguments = w->arguments,
                                  .environment = environment_of(w, job->record)};
    if (program.environment == NULL) {
        return fail(ERR_NOMEM, "out of memory for the environment");
    }
    TRY(share_job_payload(w->cli, &w->arena, job, &program.input));
    w->slots[job->slot].started_us = env_now_us(w->cli->env);
    w->slots[job->slot].timed_out = false;
    return env_linux_process_start(&program, &w->slots[job->slot].process);
}

static void run(void *context, struct share_job *job)
{
    const struct work *w = context;

    env_linux_process_await(w->slots[job->slot].process);
}

static void watch(void *context, struct share_job *job, bool abandon)
{
    struct work *w = context;
    int64_t ms = (int64_t)((env_now_us(w->cli->env) - w->slots[job->slot].started_us) / US_PER_MS);
    bool late = w->timeout_ms >= 0 && ms >= w->timeout_ms;

    if (abandon || (late && ms - w->timeout_ms >= KILL_AFTER_MS)) {
        env_linux_process_stop(w->slots[job->slot].process, true);
    } else if (late && !w->slots[job->slot].timed_out) {
        env_linux_process_stop(w->slots[job->slot].process, false);
    }
    w->slots[job->slot].timed_out = late;
}

static enum err finish(void *context, struct share_job *job, enum share_outcome *out)
{
    struct work *w = context;
    bool timed_out = w->slots[job->slot].timed_out;

    if (timed_out) {
        env_linux_process_stop(w->slots[job->slot].process, true); /* kill leftover children */
    }
    int status = env_linux_process_reap(w->slots[job->slot].process);
    *out = SHARE_RELEASE;
    if (timed_out) {
        (void)snprintf(job->why, sizeof(job->why), "stopped after --job-timeout");
    } else if (status < 0) {
        (void)snprintf(job->why, sizeof(job->why), "ended by signal %d", -status);
    } else if (status > 0) {
        (void)snprintf(job->why, sizeof(job->why), "exit status %d", status);
        *out = w->rejects[status] ? SHARE_REJECT : SHARE_RELEASE;
    } else {
        *out = SHARE_ACCEPT;
    }
    return OK;
}

/* ---- the command ---- */

static int take_options(struct work *w)
{
    struct cli *c = w->cli;
    struct bytes text;
    int64_t status;

    w->rejects[STATUS_BAD_DATA] = !cli_has(c, CLI_OPT_REJECT_ON);
    for (int n = 0; cli_value_at(c, CLI_OPT_REJECT_ON, n, &text); n++) {
        if (bytes_to_i64(text, &status) != OK || status < 1 || status >= STATUS_COUNT) {
            return cli_fail(c, CLI_USAGE, "--reject-on %.*s: expected an exit status from 1 to 255",
                            BYTES_ARG(text));
        }
        w->rejects[status] = true;
    }
    if (!cli_duration(c, CLI_OPT_JOB_TIMEOUT, -1, &w->timeout_ms)) {
        return CLI_USAGE;
    }
    return w->timeout_ms == 0 ? cli_fail(c, CLI_USAGE, "--job-timeout: expected more than 0")
                              : CLI_OK;
}

int command_share_work(struct cli *c)
{
    struct work w = {.cli = c, .arguments = ARENA_ARRAY(c->arena, const char *, c->argument_count)};
    struct share_handler handler = {.start = start,
                                    .run = run,
                                    .finish = finish,
                                    .watch = watch,
                                    .context = &w,
                                    .concurrency = 1};

    if (w.arguments == NULL) {
        return cli_no_memory(c);
    }
    CLI_TRY(take_options(&w));
    for (int i = COMMAND_AT; i < c->argument_count; i++) {
        w.arguments[i - COMMAND_AT] = cli_cstr(c->arena, c->arguments[i]);
    }
    if (env_linux_program_check(w.arguments[0]) != OK) {
        return cli_fail(
            c, CLI_NOT_FOUND,
            "%s\n  the command is not given to a shell; for shell syntax write: -- sh -c '...'",
            err_reason());
    }
    arena_init(&w.arena, ARENA_BYTES_MAX);
    int exit = share_worker_run(c, &handler);
    arena_deinit(&w.arena);
    return exit;
}
