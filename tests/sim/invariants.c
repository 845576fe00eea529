/* tests/sim/invariants.c: inspects a core between two event loop iterations.
 *
 * WHY      A client would see a wrong offset only if its request arrived at that exact moment.
 */
#include "tests/sim/invariants.h"

#include "broker/image/link_checkpoints.h"
#include "broker/partition/partition.h"
#include "broker/queues/bands/bands.h"
#include "broker/queues/share_check.h"
#include "broker/queues/share_leader_check.h"
#include "broker/replica/replica_id.h"
#include "storage/invariants.h"
#include "storage/storage_internal.h"
#include "tests/sim/scenario.h"

static void check_leader(const struct raft_group *g)
{
    struct plog_entry_note known[2];

    SCENARIO_CHECK(plog_term_at(g->log, g->commit) == (int32_t)g->term,
                   "partition %d is served in term %u, of which nothing is committed",
                   g->config.key.partition, g->term);
    SCENARIO_CHECK(plog_configurations(g->log, known) < 2 || known[1].index <= g->commit,
                   "partition %d has two configurations that are not committed",
                   g->config.key.partition);
}

/* A consistent failover reopens the transactions that were open at its checkpoint (broker/links/mirror_rewind.c). */
static bool was_reopened_at(const struct partition *p, int64_t offset)
{
    const struct image *image = p->core->image;
    const struct mirror_record *m = image_mirror(image, p->key.topic_id);
    const struct rewind_point point = mirror_rewind_point(image, p->key.topic_id, p->key.partition);
    bool is_listed = false;

    for (int32_t i = 0; i < point.open.len; i++) {
        is_listed |= MAX(point.open.at[i].first_offset, plog_start(p->log)) == offset;
    }
    return is_listed && mirror_is_truncating(m) && plog_end(p->log) == point.end &&
           link_checkpoint_stage(image, m->link_id) == CHECKPOINT_REWINDING;
}

static void check_offsets(const struct partition *p, uint32_t term, struct shown *shown)
{
    int64_t stable = partition_last_stable(p), high = partition_high_watermark(p);

    SCENARIO_CHECK(plog_start(p->log) <= stable && stable <= high && high <= plog_end(p->log),
                   "partition %d: start %" PRId64 ", last stable %" PRId64
                   ", high watermark %" PRId64 ", end %" PRId64,
                   p->key.partition, plog_start(p->log), stable, high, plog_end(p->log));
    SCENARIO_CHECK(term != shown->term || stable >= shown->last_stable ||
                       was_reopened_at(p, stable),
                   "the last stable offset of partition %d goes from %" PRId64 " back to %" PRId64,
                   p->key.partition, shown->last_stable, stable);
    if (term >= shown->term) {
        shown->term = term;
        shown->last_stable = stable;
    }
}

static void check_queue(const struct partition *p)
{
    const char *why = bands_check(p);

    why = why != NULL ? why : share_check(p);
    SCENARIO_CHECK(why == NULL, "partition %d of %.*s: %s", p->key.partition, BYTES_ARG(p->topic),
                   why);
}

static void note_nodes(const struct partition *p, struct shown *shown)
{
    if (shown->nodes != 0 && p->image_epoch <= shown->partition_epoch) {
        return;
    }
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);
    const struct image_partition *now = &topic->partitions[p->key.partition];

    shown->partition_epoch = now->epoch;
    shown->nodes = 0;
    for (int32_t i = 0; i < now->replica_count; i++) {
        shown->nodes |= UINT64_C(1) << now->replicas[i];
    }
}

static void note_voters(const struct partition *p, struct shown *shown)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&p->replica, members, &settled);

    shown->voters = 0;
    for (int i = 0; i < count; i++) {
        shown->voters |= (uint64_t)members[i].voter << replica_node(members[i].id);
    }
}

void invariants_of_replica(const struct raft_group *g, struct shown *shown)
{
    const struct plog_key *key = &g->config.key;
    const struct plog *l = g->log;

    SCENARIO_CHECK(core_of_partition(g->core->node, &key->topic_id, key->partition) ==
                       g->core->index,
                   "partition %d lives on core %d", key->partition, g->core->index);
    SCENARIO_CHECK(l->stable.at <= l->end.at && l->flushed_at <= l->end.at &&
                       l->start <= l->end.offset && l->clean_to <= l->end.offset,
                   "a mark of partition %d lies behind its end", key->partition);
    const char *violated = raft_group_quiesce_check(g);

    SCENARIO_CHECK(violated == NULL, "partition %d: %s", key->partition, violated);
    if (g->serving) {
        check_leader(g);
    }
    const struct partition *p = partition_find(g->core, &key->topic_id, key->partition);
    if (p == NULL || p->replica.group != g) {
        return;
    }
    check_queue(p);
    note_nodes(p, shown);
    if (g->serving) {
        check_offsets(p, g->term, shown);
    }
    if (g->serving && g->term == shown->term) {
        note_voters(p, shown);
    }
    SCENARIO_CHECK((shown->voters & ~shown->nodes) == 0,
                   "epoch %d takes partition %d from a node that votes in term %u",
                   shown->partition_epoch, key->partition, shown->term);
}

void invariants_of_store(const struct store *s)
{
    store_check(s);
    SCENARIO_CHECK(s->flushes <= FLUSHES_MAX && s->closing <= CLOSING_MAX &&
                       (s->journal.view.used_bytes <= s->journal.shared->files.bytes_max ||
                        s->journal.view.used_files == 1),
                   "the store of core %d passes a bound", s->config.core);
}

void invariants_of_share_leaders(const struct core *c)
{
    const char *broken = share_leader_check(c);

    SCENARIO_CHECK(broken == NULL, "share leaders of core %d: %s", c->index, broken);
}
