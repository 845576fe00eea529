/* tools/commands/cmd_consume.c: `weir consume`: its options and its read loop.
 *
 * OWNER    One thread with one request in flight, so sources and their leaders take turns. A fetch waits only briefly
 *          while records keep coming, because an idle partition would otherwise delay the busy ones.
 * LIMITS   RECORD_BYTES_MAX to print one record. New topics and partitions are noticed within TOPICS_CHECK_US.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux.h"
#include "tools/commands/consume_internal.h"
#include "tools/records/record_pattern.h"

#include <stdio.h>

enum {
    RECORD_BYTES_MAX = 1 << 30,
    ARENA_BYTES_MAX = 512 << 20,
    MAINTAIN_US = 1000000, /* between commits, and between heartbeats */
    TOPICS_CHECK_US = 5000000,
    ROUND_WAIT_MS_MAX = 100,
    IDLE_PER_WAIT = 4, /* a round waits for this fraction of the time without records */
};

struct loop {
    struct consume *consume;
    struct consume_source *current; /* NULL: between rounds */
    int32_t open;       /* sources that are not finished, as of the start of the round */
    uint64_t active_us; /* of the last record or rebalance */
    uint64_t maintained_us, checked_us;
    bool done;
};

/* ---- reading ---- */

static int64_t idle_ms(const struct loop *l)
{
    return (int64_t)((env_now_us(l->consume->cli->env) - l->active_us) / US_PER_MS);
}

/* Has everything been read that existed when the sources were opened? A slow broker is not an idle topic. */
static bool is_caught_up(const struct consume *k)
{
    for (const struct consume_source *s = k->sources; s != NULL; s = s->next) {
        for (int32_t i = 0; s->reader != NULL && i < s->count; i++) {
            if (s->partitions[i].at < MIN(s->partitions[i].end, s->partitions[i].to)) {
                return false;
            }
        }
    }
    return true;
}

static int begin_round(struct loop *l)
{
    struct consume *k = l->consume;
    bool found = false;

    l->current = k->sources;
    l->open = 0;
    for (const struct consume_source *s = k->sources; s != NULL; s = s->next) {
        l->open += s->reader != NULL;
    }
    l->done = (l->open == 0 && k->has_to) ||
              (k->idle_ms >= 0 && idle_ms(l) >= k->idle_ms && is_caught_up(k));
    if (l->done || (!k->has_started && consume_waiting_count(k) > 0)) {
        int exit = consume_finish_waiting(k, &found);
        l->done = !found;
        return exit;
    }
    if (l->open == 0) {
        (void)client_wait(k->cli->client, ROUND_WAIT_MS_MAX);
    }
    return CLI_OK;
}

static bool is_maintenance_due(const struct loop *l)
{
    return env_now_us(l->consume->cli->env) - l->maintained_us >= MAINTAIN_US;
}

static int maintain(struct loop *l)
{
    struct consume *k = l->consume;
    uint64_t now = env_now_us(k->cli->env);
    bool check_topics = !k->has_to && now - l->checked_us >= TOPICS_CHECK_US, rejoined = false;
    int exit = k->session != NULL ? consume_group_maintain(k, check_topics, &rejoined)
               : check_topics     ? consume_update_sources(k, false)
                                  : CLI_OK;

    exit = exit == CLI_OK ? consume_retry_waiting(k) : exit;
    l->maintained_us = env_now_us(k->cli->env);
    l->checked_us = check_topics ? l->maintained_us : l->checked_us;
    if (rejoined) {
        l->current = NULL;
        l->active_us = l->maintained_us;
    }
    return exit;
}

