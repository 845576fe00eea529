/* tests/sim/everything/world.c: the draws, the list of current problems, and small services for the parts.
 *
 * A problem is identified by its text, so its grace begins again whenever the text changes.
 */
#include "tests/sim/everything/world.h"

#include "tests/sim/draws.h"

#include <stdarg.h>
#include <stdio.h>

enum { PERCENT = 100, FAVOURED_PERCENT = 95, STOP_US_MAX = 60 * SECOND_US };

/* ---- drawing ---- */

/* Returns the row's list of favoured draws. For a few names in each seed it returns an empty list,
 * so that those names keep their usual odds. */
static const char *favoured_by(struct world *w, int row, const char *name)
{
    const char *list = w->drawn[row].row->favours;

    return list != NULL && draw_below(w->run, world_text(w, "favoured %s", name), PERCENT) <
                               FAVOURED_PERCENT
               ? list
               : "";
}

bool world_option(struct world *w, const char *name, uint32_t percent)
{
    for (int i = 0; i < w->drawn_count; i++) {
        percent = draw_list_has(favoured_by(w, i, name), name) ? PERCENT : percent;
    }
    return draw_option(w->run, name, percent);
}

int64_t world_pick_from(struct world *w, const char *name, const int64_t *values, size_t count)
{
    int64_t value = values[draw_below(w->run, name, count)];

    for (int i = 0; i < w->drawn_count; i++) {
        draw_list_value(favoured_by(w, i, name), name, &value);
    }
    return draw_pick(w->run, name, value);
}

static bool has_row(const struct world *w, struct bytes name)
{
    for (int i = 0; i < w->drawn_count; i++) {
        if (bytes_equal(bytes_of(w->drawn[i].row->name), name)) {
            return true;
        }
    }
    return false;
}

static bool is_earlier_row(struct bytes name, const struct part_row *than)
{
    const struct part_row *row = part_rows;

    while (row != than && row->name != NULL && !bytes_equal(bytes_of(row->name), name)) {
        row++;
    }
    return row != than && row->name != NULL;
}

bool world_has(const struct world *w, const char *row)
{
    ASSERT(is_earlier_row(bytes_of(row), NULL));
    return has_row(w, bytes_of(row));
}

static bool all_are(const struct world *w, const struct part_row *row, const char *list, bool drawn)
{
    for (struct bytes rest = bytes_of(list == NULL ? "" : list); rest.len > 0;) {
        struct bytes name = draw_list_next(&rest);

        ASSERT(is_earlier_row(name, row));
        if (has_row(w, name) != drawn) {
            return false;
        }
    }
    return true;
}

void world_draw_parts(struct world *w)
{
    for (const struct part_row *row = part_rows; row->name != NULL; row++) {
        if (!all_are(w, row, row->needs, true) || !all_are(w, row, row->excludes, false) ||
            (row->percent < PERCENT && !world_option(w, row->name, row->percent))) {
            continue;
        }
        size_t bytes = row->part == NULL ? 0 : row->part->state_bytes;

        ASSERT(w->drawn_count < WORLD_PARTS_MAX);
        w->drawn[w->drawn_count++] = (struct drawn_part){
            row, bytes == 0 ? NULL : memset(arena_alloc(w->run->arena, bytes), 0, bytes)};
    }
}

void world_setting(struct world *w, const char *key, const char *value)
{
    ASSERT(w->setting_count < 2 * WORLD_SETTINGS_MAX);
    w->settings[w->setting_count++] = key;
    w->settings[w->setting_count++] = value;
}

uint64_t world_below(struct world *w, uint64_t below)
{
    return sim_random_below(w->random, below);
}

bool world_chance(struct world *w, uint32_t percent)
{
    return world_below(w, PERCENT) < percent;
}

int world_any_broker(struct world *w)
{
    return (int)world_below(w, (uint64_t)w->cluster.count);
}

/* ---- helpers ---- */

