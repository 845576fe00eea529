/* tools/commands/cmd_group_seek.c: `weir group seek`: moves what a group committed, after showing what that means.
 *
 * WHY      The most dangerous thing that is done to a group, and often in a hurry: so the plan comes first, a question on
 *          a terminal, and a file that puts everything back.
 * FORMAT   DELTA is negative for records that will be read again, positive for those that will be skipped. A position
 *          outside of the log becomes its start or end. A share group has further columns (tools/admin/share_reset.h).
 * FAILURE  While members are active nothing is done: they would overwrite it, and the coordinator refuses it.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/first_offsets.h"
#include "tools/admin/cluster.h"
#include "tools/admin/group_plan.h"
#include "tools/admin/group_text.h"
#include "tools/admin/share_reset.h"
#include "tools/admin/sqs_queue.h"
#include "tools/cli/cli_position.h"
#include "tools/cli/partition_list.h"

#include <stdio.h>
#include <stdlib.h>

struct seek {
    struct cli *cli;
    struct bytes group, undo, original; /* original: of --to-group */
    struct cli_position to;
    bool shifts;
    int64_t shift;
    struct partition_list partitions;
    struct group_view view;
    const struct group_view_group *found; /* NULL: there is no such group yet */
    struct group_plan plan;
    struct share_reset_effect *effects; /* one for each move; NULL unless it is a share group */
    int skipped;                        /* partitions of existing topics that cannot be reset now */
};

/* ---- which partitions ---- */

static int no_memory(struct seek *s)
{
    return cli_fail(s->cli, CLI_REFUSED, "out of memory for the plan");
}

static const struct group_offset *committed_at(const struct seek *s, struct bytes topic,
                                               int32_t partition)
{
    for (int32_t i = 0; s->found != NULL && i < s->found->offset_count; i++) {
        const struct group_offset *o = &s->found->offsets[i];
        if (o->partition == partition && bytes_equal(o->topic, topic) &&
            (o->committed >= 0 || marks_first_offset(o->metadata))) {
            return o;
        }
    }
    return NULL;
}

static enum err add_move(struct seek *s, struct bytes topic, int32_t partition, int32_t leader)
{
    const struct group_offset *o = committed_at(s, topic, partition);
    struct group_move m = {.topic = topic,
                           .partition = partition,
                           .leader = leader,
                           .old = o == NULL ? -1 : o->committed,
                           .old_metadata = o == NULL ? BYTES("") : o->metadata,
                           .to = -1,
                           .to_metadata = BYTES(""),
                           .start = -1,
                           .end = -1};

    if (marks_first_offset(m.old_metadata) || bytes_equal(m.old_metadata, FIRST_OFFSET_CHOSEN)) {
        m.to_metadata = FIRST_OFFSET_CHOSEN;
    }
    return group_plan_add(s->cli->arena, &s->plan, &m);
}

/* A topic may be named twice, and is meant once. */
static bool is_planned(const struct seek *s, struct bytes topic)
{
    for (int32_t i = 0; i < s->plan.count; i++) {
        if (bytes_equal(s->plan.moves[i].topic, topic)) {
            return true;
        }
    }
    return false;
}

/* All partitions of the topics that were named. */
static int add_topics(struct seek *s)
{
    struct metadata_response_topic t;
    struct bytes name;

    for (int n = 0; cli_value_at(s->cli, CLI_OPT_TOPIC, n, &name); n++) {
        CLI_TRY(cluster_topic(s->cli, s->cli->arena, name, &t));
        bool again = is_planned(s, t.name);
        for (int32_t i = 0; i < t.partitions.len && !again; i++) {
            const struct metadata_response_partition *p = &t.partitions.at[i];
            if (partition_list_has(&s->partitions, p->partition_index) &&
                add_move(s, t.name, p->partition_index, p->leader_id) != OK) {
                return no_memory(s);
            }
        }
    }
    return CLI_OK;
}

/* All that the group committed. */
static int add_committed(struct seek *s)
{
    for (int32_t i = 0; s->found != NULL && i < s->found->offset_count; i++) {
        const struct group_offset *o = &s->found->offsets[i];
        if ((o->committed < 0 && o->commit_error == KAFKA_NONE) ||
            !partition_list_has(&s->partitions, o->partition)) {
            continue;
        }
        if (o->leader < 0 || o->commit_error != KAFKA_NONE) {
            s->skipped += o->error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
            cli_note(s->cli, "%.*s[%d] is skipped: %s", BYTES_ARG(o->topic), o->partition,
                     kafka_error_info(o->error)->name);
        } else if (add_move(s, o->topic, o->partition, o->leader) != OK) {
            return no_memory(s);
        }
    }
    return CLI_OK;
}

