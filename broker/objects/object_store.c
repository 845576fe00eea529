/* broker/objects/object_store.c: queues and retries a core's requests to the object store.
 *
 * STATES   A request waits for a slot, runs, backs off and waits again, and ends. Reads and other requests have separate slots, so
 *          that consumers cannot starve uploads, nor uploads consumers.
 * TIME     The timeout counts from submit. An attempt gets all of it, because it limits only the time without progress. No attempt
 *          starts after it has passed. So a store that hangs fails a request within twice the timeout, however long the queue is.
 */
#include "broker/objects/object_store.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/core.h"
#include "broker/core/node.h"
#include "broker/objects/directory_store.h"
#include "broker/objects/object_backend.h"
#include "broker/objects/s3_settings.h"
#include "broker/objects/s3_store.h"

#include <stdio.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 4, BACKOFF_FIRST_US = 100 * US_PER_MS };
enum { DRIVER_DESCRIPTORS = 8 }; /* for wake-ups, name look-ups and credentials */
enum state { IDLE, WAITING, RUNNING, BACKING_OFF, ENDING };

struct queue {
    struct list waiting;
    uint32_t running, running_max;
};

struct object_store {
    struct core *core;
    struct object_driver *driver; /* NULL if this node has no store */
    struct queue reads, others;
    struct list timed; /* requests in the states BACKING_OFF and ENDING */
    uint64_t timeout_us;
    bool is_released;
};

static struct object_request *request_of(struct list_link *link)
{
    return CONTAINER_OF(link, struct object_request, progress.link);
}

static struct queue *queue_of(const struct object_request *r)
{
    return r->verb == OBJECT_GET ? &r->progress.store->reads : &r->progress.store->others;
}

static void set_result(struct object_request *r, enum err e, const char *why)
{
    r->err = e;
    (void)snprintf(r->why, sizeof(r->why), "%s", e == OK ? "" : why);
}

static void finish(struct object_request *r)
{
    static const char *const verbs[] = {[OBJECT_PUT] = "PUT",
                                        [OBJECT_GET] = "GET",
                                        [OBJECT_DELETE] = "DELETE",
                                        [OBJECT_LIST] = "LIST"};
    struct bytes key = r->verb == OBJECT_DELETE ? r->remove.keys[0] : r->key;

    log_debug("object store request ended",
              "verb=%s key=%.*s attempts=%u ms=%" PRIu64 " error=\"%s\"", verbs[r->verb],
              BYTES_ARG(key), r->attempts,
              (r->progress.store->core->now_us - r->progress.submitted_us) / US_PER_MS, r->why);
    r->progress.state = IDLE;
    r->done(r->progress.store->core, r);
}

static void start_timer(struct object_request *r, enum state state, uint64_t delay_us)
{
    struct object_store *s = r->progress.store;

    r->progress.state = (uint8_t)state;
    list_add_last(&s->timed, &r->progress.link);
    core_timer(s->core, &r->progress.timer, delay_us);
}

static void fail_soon(struct object_request *r, enum err e, const char *why)
{
    set_result(r, e, why);
    start_timer(r, ENDING, 0);
}

static bool is_overdue(const struct object_request *r, uint64_t delay_us)
{
    const struct object_store *s = r->progress.store;

    return s->core->now_us + delay_us >= r->progress.submitted_us + s->timeout_us;
}

static void start_waiting(struct object_store *s, struct queue *q)
{
    while (q->running < q->running_max && !list_empty(&q->waiting)) {
        struct object_request *r = request_of(list_take(&q->waiting));
        if (is_overdue(r, 0)) {
            fail_soon(r, ERR_AGAIN,
                      "the object store is too slow: the request timed out behind other requests");
            continue;
        }
        enum err e = s->driver->ops->start(s->driver, r, s->timeout_us);
        if (e != OK) {
            fail_soon(r, e, err_text(e));
            continue;
        }
        r->progress.state = RUNNING;
        r->attempts++;
        q->running++;
    }
}

static void enqueue(struct object_request *r)
{
    r->progress.state = WAITING;
    list_add_last(&queue_of(r)->waiting, &r->progress.link);
    start_waiting(r->progress.store, queue_of(r));
}

static void timer_fired(struct timer *t)
{
    struct object_request *r = CONTAINER_OF(t, struct object_request, progress.timer);

    list_remove(&r->progress.store->timed, &r->progress.link);
    if (r->progress.state == ENDING) {
        finish(r);
    } else {
        enqueue(r);
    }
}

static const char cancelled[] = "the request was cancelled";

void object_attempt_end(struct object_request *r, enum err e, const char *why)
{
    struct object_store *s = r->progress.store;
    uint64_t backoff_us = backoff(BACKOFF_FIRST_US, UINT64_MAX, r->attempts - 1);

    ASSERT(r->progress.state == RUNNING && !s->is_released);
    queue_of(r)->running--;
    start_waiting(s, queue_of(r));
    if (e != OK && r->progress.is_cancelled) {
        set_result(r, ERR_CLOSED, cancelled);
    } else {
        set_result(r, e, why);
    }
    if (r->err == ERR_AGAIN && r->attempts < ATTEMPTS_MAX && !is_overdue(r, backoff_us)) {
        start_timer(r, BACKING_OFF, backoff_us / 2 + env_random(s->core->env) % (backoff_us / 2));
    } else {
        finish(r);
    }
}

