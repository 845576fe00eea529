/* storage/recovery/portion.c: syncs what startup has written.
 *
 * WHY      With thousands of logs, writing their files takes CPU time and syncing them takes about as long in the disk. So the
 *          two overlap, and no log waits for a sync of its own.
 * ORDER    1 sync the new checkpoints  2 rename them  3 sync the other files and all directories. An old checkpoint may hold the
 *          only copy of a vote or a log start, so only a durable one replaces it.
 */
#include "storage/recovery/portion.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

#include <stdio.h>

static void close_all(struct env *env, struct sync_set *y)
{
    for (uint32_t i = 0; i < y->count; i++) {
        if (y->files[i].file >= 0) {
            (void)env_close(env, y->files[i].file);
            y->files[i].file = -1;
        }
    }
}

static void close_checkpoint(struct env *env, struct portion_checkpoint *c)
{
    if (c->file >= 0) {
        (void)env_close(env, c->file);
        c->file = -1;
    }
}

struct portion *portion_new(struct env *env)
{
    struct portion *p = mem_zalloc(1, sizeof(*p));

    if (p != NULL) {
        p->env = env;
        sync_set_init(&p->files);
        list_init(&p->checkpoints);
    }
    return p;
}

void portion_reset(struct portion *p)
{
    struct list_link *link;

    close_all(p->env, &p->files);
    sync_set_reset(&p->files);
    while ((link = list_take_first(&p->checkpoints)) != NULL) {
        struct portion_checkpoint *c = CONTAINER_OF(link, struct portion_checkpoint, link);

        close_checkpoint(p->env, c);
        mem_free(c);
    }
    p->descriptors = 0;
}

void portion_free(struct portion *p)
{
    if (p == NULL) {
        return;
    }
    portion_wait(p);
    portion_reset(p);
    sync_set_deinit(&p->files);
    mem_free(p);
}

/* -- adding -- */

enum err portion_add_file(struct portion *p, int file, void *owner, const char *dir)
{
    enum err e = sync_set_add(&p->files, file, owner, dir, true);

    if (file >= 0 && e == OK) {
        p->descriptors++;
    } else if (file >= 0) {
        (void)env_close(p->env, file);
    }
    return e;
}

enum err portion_add_checkpoint(struct portion *p, int file, void *owner, const char *dir)
{
    struct portion_checkpoint *c = mem_alloc(sizeof(*c));

    if (c == NULL) {
        (void)env_close(p->env, file);
        return fail(ERR_NOMEM, "out of memory for a checkpoint");
    }
    *c = (struct portion_checkpoint){.owner = owner, .file = file};
    (void)snprintf(c->dir, sizeof(c->dir), "%s", dir);
    list_add_last(&p->checkpoints, &c->link);
    p->descriptors++;
    return portion_add_file(p, -1, owner, dir);
}

/* -- syncing -- */

static void note_result(struct portion_checkpoint *c, enum err e, const char *why)
{
    c->err = e;
    if (e != OK) {
        (void)snprintf(c->why, sizeof(c->why), "%s", why != NULL ? why : err_crumb());
    }
}

static void collect_checkpoint(struct env *env, struct portion_checkpoint *c, struct sync_set *y)
{
    if (sync_set_add(y, c->file, c, NULL, false) == OK) {
        c->file = -1;
        return;
    }
    const enum err e = sync_once(env_sync(env, c->file)); /* out of memory: sync it separately */

    note_result(c, e == OK ? checkpoint_publish(env, c->dir) : e, NULL);
    close_checkpoint(env, c);
}

static void replace_checkpoints(struct portion *p)
{
    struct sync_set written;

    sync_set_init(&written);
    list_for_each (&p->checkpoints, link) {
        collect_checkpoint(p->env, CONTAINER_OF(link, struct portion_checkpoint, link), &written);
    }
    sync_set_run_offline(&written, p->env);
    close_all(p->env, &written);
    for (uint32_t i = 0; i < written.count; i++) {
        const struct sync_file *f = &written.files[i];
        struct portion_checkpoint *c = f->owner;

        note_result(c, f->err != OK ? sync_once(f->err) : checkpoint_publish(p->env, c->dir),
                    f->why);
    }
    sync_set_deinit(&written);
}

void portion_sync(struct portion *p)
{
    replace_checkpoints(p);
    sync_set_run_offline(&p->files, p->env);
    close_all(p->env, &p->files);
}

static void sync_job(struct env_job *job)
{
    portion_sync(CONTAINER_OF(job, struct portion, job));
}

void portion_sync_begin(struct portion *p)
{
    struct env_poller *home;

    ASSERT(p->lane == NULL);
    if (env_poller_new(p->env, &home) != OK) {
        portion_sync(p);
    } else if (env_lane_new(p->env, "recovery", 1, &p->lane) != OK) {
        p->lane = NULL;
        env_poller_free(p->env, home);
        portion_sync(p);
    } else {
        p->job = (struct env_job){.run = sync_job, .home = home};
        env_job_submit(p->env, p->lane, &p->job);
    }
}

void portion_wait(struct portion *p)
{
    struct env_event events[2]; /* the smallest array that env_poll() accepts */

    if (p->lane == NULL) {
        return;
    }
    env_lane_free(p->env, p->lane);
    p->lane = NULL;
    (void)env_poll(p->env, p->job.home, events, COUNT_OF(events), 0);
    env_poller_free(p->env, p->job.home);
}
