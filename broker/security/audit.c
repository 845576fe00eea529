/* broker/security/audit.c: one core's queue of audit records.
 *
 * FLOW     An event is added to `queue`. After at most LINGER_US the queue becomes one batch in `batch`, which audit_writer.h writes.
 *          One batch is in flight at a time, and is retried until it is written. So a record may appear twice, but the order of a
 *          core's records is kept. If the record of a change does not fit into the queue, the queue is moved to the end of `backlog`
 *          as a batch. The backlog is written before the queue.
 * STARTUP  The startup record creates the audit topic only if the record reports a gap in the trail. Otherwise the record waits until
 *          the topic exists.
 */
#include "broker/security/audit.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/listener_protocol.h"
#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "broker/image/listener_settings.h"
#include "broker/security/access.h"
#include "broker/security/audit_copy.h"
#include "broker/security/audit_json.h"
#include "broker/security/audit_run.h"
#include "protocol/batch_builder.h"
#include "protocol/frame.h"
#include "schema/apis.h"
#include "schema/dispatch.h"
#include "schema/plan_link.h"
#include "schema/queue_admin.h"

enum {
    LINGER_US = 200 * 1000,
    RETRY_US = 1000 * 1000,
    SHUTDOWN_US = 1000 * 1000,
};

/* A distinct event of the current window, and how often it was repeated. */
struct seen {
    uint64_t hash;
    uint64_t repeats;
    struct buf fields; /* the event as JSON; filled at the first repeat */
};

struct audit {
    struct core *core;
    struct audit_json json; /* the record being built */
    struct batch_builder queue;
    struct buf backlog; /* whole batches */
    struct buf batch;   /* the batch that is being written or awaits a retry; otherwise empty */
    int32_t batch_records;
    struct audit_writer writer;
    bool producing;
    struct timer write_timer, window_timer;
    uint64_t seed;
    struct seen seen[AUDIT_KIND_COUNT][AUDIT_DISTINCT_MAX];
    int seen_count[AUDIT_KIND_COUNT];
    uint64_t dropped;        /* events dropped since the last overflow record */
    uint64_t dropped_logged; /* how many of the `dropped` events were logged already */
    uint64_t shutdown_us;    /* when shutdown began; 0 before that */

    /* Core 0 only. */
    struct audit_copy copy;
    struct audit_last_run last_run;
    int64_t started_ms;
    bool owes_startup;
};

static const char *const kind_names[AUDIT_KIND_COUNT] = {"login", "login_failed", "denied"};

/* ---- writing ---- */

static void write_within(struct audit *a, uint64_t delay_us)
{
    if (!a->producing && (delay_us == 0 || !timer_pending(&a->write_timer))) {
        timer_wheel_cancel(&a->core->timers, &a->write_timer);
        core_timer(a->core, &a->write_timer, delay_us);
    }
}

static void written(struct audit_writer *w, bool is_written)
{
    struct audit *a = CONTAINER_OF(w, struct audit, writer);

    a->producing = false;
    if (!is_written) {
        write_within(a, RETRY_US);
        return;
    }
    a->core->stats.audit_records += (uint64_t)a->batch_records;
    a->core->stats.audit_records_queued -= (uint64_t)a->batch_records;
    buf_reset(&a->batch);
    if (a->queue.count > 0 || a->backlog.len > 0) {
        write_within(a, 0);
    }
}

static enum err seal_queue(struct audit *a, struct buf *to)
{
    const struct batch_builder_options options = batch_builder_options_default();

    TRY(batch_builder_finish(&a->queue, &options, to));
    batch_builder_reset(&a->queue);
    return OK;
}

static enum err take_batch(struct audit *a)
{
    struct batch_header h;

    if (a->backlog.len == 0) {
        a->batch_records = a->queue.count;
        return seal_queue(a, &a->batch);
    }
    TRY(batch_header_read(buf_view(&a->backlog), &h));
    TRY(buf_add(&a->batch, bytes_slice(buf_view(&a->backlog), 0, batch_size(&h))));
    a->batch_records = h.record_count;
    a->backlog.len -= a->batch.len;
    memmove(a->backlog.at, a->backlog.at + a->batch.len, a->backlog.len);
    if (a->backlog.len == 0) {
        buf_deinit(&a->backlog);
        buf_init(&a->backlog, AUDIT_BACKLOG_BYTES);
    }
    return OK;
}

static void write_due(struct timer *t)
{
    struct audit *a = CONTAINER_OF(t, struct audit, write_timer);

    a->producing = true;
    if (a->batch.len == 0 && take_batch(a) != OK) {
        audit_writer_fail(&a->writer, "out of memory");
    } else {
        audit_writer_start(&a->writer, buf_view(&a->batch));
    }
}

