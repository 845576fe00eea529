/* tools/links/reversal_plan.c: finds the offset at which the two logs of each partition diverge.
 *
 * Usually they are equal up to the offset at which copying ended. If the last copied record differs, or the mirror had stopped before,
 * nothing is assumed, and they are compared from their starts.
 *
 * A compacted partition is emptied instead of truncated. A record that is removed may have replaced an older value of its key, on any
 * replica, and only the new cluster still has that value. It is also emptied if it may have missed a tombstone, because the mirror would
 * stop for that (broker/links/mirror_gaps.c).
 */
#include "tools/links/reversal_plan.h"

#include "protocol/record_batch.h"
#include "protocol/retention_settings.h"
#include "schema/fetch.h"
#include "tools/admin/configs.h"

enum {
    SCRATCH_BYTES_MAX = 1 << 30,
    FETCH_VERSION_WITH_NAMES = 12,
    CATCH_UP_SHARE = 4, /* a quarter of delete.retention.ms is left for the copying */
};

/* ---- where the logs diverge ---- */

static int64_t copy_end(const struct reversal_plan *x, int32_t partition)
{
    const struct describe_links_response_partitions *copied = &x->mirror->partitions;

    return partition < copied->len && partition < x->new.topic.partitions.len
               ? MAX(copied->at[partition].copy_end_offset, (int64_t)0)
               : 0;
}

static enum err note_difference(void *differs, const struct consumed *old,
                                const struct consumed *new)
{
    *(bool *)differs |= old != NULL && new != NULL &&records_difference(old, new) != NULL;
    return OK;
}

static enum err has_diverged(const struct reversal_plan *x, int32_t partition, bool *out)
{
    const int64_t end = copy_end(x, partition);

    *out = bytes_equal(x->mirror->stop_reason, BYTES("diverged")) ||
           bytes_equal(x->mirror->stop_reason, BYTES("extra-records")) ||
           x->old.ends[partition].offset < end;
    if (*out || end <= x->old.starts[partition].offset || end <= x->new.starts[partition].offset) {
        return OK;
    }
    return partition_pair_walk(
        partition, (struct partition_cursor){.side = &x->old, .from = end - 1, .to = end},
        (struct partition_cursor){.side = &x->new, .from = end - 1, .to = end}, note_difference,
        out);
}

/* Lowers *from to the first offset of the transactions that the failover aborted. Their markers follow the copied records, so a
 * read_committed fetch at that offset lists them. */
static enum err include_aborted(const struct topic_side *new, struct arena *scratch,
                                int32_t partition, int64_t *from)
{
    struct fetch_request rq;
    struct fetch_response rs;
    struct client_call call = {.broker = new->ends[partition].leader,
                               .api = API_FETCH,
                               .version_max = FETCH_VERSION_WITH_NAMES,
                               .request = &rq,
                               .response = &rs};

    fetch_request_init(&rq);
    rq.isolation_level = CLUSTER_READ_COMMITTED;
    rq.topics = fetch_request_topics_new(scratch, 1);
    struct fetch_request_partitions partitions = fetch_request_partitions_new(scratch, 1);
    if (scratch->exhausted) {
        return fail(ERR_NOMEM, "out of memory");
    }
    partitions.at[0].partition = partition;
    partitions.at[0].fetch_offset = *from;
    partitions.at[0].partition_max_bytes = 1 << 20;
    rq.topics.at[0].topic = new->topic.name;
    rq.topics.at[0].partitions = partitions;
    TRY(client_do(new->cli->client, &call, scratch));
    if (rs.responses.len != 1 || rs.responses.at[0].partitions.len != 1 ||
        rs.responses.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        return fail(ERR_CLOSED, "%.*s refused a fetch of partition %d",
                    BYTES_ARG(cli_bootstrap(new->cli)), partition);
    }
    const struct fetch_response_partition *fetched = &rs.responses.at[0].partitions.at[0];
    for (int32_t i = 0; i < fetched->aborted_transactions.len; i++) {
        *from = MIN(*from, fetched->aborted_transactions.at[i].first_offset);
    }
    return OK;
}

struct common_prefix {
    int64_t end; /* offset after the last equal batch; 0 if there is none */
    bool has_ended, allows_gaps;
};

static enum err extend_prefix(void *context, const struct consumed *old, const struct consumed *new)
{
    struct common_prefix *p = context;

