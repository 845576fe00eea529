/* tools/links/rewind.c: previews a consistent failover, saves the records that it removes, and requests it.
 *
 * The records are found as in a reversal whose other cluster has nothing after the checkpoint (extra_records.h). So they include the
 * earlier records of transactions that were open at the checkpoint.
 */
#include "tools/links/rewind.h"

#include "tools/links/extra_records.h"
#include "tools/links/link_wait.h"
#include "tools/links/reversal_groups.h"

enum { WAIT_MS = 120000, EMBEDDED_WAIT_MS = 15000, SCRATCH_BYTES_MAX = 256 << 20 };

struct rewound_topic {
    int64_t records[EXTRA_KINDS];
    struct bytes files[EXTRA_KINDS];
    struct int64_array starts; /* by partition: earlier records are missing from the files */
};

struct rewind {
    struct cli *cli;
    struct describe_links_response_link link;
    struct rewound_topic *topics; /* parallel to link.mirrors */
    int64_t total;
    struct group_view groups;
    struct arena scratch; /* for one topic */
};

static bool is_in(const struct describe_links_response_link *link, const char *state)
{
    return bytes_equal(link->checkpoint_state, bytes_of(state));
}

static int freeze(struct cli *c)
{
    const struct alter_mirrors_request rq = link_mirrors_request(c, "freeze");
    struct alter_mirrors_response_topics accepted;

    return link_alter_mirrors(c, &rq, &accepted);
}

/* ---- waiting ---- */

static struct bytes pending_apply(struct link_wait *w, struct arena *arena,
                                  const struct describe_links_response_link *link)
{
    static const char *const names[] = {"group-settings", "sqs", "offsets"};

    (void)w;
    if (link->ended || (link->checkpoint_is_applied && !is_in(link, "following"))) {
        return BYTES_NULL;
    }
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        const struct describe_links_response_step *step = link_find_step(link, names[i]);

        if (step != NULL && step->failure.len > 0) {
            return arena_format(arena, "the step '%s' must succeed or be skipped. %.*s", names[i],
                                BYTES_ARG(step->failure));
        }
    }
    return BYTES("the checkpoint is being applied");
}

static struct bytes pending_freeze(struct link_wait *w, struct arena *arena,
                                   const struct describe_links_response_link *link)
{
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        for (int32_t k = 0; k < m->partitions.len; k++) {
            if (m->partitions.at[k].checkpoint_offset >= 0 && !m->partitions.at[k].is_settled) {
                return arena_format(arena, "%.*s[%d] has no leader, or is still copying",
                                    BYTES_ARG(m->name), k);
            }
        }
    }
    return pending_apply(w, arena, link);
}

static struct bytes pending_failover(struct link_wait *w, struct arena *arena,
                                     const struct describe_links_response_link *link)
{
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        for (int32_t k = 0; k < m->partitions.len; k++) {
            if (link->ended
                    ? !m->partitions.at[k].is_writable
                    : m->partitions.at[k].checkpoint_offset >= 0 && !link_mirror_is(m, "paused")) {
                return arena_format(arena, "%.*s is not writable yet. %.*s", BYTES_ARG(m->name),
                                    BYTES_ARG(link_mirror_message(arena, m)));
            }
        }
    }
    return !link->ended && link->checkpoint_is_applied ? BYTES("the topics are not writable yet")
                                                       : pending_apply(w, arena, link);
}

/* The freeze ends these notes, which name paused, stopped and deleted topics. */
static void print_checkpoint_notes(struct cli *c, const struct describe_links_response_link *link)
{
    const struct describe_links_response_step *step = link_find_step(link, "checkpoint");

    for (int32_t i = 0; step != NULL && i < step->notes.len; i++) {
        cli_note(c, "warning: %.*s", BYTES_ARG(cli_plain(c->arena, step->notes.at[i])));
    }
}

