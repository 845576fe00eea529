/* tests/bench/load_link.h: many connections to brokers in one thread.
 *
 * A failure of any kind ends the program with a line on standard error: a load that loses requests measures
 * nothing.
 */
#pragma once

#include "base/arena.h"
#include "base/transport.h"
#include "protocol/message.h"
#include "schema/apis.h"
#include "schema/errors.h"

enum { LOAD_LINKS_MAX = 12000 };

struct load;

struct load_link {
    struct load *load;
    struct transport transport;
    int index;
    bool connected;
    uint32_t interest;    /* what the poller watches */
    uint64_t wake_us;     /* idle: call `due` then; 0: never */
    int in_flight;        /* requests without a response */
    int16_t api, version; /* of all those requests */
    int32_t correlation_id;
    struct buf in, out;
    struct message_gap gap; /* the records that belong into `out` */
    size_t sent;
    void *state; /* the program's own */
};

struct load {
    struct env *env;
    struct env_poller *poller;
    struct load_link *links;
    int count, links_max;
    struct arena arena; /* of one answer and the request it leads to */
    bool stop;
    struct tls_context *tls; /* see load_use_tls() */
    uint16_t tls_port;
    /* All callbacks may send. `due`, `drained` and `tick` may be NULL. */
    void (*up)(struct load_link *l);
    void (*answer)(struct load_link *l, int16_t api, const void *response);
    /* Replaces `answer` for another protocol than Kafka's. Gets all that has arrived of the only outstanding response, and returns
     * false if that is incomplete. */
    bool (*answer_bytes)(struct load_link *l, struct bytes received);
    void (*due)(struct load_link *l);
    /* The socket has taken the rest of a request that did not fit at first. */
    void (*drained)(struct load_link *l);
    /* Called before each wait. Returns the longest time to wait, in microseconds. */
    uint64_t (*tick)(struct load *l);
    uint64_t now_us;
};

_Noreturn void load_fail(const char *format, ...) PRINTF_LIKE(1, 2);
/* Cleared memory for mem_free(); never NULL. */
void *load_alloc(size_t count, size_t bytes);
struct env_endpoint load_endpoint(struct bytes host_port);
/* Parses an argument between 1 and `max`. */
int load_number(const char *text, int max);

/* Prepares the event loop, without links. */
void load_init(struct load *l, int links_max);
/* Later links connect to this port instead, with TLS. They accept any certificate. */
void load_use_tls(struct load *l, uint16_t port);
/* Adds a link; up() is called when it is connected. */
struct load_link *load_connect(struct load *l, const struct env_endpoint *to, void *state);
/* Both of the above, for `count` links to one broker. */
void load_open(struct load *l, const char *host_port, int count);
/* Until load->stop, or the deadline (then false). */
bool load_run(struct load *l, uint64_t deadline_us);
void load_close(struct load *l);

static inline bool load_can_send(const struct load_link *l)
{
    return l->connected && l->out.len == 0;
}

/* Requires load_can_send(). If the request has exactly one field of records, they are not copied, and must stay unchanged until
 * load_can_send() is true again. */
void load_send(struct load_link *l, int16_t api, int16_t version, const void *request);
/* Sends a copy of a request whose response goes to `answer_bytes`. Requires load_can_send(). */
void load_send_bytes(struct load_link *l, struct bytes request);
