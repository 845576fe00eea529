/* broker/queues/bands/band_outcomes.c: uses the log's own state of transactions, as read_committed consumers do.
 *
 * An unreplicated log counts a marker before it is synced. So a last stable offset is used only when all that was visible with it is durable.
 */
#include "broker/queues/bands/band_outcomes.h"

#include "broker/core/core.h"
#include "broker/image/cluster_links.h"
#include "broker/image/link_checkpoints.h"
#include "broker/queues/bands/band_store.h"
#include "broker/replica/replica_truncation.h"
#include "storage/producers/transactions.h"

enum { ABORTED_PER_READ = 1000, ABORTED_BYTES_MAX = 16 << 20 };

/* The generation of a mirror that is not being rewound to a checkpoint, or -1. Only a rewind reopens transactions. */
static int64_t following_generation(const struct partition *p)
{
    const struct mirror_record *m = image_mirror(p->core->image, p->key.topic_id);

    return m != NULL && !mirror_is_writable(m) &&
                   link_checkpoint_stage(p->core->image, m->link_id) == CHECKPOINT_FOLLOWING
               ? m->epoch
               : -1;
}

int64_t band_outcomes_goal(const struct partition *p)
{
    if (!band_outcomes_are_needed(p)) {
        return INT64_MAX;
    }
    return replica_may_reopen_transactions(&p->replica, following_generation(p))
               ? 0
               : partition_last_stable(p);
}

void band_outcomes_follow(struct band_index *x)
{
    const struct partition *p = x->partition;
    struct band_outcomes *o = &x->outcomes;

    if (!band_outcomes_are_needed(p)) {
        o->end = o->next_end = o->next_needs = 0;
        return;
    }
    const int64_t promised = replica_promised(&p->replica), stable = band_outcomes_goal(p),
                  visible = partition_high_watermark(p);

    if (promised >= MIN(visible, o->next_needs)) {
        o->end = promised >= visible ? stable : o->next_end;
        o->next_end = stable;
        o->next_needs = visible;
    }
    o->end = MIN(o->end, stable);
    o->next_end = MIN(o->next_end, stable);
}

static void listed(struct aborted_lookup *k)
{
    core_chore_wake(&CONTAINER_OF(k, struct band_index, outcomes.lookup)->chore);
}

enum err band_outcomes_list(struct band_index *x, int64_t *end)
{
    struct band_outcomes *o = &x->outcomes;

    if (!o->has_lookup || o->lookup.from != x->table.end) {
        band_outcomes_drop(o);
        buf_init(&o->aborted, ABORTED_BYTES_MAX);
        o->has_lookup = true;
        o->lookup = (struct aborted_lookup){.from = x->table.end,
                                            .end = *end,
                                            .count_max = ABORTED_PER_READ,
                                            .out = &o->aborted,
                                            .done = listed};
        (void)plog_aborted_start(x->partition->log, &o->lookup);
    }
    *end = MIN(*end, o->lookup.end);
    return o->lookup.task != NULL ? ERR_AGAIN : o->lookup.err;
}

void band_outcomes_drop(struct band_outcomes *o)
{
    plog_aborted_cancel(&o->lookup);
    buf_deinit(&o->aborted);
    o->has_lookup = false;
}

int64_t band_outcomes_first_open(const struct partition *p)
{
    return transactions_stable_end(partition_transactions(p), INT64_MAX);
}
