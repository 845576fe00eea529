/* tools/links/uncommitted_groups.c: finds the notes for which the controller refuses a failover.
 *
 * So a dry run shows the refusal too, and a command can wait longer than a request.
 */
#include "tools/links/uncommitted_groups.h"

#include "protocol/first_offsets.h"
#include "protocol/link_notes.h"

enum { READING_WAIT_MS = 20000, READING_POLL_MS = 500 };

/* Prefers a note that stops the failover. May be empty. */
static struct bytes obstacle_of(const struct cli *c,
                                const struct describe_links_response_link *link)
{
    const struct describe_links_response_step *step = link_find_step(link, "offsets");
    struct bytes unread = BYTES("");
    bool has_topics = false;

    if (step == NULL || link->checkpoint_revision != 0 ||
        link_skips(link->skipped_steps, "offsets")) {
        return BYTES("");
    }
    for (int32_t i = 0; !has_topics && i < link->mirrors.len; i++) {
        has_topics = link_fails_over(c, link, link->mirrors.at[i].name);
    }
    for (int32_t i = 0; has_topics && i < step->notes.len; i++) {
        if (link_note_stops_failover(step->notes.at[i])) {
            return step->notes.at[i];
        }
        if (bytes_starts_with(step->notes.at[i], BYTES(LINK_NOTE_UNREAD))) {
            unread = step->notes.at[i];
        }
    }
    return unread;
}

static void warn_unread(struct cli *c, struct bytes note)
{
    bool replays;

    if (link_can_replay(c, &replays) != OK || !replays) {
        cli_note(c, "warning: %.*s Start the consumers with auto.offset.reset=earliest.",
                 BYTES_ARG(note));
        return;
    }
    cli_note(c,
             "warning: the link has not read the groups since the upgrade, so every group, "
             "even a new one, will read these topics from the start where it has no commit\n"
             "  that ends after offsets.retention.minutes (7 days by default), or with "
             "'weir topic alter TOPIC... --unset " FIRST_OFFSET_SETTING "'");
}

int link_check_uncommitted_groups(struct cli *c)
{
    struct describe_links_response rs;

    CLI_TRY(link_query_for_check(c, &rs));
    if (rs.links.len != 1) {
        return CLI_OK;
    }
    struct describe_links_response_link *link = rs.links.at;

    if (cli_has(c, CLI_OPT_FORCE)) {
        const struct bytes note = cli_plain(c->arena, obstacle_of(c, link));

        if (bytes_starts_with(note, BYTES(LINK_NOTE_UNREAD))) {
            warn_unread(c, note);
        }
        return CLI_OK;
    }
    for (int ms = 0; obstacle_of(c, link).len > 0; ms += READING_POLL_MS) {
        if (c->embedding != NULL || ms >= READING_WAIT_MS || link->paused ||
            bytes_equal(link->state, BYTES("unreachable"))) {
            const struct bytes why = cli_plain(c->arena, obstacle_of(c, link));

            if (!link_note_stops_failover(why)) {
                warn_unread(c, why);
                return CLI_OK;
            }
            return cli_fail(c, CLI_REFUSED,
                            "nothing was changed. %.*s\n  " LINK_UNKNOWN_GROUPS_ADVICE,
                            BYTES_ARG(why));
        }
        if (ms == 0) {
            cli_note(c, "waiting until the link has read the source's groups");
        }
        if (!client_wait(c->client, READING_POLL_MS)) {
            return CLI_INTERRUPTED;
        }
        CLI_TRY(link_describe(c, c->arena, c->arguments[0], link));
    }
    const struct describe_links_response_step *step = link_find_step(link, "offsets");

    if (link->checkpoint_revision == 0 && !link->ended &&
        !link_skips(link->skipped_steps, "offsets") &&
        (step == NULL || (step->succeeded_ms < 0 && step->count < 0))) {
        cli_note(c, "warning: the link has not read the source's groups since it started");
    }
    return CLI_OK;
}
