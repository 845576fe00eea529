/* broker/security/audit.h: the audit trail: who logged in, who was refused, and who changed what.
 *
 * Events become JSON records in the audit topic (broker/security/audit_topic.h). Each core queues its own and writes them in the
 * background, so a request never waits for the trail. A crash loses the queued events, which the next "startup" record reports
 * (audit_run.h). Events that do not fit are counted, logged, and reported in an "overflow" record. Most administrative changes are
 * recorded through the metadata log instead, which loses nothing: audit_change.h.
 *
 * ENABLED  If weir.audit.enable is true. With auto: if this node has an authorizer or a listener that authenticates, or once the
 *          topic exists, so that a controller without security settings also takes part.
 * REPEATS  The first of several equal events is written at once. Those that follow within AUDIT_WINDOW_US become one more record
 *          with their count.
 */
#pragma once

#include "broker/core/request.h"

struct dispatch_row;

enum {
    AUDIT_WINDOW_US = 10 * 1000 * 1000,
    /* Distinct denials, and distinct failed logins, that a core records per window. It keeps unauthenticated clients from filling the disk. */
    AUDIT_DISTINCT_MAX = 256,
    AUDIT_QUEUE_BYTES = 1 << 20,    /* per core; half of it is reserved for changes */
    AUDIT_BACKLOG_BYTES = 32 << 20, /* per core: changes that did not fit into the queue */
    AUDIT_SMALL_REQUEST_BYTES =
        4 << 10,           /* a request up to this size always fits in the audit trail */
    AUDIT_PARTS_MAX = 128, /* records per change; the request's text needs at most half of them */
};

enum audit_kind {
    AUDIT_LOGIN,        /* by SASL or a client certificate */
    AUDIT_LOGIN_FAILED, /* includes TLS handshakes that failed because of the client's certificate */
    AUDIT_DENIED,       /* by the authorizer */
    AUDIT_KIND_COUNT,
};

/* Everything is borrowed for the call only, and may be any bytes. Fields that do not apply stay null. Never pass a secret. */
struct audit_event {
    enum audit_kind kind;
    struct bytes principal; /* "User:alice"; for a failed login the name that was claimed, if any */
    struct bytes listener;
    const struct env_address *peer;
    struct bytes client_id;
    struct bytes mechanism;     /* logins: "SCRAM-SHA-256", "SSL" */
    struct bytes reason;        /* failed logins: the real cause, which is not sent to the client */
    struct bytes api;           /* denials: "Produce" */
    struct bytes operation;     /* denials: "Write" */
    struct bytes resource_type; /* denials: "Topic" */
    struct bytes resource;
};

/* Records the event. Call it on core `c`. It never blocks and never fails. */
void audit_record(struct core *c, const struct audit_event *event);
/* True for a client's administrative request on a node with an audit trail. */
bool audit_covers(const struct request *rq);
/* True if this request should enable the audit trail. A dedicated controller may have no security settings, and then only the caller
 * shows that the cluster has them. Storing the request's audit record enables the trail. */
bool audit_starts_with(const struct request *rq);
/* Call before a handler runs. Returns false if this administrative request is too large to be audited in full; it must not be served
 * then. Otherwise a client could hide a change by padding its request. */
bool audit_admits(const struct request *rq, const struct dispatch_row *row);
/* Call it when a handler has finished. Records the request if it is an administrative one that may have changed something, unless its record
 * is stored already. */
void audit_request(const struct request *rq, const struct dispatch_row *row);

/* ---- for broker/node_life.c ---- */

enum err audit_open(struct core *c);
void audit_image_changed(struct core *c, const struct image *old);
/* For shutdown. Returns false while it is worth waiting for queued records to be written. */
bool audit_is_flushed(struct core *c);
void audit_free(struct core *c);
