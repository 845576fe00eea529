/* broker/restore/directory_location.c: the file has one line: the location's CRC-32C in hexadecimal, followed by " copy" for a copy.
 *
 * The first startup removes the signs of a copy (broker/cluster/copy_detection.h), so the file keeps that finding.
 */
#include "broker/restore/directory_location.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/objects/object_store.h"
#include "broker/peers/peer_history.h"

#include <stdio.h>
#include <stdlib.h>

enum { HEXADECIMAL = 16, TEXT_BYTES = 16 };

struct directory_location {
    struct core *core;
    uint32_t here, saved; /* checksums of the two locations */
    enum location_state state;
    struct env_lane *lane; /* NULL until needed */
    struct core_job job;
    char text[TEXT_BYTES]; /* lent to the job */
    enum err result;
    bool is_dirty, is_saving;
};

static const char file_name[] = "location", copy_suffix[] = " copy\n";

static uint32_t present_location(const struct core *c)
{
    uint8_t host[ENV_HOST_BYTES];
    size_t len = 0;

    (void)small_file_read(c->env, "/proc/sys/kernel", "hostname", host, sizeof(host), &len);
    const struct bytes parts[] = {{host, len},
                                  bytes_of(c->node->resolved_data_dir),
                                  config_text(c->config, CONFIG_LISTENERS),
                                  config_text(c->config, CONFIG_ADVERTISED_LISTENERS)};
    uint32_t crc = 0;

    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        crc = crc32c(crc32c(crc, parts[i]), BYTES("\n"));
    }
    return crc;
}

static void prepare_text(struct directory_location *l)
{
    (void)snprintf(l->text, sizeof(l->text), "%08" PRIx32 "%s", l->saved,
                   l->state == LOCATION_MOVED_COPY ? copy_suffix : "\n");
    l->is_dirty = false;
}

static void save(struct env_job *job)
{
    struct directory_location *l = CONTAINER_OF(job, struct directory_location, job.job);
    const struct node *n = l->core->node;
    const enum err e = small_file_write(n->env, n->data_dir, file_name, bytes_of(l->text));

    if (e != OK && e != l->result) {
        log_warn("cannot save the location file, retrying", "error=%s: %s", err_name(e),
                 err_cause(e));
    }
    l->result = e;
}

static void saved(struct core *c, struct core_job *job)
{
    struct directory_location *l = CONTAINER_OF(job, struct directory_location, job);

    ASSERT_ON_CORE(c);
    l->is_saving = false;
    l->is_dirty |= l->result != OK;
}

static void note(struct directory_location *l, enum location_finding finding)
{
    if (l->state != LOCATION_SAME && finding == LOCATION_IS_DECIDED) {
        l->saved = l->here;
        l->state = LOCATION_SAME;
        l->is_dirty = true;
    } else if (l->state == LOCATION_MOVED && finding == LOCATION_IS_COPY) {
        l->state = LOCATION_MOVED_COPY;
        l->is_dirty = true;
    }
}

enum err directory_location_open(struct core *c)
{
    const struct node *n = c->node;
    char text[TEXT_BYTES] = "", *rest;
    size_t len;

    if (c->index != 0) {
        return OK;
    }
    const enum err e =
        small_file_read(c->env, n->data_dir, file_name, text, sizeof(text) - 1, &len);

    /* An existing file is kept up to date without a store too, because a copy may get its store at a later startup. */
    if (e != OK && !object_store_exists(n)) {
        return OK;
    }
    struct directory_location *l = c->location = mem_zalloc(1, sizeof(*l));

    if (l == NULL) {
        return fail(ERR_NOMEM, "no memory for the directory's location");
    }
    l->core = c;
    l->here = present_location(c);
    /* A damaged or unreadable file counts as another location. */
    l->saved = (uint32_t)strtoul(text, &rest, HEXADECIMAL);
    l->state = e == ERR_NOT_FOUND               ? LOCATION_NONE
               : e == OK && l->saved == l->here ? LOCATION_SAME
               : strcmp(rest, copy_suffix) == 0 ? LOCATION_MOVED_COPY
                                                : LOCATION_MOVED;
    if (n->is_restoring) {
        note(l, LOCATION_IS_DECIDED);
    } else if (n->history != NULL && n->history->is_on_copy) {
        /* A backup from an older release has no file, and may have been put back in place. */
        note(l, l->state == LOCATION_NONE ? LOCATION_IS_DECIDED : LOCATION_IS_COPY);
    }
    if (l->is_dirty) {
        prepare_text(l);
        save(&l->job.job);
        saved(c, &l->job);
    }
    return OK;
}

enum location_state directory_location(const struct core *c)
{
    return c->location->state;
}

void directory_location_update(struct core *c, enum location_finding finding)
{
    struct directory_location *l = c->location;

    note(l, finding);
    if (l->is_dirty && !l->is_saving &&
        (l->lane != NULL || env_lane_new(c->env, "location", 1, &l->lane) == OK)) {
        prepare_text(l);
        l->is_saving = true;
        l->job = (struct core_job){.job = {.run = save, .home = c->poller}, .done = saved};
        env_job_submit(c->env, l->lane, &l->job.job);
    }
}

void directory_location_free(struct core *c)
{
    struct directory_location *l = c->location;

    if (l != NULL && l->lane != NULL) {
        env_lane_free(c->env, l->lane);
        core_jobs_drop(c);
    }
    mem_free(l);
    c->location = NULL;
}
