/* tools/commands/cmd_link_promote.c: `weir link promote` and `weir link failover`.
 *
 * The cluster does the work. These commands only request it and wait, so interrupting them changes nothing.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux.h"
#include "tools/links/expiring_jobs.h"
#include "tools/links/late_starts.h"
#include "tools/links/link_wait.h"
#include "tools/links/orphan_topics.h"
#include "tools/links/rewind.h"
#include "tools/links/uncommitted_groups.h"
#include "tools/links/unset_offsets.h"

enum {
    QUIET_MS = 5000,
    QUIET_MS_MAX = 60 * 60 * 1000,
    STALE_MS = 5000, /* how long a broker may still report the state from before the request */
    FAILOVER_WAIT_MS = 30000,
    CONTACT_WAIT_MS = 6000, /* a link notices only in its next round that its source is back */
    CONTACT_POLL_MS = 250,
};

struct cutover {
    struct link_wait wait;
    struct alter_mirrors_response_topics accepted;
    /* wait until the whole link ends, because the source may have topics without a mirror */
    bool waits_for_link;
    bool was_cancelled;
};

static bool is_writable(const struct describe_links_response_mirror *m)
{
    for (int32_t i = 0; i < m->partitions.len; i++) {
        if (!m->partitions.at[i].is_writable) {
            return false;
        }
    }
    return link_mirror_has_ended(m);
}

/* Returns why the first unmirrored source topic has no mirror. May be empty. */
static struct bytes unmirrored_topic(const struct describe_links_response_link *link)
{
    const struct describe_links_response_step *step = link_find_step(link, "topics");

    return step != NULL && step->notes.len > 0 ? step->notes.at[0] : BYTES("");
}

/* Returns why the promotion is still waiting. The text is never empty. */
static struct bytes reason_to_wait(struct arena *arena,
                                   const struct describe_links_response_mirror *m)
{
    const struct bytes message = link_mirror_message(arena, m);

    if (message.len > 0) {
        return message;
    }
    return link_mirror_has_ended(m)
               ? BYTES("Its leaders have not reported yet.")
               : BYTES("The link checks the source and runs its steps once more.");
}

static struct bytes pending_topics(struct link_wait *w, struct arena *arena,
                                   const struct describe_links_response_link *link)
{
    struct cutover *u = CONTAINER_OF(w, struct cutover, wait);
    const struct describe_links_response_mirror *shown = NULL;
    int32_t count = 0;

    for (int32_t i = 0; i < u->accepted.len; i++) {
        const struct describe_links_response_mirror *m =
            link_find_mirror(link, u->accepted.at[i].name);

        if (m == NULL || is_writable(m)) {
            continue;
        }
        if (!link_mirror_is(m, "promoting") && !link_mirror_has_ended(m) &&
            (w->waited_ms > STALE_MS || link_mirror_is(m, "stopped"))) {
            u->was_cancelled = true;
            return BYTES_NULL;
        }
        count++;
        /* Prefer a topic that is not just waiting for another. */
        shown =
            shown == NULL || bytes_starts_with(shown->message, BYTES("It is promoted")) ? m : shown;
    }
    if (shown != NULL) {
        const struct bytes why = reason_to_wait(arena, shown);

        return arena_format(arena, "%d of %d topics are read-only. %.*s: %.*s %.*s", count,
                            u->accepted.len, BYTES_ARG(shown->name), BYTES_ARG(why),
                            BYTES_ARG(u->waits_for_link ? unmirrored_topic(link) : BYTES("")));
    }
    for (int32_t i = 0; u->waits_for_link && i < link->mirrors.len; i++) {
        if (link_mirror_is(&link->mirrors.at[i], "promoting")) {
            const struct bytes why = reason_to_wait(arena, &link->mirrors.at[i]);

            return arena_format(arena, "%.*s: %.*s", BYTES_ARG(link->mirrors.at[i].name),
                                BYTES_ARG(why));
        }
    }
    if (u->waits_for_link && !link->ended) {
        u->was_cancelled = w->waited_ms > STALE_MS && bytes_equal(link->state, BYTES("active"));
        return u->was_cancelled
                   ? BYTES_NULL
                   : arena_format(
                         arena, "the source may have topics without a mirror. %.*s",
                         BYTES_ARG(link->message.len > 0 ? link->message : unmirrored_topic(link)));
    }
    return BYTES_NULL;
}

static int print_topics(struct cli *c, const struct describe_links_response_link *link)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"STATE", "state", CLI_TEXT},
                                                {"NOT-COPIED", "not_copied", CLI_NUMBER},
                                                {"LAST-CONTACT", "contact_age_ms", CLI_DURATION},
                                                {"MESSAGE", "message", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];
        const struct link_lag lag = link_mirror_lag(m);

        cli_cell(t, m->name);
        cli_cell(t, m->state);
        cli_cell_known(t, lag.records);
        cli_cell_known(t, lag.contact_age_ms);
        link_cell_text(t, link_mirror_message(c->arena, m));
    }
    return cli_table_end(t);
}

