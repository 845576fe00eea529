/* tests/sim/draws.h: random choices with names, which a failing seed prints and the command line can force.
 *
 * Each depends only on the seed and its name, so forcing one leaves the others alone, and drawing it again gives the same result.
 */
#pragma once

#include "tests/sim/scenario.h"

/* True in the given percentage of the seeds. `weir_sim --with NAME`, `--without NAME` and
 * `--without all` force it. */
bool draw_option(struct scenario_run *run, const char *name, uint32_t percent);
/* Returns one of the values, with equal probability. `--with NAME=VALUE` forces it. */
int64_t draw_pick_from(struct scenario_run *run, const char *name, const int64_t *values,
                       size_t count);
#define draw_pick(run_, name_, ...)                                 \
    draw_pick_from((run_), (name_), (const int64_t[]){__VA_ARGS__}, \
                   sizeof((const int64_t[]){__VA_ARGS__}) / sizeof(int64_t))
/* Returns a random number that is not printed, and that --with cannot force. */
uint64_t draw_below(const struct scenario_run *run, const char *name, uint64_t below);
/* Adds a word to what a failing seed prints. */
void draw_note(struct scenario_run *run, const char *word);

/* Takes the first entry of a comma-separated list. */
struct bytes draw_list_next(struct bytes *rest);
bool draw_list_has(const char *list, const char *name);
/* Changes *value if the list has NAME=VALUE. */
void draw_list_value(const char *list, const char *name, int64_t *value);
