/* tests/sim/draws.c: the hash of a name selects its stream of randomness.
 *
 * The lists are those of --with and --without.
 */
#include "tests/sim/draws.h"

#include <stdio.h>

enum { PERCENT = 100, WORD_BYTES_MAX = 160 };

struct bytes draw_list_next(struct bytes *rest)
{
    ptrdiff_t comma = bytes_find(*rest, ',');
    struct bytes name = bytes_slice(*rest, 0, comma < 0 ? rest->len : (size_t)comma);

    *rest = bytes_slice(*rest, MIN(name.len + 1, rest->len), rest->len);
    return name;
}

bool draw_list_has(const char *list, const char *name)
{
    for (struct bytes rest = bytes_of(list); rest.len > 0;) {
        if (bytes_equal(draw_list_next(&rest), bytes_of(name))) {
            return true;
        }
    }
    return false;
}

void draw_list_value(const char *list, const char *name, int64_t *value)
{
    char prefix[WORD_BYTES_MAX];

    (void)snprintf(prefix, sizeof(prefix), "%s=", name);
    for (struct bytes rest = bytes_of(list); rest.len > 0;) {
        struct bytes forced = draw_list_next(&rest);

        SCENARIO_CHECK(!bytes_starts_with(forced, bytes_of(prefix)) ||
                           bytes_to_i64(bytes_slice(forced, strlen(prefix), forced.len), value) ==
                               OK,
                       "%s needs a number", name);
    }
}

uint64_t draw_below(const struct scenario_run *run, const char *name, uint64_t below)
{
    struct sim_random random = sim_random_of(run->seed, bytes_hash(bytes_of(name), 0));

    return sim_random_below(&random, below);
}

void draw_note(struct scenario_run *run, const char *word)
{
    size_t len = strlen(run->drawn);

    (void)snprintf(run->drawn + len, SCENARIO_DRAWN_BYTES - len, " %s", word);
}

bool draw_option(struct scenario_run *run, const char *name, uint32_t percent)
{
    bool is_off = draw_list_has(run->without, name) || draw_list_has(run->without, "all");
    bool is_on =
        draw_list_has(run->with, name) || (!is_off && draw_below(run, name, PERCENT) < percent);

    if (is_on) {
        draw_note(run, name);
    }
    return is_on;
}

int64_t draw_pick_from(struct scenario_run *run, const char *name, const int64_t *values,
                       size_t count)
{
    int64_t value = values[draw_below(run, name, count)];
    char word[WORD_BYTES_MAX];

    draw_list_value(run->with, name, &value);
    (void)snprintf(word, sizeof(word), "%s=%" PRId64, name, value);
    draw_note(run, word);
    return value;
}
