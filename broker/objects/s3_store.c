/* broker/objects/s3_store.c: runs a core's S3 requests on a helper thread, and keeps their credentials fresh.
 *
 * OWNER    All transfers of a core are driven by one job, the pump. `struct pump` and the attempts in it belong to the job while it
 *          runs, and to the core in between, so there are no locks. The job returns when an attempt ends or the core wakes it, and the core
 *          then hands over new attempts and cancellations. Without attempts, the job does not run.
 * RENEWAL  A second job fetches credentials, when an attempt finds them missing or due. Attempts wait for it only if the old ones have
 *          expired. An idle broker renews nothing.
 */
#include "broker/objects/s3_store.h"

#include "base/crypto.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/core/core.h"
#include "broker/objects/s3_exchange.h"

#include <stdio.h>
#include <unistd.h>

enum {
    SETTINGS_BYTES_MAX = 16 << 20,
    QUIET_WAIT_MS = 50, /* the precision of timeouts */
    BUSY_US =
        2000, /* a wake-up cannot be told from a ready socket, so a busy job returns after this time */
    PROGRESS_BYTES = 4096, /* fewer bytes than this within the timeout count as no progress */
    RENEW_RETRY_US = 5 * US_PER_S,
    LOG_INTERVAL_US = 10 * US_PER_S,
    HEADER_BYTES = 128,
};

struct attempt {
    struct list_link link;             /* in s3_store.attempts */
    struct list_link pump_link;        /* in one of the pump's lists, once it is handed over */
    bool is_handed_over, is_cancelled; /* only the core uses these flags */

    bool must_stop;
    uint64_t timeout_us, progress_us, progress_bytes;
    struct s3_exchange exchange;
    enum err err;
};

struct pump {
    struct core_job job;
    struct list incoming, active, ended;
    struct aws_credentials credentials;
    struct s3_server server;
};

struct renewal {
    struct core_job job;
    struct aws_credentials credentials;
    enum err err;
    char why[OBJECT_WHY_BYTES];
};

struct s3_store {
    struct object_driver driver;
    struct core *core;
    struct env *env;
    struct arena arena;
    struct s3_settings settings;
    struct http_transfers *transfers;
    struct env_lane *lane;
    struct list attempts;

    struct pump pump;
    struct renewal renewal;
    bool is_pumping, is_renewing;
    bool is_completing; /* set while callbacks run; the pump is started after the last of them */
    struct aws_credentials credentials;
    uint64_t renew_at_us, usable_until_us, log_at_us;
};

static struct attempt *pumped(struct list_link *link)
{
    return CONTAINER_OF(link, struct attempt, pump_link);
}

/* ---- the pump, on the helper thread ---- */

static void end(struct s3_store *s, struct attempt *a, enum err e, const char *why)
{
    if (why != NULL) {
        (void)snprintf(a->exchange.why, sizeof(a->exchange.why), "%s", why);
    }
    a->err = e;
    http_transfers_remove(s->transfers, &a->exchange.transfer);
    list_remove(&s->pump.active, &a->pump_link);
    list_add_last(&s->pump.ended, &a->pump_link);
}

static void send_next(struct s3_store *s, struct attempt *a)
{
    enum err e = s3_exchange_prepare(&a->exchange, &s->pump.credentials, env_wall_ms(s->env));

    e = e == OK ? http_transfers_add(s->transfers, &a->exchange.transfer) : e;
    a->progress_us = env_now_us(s->env);
    a->progress_bytes = 0;
    if (e != OK) {
        end(s, a, e == ERR_NOMEM ? e : ERR_USAGE, e == ERR_NOMEM ? err_text(e) : err_reason());
    }
}

static struct bytes copy_header(struct s3_store *s, const struct http_transfer *t, const char *name,
                                char to[HEADER_BYTES])
{
    struct bytes value = http_transfer_header(s->transfers, t, name);

    return value.len > 0 && bytes_to_cstr(value, to, HEADER_BYTES) == OK ? bytes_of(to)
                                                                         : BYTES_NULL;
}

static void conclude(struct s3_store *s, struct attempt *a)
{
    struct s3_exchange *x = &a->exchange;
    struct http_transfer *t = &x->transfer;
    char range[HEADER_BYTES], region[HEADER_BYTES];
    bool goes_on = false;

    if (t->err != OK) {
        (void)snprintf(x->why, sizeof(x->why), "the connection to S3 failed: %s", t->why);
        (void)snprintf(x->detail, sizeof(x->detail), "%s", t->detail);
        end(s, a, t->err, NULL);
        return;
    }
    const struct s3_response response = {
        .status = t->status,
        .body = buf_view(t->body),
        .content_range = copy_header(s, t, "content-range", range),
        .bucket_region = copy_header(s, t, "x-amz-bucket-region", region),
        .has_etag = http_transfer_header(s->transfers, t, "etag").len > 0,
        .has_crc32c = http_transfer_header(s->transfers, t, "x-amz-checksum-crc32c").len > 0,
        .has_encryption =
            http_transfer_header(s->transfers, t, "x-amz-server-side-encryption").len > 0,
        .got = t->got,
    };
    enum err e = s3_exchange_conclude(x, &response, &goes_on);
    if (e == OK && goes_on) {
        http_transfers_remove(s->transfers, t);
        send_next(s, a);
    } else {
        end(s, a, e, NULL);
    }
}

