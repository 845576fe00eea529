/* tools/commands/cmd_link_status.c: `weir link list` and `weir link status`.
 *
 * For people, a status is a summary and a table of topics or partitions. json and jsonl print one object with everything. csv and
 * name print only the table.
 */
#include "tools/cli/cli_internal.h"

#include "tools/cli/cli_position.h"
#include "tools/links/link_json.h"
#include "tools/links/link_wait.h"

/* ---- list ---- */

static void add_link_row(struct cli *c, struct cli_table *t,
                         const struct describe_links_response_link *link)
{
    const struct link_lag lag = link_total_lag(link);
    const struct bytes promotion = link_promotion_note(c->arena, link);
    int32_t stopped = 0, writable = 0;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        stopped += link_mirror_is(&link->mirrors.at[i], "stopped");
        writable += link_mirror_has_ended(&link->mirrors.at[i]);
    }
    cli_cell(t, link->name);
    cli_cell(t, link->bootstrap_servers);
    cli_cell(t, link->state);
    cli_cell_number(t, link->mirrors.len);
    cli_cell_number(t, stopped);
    cli_cell_number(t, writable);
    cli_cell_known(t, lag.records);
    cli_cell_known(t, lag.ms);
    link_cell_text(t, promotion.at == NULL
                          ? link->message
                          : bytes_trim(arena_format(c->arena, "%.*s %.*s", BYTES_ARG(promotion),
                                                    BYTES_ARG(link->message))));
}

int command_link_list(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"LINK", "link", CLI_TEXT},         {"SOURCE", "source", CLI_TEXT},
        {"STATE", "state", CLI_TEXT},       {"TOPICS", "topics", CLI_NUMBER},
        {"STOPPED", "stopped", CLI_NUMBER}, {"WRITABLE", "writable", CLI_NUMBER},
        {"LAG", "lag", CLI_NUMBER},         {"LAG-TIME", "lag_ms", CLI_DURATION},
        {"MESSAGE", "message", CLI_TEXT}};
    struct describe_links_response rs;

    CLI_TRY(link_connect(c));
    CLI_TRY(cli_check(c, link_query(c, c->arena, BYTES_NULL, c->format != CLI_NAME, &rs),
                      "cannot list the links"));
    CLI_TRY(cli_check_kafka(c, BYTES("links"), rs.error_code, rs.error_message));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < rs.links.len; i++) {
        add_link_row(c, t, &rs.links.at[i]);
    }
    return cli_table_end(t);
}

/* ---- the summary ---- */

static void print_field(struct cli *c, const char *label, struct bytes value)
{
    if (value.len > 0) {
        (void)printf("  %-16s%.*s\n", label, BYTES_ARG(cli_plain(c->arena, value)));
    }
}

static void print_step(struct cli *c, const struct describe_links_response_step *step)
{
    const char *label = cli_cstr(c->arena, cli_plain(c->arena, step->name));
    char age[DURATION_TEXT_BYTES];

    duration_text(MAX(env_wall_ms(c->env) - MAX(step->succeeded_ms, (int64_t)0), (int64_t)0), age);
    if (step->failure.len > 0) {
        print_field(c, label, arena_format(c->arena, "failed: %.*s", BYTES_ARG(step->failure)));
    } else if (bytes_equal(step->name, BYTES("checkpoint"))) {
        print_field(c, label, step->notes.len > 0 ? BYTES("leaves out some things:") : BYTES_NULL);
    } else if (step->succeeded_ms >= 0 && step->count < 0) {
        print_field(c, label, arena_format(c->arena, "not counted, checked %s ago", age));
    } else if (step->succeeded_ms >= 0) {
        print_field(c, label,
                    arena_format(c->arena, "%" PRId64 ", checked %s ago", step->count, age));
    } else if (step->notes.len > 0) {
        print_field(c, label, BYTES("not copied yet"));
    }
    for (int32_t i = 0; i < step->notes.len; i++) {
        print_field(c, "", step->notes.at[i]);
    }
}

static void print_summary(struct cli *c, const struct describe_links_response_link *link)
{
    (void)printf("link %.*s: %.*s\n", BYTES_ARG(cli_plain(c->arena, link->name)),
                 BYTES_ARG(cli_plain(c->arena, link->state)));
    print_field(c, "reason", link->paused ? BYTES_NULL : link->message);
    print_field(c, "source",
                arena_format(c->arena, "%.*s (%.*s)", BYTES_ARG(link->bootstrap_servers),
                             BYTES_ARG(link->security)));
    print_field(c, "registry", link->registry_url);
    print_field(c, "owner", link->owner);
    print_field(c, "only topics", link->topics);
    print_field(c, "except topics", link->excluded_topics);
    print_field(c, "only groups", link->groups);
    if (link->rate_limit > 0) {
        print_field(c, "throttle", arena_format(c->arena, "%" PRId64 " bytes/s", link->rate_limit));
    }
    for (int32_t i = 0; i < link->skipped_steps.len; i++) {
        print_field(c, i == 0 ? "skipped" : "", link->skipped_steps.at[i]);
    }
    for (int32_t i = 0; i < link->steps.len; i++) {
        print_step(c, &link->steps.at[i]);
    }
    if (link->checkpoint_state.len > 0) {
        print_field(c, "checkpoint age",
                    bytes_of(link->checkpoint_age_ms < 0
                                 ? "none is complete yet"
                                 : cli_time_span(c->arena, link->checkpoint_age_ms)));
        print_field(c, "not exact", link->checkpoint_flaw);
        print_field(c, "next one", link->checkpoint_wait);
    }
    (void)putchar('\n');
}