/* Prints the current source's records until it has to wait, or something else is due. */
static int read_source(struct loop *l)
{
    struct consume *k = l->consume;
    struct consume_source *s = l->current;
    struct consumed record;
    int64_t count = k->read_count, round_ms = MIN(idle_ms(l) / IDLE_PER_WAIT, ROUND_WAIT_MS_MAX);
    enum err e;

    topic_reader_set_wait(s->reader, (int32_t)MAX(round_ms / MAX(l->open, 1), 1));
    do {
        e = topic_reader_next(s->reader, &record);
        e = e == OK ? consume_print(k, s->topic, &record) : e;
    } while (e == OK && k->count != k->count_max && !ferror(stdout) && !env_linux_stop_asked() &&
             !is_maintenance_due(l));
    l->active_us = k->read_count > count ? env_now_us(k->cli->env) : l->active_us;
    if (e == OK || env_linux_stop_asked()) {
        return CLI_OK;
    }
    l->current = s->next;
    if (e == ERR_NOT_FOUND) {
        consume_finish_source(s);
        return CLI_OK;
    }
    if (e == ERR_AGAIN) {
        return fflush(stdout) == 0 ? CLI_OK : CLI_REFUSED;
    }
    return e == ERR_USAGE ? consume_refused(k, s) : cli_fail_err(k->cli, e, "consume");
}

static int read_all(struct consume *k)
{
    uint64_t now = env_now_us(k->cli->env);
    struct loop l = {.consume = k, .active_us = now, .maintained_us = now, .checked_us = now};
    int exit = CLI_OK;

    while (exit == CLI_OK && !l.done && k->count != k->count_max) {
        arena_reset(&k->scratch);
        if (env_linux_stop_asked()) {
            exit = CLI_INTERRUPTED;
        } else if (is_maintenance_due(&l)) {
            exit = maintain(&l);
        } else if (l.current == NULL) {
            exit = begin_round(&l);
        } else if (l.current->reader == NULL) {
            l.current = l.current->next;
        } else {
            exit = read_source(&l);
        }
        exit = exit == CLI_OK && ferror(stdout) ? CLI_REFUSED : exit;
    }
    return exit;
}

/* A pattern that matches nothing yet is an error only if the command would not wait for new topics. */
static int check_patterns(struct consume *k)
{
    struct metadata_response_topics topics = {0};

    CLI_TRY(consume_topics(k, true, &topics));
    if (topics.len > 0) {
        return CLI_OK;
    }
    return k->has_to
               ? cli_fail(k->cli, CLI_NOT_FOUND,
                          "no topic matches; 'weir topic list' shows the existing topics")
               : cli_fail(k->cli, CLI_OK, "no topic matches yet; waiting for one to be created");
}

static int run(struct consume *k)
{
    enum err e = env_linux_on_stop(k->cli->env, client_poller(k->cli->client));
    int exit = e != OK                   ? cli_fail_err(k->cli, e, "consume")
               : consume_has_patterns(k) ? check_patterns(k)
                                         : CLI_OK;

    if (exit == CLI_OK) {
        exit = k->session != NULL ? consume_group_join(k) : consume_update_sources(k, true);
    }
    if (exit == CLI_OK) {
        consume_print_begin(k);
        exit = read_all(k);
        consume_print_end(k);
    }
    int end = k->session != NULL    ? consume_group_leave(k)
              : fflush(stdout) == 0 ? CLI_OK
                                    : CLI_REFUSED;
    consume_close_sources(k);
    return exit == CLI_OK ? end : exit;
}

/* ---- options ---- */

static int take_isolation(struct consume *k)
{
    struct bytes given = cli_value(k->cli, CLI_OPT_ISOLATION), level = given;

    if (bytes_starts_with(level, BYTES("read_"))) { /* Kafka's spelling */
        level = bytes_slice(level, BYTES("read_").len, level.len);
    }
    k->read_committed = level.at == NULL || bytes_equal(level, BYTES("committed"));
    return k->read_committed || bytes_equal(level, BYTES("uncommitted"))
               ? CLI_OK
               : cli_fail(k->cli, CLI_USAGE, "--isolation %.*s: expected committed or uncommitted",
                          BYTES_ARG(given));
}

