/* tests/sim/command.c: calls cli_main() with an env whose poll runs the world, and with stdout and stderr in memory.
 *
 * A killed command cannot be unwound, so it runs to its end in a dead process: all its I/O fails, its waits advance only its own
 * clock, and its further output is dropped. A command that would retry for ever is interrupted.
 */
#include "tests/sim/command.h"

#include "base/env_linux.h"
#include "base/env_linux_memory_file.h"
#include "base/log.h"
#include "tests/sim/env_sim_internal.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/scenario.h"
#include "tools/cli/cli.h"

#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>

enum {
    LINE_BYTES_MAX = 1024,
    WORDS_MAX = 64,
    LABEL_BYTES_MAX = 256,
    RUN_US_MAX = 600 * 1000 * 1000,
    DEAD_POLLS_UNTIL_STOP = 1000,
    DEAD_POLLS_MAX = 100000,
    DEATH_DELAY_US_MAX = 2000,
};

struct capture {
    FILE *other; /* the stream that is not installed now */
    char *text;
    size_t len;
};

struct runner {
    struct env_vtable functions; /* env->v points here */
    const struct command *how;
    struct sim *sim;
    struct sim_process *process;
    const char *line;
    struct capture out, err;
    struct command_result result;
    uint64_t deadline_us;
    uint32_t dead_polls;
    bool is_mid_request;
};

static struct runner *runner_of(const struct env *e)
{
    return CONTAINER_OF((struct env_vtable *)(uintptr_t)e->v, struct runner, functions);
}

/* Switches between the command's streams and the simulator's. glibc allows assigning to them. */
static void swap_streams(struct runner *r)
{
    FILE *out = stdout, *err = stderr;

    stdout = r->out.other;
    stderr = r->err.other;
    r->out.other = out;
    r->err.other = err;
}

static const char *text_of(const struct runner *r, struct capture *c)
{
    ASSERT(fflush(c->other) == 0);
    return cli_cstr(r->how->arena, (struct bytes){(const uint8_t *)c->text, c->len});
}

/* Records the command's status. Calls after the first are ignored. */
static void set_result(struct runner *r, int status)
{
    if (r->result.out == NULL) {
        r->result.status = status;
        r->result.out = text_of(r, &r->out);
        r->result.err = text_of(r, &r->err);
    }
}

static void kill_command(struct runner *r)
{
    set_result(r, COMMAND_KILLED);
    if (sim_node_crashed(r->how->machine)) {
        sim_node_fall(r->how->machine);
    } else if (!r->process->dead) {
        sim_node_kill(r->how->machine);
    }
}

static bool has_news(void *context)
{
    const struct env_poller *poller = context;

    return poller->process->dead || sim_poller_has_news(poller);
}

static int poll_by_running(struct env *e, struct env_poller *poller, struct env_event *events,
                           int max, int64_t timeout_us)
{
    struct runner *r = runner_of(e);
    const uint64_t wait_us = MIN((uint64_t)timeout_us, (uint64_t)RUN_US_MAX);
    const uint64_t end_us = sim_now(r->sim) + wait_us;

    if (r->sim->in_event) { /* a thread that the command has started */
        return sim_env_poll(e, poller, events, max, timeout_us);
    }
    swap_streams(r);
    SCENARIO_CHECK(sim_now(r->sim) < r->deadline_us && r->dead_polls < DEAD_POLLS_MAX,
                   "weir %s does not end: %s", r->line, text_of(r, &r->err));
    if (r->process->dead) {
        if (++r->dead_polls == DEAD_POLLS_UNTIL_STOP) {
            ASSERT(env_linux_on_stop(NULL, NULL) == OK && raise(SIGTERM) == 0);
        }
        r->process->clock_off_us += wait_us;
    } else if (!sim_run_until(r->sim, has_news, poller, wait_us)) {
        sim_run_for(r->sim, end_us - sim_now(r->sim));
    }
    swap_streams(r);
    return sim_env_poll(e, poller, events, max, r->process->dead ? timeout_us : 0);
}

static void begin_request(struct runner *r)
{
    r->result.requests++;
    if (r->how->on_request != NULL) {
        r->how->on_request(r->how->context, r->result.requests);
    }
    if (r->result.requests == r->how->dies_at && sim_random_below(sim_random(r->sim), 2) == 0) {
        kill_command(r);
    }
}

/* The client passes one whole request, or the rest of one. */
static enum err send_and_count(struct env *e, int socket, const struct env_slice *slices, int count,
                               size_t *sent)
{
    struct runner *r = runner_of(e);

    if (r->sim->in_event || r->process->dead) {
        return sim_env_send(e, socket, slices, count, sent);
    }
    swap_streams(r);
    if (!r->is_mid_request) {
        begin_request(r);
    }
    const enum err result = sim_env_send(e, socket, slices, count, sent);

    r->is_mid_request = result == ERR_AGAIN || (result == OK && *sent < slices[0].len);
    if (!r->is_mid_request && r->result.requests == r->how->dies_at) {
        sim_run_for(r->sim, sim_random_below(sim_random(r->sim), DEATH_DELAY_US_MAX));
        kill_command(r);
    }
    swap_streams(r);
    return result;
}

/* A simulated job cannot wait for the network. Without its lane, the registry's client uses one connection. */
static enum err open_lane(struct env *e, const char *name, int width, struct env_lane **out)
{
    return strcmp(name, "registry") == 0 ? ERR_LIMIT : sim_env_lane_new(e, name, width, out);
}

