/* tools/commands/share_worker.c: fetches records, runs their jobs and acknowledges them.
 *
 * The main thread does all Kafka requests, one at a time. While jobs run, its fetches wait only briefly, so that outcomes and
 * lock renewals are sent promptly. It fetches no more records than it can start.
 */
#include "tools/commands/share_worker.h"

#include "base/env_linux.h"
#include "base/mem.h"
#include "tools/admin/cluster.h"
#include "tools/admin/share_group.h"
#include "tools/records/record_json.h"

#include <stdio.h>
#include <unistd.h>

enum {
    WAIT_BUSY_MS = 50,
    WAIT_IDLE_MS = 500,
    TROUBLE_US = 2 * US_PER_S, /* shorter outages are not reported */
};

struct task {
    struct env_job on_helper;
    struct share_job job;
    struct share_record *record;
    const struct share_handler *handler;
    struct list_link link;
};

struct worker {
    struct cli *cli;
    const struct share_handler *handler;
    int64_t concurrency, count_max, idle_ms; /* -1: no limit */
    struct share_consumer *consumer;
    struct env_poller *poller;
    struct env_lane *lane;
    struct list fresh, postponed; /* lists of struct task that wait to run */
    struct task *running[SHARE_SLOTS_MAX];
    int32_t running_count;
    int64_t finished;
    int64_t confirmed[SHARE_ACK_RENEW], unconfirmed;
    uint64_t active_us;                         /* when a record was last held */
    uint64_t started_us;                        /* when the newest job started */
    uint64_t trouble_first_us, trouble_last_us; /* span of the current outage; 0: none */
    bool trouble_reported, served, stopping, signalled;
    int exit;
};

static uint64_t now_us(const struct worker *w)
{
    return env_now_us(w->cli->env);
}

static struct task *task_of(struct list_link *link)
{
    return CONTAINER_OF(link, struct task, link);
}

static int32_t held_count(const struct worker *w)
{
    return w->running_count + (int32_t)(w->fresh.len + w->postponed.len);
}

static void stop_with(struct worker *w, enum err e)
{
    struct cli *c = w->cli;

    if (w->exit == CLI_OK) {
        w->exit = cli_fail_err(c, e, cli_cstr(c->arena, c->arguments[0]));
    }
    w->stopping = true;
}

/* Handles the result of a share consumer call: reports long outages, and stops on a permanent error. */
static void check(struct worker *w, enum err e)
{
    uint64_t now = now_us(w);

    if (e == ERR_AGAIN) {
        w->trouble_first_us = w->trouble_first_us == 0 ? now : w->trouble_first_us;
        w->trouble_last_us = now;
        if (!w->trouble_reported && now - w->trouble_first_us > TROUBLE_US) {
            w->trouble_reported = true;
            cli_note(w->cli, "a broker is unavailable (%s); still trying", err_reason());
        }
    } else if (e != OK) {
        stop_with(w, e);
    } else if (now - w->trouble_last_us > TROUBLE_US) {
        if (w->trouble_reported) {
            cli_note(w->cli, "the cluster is available again");
        }
        w->trouble_first_us = 0;
        w->trouble_reported = false;
    }
}

/* ---- the consumer's callbacks ---- */

static void run_task(struct env_job *job)
{
    struct task *t = CONTAINER_OF(job, struct task, on_helper);

    t->handler->run(t->handler->context, &t->job);
}

static enum err on_record(void *context, struct share_record *record)
{
    struct worker *w = context;
    struct task *t = mem_zalloc(1, sizeof(*t));

    if (t == NULL) {
        return fail(ERR_NOMEM, "out of memory for a job");
    }
    t->on_helper = (struct env_job){.run = run_task, .home = w->poller};
    t->job.record = t->record = record;
    t->handler = w->handler;
    list_add_last(&w->fresh, &t->link);
    return OK;
}

static void on_acknowledged(void *context, const struct consumed *record, enum share_ack ack,
                            enum kafka_error error)
{
    struct worker *w = context;