int rewind_await_applied(struct cli *c, int64_t *revision)
{
    struct link_wait wait = {.pending = pending_apply,
                             .limit_ms = c->embedding == NULL ? WAIT_MS / 2 : EMBEDDED_WAIT_MS};
    struct describe_links_response_link link;
    struct describe_links_response rs;

    *revision = 0;
    if (c->argument_count > 1) {
        return CLI_OK;
    }
    CLI_TRY(link_query_for_check(c, &rs));
    if (rs.links.len != 1 || rs.links.at[0].checkpoint_revision == 0) {
        return CLI_OK;
    }
    print_checkpoint_notes(c, &rs.links.at[0]);
    if (cli_has(c, CLI_OPT_FORCE)) {
        return CLI_OK;
    }
    CLI_TRY(freeze(c));
    const int exit = link_wait(c, &wait, &link);

    if (exit != CLI_OK) {
        return cli_fail(c, exit == CLI_CHECK ? CLI_REFUSED : exit,
                        "the topics are paused and still read-only, because some groups or queues "
                        "are not at the checkpoint\n  run the command again, accept that with "
                        "'weir link failover %.*s --force', or cancel with 'weir link resume'",
                        BYTES_ARG(c->arguments[0]));
    }
    *revision = is_in(&link, "frozen") ? link.checkpoint_revision : 0;
    return CLI_OK;
}

/* ---- the records after the checkpoint ---- */

static bool is_cut(const struct describe_links_response_partition *p)
{
    return p->checkpoint_offset >= 0 &&
           (p->end_offset != p->checkpoint_offset || p->open_transactions.len > 0);
}

static void plan_partition(const struct describe_links_response_partition *from,
                           struct arena *arena, struct partition_reversal *p)
{
    p->common_end = p->differs_from = from->checkpoint_offset;
    p->new_end = -1; /* so that open transactions are searched even if nothing follows them */
    p->open = ARENA_ARRAY(arena, struct open_transaction, from->open_transactions.len / 2 + 1);
    for (int32_t i = 0; p->open != NULL && i + 1 < from->open_transactions.len; i += 2) {
        p->open[p->open_count++] = (struct open_transaction){from->open_transactions.at[i],
                                                             from->open_transactions.at[i + 1]};
        p->differs_from = MIN(p->differs_from, from->open_transactions.at[i + 1]);
    }
}

static enum err plan_topic(struct rewind *r, struct reversal_plan *x)
{
    const struct describe_links_response_partitions *partitions = &x->mirror->partitions;

    arena_reset(&r->scratch);
    TRY(topic_side_load(r->cli, &r->scratch, x->mirror->name, &x->old));
    if (x->old.topic.partitions.len != partitions->len) {
        return fail(ERR_USAGE, "its partitions have changed");
    }
    x->partitions = ARENA_ARRAY(&r->scratch, struct partition_reversal, partitions->len);
    for (int32_t i = 0; x->partitions != NULL && i < partitions->len; i++) {
        plan_partition(&partitions->at[i], &r->scratch, &x->partitions[i]);
        x->partitions[i].removed_from = x->old.starts[i].offset;
    }
    return r->scratch.exhausted ? fail(ERR_NOMEM, "out of memory") : OK;
}

/* Counts the topic's records. With `is_final` it saves them, and moves back the groups of this cluster that have read them. */
static int search_topic(struct rewind *r, int32_t index, bool is_final)
{
    const struct bytes directory = cli_value(r->cli, CLI_OPT_SAVE_TO);
    struct describe_links_response_mirror mirror = r->link.mirrors.at[index];
    struct rewound_topic *t = &r->topics[index];
    struct reversal_plan x = {.mirror = &mirror};
    bool has_cut = false;

    for (int32_t i = 0; i < mirror.partitions.len; i++) {
        has_cut |= is_cut(&mirror.partitions.at[i]);
    }
    if (!has_cut) {
        return CLI_OK;
    }
    mirror.state_ms = r->link.checkpoint_ms; /* it names the files */
    if (plan_topic(r, &x) != OK ||
        (is_final && directory.len > 0 ? extra_records_save(&x, directory, t->records, t->files)
                                       : extra_records_count(&x, t->records)) != OK) {
        return cli_fail(r->cli, CLI_REFUSED, "cannot %s the records of %.*s: %s",
                        is_final ? "save" : "count", BYTES_ARG(mirror.name), err_reason());
    }
    r->total += t->records[EXTRA_COMMITTED] + t->records[EXTRA_UNFINISHED];
    if (r->total > 0 && directory.len == 0 && !cli_has(r->cli, CLI_OPT_DRY_RUN)) {
        return cli_fail(
            r->cli, CLI_USAGE,
            "%.*s has records after the checkpoint; name a directory for them with --save-to",
            BYTES_ARG(mirror.name));
    }
    t->starts = int64_array_new(r->cli->arena, mirror.partitions.len);
    for (int32_t i = 0; i < t->starts.len; i++) {
        t->starts.at[i] = MAX(x.partitions[i].removed_from, mirror.partitions.at[i].lost_to);
    }
    for (int32_t i = 0; i < mirror.partitions.len; i++) {
        x.partitions[i].new_end = x.partitions[i].common_end;
    }
    return is_final ? reversal_groups_rewind(&x, &r->groups) : CLI_OK;
}

