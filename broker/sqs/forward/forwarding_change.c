/* broker/sqs/forward/forwarding_change.c: submits a change, and reports its refusal.
 *
 * A request may be sent twice, so a change that is already made succeeds without a record. The controller then confirms its leadership,
 * because a deposed controller would give that answer from an old image.
 */
#include "broker/sqs/forward/forwarding_change.h"

#include "broker/security/audit_change.h"
#include "broker/security/owner.h"

#include <stdarg.h>
#include <stdio.h>

enum { MESSAGE_BYTES = 1024 };

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct forwarding_change *c = CONTAINER_OF(change, struct forwarding_change, change);

    if (image_allows(metadata_draft(m), FEATURE_LEVEL_4)) {
        bool is_accepted = c->decide(m, c);

        ASSERT(is_accepted == (*c->error == KAFKA_NONE));
    } else {
        (void)forwarding_refuse(c, KAFKA_UNSUPPORTED_VERSION,
                                "The operation is not available yet: " FEATURE_LEVEL_ADVICE ".");
    }
}

static void decided(struct metadata_change *change)
{
    struct forwarding_change *c = CONTAINER_OF(change, struct forwarding_change, change);

    if (change->err != OK) {
        (void)forwarding_refuse(c, metadata_error_of(change->err),
                                "The change could not be written to the metadata log.");
    }
    if (c->denial.name.at != NULL) {
        access_denied(c->rq, c->denial.operation, c->denial.type, c->denial.name);
    }
    *c->metadata_version = image_version(c->rq->core->image);
    request_release(c->rq);
}

void forwarding_change_submit(struct forwarding_change *c)
{
    c->change = (struct metadata_change){.decide = decide, .done = decided, .confirms = true};
    request_hold(c->rq);
    audit_change_submit(c->rq, &c->change);
}

bool forwarding_refuse(struct forwarding_change *c, enum kafka_error error, const char *format, ...)
{
    char text[MESSAGE_BYTES];
    va_list args;

    ASSERT(error != KAFKA_NONE);
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    *c->error = error;
    *c->message = arena_copy(c->rq->arena, bytes_of(text));
    return false;
}

bool forwarding_authorize(struct forwarding_change *c, enum acl_operation operation,
                          enum acl_resource type, struct bytes name)
{
    if (access_visible(c->rq, operation, type, name)) {
        return true;
    }
    if (c->change.decide == NULL) {
        access_denied(c->rq, operation, type, name);
    } else {
        c->denial = (struct forwarding_denial){
            .operation = operation, .type = type, .name = arena_copy(c->rq->arena, name)};
    }
    return forwarding_refuse(
        c, access_error(type), "%.*s is not authorized: it needs %s on the %s %.*s.",
        BYTES_ARG(caller_principal(&c->rq->caller)), acl_operation_name((int)operation),
        type == ACL_GROUP ? "group" : "topic", BYTES_ARG(name));
}

bool forwarding_owner(struct forwarding_change *c, struct bytes *out)
{
    *out = owner_text(c->rq->arena, &c->rq->caller);
    return out->len <= INT16_MAX ||
           forwarding_refuse(c, KAFKA_INVALID_REQUEST, "The principal is too long to be an owner.");
}

bool forwarding_put(struct metadata *m, struct forwarding_change *c,
                    const struct message_info *type, const void *record)
{
    if (c->rq->arena->exhausted) {
        return forwarding_refuse(c, metadata_error_of(ERR_NOMEM), "The broker is out of memory.");
    }
    metadata_put_record(m, type, record);
    return true;
}
