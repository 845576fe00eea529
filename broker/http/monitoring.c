/* broker/http/monitoring.c: responds to probes immediately, and to scrapes once their page is built.
 *
 * SHARING  Scrapes that arrive before a page is started share it. A scrape that arrives while a page is being built gets the next
 *          one, so no response is older than its request.
 * FAILURE  Out of memory gives 503. A page is completed even if its scrapers have disconnected.
 */
#include "broker/http/monitoring.h"

#include "base/mem.h"
#include "broker/controller/readiness.h"

struct shared_page {
    struct list_link link; /* in monitoring.pages */
    struct monitoring *monitoring;
    struct metrics_page *page;
    enum metrics_names names;
    size_t readers;
    bool is_made;
};

struct scrape {
    struct list_link link; /* in monitoring.scrapes until the scrape has a response */
    struct monitoring *monitoring;
    struct http_request *rq;
    enum metrics_names names;
    struct shared_page *shared; /* NULL until its page is started */
};

static void begin_page(struct monitoring *m);

static void free_if_unused(struct shared_page *s)
{
    if (s->readers == 0 && s->is_made) {
        list_remove(&s->monitoring->pages, &s->link);
        metrics_page_free(s->page);
        mem_free(s);
    }
}

static void respond(struct scrape *s)
{
    list_remove(&s->monitoring->scrapes, &s->link);
    if (s->shared == NULL || metrics_page_result(s->shared->page) != OK) {
        http_respond_text(s->rq, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    http_respond(s->rq, &(struct http_response){.status = HTTP_OK,
                                                .type = "text/plain; version=0.0.4; charset=utf-8",
                                                .body = metrics_page_text(s->shared->page)});
}

static void page_made(void *context, struct metrics_page *page)
{
    struct shared_page *shared = context;
    struct monitoring *m = shared->monitoring;

    (void)page;
    shared->is_made = true;
    list_for_each (&m->scrapes, link) {
        struct scrape *s = CONTAINER_OF(link, struct scrape, link);

        if (s->shared == shared) {
            respond(s);
        }
    }
    free_if_unused(shared);
    begin_page(m);
}

/* Returns NULL if out of memory. */
static struct shared_page *shared_page_new(struct monitoring *m, const struct scrape *first)
{
    struct shared_page *shared = mem_zalloc(1, sizeof(*shared));

    if (shared == NULL ||
        metrics_page_start(first->rq->core, first->names, page_made, shared, &shared->page) != OK) {
        mem_free(shared);
        return NULL;
    }
    shared->monitoring = m;
    shared->names = first->names;
    list_add_last(&m->pages, &shared->link);
    return shared;
}

/* Starts one page for the oldest waiting scrape, and shares it with all waiting scrapes that use the same metric names. */
static void begin_page(struct monitoring *m)
{
    struct shared_page *shared = NULL;

    if (m->pages.len >= METRICS_PAGES_MAX || m->is_stopping) {
        return;
    }
    list_for_each (&m->scrapes, link) {
        struct scrape *s = CONTAINER_OF(link, struct scrape, link);

        if (s->shared != NULL || (shared != NULL && shared->names != s->names)) {
            continue;
        }
        s->shared = shared = shared == NULL ? shared_page_new(m, s) : shared;
        if (shared == NULL) {
            respond(s);
        } else {
            shared->readers++;
        }
    }
}

static void scrape_ended(struct http_request *rq)
{
    struct scrape *s = rq->state;

    if (list_linked(&s->link)) {
        list_remove(&s->monitoring->scrapes, &s->link);
    }
    if (s->shared != NULL) {
        s->shared->readers--;
        free_if_unused(s->shared);
        begin_page(s->monitoring);
    }
}

static void serve_metrics(struct monitoring *m, struct http_request *rq, enum metrics_names names)
{
    struct scrape *s = ARENA_NEW(&rq->arena, struct scrape);

    if (s == NULL) {
        http_respond_text(rq, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    *s = (struct scrape){.monitoring = m, .rq = rq, .names = names};
    rq->state = s;
    rq->release = scrape_ended;
    list_add_last(&m->scrapes, &s->link);
    begin_page(m);
}

bool monitoring_serve(struct monitoring *m, struct http_request *rq, enum metrics_names names)
{
    const struct bytes path = rq->message->path;
    bool is_metrics = bytes_equal(path, BYTES("/metrics"));
    bool is_live = bytes_equal(path, BYTES("/livez")) || bytes_equal(path, BYTES("/healthz"));

    if (!is_metrics && !is_live && !bytes_equal(path, BYTES("/readyz"))) {
        return false;
    }
    if (!bytes_equal(rq->message->method, BYTES("GET"))) {
        http_respond(rq, &(struct http_response){.status = HTTP_METHOD_NOT_ALLOWED,
                                                 .headers = "Allow: GET\r\n",
                                                 .body = BYTES("only GET is supported\n")});
    } else if (is_metrics) {
        bool is_strict = bytes_equal(rq->message->query, BYTES("strict=true"));

        serve_metrics(m, rq, is_strict ? METRICS_NAMES_STRICT : names);
    } else if (is_live) {
        http_respond_text(rq, HTTP_OK, "ok");
    } else {
        enum readiness_state state = readiness_of(rq->core);

        http_respond(rq, &(struct http_response){
                             .status = state == READINESS_READY ? HTTP_OK : HTTP_UNAVAILABLE,
                             .body = bytes_of(readiness_text((int)state))});
    }
    return true;
}

void monitoring_deinit(struct monitoring *m)
{
    ASSERT(list_empty(&m->scrapes));
    list_for_each (&m->pages, link) {
        struct shared_page *s = CONTAINER_OF(link, struct shared_page, link);

        s->is_made = true;
        free_if_unused(s);
    }
}
