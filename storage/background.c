/* storage/background.c: starts the queued jobs in order, as far as the read window allows.
 *
 * Whichever core makes room starts the next jobs, also those of other cores. A job waits only while another one runs, so no timer is
 * needed. The lanes are as wide as the largest window, and start their threads when they are needed.
 */
#include "storage/background.h"

#include "base/log.h"
#include "storage/storage_internal.h"

enum { SAMPLE_US = 5 * 1000 };

enum err background_init(struct background *b, struct env *env)
{
    *b = (struct background){0};
    mutex_init(&b->lock);
    list_init(&b->queue);
    read_window_init(&b->window);
    TRY(env_lane_new(env, "background", READ_DEPTH_MAX, &b->lane));
    TRY(env_lane_new(env, "backlog", READ_DEPTH_MAX, &b->yielding_lane));
    env_lane_lower_priority(env, b->yielding_lane);
    return OK;
}

static struct background_job *take_first(struct background *b)
{
    return CONTAINER_OF(list_take(&b->queue), struct background_job, link);
}

void background_stop(struct background *b, struct env *env)
{
    while (!list_empty(&b->queue)) {
        env_job_submit(env, b->lane, take_first(b)->job);
    }
    env_lane_free(env, b->lane);
    env_lane_free(env, b->yielding_lane);
    b->lane = b->yielding_lane = NULL;
}

/* Starts the jobs that fit, and releases the lock. */
static void start_and_unlock(struct store *s, uint64_t now_us)
{
    struct background *b = &s->disk->background;
    struct background_job *admitted[READ_DEPTH_MAX];
    size_t count = 0, piece_bytes;

    while (!list_empty(&b->queue) && (piece_bytes = read_window_take(&b->window, now_us)) > 0) {
        admitted[count] = take_first(b);
        admitted[count++]->piece_bytes = piece_bytes;
    }
    ASSERT(list_empty(&b->queue) || b->window.depth > 0);
    s->background.written_us = b->window.written_us;
    s->background.busy_until_us = b->window.busy_until_us;
    const bool were_writes_delayed = !b->window.is_starting;
    mutex_unlock(&b->lock);
    for (size_t i = 0; i < count; i++) {
        bool yields = admitted[i]->yields_cpu && were_writes_delayed &&
                      admitted[i]->piece_bytes < READ_PIECE_BYTES_MAX;

        env_job_submit(s->env, yields ? b->yielding_lane : b->lane, admitted[i]->job);
    }
}

void background_submit(struct store *s, struct store_job *j, struct background_job *place)
{
    struct background *b = &s->disk->background;

    *place = (struct background_job){.job = &j->job, .yields_cpu = place->yields_cpu};
    if (b->lane == NULL || s->inline_jobs) {
        store_submit(s, s->config.read_lane, j);
        return;
    }
    store_job_prepare(s, j);
    list_add_last(&s->jobs, &j->link);
    mutex_lock(&b->lock);
    list_add_last(&b->queue, &place->link);
    start_and_unlock(s, env_now_us(s->env));
}

uint32_t background_done(struct store *s, const struct background_job *place)
{
    struct background *b = &s->disk->background;
    const uint64_t now_us = env_now_us(s->env);

    if (place->piece_bytes == 0) {
        return 1;
    }
    mutex_lock(&b->lock);
    const uint32_t depth = b->window.depth;

    read_window_return(&b->window, place->piece_bytes, place->times, now_us);
    start_and_unlock(s, now_us);
    return depth;
}

void background_note_write(struct store *s, uint64_t took_us)
{
    struct background *b = &s->disk->background;

    if (s->now_us + took_us >= s->background.sampled_us + SAMPLE_US) {
        s->background.sampled_us = env_now_us(s->env);
        mutex_lock(&b->lock);
        const size_t before = b->window.bytes;

        read_window_note_write(&b->window, took_us, s->background.sampled_us);
        const size_t after = b->window.bytes;
        const uint64_t read_us = b->window.read_us;

        start_and_unlock(s, s->background.sampled_us);
        if (after != before) {
            log_debug("changed the window for background reads",
                      "kib=%zu write_us=%" PRIu64 " read_us=%" PRIu64, after >> 10, took_us,
                      read_us);
        }
    }
}

void background_refresh(struct store *s)
{
    mutex_lock(&s->disk->background.lock);
    start_and_unlock(s, env_now_us(s->env));
}

bool background_is_busy(const struct store *s)
{
    return env_now_us(s->env) < s->background.busy_until_us;
}

uint64_t background_pace_scrub(struct store *s, uint64_t cost_us)
{
    struct background *b = &s->disk->background;
    const uint64_t now_us = env_now_us(s->env);

    mutex_lock(&b->lock);
    const uint64_t due_us = b->scrub_due_us = MAX(b->scrub_due_us, now_us) + cost_us;
    mutex_unlock(&b->lock);
    return due_us;
}