    if (old == NULL || new == NULL) {
        p->has_ended |= !p->allows_gaps;
        return OK;
    }
    const int64_t batch_end = batch_next_offset(old->batch);

    p->has_ended |=
        records_difference(old, new) != NULL || batch_end != batch_next_offset(new->batch);
    p->end = !p->has_ended && old->offset + 1 == batch_end ? batch_end : p->end;
    return OK;
}

static enum err find_common_end(const struct reversal_plan *x, int32_t partition, bool is_compacted)
{
    struct partition_reversal *p = &x->partitions[partition];
    const int64_t to = MIN(x->old.ends[partition].offset, copy_end(x, partition));
    const int64_t from = MAX(x->old.starts[partition].offset, p->older_end);
    struct common_prefix prefix = {.allows_gaps = is_compacted};

    TRY(partition_pair_walk(partition,
                            (struct partition_cursor){.side = &x->old, .from = from, .to = to},
                            (struct partition_cursor){.side = &x->new, .from = from, .to = to},
                            extend_prefix, &prefix));
    p->common_end = prefix.end;
    return OK;
}

struct transaction_scan {
    struct buf open;   /* struct open_transaction */
    int64_t busy_from; /* since this offset, some transaction has always been open */
};

static enum err follow_transactions(void *context, const struct consumed *old,
                                    const struct consumed *new)
{
    struct transaction_scan *s = context;
    struct open_transaction *open = (void *)s->open.at;
    const struct open_transaction begun = {old->batch->producer_id, old->batch->base_offset};
    const size_t count = s->open.len / sizeof(*open);
    size_t at = 0;

    (void)new;
    while (at < count && open[at].producer_id != begun.producer_id) {
        at++;
    }
    if (batch_is_control(old->batch) && at < count) {
        open[at] = open[count - 1];
        s->open.len -= sizeof(*open);
    } else if (!batch_is_control(old->batch) && batch_is_transactional(old->batch) && at == count) {
        s->busy_from = count == 0 ? begun.first_offset : s->busy_from;
        return buf_add(&s->open, (struct bytes){(const uint8_t *)&begun, sizeof(begun)});
    }
    return OK;
}

/* Reads the old log to find the transactions that were open at the common end, because the new cluster may have no trace of them.
 * It may not have the markers of other transactions either, so differs_from is set outside of every transaction. */
static enum err scan_transactions(const struct reversal_plan *x, int32_t partition,
                                  struct arena *arena)
{
    struct partition_reversal *p = &x->partitions[partition];
    const struct partition_cursor old = {
        .side = &x->old, .from = x->old.starts[partition].offset, .to = p->common_end};
    struct transaction_scan s = {0};

    buf_init(&s.open, SCRATCH_BYTES_MAX);
    enum err e =
        partition_pair_walk(partition, old, (struct partition_cursor){0}, follow_transactions, &s);

    p->open_count = s.open.len / sizeof(*p->open);
    p->open = ARENA_ARRAY(arena, struct open_transaction, p->open_count + 1);
    p->differs_from = p->open_count > 0 ? s.busy_from : p->common_end;
    if (p->open != NULL && p->open_count > 0) {
        memcpy(p->open, s.open.at, s.open.len);
    }
    buf_deinit(&s.open);
    return e == OK && p->open == NULL ? fail(ERR_NOMEM, "out of memory") : e;
}

bool reversal_was_copied(const struct partition_reversal *p, const struct consumed *record)
{
    bool was_copied =
        p->open != NULL && record->offset >= p->older_end && record->offset < p->common_end;

    for (size_t i = 0; was_copied && i < p->open_count; i++) {
        was_copied = p->open[i].producer_id != record->batch->producer_id ||
                     record->offset < p->open[i].first_offset;
    }
    return was_copied;
}

/* Finds the transactions that were open at the common end. The partition must be identical on both clusters up to that offset. */
static enum err find_open_transactions(const struct reversal_plan *x, int32_t i, bool is_compacted,
                                       struct arena *arena)
{
    struct partition_reversal *p = &x->partitions[i];
    struct arena scratch;

    if (p->common_end == 0 || p->common_end >= x->new.ends[i].offset) {
        return OK; /* the failover has written no marker */
    }
    if (!is_compacted && p->common_end >= x->new.starts[i].offset) {
        arena_init(&scratch, SCRATCH_BYTES_MAX);
        enum err e = include_aborted(&x->new, &scratch, i, &p->differs_from);

        arena_deinit(&scratch);
        if (e != OK || p->older_end == 0 || p->differs_from > p->older_end) {
            return e;
        }
    }
    return scan_transactions(x, i, arena);
}

