/* broker/metadata/metadata_follow.c: applies records committed by other controllers to this node's image.
 *
 * WHY      Every node applies the committed metadata log, but only its leader makes changes. The leader's own changes already
 *          have images when they commit; all other changes are read from the log.
 * FAILOVER A new leader becomes the active controller only after its image has reached the end of the log.
 * LEADER   The image also has the controller's id. That comes from Raft and not from a record, and is published with the newest
 *          image. This node names itself only once it is active, so until then controller requests wait instead of failing.
 * FAILURE  If the log cannot be read or applied, the node retries after RETRY_US and keeps serving its current image.
 * OWNER    Core 0.
 */
#include "broker/metadata/metadata_internal.h"

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/image/cluster_identity.h"
#include "broker/metadata/metadata_fetch.h"

enum { READ_BYTES = 1 << 20, RETRY_US = 1000 * 1000 };

/* Also makes `image` the draft on which the next change is decided, unless uncommitted changes are pending. */
void metadata_take_image(struct metadata *m, const struct image *image)
{
    m->cannot_apply = m->cannot_apply && image_version(image) == image_version(m->durable);
    image_unref(m->durable);
    m->durable = image;
    if (list_empty(&m->pending)) {
        image_unref(m->draft);
        m->draft = image_ref(image);
    }
}

/* Returns the controller id to put in the image. If no leader is known, the previous id is kept, unless it is this node's own id. */
static int32_t controller(const struct metadata *m)
{
    int32_t named = image_controller_id(m->durable), leader = m->replica.role.leader;
    int32_t self = m->core->node->broker_id;

    if (leader >= 0 && leader != self) {
        return leader;
    }
    return m->deciding ? self : named == self ? NO_CONTROLLER : named;
}

static void name_controller(struct metadata *m)
{
    struct image_edit *edit = NULL;
    const struct image *image = NULL;
    int32_t now = controller(m);

    if (now == image_controller_id(m->durable) || !list_empty(&m->pending) ||
        image_edit_new(m->durable, &edit) != OK) {
        return;
    }
    image_edit_cluster(edit, image_cluster_id(m->durable), now);
    if (image_edit_finish(edit, image_version(m->durable), &image) == OK) {
        metadata_take_image(m, image);
        metadata_deliver(m);
    }
}

static void retry_fired(struct timer *t)
{
    metadata_follow(CONTAINER_OF(t, struct metadata, retry));
}

static void failed(struct metadata *m, enum err e)
{
    log_error("cannot apply the metadata log, retrying", "offset=%" PRId64 " error=%s: %s",
              image_version(m->durable), err_name(e), err_cause(e));
    if (!timer_pending(&m->retry)) {
        m->retry.fire = retry_fired;
        core_timer(m->core, &m->retry, RETRY_US);
    }
}

static enum err replay(struct metadata *m, const struct plog_read *r)
{
    TRY(r->err);
    for (int i = 0; i < r->range_count; i++) {
        struct bytes rest = r->ranges[i].at;
        struct batch b;

        while (batch_next(&rest, &b) == OK) {
            TRY(metadata_writer_replay(&m->writer, b.bytes));
        }
    }
    image_edit_forget_inherited(metadata_writer_edit(&m->writer), image_cluster_id(m->durable));
    return OK;
}

static void read_ended(struct metadata *m)
{
    const struct image *image = NULL;
    uint64_t bytes = m->read.bytes;
    int64_t end = m->read.next_offset;
    enum err e = metadata_writer_begin(&m->writer, m->core->config, m->durable);

    e = e == OK ? replay(m, &m->read) : e;
    plog_read_release(&m->read);
    m->reading = false;
    e = e == OK ? metadata_writer_replayed(&m->writer, end, &image) : e;
    if (e == OK) {
        m->producer_id_durable_end =
            MAX(m->producer_id_durable_end, metadata_writer_next_producer_id(&m->writer));
        metadata_take_image(m, image);
        metadata_snapshots_grown(m->snapshots, bytes, m->durable, m->producer_id_durable_end);
        metadata_deliver(m);
    }
    metadata_writer_drop(&m->writer);
    m->cannot_apply = e != OK;
    if (e != OK) {
        failed(m, e);
    } else {
        metadata_follow(m);
    }
}

static void read_done(struct plog_read *r)
{
    struct metadata *m = CONTAINER_OF(r, struct metadata, read);

    if (!m->core->node->closing) {
        read_ended(m);
    }
}

/* Becomes the active controller. The image must include the whole log. */
static void begin_to_decide(struct metadata *m)
{
    m->producer_id_next = m->producer_id_block_end = m->producer_id_durable_end;
    m->deciding = true;
    log_info("this node is the controller", "epoch=%d offset=%" PRId64, m->replica.role.epoch,
             image_version(m->durable));
}

void metadata_follow(struct metadata *m)
{
    int64_t committed = replica_committed(&m->replica);

    if (m->reading || !list_empty(&m->pending) || timer_pending(&m->retry) ||
        m->core->node->repairs) {
        return;
    }
    metadata_adopt(m);
    if (image_version(m->durable) < plog_start(m->replica.log)) {
        return; /* the log was reset; the earlier records arrive in a snapshot */
    }
    if (image_version(m->durable) < committed) {
        m->reading = true;
        m->read = (struct plog_read){.log = m->replica.log,
                                     .offset = image_version(m->durable),
                                     .offset_end = committed,
                                     .bytes_max = READ_BYTES,
                                     .first_whole = true,
                                     .done = read_done};
        if (plog_read_start(&m->read)) {
            read_ended(m);
        }
        return;
    }
    if (m->replica.role.serving && !m->deciding && committed == plog_end(m->replica.log)) {
        begin_to_decide(m);
    }
    name_controller(m);
}

void metadata_follow_stop(struct metadata *m)
{
    if (m->reading) {
        plog_read_release(&m->read);
        m->reading = false;
    }
    timer_wheel_cancel(&m->core->timers, &m->retry);
}
