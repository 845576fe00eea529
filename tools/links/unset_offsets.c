/* tools/links/unset_offsets.c: searches the offsets of all groups, with the user's rights.
 *
 * The link's notes are not enough, because a task of version 0.2.0, or one that has restarted, has none.
 */
#include "tools/links/unset_offsets.h"

#include "base/array.h"
#include "base/sort.h"
#include "protocol/first_offsets.h"
#include "protocol/link_notes.h"
#include "tools/admin/acls.h"
#include "tools/admin/cluster.h"
#include "tools/admin/group_view_internal.h"
#include "tools/links/old_nodes.h"
#include "tools/links/seek_advice.h"

enum { COMMANDS_SHOWN_MAX = 1000, EMBEDDED_COMMANDS_SHOWN_MAX = 10, PARTITIONS_TEXT_BYTES = 400 };
enum { WARNINGS_MAX = 10 };
#define UNUSED_NAME "_weir-rights-check"

struct search {
    struct cli *cli;
    enum link_ending ending;
    bool is_upgraded;
    bool is_unread;   /* the upgrade is finished, but only version 0.2.0 may have read the groups */
    bool moves_marks; /* the coordinators will replace the first offsets of -1 */
    const struct describe_links_response_link *link;
    struct cluster_offset *starts; /* of the partitions that fail over, in order */
    int32_t start_count, command_count, passed_count;
    struct bytes hidden; /* what the user may not describe, for a message; null: nothing */
    bool is_incomplete;  /* a coordinator or a partition is unavailable */
    bool has_outdated_seek;
};

/* After a forced failover, an upgraded coordinator sets the offsets only while the link exists. */
static bool is_affected(const struct search *s, struct bytes topic)
{
    const struct describe_links_response_mirror *m = link_find_mirror(s->link, topic);

    return s->ending == LINK_DELETION ? m != NULL && !link_mirror_is(m, "promoted")
                                      : link_fails_over(s->cli, s->link, topic);
}

/* Adds the last line to the message. */
static int end_refusal(const struct search *s)
{
    bool is_failover = s->ending == LINK_FAILOVER;

    for (int32_t i = 0; i < s->link->mirrors.len; i++) {
        is_failover |= !link_mirror_has_ended(&s->link->mirrors.at[i]);
    }
    (void)fputs(is_failover ? "  Or use `weir link failover --force`, and start the consumers with "
                              "auto.offset.reset=earliest.\n"
                            : "  Or keep the link until all nodes are upgraded and running.\n",
                cli_err(s->cli));
    return CLI_REFUSED;
}

static int refuse(const struct search *s, struct bytes why)
{
    cli_note(s->cli, "nothing was changed. %.*s", BYTES_ARG(why));
    return end_refusal(s);
}

/* ---- offsets that retention has passed ---- */

static void load_starts(struct search *s)
{
    struct cli *c = s->cli;
    int32_t capacity = 0;

    for (int32_t i = 0; i < s->link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &s->link->mirrors.at[i];

        for (int32_t k = 0; k < m->partitions.len && link_fails_over(c, s->link, m->name); k++) {
            const struct cluster_offset start = {.topic = m->name,
                                                 .partition = k,
                                                 .leader = m->partitions.at[k].leader,
                                                 .at = CLUSTER_OFFSET_START};

            if (start.leader >= 0) {
                (void)ARRAY_APPEND(c->arena, s->starts, s->start_count, capacity, start);
            }
        }
    }
    if (s->start_count > 0 &&
        cluster_offsets(c->client, c->arena, s->starts, s->start_count, CLUSTER_READ_ALL) != OK) {
        s->start_count = 0;
    }
}

static int compare_start(const struct cluster_offset *start, const struct group_offset *o)
{
    const int order = bytes_compare(start->topic, o->topic);

    return order != 0 ? order : COMPARE(start->partition, o->partition);
}

