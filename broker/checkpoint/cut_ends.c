/* broker/checkpoint/cut_ends.c: confirms leaders by the epochs of their replicas.
 *
 * A deposed leader would report an end that is too low. Its successor needs a majority in a higher epoch, so the leader is confirmed
 * if no such majority is possible after the ends were noted. Unlike replica_confirm(), that wakes no idle partition.
 */
#include "broker/checkpoint/cut_ends.h"

#include "broker/checkpoint/definitions.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "broker/image/provisional.h"

enum { ENDS_SECTIONS = 32 };

struct tally {
    const struct cut_checkpoint_response_replica *leader;
    int32_t leader_count;
    uint32_t confirming; /* a bit for each replica of the image_partition */
};

static bool is_needed(const struct image *image, const struct image_topic *t)
{
    return definitions_has_topic(image, t) || bytes_equal(t->name, OFFSETS_TOPIC) ||
           bytes_equal(t->name, TRANSACTIONS_TOPIC) || bytes_equal(t->name, SHARE_STATE_TOPIC);
}

static enum err no_leader(const struct image_topic *t, int32_t partition)
{
    return fail(ERR_AGAIN, "partition %d of %.*s has no steady leader", partition,
                BYTES_ARG(t->name));
}

enum err cut_check_leaders(const struct image *image)
{
    for (int32_t i = 0; i < image_topic_count(image); i++) {
        const struct image_topic *t = image_topic_at(image, i);

        for (int32_t p = is_needed(image, t) ? 0 : t->partition_count; p < t->partition_count;
             p++) {
            const struct image_broker *leader = image_host_find(image, leader_of(t, p).broker);

            TRY(leader == NULL || leader->fenced ? no_leader(t, p) : OK);
        }
    }
    return OK;
}

static void count_report(const struct image *image, struct tally **tallies,
                         const struct cut_report *report, bool counts_leaders)
{
    for (int32_t i = 0; i < report->out.replicas.len; i++) {
        const struct cut_checkpoint_response_replica *r = &report->out.replicas.at[i];
        const struct image_topic *t =
            (r->end_offset >= 0) == counts_leaders ? image_topic_by_id(image, r->topic_id) : NULL;

        if (t == NULL || r->partition < 0 || r->partition >= t->partition_count) {
            continue;
        }
        const struct image_partition *p = &t->partitions[r->partition];
        struct tally *tally = &tallies[image_topic_lower_bound(image, t->name)][r->partition];

        if (counts_leaders) {
            tally->leader = r;
            tally->leader_count++;
        }
        for (int32_t k = 0; tally->leader != NULL && k < p->replica_count; k++) {
            tally->confirming |=
                (uint32_t)(p->replicas[k] == report->node && r->epoch <= tally->leader->epoch) << k;
        }
    }
}

/* True if the others could be a majority of the original replicas plus some new ones (broker/replica/raft_group_promotion.c). */
static bool may_be_outvoted(const struct image_partition *p, const struct tally *tally)
{
    int originals = 0, lead = 0, silent = 0;

    for (int32_t k = 0; k < p->replica_count; k++) {
        const bool confirms = (tally->confirming >> k & 1) != 0;

        if (replica_is_provisional(p, k)) {
            silent += !confirms;
        } else {
            originals++;
            lead += confirms ? 1 : -1;
        }
    }
    const int promoted_max = MIN(originals, p->replica_count - originals) - 1;

    return originals > 2 && promoted_max > 0 && lead < MIN(silent, promoted_max);
}

/* During a reassignment, neither the old nor the new replicas may have a majority of others. */
static bool is_confirmed(const struct image_partition *p, const struct tally *tally)
{
    int old_lead = 0, new_lead = 0;

    for (int32_t k = 0; k < p->replica_count; k++) {
        const bool joins = image_replica_joins(p, k), leaves = image_replica_leaves(p, k);
        const int vote = (tally->confirming >> k & 1) != 0 ? 1 : -1;

        old_lead += !joins || leaves ? vote : 0;
        new_lead += joins || !leaves ? vote : 0;
    }
    return tally->leader_count == 1 &&
           (tally->leader->is_only_voter ||
            (old_lead >= 0 && new_lead >= 0 && !may_be_outvoted(p, tally))) &&
           tally->leader->epoch >= p->takeover.forced_term;
}

static enum err save_topic(const struct image_topic *t, const struct tally *tallies,
                           struct arena *arena, struct saved_ends_topic *out)
{
    *out = (struct saved_ends_topic){
        .topic_id = t->id, .partitions = saved_ends_partitions_new(arena, t->partition_count)};
    for (int32_t p = 0; p < out->partitions.len; p++) {
        const struct cut_checkpoint_response_replica *leader = tallies[p].leader;

        if (leader == NULL || !is_confirmed(&t->partitions[p], &tallies[p])) {
            return no_leader(t, p);
        }
        out->partitions.at[p] = (struct saved_ends_partition){
            .start_offset = leader->start_offset,
            .end_offset = leader->end_offset,
            .last_epoch = leader->last_epoch,
            .open = saved_ends_transactions_new(arena, leader->open.len)};
        for (int32_t i = 0; i < out->partitions.at[p].open.len; i++) {
            out->partitions.at[p].open.at[i].producer_id = leader->open.at[i].producer_id;
            out->partitions.at[p].open.at[i].first_offset = leader->open.at[i].first_offset;
        }
    }
    return OK;
}

enum err cut_ends_write(struct core *c, const struct cut_ends *in, struct cluster_checkpoint *cp)
{
    const int32_t topic_count = image_topic_count(in->image);
    struct arena *arena = in->arena;
    struct tally **tallies = ARENA_ARRAY(arena, struct tally *, topic_count);
    ARRAY_OF(struct saved_ends_topic) sections[ENDS_SECTIONS] = {0};

    for (int32_t i = 0; i < topic_count && !arena->exhausted; i++) {
        tallies[i] =
            ARENA_ARRAY(arena, struct tally, image_topic_at(in->image, i)->partition_count);
    }
    for (int32_t i = 0; i < 2 * in->report_count && !arena->exhausted; i++) {
        count_report(in->image, tallies, &in->reports[i % in->report_count], i < in->report_count);
    }
    for (int32_t i = 0; i < topic_count && !arena->exhausted; i++) {
        const struct image_topic *t = image_topic_at(in->image, i);
        const int at = t->id.at[sizeof(t->id.at) - 1] % ENDS_SECTIONS;
        struct saved_ends_topic saved = {0};

        TRY(is_needed(in->image, t) ? save_topic(t, tallies[i], arena, &saved) : OK);
        if (definitions_has_topic(in->image, t)) {
            struct saved_ends_topic *added = ARRAY_ADD(arena, &sections[at]);

            if (added != NULL) {
                *added = saved;
            }
        }
    }
    for (int32_t i = 0; i < ENDS_SECTIONS; i++) {
        const struct saved_ends ends = {.topics = {sections[i].at, sections[i].len}};
        const struct bytes data = message_bytes(arena, &saved_ends_message, 0, &ends);

        if (arena->exhausted) {
            return fail(ERR_NOMEM, "out of memory for the end offsets");
        }
        TRY(ends.topics.len > 0 ? checkpoint_put(c, cp, SECTION_ENDS, i, data) : OK);
    }
    return OK;
}