/* ---- where to ---- */

static int ask_offsets(struct seek *s, int64_t at, int64_t *out)
{
    struct group_plan *p = &s->plan;
    struct cluster_offset *q = ARENA_ARRAY(s->cli->arena, struct cluster_offset, p->count);

    if (q == NULL) {
        return no_memory(s);
    }
    for (int32_t i = 0; i < p->count; i++) {
        q[i] = (struct cluster_offset){.topic = p->moves[i].topic,
                                       .partition = p->moves[i].partition,
                                       .leader = p->moves[i].leader,
                                       .at = at};
    }
    CLI_TRY(cli_check(s->cli,
                      cluster_offsets(s->cli->client, s->cli->arena, q, p->count, CLUSTER_READ_ALL),
                      "offsets"));
    for (int32_t i = 0; i < p->count; i++) {
        if (q[i].error != KAFKA_NONE) {
            struct bytes what =
                arena_format(s->cli->arena, "%.*s[%d]", BYTES_ARG(q[i].topic), q[i].partition);
            return cli_fail_kafka(s->cli, what, q[i].error, BYTES_NULL);
        }
        out[i] = q[i].offset;
    }
    return CLI_OK;
}

static int resolve_all(struct seek *s)
{
    struct group_plan *p = &s->plan;
    int64_t *starts = ARENA_ARRAY(s->cli->arena, int64_t, p->count);
    int64_t *ends = ARENA_ARRAY(s->cli->arena, int64_t, p->count);
    int64_t *times = ARENA_ARRAY(s->cli->arena, int64_t, p->count);

    if (starts == NULL || ends == NULL || times == NULL) {
        return no_memory(s);
    }
    int exit = ask_offsets(s, CLUSTER_OFFSET_START, starts);
    exit = exit == CLI_OK ? ask_offsets(s, CLUSTER_OFFSET_END, ends) : exit;
    if (exit == CLI_OK && s->to.kind == CLI_POSITION_TIME) {
        exit = ask_offsets(s, s->to.value, times);
    }
    for (int32_t i = 0; exit == CLI_OK && i < p->count; i++) {
        p->moves[i].start = starts[i];
        p->moves[i].end = ends[i];
        if (s->shifts && p->moves[i].old < 0) {
            return cli_fail(
                s->cli, CLI_NOT_FOUND,
                "%.*s[%d] has no committed offset to shift; use --to, or leave it out with -p",
                BYTES_ARG(p->moves[i].topic), p->moves[i].partition);
        }
        struct cli_position shifted = {CLI_POSITION_OFFSET,
                                       p->moves[i].old +
                                           MIN(s->shift, INT64_MAX - MAX(p->moves[i].old, 0))};
        p->moves[i].to =
            position_resolve(s->shifts ? &shifted : &s->to, starts[i], ends[i], times[i]);
    }
    return exit;
}

static int plan_position(struct seek *s)
{
    int exit = cli_has(s->cli, CLI_OPT_TOPIC) ? add_topics(s) : add_committed(s);

    if (exit == CLI_OK && s->plan.count == 0 && s->skipped > 0) {
        return CLI_REFUSED;
    }
    if (exit == CLI_OK && s->plan.count == 0) {
        return cli_fail(s->cli, CLI_NOT_FOUND,
                        "%.*s has no committed offsets to reset\n"
                        "  use --topic TOPIC to set its offsets for a topic",
                        BYTES_ARG(s->group));
    }
    return exit == CLI_OK ? resolve_all(s) : exit;
}

static bool is_selected(const struct seek *s, const struct group_offset *o)
{
    bool has_topic = !cli_has(s->cli, CLI_OPT_TOPIC);
    struct bytes name;

    for (int n = 0; !has_topic && cli_value_at(s->cli, CLI_OPT_TOPIC, n, &name); n++) {
        has_topic = bytes_equal(name, o->topic);
    }
    return has_topic && partition_list_has(&s->partitions, o->partition);
}