    if (error == KAFKA_NONE) {
        w->confirmed[ack]++;
    } else if (ack != SHARE_ACK_RELEASE) {
        w->unconfirmed++;
        cli_note(w->cli,
                 "%.*s[%d] @ %" PRId64
                 ": the outcome was not confirmed (%s), so the record may be delivered again",
                 BYTES_ARG(w->cli->arguments[1]), record->partition, record->offset,
                 kafka_error_info(error)->name);
    }
}

/* ---- jobs ---- */

static void settle(struct task *t, enum share_ack ack)
{
    share_consumer_acknowledge(t->record, ack);
    mem_free(t);
}

static void start_task(struct worker *w, struct task *t)
{
    if (!share_record_is_locked(t->record)) {
        settle(t, SHARE_ACK_RELEASE); /* another member may hold the record by now */
        return;
    }
    for (t->job.slot = 0; w->running[t->job.slot] != NULL; t->job.slot++) {
    }
    t->job.why[0] = 0;
    enum err e = w->handler->start(w->handler->context, &t->job);
    if (e != OK) {
        stop_with(w, e);
        settle(t, SHARE_ACK_RELEASE);
        return;
    }
    w->running[t->job.slot] = t;
    w->running_count++;
    w->started_us = now_us(w);
    env_job_submit(w->cli->env, w->lane, &t->on_helper);
}

static void finish_task(struct worker *w, struct task *t)
{
    static const char *const words[] = {"accepted", "released", "rejected", "will be sent again"};
    static const enum share_ack acks[] = {SHARE_ACK_ACCEPT, SHARE_ACK_RELEASE, SHARE_ACK_REJECT};
    enum share_outcome outcome = SHARE_RELEASE;
    enum err e = w->handler->finish(w->handler->context, &t->job, &outcome);

    w->running[t->job.slot] = NULL;
    w->running_count--;
    if (e != OK) {
        stop_with(w, e);
    }
    if (t->job.why[0] != 0) {
        cli_note(w->cli, "%.*s[%d] @ %" PRId64 ", attempt %d: %s; %s",
                 BYTES_ARG(w->cli->arguments[1]), t->record->data.partition, t->record->data.offset,
                 t->record->delivery_count, t->job.why, words[outcome]);
    }
    if (outcome == SHARE_POSTPONE) {
        list_add_last(&w->postponed, &t->link);
    } else {
        w->finished++;
        settle(t, acks[outcome]);
    }
}

static void watch_tasks(struct worker *w, bool abandon)
{
    for (int32_t i = 0; w->handler->watch != NULL && i < SHARE_SLOTS_MAX; i++) {
        if (w->running[i] != NULL) {
            w->handler->watch(w->handler->context, &w->running[i]->job, abandon);
        }
    }
}

static void collect_tasks(struct worker *w, int32_t wait_ms)
{
    struct env_event events[SHARE_SLOTS_MAX];
    int count =
        env_poll(w->cli->env, w->poller, events, SHARE_SLOTS_MAX, (int64_t)wait_ms * US_PER_MS);

    for (int i = 0; i < count; i++) {
        finish_task(w, CONTAINER_OF(events[i].tag, struct task, on_helper));
    }
    watch_tasks(w, false);
}

/* ---- the loop ---- */

static void check_signals(struct worker *w)
{
    if (!env_linux_stop_asked()) {
        return;
    }
    if (w->signalled && w->running_count > 0) {
        /* Helper threads cannot be interrupted, so exit. The brokers release the locks when the connections close. */
        watch_tasks(w, true);
        _exit(cli_fail(w->cli, CLI_INTERRUPTED,
                       "stopped; the unfinished jobs will be delivered again"));
    }
    (void)env_linux_on_stop(w->cli->env, w->poller); /* clears the stop flag */
    w->signalled = w->stopping = true;
    if (w->running_count > 0) {
        cli_note(w->cli, "stopping after %d running job%s; a second signal stops at once",
                 w->running_count, w->running_count == 1 ? "" : "s");
    }
}