/* ---- the queue ---- */

static void open_window(struct audit *a)
{
    if (!timer_pending(&a->window_timer)) {
        core_timer(a->core, &a->window_timer, AUDIT_WINDOW_US);
    }
}

static void drop(struct audit *a, uint64_t events)
{
    a->dropped += events;
    a->core->stats.audit_records_dropped += events;
    open_window(a);
}

static struct audit_json *record_begin(struct audit *a, const char *event)
{
    audit_json_begin(&a->json, event, a->core->wall_ms, a->core->node->broker_id);
    return &a->json;
}

/* Queues the record, or returns false if there is no room. An urgent record may also use the reserved half of the queue and the
 * backlog, and is written without delay. */
static bool record_queue(struct audit *a, bool urgent)
{
    const struct batch_builder_record r = {.timestamp_ms = a->core->wall_ms,
                                           .value = buf_view(&a->json.text)};
    if (a->json.out.err != OK ||
        (!urgent && batch_builder_size(&a->queue) > AUDIT_QUEUE_BYTES / 2)) {
        return false;
    }
    if (batch_builder_add(&a->queue, &r) != OK &&
        (!urgent || a->queue.count == 0 || seal_queue(a, &a->backlog) != OK ||
         batch_builder_add(&a->queue, &r) != OK)) {
        return false;
    }
    a->core->stats.audit_records_queued++;
    if (a->batch.len == 0) {
        write_within(a, urgent ? 0 : LINGER_US);
    }
    return true;
}

static bool record_end(struct audit *a, bool urgent)
{
    json_out_close(&a->json.out, '}');
    return record_queue(a, urgent);
}

/* ---- repeats ---- */

static void report_repeats(struct audit *a, enum audit_kind kind, const struct seen *s)
{
    struct audit_json *j = record_begin(a, kind_names[kind]);

    if (s->fields.len > 0) {
        json_out_raw_member(&j->out, NULL, buf_view(&s->fields));
    }
    json_out_int_member(&j->out, "count", (int64_t)s->repeats);
    if (!record_end(a, false)) {
        drop(a, s->repeats);
    }
}

static void report_overflow(struct audit *a)
{
    if (a->dropped > a->dropped_logged) {
        log_warn("audit events were dropped", "count=%" PRIu64 " reason=\"%s\"",
                 a->dropped - a->dropped_logged,
                 "too many distinct events, or the audit topic is not available");
    }
    a->dropped_logged = a->dropped;
    json_out_int_member(&record_begin(a, "overflow")->out, "count", (int64_t)a->dropped);
    if (record_end(a, true)) {
        a->dropped = a->dropped_logged = 0;
    } else {
        open_window(a);
    }
}

static void close_window(struct audit *a)
{
    for (enum audit_kind kind = 0; kind < AUDIT_KIND_COUNT; kind++) {
        for (int i = 0; i < a->seen_count[kind]; i++) {
            if (a->seen[kind][i].repeats > 0) {
                report_repeats(a, kind, &a->seen[kind][i]);
            }
            buf_deinit(&a->seen[kind][i].fields);
        }
        a->seen_count[kind] = 0;
    }
    if (a->dropped > 0) {
        report_overflow(a);
    }
}

static void window_ended(struct timer *t)
{
    close_window(CONTAINER_OF(t, struct audit, window_timer));
}

static uint64_t event_hash(const struct audit *a, const struct audit_event *e)
{
    const struct bytes fields[] = {
        e->principal, e->listener,
        e->client_id, e->mechanism,
        e->reason,    e->api,
        e->operation, e->resource_type,
        e->resource,  e->peer == NULL ? BYTES_NULL : bytes_of(e->peer->host)};
    uint64_t hash = a->seed;

    for (size_t i = 0; i < COUNT_OF(fields); i++) {
        hash = bytes_hash(fields[i].at == NULL ? BYTES("") : fields[i], hash + i);
    }
    return hash;
}

static void count_repeat(struct audit *a, struct seen *s, const struct audit_event *event)
{
    if (s->repeats == 0) {
        audit_json_reset(&a->json);
        audit_json_event(&a->json, event);
        if (a->json.out.err != OK || buf_add(&s->fields, buf_view(&a->json.text)) != OK) {
            drop(a, 1);
            return;
        }
    }
    s->repeats++;
}