/* A commit needs no leader, so the offsets of offline partitions are copied too. */
static int add_copies(struct seek *s, const struct group_view_group *original)
{
    for (int32_t i = 0; i < original->offset_count; i++) {
        const struct group_offset *o = &original->offsets[i];

        if (!is_selected(s, o) || o->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            continue;
        }
        if (o->commit_error != KAFKA_NONE) {
            return cli_fail_kafka(
                s->cli, arena_format(s->cli->arena, "%.*s[%d]", BYTES_ARG(o->topic), o->partition),
                o->commit_error, BYTES_NULL);
        }
        if (o->committed < 0) {
            continue;
        }
        if (add_move(s, o->topic, o->partition, o->leader) != OK) {
            return no_memory(s);
        }
        struct group_move *m = &s->plan.moves[s->plan.count - 1];

        m->to = o->committed;
        if (marks_first_offset(o->metadata) || bytes_equal(o->metadata, FIRST_OFFSET_CHOSEN)) {
            m->to_metadata = FIRST_OFFSET_CHOSEN;
        } else if (m->to_metadata.len == 0) {
            m->to_metadata = o->metadata;
        } else if (o->metadata.len > 0) {
            return cli_fail(
                s->cli, CLI_REFUSED,
                "the offset in %.*s[%d] has metadata, which would replace a link's mark, so "
                "the group could skip records after a failover\n  copy it after the failover, or "
                "use --to",
                BYTES_ARG(o->topic), o->partition);
        }
    }
    return s->plan.count > 0 ? CLI_OK
                             : cli_fail(s->cli, CLI_NOT_FOUND,
                                        "%.*s has no committed offsets to copy\n  'weir group "
                                        "describe' shows a group's offsets",
                                        BYTES_ARG(s->original));
}

static int plan_copy(struct seek *s)
{
    struct group_view v;
    int exit = group_view_one(s->cli, s->original, GROUP_VIEW_OFFSETS, &v);

    if (exit != CLI_OK || group_view_tell(s->cli, &v, &exit) > 0) {
        return exit;
    }
    if (v.groups[0].type == GROUP_SHARE && s->found == NULL) {
        return cli_fail(s->cli, CLI_NOT_FOUND,
                        "%.*s is a share group, and a new group would be a consumer group\n  "
                        "create %.*s first, with 'weir share create'",
                        BYTES_ARG(s->original), BYTES_ARG(s->group));
    }
    return add_copies(s, &v.groups[0]);
}

/* Only a link can write its mark. Without it the old offset would skip records after a failover, or repeat them after a promotion. */
static int skip_marks(struct seek *s)
{
    struct group_plan *p = &s->plan;
    int32_t kept = 0;

    for (int32_t i = 0; i < p->count; i++) {
        const struct group_move m = p->moves[i];

        if (marks_first_offset(m.to_metadata)) {
            cli_note(s->cli,
                     "%.*s[%d] is skipped: only a link can restore its mark for the first "
                     "record; choose a position with --to",
                     BYTES_ARG(cli_plain(s->cli->arena, m.topic)), m.partition);
            s->skipped++;
        } else {
            p->moves[kept++] = m;
        }
    }
    p->count = kept;
    return kept == 0 && s->skipped > 0 ? CLI_REFUSED : CLI_OK;
}

static int plan_undo(struct seek *s)
{
    struct group_plan *p = &s->plan;
    enum err e = group_undo_read(s->cli, s->undo, p);

    if (e != OK) {
        struct bytes doing = arena_format(s->cli->arena, "%.*s%c", BYTES_ARG(s->undo), 0);
        return cli_fail_err(s->cli, e, doing.at == NULL ? "--undo" : (const char *)doing.at);
    }
    if (!bytes_equal(p->group, s->group)) {
        return cli_fail(s->cli, CLI_USAGE, "%.*s was saved for group %.*s, not for %.*s",
                        BYTES_ARG(s->undo), BYTES_ARG(p->group), BYTES_ARG(s->group));
    }
    for (int32_t i = 0; i < p->count; i++) {
        const struct group_offset *o = committed_at(s, p->moves[i].topic, p->moves[i].partition);
        p->moves[i].leader = o == NULL ? CLIENT_ANY_BROKER : o->leader;
        p->moves[i].old = o == NULL ? -1 : o->committed;
        p->moves[i].old_metadata = o == NULL ? BYTES("") : o->metadata;
    }
    return skip_marks(s);
}

/* ---- showing ---- */

