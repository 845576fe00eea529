/* tools/links/link_wait.c: the polling loop of the link commands.
 *
 * A wait can last for hours, so each poll reuses one arena. The interval grows, because a status asks every broker.
 */
#include "tools/links/link_wait.h"

#include "tools/cli/cli_position.h"

enum {
    POLL_MS_MIN = 20,
    POLL_MS_MAX = 1000,
    FIRST_PROGRESS_MS = 1000,
    LOG_PROGRESS_MS = 5000,
    TERMINAL_TEXT_BYTES = 160,
    POLL_BYTES_MAX = 512 << 20,
};

/* A terminal gets one line that is overwritten. */
static void show_progress(const struct cli *c, struct bytes text, int64_t waited_ms,
                          int64_t *next_ms)
{
    if (waited_ms < *next_ms || c->embedding != NULL) {
        return;
    }
    if (c->terminal_err) {
        /* The escape sequences turn line wrapping off while the line is written. */
        (void)fprintf(stderr, "\r\033[K\033[?7lwaiting: %.*s\033[?7h",
                      BYTES_ARG(bytes_slice(text, 0, TERMINAL_TEXT_BYTES)));
    } else {
        (void)fprintf(stderr, "waiting: %.*s\n", BYTES_ARG(text));
        *next_ms = waited_ms + LOG_PROGRESS_MS;
    }
}

static void end_progress(const struct cli *c, int64_t waited_ms)
{
    if (c->terminal_err && waited_ms >= FIRST_PROGRESS_MS) {
        (void)fputs("\r\033[K", stderr);
    }
}

static int poll_until_over(struct cli *c, struct link_wait *w, struct arena *arena)
{
    const uint64_t began_us = env_now_us(c->env);
    int64_t next_progress_ms = FIRST_PROGRESS_MS;
    char time[DURATION_TEXT_BYTES];

    for (int64_t pause_ms = POLL_MS_MIN;; pause_ms = MIN(pause_ms * 3 / 2, (int64_t)POLL_MS_MAX)) {
        struct describe_links_response_link link;

        arena_reset(arena);
        w->waited_ms = (int64_t)((env_now_us(c->env) - began_us) / US_PER_MS);
        CLI_TRY(link_describe(c, arena, c->arguments[0], &link));
        const struct bytes pending = w->pending(w, arena, &link);
        if (pending.at == NULL) {
            end_progress(c, w->waited_ms);
            return arena->exhausted ? cli_no_memory(c) : CLI_OK;
        }
        if (w->limit_ms >= 0 && w->waited_ms >= w->limit_ms) {
            end_progress(c, w->waited_ms);
            duration_text(w->waited_ms, time);
            return cli_fail(c, CLI_CHECK, "still waiting after %s: %.*s", time, BYTES_ARG(pending));
        }
        show_progress(c, cli_plain(arena, pending), w->waited_ms, &next_progress_ms);
        if (!client_wait(c->client, pause_ms)) {
            end_progress(c, w->waited_ms);
            return CLI_INTERRUPTED;
        }
    }
}

int link_wait(struct cli *c, struct link_wait *w, struct describe_links_response_link *out)
{
    struct arena arena;

    arena_init(&arena, POLL_BYTES_MAX);
    const int waited = poll_until_over(c, w, &arena);
    arena_deinit(&arena);
    if (waited != CLI_OK && waited != CLI_CHECK) {
        return waited;
    }
    CLI_TRY(link_describe(c, c->arena, c->arguments[0], out));
    return waited;
}