static void end_stalled(struct s3_store *s)
{
    uint64_t now_us = env_now_us(s->env);

    list_for_each (&s->pump.active, link) {
        struct attempt *a = pumped(link);
        if (a->exchange.transfer.moved_bytes >= a->progress_bytes + PROGRESS_BYTES) {
            a->progress_bytes = a->exchange.transfer.moved_bytes;
            a->progress_us = now_us;
        }
        if (a->must_stop) {
            end(s, a, ERR_CLOSED, "");
        } else if (now_us - a->progress_us >= a->timeout_us) {
            end(s, a, ERR_AGAIN, "S3 did not respond within weir.remote.request.timeout.ms");
        }
    }
}

static void pump_run(struct env_job *job)
{
    struct s3_store *s = CONTAINER_OF(job, struct s3_store, pump.job.job);
    uint64_t busy_until_us = UINT64_MAX;

    while (!list_empty(&s->pump.incoming)) {
        struct attempt *a = pumped(list_take(&s->pump.incoming));
        list_add_last(&s->pump.active, &a->pump_link);
        if (a->must_stop) {
            end(s, a, ERR_CLOSED, "");
        } else {
            send_next(s, a);
        }
    }
    do {
        http_transfers_work(s->transfers);
        for (struct http_transfer *t; (t = http_transfers_ended(s->transfers)) != NULL;) {
            conclude(s, CONTAINER_OF(t, struct attempt, exchange.transfer));
        }
        end_stalled(s);
        if (!list_empty(&s->pump.ended) ||
            !http_transfers_wait(s->transfers, busy_until_us == UINT64_MAX ? QUIET_WAIT_MS : 1)) {
            return;
        }
        uint64_t limit_us = env_now_us(s->env) + BUSY_US;
        busy_until_us = MIN(busy_until_us, limit_us);
    } while (env_now_us(s->env) < busy_until_us);
}

static void renewal_run(struct env_job *job)
{
    struct s3_store *s = CONTAINER_OF(job, struct s3_store, renewal.job.job);

    s->renewal.err = aws_credentials_fetch(s->env, &s->settings, &s->renewal.credentials);
    (void)snprintf(s->renewal.why, sizeof(s->renewal.why), "%s",
                   s->renewal.err == OK ? "" : err_reason());
}

/* ---- on the core ---- */

static void attempt_free(struct s3_store *s, struct attempt *a)
{
    http_transfers_remove(s->transfers, &a->exchange.transfer);
    s3_exchange_deinit(&a->exchange);
    mem_free(a);
}

static void log_failure(struct s3_store *s, const char *why, const char *detail)
{
    if (s->core->now_us >= s->log_at_us) {
        s->log_at_us = s->core->now_us + LOG_INTERVAL_US;
        log_warn("S3 request failed", "reason=\"%s\" detail=\"%s\" credentials=\"%s\"", why, detail,
                 s->credentials.source == NULL ? "none" : s->credentials.source);
    }
}

static void complete(struct s3_store *s, struct attempt *a, enum err e, const char *why)
{
    struct object_request *r = a->exchange.request;

    list_remove(&s->attempts, &a->link);
    if (e == OK && r->verb == OBJECT_LIST) {
        object_page_publish(&a->exchange.page, r);
    }
    object_attempt_end(r, e, why);
    attempt_free(s, a);
}

/* Starts the jobs that have work. */
static void advance(struct s3_store *s)
{
    bool is_usable = s->core->now_us < s->usable_until_us, needs_credentials = false;

    if (s->is_completing) {
        return;
    }
    list_for_each (&s->attempts, link) {
        struct attempt *a = CONTAINER_OF(link, struct attempt, link);
        needs_credentials |= !a->is_handed_over && !a->is_cancelled;
        if (s->is_pumping) {
            continue;
        }
        a->must_stop = a->is_cancelled;
        if (!a->is_handed_over && (is_usable || a->is_cancelled)) {
            a->is_handed_over = true;
            list_add_last(&s->pump.incoming, &a->pump_link);
        }
    }
    if (needs_credentials && !s->is_renewing && (!is_usable || s->core->now_us >= s->renew_at_us)) {
        s->is_renewing = true;
        env_job_submit(s->env, s->lane, &s->renewal.job.job);
    }
    if (s->is_pumping) {
        http_transfers_wake(s->transfers);
    } else if (!list_empty(&s->pump.incoming) || !list_empty(&s->pump.active)) {
        if (!list_empty(&s->pump.incoming)) {
            s->pump.credentials = s->credentials;
        }
        s->is_pumping = true;
        env_job_submit(s->env, s->lane, &s->pump.job.job);
    }
}

