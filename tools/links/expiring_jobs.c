/* tools/links/expiring_jobs.c: reads the backlogs that the notes of broker/links/finished_jobs.c name.
 *
 * After a restart or a failed round the notes may be old or lost. Then any job may be finished, so it reads all backlogs.
 */
#include "tools/links/expiring_jobs.h"

#include "protocol/job_expiry.h"
#include "protocol/link_notes.h"
#include "tools/admin/group_view.h"
#include "tools/admin/share_group.h"
#include "tools/links/partition_pair.h"

enum { LONG_BACKLOG = 100000 }; /* offsets; reading more is announced */

struct expiry_check {
    struct cli *cli;
    const struct describe_links_response_link *link;
    struct string_array notes;
    bool is_known; /* the notes name every topic with finished jobs */
    int64_t now_ms, ttl_ms;
    bool expires;
};

/* Returns an empty name for any other note. */
static struct bytes topic_of(struct bytes note, struct bytes prefix)
{
    if (!bytes_starts_with(note, prefix)) {
        return BYTES("");
    }
    const struct bytes rest = bytes_slice(note, prefix.len, note.len);

    return bytes_slice(rest, 0, (size_t)MAX(bytes_find(rest, ' '), 0));
}

static int refuse(struct cli *c, struct bytes why)
{
    return cli_fail(c, CLI_REFUSED,
                    "nothing was changed. %.*s\n  accept that with 'weir link failover --force', "
                    "and check those dead letters before you redrive them",
                    BYTES_ARG(cli_plain(c->arena, why)));
}

static bool may_have_finished(const struct expiry_check *x, struct bytes topic)
{
    bool may = !x->is_known;

    for (int32_t i = 0; !may && i < x->notes.len; i++) {
        may = bytes_equal(topic, topic_of(x->notes.at[i], BYTES(LINK_NOTE_REPEATED)));
    }
    return may && link_fails_over(x->cli, x->link, topic);
}

static enum err read_partition(struct expiry_check *x, const struct topic_side *side,
                               int32_t partition, int64_t start)
{
    struct partition_cursor k = {.side = side,
                                 .from = MAX(start, side->starts[partition].offset),
                                 .to = side->ends[partition].offset,
                                 .reading = READ_RECORDS};
    enum err e = partition_cursor_open(&k, partition);

    if (k.to - k.from > LONG_BACKLOG) {
        cli_note(x->cli, "checking the expiry of %" PRId64 " jobs in %.*s[%d]; --force skips that",
                 k.to - k.from, BYTES_ARG(side->topic.name), partition);
    }
    for (; e == OK && !x->expires && !k.has_ended; k.has_record = false) {
        e = partition_cursor_fill(&k);
        const struct record job = {.headers = k.record.headers,
                                   .header_count = k.record.header_count};

        x->expires =
            k.has_record && job_expires_soon(&job, k.record.timestamp_ms, x->ttl_ms, x->now_ms);
    }
    partition_cursor_close(&k);
    return e;
}

static enum err read_topic(struct expiry_check *x,
                           const struct describe_share_group_offsets_response_topic *t)
{
    struct topic_side side = {0};

    for (int32_t i = 0; !x->expires && i < t->partitions.len; i++) {
        const struct describe_share_group_offsets_response_partition *p = &t->partitions.at[i];

        if (p->lag == 0 && p->error_code == KAFKA_NONE) {
            continue;
        }
        TRY(side.ends == NULL ? topic_side_load(x->cli, x->cli->arena, t->topic_name, &side) : OK);
        if (p->partition_index >= 0 && p->partition_index < side.topic.partitions.len) {
            TRY(read_partition(x, &side, p->partition_index, p->start_offset));
        }
    }
    return OK;
}

static enum err read_group(struct expiry_check *x, struct bytes group)
{
    const struct configs_target target = {CONFIGS_GROUP, group, CLIENT_ANY_BROKER};
    struct describe_share_group_offsets_response_topics topics = {0};
    struct describe_configs_response_config letters, expired, ttl;

    TRY(configs_find(x->cli, &target, SHARE_DLQ_TOPIC, &letters));
    TRY(configs_find(x->cli, &target, BYTES("weir.share.expired"), &expired));
    if (letters.value.len == 0 || bytes_equal(expired.value, BYTES("drop"))) {
        return OK;
    }
    TRY(configs_find(x->cli, &target, BYTES("weir.share.ttl.ms"), &ttl));
    x->ttl_ms = -1;
    TRY(ttl.value.len > 0 ? bytes_to_i64(ttl.value, &x->ttl_ms) : OK);
    TRY(share_group_describe(x->cli, group, -1, &topics));
    for (int32_t i = 0; i < topics.len; i++) {
        TRY(may_have_finished(x, topics.at[i].topic_name) ? read_topic(x, &topics.at[i]) : OK);
    }
    return OK;
}

static int check_groups(struct expiry_check *x)
{
    struct cli *c = x->cli;
    const int argument_count = c->argument_count;
    struct group_view view = {0};

    c->argument_count = 0; /* they would select groups */
    const int listed = group_view_load(c, 0, &view);

    c->argument_count = argument_count;
    if (listed != CLI_OK || view.homeless) {
        return refuse(c, BYTES("Not all groups can be listed, so finished jobs might expire here "
                               "and become dead letters."));
    }
    x->now_ms = env_wall_ms(c->env);
    for (int32_t i = 0; i < view.count; i++) {
        const struct bytes group = view.groups[i].name;
        const enum err e = view.groups[i].type == GROUP_SHARE ? read_group(x, group) : OK;

        if (e != OK || x->expires) {
            return refuse(
                c, arena_format(c->arena,
                                "The link cannot tell which jobs of share group %.*s the source "
                                "has finished. Some could expire here and become dead letters%s%s.",
                                BYTES_ARG(group), e == OK ? "" : ", and the check failed: ",
                                e == OK ? "" : err_reason()));
        }
    }
    return CLI_OK;
}

int link_check_expiring_jobs(struct cli *c)
{
    struct describe_links_response rs;

    if (cli_has(c, CLI_OPT_FORCE)) {
        return CLI_OK;
    }
    CLI_TRY(link_query_for_check(c, &rs));
    if (rs.links.len != 1 || link_skips(rs.links.at->skipped_steps, "queue-check") ||
        link_skips(rs.links.at->skipped_steps, "offsets")) {
        return CLI_OK;
    }
    const struct describe_links_response_step *step = link_find_step(rs.links.at, "offsets");
    struct expiry_check x = {.cli = c,
                             .link = rs.links.at,
                             .notes = step != NULL ? step->notes : (struct string_array){0},
                             .is_known =
                                 step != NULL && step->succeeded_ms >= 0 && step->failure.len == 0};

    for (int32_t i = 0; i < x.notes.len; i++) {
        if (link_fails_over(c, x.link, topic_of(x.notes.at[i], BYTES(LINK_NOTE_EXPIRING)))) {
            return refuse(c, x.notes.at[i]);
        }
        x.is_known &= !bytes_ends_with(x.notes.at[i], BYTES(LINK_NOTE_OMITTED));
    }
    for (int32_t i = 0; x.link->checkpoint_revision == 0 && i < x.link->mirrors.len; i++) {
        if (may_have_finished(&x, x.link->mirrors.at[i].name)) {
            return check_groups(&x);
        }
    }
    return CLI_OK;
}