/* Returns the log start of the offset's partition, or -1 if it is unknown. */
static int64_t start_of(const struct search *s, const struct group_offset *o)
{
    const int32_t at = LOWER_BOUND(i, s->start_count, compare_start(&s->starts[i], o) < 0);

    return at < s->start_count && compare_start(&s->starts[at], o) == 0 &&
                   s->starts[at].error == KAFKA_NONE
               ? s->starts[at].offset
               : -1;
}

/* Other commits fall to the reset policy when retention passes them, with or without a failover. Most are of abandoned groups. */
static void warn_if_passed(struct search *s, const struct group_view_group *g)
{
    for (int32_t i = 0; g->type != GROUP_SHARE && i < g->offset_count; i++) {
        const struct group_offset *o = &g->offsets[i];

        if (o->committed < 0 || o->committed >= start_of(s, o) ||
            bytes_equal(o->metadata, FIRST_OFFSET_CHOSEN)) {
            continue;
        }
        if (s->passed_count++ < WARNINGS_MAX) {
            cli_note(s->cli,
                     "warning: group %.*s is before the log start of %.*s[%d], and could skip "
                     "records. Start it with auto.offset.reset=earliest.",
                     BYTES_ARG(cli_plain(s->cli->arena, g->name)), BYTES_ARG(o->topic),
                     o->partition);
        }
        return;
    }
}

static void warn_of_passed(struct search *s, const struct group_view *v)
{
    for (int32_t i = 0; i < v->count; i++) {
        warn_if_passed(s, &v->groups[i]);
    }
    if (s->passed_count > WARNINGS_MAX) {
        cli_note(s->cli, "warning: the same applies to %d more groups",
                 s->passed_count - WARNINGS_MAX);
    }
}

/* ---- the offsets that the user can read ---- */

static int32_t commands_shown_max(const struct cli *c)
{
    return c->embedding == NULL ? COMMANDS_SHOWN_MAX : EMBEDDED_COMMANDS_SHOWN_MAX;
}

static void print_command(struct search *s, struct bytes group, struct bytes topic,
                          const char *partitions)
{
    struct cli *c = s->cli;

    if (s->command_count == 0) {
        cli_note(c,
                 "nothing was changed. Groups without a commit could skip records, because the "
                 "link has not read them all on a fully upgraded cluster. Set their offsets on "
                 "this cluster first:");
    }
    if (s->command_count++ < commands_shown_max(c)) {
        link_print_seek(c, group, topic, partitions);
    }
}

static bool needs_seek(struct search *s, const struct group_offset *o, bool needs_all)
{
    if (o->committed < 0 && is_affected(s, o->topic)) {
        s->is_incomplete |= o->commit_error != KAFKA_NONE;
        return bytes_equal(o->metadata, FIRST_OFFSET_UNCOMMITTED) ? !s->moves_marks : needs_all;
    }
    const bool must_exist = bytes_equal(o->metadata, FIRST_OFFSET_CHOSEN)
                                ? !s->is_upgraded
                                : needs_all && !marks_first_offset(o->metadata);

    if (!must_exist || !link_fails_over(s->cli, s->link, o->topic)) {
        return false;
    }
    const int64_t start = start_of(s, o);

    s->is_incomplete |= start < 0;
    s->has_outdated_seek |= o->committed < start;
    return o->committed < start;
}

/* Takes the group's offsets in one topic, in order. */
static void search_topic(struct search *s, const struct group_view_group *g,
                         const struct group_offset *o, const struct group_offset *end)
{
    const struct describe_links_response_mirror *m = link_find_mirror(s->link, o->topic);
    const bool needs_all =
        s->is_unread && g->type != GROUP_SHARE && link_fails_over(s->cli, s->link, o->topic);
    char partitions[PARTITIONS_TEXT_BYTES + sizeof(",-2147483648")];
    size_t len = 0;

    for (int32_t i = 0; m != NULL && i < m->partitions.len; i++) {
        if (o < end && o->partition == i ? needs_seek(s, o++, needs_all) : needs_all) {
            len += (size_t)snprintf(partitions + len, sizeof(partitions) - len, ",%d", i);
        }
        if (len > 0 && (i + 1 == m->partitions.len || len >= PARTITIONS_TEXT_BYTES)) {
            print_command(s, g->name, m->name, partitions + 1);
            len = 0;
        }
    }
}