static int take_regexes(struct consume *k)
{
    struct cli *c = k->cli;

    CLI_TRY(cli_pattern_add_options(c, &k->regexes));
    return c->argument_count > 0 || k->regexes.first != NULL
               ? CLI_OK
               : cli_fail(
                     c, CLI_USAGE,
                     "usage: weir consume TOPIC..., or weir consume -r REGEX\n  for example: %s",
                     c->command->examples[0]);
}

static int check_combinations(const struct cli *c)
{
    if (cli_has(c, CLI_OPT_TO) && cli_has(c, CLI_OPT_END)) {
        return cli_fail(c, CLI_USAGE, "--to and -e cannot be combined: both say where to stop");
    }
    if (cli_has(c, CLI_OPT_GROUP) && cli_has(c, CLI_OPT_PARTITIONS)) {
        return cli_fail(c, CLI_USAGE,
                        "--group and -p cannot be combined: the group assigns the partitions");
    }
    if (cli_has(c, CLI_OPT_GROUP) && cli_value(c, CLI_OPT_GROUP).len == 0) {
        return cli_fail(c, CLI_USAGE, "--group: the name must not be empty");
    }
    if (c->format == CLI_NAME || (c->format == CLI_TABLE && cli_has(c, CLI_OPT_OUTPUT))) {
        return cli_fail(c, CLI_USAGE,
                        "records are printed as json, jsonl, csv, spreadsheet or by a pattern like "
                        "'%%o %%v\\n'");
    }
    if (c->format == CLI_PATTERN && record_pattern_check(c->pattern) != OK) {
        return cli_fail(c, CLI_USAGE, "-o %.*s: %s", BYTES_ARG(c->pattern), err_reason());
    }
    return CLI_OK;
}

static int take_options(struct consume *k)
{
    struct cli *c = k->cli;
    struct bytes from = cli_value(c, CLI_OPT_FROM), to = cli_value(c, CLI_OPT_TO);

    k->from.kind = CLI_POSITION_START;
    k->to.kind = CLI_POSITION_END;
    k->has_to = to.at != NULL || cli_has(c, CLI_OPT_END);
    k->null_text = cli_value(c, CLI_OPT_NULL_TEXT);
    if (k->null_text.at == NULL && c->terminal_out && c->format != CLI_CSV) {
        k->null_text = BYTES("<null>");
    }
    if (!cli_number(c, CLI_OPT_COUNT, -1, &k->count_max) ||
        !cli_duration(c, CLI_OPT_IDLE_TIMEOUT, -1, &k->idle_ms) ||
        (from.at != NULL && !cli_position(c, from, &k->from)) ||
        (to.at != NULL && !cli_position(c, to, &k->to))) {
        return CLI_USAGE;
    }
    CLI_TRY(check_combinations(c));
    CLI_TRY(take_isolation(k));
    CLI_TRY(consume_filter_init(k));
    return take_regexes(k);
}

int command_consume(struct cli *c)
{
    struct consume k = {.cli = c};
    struct group_session session;
    int exit = take_options(&k);

    exit = exit == CLI_OK ? cli_connect(c) : exit;
    exit = exit == CLI_OK ? record_decoder_open(c, &k.decoder) : exit;
    if (exit == CLI_OK) {
        arena_init(&k.source_arena, ARENA_BYTES_MAX);
        arena_init(&k.scratch, ARENA_BYTES_MAX);
        arena_init(&k.record, RECORD_BYTES_MAX);
        group_session_init(&session, c->client, cli_value(c, CLI_OPT_GROUP));
        k.session = cli_has(c, CLI_OPT_GROUP) ? &session : NULL;
        exit = run(&k);
        exit = record_decoder_close(k.decoder, exit);
        group_session_deinit(&session);
        arena_deinit(&k.record);
        arena_deinit(&k.scratch);
        arena_deinit(&k.source_arena);
    }
    cli_pattern_deinit(&k.grep);
    cli_pattern_deinit(&k.regexes);
    return exit;
}