static void pump_done(struct core *c, struct core_job *job)
{
    struct s3_store *s = CONTAINER_OF(job, struct s3_store, pump.job);

    (void)c;
    s->is_pumping = false;
    s->is_completing = true;
    while (!list_empty(&s->pump.ended)) {
        struct attempt *a = pumped(list_take(&s->pump.ended));
        if (a->exchange.rejects_credentials) { /* the credentials may have been rotated */
            s->renew_at_us = 0;
            s->usable_until_us = a->err == ERR_AGAIN ? 0 : s->usable_until_us;
        }
        if (a->err != OK && a->err != ERR_NOT_FOUND && a->err != ERR_CLOSED) {
            log_failure(s, a->exchange.why, a->exchange.detail);
        }
        complete(s, a, a->err, a->exchange.why);
    }
    s->is_completing = false;
    advance(s);
}

/* Attempts that the callbacks start are added at the end of the list, and wait for the next renewal. */
static void fail_waiting(struct s3_store *s)
{
    size_t left = s->attempts.len;

    s->is_completing = true;
    list_for_each (&s->attempts, link) {
        struct attempt *a = CONTAINER_OF(link, struct attempt, link);
        if (left-- == 0) {
            break;
        }
        if (!a->is_handed_over) {
            complete(s, a, s->renewal.err, s->renewal.why);
        }
    }
    s->is_completing = false;
}

static void renewal_done(struct core *c, struct core_job *job)
{
    struct s3_store *s = CONTAINER_OF(job, struct s3_store, renewal.job);

    s->is_renewing = false;
    if (s->renewal.err == OK) {
        struct aws_credentials_times times =
            aws_credentials_times(&s->renewal.credentials, c->wall_ms);
        s->credentials = s->renewal.credentials;
        s->renew_at_us = c->now_us + times.renew_us;
        s->usable_until_us = c->now_us + times.usable_us;
    } else {
        s->renew_at_us = c->now_us + RENEW_RETRY_US;
        log_failure(s, s->renewal.why, "");
        if (c->now_us >= s->usable_until_us) {
            fail_waiting(s);
        }
    }
    advance(s);
}

static enum err start(struct object_driver *driver, struct object_request *r, uint64_t timeout_us)
{
    struct s3_store *s = CONTAINER_OF(driver, struct s3_store, driver);
    struct attempt *a = mem_zalloc(1, sizeof(*a));

    if (a == NULL) {
        return ERR_NOMEM;
    }
    s3_exchange_init(&a->exchange, &s->settings, &s->pump.server, r);
    a->timeout_us = timeout_us;
    r->progress.attempt = a;
    list_add_last(&s->attempts, &a->link);
    advance(s);
    return OK;
}

static void cancel(struct object_driver *driver, struct object_request *r)
{
    struct attempt *a = r->progress.attempt;

    a->is_cancelled = true;
    advance(CONTAINER_OF(driver, struct s3_store, driver));
}

static void release(struct object_driver *driver)
{
    struct s3_store *s = CONTAINER_OF(driver, struct s3_store, driver);

    http_transfers_wake(s->transfers);
    env_lane_free(s->env, s->lane);
    while (!list_empty(&s->attempts)) {
        attempt_free(s, CONTAINER_OF(list_take(&s->attempts), struct attempt, link));
    }
}

static void store_free(struct object_driver *driver)
{
    struct s3_store *s = CONTAINER_OF(driver, struct s3_store, driver);

    http_transfers_close(s->transfers);
    arena_deinit(&s->arena);
    crypto_wipe(s, sizeof(*s));
    mem_free(s);
}

/* A build for tests knows none of AWS's addresses, so a test that forgets its mock cannot reach them. */
static enum err restrict_for_tests(struct s3_settings *s)
{
#ifdef TEST_HOOKS
    s->sts_url = s->sts_is_default ? BYTES("") : s->sts_url;
    s->container_url = s->container_is_default ? BYTES("") : s->container_url;
    s->metadata_url = s->metadata_is_default ? BYTES("") : s->metadata_url;
    if (s->origin_is_default) {
        return fail(ERR_USAGE,
                    "this is a build for tests, which has no default endpoints: set "
                    "weir.remote.s3.endpoint");
    }
#endif
    (void)s;
    return OK;
}

enum err s3_store_open(struct core *c, struct object_driver **out)
{
    static const struct object_store_ops ops = {start, cancel, release, store_free};
    struct s3_store *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for the object store");
    }
    s->driver.ops = &ops;
    s->core = c;
    s->env = c->env;
    s->pump.job = (struct core_job){.job = {.run = pump_run, .home = c->poller}, .done = pump_done};
    s->renewal.job =
        (struct core_job){.job = {.run = renewal_run, .home = c->poller}, .done = renewal_done};
    arena_init(&s->arena, SETTINGS_BYTES_MAX);
    enum err e = s3_settings_read(c->env, &s->arena, c->config, environ, &s->settings);
    e = e == OK ? restrict_for_tests(&s->settings) : e;
    e = e == OK ? http_transfers_open(OBJECT_READS_MAX + OBJECT_OTHERS_MAX, &s->transfers) : e;
    e = e == OK ? env_lane_new(c->env, "s3", 2, &s->lane) : e;
    if (e != OK) {
        store_free(&s->driver);
        return e;
    }
    *out = &s->driver;
    return OK;
}
