/* broker/metadata/metadata_rebuild.c: converts the old quorum's metadata for the rebuilt quorum.
 *
 * TAIL     The source keeps records that it does not know to be committed: the lost voters may have acknowledged them.
 * IDS      The old quorum may have allocated producer ids and schema ids that the source never received. The new one skips ahead.
 * OFFSETS  Logs store metadata offsets as the generations of mirrors. The new log skips OFFSET_GAP, so that it is past all lost ones.
 * NODES    The old quorum may have granted takeovers. So every node is marked as not registered yet (takeover_awaits_node()).
 */
#include "broker/metadata/metadata_rebuild.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/image_edit.h"
#include "broker/image/unknown_takeovers.h"
#include "broker/metadata/id_skip.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/peers/quorum_term.h"
#include "broker/replica/replica_restart.h"
#include "storage/plog_raft.h"

#define OFFSET_GAP (INT64_C(1) << 32)

static void forget_incarnations(struct image_edit *edit)
{
    for (int32_t i = 0; i < image_broker_count(image_edit_image(edit)); i++) {
        struct image_broker b = *image_broker_at(image_edit_image(edit), i);

        b.incarnation = (struct uuid){{0}};
        image_edit_broker_put(edit, &b);
    }
}

/* Replays the newest snapshot and the log before `end`. */
static enum err replay(struct metadata *m, int64_t end, struct metadata_survey *out)
{
    const struct metadata_log log = {.log = m->replica.log, .end = end};
    struct metadata_snapshots *snapshots = NULL;
    enum err e = metadata_snapshots_open(m->core, &log, &m->writer, &snapshots);

    if (e == OK && metadata_snapshots_need_repair(snapshots)) {
        e = fail(ERR_CORRUPT,
                 "the metadata in this directory is damaged: rebuild from another node");
    }
    if (e == OK &&
        !m->core->node
             ->is_restoring) { /* after a restore, elections wait for all replicas anyway */
        e = image_edit_forget_takeovers(metadata_writer_edit(&m->writer));
    }
    if (e == OK) {
        image_edit_forget_inherited(metadata_writer_edit(&m->writer),
                                    bytes_of(m->core->node->cluster_id));
        forget_incarnations(metadata_writer_edit(&m->writer));
        schema_ids_leave_range_in(metadata_writer_edit(&m->writer));
        out->next_producer_id = metadata_writer_next_producer_id(&m->writer);
        e = metadata_writer_replayed(&m->writer, MAX(end, metadata_snapshots_last(snapshots)),
                                     &out->image);
    }
    metadata_snapshots_close(snapshots);
    metadata_writer_drop(&m->writer);
    return e;
}

enum err metadata_survey(struct metadata *m, struct metadata_survey *out)
{
    const struct node *n = m->core->node;
    struct metadata_snapshot_id newest;

    TRY(metadata_snapshot_find(n->env, n->data_dir, INT64_MAX, &newest));
    if (!replica_is_replicated(&m->replica) ||
        (plog_end(m->replica.log) == 0 && newest.end_offset == 0)) {
        return fail(ERR_USAGE, "this directory has no metadata of a cluster");
    }
    uint32_t log_term = (uint32_t)plog_bound_last(m->replica.log).term;
    bool log_is_old = quorum_generation(log_term) < quorum_generation((uint32_t)newest.epoch);

    *out = (struct metadata_survey){.committed_offset =
                                        MAX(replica_committed(&m->replica), newest.end_offset),
                                    .last_term = MAX(log_term, (uint32_t)newest.epoch)};
    out->highest_term = MAX(out->last_term, replica_highest_term(&m->replica));
    return replay(m, log_is_old ? 0 : plog_end(m->replica.log), out);
}

static enum err write_first_snapshot(struct metadata *m)
{
    const struct node *n = m->core->node;
    struct metadata_survey all;
    uint64_t bytes;

    TRY(metadata_survey(m, &all));
    const struct metadata_snapshot snapshot = {
        .id = {image_version(all.image) + OFFSET_GAP, (int32_t)n->quorum_term},
        .image = all.image,
        .broker_id = n->broker_id,
        .next_producer_id = producer_id_after_skip(n->env, all.next_producer_id),
        .now_ms = m->core->wall_ms};
    enum err e = metadata_snapshot_write(n->env, n->data_dir, &snapshot, &bytes);

    image_unref(all.image);
    return e;
}

enum err metadata_rebuild_prepare(struct metadata *m)
{
    const struct node *n = m->core->node;
    struct plog_bound last = plog_bound_last(m->replica.log);
    bool log_is_old = (uint32_t)last.term < n->quorum_term;
    struct metadata_snapshot_id first;

    if (n->quorum_term == 0 || !replica_is_replicated(&m->replica)) {
        return OK;
    }
    TRY(metadata_snapshot_supersede(n->env, n->data_dir, (int32_t)n->quorum_term, &first));
    if (first.end_offset == 0 && n->is_quorum_source && log_is_old) {
        TRY(write_first_snapshot(m));
        TRY(metadata_snapshot_supersede(n->env, n->data_dir, (int32_t)n->quorum_term, &first));
    }
    m->repair.resynchronises = first.end_offset == 0 && log_is_old;
    if (m->repair.resynchronises || !log_is_old) {
        return OK;
    }
    if (n->is_quorum_source) {
        log_warn("rebuilding the metadata quorum with this node as its only voter",
                 "offset=%" PRId64 " term=%" PRIu32, first.end_offset, n->quorum_term);
        return replica_restart_as_only_voter(&m->replica, n->quorum_term, first.end_offset);
    }
    return last.index == 0 && replica_highest_term(&m->replica) >= n->quorum_term
               ? OK
               : replica_restart_empty(&m->replica, n->quorum_term);
}