static enum err count_record(void *count, const struct consumed *record,
                             const struct consumed *none)
{
    (void)record;
    (void)none;
    ++*(int64_t *)count;
    return OK;
}

/* Sets *out if the old cluster could miss a tombstone: the new cluster has compacted records written since the
 * failover, and enough time has passed for a tombstone to expire. */
static enum err may_miss_tombstones(const struct reversal_plan *x, int32_t i, bool *out)
{
    const int64_t copied = copy_end(x, i);
    int64_t count = 0;

    *out = x->can_truncate && x->is_compacted && copied > x->old.starts[i].offset &&
           env_wall_ms(x->old.cli->env) - x->mirror->state_ms >
               x->tombstone_ms - x->tombstone_ms / CATCH_UP_SHARE;
    if (!*out) {
        return OK;
    }
    const struct partition_cursor new = {
        .side = &x->new, .from = MAX(copied, x->new.starts[i].offset), .to = x->new.ends[i].offset};

    TRY(partition_pair_walk(i, new, (struct partition_cursor){0}, count_record, &count));
    *out = count < new.to - new.from;
    return OK;
}

/* Loads x->rewritten_ends from the leaders of the old topic, the first time that a partition must be truncated. */
static enum err load_rewritten_ends(struct reversal_plan *x, struct arena *arena)
{
    const struct describe_links_request rq = {.rewritten_topic = x->old.topic.name};
    const int32_t count = x->old.topic.partitions.len;

    if (x->rewritten_ends != NULL) {
        return OK;
    }
    bool *is_known = ARENA_ARRAY(arena, bool, count);

    x->rewritten_ends = ARENA_ARRAY(arena, int64_t, count);
    TRY(arena->exhausted ? fail(ERR_NOMEM, "out of memory") : OK);
    for (int32_t i = 0; x->can_truncate && i < count; i++) {
        struct describe_links_response rs = {0};
        struct client_call call = {.broker = x->old.ends[i].leader,
                                   .api = API_DESCRIBE_LINKS,
                                   .request = &rq,
                                   .response = &rs};

        TRY(is_known[i] ? OK : client_do(x->old.cli->client, &call, arena));
        for (int32_t k = 0; k < MIN(count, rs.rewritten_ends.len); k++) {
            is_known[k] |= x->old.ends[k].leader == x->old.ends[i].leader;
            x->rewritten_ends[k] = MAX(x->rewritten_ends[k], rs.rewritten_ends.at[k]);
        }
    }
    return OK;
}

static enum err compare_partition(struct reversal_plan *x, int32_t i, bool is_compacted,
                                  struct arena *arena)
{
    struct partition_reversal *p = &x->partitions[i];
    const int64_t copied = copy_end(x, i), end = x->old.ends[i].offset;
    bool is_diverged, is_stale = false;

    *p = (struct partition_reversal){.differs_from = copied, .common_end = copied, .new_end = end};
    if (copied > 0) {
        p->older_end =
            MIN(MAX(x->new.starts[i].offset, x->mirror->partitions.at[i].lost_to), copied);
    }
    TRY(has_diverged(x, i, &is_diverged));
    TRY(is_diverged || end != copied ? OK : may_miss_tombstones(x, i, &is_stale));
    if (is_diverged) {
        TRY(find_common_end(x, i, is_compacted));
        TRY(scan_transactions(x, i, arena));
    } else if (end != copied || is_stale || !x->can_truncate) {
        TRY(find_open_transactions(x, i, is_compacted, arena));
    }
    if (is_compacted && !x->is_compacted) {
        p->older_end =
            MAX(p->older_end, p->common_end); /* only the old cluster has the replaced values */
    }
    if (is_diverged || is_stale || end != copied) {
        TRY(load_rewritten_ends(x, arena));
        x->can_continue = false;
        p->new_end =
            x->is_compacted || p->differs_from <= x->rewritten_ends[i] ? 0 : p->differs_from;
    }
    return OK;
}

/* ---- what stays ---- */

static enum err read_settings(const struct topic_side *side, struct arena *arena,
                              struct describe_configs_response_configs *out)
{
    struct arena *command_arena = side->cli->arena;

    side->cli->arena = arena;
    enum err e = configs_read(
        side->cli, &(struct configs_target){CONFIGS_TOPIC, side->topic.name, CLIENT_ANY_BROKER},
        out);