static void check_end(struct worker *w)
{
    int64_t idle_ms = (int64_t)((now_us(w) - w->active_us) / US_PER_MS);

    if (w->finished == w->count_max) {
        w->stopping = true;
    } else if (w->idle_ms >= 0 && held_count(w) == 0 && idle_ms >= w->idle_ms) {
        /* The queue is known to be empty only if the last fetch succeeded. */
        w->stopping |= w->served;
        if (!w->served && idle_ms - w->idle_ms >= client_timeout_ms(w->cli->client)) {
            w->stopping = true;
            w->exit = cli_fail(w->cli, CLI_NO_SERVER,
                               "no broker serves the group; see 'weir cluster health'");
        }
    }
}

static struct share_limits limits_of(const struct worker *w)
{
    struct share_limits limits = {(int32_t)w->concurrency, (int32_t)w->concurrency};

    if (w->handler->limit != NULL) {
        w->handler->limit(w->handler->context, &limits);
    }
    if (w->count_max >= 0) {
        limits.held = (int32_t)MIN(limits.held, w->count_max - w->finished);
        limits.running = MIN(limits.running, limits.held);
    }
    return w->stopping ? (struct share_limits){0} : limits;
}

/* Returns true if a fetch was sent. The fetch has then already waited, so the caller does not need to sleep. */
static bool fetch(struct worker *w, struct share_limits limits)
{
    int32_t held = held_count(w),
            count = MIN(limits.held - held, limits.running - w->running_count);
    /* A job that ends during a fetch is acknowledged only after the fetch. So wait no longer than the newest job has been running. */
    int32_t busy_ms = (int32_t)MIN((now_us(w) - w->started_us) / US_PER_MS, (uint64_t)WAIT_BUSY_MS);
    int32_t wait_ms = held > 0         ? busy_ms
                      : w->idle_ms < 0 ? WAIT_IDLE_MS
                                       : (int32_t)MIN(w->idle_ms, WAIT_IDLE_MS);

    if (count <= 0) {
        return false;
    }
    enum err e = share_consumer_fetch(w->consumer, count, wait_ms);
    if (e == ERR_NOT_FOUND) {
        w->served = false;
        return false;
    }
    w->active_us = e == OK && !w->served ? now_us(w) : w->active_us;
    w->served = e == OK;
    check(w, e);
    return true;
}

static void turn(struct worker *w)
{
    struct share_limits limits = limits_of(w);
    bool fetched = fetch(w, limits);

    while (w->exit == CLI_OK && w->running_count < limits.running &&
           held_count(w) > w->running_count) {
        start_task(w, task_of(list_take(list_empty(&w->fresh) ? &w->postponed : &w->fresh)));
    }
    bool active = held_count(w) > 0;
    collect_tasks(w, fetched ? 0 : WAIT_BUSY_MS);
    w->active_us = active ? now_us(w) : w->active_us;
    check(w, share_consumer_maintain(w->consumer));
    check_signals(w);
    check_end(w);
}

static enum err open_worker(struct worker *w)
{
    struct cli *c = w->cli;
    struct share_consumer_options options = {
        c->env, c->client, c->arguments[0], c->arguments[1], on_record, on_acknowledged, w};

    client_ignore_stop(
        c->client); /* an interrupted request would lose the locks of the running jobs */
    TRY(env_poller_new(c->env, &w->poller));
    TRY(env_linux_on_stop(c->env, w->poller));
    TRY(env_lane_new(c->env, "job", (int)w->concurrency, &w->lane));
    TRY(share_consumer_new(&options, &w->consumer));
    w->active_us = now_us(w);
    check(w, share_consumer_maintain(w->consumer));
    return OK;
}