static bool has_valid_keys(const struct object_request *r)
{
    switch (r->verb) {
    case OBJECT_PUT:
        return object_key_is_valid(r->key);
    case OBJECT_GET:
        ASSERT(r->get.len > 0);
        return object_key_is_listable(r->key);
    case OBJECT_LIST:
        return object_folder_is_valid(r->key) && r->list.after.len <= OBJECT_LIST_NEXT_BYTES_MAX;
    case OBJECT_DELETE:
        ASSERT(r->remove.key_count > 0 && r->remove.key_count <= OBJECT_DELETE_KEYS_MAX);
        for (uint32_t i = 0; i < r->remove.key_count; i++) {
            if (!object_key_is_listable(r->remove.keys[i])) {
                return false;
            }
        }
        return true;
    }
    UNREACHABLE();
}

bool object_store_exists(const struct node *n)
{
    return n->options.object_backend != NULL ||
           (n->is_broker && config_text(n->config, CONFIG_WEIR_REMOTE_URL).len > 0);
}

size_t object_store_descriptors(const struct node *n)
{
    size_t per_core = OBJECT_READS_MAX + OBJECT_OTHERS_MAX + DRIVER_DESCRIPTORS;

    return object_store_exists(n) ? (size_t)n->core_count * per_core : 0;
}

void object_store_submit(struct core *c, struct object_request *r)
{
    struct object_store *s = c->node->object_stores[c->index];

    if (s == NULL || s->is_released) {
        ASSERT(c->node->closing);
        return;
    }
    ASSERT_ON_CORE(c);
    ASSERT(r->progress.state == IDLE && r->done != NULL);
    r->progress =
        (struct object_progress){.store = s, .timer.fire = timer_fired, .submitted_us = c->now_us};
    r->attempts = 0;
    if (r->verb == OBJECT_LIST) {
        r->list.entry_count = 0;
        r->list.next = BYTES_NULL;
    }
    if (s->driver == NULL) {
        fail_soon(r, ERR_USAGE,
                  "this broker has no object store: set weir.remote.url and restart it");
    } else if (!has_valid_keys(r)) {
        fail_soon(r, ERR_USAGE, "the name of an object is invalid or too long");
    } else {
        enqueue(r);
    }
}

void object_store_cancel(struct core *c, struct object_request *r)
{
    struct object_store *s = c->node->object_stores[c->index];

    if (s == NULL || s->is_released || r->progress.is_cancelled) {
        return;
    }
    ASSERT_ON_CORE(c);
    r->progress.is_cancelled = true;
    if (r->progress.state == RUNNING && s->driver->ops->cancel != NULL) {
        s->driver->ops->cancel(s->driver, r);
    } else if (r->progress.state == WAITING) {
        list_remove(&queue_of(r)->waiting, &r->progress.link);
        fail_soon(r, ERR_CLOSED, cancelled);
    } else if (r->progress.state == BACKING_OFF) {
        list_remove(&s->timed, &r->progress.link);
        timer_wheel_cancel(&c->timers, &r->progress.timer);
        fail_soon(r, ERR_CLOSED, cancelled);
    }
}

/* *directory is BYTES_NULL for S3. */
static enum err parse_url(const struct config *config, struct bytes *directory)
{
    struct bytes url = config_text(config, CONFIG_WEIR_REMOTE_URL);

    *directory = bytes_starts_with(url, BYTES("file:///"))
                     ? bytes_slice(url, strlen("file://"), url.len)
                     : BYTES_NULL;
    return directory->at != NULL || bytes_starts_with(url, BYTES("s3://"))
               ? OK
               : fail(ERR_USAGE, "weir.remote.url must be s3://BUCKET/PREFIX or file:///DIRECTORY");
}

enum err object_store_check_settings(struct env *env, struct arena *a, const struct config *config)
{
    struct s3_settings s3;
    struct bytes directory;

    if (config_text(config, CONFIG_WEIR_REMOTE_URL).len == 0) {
        return OK;
    }
    TRY(parse_url(config, &directory));
    return directory.at != NULL ? directory_store_check_path(directory)
                                : s3_settings_read(env, a, config, environ, &s3);
}

static enum err open_driver(struct core *c, struct object_driver **out)
{
    const struct object_backend *backend = c->node->options.object_backend;
    struct bytes directory;

    if (backend != NULL) {
        return backend->open(backend, c, out);
    }
    TRY(parse_url(c->config, &directory));
    return directory.at != NULL ? directory_store_open(c, directory, out) : s3_store_open(c, out);
}

enum err object_store_open(struct core *c)
{
    struct object_store *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for the object store");
    }
    s->core = c;
    s->reads.running_max = OBJECT_READS_MAX;
    s->others.running_max = OBJECT_OTHERS_MAX;
    s->timeout_us =
        (uint64_t)config_i64(c->config, CONFIG_WEIR_REMOTE_REQUEST_TIMEOUT_MS) * US_PER_MS;
    c->node->object_stores[c->index] = s;
    return object_store_exists(c->node) ? open_driver(c, &s->driver) : OK;
}

void object_store_release(struct core *c)
{
    struct object_store *s = c->node->object_stores[c->index];

    if (s == NULL || s->is_released) {
        return;
    }
    s->is_released = true;
    while (!list_empty(&s->timed)) {
        timer_wheel_cancel(&c->timers, &request_of(list_take(&s->timed))->progress.timer);
    }
    if (s->driver != NULL) {
        s->driver->ops->release(s->driver);
    }
}

void object_store_free(struct core *c)
{
    struct object_store *s = c->node->object_stores[c->index];

    object_store_release(c);
    if (s != NULL && s->driver != NULL) {
        core_jobs_drop(c);
        s->driver->ops->free(s->driver);
    }
    mem_free(s);
    c->node->object_stores[c->index] = NULL;
}