    side->cli->arena = command_arena;
    return e;
}

static struct bytes value_of(struct describe_configs_response_configs settings, const char *name)
{
    for (int32_t i = 0; i < settings.len; i++) {
        if (bytes_equal(settings.at[i].name, bytes_of(name))) {
            return settings.at[i].value;
        }
    }
    return BYTES("");
}

static bool compacts(struct describe_configs_response_configs settings)
{
    return cleanup_policy_has(value_of(settings, "cleanup.policy"), "compact");
}

static int64_t tombstone_ms(struct describe_configs_response_configs settings)
{
    int64_t ms = 0;

    return bytes_to_i64(value_of(settings, "delete.retention.ms"), &ms) == OK ? ms : 0;
}

/* Sets *is_compacted if either cluster compacts the topic. */
static enum err compare_settings(struct reversal_plan *x, struct arena *arena, bool *is_compacted)
{
    struct describe_configs_response_configs old, new;

    TRY(read_settings(&x->old, arena, &old));
    TRY(read_settings(&x->new, arena, &new));
    x->is_compacted = compacts(old);
    *is_compacted = x->is_compacted || compacts(new);
    x->tombstone_ms = MIN(tombstone_ms(old), tombstone_ms(new));
    x->local_settings = BYTES("");
    for (int32_t i = 0; i < old.len; i++) {
        const struct describe_configs_response_config *own = &old.at[i];

        if (own->config_source == CONFIGS_FROM_TOPIC && setting_is_local(own->name)) {
            x->local_settings = arena_format(arena, "%.*s, %.*s=%.*s", BYTES_ARG(x->local_settings),
                                             BYTES_ARG(own->name), BYTES_ARG(own->value));
        }
        for (int32_t k = 0; k < new.len; k++) {
            if (bytes_equal(own->name, new.at[k].name) &&
                setting_deletes_more(own->name, own->value, new.at[k].value)) {
                x->shorter_setting = own->name;
            }
        }
    }
    return OK;
}

/* Kafka Streams deletes the records of a repartition topic once it has processed them. Nothing else ever deletes them. */
static bool is_repartition_topic(struct bytes name)
{
    return bytes_ends_with(bytes_slice(name, 1, SIZE_MAX), BYTES("-repartition"));
}

static void decide_kept(struct reversal_plan *x, int32_t i)
{
    struct partition_reversal *p = &x->partitions[i];
    const int64_t start = x->old.starts[i].offset;
    const bool keeps_older = !is_repartition_topic(x->old.topic.name);

    if (!x->can_truncate) {
        p->new_end = x->can_continue ? p->new_end : 0;
        p->removed_from = keeps_older ? start : MAX(start, p->older_end);
        return;
    }
    const int64_t older = keeps_older ? MAX(MIN(p->older_end, p->new_end) - start, 0) : 0;

    p->removed_from = MAX(p->new_end, start);
    p->kept_end = x->shorter_setting.at != NULL ? p->new_end : older > 0 ? start + older : 0;
    x->kept_offsets += older;
    x->emptied_count += p->new_end == 0 && p->differs_from > start;
    x->rewinds |= MAX(p->new_end, x->new.starts[i].offset) < p->common_end;
    x->has_gap |= !x->can_continue && p->new_end > 0 && p->new_end < x->new.starts[i].offset;
}

enum err reversal_plan_make(struct reversal_plan *x, struct arena *arena)
{
    const int32_t count = x->old.topic.partitions.len;
    bool is_compacted = false;

    if (x->can_truncate && count > x->new.topic.partitions.len) {
        err_crumbs_reset();
        return fail(ERR_USAGE,
                    "it has %d partitions here and %d on the new cluster; add the missing ones "
                    "there with 'weir topic add-partitions'",
                    count, x->new.topic.partitions.len);
    }
    TRY(compare_settings(x, arena, &is_compacted));
    x->partitions = ARENA_ARRAY(arena, struct partition_reversal, count);
    if (arena->exhausted) {
        return fail(ERR_NOMEM, "out of memory");
    }
    x->can_continue = x->stopped == NULL && count <= x->new.topic.partitions.len;
    for (int32_t i = 0; i < count; i++) {
        TRY(compare_partition(x, i, is_compacted, arena));
    }
    for (int32_t i = 0; i < count; i++) {
        decide_kept(x, i);
    }
    return OK;
}