void audit_record(struct core *c, const struct audit_event *event)
{
    struct audit *a = c->audit;

    ASSERT_ON_CORE(c);
    if (a == NULL) {
        return;
    }
    struct seen *seen = a->seen[event->kind];
    int *count = &a->seen_count[event->kind];
    uint64_t hash = event_hash(a, event);
    for (int i = 0; i < *count; i++) {
        if (seen[i].hash == hash) {
            count_repeat(a, &seen[i], event);
            return;
        }
    }
    if (*count < AUDIT_DISTINCT_MAX) {
        seen[*count] = (struct seen){.hash = hash};
        buf_init(&seen[(*count)++].fields, AUDIT_RECORD_BYTES_MAX);
        open_window(a);
    } else if (event->kind != AUDIT_LOGIN) {
        drop(a, 1);
        return;
    }
    audit_json_event(record_begin(a, kind_names[event->kind]), event);
    json_out_int_member(&a->json.out, "count", 1);
    if (!record_end(a, false)) {
        drop(a, 1);
    }
}

/* ---- changes ---- */

static bool is_administrative(int16_t api_key)
{
    const struct api_info *api = api_find(api_key);

    return api != NULL && api->is_audited;
}

static bool is_purge(const struct request *rq)
{
    const struct queue_admin_request *in = rq->api_key == API_QUEUE_ADMIN ? rq->in : NULL;

    return in != NULL && in->purge;
}

bool audit_covers(const struct request *rq)
{
    return rq->core->audit != NULL && !rq->caller.is_node &&
           (is_administrative(rq->api_key) || is_purge(rq));
}

bool audit_starts_with(const struct request *rq)
{
    return !rq->core->node->is_broker && !rq->caller.is_node && audit_topic_is_secured(rq) &&
           bytes_equal_ignoring_case(config_text(rq->core->config, CONFIG_WEIR_AUDIT_ENABLE),
                                     BYTES("auto"));
}

/* Small requests are always served, so that a cluster whose audit topic is unavailable can be repaired. */
bool audit_admits(const struct request *rq, const struct dispatch_row *row)
{
    return rq->frame_bytes <= AUDIT_SMALL_REQUEST_BYTES || !audit_covers(rq) ||
           (rq->core->audit->backlog.len <= AUDIT_BACKLOG_BYTES / 4 &&
            audit_json_fits(rq, row->api));
}

/* PlanLink changes nothing, but is audited even if it fails, because it makes the broker connect to
 * an address that the caller chooses. */
static bool had_effect(const struct request *rq, const struct api_info *api)
{
    const struct plan_link_response *plan = rq->api_key == API_PLAN_LINK ? rq->out : NULL;

    return plan != NULL ? plan->error_code != KAFKA_CLUSTER_AUTHORIZATION_FAILED
                        : !audit_changed_nothing(rq, api);
}

void audit_request(const struct request *rq, const struct dispatch_row *row)
{
    struct audit *a = rq->core->audit;

    if (!audit_covers(rq) || rq->is_audited || rq->close || !had_effect(rq, row->api)) {
        return;
    }
    struct audit_parts parts = audit_parts_of(rq->core, rq);
    while (audit_json_next_part(&a->json, &parts)) {
        if (!record_queue(a, true)) {
            drop(a, 1);
        }
    }
}

/* ---- startup ---- */

static bool has_topic(const struct core *c)
{
    const struct image_topic *topic = image_topic_by_name(c->image, AUDIT_TOPIC);

    return topic != NULL && topic->internal;
}

static void report_startup(struct audit *a)
{
    static const char *const shutdowns[] = {[AUDIT_SHUTDOWN_UNKNOWN] = "unknown",
                                            [AUDIT_SHUTDOWN_CLEAN] = "clean",
                                            [AUDIT_SHUTDOWN_UNCLEAN] = "unclean"};
    const struct audit_last_run *last = &a->last_run;
    bool has_gap = last->shutdown == AUDIT_SHUTDOWN_UNCLEAN || last->unwritten > 0;

    if (!a->owes_startup || !(has_gap || has_topic(a->core))) {
        return;
    }
    audit_json_begin(&a->json, "startup", a->started_ms, a->core->node->broker_id);
    audit_json_text(&a->json, "previous_shutdown", bytes_of(shutdowns[last->shutdown]));
    if (last->shutdown == AUDIT_SHUTDOWN_CLEAN) {
        json_out_int_member(&a->json.out, "count", last->unwritten);
    }
    a->owes_startup = false;
    if (!record_end(a, true)) {
        drop(a, 1);
    }
}

/* Counts the unwritten events of all cores. No core may be running. */
static uint64_t unwritten_events(const struct node *n)
{
    uint64_t count = 0;

    for (int i = 0; i < node_core_count(n); i++) {
        const struct audit *a = node_core(n, i)->audit;

        for (enum audit_kind kind = 0; a != NULL && kind < AUDIT_KIND_COUNT; kind++) {
            for (int k = 0; k < a->seen_count[kind]; k++) {
                count += a->seen[kind][k].repeats;
            }
        }
        count += a == NULL ? 0 : a->dropped + a->core->stats.audit_records_queued;
    }
    return count;
}

