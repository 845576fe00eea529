/* tools/commands/cmd_link_verify.c: `weir link verify` reads both clusters and compares every record.
 *
 * It compares the offsets that both sides have, up to the offset at which copying ended. Each cluster compacts on its own schedule, so
 * in a compacted topic a record may be on one side only, and batches may be cut differently. A partition with such records, or
 * with transactions, is read again as a read_committed consumer reads it.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/record_batch.h"
#include "tools/admin/configs.h"
#include "tools/links/last_values.h"
#include "tools/links/link_source.h"

enum { TOPIC_BYTES_MAX = 256 << 20, PROGRESS_US = 5 * 1000 * 1000, PROGRESS_RECORDS = 4096 };

enum verdict { EQUAL, UNKNOWN, DIFFERENT };

struct comparison {
    struct cli *cli;
    struct topic_side source, local;
    const struct describe_links_response_mirror *mirror;
    const struct cluster_offset *source_stable, *local_stable;
    bool is_compacted;
    int32_t partition;
    int64_t
        from; /* a batch that begins earlier may have been rewritten without its deleted records */
    bool may_look_different; /* a consumer of this partition may see a difference */
    int64_t compared, one_sided, not_copied;
    enum verdict verdict;
    struct bytes detail; /* the first difference or failure */
    uint64_t *shown_us;
};

static void conclude(struct comparison *x, enum verdict verdict, struct bytes detail)
{
    if (verdict > x->verdict) {
        x->verdict = verdict;
        x->detail = detail;
    }
}

static void differ_at(struct comparison *x, int64_t offset, const char *what, const char *more)
{
    if (x->verdict != DIFFERENT) {
        conclude(x, DIFFERENT,
                 arena_format(x->cli->arena, "partition %d, offset %" PRId64 ": %s%s", x->partition,
                              offset, what, more));
    }
}

static void show_progress(const struct comparison *x)
{
    const uint64_t now_us = env_now_us(x->cli->env);

    if (now_us - *x->shown_us >= PROGRESS_US) {
        cli_note(x->cli, "comparing %.*s: partition %d of %d, %" PRId64 " records",
                 BYTES_ARG(x->mirror->name), x->partition + 1, x->mirror->partitions.len,
                 x->compared);
        *x->shown_us = now_us;
    }
}

static enum err compare_records(void *context, const struct consumed *source,
                                const struct consumed *local)
{
    struct comparison *x = context;

    x->may_look_different = x->may_look_different || source == NULL || local == NULL ||
                            batch_is_transactional(source->batch);
    if (source == NULL || local == NULL) {
        x->one_sided++;
        if (!x->is_compacted) {
            differ_at(x, source != NULL ? source->offset : local->offset, "the record is only on ",
                      source != NULL ? "the source" : "this cluster");
        }
        return OK;
    }
    const char *field = records_difference(source, local);
    if (field != NULL) {
        differ_at(x, source->offset, "different ", field);
    } else if (!x->is_compacted && source->batch->base_offset >= x->from &&
               (source->batch->crc != local->batch->crc ||
                source->batch->base_offset != local->batch->base_offset)) {
        differ_at(x, source->offset, "different ", "batch");
    }
    if (x->compared++ % PROGRESS_RECORDS == 0) {
        show_progress(x);
    }
    return OK;
}

static enum err compare_outcomes(void *context, const struct consumed *source,
                                 const struct consumed *local)
{
    if (source != NULL && local == NULL) {
        differ_at(context, source->offset, "the record is committed only on ", "the source");
    } else if (source == NULL && local != NULL) {
        differ_at(context, local->offset, "the record is committed only on ", "this cluster");
    }
    return OK;
}

/* Returns 0 if the option is invalid. */
static size_t keys_max(const struct cli *c)
{
    int64_t count = 0;

    return cli_number(c, CLI_OPT_MAX_KEYS, LAST_VALUES_KEYS_MAX, &count) ? (size_t)MAX(count, 0)
                                                                         : 0;
}

