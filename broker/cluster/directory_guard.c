/* broker/cluster/directory_guard.c: checks the directories in rounds, on a thread of its own.
 *
 * A directory that never responds is left to directory_setup.c, which continues without it. The limit here is longer than the one there.
 */
#include "broker/cluster/directory_guard.h"

#include "base/env_linux_exit.h"
#include "base/log.h"
#include "broker/cluster/directory_check.h"
#include "broker/cluster/directory_setup.h"
#include "broker/cluster/directory_shutdown.h"
#include "broker/config/log_dirs.h"

enum { ROUND_MS = 500, TIMEOUTS = 2 };

struct guard {
    struct directory_checks *checks;
    struct env_poller *poller;
    struct mutex lock;
    bool is_over; /* under `lock` */
    int count, status;
    int64_t rounds_max;
    struct guarded {
        struct bytes path;
        int64_t checks, silent_rounds;
    } at[DIRECTORY_COUNT_MAX];
};

static bool run_round(void *guard)
{
    struct guard *g = guard;
    struct env_event events[2];

    (void)directory_checks_wait(g->checks, UINT32_MAX, 0);
    for (int i = 0; i < g->count; i++) {
        struct guarded *d = &g->at[i];

        if (!g->checks->at[i].is_running) {
            d->silent_rounds = 0;
            d->checks += directory_check_start(g->checks, i, d->path) == OK;
        } else if (d->checks > 1 && ++d->silent_rounds > g->rounds_max) {
            log_error("a log directory has begun to hang during startup or shutdown; exiting",
                      "path=%.*s", BYTES_ARG(d->path));
            env_linux_exit_now(g->status);
        }
    }
    (void)env_poll(g->checks->env, g->poller, events, (int)COUNT_OF(events),
                   (int64_t)ROUND_MS * US_PER_MS);
    mutex_lock(&g->lock);
    const bool is_over = g->is_over;

    mutex_unlock(&g->lock);
    return !is_over;
}

static void list_paths(struct guard *g, const struct node *n)
{
    struct bytes list = directories_listed(n);

    g->at[g->count++].path = bytes_of(n->data_dir);
    for (struct bytes one; g->count < DIRECTORY_COUNT_MAX && log_dirs_next(&list, &one);) {
        if (!log_dirs_has(one, g->at[DIRECTORY_HOME].path)) {
            g->at[g->count++].path = one;
        }
    }
}

enum err directory_guard_run(struct node *n, enum err (*step)(struct node *n), int status)
{
    const int64_t timeout_ms = MAX(config_i64(n->config, CONFIG_LOG_DIR_FAILURE_TIMEOUT_MS),
                                   (int64_t)(DIRECTORY_CHECK_BRIEF_US / US_PER_MS));
    struct guard g = {.status = status, .rounds_max = timeout_ms / ROUND_MS * TIMEOUTS};
    struct env_thread *thread = NULL;

    list_paths(&g, n);
    mutex_init(&g.lock);
    const bool is_guarded = g.count > 1 &&
                            directory_checks_new(n->env, n->broker_id, &g.checks) == OK &&
                            env_poller_new(n->env, &g.poller) == OK &&
                            env_thread_start(n->env, "guard", run_round, &g, &thread) == OK;
    const enum err e = step(n);

    if (is_guarded) {
        mutex_lock(&g.lock);
        g.is_over = true;
        mutex_unlock(&g.lock);
        env_wake(n->env, g.poller);
        env_thread_join(n->env, thread);
    }
    if (g.poller != NULL) {
        env_poller_free(n->env, g.poller);
    }
    /* A check that hangs keeps its thread and memory until the process exits. */
    if (!is_guarded ||
        directory_checks_wait(g.checks, UINT32_MAX,
                              directories_hang(n) ? 0 : directory_checks_patience_us(n->config))) {
        directory_checks_free(g.checks);
    }
    return e;
}
