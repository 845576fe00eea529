/* tools/commands/cmd_link_verify.c: `weir link verify` reads both clusters and compares every record.
 *
 * It compares the offsets that both sides have, up to the offset at which copying ended. Each cluster compacts on its own schedule, so
 * in a compacted topic a record may be on one side only, and batches may be cut differently.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/record_batch.h"
#include "tools/admin/configs.h"
#include "tools/links/link_options.h"
#include "tools/links/partition_pair.h"

enum { TOPIC_BYTES_MAX = 256 << 20, PROGRESS_US = 5 * 1000 * 1000, PROGRESS_RECORDS = 4096 };

enum verdict { EQUAL, UNKNOWN, DIFFERENT };

struct comparison {
    struct cli *cli;
    struct topic_side source, local;
    const struct describe_links_response_mirror *mirror;
    bool is_compacted;
    int32_t partition;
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
        (void)cli_fail(x->cli, CLI_OK, "comparing %.*s: partition %d of %d, %" PRId64 " records",
                       BYTES_ARG(x->mirror->name), x->partition + 1, x->mirror->partitions.len,
                       x->compared);
        *x->shown_us = now_us;
    }
}

static enum err compare_records(void *context, const struct consumed *source,
                                const struct consumed *local)
{
    struct comparison *x = context;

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
    } else if (!x->is_compacted && (source->batch->crc != local->batch->crc ||
                                    source->batch->base_offset != local->batch->base_offset)) {
        differ_at(x, source->offset, "different ", "batch");
    }
    if (x->compared++ % PROGRESS_RECORDS == 0) {
        show_progress(x);
    }
    return OK;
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
    }
    if (partition_pair_walk(p,
                            (struct partition_cursor){.side = &x->source, .from = from, .to = to},
                            (struct partition_cursor){.side = &x->local, .from = from, .to = to},
                            compare_records, x) != OK) {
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

static void compare_topic(struct comparison *x, struct cli *source, struct arena *arena)
{
    const struct bytes name = x->mirror->name;

    /* This cluster's ends are listed first, so that they cannot be beyond those of a source that grows. */
    if (topic_side_load(x->cli, arena, name, &x->local) != OK ||
        topic_side_load(source, arena, name, &x->source) != OK) {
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
        link_cell_number(t, x.verdict == UNKNOWN ? -1 : x.one_sided);
        link_cell_number(t, x.verdict == UNKNOWN ? -1 : x.not_copied);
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

static int connect_source(const struct cli *c, struct cli *source,
                          const struct describe_links_response_link *link)
{
    struct bytes id = BYTES_NULL;

    if (!cli_has(c, CLI_OPT_SOURCE_CONFIG) && !cli_has(c, CLI_OPT_SOURCE) &&
        !bytes_equal(link->security, BYTES("PLAINTEXT"))) {
        return cli_fail(c, CLI_USAGE,
                        "the source needs %.*s, and brokers never reveal a link's login\n  add "
                        "--source-config FILE",
                        BYTES_ARG(link->security));
    }
    int exit = cli_connect(source);
    if (exit != CLI_OK) {
        return cli_fail(c, exit,
                        "this command reads the source itself; --source and --source-config say "
                        "how to reach it from here");
    }
    exit = link_cluster_id(source, &id);
    if (exit == CLI_OK && !bytes_equal(id, link->source_cluster_id)) {
        return cli_fail(c, CLI_REFUSED, "%.*s is cluster %.*s, but the link copies cluster %.*s",
                        BYTES_ARG(cli_bootstrap(source)), BYTES_ARG(id),
                        BYTES_ARG(link->source_cluster_id));
    }
    return exit;
}

int command_link_verify(struct cli *c)
{
    struct describe_links_response_link link;
    struct link_options o;
    struct cli *source = ARENA_NEW(c->arena, struct cli);

    if (source == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory");
    }
    int exit = link_options_read_source(c, &o);

    exit = exit == CLI_OK ? link_connect(c) : exit;
    exit = exit == CLI_OK ? link_describe(c, c->arena, c->arguments[0], &link) : exit;
    exit = exit == CLI_OK ? link_select_mirrors(c, &link) : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    if (link.mirrors.len == 0) {
        return cli_fail(c, CLI_CHECK, "link %.*s has no topics, so nothing was compared",
                        BYTES_ARG(link.name));
    }
    link_source_init(
        c, &o, o.link.bootstrap_servers.len > 0 ? o.link.bootstrap_servers : link.bootstrap_servers,
        source);
    exit = connect_source(c, source, &link);
    exit = exit == CLI_OK ? compare_topics(c, source, &link) : exit;
    link_source_close(source);
    return exit;
}