/* ---- lifecycle ---- */

static bool authenticates(const struct core *c, struct bytes listener)
{
    const struct config_view view = config_view_of(c->config, c->image);
    enum security_protocol protocol = listener_protocol(c->config, listener);

    return security_protocol_has_sasl(protocol) ||
           (security_protocol_has_tls(protocol) &&
            !bytes_equal_ignoring_case(
                listener_setting(&view, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH),
                BYTES("none")));
}

static bool is_wanted(const struct core *c)
{
    const struct endpoints *endpoints = &c->node->endpoints;
    struct bytes setting = config_text(c->config, CONFIG_WEIR_AUDIT_ENABLE);

    if (!bytes_equal_ignoring_case(setting, BYTES("auto"))) {
        return bytes_equal_ignoring_case(setting, BYTES("true"));
    }
    for (int i = 0; i < endpoints->count + endpoints->count_controllers; i++) {
        if (authenticates(c, endpoints->listeners[i].name)) {
            return true;
        }
    }
    return access_is_enabled(c->config) || has_topic(c) ||
           image_record_count(c->image, RECORDS_AUDIT) > 0;
}

static enum err open_if_wanted(struct core *c)
{
    if (c->audit != NULL || c->image == NULL || !is_wanted(c)) {
        return OK;
    }
    struct audit *a = c->audit = mem_zalloc(1, sizeof(*a));
    if (a == NULL) {
        return fail(ERR_NOMEM, "no memory for the audit trail");
    }
    a->core = c;
    a->writer = (struct audit_writer){.core = c, .done = written};
    a->seed = env_random(c->env);
    a->write_timer.fire = write_due;
    a->window_timer.fire = window_ended;
    audit_json_init(&a->json, AUDIT_RECORD_BYTES_MAX);
    buf_init(&a->batch, AUDIT_QUEUE_BYTES + BATCH_HEADER_BYTES);
    buf_init(&a->backlog, AUDIT_BACKLOG_BYTES);
    batch_builder_init(&a->queue, AUDIT_QUEUE_BYTES);
    audit_copy_init(&a->copy, c);
    return OK;
}

static void review(const struct core *c)
{
    if (c->audit != NULL && c->index == 0) {
        report_startup(c->audit);
        audit_copy_review(&c->audit->copy);
    }
}

enum err audit_open(struct core *c)
{
    TRY(open_if_wanted(c));
    if (c->audit != NULL && c->index == 0) {
        c->audit->last_run = audit_run_begin(c->node);
        c->audit->started_ms = env_wall_ms(c->env);
        c->audit->owes_startup = true;
    }
    review(c);
    return OK;
}

void audit_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (open_if_wanted(c) != OK) {
        log_error("cannot start the audit trail", "reason=\"%s\"", err_cause(ERR_NOMEM));
    }
    review(c);
}

bool audit_is_flushed(struct core *c)
{
    struct audit *a = c->audit;

    if (a == NULL) {
        return true;
    }
    if (a->shutdown_us == 0) {
        a->shutdown_us = c->now_us;
        close_window(a);
        timer_wheel_cancel(&c->timers, &a->window_timer);
        core_timer(c, &a->window_timer,
                   SHUTDOWN_US); /* wakes the core at the deadline, so that it calls this again */
        if (c->stats.audit_records_queued > 0) {
            write_within(a, 0);
        }
    }
    return c->stats.audit_records_queued == 0 || c->now_us - a->shutdown_us >= SHUTDOWN_US;
}

void audit_free(struct core *c)
{
    struct audit *a = c->audit;

    if (a == NULL) {
        return;
    }
    if (c->stats.audit_records_queued > 0) {
        log_warn("audit records were not written before shutdown", "records=%" PRIu64,
                 c->stats.audit_records_queued);
    }
    if (c->index == 0 && c->stopped) {
        audit_run_end(c->node, unwritten_events(c->node));
    }
    audit_copy_deinit(&a->copy);
    audit_writer_cancel(&a->writer);
    timer_wheel_cancel(&c->timers, &a->write_timer);
    timer_wheel_cancel(&c->timers, &a->window_timer);
    for (enum audit_kind kind = 0; kind < AUDIT_KIND_COUNT; kind++) {
        for (int i = 0; i < a->seen_count[kind]; i++) {
            buf_deinit(&a->seen[kind][i].fields);
        }
    }
    buf_deinit(&a->json.text);
    buf_deinit(&a->batch);
    buf_deinit(&a->backlog);
    batch_builder_deinit(&a->queue);
    mem_free(a);
    c->audit = NULL;
}
