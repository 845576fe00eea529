/* broker/coordinators/groups/offsets/offsets_rewind.c: finds unchecked offsets, and writes them again.
 *
 * A rewritten offset keeps its expiry time. Recoveries below feature level 6 are ignored, because later commits were not marked.
 *
 * A leader epoch from before the last recovery is not kept. Some clients repeat the epoch that they have fetched in all their commits,
 * which would then look late.
 */
#include "broker/coordinators/groups/offsets/offsets_rewind.h"

#include "base/log.h"
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/image/cluster_links.h"
#include "broker/image/leaders.h"
#include "protocol/election_type.h"
#include "protocol/first_offsets.h"

/* Returns the term of the partition's last forced recovery, or 0. `t` may be NULL. */
static int32_t forced_term_of(const struct image_topic *t, int32_t partition)
{
    if (t == NULL || partition < 0 || partition >= t->partition_count) {
        return 0;
    }
    const struct image_takeover *takeover = &t->partitions[partition].takeover;

    return takeover->first_forced_term > 0 ? takeover->forced_term : 0;
}

int32_t offsets_current_epoch(const struct image_topic *t, int32_t partition)
{
    const int32_t term = forced_term_of(t, partition);

    return term == 0 ? 0 : MAX(term, leader_of(t, partition).epoch);
}

static enum offset_check check_of(const struct groups *g, const struct image_topic *t,
                                  const struct committed_offset *o)
{
    if (t == NULL || o == NULL || offsets_of_other_topic(o, t->id)) {
        return OFFSET_CHECK_NONE;
    }
    if (o->is_copied && o->partition < t->partition_count &&
        marks_first_offset(offsets_metadata(o))) {
        const struct mirror_record *m = image_mirror(groups_image(g), t->id);

        if ((m == NULL ? o->may_be_promoted : m->state == MIRROR_PROMOTED) &&
            bytes_equal(offsets_metadata(o), FIRST_OFFSET_UNCOMMITTED)) {
            return OFFSET_CHECK_PROMOTED;
        }
        if (mirror_is_writable(m)) {
            return OFFSET_CHECK_START;
        }
    }
    if (offsets_mark(o).epoch < forced_term_of(t, o->partition)) {
        return OFFSET_CHECK_RECOVERY;
    }
    const bool is_chosen = !o->is_copied && o->partition < t->partition_count &&
                           bytes_equal(offsets_metadata(o), FIRST_OFFSET_CHOSEN);

    return is_chosen && mirror_is_writable(image_mirror(groups_image(g), t->id))
               ? OFFSET_CHECK_START
               : OFFSET_CHECK_NONE;
}

bool offsets_is_unchecked(const struct groups *g, const struct image_topic *t,
                          const struct committed_offset *o)
{
    return check_of(g, t, o) != OFFSET_CHECK_NONE;
}

/* Returns an epoch between a commit with this weir_partition_epoch and the next forced recovery. */
static int32_t last_epoch_of(const struct image_topic *t, int32_t partition, int32_t epoch)
{
    const struct image_takeover *takeover = &t->partitions[partition].takeover;

    return epoch == 0 ? takeover->first_forced_term - 1
                      : epoch + MIN(takeover->forced_term - epoch, FORCED_TERM_GAP / 2) - 1;
}

/* A consumer that catches up on surviving records commits old epochs too. The mark spares it a check for each commit. */
void offsets_mark_late_commit(struct groups *g, const struct offset_commit_key *key,
                              const struct committed_offset *old, struct offset_commit_value *value)
{
    const struct image_topic *t = image_topic_by_id(groups_image(g), value->topic_id);
    const int32_t term = forced_term_of(t, key->partition), epoch = value->leader_epoch;
    const struct offset_mark mark = offsets_mark(old);

    if (epoch <= 0 || epoch >= term) { /* some clients send 0 for an unknown epoch */
        return;
    }
    value->leader_epoch = OFFSET_NO_EPOCH;
    if (mark.forced_term != term || mark.last_epoch != last_epoch_of(t, key->partition, epoch) ||
        value->offset > mark.end) {
        value->weir_partition_epoch = epoch;
        g->needs_rewind = true;
    }
}

void offsets_rewind_note(struct groups *g, const struct offset_commit_key *key,
                         const struct offset_commit_value *value)
{
    g->needs_rewind |=
        g->base.state == COORDINATOR_ACTIVE &&
        ((bytes_equal(value->metadata, FIRST_OFFSET_CHOSEN) &&
          mirror_is_writable(image_mirror(groups_image(g), value->topic_id))) ||
         value->weir_partition_epoch <
             forced_term_of(image_topic_by_name(groups_image(g), key->topic), key->partition));
}

bool offsets_need_rewind(const struct groups *g)
{
    return g->needs_rewind;
}

struct listing {
    struct arena *arena;
    struct unchecked_offset *out;
    int32_t skip, count, max;
};