static enum err compare_keys(struct comparison *x, int64_t from, int64_t to)
{
    struct last_values v = {.source = &x->source,
                            .local = &x->local,
                            .partition = x->partition,
                            .from = from,
                            .to = to,
                            .has_local_writes = link_mirror_has_ended(x->mirror) &&
                                                x->local.ends[x->partition].offset > to,
                            .keys_max = keys_max(x->cli)};

    TRY(last_values_compare(&v));
    if (v.differing > 0) {
        conclude(x, DIFFERENT,
                 arena_format(x->cli->arena,
                              "partition %d: the last committed value differs for %" PRId64
                              " keys, such as that of offset %" PRId64 " on %s",
                              x->partition, v.differing, v.first_offset,
                              v.is_first_local ? "this cluster" : "the source"));
    }
    return OK;
}

static enum err compare_range(struct comparison *x, int64_t from, int64_t to)
{
    const int32_t p = x->partition;
    struct partition_cursor source = {.side = &x->source, .from = from, .to = to},
                            local = {.side = &x->local, .from = from, .to = to};

    x->from = from;
    x->may_look_different = false;
    TRY(partition_pair_walk(p, source, local, compare_records, x));
    if (to == x->source.ends[p].offset &&
        MAX(x->local_stable[p].offset, from) < MIN(x->source_stable[p].offset, to)) {
        differ_at(x, x->local_stable[p].offset, "the transaction has ended only on ", "the source");
    }
    if (!x->may_look_different || x->verdict == DIFFERENT) {
        return OK;
    }
    source.to = local.to = MIN(to, MIN(x->source_stable[p].offset, x->local_stable[p].offset));
    source.reading = local.reading = READ_COMMITTED;
    return x->is_compacted ? compare_keys(x, from, source.to)
                           : partition_pair_walk(p, source, local, compare_outcomes, x);
}

static void compare_partition(struct comparison *x)
{
    const int32_t p = x->partition;
    const int64_t source_end = x->source.ends[p].offset;
    int64_t end = x->local.ends[p].offset;

    if (link_mirror_has_ended(x->mirror)) {
        if (p >= x->mirror->partitions.len || x->mirror->partitions.at[p].copy_end_offset < 0) {
            conclude(x, UNKNOWN, BYTES("the offset at which copying ended is not known yet"));
            return;
        }
        end = MIN(end, x->mirror->partitions.at[p].copy_end_offset);
    }
    if (end > source_end) {
        differ_at(x, source_end, "the source ends here, before the copy does", "");
    } else if (end < source_end && link_mirror_has_ended(x->mirror)) {
        differ_at(x, end, "the source has records after the end of the copy", "");
    }
    x->not_copied += MAX(source_end - MAX(end, x->source.starts[p].offset), (int64_t)0);
    const int64_t from = MAX(x->source.starts[p].offset, x->local.starts[p].offset);
    const int64_t to = MIN(end, source_end);
    if (x->local.starts[p].offset > x->source.starts[p].offset && x->source.starts[p].offset < to) {
        x->one_sided += MIN(from, to) - x->source.starts[p].offset;
        if (x->detail.len == 0) {
            x->detail = arena_format(
                x->cli->arena, "partition %d starts at offset %" PRId64 ", later than its source",
                p, from);
        }
    }
    if (x->local.starts[p].offset < MIN(from, end) && x->detail.len == 0) {
        x->detail = arena_format(
            x->cli->arena, "partition %d starts at offset %" PRId64 ", earlier than its source", p,
            x->local.starts[p].offset);
    }
    if (compare_range(x, from, to) != OK) {
        conclude(x, UNKNOWN, arena_format(x->cli->arena, "partition %d: %s", p, err_reason()));
    }
}

static bool is_compacted(struct cli *c, struct bytes topic)
{
    struct describe_configs_response_config policy;

    return configs_find(c, &(struct configs_target){CONFIGS_TOPIC, topic, CLIENT_ANY_BROKER},
                        BYTES("cleanup.policy"), &policy) == OK &&
           policy.value.len > 0 && strstr(cli_cstr(c->arena, policy.value), "compact") != NULL;
}

