/* broker/registry/validation/validation_core.c: creates a core's workspaces, and runs its jobs.
 *
 * Only one job is handed to the helper thread at a time, so shutdown waits for at most one turn.
 */
#include "broker/registry/validation/validation_core.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "protocol/compression.h"

enum {
    /* Limits as fractions of a core's share of the process's memory. Nothing is allocated in advance. */
    CACHE_DIVISOR = 64,
    WORK_DIVISOR = 8,
    /* The schemas of a batch may use 1/4 of the free memory for requests. */
    FREE_MEMORY_DIVISOR = 4,
    CACHE_BYTES_MAX = 64 << 20,
    WORK_BYTES_MAX = 1 << 30,
    INLINE_TEXT_BYTES_MAX = 16 << 10, /* a core parses this much in well under a millisecond */
};

static void workspace_init(struct validation_workspace *w, const struct node *n)
{
    uint64_t share = n->options.memory_bytes / (uint64_t)n->core_count;
    size_t work_bytes = (size_t)MIN(share / WORK_DIVISOR, (uint64_t)WORK_BYTES_MAX);

    w->cache.bytes_max = (size_t)MIN(share / CACHE_DIVISOR, (uint64_t)CACHE_BYTES_MAX);
    w->cache.entry_bytes_max = work_bytes;
    w->cache.batch_bytes_max = work_bytes;
    w->cache.text_bytes_max = SIZE_MAX;
    w->record_bytes_max = work_bytes;
    arena_init(&w->scratch, work_bytes);
    arena_init(&w->results, (size_t)share);
}

static void workspace_deinit(struct validation_workspace *w)
{
    schema_cache_clear(&w->cache);
    arena_deinit(&w->scratch);
    arena_deinit(&w->results);
    compression_free(w->compression);
}

struct validation_core *validation_core_of(struct core *c)
{
    if (c->validation != NULL) {
        return c->validation;
    }
    struct validation_core *vc = mem_zalloc(1, sizeof(*vc));

    if (vc == NULL) {
        return NULL;
    }
    c->validation = vc;
    vc->core = c;
    workspace_init(&vc->inline_work, c->node);
    workspace_init(&vc->job_work, c->node);
    vc->inline_work.cache.text_bytes_max = INLINE_TEXT_BYTES_MAX;
    vc->job_work.env = c->env;
    if (compression_new(&vc->job_work.compression) != OK ||
        env_lane_new(c->env, "validation", 1, &vc->lane) != OK) {
        validation_core_free(c);
    }
    return c->validation;
}

static void run_job(struct env_job *job)
{
    struct validation_core *vc = CONTAINER_OF(job, struct validation_core, core_job.job);

    vc->running->run(vc->running, &vc->job_work);
}

static void job_ended(struct core *c, struct core_job *job);

/* The schemas of a batch may use as much as on a node with two cores, if that memory is free. */
static size_t batch_bytes_max(const struct validation_core *vc)
{
    const struct core *c = vc->core;
    size_t free_bytes = memory_room(&c->memory[MEMORY_REQUESTS]) / FREE_MEMORY_DIVISOR;

    return MAX(MIN((size_t)c->node->options.memory_bytes / 2 / WORK_DIVISOR, free_bytes),
               vc->job_work.cache.entry_bytes_max);
}

static void start_next(struct validation_core *vc)
{
    vc->job_work.others_wait = vc->jobs.len > 1;
    if (vc->running != NULL || list_empty(&vc->jobs)) {
        return;
    }
    vc->running = CONTAINER_OF(list_first(&vc->jobs), struct validation_job, link);
    vc->unfinished_count -= vc->running->needs_turn;
    vc->job_work.cache.batch_bytes_max = batch_bytes_max(vc);
    vc->core_job =
        (struct core_job){.job = {.run = run_job, .home = vc->core->poller}, .done = job_ended};
    env_job_submit(vc->core->env, vc->lane, &vc->core_job.job);
}

static void job_ended(struct core *c, struct core_job *job)
{
    struct validation_core *vc = c->validation;
    struct validation_job *ended = vc->running, *next = ended->needs_turn ? ended : ended->next;

    ASSERT(job == &vc->core_job);
    list_remove(&vc->jobs, &ended->link);
    if (next != NULL) {
        next->last = ended->last;
        list_add_last(&vc->jobs, &next->link);
    }
    c->stats.schema_parses += vc->job_work.cache.parses;
    vc->job_work.cache.parses = 0;
    if (ended->needs_turn) {
        vc->unfinished_count++;
    } else {
        ended->done(ended);
    }
    if (vc->unfinished_count == 0) {
        schema_cache_trim(&vc->job_work.cache);
    }
    vc->running = NULL;
    arena_reset(&vc->job_work.results);
    start_next(vc);
}

void validation_job_submit(struct validation_core *vc, struct validation_job *job)
{
    list_for_each (&vc->jobs, link) {
        struct validation_job *first = CONTAINER_OF(link, struct validation_job, link);

        if (first->client->port == job->client->port &&
            strcmp(first->client->host, job->client->host) == 0) {
            first->last->next = job;
            first->last = job;
            return;
        }
    }
    job->last = job;
    list_add_last(&vc->jobs, &job->link);
    start_next(vc);
}

void validation_core_release(struct core *c)
{
    if (c->validation != NULL && c->validation->lane != NULL) {
        c->validation->job_work.others_wait = true;
        env_lane_free(c->env, c->validation->lane);
        c->validation->lane = NULL;
    }
}

void validation_core_free(struct core *c)
{
    struct validation_core *vc = c->validation;

    if (vc == NULL) {
        return;
    }
    ASSERT(vc->lane == NULL);
    if (vc->running != NULL) {
        core_jobs_drop(c);
    }
    workspace_deinit(&vc->inline_work);
    workspace_deinit(&vc->job_work);
    map_deinit(&vc->last_waiting);
    mem_free(vc);
    c->validation = NULL;
}
