/* broker/security/audit.h: the audit trail: who logged in, who was refused, and who changed what. */
#pragma once

#include "broker/core/core.h"

enum audit_kind {
    AUDIT_LOGIN,        /* by SASL or a client certificate */
    AUDIT_LOGIN_FAILED, /* also a failed TLS handshake, if it was the client's certificate */
    AUDIT_DENIED,       /* by the authorizer */
};

/* Everything is borrowed for the call only, and may be any bytes. Fields that do not apply stay null. Never pass a secret. */
struct audit_event {
    enum audit_kind kind;
    struct bytes principal; /* "User:alice"; for a failed login the name that was claimed, if any */
    struct bytes listener;
    const struct env_address *peer;
    struct bytes client_id;
    struct bytes mechanism;     /* logins: "SCRAM-SHA-256", "SSL" */
    struct bytes reason;        /* failed logins: the real cause, which the client is not told */
    struct bytes api;           /* denials: "Produce" */
    struct bytes operation;     /* denials: "Write" */
    struct bytes resource_type; /* denials: "Topic" */
    struct bytes resource;
};

/* Records the event. Call it on core `c`. It never blocks and never fails. */
void audit_record(struct core *c, const struct audit_event *event);