static void close_worker(struct worker *w)
{
    while (held_count(w) > 0) {
        mem_free(task_of(list_take(list_empty(&w->fresh) ? &w->postponed : &w->fresh)));
    }
    if (w->consumer != NULL) {
        share_consumer_free(w->consumer);
    }
    if (w->lane != NULL) {
        env_lane_free(w->cli->env, w->lane);
    }
    if (w->poller != NULL) {
        (void)env_linux_on_stop(w->cli->env, NULL);
        env_poller_free(w->cli->env, w->poller);
    }
}

static int take_options(struct worker *w)
{
    struct cli *c = w->cli;

    if (!cli_number(c, CLI_OPT_CONCURRENCY, w->handler->concurrency, &w->concurrency) ||
        !cli_count(c, &w->count_max) || !cli_duration(c, CLI_OPT_IDLE_TIMEOUT, -1, &w->idle_ms)) {
        return CLI_USAGE;
    }
    if (w->concurrency < 1 || w->concurrency > SHARE_SLOTS_MAX) {
        return cli_fail(c, CLI_USAGE,
                        "--concurrency: expected 1 to %d; for more, start more workers",
                        SHARE_SLOTS_MAX);
    }
    return CLI_OK;
}

int share_worker_run(struct cli *c, const struct share_handler *handler)
{
    struct worker w = {.cli = c, .handler = handler};
    struct metadata_response_topic topic;
    bool from_end = false;

    CLI_TRY(take_options(&w));
    CLI_TRY(share_group_from(c, &from_end));
    CLI_TRY(share_group_connect(c));
    CLI_TRY(cluster_topic(c, c->arena, c->arguments[1], &topic));
    share_group_warn_inherited(c, c->arguments[0],
                               (struct incremental_alter_configs_request_configs){0});
    if (!from_end) {
        CLI_TRY(share_group_prefer_start(c, c->arguments[0], &topic));
    }
    enum err e = open_worker(&w);
    if (e != OK) {
        stop_with(&w, e);
    }
    while (!w.stopping || w.running_count > 0) {
        turn(&w);
    }
    close_worker(&w);
    (void)fprintf(stderr, "%" PRId64 " accepted, %" PRId64 " released, %" PRId64 " rejected",
                  w.confirmed[SHARE_ACK_ACCEPT], w.confirmed[SHARE_ACK_RELEASE],
                  w.confirmed[SHARE_ACK_REJECT]);
    if (w.unconfirmed > 0) {
        (void)fprintf(stderr, ", %" PRId64 " not confirmed", w.unconfirmed);
    }
    (void)fputc('\n', stderr);
    return w.exit;
}

/* ---- payloads ---- */

static ssize_t append_to(void *buf, const char *data, size_t len)
{
    return buf_add(buf, (struct bytes){(const uint8_t *)data, len}) == OK ? (ssize_t)len : 0;
}

enum err share_job_payload(const struct cli *c, struct arena *arena, const struct share_job *job,
                           struct bytes *out)
{
    const struct consumed *r = &job->record->data;
    struct buf text;

    *out = r->value.at == NULL ? BYTES("") : r->value;
    if (!cli_has(c, CLI_OPT_WHOLE_RECORD)) {
        return OK;
    }
    struct record_json json = {.topic = c->arguments[1],
                               .partition = r->partition,
                               .offset = r->offset,
                               .timestamp_ms = r->timestamp_ms,
                               .key = r->key,
                               .value = r->value,
                               .headers = consumed_headers(arena, r),
                               .header_count = r->header_count};
    buf_init(&text, arena->bytes_max);
    FILE *to = json.headers == NULL
                   ? NULL
                   : fopencookie(&text, "w", (cookie_io_functions_t){.write = append_to});
    bool printed = to != NULL && record_json_print(to, arena, &json) == OK &&
                   fputc('\n', to) != EOF && ferror(to) == 0;
    printed = to != NULL && fclose(to) == 0 && printed;
    *out = printed ? arena_copy(arena, buf_view(&text)) : BYTES_NULL;
    buf_deinit(&text);
    return out->at != NULL ? OK : fail(ERR_NOMEM, "out of memory for a record");
}
