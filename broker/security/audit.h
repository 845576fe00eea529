/* broker/security/audit.h: the audit trail: who logged in, who was refused, and who changed what.
 *
 * Events become JSON records in the audit topic (broker/security/audit_topic.h). Each core queues its own events and writes them in
 * the background, so a request never waits for the trail. A crash loses the queued events, and the next "startup" record reports that
 * gap (audit_run.h). Events that do not fit in the queue are counted, logged, and reported in an "overflow" record. Most
 * administrative changes are recorded through the metadata log instead, which loses nothing (audit_change.h).
 *
 * ENABLED  The trail is on if weir.audit.enable is true. With the value auto, it is on if this node has an authorizer or a listener
 *          that authenticates. It is also on once the audit topic exists, so that a controller without security settings takes part.
 * REPEATS  The first of several equal events is written at once. The repeats within AUDIT_WINDOW_US become one more record, which has
 *          their count.
 */
#pragma once

#include "broker/core/request.h"

struct dispatch_row;

enum {
    AUDIT_WINDOW_US = 10 * 1000 * 1000,
    /* A core records at most this many distinct denials per window, and as many distinct failed logins. The limit keeps
     * unauthenticated clients from filling the disk. */
    AUDIT_DISTINCT_MAX = 256,
    AUDIT_QUEUE_BYTES = 1 << 20, /* per core; half of it is reserved for changes */
    AUDIT_BACKLOG_BYTES =
        32 << 20, /* per core; holds the records of changes that did not fit into the queue */
    AUDIT_SMALL_REQUEST_BYTES =
        4 << 10, /* a request up to this size always fits in the audit trail */
    AUDIT_PARTS_MAX =
        128, /* most records for one change; the request's text needs at most half of them */
};

enum audit_kind {
    AUDIT_LOGIN,        /* by SASL or a client certificate */
    AUDIT_LOGIN_FAILED, /* includes TLS handshakes that failed because of the client's certificate */
    AUDIT_DENIED,       /* by the authorizer */
    AUDIT_KIND_COUNT,
};

/* One event for the trail. The fields are borrowed only for the call, and may hold arbitrary bytes. Leave fields that do not apply
 * null. Never pass a secret. */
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
/* Returns true if this request should turn the audit trail on. A dedicated controller may have no security settings. Only the
 * request's caller then shows that the cluster uses security. Storing the request's audit record turns the trail on. */
bool audit_starts_with(const struct request *rq);
/* Returns false if this administrative request is too large to be audited in full. Such a request must not be served, because a client
 * could otherwise hide a change by padding its request. Call it before the handler runs. */
bool audit_admits(const struct request *rq, const struct dispatch_row *row);
/* Records an administrative request that may have changed something, unless its audit record is already stored in the metadata. Call
 * it when the handler has finished. */
void audit_request(const struct request *rq, const struct dispatch_row *row);

/* ---- for broker/node_modules.c ---- */

enum err audit_open(struct core *c);
void audit_image_changed(struct core *c, const struct image *old);
/* Tells shutdown whether it may proceed. Returns false while it should still wait for queued records to be written. */
bool audit_is_flushed(struct core *c);
void audit_free(struct core *c);
