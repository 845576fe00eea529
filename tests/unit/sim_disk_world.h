/* tests/unit/sim_disk_world.h: a simulated machine with a disk, and read and write helpers, for the tests of the
 * simulated disk.
 */
#pragma once

#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { SEED_COUNT = 60, KIB4 = 4096 };

struct world {
    struct sim *sim;
    struct sim_node *node;
    struct env *env;
    struct sim_disk *disk;
};

static inline struct world world_new(uint64_t seed)
{
    struct world w = {.sim = sim_new(seed, NULL)};

    w.node = sim_node_add(w.sim, "10.0.0.1");
    w.env = sim_node_env(w.node);
    w.disk = sim_node_disk(w.node);
    return w;
}

static inline void reboot(struct world *w)
{
    sim_node_power_off(w->node);
    w->env = sim_node_restart(w->node);
}

static inline int open_new(struct world *w, const char *path)
{
    int file = -1;

    CHECK_OK(env_open(w->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    return file;
}

static inline enum err write_at(struct world *w, int file, const char *text, uint64_t position)
{
    struct env_slice s = {(void *)(uintptr_t)text, strlen(text)};

    return env_write(w->env, file, &s, 1, position);
}

static inline enum err fill_at(struct world *w, int file, uint8_t byte, size_t len,
                               uint64_t position)
{
    static uint8_t bytes[64 * KIB4];
    struct env_slice s = {bytes, len};

    memset(bytes, byte, len);
    return env_write(w->env, file, &s, 1, position);
}

/* What is in the file, as a NUL-terminated text. */
static inline const char *content(struct world *w, struct arena *arena, const char *path)
{
    char *text = arena_alloc(arena, KIB4);
    size_t got;
    int file;

    if (env_open(w->env, path, ENV_OPEN_READ, &file) != OK) {
        return "(none)";
    }
    CHECK_OK(env_read(w->env, file, text, KIB4 - 1, 0, &got));
    text[got] = '\0';
    CHECK_OK(env_close(w->env, file));
    return text;
}