/* Prints the topics that the command names, as they are now, and leaves only those in *link. */
static int print_current(struct cli *c, struct describe_links_response_link *link)
{
    CLI_TRY(link_describe(c, c->arena, c->arguments[0], link));
    CLI_TRY(link_select_mirrors(c, link));
    CLI_TRY(print_topics(c, link));
    link_print_notes(c, link);
    return CLI_OK;
}

/* Returns what prevents a promotion. Returns null if the promotion only has to wait until writes to the source
 * stop and are copied. */
static struct bytes obstacle_of(struct cli *c, const struct describe_links_response_link *link)
{
    if (bytes_equal(link->state, BYTES("ended"))) {
        return BYTES_NULL;
    }
    if (link->message.len > 0) {
        return arena_format(c->arena, "the link is %.*s", BYTES_ARG(link->state));
    }
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        if (link_mirror_is(&link->mirrors.at[i], "stopped")) {
            return arena_format(c->arena, "%.*s has stopped", BYTES_ARG(link->mirrors.at[i].name));
        }
    }
    for (int32_t i = 0; i < link->steps.len; i++) {
        const struct describe_links_response_step *step = &link->steps.at[i];

        if (step->failure.len > 0 &&
            (c->argument_count == 1 || !bytes_equal(step->name, BYTES("topics")))) {
            return arena_format(c->arena, "the step '%.*s' fails", BYTES_ARG(step->name));
        }
    }
    return BYTES_NULL;
}

static int try_promotion(struct cli *c)
{
    struct describe_links_response_link link;

    CLI_TRY(print_current(c, &link));
    const struct bytes obstacle = obstacle_of(c, &link);

    if (obstacle.at == NULL) {
        cli_note(c, "dry run: nothing was changed");
        return CLI_OK;
    }
    return cli_fail(c, CLI_CHECK, "dry run: a promotion would not complete, because %.*s",
                    BYTES_ARG(obstacle));
}

static int print_accepted(struct cli *c, const struct cutover *u,
                          struct describe_links_response_link link)
{
    struct describe_links_response_link shown = {
        .mirrors = describe_links_response_mirrors_new(c->arena, u->accepted.len)};

    if (c->argument_count == 1 || shown.mirrors.len < u->accepted.len) {
        return print_topics(c, &link);
    }
    shown.mirrors.len = 0;
    for (int32_t i = 0; i < u->accepted.len; i++) {
        const struct describe_links_response_mirror *m =
            link_find_mirror(&link, u->accepted.at[i].name);

        if (m != NULL) {
            shown.mirrors.at[shown.mirrors.len++] = *m;
        }
    }
    return print_topics(c, &shown);
}

static int request_and_wait(struct cli *c, const struct alter_mirrors_request *rq,
                            struct cutover *u)
{
    struct describe_links_response_link link;
    const int requested = link_alter_mirrors(c, rq, &u->accepted);

    if (requested != CLI_OK && requested != CLI_PARTLY) {
        return requested;
    }
    u->wait.pending = pending_topics;
    u->waits_for_link = c->argument_count == 1 && requested == CLI_OK;
    const int waited = u->wait.limit_ms == 0 ? link_describe(c, c->arena, rq->name, &link)
                                             : link_wait(c, &u->wait, &link);
    if (waited != CLI_OK && waited != CLI_CHECK) {
        return waited;
    }
    const int printed = print_accepted(c, u, link);
    link_print_notes(c, &link);
    if (u->was_cancelled) {
        return cli_fail(c, CLI_REFUSED, "the promotion was cancelled, or a topic has stopped");
    }
    return printed != CLI_OK ? printed : waited != CLI_OK ? waited : requested;
}

/* A promotion without a source would complete whenever the source returns, and leave both clusters writable. */
static int check_source(struct cli *c)
{
    struct describe_links_response_link link;

    for (int64_t left_ms = c->embedding == NULL ? CONTACT_WAIT_MS : 0;;
         left_ms -= CONTACT_POLL_MS) {
        CLI_TRY(link_describe(c, c->arena, c->arguments[0], &link));
        if (!(bytes_equal(link.state, BYTES("unreachable")) ||
              (left_ms > 0 && bytes_equal(link.state, BYTES("unknown"))))) {
            return CLI_OK;
        }
        if (left_ms <= 0 || !client_wait(c->client, CONTACT_POLL_MS)) {
            break;
        }
    }
    const struct bytes earlier = link_promotion_note(c->arena, &link);

    if (earlier.at != NULL) {
        cli_note(c, "warning: %.*s", BYTES_ARG(earlier));
    }
    return cli_fail(c, CLI_REFUSED,
                    "a promotion needs the source, which is unreachable: %.*s\n  if it is lost, "
                    "fail over with 'weir link failover %.*s'%s",
                    BYTES_ARG(cli_plain(c->arena, link.message)), BYTES_ARG(link.name),
                    c->embedding == NULL ? "; to promote whenever it returns, add --force" : "");
}