static int check_checkpoint(const struct rewind *r)
{
    struct cli *c = r->cli;
    const struct describe_links_response_link *link = &r->link;

    if (link->checkpoint_revision == 0) {
        return cli_fail(c, CLI_REFUSED,
                        "the link has no checkpoint; see 'weir link status %.*s', or fail over "
                        "without --consistent",
                        BYTES_ARG(link->name));
    }
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        for (int32_t k = 0; k < link->mirrors.at[i].partitions.len; k++) {
            if (link->mirrors.at[i].partitions.at[k].cannot_rewind) {
                return cli_fail(c, CLI_REFUSED,
                                "%.*s[%d] no longer has its records as of the checkpoint; fail "
                                "over that topic alone first, or leave out --consistent",
                                BYTES_ARG(link->mirrors.at[i].name), k);
            }
        }
    }
    if (link->checkpoint_flaw.len > 0 && !cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(c, CLI_REFUSED,
                        "the checkpoint is not exact: %.*s\n  use it anyway with --force, or fail "
                        "over without --consistent",
                        BYTES_ARG(cli_plain(c->arena, link->checkpoint_flaw)));
    }
    return CLI_OK;
}

static int search_topics(struct rewind *r, bool is_final)
{
    CLI_TRY(check_checkpoint(r));
    r->total = 0;
    r->topics = ARENA_ARRAY(r->cli->arena, struct rewound_topic, r->link.mirrors.len);
    if (r->cli->arena->exhausted) {
        return cli_no_memory(r->cli);
    }
    for (int32_t i = 0; i < r->link.mirrors.len; i++) {
        CLI_TRY(search_topic(r, i, is_final));
    }
    return CLI_OK;
}

static int print_topics(const struct rewind *r)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"REMOVED", "removed", CLI_NUMBER},
                                                {"UNFINISHED", "unfinished", CLI_NUMBER},
                                                {"SAVED-IN", "saved_in", CLI_TEXT}};
    struct cli_table *table = cli_table_begin(r->cli, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < r->link.mirrors.len; i++) {
        const struct rewound_topic unknown = {.records = {-1, -1}},
                                   *t = r->topics == NULL ? &unknown : &r->topics[i];

        cli_cell(table, r->link.mirrors.at[i].name);
        cli_cell_known(table, t->records[EXTRA_COMMITTED]);
        cli_cell_known(table, t->records[EXTRA_UNFINISHED]);
        link_cell_text(
            table,
            t->files[t->files[EXTRA_COMMITTED].len > 0 ? EXTRA_COMMITTED : EXTRA_UNFINISHED]);
    }
    return cli_table_end(table);
}

/* ---- the command ---- */

static int preview(struct rewind *r)
{
    struct cli *c = r->cli;
    const bool is_shown =
        cli_has(c, CLI_OPT_DRY_RUN) || (c->terminal_in && !cli_has(c, CLI_OPT_YES));

    CLI_TRY(is_shown || !cli_has(c, CLI_OPT_SAVE_TO) ? search_topics(r, false)
                                                     : check_checkpoint(r));
    CLI_TRY(is_shown ? print_topics(r) : CLI_OK);
    link_print_notes(c, &r->link);
    cli_note(c, "the checkpoint is %s old", cli_time_span(c->arena, r->link.checkpoint_age_ms));
    cli_note(c, FAILOVER_NEW_GROUPS);
    return CLI_OK;
}