static int print_plan(struct seek *s)
{
    enum { SHARE_COLUMNS = 3 };
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},       {"PARTITION", "partition", CLI_NUMBER},
        {"OLD", "old", CLI_NUMBER},         {"NEW", "new", CLI_NUMBER},
        {"DELTA", "delta", CLI_NUMBER},     {"AGAIN", "again", CLI_NUMBER},
        {"SKIPPED", "skipped", CLI_NUMBER}, {"EXACT", "exact", CLI_BOOLEAN}};
    struct cli_table *t =
        cli_table_begin(s->cli, columns,
                        s->effects != NULL ? COUNT_OF(columns) : COUNT_OF(columns) - SHARE_COLUMNS);

    for (int32_t i = 0; i < s->plan.count; i++) {
        const struct group_move *m = &s->plan.moves[i];
        cli_cell(t, m->topic);
        cli_cell_number(t, m->partition);
        cli_cell_known(t, m->old);
        cli_cell_known(t, m->to);
        if (m->old >= 0 && m->to >= 0) {
            cli_cell_number(t, m->to - m->old);
        } else {
            cli_cell_none(t);
        }
        if (s->effects != NULL) {
            cli_cell_known(t, s->effects[i].again);
            cli_cell_known(t, s->effects[i].skipped);
            cli_cell(t, s->effects[i].is_exact ? BYTES("true") : BYTES("false"));
        }
    }
    return cli_table_end(t);
}

static int tell_active(const struct seek *s)
{
    return cli_fail(s->cli, CLI_REFUSED,
                    "%.*s has %.*s: stop them, then seek again\n"
                    "  'weir group members %.*s' lists them; no offsets were changed",
                    BYTES_ARG(s->group), BYTES_ARG(group_hosts_text(s->cli->arena, s->found)),
                    BYTES_ARG(s->group));
}

/* ---- doing ---- */

static int save_undo(struct seek *s)
{
    struct cli *c = s->cli;
    struct bytes name;

    CLI_TRY(cli_check(c, group_undo_write(c, &s->plan, &name),
                      "cannot save the old offsets, so none were changed"));
    name = cli_quoted(c->arena, name);
    struct bytes group = cli_plain(c->arena, cli_quoted(c->arena, s->group));
    if (bytes_starts_with(group, BYTES("-"))) {
        (void)fprintf(stderr, "undo with: weir group seek --undo %.*s -- %.*s\n", BYTES_ARG(name),
                      BYTES_ARG(group));
    } else {
        (void)fprintf(stderr, "undo with: weir group seek %.*s --undo %.*s\n", BYTES_ARG(group),
                      BYTES_ARG(name));
    }
    return CLI_OK;
}

static int apply(struct seek *s)
{
    struct cli *c = s->cli;
    int failed = 0, exit = c->embedding == NULL ? save_undo(s) : CLI_OK;

    if (exit != CLI_OK) {
        return exit;
    }
    CLI_TRY(cli_check(c, group_plan_apply(c, &s->plan), "seek"));
    for (int32_t i = 0; i < s->plan.count; i++) {
        const struct group_move *m = &s->plan.moves[i];
        if (m->error != KAFKA_NONE) {
            struct bytes what =
                arena_format(c->arena, "%.*s[%d]", BYTES_ARG(m->topic), m->partition);
            exit = cli_fail_kafka(c, what, m->error, BYTES_NULL);
            failed++;
        }
    }
    return failed == s->plan.count || failed == 0 ? exit : CLI_PARTLY;
}

/* SQS consumers are not members, so they do not prevent a reset. */
static int warn_if_sqs(struct seek *s)
{
    struct describe_sqs_queue_response queue;
    int exit = sqs_queue_of_group(s->cli, s->group, &queue);

    if (exit == CLI_OK && queue.name.len > 0) {
        (void)fprintf(cli_err(s->cli),
                      "the SQS queue %.*s will deliver every message from the new offset on, even "
                      "if it was deleted or is in flight, and drop the earlier ones; existing "
                      "receipt handles will have no effect\n",
                      BYTES_ARG(queue.name));
    }
    return exit;
}

static int warn_share(struct seek *s)
{
    (void)fputs(
        "a share group also forgets its delivery counts, and which later records it has "
        "finished; that cannot be undone\n",
        cli_err(s->cli));
    (void)fputs(s->plan.purges ? "scheduled jobs are dropped too\n"
                               : "jobs that are not due yet stay scheduled, except with "
                                 "order per key below feature level 2\n",
                cli_err(s->cli));
    return warn_if_sqs(s);
}