static void search_group(struct search *s, const struct group_view_group *g)
{
    if (client_is_denial(g->error)) {
        s->hidden = arena_format(s->cli->arena, "group %.*s", BYTES_ARG(g->name));
    } else if (g->error != KAFKA_NONE && g->error != KAFKA_GROUP_ID_NOT_FOUND) {
        s->is_incomplete = true;
    }
    for (int32_t first = 0, end = 1; end <= g->offset_count; end++) {
        if (end == g->offset_count || group_offset_begins_topic(g->offsets, end)) {
            search_topic(s, g, g->offsets + first, g->offsets + end);
            first = end;
        }
    }
}

static enum err load_offsets(struct group_view *v, void *cli)
{
    v->keeps_unset_offsets = true;
    return group_view_commits(cli, v);
}

static int search_groups(struct search *s)
{
    struct cli *c = s->cli;
    const int argument_count = c->argument_count;
    struct group_view v;

    load_starts(s);
    c->argument_count = 0; /* otherwise the arguments would act as a group filter */
    const int exit = group_view_load_with(c, load_offsets, c, &v);

    c->argument_count = argument_count;
    if (exit == CLI_INTERRUPTED) {
        return exit;
    }
    if (exit == CLI_OK && !s->is_unread) {
        warn_of_passed(s, &v);
    }
    s->is_incomplete = exit != CLI_OK || v.homeless || v.unsettled;
    for (int32_t i = 0; exit == CLI_OK && i < v.count; i++) {
        search_group(s, &v.groups[i]);
    }
    if (s->command_count > commands_shown_max(c)) {
        (void)fprintf(cli_err(c), "  %d more commands follow when you have run these.\n",
                      s->command_count - commands_shown_max(c));
    }
    if (s->has_outdated_seek) {
        (void)fputs(
            "  Retention or a trim has passed offsets that were set earlier. Fail over right after "
            "the commands.\n",
            cli_err(c));
    }
    if (s->command_count > 0) {
        return end_refusal(s);
    }
    return s->is_incomplete && (!s->is_upgraded || s->is_unread)
               ? refuse(s, BYTES("The command cannot tell whether a group would skip records, "
                                 "because a group coordinator or a partition is unavailable. See "
                                 "`weir cluster health`, and try again."))
               : CLI_OK;
}

/* ---- the others ---- */

/* Version 0.2.0 does not say which ACLs apply to the user, so this tries a name for each ACL, and one that has none. */
static int find_hidden_topics(struct search *s)
{
    struct cli *c = s->cli;
    struct acl_view view;
    struct metadata_response m;
    int32_t count = 0;

    CLI_TRY(acl_view_load(c, &view));
    if (acl_view_sees_all(&view)) {
        return CLI_OK;
    }
    CLI_TRY(acl_view_require(c, &view));
    struct bytes *names = ARENA_ARRAY(c->arena, struct bytes, view.acls.len + 1);

    for (int32_t i = 0; names != NULL && i < view.acls.len; i++) {
        const struct acl_entry *acl = &view.acls.at[i];

        if (acl->type == ACL_TOPIC && !bytes_equal(acl->name, ACL_WILDCARD)) {
            names[count++] = acl->pattern == ACL_LITERAL
                                 ? acl->name
                                 : arena_format(c->arena, "%.*s" UNUSED_NAME, BYTES_ARG(acl->name));
        }
    }
    if (names == NULL || c->arena->exhausted) {
        return cli_no_memory(c);
    }
    names[count++] = BYTES(UNUSED_NAME);
    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, names, count, &m),
                      "nothing was changed"));
    for (int32_t i = 0; i < m.topics.len; i++) {
        if (client_is_denial(m.topics.at[i].error_code)) {
            s->hidden = BYTES("every topic");
        }
    }
    return CLI_OK;
}