/* The ends tell a later reversal which records are in this command's files. */
static int request_rewind(const struct rewind *r)
{
    struct arena *arena = r->cli->arena;
    struct alter_mirrors_request rq = link_mirrors_request(r->cli, "rewind");
    struct alter_mirrors_response_topics accepted;

    rq.checkpoint_revision = r->link.checkpoint_revision;
    rq.topics = alter_mirrors_request_topics_new(arena, r->link.mirrors.len);
    rq.topics.len = 0;
    for (int32_t i = 0; i < r->link.mirrors.len && !arena->exhausted; i++) {
        const struct describe_links_response_mirror *m = &r->link.mirrors.at[i];

        if (r->topics[i].records[EXTRA_COMMITTED] == 0) {
            continue;
        }
        struct alter_mirrors_request_topic *topic = &rq.topics.at[rq.topics.len++];

        topic->name = m->name;
        topic->saved_starts = r->topics[i].starts;
        topic->end_offsets = int64_array_new(arena, m->partitions.len);
        for (int32_t k = 0; k < topic->end_offsets.len; k++) {
            topic->end_offsets.at[k] = m->partitions.at[k].end_offset;
        }
    }
    return link_alter_mirrors(r->cli, &rq, &accepted);
}

static int save_and_rewind(struct rewind *r)
{
    struct cli *c = r->cli;
    struct link_wait wait = {.pending = pending_freeze, .limit_ms = WAIT_MS};

    CLI_TRY(freeze(c));
    CLI_TRY(link_wait(c, &wait, &r->link));
    CLI_TRY(reversal_groups_load(c, &r->groups));
    const struct bytes hidden = reversal_groups_hidden(c->arena, &r->groups);

    if (hidden.len > 0 && !cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(c, CLI_REFUSED, "cannot move back%.*s; use another user, or --force",
                        BYTES_ARG(bytes_slice(hidden, 1, SIZE_MAX)));
    }
    CLI_TRY(search_topics(r, true));
    return request_rewind(r);
}

static int run(struct rewind *r)
{
    struct cli *c = r->cli;
    struct link_wait wait = {.pending = pending_failover, .limit_ms = WAIT_MS};
    struct describe_links_response_link after;

    CLI_TRY(link_describe(c, c->arena, c->arguments[0], &r->link));
    const bool has_begun = r->link.ended || is_in(&r->link, "rewinding");

    if (has_begun) {
        cli_note(c, "%s",
                 r->link.ended ? "the link has already ended, so nothing is removed"
                               : "an earlier run has saved the records");
    }
    CLI_TRY(has_begun ? CLI_OK : preview(r));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        cli_note(c, "dry run: nothing was changed");
        return CLI_OK;
    }
    CLI_TRY(has_begun ? CLI_OK
                      : cli_confirm(c,
                                    "Stop copying for good, remove all records after the "
                                    "checkpoint, and make the topics writable"));
    int exit = has_begun ? CLI_OK : save_and_rewind(r);

    if (exit != CLI_OK) {
        return cli_fail(c, exit,
                        "the failover is not finished; run the command again, or resume copying "
                        "with 'weir link resume %.*s'",
                        BYTES_ARG(c->arguments[0]));
    }
    exit = link_wait(c, &wait, &after);
    return exit == CLI_OK
               ? print_topics(r)
               : cli_fail(
                     c, exit,
                     "the cluster continues the failover; run the command again to wait for it");
}

int rewind_and_fail_over(struct cli *c)
{
    struct rewind r = {.cli = c};

    if (c->argument_count > 1) {
        return cli_fail(c, CLI_USAGE,
                        "--consistent applies to all topics of the link, so name none");
    }
    CLI_TRY(link_connect(c));
    arena_init(&r.scratch, SCRATCH_BYTES_MAX);
    const int exit = run(&r);

    arena_deinit(&r.scratch);
    return exit;
}