int command_link_promote(struct cli *c)
{
    struct alter_mirrors_request rq = link_mirrors_request(c, "promote");
    struct cutover u = {0};
    int64_t quiet_ms;

    if (!cli_duration(c, CLI_OPT_QUIET_TIME, QUIET_MS, &quiet_ms) ||
        !cli_duration(c, CLI_OPT_WAIT, c->embedding == NULL ? -1 : 0, &u.wait.limit_ms)) {
        return CLI_USAGE;
    }
    if (quiet_ms > QUIET_MS_MAX) {
        return cli_fail(c, CLI_USAGE, "--quiet-time can be at most 1h");
    }
    rq.quiet_ms = (int32_t)quiet_ms;
    CLI_TRY(link_connect(c));
    link_warn_late_starts(c);
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return try_promotion(c);
    }
    CLI_TRY(cli_has(c, CLI_OPT_FORCE) ? CLI_OK : check_source(c));
    if (c->embedding == NULL && env_linux_on_stop(c->env, client_poller(c->client)) != OK) {
        return cli_fail(c, CLI_REFUSED, "cannot install signal handlers: %s", err_reason());
    }
    const int exit = request_and_wait(c, &rq, &u);
    if (exit == CLI_CHECK || exit == CLI_INTERRUPTED) {
        (void)cli_fail(c, exit,
                       "the cluster continues the promotion\n  run this command again to wait for "
                       "it, or cancel it with 'weir link resume %.*s'",
                       BYTES_ARG(rq.name));
    }
    return exit;
}

int command_link_failover(struct cli *c)
{
    struct alter_mirrors_request rq = link_mirrors_request(c, "failover");
    struct cutover u = {.wait.limit_ms = c->embedding == NULL ? FAILOVER_WAIT_MS : 0};
    struct describe_links_response_link link;
    struct alter_mirrors_request release;

    if (cli_has(c, CLI_OPT_CONSISTENT)) {
        return rewind_and_fail_over(c);
    }
    if (cli_has(c, CLI_OPT_SAVE_TO)) {
        return cli_fail(c, CLI_USAGE, "--save-to needs --consistent");
    }
    CLI_TRY(link_connect(c));
    orphan_topics_plan_release(c, &release);
    /* Skip the preview if there are orphan topics (orphan_topics.h): their link may be missing, or may lack the topic. */
    if (release.topics.len == 0 &&
        (cli_has(c, CLI_OPT_DRY_RUN) || (c->terminal_in && !cli_has(c, CLI_OPT_YES)))) {
        CLI_TRY(print_current(c, &link));
        if (link.checkpoint_age_ms >= 0) {
            cli_note(c,
                     "groups and queues repeat the work since the checkpoint, which is %s old; "
                     "--consistent also removes its results",
                     cli_time_span(c->arena, link.checkpoint_age_ms));
        }
    }
    cli_note(c, "schemas that the link has not copied will be missing");
    cli_note(c, FAILOVER_NEW_GROUPS);
    CLI_TRY(link_check_expiring_jobs(c));
    CLI_TRY(link_check_uncommitted_groups(c));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(link_check_unset_offsets(c, LINK_FAILOVER));
        cli_note(c, "dry run: nothing was changed");
        return CLI_OK;
    }
    CLI_TRY(cli_confirm(c,
                        "Stop copying for good, and make the topics writable without the records "
                        "that are not copied yet"));
    CLI_TRY(link_check_unset_offsets(c, LINK_FAILOVER));
    if (release.topics.len > 0) {
        CLI_TRY(link_alter_mirrors(c, &release, &u.accepted));
        link_await(c);
    }
    CLI_TRY(rewind_await_applied(c, &rq.checkpoint_revision));
    rq.accept_loss = cli_has(c, CLI_OPT_FORCE);
    const int exit = request_and_wait(c, &rq, &u);

    if (exit == CLI_OK || exit == CLI_PARTLY || exit == CLI_CHECK) {
        cli_note(c,
                 "records that the source received after the last contact are missing too, "
                 "and transactions that were open are aborted\n  if the source is a Weir "
                 "cluster and comes back, 'weir link reverse' saves them");
    }
    return exit;
}