static void warn_of_marks(const struct seek *s)
{
    for (int32_t i = 0; i < s->plan.count; i++) {
        if (marks_first_offset(s->plan.moves[i].old_metadata)) {
            cli_note(s->cli,
                     "this replaces a link's mark for the first record, which --undo "
                     "cannot restore");
            return;
        }
    }
}

static int go(struct seek *s)
{
    bool dry = cli_has(s->cli, CLI_OPT_DRY_RUN);
    enum err e = s->plan.share ? share_reset_measure(s->cli, &s->plan, &s->effects) : OK;
    int exit = e == OK ? print_plan(s) : cli_fail_err(s->cli, e, "seek");

    if (exit == CLI_OK && s->found != NULL && group_is_active(s->found)) {
        exit = tell_active(s);
        return dry ? CLI_OK : exit;
    }
    warn_of_marks(s);
    exit = exit == CLI_OK && s->plan.share ? warn_share(s) : exit;
    if (exit != CLI_OK || dry) {
        return exit;
    }
    exit = cli_confirm(s->cli, "Reset the group's offsets");
    return exit == CLI_OK ? apply(s) : exit;
}

/* ---- the command ---- */

static int take_options(struct seek *s)
{
    struct cli *c = s->cli;
    struct bytes to = cli_value(c, CLI_OPT_TO);

    s->group = c->arguments[0];
    s->undo = cli_value(c, CLI_OPT_UNDO);
    s->original = cli_value(c, CLI_OPT_TO_GROUP);
    s->shifts = cli_has(c, CLI_OPT_SHIFT);
    if ((to.at != NULL) + (s->undo.at != NULL) + (s->original.at != NULL) + s->shifts != 1) {
        return cli_fail(
            c, CLI_USAGE,
            "give exactly one of --to POSITION, --shift N, --to-group GROUP and --undo FILE");
    }
    if (s->undo.at != NULL && (cli_has(c, CLI_OPT_TOPIC) || cli_has(c, CLI_OPT_PARTITIONS))) {
        return cli_fail(c, CLI_USAGE,
                        "--undo restores the whole file and cannot be combined with --topic or -p");
    }
    if (cli_partitions(c, &s->partitions) != CLI_OK ||
        !cli_number(c, CLI_OPT_SHIFT, 0, &s->shift)) {
        return CLI_USAGE;
    }
    return to.at == NULL || cli_position(c, to, &s->to) ? CLI_OK : CLI_USAGE;
}

/* A group that is not there may be made by committing, if it was said where. */
static int find(struct seek *s)
{
    bool may_be_new =
        cli_has(s->cli, CLI_OPT_TOPIC) || s->undo.at != NULL || s->original.at != NULL;
    int exit = group_view_one(s->cli, s->group,
                              GROUP_VIEW_MEMBERS | GROUP_VIEW_OFFSETS | GROUP_VIEW_UNSET |
                                  (may_be_new ? (uint32_t)GROUP_VIEW_QUIET : 0),
                              &s->view);

    s->plan.group = s->group;
    s->plan.purges = cli_has(s->cli, CLI_OPT_TO) && s->to.kind == CLI_POSITION_END;
    if (exit == CLI_NOT_FOUND && may_be_new) {
        /* A subscription's group has no members, so its coordinator does not know it yet. */
        s->plan.share = bytes_starts_with(s->group, BYTES("sns-subscription."));
        return cli_check(s->cli, group_find_coordinator(s->cli, s->group, &s->plan.coordinator),
                         "seek");
    }
    if (exit != CLI_OK) {
        return exit;
    }
    s->found = &s->view.groups[0];
    s->plan.coordinator = s->found->coordinator;
    s->plan.share = s->found->type == GROUP_SHARE;
    return group_view_tell(s->cli, &s->view, &exit) > 0 ? exit : CLI_OK;
}

int command_group_seek(struct cli *c)
{
    struct seek *s = ARENA_NEW(c->arena, struct seek);

    if (s == NULL) {
        return cli_no_memory(c);
    }
    s->cli = c;
    int exit = take_options(s);
    exit = exit == CLI_OK ? cli_connect(c) : exit;
    exit = exit == CLI_OK ? find(s) : exit;
    if (exit == CLI_OK) {
        exit = s->undo.at != NULL       ? plan_undo(s)
               : s->original.at != NULL ? plan_copy(s)
                                        : plan_position(s);
    }
    exit = exit == CLI_OK ? go(s) : exit;
    return exit == CLI_OK && s->skipped > 0 ? CLI_PARTLY : exit;
}