/* ---- the tables ---- */

static int print_topics(struct cli *c, const struct describe_links_response_link *link)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"STATE", "state", CLI_TEXT},
                                                {"PARTITIONS", "partitions", CLI_NUMBER},
                                                {"LAG", "lag", CLI_NUMBER},
                                                {"LAG-TIME", "lag_ms", CLI_DURATION},
                                                {"REASON", "reason", CLI_TEXT},
                                                {"MESSAGE", "message", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];
        const struct link_lag lag = link_mirror_lag(m);

        cli_cell(t, m->name);
        cli_cell(t, m->state);
        cli_cell_number(t, m->partitions.len);
        cli_cell_known(t, lag.records);
        cli_cell_known(t, lag.ms);
        link_cell_text(t, m->stop_reason);
        link_cell_text(t, link_mirror_message(c->arena, m));
    }
    return cli_table_end(t);
}

static int print_partitions(struct cli *c, const struct describe_links_response_link *link)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"STATE", "state", CLI_TEXT},
                                                {"END", "end", CLI_NUMBER},
                                                {"SOURCE-END", "source_end", CLI_NUMBER},
                                                {"LAG", "lag", CLI_NUMBER},
                                                {"LAG-TIME", "lag_ms", CLI_DURATION},
                                                {"COPY-END", "copy_end", CLI_NUMBER},
                                                {"LOST", "lost", CLI_TEXT},
                                                {"MESSAGE", "message", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        for (int32_t k = 0; k < m->partitions.len; k++) {
            const struct describe_links_response_partition *p = &m->partitions.at[k];

            cli_cell(t, m->name);
            cli_cell_number(t, k);
            cli_cell(t, m->state);
            cli_cell_known(t, p->end_offset);
            cli_cell_known(t, p->source_end_offset);
            cli_cell_known(t, p->lag_records);
            cli_cell_known(t, p->lag_ms);
            cli_cell_known(t, p->copy_end_offset);
            cli_cell(t, p->lost_to > p->lost_from ? arena_format(c->arena, "%" PRId64 "-%" PRId64,
                                                                 p->lost_from, p->lost_to - 1)
                                                  : BYTES_NULL);
            link_cell_text(t, p->message.len == 0 && k == 0 ? m->message : p->message);
        }
    }
    return cli_table_end(t);
}

static void warn_of_gaps(const struct cli *c, const struct describe_links_response_link *link)
{
    int32_t unknown = 0, lossy = 0;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        for (int32_t k = 0; k < m->partitions.len; k++) {
            unknown += m->partitions.at[k].lag_records < 0 && !link_mirror_has_ended(m);
            lossy += m->partitions.at[k].lost_to > m->partitions.at[k].lost_from;
        }
    }
    if (unknown > 0) {
        cli_note(c, "warning: the lag of %d partition%s is unknown", unknown,
                 unknown == 1 ? "" : "s");
    }
    if (lossy > 0) {
        cli_note(c,
                 "warning: the source deleted records of %d partition%s before they were "
                 "copied; the status of a topic shows their offsets",
                 lossy, lossy == 1 ? "" : "s");
    }
}

/* ---- --wait ---- */

struct catching_up {
    struct link_wait wait;
    struct cli *cli;
    bool has_stopped;
    bool has_records; /* the mirrors have caught up */
    /* The last success of the link's step `topics` at the time when the mirrors caught up. */
    int64_t listed_ms;
    int64_t round_ms; /* the first success of the step `topics` after listed_ms; 0 until then */
};

/* Under load the lag is rarely zero, so it is enough that the records from before the wait have been copied. */
static bool has_caught_up(const struct describe_links_response_mirror *m, int64_t waited_ms)
{
    for (int32_t i = 0; i < m->partitions.len; i++) {
        const struct describe_links_response_partition *p = &m->partitions.at[i];

        if (p->lag_records < 0 || p->contact_age_ms < 0 || p->contact_age_ms > waited_ms ||
            (p->lag_records > 0 && (p->lag_ms <= 0 || p->lag_ms > waited_ms))) {
            return false;
        }
    }
    return true;
}