static void list_topic(const struct groups *g, const struct group *group,
                       const struct offsets_topic *topic, struct listing *l)
{
    const struct image_topic *t = image_topic_by_name(groups_image(g), topic->name);

    map_for_each(&topic->partitions, link)
    {
        struct committed_offset *o = CONTAINER_OF(link, struct committed_offset, link);

        o->may_be_promoted |=
            o->offset == OFFSET_NONE && check_of(g, t, o) == OFFSET_CHECK_PROMOTED;
        if (l->count < l->max && offsets_is_unchecked(g, t, o) && l->skip-- <= 0) {
            l->out[l->count++] = (struct unchecked_offset){
                .check = check_of(g, t, o),
                .group = arena_copy(l->arena, group->id),
                .topic = arena_copy(l->arena, t->name),
                .topic_id = t->id,
                .partition = o->partition,
                .forced_term = forced_term_of(t, o->partition),
                .last_epoch = last_epoch_of(t, o->partition, offsets_mark(o).epoch)};
        }
    }
}

int32_t offsets_list_unchecked(struct groups *g, struct arena *arena, int32_t skip,
                               struct unchecked_offset *out, int32_t max)
{
    struct listing l = {.arena = arena, .out = out, .skip = skip, .max = max};

    g->needs_rewind = false;
    map_for_each(&g->by_id, group_link)
    {
        const struct group *group = CONTAINER_OF(group_link, struct group, link);

        map_for_each(&group->offsets.topics, link)
        {
            list_topic(g, group, CONTAINER_OF(link, struct offsets_topic, link), &l);
        }
        if (l.count == max) {
            break;
        }
    }
    return l.count;
}

bool offsets_rewind(struct groups *g, const struct unchecked_offset *u, int64_t end)
{
    if (g->base.state != COORDINATOR_ACTIVE ||
        !g->base.host.has_room(g->base.host.context, COORDINATOR_ROOM_BYTES)) {
        return false;
    }
    const struct image_topic *t = image_topic_by_id(groups_image(g), u->topic_id);
    struct group *group = group_find(g, u->group);
    const struct committed_offset *o =
        group == NULL ? NULL : offsets_find(g, group, u->topic, u->partition);

    if (t == NULL || o == NULL || check_of(g, t, o) != u->check ||
        forced_term_of(t, u->partition) != u->forced_term ||
        last_epoch_of(t, o->partition, offsets_mark(o).epoch) != u->last_epoch) {
        return true;
    }
    const struct offset_commit_key key = {
        .group = u->group, .topic = u->topic, .partition = u->partition};
    const bool is_first = u->check != OFFSET_CHECK_RECOVERY;
    const bool is_lost =
        !is_first && (u->ends_at_start ? o->offset >= 0 && o->offset != end : o->offset > end);

    if (!is_first) {
        offsets_set_mark(
            g, &key,
            (struct offset_mark){offsets_mark(o).epoch, u->forced_term, u->last_epoch, end});
    }
    if (pending_has(g, u->group, u->topic, u->partition)) {
        return false; /* a new record would discard the offset of the open transaction */
    }
    if (is_lost) {
        log_warn("moving a group back, because an unclean election lost records that it had read",
                 "group=%.*s topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64,
                 BYTES_ARG(u->group), BYTES_ARG(u->topic), u->partition, o->offset, end);
    }
    coordinator_begin(&g->base);
    if (u->check == OFFSET_CHECK_PROMOTED) {
        offsets_put_tombstone(g, group, u->topic, u->partition);
        coordinator_end(&g->base);
        return true;
    }
    /* A first offset may be above the log start, if the mirror has not followed a trim yet. */
    const bool stays =
        is_first ? o->offset > end && offsets_mark(o).epoch >= u->forced_term : !is_lost;
    const bool keeps_metadata = !is_first && o->metadata_len > 0 &&
                                (!is_lost || bytes_equal(offsets_metadata(o), FIRST_OFFSET_CHOSEN));
    const struct offset_commit_value value = {
        .offset = stays ? o->offset : end,
        .leader_epoch = OFFSET_NO_EPOCH,
        .metadata = keeps_metadata ? arena_copy(&g->base.scratch, offsets_metadata(o)) : BYTES(""),
        .commit_timestamp = groups_wall_ms(g),
        .expire_timestamp = OFFSET_NO_EXPIRY,
        .topic_id = t->id,
        .weir_copied = o->is_copied,
        .weir_partition_epoch = offsets_current_epoch(t, u->partition),
        .weir_retention_ms = MAX(o->retention_ms, 0)};
    struct group_record record = GROUP_RECORD(offset_commit, OFFSET_VALUE_VERSION, &key, &value);

    record.stamp_ms = o->stamp_ms;
    if (!g->base.scratch.exhausted) {
        groups_put(g, group, &record);
    }
    coordinator_end(&g->base);
    return true;
}

int64_t offsets_written_end(const struct groups *g)
{
    return g->base.end_offset +
           (list_empty(&g->base.touched) ? 0 : 1); /* a batch may wait for room */
}

static bool has_promoted(const struct groups *g, const struct offsets_topic *topic)
{
    const struct image_topic *t = image_topic_by_name(groups_image(g), topic->name);

    map_for_each(&topic->partitions, link)
    {
        if (check_of(g, t, CONTAINER_OF(link, struct committed_offset, link)) ==
            OFFSET_CHECK_PROMOTED) {
            return true;
        }
    }
    return false;
}

bool offsets_await_promotion(const struct groups *g, int64_t deleted_end)
{
    map_for_each(&g->by_id, group_link)
    {
        const struct group *group = CONTAINER_OF(group_link, struct group, link);

        map_for_each(&group->offsets.topics, link)
        {
            if (has_promoted(g, CONTAINER_OF(link, struct offsets_topic, link))) {
                return true;
            }
        }
    }
    return g->base.durable_offset < deleted_end;
}
