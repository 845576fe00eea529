/* broker/cluster/directory_check.c: runs each check as a job, and polls for the results.
 *
 * Only the duration of the write counts. Its errors show again when the directory is used.
 */
#include "broker/cluster/directory_check.h"

#include "base/durable_file.h"
#include "base/mem.h"
#include "broker/config/config.h"

#include <stdio.h>

enum { PATIENCE_MS = 10 * 1000 };

bool directory_is_confirmed(struct env *env, const char *path)
{
    return small_file_exists(env, path, DIRECTORY_NEW_DISK);
}

enum err directory_unconfirm(struct env *env, const char *path)
{
    char file[ENV_PATH_BYTES];

    (void)snprintf(file, sizeof(file), "%.900s/" DIRECTORY_NEW_DISK, path);
    const enum err e = env_unlink(env, file);

    return e == OK || e == ERR_NOT_FOUND ? env_sync_dir(env, path) : e;
}

static void run(struct env_job *job)
{
    struct directory_check *k = CONTAINER_OF(job, struct directory_check, job);
    struct env *env = k->all->env;
    char path[ENV_PATH_BYTES];

    if (k->all->resolve != NULL) {
        k->all->resolve(k->path, k->resolved);
    }
    k->err = identity_read_any(env, k->path, &k->id);
    (void)snprintf(k->why, sizeof(k->why), "%s", k->err == OK ? "" : err_cause(k->err));
    k->is_confirmed = directory_is_confirmed(env, k->path);
    if (k->all->node >= 0 &&
        (k->err == ERR_NOT_FOUND || (k->err == OK && k->id.node_id == k->all->node)) &&
        snprintf(path, sizeof(path), "%s/write-check", k->path) < (int)sizeof(path)) {
        (void)small_file_write(env, k->path, "write-check", BYTES("\n"));
        (void)env_unlink(env, path);
    }
}

enum err directory_checks_new(struct env *env, int32_t node, struct directory_checks **out)
{
    *out = mem_zalloc(1, sizeof(**out));
    if (*out == NULL) {
        return fail(ERR_NOMEM, "out of memory for checking the log directories");
    }
    (*out)->env = env;
    (*out)->node = node;
    return env_poller_new(env, &(*out)->poller);
}

enum err directory_check_start(struct directory_checks *all, int at, struct bytes path)
{
    struct directory_check *k = &all->at[at];

    ASSERT(!k->is_running);
    TRY(bytes_to_cstr(path, k->path, sizeof(k->path)));
    TRY(k->lane != NULL ? OK : env_lane_new(all->env, "check", 1, &k->lane));
    k->all = all;
    k->is_running = true;
    k->job = (struct env_job){.run = run, .home = all->poller};
    env_job_submit(all->env, k->lane, &k->job);
    return OK;
}

static bool have_ended(const struct directory_checks *all, uint32_t mask)
{
    for (int i = 0; i < DIRECTORY_COUNT_MAX; i++) {
        if ((mask >> i & 1) != 0 && all->at[i].is_running) {
            return false;
        }
    }
    return true;
}

bool directory_checks_wait(struct directory_checks *all, uint32_t mask, uint64_t us)
{
    const uint64_t until_us = env_now_us(all->env) + us;
    struct env_event events[2 * DIRECTORY_COUNT_MAX];

    for (bool is_last = false; !is_last && !have_ended(all, mask);) {
        const uint64_t now_us = env_now_us(all->env), left_us = until_us - MIN(now_us, until_us);
        const int count =
            env_poll(all->env, all->poller, events, (int)COUNT_OF(events), (int64_t)left_us);

        for (int i = 0; i < count; i++) {
            if (events[i].kind == ENV_EVENT_JOB) {
                CONTAINER_OF(events[i].tag, struct directory_check, job)->is_running = false;
            }
        }
        is_last = left_us == 0 || count == ENV_POLL_ENDED;
    }
    return have_ended(all, mask);
}

uint64_t directory_checks_patience_us(const struct config *config)
{
    const int64_t ms = config_is_set(config, CONFIG_LOG_DIR_FAILURE_TIMEOUT_MS)
                           ? config_i64(config, CONFIG_LOG_DIR_FAILURE_TIMEOUT_MS)
                           : PATIENCE_MS;

    return MAX((uint64_t)MIN(ms, (int64_t)INT32_MAX) * US_PER_MS,
               (uint64_t)DIRECTORY_CHECK_BRIEF_US);
}

void directory_checks_free(struct directory_checks *all)
{
    if (all != NULL && all->poller != NULL) {
        for (int i = 0; i < DIRECTORY_COUNT_MAX; i++) {
            env_lane_free(all->env, all->at[i].lane);
        }
        (void)directory_checks_wait(all, UINT32_MAX, 0);
        env_poller_free(all->env, all->poller);
    }
    mem_free(all);
}
