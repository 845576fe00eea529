/* tests/sim/command_pair.c: the source is a stage of its own, without the writers and readers of cluster_stage_set().
 *
 * There are no random faults, so a command that fails ends the seed.
 */
#include "tests/sim/command_pair.h"

#include "broker/config/config.h"
#include "broker/node_life.h"

#include <stdarg.h>
#include <stdio.h>

enum { TRIES_MAX = 200, PAUSE_MS = 500, LINE_BYTES_MAX = 1024 };

static void start_source(struct command_pair *p, const char *const *settings)
{
    struct cluster_broker *b = &p->source.brokers[0];

    b->machine = sim_node_add(p->source.run->sim, "10.0.9.1");
    SCENARIO_CHECK(config_new(&b->config) == OK, "%s", err_crumb());
    cluster_stage_configure(&p->source, 0, "listeners", "PLAINTEXT://10.0.9.1:9092");
    cluster_stage_configure(&p->source, 0, "node.id", "0");
    for (; *settings != NULL; settings += 2) {
        cluster_stage_configure(&p->source, 0, settings[0], settings[1]);
    }
    const struct node_options options = {.env = sim_node_env(b->machine),
                                         .config = b->config,
                                         .data_dir = BYTES("/data"),
                                         .core_count = 1,
                                         .memory_bytes = 256 << 20};

    SCENARIO_CHECK(node_new(&options, &b->node) == OK && node_start(b->node) == OK,
                   "the source does not start: %s", err_crumb());
}

void pair_begin(struct command_pair *p, struct scenario_run *run, int target_count,
                const char *const *settings)
{
    *p = (struct command_pair){
        .source = {.run = run, .count = 1, .voters = cluster_stage_voters(run, "10.0.9.1")},
        .target = {.run = run, .count = target_count, .settings = settings}};
    p->target_client = script_client_begin(&p->target);
    start_source(p, settings);
    p->source_client = script_client_new(&p->source, "10.0.9.2", NULL);
    p->how = (struct command){.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
}

void pair_end(struct command_pair *p)
{
    struct cluster_broker *b = &p->source.brokers[0];

    script_client_free(p->source_client);
    sim_node_power_off(b->machine);
    node_free(b->node);
    config_free(b->config);
    script_client_end(p->target_client);
}

void pair_sleep_ms(const struct command_pair *p, uint64_t ms)
{
    sim_run_for(p->target.run->sim, ms * US_PER_MS);
}

const char *pair_format(const struct command_pair *p, const char *format, ...)
{
    char *text = arena_alloc(p->how.arena, LINE_BYTES_MAX);
    va_list arguments;

    va_start(arguments, format);
    const int len = vsnprintf(text, LINE_BYTES_MAX, format, arguments);
    va_end(arguments);
    ASSERT(len < LINE_BYTES_MAX);
    return text;
}

const char *pair_run(const struct command_pair *p, int status, const char *line)
{
    const struct command_result r = command_run(&p->how, "%s", line);

    SCENARIO_CHECK(r.status == status, "weir %s: status %d\n%s%s", line, r.status, r.out, r.err);
    return (const char *)arena_format(p->how.arena, "%s%s%c", r.out, r.err, '\0').at;
}

void pair_expect(const struct command_pair *p, int status, const char *line, const char *text)
{
    const char *printed = pair_run(p, status, line);

    SCENARIO_CHECK(strstr(printed, text) != NULL, "weir %s does not print %s:\n%s", line, text,
                   printed);
}

void pair_await(const struct command_pair *p, const char *line, const char *text)
{
    for (int i = 0;; i++) {
        const struct command_result r = command_run(&p->how, "%s", line);

        if (strstr(r.out, text) != NULL) {
            return;
        }
        SCENARIO_CHECK(i < TRIES_MAX, "weir %s never prints %s:\n%s%s", line, text, r.out, r.err);
        pair_sleep_ms(p, PAUSE_MS);
    }
}

void pair_link(const struct command_pair *p)
{
    pair_run(p, 0,
             pair_format(p, "link create dr --source 10.0.9.1:9092 --replicas %d" ON_TARGET,
                         p->target.count));
    pair_run(p, 0, "link status dr --wait 60s" ON_TARGET);
}