/* Alter on the cluster is enough for a failover, so what the user cannot see is left to a controller that searches. */
static int check_hidden(struct search *s)
{
    struct cli *c = s->cli;
    enum controller_version controller = CONTROLLER_HIDDEN;

    CLI_TRY(s->hidden.at == NULL ? find_hidden_topics(s) : CLI_OK);
    if (s->hidden.at == NULL) {
        return c->arena->exhausted ? cli_no_memory(c) : CLI_OK;
    }
    CLI_TRY(cli_check(c, link_controller_version(c, &controller), "nothing was changed"));
    if (controller != CONTROLLER_OLD) {
        if (cli_has(c, CLI_OPT_DRY_RUN)) {
            cli_note(c,
                     "warning: the dry run cannot see all groups and topics, so the command can "
                     "still be refused for a group without a commit");
        }
        return CLI_OK;
    }
    return refuse(
        s, arena_format(
               c->arena,
               "The controller is too old to check whether a group would skip records, and this "
               "user may not describe %.*s. Use one with Describe on all groups and topics.",
               BYTES_ARG(cli_plain(c->arena, s->hidden))));
}

static bool has_unread_note(const struct describe_links_response_link *link)
{
    const struct describe_links_response_step *step = link_find_step(link, "offsets");

    for (int32_t i = 0; step != NULL && i < step->notes.len; i++) {
        if (bytes_starts_with(step->notes.at[i], BYTES(LINK_NOTE_UNREAD))) {
            return true;
        }
    }
    return false;
}

/* A cluster that runs only 0.2.0 must fail over as released, unless the search finds marks from before a rollback. */
static int check_link(struct search *s)
{
    struct cli *c = s->cli;
    struct bytes why = BYTES_NULL;
    bool has_topics = false, fails_over = false, has_begun = true;

    for (int32_t i = 0; i < s->link->mirrors.len; i++) {
        has_topics |= is_affected(s, s->link->mirrors.at[i].name);
        fails_over |= link_fails_over(c, s->link, s->link->mirrors.at[i].name);
    }
    if (s->is_upgraded) {
        /* The controller now refuses a mark only in a deletion, which a dry run must show too. */
        const bool previews_deletion = cli_has(c, CLI_OPT_DRY_RUN) && cli_has(c, CLI_OPT_FAILOVER);

        s->is_unread = fails_over && has_unread_note(s->link);
        s->moves_marks = s->ending == LINK_FAILOVER;
        if (!s->is_unread) {
            return has_topics && previews_deletion ? search_groups(s) : CLI_OK;
        }
    } else {
        CLI_TRY(cli_check(c, link_upgrade_obstacle(c, s->link, &has_begun, &why),
                          "nothing was changed"));
    }
    if (fails_over && has_begun && why.at != NULL) {
        return refuse(s, why);
    }
    CLI_TRY(has_topics ? search_groups(s) : CLI_OK);
    return has_begun ? check_hidden(s) : CLI_OK;
}

int link_check_unset_offsets(struct cli *c, enum link_ending ending)
{
    struct describe_links_response rs;
    struct search s = {.cli = c, .ending = ending};

    if (cli_has(c, CLI_OPT_FORCE)) {
        return CLI_OK;
    }
    CLI_TRY(cli_check(c, link_has_first_offsets(c, &s.is_upgraded), "nothing was changed"));
    CLI_TRY(
        cli_check(c, link_query(c, c->arena, c->arguments[0], true, &rs), "nothing was changed"));
    if (rs.error_code != KAFKA_RESOURCE_NOT_FOUND) { /* orphan topics have no link */
        CLI_TRY(cli_check_kafka(c, c->arguments[0], rs.error_code, rs.error_message));
    }
    if (rs.links.len != 1 || link_skips(rs.links.at->skipped_steps, "offsets") ||
        rs.links.at->checkpoint_revision != 0) {
        return CLI_OK;
    }
    s.link = rs.links.at;
    return check_link(&s);
}
