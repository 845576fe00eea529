/* broker/tiering/pending_deletions.c: reads the pending deletions from the image.
 *
 * The only state is the time since when there are any, so overlapping short waits are reported like one long wait.
 */
#include "broker/tiering/pending_deletions.h"

#include "broker/image/remote_folders.h"
#include "broker/tiering/shared_objects.h"
#include "broker/tiering/tiering_core.h"

enum { PENDING_US = 4 * 1000 * 1000 }; /* a longer wait is reported, before its request times out */

static const struct remote_folder_record *first_pending(const struct image *image)
{
    for (int32_t i = 0; i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *r = image_record_at(image, RECORDS_REMOTE_FOLDER, i);

        if (remote_folder_awaits_store(image, r)) {
            return r;
        }
    }
    return NULL;
}

void pending_deletions_follow(struct core *c)
{
    if (first_pending(c->image) == NULL) {
        c->tiering->pending_us = 0;
    } else if (c->tiering->pending_us == 0) {
        c->tiering->pending_us = MAX(c->now_us, 1u);
    }
}

struct bytes pending_deletions_describe(const struct core *c, struct arena *arena)
{
    const uint64_t since_us = c->tiering->pending_us;
    const struct remote_folder_record *r =
        since_us != 0 && c->now_us - since_us >= PENDING_US ? first_pending(c->image) : NULL;

    if (r == NULL) {
        return BYTES_NULL;
    }
    const bool is_deleted = image_topic_by_id(c->image, r->topic_id) == NULL;
    const bool is_name_reused = is_deleted && image_topic_by_name(c->image, r->topic_name) != NULL;
    const bool needs_heartbeats = !store_has_heartbeats(c) && !tiering_may_empty(c->image, r);

    return arena_format(
        arena,
        "the object store does not know yet that %s%.*s %s, so a restore could undo that; "
        "changes waiting: %d%s",
        is_name_reused ? "an earlier topic named " : "", BYTES_ARG(r->topic_name),
        is_deleted ? "was deleted" : "had its tiering disabled",
        remote_folders_summarize(c->image).pending_count,
        needs_heartbeats ? "; the backup keeps the objects, so set "
                           "weir.remote.heartbeat.interval.ms above 0 (see 'weir backup status')"
                         : "");
}