const char *world_number(struct world *w, int64_t number)
{
    return (const char *)arena_format(w->run->arena, "%" PRId64, number).at;
}

const char *world_text(struct world *w, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    const size_t size = (size_t)vsnprintf(NULL, 0, format, args) + 1;
    char *text = arena_alloc(&w->scratch, size);

    va_end(args);
    SCENARIO_CHECK(text != NULL, "the scratch arena is full");
    va_start(args, format);
    (void)vsnprintf(text, size, format, args);
    va_end(args);
    return text;
}

const char *world_user(const struct world *w, const char *name)
{
    return world_has(w, "logins") ? name : NULL;
}

struct script_client *world_client(struct world *w, const char *host, const char *user)
{
    struct script_client *c = script_client_new(&w->cluster, host, world_user(w, user));

    script_client_arena_set(c, &w->scratch);
    return c;
}

struct sim_disk *world_disk(const struct world *w, int broker)
{
    return sim_node_disk(w->cluster.brokers[broker].machine);
}

bool world_is_up(const struct world *w, int broker)
{
    return w->cluster.brokers[broker].node != NULL;
}

struct shutdown {
    const struct cluster_broker *broker;
    int starts;
};

/* The nemesis may end the process meanwhile. */
static bool is_interrupted(const struct shutdown *s)
{
    return s->broker->node == NULL || s->broker->starts != s->starts;
}

static bool is_over(void *context)
{
    const struct shutdown *s = context;

    return is_interrupted(s) || node_stopped(s->broker->node);
}

void world_restart(struct world *w, int broker, uint64_t within_us)
{
    struct cluster_broker *b = &w->cluster.brokers[broker];
    struct shutdown shutdown = {b, b->starts};

    sim_note(w->sim, "clean shutdown of broker %d", broker);
    node_stop_begin(b->node);
    SCENARIO_CHECK(sim_run_until(w->sim, is_over, &shutdown, STOP_US_MAX),
                   "broker %d does not stop", broker);
    if (is_interrupted(&shutdown)) {
        return;
    }
    enum err e = node_stop(b->node); /* its disk may be full, or lose power */

    SCENARIO_CHECK(e == OK || w->nemesis != NULL, "node_stop: %s", err_crumb());
    if (sim_node_crashed(b->machine)) {
        sim_node_fall(b->machine);
    } else {
        sim_node_kill(b->machine);
    }
    if (w->nemesis != NULL) {
        nemesis_restart(w->nemesis, (uint32_t)broker, within_us);
        return;
    }
    cluster_stage_down(&w->cluster, broker);
    (void)sim_node_restart(b->machine);
    (void)cluster_stage_up(&w->cluster, broker);
}

/* ---- problems ---- */

void world_problem(struct world *w, uint64_t grace_us, const char *format, ...)
{
    struct world_problem now = {.due_us = sim_now(w->sim) + grace_us, .is_seen = true};
    va_list args;

    va_start(args, format);
    (void)vsnprintf(now.text, sizeof(now.text), format, args);
    va_end(args);
    for (int i = 0; i < w->problem_count; i++) {
        if (strcmp(w->problems[i].text, now.text) == 0) {
            w->problems[i].is_seen = true;
            return;
        }
    }
    if (w->problem_count < WORLD_PROBLEMS_MAX) {
        w->problems[w->problem_count++] = now;
    }
}

void world_find_problems(struct world *w)
{
    int kept = 0;

    WORLD_CALL(w, problems);
    for (int i = 0; i < w->problem_count; i++) {
        if (w->problems[i].is_seen) {
            w->problems[kept] = w->problems[i];
            w->problems[kept++].is_seen = false;
        }
    }
    w->problem_count = kept;
}

const char *world_overdue_problem(const struct world *w, uint64_t at_us)
{
    for (int i = 0; i < w->problem_count; i++) {
        if (w->problems[i].due_us <= at_us) {
            return w->problems[i].text;
        }
    }
    return NULL;
}