static struct bytes pending_step(struct arena *arena,
                                 const struct describe_links_response_link *link)
{
    for (int32_t i = 0; i < link->steps.len; i++) {
        const struct describe_links_response_step *step = &link->steps.at[i];

        if (step->failure.len > 0 ||
            (step->succeeded_ms < 0 && (i == 0 || link_total_lag(link).records >= 0))) {
            return arena_format(arena, "the step '%.*s' has not succeeded. %.*s",
                                BYTES_ARG(step->name), BYTES_ARG(step->failure));
        }
    }
    return BYTES_NULL;
}

/* Group offsets are copied only up to a mirror's end, so they are right only after a round that follows the records. The step `topics`
 * begins each round. */
static struct bytes pending_offsets(struct catching_up *u,
                                    const struct describe_links_response_link *link)
{
    const struct describe_links_response_step *topics = link_find_step(link, "topics");
    const struct describe_links_response_step *offsets = link_find_step(link, "offsets");

    if (topics == NULL || offsets == NULL || link_total_lag(link).records < 0) {
        return BYTES_NULL;
    }
    if (!u->has_records) {
        u->has_records = true;
        u->listed_ms = topics->succeeded_ms;
    } else if (u->round_ms == 0 && topics->succeeded_ms > u->listed_ms) {
        u->round_ms = topics->succeeded_ms;
    }
    return u->round_ms > 0 && offsets->succeeded_ms >= u->round_ms
               ? BYTES_NULL
               : BYTES("the group offsets have not been copied again yet");
}

static struct bytes pending_copy(struct link_wait *w, struct arena *arena,
                                 const struct describe_links_response_link *link)
{
    struct catching_up *u = CONTAINER_OF(w, struct catching_up, wait);
    const struct describe_links_response_mirror *late = NULL;
    int32_t count = 0;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        if (link_command_covers(u->cli, m->name) && !link_mirror_has_ended(m)) {
            u->has_stopped = u->has_stopped || link_mirror_is(m, "stopped");
            count += !has_caught_up(m, w->waited_ms);
            late = has_caught_up(m, w->waited_ms) ? late : m;
        }
    }
    if (u->has_stopped || bytes_equal(link->state, BYTES("ended"))) {
        return BYTES_NULL;
    }
    if (!bytes_equal(link->state, BYTES("active")) &&
        !bytes_equal(link->state, BYTES("promoting"))) {
        return arena_format(arena, "the link's state is %.*s. %.*s", BYTES_ARG(link->state),
                            BYTES_ARG(link->message));
    }
    for (int i = 1; i < u->cli->argument_count; i++) {
        if (link_find_mirror(link, u->cli->arguments[i]) == NULL) {
            return arena_format(arena, "the link has no topic %.*s",
                                BYTES_ARG(u->cli->arguments[i]));
        }
    }
    if (late != NULL && link_total_lag(link).records > 0) {
        return arena_format(arena, "%" PRId64 " records of %d topics are not copied yet",
                            link_total_lag(link).records, count);
    }
    if (late != NULL) {
        return arena_format(arena, "the source has not confirmed the end of %.*s yet. %.*s",
                            BYTES_ARG(late->name), BYTES_ARG(link_mirror_message(arena, late)));
    }
    if (u->cli->argument_count > 1) {
        return BYTES_NULL;
    }
    const struct bytes offsets = pending_offsets(u, link), step = pending_step(arena, link);

    return step.at != NULL ? step : offsets;
}

int command_link_status(struct cli *c)
{
    struct catching_up u = {.wait.pending = pending_copy, .cli = c};
    struct describe_links_response_link link;

    if (!cli_duration(c, CLI_OPT_WAIT, -1, &u.wait.limit_ms)) {
        return CLI_USAGE;
    }
    CLI_TRY(link_connect(c));
    const int waited = cli_has(c, CLI_OPT_WAIT)
                           ? link_wait(c, &u.wait, &link)
                           : link_describe(c, c->arena, c->arguments[0], &link);
    int exit = CLI_OK;

    CLI_TRY(waited == CLI_CHECK ? CLI_OK : waited);
    CLI_TRY(link_select_mirrors(c, &link));
    if (c->format == CLI_JSON || c->format == CLI_JSONL) {
        link_json_print_status(cli_out(c), &link);
    } else {
        if (c->format == CLI_TABLE) {
            print_summary(c, &link);
        }
        exit = c->argument_count > 1 ? print_partitions(c, &link) : print_topics(c, &link);
    }
    warn_of_gaps(c, &link);
    if (u.has_stopped) {
        return cli_fail(c, CLI_CHECK, "a topic has stopped, so it cannot catch up");
    }
    return exit == CLI_OK ? waited : exit;
}
