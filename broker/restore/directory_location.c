/* broker/restore/directory_location.c: the file's first line has the location's CRC-32C in hexadecimal, the heartbeat's timestamp, and
 * the state if the checksum does not tell it. The second has the directory's identity. In a directory from an older release, the checksum is that of the first startup after the upgrade.
 *
 * The first startup removes the signs of a copy (broker/cluster/copy_detection.h), so the file keeps that finding.
 */
#include "broker/restore/directory_location.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/image.h"
#include "broker/image/internal_topics.h"
#include "broker/objects/object_store.h"
#include "broker/peers/peer_history.h"
#include "broker/restore/directory_identity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DECIMAL = 10, HEXADECIMAL = 16, TEXT_BYTES = 64, NS_IN_MS = 1000 * 1000 };

struct directory_location {
    struct core *core;
    uint32_t here, saved; /* checksums of the two locations */
    uint32_t identity, saved_identity;
    int64_t heartbeat_ms;
    enum location_state state;
    struct env_lane *lane; /* NULL until needed */
    struct core_job job;
    char text[TEXT_BYTES]; /* lent to the job */
    enum err result;
    bool is_dirty, is_saving;
};

static const char file_name[] = "location";
static const char *const suffixes[] = {[LOCATION_UNKNOWN] = " unknown",
                                       [LOCATION_OLD_COPY] = " old",
                                       [LOCATION_NEW] = " new",
                                       [LOCATION_MOVED_COPY] = " copy",
                                       [LOCATION_MARKED_COPY] = " marked"};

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
    const char *suffix = suffixes[l->state];

    (void)snprintf(l->text, sizeof(l->text), "%08" PRIx32 " %" PRId64 "%s\n%08" PRIx32 "\n",
                   l->saved, l->heartbeat_ms, suffix == NULL ? "" : suffix, l->saved_identity);
    l->is_dirty = false;
}

static void save(struct env_job *job)
{
    struct directory_location *l = CONTAINER_OF(job, struct directory_location, job.job);
    const struct node *n = l->core->node;
    const enum err e = small_file_update(n->env, n->data_dir, file_name, bytes_of(l->text));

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

static bool is_from_older_release(enum location_state state)
{
    return state == LOCATION_UNKNOWN || state == LOCATION_OLD_COPY;
}

static void note(struct directory_location *l, enum location_finding finding)
{
    const enum location_state old = l->state;
    const bool has_moved =
        old == LOCATION_MOVED || (is_from_older_release(old) && l->saved != l->here);

    if (finding == LOCATION_IS_DECIDED) {
        l->saved = l->here;
        l->state = LOCATION_SAME;
    } else if (finding == LOCATION_IS_MARKED && old != LOCATION_SAME) {
        l->saved = is_from_older_release(old) ? 0 : l->saved; /* it has had no access there */
        l->state = LOCATION_MARKED_COPY;
    } else if (finding == LOCATION_IS_COPY && has_moved) {
        l->state = LOCATION_MOVED_COPY;
    }
    if (l->saved == l->here || directory_identity_matches(l->identity, l->saved_identity)) {
        l->is_dirty |= l->saved_identity != l->identity;
        l->saved_identity = l->identity;
    }
    l->is_dirty |= l->state != old;
    l->core->node->has_unconfirmed_location = l->state != LOCATION_SAME;
}

/* A damaged file counts as another location. */
static void parse(struct directory_location *l, const char *text)
{
    char *rest;

    l->saved = (uint32_t)strtoul(text, &rest, HEXADECIMAL);
    l->heartbeat_ms = strtoll(rest, &rest, DECIMAL);
    l->state = l->saved == l->here ? LOCATION_SAME : LOCATION_MOVED;
    for (size_t i = 0; i < COUNT_OF(suffixes); i++) {
        if ((l->saved != l->here || is_from_older_release((enum location_state)i)) &&
            suffixes[i] != NULL && bytes_starts_with(bytes_of(rest), bytes_of(suffixes[i]))) {
            l->state = (enum location_state)i;
        }
    }
    rest += strcspn(rest, "\n");
    l->saved_identity = (uint32_t)strtoul(rest, NULL, HEXADECIMAL);
}

/* An older release saved no heartbeat. Returns the latest time at which it can have run here, or 0 if that is unknown. */
static int64_t last_run_ms(const struct node *n)
{
    char path[ENV_PATH_BYTES];
    const uint64_t ns = env_modified_ns(n->env, small_file_path(n->data_dir, "clock", path));
    int64_t accepted_ms;

    if (clock_file_read(n->env, n->data_dir, &accepted_ms) != OK || accepted_ms <= 0) {
        return 0;
    }
    return MAX(accepted_ms, (int64_t)(ns / NS_IN_MS)) + CLOCK_SAVE_MS;
}

static void note_copied_files(struct directory_location *l)
{
    note(l, LOCATION_IS_COPY);
    if (l->state == LOCATION_UNKNOWN) {
        l->state = LOCATION_OLD_COPY;
        l->is_dirty = true;
    }
}

static bool has_no_original(const struct core *c)
{
    return object_store_exists(c->node) && registration_has_current_image(c) &&
           image_topic_by_name(c->image, REMOTE_STATE_TOPIC) == NULL;
}

enum err directory_location_open(struct core *c)
{
    const struct node *n = c->node;
    char text[TEXT_BYTES] = "";
    size_t len;

    if (c->index != 0) {
        return OK;
    }
    const enum err e =
        small_file_read(c->env, n->data_dir, file_name, text, sizeof(text) - 1, &len);
    const bool is_new = e == ERR_NOT_FOUND && n->options.clustered && image_version(c->image) <= 0;

    /* The file is kept up to date without a store too, because a copy may get its store at a later startup. */
    if (e != OK && !is_new && !object_store_exists(n)) {
        return OK;
    }
    struct directory_location *l = c->location = mem_zalloc(1, sizeof(*l));

    if (l == NULL) {
        return fail(ERR_NOMEM, "no memory for the directory's location");
    }
    l->core = c;
    l->here = present_location(c);
    l->identity = directory_identity_read(c->env, n->resolved_data_dir);
    parse(l, text);
    if (e == ERR_NOT_FOUND) {
        l->state = is_new ? LOCATION_NEW : LOCATION_UNKNOWN;
        l->saved = is_new ? 0 : l->here;
        l->heartbeat_ms = is_new ? 0 : last_run_ms(n);
        l->is_dirty = true;
    }
    note(l, LOCATION_UNDECIDED);
    if (n->is_restoring || has_no_original(c)) {
        note(l, LOCATION_IS_DECIDED);
    } else if (n->history != NULL && n->history->is_on_copy) {
        note_copied_files(l);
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
    const struct directory_location *l = c->location;
    const bool may_be_snapshot = (l->state == LOCATION_MOVED || l->state == LOCATION_UNKNOWN) &&
                                 l->saved != l->here &&
                                 !directory_identity_matches(l->identity, l->saved_identity);

    return may_be_snapshot ? LOCATION_OTHER_VOLUME : l->state;
}

int64_t directory_heartbeat_ms(const struct core *c)
{
    return c->location->heartbeat_ms;
}

void directory_note_heartbeat(struct core *c, int64_t written_ms)
{
    struct directory_location *l = c->location;

    l->is_dirty |= l->heartbeat_ms != written_ms;
    l->heartbeat_ms = written_ms;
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

void directory_location_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->location != NULL && c->image != NULL && has_no_original(c)) {
        directory_location_update(c, LOCATION_IS_DECIDED);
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
