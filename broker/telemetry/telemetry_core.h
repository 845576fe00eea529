/* broker/telemetry/telemetry_core.h: the client instances that one core tracks, with their latest metrics.
 *
 * An instance belongs to the core that its id hashes to, so it stays in place when its connection moves. It is forgotten after three
 * push intervals without a request, but not before a minute has passed.
 *
 * All cores share weir.telemetry.memory.bytes. Points may fill three quarters of it, so that the summaries of many more
 * clients still fit. When it is full, the core's oldest instance without metrics is evicted. An instance with metrics is never evicted.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/client_subscriptions.h"
#include "broker/telemetry/client_metrics.h"

enum { TELEMETRY_NAME_BYTES_KEPT = 255 };

/* Who sent a request. An instance keeps the first TELEMETRY_NAME_BYTES_KEPT bytes of each string. */
struct telemetry_identity {
    struct uuid id;
    struct env_address peer;
    struct bytes client_id, software, principal;
};

/* What the protocol's checks remember about an instance (telemetry_request.c). */
struct telemetry_session {
    /* The version of the subscriptions from which the next three fields were derived. */
    uint64_t generation;
    int32_t subscription_id, interval_ms;
    bool wants_metrics;
    uint64_t next_get_us, next_push_us; /* earlier requests are throttled */
    bool is_terminated;
};

struct telemetry_client {
    struct telemetry_identity identity;
    struct telemetry_session session;
    bool has_metrics; /* if false, the next two fields are not set */
    struct client_metrics metrics;
    uint64_t pushed_us;
    /* The remaining fields are private to telemetry_core.c. */
    struct core *core;
    struct map_link by_id;
    struct list_link link;
    struct timer expiry;
    size_t bytes; /* size of this struct and its strings */
};

/* The memory that all cores together may use now. */
size_t telemetry_bytes_max(const struct core *c);

/* Returns the index of the core that owns the instance. */
int telemetry_core_of(const struct core *c, struct uuid id);

/* Returns the subscriptions of the core's image. *generation is above 0, and changes when they do. Fails with ERR_NOMEM. */
enum err telemetry_subscriptions(struct core *c, const struct client_subscriptions **out,
                                 uint64_t *generation);

/* Finds or adds the instance. It starts again with a zeroed session if its connection or principal has changed. Returns NULL if there
 * is no room. Call telemetry_subscriptions() before, and telemetry_client_renew() after. */
struct telemetry_client *telemetry_client_get(struct core *c, const struct telemetry_identity *who);
/* Postpones the instance's expiry according to its session. */
void telemetry_client_renew(struct telemetry_client *client);
/* Replaces the instance's metrics, and takes ownership of them. Their points are dropped if there is no room. NULL removes them. */
void telemetry_client_store(struct telemetry_client *client, struct client_metrics *metrics);
/* Logs that nothing of a push was kept. Each core does so at most once a minute. */
void telemetry_warn(struct core *c, const struct telemetry_identity *who,
                    enum push_problem problem);

/* Iterates over the core's instances that have metrics, oldest first. Start with `after` NULL. Returns NULL at the end. */
const struct telemetry_client *telemetry_client_next(const struct core *c,
                                                     const struct telemetry_client *after);

/* Hooks of struct core_module. */
void telemetry_image_changed(struct core *c, const struct image *old);
void telemetry_free(struct core *c);