/* This cluster's ends are listed first, so that they cannot be beyond those of a source that grows. The source's ends are listed last, so
 * that they include the markers that moved its last stable offsets. */
static enum err load_sides(struct comparison *x, struct cli *source, struct arena *arena)
{
    TRY(topic_side_load(x->cli, arena, x->mirror->name, &x->local));
    TRY(topic_side_stable_ends(&x->local, arena, &x->local_stable));
    TRY(topic_side_load(source, arena, x->mirror->name, &x->source));
    TRY(topic_side_stable_ends(&x->source, arena, &x->source_stable));
    return topic_side_refresh_ends(&x->source, arena);
}

static void compare_topic(struct comparison *x, struct cli *source, struct arena *arena)
{
    const struct bytes name = x->mirror->name;

    if (load_sides(x, source, arena) != OK) {
        conclude(x, UNKNOWN, arena_format(x->cli->arena, "%s", err_reason()));
        return;
    }
    if (!uuid_is_zero(x->mirror->source_topic_id) && !uuid_is_zero(x->source.topic.topic_id) &&
        !uuid_equal(x->mirror->source_topic_id, x->source.topic.topic_id)) {
        conclude(x, DIFFERENT, BYTES("the source's topic was deleted and created again"));
        return;
    }
    const int32_t here = x->local.topic.partitions.len, there = x->source.topic.partitions.len;
    if (here < there) {
        conclude(x, DIFFERENT,
                 arena_format(x->cli->arena, "%d partitions on the source, %d here", there, here));
    }
    x->is_compacted = is_compacted(x->cli, name) || is_compacted(source, name);
    for (x->partition = 0; x->partition < MIN(here, there) && x->verdict != UNKNOWN;
         x->partition++) {
        compare_partition(x);
    }
    if (link_mirror_is(x->mirror, "stopped")) {
        conclude(x, DIFFERENT,
                 arena_format(x->cli->arena, "the mirror has stopped: %.*s",
                              BYTES_ARG(x->mirror->stop_reason)));
    }
}

static int compare_topics(struct cli *c, struct cli *source,
                          const struct describe_links_response_link *link)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT},
                                                {"COMPARED", "compared", CLI_NUMBER},
                                                {"ONE-SIDED", "one_sided", CLI_NUMBER},
                                                {"NOT-COPIED", "not_copied", CLI_NUMBER},
                                                {"DETAIL", "detail", CLI_TEXT}};
    static const char *const results[] = {"equal", "unknown", "different"};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    int32_t counts[COUNT_OF(results)] = {0};
    uint64_t shown_us = env_now_us(c->env);
    struct arena arena;

    arena_init(&arena, TOPIC_BYTES_MAX);
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        struct comparison x = {.cli = c, .mirror = &link->mirrors.at[i], .shown_us = &shown_us};

        arena_reset(&arena);
        compare_topic(&x, source, &arena);
        counts[x.verdict]++;
        cli_cell(t, x.mirror->name);
        cli_cell(t, bytes_of(results[x.verdict]));
        cli_cell_number(t, x.compared);
        cli_cell_known(t, x.verdict == UNKNOWN ? -1 : x.one_sided);
        cli_cell_known(t, x.verdict == UNKNOWN ? -1 : x.not_copied);
        link_cell_text(t, x.detail);
    }
    arena_deinit(&arena);
    const int exit = cli_table_end(t);
    if (counts[EQUAL] == link->mirrors.len) {
        return exit;
    }
    return cli_fail(c, counts[DIFFERENT] > 0 ? CLI_CHECK : CLI_PARTLY,
                    "of %d topics, %d differ and %d could not be compared", link->mirrors.len,
                    counts[DIFFERENT], counts[UNKNOWN]);
}

int command_link_verify(struct cli *c)
{
    return keys_max(c) == 0 ? cli_fail(c, CLI_USAGE, "--max-keys must be at least 1")
                            : link_with_source(c, compare_topics);
}
