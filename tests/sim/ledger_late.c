/* tests/sim/ledger_late.c: a connection that delivers requests late.
 *
 * WHY      TCP may deliver a request long after its client has given up. To the broker this is an ordinary connection.
 *          The responses are ignored.
 */
#include "base/list.h"
#include "protocol/frame.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/ledger_clients.h"
#include "tests/sim/sim_mem.h"

enum { STEP_US = 50000 };

struct late_request {
    struct list_link link;
    uint64_t due_us;
    int16_t api, version;
    size_t len;
    uint8_t body[];
};

struct ledger_late {
    struct kafka_link link;
    struct env_thread *thread;
    struct list requests;
    bool stopping;
};

void ledger_late_add(struct ledger_late *l, int16_t api, int16_t version, const void *request,
                     uint64_t due_us)
{
    const struct message_info *m = api_find(api)->request;
    size_t len = message_size(m, version, request);
    struct late_request *r = sim_alloc(sizeof(*r) + len);
    struct wire_writer w = wire_writer_of(r->body, len);

    message_write(&w, m, version, request);
    r->due_us = due_us;
    r->api = api;
    r->version = version;
    r->len = len;
    list_add_last(&l->requests, &r->link);
}

bool ledger_late_done(const struct ledger_late *l)
{
    return list_empty(&l->requests) && l->link.waiting_count == 0;
}

static void nothing(void *context)
{
    (void)context;
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    (void)context;
    (void)asked;
    (void)body;
}

/* Returns a request that is due, or NULL. */
static struct late_request *due(const struct ledger_late *l, uint64_t now_us)
{
    list_for_each (&l->requests, link) {
        struct late_request *r = CONTAINER_OF(link, struct late_request, link);

        if (r->due_us <= now_us) {
            return r;
        }
    }
    return NULL;
}

static bool step(void *context)
{
    struct ledger_late *l = context;
    struct late_request *r;

    kafka_link_poll(&l->link, STEP_US);
    while (kafka_link_can_send(&l->link) && (r = due(l, env_now_us(l->link.env))) != NULL) {
        kafka_link_send_bytes(&l->link, r->api, r->version, (struct bytes){r->body, r->len}, 0);
        list_remove(&l->requests, &r->link);
        sim_release(r);
    }
    return !l->stopping;
}

struct ledger_late *ledger_late_new(struct env *e, const char *server, uint16_t port)
{
    struct ledger_late *l = sim_alloc(sizeof(*l));

    list_init(&l->requests);
    kafka_link_init(&l->link, e, server, port);
    l->link.up = nothing;
    l->link.down = nothing;
    l->link.answer = answer;
    l->link.context = l;
    ASSERT(env_thread_start(e, "late", step, l, &l->thread) == OK);
    return l;
}

void ledger_late_free(struct ledger_late *l)
{
    l->stopping = true;
    env_wake(l->link.env, l->link.poller);
    env_thread_join(l->link.env, l->thread);
    while (!list_empty(&l->requests)) {
        sim_release(CONTAINER_OF(list_take(&l->requests), struct late_request, link));
    }
    kafka_link_deinit(&l->link);
    sim_release(l);
}