static void drop_line(void *context, const char *text, size_t len)
{
    (void)context;
    (void)text;
    (void)len;
}

/* Runs the command in isolation: it sees none of the developer's environment variables, and leaves
 * the simulator's signal handlers and log level unchanged. */
static int call_main(struct runner *r, char *line)
{
    static const char *const variables[] = {"WEIR_BOOTSTRAP", "WEIR_COMMAND_CONFIG",
                                            "WEIR_PASSWORD",  "WEIR_PROFILE",
                                            "WEIR_REGISTRY",  "KAFKA_OPTS"};
    const enum log_level level = log_level();
    char *words[WORDS_MAX + 1] = {0}, *rest = NULL;
    int count = 0;

    for (char *word = strtok_r(line, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        ASSERT(count < WORDS_MAX);
        words[count++] = word;
    }
    for (size_t i = 0; i < COUNT_OF(variables); i++) {
        (void)unsetenv(variables[i]);
    }
    if (level == LOG_OFF) {
        log_sink(drop_line, NULL);
    }
    r->process->env.v = &r->functions;
    swap_streams(r);
    const int status = cli_main(&r->process->env, count, words);

    swap_streams(r);
    r->process->env.v = &sim_vtable;
    (void)env_linux_on_stop(NULL, NULL);
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGTERM, SIG_DFL);
    (void)signal(SIGPIPE, SIG_DFL);
    if (level == LOG_OFF) {
        log_sink(NULL, NULL);
    }
    log_level_set(level);
    return status;
}

static int run_as_user(struct runner *r)
{
    struct arena *arena = r->how->arena;
    struct bytes line = arena_format(arena, "weir %s", r->line);
    int file = -1;

    if (r->how->user != NULL) {
        const struct bytes properties =
            arena_format(arena,
                         "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
                         "sasl.username=%s\nsasl.password=" KAFKA_LINK_PASSWORD "\n",
                         r->how->user);

        ASSERT(env_linux_memory_file(properties, &file) == OK);
        line = arena_format(arena, "%.*s --command-config /proc/self/fd/%d", BYTES_ARG(line), file);
    }
    const int status = call_main(r, (char *)(uintptr_t)cli_cstr(arena, line));

    env_linux_memory_file_close(file);
    return status;
}

static void run_captured(struct runner *r)
{
    r->out.other = open_memstream(&r->out.text, &r->out.len);
    r->err.other = open_memstream(&r->err.text, &r->err.len);
    ASSERT(r->out.other != NULL && r->err.other != NULL);
    const int status = run_as_user(r);

    if (r->process->dead || sim_node_crashed(r->how->machine)) {
        kill_command(r);
    }
    set_result(r, status);
    ASSERT(fclose(r->out.other) == 0 && fclose(r->err.other) == 0);
    free(r->out.text);
    free(r->err.text);
}

struct command_result command_run(const struct command *how, const char *format, ...)
{
    struct sim_node *machine = how->machine;
    const bool was_up = sim_node_up(machine);
    char line[LINE_BYTES_MAX];
    va_list args;

    va_start(args, format);
    const int len = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    ASSERT(len < LINE_BYTES_MAX);
    SCENARIO_CHECK(strcasestr(line, "http://") == NULL && strcasestr(line, "https://") == NULL,
                   "weir %s: HTTP would use the real network", line);
    struct runner r = {
        .functions = sim_vtable,
        .how = how,
        .sim = machine->sim,
        .process = sim_process_of(was_up ? sim_node_env(machine) : sim_node_restart(machine)),
        .line = line,
        .deadline_us = sim_now(machine->sim) + RUN_US_MAX};

    r.functions.poll = poll_by_running;
    r.functions.lane_new = open_lane;
    r.functions.send = send_and_count;
    sim_note(r.sim, "$ weir %s", line);
    run_captured(&r);
    if (r.sim->sched.trace) {
        printf("%s%s", r.result.out, r.result.err);
    }
    sim_note(r.sim, "$ status %d after %u requests", r.result.status, r.result.requests);
    kill_command(&r);
    if (was_up) {
        (void)sim_node_restart(machine);
    }
    return r.result;
}

struct bytes command_row(const char *out, const char *key, const char *value)
{
    char label[LABEL_BYTES_MAX];

    (void)snprintf(label, sizeof(label), "\"%s\":\"%s\"", key, value);
    const char *at = strstr(out, label);

    if (at == NULL) {
        return BYTES_NULL;
    }
    while (at > out && at[-1] != '\n') {
        at--;
    }
    return (struct bytes){(const uint8_t *)at, strcspn(at, "\n")};
}

int64_t command_number(struct bytes row, const char *key)
{
    char label[LABEL_BYTES_MAX];
    int64_t number = -1;

    (void)snprintf(label, sizeof(label), "\"%s\":", key);
    const uint8_t *at = row.len == 0 ? NULL : memmem(row.at, row.len, label, strlen(label));

    if (at == NULL) {
        return -1;
    }
    struct bytes digits = {at + strlen(label), 0};

    while (digits.at + digits.len < row.at + row.len && digits.at[digits.len] >= '0' &&
           digits.at[digits.len] <= '9') {
        digits.len++;
    }
    return bytes_to_i64(digits, &number) == OK ? number : -1;
}
